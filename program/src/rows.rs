//! The rows that pass from step to step. They are converted between Arrow and Rust only when a step needs the other
//! form. A step that only looks at rows leaves them as Arrow.

use std::{any::Any, sync::Arc};

use anyhow::{Context as _, Result, ensure};
use arrow::{
    array::{Array as _, ArrayRef, AsArray as _, PrimitiveArray, RecordBatch, StructArray},
    buffer::ScalarBuffer,
    compute::take,
    datatypes::{DataType, UInt32Type},
};
use thalweg_row::{BadValue, Rereader, Row, from_array, to_array};
use thalweg_worker::program::Position;

/// The event time of a row that has none.
pub const NO_TIME: i64 = i64::MIN;

/// The name of the only column of a row that is no struct, as in Flink.
pub const ONLY_COLUMN: &str = "f0";

/// A step that makes rows of its own emits them in batches of about this size.
pub const BATCH_ROWS: usize = 8 << 10;

const OTHER_TYPE: &str = "a column has values of another type";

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

    /// Keeps the rows at these ascending indexes, without their keys.
    pub fn select(self, kept: Vec<u32>) -> Result<Self> {
        if kept.len() == self.len() {
            return Ok(Self { keys: None, ..self });
        }
        let (Self { values: Column { array, mut values }, times, origins, .. }, kept) =
            (self, ScalarBuffer::from(kept));
        values.iter_mut().for_each(|values| values.select(&kept));
        let indexes = PrimitiveArray::<UInt32Type>::new(kept.clone(), None);
        let array = array.map(|array| take(&array, &indexes, None)).transpose()?;
        let times = kept.iter().map(|at| times[*at as usize]).collect();
        let origins = match origins {
            Origins::Same => kept,
            _ => kept.iter().map(|at| origins.of(*at as usize)).collect(),
        };
        Ok(Self { values: Column { array, values }, keys: None, times, origins: Origins::Listed(origins) })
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

    fn select(&mut self, kept: &[u32]);
}

impl<T: Row> Values for Vec<T> {
    fn to_array(&self) -> Result<ArrayRef> {
        to_array(self)
    }

    fn select(&mut self, kept: &[u32]) {
        kept.iter().enumerate().for_each(|(to, from)| self.swap(to, *from as usize));
        self.truncate(kept.len());
    }
}

/// Lends a column's values, one at a time.
pub enum Cursor<'a, T, R> {
    Values(&'a [T]),
    /// Each row is read into the same value, which saves allocating its strings.
    Array(T, R),
}

impl<T, R: Rereader<T>> Cursor<'_, T, R> {
    #[inline]
    pub fn get(&mut self, row: usize) -> Result<&T, BadRow> {
        match self {
            Cursor::Values(values) => Ok(&values[row]),
            Cursor::Array(value, read) => {
                read(row, value).map(|()| &*value).map_err(|bad| BadRow { row, bad })
            }
        }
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

    pub fn into_values<T: Row>(self) -> Result<Vec<T>> {
        if let Some(values) = self.values {
            return Ok(*(values as Box<dyn Any>).downcast().ok().context(OTHER_TYPE)?);
        }
        let array = self.array.context("a column has no values")?;
        let (mut values, rows, read) = (Vec::with_capacity(array.len()), 0..array.len(), T::reader(array)?);
        for row in rows {
            values.push(read(row).map_err(|bad| BadRow { row, bad })?);
        }
        Ok(values)
    }

    /// The column must not be empty.
    pub fn cursor<T: Row>(&self) -> Result<Cursor<'_, T, impl Rereader<T> + use<T>>> {
        if let Some(values) = self.values.as_deref() {
            return Ok(Cursor::Values((values as &dyn Any).downcast_ref::<Vec<T>>().context(OTHER_TYPE)?));
        }
        let array = self.array.clone().context("a column has no values")?;
        let first = T::reader(Arc::clone(&array))?(0).map_err(|bad| BadRow { row: 0, bad })?;
        Ok(Cursor::Array(first, T::rereader(array)?))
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
