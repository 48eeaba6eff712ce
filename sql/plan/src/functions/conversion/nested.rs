//! Converts arrays, maps and rows by converting their children, which are matched by position.

use std::{collections::HashSet, sync::Arc};

use arrow::{
    array::{Array, ArrayRef, AsArray, BooleanArray, ListArray, MapArray, StructArray},
    buffer::OffsetBuffer,
    compute::filter,
    datatypes::{DataType, Field},
    row::{RowConverter, SortField},
};
use datafusion::common::{Result, exec_datafusion_err, plan_err};

use crate::{canonical_floats::Canonical, functions::argument::type_name};

/// Converts the child at a position, as counted by `SqlType::children`, to a type.
type Convert<'a> = &'a dyn Fn(usize, &ArrayRef, &DataType) -> Result<ArrayRef>;

/// Rebuilds a nested column with the type `target` from its converted children.
pub fn map_children(column: &ArrayRef, target: &DataType, convert: Convert) -> Result<ArrayRef> {
    let nulls = column.nulls().cloned();
    // The children have the right types and lengths, so only a NULL can be out of place.
    let unexpected_null = |_| {
        exec_datafusion_err!(
            "a nested value is NULL where {} allows none; replace it with COALESCE, or filter such rows out",
            type_name(target)
        )
    };
    Ok(match (column.data_type(), target) {
        (DataType::List(_), DataType::List(item)) => {
            let lists = column.as_list::<i32>();
            let (offsets, values) = convert_elements(lists.offsets(), lists.values(), |values| {
                convert(0, values, item.data_type())
            })?;
            Arc::new(ListArray::try_new(Arc::clone(item), offsets, values, nulls).map_err(unexpected_null)?)
        }
        (DataType::Map(..), DataType::Map(entry, _)) => {
            Arc::new(map_entries(column.as_map(), entry, convert)?)
        }
        (DataType::Struct(_), DataType::Struct(fields)) => {
            let children = column.as_struct().columns().iter().zip(fields).enumerate();
            let children =
                children.map(|(position, (child, field))| convert(position, child, field.data_type()));
            let children = children.collect::<Result<_>>()?;
            Arc::new(StructArray::try_new(fields.clone(), children, nulls).map_err(unexpected_null)?)
        }
        (source, _) => {
            return plan_err!("there is no cast from {} to {}", type_name(source), type_name(target));
        }
    })
}

/// Converts only the elements within `offsets`. A slice still holds those of the rows around it.
fn convert_elements(
    offsets: &OffsetBuffer<i32>,
    elements: &dyn Array,
    convert: impl Fn(&ArrayRef) -> Result<ArrayRef>,
) -> Result<(OffsetBuffer<i32>, ArrayRef)> {
    let (start, end) = (offsets[0] as usize, offsets[offsets.len() - 1] as usize);
    Ok((OffsetBuffer::from_lengths(offsets.lengths()), convert(&elements.slice(start, end - start))?))
}

fn map_entries(maps: &MapArray, entry: &Arc<Field>, convert: Convert) -> Result<MapArray> {
    let (mut offsets, mut entries) = convert_elements(maps.offsets(), maps.entries(), |entries| {
        map_children(entries, entry.data_type(), convert)
    })?;
    let keys = entries.as_struct().column(0);
    if keys != maps.keys() {
        let kept = last_of_each_key(keys, &offsets)?;
        let count = |map: &[i32]| kept.slice(map[0] as usize, (map[1] - map[0]) as usize).true_count();
        offsets = OffsetBuffer::from_lengths(offsets.windows(2).map(count));
        entries = filter(&entries, &kept)?;
    }
    Ok(MapArray::try_new(
        Arc::clone(entry),
        offsets,
        entries.as_struct().clone(),
        maps.nulls().cloned(),
        false,
    )?)
}

/// Marks the entries that remain if a conversion has made keys of one map equal.
fn last_of_each_key(keys: &ArrayRef, offsets: &[i32]) -> Result<BooleanArray> {
    let converter = RowConverter::new(vec![SortField::new(keys.data_type().clone())])?;
    let keys = converter.convert_columns(&[Canonical::Key.column(keys)?])?;
    let (mut kept, mut seen) = (vec![false; keys.num_rows()], HashSet::new());
    for map in offsets.windows(2) {
        seen.clear();
        for entry in (map[0] as usize..map[1] as usize).rev() {
            kept[entry] = seen.insert(keys.row(entry));
        }
    }
    Ok(kept.into())
}
