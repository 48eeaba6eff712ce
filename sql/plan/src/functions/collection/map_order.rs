//! Sorts the entries of maps, whose order must not count when values are compared.

use std::sync::Arc;

use arrow::{
    array::{Array, ArrayRef, AsArray, ListArray, MapArray, StructArray, UInt32Array, make_comparator},
    compute::{SortOptions, take},
    datatypes::DataType,
};
use datafusion::common::Result;

use super::typing;
use crate::functions::{argument::Kind, builtin::Builtin};

/// `sort_maps(value)`: sorts every map within a value by key, so that maps with the same entries are equal.
pub fn sort_maps() -> Builtin {
    Builtin::internal("sort_maps", |call| sorted(&call.column(0)?))
        .takes(&[Kind::Any])
        .returns_by(typing::first)
}

/// Sorts every map within a column by key.
pub fn sorted(column: &ArrayRef) -> Result<ArrayRef> {
    let nulls = column.nulls().cloned();
    Ok(match column.data_type() {
        other if !has_map(other) => Arc::clone(column),
        DataType::Map(entry, is_sorted) => {
            let maps = column.as_map();
            let (offsets, entries) = (maps.offsets().clone(), sorted_entries(maps)?);
            Arc::new(MapArray::try_new(Arc::clone(entry), offsets, entries, nulls, *is_sorted)?)
        }
        DataType::List(field) => {
            let lists = column.as_list::<i32>();
            let items = sorted(lists.values())?;
            Arc::new(ListArray::try_new(Arc::clone(field), lists.offsets().clone(), items, nulls)?)
        }
        DataType::Struct(fields) => {
            let columns = column.as_struct().columns().iter().map(sorted).collect::<Result<_>>()?;
            Arc::new(StructArray::try_new(fields.clone(), columns, nulls)?)
        }
        _ => Arc::clone(column),
    })
}

/// Returns whether a type has a map at any depth.
pub fn has_map(data_type: &DataType) -> bool {
    match data_type {
        DataType::Map(..) => true,
        DataType::List(item) => has_map(item.data_type()),
        DataType::Struct(fields) => fields.iter().any(|field| has_map(field.data_type())),
        _ => false,
    }
}

fn sorted_entries(maps: &MapArray) -> Result<StructArray> {
    let entries = sorted(&(Arc::new(maps.entries().clone()) as ArrayRef))?;
    let keys = entries.as_struct().column(0);
    let compare = make_comparator(keys, keys, SortOptions::default())?;
    let mut order: Vec<u32> = (0..keys.len() as u32).collect();
    for map in maps.offsets().windows(2) {
        order[map[0] as usize..map[1] as usize]
            .sort_by(|left, right| compare(*left as usize, *right as usize));
    }
    Ok(take(&entries, &UInt32Array::from(order), None)?.as_struct().clone())
}
