//! Guards columns that were inferred from a sample against the rows behind that sample.
//!
//! A declared `BIGINT` reads `01067` as 1067, because the user has asked for a number. With an inferred type
//! nobody has, so a value that the type would change is a bad value.

use arrow::datatypes::{DataType, TimeUnit};
use thalweg_connector_core::options::TableOptions;
use thalweg_plan::connect::INFERRED_COLUMNS;

use crate::{options::LEGACY_ROWS, scalar::Cell, schema::listed};

/// Follows the reason why a value is bad.
pub const HINT: &str = " (that type was inferred from the first rows; declare the columns)";

const BIGINT_DIGITS: usize = 19;
const DATE_BYTES: usize = "2024-01-02".len();
const SECONDS_BYTES: usize = "2024-01-02 03:04:05".len();

/// Returns whether a table's readers apply these checks. Legacy state needs the rows that it has counted.
pub fn is_checked(options: TableOptions<'_>) -> bool {
    options.is_set(INFERRED_COLUMNS) && !options.is_set(LEGACY_ROWS.name)
}

/// Returns whether a column of the type would lose a part of a value that it can parse.
#[inline]
pub fn would_lose(data_type: &DataType, text: &[u8]) -> bool {
    match data_type {
        DataType::Int64 | DataType::Decimal128(_, 0) => has_prefix(text) || has_fraction(text),
        DataType::Float64 => has_prefix(text) || text.len() > BIGINT_DIGITS && is_rounded_integer(text),
        // The other words for booleans, such as `no` and `1`, are shorter.
        DataType::Boolean => (1.."true".len()).contains(&text.len()),
        DataType::Date32 => text.len() > DATE_BYTES,
        DataType::Timestamp(TimeUnit::Millisecond, _) => is_finer(text, 3),
        DataType::Timestamp(TimeUnit::Microsecond, _) => is_finer(text, 6),
        _ => false,
    }
}

/// Keeps the cells that [would lose](would_lose) something from a column's fast path.
pub fn mark_losses(data_type: &DataType, text: &str, cells: &mut [Cell]) {
    let mut mark = |loses: fn(&DataType, &[u8]) -> bool| {
        for cell in cells.iter_mut() {
            if matches!(*cell, Cell::Text { start, end } if loses(data_type, &text.as_bytes()[start..end])) {
                *cell = Cell::Other;
            }
        }
    };
    match data_type {
        // The fast path of integers takes no fraction.
        DataType::Int64 => mark(|_, text| has_prefix(text)),
        _ if !data_type.is_string() => mark(would_lose),
        _ => {}
    }
}

/// Postal codes begin with zeros, and telephone numbers with a plus.
#[inline]
fn has_prefix(number: &[u8]) -> bool {
    matches!(number, [b'0', b'0'..=b'9', ..] | [b'-', b'0', b'0'..=b'9', ..] | [b'+', ..])
}

fn has_fraction(number: &[u8]) -> bool {
    number.iter().any(|byte| matches!(byte, b'.' | b'e' | b'E'))
        && double(number).is_some_and(|value| value.fract() != 0.0)
}

fn is_rounded_integer(number: &[u8]) -> bool {
    number[1..].iter().all(u8::is_ascii_digit)
        && double(number).is_some_and(|value| value.to_string().as_bytes() != number)
}

fn double(number: &[u8]) -> Option<f64> {
    str::from_utf8(number).ok()?.parse().ok()
}

/// Returns whether a timestamp's fraction has digits other than 0 behind the first `places`.
fn is_finer(timestamp: &[u8], places: usize) -> bool {
    let Some([b'.', fraction @ ..]) = timestamp.get(SECONDS_BYTES..) else { return false };
    fraction.len() > places
        && fraction.iter().take_while(|byte| byte.is_ascii_digit()).skip(places).any(|digit| *digit != b'0')
}

/// Warns of the fields of a file that the columns lack, and returns whether there are any. A field that
/// repeats a partition key of the file's path is not lost.
pub fn warn_of_fields(url: &str, unknown: &[String]) -> bool {
    let is_key = |name: &str| url.to_lowercase().contains(&format!("/{}=", name.to_lowercase()));
    let lost: Vec<&String> = unknown.iter().filter(|name| !is_key(name)).collect();
    if !lost.is_empty() {
        tracing::warn!(
            "`{url}` has {}, which the first rows of the table lack and which will be left out; declare the \
             columns",
            listed(lost.iter().copied())
        );
    }
    !lost.is_empty()
}
