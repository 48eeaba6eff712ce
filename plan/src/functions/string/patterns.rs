//! Finds the compiled regex for a row.
//!
//! A regex takes long to compile, and gets faster as it builds its automaton from the texts that it sees.
//! So each thread keeps its recent ones from batch to batch.

use std::{
    cell::{OnceCell, RefCell},
    collections::VecDeque,
    rc::Rc,
};

use fancy_regex::Regex;

use super::java_regex::{self, LINE_ENDS, Lines};
use crate::functions::{argument::Text, prepared::Prepared};

/// Enough for the regexes of a query. An automaton can grow to a few megabytes.
const KEPT_MAX: usize = 16;

thread_local! {
    /// The most recently used come first.
    static KEPT: RefCell<VecDeque<(String, Lines, Rc<Regex>)>> = const { RefCell::new(VecDeque::new()) };
}

/// Compiles a regex in Java's syntax, unless this thread has done so recently.
pub fn compiled(source: &str, lines: Lines) -> fancy_regex::Result<Rc<Regex>> {
    KEPT.with_borrow_mut(|kept| {
        let position = kept.iter().position(|(known, kind, _)| known == source && *kind == lines);
        let (source, _, regex) = match position.and_then(|position| kept.remove(position)) {
            Some(entry) => entry,
            None => (source.to_owned(), lines, Rc::new(java_regex::compile(source, lines)?)),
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
    regexes: [OnceCell<Option<Rc<Regex>>>; 2],
}

impl<'a> Patterns<'a> {
    /// Wraps the argument.
    pub fn new(sources: Text<'a>) -> Self {
        Self(Prepared::new(sources))
    }

    /// Returns the fastest regex for `row` that is right for `text`, or `None` if it is NULL or malformed.
    #[inline]
    pub fn for_text(&mut self, row: usize, text: &str) -> Option<&Regex> {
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
    fn a_regex_is_kept_until_others_displace_it() -> fancy_regex::Result<()> {
        let first = compiled("a$", Lines::One)?;
        assert!(!Rc::ptr_eq(&first, &compiled("a$", Lines::Many)?));
        assert!(Rc::ptr_eq(&first, &compiled("a$", Lines::One)?));
        (0..KEPT_MAX).try_for_each(|other| compiled(&other.to_string(), Lines::One).map(drop))?;
        assert!(!Rc::ptr_eq(&first, &compiled("a$", Lines::One)?));
        Ok(())
    }
}
