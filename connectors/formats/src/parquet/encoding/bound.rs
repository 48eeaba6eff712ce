//! The lower and upper bounds of pages and column chunks, by which readers skip them.

use parquet::{
    basic::Type,
    data_type::ByteArray,
    file::statistics::{Statistics, ValueStatistics},
};

/// Longer strings are cut, because every reader of a file loads all its bounds.
const BOUND_BYTES_MAX: usize = 64;

/// One bound. All bounds of a column are of the same variant, and none is NaN.
#[derive(Debug, Clone, PartialEq, PartialOrd)]
pub enum Bound {
    Int32(i32),
    Int64(i64),
    Float(f32),
    Double(f64),
    Bytes { bytes: Vec<u8>, is_exact: bool },
}

/// A lower and an upper bound.
pub type Bounds = (Bound, Bound);

impl Bound {
    /// Returns the bound as the column index stores it.
    pub fn to_bytes(&self) -> Vec<u8> {
        match self {
            Self::Int32(value) => value.to_le_bytes().into(),
            Self::Int64(value) => value.to_le_bytes().into(),
            Self::Float(value) => value.to_le_bytes().into(),
            Self::Double(value) => value.to_le_bytes().into(),
            Self::Bytes { bytes, .. } => bytes.clone(),
        }
    }
}

/// Returns short bounds for the strings from `min` to `max`. Those of text are valid UTF-8.
pub fn of_strings(min: &[u8], max: &[u8], is_text: bool) -> Bounds {
    let exact = |bytes: &[u8]| Bound::Bytes { bytes: bytes.to_vec(), is_exact: true };
    let inexact = |bytes| Bound::Bytes { bytes, is_exact: false };
    let successor = if is_text { text_successor } else { binary_successor };
    (
        prefix(min, is_text).map_or_else(|| exact(min), |prefix| inexact(prefix.to_vec())),
        prefix(max, is_text).and_then(successor).map_or_else(|| exact(max), inexact),
    )
}

/// Returns `None` if the value is short enough.
fn prefix(value: &[u8], is_text: bool) -> Option<&[u8]> {
    let head = value.get(..=BOUND_BYTES_MAX)?;
    let is_continuation = |byte: &u8| is_text && byte & 0xC0 == 0x80;
    Some(&value[..head.iter().rposition(|byte| !is_continuation(byte))?])
}

/// Returns a string that sorts after all that start with `prefix`, if there is one.
fn binary_successor(prefix: &[u8]) -> Option<Vec<u8>> {
    let last = prefix.iter().rposition(|byte| *byte < u8::MAX)?;
    let mut successor = prefix.to_vec();
    successor[last] += 1;
    successor[last + 1..].fill(0);
    Some(successor)
}

fn text_successor(prefix: &[u8]) -> Option<Vec<u8>> {
    let text = str::from_utf8(prefix).ok()?;
    text.char_indices().rev().find_map(|(at, last)| {
        let next = char::from_u32(u32::from(last) + 1).filter(|next| next.len_utf8() == last.len_utf8())?;
        Some(format!("{}{next}", &text[..at]).into_bytes())
    })
}

/// Returns the statistics of a column chunk.
pub fn statistics(physical: Type, bounds: Option<Bounds>, nulls: u64) -> Statistics {
    /// Numbers also fill the footer's older fields, which are defined for signed orders only.
    fn signed<T>(bounds: Option<(T, T)>, nulls: u64) -> ValueStatistics<T> {
        let (min, max) = bounds.unzip();
        ValueStatistics::new(min, max, None, Some(nulls), false).with_backwards_compatible_min_max(true)
    }
    match (bounds, physical) {
        (Some((Bound::Int32(min), Bound::Int32(max))), _) => signed(Some((min, max)), nulls).into(),
        (Some((Bound::Int64(min), Bound::Int64(max))), _) => signed(Some((min, max)), nulls).into(),
        (Some((Bound::Float(min), Bound::Float(max))), _) => signed(Some((min, max)), nulls).into(),
        (Some((Bound::Double(min), Bound::Double(max))), _) => signed(Some((min, max)), nulls).into(),
        (
            Some((Bound::Bytes { bytes: min, is_exact: low }, Bound::Bytes { bytes: max, is_exact: high })),
            _,
        ) => {
            let (min, max) = (ByteArray::from(min), ByteArray::from(max));
            let statistics = ValueStatistics::new(Some(min), Some(max), None, Some(nulls), false);
            statistics.with_min_is_exact(low).with_max_is_exact(high).into()
        }
        (_, Type::INT32) => signed::<i32>(None, nulls).into(),
        (_, Type::INT64) => signed::<i64>(None, nulls).into(),
        (_, Type::FLOAT) => signed::<f32>(None, nulls).into(),
        (_, Type::DOUBLE) => signed::<f64>(None, nulls).into(),
        _ => Statistics::byte_array(None, None, None, Some(nulls), false),
    }
}
