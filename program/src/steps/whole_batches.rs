//! The stateless steps that leave their rows as Arrow.

use std::{marker::PhantomData, sync::Arc};

use anyhow::Result;
use arrow::{
    array::{Array as _, ArrayRef, AsArray as _, BooleanArray, RecordBatch, StructArray},
    buffer::ScalarBuffer,
    compute::{CastOptions, cast, cast_with_options, prep_null_mask_filter},
    datatypes::{DataType, TimeUnit, TimestampMillisecondType},
};
use thalweg_row::Row;

use crate::{
    rows::{Column, NO_TIME, Origins, Rows, array_to_batch, batch_to_array},
    sql_text::type_text,
    step::{Call, Step, final_error},
};

pub struct Identity;

impl Step for Identity {
    fn process(&mut self, rows: Rows, call: &mut Call<'_>) -> Result<()> {
        call.emit(rows);
        Ok(())
    }
}

/// Gives a query's rows exactly the Arrow type of `T`.
pub struct Conform<T>(pub PhantomData<fn() -> T>);

impl<T: Row> Step for Conform<T> {
    fn process(&mut self, mut rows: Rows, call: &mut Call<'_>) -> Result<()> {
        rows.values = conformed::<T>(rows.values.array()?, &rows.origins, call)?;
        call.emit(rows);
        Ok(())
    }
}

fn conformed<T: Row>(array: ArrayRef, origins: &Origins, call: &Call<'_>) -> Result<Column> {
    Ok(match converted(&array, &T::data_type()) {
        Some(array) => Column::of_array(array),
        None => Column::of_values(call.take::<T>(Column::of_array(array), origins)?),
    })
}

/// Converts an array if that takes no more than casting flat columns.
fn converted(array: &ArrayRef, wanted: &DataType) -> Option<ArrayRef> {
    match (array.as_struct_opt(), wanted) {
        _ if array.data_type() == wanted => Some(Arc::clone(array)),
        (Some(rows), DataType::Struct(fields)) => {
            let columns =
                fields.iter().map(|field| converted(rows.column_by_name(field.name())?, field.data_type()));
            let rows =
                StructArray::try_new(fields.clone(), columns.collect::<Option<_>>()?, rows.nulls().cloned());
            Some(Arc::new(rows.ok()?))
        }
        _ if wanted.is_nested() => None,
        _ => cast_with_options(array, wanted, &CastOptions { safe: false, ..CastOptions::default() }).ok(),
    }
}

/// Returns the milliseconds of a timestamp column.
pub fn times_of(column: &ArrayRef) -> Result<ScalarBuffer<i64>> {
    let column = cast(column, &DataType::Timestamp(TimeUnit::Millisecond, None))?;
    let times = column.as_primitive::<TimestampMillisecondType>();
    Ok(match times.null_count() {
        0 => times.values().clone(),
        _ => times.iter().map(|time| time.unwrap_or(NO_TIME)).collect(),
    })
}

pub struct MapBatches<T, U, F>(pub F, pub PhantomData<fn(T) -> U>);

impl<T: Row, U: Row, F: FnMut(RecordBatch) -> Result<RecordBatch> + Send> Step for MapBatches<T, U, F> {
    fn process(&mut self, mut rows: Rows, call: &mut Call<'_>) -> Result<()> {
        let batch = self.0(array_to_batch::<T>(rows.values.array()?)?)?;
        let array = batch_to_array::<U>(&batch).map_err(|error| final_error(format!("{error:#}")))?;
        if !thalweg_plan::program::fits(array.data_type(), &U::data_type()) {
            let (found, wanted) = (type_text(array.data_type()), type_text(&U::data_type()));
            return Err(final_error(format!(
                "it returned {found}, which its row type, {wanted}, cannot hold"
            )));
        }
        let mut values = conformed::<U>(array, &Origins::Unknown, call)?;
        let times = match U::event_time_field() {
            Some(name) => times_of(&field(&mut values, name)?)?,
            None => vec![NO_TIME; batch.num_rows()].into(),
        };
        call.emit(Rows::new(values, times));
        Ok(())
    }
}

pub struct FilterBatches<T, F>(pub F, pub PhantomData<fn(T)>);

impl<T: Row, F: FnMut(&RecordBatch) -> Result<BooleanArray> + Send> Step for FilterBatches<T, F> {
    fn process(&mut self, mut rows: Rows, call: &mut Call<'_>) -> Result<()> {
        let is_kept = self.0(&array_to_batch::<T>(rows.values.array()?)?)?;
        if is_kept.len() != rows.len() {
            return Err(final_error(format!("it returned {} values for {} rows", is_kept.len(), rows.len())));
        }
        let is_kept = if is_kept.null_count() > 0 { prep_null_mask_filter(&is_kept) } else { is_kept };
        let mut kept = Vec::with_capacity(rows.len());
        kept.extend(is_kept.values().set_indices_u32());
        call.emit(rows.select(kept)?);
        Ok(())
    }
}

pub struct KeyByField(pub String);

impl Step for KeyByField {
    fn process(&mut self, mut rows: Rows, call: &mut Call<'_>) -> Result<()> {
        rows.keys = Some(Column::of_array(field(&mut rows.values, &self.0)?));
        call.emit(rows);
        Ok(())
    }
}

/// Keeps only the keys and the times, for a step that needs nothing else.
pub struct DropValues;

impl Step for DropValues {
    fn process(&mut self, rows: Rows, call: &mut Call<'_>) -> Result<()> {
        call.emit(Rows { values: Column::of_values(vec![(); rows.len()]), ..rows });
        Ok(())
    }
}

fn field(rows: &mut Column, name: &str) -> Result<ArrayRef> {
    let column = rows.array()?.as_struct_opt().and_then(|rows| rows.column_by_name(name).cloned());
    column.ok_or_else(|| final_error(format!("the rows have no field `{name}`")))
}
