//! Spilled rows that are looked up by key until the watermark passes them. `OVER`
//! aggregates with `RANGE` frames use this.
//!
//! Each spill creates an immutable LSM table. It is checkpointed once and later dropped as a whole, so rows
//! are never deleted one by one.
//!
//! Such a table is called a run. Next to its rows (`EntryBatch`), it has a header (`Headers`) per key with
//! the row count, so a lookup can estimate its size before it reads any rows.

use std::{ops::RangeInclusive, sync::Arc};

use arrow::{
    array::{Array as _, ArrayRef, RecordBatch, UInt32Array},
    compute::{concat_batches, take},
    datatypes::{Field, Schema, SchemaRef},
};
use datafusion::error::Result;

use super::{
    disk_multimap::{ChunkColumns, DiskMultimap, EntryBatch, Headers, bytes_about},
    key_table::KeyTable,
    sorted_runs::{Order, in_parts},
};
use crate::{
    evaluate::{keys::evaluated, times::times},
    own_bytes::batch_bytes,
    state::{Snapshot, StoredRows, local_disk::LocalDisk},
};

/// The memory that counting the rows of each key takes, per row.
const COUNTING_ROW_BYTES: usize = 48;
/// A run is written in this many pieces, because writing narrow rows takes ten times their size in memory.
const PIECES: usize = 6;

/// Rows on disk, indexed by key, in one table per spill.
pub struct KeyedRuns {
    disk: LocalDisk,
    order: Order,
    columns: SchemaRef,
    keys: SchemaRef,
    /// The id of the state table within its operator.
    table: u16,
    key_groups: u16,
    runs: Vec<Run>,
}

struct Run {
    rows: DiskMultimap,
    stored: Arc<dyn StoredRows>,
    times: RangeInclusive<i64>,
    /// The size in bytes and in rows.
    size: (usize, usize),
}

impl KeyedRuns {
    /// Creates an empty set of runs. Returns `None` if there are no keys or a column type cannot be stored.
    pub fn create(
        disk: &LocalDisk,
        order: Order,
        columns: &SchemaRef,
        table: u16,
        key_groups: u16,
    ) -> Result<Option<Self>> {
        let mut keys = Vec::new();
        for (at, key) in order.keys.iter().enumerate() {
            keys.push(Field::new(format!("key{at}"), key.data_type(columns)?, true));
        }
        let keys = Arc::new(Schema::new(keys));
        if keys.fields().is_empty() || !DiskMultimap::supports(&keys, columns) {
            return Ok(None);
        }
        let (disk, columns) = (disk.clone(), Arc::clone(columns));
        Ok(Some(Self { disk, order, columns, keys, table, key_groups, runs: Vec::new() }))
    }

    /// Returns whether no rows are on disk.
    pub fn is_empty(&self) -> bool {
        self.runs.is_empty()
    }

    /// Spills `batches` as a new run, or as several if they exceed the operator's share many times.
    pub fn spill(&mut self, batches: &[RecordBatch]) -> Result<()> {
        in_parts(batches, self.disk.share_bytes(), COUNTING_ROW_BYTES)
            .iter()
            .try_for_each(|part| self.write_run(part))
    }

    fn write_run(&mut self, batches: &[RecordBatch]) -> Result<()> {
        let rows = concat_batches(&self.columns, batches)?;
        let times = times(rows.column(self.order.time))?.iter().flatten();
        let range = times.fold(None, |range: Option<(i64, i64)>, time| match range {
            Some((first, last)) => Some((first.min(time), last.max(time))),
            None => Some((time, time)),
        });
        // Every time is NULL, so no row can ever match.
        let Some((first_ms, last_ms)) = range else { return Ok(()) };
        let size = (batch_bytes(&rows), rows.num_rows());
        let rows = self.table_of(&rows)?;
        let chunk_columns = ChunkColumns { keys: false, weight: false };
        let stored = rows.all(self.table, self.key_groups, None, &self.columns, chunk_columns)?;
        self.runs.push(Run { rows, stored, times: first_ms..=last_ms, size });
        Ok(())
    }

    fn table_of(&self, rows: &RecordBatch) -> Result<DiskMultimap> {
        let keys = evaluated(&self.order.keys, rows)?;
        let mut known = KeyTable::new(Arc::clone(&self.keys))?;
        known.intern(&keys, rows.num_rows())?;
        let mut counts = vec![0i64; known.count()];
        known.numbers().iter().for_each(|key| counts[*key] += 1);
        let mut table = DiskMultimap::create(&self.disk, &self.keys, &self.columns, false)?;
        for piece in 0..PIECES {
            let piece_of = |count: usize| count * piece / PIECES..count * (piece + 1) / PIECES;
            let (own_rows, own_keys) = (piece_of(rows.num_rows()), piece_of(counts.len()));
            let cut = |column: &ArrayRef| column.slice(own_rows.start, own_rows.len());
            let kept = EntryBatch {
                numbers: own_rows.clone().map(|row| row as u64).collect(),
                columns: rows.columns().iter().map(cut).collect(),
                weights: vec![1; own_rows.len()],
                ..EntryBatch::default()
            };
            let counts = counts[own_keys.clone()].to_vec();
            let headers = Headers { positions: Vec::new(), totals: counts.clone(), rows: counts };
            let header_keys = known.take(&own_keys.map(|key| key as u32).collect::<Vec<_>>())?;
            table.put((&keys.iter().map(cut).collect::<Vec<_>>(), &kept), (&header_keys, &headers))?;
        }
        Ok(table)
    }

    /// Reads all rows of `keys` from the runs that overlap `times`. Some rows may lie outside `times`.
    /// Returns `None` if their estimated size exceeds `bytes_max`.
    pub fn find(
        &self,
        keys: &[ArrayRef],
        times: &RangeInclusive<i64>,
        bytes_max: usize,
    ) -> Result<Option<Vec<RecordBatch>>> {
        let overlapping = |run: &&Run| run.times.start() <= times.end() && times.start() <= run.times.end();
        let mut overlapping = self.runs.iter().filter(overlapping).peekable();
        let (mut found, mut bytes) = (Vec::new(), 0);
        if overlapping.peek().is_none() {
            return Ok(Some(found));
        }
        let mut requested = KeyTable::new(Arc::clone(&self.keys))?;
        requested.intern(keys, keys.first().map_or(0, |column| column.len()))?;
        let requested = all_keys(&requested)?;
        for run in overlapping {
            let headers = run.rows.headers(&requested)?;
            if headers.positions.is_empty() {
                continue;
            }
            bytes += bytes_about(headers.rows.iter().sum(), run.size.0, run.size.1);
            if bytes > bytes_max {
                return Ok(None);
            }
            let positions = UInt32Array::from(headers.positions);
            let present =
                requested.iter().map(|key| Ok(take(key, &positions, None)?)).collect::<Result<Vec<_>>>()?;
            let rows = run.rows.all_of(&present)?.rows;
            found.push(RecordBatch::try_new(Arc::clone(&self.columns), rows.columns)?);
        }
        Ok(Some(found))
    }

    /// Drops the runs whose rows are all at or before `until_ms`.
    pub fn forget_until(&mut self, until_ms: i64) {
        self.runs.retain(|run| *run.times.end() > until_ms);
    }

    /// Adds all runs to a snapshot without reading them.
    pub fn snapshot(&self, snapshot: &mut Snapshot) {
        snapshot.on_disk.extend(self.runs.iter().map(|run| Arc::clone(&run.stored)));
    }
}

fn all_keys(keys: &KeyTable) -> Result<Vec<ArrayRef>> {
    let all: Vec<u32> = (0..keys.count() as u32).collect();
    keys.take(&all)
}
