//! Decodes Parquet's hybrid of run lengths and bit packing, which holds levels, codes and booleans.

use bytes::Bytes;
use parquet::errors::Result;

use super::{corrupt, unpack::unpack};
use crate::varint;

/// A position in a sequence of runs.
pub struct Hybrid {
    bytes: Bytes,
    width: usize,
    /// Where the next run starts.
    next: usize,
    run: Run,
    /// How many of the run's values have not been read.
    left: usize,
}

enum Run {
    Repeated(u32),
    Packed { start: usize, position: usize },
}

impl Hybrid {
    /// Starts to read values of `width` bits.
    pub fn new(bytes: Bytes, width: u8) -> Result<Self> {
        match width {
            ..=32 => Ok(Self { bytes, width: width.into(), next: 0, run: Run::Repeated(0), left: 0 }),
            _ => Err(corrupt("a page's codes have more than 32 bits")),
        }
    }

    /// Starts to read single bits that are not divided into runs.
    pub fn bits(bytes: Bytes) -> Self {
        let (next, run) = (bytes.len(), Run::Packed { start: 0, position: 0 });
        Self { bytes, width: 1, next, run, left: next * 8 }
    }

    /// Returns a number that all values are below.
    pub fn limit(&self) -> u64 {
        1 << self.width
    }

    /// Skips `count` values if they are one run of `value`.
    pub fn skip_repeated(&mut self, value: u32, count: usize) -> Result<bool> {
        if self.left == 0 {
            self.start_run()?;
        }
        let is_run = self.left >= count && matches!(self.run, Run::Repeated(repeated) if repeated == value);
        self.left -= if is_run { count } else { 0 };
        Ok(is_run)
    }

    /// Fills `values` with the next ones.
    pub fn read(&mut self, mut values: &mut [u32]) -> Result<()> {
        while !values.is_empty() {
            if self.left == 0 {
                self.start_run()?;
            }
            let (now, later) = values.split_at_mut(self.left.min(values.len()));
            match &mut self.run {
                Run::Repeated(value) => now.fill(*value),
                Run::Packed { start, position } => {
                    unpack(&self.bytes[*start..], self.width, *position, now);
                    *position += now.len();
                }
            }
            self.left -= now.len();
            values = later;
        }
        Ok(())
    }

    fn start_run(&mut self) -> Result<()> {
        let (ended, mut rest) =
            (|| corrupt("a page has fewer values than it says"), &self.bytes[self.next..]);
        let header = varint::take(&mut rest).ok_or_else(ended)?;
        let (count, start) = (usize::try_from(header >> 1)?, self.bytes.len() - rest.len());
        if header & 1 == 1 {
            // Some writers cut off the padding of the last run.
            let stored = (rest.len() * 8).checked_div(self.width).unwrap_or(usize::MAX);
            (self.run, self.left) = (Run::Packed { start, position: 0 }, count.saturating_mul(8).min(stored));
            self.next = start + count.saturating_mul(self.width).min(rest.len());
            return Ok(());
        }
        let value = rest.get(..self.width.div_ceil(8)).ok_or_else(ended)?;
        self.next = start + value.len();
        let value = value.iter().rfold(0, |value, byte| value << 8 | u32::from(*byte));
        if u64::from(value) >= self.limit() {
            return Err(corrupt("a run's value has more bits than its page says"));
        }
        (self.run, self.left) = (Run::Repeated(value), count);
        Ok(())
    }
}
