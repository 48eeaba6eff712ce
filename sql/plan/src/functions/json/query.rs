//! The functions that query JSON: `IS JSON`, `JSON_EXISTS`, `JSON_VALUE` and `JSON_QUERY`.

use std::sync::Arc;

use arrow::{
    array::{Array, ArrayRef, ListBuilder, StringViewArray, StringViewBuilder},
    compute::interleave,
    datatypes::DataType,
};
use datafusion::common::{Result, exec_err};

use super::{
    path::{Path, PathResult},
    value::Json,
};
use crate::functions::{
    argument::{Call, Text, booleans, texts},
    conversion::{self, Session},
    prepared::Prepared,
    zone::Zone,
};

/// Implements `IS JSON`, which the parser rewrites to `is_json(string, kind)`.
pub fn is_json(call: &Call) -> Result<ArrayRef> {
    let (text, kind) = (call.text(0)?, call.text(1)?);
    booleans(call.rows, |row| {
        let valid = text.get(row).filter(|text| Json::is_valid(text)).map(|text| text.trim_ascii_start());
        Ok(Some(valid.is_some_and(|text| match kind.get(row) {
            Some("SCALAR") => !text.starts_with(['[', '{']),
            Some("ARRAY") => text.starts_with('['),
            Some("OBJECT") => text.starts_with('{'),
            _ => true,
        })))
    })
}

/// Implements `JSON_EXISTS`, which the parser rewrites to `json_exists(json, path, on_error)`.
pub fn exists(call: &Call) -> Result<ArrayRef> {
    let (text, on_error) = (call.text(0)?, call.text(2)?);
    let mut paths = Paths::new(call.text(1)?);
    booleans(call.rows, |row| {
        let Some(text) = text.get(row) else { return Ok(None) };
        match evaluate(text, paths.get(row)) {
            Outcome::Value(_) => Ok(Some(true)),
            Outcome::Empty => Ok(Some(false)),
            Outcome::Error(problem) => match on_error.get(row) {
                Some("TRUE") => Ok(Some(true)),
                Some("UNKNOWN") => Ok(None),
                Some("ERROR") => exec_err!("JSON_EXISTS: {problem} in '{text}'"),
                _ => Ok(Some(false)),
            },
        }
    })
}

/// Implements `JSON_VALUE`, which the parser rewrites to
/// `json_value(json, path, type, on_empty, empty_default, on_error, error_default)`.
pub fn value(call: &Call) -> Result<ArrayRef> {
    let (text, on_empty, on_error) = (call.text(0)?, call.text(3)?, call.text(5)?);
    let mut paths = Paths::new(call.text(1)?);
    let mut outcomes = Vec::with_capacity(call.rows);
    let found = texts(call.rows, |row, out| {
        let Some(text) = text.get(row) else {
            outcomes.push(None);
            return Ok(None);
        };
        let outcome = match (evaluate(text, paths.get(row)), paths.is_strict(row)) {
            (Outcome::Value(value), strict) if !value.is_scalar() => match strict {
                true => Outcome::Error("the value is not a scalar"),
                false => Outcome::Empty,
            },
            (Outcome::Value(value), _) if !is_convertible(&value, call.return_type) => {
                Outcome::Error("the value does not match the RETURNING type")
            }
            (outcome, _) => outcome,
        };
        let written = match &outcome {
            Outcome::Value(value) => {
                value.write_text(out);
                Some(())
            }
            _ => None,
        };
        outcomes.push(Some(outcome.without_value()));
        Ok(written)
    })?;
    let session = Session { zone: Zone::of_session(call.config), lenient: true };
    let found = conversion::cast(&found, call.return_type, &session)?;
    if found.null_count() == 0 {
        return Ok(found);
    }
    let defaults = [call.column(4)?, call.column(6)?];
    // Each entry is `(source, row)`: 0 is the value found, 1 the ON EMPTY default, 2 the ON ERROR default.
    let mut chosen = Vec::with_capacity(call.rows);
    for (row, outcome) in outcomes.into_iter().enumerate() {
        let (behaviour, default, problem) = match outcome {
            Some(Outcome::Empty) => (&on_empty, 1, "the result is empty"),
            Some(Outcome::Error(problem)) => (&on_error, 2, problem),
            Some(Outcome::Value(_)) if found.is_null(row) => {
                (&on_error, 2, "the value does not match the RETURNING type")
            }
            _ => {
                chosen.push((0, row));
                continue;
            }
        };
        match behaviour.get(row) {
            Some("ERROR") => {
                return exec_err!("JSON_VALUE: {problem} in '{}'", text.get(row).unwrap_or_default());
            }
            Some("DEFAULT") => chosen.push((default, row)),
            _ => chosen.push((0, row)),
        }
    }
    Ok(interleave(&[found.as_ref(), defaults[0].as_ref(), defaults[1].as_ref()], &chosen)?)
}

/// Returns whether a JSON scalar can be returned as `target`. Every scalar can be returned as a string.
fn is_convertible(value: &Json, target: &DataType) -> bool {
    match value {
        Json::Number(digits) if target.is_integer() => {
            digits.bytes().all(|byte| byte.is_ascii_digit() || byte == b'-')
        }
        Json::Number(_) => target.is_numeric() || target.is_string(),
        Json::Bool(_) => *target == DataType::Boolean || target.is_string(),
        _ => target.is_string(),
    }
}

/// Implements `JSON_QUERY`, which the parser rewrites to
/// `json_query(json, path, type, wrapper, on_empty, on_error)`.
pub fn query(call: &Call) -> Result<ArrayRef> {
    let (text, wrapper, on_empty, on_error) = (call.text(0)?, call.text(3)?, call.text(4)?, call.text(5)?);
    let mut paths = Paths::new(call.text(1)?);
    let found = texts(call.rows, |row, out| {
        let Some(text) = text.get(row) else { return Ok(None) };
        let strict = paths.is_strict(row);
        let (behaviour, problem) = match Outcome::of(paths.get(row), |path| path.write(text, out)) {
            Outcome::Value(()) => match (wrapper.get(row), out.as_bytes()) {
                (Some("CONDITIONAL"), [b'[', ..]) => return Ok(Some(())),
                (Some("CONDITIONAL" | "UNCONDITIONAL"), _) => {
                    out.insert(0, '[');
                    out.push(']');
                    return Ok(Some(()));
                }
                (_, [b'[' | b'{', ..]) => return Ok(Some(())),
                _ if strict => (&on_error, "the value is a scalar"),
                _ => (&on_empty, "the result is empty"),
            },
            Outcome::Empty => (&on_empty, "the result is empty"),
            Outcome::Error(problem) => (&on_error, problem),
        };
        out.clear();
        match behaviour.get(row) {
            Some("ERROR") => return exec_err!("JSON_QUERY: {problem} in '{text}'"),
            Some("ARRAY") => out.push_str("[]"),
            Some("OBJECT") => out.push_str("{}"),
            _ => return Ok(None),
        }
        Ok(Some(()))
    })?;
    match call.return_type {
        DataType::List(_) => as_lists(&found, call.return_type),
        other => Ok(arrow::compute::cast(&found, other)?),
    }
}

/// Converts JSON arrays to SQL arrays, for `RETURNING ARRAY<STRING>`.
fn as_lists(found: &ArrayRef, target: &DataType) -> Result<ArrayRef> {
    let found: &StringViewArray = datafusion::common::cast::as_string_view_array(found)?;
    let mut lists = ListBuilder::new(StringViewBuilder::new());
    for text in found {
        let items = match text.and_then(Json::parse) {
            Some(Json::Array(items)) => Some(items),
            _ => None,
        };
        let valid = items.is_some();
        for item in items.into_iter().flatten() {
            let mut text = String::new();
            item.write_text(&mut text);
            lists.values().append_option((item != Json::Null).then_some(text));
        }
        lists.append(valid);
    }
    Ok(arrow::compute::cast(&(Arc::new(lists.finish()) as ArrayRef), target)?)
}

enum Outcome<T> {
    Value(T),
    Empty,
    Error(&'static str),
}

impl<T> Outcome<T> {
    fn of(path: Option<&Path>, evaluate: impl FnOnce(&Path) -> Option<PathResult<T>>) -> Self {
        let Some(path) = path else { return Outcome::Error("the path is malformed") };
        match evaluate(path) {
            Some(PathResult::Value(value)) => Outcome::Value(value),
            Some(PathResult::Missing) => Outcome::Error("the path matches no value"),
            None if path.strict => Outcome::Error("invalid JSON"),
            Some(PathResult::Empty) | None => Outcome::Empty,
        }
    }

    fn without_value(self) -> Outcome<()> {
        match self {
            Outcome::Value(_) => Outcome::Value(()),
            Outcome::Empty => Outcome::Empty,
            Outcome::Error(problem) => Outcome::Error(problem),
        }
    }
}

fn evaluate<'a>(text: &'a str, path: Option<&Path>) -> Outcome<Json<'a>> {
    Outcome::of(path, |path| path.evaluate(text))
}

/// The path argument, which is parsed once if it is a constant.
struct Paths<'a>(Prepared<'a, Option<Path>>);

impl<'a> Paths<'a> {
    fn new(sources: Text<'a>) -> Self {
        Self(Prepared::new(sources))
    }

    /// Returns `None` if the path is NULL or malformed.
    fn get(&mut self, row: usize) -> Option<&Path> {
        self.0.get(row, Path::parse)?.as_ref()
    }

    fn is_strict(&mut self, row: usize) -> bool {
        self.get(row).is_some_and(|path| path.strict)
    }
}
