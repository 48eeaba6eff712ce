//! Finds the compiled regex for a row.
//!
//! A regex takes long to compile, and gets faster as it builds its automaton from the texts that it sees.
//! So each thread keeps its recent ones from batch to batch.

use std::{
    cell::{Cell, OnceCell, RefCell},
    collections::VecDeque,
    ops::Deref,
    rc::Rc,
};

use fancy_regex::Regex;

use super::{
    backtracker::Backtracker,
    java_regex::{self, LINE_ENDS, Lines},
};
use crate::functions::{argument::Text, prepared::Prepared};

/// Enough for the regexes of a query. An automaton can grow to a few megabytes.
const KEPT_MAX: usize = 16;
/// A regex that is used less often is not worth compiling a second time.
const SEARCHES_BEFORE_BACKTRACKER: u32 = 1000;

thread_local! {
    /// The most recently used come first.
    static KEPT: RefCell<VecDeque<(String, Lines, Rc<Compiled>)>> = const { RefCell::new(VecDeque::new()) };
}

/// A regex, with a faster way to its groups if it has one.
pub struct Compiled {
    regex: Regex,
    searches: Cell<u32>,
    backtracker: RefCell<Option<Backtracker>>,
}

impl Compiled {
    fn new(regex: Regex) -> Self {
        Self { regex, searches: Cell::new(0), backtracker: RefCell::new(None) }
    }

    /// Returns a group of the first match in `text`.
    pub fn group<'t>(&self, text: &'t str, group: usize) -> fancy_regex::Result<Option<&'t str>> {
        if group == 0 {
            return Ok(self.regex.find(text)?.map(|found| found.as_str()));
        }
        let mut backtracker = self.backtracker.borrow_mut();
        if self.searches.replace(self.searches.get().saturating_add(1)) == SEARCHES_BEFORE_BACKTRACKER {
            *backtracker = Backtracker::new(self.regex.as_str());
        }
        if let Some(Ok(found)) = backtracker.as_mut().map(|backtracker| backtracker.group(text, group)) {
            return Ok(found);
        }
        Ok(self.regex.captures(text)?.and_then(|captures| captures.get(group)).map(|found| found.as_str()))
    }
}

impl Deref for Compiled {
    type Target = Regex;

    fn deref(&self) -> &Regex {
        &self.regex
    }
}

/// Compiles a regex in Java's syntax, unless this thread has done so recently.
pub fn compiled(source: &str, lines: Lines) -> fancy_regex::Result<Rc<Compiled>> {
    KEPT.with_borrow_mut(|kept| {
        let position = kept.iter().position(|(known, kind, _)| known == source && *kind == lines);
        let (source, _, regex) = match position.and_then(|position| kept.remove(position)) {
            Some(entry) => entry,
            None => (source.to_owned(), lines, Rc::new(Compiled::new(java_regex::compile(source, lines)?))),
        };
        kept.push_front((source, lines, Rc::clone(&regex)));
        kept.truncate(KEPT_MAX);
        Ok(regex)
    })
}

/// A regex argument, which is compiled once if it is a constant.
pub struct Patterns<'a>(Prepared<'a, Pattern<'a>>);

struct Pattern<'a> {
    source: &'a str,
    sees_line_ends: bool,
    /// One entry for each kind of [`Lines`], which holds `None` if the regex is malformed.
    regexes: [OnceCell<Option<Rc<Compiled>>>; 2],
}

impl<'a> Patterns<'a> {
    /// Wraps the argument.
    pub fn new(sources: Text<'a>) -> Self {
        Self(Prepared::new(sources))
    }

    /// Returns the fastest regex for `row` that is right for `text`, or `None` if it is NULL or malformed.
    #[inline]
    pub fn for_text(&mut self, row: usize, text: &str) -> Option<&Compiled> {
        let pattern = self.0.get(row, |source| Pattern {
            source,
            sees_line_ends: source.contains('$'),
            regexes: Default::default(),
        })?;
        let lines = if pattern.sees_line_ends && has_line_end(text) { Lines::Many } else { Lines::One };
        pattern.regexes[lines as usize].get_or_init(|| compiled(pattern.source, lines).ok()).as_deref()
    }
}

fn has_line_end(text: &str) -> bool {
    match text.is_ascii() {
        true => memchr::memchr2(b'\n', b'\r', text.as_bytes()).is_some(),
        false => text.contains(LINE_ENDS),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn groups_stay_the_same_once_the_backtracker_finds_them() -> fancy_regex::Result<()> {
        let regex = compiled(r"(&|^)id=(\d+)", Lines::One)?;
        for _ in 0..SEARCHES_BEFORE_BACKTRACKER {
            for (text, expected) in [("a&id=12&b", Some("12")), ("id=x&id=3", Some("3")), ("id=", None)] {
                assert_eq!(regex.group(text, 2)?, expected);
            }
        }
        assert!(regex.backtracker.borrow().is_some());
        Ok(())
    }

    #[test]
    fn a_regex_is_kept_until_others_displace_it() -> fancy_regex::Result<()> {
        let first = compiled("a$", Lines::One)?;
        assert!(!Rc::ptr_eq(&first, &compiled("a$", Lines::Many)?));
        assert!(Rc::ptr_eq(&first, &compiled("a$", Lines::One)?));
        (0..KEPT_MAX).try_for_each(|other| compiled(&other.to_string(), Lines::One).map(drop))?;
        assert!(!Rc::ptr_eq(&first, &compiled("a$", Lines::One)?));
        Ok(())
    }
}
