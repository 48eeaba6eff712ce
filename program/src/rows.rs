//! The rows that pass from step to step. They are converted between Arrow and Rust only when a step needs the other
//! form, so a chain of steps converts them at most once each way.

use std::{any::Any, sync::Arc};

use anyhow::{Context as _, Result, ensure};
use arrow::{
    array::{Array as _, ArrayRef, AsArray as _, RecordBatch, StructArray},
    buffer::ScalarBuffer,
    datatypes::DataType,
};
use thalweg_row::{BadValue, Row, from_array, to_array};
use thalweg_worker::program::Position;

/// The event time of a row that has none.
pub const NO_TIME: i64 = i64::MIN;

/// The name of the only column of a row that is no struct, as in Flink.
pub const ONLY_COLUMN: &str = "f0";

/// A batch of rows.
pub struct Rows {
    pub values: Column,
    /// The key of each row, after `key_by`.
    pub keys: Option<Column>,
    pub times: ScalarBuffer<i64>,
    pub origins: Origins,
}

/// For each row, the index of the operator's input row from which it comes.
#[derive(Clone)]
pub enum Origins {
    Same,
    Listed(ScalarBuffer<u32>),
    Unknown,
}

impl Origins {
    #[inline]
    pub fn of(&self, row: usize) -> u32 {
        match self {
            Origins::Same => row as u32,
            Origins::Listed(origins) => origins[row],
            Origins::Unknown => Position::NO_ROW | row as u32,
        }
    }
}

impl Rows {
    /// Creates rows that no input row accounts for.
    pub fn new(values: Column, times: impl Into<ScalarBuffer<i64>>) -> Self {
        Self { values, keys: None, times: times.into(), origins: Origins::Unknown }
    }

    pub fn len(&self) -> usize {
        self.times.len()
    }

    /// Returns the same rows for another consumer, which gets them as Arrow.
    pub fn share(&mut self) -> Result<Self> {
        let keys = self.keys.as_mut().map(|keys| keys.array().map(Column::of_array)).transpose()?;
        let values = Column::of_array(self.values.array()?);
        Ok(Self { values, keys, times: self.times.clone(), origins: self.origins.clone() })
    }
}

/// Values of one type, in at least one of the two forms.
pub struct Column {
    array: Option<ArrayRef>,
    values: Option<Box<dyn Values>>,
}

trait Values: Any + Send {
    fn to_array(&self) -> Result<ArrayRef>;
}

impl<T: Row> Values for Vec<T> {
    fn to_array(&self) -> Result<ArrayRef> {
        to_array(self)
    }
}

/// A value that cannot be converted to its Rust type.
#[derive(Debug, thiserror::Error)]
#[error("{bad}")]
pub struct BadRow {
    pub row: usize,
    bad: BadValue,
}

impl Column {
    pub fn of_array(array: ArrayRef) -> Self {
        Self { array: Some(array), values: None }
    }

    pub fn of_values<T: Row>(values: Vec<T>) -> Self {
        Self { array: None, values: Some(Box::new(values)) }
    }

    pub fn array(&mut self) -> Result<ArrayRef> {
        if let (None, Some(values)) = (&self.array, &self.values) {
            self.array = Some(values.to_array()?);
        }
        self.array.clone().context("a column has no values")
    }

    pub fn values<T: Row>(&mut self) -> Result<&mut Vec<T>> {
        if let (None, Some(array)) = (&self.values, &self.array) {
            let (read, mut values) = (T::reader(Arc::clone(array))?, Vec::with_capacity(array.len()));
            for row in 0..array.len() {
                values.push(read(row).map_err(|bad| BadRow { row, bad })?);
            }
            self.values = Some(Box::new(values));
        }
        let values = self.values.as_deref_mut().map(|values| values as &mut dyn Any);
        values.and_then(<dyn Any>::downcast_mut).context("a column has values of another type")
    }
}

/// Converts rows to a batch, with one column for each field. Any other type than a struct or a tuple is the column
/// `f0`.
pub fn to_batch<'a, T: Row>(rows: impl IntoIterator<Item = &'a T>) -> Result<RecordBatch> {
    array_to_batch::<T>(to_array(rows)?)
}

/// Converts a batch to rows. A struct takes its fields by name, and a tuple by position.
pub fn from_batch<T: Row>(batch: &RecordBatch) -> Result<Vec<T>> {
    from_array(batch_to_array::<T>(batch)?)
}

/// Returns whether the fields of `T` are the columns of a table.
pub fn has_fields<T: Row>() -> bool {
    !T::IS_NULLABLE && matches!(T::data_type(), DataType::Struct(_))
}

pub fn array_to_batch<T: Row>(array: ArrayRef) -> Result<RecordBatch> {
    Ok(match array.as_struct_opt().filter(|rows| has_fields::<T>() && rows.null_count() == 0) {
        Some(rows) => rows.into(),
        None => RecordBatch::try_from_iter_with_nullable([(ONLY_COLUMN, array, true)])?,
    })
}

pub fn batch_to_array<T: Row>(batch: &RecordBatch) -> Result<ArrayRef> {
    if has_fields::<T>() {
        return Ok(Arc::new(StructArray::from(batch.clone())));
    }
    ensure!(
        batch.num_columns() == 1,
        "the batch has {} columns, but the row type takes one",
        batch.num_columns()
    );
    Ok(Arc::clone(batch.column(0)))
}
