//! Finds the groups of a simple regex by backtracking, with a tight loop for each repeated class.
//!
//! The library first searches the match's end, then its start, and then passes over it again for the groups,
//! at many instructions for each byte. Most matches begin at the first place where one can, and need few
//! retries. So we try only that place, and give up after work in proportion to the text.

use fancy_regex::{Assertion, Expr};
use regex_automata::{MatchKind, Span, util::prefilter::Prefilter};
use regex_syntax::hir::{self, ClassUnicode, Hir, HirKind, Look, Repetition};

const STEPS_MAX: usize = 1000;
/// A search may take this many steps, or read this many bytes, for each byte of the text and each step.
const WORK_FACTOR: usize = 4;

/// A compiled regex.
pub struct Backtracker {
    steps: Vec<Step>,
    is_anchored: bool,
    /// Finds the literals with which a match must begin.
    prefixes: Option<Prefilter>,
    /// The ways that have not been tried yet, the preferred one last.
    retries: Vec<Retry>,
}

/// The caller must search the text in another way.
#[derive(Debug)]
pub struct Undecided;

enum Step {
    Literal(Box<[u8]>),
    /// Takes as many characters as it can.
    Run {
        class: Box<Class>,
        min: u32,
        max: Option<u32>,
    },
    Fork {
        preferred: usize,
        other: usize,
    },
    Jump(usize),
    GroupStart(usize),
    GroupEnd(usize),
    TextStart,
    TextEnd,
}

#[derive(Clone, Copy)]
struct State {
    step: usize,
    position: usize,
    /// Where the wanted group starts and ends.
    group: (usize, Option<usize>),
}

/// A state, and the same one at each earlier character down to `position_min`.
struct Retry {
    state: State,
    position_min: usize,
}

impl Backtracker {
    /// Compiles a regex in `fancy_regex`'s syntax. Returns `None` if it is not simple enough.
    pub fn new(source: &str) -> Option<Self> {
        let (tree, mut plain, mut steps) = (Expr::parse_tree(source).ok()?, String::new(), Vec::new());
        is_regular(&tree.expr).then(|| tree.expr.to_str(&mut plain, 0))?;
        let parsed = regex_syntax::parse(&plain).ok()?;
        compile(&parsed, &mut steps)?;
        let is_anchored = matches!(steps.first(), Some(Step::TextStart));
        let prefixes = Prefilter::from_hir_prefix(MatchKind::LeftmostFirst, &parsed).filter(|_| !is_anchored);
        Some(Self { steps, is_anchored, prefixes, retries: Vec::new() })
    }

    /// Returns a group of the first match in `text`. Groups are numbered from 1.
    pub fn group<'t>(&mut self, text: &'t str, group: usize) -> Result<Option<&'t str>, Undecided> {
        let start = match &self.prefixes {
            Some(prefixes) => {
                prefixes.find(text.as_bytes(), Span::from(0..text.len())).map(|found| found.start)
            }
            None => Some(0),
        };
        let Some(position) = start else { return Ok(None) };
        let mut state = State { step: 0, position, group: (0, None) };
        let mut work_left = WORK_FACTOR * (text.len() + self.steps.len());
        self.retries.clear();
        while state.step < self.steps.len() {
            let before = state.position;
            let matches = self.advance(&mut state, text, group);
            work_left = work_left.checked_sub(1 + state.position - before).ok_or(Undecided)?;
            if !matches {
                match self.retry(text) {
                    Some(next) => state = next,
                    None if self.is_anchored => return Ok(None),
                    None => return Err(Undecided),
                }
            }
        }
        Ok(state.group.1.map(|end| &text[state.group.0..end]))
    }

    /// Takes one step. Returns `false` if the text does not match there.
    #[inline(always)]
    fn advance(&mut self, state: &mut State, text: &str, group: usize) -> bool {
        state.step += 1;
        match &self.steps[state.step - 1] {
            Step::Literal(bytes) => {
                // Literals are short, and mostly differ in their first byte.
                let rest = &text.as_bytes()[state.position..];
                if !rest.iter().take(bytes.len()).eq(bytes.iter()) {
                    return false;
                }
                state.position += bytes.len();
            }
            Step::Run { class, min, max } => {
                if class.take(text, &mut state.position, *min) < *min {
                    return false;
                }
                let position_min = state.position;
                match max {
                    Some(max) => _ = class.take(text, &mut state.position, max - min),
                    None => class.take_all(text, &mut state.position),
                }
                self.retries.extend(Retry::before(*state, position_min, text));
            }
            Step::Fork { preferred, other } => {
                self.retries
                    .push(Retry { state: State { step: *other, ..*state }, position_min: state.position });
                state.step = *preferred;
            }
            Step::Jump(step) => state.step = *step,
            Step::GroupStart(number) if *number == group => state.group = (state.position, None),
            Step::GroupEnd(number) if *number == group => state.group.1 = Some(state.position),
            Step::GroupStart(_) | Step::GroupEnd(_) => {}
            Step::TextStart => return state.position == 0,
            Step::TextEnd => return state.position == text.len(),
        }
        true
    }

    fn retry(&mut self, text: &str) -> Option<State> {
        let Retry { state, position_min } = self.retries.pop()?;
        self.retries.extend(Retry::before(state, position_min, text));
        Some(state)
    }
}

impl Retry {
    /// Returns the retry that gives back one character, if there is one after `position_min`.
    #[inline(always)]
    fn before(state: State, position_min: usize, text: &str) -> Option<Self> {
        let position = (position_min..state.position).rfind(|position| text.is_char_boundary(*position))?;
        Some(Self { state: State { position, ..state }, position_min })
    }
}

struct Class {
    /// For each byte, whether it is an ASCII character of the class.
    has_byte: [bool; 256],
    ranges: ClassUnicode,
}

impl Class {
    fn step(ranges: &ClassUnicode, min: u32, max: Option<u32>) -> Step {
        let has_byte = std::array::from_fn(|byte| byte < 0x80 && contains(ranges, char::from(byte as u8)));
        Step::Run { class: Box::new(Self { has_byte, ranges: ranges.clone() }), min, max }
    }

    /// Moves `position` over up to `max` characters of the class, and returns their number.
    #[inline(always)]
    fn take(&self, text: &str, position: &mut usize, max: u32) -> u32 {
        let has = |character: &char| match character.is_ascii() {
            true => self.has_byte[*character as usize],
            false => contains(&self.ranges, *character),
        };
        let taken = text[*position..].chars().take(max as usize).take_while(has);
        taken.inspect(|character| *position += character.len_utf8()).count() as u32
    }

    #[inline(always)]
    fn take_all(&self, text: &str, position: &mut usize) {
        loop {
            let rest = &text.as_bytes()[*position..];
            *position +=
                rest.iter().position(|byte| !self.has_byte[usize::from(*byte)]).unwrap_or(rest.len());
            if self.take(text, position, 1) == 0 {
                return;
            }
        }
    }
}

fn contains(class: &ClassUnicode, character: char) -> bool {
    let ranges = class.ranges();
    let first = ranges.partition_point(|range| range.end() < character);
    ranges.get(first).is_some_and(|range| range.start() <= character)
}

/// Appends the steps of `regex`. Returns `None` if it is not simple enough.
fn compile(regex: &Hir, steps: &mut Vec<Step>) -> Option<()> {
    match regex.kind() {
        _ if steps.len() > STEPS_MAX => return None,
        HirKind::Empty => {}
        HirKind::Literal(literal) => steps.push(Step::Literal(literal.0.clone())),
        HirKind::Class(hir::Class::Unicode(class)) => steps.push(Class::step(class, 1, Some(1))),
        HirKind::Look(Look::Start) => steps.push(Step::TextStart),
        HirKind::Look(Look::End) => steps.push(Step::TextEnd),
        HirKind::Class(_) | HirKind::Look(_) => return None,
        HirKind::Repetition(repetition) => compile_repetition(repetition, steps)?,
        HirKind::Capture(group) => {
            steps.push(Step::GroupStart(group.index as usize));
            compile(&group.sub, steps)?;
            steps.push(Step::GroupEnd(group.index as usize));
        }
        HirKind::Concat(parts) => parts.iter().try_for_each(|part| compile(part, steps))?,
        HirKind::Alternation(branches) => {
            let ((last, others), mut jumps) = (branches.split_last()?, Vec::new());
            for branch in others {
                let fork = placeholder(steps);
                compile(branch, steps)?;
                jumps.push(placeholder(steps));
                steps[fork] = Step::Fork { preferred: fork + 1, other: steps.len() };
            }
            compile(last, steps)?;
            jumps.into_iter().for_each(|jump| steps[jump] = Step::Jump(steps.len()));
        }
    }
    Some(())
}

fn compile_repetition(repetition: &Repetition, steps: &mut Vec<Step>) -> Option<()> {
    let Repetition { min, max, greedy, sub } = repetition;
    if let (HirKind::Class(hir::Class::Unicode(class)), true) = (sub.kind(), *greedy) {
        steps.push(Class::step(class, *min, *max));
        return Some(());
    }
    // Engines disagree on the groups of a loop whose body matches nothing.
    if max.is_none() && sub.properties().minimum_len()? == 0 {
        return None;
    }
    (0..*min).try_for_each(|_| compile(sub, steps))?;
    let mut forks = Vec::new();
    for _ in 0..max.map_or(1, |max| max - min) {
        forks.push(placeholder(steps));
        compile(sub, steps)?;
    }
    if max.is_none() {
        steps.push(Step::Jump(forks[0]));
    }
    for fork in forks {
        let (preferred, other) = if *greedy { (fork + 1, steps.len()) } else { (steps.len(), fork + 1) };
        steps[fork] = Step::Fork { preferred, other };
    }
    Some(())
}

/// Appends a step whose target is not known yet, and returns its position.
fn placeholder(steps: &mut Vec<Step>) -> usize {
    steps.push(Step::Jump(0));
    steps.len() - 1
}

/// Returns whether `regex_syntax` gives `expr` the same meaning and the same group numbers.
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
        let mut regex = Backtracker::new("(&|^)id=([^&]*)").unwrap();
        assert_eq!(regex.group("a?b=1&id=é7&c", 2).unwrap(), Some("é7"));
        assert_eq!(regex.group("id=", 2).unwrap(), Some(""));
        assert_eq!(regex.group("id=", 3).unwrap(), None);
        assert_eq!(regex.group("a?b=1", 2).unwrap(), None);
        assert!(regex.group("grid=1&id=2", 2).is_err());
    }

    #[test]
    fn a_regex_that_is_not_simple_is_left_to_the_library() {
        for source in [r"(a)\1", "(a)(?=b)", "(a++)b", "(a*)*(a)", "(a){0}(b)", "(ab){2000}", "("] {
            assert!(Backtracker::new(source).is_none(), "{source}");
        }
    }

    #[test]
    fn a_search_with_too_many_retries_is_given_up() {
        let mut regex = Backtracker::new("^(a+)+b").unwrap();
        assert_eq!(regex.group("aaab", 1).unwrap(), Some("aaa"));
        assert_eq!(regex.group("b", 1).unwrap(), None);
        assert!(regex.group(&"a".repeat(100), 1).is_err());
    }

    fn regexes() -> impl Strategy<Value = String> {
        let atoms = select(vec![
            "a",
            "b",
            "é",
            "ab",
            "&",
            "[ab]",
            "[^&]",
            ".",
            "^",
            "$",
            "(?i:A)",
            "",
            ".*",
            "[aé]+",
            "[^b]{1,2}",
            "[ab]*?",
        ]);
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
            let (Ok(theirs), Some(mut ours)) = (Regex::new(&source), Backtracker::new(&source)) else { return Ok(()) };
            for text in &texts {
                let captures = theirs.captures(text.as_str())?;
                for group in 1..=theirs.captures_len() {
                    let expected = captures.as_ref().and_then(|captures| captures.get(group));
                    if let Ok(found) = ours.group(text, group) {
                        prop_assert_eq!(found, expected.map(|found| found.as_str()), "group {} in {:?}", group, text);
                    }
                }
            }
        }
    }
}
