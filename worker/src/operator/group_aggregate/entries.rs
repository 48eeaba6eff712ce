//! Counts the occurrences of each value in each group, like a `MapView` in a Flink accumulator. `DISTINCT`
//! aggregates need this, and so do `MIN` and `MAX` over updating input.

use std::{collections::HashSet, sync::Arc};

use arrow::{
    array::{ArrayRef, AsArray as _, Int64Array, RecordBatch, UInt32Array},
    compute::{filter, take},
    datatypes::{DataType, Field, Int64Type, Schema, SchemaRef, UInt32Type},
};
use datafusion::error::Result;

use super::{accumulators::Rows, spilled_entries::SpilledEntries};
use crate::state::{
    Snapshot, StateChunk, check_schema, id_set::IdSet, key_table::KeyTable, state_log::StateLog,
};

/// The table is compacted when dead entries outnumber live entries by more than this.
const COMPACTION_SLACK: usize = 16 << 10;

/// Maximum entries to materialize in one batch.
const PART_ROWS: usize = 64 << 10;

/// A count for each entry, which is a pair of a group and a value. An entry is live while its count is
/// positive.
pub struct Entries {
    /// Assigns an id to each entry. Its columns are the group id, then the aggregate's arguments.
    pub(super) table: KeyTable,
    pub(super) counts: Vec<i64>,
    pub(super) live: usize,
    /// Entries that the current batch affects.
    touched: IdSet,
    /// Entries with changes that are not in `log` yet.
    pub(super) dirty: IdSet,
    /// The changes recorded for incremental checkpoints.
    pub(super) log: StateLog,
    /// The checkpoint schema: group key, arguments, count.
    pub(super) schema: SchemaRef,
    pub(super) key_columns: usize,
    /// `None` if all entries stay in memory.
    pub(super) spilled: Option<SpilledEntries>,
    pub(super) lookup: DiskLookup,
}

/// How an aggregate reads its entries from disk.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum DiskLookup {
    ByValue,
    /// Can also read all entries of a group, but takes longer to find that a value is new.
    ByValueOrGroup,
}

/// Distinct values that appeared in a group or disappeared from it.
pub struct Changes {
    pub groups: Vec<usize>,
    pub columns: Vec<ArrayRef>,
    /// 1 for a value that appeared, -1 for one that disappeared.
    pub weights: Int64Array,
}

impl Entries {
    /// Creates empty counts for values of `types`, checkpointed as state table `number`.
    pub fn new(number: u16, keys: &Schema, types: &[DataType], lookup: DiskLookup) -> Result<Self> {
        let values = types
            .iter()
            .enumerate()
            .map(|(at, data_type)| Arc::new(Field::new(format!("value{at}"), data_type.clone(), true)));
        let group = Arc::new(Field::new("group", DataType::UInt32, false));
        let entry: Vec<_> = [group].into_iter().chain(values.clone()).collect();
        let count = Arc::new(Field::new("count", DataType::Int64, false));
        let state: Vec<_> = keys.fields().iter().cloned().chain(values).chain([count]).collect();
        Ok(Self {
            table: KeyTable::of_group_values(Arc::new(Schema::new(entry)))?,
            counts: Vec::new(),
            live: 0,
            touched: IdSet::default(),
            dirty: IdSet::default(),
            log: StateLog::outside(number),
            schema: Arc::new(Schema::new(state)),
            key_columns: keys.fields().len(),
            spilled: None,
            lookup,
        })
    }

    /// Counts `rows` and returns the values that appeared or disappeared. NULL values are skipped.
    pub fn update(&mut self, rows: &Rows<'_>) -> Result<Changes> {
        let groups = UInt32Array::from_iter_values(rows.groups.iter().map(|group| *group as u32));
        let mut columns: Vec<ArrayRef> = vec![Arc::new(groups)];
        columns.extend(rows.columns.iter().cloned());
        let mut weights = rows.weights.cloned();
        if let Some(valid) = rows.valid() {
            let mask = arrow::array::BooleanArray::new(valid.into_inner(), None);
            for column in &mut columns {
                *column = filter(column, &mask)?;
            }
            weights = weights
                .map(|weights| filter(&weights, &mask))
                .transpose()?
                .map(|weights| weights.as_primitive::<Int64Type>().clone());
        }
        let (changed, weights) = self.count(&columns, weights.as_ref())?;
        let changed = UInt32Array::from(changed);
        let mut columns = columns.iter().map(|column| take(column, &changed, None));
        let groups = columns.next().transpose()?.map_or_else(Vec::new, |groups| group_numbers(&groups));
        let columns = columns.collect::<Result<_, _>>()?;
        let changes = Changes { groups, columns, weights: Int64Array::from(weights) };
        self.spilled.iter_mut().for_each(|spilled| spilled.count(&changes));
        Ok(changes)
    }

    /// Updates the counts. For each entry that appeared or disappeared, returns its first input row and 1 or
    /// -1.
    fn count(&mut self, columns: &[ArrayRef], weights: Option<&Int64Array>) -> Result<(Vec<u32>, Vec<i64>)> {
        self.table.intern(columns, columns[0].len())?;
        self.counts.resize(self.table.count(), 0);
        let numbers = self.table.numbers();
        let mut rows = Vec::<u32>::with_capacity(numbers.len());
        let mut signs = Vec::with_capacity(numbers.len());
        let Some(weights) = weights else {
            // Without retractions, only presence matters, so the count stays at 1.
            // The loop has no branch, because the processor could not predict which values are new.
            rows.resize(numbers.len(), 0);
            let mut new = 0;
            for (row, number) in numbers.iter().enumerate() {
                let is_new = self.counts[*number] == 0;
                self.counts[*number] += i64::from(is_new);
                rows[new] = row as u32;
                new += usize::from(is_new);
            }
            rows.truncate(new);
            rows.iter().for_each(|row| _ = self.dirty.mark(numbers[*row as usize]));
            signs.resize(new, 1);
            self.live += rows.len();
            return Ok((rows, signs));
        };
        let mut before = Vec::new();
        for (row, number) in numbers.iter().enumerate() {
            if self.touched.mark(*number) {
                before.push((row as u32, self.counts[*number]));
            }
            self.counts[*number] += weights.value(row);
            self.dirty.mark(*number);
        }
        for (number, (row, count)) in self.touched.take().into_iter().zip(before) {
            let sign = i64::from(self.counts[number as usize] > 0) - i64::from(count > 0);
            if sign != 0 {
                rows.push(row);
                signs.push(sign);
                self.live = self.live.saturating_add_signed(sign as isize);
            }
        }
        Ok((rows, signs))
    }

    /// Returns all live entries as batches of insertions.
    pub fn all(&self) -> Result<Vec<Changes>> {
        self.live().chunks(PART_ROWS).map(|numbers| self.changes(numbers, 1)).collect()
    }

    pub(super) fn live(&self) -> Vec<u32> {
        (0..self.counts.len() as u32).filter(|at| self.counts[*at as usize] > 0).collect()
    }

    fn changes(&self, numbers: &[u32], weight: i64) -> Result<Changes> {
        let mut columns = self.table.take(numbers)?;
        let groups = group_numbers(&columns.remove(0));
        Ok(Changes { groups, columns, weights: Int64Array::from(vec![weight; numbers.len()]) })
    }

    /// Removes all values of `groups` and returns them as retractions.
    pub fn clear_groups(&mut self, groups: &[u32]) -> Result<Vec<Changes>> {
        let groups: HashSet<usize> = groups.iter().map(|group| *group as usize).collect();
        let mut removed = Vec::new();
        for numbers in self.live().chunks(PART_ROWS) {
            let group_ids = group_numbers(&self.table.take(numbers)?[0]);
            let gone = numbers.iter().zip(group_ids).filter(|(_, group)| groups.contains(group));
            let gone: Vec<u32> = gone.map(|(number, _)| *number).collect();
            for number in &gone {
                self.counts[*number as usize] = 0;
                self.dirty.mark(*number as usize);
            }
            self.live = self.live.saturating_sub(gone.len());
            removed.push(self.changes(&gone, -1)?);
        }
        Ok(removed)
    }

    /// Adds the changes since the last snapshot to `snapshot`. `keys` maps group ids to keys.
    pub fn snapshot(&mut self, snapshot: &mut Snapshot, keys: &KeyTable, key_groups: u16) -> Result<()> {
        let mut dirty = self.dirty.take();
        if self.spilled.is_none() && self.log.is_long(self.live) {
            self.log.clear();
            dirty = self.live();
        }
        self.append_to_log(&dirty, keys)?;
        let width = self.key_columns;
        self.log.snapshot(snapshot, key_groups, |batch| Ok(batch.columns()[..width].to_vec()))
    }

    /// Appends the current counts of the given entries to the state log.
    pub(super) fn append_to_log(&mut self, numbers: &[u32], keys: &KeyTable) -> Result<()> {
        for part in numbers.chunks(PART_ROWS) {
            let mut values = self.table.take(part)?;
            let groups = values.remove(0);
            let mut columns = keys.take(groups.as_primitive::<UInt32Type>().values())?;
            columns.append(&mut values);
            let counts = part.iter().map(|number| self.counts[*number as usize].max(0));
            columns.push(Arc::new(Int64Array::from_iter_values(counts)));
            self.log.push(RecordBatch::try_new(Arc::clone(&self.schema), columns)?);
        }
        self.spilled.iter_mut().for_each(|spilled| spilled.mark_changed(numbers));
        Ok(())
    }

    /// Restores a checkpoint chunk, interning its group keys in `keys`. `unstored` means that this job's
    /// checkpoint files do not contain the chunk yet.
    pub fn restore(&mut self, chunk: Arc<StateChunk>, unstored: bool, keys: &mut KeyTable) -> Result<()> {
        let rows = check_schema(&chunk.rows, &self.schema)?;
        let (key_columns, values) = rows.columns().split_at(self.key_columns);
        let groups = keys.intern(key_columns, rows.num_rows())?;
        let groups = UInt32Array::from_iter_values(groups.iter().map(|group| *group as u32));
        let mut columns: Vec<ArrayRef> = vec![Arc::new(groups)];
        columns.extend(values[..values.len() - 1].iter().cloned());
        let counts = values[values.len() - 1].as_primitive::<Int64Type>();
        let numbers = self.table.intern(&columns, rows.num_rows())?.to_vec();
        self.counts.resize(self.table.count(), 0);
        for (number, count) in numbers.into_iter().zip(counts.values()) {
            let before = std::mem::replace(&mut self.counts[number], *count);
            self.live = self.live + usize::from(*count > 0) - usize::from(before > 0);
        }
        self.log.restore_or_hold(chunk, unstored);
        Ok(())
    }

    /// Returns whether there are enough dead entries to justify compaction.
    pub fn is_sparse(&self) -> bool {
        self.counts.len() > 2 * self.live + COMPACTION_SLACK
    }

    /// Keeps only the live entries of `groups`, and renumbers the groups by their position in the slice. No
    /// entry may be dirty, or the next snapshot would miss its change.
    pub fn keep(&mut self, groups: &[u32], groups_before: usize) -> Result<()> {
        debug_assert!(self.dirty.list().is_empty());
        let mut new_id = vec![u32::MAX; groups_before];
        groups.iter().enumerate().for_each(|(new, old)| new_id[*old as usize] = new as u32);
        let mut table = KeyTable::of_group_values(self.table.schema().clone())?;
        let mut counts = Vec::new();
        let live = if groups.is_empty() { Vec::new() } else { self.live() };
        for part in live.chunks(PART_ROWS) {
            let group_ids = group_numbers(&self.table.take(part)?[0]);
            let kept = part.iter().zip(group_ids).filter(|(_, group)| new_id[*group] != u32::MAX);
            let (part, group_ids): (Vec<u32>, Vec<usize>) =
                kept.map(|(number, group)| (*number, group)).unzip();
            let mut columns = self.table.take(&part)?;
            let renumbered = group_ids.iter().map(|group| new_id[*group]);
            columns[0] = Arc::new(UInt32Array::from_iter_values(renumbered));
            table.intern(&columns, part.len())?;
            counts.resize(table.count(), 0);
            table.numbers().iter().zip(part).for_each(|(new, old)| counts[*new] = self.counts[old as usize]);
        }
        (self.table, self.counts) = (table, counts);
        self.spilled.iter_mut().for_each(|spilled| spilled.keep(groups));
        self.dirty.reset();
        self.touched.reset();
        Ok(())
    }

    /// Returns the memory used, including the state log.
    pub fn bytes(&self) -> usize {
        let spilled = self.spilled.as_ref().map_or(0, SpilledEntries::bytes);
        let marks = self.touched.bytes() + self.dirty.bytes();
        self.table.bytes() + self.counts.capacity() * size_of::<i64>() + marks + self.log.bytes() + spilled
    }
}

/// Converts a `UInt32` column of group ids to indices.
pub(super) fn group_numbers(groups: &ArrayRef) -> Vec<usize> {
    groups.as_primitive::<UInt32Type>().values().iter().map(|group| *group as usize).collect()
}
