//! Functions that concatenate strings or replace parts of them.

use arrow::array::ArrayRef;
use datafusion::common::Result;

use crate::functions::{
    argument::{Call, Text, texts},
    characters::Needle,
    prepared::Prepared,
};

/// Implements the SQL function `CONCAT(string, ...)`.
pub fn concat(call: &Call) -> Result<ArrayRef> {
    let parts = call.texts(0)?;
    texts(call.rows, |row, out| {
        Ok(parts.iter().try_for_each(|part| part.get(row).map(|part| out.push_str(part))))
    })
}

/// Implements the SQL function `CONCAT_WS(separator, string, ...)`.
pub fn concat_ws(call: &Call) -> Result<ArrayRef> {
    let (separator, parts) = (call.text(0)?, call.texts(1)?);
    texts(call.rows, |row, out| {
        let Some(separator) = separator.get(row) else { return Ok(None) };
        for (index, part) in parts.iter().filter_map(|part| part.get(row)).enumerate() {
            if index > 0 {
                out.push_str(separator);
            }
            out.push_str(part);
        }
        Ok(Some(()))
    })
}

/// Implements `REPLACE(string, search, replacement)`. An empty `search` matches at every character boundary.
pub fn replace(call: &Call) -> Result<ArrayRef> {
    let (text, mut search, replacement) = (call.text(0)?, Prepared::new(call.text(1)?), call.text(2)?);
    texts(call.rows, |row, out| {
        let (Some(text), Some(search), Some(replacement)) =
            (text.get(row), search.get(row, Needle::new), replacement.get(row))
        else {
            return Ok(None);
        };
        if search.is_empty() {
            out.push_str(replacement);
            text.split_inclusive(|_| true).for_each(|character| out.extend([character, replacement]));
            return Ok(Some(()));
        }
        let mut rest = text;
        while let Some((before, after)) = search.split_once(rest) {
            out.push_str(before);
            out.push_str(replacement);
            rest = after;
        }
        out.push_str(rest);
        Ok(Some(()))
    })
}

/// Implements the SQL function `TRANSLATE(string, from, to)`.
pub fn translate(call: &Call) -> Result<ArrayRef> {
    let (text, from, to) = (call.text(0)?, call.text(1)?, call.text(2)?);
    let table = match (from, to) {
        (Text::Constant(Some(from)), Text::Constant(Some(to))) => {
            (0..128).map(|ascii| translated(char::from(ascii), from, to)).collect()
        }
        _ => Vec::new(),
    };
    texts(call.rows, |row, out| {
        let (Some(text), Some(from)) = (text.get(row), from.get(row)) else { return Ok(None) };
        let to = to.get(row).unwrap_or_default();
        out.extend(text.chars().filter_map(|character| {
            table.get(character as usize).copied().unwrap_or_else(|| translated(character, from, to))
        }));
        Ok(Some(()))
    })
}

fn translated(character: char, from: &str, to: &str) -> Option<char> {
    from.chars().position(|known| known == character).map_or(Some(character), |index| to.chars().nth(index))
}

/// Implements the SQL function `INITCAP(string)`.
pub fn initcap(call: &Call) -> Result<ArrayRef> {
    let text = call.text(0)?;
    texts(call.rows, |row, out| {
        let Some(text) = text.get(row) else { return Ok(None) };
        let mut in_word = false;
        out.extend(text.chars().map(|character| {
            let started = std::mem::replace(&mut in_word, character.is_ascii_alphanumeric());
            match started {
                true => character.to_ascii_lowercase(),
                false => character.to_ascii_uppercase(),
            }
        }));
        Ok(Some(()))
    })
}
