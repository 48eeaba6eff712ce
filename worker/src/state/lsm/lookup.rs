//! Looks a batch of keys up in the runs of a tree, newest run first.

use std::ops::Range;

use datafusion::error::Result;

use super::{
    block::{Entry, leading_bytes},
    key_filter::Probe,
    run::{Run, filter_hash},
};

/// The entries that a lookup found.
#[derive(Default)]
pub struct Matches {
    found: Vec<Match>,
    /// The key and value of each match.
    bytes: Vec<u8>,
}

struct Match {
    position: u32,
    key: Range<usize>,
    /// `None` for a deletion.
    value_end: Option<usize>,
}

/// Looks up whole keys, which end with `suffix_bytes` that filters ignore. `runs` are oldest first.
pub fn get(runs: &[Run], keys: &[&[u8]], suffix_bytes: usize) -> Result<Matches> {
    Lookup::new(keys, true).search(runs, suffix_bytes)
}

/// Looks up the entries whose keys, without their suffixes, are among `prefixes`, in the order of those and
/// then of the keys. `runs` are oldest first.
pub fn scan(runs: &[Run], prefixes: &[&[u8]]) -> Result<Matches> {
    let mut matches = Lookup::new(prefixes, false).search(runs, 0)?;
    let Matches { found, bytes } = &mut matches;
    let identity = |found: &Match| (found.position, &bytes[found.key.clone()]);
    // The sort is stable, so the newest entry of a key stays first.
    found.sort_by(|one, other| identity(one).cmp(&identity(other)));
    found.dedup_by(|older, newer| identity(older) == identity(newer));
    Ok(matches)
}

struct Lookup<'a> {
    keys: &'a [&'a [u8]],
    /// Whether a key that is found is not sought any further.
    ends_at_first: bool,
    is_settled: Vec<bool>,
    matches: Matches,
}

impl<'a> Lookup<'a> {
    fn new(keys: &'a [&'a [u8]], ends_at_first: bool) -> Self {
        Self { keys, ends_at_first, is_settled: vec![false; keys.len()], matches: Matches::default() }
    }

    fn search(mut self, mut runs: &[Run], suffix_bytes: usize) -> Result<Matches> {
        let Some((first, last)) = bounds(self.keys) else { return Ok(self.matches) };
        let probe = |(key, position): (&&[u8], u32)| Probe::new(filter_hash(key, suffix_bytes), position);
        let mut sought: Vec<Probe> = self.keys.iter().zip(0..).map(probe).collect();
        while let Some(newest) = runs.last() {
            let shared = newest.shared_filter.as_ref();
            let group;
            (runs, group) = runs.split_at(runs.len() - shared.map_or(1, |shared| shared.runs));
            let group: Vec<&Run> = group.iter().rev().filter(|run| run.overlaps(first, last)).collect();
            let found_before = self.matches.found.len();
            let likely = shared.filter(|_| group.len() > 1).map(|shared| shared.filter.likely(&sought));
            for run in group {
                self.read(run, &run.filter.likely(likely.as_ref().unwrap_or(&sought)))?;
            }
            if self.matches.found.len() > found_before {
                sought.retain(|probe| !self.is_settled[probe.position as usize]);
            }
        }
        Ok(self.matches)
    }

    fn read(&mut self, run: &Run, likely: &[Probe]) -> Result<()> {
        let positions =
            likely.iter().map(|probe| probe.position).filter(|position| !self.is_settled[*position as usize]);
        let keys = positions.map(|position| (self.keys[position as usize], position));
        let keys = keys.filter(|(key, _)| run.overlaps(key, key));
        let mut keys: Vec<_> = keys.map(|(key, position)| (leading_bytes(key), key, position)).collect();
        if keys.is_empty() {
            return Ok(());
        }
        keys.sort_unstable();
        let mut reader = run.reader()?;
        for (_, key, position) in keys {
            reader.visit(key, |entry| {
                self.is_settled[position as usize] = self.ends_at_first;
                self.matches.push(position, entry);
            })?;
        }
        Ok(())
    }
}

/// Returns the least and the greatest key.
fn bounds<'a>(keys: &[&'a [u8]]) -> Option<(&'a [u8], &'a [u8])> {
    let leading: Vec<u128> = keys.iter().map(|key| leading_bytes(key)).collect();
    let with = |bound| keys.iter().zip(&leading).filter(move |(_, own)| *own == bound).map(|(key, _)| *key);
    with(leading.iter().min()?).min().zip(with(leading.iter().max()?).max())
}

impl Matches {
    /// Adds an entry that was found for the request at `position`.
    pub fn push(&mut self, position: u32, Entry { key, value }: Entry<'_>) {
        let key_range = self.bytes.len()..self.bytes.len() + key.len();
        self.bytes.extend_from_slice(key);
        self.bytes.extend_from_slice(value.unwrap_or_default());
        self.found.push(Match { position, key: key_range, value_end: value.map(|_| self.bytes.len()) });
    }

    /// Returns the position in the request, the key and the value of each entry that is not deleted.
    pub fn iter(&self) -> impl Iterator<Item = (u32, &[u8], &[u8])> {
        self.found.iter().filter_map(|Match { position, key, value_end }| {
            Some((*position, &self.bytes[key.clone()], &self.bytes[key.end..(*value_end)?]))
        })
    }

    /// Returns the size of all keys and values.
    pub fn bytes(&self) -> usize {
        self.bytes.len()
    }
}
