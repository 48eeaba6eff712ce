//! The runs of one table: adds and merges them, and keeps their filters and indexes within budget.
//!
//! A run is merged with all newer ones once those are as large as it is. So there are few runs, an entry is
//! rewritten once each time the table doubles, and stale entries take about half of the files.

use std::{
    ops::Range,
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering::Relaxed},
    },
    thread::{self, JoinHandle},
};

use datafusion::{
    error::Result,
    execution::memory_pool::{MemoryConsumer, MemoryReservation},
};

use super::{
    key_filter::BITS_PER_KEY,
    lookup::{self, Matches},
    merge::{Merged, RunFile},
    run::{Run, RunShape, RunWriter},
    shared_filter::SharedFilter,
};
use crate::state::local_disk::LocalDisk;

/// Fewer runs are not worth a merge.
const MERGED_RUNS_MIN: usize = 8;
/// With more runs, a write waits for the merges.
const RUNS_MAX: usize = 32;
/// The filters of a worker are sized for an eighth of its pool.
const FILTER_DIVISOR: usize = 8;
/// A filter is halved when it is this much larger than a new one would be.
const FILTER_SLACK: f64 = 1.5;
/// The size of blocks. They grow with a worker's state, so that their indexes do not.
const BLOCK_BYTES: Range<usize> = 2 << 10..256 << 10;
/// A worker has one block for this many bytes of its pool, which makes the indexes about a twentieth of it.
const POOL_BYTES_PER_BLOCK: usize = 512;

/// A map from byte strings to byte strings.
pub struct Tree {
    disk: LocalDisk,
    /// The bytes at the end of each key that a prefix lacks.
    suffix_bytes: usize,
    /// Oldest first.
    runs: Vec<Run>,
    /// The merges under way, in the order of their runs.
    merges: Vec<Merge>,
    is_dropped: Arc<AtomicBool>,
    memory: MemoryReservation,
    /// The keys and bytes that the worker's totals include for this tree.
    counted: (usize, usize),
}

struct Merge {
    /// The positions of the runs that it replaces.
    inputs: Range<usize>,
    memory_bytes: usize,
    thread: JoinHandle<Result<Option<Run>>>,
}

impl Tree {
    /// Creates an empty tree, which has no files yet.
    pub fn new(disk: &LocalDisk, suffix_bytes: usize) -> Self {
        Self {
            disk: disk.clone(),
            suffix_bytes,
            runs: Vec::new(),
            merges: Vec::new(),
            is_dropped: Arc::default(),
            memory: MemoryConsumer::new("index of state on disk").register(disk.pool()),
            counted: (0, 0),
        }
    }

    /// Looks up whole keys, none of which may be a prefix of another key of the tree.
    pub fn get(&self, keys: &[&[u8]]) -> Result<Matches> {
        lookup::get(&self.runs, keys, self.suffix_bytes)
    }

    /// Looks up all entries whose keys, without their suffixes, are among `prefixes`. The entries of one
    /// prefix are in key order.
    pub fn scan(&self, prefixes: &[&[u8]]) -> Result<Matches> {
        lookup::scan(&self.runs, prefixes)
    }

    /// Starts a run with up to `keys_max` keys, for [`Self::add`].
    pub fn writer(&mut self, keys_max: usize) -> Result<RunWriter> {
        // A shared filter ends at a merge, which would put one run in the place of several of its own.
        let free = self.first_free();
        let newest = self.runs[free..].last_mut();
        let open = newest.and_then(|run| run.shared_filter.take_if(|shared| shared.has_room(keys_max)));
        let shared =
            open.unwrap_or_else(|| SharedFilter::new(MERGED_RUNS_MIN * keys_max, self.bits_per_key()));
        RunWriter::create(self.disk.folder(), self.shape(keys_max), Some(shared))
    }

    fn shape(&self, keys_max: usize) -> RunShape {
        let pool_blocks = (self.disk.memory_bytes() / POOL_BYTES_PER_BLOCK).max(1);
        let block_bytes = self.disk.totals().bytes.load(Relaxed) / pool_blocks;
        RunShape {
            keys_max,
            suffix_bytes: self.suffix_bytes,
            bits_per_key: self.bits_per_key(),
            block_bytes: block_bytes.clamp(BLOCK_BYTES.start, BLOCK_BYTES.end),
        }
    }

    /// Adds a run, whose entries override all earlier ones.
    pub fn add(&mut self, writer: RunWriter) -> Result<()> {
        if let Some(run) = writer.finish()? {
            self.disk.wrote(run.bytes as u64);
            self.runs.push(run);
        }
        for at in (0..self.merges.len()).rev() {
            if self.merges[at].thread.is_finished() || self.runs.len() > RUNS_MAX {
                self.end_merge(at)?;
            }
        }
        self.start_merge()?;
        self.account();
        Ok(())
    }

    /// Returns the files of all runs, oldest first. They stay readable however the tree changes.
    pub fn files(&self) -> Vec<RunFile> {
        self.runs.iter().map(|run| (Arc::clone(&run.file), run.bytes)).collect()
    }

    /// Returns the position of the first run that follows those of all merges.
    fn first_free(&self) -> usize {
        self.merges.last().map_or(0, |merge| merge.inputs.end)
    }

    /// Starts a merge among the free runs, if one is due.
    fn start_merge(&mut self) -> Result<()> {
        let newer_bytes = |at: usize| self.runs[at + 1..].iter().map(|run| run.bytes).sum::<usize>();
        let first = (self.first_free()..self.runs.len()).find(|at| self.runs[*at].bytes <= newer_bytes(*at));
        let Some(first) = first.filter(|first| self.runs.len() - first >= MERGED_RUNS_MIN) else {
            return Ok(());
        };
        let files = self.files().split_off(first);
        let shape = self.shape(self.runs[first..].iter().map(|run| run.keys).sum());
        let writer = RunWriter::create(self.disk.folder(), shape, None)?;
        let (memory_bytes, is_dropped) = (writer.memory_bytes(), Arc::clone(&self.is_dropped));
        let merging = move || merge(&files, first == 0, writer, &is_dropped);
        let thread = thread::Builder::new().name("thalweg-merge".to_owned()).spawn(merging)?;
        self.merges.push(Merge { inputs: first..self.runs.len(), memory_bytes, thread });
        Ok(())
    }

    /// Waits for a merge and puts its result in the place of its runs.
    fn end_merge(&mut self, at: usize) -> Result<()> {
        let Merge { inputs, thread, .. } = self.merges.remove(at);
        let run = thread.join().unwrap_or_else(|panic| std::panic::resume_unwind(panic))?;
        let fewer = inputs.len() - usize::from(run.is_some());
        self.runs.splice(inputs, run);
        for later in &mut self.merges[at..] {
            later.inputs = later.inputs.start - fewer..later.inputs.end - fewer;
        }
        Ok(())
    }

    /// Returns the size of new filters. They get coarser as the worker's keys outgrow their budget.
    fn bits_per_key(&self) -> f64 {
        let bits = 8 * (self.disk.memory_bytes() / FILTER_DIVISOR);
        BITS_PER_KEY.min(bits as f64 / self.disk.totals().keys.load(Relaxed).max(1) as f64)
    }

    /// Updates the worker's totals, shrinks the filters to match, and reserves the memory.
    fn account(&mut self) {
        self.count(
            self.runs
                .iter()
                .fold((0, 0), |(keys, bytes), run| (keys + run.charged_keys(), bytes + run.bytes)),
        );
        let bytes_per_key = FILTER_SLACK * self.bits_per_key() / 8.0;
        let bytes_of = |keys: usize| (keys as f64 * bytes_per_key) as usize;
        for run in &mut self.runs {
            run.filter.shrink_to(bytes_of(run.keys));
            if let Some(shared) = &mut run.shared_filter {
                shared.filter.shrink_to(bytes_of(shared.charged_keys()));
            }
        }
        let merging = self.merges.iter().map(|merge| merge.memory_bytes);
        // The tree cannot do without this memory. Operators yield instead, because they see a fuller pool.
        self.memory.resize(self.runs.iter().map(Run::memory_bytes).chain(merging).sum());
    }

    fn count(&mut self, (keys, bytes): (usize, usize)) {
        let (totals, (keys_before, bytes_before)) = (self.disk.totals(), self.counted);
        totals.keys.fetch_add(keys.wrapping_sub(keys_before), Relaxed);
        totals.bytes.fetch_add(bytes.wrapping_sub(bytes_before), Relaxed);
        self.counted = (keys, bytes);
    }
}

impl Drop for Tree {
    fn drop(&mut self) {
        self.is_dropped.store(true, Relaxed);
        // Wait, so that no file outlives the task. Nobody needs the results.
        self.merges.drain(..).for_each(|merge| drop(merge.thread.join()));
        self.count((0, 0));
    }
}

/// Writes the entries of `files` as one run. If that `is_oldest`, deletions have nothing left to hide.
fn merge(
    files: &[RunFile],
    is_oldest: bool,
    mut writer: RunWriter,
    stop: &AtomicBool,
) -> Result<Option<Run>> {
    let mut merged = Merged::open(files)?;
    while let Some(entry) = merged.next_entry()? {
        if stop.load(Relaxed) {
            return Ok(None);
        }
        if entry.value.is_some() || !is_oldest {
            writer.push(entry)?;
        }
    }
    writer.finish()
}
