//! Substring search. Positions count characters and start at 1, and 0 means not found.

use arrow::{array::ArrayRef, datatypes::Int32Type};
use datafusion::common::{Result, exec_err};

use crate::functions::{
    argument::{Call, numbers},
    characters::{Needle, length, split_after},
    prepared::Prepared,
};

/// Implements `POSITION(search IN string)` and `LOCATE(search, string [, start])`.
pub fn locate(call: &Call) -> Result<ArrayRef> {
    let (mut search, text) = (Prepared::new(call.text(0)?), call.text(1)?);
    let start = call.has(2).then(|| call.integers(2)).transpose()?;
    numbers::<Int32Type>(call.rows, |row| {
        let start = start.as_ref().map_or(Some(1), |start| start.get(row));
        let (Some(search), Some(text), Some(start)) = (search.get(row, Needle::new), text.get(row), start)
        else {
            return Ok(None);
        };
        // Flink finds an empty string at 1, whatever the start.
        Ok(Some(if search.is_empty() { 1 } else { forwards(text, search, start.max(1), 1) }))
    })
}

/// Implements the SQL function `INSTR(string, search [, start [, nth]])`.
pub fn instr(call: &Call) -> Result<ArrayRef> {
    let (text, search) = (call.text(0)?, call.text(1)?);
    let mut needles = Prepared::new(search);
    let start = call.has(2).then(|| call.integers(2)).transpose()?;
    let nth = call.has(3).then(|| call.integers(3)).transpose()?;
    numbers::<Int32Type>(call.rows, |row| {
        let start = start.as_ref().map_or(Some(1), |start| start.get(row));
        let nth = nth.as_ref().map_or(Some(1), |nth| nth.get(row));
        let (Some(text), Some(search), Some(start), Some(nth)) = (text.get(row), search.get(row), start, nth)
        else {
            return Ok(None);
        };
        if nth <= 0 {
            return exec_err!("the occurrence number of INSTR must be at least 1, not {nth}");
        }
        Ok(Some(match start {
            0 => 0,
            1.. => needles.get(row, Needle::new).map_or(0, |needle| forwards(text, needle, start, nth)),
            _ => backwards(text, search, start.unsigned_abs(), nth),
        }))
    })
}

#[inline]
fn forwards(text: &str, search: &Needle, start: i64, nth: i64) -> i32 {
    let (skipped, rest) = split_after(text, start as usize - 1);
    if rest.is_empty() && length(text) < start as usize - 1 {
        return 0;
    }
    let mut from = skipped.len();
    for _ in 1..nth {
        let Some(found) = search.find(&text[from..]) else { return 0 };
        let step = text[from + found..].chars().next().map_or(1, char::len_utf8);
        from += found + step;
        if from > text.len() {
            return 0;
        }
    }
    search.find(&text[from..]).map_or(0, |found| char_position(text, from + found))
}

fn backwards(text: &str, search: &str, start_from_end: u64, nth: i64) -> i32 {
    let candidates = text.char_indices().rev().skip(start_from_end as usize - 1);
    let mut found = candidates.filter(|(offset, _)| text[*offset..].starts_with(search));
    found.nth(nth as usize - 1).map_or(0, |(offset, _)| char_position(text, offset))
}

fn char_position(text: &str, offset: usize) -> i32 {
    length(&text[..offset]) as i32 + 1
}
