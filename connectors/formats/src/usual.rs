//! Parses the usual spellings of numbers and times, eight bytes at a time.
//!
//! `None` does not mean that a value is bad: the general parsers in `scalar` decide that.

use std::cell::Cell;

use thalweg_plan::lanes::{Lanes, first};

/// One in each byte.
const ONES: u64 = u64::MAX / 255;
/// This many digits always fit into a `u64`.
const DIGITS_MAX: usize = 19;
const POWERS_OF_TEN: [u64; DIGITS_MAX + 1] = {
    let (mut powers, mut exponent) = ([1; DIGITS_MAX + 1], 1);
    while exponent <= DIGITS_MAX {
        powers[exponent] = 10 * powers[exponent - 1];
        exponent += 1;
    }
    powers
};

/// The last timestamp's text up to its minute, and that minute as seconds since 1970. Events mostly share it.
pub struct LastMinute(Cell<([u8; 16], i64)>);

impl Default for LastMinute {
    fn default() -> Self {
        Self(Cell::new((*b"1970-01-01 00:00", 0)))
    }
}

/// The text of a value. The bytes behind it may be loaded with it, which saves a loop over its own.
#[derive(Clone, Copy)]
pub struct Text<'a> {
    /// Begins with the value.
    bytes: &'a [u8],
    length: usize,
}

impl<'a> Text<'a> {
    #[inline(always)]
    pub fn within(text: &'a str, start: usize, end: usize) -> Self {
        Self { bytes: &text.as_bytes()[start..], length: end - start }
    }

    #[inline(always)]
    pub fn boolean(self) -> Option<bool> {
        match self.exact() {
            b"true" => Some(true),
            b"false" => Some(false),
            _ => None,
        }
    }

    /// Parses `-123`.
    #[inline(always)]
    pub fn integer<T: TryFrom<i64>>(self) -> Option<T> {
        let (is_negative, rest) = self.sign();
        let value = i64::try_from(rest.digits()?).ok()?;
        T::try_from(if is_negative { -value } else { value }).ok()
    }

    /// Parses `-1.25` if it needs no rounding, and if its unscaled value is below `limit`.
    #[inline(always)]
    pub fn decimal(self, limit: u128, scale: i8) -> Option<i128> {
        let (is_negative, rest) = self.sign();
        let (digits, places) = rest.fixed_point()?;
        let factor = POWERS_OF_TEN.get(usize::try_from(scale).ok()?.checked_sub(places)?)?;
        let value = u128::from(digits) * u128::from(*factor);
        (value < limit).then(|| if is_negative { -(value as i128) } else { value as i128 })
    }

    #[inline(always)]
    pub fn float(self) -> Option<f32> {
        lexical_core::parse(self.exact()).ok()
    }

    #[inline(always)]
    pub fn double(self) -> Option<f64> {
        let (is_negative, rest) = self.sign();
        // Up to 15 digits and their power of ten are exact as doubles, so only the division rounds.
        match (rest.length <= 15).then(|| rest.fixed_point()).flatten() {
            Some((digits, places)) => {
                let value = digits as i64 as f64 / POWERS_OF_TEN[places] as i64 as f64;
                Some(if is_negative { -value } else { value })
            }
            None => lexical_core::parse(self.exact()).ok(),
        }
    }

    /// Parses `2024-01-02` into days since 1970.
    #[inline(always)]
    pub fn date(self) -> Option<i32> {
        if self.length == 10 { self.leading_date() } else { None }
    }

    /// Parses `2024-01-02 03:04:05.6`, also with `T` and `Z`, into units of `places` decimal places of a second.
    /// Without `Z`, the text must be known to be in UTC.
    #[inline(always)]
    pub fn timestamp(self, places: usize, is_utc: bool, last: &LastMinute) -> Option<i64> {
        let text = self.exact().strip_suffix(b"Z").or(is_utc.then_some(self.exact()))?;
        let (minute, &[b':', tens @ b'0'..=b'5', ones @ b'0'..=b'9', ref fraction @ ..]) =
            text.split_first_chunk()?
        else {
            return None;
        };
        if last.0.get().0 != *minute {
            last.0.set((*minute, self.leading_minute()? * 60));
        }
        let nanos = match fraction {
            [] => 0,
            [b'.', digits @ ..] if digits.len() <= 9 => {
                self.after(20).first(digits.len()).digits()? * POWERS_OF_TEN[9 - digits.len()]
            }
            _ => return None,
        };
        let seconds = last.0.get().1 + i64::from((tens - b'0') * 10 + (ones - b'0'));
        let units = nanos / POWERS_OF_TEN[9 - places];
        seconds.checked_mul(POWERS_OF_TEN[places] as i64)?.checked_add(units as i64)
    }

    #[inline(always)]
    fn leading_minute(self) -> Option<i64> {
        let &[.., b' ' | b'T', h0, h1, b':', m0, m1] = self.bytes.first_chunk::<16>()? else { return None };
        let clock = pairs(u32::from_le_bytes([h0, h1, m0, m1]).into(), 4)?;
        let [.., hour @ ..24, _, minute @ ..60, _] = clock.to_le_bytes() else { return None };
        Some((i64::from(self.leading_date()?) * 24 + i64::from(hour)) * 60 + i64::from(minute))
    }

    /// Leaves 29 February to the general parser.
    #[inline(always)]
    fn leading_date(self) -> Option<i32> {
        const DAYS: [u8; 13] = [0, 31, 28, 31, 30, 31, 30, 31, 31, 30, 31, 30, 31];
        const SINCE_MARCH: [u32; 13] = [0, 306, 337, 0, 31, 61, 92, 122, 153, 184, 214, 245, 275];
        /// From 1 March of the year -400, so that no year is negative.
        const DAYS_TO_1970: i32 = 865_565;
        let &[y0, y1, y2, y3, b'-', m0, m1, b'-', d0, d1] = self.bytes.first_chunk()? else { return None };
        let digits = u64::from_le_bytes([y0, y1, y2, y3, m0, m1, d0, d1]);
        let [century, _, year, _, month, _, day, _] = pairs(digits, 8)?.to_le_bytes();
        if day.wrapping_sub(1) >= *DAYS.get(usize::from(month))? {
            return None;
        }
        // A year that begins in March has its leap day at the end.
        let year = 400 + u32::from(century) * 100 + u32::from(year) - u32::from(month <= 2);
        let days = year * 365 + year / 4 - year / 100 + year / 400 + SINCE_MARCH[usize::from(month)];
        Some((days + u32::from(day) - 1) as i32 - DAYS_TO_1970)
    }

    /// Parses `1.25` or `1` into its digits and the number of them behind the point.
    #[inline(always)]
    fn fixed_point(self) -> Option<(u64, usize)> {
        let point = (u32::from(Lanes::of(self.bytes).equal(b'.')) | 1 << 31).trailing_zeros() as usize;
        if point >= self.length {
            return Some((self.digits()?, 0));
        }
        let places = self.length - point - 1;
        if point == 0 || places == 0 || self.length > DIGITS_MAX + 1 {
            return None;
        }
        if self.length <= 8 {
            let (word, whole) = (self.word(), (1 << (8 * point)) - 1);
            return Some((number(word & whole | word >> 8 & !whole, self.length - 1)?, places));
        }
        Some((self.first(point).digits()? * POWERS_OF_TEN[places] + self.after(point + 1).digits()?, places))
    }

    #[inline(always)]
    fn digits(self) -> Option<u64> {
        if (1..=8).contains(&self.length) {
            return number(self.word(), self.length);
        }
        if !(9..=DIGITS_MAX).contains(&self.length) {
            return None;
        }
        let mut done = (self.length - 1) % 8 + 1;
        let mut value = number(self.word(), done)?;
        while done < self.length {
            value = value * POWERS_OF_TEN[8] + number(self.after(done).word(), 8)?;
            done += 8;
        }
        Some(value)
    }

    #[inline(always)]
    fn sign(self) -> (bool, Self) {
        let is_negative = self.exact().first() == Some(&b'-');
        (is_negative, self.after(usize::from(is_negative)))
    }

    #[inline(always)]
    pub fn exact(self) -> &'a [u8] {
        &self.bytes[..self.length]
    }

    #[inline(always)]
    fn first(self, length: usize) -> Self {
        Self { length, ..self }
    }

    #[inline(always)]
    fn after(self, bytes: usize) -> Self {
        Self { bytes: &self.bytes[bytes..], length: self.length - bytes }
    }

    #[inline(always)]
    fn word(self) -> u64 {
        u64::from_le_bytes(first(self.bytes))
    }
}

/// Returns the value of the first `length` bytes of `word`, from 1 to 8, if they are digits.
#[inline(always)]
fn number(word: u64, length: usize) -> Option<u64> {
    let fours = pairs(word, length)?.wrapping_mul(100 << 16 | 1) >> 16 & 0x0000_ffff_0000_ffff;
    Some(fours.wrapping_mul(10_000 << 32 | 1) >> 32)
}

/// Pads the digits with zeros in front, and returns the value of each two in 16 bits.
#[inline(always)]
fn pairs(word: u64, length: usize) -> Option<u64> {
    let digits = (word ^ (ONES * u64::from(b'0'))) << (64 - 8 * length);
    // The sum sets the highest bit of a byte above 9.
    let are_digits = (digits.wrapping_add(ONES * (0x80 - 10)) | digits) & (ONES * 0x80) == 0;
    are_digits.then_some(digits.wrapping_mul(10 << 8 | 1) >> 8 & 0x00ff_00ff_00ff_00ff)
}
