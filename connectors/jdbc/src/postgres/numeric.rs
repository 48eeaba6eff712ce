//! The binary format of `numeric`: the number of digits, the weight of the first, the sign and the scale, and
//! then the digits in base 10000. Each takes two bytes.

const NEGATIVE: u16 = 0x4000;

/// The powers of ten up to the largest precision of DECIMAL.
const POWERS: [u128; 39] = {
    let (mut powers, mut exponent) = ([1; 39], 1);
    while exponent < powers.len() {
        powers[exponent] = powers[exponent - 1] * 10;
        exponent += 1;
    }
    powers
};

/// Returns the unscaled value of a `DECIMAL(precision, scale)`. A half is rounded away from zero.
pub fn decode(bytes: &[u8], precision: u8, scale: i8) -> Result<i128, String> {
    let [_, weight, sign, _, digits @ ..] = bytes.as_chunks::<2>().0 else {
        return Err("a number is truncated".to_owned());
    };
    let sign = u16::from_be_bytes(*sign);
    if sign > NEGATIVE {
        let value = if sign == 0xC000 { "NaN" } else { "Infinity" };
        return Err(format!("DECIMAL has no `{value}`; declare the column STRING"));
    }
    let too_large = || format!("a value is too large for DECIMAL({precision}, {scale}); declare more digits");
    let (mut value, mut exponent) = (0u128, 4 * i32::from(i16::from_be_bytes(*weight)) + i32::from(scale));
    for digit in digits.iter().map(|digit| u16::from_be_bytes(*digit)) {
        let term = match exponent {
            0.. => POWERS.get(exponent as usize).and_then(|power| power.checked_mul(digit.into())),
            -4..0 => {
                let divisor = POWERS[exponent.unsigned_abs() as usize] as u32;
                Some(((u32::from(digit) + divisor / 2) / divisor).into())
            }
            _ => break,
        };
        value = term.and_then(|term| value.checked_add(term)).ok_or_else(too_large)?;
        exponent -= 4;
    }
    match POWERS.get(usize::from(precision)) {
        Some(limit) if value < *limit => Ok(if sign == NEGATIVE { -(value as i128) } else { value as i128 }),
        _ => Err(too_large()),
    }
}

/// Returns whether the number has more than `scale` decimals, without its trailing zeros.
pub fn is_rounded(bytes: &[u8], scale: i8) -> bool {
    let [_, weight, _, _, digits @ ..] = bytes.as_chunks::<2>().0 else { return false };
    let weight = i32::from(i16::from_be_bytes(*weight));
    digits.iter().zip(0i32..).any(|(digit, position)| {
        let dropped = (4 * (position - weight) - i32::from(scale)).clamp(0, 4);
        !u16::from_be_bytes(*digit).is_multiple_of(10u16.pow(dropped.unsigned_abs()))
    })
}

/// Appends the number with this unscaled value.
pub fn encode(value: i128, scale: u8, out: &mut Vec<u8>) {
    // Division of 128 bits is slow, and most values fit in 64.
    let divided = |value: u128, divisor: u16| match u64::try_from(value) {
        Ok(value) => (u128::from(value / u64::from(divisor)), (value % u64::from(divisor)) as u16),
        Err(_) => (value / u128::from(divisor), (value % u128::from(divisor)) as u16),
    };
    // The last digit is filled with zeros, so that the decimal point lies between two digits.
    let filling = 10u16.pow(u32::from((4 - scale % 4) % 4));
    let (mut rest, last) = divided(value.unsigned_abs(), 10_000 / filling);
    let (mut digits, mut count) = ([last * filling; 11], 1);
    while rest > 0 {
        (rest, digits[count]) = divided(rest, 10_000);
        count += 1;
    }
    let weight = count as i16 - 1 - i16::from(scale.div_ceil(4));
    let header = [count as u16, weight as u16, if value < 0 { NEGATIVE } else { 0 }, scale.into()];
    for word in header.iter().chain(digits[..count].iter().rev()) {
        out.extend_from_slice(&word.to_be_bytes());
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn encoded(value: i128, scale: u8) -> Vec<u8> {
        let mut out = Vec::new();
        encode(value, scale, &mut out);
        out
    }

    #[test]
    fn every_scale_survives_the_round_trip() {
        assert_eq!(encoded(-5, 2), [0, 1, 255, 255, 64, 0, 0, 2, 1, 244]);
        for scale in 0..=38 {
            for value in [0, 1, -7, 10_000, 123_456_789, u64::MAX as i128 + 1, 1 - POWERS[38] as i128] {
                assert_eq!(decode(&encoded(value, scale), 38, scale as i8), Ok(value), "{value} {scale}");
            }
        }
    }

    #[test]
    fn a_number_is_rounded_or_refused() {
        assert_eq!(decode(&encoded(-1_234_565, 3), 6, 2), Ok(-123_457));
        assert_eq!(decode(&encoded(149_999_999, 8), 1, 0), Ok(1));
        assert!(is_rounded(&encoded(15, 19), 18) && !is_rounded(&encoded(1_500, 20), 18));
        assert_eq!(decode(&encoded(15, 1), 1, 0), Ok(2));
        assert!(decode(&encoded(99_995, 3), 4, 2).unwrap_err().contains("too large"));
        assert!(decode(&encoded(POWERS[37] as i128, 0), 38, 18).unwrap_err().contains("too large"));
        assert!(decode(&[0, 0, 0, 0, 0xC0, 0, 0, 0], 5, 2).unwrap_err().contains("has no `NaN`"));
    }
}
