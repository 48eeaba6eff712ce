//! The regular expression functions. Their regexes have Java's syntax, which `java_regex` translates.

use std::sync::Arc;

use arrow::{
    array::{ArrayRef, ListBuilder, StringViewBuilder},
    datatypes::Int32Type,
};
use datafusion::{
    common::{DataFusionError, Result, exec_datafusion_err},
    logical_expr::ColumnarValue,
};

use super::{
    java_regex::{Lines, find_all, resume_at},
    patterns::{Patterns, compiled},
    recent::Recent,
    split::text_item,
    sql_pattern::{escape_character, similar_regex},
};
use crate::functions::{
    argument::{Call, booleans, numbers, slices, texts},
    characters::length,
    prepared::Prepared,
};

/// Implements `REGEXP_REPLACE(string, regex, replacement)`. Returns NULL if the regex is malformed.
pub fn replace(call: &Call) -> Result<ArrayRef> {
    let (text, replacement) = (call.text(0)?, call.text(2)?);
    let mut patterns = Patterns::new(call.text(1)?);
    texts(call.rows, |row, out| {
        let (Some(text), Some(replacement)) = (text.get(row), replacement.get(row)) else { return Ok(None) };
        let Some(regex) = patterns.for_text(row, text) else { return Ok(None) };
        let mut copied = 0;
        for found in find_all(regex, text) {
            let found = found.map_err(failed)?;
            out.push_str(&text[copied..found.start]);
            out.push_str(replacement);
            copied = found.end;
        }
        out.push_str(&text[copied..]);
        Ok(Some(()))
    })
}

/// Implements the SQL function `REGEXP_EXTRACT(string, regex [, group])`.
pub fn extract(call: &Call) -> Result<ArrayRef> {
    let text = call.text(0)?;
    let group = call.has(2).then(|| call.integers(2)).transpose()?;
    let mut patterns = Patterns::new(call.text(1)?);
    let mut recent = Recent::new(varies_by_text_only(call));
    slices(call.rows, |row| {
        let group = group.as_ref().map_or(Some(0), |group| group.get(row));
        let (Some(text), Some(group)) = (text.get(row), group) else { return Ok(None) };
        recent.get(text, || {
            let (Some(regex), Ok(group)) = (patterns.for_text(row, text), usize::try_from(group)) else {
                return Ok(None);
            };
            regex.group(text, group).map_err(failed)
        })
    })
}

fn varies_by_text_only(call: &Call) -> bool {
    call.arguments[1..].iter().all(|argument| matches!(argument, ColumnarValue::Scalar(_)))
}

/// Implements `REGEXP_EXTRACT_ALL(string, regex [, group])`. Returns NULL if the group does not exist.
pub fn extract_all(call: &Call) -> Result<ArrayRef> {
    let text = call.text(0)?;
    let group = call.has(2).then(|| call.integers(2)).transpose()?;
    let mut patterns = Patterns::new(call.text(1)?);
    let mut lists = ListBuilder::new(StringViewBuilder::new()).with_field(text_item());
    for row in 0..call.rows {
        let group = group.as_ref().map_or(Some(1), |group| group.get(row));
        let group = group.and_then(|group| usize::try_from(group).ok());
        let found = match (text.get(row), patterns.for_text(row, text.get(row).unwrap_or_default()), group) {
            (Some(text), Some(regex), Some(group)) if group < regex.captures_len() => {
                Some((text, regex, group))
            }
            _ => None,
        };
        if let Some((text, regex, group)) = found {
            let mut from = Some(0);
            while let Some(start) = from
                && let Some(captures) = regex.captures_from_pos(text, start).map_err(failed)?
            {
                from = captures.get(0).and_then(|found| resume_at(text, &found.range()));
                lists.values().append_option(captures.get(group).map(|found| found.as_str()));
            }
        }
        lists.append(found.is_some());
    }
    Ok(Arc::new(lists.finish()))
}

/// Implements `REGEXP(string, regex)`. An empty or malformed regex matches nothing.
pub fn matches(call: &Call) -> Result<ArrayRef> {
    let (text, pattern) = (call.text(0)?, call.text(1)?);
    let mut patterns = Patterns::new(pattern);
    booleans(call.rows, |row| {
        let (Some(text), Some(source)) = (text.get(row), pattern.get(row)) else { return Ok(None) };
        match patterns.for_text(row, text).filter(|_| !source.is_empty()) {
            Some(regex) => regex.is_match(text).map(Some).map_err(failed),
            None => Ok(Some(false)),
        }
    })
}

/// Implements the SQL function `REGEXP_COUNT(string, regex)`.
pub fn count(call: &Call) -> Result<ArrayRef> {
    let text = call.text(0)?;
    let mut patterns = Patterns::new(call.text(1)?);
    numbers::<Int32Type>(call.rows, |row| {
        let Some(text) = text.get(row) else { return Ok(None) };
        let Some(regex) = patterns.for_text(row, text) else { return Ok(None) };
        let count = find_all(regex, text).try_fold(0, |count, found| found.map(|_| count + 1));
        count.map(Some).map_err(failed)
    })
}

/// Implements the SQL function `REGEXP_INSTR(string, regex)`.
pub fn instr(call: &Call) -> Result<ArrayRef> {
    let text = call.text(0)?;
    let mut patterns = Patterns::new(call.text(1)?);
    numbers::<Int32Type>(call.rows, |row| {
        let Some(text) = text.get(row) else { return Ok(None) };
        let Some(regex) = patterns.for_text(row, text) else { return Ok(None) };
        let found = regex.find(text).map_err(failed)?;
        Ok(Some(found.map_or(0, |found| length(&text[..found.start()]) as i32 + 1)))
    })
}

/// Implements the SQL function `REGEXP_SUBSTR(string, regex)`.
pub fn substr(call: &Call) -> Result<ArrayRef> {
    let text = call.text(0)?;
    let mut patterns = Patterns::new(call.text(1)?);
    slices(call.rows, |row| {
        let Some(text) = text.get(row) else { return Ok(None) };
        let Some(regex) = patterns.for_text(row, text) else { return Ok(None) };
        Ok(regex.find(text).map_err(failed)?.map(|found| found.as_str()))
    })
}

/// Implements `string SIMILAR TO pattern [ESCAPE escape]`. The pattern must match the whole string.
pub fn similar_to(call: &Call) -> Result<ArrayRef> {
    let (text, mut patterns) = (call.text(0)?, Prepared::new(call.text(1)?));
    let escape = escape_character(call, 2)?;
    let compile = |source| {
        compiled(&similar_regex(source, escape)?, Lines::One)
            .map_err(|error| exec_datafusion_err!("malformed SIMILAR TO pattern '{source}': {error}"))
    };
    booleans(call.rows, |row| {
        let Some(text) = text.get(row) else { return Ok(None) };
        patterns.try_get(row, compile)?.map(|regex| regex.is_match(text).map_err(failed)).transpose()
    })
}

/// Converts a matching failure, such as exceeding the backtracking limit, into an execution error.
pub fn failed(error: fancy_regex::Error) -> DataFusionError {
    exec_datafusion_err!("the regular expression cannot be run: {error}")
}
