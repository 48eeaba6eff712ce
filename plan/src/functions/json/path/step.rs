//! The steps of a JSON path, and the values that they select.

use std::cmp::Ordering;

use crate::functions::json::value::Json;

/// One step of a path. Negative indexes count from the end.
#[derive(Debug)]
pub enum Step {
    Key(String),
    /// `['a', 'b']`: the object with only these members.
    Keys(Vec<String>),
    Index(i64),
    Indexes(Vec<i64>),
    /// `[start:end]`, without the end.
    Slice(i64, i64),
    Wildcard,
    /// `..`: the value and all objects and arrays in it.
    Descend,
    Filter(Condition),
    Length,
}

/// The condition in `[?(...)]`.
#[derive(Debug)]
pub enum Condition {
    Exists(Vec<Step>),
    Compare(Operand, fn(Ordering) -> bool, Operand),
    Not(Box<Condition>),
    All(Vec<Condition>),
    Any(Vec<Condition>),
}

/// One side of a comparison.
#[derive(Debug)]
pub enum Operand {
    Path(Vec<Step>),
    Literal(Json<'static>),
}

/// Returns the values that `steps` select from `root`.
pub fn follow<'a>(steps: &[Step], root: Json<'a>) -> Vec<Json<'a>> {
    let (mut found, mut descended) = (vec![root], false);
    for step in steps {
        if descended && matches!(step, Step::Filter(_)) {
            // The descent has already listed the objects in each array.
            found.retain(|value| matches!(value, Json::Object(_)));
        }
        descended = matches!(step, Step::Descend);
        found = found.into_iter().flat_map(|value| step.take(value)).collect();
    }
    found
}

impl Step {
    /// Returns whether the step can select more than one value.
    pub fn matches_many(&self) -> bool {
        !matches!(self, Step::Key(_) | Step::Keys(_) | Step::Index(_) | Step::Length)
    }

    fn take<'a>(&self, value: Json<'a>) -> Vec<Json<'a>> {
        match (self, value) {
            (Step::Key(key), Json::Object(members)) => members
                .into_iter()
                .rfind(|(name, _)| name == key)
                .map(|(_, value)| value)
                .into_iter()
                .collect(),
            (Step::Keys(keys), Json::Object(mut members)) => {
                members.retain(|(name, _)| keys.iter().any(|key| key == name));
                vec![Json::Object(members)]
            }
            (Step::Index(index), Json::Array(items)) => {
                position(*index, &items).and_then(|at| items.into_iter().nth(at)).into_iter().collect()
            }
            (Step::Indexes(indexes), Json::Array(items)) => {
                indexes.iter().filter_map(|index| items.get(position(*index, &items)?).cloned()).collect()
            }
            (Step::Slice(start, end), Json::Array(items)) => {
                let [start, end] = [start, end].map(|index| position(*index, &items).unwrap_or(0));
                items.into_iter().take(end).skip(start).collect()
            }
            (Step::Filter(condition), Json::Array(items)) => {
                items.into_iter().filter(|item| condition.holds(item)).collect()
            }
            (Step::Filter(condition), object @ Json::Object(_)) if condition.holds(&object) => vec![object],
            (Step::Wildcard, value) => children(value),
            (Step::Descend, value) if !value.is_scalar() => {
                let below = children(value.clone()).into_iter().flat_map(|child| self.take(child));
                std::iter::once(value).chain(below).collect()
            }
            (Step::Length, value) if !value.is_scalar() => {
                vec![Json::Number(children(value).len().to_string().into())]
            }
            _ => vec![],
        }
    }
}

fn position(index: i64, items: &[Json]) -> Option<usize> {
    usize::try_from(if index < 0 { items.len() as i64 + index } else { index }).ok()
}

fn children(value: Json<'_>) -> Vec<Json<'_>> {
    match value {
        Json::Array(items) => items,
        Json::Object(members) => members.into_iter().map(|(_, value)| value).collect(),
        _ => vec![],
    }
}

impl Condition {
    fn holds(&self, value: &Json) -> bool {
        match self {
            Condition::Exists(steps) => !follow(steps, value.clone()).is_empty(),
            Condition::Compare(left, accepts, right) => {
                let both = left.of(value).zip(right.of(value));
                both.and_then(|(left, right)| compare(&left, &right)).is_some_and(accepts)
            }
            Condition::Not(condition) => !condition.holds(value),
            Condition::All(conditions) => conditions.iter().all(|condition| condition.holds(value)),
            Condition::Any(conditions) => conditions.iter().any(|condition| condition.holds(value)),
        }
    }
}

impl Operand {
    fn of<'a>(&self, value: &Json<'a>) -> Option<Json<'a>> {
        match self {
            Operand::Path(steps) => follow(steps, value.clone()).pop(),
            Operand::Literal(literal) => Some(literal.clone()),
        }
    }
}

fn compare(left: &Json, right: &Json) -> Option<Ordering> {
    match (left, right) {
        (Json::String(left), Json::String(right)) => Some(left.cmp(right)),
        (Json::Number(left), Json::Number(right)) => match (left.parse::<i128>(), right.parse()) {
            (Ok(left), Ok(right)) => Some(left.cmp(&right)),
            _ => left.parse::<f64>().ok()?.partial_cmp(&right.parse().ok()?),
        },
        (Json::Number(number), Json::String(text)) | (Json::String(text), Json::Number(number)) => {
            (number == text).then_some(Ordering::Equal)
        }
        _ => (left == right).then_some(Ordering::Equal),
    }
}
