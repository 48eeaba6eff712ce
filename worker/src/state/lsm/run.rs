//! A run: an immutable file of entries in key order, with its filter and block index in memory.

use std::{fs::File, io::Write as _, ops::Range, os::unix::fs::FileExt as _, path::Path, sync::Arc};

use datafusion::error::Result;
use xxhash_rust::xxh3::xxh3_64;

use super::{
    block::{self, Entry, EntryLocation, HEADER_BYTES},
    key_filter::{KeyFilter, Probe},
    shared_filter::SharedFilter,
};
use crate::state::spill_file::SpillFile;

/// Blocks are collected until they make a write of this size.
const WRITE_BYTES: usize = 256 << 10;
/// A block is at least this many times as large as its key in the index, however long keys are.
const BLOCK_PER_INDEX_KEY: usize = 64;
/// Keys enter the filter in batches, so that their cache misses overlap.
const FILTER_BATCH_KEYS: usize = 1024;

/// The result of one write or merge.
pub struct Run {
    /// Shared with merges and snapshots, which need no index.
    pub file: Arc<SpillFile>,
    /// Has the hash of each key without its suffix.
    pub filter: KeyFilter,
    /// Has the same for this run and some before it.
    pub shared_filter: Option<SharedFilter>,
    /// The number of distinct keys in the filter.
    pub keys: usize,
    /// The size of the file.
    pub bytes: usize,
    index: Vec<BlockStart>,
    /// For each block, the shortest prefix of its first key that is greater than all earlier keys. The first
    /// block has its whole first key.
    separators: Vec<u8>,
    last_key: Vec<u8>,
}

struct BlockStart {
    offset: usize,
    separator_end: usize,
}

/// How a run is laid out.
#[derive(Clone, Copy)]
pub struct RunShape {
    /// At least the number of distinct keys without their suffixes.
    pub keys_max: usize,
    /// The bytes at the end of each key that the filter ignores.
    pub suffix_bytes: usize,
    pub bits_per_key: f64,
    pub block_bytes: usize,
}

impl Run {
    /// Returns whether the run may have keys that start with a prefix in `first..=last`.
    pub fn overlaps(&self, first: &[u8], last: &[u8]) -> bool {
        let first_key = self.separator(0);
        first <= self.last_key.as_slice() && (first_key <= last || first_key.starts_with(last))
    }

    /// Returns the number of keys that its filters take from the worker's budget.
    pub fn charged_keys(&self) -> usize {
        self.keys + self.shared_filter.as_ref().map_or(0, SharedFilter::charged_keys)
    }

    /// Returns the memory used, in bytes.
    pub fn memory_bytes(&self) -> usize {
        let filters =
            self.filter.bytes() + self.shared_filter.as_ref().map_or(0, |shared| shared.filter.bytes());
        filters + size_of_val(self.index.as_slice()) + self.separators.len() + self.last_key.len()
    }

    /// Opens the run for lookups.
    pub fn reader(&self) -> Result<RunReader<'_>> {
        Ok(RunReader { run: self, file: self.file.open()?, loaded: None, block: Vec::new(), at: 0 })
    }

    fn separator(&self, block: usize) -> &[u8] {
        let start = block.checked_sub(1).map_or(0, |before| self.index[before].separator_end);
        &self.separators[start..self.index[block].separator_end]
    }

    /// Returns the last block whose separator is at most `key`, or else the first.
    fn block_of(&self, key: &[u8]) -> usize {
        let (mut low, mut high) = (0, self.index.len());
        while high - low > 1 {
            let middle = low.midpoint(high);
            (low, high) = if self.separator(middle) <= key { (middle, high) } else { (low, middle) };
        }
        low
    }
}

/// Looks up keys in ascending order, so that neighbours share one read.
pub struct RunReader<'a> {
    run: &'a Run,
    file: File,
    /// The number of the block in `block`.
    loaded: Option<usize>,
    block: Vec<u8>,
    /// All entries of `block` before this offset are less than the last prefix.
    at: usize,
}

impl RunReader<'_> {
    /// Visits the entries whose keys start with `prefix`, which must not be less than that of the last call.
    pub fn visit(&mut self, prefix: &[u8], mut visit: impl FnMut(Entry<'_>)) -> Result<()> {
        let (run, leading) = (self.run, block::leading_bytes(prefix));
        for number in run.block_of(prefix).. {
            self.load(number)?;
            let mut at = self.at;
            while at < self.block.len() {
                let location = EntryLocation::read(&self.block, at);
                let entry = location.entry(&self.block);
                at = location.end;
                if block::leading_bytes(entry.key) < leading || entry.key < prefix {
                    self.at = at;
                } else if entry.key.starts_with(prefix) {
                    visit(entry);
                } else {
                    return Ok(());
                }
            }
            if number + 1 == run.index.len() || !run.separator(number + 1).starts_with(prefix) {
                break;
            }
        }
        Ok(())
    }

    fn load(&mut self, number: usize) -> Result<()> {
        if self.loaded == Some(number) {
            return Ok(());
        }
        let start = self.run.index[number].offset;
        let end = self.run.index.get(number + 1).map_or(self.run.bytes, |next| next.offset);
        self.loaded = None;
        self.block.resize(end - start, 0);
        let read = self.file.read_exact_at(&mut self.block, start as u64);
        read.and_then(|()| block::verify(&self.block)).map_err(|error| self.run.file.failed(error))?;
        (self.loaded, self.at) = (Some(number), HEADER_BYTES);
        Ok(())
    }
}

/// Writes a run.
pub struct RunWriter {
    run: Run,
    file: File,
    shape: RunShape,
    /// The blocks that follow the `run.bytes` in the file.
    unwritten: Vec<u8>,
    /// The start of the unfinished block in `unwritten`, and the length at which it is full.
    open_block: Option<(usize, usize)>,
    /// Where the last key of that block is. `run.last_key` is that of the block before.
    open_last_key: Range<usize>,
    /// Keys that are not in the filters yet.
    unfiltered: Vec<Probe>,
    last_hash: Option<u64>,
}

impl RunWriter {
    /// Creates an empty run in `folder`. It joins the runs of `shared_filter`, which must directly precede it.
    pub fn create(folder: &Path, shape: RunShape, mut shared_filter: Option<SharedFilter>) -> Result<Self> {
        let (spill_file, file) = SpillFile::create(folder, "run")?;
        shared_filter.iter_mut().for_each(|shared| shared.runs += 1);
        let run = Run {
            file: Arc::new(spill_file),
            filter: KeyFilter::new(shape.keys_max, shape.bits_per_key),
            shared_filter,
            keys: 0,
            bytes: 0,
            index: Vec::new(),
            separators: Vec::new(),
            last_key: Vec::new(),
        };
        Ok(Self {
            run,
            file,
            shape,
            unwritten: Vec::new(),
            open_block: None,
            open_last_key: 0..0,
            unfiltered: Vec::new(),
            last_hash: None,
        })
    }

    /// Returns the memory of the filter, which is most of what the run will use.
    pub fn memory_bytes(&self) -> usize {
        self.run.memory_bytes()
    }

    /// Appends an entry, whose key must be greater than all earlier ones.
    pub fn push(&mut self, entry: Entry<'_>) -> Result<()> {
        debug_assert!(self.run.index.is_empty() || entry.key > self.last_key());
        let (_, full_at) = self.open_block.unwrap_or_else(|| self.start_block(entry.key));
        self.open_last_key = entry.write(&mut self.unwritten);
        self.add_to_filter(filter_hash(entry.key, self.shape.suffix_bytes));
        if self.unwritten.len() >= full_at {
            self.end_block();
            if self.unwritten.len() >= WRITE_BYTES {
                self.write()?;
            }
        }
        Ok(())
    }

    /// Completes the run. Returns `None` if it is empty.
    pub fn finish(mut self) -> Result<Option<Run>> {
        self.end_block();
        self.write()?;
        self.fill_filters();
        self.run.index.shrink_to_fit();
        self.run.separators.shrink_to_fit();
        Ok(Some(self.run).filter(|run| run.bytes > 0))
    }

    fn last_key(&self) -> &[u8] {
        match self.open_block {
            Some(_) => &self.unwritten[self.open_last_key.clone()],
            None => &self.run.last_key,
        }
    }

    fn start_block(&mut self, key: &[u8]) -> (usize, usize) {
        let (run, start) = (&mut self.run, self.unwritten.len());
        let shared = key.iter().zip(&run.last_key).take_while(|(one, other)| one == other).count();
        let separator = if run.index.is_empty() { key } else { &key[..=shared] };
        run.separators.extend_from_slice(separator);
        run.index.push(BlockStart { offset: run.bytes + start, separator_end: run.separators.len() });
        self.unwritten.extend([0; HEADER_BYTES]);
        let bytes = self.shape.block_bytes.max(BLOCK_PER_INDEX_KEY * separator.len());
        *self.open_block.insert((start, start + bytes))
    }

    fn end_block(&mut self) {
        if let Some((start, _)) = self.open_block.take() {
            self.unwritten[self.open_last_key.clone()].clone_into(&mut self.run.last_key);
            block::seal(&mut self.unwritten[start..]);
        }
    }

    fn add_to_filter(&mut self, hash: u64) {
        if self.last_hash.replace(hash) == Some(hash) {
            return;
        }
        self.run.keys += 1;
        self.unfiltered.push(Probe::new(hash, 0));
        if self.unfiltered.len() == FILTER_BATCH_KEYS {
            self.fill_filters();
        }
    }

    fn fill_filters(&mut self) {
        self.run.filter.add(&self.unfiltered);
        self.run.shared_filter.iter_mut().for_each(|shared| shared.add(&self.unfiltered));
        self.unfiltered.clear();
    }

    fn write(&mut self) -> Result<()> {
        self.file.write_all(&self.unwritten).map_err(|error| self.run.file.failed(error))?;
        self.run.bytes += self.unwritten.len();
        self.unwritten.clear();
        Ok(())
    }
}

/// Returns the hash by which filters know `key`.
#[inline]
pub fn filter_hash(key: &[u8], suffix_bytes: usize) -> u64 {
    xxh3_64(&key[..key.len() - suffix_bytes])
}
