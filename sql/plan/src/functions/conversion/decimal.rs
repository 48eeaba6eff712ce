//! Parses decimals from strings.

use crate::functions::exact::{POWERS_OF_TEN, fits, multiply};

/// Parses a decimal like Java's `BigDecimal`, rounds it half up to `scale`, and returns the unscaled value.
/// Returns `None` if the string is malformed or the value exceeds `precision`.
pub fn parse_decimal(text: &str, precision: u8, scale: i8) -> Option<i128> {
    match parse_short(text, scale) {
        Some(value) => fits(value, precision).then_some(value),
        None => parse_any(text, precision, scale, half_up),
    }
}

/// Parses a decimal that has more digits than `scale`, and makes the last one odd. The result is on the same side
/// of every number with a smaller scale as the text is.
pub fn parse_decimal_to_odd(text: &str, precision: u8, scale: i8) -> Option<i128> {
    parse_any(text, precision, scale, |kept, _| kept | 1)
}

fn half_up(kept: i128, next_digit: i128) -> i128 {
    kept.saturating_add((next_digit >= 5).into())
}

/// Parses the usual form, such as `-12.5`, if it fits 64 bits and needs no rounding.
#[inline]
fn parse_short(text: &str, scale: i8) -> Option<i128> {
    let digits = Some(text.strip_prefix('-').unwrap_or(text)).filter(|digits| digits.len() <= 18)?;
    let (mut value, mut decimals) = (0, None);
    for (at, byte) in digits.bytes().enumerate() {
        match byte {
            b'0'..=b'9' => value = value * 10 + i64::from(byte - b'0'),
            b'.' if at > 0 && decimals.is_none() => decimals = Some(digits.len() - at - 1),
            _ => return None,
        }
    }
    let missing = usize::try_from(scale).ok()?.checked_sub(decimals.unwrap_or(0))?;
    let value = if digits.len() < text.len() { -value } else { value };
    multiply(value.into(), *POWERS_OF_TEN.get(missing)?).filter(|_| !digits.is_empty())
}

fn parse_any(text: &str, precision: u8, scale: i8, round: fn(i128, i128) -> i128) -> Option<i128> {
    let text = text.trim();
    let (mantissa, exponent) = match text.split_once(['e', 'E']) {
        Some((mantissa, exponent)) => (mantissa, exponent.parse::<i32>().ok()?),
        None => (text, 0),
    };
    let (negative, mantissa) = match mantissa.strip_prefix('-') {
        Some(rest) => (true, rest),
        None => (false, mantissa.strip_prefix('+').unwrap_or(mantissa)),
    };
    let (whole, fraction) = mantissa.split_once('.').unwrap_or((mantissa, ""));
    if whole.is_empty() && fraction.is_empty() {
        return None;
    }
    // Keep the digits down to the 10^-scale position. The next digit decides the rounding.
    let kept = i64::try_from(whole.len()).ok()? + i64::from(exponent) + i64::from(scale);
    let mut value: i128 = 0;
    let mut seen = 0;
    let mut next_digit = 0;
    for digit in whole.bytes().chain(fraction.bytes()) {
        let digit = i128::from(char::from(digit).to_digit(10)?);
        if seen < kept {
            value = value.checked_mul(10)?.checked_add(digit)?;
        } else if seen == kept {
            next_digit = digit;
        }
        seen += 1;
    }
    let missing = u32::try_from((kept - seen).max(0)).ok()?;
    if value != 0 {
        value = value.checked_mul(10_i128.checked_pow(missing)?)?;
    }
    let value = round(value, next_digit);
    fits(value, precision).then_some(if negative { -value } else { value })
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    proptest! {
        #[test]
        fn the_short_way_agrees(text in "-?[0-9]{0,12}\\.?[0-9.]{0,7}", precision in 1_u8..=38, scale in 0_i8..30) {
            prop_assert_eq!(parse_decimal(&text, precision, scale), parse_any(&text, precision, scale, half_up));
        }
    }

    #[test]
    fn rounds_half_up_and_refuses_what_does_not_fit() {
        let cases = [
            ("1.555", Some(156)),
            ("-1.555", Some(-156)),
            (" 1.5 ", Some(150)),
            ("1e2", Some(10_000)),
            ("1.5e-2", Some(2)),
            ("999.994", Some(99_999)),
            ("999.995", None),
            (".5", Some(50)),
            ("12345.6", None),
            ("abc", None),
            ("", None),
            ("1.2.3", None),
            ("0e99", Some(0)),
        ];
        for (text, expected) in cases {
            assert_eq!(parse_decimal(text, 5, 2), expected, "{text}");
        }
    }
}
