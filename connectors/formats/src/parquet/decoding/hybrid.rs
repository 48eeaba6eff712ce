//! Decodes Parquet's hybrid of run lengths and bit packing, which holds levels, codes and booleans.

use std::{hint::select_unpredictable, ops::Range};

use bytes::Bytes;
use parquet::errors::Result;
use thalweg_plan::lanes::first;

use super::{
    corrupt,
    unpack::{short_runs, unpack},
    validity::Validity,
};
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

    /// Reads a level of one bit for each of `rows`, and marks the rows with level 0 as NULL.
    pub fn read_levels(&mut self, mut rows: Range<usize>, validity: &mut Validity) -> Result<()> {
        while !rows.is_empty() {
            if self.left == 0 {
                self.read_short_levels(&mut rows, validity);
                if !rows.is_empty() {
                    self.start_run()?;
                }
                continue;
            }
            let mut count = self.left.min(rows.len()).min(64);
            match &mut self.run {
                Run::Repeated(0) => validity.set_nulls(rows.start, lowest_bits(count)),
                Run::Repeated(_) => count = self.left.min(rows.len()),
                Run::Packed { start, position } => {
                    let levels =
                        u128::from_le_bytes(first(&self.bytes[*start + *position / 8..])) >> (*position % 8);
                    validity.set_nulls(rows.start, !(levels as u64) & lowest_bits(count));
                    *position += count;
                }
            }
            (self.left, rows.start) = (self.left - count, rows.start + count);
        }
        Ok(())
    }

    /// Reads whole runs of up to 64 levels, without a branch on their kind. Scattered NULLs leave few others.
    fn read_short_levels(&mut self, rows: &mut Range<usize>, validity: &mut Validity) {
        let (bytes, mut next, mut row) = (&self.bytes[..], self.next, rows.start);
        while let Some(&[header @ 2..0x80, ref stored @ ..]) = bytes[next..].first_chunk::<9>() {
            let (is_packed, length, stored) =
                (header & 1 == 1, usize::from(header >> 1), u64::from_le_bytes(*stored));
            let count = select_unpredictable(is_packed, length * 8, length);
            if count > (rows.end - row).min(64) || select_unpredictable(is_packed, 0, stored as u8) > 1 {
                break;
            }
            let nulls = select_unpredictable(is_packed, !stored, (stored & 1).wrapping_sub(1));
            validity.set_nulls(row, nulls & lowest_bits(count));
            (next, row) = (next + 1 + select_unpredictable(is_packed, length, 1), row + count);
        }
        (self.next, rows.start) = (next, row);
    }

    /// Fills `values` with the next ones.
    pub fn read(&mut self, mut values: &mut [u32]) -> Result<()> {
        while !values.is_empty() {
            if self.left == 0 {
                let (bytes, count) = short_runs(&self.bytes[self.next..], self.width, values);
                self.next += bytes;
                values = &mut values[count..];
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

/// Returns a mask of 1 to 64 bits.
#[inline(always)]
fn lowest_bits(count: usize) -> u64 {
    u64::MAX >> (64 - count)
}

#[cfg(test)]
mod tests {
    use xxhash_rust::xxh3::xxh3_64;

    use super::*;

    /// Returns runs of both kinds with random lengths, some of them empty or long, and their values.
    fn runs(width: usize) -> (Bytes, Vec<u32>) {
        let mut numbers = (0u64..).map(|number| xxh3_64(&number.to_le_bytes()));
        let mut below = |limit: u64| numbers.next().unwrap() % limit;
        let (mut bytes, mut values) = (Vec::new(), Vec::new());
        for _ in 0..300 {
            let (is_packed, longest) = (below(2), if below(8) == 0 { 100 } else { 12 });
            let length = below(longest) as usize;
            match (length as u64) << 1 | is_packed {
                header @ ..0x80 => bytes.push(header as u8),
                header => bytes.extend([header as u8 | 0x80, (header >> 7) as u8]),
            }
            if is_packed == 0 {
                let value = below(1 << width) as u32;
                bytes.extend(&value.to_le_bytes()[..width.div_ceil(8)]);
                values.extend(std::iter::repeat_n(value, length));
                continue;
            }
            let packed: Vec<u32> = (0..length * 8).map(|_| below(1 << width) as u32).collect();
            let bit = |at: usize| ((packed[at / width] >> (at % width) & 1) as u8) << (at % 8);
            bytes.extend((0..length * width).map(|byte| (byte * 8..byte * 8 + 8).map(bit).sum::<u8>()));
            values.extend(packed);
        }
        (bytes.into(), values)
    }

    #[test]
    fn runs_give_their_values_in_windows_of_any_size() {
        for (width, window) in (0..=32).flat_map(|width| [7, 100, 5_000].map(|window| (width, window))) {
            let (bytes, expected) = runs(width);
            let (mut hybrid, mut found) = (Hybrid::new(bytes, width as u8).unwrap(), vec![7; expected.len()]);
            found.chunks_mut(window).for_each(|values| hybrid.read(values).unwrap());
            assert!(found == expected, "{width} bits in windows of {window}");
            assert!(hybrid.read(&mut [0]).is_err());
        }
    }

    #[test]
    fn levels_of_zero_become_nulls() {
        let (bytes, expected) = runs(1);
        for window in [1, 7, 100, 5_000] {
            let (mut hybrid, mut validity) = (Hybrid::new(bytes.clone(), 1).unwrap(), Validity::default());
            validity.reset(expected.len());
            for start in (0..expected.len()).step_by(window) {
                hybrid.read_levels(start..expected.len().min(start + window), &mut validity).unwrap();
            }
            assert!(validity.slice(0..expected.len()).iter().eq(expected.iter().map(|level| *level == 1)));
            assert_eq!(validity.null_count, expected.iter().filter(|level| **level == 0).count());
        }
    }

    #[test]
    fn a_repeated_value_with_too_many_bits_is_refused() {
        let hybrid = || Hybrid::new([[20, 1], [20, 2]].concat().repeat(100).into(), 1).unwrap();
        let mut validity = Validity::default();
        validity.reset(500);
        assert!(
            hybrid().read(&mut [0; 500]).is_err() && hybrid().read_levels(0..500, &mut validity).is_err()
        );
    }
}
