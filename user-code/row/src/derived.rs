//! What the code of `#[derive(Row)]` calls.

use std::sync::Arc;

pub use anyhow::Result;
use anyhow::{Context as _, bail};
pub use arrow::{array::ArrayRef, datatypes::DataType};
use arrow::{
    array::{Array as _, AsArray as _, StringViewArray, StructArray, new_null_array},
    buffer::NullBuffer,
    compute::{CastOptions, cast_with_options},
    datatypes::Field,
};

use crate::row::{BadValue, Reader, Rereader, Row};

/// Returns the type of a struct with these fields.
pub fn struct_type(fields: impl IntoIterator<Item = (&'static str, DataType)>) -> DataType {
    DataType::Struct(fields.into_iter().map(|(name, data_type)| Field::new(name, data_type, true)).collect())
}

/// Writes one field of each struct.
pub fn write_field<T, F: Row>(values: &[Option<&T>], field: impl Fn(&T) -> &F) -> Result<ArrayRef> {
    F::write(&values.iter().map(|value| value.map(&field)).collect::<Vec<_>>())
}

/// Puts the written fields of `values` together.
pub fn write_struct<T>(
    values: &[Option<&T>],
    columns: impl IntoIterator<Item = (&'static str, ArrayRef)>,
) -> Result<ArrayRef> {
    let with_field =
        |(name, column): (_, ArrayRef)| (Field::new(name, column.data_type().clone(), true), column);
    let (fields, columns): (Vec<_>, _) = columns.into_iter().map(with_field).unzip();
    Ok(Arc::new(StructArray::try_new(fields.into(), columns, nulls_of(values))?))
}

/// Returns the name of the only field that is a timestamp.
pub fn only_time(fields: &[(&'static str, bool)]) -> Option<&'static str> {
    let mut times = fields.iter().filter(|(_, is_time)| *is_time);
    times.next().filter(|_| times.next().is_none()).map(|(name, _)| *name)
}

/// Writes each value as a string.
pub fn write_text<T>(values: &[Option<&T>], text: impl Fn(&T) -> &str) -> Result<ArrayRef> {
    Ok(Arc::new(values.iter().map(|value| value.map(&text)).collect::<StringViewArray>()))
}

/// Reads each value from a string.
pub fn text_reader<T>(
    array: ArrayRef,
    parse: impl Fn(&str) -> Option<T> + 'static,
) -> Result<impl Reader<T>> {
    let array = converted(array, &DataType::Utf8View)?.as_string_view().clone();
    Ok(move |at| match array.is_valid(at) {
        true => parse(array.value(at)).ok_or(BadValue::NO_VARIANT),
        false => Err(BadValue::NULL),
    })
}

/// The columns of a struct array.
pub struct Columns(StructArray);

impl Columns {
    /// Opens an array from which a `T` is to be read.
    pub fn of<T: Row>(array: ArrayRef) -> Result<Self> {
        let array = typed::<T>(array);
        Ok(Self(array.as_struct_opt().with_context(|| format!("a {} is no ROW", array.data_type()))?.clone()))
    }

    /// Opens an array from which a tuple is to be read. Its fields go by position.
    pub(crate) fn of_tuple<T: Row>(array: ArrayRef) -> Result<Self> {
        let (fields, columns, nulls) = Self::of::<T>(array)?.0.into_parts();
        let renamed =
            fields.iter().enumerate().map(|(at, field)| field.as_ref().clone().with_name(format!("f{at}")));
        Ok(Self(StructArray::try_new(renamed.collect(), columns, nulls)?))
    }

    /// Returns the reader of a field. Stored state may lack the field, which then is NULL or has its `default`.
    pub fn reader<F: Row>(
        &self,
        name: &'static str,
        default: Option<fn() -> F>,
    ) -> Result<impl Reader<F> + use<F>> {
        let (column, default) = match self.0.column_by_name(name) {
            Some(column) => (Arc::clone(column), None),
            None if default.is_none() && !F::IS_NULLABLE => bail!("there is no value for the field `{name}`"),
            None => (new_null_array(&F::data_type(), self.0.len()), default),
        };
        let read = F::reader(column).with_context(|| format!("the field `{name}` cannot be read"))?;
        Ok(move |at| match default {
            Some(default) => Ok(default()),
            None => read(at).map_err(|bad| bad.in_field(name)),
        })
    }

    /// Like [`Self::reader`], for a stream's rows, which have all fields.
    pub fn rereader<F: Row>(&self, name: &'static str) -> Result<impl Rereader<F> + use<F>> {
        let column = self.0.column_by_name(name).with_context(|| format!("there is no field `{name}`"))?;
        let read = F::rereader(Arc::clone(column))?;
        Ok(move |at, value: &mut F| read(at, value).map_err(|bad| bad.in_field(name)))
    }

    /// Fails if the struct at an index is NULL.
    #[inline]
    pub fn check(&self, at: usize) -> Result<(), BadValue> {
        if self.0.is_valid(at) { Ok(()) } else { Err(BadValue::NULL) }
    }
}

pub(crate) fn nulls_of<T>(values: &[Option<&T>]) -> Option<NullBuffer> {
    values.iter().any(Option::is_none).then(|| values.iter().map(Option::is_some).collect())
}

/// Gives an array of bare NULLs the type of `T`.
pub(crate) fn typed<T: Row>(array: ArrayRef) -> ArrayRef {
    if array.data_type().is_null() { new_null_array(&T::data_type(), array.len()) } else { array }
}

pub(crate) fn converted(array: ArrayRef, data_type: &DataType) -> Result<ArrayRef> {
    if array.data_type() == data_type {
        return Ok(array);
    }
    Ok(cast_with_options(&array, data_type, &CastOptions { safe: false, ..CastOptions::default() })?)
}
