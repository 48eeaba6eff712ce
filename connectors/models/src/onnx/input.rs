//! Matches a model's input columns to the inputs of its file, and turns rows into tensors.
//!
//! A file with one input gets all columns side by side. Otherwise each input gets one column: by name if all
//! names match, and else by position. An array counts as its elements.

use arrow::{
    array::{Array, ArrayRef, AsArray as _, RecordBatch},
    compute::interleave,
    datatypes::{DataType, Field, Schema},
};
use ort::value::{DynValue, Outlet, ValueType};
use thalweg_connector_core::error::{Error, Result};

use super::{
    element::{arrow_type, cast, invalid, is_convertible, to_tensor},
    names::match_columns,
};
use crate::predictor::type_name;

/// One input of the file.
pub struct Input {
    pub name: String,
    element: DataType,
    /// The first dimension is for the rows. A free dimension is negative.
    shape: Vec<i64>,
    /// The model's columns that fill it, with their indices.
    columns: Vec<(usize, String)>,
}

impl Input {
    pub fn match_all(inputs: &[Outlet], declared: &Schema) -> Result<Vec<Self>> {
        let count = declared.fields().len();
        if let [input] = inputs {
            return Ok(vec![Self::new(input, declared, (0..count).collect())?]);
        }
        if inputs.len() != count {
            let names = Vec::from_iter(inputs.iter().map(Outlet::name)).join("`, `");
            return Err(Error::Invalid(format!(
                "INPUT has {count} columns, but the file has the inputs `{names}`; declare one column for \
                 each"
            )));
        }
        let matched = match_columns("INPUT", declared, inputs)?.into_iter().enumerate();
        matched.map(|(column, input)| Self::new(&inputs[input], declared, vec![column])).collect()
    }

    fn new(input: &Outlet, declared: &Schema, columns: Vec<usize>) -> Result<Self> {
        let name = input.name().to_owned();
        let ValueType::Tensor { ty, shape, .. } = input.dtype() else {
            return Err(Error::Unsupported(format!(
                "the file's input `{name}` is not a tensor; export the model with tensors as its inputs"
            )));
        };
        let fields: Vec<&Field> = columns.iter().map(|column| declared.field(*column)).collect();
        let columns =
            columns.iter().zip(&fields).map(|(index, field)| (*index, field.name().clone())).collect();
        let input = Self { element: arrow_type(&name, *ty)?, name, shape: shape.to_vec(), columns };
        fields.iter().try_for_each(|field| input.check_type(field.name(), field.data_type()))?;
        if !fields.iter().any(|field| matches!(field.data_type(), DataType::List(_))) {
            input.shape_for(1, fields.len())?;
        }
        Ok(input)
    }

    /// Returns whether the file was exported for a single row.
    pub fn takes_one_row(&self) -> bool {
        self.shape.first() == Some(&1)
    }

    /// Builds the tensor for at least one row, none of whose columns is NULL.
    pub fn tensor(&self, rows: &RecordBatch) -> Result<DynValue> {
        let flat = self.columns.iter().map(|(index, name)| self.elements(name, rows.column(*index)));
        let (flat, count) = (flat.collect::<Result<Vec<_>>>()?, rows.num_rows());
        let widths: Vec<usize> = flat.iter().map(|values| values.len() / count).collect();
        let shape = self.shape_for(count, widths.iter().sum())?;
        if let [only] = &flat[..] {
            return to_tensor(shape, only);
        }
        let mut indices = Vec::with_capacity(count * widths.iter().sum::<usize>());
        for row in 0..count {
            for (column, width) in widths.iter().enumerate() {
                indices.extend((row * width..(row + 1) * width).map(|index| (column, index)));
            }
        }
        to_tensor(
            shape,
            &interleave(&Vec::from_iter(flat.iter().map(AsRef::as_ref)), &indices).map_err(invalid)?,
        )
    }

    /// Returns a column's values row by row, equally many for each.
    fn elements(&self, name: &str, column: &ArrayRef) -> Result<ArrayRef> {
        self.check_type(name, column.data_type())?;
        let Some(lists) = column.as_list_opt::<i32>() else { return cast(column, &self.element) };
        let (start, width) = (lists.value_offsets()[0] as usize, lists.value_length(0) as usize);
        if let Some(other) = lists.offsets().lengths().find(|length| *length != width) {
            return Err(Error::Invalid(format!(
                "column `{name}` has arrays of {width} and of {other} elements; give all arrays the same \
                 length"
            )));
        }
        match lists.values().slice(start, width * lists.len()) {
            values if values.logical_null_count() == 0 => cast(&values, &self.element),
            _ => Err(Error::Invalid(format!(
                "an array in column `{name}` holds NULL; replace it with a value"
            ))),
        }
    }

    fn check_type(&self, column: &str, data_type: &DataType) -> Result<()> {
        let element = if let DataType::List(element) = data_type { element.data_type() } else { data_type };
        if is_convertible(element, &self.element) {
            return Ok(());
        }
        Err(Error::Invalid(format!(
            "column `{column}` is {}, but the file's input `{}` takes {}; correct INPUT, or cast the column",
            type_name(data_type),
            self.name,
            type_name(&self.element)
        )))
    }

    /// Returns the shape of a tensor with `width` values for each row. One free dimension takes what is left.
    fn shape_for(&self, rows: usize, width: usize) -> Result<Vec<i64>> {
        let of_row = self.shape.get(1..).unwrap_or(&[-1]);
        let fixed =
            of_row.iter().filter(|size| **size > 0).fold(1, |all: i64, size| all.saturating_mul(*size));
        let mut free = std::iter::once(width as i64 / fixed);
        let sizes: Vec<i64> =
            of_row.iter().map(|size| if *size > 0 { *size } else { free.next().unwrap_or(1) }).collect();
        if sizes.iter().fold(1, |all: i64, size| all.saturating_mul(*size)) == width as i64 {
            return Ok([vec![rows as i64], sizes].concat());
        }
        Err(Error::Invalid(format!(
            "the file's input `{}` takes {fixed} values for each row, but INPUT gives it {width}; declare \
             the columns that the model was trained on",
            self.name
        )))
    }
}
