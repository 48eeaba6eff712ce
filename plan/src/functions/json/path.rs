//! Parses and evaluates JSON paths such as `[lax | strict] $.key['key'][0][-1][*].*`.
//!
//! As in Flink, the default mode is strict. In lax mode, a missing value is an empty result instead of an
//! error. Lax mode does not unwrap arrays.

use super::value::Json;

/// A parsed JSON path.
#[derive(Debug, Clone, PartialEq)]
pub struct Path {
    /// Whether a missing value is an error.
    pub strict: bool,
    steps: Vec<Step>,
}

#[derive(Debug, Clone, PartialEq)]
enum Step {
    Key(String),
    Index(i64),
    Wildcard,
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
    /// Parses a path. Returns `None` if it is malformed or uses unsupported syntax.
    pub fn parse(text: &str) -> Option<Path> {
        let text = text.trim();
        let (strict, text) = match (text.strip_prefix("strict "), text.strip_prefix("lax ")) {
            (Some(rest), _) => (true, rest.trim()),
            (None, Some(rest)) => (false, rest.trim()),
            (None, None) => (true, text),
        };
        let mut rest = text.strip_prefix('$')?;
        let mut steps = vec![];
        while !rest.is_empty() {
            let (step, left) = step(rest)?;
            steps.push(step);
            rest = left;
        }
        Some(Path { strict, steps })
    }

    /// Evaluates the path on `root`. A path with a wildcard returns its matches as an array.
    pub fn evaluate<'a>(&self, root: Json<'a>) -> PathResult<'a> {
        let mut found = vec![root];
        let mut many = false;
        for step in &self.steps {
            many |= *step == Step::Wildcard;
            found = found.into_iter().flat_map(|value| step.take(value)).collect();
        }
        match (many, found.pop()) {
            (true, Some(last)) => {
                found.push(last);
                PathResult::Value(Json::Array(found))
            }
            (true, None) => PathResult::Value(Json::Array(vec![])),
            (false, Some(value)) if value != Json::Null => PathResult::Value(value),
            (false, _) if self.strict => PathResult::Missing,
            (false, _) => PathResult::Empty,
        }
    }
}

impl Step {
    fn take<'a>(&self, value: Json<'a>) -> Vec<Json<'a>> {
        match (self, value) {
            (Step::Key(key), Json::Object(members)) => members
                .into_iter()
                .rev()
                .find(|(name, _)| name == key)
                .map(|(_, value)| value)
                .into_iter()
                .collect(),
            (Step::Index(index), Json::Array(mut items)) => {
                let position = if *index < 0 { items.len() as i64 + index } else { *index };
                match usize::try_from(position) {
                    Ok(position) if position < items.len() => vec![items.swap_remove(position)],
                    _ => vec![],
                }
            }
            (Step::Wildcard, Json::Array(items)) => items,
            (Step::Wildcard, Json::Object(members)) => members.into_iter().map(|(_, value)| value).collect(),
            _ => vec![],
        }
    }
}

/// Parses one step and returns it with the remaining input.
fn step(text: &str) -> Option<(Step, &str)> {
    if let Some(rest) = text.strip_prefix('.') {
        if rest.starts_with('[') {
            return bracket(rest);
        }
        if let Some(rest) = rest.strip_prefix('*') {
            return Some((Step::Wildcard, rest));
        }
        let end = rest.find(['.', '[', ' ', '(']).unwrap_or(rest.len());
        let (key, left) = rest.split_at(end);
        let key = key.trim_matches('"');
        return (!key.is_empty() && !left.starts_with([' ', '('])).then(|| (Step::Key(key.to_owned()), left));
    }
    bracket(text)
}

fn bracket(text: &str) -> Option<(Step, &str)> {
    let inside = text.strip_prefix('[')?.trim_start();
    if let Some(quote @ ('\'' | '"')) = inside.chars().next() {
        let end = 1 + inside[1..].find(quote)?;
        let left = inside[end + 1..].trim_start().strip_prefix(']')?;
        return Some((Step::Key(inside[1..end].to_owned()), left));
    }
    let (index, left) = inside.split_once(']')?;
    match index.trim() {
        "*" => Some((Step::Wildcard, left)),
        index => index.parse().ok().map(|index| (Step::Index(index), left)),
    }
}
