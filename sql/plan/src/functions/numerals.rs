//! Appends numbers to strings. `core::fmt` takes several times as long, which counts in a loop over rows.

use std::iter::repeat_n;

/// The hexadecimal digits in lower case.
pub const LOWER_HEX: &[u8; 16] = b"0123456789abcdef";
/// The hexadecimal digits in upper case.
pub const UPPER_HEX: &[u8; 16] = b"0123456789ABCDEF";

/// Appends an integer.
#[inline(always)]
pub fn push_integer(value: impl itoa::Integer + TryInto<u32>, out: &mut String) {
    match value.try_into() {
        Ok(small @ ..100_000_000) => push_up_to_eight_digits(small.into(), out),
        _ => out.push_str(itoa::Buffer::new().format(value)),
    }
}

/// Has no branch on the number of digits, which is hard to predict.
#[inline(always)]
fn push_up_to_eight_digits(value: u64, out: &mut String) {
    // Each step splits all parts of the word at once: into 4 digits, 2 and 1. The products divide by 100 and 10.
    let fours = (value / 10_000) | (value % 10_000) << 32;
    let hundreds = (fours * 10_486) >> 20 & 0x0000_007F_0000_007F;
    let twos = hundreds | (fours - 100 * hundreds) << 16;
    let tens = (twos * 103) >> 10 & 0x000F_000F_000F_000F;
    let digits = tens | (twos - 10 * tens) << 8;
    let leading_zeros = (digits | 1 << 56).trailing_zeros() as usize / 8;
    push_ascii(&((digits | u64::from_le_bytes([b'0'; 8])) >> (8 * leading_zeros)).to_le_bytes(), out);
    out.truncate(out.len() - leading_zeros);
}

/// Appends an integer with leading zeros. Its sign counts toward `width`.
#[inline(always)]
pub fn push_padded(value: i64, width: usize, out: &mut String) {
    match (width, value) {
        (2, 0..100) => push_pair(value as u8, out),
        (4, 0..10_000) => {
            push_pair((value / 100) as u8, out);
            push_pair((value % 100) as u8, out);
        }
        _ => push_any_padded(value, width, out),
    }
}

#[inline(always)]
fn push_pair(value: u8, out: &mut String) {
    push_ascii(&[b'0' + value / 10, b'0' + value % 10], out);
}

fn push_any_padded(value: i64, width: usize, out: &mut String) {
    let mut buffer = itoa::Buffer::new();
    let digits = buffer.format(value.unsigned_abs());
    if value < 0 {
        out.push('-');
    }
    out.extend(repeat_n('0', width.saturating_sub(digits.len() + usize::from(value < 0))));
    out.push_str(digits);
}

/// Appends an unscaled decimal with `scale` digits after the point.
pub fn push_decimal(value: i128, scale: usize, out: &mut String) {
    let mut buffer = itoa::Buffer::new();
    let digits = match u64::try_from(value.unsigned_abs()) {
        Ok(small) => buffer.format(small),
        Err(_) => buffer.format(value.unsigned_abs()),
    };
    let (whole, fraction) = digits.split_at(digits.len().saturating_sub(scale));
    if value < 0 {
        out.push('-');
    }
    out.push_str(if whole.is_empty() { "0" } else { whole });
    if scale > 0 {
        out.push('.');
        out.extend(repeat_n('0', scale - fraction.len()));
        out.push_str(fraction);
    }
}

/// Appends two hexadecimal digits for each byte.
#[inline]
pub fn push_hex(bytes: &[u8], digits: &[u8; 16], out: &mut String) {
    for chunk in bytes.chunks(32) {
        let mut pairs = [[0; 2]; 32];
        for (pair, byte) in pairs.iter_mut().zip(chunk) {
            *pair = [digits[usize::from(byte >> 4)], digits[usize::from(byte & 15)]];
        }
        push_ascii(pairs[..chunk.len()].as_flattened(), out);
    }
}

/// Appends a number in base 2 to 16, with `BITS` bits for each digit.
#[inline]
pub fn push_bits<const BITS: u32>(value: u64, digits: &[u8; 16], out: &mut String) {
    let mut text = [0; 64];
    let text = &mut text[..=(value.max(1).ilog2() / BITS) as usize];
    for (digit, position) in text.iter_mut().rev().zip(0..) {
        *digit = digits[(value >> (position * BITS)) as usize % (1 << BITS)];
    }
    push_ascii(text, out);
}

#[inline(always)]
fn push_ascii(digits: &[u8], out: &mut String) {
    assert!(digits.is_ascii());
    // SAFETY: ASCII is valid UTF-8. The general check is a call, which costs more than the digits do.
    out.push_str(unsafe { str::from_utf8_unchecked(digits) });
}

#[cfg(test)]
mod tests {
    use arrow::array::Decimal128Array;
    use proptest::prelude::*;

    use super::*;

    fn written(push: impl FnOnce(&mut String)) -> String {
        let mut out = String::new();
        push(&mut out);
        out
    }

    #[test]
    fn both_halves_of_eight_digits_look_as_with_fmt() {
        for value in (0..=10_000).flat_map(|half| [half, half * 10_000, half * 10_001]) {
            assert_eq!(written(|out| push_integer(value, out)), format!("{value}"));
        }
    }

    proptest! {
        #[test]
        fn integers_look_as_with_fmt(bits: i64, shift in 0..64, width in 0_usize..6) {
            let value = bits >> shift;
            prop_assert_eq!(written(|out| push_integer(value, out)), format!("{value}"));
            prop_assert_eq!(written(|out| push_padded(value, width, out)), format!("{value:0width$}"));
            prop_assert_eq!(written(|out| push_bits::<1>(value as u64, LOWER_HEX, out)), format!("{value:b}"));
            prop_assert_eq!(written(|out| push_bits::<4>(value as u64, UPPER_HEX, out)), format!("{value:X}"));
        }

        #[test]
        fn bytes_look_as_with_fmt(bytes: Vec<u8>) {
            let expected: String = bytes.iter().map(|byte| format!("{byte:02x}")).collect();
            prop_assert_eq!(written(|out| push_hex(&bytes, LOWER_HEX, out)), expected);
        }

        #[test]
        fn decimals_look_as_in_arrow(bits: i128, shift in 2..128, scale in 0_i8..=38) {
            let column = Decimal128Array::from(vec![bits >> shift]).with_precision_and_scale(38, scale)?;
            let found = written(|out| push_decimal(bits >> shift, scale as usize, out));
            prop_assert_eq!(found, column.value_as_string(0));
        }
    }
}
