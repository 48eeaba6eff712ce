//! The ways to list the pairs of a probe batch and the build rows that are worth checking.

use std::{collections::VecDeque, iter::repeat_n, ops::Range, sync::atomic::AtomicBool};

use arrow::array::RecordBatch;

use super::{
    condition_index::{ConditionIndex, Cursor},
    index::{PairSource, Pairs},
};
use crate::wide_rows::{COPIED_BYTES_MAX, WideRows};

/// All pairs. Each build row meets the whole probe batch, which thus need not be copied.
pub struct CrossProduct {
    pub build: Range<u32>,
    pub probe_rows: usize,
}

impl PairSource for CrossProduct {
    fn next_pairs(&mut self, limit: usize, _: &[bool]) -> Pairs {
        let mut pairs = Pairs::default();
        for row in self.build.by_ref().take((limit / self.probe_rows).max(1)) {
            pairs.build.extend(repeat_n(row, self.probe_rows));
            pairs.probe.extend(0..self.probe_rows as u32);
        }
        pairs
    }

    fn next_probe_row(&self) -> Option<usize> {
        (!self.build.is_empty()).then_some(0)
    }
}

/// Each pair that any of the indexes finds, once, in the order of the probe rows.
pub struct AllCandidates<'a> {
    cursors: VecDeque<(&'a ConditionIndex, Cursor)>,
    probe_row: u32,
    /// The candidates of `probe_row`, and how many of them have been returned.
    found: Vec<u32>,
    taken: usize,
}

impl<'a> AllCandidates<'a> {
    /// Looks up a probe batch.
    pub fn new(indexes: &'a [ConditionIndex], probe: &RecordBatch) -> Self {
        let mut cursors: Vec<_> = cursors(indexes, probe).collect();
        cursors.sort_by_key(|(_, cursor)| cursor.probe_row);
        Self { cursors: cursors.into(), probe_row: 0, found: Vec::new(), taken: 0 }
    }

    fn advance(&mut self) -> Option<()> {
        let (index, cursor) = self.cursors.pop_front()?;
        (self.probe_row, self.taken) = (cursor.probe_row, 0);
        self.found.clear();
        index.extend(cursor, &mut self.found);
        let from_first = self.found.len();
        while let Some((index, cursor)) =
            self.cursors.pop_front_if(|(_, next)| next.probe_row == self.probe_row)
        {
            index.extend(cursor, &mut self.found);
        }
        if self.found.len() > from_first || index.repeats_rows() {
            self.found.sort();
            self.found.dedup();
        }
        Some(())
    }
}

impl PairSource for AllCandidates<'_> {
    fn next_pairs(&mut self, limit: usize, _: &[bool]) -> Pairs {
        let mut pairs = Pairs { build: Vec::with_capacity(limit), probe: Vec::with_capacity(limit) };
        while pairs.build.len() < limit && (self.taken < self.found.len() || self.advance().is_some()) {
            let count = (self.found.len() - self.taken).min(limit - pairs.build.len());
            pairs.build.extend_from_slice(&self.found[self.taken..self.taken + count]);
            pairs.probe.extend(repeat_n(self.probe_row, count));
            self.taken += count;
        }
        pairs
    }

    fn next_probe_row(&self) -> Option<usize> {
        let next = self.cursors.front().map(|(_, cursor)| cursor.probe_row);
        (self.taken < self.found.len()).then_some(self.probe_row).or(next).map(|row| row as usize)
    }
}

/// The pairs of a join that needs only one match for a row. The probe rows take turns, first with one candidate
/// and then with twice as many each time, so that few pairs are checked in vain.
pub struct FirstCandidates<'a> {
    /// Each with the number of candidates in its next turn.
    cursors: VecDeque<(&'a ConditionIndex, Cursor, usize)>,
    build_matched: &'a [AtomicBool],
}

impl<'a> FirstCandidates<'a> {
    /// Looks up a probe batch. `build_matched` is empty unless the join emits build rows.
    pub fn new(indexes: &'a [ConditionIndex], probe: &RecordBatch, build_matched: &'a [AtomicBool]) -> Self {
        Self {
            cursors: cursors(indexes, probe).map(|(index, cursor)| (index, cursor, 1)).collect(),
            build_matched,
        }
    }
}

impl PairSource for FirstCandidates<'_> {
    fn next_pairs(&mut self, limit: usize, probe_matched: &[bool]) -> Pairs {
        let (mut pairs, mut waiting) = (Pairs::default(), self.cursors.len());
        while waiting > 0
            && pairs.build.len() < limit
            && let Some((index, mut cursor, count)) = self.cursors.pop_front()
        {
            waiting -= 1;
            if probe_matched[cursor.probe_row as usize] {
                continue;
            }
            let (start, count) = (pairs.build.len(), count.min(limit));
            pairs
                .build
                .extend(std::iter::from_fn(|| index.next(&mut cursor, self.build_matched)).take(count));
            pairs.probe.resize(pairs.build.len(), cursor.probe_row);
            if pairs.build.len() == start + count {
                self.cursors.push_back((index, cursor, 2 * count));
            }
        }
        pairs
    }

    fn next_probe_row(&self) -> Option<usize> {
        (!self.cursors.is_empty()).then_some(0)
    }
}

/// The pairs of another source, in portions whose copies have a bounded size.
pub struct WidePairs<'a> {
    source: Box<dyn PairSource + 'a>,
    build: &'a WideRows,
    probe: WideRows,
    pending: Pairs,
}

impl<'a> WidePairs<'a> {
    /// Returns `source` itself if all rows are narrow.
    pub fn of(
        source: Box<dyn PairSource + 'a>,
        build: &'a WideRows,
        probe: &RecordBatch,
    ) -> Box<dyn PairSource + 'a> {
        let probe = WideRows::of(probe.columns());
        if build.is_empty() && probe.is_empty() {
            return source;
        }
        Box::new(Self { source, build, probe, pending: Pairs::default() })
    }
}

impl PairSource for WidePairs<'_> {
    fn next_pairs(&mut self, limit: usize, probe_matched: &[bool]) -> Pairs {
        if self.pending.build.is_empty() {
            self.pending = self.source.next_pairs(limit, probe_matched);
        }
        let (Pairs { build, probe }, mut bytes) = (&mut self.pending, 0);
        let fitting = build.iter().zip(probe.iter()).take_while(|(build, probe)| {
            let has_room = bytes < COPIED_BYTES_MAX;
            bytes += self.build.bytes(**build as usize) + self.probe.bytes(**probe as usize);
            has_room
        });
        let count = fitting.count();
        Pairs { build: build.drain(..count).collect(), probe: probe.drain(..count).collect() }
    }

    fn next_probe_row(&self) -> Option<usize> {
        self.pending.probe.iter().map(|row| *row as usize).chain(self.source.next_probe_row()).min()
    }
}

fn cursors<'a>(
    indexes: &'a [ConditionIndex],
    probe: &RecordBatch,
) -> impl Iterator<Item = (&'a ConditionIndex, Cursor)> {
    indexes.iter().flat_map(|index| index.find(probe).into_iter().map(move |cursor| (index, cursor)))
}
