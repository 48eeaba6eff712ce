//! Collects the rows that enter and leave the top during a batch, and turns them into a changelog. Rows are
//! given by ids, which grow in order of arrival.

use std::ops::Range;

use super::{list::RankList, rows::RankedRows};

/// The insertion or retraction of one output row.
#[derive(Clone, Copy)]
pub struct Change {
    pub row: u32,
    pub partition: u32,
    pub rank: i64,
    pub weight: i64,
}

/// How a batch changes the sets of top rows.
pub struct TopChanges {
    /// The id of the batch's first row.
    first: u32,
    /// For each row of the batch, how often it is in the top.
    new: Vec<i64>,
    stored: Vec<Change>,
}

impl TopChanges {
    /// Starts a batch of `count` rows, whose ids start at `first`.
    pub fn new(first: u32, count: usize) -> Self {
        Self { first, new: vec![0; count], stored: Vec::new() }
    }

    /// Records that `row` enters (weight 1) or leaves (weight -1) the top.
    #[inline]
    pub fn add(&mut self, partition: usize, row: Option<u32>, weight: i64) {
        let Some(row) = row else { return };
        match row.checked_sub(self.first) {
            Some(offset) => self.new[offset as usize] += weight,
            None => self.stored.push(Change { row, partition: partition as u32, rank: 0, weight }),
        }
    }

    /// Returns the net retractions and then the net insertions, each in order of arrival. `kept` are the
    /// offsets of the batch's rows that were stored.
    pub fn net(mut self, kept: &[u32], partitions: &[usize]) -> Vec<Change> {
        self.stored.sort_unstable_by_key(|change| change.row);
        let mut changes = Vec::with_capacity(self.stored.len() + kept.len());
        for weight in [-1, 1] {
            for same in self.stored.chunk_by(|left, right| left.row == right.row) {
                let net: i64 = same.iter().map(|change| change.weight).sum();
                changes.extend((0..net * weight).map(|_| Change { weight, ..same[0] }));
            }
        }
        for (row, offset) in (self.first..).zip(kept) {
            let change = Change { row, partition: partitions[*offset as usize] as u32, rank: 0, weight: 1 };
            changes.extend((0..self.new[*offset as usize]).map(|_| change));
        }
        changes
    }
}

/// Returns the updates of the ranks `top`, given the result of [`TopChanges::net`]. From `[a, b]` to `[c,
/// a]`, both ranks are updated. A partition's updates stay together, at the place of its newest row.
pub fn by_rank(moves: &[Change], lists: &[RankList], rows: &RankedRows, top: &Range<usize>) -> Vec<Change> {
    let mut changes = Vec::with_capacity(2 * moves.len());
    // Links the moves of each partition, which is cheaper than sorting them.
    let mut lasts = foldhash::HashMap::with_capacity_and_hasher(moves.len(), Default::default());
    let previous: Vec<Option<u32>> =
        (0..).zip(moves).map(|(at, change)| lasts.insert(change.partition, at)).collect();
    let mut is_last = vec![true; moves.len()];
    previous.iter().flatten().for_each(|at| is_last[*at as usize] = false);
    let mut own = Vec::new();
    for last in (0..moves.len() as u32).filter(|at| is_last[*at as usize]) {
        own.clear();
        own.extend(
            std::iter::successors(Some(last), |at| previous[*at as usize]).map(|at| moves[at as usize]),
        );
        own.sort_unstable_by(|left, right| rows.compare(left.row, right.row));
        let list = &lists[own[0].partition as usize];
        update_ranks(&own, list, rows, top.start..top.end.min(list.len()), &mut changes);
    }
    changes
}

/// Compares the top rows with the earlier ones, which result from undoing the sorted `moves`.
fn update_ranks(
    mut moves: &[Change],
    list: &RankList,
    rows: &RankedRows,
    top: Range<usize>,
    changes: &mut Vec<Change>,
) {
    let partition = moves[0].partition;
    let top_row = |at: usize| list.get(at).filter(|_| at < top.end);
    let mut at = top.start;
    // The position from which the earlier rows are read.
    let mut earlier = top.start;
    loop {
        if earlier == at {
            // No row has shifted up to the next move.
            let Some(next) = moves.first() else { return };
            if top_row(at) != Some(next.row) {
                at = at.max(rows.position(list, next.row).min(top.end));
            }
            earlier = at;
        }
        let before = loop {
            let stayed = top_row(earlier);
            match moves {
                [entered, rest @ ..] if entered.weight > 0 && Some(entered.row) == stayed => {
                    moves = rest;
                    earlier += 1;
                }
                [left, rest @ ..]
                    if left.weight < 0 && stayed.is_none_or(|row| rows.compare(left.row, row).is_le()) =>
                {
                    moves = rest;
                    break Some(left.row);
                }
                _ => {
                    earlier += usize::from(stayed.is_some());
                    break stayed;
                }
            }
        };
        let after = top_row(at);
        if before.or(after).is_none() {
            return;
        }
        at += 1;
        push_update(partition, at, [before, after], changes);
    }
}

/// Adds the replacement of the row at a rank, unless it is the same row.
#[inline]
pub fn push_update(
    partition: u32,
    rank: usize,
    [before, after]: [Option<u32>; 2],
    changes: &mut Vec<Change>,
) {
    if before != after {
        changes.extend(before.map(|row| Change { row, partition, rank: rank as i64, weight: -1 }));
        changes.extend(after.map(|row| Change { row, partition, rank: rank as i64, weight: 1 }));
    }
}
