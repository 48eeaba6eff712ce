//! The versioned (right) side of a temporal join.

use std::{
    collections::{BTreeSet, HashMap},
    sync::Arc,
};

use arrow::{
    array::{Array as _, ArrayRef, BooleanArray, Int64Array, RecordBatch, RecordBatchOptions},
    datatypes::SchemaRef,
    row::{RowConverter, SortField},
};
use datafusion::{error::Result, physical_expr::PhysicalExpr};
use thalweg_plan::stream::changelog::{is_updating, with_weight, without_weight};

use super::{
    history::{RowVersion, VersionHistory},
    spill::SpilledVersions,
};
use crate::{
    evaluate::{keys::evaluated, times::times},
    operator::changelog,
    state::{
        Snapshot, StateChunk, check_schema,
        heap::{heap_bytes, table_bytes},
        key_group::hashes,
        overflow::Overflow,
        row_store::RowStore,
        state_log::StateLog,
    },
};

/// The row store is compacted when dead rows outnumber live rows by more than this.
const COMPACTION_SLACK: usize = 16 << 10;

/// The versions of each key, sorted by start time.
pub struct Versions {
    pub(super) keys: Vec<Arc<dyn PhysicalExpr>>,
    /// Index of the column with a version's start time.
    pub(super) time: usize,
    pub(super) converter: RowConverter,
    pub(super) by_key: HashMap<Box<[u8]>, VersionHistory>,
    /// Each key that has a [`prune_ms`], by that time. A key may also be listed under an outdated one.
    pub(super) prunable: BTreeSet<(i64, Box<[u8]>)>,
    pub(super) rows: RowStore,
    pub(super) live: usize,
    pub(super) key_bytes: usize,
    pub(super) updating: bool,
    pub(super) log: StateLog,
    /// `None` if all versions stay in memory.
    pub(super) spilled: Option<SpilledVersions>,
    /// Where the state goes if it outgrows memory while `spilled` is `None`.
    pub(super) overflow: Overflow,
    pub(super) key_groups: u16,
}

impl Versions {
    /// Creates an empty store for rows of `input`, checkpointed as state table `table`.
    pub fn new(
        keys: Vec<Arc<dyn PhysicalExpr>>,
        time: usize,
        input: &SchemaRef,
        table: u16,
        key_groups: u16,
    ) -> Result<Self> {
        let fields = keys.iter().map(|key| Ok(SortField::new(key.data_type(input)?)));
        Ok(Self {
            converter: RowConverter::new(fields.collect::<Result<_>>()?)?,
            keys,
            time,
            by_key: HashMap::new(),
            prunable: BTreeSet::new(),
            rows: RowStore::new(without_weight(input)),
            live: 0,
            key_bytes: 0,
            updating: is_updating(input),
            log: StateLog::new(table),
            spilled: None,
            overflow: Overflow::default(),
            key_groups,
        })
    }

    /// Applies a batch of new versions and retractions.
    pub fn add(&mut self, batch: &RecordBatch) -> Result<()> {
        self.apply(batch)?;
        // A pending full snapshot (`all_wanted`) makes logging unnecessary.
        if !self.spilled.as_ref().is_some_and(|spilled| spilled.rows.all_wanted) {
            self.log.push(batch.clone());
        }
        self.compact()
    }

    fn apply(&mut self, batch: &RecordBatch) -> Result<()> {
        let (rows, weights) = changelog::split(batch)?;
        let keys = evaluated(&self.keys, &rows)?;
        self.load(&rows, &keys)?;
        let first = self.rows.count() as u32;
        let has_key = |row: usize| keys.iter().all(|key| key.is_valid(row));
        let converted = self.converter.convert_columns(&keys)?;
        let times = times(rows.column(self.time))?;
        self.rows.push(rows.columns().to_vec(), rows.num_rows())?;
        let row_hashes = if self.updating { hashes(rows.columns(), rows.num_rows())? } else { Vec::new() };
        for row in 0..rows.num_rows() {
            let weight = changelog::weight(&weights, row);
            if weight == 0 || times.is_null(row) || !has_key(row) {
                continue;
            }
            let hash = row_hashes.get(row).copied().unwrap_or_default();
            let version = RowVersion { start_ms: times.value(row), row: first + row as u32, hash, weight };
            let key = converted.row(row);
            match weight > 0 {
                true => self.insert(key.data(), version),
                false => self.retract(key.data(), version),
            }
        }
        Ok(())
    }

    fn insert(&mut self, key: &[u8], version: RowVersion) {
        let Some(versions) = self.by_key.get_mut(key) else {
            self.key_bytes += heap_bytes(key.len());
            self.by_key.insert(key.into(), VersionHistory::List([version].into()));
            self.live += 1;
            return;
        };
        match versions.get_mut(version.start_ms) {
            Some(known) => {
                let is_same = self.updating && known.hash == version.hash;
                let weight = version.weight + if is_same { known.weight } else { 0 };
                *known = RowVersion { weight, ..version };
            }
            None => {
                versions.insert(version);
                self.live += 1;
                if let Some(due_ms) = prune_ms(versions).filter(|due_ms| version.start_ms <= *due_ms) {
                    self.prunable.insert((due_ms, key.into()));
                }
            }
        }
    }

    /// Retracts a version, unless it has already been overwritten.
    fn retract(&mut self, key: &[u8], retraction: RowVersion) {
        let Some(versions) = self.by_key.get_mut(key) else { return };
        if let Some(version) =
            versions.get_mut(retraction.start_ms).filter(|known| known.hash == retraction.hash)
        {
            version.weight += retraction.weight;
            if version.is_retracted() && versions.len() == 1 {
                self.prunable.insert((retraction.start_ms, key.into()));
            }
        }
    }

    /// Returns, for each key and time, the row id of the version that was valid then.
    pub fn valid_at(
        &self,
        keys: &[ArrayRef],
        times: impl Iterator<Item = Option<i64>>,
    ) -> Result<Vec<Option<u32>>> {
        let converted = self.converter.convert_columns(keys)?;
        let found = times.enumerate().map(|(row, time)| {
            // Keys that contain a NULL are never stored, so they find nothing.
            let versions = self.by_key.get(converted.row(row).data())?;
            let version = versions.as_of(time?)?;
            let is_deleted =
                version.is_retracted() && versions.iter().next_back()?.start_ms == version.start_ms;
            (!is_deleted).then_some(version.row)
        });
        Ok(found.collect())
    }

    /// Returns, for each key and time, whether the key has versions and all of them start later.
    pub fn start_after(&self, keys: &[ArrayRef], times: &[i64]) -> Result<BooleanArray> {
        let keys = self.converter.convert_columns(keys)?;
        let oldest = keys.iter().map(|key| self.by_key.get(key.data())?.iter().next());
        Ok(oldest
            .zip(times)
            .map(|(oldest, time)| Some(oldest.is_some_and(|oldest| oldest.start_ms > *time)))
            .collect())
    }

    /// Gathers the versions that have the given row ids.
    pub fn take(&self, numbers: &[u32]) -> Result<RecordBatch> {
        let options = RecordBatchOptions::new().with_row_count(Some(numbers.len()));
        let schema = Arc::clone(self.rows.schema());
        Ok(RecordBatch::try_new_with_options(schema, self.rows.take(numbers)?, &options)?)
    }

    /// Drops the in-memory versions that no row later than `time_ms` can match.
    pub fn forget_until(&mut self, time_ms: i64) {
        while self.prunable.first().is_some_and(|(due_ms, _)| *due_ms <= time_ms)
            && let Some((_, key)) = self.prunable.pop_first()
        {
            let Some(versions) = self.by_key.get_mut(&key) else { continue };
            self.live -= versions.forget_until(time_ms);
            match prune_ms(versions) {
                // Only a retracted version is left.
                Some(due_ms) if due_ms <= time_ms => {
                    self.key_bytes -= heap_bytes(key.len());
                    self.live -= 1;
                    self.by_key.remove(&key);
                }
                Some(due_ms) => _ = self.prunable.insert((due_ms, key)),
                None => {}
            }
        }
    }

    fn compact(&mut self) -> Result<()> {
        if self.rows.count() > 2 * self.live + COMPACTION_SLACK {
            self.keep_live_rows()?;
        }
        if self.spilled.is_none() && self.log.is_long(self.live) {
            self.log.clear();
            self.log_all_versions()?;
        }
        Ok(())
    }

    /// Removes the rows that no version refers to.
    pub(super) fn keep_live_rows(&mut self) -> Result<()> {
        let mut live: Vec<u32> =
            self.by_key.values().flat_map(VersionHistory::iter).map(|version| version.row).collect();
        live.sort_unstable();
        self.rows.keep(&live)?;
        for versions in self.by_key.values_mut() {
            versions.for_each_mut(|version| {
                version.row = live.binary_search(&version.row).unwrap_or_default() as u32
            });
        }
        Ok(())
    }

    /// Appends all in-memory versions to the state log. A retracted one becomes an insertion and a
    /// retraction.
    pub(super) fn log_all_versions(&mut self) -> Result<()> {
        let all = self.by_key.values().flat_map(VersionHistory::iter);
        let begun = all.clone().map(|version| (version.row, 1));
        let changes: Vec<(u32, i64)> = begun
            .chain(all.filter(|version| version.is_retracted()).map(|version| (version.row, -1)))
            .collect();
        for part in changes.chunks(64 << 10) {
            let numbers: Vec<u32> = part.iter().map(|(row, _)| *row).collect();
            let mut columns = self.rows.take(&numbers)?;
            let mut schema = Arc::clone(self.rows.schema());
            if self.updating {
                schema = with_weight(&schema);
                columns.push(Arc::new(Int64Array::from_iter_values(part.iter().map(|(_, weight)| *weight))));
            }
            self.log.push(RecordBatch::try_new(schema, columns)?);
        }
        Ok(())
    }

    /// Returns the memory used, including the state log.
    pub fn bytes(&self) -> usize {
        let lists = table_bytes(&self.by_key) + self.live * heap_bytes(size_of::<RowVersion>());
        let spilled = self.spilled.as_ref().map_or(0, SpilledVersions::bytes);
        self.rows.bytes() + self.key_bytes + lists + self.log.unshared_bytes() + spilled
    }

    /// Adds the versions to a snapshot, incrementally if possible.
    pub fn snapshot(&mut self, snapshot: &mut Snapshot) -> Result<()> {
        if self.needs_full_snapshot() {
            self.snapshot_full(snapshot)?;
        }
        let keys = &self.keys;
        self.log.snapshot(snapshot, self.key_groups, |batch| evaluated(keys, batch))
    }

    /// Replays a chunk of a checkpoint. `unstored` means that this job's checkpoint files lack the chunk.
    pub fn restore(&mut self, chunk: Arc<StateChunk>, unstored: bool) -> Result<()> {
        let schema = match self.updating {
            true => with_weight(self.rows.schema()),
            false => Arc::clone(self.rows.schema()),
        };
        check_schema(&chunk.rows, &schema)?;
        self.apply(&chunk.rows)?;
        self.log.restore_or_hold(chunk, unstored && self.spilled.is_none());
        self.spilled.iter_mut().for_each(|spilled| spilled.rows.all_wanted |= unstored);
        Ok(())
    }
}

/// Returns the watermark at which a key's oldest version can be dropped, if it has a successor or is retracted.
fn prune_ms(versions: &VersionHistory) -> Option<i64> {
    let mut versions = versions.iter();
    let retracted = versions.next().filter(|oldest| oldest.is_retracted());
    versions.next().or(retracted).map(|version| version.start_ms)
}
