//! Split assignment: divides a scan's files into byte ranges and assigns them to partitions, balancing size
//! and preferring data locality.
//!
//! It runs once per fragment, the part of the physical plan that one vertex runs. On a cluster, each
//! partition is one subtask.

use std::{collections::BTreeMap, sync::Arc};

use datafusion::{
    common::Result,
    datasource::{listing::PartitionedFile, physical_plan::FileScanConfig},
    physical_plan::ExecutionPlan,
};
use thalweg_graph::source::{SourceSplits, Split};
use thalweg_plan::{
    connect::{Connectors, FileRange},
    exec::{
        ConnectorSourceExec, codec,
        splits::{Scan, for_each_scan},
    },
    locality::{self, BlockHosts},
};

/// Smaller ranges are not worth the cost of opening them.
const SPLIT_MIN_BYTES: u64 = 1 << 20;

/// Creates a fragment's splits and assigns them to partitions.
pub(super) struct SplitAssigner<'a> {
    /// Used to look up block locations.
    pub connectors: &'a dyn Connectors,
    pub split_max_bytes: u64,
    /// Whether partitions run on different workers. If not, DataFusion's file groups are kept.
    pub distributed: bool,
    /// See [`locality::CutAtBlocks`].
    pub cuts_at_blocks: bool,
}

impl SplitAssigner<'_> {
    /// Returns the assigned splits of each scan in the fragment.
    pub async fn assign_splits(&self, plan: &Arc<dyn ExecutionPlan>) -> Result<Vec<SourceSplits>> {
        let mut scans = Vec::new();
        for_each_scan(plan, &mut |scan| {
            scans.push(match scan {
                Scan::Files(config) => OwnedScan::Files(config.clone()),
                Scan::Connector(source) => OwnedScan::Connector(source.clone()),
            });
            Ok(())
        })?;
        let mut assigned = Vec::new();
        for (position, scan) in scans.into_iter().enumerate() {
            let table = table_name(&scan.as_scan());
            let partitions = match scan {
                OwnedScan::Connector(source) => source.splits,
                OwnedScan::Files(config) => self.assign_files(&config).await?,
            };
            assigned.push(SourceSplits { scan: position as u32, table, partitions });
        }
        Ok(assigned)
    }

    async fn assign_files(&self, config: &FileScanConfig) -> Result<Vec<Vec<Split>>> {
        let url = config.object_store_url.as_str().trim_end_matches('/').to_owned();
        // Keep DataFusion's file groups if the plan relies on their order or partitioning.
        if !self.distributed || config.preserve_order || config.output_partitioning.is_some() {
            let groups = config.file_groups.iter();
            let groups = groups.map(|group| group.iter().map(|file| split(&url, file, Vec::new())).collect());
            return groups.collect();
        }
        let count = config.file_groups.len().max(1);
        let files = whole_files(config);
        let total: u64 = files.iter().map(|file| file.effective_size()).sum();
        let split_bytes = self.split_max_bytes.min(total.div_ceil(count as u64)).max(SPLIT_MIN_BYTES);
        let splittable =
            config.file_source().supports_repartitioning() && !config.file_compression_type.is_compressed();
        let blocks = self.locate(&url, &files).await;
        let mut splits = Vec::new();
        for (file, blocks) in files.into_iter().zip(blocks) {
            let cut_at = if self.cuts_at_blocks { blocks.as_slice() } else { &[] };
            let pieces = if splittable { ranges(file, split_bytes, cut_at) } else { vec![file] };
            for piece in pieces {
                let (start, end) = bounds(&piece);
                splits.push(split(&url, &piece, locality::best_hosts(&blocks, start, end))?);
            }
        }
        Ok(assign(splits, count))
    }

    async fn locate(&self, url: &str, files: &[PartitionedFile]) -> Vec<Vec<BlockHosts>> {
        if url.starts_with("file:") {
            return vec![Vec::new(); files.len()];
        }
        let ranges: Vec<FileRange> = files
            .iter()
            .map(|file| {
                let (start, end) = bounds(file);
                FileRange { url: format!("{url}/{}", file.object_meta.location), start, end }
            })
            .collect();
        let mut blocks = self.connectors.locate_blocks(&ranges).await;
        blocks.resize(files.len(), Vec::new());
        blocks
    }
}

/// An owned `Scan`, which can be held across an `await`.
enum OwnedScan {
    Files(FileScanConfig),
    Connector(ConnectorSourceExec),
}

impl OwnedScan {
    fn as_scan(&self) -> Scan<'_> {
        match self {
            OwnedScan::Files(config) => Scan::Files(config),
            OwnedScan::Connector(source) => Scan::Connector(source),
        }
    }
}

/// Returns a display name for a scan: its table's name, or else a name guessed from the first file's path.
pub(super) fn table_name(scan: &Scan<'_>) -> String {
    let config = match scan {
        Scan::Connector(source) => return source.scan.table.path.table.clone(),
        Scan::Files(config) => config,
    };
    let Some(file) = config.file_groups.iter().flat_map(|group| group.iter()).next() else {
        return "files".to_owned();
    };
    if let Some(table) = &file.table_reference {
        return table.table().to_owned();
    }
    let location = file.object_meta.location.as_ref();
    let mut segments: Vec<&str> = location.split('/').filter(|part| !part.contains('=')).collect();
    let stem = segments.pop().unwrap_or_default().split('.').next().unwrap_or_default();
    let generated = stem.starts_with("part") || stem.chars().any(|c| c.is_ascii_digit());
    match segments.last() {
        Some(folder) if generated => (*folder).to_owned(),
        _ => stem.to_owned(),
    }
}

/// Merges the ranges into which DataFusion divided the scan's files, so that each file appears once.
fn whole_files(config: &FileScanConfig) -> Vec<PartitionedFile> {
    let mut files: BTreeMap<String, PartitionedFile> = BTreeMap::new();
    for file in config.file_groups.iter().flat_map(|group| group.iter()) {
        let key = file.object_meta.location.to_string();
        match files.get_mut(&key) {
            None => {
                files.insert(key, file.clone());
            }
            Some(known) => {
                let (a, b) = (bounds(known), bounds(file));
                *known = known.clone().with_range(a.0.min(b.0) as i64, a.1.max(b.1) as i64);
            }
        }
    }
    files.into_values().collect()
}

fn bounds(file: &PartitionedFile) -> (u64, u64) {
    let size = file.object_meta.size;
    file.range
        .as_ref()
        .map_or((0, size), |range| (range.start.max(0) as u64, (range.end.max(0) as u64).min(size)))
}

/// Divides a file into ranges of at most `bytes`. A Parquet row group belongs to the range where it starts.
fn ranges(file: PartitionedFile, bytes: u64, blocks: &[BlockHosts]) -> Vec<PartitionedFile> {
    let (start, end) = bounds(&file);
    let ranges = locality::cut(start, end, bytes, blocks);
    if ranges.len() == 1 {
        return vec![file];
    }
    ranges.into_iter().map(|(start, end)| file.clone().with_range(start as i64, end as i64)).collect()
}

fn split(url: &str, file: &PartitionedFile, hosts: Vec<String>) -> Result<Split> {
    let (start, end) = bounds(file);
    Ok(Split {
        display: format!("{url}/{}[{start}..{end}]", file.object_meta.location),
        descriptor: codec::encode_file(file)?,
        size_bytes: end - start,
        hosts,
    })
}

/// Groups splits into `count` partitions, each sorted by name.
fn assign(mut splits: Vec<Split>, count: usize) -> Vec<Vec<Split>> {
    splits.sort_by(|a, b| a.display.cmp(&b.display));
    let mut assigned = locality::group(splits, count);
    for partition in &mut assigned {
        partition.sort_by(|a, b| a.display.cmp(&b.display));
    }
    assigned
}

#[cfg(test)]
mod tests {
    use super::*;

    fn split_of(name: &str, size_bytes: u64, hosts: &[&str]) -> Split {
        let hosts = hosts.iter().map(|host| (*host).to_owned()).collect();
        Split { display: name.to_owned(), descriptor: bytes::Bytes::new(), size_bytes, hosts }
    }

    #[test]
    fn splits_are_assigned_evenly_and_none_is_lost() {
        let sizes = [100, 90, 50, 40, 10, 10, 5];
        let splits = sizes.iter().enumerate().map(|(n, size)| split_of(&n.to_string(), *size, &[])).collect();
        let assigned = assign(splits, 3);
        let loads: Vec<u64> =
            assigned.iter().map(|part| part.iter().map(|split| split.size_bytes).sum()).collect();
        assert_eq!(loads.iter().sum::<u64>(), 305);
        assert!(loads.iter().all(|load| (90..=115).contains(load)), "{loads:?}");
    }

    #[test]
    fn splits_of_one_host_stay_together() {
        let splits = (0..8).map(|n| split_of(&n.to_string(), 10, &[["a", "b"][n % 2]])).collect();
        for partition in assign(splits, 2) {
            let first = partition[0].hosts.clone();
            assert!(partition.len() == 4 && partition.iter().all(|split| split.hosts == first));
        }
    }

    #[test]
    fn ranges_cover_a_file_without_overlap() {
        let pieces = ranges(PartitionedFile::new("f.parquet", 1_001), 100, &[]);
        assert_eq!(pieces.len(), 11);
        assert_eq!(bounds(&pieces[0]).0, 0);
        assert_eq!(bounds(&pieces[10]).1, 1_001);
        assert!(pieces.windows(2).all(|pair| bounds(&pair[0]).1 == bounds(&pair[1]).0));
    }
}
