//! The operators that compare two values in the filter of a JSON path.

use std::{cmp::Ordering, mem::discriminant};

use crate::functions::json::value::Json;

/// Tests a left and a right operand.
pub type Operator = fn(&Json, &Json) -> bool;

/// Looks up an operator by its lower-case name. The flag says that its result must be negated: `!=` also
/// holds for a missing value.
pub fn named(name: &str) -> Option<(Operator, bool)> {
    let operator: Operator = match name {
        "==" | "!=" => equals,
        "===" | "!==" => |left, right| discriminant(left) == discriminant(right) && equals(left, right),
        "<" => |left, right| order(left, right).is_some_and(Ordering::is_lt),
        "<=" => |left, right| order(left, right).is_some_and(Ordering::is_le),
        ">" => |left, right| order(left, right).is_some_and(Ordering::is_gt),
        ">=" => |left, right| order(left, right).is_some_and(Ordering::is_ge),
        "in" | "nin" => is_in,
        "subsetof" => is_subset,
        "all" => |left, right| is_subset(right, left),
        "anyof" => overlaps,
        "noneof" => |left, right| left.items().is_some() && !overlaps(left, right),
        "contains" => contains,
        "size" => |left, right| size(left).is_some_and(|size| right.as_f64() == Some(size as f64)),
        "empty" => |left, right| size(left).is_some_and(|size| *right == Json::Bool(size == 0)),
        _ => return None,
    };
    Some((operator, matches!(name, "!=" | "!==" | "nin")))
}

fn equals(left: &Json, right: &Json) -> bool {
    match (left, right) {
        (Json::Number(number), Json::String(text)) | (Json::String(text), Json::Number(number)) => {
            number == text
        }
        _ => order(left, right).map_or_else(|| left == right, Ordering::is_eq),
    }
}

fn order(left: &Json, right: &Json) -> Option<Ordering> {
    match (left, right) {
        (Json::String(left), Json::String(right)) => Some(left.cmp(right)),
        (Json::Number(first), Json::Number(second)) => match (first.parse::<i128>(), second.parse()) {
            (Ok(first), Ok(second)) => Some(first.cmp(&second)),
            _ => left.as_f64()?.partial_cmp(&right.as_f64()?),
        },
        _ => None,
    }
}

fn is_in(value: &Json, array: &Json) -> bool {
    array.items().is_some_and(|items| items.iter().any(|item| equals(item, value)))
}

fn is_subset(part: &Json, whole: &Json) -> bool {
    part.items().is_some_and(|items| items.iter().all(|item| is_in(item, whole)))
}

fn overlaps(left: &Json, right: &Json) -> bool {
    left.items().is_some_and(|items| items.iter().any(|item| is_in(item, right)))
}

fn contains(whole: &Json, part: &Json) -> bool {
    match (whole, part) {
        (Json::String(whole), Json::String(part)) => whole.contains(&**part),
        _ => is_in(part, whole),
    }
}

fn size(value: &Json) -> Option<usize> {
    match value {
        Json::String(text) => Some(text.encode_utf16().count()),
        _ => (!value.is_scalar()).then(|| value.children().count()),
    }
}
