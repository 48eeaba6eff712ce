//! Turns a join that has kept all rows in memory into one that spills.
//!
//! On disk, each key has a header (`Headers`) with its row count, next to its rows (`EntryBatch`). The rows
//! of a key are told apart by a number: their hash on an updating side, otherwise their order of arrival.

use std::sync::Arc;

use arrow::{
    array::{RecordBatch, RecordBatchOptions, UInt32Array},
    compute::{cast, take_arrays},
    datatypes::Schema,
};
use datafusion::error::Result;

use super::{disk_state::SpilledSide, operator::Join, side::SideRows};
use crate::state::{
    disk_multimap::{DiskMultimap, EntryBatch, Headers},
    eviction::EvictionPolicy,
    key_table::KeyTable,
    local_disk::LocalDisk,
    overflow::part_length,
};

impl Join {
    /// Creates the tables on `disk`, and moves all rows there.
    pub(super) fn move_to_disk(&mut self, disk: &LocalDisk) -> Result<()> {
        let keys = Arc::clone(self.keys.schema());
        self.keys = KeyTable::new(Arc::clone(&keys))?;
        self.eviction = Some(EvictionPolicy::new(disk));
        self.sides.iter_mut().try_for_each(|side| side.move_to_disk(disk, &keys))
    }
}

/// Whole keys on their way to disk.
#[derive(Default)]
struct Part {
    /// The ids of the rows, and for each the position of its key in `headers`.
    rows: Vec<u32>,
    positions: Vec<u32>,
    kept: EntryBatch,
    headers: Headers,
    /// A row of each key, from which the key is computed again. The key table was one-way.
    key_rows: Vec<u32>,
}

impl SideRows {
    fn move_to_disk(&mut self, disk: &LocalDisk, keys: &Schema) -> Result<()> {
        let mut on_disk = DiskMultimap::create(disk, keys, &self.schema, self.expiry.is_some())?;
        self.prepare_log();
        on_disk.all_wanted = !self.log.release();
        let (mut part, mut rows, mut live) = (Part::default(), Vec::new(), 0);
        for key in 0..self.totals.len() {
            rows.clear();
            rows.extend(self.with_key(key));
            live += self.add_key(key, &mut rows, &mut part);
            if part.rows.len() >= part_length(self.live) {
                self.write(std::mem::take(&mut part), keys, &mut on_disk)?;
            }
        }
        self.write(part, keys, &mut on_disk)?;
        self.spilled = Some(SpilledSide::new(on_disk, self.rows.count() as u64));
        self.live = live;
        self.free();
        Ok(())
    }

    /// Adds the live `rows` of `key` to `part`, and returns how many they are on disk. There, equal rows of
    /// an updating side are one.
    fn add_key(&self, key: usize, rows: &mut [u32], part: &mut Part) -> usize {
        let number = |row: &u32| self.hashes.get(*row as usize).copied().unwrap_or(u64::from(*row));
        rows.sort_unstable_by_key(number);
        let before = part.rows.len();
        for equal in rows.chunk_by(|one, other| number(one) == number(other)) {
            let (row, weight) = (equal[0], equal.iter().map(|row| self.weight(*row)).sum());
            if weight == 0 {
                continue;
            }
            part.rows.push(row);
            part.positions.push(part.key_rows.len() as u32);
            part.kept.numbers.push(number(&row));
            part.kept.weights.push(weight);
            part.kept.match_counts.extend(self.match_counts.get(row as usize));
            part.kept
                .changed_ms
                .extend(equal.iter().filter_map(|row| self.changed_ms.get(*row as usize)).max());
        }
        let count = part.rows.len() - before;
        if count > 0 {
            part.key_rows.push(rows[0]);
            part.headers.rows.push(count as i64);
            part.headers.totals.push(self.total(key));
        }
        count
    }

    fn write(&self, part: Part, key_schema: &Schema, on_disk: &mut DiskMultimap) -> Result<()> {
        let Part { rows, positions, mut kept, headers, key_rows } = part;
        if rows.is_empty() {
            return Ok(());
        }
        let options = RecordBatchOptions::new().with_row_count(Some(key_rows.len()));
        let key_rows =
            RecordBatch::try_new_with_options(Arc::clone(&self.schema), self.take(&key_rows)?, &options)?;
        // The table has the left side's key types, whose time zones may differ from the right side's.
        let keys = self.keys_of(&key_rows)?.into_iter().zip(key_schema.fields());
        let keys = keys.map(|(key, field)| cast(&key, field.data_type())).collect::<Result<Vec<_>, _>>()?;
        kept.columns = self.take(&rows)?;
        on_disk.put((&take_arrays(&keys, &UInt32Array::from(positions), None)?, &kept), (&keys, &headers))
    }
}
