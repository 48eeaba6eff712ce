//! Data locality for file scans: cuts files where their blocks change hosts, and groups splits into
//! partitions that one host can read locally. The scheduler then runs each partition on that host.

use std::{
    cmp::Reverse,
    collections::{BTreeMap, BTreeSet},
};

use thalweg_graph::source::Split;

/// How far a partition's load may exceed the mean for the sake of locality.
const SLACK_PERCENT: u64 = 25;

/// A block of a file, and the hosts that store a replica of it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct BlockHosts {
    /// The byte offset of the block in the file.
    pub start: u64,
    /// The end offset, exclusive.
    pub end: u64,
    /// Host names as the file system reports them.
    pub hosts: Vec<String>,
}

/// A session extension that lets scans cut files at block boundaries. Only batch jobs on a cluster have it: a
/// checkpoint identifies a split by its byte range, which must not change when replicas move.
#[derive(Debug)]
pub struct CutAtBlocks;

/// A session extension of all batch jobs. Their scans need not keep the order of the rows in a file, and save
/// no positions, so they may cut files that a stream reads whole.
#[derive(Debug)]
pub struct BatchJob;

/// Divides `start..end` into ranges of at most `bytes_max` that do not span blocks with different hosts.
pub fn cut(start: u64, end: u64, bytes_max: u64, blocks: &[BlockHosts]) -> Vec<(u64, u64)> {
    let differ =
        |pair: &&[BlockHosts]| BTreeSet::from_iter(&pair[0].hosts) != BTreeSet::from_iter(&pair[1].hosts);
    let changes = blocks.windows(2).filter(differ).map(|pair| pair[1].start);
    let changes: BTreeSet<u64> = changes.filter(|at| start < *at && *at < end).collect();
    let (mut ranges, mut from) = (Vec::new(), start);
    for to in changes.into_iter().chain([end]) {
        let count = (to - from).div_ceil(bytes_max).max(1);
        let at = |piece: u64| from + (to - from) * piece / count;
        ranges.extend((0..count).map(|piece| (at(piece), at(piece + 1))));
        from = to;
    }
    ranges
}

/// Returns the hosts that store the most bytes of `start..end`. `blocks` must be sorted by offset.
pub fn best_hosts(blocks: &[BlockHosts], start: u64, end: u64) -> Vec<String> {
    let mut bytes_by_host = BTreeMap::<&String, u64>::new();
    let first = blocks.partition_point(|block| block.end <= start);
    for block in blocks[first..].iter().take_while(|block| block.start < end) {
        for host in &block.hosts {
            *bytes_by_host.entry(host).or_default() +=
                end.min(block.end).saturating_sub(start.max(block.start));
        }
    }
    let most = bytes_by_host.values().max().copied();
    bytes_by_host
        .into_iter()
        .filter(|(_, bytes)| Some(*bytes) == most)
        .map(|(host, _)| host.clone())
        .collect()
}

/// Groups splits into `count` partitions of similar size, each with its largest split first.
///
/// Hosts get partitions in proportion to the bytes that they store. A split goes to a partition of one of its
/// hosts if there is room, and otherwise to the lightest of all.
pub fn group(mut splits: Vec<Split>, count: usize) -> Vec<Vec<Split>> {
    let count = count.max(1);
    splits.sort_by_key(|split| Reverse(split.size_bytes));
    let places = place(&splits, count);
    let mut partitions = vec![Vec::new(); count];
    for (split, partition) in splits.into_iter().zip(places) {
        partitions[partition].push(split);
    }
    partitions
}

/// Returns the partition of each split.
fn place(splits: &[Split], count: usize) -> Vec<usize> {
    let mean = splits.iter().map(|split| split.size_bytes).sum::<u64>().div_ceil(count as u64);
    let homes = homes(splits);
    let by_host = apportion(splits, &homes, count, mean);
    let of_host = |host: &str| by_host.get(host).into_iter().flatten().copied();
    let mut loads = Loads(vec![0; count]);
    let at_home = |(split, home): (&Split, &Option<&str>)| loads.add(split, of_host((*home)?), mean);
    let mut places: Vec<_> = splits.iter().zip(&homes).map(at_home).collect();
    for (split, place) in splits.iter().zip(&mut places).filter(|(_, place)| place.is_none()) {
        let local = split.hosts.iter().flat_map(|host| of_host(host));
        *place = loads.add(split, local, mean + mean * SLACK_PERCENT / 100);
    }
    let anywhere = |(split, place): (&Split, Option<usize>)| {
        place.or_else(|| loads.add(split, 0..count, u64::MAX)).expect("there is at least one partition")
    };
    splits.iter().zip(places).map(anywhere).collect()
}

/// Chooses one replica of each split, so that the hosts get similar numbers of bytes.
fn homes(splits: &[Split]) -> Vec<Option<&str>> {
    let mut bytes_by_host = BTreeMap::<&str, u64>::new();
    let homes = splits.iter().map(|split| {
        let home = split.hosts.iter().min_by_key(|host| bytes_by_host.get(host.as_str()).copied())?;
        *bytes_by_host.entry(home).or_default() += split.size_bytes;
        Some(home.as_str())
    });
    homes.collect()
}

/// Gives each partition to the host with the most bytes left over. No host gets more than it has splits.
fn apportion<'a>(
    splits: &[Split],
    homes: &[Option<&'a str>],
    count: usize,
    mean: u64,
) -> BTreeMap<&'a str, Vec<usize>> {
    let mut left = BTreeMap::<Option<&str>, (u64, usize)>::new();
    for (split, home) in splits.iter().zip(homes) {
        let (bytes, splits) = left.entry(*home).or_default();
        *bytes += split.size_bytes;
        *splits += 1;
    }
    let mut by_host = BTreeMap::<_, Vec<_>>::new();
    for partition in 0..count {
        let open = left.iter_mut().filter(|(_, (_, splits))| *splits > 0);
        let Some((home, (bytes, splits))) = open.max_by_key(|(_, left)| **left) else { break };
        *bytes = bytes.saturating_sub(mean);
        *splits -= 1;
        if let Some(host) = home {
            by_host.entry(*host).or_default().push(partition);
        }
    }
    by_host
}

/// The bytes of each partition.
struct Loads(Vec<u64>);

impl Loads {
    /// Adds a split to the lightest of `partitions`, if that is empty or stays within `bytes_max`.
    fn add(
        &mut self,
        split: &Split,
        partitions: impl Iterator<Item = usize>,
        bytes_max: u64,
    ) -> Option<usize> {
        let lightest = partitions.min_by_key(|partition| self.0[*partition])?;
        let load = &mut self.0[lightest];
        if *load > 0 && *load + split.size_bytes > bytes_max {
            return None;
        }
        *load += split.size_bytes;
        Some(lightest)
    }
}

#[cfg(test)]
mod tests {
    use proptest::{collection::vec, prelude::*};

    use super::*;

    /// Returns blocks of 100 bytes. Each letter is a host.
    fn blocks(hosts: &[impl AsRef<str>]) -> Vec<BlockHosts> {
        let blocks = hosts.iter().zip(0..).map(|(hosts, n)| BlockHosts {
            start: n * 100,
            end: n * 100 + 100,
            hosts: hosts.as_ref().chars().map(String::from).collect(),
        });
        blocks.collect()
    }

    fn split(size_bytes: u64, hosts: Vec<String>) -> Split {
        Split { display: String::new(), descriptor: Default::default(), size_bytes, hosts }
    }

    fn load<'a>(splits: impl IntoIterator<Item = &'a Split>) -> u64 {
        splits.into_iter().map(|split| split.size_bytes).sum()
    }

    #[test]
    fn a_file_is_cut_only_where_its_hosts_change() {
        let blocks = blocks(&["ab", "ba", "bc"]);
        assert_eq!(cut(0, 300, 1_000, &blocks), [(0, 200), (200, 300)]);
        assert_eq!(best_hosts(&blocks, 0, 200), ["a", "b"]);
        assert_eq!(best_hosts(&blocks, 0, 300), ["b"]);
    }

    #[test]
    fn a_file_without_blocks_is_cut_evenly() {
        assert_eq!(cut(0, 10, 4, &[]), [(0, 3), (3, 6), (6, 10)]);
        assert_eq!(cut(0, 4, 4, &[]), [(0, 4)]);
        assert_eq!(cut(0, 0, 4, &[]), [(0, 0)]);
    }

    proptest! {
        #[test]
        fn ranges_cover_their_input_once(
            hosts in vec("[abc]", 0..9),
            start in 0..500_u64,
            bytes in 0..500_u64,
            bytes_max in 1..300_u64,
        ) {
            let mut at = start;
            for (from, to) in cut(start, start + bytes, bytes_max, &blocks(&hosts)) {
                prop_assert!(from == at && to - from <= bytes_max);
                at = to;
            }
            prop_assert_eq!(at, start + bytes);
        }

        #[test]
        fn groups_are_complete_and_balanced(
            splits in vec((1..100_u64, vec("[a-e]", 0..3)), 1..60),
            count in 1..12_usize,
        ) {
            let splits: Vec<_> = splits.into_iter().map(|(bytes, hosts)| split(bytes, hosts)).collect();
            let groups = group(splits.clone(), count);
            prop_assert_eq!(load(groups.iter().flatten()), load(&splits));
            prop_assert_eq!(groups.iter().filter(|group| !group.is_empty()).count(), count.min(splits.len()));
            let mean = load(&splits).div_ceil(count as u64);
            prop_assert!(groups.iter().all(|group| load(group) <= mean + (mean / 4).max(100)));
        }

        #[test]
        fn two_hosts_with_one_replica_read_locally(
            hosts in (40..=60_usize).prop_flat_map(|n| Just([vec!["a"; n], vec!["b"; 100 - n]].concat()).prop_shuffle()),
            count in prop::sample::select(vec![2, 4, 5, 6, 8]),
        ) {
            let blocks = blocks(&hosts);
            let ranges = cut(0, 10_000, 10_000 / count as u64, &blocks).into_iter();
            let splits = ranges.map(|(start, end)| split(end - start, best_hosts(&blocks, start, end)));
            let on = |group: &[Split], host: &str| load(group.iter().filter(|split| split.hosts == [host]));
            let groups = group(splits.collect(), count);
            let local: u64 = groups.iter().map(|group| on(group, "a").max(on(group, "b"))).sum();
            prop_assert!(local > 9_500, "{local}");
        }
    }
}
