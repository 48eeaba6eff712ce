//! One of the table's columns in a stripe. It decodes only the windows that it is asked for, and seeks to them.

use std::{any::Any, ops::Range, sync::Arc};

use arrow::{
    array::{Array as _, ArrayRef, AsArray as _, UInt32Array, new_null_array},
    compute::take,
    datatypes::{DataType, UInt32Type},
};
use thalweg_connector_core::error::{Cause, Error, Result};

use super::{file::explain, stripe::Stripe, tree::TreeReader};
use crate::{
    parquet::decoding::{check::CheckedColumn, selection::Selection},
    schema::{self, retyped},
};

/// Rows before a window are decoded and dropped this many at a time.
const SKIPPED_ROWS_MAX: usize = 2048;

/// Reads windows in ascending order.
pub struct ColumnReader<'a> {
    stripe: &'a Stripe,
    /// `None` if the file lacks the column.
    pub reader: Option<TreeReader>,
    data_type: &'a DataType,
    can_seek: bool,
    next_row: usize,
    window_start: usize,
    /// The values or codes of the last rows before `next_row`.
    decoded: Option<ArrayRef>,
}

impl<'a> ColumnReader<'a> {
    pub fn new(stripe: &'a Stripe, reader: Option<TreeReader>, data_type: &'a DataType) -> Self {
        Self { stripe, reader, data_type, can_seek: false, next_row: 0, window_start: 0, decoded: None }
    }

    /// Parses the row index, which must have been fetched.
    pub fn load_index(&mut self) {
        self.can_seek = self.reader.as_mut().is_some_and(|reader| reader.load_index(self.stripe));
    }

    /// Adds the parts of the file that these row groups need.
    pub fn data_ranges(&mut self, groups: &[Range<usize>], ranges: &mut Vec<Range<u64>>) {
        if let Some(reader) = &mut self.reader {
            reader.data_ranges(self.can_seek.then_some(groups), ranges);
        }
    }

    /// Decodes some `rows` of a window, unless a condition has had all decoded.
    pub fn load_rows(&mut self, window_start: usize, rows: &Range<usize>) -> Result<()> {
        self.window_start = window_start;
        self.decode(rows).map_err(|error| self.explain(error))
    }

    fn decode(&mut self, rows: &Range<usize>) -> Result<(), Cause> {
        let Some(reader) = self.reader.as_mut().filter(|_| self.next_row < rows.end) else { return Ok(()) };
        self.decoded = None;
        let group = rows.start / self.stripe.stride;
        if self.can_seek && self.next_row < group * self.stripe.stride {
            reader.seek(group)?;
            self.next_row = group * self.stripe.stride;
        }
        while self.next_row < rows.start {
            self.next_row += reader.read_encoded(SKIPPED_ROWS_MAX.min(rows.start - self.next_row))?.len();
        }
        self.decoded = Some(reader.read_encoded(rows.len())?);
        self.next_row = rows.end;
        Ok(())
    }

    /// Turns what the reader has returned into the table's type.
    fn values(&self, reader: &TreeReader, mut array: ArrayRef) -> Result<ArrayRef, Cause> {
        if let Some(dictionary) = reader.dictionary() {
            let codes = array.as_primitive::<UInt32Type>();
            array = Arc::new(dictionary.pick(codes.values(), codes.nulls().cloned()));
            array = schema::cast(&array, &reader.data_type)?;
        }
        match array.data_type() == self.data_type {
            true => Ok(array),
            false => Ok(schema::convert(&array, self.data_type, &retyped::convert)?),
        }
    }

    fn explain(&self, error: Cause) -> Error {
        explain(&self.stripe.chunks.file.url, error)
    }
}

impl CheckedColumn for ColumnReader<'_> {
    type Error = Error;

    fn load(&mut self, window: &Range<usize>) -> Result<()> {
        self.load_rows(window.start, window)
    }

    fn take(&self, selection: &Selection) -> Result<ArrayRef> {
        let (Some(reader), Some(decoded)) = (&self.reader, &self.decoded) else {
            return Ok(new_null_array(self.data_type, selection.len()));
        };
        let first = (self.next_row - decoded.len() - self.window_start) as u32;
        let selected = match selection.rows().filter(|rows| rows.len() < decoded.len()) {
            Some(rows) => {
                take(decoded, &UInt32Array::from(Vec::from_iter(rows.iter().map(|row| row - first))), None)
            }
            None => Ok(Arc::clone(decoded)),
        };
        selected
            .map_err(Cause::from)
            .and_then(|array| self.values(reader, array))
            .map_err(|error| self.explain(error))
    }

    fn dictionary(&self) -> Option<(Arc<dyn Any + Send + Sync>, usize)> {
        let entries = self.reader.as_ref()?.dictionary()?.entries.as_ref()?;
        Some((Arc::clone(entries) as _, entries.len()))
    }

    fn entries(&self) -> Option<ArrayRef> {
        let reader = self.reader.as_ref()?;
        self.values(reader, Arc::new(UInt32Array::from_iter_values(0..reader.dictionary()?.null_code()))).ok()
    }

    fn retain(&self, selection: &mut Selection, passes: &[bool], null_passes: bool) {
        let codes = self.decoded.as_ref().expect("the window was loaded").as_primitive::<UInt32Type>();
        selection.retain(codes.values(), |_, code| *passes.get(code as usize).unwrap_or(&null_passes));
    }
}
