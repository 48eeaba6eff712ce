//! Decodes decimals: variable-length integers of up to 128 bits, each with a scale of its own.

use thalweg_connector_core::error::Cause;
use thalweg_plan::lanes::first;

use super::stream::Stream;
use crate::varint;

const OUT_OF_RANGE: &str = "a decimal is out of range";
const VALUE_BYTES_MAX: usize = 19;
const BLOCK_BYTES: usize = 64;
const HIGH_BITS: u64 = 0x8080_8080_8080_8080;

/// Reads one value for each of `scales`, and gives it the column's `scale`.
pub fn read(data: &mut Stream, scales: &[i64], scale: i64) -> Result<Vec<i128>, Cause> {
    let mut values = vec![0; scales.len()];
    let mut unread = &mut values[..];
    let mut bytes_min = 1;
    while !unread.is_empty() {
        let bytes = data.peek(bytes_min)?;
        let mut rest = bytes;
        while let count @ 1.. = take_block(&mut rest, unread).ok_or(OUT_OF_RANGE)? {
            unread = &mut unread[count..];
        }
        if !unread.is_empty() && rest.len() >= VALUE_BYTES_MAX {
            return Err(OUT_OF_RANGE.into());
        }
        bytes_min = rest.len() + 1;
        let taken = bytes.len() - rest.len();
        data.advance(taken);
    }
    // Hive and Spark cut off trailing zeros.
    if scales.iter().fold(0, |bits, stored| bits | (stored ^ scale)) != 0 {
        for (value, stored) in values.iter_mut().zip(scales) {
            *value = rescaled(*value, scale.saturating_sub(*stored)).ok_or(OUT_OF_RANGE)?;
        }
    }
    Ok(values)
}

/// Removes the values that end in the next block, and returns their number. All ends are found first, so that
/// no value waits for the length of the one before.
#[inline(always)]
fn take_block(bytes: &mut &[u8], values: &mut [i128]) -> Option<usize> {
    let block: [u8; BLOCK_BYTES + 8] = first(bytes);
    let mut ends = 0;
    for (index, word) in block[..BLOCK_BYTES].as_chunks().0.iter().enumerate() {
        // The product gathers the eight bits in its highest byte.
        ends |=
            (!u64::from_le_bytes(*word) & HIGH_BITS).wrapping_mul(0x0002_0408_1020_4081) >> 56 << (8 * index);
    }
    ends &= !u64::MAX.unbounded_shl(bytes.len().min(BLOCK_BYTES) as u32);
    let count = values.len().min(ends.count_ones() as usize);
    let mut start = 0;
    for value in &mut values[..count] {
        let end = ends.trailing_zeros() as usize + 1;
        ends &= ends - 1;
        *value = match end - start {
            length @ ..=8 => short(u64::from_le_bytes(first(&block[start % BLOCK_BYTES..])), length).into(),
            9..=VALUE_BYTES_MAX => long(&block[start..end]),
            _ => return None,
        };
        start = end;
    }
    *bytes = &bytes[start..];
    Some(count)
}

#[inline(always)]
fn short(word: u64, length: usize) -> i64 {
    let bits = word & (u64::MAX >> (64 - 8 * length));
    let bits = (bits & 0x007f_007f_007f_007f) | ((bits & 0x7f00_7f00_7f00_7f00) >> 1);
    let bits = (bits & 0x0000_3fff_0000_3fff) | ((bits & 0x3fff_0000_3fff_0000) >> 2);
    varint::signed((bits & 0xffff_ffff) | (bits >> 32 << 28))
}

fn long(bytes: &[u8]) -> i128 {
    let bits = bytes.iter().rfold(0, |bits, byte| (bits << 7) | u128::from(byte & 0x7f));
    (bits >> 1) as i128 ^ -((bits & 1) as i128)
}

#[inline(always)]
fn rescaled(value: i128, added_digits: i64) -> Option<i128> {
    static POWERS: [i64; 19] = {
        let mut powers = [1; _];
        let mut digits = 1;
        while digits < powers.len() {
            powers[digits] = 10 * powers[digits - 1];
            digits += 1;
        }
        powers
    };
    if let (Ok(value), Some(power)) = (i64::try_from(value), POWERS.get(added_digits as usize)) {
        return Some(i128::from(value) * i128::from(*power));
    }
    let power = 10_i128.checked_pow(added_digits.unsigned_abs().try_into().ok()?)?;
    if added_digits < 0 { Some(value / power) } else { value.checked_mul(power) }
}
