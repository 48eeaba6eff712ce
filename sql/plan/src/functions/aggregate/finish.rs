//! Internal scalar functions that lowered aggregates call. They prepare the values to collect, or compute the
//! final result from primitive aggregates, such as an average from a sum and a count.

use std::sync::Arc;

use arrow::{
    array::{Array, ArrayRef, AsArray, StructArray},
    datatypes::{DataType, Decimal128Type, Field, Fields, Float64Type, Int64Type, i256},
};
use datafusion::common::{Result, exec_err, plan_err};

use super::{
    array_of,
    multiset::{multiset, multiset_type},
    percentile,
    percentiles::{self, PICKED_PERCENTILE},
    sum::MAX_PRECISION,
    tuple,
};
use crate::functions::{
    argument::{Call, Kind, Text, numbers, texts},
    builtin::Builtin,
    conversion::fits,
    json::write_string,
    window::shifted_number,
};

/// The minimum scale of a decimal average.
const MIN_AVERAGE_SCALE: i8 = 6;

/// Returns the internal scalar functions that lowered aggregates call.
pub fn functions() -> Vec<Builtin> {
    use Kind::{Any, Integer, Number, Text};
    vec![
        Builtin::internal("average", average).takes(&[Number, Integer]).returns_by(|types| match types {
            [sum, ..] => Ok(average_type(sum)),
            [] => plan_err!("a sum is needed"),
        }),
        Builtin::internal("listed_text", listed_text).takes(&[Any, Text]),
        Builtin::internal("multiset", multiset).takes(&[Any]).returns_by(|types| match types {
            [DataType::List(item)] => Ok(multiset_type(item.data_type())),
            _ => plan_err!("an array is needed"),
        }),
        Builtin::internal("json_array_of", json_array_of).takes(&[Text]),
        Builtin::internal("json_member", json_member).takes(&[Text, Text]).returns(member_type()),
        Builtin::internal("json_object_of", json_object_of).takes(&[Any]),
        Builtin::internal("shifted_number", shifted_number)
            .takes(&[Any, Any])
            .returns_by(|types| Ok(types.last().cloned().unwrap_or(DataType::Null))),
        Builtin::internal("percentile_entry", percentile::entry)
            .takes(&[Kind::Double, Integer])
            .returns(percentile::weighted_type()),
        Builtin::internal("percentile_of", percentile::of).takes(&[Any, Any]).returns_by(percentile::result),
        Builtin::internal(PICKED_PERCENTILE, percentiles::picked)
            .takes_at_least(2, &[Any, Integer, Integer])
            .returns_by(|types| {
                Ok(if types.len() > 2 { array_of(DataType::Float64) } else { DataType::Float64 })
            }),
        tuple::function(),
    ]
}

/// Returns the result type of `AVG` over the type `number`.
pub fn average_type(number: &DataType) -> DataType {
    match number {
        DataType::Decimal128(_, scale) => {
            DataType::Decimal128(MAX_PRECISION, (*scale).max(MIN_AVERAGE_SCALE))
        }
        number => number.clone(),
    }
}

/// `average(sum, count)`: truncates integers and rounds decimals half up. Returns NULL if the count is 0.
fn average(call: &Call) -> Result<ArrayRef> {
    let (sums, counts) = (call.column(0)?, call.integers(1)?);
    let count = |row: usize| counts.get(row).filter(|count| *count > 0 && sums.is_valid(row));
    match sums.data_type() {
        DataType::Int64 => {
            let sums = sums.as_primitive::<Int64Type>();
            numbers::<Int64Type>(call.rows, |row| Ok(count(row).map(|count| sums.value(row) / count)))
        }
        DataType::Float64 => {
            let sums = sums.as_primitive::<Float64Type>();
            numbers::<Float64Type>(
                call.rows,
                |row| Ok(count(row).map(|count| sums.value(row) / count as f64)),
            )
        }
        DataType::Decimal128(_, scale) => {
            let shift = 10i128.pow((MIN_AVERAGE_SCALE - scale).max(0) as u32);
            let sums = sums.as_primitive::<Decimal128Type>();
            let column = numbers::<Decimal128Type>(call.rows, |row| {
                Ok(count(row).and_then(|count| decimal_average(sums.value(row), shift, count)))
            })?;
            let DataType::Decimal128(precision, scale) = average_type(sums.data_type()) else {
                return plan_err!("expected a decimal as the type of a decimal average");
            };
            let column = column.as_primitive::<Decimal128Type>().clone();
            Ok(Arc::new(column.with_precision_and_scale(precision, scale)?))
        }
        other => plan_err!("cannot compute the average of {other}"),
    }
}

/// Returns `sum * shift / count`, rounded half away from zero, or `None` if it exceeds 38 digits.
fn decimal_average(sum: i128, shift: i128, count: i64) -> Option<i128> {
    let count = i128::from(count);
    let quotient = match sum.checked_mul(shift) {
        Some(sum) => {
            let (quotient, rest) = (sum / count, sum % count);
            quotient + if rest.abs() * 2 >= count { sum.signum() } else { 0 }
        }
        None => {
            let (sum, count) =
                (i256::from_i128(sum).checked_mul(i256::from_i128(shift))?, i256::from_i128(count));
            let (quotient, rest) = (sum.checked_div(count)?.to_i128()?, sum.checked_rem(count)?.to_i128()?);
            quotient.checked_add(if rest.abs() * 2 >= count.to_i128()? { rest.signum() } else { 0 })?
        }
    };
    Some(quotient).filter(|quotient| fits(*quotient, MAX_PRECISION))
}

/// `listed_text(strings, separator)`: joins the non-NULL strings of an array. Returns NULL if there are none.
fn listed_text(call: &Call) -> Result<ArrayRef> {
    let (lists, separators) = (call.column(0)?, call.text(1)?);
    let lists = lists.as_list::<i32>();
    let strings = Text::of(lists.values())?;
    let offsets = lists.value_offsets();
    texts(call.rows, |row, out| {
        let positions = if lists.is_valid(row) { offsets[row]..offsets[row + 1] } else { 0..0 };
        let mut items = positions.filter_map(|position| strings.get(position as usize));
        let Some(first) = items.next() else { return Ok(None) };
        out.push_str(first);
        let separator = separators.get(row).unwrap_or_default();
        items.for_each(|item| out.extend([separator, item]));
        Ok(Some(()))
    })
}

/// `json_array_of(items)`: wraps a string of comma-separated JSON values in brackets.
fn json_array_of(call: &Call) -> Result<ArrayRef> {
    let items = call.text(0)?;
    texts(call.rows, |row, out| {
        out.push('[');
        out.push_str(items.get(row).unwrap_or_default());
        out.push(']');
        Ok(Some(()))
    })
}

fn member_type() -> DataType {
    let text = |name| Field::new(name, DataType::Utf8View, true);
    DataType::Struct(Fields::from(vec![text("key"), text("value")]))
}

/// `json_member(key, value)`: builds a key-value row, or NULL if the value is NULL.
fn json_member(call: &Call) -> Result<ArrayRef> {
    let view = |index: usize| {
        Ok::<_, datafusion::error::DataFusionError>(arrow::compute::cast(
            &call.column(index)?,
            &DataType::Utf8View,
        )?)
    };
    let (keys, values) = (view(0)?, view(1)?);
    if (0..call.rows).any(|row| keys.is_null(row) && values.is_valid(row)) {
        return exec_err!("JSON_OBJECTAGG was given a key that is NULL");
    }
    let DataType::Struct(fields) = member_type() else {
        return plan_err!("expected a struct as the type of a JSON member");
    };
    let valid = values.nulls().cloned();
    Ok(Arc::new(StructArray::try_new(fields, vec![keys, values], valid)?))
}

/// `json_object_of(members)`: builds a JSON object sorted by key. Fails on a duplicate key.
fn json_object_of(call: &Call) -> Result<ArrayRef> {
    let lists = call.column(0)?;
    let lists = lists.as_list::<i32>();
    let members = lists.values().as_struct();
    let (keys, values) = (Text::of(members.column(0))?, Text::of(members.column(1))?);
    let offsets = lists.value_offsets();
    texts(call.rows, |row, out| {
        let positions = if lists.is_valid(row) { offsets[row]..offsets[row + 1] } else { 0..0 };
        let present =
            positions.map(|position| position as usize).filter(|position| members.is_valid(*position));
        let object =
            sorted_members(present.map(|position| (keys.get(position).unwrap_or_default(), position)))?;
        out.push('{');
        for (index, (key, position)) in object.enumerate() {
            if index > 0 {
                out.push(',');
            }
            write_string(key, out);
            out.push(':');
            out.push_str(values.get(position).unwrap_or("null"));
        }
        out.push('}');
        Ok(Some(()))
    })
}

/// Sorts keys with their positions. Fails on the first key that repeats an earlier one.
fn sorted_members<'a>(
    members: impl Iterator<Item = (&'a str, usize)>,
) -> Result<impl Iterator<Item = (&'a str, usize)>> {
    // The keys lie all over the memory, and their first bytes decide most comparisons.
    let head = |key: &str| {
        let (mut bytes, length) = ([0; size_of::<u128>()], key.len().min(size_of::<u128>()));
        bytes[..length].copy_from_slice(&key.as_bytes()[..length]);
        u128::from_be_bytes(bytes)
    };
    let mut sorted: Vec<_> = members.map(|(key, position)| (0, key, position)).collect();
    sorted.iter_mut().for_each(|member| member.0 = head(member.1));
    sorted.sort_unstable();
    let repeated = sorted.windows(2).filter(|pair| pair[0].0 == pair[1].0 && pair[0].1 == pair[1].1);
    match repeated.map(|pair| pair[1]).min_by_key(|(_, _, position)| *position) {
        Some((_, key, _)) => exec_err!("JSON_OBJECTAGG was given the key '{key}' twice"),
        None => Ok(sorted.into_iter().map(|(_, key, position)| (key, position))),
    }
}

#[cfg(test)]
mod tests {
    use super::{decimal_average, sorted_members};

    #[test]
    fn members_are_sorted_by_their_whole_keys() {
        let keys =
            ["sixteen bytes, or more", "é", "a\0", "sixteen bytes, o", "", "sixteen bytes, or less", "a"];
        let positions = sorted_members(keys.into_iter().zip(0..)).unwrap().map(|(_, position)| position);
        assert_eq!(positions.collect::<Vec<_>>(), [4, 6, 2, 3, 5, 0, 1]);
        let error = sorted_members(["a", "b", "b", "a"].into_iter().zip(0..)).err().unwrap();
        assert!(error.to_string().contains("the key 'b' twice"), "{error}");
    }

    #[test]
    fn averages_are_rounded_half_away_from_zero() {
        assert_eq!(decimal_average(5, 1, 2), Some(3));
        assert_eq!(decimal_average(-5, 1, 2), Some(-3));
        assert_eq!(decimal_average(4, 10, 3), Some(13));
        let large = 10i128.pow(37);
        assert_eq!(decimal_average(large, 1_000_000, 1_000_000), Some(large));
        assert_eq!(decimal_average(large, 1_000_000, 1), None);
    }
}
