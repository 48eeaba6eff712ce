//! Parses a JSON path.

use fancy_regex::Regex;

use super::{
    function, operator,
    step::{Condition, Operand, Selector, Step},
};
use crate::functions::{
    json::value::Json,
    string::java_regex::{self, Lines},
};

/// The nesting limit of filters and arguments, which keeps the recursive parser from overflowing the stack.
const DEPTH_MAX: usize = 32;

/// The characters that end a bare key or literal inside a filter or an argument.
const OPERAND_DELIMITERS: &str = " )<>=!&|,]";

/// Parses a whole path, whose leading `$.` is optional.
pub fn selector(path: &str) -> Option<Selector> {
    let path = path.strip_prefix('$').map_or_else(|| format!(".{path}"), str::to_owned);
    let mut parser = Parser { rest: &path, depth: 0 };
    parser.selector().filter(|_| parser.rest.is_empty())
}

struct Parser<'a> {
    rest: &'a str,
    /// The number of enclosing conditions and lists.
    depth: usize,
}

impl<'a> Parser<'a> {
    fn selector(&mut self) -> Option<Selector> {
        let (mut steps, is_operand) = (Vec::new(), self.depth > 0);
        while self.rest.starts_with(['.', '[']) {
            if self.take(".") && self.take(".") {
                steps.push(Step::Descend);
            }
            if self.take("[") {
                steps.push(self.bracket().filter(|_| self.take("]"))?);
                continue;
            }
            match self.until(|next| ".[ (".contains(next) || is_operand && OPERAND_DELIMITERS.contains(next))
            {
                "" => return None,
                "*" => steps.push(Step::Wildcard),
                name if self.take("(") => return self.call(name, steps),
                key => steps.push(Step::Keys(vec![key.trim_matches('"').to_owned()])),
            }
        }
        Some(with_picked_members(steps))
    }

    fn call(&mut self, name: &str, mut steps: Vec<Step>) -> Option<Selector> {
        let mut arguments = self.list(")", Self::operand)?;
        // After `$..`, the function gets all matches at once, and `length` counts what is in them.
        if matches!(steps.first(), Some(Step::Descend)) {
            steps.extend(matches!(name, "length" | "size").then_some(Step::Wildcard));
            arguments = vec![Operand::Relative(Selector { steps: std::mem::take(&mut steps), call: None })];
        }
        Some(Selector { steps, call: Some((function::named(name)?, arguments)) })
    }

    fn bracket(&mut self) -> Option<Step> {
        if self.take("*") {
            return Some(Step::Wildcard);
        }
        if self.take("?") {
            return self.nested(Self::condition).map(Box::new).map(Step::Filter);
        }
        if self.rest.trim_start().starts_with(['\'', '"']) {
            return self.separated(",", Self::quoted).map(Step::Keys);
        }
        let index = |text: &str| text.trim().parse::<i64>().ok();
        let bound = |text: &str, open| if text.trim().is_empty() { Some(open) } else { index(text) };
        let text = self.until(|next| next == ']');
        match text.split_once(':') {
            Some((start, end)) => Some(Step::Slice(bound(start, 0)?, bound(end, i64::MAX)?)),
            None => text.split(',').map(index).collect::<Option<_>>().map(Step::Indexes),
        }
    }

    fn condition(&mut self) -> Option<Condition> {
        let inner = |parser: &mut Self| parser.nested(Self::condition);
        if self.take("!") {
            return Some(Condition::Not(Box::new(inner(self)?)));
        }
        if !self.take("(") {
            return self.comparison();
        }
        let all = |parser: &mut Self| parser.separated("&&", inner).map(Condition::All);
        self.separated("||", all).filter(|_| self.take(")")).map(Condition::Any)
    }

    fn comparison(&mut self) -> Option<Condition> {
        let left = self.operand()?;
        self.rest = self.rest.trim_start();
        let name = match self.until(|next| !"<>=!~".contains(next)) {
            "" => self.until(|next| !next.is_ascii_alphabetic()),
            symbol => symbol,
        };
        match name {
            "" if !matches!(left, Operand::Literal(_)) => Some(Condition::Exists(left)),
            "=~" => Some(Condition::Matches(left, self.regex()?)),
            _ => {
                let (operator, negated) = operator::named(&name.to_ascii_lowercase())?;
                let comparison = Condition::Compare(left, operator, self.operand()?);
                Some(if negated { Condition::Not(Box::new(comparison)) } else { comparison })
            }
        }
    }

    /// Parses `/pattern/flags`, which must match a whole value.
    fn regex(&mut self) -> Option<Regex> {
        let pattern = self.enclosed("/")?;
        let flags = self.until(|next| !next.is_ascii_alphabetic());
        java_regex::compile(&format!(r"\A(?{flags}:{pattern})\z"), Lines::Many).ok()
    }

    fn operand(&mut self) -> Option<Operand> {
        if self.take("@") {
            return self.selector().map(Operand::Relative);
        }
        if self.take("$") {
            return self.selector().map(Operand::Absolute);
        }
        self.literal().map(Operand::Literal)
    }

    fn literal(&mut self) -> Option<Json<'static>> {
        if self.take("[") {
            return self.list("]", Self::literal).map(Json::Array);
        }
        self.rest = self.rest.trim_start();
        if self.rest.starts_with(['\'', '"']) {
            return Some(Json::String(self.quoted()?.into()));
        }
        match Json::parse(self.until(|next| OPERAND_DELIMITERS.contains(next)))? {
            Json::Null => Some(Json::Null),
            Json::Bool(value) => Some(Json::Bool(value)),
            Json::Number(digits) => Some(Json::Number(digits.into_owned().into())),
            _ => None,
        }
    }

    fn quoted(&mut self) -> Option<String> {
        ["'", "\""].into_iter().find_map(|quote| {
            Some(self.enclosed(quote)?.replace(&format!(r"\{quote}"), quote).replace(r"\\", r"\"))
        })
    }

    /// Returns the text between two delimiters, in which a backslash escapes the next character.
    fn enclosed(&mut self, delimiter: &str) -> Option<&'a str> {
        self.rest = self.rest.trim_start().strip_prefix(delimiter)?;
        let mut escaped = false;
        let text = self.until(|next| {
            let ends = !escaped && delimiter.contains(next);
            escaped = !escaped && next == '\\';
            ends
        });
        self.take(delimiter).then_some(text)
    }

    /// Parses any number of items with commas between them, and then `end`.
    fn list<T>(&mut self, end: &str, item: impl Fn(&mut Self) -> Option<T>) -> Option<Vec<T>> {
        if self.take(end) {
            return Some(Vec::new());
        }
        self.nested(|parser| parser.separated(",", item)).filter(|_| self.take(end))
    }

    fn nested<T>(&mut self, parse: impl FnOnce(&mut Self) -> Option<T>) -> Option<T> {
        self.depth = Some(self.depth + 1).filter(|depth| *depth <= DEPTH_MAX)?;
        let parsed = parse(self);
        self.depth -= 1;
        parsed
    }

    fn separated<T>(&mut self, separator: &str, item: impl Fn(&mut Self) -> Option<T>) -> Option<Vec<T>> {
        let mut items = vec![item(self)?];
        while self.take(separator) {
            items.push(item(self)?);
        }
        Some(items)
    }

    fn until(&mut self, ends: impl FnMut(char) -> bool) -> &'a str {
        let (text, rest) = self.rest.split_at(self.rest.find(ends).unwrap_or(self.rest.len()));
        self.rest = rest;
        text
    }

    /// Skips `token` and the spaces before it, if it comes next.
    fn take(&mut self, token: &str) -> bool {
        self.rest.trim_start().strip_prefix(token).map(|rest| self.rest = rest).is_some()
    }
}

/// Makes several keys at the end of a path select one object, instead of each member.
fn with_picked_members(mut steps: Vec<Step>) -> Selector {
    let Some(Step::Keys(keys)) = steps.pop_if(|step| matches!(step, Step::Keys(keys) if keys.len() > 1))
    else {
        return Selector { steps, call: None };
    };
    let names = keys.into_iter().map(|key| Operand::Literal(Json::String(key.into()))).collect();
    steps.push(Step::Object);
    Selector { steps, call: Some((function::pick, names)) }
}
