//! JSON paths in Flink's (Jayway) syntax, such as `[lax | strict] $.key['key'][0][1:3][*]..key[?(@.n > 1)]`.
//!
//! As in Flink, the default mode is strict. In lax mode, a missing value is an empty result instead of an
//! error. Lax mode does not unwrap arrays.

mod step;
mod parse;

use datafusion::common::{Result, exec_err};

use self::step::Step;
use super::value::Json;

/// A parsed JSON path.
#[derive(Debug)]
pub struct Path {
    /// Whether a missing value is an error.
    pub strict: bool,
    steps: Vec<Step>,
}

/// The result of evaluating a path.
#[derive(Debug, Clone, PartialEq)]
pub enum PathResult<'a> {
    /// A lax path found no value, or found `null`. The `ON EMPTY` clause applies.
    Empty,
    Value(Json<'a>),
    /// A strict path found no value, or found `null`. The `ON ERROR` clause applies.
    Missing,
}

impl Path {
    /// Parses a path. Returns `None` if it is malformed. Fails if it has a function or filter that Flink may
    /// understand, because `ON ERROR` would hide the difference.
    pub fn parse(text: &str) -> Result<Option<Path>> {
        let (strict, path) = match text.trim().split_once(' ') {
            Some((mode, path)) if mode.eq_ignore_ascii_case("strict") => (true, path),
            Some((mode, path)) if mode.eq_ignore_ascii_case("lax") => (false, path),
            _ => (true, text),
        };
        match parse::steps(path.trim()) {
            None if path.contains('(') => exec_err!(
                "the JSON path '{text}' is not supported; its only function can be `length()`, and its filters \
                 can compare paths from `@` with literals"
            ),
            steps => Ok(steps.map(|steps| Path { strict, steps })),
        }
    }

    /// Evaluates the path on `root`. A path that can match several values returns them as an array.
    pub fn evaluate<'a>(&self, root: Json<'a>) -> PathResult<'a> {
        let mut found = step::follow(&self.steps, root);
        if self.steps.iter().any(Step::matches_many) {
            return PathResult::Value(Json::Array(found));
        }
        match found.pop() {
            Some(value) if value != Json::Null => PathResult::Value(value),
            _ if self.strict => PathResult::Missing,
            _ => PathResult::Empty,
        }
    }
}
