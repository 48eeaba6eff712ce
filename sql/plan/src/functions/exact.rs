//! Arithmetic on the unscaled values of decimals. Most of them fit 64 bits, in which a processor can divide.

use arrow::array::Decimal128Array;

/// The powers of ten that a decimal's 128 bits can hold.
pub const POWERS_OF_TEN: [i128; 39] = {
    let (mut powers, mut exponent) = ([1; 39], 1);
    while exponent < powers.len() {
        powers[exponent] = powers[exponent - 1] * 10;
        exponent += 1;
    }
    powers
};

/// The powers of ten that a DOUBLE holds exactly.
pub const DOUBLE_POWERS_OF_TEN: [f64; 23] = {
    let (mut powers, mut exponent) = ([1.0; 23], 1);
    while exponent < powers.len() {
        powers[exponent] = powers[exponent - 1] * 10.0;
        exponent += 1;
    }
    powers
};

/// Returns whether the unscaled `value` has at most `precision` digits.
#[inline]
pub fn fits(value: i128, precision: u8) -> bool {
    value.unsigned_abs() < POWERS_OF_TEN[usize::from(precision.min(38))].unsigned_abs()
}

/// Multiplies. Returns `None` on overflow.
#[inline]
pub fn multiply(left: i128, right: i128) -> Option<i128> {
    match (i64::try_from(left), i64::try_from(right)) {
        (Ok(left), Ok(right)) => Some(i128::from(left) * i128::from(right)),
        _ => left.checked_mul(right),
    }
}

/// What a division does with its remainder.
#[derive(Debug, Clone, Copy, PartialEq)]
pub enum Rounding {
    /// To the nearest integer, and half away from zero.
    HalfUp,
    /// Toward zero.
    Down,
    Floor,
    Ceiling,
}

impl Rounding {
    /// Divides by a number that is not zero.
    #[inline]
    pub fn divide(self, value: i128, divisor: i128) -> i128 {
        let (is_negative, divisor) = ((value < 0) != (divisor < 0), divisor.unsigned_abs());
        let dividend = value.unsigned_abs() + self.lead(divisor, is_negative);
        let quotient = match (u64::try_from(dividend), u64::try_from(divisor)) {
            (_, Ok(1)) => dividend,
            (Ok(dividend), Ok(divisor)) => u128::from(dividend / divisor),
            _ => dividend / divisor,
        };
        if is_negative { quotient.cast_signed().wrapping_neg() } else { quotient.cast_signed() }
    }

    /// Returns what to add to the magnitude of a dividend before a division that cuts off.
    #[inline]
    fn lead(self, divisor: u128, is_negative: bool) -> u128 {
        match (self, is_negative) {
            (Self::HalfUp, _) => divisor / 2,
            (Self::Floor, true) | (Self::Ceiling, false) => divisor - 1,
            _ => 0,
        }
    }
}

/// Returns a number that no magnitude among `values` exceeds, and that is at most twice the largest.
fn magnitude_bound(values: &[i128]) -> u128 {
    values.iter().fold(0, |all, value| all | value.unsigned_abs())
}

/// Divides many values by one number, with a multiplication by its reciprocal.
#[derive(Debug, Clone, Copy)]
struct Divisor {
    /// What to add to the magnitude of a positive and of a negative value, so that cutting off rounds it.
    leads: [u64; 2],
    reciprocal: u64,
    shift: u32,
}

impl Divisor {
    /// The magnitudes of the divisor and the values must be below this.
    const LIMIT: u128 = 1 << 62;

    /// Returns `None` unless `divisor` is positive and below the limit.
    fn new(divisor: i128, rounding: Rounding) -> Option<Self> {
        let divisor = u128::try_from(divisor).ok().filter(|divisor| (1..Self::LIMIT).contains(divisor))?;
        let shift = divisor.next_power_of_two().ilog2();
        // Rounded up, its error is too small to change the quotient of 63 bits (Granlund and Montgomery, 1994).
        let reciprocal = (1_u128 << (63 + shift)).div_ceil(divisor) as u64;
        let leads = [false, true].map(|is_negative| rounding.lead(divisor, is_negative) as u64);
        Some(Self { leads, reciprocal, shift })
    }

    /// Gives what [`Rounding::divide`] gives.
    #[inline]
    fn divide(&self, value: i64) -> i64 {
        let dividend = value.unsigned_abs() + self.leads[usize::from(value < 0)];
        let quotient = ((u128::from(dividend * 2) * u128::from(self.reciprocal)) >> 64) as u64 >> self.shift;
        quotient.cast_signed() * value.signum()
    }
}

/// Divides unscaled values by `unit` and multiplies them by `factor`, without a check for each. Returns `None`
/// unless all are small, and sure to fit into `precision` digits.
pub fn rescale_small(
    values: &Decimal128Array,
    unit: i128,
    factor: i64,
    precision: u8,
    rounding: Rounding,
) -> Option<Decimal128Array> {
    let divisor = Divisor::new(unit, rounding)?;
    let bound = Some(magnitude_bound(values.values())).filter(|bound| *bound < Divisor::LIMIT)?;
    let largest = Rounding::Ceiling.divide(bound.cast_signed(), unit) * i128::from(factor);
    fits(largest, precision).then(|| values.unary(|value| (divisor.divide(value as i64) * factor).into()))
}

/// Returns the DOUBLE nearest to a decimal. A division gives it if both operands are exact.
#[inline]
pub fn to_double(value: i128, scale: i32) -> f64 {
    match DOUBLE_POWERS_OF_TEN.get(scale as usize) {
        Some(unit) if value.unsigned_abs() >> f64::MANTISSA_DIGITS == 0 => value as i64 as f64 / unit,
        _ => parse_as_double(value, scale),
    }
}

fn parse_as_double(value: i128, scale: i32) -> f64 {
    let (mut digits, mut exponent) = (itoa::Buffer::new(), itoa::Buffer::new());
    let (mut text, mut length) = ([0; 64], 0);
    for part in [digits.format(value), "e", exponent.format(-scale)] {
        text[length..length + part.len()].copy_from_slice(part.as_bytes());
        length += part.len();
    }
    str::from_utf8(&text[..length]).ok().and_then(|text| text.parse().ok()).expect("a number was written")
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    fn any_size() -> impl Strategy<Value = i128> {
        prop_oneof![-20_i128..20, (any::<i128>(), 1..128).prop_map(|(bits, shift)| bits >> shift)]
    }

    proptest! {
        #[test]
        fn division_rounds_by_the_remainder(value in any_size(), divisor in any_size()) {
            let divisor = if divisor == 0 { 1 } else { divisor };
            let (quotient, remainder) = (value / divisor, value % divisor);
            let away = remainder.signum() * divisor.signum();
            let is_half = remainder.unsigned_abs() * 2 >= divisor.unsigned_abs();
            prop_assert_eq!(Rounding::Down.divide(value, divisor), quotient);
            prop_assert_eq!(Rounding::HalfUp.divide(value, divisor), quotient + away * i128::from(is_half));
            prop_assert_eq!(Rounding::Floor.divide(value, divisor), quotient + away.min(0));
            prop_assert_eq!(Rounding::Ceiling.divide(value, divisor), quotient + away.max(0));
            prop_assert_eq!(multiply(value, divisor), value.checked_mul(divisor));
        }

        #[test]
        fn a_reciprocal_gives_the_same_quotient(bits: [i64; 2], shifts in [2..64_u32, 1..64], near in -1_i64..=1) {
            let divisor = ((bits[1] & i64::MAX) >> shifts[1]).max(1);
            let largest = Divisor::LIMIT as i64 - 1;
            let multiple = ((bits[0] >> shifts[0]) / divisor * divisor + near).clamp(-largest, largest);
            for rounding in [Rounding::HalfUp, Rounding::Down, Rounding::Floor, Rounding::Ceiling] {
                let prepared = Divisor::new(divisor.into(), rounding).expect("below the limit");
                for value in [bits[0] >> shifts[0], multiple, largest, -largest, 0] {
                    prop_assert_eq!(i128::from(prepared.divide(value)), rounding.divide(value.into(), divisor.into()));
                }
            }
        }

        #[test]
        fn a_decimal_becomes_the_nearest_double(value in any_size(), scale in 0..=38) {
            prop_assert_eq!(to_double(value, scale), format!("{value}e-{scale}").parse::<f64>()?);
        }
    }
}
