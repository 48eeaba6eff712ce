//! Internal functions that build arrays: for `ARRAY[...]`, and for `UNNEST` to expand.

use std::{iter::repeat_n, sync::Arc};

use arrow::{
    array::{Array, ArrayRef, AsArray, Int32Array, ListArray, StructArray, UInt32Array},
    buffer::OffsetBuffer,
    compute::{concat, take},
    datatypes::{DataType, Field, Fields, Int32Type},
};
use datafusion::common::{Result, plan_err};

use super::{
    common_type::{common_type, converted_exactly},
    lists::{build, range},
    typing::{self, list_of},
};
use crate::functions::{
    argument::{Call, Kind, type_name},
    builtin::Builtin,
};

/// `array_of(element, ...)`: an array of the elements, converted to their common type.
pub fn array_of() -> Builtin {
    Builtin::internal("array_of", gather).takes_many(&[Kind::Any]).returns_by(|types| {
        let Some(common) = common_type(types) else {
            let names: Vec<String> = types.iter().map(type_name).collect();
            return plan_err!(
                "the elements of a collection have no common type: cast them ({})",
                names.join(", ")
            );
        };
        Ok(list_of(common))
    })
}

fn gather(call: &Call) -> Result<ArrayRef> {
    let item = typing::item_of(call.return_type)?;
    let columns = (0..call.count()).map(|index| converted_exactly(&call.column(index)?, &item, call));
    let columns = columns.collect::<Result<Vec<_>>>()?;
    let all = concat(&columns.iter().map(AsRef::as_ref).collect::<Vec<_>>())?;
    let DataType::List(field) = call.return_type else {
        return plan_err!("expected an array as the return type");
    };
    let mut picked = vec![0; all.len()];
    for (elements, row) in picked.chunks_exact_mut(columns.len()).zip(0..) {
        elements.iter_mut().zip(0..).for_each(|(slot, column)| *slot = column * call.rows as u32 + row);
    }
    let offsets = OffsetBuffer::from_repeated_length(columns.len(), call.rows);
    Ok(Arc::new(ListArray::try_new(
        Arc::clone(field),
        offsets,
        take(&all, &UInt32Array::from(picked), None)?,
        None,
    )?))
}

/// `multiset_elements(multiset)`: an array that has each element as often as the multiset counts it.
pub fn multiset_elements() -> Builtin {
    Builtin::internal("multiset_elements", repeat_keys).takes(&[Kind::Any]).returns_by(|types| {
        match typing::entry_of(&types[0])? {
            (key, count) if *count.data_type() == DataType::Int32 => Ok(list_of(key.data_type().clone())),
            _ => plan_err!("a multiset is needed"),
        }
    })
}

fn repeat_keys(call: &Call) -> Result<ArrayRef> {
    let maps = call.column(0)?;
    let maps = maps.as_map();
    let counts = maps.values().as_primitive::<Int32Type>();
    let copies = |entry: usize| repeat_n(entry as u32, usize::try_from(counts.value(entry)).unwrap_or(0));
    build(call, maps.keys(), |row, picked| {
        Ok(maps.is_valid(row).then(|| picked.extend(range(maps.offsets(), row).flat_map(copies))))
    })
}

/// `without_nulls(array)`: the elements that are not NULL.
pub fn without_nulls() -> Builtin {
    Builtin::internal("without_nulls", drop_nulls).takes_checked(typing::array).returns_by(typing::first)
}

fn drop_nulls(call: &Call) -> Result<ArrayRef> {
    let column = call.column(0)?;
    let lists = column.as_list::<i32>();
    let Some(nulls) = lists.values().nulls().filter(|nulls| nulls.null_count() > 0) else {
        return Ok(column);
    };
    build(call, lists.values(), |row, picked| {
        let kept = range(lists.offsets(), row).filter(|index| nulls.is_valid(*index));
        Ok(lists.is_valid(row).then(|| picked.extend(kept.map(|index| index as u32))))
    })
}

/// `with_ordinality(array)`: an array of rows, each with an element and its 1-based position.
pub fn with_ordinality() -> Builtin {
    Builtin::internal("with_ordinality", number)
        .takes_checked(typing::array)
        .returns_by(|types| Ok(list_of(DataType::Struct(numbered_fields(typing::item(types)?)))))
}

/// Returns the fields of the rows that [`with_ordinality`] produces.
pub fn numbered_fields(element: DataType) -> Fields {
    vec![Field::new("element", element, true), Field::new("ORDINALITY", DataType::Int32, true)].into()
}

fn number(call: &Call) -> Result<ArrayRef> {
    let (field, offsets, elements, nulls) = call.column(0)?.as_list::<i32>().clone().into_parts();
    let mut positions = vec![0; elements.len()];
    for row in 0..call.rows {
        positions[range(&offsets, row)].iter_mut().zip(1..).for_each(|(slot, position)| *slot = position);
    }
    let columns = vec![elements, Arc::new(Int32Array::from(positions))];
    let rows = StructArray::try_new(numbered_fields(field.data_type().clone()), columns, None)?;
    let field = Arc::new(Field::new_list_field(rows.data_type().clone(), true));
    Ok(Arc::new(ListArray::try_new(field, offsets, Arc::new(rows), nulls)?))
}
