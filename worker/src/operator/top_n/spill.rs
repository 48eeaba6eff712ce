//! Spills the least recently used Top-N partitions to disk, and loads whole partitions on demand.
//!
//! A flush writes changes to disk and keeps them in memory; an eviction then frees the memory. On disk, each
//! partition has a header (`Headers`) with its row count, next to its rows (`EntryBatch`). In a lookup
//! result, `positions` are indexes into the list of requested keys. The state log (`log`) records changes for
//! incremental checkpoints. Setting `all_wanted` makes the next snapshot a full one.

use std::sync::Arc;

use arrow::{
    array::{RecordBatch, RecordBatchOptions, UInt32Array},
    compute::take_arrays,
};
use datafusion::error::Result;
use thalweg_plan::stream::changelog::with_weight;

use super::{
    disk_state::SpilledPartitions,
    operator::{TopN, partition_keys},
    rows::RankedRows,
};
use crate::state::{
    Snapshot,
    disk_multimap::{ChunkColumns, DiskMultimap, EntryBatch, Found, Headers, bytes_about},
    eviction::EvictionPolicy,
    key_table::KeyTable,
    local_disk::LocalDisk,
    overflow::part_length,
    ttl::StateTtl,
};

impl TopN {
    /// Enables spilling to `disk`. Returns `false`, and keeps all rows in memory, if there is no
    /// `PARTITION BY` or a column type cannot be stored. Call it after [`Self::forget_after`].
    pub fn keep_on_disk(&mut self, disk: &LocalDisk) -> Result<bool> {
        let keys = Arc::clone(self.partitions.schema());
        if keys.fields().is_empty() || !DiskMultimap::supports(&keys, &self.columns) {
            return Ok(false);
        }
        if !self.overflow.defers(disk) {
            self.move_to_disk(disk)?;
        }
        Ok(true)
    }

    /// Creates the table on `disk`, and moves all partitions there.
    fn move_to_disk(&mut self, disk: &LocalDisk) -> Result<()> {
        self.apply_deferred();
        let keys = Arc::clone(self.partitions.schema());
        let is_timed = self.expiry.is_some();
        let mut on_disk =
            DiskMultimap::create(disk, &keys, &self.columns, is_timed)?.routed_by(self.routing_keys);
        on_disk.all_wanted = !self.log.release();
        self.partitions = KeyTable::new(keys)?;
        let (mut part, mut rows) = (Vec::new(), 0);
        for partition in (0..self.lists.len()).filter(|partition| !self.lists[*partition].is_empty()) {
            part.push(partition);
            rows += self.lists[partition].len();
            if rows >= part_length(self.live) {
                self.write_whole(&std::mem::take(&mut part), &mut on_disk)?;
                rows = 0;
            }
        }
        self.write_whole(&part, &mut on_disk)?;
        let mut spilled = SpilledPartitions::new(on_disk, EvictionPolicy::new(disk), self.rows.len() as u64);
        spilled.disk_only_rows = std::mem::take(&mut self.live);
        self.spilled = Some(spilled);
        self.rows = RankedRows::new(Arc::clone(&self.columns), self.rows.newest_first);
        (self.lists, self.changed_ms) = (Vec::new(), Vec::new());
        Ok(())
    }

    /// Writes `partitions`, which have rows and have never been spilled. Row ids are in arrival order, so
    /// they serve as numbers on disk.
    fn write_whole(&self, partitions: &[usize], on_disk: &mut DiskMultimap) -> Result<()> {
        if partitions.is_empty() {
            return Ok(());
        }
        let (mut kept, mut rows, mut positions) = (EntryBatch::default(), Vec::new(), Vec::new());
        for (position, partition) in (0u32..).zip(partitions) {
            let mut list: Vec<u32> = self.lists[*partition].iter_from(0).collect();
            list.sort_unstable();
            for copies in list.chunk_by(u32::eq) {
                rows.push(copies[0]);
                positions.push(position);
                kept.weights.push(copies.len() as i64);
                kept.changed_ms.extend(self.changed_ms.get(*partition));
            }
        }
        kept.numbers = rows.iter().map(|row| u64::from(*row)).collect();
        kept.columns = self.rows.take(&rows)?;
        // The key table was one-way, so recompute each key from the partition's first row.
        let firsts: Vec<u32> =
            partitions.iter().filter_map(|partition| self.lists[*partition].get(0)).collect();
        let options = RecordBatchOptions::new().with_row_count(Some(firsts.len()));
        let firsts =
            RecordBatch::try_new_with_options(Arc::clone(&self.columns), self.rows.take(&firsts)?, &options)?;
        let keys = partition_keys(&self.plan.partition_by, &firsts)?;
        let lengths: Vec<i64> =
            partitions.iter().map(|partition| self.lists[*partition].len() as i64).collect();
        let headers = Headers { positions: Vec::new(), totals: lengths.clone(), rows: lengths };
        on_disk.put((&take_arrays(&keys, &UInt32Array::from(positions), None)?, &kept), (&keys, &headers))
    }

    /// Loads the spilled rows of `partitions`. Ids from `known` upwards are new in memory. If there is too
    /// much to load at once, returns half of the missing partitions for the caller to process first.
    pub(super) fn load(&mut self, partitions: &[usize], known: usize) -> Result<Option<Vec<u32>>> {
        let Some(spilled) = &mut self.spilled else { return Ok(None) };
        spilled.eviction.begin(self.partitions.count());
        partitions.iter().for_each(|partition| spilled.eviction.touch(*partition));
        spilled.missing.resize(self.partitions.count(), 0);
        if spilled.rows.is_empty {
            return Ok(None);
        }
        if known < self.partitions.count() {
            let new: Vec<u32> = (known as u32..self.partitions.count() as u32).collect();
            let headers = spilled.rows.headers(&self.partitions.take(&new)?)?;
            for (position, rows) in headers.positions.iter().zip(headers.rows) {
                spilled.missing[new[*position as usize] as usize] = rows;
            }
        }
        let missing = partitions.iter().filter(|partition| spilled.missing[**partition] > 0);
        let mut missing: Vec<u32> = missing.map(|partition| *partition as u32).collect();
        missing.sort_unstable();
        missing.dedup();
        let rows: i64 = missing.iter().map(|partition| spilled.missing[*partition as usize]).sum();
        let bytes = bytes_about(rows, self.rows.bytes(), self.rows.len());
        if missing.len() > 1 && bytes > spilled.eviction.load_bytes_max() {
            missing.truncate(missing.len() / 2);
            return Ok(Some(missing));
        }
        if !missing.is_empty() {
            let found = spilled.rows.all_of(&self.partitions.take(&missing)?)?;
            self.add_loaded(&missing, found)?;
        }
        Ok(None)
    }

    /// Rebuilds the lists of partitions read from disk, and drops the expired ones.
    fn add_loaded(&mut self, missing: &[u32], Found { positions, rows }: Found) -> Result<()> {
        let EntryBatch { numbers, columns, weights, changed_ms, .. } = rows;
        let (first, count) = (self.rows.len(), positions.len());
        let batch = RecordBatch::try_new(Arc::clone(&self.columns), columns)?;
        self.stage(&batch)?;
        let Some(spilled) = &mut self.spilled else { return Ok(()) };
        let mut order: Vec<u32> = (0..count as u32).collect();
        self.rows.store(&order, batch.columns().to_vec())?;
        // A partition's rows are read in order of arrival, so their ids break ties.
        order.sort_unstable_by(|left, right| {
            let by_partition = positions[*left as usize].cmp(&positions[*right as usize]);
            by_partition.then_with(|| self.rows.compare(first as u32 + left, first as u32 + right))
        });
        for row in order {
            let (row, number) = (row as usize, first as u32 + row);
            let times = usize::try_from(weights[row]).unwrap_or_default();
            let partition = missing[positions[row] as usize] as usize;
            let list = &mut self.lists[partition];
            (0..times).for_each(|_| list.insert(list.len(), number));
            (self.live, spilled.disk_only_rows) =
                (self.live + times, spilled.disk_only_rows.saturating_sub(times));
        }
        spilled.partition_of.extend(positions.iter().map(|position| missing[*position as usize]));
        spilled.numbers.extend(numbers);
        spilled.on_disk.resize(first + count, true);
        for partition in missing {
            spilled.delay.count_loaded(std::mem::take(&mut spilled.missing[*partition as usize]) as usize);
        }
        let Some(oldest_ms) = self.expiry.as_ref().map(StateTtl::oldest_ms) else { return Ok(()) };
        for (position, changed_ms) in positions.iter().zip(changed_ms) {
            self.changed_ms[missing[*position as usize] as usize] = changed_ms;
        }
        self.expire_in_memory(missing.to_vec(), oldest_ms);
        Ok(())
    }

    /// Drops the expired ones among `partitions`, and returns whether there were any.
    pub(super) fn expire_in_memory(&mut self, partitions: Vec<u32>, oldest_ms: i64) -> bool {
        let Some(spilled) = &mut self.spilled else { return false };
        let mut any = false;
        for partition in partitions {
            let list = &mut self.lists[partition as usize];
            if list.is_empty() || self.changed_ms[partition as usize] > oldest_ms {
                continue;
            }
            any = true;
            self.live -= list.len();
            std::mem::take(list).iter_from(0).for_each(|row| spilled.mark_removed(row));
            self.rows.drop_index(partition as usize);
            spilled.unflushed_partitions.mark(partition as usize);
        }
        any
    }

    /// Drops the expired partitions in memory and requests a full snapshot, which skips the expired ones on
    /// disk. Those are deleted when they are next loaded.
    pub(super) fn sweep_with_spilling(&mut self, oldest_ms: i64) {
        let any = self.expire_in_memory((0..self.lists.len() as u32).collect(), oldest_ms);
        if let Some(spilled) = self.spilled.as_mut().filter(|spilled| any || !spilled.rows.is_empty) {
            spilled.rows.all_wanted = true;
            self.log.clear();
        }
    }

    /// Resizes the memory reservation to fit the state, spilling first if necessary.
    pub(super) fn reserve_or_spill(&mut self) -> Result<()> {
        let bytes = self.bytes();
        match &mut self.spilled {
            Some(SpilledPartitions { eviction, delay, .. }) => {
                // `takes` reserves the memory if the budget and the pool allow it.
                if eviction.takes(&self.memory, bytes) || delay.takes(&eviction.disk, &self.memory, bytes) {
                    return Ok(());
                }
            }
            None => match self.overflow.reserve(&self.memory, bytes)? {
                Some(disk) => self.move_to_disk(&disk)?,
                None => return Ok(()),
            },
        }
        self.spill()?;
        self.memory.try_resize(self.bytes())
    }

    /// Flushes, then evicts the least recently used partitions, or all of them if that frees too little.
    fn spill(&mut self) -> Result<()> {
        self.flush()?;
        let Some(spilled) = &mut self.spilled else { return Ok(()) };
        let (live, partition_by) =
            (self.live + spilled.disk_only_rows, &self.plan.partition_by[..self.routing_keys]);
        let keys = |batch: &RecordBatch| partition_keys(partition_by, batch);
        let log_is_intact = spilled.eviction.spill(&mut self.log, live, self.key_groups, keys)?;
        spilled.rows.all_wanted |= !log_is_intact;
        let recent = spilled.eviction.recent_keys();
        self.evict_all_but(&recent)?;
        let bytes = self.bytes();
        if self.spilled.as_ref().is_some_and(|spilled| !spilled.eviction.has_room(&self.memory, bytes)) {
            self.evict_all_but(&[])?;
        }
        Ok(())
    }

    /// Evicts all partitions except `kept`. Requires a preceding flush.
    fn evict_all_but(&mut self, kept: &[u32]) -> Result<()> {
        let Some(spilled) = &mut self.spilled else { return Ok(()) };
        let mut new_id = vec![u32::MAX; self.partitions.count()];
        let kept = self.partitions.keep(kept)?;
        kept.iter().enumerate().for_each(|(new, old)| new_id[*old as usize] = new as u32);
        spilled.eviction.keep(&kept);
        spilled.missing = kept.iter().map(|old| spilled.missing[*old as usize]).collect();
        spilled.partition_of.iter_mut().for_each(|partition| *partition = new_id[*partition as usize]);
        spilled.unflushed_partitions.reset();
        self.lists = kept.iter().map(|old| std::mem::take(&mut self.lists[*old as usize])).collect();
        if self.expiry.is_some() {
            self.changed_ms = kept.iter().map(|old| self.changed_ms[*old as usize]).collect();
        }
        let live = self.lists.iter().map(|list| list.len()).sum();
        spilled.disk_only_rows += std::mem::replace(&mut self.live, live) - live;
        self.touched.reset();
        self.drop_dead_rows()
    }

    /// Writes changed rows and partition headers to the LSM table.
    pub(super) fn flush(&mut self) -> Result<()> {
        let Some(spilled) = &mut self.spilled else { return Ok(()) };
        let partitions = spilled.unflushed_partitions.take();
        let mut weights = vec![0i64; self.rows.len()];
        for row in partitions.iter().flat_map(|partition| self.lists[*partition as usize].iter_from(0)) {
            weights[row as usize] += 1;
            if self.expiry.is_some() {
                // Each row stores its partition's update time, so all of them must be rewritten.
                spilled.unflushed.mark(row as usize);
            }
        }
        let mut rows = spilled.unflushed.take();
        rows.retain(|row| weights[*row as usize] > 0 || spilled.on_disk[*row as usize]);
        if rows.is_empty() && partitions.is_empty() {
            return Ok(());
        }
        let row_keys: Vec<u32> = rows.iter().map(|row| spilled.partition_of[*row as usize]).collect();
        let is_timed = self.expiry.is_some();
        let kept = EntryBatch {
            numbers: rows.iter().map(|row| spilled.numbers[*row as usize]).collect(),
            columns: self.rows.take(&rows)?,
            weights: rows.iter().map(|row| weights[*row as usize]).collect(),
            match_counts: Vec::new(),
            changed_ms: match is_timed {
                true => row_keys.iter().map(|partition| self.changed_ms[*partition as usize]).collect(),
                false => Vec::new(),
            },
        };
        let lengths = partitions.iter().map(|partition| self.lists[*partition as usize].len() as i64);
        let lengths: Vec<i64> = lengths.collect();
        let headers = Headers { positions: Vec::new(), totals: lengths.clone(), rows: lengths };
        let (row_keys, header_keys) = (self.partitions.take(&row_keys)?, self.partitions.take(&partitions)?);
        spilled.rows.put((&row_keys, &kept), (&header_keys, &headers))?;
        rows.iter().for_each(|row| spilled.on_disk[*row as usize] = weights[*row as usize] > 0);
        Ok(())
    }

    /// Returns whether the state log is incomplete or too long for an incremental snapshot.
    pub(super) fn needs_full_snapshot(&self) -> bool {
        self.spilled.as_ref().is_some_and(|spilled| {
            spilled.rows.all_wanted || self.log.is_long(self.live + spilled.disk_only_rows)
        })
    }

    /// Adds a full copy of the state to `snapshot`, replacing the state log.
    pub(super) fn snapshot_full(&mut self, snapshot: &mut Snapshot) -> Result<()> {
        self.flush()?;
        if let Some(spilled) = &mut self.spilled {
            spilled.rows.all_wanted = false;
            let schema = if self.updating { with_weight(&self.columns) } else { Arc::clone(&self.columns) };
            let chunk_columns = ChunkColumns { keys: false, weight: self.updating };
            let oldest_ms = self.expiry.as_ref().map(StateTtl::oldest_ms);
            let all =
                spilled.rows.all(self.log.table(), self.key_groups, oldest_ms, &schema, chunk_columns)?;
            self.log.replace(all, self.live + spilled.disk_only_rows, snapshot);
        }
        Ok(())
    }
}
