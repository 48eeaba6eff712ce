//! Spills the versions of a temporal join when they exceed the memory budget, and loads them by key on
//! demand.

use std::{
    collections::{HashMap, HashSet},
    sync::Arc,
};

use arrow::{
    array::{ArrayRef, RecordBatch, UInt32Array, new_null_array},
    compute::{concat, take},
    datatypes::{Field, Schema},
};
use datafusion::{error::Result, execution::memory_pool::MemoryReservation};
use thalweg_plan::stream::changelog::with_weight;

use super::versions::{Version, Versions};
use crate::{
    operator::{
        cold_rows::{ChunkColumns, ColdRows, Heads, Kept},
        hot_keys::HotKeys,
        keys::evaluated,
        row_store::RowStore,
        state_log::StateLog,
        times::times,
    },
    state::{Snapshot, key_group::hashes, local_disk::LocalDisk},
};

/// The spilled versions. On disk, a version is identified by its key and its position in the key's list.
pub struct ColdVersions {
    rows: ColdRows,
    share: HotKeys,
    /// For each key that was loaded, the number of its versions on disk.
    saved: HashMap<Box<[u8]>, usize>,
    /// The number of versions that are only on disk.
    away: usize,
}

impl Versions {
    /// Enables spilling to `disk`. Returns `false`, and keeps all versions in memory, if there are no keys or
    /// a column type cannot be stored.
    pub fn keep_on_disk(&mut self, disk: &LocalDisk) -> Result<bool> {
        let columns = Arc::clone(self.rows.schema());
        let mut keys = Vec::new();
        for (at, key) in self.keys.iter().enumerate() {
            keys.push(Field::new(format!("key{at}"), key.data_type(&columns)?, true));
        }
        let keys = Schema::new(keys);
        if keys.fields().is_empty() || !ColdRows::supports(&keys, &columns) {
            return Ok(false);
        }
        let share = HotKeys::new(disk)?;
        let rows = ColdRows::create(&share.disk, &keys, &columns, false)?;
        self.cold = Some(ColdVersions { rows, share, saved: HashMap::new(), away: 0 });
        self.log = StateLog::outside(self.log.table());
        Ok(true)
    }

    /// Loads the spilled versions of `keys`, which are the key columns of `rows`.
    pub fn load(&mut self, rows: &RecordBatch, keys: &[ArrayRef]) -> Result<()> {
        let Some(cold) = self.cold.as_mut().filter(|cold| !cold.rows.is_empty) else { return Ok(()) };
        let converted = self.converter.convert_columns(keys)?;
        let mut asked = HashSet::new();
        let missing = (0..rows.num_rows()).filter(|row| {
            let key = converted.row(*row).data();
            !self.of_key.contains_key(key) && !cold.saved.contains_key(key) && asked.insert(key)
        });
        let missing: Vec<u32> = missing.map(|row| row as u32).collect();
        if missing.is_empty() {
            return Ok(());
        }
        let taken = |rows: &[u32]| -> Result<Vec<ArrayRef>> {
            let rows = UInt32Array::from(rows.to_vec());
            keys.iter().map(|key| Ok(take(key, &rows, None)?)).collect()
        };
        let heads = cold.rows.heads(&taken(&missing)?)?;
        let there: Vec<u32> = heads.places.iter().map(|place| missing[*place as usize]).collect();
        if there.is_empty() {
            return Ok(());
        }
        let found = cold.rows.all_of(&taken(&there)?)?;
        let (count, first) = (found.places.len(), self.rows.count() as u32);
        let own = if self.updating { hashes(&found.rows.columns, count)? } else { vec![0; count] };
        let begins = times(&found.rows.columns[self.time])?.clone();
        self.rows.push(found.rows.columns, count)?;
        cold.away -= count;
        self.live += count;
        for (at, place) in found.places.iter().enumerate() {
            let key = converted.row(there[*place as usize] as usize).data();
            let (begin_ms, row, weight) = (begins.value(at), first + at as u32, found.rows.weights[at]);
            *cold.saved.entry(key.into()).or_default() += 1;
            let versions = self.of_key.entry(key.into()).or_default();
            versions.push(Version { begin_ms, row, hash: own[at], weight });
            match versions.len() {
                1 => self.key_bytes += key.len(),
                2 => self.untidy.push(key.into()),
                _ => {}
            }
        }
        Ok(())
    }

    /// If spilling is enabled, tries to reserve memory for the versions plus `others` bytes, and spills if
    /// that fails.
    pub fn fit(&mut self, memory: &MemoryReservation, others: usize) -> Result<()> {
        let Some(cold) = &self.cold else { return Ok(()) };
        if cold.share.disk.disk().takes(memory, self.bytes(), others) {
            return Ok(());
        }
        let keys = &self.keys;
        cold.share.spill_waiting(&mut self.log, self.key_groups, |batch| evaluated(keys, batch))?;
        self.leave()
    }

    /// Spills all keys except those with a retracted version. The disk cannot represent one, because weight
    /// zero deletes a row.
    fn leave(&mut self) -> Result<()> {
        let Some(cold) = &mut self.cold else { return Ok(()) };
        let (ended, left): (HashMap<_, _>, HashMap<_, _>) = self
            .of_key
            .drain()
            .partition(|(_, versions): &(_, Vec<Version>)| versions.iter().any(Version::has_ended));
        self.of_key = ended;
        // Delete the disk copies of loaded keys that have since been dropped or that stay in memory.
        let mut saved = std::mem::take(&mut cold.saved);
        let left =
            left.into_iter().map(|(key, versions)| (saved.remove(&key).unwrap_or_default(), key, versions));
        let mut left: Vec<Leaving> = left.collect();
        left.extend(saved.into_iter().map(|(key, saved)| (saved, key, Vec::new())));
        if !left.is_empty() {
            let parser = self.converter.parser();
            let keys = self.converter.convert_rows(left.iter().map(|(_, key, _)| parser.parse(key)))?;
            cold.away += left.iter().map(|(.., versions)| versions.len()).sum::<usize>();
            put(&mut cold.rows, &self.rows, &keys, &left)?;
        }
        self.live = self.of_key.values().map(Vec::len).sum();
        self.key_bytes = self.of_key.keys().map(|key| key.len()).sum();
        self.keep_live_rows()
    }

    /// Returns whether the state log is too long for an incremental snapshot.
    pub(super) fn is_all_wanted(&self) -> bool {
        self.cold.as_ref().is_some_and(|cold| self.log.is_long(self.live + cold.away))
    }

    /// Adds the spilled versions to `snapshot` and restarts the state log with those that stay in memory.
    pub(super) fn snapshot_all(&mut self, snapshot: &mut Snapshot) -> Result<()> {
        self.leave()?;
        if let Some(cold) = &self.cold {
            let columns = self.rows.schema();
            let schema = if self.updating { with_weight(columns) } else { Arc::clone(columns) };
            let of_chunk = ChunkColumns { keys: false, weight: self.updating };
            let all = cold.rows.all(self.log.table(), self.key_groups, None, &schema, of_chunk)?;
            self.log.replace(all, cold.away, snapshot);
        }
        self.push_all()
    }
}

/// The number of a key's versions already on disk, the key, and the versions that replace them.
type Leaving = (usize, Box<[u8]>, Vec<Version>);

/// Overwrites the versions of each key, deleting any surplus ones on disk.
fn put(cold: &mut ColdRows, rows: &RowStore, keys: &[ArrayRef], left: &[Leaving]) -> Result<()> {
    let (mut of_keys, mut numbers, mut weights, mut there) = (Vec::new(), Vec::new(), Vec::new(), Vec::new());
    for (key, (.., versions)) in left.iter().enumerate() {
        for (number, version) in versions.iter().enumerate() {
            of_keys.push(key as u32);
            numbers.push(number as u64);
            weights.push(version.weight);
            there.push(version.row);
        }
    }
    for (key, (saved, _, versions)) in left.iter().enumerate() {
        for number in versions.len()..*saved {
            of_keys.push(key as u32);
            numbers.push(number as u64);
            weights.push(0);
        }
    }
    let gone = weights.len() - there.len();
    let columns = rows.take(&there)?.into_iter().map(|column| -> Result<ArrayRef> {
        Ok(concat(&[column.as_ref(), new_null_array(column.data_type(), gone).as_ref()])?)
    });
    let kept = Kept { numbers, columns: columns.collect::<Result<_>>()?, weights, ..Kept::default() };
    let of_keys = UInt32Array::from(of_keys);
    let of_rows = keys.iter().map(|key| Ok(take(key, &of_keys, None)?)).collect::<Result<Vec<_>>>()?;
    let counts: Vec<i64> = left.iter().map(|(.., versions)| versions.len() as i64).collect();
    let heads = Heads { places: Vec::new(), totals: counts.clone(), rows: counts };
    cold.put((&of_rows, &kept), (keys, &heads))
}
