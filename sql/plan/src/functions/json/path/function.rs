//! The functions that can end a JSON path, such as `$.prices.sum()`.

use crate::functions::{conversion::write_double, json::value::Json};

/// Computes a result from the selected value and the arguments. Returns `None` for an error.
pub type Function = for<'a> fn(&Json<'a>, &[Json<'a>]) -> Option<Json<'a>>;

/// Looks up a function.
pub fn named(name: &str) -> Option<Function> {
    let function: Function = match name {
        "length" | "size" => length,
        "keys" => keys,
        "first" => |value, _| value.item(0).cloned(),
        "last" => |value, _| value.item(-1).cloned(),
        "index" => |value, more| value.item(more.first()?.as_f64()? as i64).cloned(),
        "append" => append,
        "concat" => concat,
        "min" => |value, more| numbers(value, more)?.into_iter().reduce(f64::min).map(double),
        "max" => |value, more| numbers(value, more)?.into_iter().reduce(f64::max).map(double),
        "sum" => |value, more| Some(double(numbers(value, more)?.iter().sum())),
        "avg" => |value, more| Some(double(mean(&numbers(value, more)?))),
        "stddev" => |value, more| Some(double(deviation(&numbers(value, more)?))),
        _ => return None,
    };
    Some(function)
}

/// Implements a final `['a', 'b']`: the object with only these members.
pub fn pick<'a>(value: &Json<'a>, names: &[Json<'a>]) -> Option<Json<'a>> {
    let Json::Object(members) = value else { return None };
    let picked = members.iter().filter(|(name, _)| names.contains(&Json::String(name.clone())));
    Some(Json::Object(picked.cloned().collect()))
}

fn length<'a>(value: &Json<'a>, arguments: &[Json<'a>]) -> Option<Json<'a>> {
    let value = arguments.first().unwrap_or(value);
    Some(if value.is_scalar() {
        Json::Null
    } else {
        Json::Number(value.children().count().to_string().into())
    })
}

fn keys<'a>(value: &Json<'a>, _: &[Json<'a>]) -> Option<Json<'a>> {
    let Json::Object(members) = value else { return Some(Json::Null) };
    Some(Json::Array(members.iter().map(|(name, _)| Json::String(name.clone())).collect()))
}

fn append<'a>(value: &Json<'a>, arguments: &[Json<'a>]) -> Option<Json<'a>> {
    Some(value.items().map_or_else(|| value.clone(), |items| Json::Array([items, arguments].concat())))
}

/// Joins the strings of an array, and arguments of any type.
fn concat<'a>(value: &Json<'a>, arguments: &[Json<'a>]) -> Option<Json<'a>> {
    let strings = value.items().unwrap_or_default().iter().filter(|item| matches!(item, Json::String(_)));
    let mut text = String::new();
    for part in strings.chain(flatten(arguments)).filter(|part| **part != Json::Null) {
        part.write_text(&mut text);
    }
    Some(Json::String(text.into()))
}

/// Returns the numbers of an array and the arguments, if there are any.
fn numbers<'a>(value: &Json<'a>, arguments: &[Json<'a>]) -> Option<Vec<f64>> {
    let all = value.items().unwrap_or_default().iter().chain(flatten(arguments));
    let numbers: Vec<f64> = all.filter_map(Json::as_f64).collect();
    (!numbers.is_empty()).then_some(numbers)
}

fn flatten<'v, 'a>(arguments: &'v [Json<'a>]) -> impl Iterator<Item = &'v Json<'a>> {
    arguments.iter().flat_map(|argument| argument.items().unwrap_or(std::slice::from_ref(argument)))
}

fn mean(numbers: &[f64]) -> f64 {
    numbers.iter().sum::<f64>() / numbers.len() as f64
}

/// Returns the standard deviation of a population. Of the equivalent formulas, this one rounds as Flink does.
fn deviation(numbers: &[f64]) -> f64 {
    let (count, sum) = (numbers.len() as f64, numbers.iter().sum::<f64>());
    let squares: f64 = numbers.iter().map(|number| number * number).sum();
    (squares / count - sum * sum / count / count).max(0.0).sqrt()
}

fn double<'a>(number: f64) -> Json<'a> {
    let mut digits = String::new();
    write_double(number, &mut digits);
    if number.is_finite() { Json::Number(digits.into()) } else { Json::String(digits.into()) }
}
