//! Finds the groups of a simple regex in one pass over the match.
//!
//! The library first searches the match's end, then its start, and then passes over it again for the groups.
//! Most matches begin at the first place where one can, so we try only that place, and only the last pass.

use fancy_regex::{Assertion, Expr};
use regex_automata::{
    Anchored, Input, MatchKind, Span,
    dfa::onepass::{Cache, DFA},
    nfa::thompson,
    util::{prefilter::Prefilter, primitives::NonMaxUsize, syntax},
};

/// The library's limit for the same automaton.
const AUTOMATON_BYTES_MAX: usize = 1 << 20;

/// A regex in which the next byte always decides which way to go.
pub struct OnePass {
    automaton: DFA,
    cache: Cache,
    /// Finds the literals with which a match must begin.
    prefixes: Option<Prefilter>,
    /// The start and the end of each group.
    slots: Vec<Option<NonMaxUsize>>,
}

/// A later place may still match, so the caller must search the whole text.
#[derive(Debug)]
pub struct Undecided;

impl OnePass {
    /// Compiles a regex in `fancy_regex`'s syntax. Returns `None` if it is not simple enough.
    pub fn new(source: &str) -> Option<Self> {
        let (tree, mut plain) = (Expr::parse_tree(source).ok()?, String::new());
        is_regular(&tree.expr).then(|| tree.expr.to_str(&mut plain, 0))?;
        let parsed = syntax::parse(&plain).ok()?;
        let limit = thompson::Config::new().nfa_size_limit(Some(AUTOMATON_BYTES_MAX));
        let states = thompson::Compiler::new().configure(limit).build_from_hir(&parsed).ok()?;
        let slots = vec![None; states.group_info().slot_len()];
        let limit = DFA::config().size_limit(Some(AUTOMATON_BYTES_MAX));
        let automaton = DFA::builder().configure(limit).build_from_nfa(states).ok()?;
        let prefixes = Prefilter::from_hir_prefix(MatchKind::LeftmostFirst, &parsed);
        Some(Self { cache: automaton.create_cache(), automaton, prefixes, slots })
    }

    /// Returns a group of the first match in `text`.
    pub fn group<'t>(&mut self, text: &'t str, group: usize) -> Result<Option<&'t str>, Undecided> {
        let start = match &self.prefixes {
            Some(prefixes) => {
                prefixes.find(text.as_bytes(), Span::from(0..text.len())).map(|found| found.start)
            }
            None => Some(0),
        };
        let Some(start) = start else { return Ok(None) };
        let input = Input::new(text).range(start..).anchored(Anchored::Yes);
        self.automaton
            .try_search_slots(&mut self.cache, &input, &mut self.slots)
            .ok()
            .flatten()
            .ok_or(Undecided)?;
        Ok(match self.slots.as_chunks().0.get(group) {
            Some([Some(start), Some(end)]) => Some(&text[start.get()..end.get()]),
            _ => None,
        })
    }
}

/// Returns whether `regex_automata` gives `expr` the same meaning and the same group numbers.
fn is_regular(expr: &Expr) -> bool {
    match expr {
        Expr::Empty | Expr::Any { .. } | Expr::Literal { .. } | Expr::Delegate { .. } => true,
        Expr::Assertion(assertion) => matches!(assertion, Assertion::StartText | Assertion::EndText),
        Expr::Concat(parts) | Expr::Alt(parts) => parts.iter().all(is_regular),
        Expr::Group(part) => is_regular(part),
        Expr::Repeat { child, hi, .. } => *hi > 0 && is_regular(child),
        _ => false,
    }
}

#[cfg(test)]
mod tests {
    use fancy_regex::Regex;
    use proptest::{collection::vec, prelude::*, sample::select};

    use super::*;

    #[test]
    fn only_the_first_possible_start_is_tried() {
        let mut regex = OnePass::new("(&|^)id=([^&]*)").unwrap();
        assert_eq!(regex.group("a?b=1&id=é7&c", 2).unwrap(), Some("é7"));
        assert_eq!(regex.group("id=", 2).unwrap(), Some(""));
        assert_eq!(regex.group("id=", 3).unwrap(), None);
        assert_eq!(regex.group("a?b=1", 2).unwrap(), None);
        assert!(regex.group("grid=1&id=2", 2).is_err());
    }

    #[test]
    fn a_regex_that_needs_backtracking_is_left_to_the_library() {
        for source in [r"(a)\1", "(a)(?=b)", "(a++)b", "(a*)(a)", "(a){0}(b)", "("] {
            assert!(OnePass::new(source).is_none(), "{source}");
        }
    }

    fn regexes() -> impl Strategy<Value = String> {
        let atoms = select(vec!["a", "b", "é", "ab", "&", "[ab]", "[^&]", ".", "^", "$", "(?i:A)", ""]);
        atoms.prop_map(String::from).prop_recursive(3, 12, 3, |part| {
            let repeats = select(vec!["", "", "*", "+", "?", "*?", "??", "{2}", "{0}", "{1,2}"]);
            prop_oneof![
                vec(part.clone(), 2..4).prop_map(|parts| parts.concat()),
                (vec(part, 1..3), repeats)
                    .prop_map(|(parts, repeat)| format!("({}){repeat}", parts.join("|"))),
            ]
        })
    }

    proptest! {
        #[test]
        fn the_groups_are_those_of_the_library(source in regexes(), texts in vec("[abAé&\n]{0,7}", 12)) {
            let (Ok(theirs), Some(mut ours)) = (Regex::new(&source), OnePass::new(&source)) else { return Ok(()) };
            for text in &texts {
                let captures = theirs.captures(text.as_str())?;
                for group in 0..=theirs.captures_len() {
                    let expected = captures.as_ref().and_then(|captures| captures.get(group));
                    if let Ok(found) = ours.group(text, group) {
                        prop_assert_eq!(found, expected.map(|found| found.as_str()), "group {} in {:?}", group, text);
                    }
                }
            }
        }
    }
}
