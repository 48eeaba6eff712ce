//! Splits: the parts of a source that are assigned to its subtasks.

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
