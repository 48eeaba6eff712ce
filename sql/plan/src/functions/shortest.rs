//! The shortest decimal form of a floating-point number. As in Java, it is what a cast to a string shows,
//! and what is rounded: 1.005 rounded to two digits is 1.01, although the DOUBLE is slightly less than 1.005.

use std::fmt::LowerExp;

use super::{
    exact::{DOUBLE_POWERS_OF_TEN, POWERS_OF_TEN, Rounding, multiply},
    numerals::{push_decimal, push_integer},
};

/// FLOAT or DOUBLE.
pub trait Real: ryu::Float + LowerExp + Into<f64> {
    /// The number of bits in the significand.
    const BITS: u32;
}

impl Real for f32 {
    const BITS: u32 = f32::MANTISSA_DIGITS;
}

impl Real for f64 {
    const BITS: u32 = f64::MANTISSA_DIGITS;
}

/// The number `digits * 10^exponent`, where `digits` has no zero at its end.
#[derive(Debug, Clone, Copy, PartialEq)]
pub struct Shortest {
    pub digits: i64,
    pub exponent: i32,
}

impl Shortest {
    /// Finds the fewest digits that identify a finite number.
    pub fn of(value: impl Real) -> Self {
        match may_tie(value) {
            true => Self::parse(&format!("{value:e}")),
            false => Self::parse(ryu::Buffer::new().format_finite(value)),
        }
    }

    fn parse(text: &str) -> Self {
        let (mut digits, mut exponent, mut in_fraction) = (0, 0, false);
        for (at, byte) in text.bytes().enumerate() {
            match byte {
                b'-' => {}
                b'.' => in_fraction = true,
                b'e' => {
                    exponent += text[at + 1..].parse::<i32>().unwrap_or(0);
                    break;
                }
                digit => {
                    digits = digits * 10 + i64::from(digit - b'0');
                    exponent -= i32::from(in_fraction);
                }
            }
        }
        if digits == 0 {
            return Self { digits, exponent: 0 };
        }
        while digits % 10 == 0 {
            (digits, exponent) = (digits / 10, exponent + 1);
        }
        Self { digits: if text.starts_with('-') { -digits } else { digits }, exponent }
    }

    /// Returns the unscaled value of a decimal with `scale`, rounded half up or down. `None` is an overflow.
    pub fn unscaled(self, scale: i32, rounding: Rounding) -> Option<i128> {
        let up = self.exponent + scale;
        match POWERS_OF_TEN.get(up.unsigned_abs() as usize) {
            Some(unit) if up >= 0 => multiply(self.digits.into(), *unit),
            Some(unit) => Some(rounding.divide(self.digits.into(), *unit)),
            None => (up < 0 || self.digits == 0).then_some(0),
        }
    }
}

/// Returns whether the number may lie halfway between two shortest forms. `ryu` then takes the even one, and
/// we the one that `core::fmt` takes. Written in full, such a number has one more digit than its type needs.
#[inline]
fn may_tie<R: Real>(value: R) -> bool {
    let bits = value.into().to_bits();
    let significand = bits % (1 << 52) + (1 << 52);
    let decimals = 1075 - (bits >> 52 & 0x7FF) as i32 - significand.trailing_zeros() as i32;
    (1..=27).contains(&decimals) && {
        let odd = u128::from(significand >> significand.trailing_zeros());
        (5 << R::BITS..5 << (R::BITS + 8)).contains(&(odd * u128::from(5_u64.pow(decimals as u32))))
    }
}

/// Does the same as [`Shortest::unscaled`] without finding the digits, if the result has at most 14 of them.
///
/// The boundary between two results then has at most 15 digits, so it is the shortest form of its own DOUBLE,
/// and the DOUBLEs compare as the decimals do.
#[inline]
pub fn round_small(value: f64, scale: i64, rounding: Rounding) -> Option<i64> {
    let unit = DOUBLE_POWERS_OF_TEN.get(usize::try_from(scale).ok()?)?;
    let size = value.abs();
    let scaled = Some(size * unit).filter(|scaled| *scaled < 1e14)?;
    let rounded = match rounding {
        Rounding::HalfUp => scaled as i64 + i64::from(size >= (scaled as i64 as f64 + 0.5) / unit),
        Rounding::Down => {
            let nearest = (scaled + 0.5) as i64;
            nearest - i64::from(size < nearest as f64 / unit)
        }
        Rounding::Floor | Rounding::Ceiling => return None,
    };
    Some(if value < 0.0 { -rounded } else { rounded })
}

/// Appends a number as Java's `toString` does: `1.0`, `1.0E20`.
pub fn push_real(value: impl Real, out: &mut String) {
    let double: f64 = value.into();
    let is_plain = double == 0.0 || (1e-3..1e7).contains(&double.abs());
    if double.is_nan() {
        out.push_str("NaN");
    } else if double.is_infinite() {
        out.push_str(if double > 0.0 { "Infinity" } else { "-Infinity" });
    } else if is_plain && !may_tie(value) {
        out.push_str(ryu::Buffer::new().format_finite(value));
    } else {
        let Shortest { digits, exponent } = Shortest::of(value);
        let decimals = if is_plain { -exponent } else { digits.abs().ilog10() as i32 };
        match decimals {
            1.. => push_decimal(digits.into(), decimals as usize, out),
            _ => push_decimal(i128::from(digits) * POWERS_OF_TEN[(1 - decimals) as usize], 1, out),
        }
        if !is_plain {
            out.push('E');
            push_integer(exponent + decimals, out);
        }
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    fn text(value: impl Real) -> String {
        let mut out = String::new();
        push_real(value, &mut out);
        out
    }

    #[test]
    fn numbers_look_as_in_java() {
        let doubles = [0.0, -0.0, 100.0, 0.001, -0.00099, 9_999_999.5, 1e7, -1.25e300, f64::NEG_INFINITY];
        let expected = "0.0 -0.0 100.0 0.001 -9.9E-4 9999999.5 1.0E7 -1.25E300 -Infinity";
        assert_eq!(doubles.map(text).join(" "), expected);
        let floats = [0.001, 1.1, 1_048_576.0 + 0.25, 3e38, f32::NAN];
        assert_eq!(floats.map(text).join(" "), "0.001 1.1 1048576.3 3.0E38 NaN");
    }

    proptest! {
        #[test]
        fn the_digits_are_those_of_fmt(bits: i64, dropped in 0..63, halvings in -70..70) {
            for shift in 0..64 {
                let double = (bits.rotate_left(shift) >> dropped) as f64 / 2_f64.powi(halvings);
                prop_assert_eq!(Shortest::of(double), Shortest::parse(&format!("{double:e}")));
                let float = (double as f32).clamp(f32::MIN, f32::MAX);
                prop_assert_eq!(Shortest::of(float), Shortest::parse(&format!("{float:e}")));
                prop_assert_eq!(text(double).parse::<f64>()?, double);
            }
        }

        #[test]
        fn small_numbers_round_as_their_digits_do(bits: i64, shift in 18..64_u32, scale in 0_usize..8) {
            for digits in [bits >> shift, (bits >> shift) / 10 * 10, (bits >> shift) / 10 * 10 + 5] {
                let near = digits as f64 / DOUBLE_POWERS_OF_TEN[scale + 1];
                for value in [near.next_down(), near, near.next_up()] {
                    for rounding in [Rounding::HalfUp, Rounding::Down] {
                        let expected = Shortest::of(value).unscaled(scale as i32, rounding);
                        prop_assert_eq!(round_small(value, scale as i64, rounding).map(i128::from), expected);
                    }
                }
            }
        }
    }
}
