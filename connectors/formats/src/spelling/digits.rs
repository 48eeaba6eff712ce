//! Appends integers and decimals to a buffer, eight digits at a time.

/// The lowest number that has more than eight digits.
const GROUP: u64 = 100_000_000;
const ASCII_ZEROS: u64 = u64::from_le_bytes([b'0'; 8]);

/// Returns the eight ASCII digits of a number below 10^8, the first in the lowest byte.
#[inline]
pub fn eight(number: u64) -> u64 {
    // Each step halves all lanes at once. The multiplications divide by 100 and by 10.
    let fours = (number / 10_000) | (number % 10_000) << 32;
    let hundreds = ((fours * 10_486) >> 20) & 0x0000_007f_0000_007f;
    let twos = hundreds | (fours - 100 * hundreds) << 16;
    let tens = ((twos * 103) >> 10) & 0x000f_000f_000f_000f;
    tens | (twos - 10 * tens) << 8 | ASCII_ZEROS
}

/// Appends the last `count` of eight digits.
#[inline]
fn last_digits(digits: u64, count: u32, out: &mut Vec<u8>) {
    // A copy of a fixed size is one instruction, and any other is a call.
    let end = out.len() + count as usize;
    out.extend_from_slice(&(digits >> (64 - 8 * count)).to_le_bytes());
    out.truncate(end);
}

/// Appends a number, with leading zeros if it has fewer than `width` digits. `width` is at least 1.
#[inline]
pub fn padded(number: u64, width: u32, out: &mut Vec<u8>) {
    if number >= GROUP || width > 8 {
        return long(number, width, out);
    }
    let digits = eight(number);
    let significant = 8 - (digits ^ ASCII_ZEROS).trailing_zeros() / 8;
    last_digits(digits, significant.max(width), out);
}

fn long(number: u64, width: u32, out: &mut Vec<u8>) {
    padded(number / GROUP, width.saturating_sub(8).max(1), out);
    out.extend_from_slice(&eight(number % GROUP).to_le_bytes());
}

/// Appends an integer.
#[inline]
pub fn integer(number: i64, out: &mut Vec<u8>) {
    if number < 0 {
        out.push(b'-');
    }
    padded(number.unsigned_abs(), 1, out);
}

/// Spells the values of one decimal type.
#[derive(Debug, Clone, Copy)]
pub struct Decimal {
    scale: u32,
    /// 10 to the power of the scale.
    one: u128,
    /// 10 to the power of the precision.
    limit: u128,
}

impl Decimal {
    /// Returns `None` for a negative scale.
    pub fn new(precision: u8, scale: i8) -> Option<Self> {
        let scale = u32::try_from(scale).ok()?;
        Some(Self { scale, one: 10_u128.checked_pow(scale)?, limit: 10_u128.checked_pow(precision.into())? })
    }

    /// Appends a value with all its fractional digits. Returns `false` if it exceeds the precision.
    #[inline]
    pub fn write(&self, unscaled: i128, out: &mut Vec<u8>) -> bool {
        let magnitude = unscaled.unsigned_abs();
        if magnitude >= self.limit {
            return false;
        }
        if unscaled < 0 {
            out.push(b'-');
        }
        match (u64::try_from(magnitude), u64::try_from(self.one)) {
            (Ok(magnitude), Ok(1)) => padded(magnitude, 1, out),
            (Ok(magnitude), Ok(one)) => {
                padded(magnitude / one, 1, out);
                out.push(b'.');
                padded(magnitude % one, self.scale, out);
            }
            _ => self.write_wide(magnitude, out),
        }
        true
    }

    fn write_wide(&self, magnitude: u128, out: &mut Vec<u8>) {
        let mut buffer = itoa::Buffer::new();
        out.extend_from_slice(buffer.format(magnitude / self.one).as_bytes());
        if self.scale > 0 {
            let fraction = buffer.format(magnitude % self.one);
            out.push(b'.');
            out.resize(out.len() + self.scale as usize - fraction.len(), b'0');
            out.extend_from_slice(fraction.as_bytes());
        }
    }
}
