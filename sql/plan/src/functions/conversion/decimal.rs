//! Parses decimals from strings.

use arrow::array::ArrowNativeTypeOp;

use crate::functions::exact::{POWERS_OF_TEN, fits, multiply};

/// Parses a decimal like Java's `BigDecimal`, rounds it half up to `scale`, and returns the unscaled value.
/// Returns `None` if the string is malformed or the value exceeds `precision`.
pub fn parse_decimal(text: &str, precision: u8, scale: i8) -> Option<i128> {
    match parse_short(text, scale) {
        Some(value) => fits(value, precision).then_some(value),
        None => parse_any(text, precision, scale, half_up),
    }
}

/// Parses a decimal for a comparison. If it has more digits than `scale`, the last one is made odd, so that the
/// result is on the same side of every number with a smaller scale as the text is.
pub fn parse_decimal_to_odd<T: ArrowNativeTypeOp>(text: &str, precision: u8, scale: i8) -> Option<T> {
    let is_cut = fraction_digits(text) > i64::from(scale);
    parse_any(text, precision, scale, |kept: T, _| is_cut && kept.mod_wrapping(T::usize_as(2)).is_zero())
}

/// Returns how far after the point a number's last digit other than 0 is.
pub fn fraction_digits(number: &str) -> i64 {
    let number = number.trim();
    let (digits, exponent) = number.split_once(['e', 'E']).unwrap_or((number, "0"));
    let Some(last) = digits.rfind(|digit: char| matches!(digit, '1'..='9')) else { return 0 };
    let point = digits.find('.').unwrap_or(digits.len());
    (last as i64 - point as i64 + i64::from(last < point)).saturating_sub(exponent.parse().unwrap_or(0))
}

fn half_up(_kept: i128, next_digit: u32) -> bool {
    next_digit >= 5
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

/// `rounds_up` gets the digits that are kept, without the sign, and the next digit.
fn parse_any<T: ArrowNativeTypeOp>(
    text: &str,
    precision: u8,
    scale: i8,
    rounds_up: impl Fn(T, u32) -> bool,
) -> Option<T> {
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
    let ten = T::usize_as(10);
    let mut value = T::ZERO;
    let mut seen = 0;
    let mut next_digit = 0;
    for digit in whole.bytes().chain(fraction.bytes()) {
        let digit = char::from(digit).to_digit(10)?;
        if seen < kept {
            value = value.mul_checked(ten).ok()?.add_checked(T::usize_as(digit as usize)).ok()?;
        } else if seen == kept {
            next_digit = digit;
        }
        seen += 1;
    }
    let missing = u32::try_from((kept - seen).max(0)).ok()?;
    if !value.is_zero() {
        value = value.mul_checked(ten.pow_checked(missing).ok()?).ok()?;
    }
    if rounds_up(value, next_digit) {
        value = value.add_checked(T::ONE).ok()?;
    }
    let is_held = value.is_lt(ten.pow_wrapping(precision.into()));
    is_held.then(|| if negative { value.neg_wrapping() } else { value })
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
