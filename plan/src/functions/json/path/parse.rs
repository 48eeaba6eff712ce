//! Parses the steps of a JSON path.

use std::cmp::Ordering;

use super::step::{Condition, Operand, Step};
use crate::functions::json::value::Json;

/// The nesting limit of filters, which keeps the recursive parser from overflowing the stack.
const DEPTH_MAX: usize = 32;

/// The characters that end a bare key or literal inside a filter.
const FILTER_DELIMITERS: &str = " )<>=!&|";

/// Parses a whole path, whose leading `$.` is optional.
pub fn steps(path: &str) -> Option<Vec<Step>> {
    let path = path.strip_prefix('$').map_or_else(|| format!(".{path}"), str::to_owned);
    let mut parser = Parser { rest: &path, depth: 0 };
    parser.steps().filter(|_| parser.rest.is_empty())
}

struct Parser<'a> {
    rest: &'a str,
    /// The number of enclosing conditions.
    depth: usize,
}

impl<'a> Parser<'a> {
    fn steps(&mut self) -> Option<Vec<Step>> {
        let mut steps = Vec::new();
        while self.rest.starts_with(['.', '[']) {
            if self.take(".") && self.take(".") {
                steps.push(Step::Descend);
            }
            steps.push(if self.take("[") {
                self.bracket().filter(|_| self.take("]"))?
            } else {
                self.name()?
            });
        }
        Some(steps)
    }

    fn name(&mut self) -> Option<Step> {
        if self.take("length()") || self.take("size()") {
            return Some(Step::Length);
        }
        let in_filter = self.depth > 0;
        match self.until(|next| ".[ (".contains(next) || in_filter && FILTER_DELIMITERS.contains(next)) {
            "" => None,
            "*" => Some(Step::Wildcard),
            key => Some(Step::Key(key.trim_matches('"').to_owned())),
        }
    }

    fn bracket(&mut self) -> Option<Step> {
        if self.take("*") {
            return Some(Step::Wildcard);
        }
        if self.take("?") {
            return self.condition().map(Step::Filter);
        }
        if self.rest.trim_start().starts_with(['\'', '"']) {
            let mut keys = self.separated(",", Self::quoted)?;
            return if keys.len() == 1 { keys.pop().map(Step::Key) } else { Some(Step::Keys(keys)) };
        }
        let index = |text: &str| text.trim().parse::<i64>().ok();
        let bound = |text: &str, open| if text.trim().is_empty() { Some(open) } else { index(text) };
        let text = self.until(|next| next == ']');
        match text.split_once(':') {
            Some((start, end)) => Some(Step::Slice(bound(start, 0)?, bound(end, i64::MAX)?)),
            None if text.contains(',') => {
                text.split(',').map(index).collect::<Option<_>>().map(Step::Indexes)
            }
            None => index(text).map(Step::Index),
        }
    }

    fn condition(&mut self) -> Option<Condition> {
        self.depth = Some(self.depth + 1).filter(|depth| *depth <= DEPTH_MAX)?;
        let condition = if self.take("!") {
            Condition::Not(Box::new(self.condition()?))
        } else if self.take("(") {
            let all = |parser: &mut Self| parser.separated("&&", Self::condition).map(Condition::All);
            Condition::Any(self.separated("||", all).filter(|_| self.take(")"))?)
        } else {
            self.comparison()?
        };
        self.depth -= 1;
        Some(condition)
    }

    fn comparison(&mut self) -> Option<Condition> {
        let left = self.operand()?;
        let operator = ["==", "!=", "<=", ">=", "<", ">"].into_iter().find(|operator| self.take(operator));
        let accepts = match operator {
            Some("<=") => Ordering::is_le,
            Some(">=") => Ordering::is_ge,
            Some("<") => Ordering::is_lt,
            Some(">") => Ordering::is_gt,
            Some(_) => Ordering::is_eq,
            None => {
                return if let Operand::Path(steps) = left { Some(Condition::Exists(steps)) } else { None };
            }
        };
        let comparison = Condition::Compare(left, accepts, self.operand()?);
        // `!=` also holds for a missing value, and for one of another type.
        Some(if operator == Some("!=") { Condition::Not(Box::new(comparison)) } else { comparison })
    }

    fn operand(&mut self) -> Option<Operand> {
        if self.take("@") {
            return self.steps().map(Operand::Path);
        }
        if let Some(text) = self.quoted() {
            return Some(Operand::Literal(Json::String(text.into())));
        }
        self.rest = self.rest.trim_start();
        Some(Operand::Literal(match Json::parse(self.until(|next| FILTER_DELIMITERS.contains(next)))? {
            Json::Null => Json::Null,
            Json::Bool(value) => Json::Bool(value),
            Json::Number(digits) => Json::Number(digits.into_owned().into()),
            _ => return None,
        }))
    }

    fn quoted(&mut self) -> Option<String> {
        let quote = ["'", "\""].into_iter().find(|quote| self.take(quote))?;
        let (text, rest) = self.rest.split_once(quote)?;
        self.rest = rest;
        Some(text.to_owned())
    }

    fn separated<T>(&mut self, separator: &str, item: impl Fn(&mut Self) -> Option<T>) -> Option<Vec<T>> {
        let mut items = vec![item(self)?];
        while self.take(separator) {
            items.push(item(self)?);
        }
        Some(items)
    }

    fn until(&mut self, ends: impl Fn(char) -> bool) -> &'a str {
        let (text, rest) = self.rest.split_at(self.rest.find(ends).unwrap_or(self.rest.len()));
        self.rest = rest;
        text
    }

    /// Skips `token` and the spaces before it, if it comes next.
    fn take(&mut self, token: &str) -> bool {
        self.rest.trim_start().strip_prefix(token).map(|rest| self.rest = rest).is_some()
    }
}
