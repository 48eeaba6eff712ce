//! The shared base of `datagen` and `nexmark`: sources that compute each row from its row number.
//!
//! Such a source can resume at any position, which makes it exactly-once. Row numbers are grouped into
//! blocks, and the blocks are assigned round-robin to a fixed number of splits. With blocks
//! of 1,000, split 1 of 120 holds rows `1000..2000`, `121000..122000` and so on.
//!
//! Splits do not depend on the parallelism, so a job can be rescaled. A reader merges its splits in row
//! order, so event time advances evenly across subtasks.

mod rate_limiter;
mod reader;
mod cursor;

use std::ops::Range;

use arrow::array::RecordBatch;
use thalweg_connector_core::error::{Error, Result};
use thalweg_graph::source::Split;

use self::cursor::SPLITS;
pub use self::reader::{NumberedReader, batches};

/// The block size without a rate limit. One batch may span several blocks.
const BLOCK: u64 = 1_000;
/// With a rate limit, blocks shrink to give at least this many per second, so no subtask waits long for its
/// turn.
const BLOCKS_PER_SECOND: u64 = 100;
/// The maximum row count, which keeps millisecond arithmetic within 64 bits.
const ROWS_MAX: u64 = 1 << 53;

/// Generates rows as a pure function of their row numbers.
pub trait MakeRows: Send + 'static {
    /// Generates the rows for ascending ranges of row numbers. A pushed-down filter may drop some of them.
    fn rows(&mut self, numbers: &[Range<u64>]) -> Result<RecordBatch>;

    /// Estimates how many row numbers are needed to produce `rows` rows.
    fn numbers_for(&self, rows: usize) -> u64 {
        rows as u64
    }
}

/// The length and rate limit of a generated source.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Numbering {
    /// The last row number plus one. `None` means unbounded.
    pub end: Option<u64>,
    /// Row numbers per second across all subtasks. `None` means unlimited.
    pub rate: Option<u64>,
    /// Whether a streaming reader stays open after its last row (`keep-alive`).
    pub stays: bool,
}

impl Numbering {
    fn limit(&self) -> u64 {
        self.end.unwrap_or(ROWS_MAX).min(ROWS_MAX)
    }

    fn block(&self) -> u64 {
        self.rate.map_or(BLOCK, |rate| (rate / BLOCKS_PER_SECOND).clamp(1, BLOCK))
    }

    /// Assigns the splits round-robin to at most `partitions` plan partitions.
    pub fn deal(&self, partitions: usize) -> Vec<Vec<Split>> {
        let count = partitions.clamp(1, SPLITS as usize);
        let mut assigned = vec![Vec::new(); count];
        for index in 0..SPLITS {
            assigned[index as usize % count].push(Split {
                display: format!("strand {index} of {SPLITS}"),
                descriptor: index.to_le_bytes().to_vec().into(),
                size_bytes: self.limit().div_ceil(SPLITS.into()),
                hosts: Vec::new(),
            });
        }
        assigned
    }
}

/// Decodes the index of each split.
fn indices_of(splits: &[Split]) -> Result<Vec<u32>> {
    let decode = |split: &Split| match <[u8; 4]>::try_from(split.descriptor.as_ref()) {
        Ok(bytes) if u32::from_le_bytes(bytes) < SPLITS => Ok(u32::from_le_bytes(bytes)),
        _ => Err(Error::Internal(format!(
            "the split `{}` is not a strand of a generated source",
            split.display
        ))),
    };
    splits.iter().map(decode).collect()
}
