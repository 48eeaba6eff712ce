//! Formats whole columns of booleans, integers and dates. Their texts are so short that a buffer for each row
//! would cost more than the digits do.

use arrow::{
    array::{
        Array, ArrayRef, BooleanArray, Date32Array, Int64Array, StringViewArray, StringViewBuilder,
        UInt8Array,
    },
    compute::take,
};
use datafusion::common::Result;

use crate::functions::ticks::civil;

/// The days of the years 0000 to 9999.
const FOUR_DIGIT_YEARS: std::ops::Range<i32> = -719_528..2_932_897;

/// Formats booleans as `TRUE` and `FALSE`.
pub fn booleans(values: &BooleanArray) -> Result<ArrayRef> {
    let indices = UInt8Array::new(values.values().iter().map(u8::from).collect(), values.nulls().cloned());
    Ok(take(&StringViewArray::from(vec!["FALSE", "TRUE"]), &indices, None)?)
}

/// Formats integers.
pub fn integers(values: &Int64Array) -> StringViewArray {
    let (mut texts, mut digits) = (StringViewBuilder::with_capacity(values.len()), itoa::Buffer::new());
    for value in values {
        texts.append_option(value.map(|value| digits.format(value)));
    }
    texts.finish()
}

/// Formats dates. Returns `None` unless all their years have four digits.
pub fn dates(values: &Date32Array) -> Option<StringViewArray> {
    let days = values.values();
    let all_fit = days.iter().fold(true, |all, day| all & FOUR_DIGIT_YEARS.contains(day));
    // The calendar has a loop of its own, in which the compiler can work on several days at once.
    let pairs: Vec<u32> = all_fit.then(|| days.iter().map(|day| digit_pairs(*day)).collect())?;
    let views = pairs.iter().map(|pairs| date_view(*pairs)).collect();
    // SAFETY: each view holds ten ASCII characters inline, with zeros after them.
    Some(unsafe { crate::unchecked::views(views, Vec::new(), values.nulls().cloned()) })
}

/// Returns the century, the year in it, the month and the day, in one byte each.
#[inline]
fn digit_pairs(days: i32) -> u32 {
    let (year, month, day) = civil(days);
    (year as u32 / 100) | (year as u32 % 100) << 8 | month << 16 | day << 24
}

/// Returns Arrow's view of a text such as `2020-01-05`: its length in four bytes, and then the text itself.
#[inline]
fn date_view(pairs: u32) -> u128 {
    const BLANK: u128 = u128::from_le_bytes(*b"\x0A\0\0\x000000-00-00\0\0");
    // With 16 bits for each pair, one multiplication divides all four by ten.
    let pairs = (u64::from(pairs) | u64::from(pairs) << 16) & 0x0000_ffff_0000_ffff;
    let pairs = (pairs | pairs << 8) & 0x00ff_00ff_00ff_00ff;
    let tens = (pairs * 103) >> 10 & 0x000f_000f_000f_000f;
    let digits = tens | (pairs - tens * 10) << 8;
    let (year, month, day) = (digits as u32, (digits >> 32) as u16, (digits >> 48) as u16);
    BLANK | u128::from(year) << 32 | u128::from(month) << 72 | u128::from(day) << 96
}
