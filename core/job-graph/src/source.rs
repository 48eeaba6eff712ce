//! Splits: the parts of a source that are assigned to its subtasks.

use std::{collections::BTreeSet, fmt, ops::Range};

use bytes::Bytes;
use serde::{Deserialize, Serialize};

/// One part of a source: for files, a range of one file.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Split {
    /// Display name, such as `hdfs://nn/warehouse/t/part-0.parquet[0..134217728]`.
    pub display: String,
    /// The encoded split. For files it is a `datafusion-proto` `PartitionedFile`.
    pub descriptor: Bytes,
    /// Estimated number of bytes to read.
    pub size_bytes: u64,
    /// Hosts that store the data locally. Empty if the source has no locality.
    pub hosts: Vec<String>,
}

/// The splits of one scan, assigned to the fragment's partitions.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct SourceSplits {
    /// Index among the fragment's file scans, in depth-first order.
    pub scan: u32,
    /// The table name or path, for display.
    pub table: String,
    pub partitions: Vec<Vec<Split>>,
}

impl SourceSplits {
    /// Returns the display names of all splits.
    pub fn names(&self) -> impl Iterator<Item = &str> {
        self.partitions.iter().flatten().map(|split| split.display.as_str())
    }

    /// Returns up to three hosts that store the most bytes of a partition, best first.
    pub fn preferred_hosts(&self, partition: usize) -> Vec<String> {
        let mut bytes_by_host = std::collections::BTreeMap::<&str, u64>::new();
        for split in self.partitions.get(partition).into_iter().flatten() {
            for host in &split.hosts {
                *bytes_by_host.entry(host).or_default() += split.size_bytes;
            }
        }
        let mut hosts: Vec<_> = bytes_by_host.into_iter().collect();
        hosts.sort_by_key(|(_, bytes)| std::cmp::Reverse(*bytes));
        hosts.into_iter().take(3).map(|(host, _)| host.to_owned()).collect()
    }
}

/// Parses the name of a file's split, `url[start..end]`.
pub fn file_range(split: &str) -> Option<(&str, Range<u64>)> {
    let (url, range) = split.strip_suffix(']')?.rsplit_once('[').filter(|(url, _)| url.contains(":/"))?;
    let (start, end) = range.split_once("..")?;
    Some((url, start.parse().ok()?..end.parse().ok()?))
}

/// Returns the file of a split's name. DataFusion's scans spell a local file `file:/a`, and the connectors' scans
/// `file:///a`.
pub fn file_of(split: &str) -> Option<&str> {
    let (url, _) = file_range(split)?;
    Some(url.strip_prefix("file://").or(url.strip_prefix("file:")).unwrap_or(url))
}

/// A file that a scan has lost, and one that it has gained. After a compaction or an overwrite, the new file may
/// hold the rows of the old one.
#[derive(Debug, PartialEq, Eq)]
pub struct ReplacedFile<'a> {
    pub old: &'a str,
    pub new: &'a str,
}

impl<'a> ReplacedFile<'a> {
    /// Compares the names of a scan's splits in two plans. Only the loss of a split that was `read` counts.
    pub fn find(
        mut read: impl Iterator<Item = &'a str>,
        earlier: impl Iterator<Item = &'a str>,
        planned: impl Iterator<Item = &'a str>,
    ) -> Option<Self> {
        let earlier: BTreeSet<_> = earlier.filter_map(file_of).collect();
        let planned: BTreeSet<_> = planned.filter_map(file_of).collect();
        let old = read.find_map(|split| file_of(split).filter(|file| !planned.contains(file)))?;
        Some(Self { old, new: planned.difference(&earlier).next()? })
    }
}

impl fmt::Display for ReplacedFile<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "`{}` has left the table, and the new file `{}` may repeat its rows", self.old, self.new)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_file_is_replaced_only_if_it_was_read_and_another_is_new() {
        let (a, b, c) = ("file:/a[0..9]", "file:/b[0..9]", "file:/c[0..9]");
        let find = |planned: &[&'static str]| {
            ReplacedFile::find([a].into_iter(), [a, b].into_iter(), planned.iter().copied())
        };
        assert_eq!(find(&[b, c]), Some(ReplacedFile { old: "/a", new: "/c" }));
        for planned in [&[a, b, c][..], &[a, c], &[b], &["file:///a[0..5]", c]] {
            assert_eq!(find(planned), None, "{planned:?}");
        }
    }
}
