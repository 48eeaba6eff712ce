//! The steps of a JSON path, and the values that they select.

use fancy_regex::Regex;

use super::{function::Function, operator::Operator};
use crate::functions::json::{read::Child, value::Json};

/// Steps, and an optional function with its arguments that is applied to each value they select.
#[derive(Debug)]
pub struct Selector {
    pub steps: Vec<Step>,
    pub call: Option<(Function, Vec<Operand>)>,
}

/// One step of a path. Negative indexes count from the end.
#[derive(Debug)]
pub enum Step {
    Keys(Vec<String>),
    Indexes(Vec<i64>),
    /// `[start:end]`, without the end.
    Slice(i64, i64),
    Wildcard,
    /// The value itself, if it is an object.
    Object,
    /// `..`: the value and all objects and arrays in it.
    Descend,
    Filter(Box<Condition>),
}

/// The condition in `[?(...)]`.
#[derive(Debug)]
pub enum Condition {
    Exists(Operand),
    Compare(Operand, Operator, Operand),
    Matches(Operand, Regex),
    Not(Box<Condition>),
    All(Vec<Condition>),
    Any(Vec<Condition>),
}

/// One side of a comparison, or an argument of a function.
#[derive(Debug)]
pub enum Operand {
    /// A path that starts with `@`.
    Relative(Selector),
    /// A path that starts with `$`.
    Absolute(Selector),
    Literal(Json<'static>),
}

/// The whole JSON value that a path is evaluated on, and the path's mode.
#[derive(Clone, Copy)]
pub struct Document<'v, 'a> {
    pub root: &'v Json<'a>,
    pub strict: bool,
}

impl Selector {
    /// Returns the selected value, or `None` for an error. In lax mode, a missing value is `null`.
    pub fn evaluate<'a>(&self, start: &Json<'a>, document: Document<'_, 'a>) -> Option<Json<'a>> {
        if let Some(value) = self.follow_single(start) {
            return Some(value.clone());
        }
        let mut results = self.follow(start, document)?.into_iter().map(|value| {
            let Some((function, operands)) = &self.call else { return Some(value.clone()) };
            let arguments = operands.iter().map(|operand| operand.evaluate(start, document));
            function(value, &arguments.collect::<Option<Vec<_>>>()?)
        });
        match self.steps.iter().any(Step::matches_many) {
            true => results.collect::<Option<_>>().map(Json::Array),
            false => results.next().unwrap_or((!document.strict).then_some(Json::Null)),
        }
    }

    /// Returns the children to follow, if each step names one and none counts from the end.
    pub fn route(&self) -> Option<Vec<Child>> {
        let child = |step: &Step| match step {
            Step::Keys(keys) if keys.len() == 1 => Some(Child::Member(keys[0].clone())),
            Step::Indexes(indexes) if indexes.len() == 1 => indexes[0].try_into().ok().map(Child::Item),
            _ => None,
        };
        self.steps.iter().map(child).collect::<Option<_>>().filter(|_| self.call.is_none())
    }

    /// Follows a path of single keys and indexes that leads to a value. That needs no lists of candidates.
    fn follow_single<'v, 'a>(&self, start: &'v Json<'a>) -> Option<&'v Json<'a>> {
        let follow = |value: &'v Json<'a>, step: &Step| match step {
            Step::Keys(keys) if keys.len() == 1 => value.member(&keys[0]),
            Step::Indexes(indexes) if indexes.len() == 1 => value.item(indexes[0]),
            _ => None,
        };
        self.steps.iter().try_fold(start, follow).filter(|_| self.call.is_none())
    }

    fn follow<'v, 'a>(&self, start: &'v Json<'a>, document: Document<'_, 'a>) -> Option<Vec<&'v Json<'a>>> {
        let (mut found, mut next) = (vec![start], Vec::new());
        // Once a path has branched, even strict mode skips the branches that lead nowhere.
        let (mut must_apply, mut descended) = (document.strict, false);
        for step in &self.steps {
            if descended && matches!(step, Step::Filter(_)) {
                // The descent has already listed the objects in each array.
                found.retain(|value| matches!(value, Json::Object(_)));
            }
            for value in found.drain(..) {
                if step.select(value, document, &mut next).is_none() && must_apply {
                    return None;
                }
            }
            std::mem::swap(&mut found, &mut next);
            must_apply &= !step.matches_many();
            descended = matches!(step, Step::Descend);
        }
        Some(found)
    }
}

impl Step {
    fn matches_many(&self) -> bool {
        match self {
            Step::Keys(keys) => keys.len() > 1,
            Step::Indexes(indexes) => indexes.len() > 1,
            Step::Object => false,
            _ => true,
        }
    }

    /// Appends the selected parts of `value`. Returns `None` if the step does not apply to it.
    fn select<'v, 'a>(
        &self,
        value: &'v Json<'a>,
        document: Document<'_, 'a>,
        out: &mut Vec<&'v Json<'a>>,
    ) -> Option<()> {
        match self {
            Step::Keys(keys) if keys.len() == 1 => out.push(value.member(&keys[0])?),
            Step::Keys(keys) => out.extend(keys.iter().filter_map(|key| value.member(key))),
            Step::Indexes(_) if value.items().is_none() => return None,
            Step::Indexes(indexes) => out.extend(indexes.iter().filter_map(|index| value.item(*index))),
            Step::Slice(start, end) => {
                let [start, end] = [start, end].map(|index| value.position(*index).unwrap_or(0));
                out.extend(value.items()?.iter().take(end).skip(start));
            }
            Step::Wildcard => out.extend(value.children()),
            Step::Object => out.push(matches!(value, Json::Object(_)).then_some(value)?),
            Step::Descend => descend(value, out),
            Step::Filter(_) if value.is_scalar() => return None,
            Step::Filter(condition) => {
                let candidates = value.items().unwrap_or(std::slice::from_ref(value));
                out.extend(candidates.iter().filter(|candidate| condition.holds(candidate, document)));
            }
        }
        Some(())
    }
}

fn descend<'v, 'a>(value: &'v Json<'a>, out: &mut Vec<&'v Json<'a>>) {
    if !value.is_scalar() {
        out.push(value);
        value.children().for_each(|child| descend(child, out));
    }
}

impl Condition {
    fn holds<'a>(&self, value: &Json<'a>, document: Document<'_, 'a>) -> bool {
        match self {
            Condition::Exists(Operand::Relative(path)) if path.steps.iter().any(Step::matches_many) => {
                path.follow(value, document).is_some_and(|found| !found.is_empty())
            }
            Condition::Exists(path) => path.evaluate(value, Document { strict: true, ..document }).is_some(),
            Condition::Compare(left, operator, right) => {
                let both = left.evaluate(value, document).zip(right.evaluate(value, document));
                both.is_some_and(|(left, right)| operator(&left, &right))
            }
            Condition::Matches(operand, regex) => {
                operand.evaluate(value, document).is_some_and(|value| is_match(&value, regex))
            }
            Condition::Not(condition) => !condition.holds(value, document),
            Condition::All(conditions) => conditions.iter().all(|condition| condition.holds(value, document)),
            Condition::Any(conditions) => conditions.iter().any(|condition| condition.holds(value, document)),
        }
    }
}

fn is_match(value: &Json, regex: &Regex) -> bool {
    let text: &str = match value {
        Json::Array(items) => return items.iter().any(|item| is_match(item, regex)),
        Json::String(text) | Json::Number(text) => text,
        Json::Bool(true) => "true",
        Json::Bool(false) => "false",
        Json::Null | Json::Object(_) => "",
    };
    regex.is_match(text).unwrap_or(false)
}

impl Operand {
    fn evaluate<'a>(&self, current: &Json<'a>, document: Document<'_, 'a>) -> Option<Json<'a>> {
        match self {
            Operand::Relative(path) => path.evaluate(current, document),
            Operand::Absolute(path) => path.evaluate(document.root, document),
            Operand::Literal(literal) => Some(literal.clone()),
        }
    }
}
