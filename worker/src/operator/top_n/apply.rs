//! Applies a batch to the lists of Top-N. Each row costs one search, however long its list is.

use arrow::array::{RecordBatch, UInt32Array};
use datafusion::error::Result;
use thalweg_plan::stream::changelog::is_updating;

use super::{
    changes::{Change, TopChanges, by_rank, push_update},
    deferred::InputChange,
    operator::TopN,
    rows::Retracts,
};
use crate::{
    operator::changelog::{self, Weights},
    own_bytes::compacted,
};

/// If at most one in this many rows of a batch is stored, their strings are copied, which frees the others'.
const COPIED_SHARE: usize = 16;

/// What a batch has done to the lists so far.
struct ListEdits {
    /// The id of the batch's first row.
    first: u32,
    /// `None` for a single rank, which `previous` covers.
    moves: Option<TopChanges>,
    /// The top row of each touched partition before the batch.
    previous: Vec<Option<u32>>,
}

impl TopN {
    /// Applies `rows`, and returns those that were stored and the changes of the output.
    pub(super) fn apply(
        &mut self,
        rows: &RecordBatch,
        partitions: &[usize],
        weights: &Weights,
    ) -> Result<Option<(RecordBatch, Vec<Change>)>> {
        let first = self.rows.len() as u32;
        self.stage(rows)?;
        let moves = (self.plan.fetch != 1).then(|| TopChanges::new(first, partitions.len()));
        let mut edits = ListEdits { first, moves, previous: Vec::new() };
        let (kept, unknown) = match self.updating {
            true => ((0..partitions.len() as u32).collect(), self.update(partitions, weights, &mut edits)),
            false => (self.append(partitions, &mut edits), Vec::new()),
        };
        let touched = self.touched.take();
        if touched.is_empty() {
            self.rows.unstage();
            return Ok(None);
        }
        let kept = UInt32Array::from(kept);
        let stored = match kept.len() {
            _ if self.updating => rows.clone(),
            count if count * COPIED_SHARE > partitions.len() => changelog::take_rows(rows, &kept)?,
            _ => compacted(&changelog::take_rows(rows, &kept)?)?,
        };
        let kept = kept.values();
        self.rows.store(kept, stored.columns().to_vec())?;
        if kept.len() < partitions.len() {
            let mut new_ids = vec![0; partitions.len()];
            (first..).zip(kept).for_each(|(id, offset)| new_ids[*offset as usize] = id);
            touched.iter().for_each(|partition| self.lists[*partition as usize].renumber(first, &new_ids));
        }
        if let Some(spilled) = &mut self.spilled {
            kept.iter().for_each(|offset| spilled.mark_added(partitions[*offset as usize]));
        }
        let mut changes = match edits.moves.map(|moves| moves.net(kept, partitions)) {
            Some(moves) if self.plan.with_rank => {
                by_rank(&moves, &self.lists, &self.rows, &(self.plan.skip..self.rank_end()))
            }
            Some(moves) => moves,
            None => self.replacements(&touched, &edits.previous),
        };
        if !is_updating(&self.plan.schema) {
            changes.sort_unstable_by_key(|change| change.row);
        }
        changes.splice(..0, unknown);
        Ok(Some((stored, changes)))
    }

    /// Gives `rows` the ids after the stored rows, so that they can be ranked before they are copied.
    pub(super) fn stage(&mut self, rows: &RecordBatch) -> Result<()> {
        let tags = if self.updating { self.retracts.tags(rows)? } else { Vec::new() };
        self.rows.stage(self.plan.order_by.keys(&mut self.converter, rows)?.as_ref(), &tags);
        Ok(())
    }

    /// Ranks insert-only rows, and returns the offsets of those that are in a list afterwards.
    fn append(&mut self, partitions: &[usize], edits: &mut ListEdits) -> Vec<u32> {
        let rank_end = self.rank_end();
        let mut is_listed = vec![false; partitions.len()];
        for (offset, partition) in partitions.iter().copied().enumerate() {
            let row = edits.first + offset as u32;
            let list = &self.lists[partition];
            if list.len() < rank_end {
                is_listed[offset] = true;
                self.touch(partition, edits);
                self.insert(row, partition, &mut edits.moves);
                continue;
            }
            if list.last().is_none_or(|last| self.rows.compare(last, row).is_lt()) {
                continue;
            }
            is_listed[offset] = true;
            self.touch(partition, edits);
            let list = &mut self.lists[partition];
            let at = if rank_end == 1 { 0 } else { self.rows.position(list, row) };
            let displaced = list.displace(at, row);
            if let Some(moves) = edits.moves.as_mut().filter(|_| self.plan.fetch > 0) {
                moves.add(partition, list.get(at.max(self.plan.skip)), 1);
                moves.add(partition, Some(displaced), -1);
            }
            match displaced.checked_sub(edits.first) {
                Some(offset) => is_listed[offset as usize] = false,
                None => self.spilled.iter_mut().for_each(|spilled| spilled.mark_removed(displaced)),
            }
        }
        (0..partitions.len() as u32).filter(|offset| is_listed[*offset as usize]).collect()
    }

    /// Applies a changelog, and returns the retractions of unknown rows that are to be forwarded.
    fn update(&mut self, partitions: &[usize], weights: &Weights, edits: &mut ListEdits) -> Vec<Change> {
        let passes_unknown: Vec<bool> = match self.forwards_unknown {
            true => partitions.iter().map(|at| self.lists[*at].is_empty()).collect(),
            false => Vec::new(),
        };
        // Retractions come last, so that they find the rows of the same batch. The materializer follows the
        // batch's order, or the retraction of a row that it does not know would remove that row's update.
        let is_materializer = matches!(self.retracts, Retracts::EqualColumns(_));
        let step = if is_materializer { 1 } else { partitions.len().max(1) };
        let mut unknown = Vec::new();
        for start in (0..partitions.len()).step_by(step) {
            let rows = || (start..).zip(&partitions[start..start + step]);
            for (offset, partition) in rows() {
                for _ in 0..changelog::weight(weights, offset) {
                    let row = edits.first + offset as u32;
                    let change = InputChange { partition: *partition as u32, row, is_retraction: false };
                    self.apply_or_defer(change, edits);
                }
            }
            for (offset, partition) in rows() {
                let row = edits.first + offset as u32;
                for _ in changelog::weight(weights, offset)..0 {
                    let change = InputChange { partition: *partition as u32, row, is_retraction: true };
                    if !self.apply_or_defer(change, edits) && passes_unknown.get(offset) == Some(&true) {
                        unknown.push(Change { row, partition: *partition as u32, rank: 0, weight: -1 });
                    }
                }
            }
        }
        // An upsert needs no retraction, and a sink would cancel the two if they are equal.
        unknown.retain(|change| !is_materializer || self.lists[change.partition as usize].is_empty());
        unknown
    }

    /// Returns `false` if the change retracts an unknown row and was not deferred.
    fn apply_or_defer(&mut self, change: InputChange, edits: &mut ListEdits) -> bool {
        self.touch(change.partition as usize, edits);
        if self.deferred.are_due {
            self.apply_deferred();
        }
        let may_defer =
            matches!(self.retracts, Retracts::EqualRow) && !self.forwards_unknown && self.spilled.is_none();
        let list = &self.lists[change.partition as usize];
        let rank_end = self.rank_end();
        (may_defer && self.deferred.defer(change, list, rank_end, &self.rows.sort_keys))
            || self.apply_change(change, &mut edits.moves)
    }

    /// Brings the lists and `live` up to date. The top rows stay the same.
    pub(super) fn apply_deferred(&mut self) {
        for change in self.deferred.take(&self.rows.sort_keys) {
            self.apply_change(change, &mut None);
        }
    }

    fn apply_change(&mut self, change: InputChange, moves: &mut Option<TopChanges>) -> bool {
        if change.is_retraction {
            return self.remove(change.row, change.partition as usize, moves);
        }
        self.insert(change.row, change.partition as usize, moves);
        true
    }

    fn insert(&mut self, row: u32, partition: usize, moves: &mut Option<TopChanges>) {
        let at = self.rows.position(&self.lists[partition], row);
        self.lists[partition].insert(at, row);
        self.rows.index(partition, row);
        self.live += 1;
        self.record_shift(partition, at, 1, moves);
    }

    /// Returns whether the partition had the retracted row.
    fn remove(&mut self, row: u32, partition: usize, moves: &mut Option<TopChanges>) -> bool {
        let found = self.rows.find_retracted(&self.retracts, partition, &self.lists[partition], row);
        let Some(positions) = found else { return false };
        for at in positions.rev() {
            self.record_shift(partition, at, -1, moves);
            let removed = self.lists[partition].remove(at);
            self.live -= 1;
            self.spilled.iter_mut().for_each(|spilled| spilled.mark_removed(removed));
        }
        true
    }

    /// Records the effect on the top of the row at `at`, which was just inserted or is about to be removed.
    fn record_shift(&self, partition: usize, at: usize, weight: i64, moves: &mut Option<TopChanges>) {
        if let Some(moves) = moves.as_mut().filter(|_| at < self.rank_end()) {
            let list = &self.lists[partition];
            moves.add(partition, list.get(at.max(self.plan.skip)), weight);
            moves.add(partition, list.get(self.rank_end()), -weight);
        }
    }

    #[inline]
    fn touch(&mut self, partition: usize, edits: &mut ListEdits) {
        if !self.touched.mark(partition) {
            return;
        }
        if edits.moves.is_none() {
            edits.previous.push(self.lists[partition].get(self.plan.skip));
        }
        if let Some(spilled) = &mut self.spilled {
            spilled.unflushed_partitions.mark(partition);
        }
    }

    /// Returns the updates of a single rank, in the order in which the new rows arrived.
    fn replacements(&self, touched: &[u32], previous: &[Option<u32>]) -> Vec<Change> {
        let current = |at: usize| self.lists[touched[at] as usize].get(self.plan.skip);
        let mut order: Vec<usize> = (0..touched.len()).collect();
        if !self.updating && self.plan.skip == 0 {
            // Each touched partition has exactly one of the rows that were stored last.
            let first = self.rows.len() - touched.len();
            (0..touched.len()).for_each(|at| order[current(at).map_or(0, |row| row as usize - first)] = at);
        } else {
            order.sort_by_cached_key(|at| current(*at).map_or(0, |row| row + 1));
        }
        let mut changes = Vec::with_capacity(2 * touched.len());
        for at in order {
            push_update(touched[at], self.rank_end(), [previous[at], current(at)], &mut changes);
        }
        changes
    }
}
