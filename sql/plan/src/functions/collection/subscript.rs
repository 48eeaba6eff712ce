//! `array[index]` and `map[key]`. Both are NULL if there is no such element.

use arrow::{
    array::{Array, ArrayRef, AsArray, Scalar, UInt32Array, make_comparator},
    compute::{SortOptions, kernels::cmp::eq, take},
    datatypes::DataType,
};
use datafusion::{
    common::{Result, plan_err},
    logical_expr::{ColumnarValue, type_coercion::binary::comparison_coercion},
};

use super::{
    common_type::{converted, named_like},
    lists::range,
    typing,
};
use crate::{
    canonical_floats::Canonical,
    functions::{
        argument::{Call, Kind, type_name},
        builtin::Builtin,
    },
};

/// `array_item(array, index)`. DataFusion's version would count a negative index from the end.
pub fn array_item() -> Builtin {
    Builtin::internal("array_item", item).takes_checked(typing::array_and_integers).returns_by(typing::item)
}

/// `map_value(map, key)`. DataFusion's version needs a constant key of exactly the map's Arrow type.
pub fn map_value() -> Builtin {
    Builtin::internal("map_value", value).takes(&[Kind::Any, Kind::Any]).returns_by(|types| {
        let (key, value) = typing::entry_of(&types[0])?;
        comparison_type(key.data_type(), &types[1])?;
        Ok(value.data_type().clone())
    })
}

fn item(call: &Call) -> Result<ArrayRef> {
    let (lists, indices) = (Operand::of(&call.arguments[0])?, call.integers(1)?);
    let list = lists.values.as_list::<i32>();
    let picked = (0..call.rows).map(|row| {
        let skipped = usize::try_from(indices.get(row)?).ok()?.checked_sub(1)?;
        range(list.offsets(), lists.position(row)?).nth(skipped).map(|index| index as u32)
    });
    Ok(take(list.values(), &picked.collect::<UInt32Array>(), None)?)
}

fn value(call: &Call) -> Result<ArrayRef> {
    let (maps, mut wanted) = (Operand::of(&call.arguments[0])?, Operand::of(&call.arguments[1])?);
    let map = maps.values.as_map();
    let common = comparison_type(map.key_type(), wanted.values.data_type())?;
    let keys = Canonical::Key.column(&converted(map.keys(), &common, call)?)?;
    wanted.values = Canonical::Key.column(&converted(&wanted.values, &common, call)?)?;
    let picked = if wanted.is_constant && !common.is_nested() {
        let matches = eq(&keys, &Scalar::new(&wanted.values))?;
        find_entries(&maps, &wanted, call.rows, |entry, _| matches.value(entry))
    } else {
        let compare = make_comparator(&keys, &wanted.values, SortOptions::default())?;
        find_entries(&maps, &wanted, call.rows, |entry, key| compare(entry, key).is_eq())
    };
    Ok(take(map.values(), &picked, None)?)
}

/// Returns the matching entry of each row's map. If a file repeats a key, its last value wins.
fn find_entries(
    maps: &Operand,
    wanted: &Operand,
    rows: usize,
    matches: impl Fn(usize, usize) -> bool,
) -> UInt32Array {
    let offsets = maps.values.as_map().offsets();
    let find = |row| {
        let key = wanted.position(row)?;
        range(offsets, maps.position(row)?).rfind(|entry| matches(*entry, key)).map(|entry| entry as u32)
    };
    (0..rows).map(find).collect()
}

/// Returns the type in which a map's keys are compared with the subscript.
fn comparison_type(keys: &DataType, wanted: &DataType) -> Result<DataType> {
    if keys.is_string() && wanted.is_string() {
        return Ok(keys.clone());
    }
    match comparison_coercion(keys, &named_like(wanted, keys)) {
        Some(common) if !(keys.is_string() && wanted.is_numeric()) => Ok(common),
        _ => {
            plan_err!("the map has keys of type {}, not {}: cast the key", type_name(keys), type_name(wanted))
        }
    }
}

/// An argument that is not repeated for each row if it is a constant, such as a large lookup map.
struct Operand {
    values: ArrayRef,
    is_constant: bool,
}

impl Operand {
    fn of(argument: &ColumnarValue) -> Result<Self> {
        Ok(Self { values: argument.to_array(1)?, is_constant: matches!(argument, ColumnarValue::Scalar(_)) })
    }

    /// Returns the position of a row's value in `values`, or `None` if it is NULL.
    fn position(&self, row: usize) -> Option<usize> {
        let position = if self.is_constant { 0 } else { row };
        self.values.is_valid(position).then_some(position)
    }
}
