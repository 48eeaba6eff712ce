//! Matches a model's output columns to the outputs of its file, and turns their values into columns.
//!
//! Columns match by name if all names do, and else by position. An output is a tensor, or the sequence of
//! maps from class to probability that scikit-learn's classifiers export by default.

use std::sync::Arc;

use arrow::{
    array::{ArrayRef, Float32Array, Int64Array, ListArray, MapArray, StringArray, StructArray},
    buffer::OffsetBuffer,
    datatypes::{DataType, Field, Schema},
};
use ort::value::{DynMapValueType, DynValue, Outlet, TensorElementType, ValueType};
use thalweg_connector_core::error::{Error, Result};

use super::{
    element::{arrow_type, cast, from_tensor, invalid, is_convertible},
    names::match_columns,
};
use crate::predictor::type_name;

/// One output of the file, with the column that it fills.
pub struct Output {
    pub name: String,
    pub column: Field,
    /// The type of the keys, for a sequence of maps.
    key: Option<DataType>,
    element: DataType,
}

impl Output {
    pub fn match_all(outputs: &[Outlet], declared: &Schema) -> Result<Vec<Self>> {
        let columns = declared.fields();
        if columns.len() > outputs.len() {
            let names = Vec::from_iter(outputs.iter().map(Outlet::name)).join("`, `");
            return Err(Error::Invalid(format!(
                "OUTPUT has {} columns, but the file has only the outputs `{names}`; declare at most one \
                 column for each",
                columns.len()
            )));
        }
        let matched = match_columns("OUTPUT", declared, outputs)?;
        matched.into_iter().zip(columns).map(|(output, column)| Self::new(&outputs[output], column)).collect()
    }

    fn new(output: &Outlet, column: &Field) -> Result<Self> {
        let name = output.name().to_owned();
        let (key, element, is_scalar) = match output.dtype() {
            ValueType::Tensor { ty, shape, .. } => {
                (None, arrow_type(&name, *ty)?, shape.iter().skip(1).all(|size| *size <= 1))
            }
            ValueType::Sequence(map)
                if let ValueType::Map { key, value: TensorElementType::Float32 } = **map =>
            {
                (Some(arrow_type(&name, key)?), DataType::Float32, false)
            }
            other => {
                return Err(Error::Unsupported(format!(
                    "the file's output `{name}` is {other}, which no column can hold; export it as a tensor"
                )));
            }
        };
        let fits = match (column.data_type(), &key) {
            (DataType::List(value), _) => is_convertible(&element, value.data_type()),
            (DataType::Map(entries, _), Some(key)) if let DataType::Struct(entry) = entries.data_type() => {
                is_convertible(key, entry[0].data_type()) && is_convertible(&element, entry[1].data_type())
            }
            (scalar, _) => is_scalar && is_convertible(&element, scalar),
        };
        if fits {
            return Ok(Self { name, column: column.clone(), key, element });
        }
        let wanted = match &key {
            Some(key) => format!("MAP<{}, FLOAT>", type_name(key)),
            None if is_scalar => type_name(&element),
            None => format!("ARRAY<{}>", type_name(&element)),
        };
        Err(Error::Invalid(format!(
            "OUTPUT column `{}` is {}, but the file's output `{name}` is {wanted}; declare that type",
            column.name(),
            type_name(column.data_type())
        )))
    }

    /// Converts what the file has returned for `rows` rows.
    pub fn column(&self, value: &DynValue, rows: usize) -> Result<ArrayRef> {
        let (keys, values) = match &self.key {
            Some(key) => entries(value, key).map(|(keys, values)| (Some(keys), values)).map_err(invalid)?,
            None => (None, from_tensor(value, &self.element)?),
        };
        let offsets = || OffsetBuffer::from_repeated_length(values.len() / rows, rows);
        let is_even = values.len() % rows == 0;
        match (self.column.data_type(), keys) {
            (DataType::List(element), _) if is_even => {
                let lists = ListArray::try_new(
                    Arc::clone(element),
                    offsets(),
                    cast(&values, element.data_type())?,
                    None,
                );
                Ok(Arc::new(lists.map_err(invalid)?))
            }
            (DataType::Map(field, is_sorted), Some(keys))
                if is_even && let DataType::Struct(entry) = field.data_type() =>
            {
                let columns = vec![cast(&keys, entry[0].data_type())?, cast(&values, entry[1].data_type())?];
                let entries = StructArray::try_new(entry.clone(), columns, None).map_err(invalid)?;
                Ok(Arc::new(
                    MapArray::try_new(Arc::clone(field), offsets(), entries, None, *is_sorted)
                        .map_err(invalid)?,
                ))
            }
            (scalar, _) if values.len() == rows => cast(&values, scalar),
            _ => Err(Error::Invalid(format!(
                "the file's output `{}` has {} values for {rows} rows; declare `{}` as an ARRAY, or export \
                 the model with the rows as its first dimension",
                self.name,
                values.len(),
                self.column.name()
            ))),
        }
    }
}

/// Returns the keys and the values of all maps, each in the order of its keys.
fn entries(sequence: &DynValue, key: &DataType) -> ort::Result<(ArrayRef, ArrayRef)> {
    let (mut numbers, mut texts) = (Vec::new(), Vec::new());
    for map in sequence.try_extract_sequence::<DynMapValueType>()? {
        match key {
            DataType::Utf8 => texts.extend(map.try_extract_key_values::<String, f32>()?),
            _ => numbers.extend(map.try_extract_key_values::<i64, f32>()?),
        }
    }
    let values = numbers.iter().map(|(_, value)| *value).chain(texts.iter().map(|(_, value)| *value));
    let keys: ArrayRef = match key {
        DataType::Utf8 => Arc::new(StringArray::from_iter_values(texts.iter().map(|(key, _)| key))),
        _ => Arc::new(Int64Array::from_iter_values(numbers.iter().map(|(key, _)| *key))),
    };
    Ok((keys, Arc::new(Float32Array::from_iter_values(values))))
}
