//! Completes a `ROW` column, of which only the read fields of the rows that are not NULL have been decoded.

use std::sync::Arc;

use arrow::{
    array::{Array as _, ArrayRef, AsArray as _, StructArray, UInt32Array, make_array, new_null_array},
    buffer::{NullBuffer, ScalarBuffer},
    compute::take,
    datatypes::{ArrowNativeType, DataType, Fields, StringViewType},
    error::ArrowError,
};
use thalweg_plan::unchecked;

/// Inserts a NULL into each field for each NULL row.
pub fn with_null_rows(
    fields: Vec<ArrayRef>,
    nulls: Option<&NullBuffer>,
) -> Result<Vec<ArrayRef>, ArrowError> {
    let Some(nulls) = nulls else { return Ok(fields) };
    let rows = nulls.len();
    if nulls.null_count() == rows {
        return Ok(fields.iter().map(|field| new_null_array(field.data_type(), rows)).collect());
    }
    let runs: Vec<_> = nulls.valid_slices().collect();
    let mut indices = None;
    let pad = |field: &ArrayRef| -> Result<ArrayRef, ArrowError> {
        if field.null_count() == 0
            && let Some(strings) = field.as_string_view_opt()
        {
            let views = spread(strings.views(), &runs, rows, 0);
            let buffers = strings.data_buffers().to_vec();
            // SAFETY: each view is empty, or comes from a valid array with the same buffers.
            return Ok(Arc::new(unsafe {
                unchecked::views::<StringViewType>(views, buffers, Some(nulls.clone()))
            }));
        }
        let is_word =
            matches!(field.data_type(), DataType::Int64 | DataType::Float64 | DataType::Timestamp(..));
        if field.null_count() == 0 && is_word {
            let data = field.to_data();
            let values = spread(data.buffer::<u64>(0), &runs, rows, 0).into_inner();
            return data
                .into_builder()
                .len(rows)
                .buffers(vec![values])
                .nulls(Some(nulls.clone()))
                .build()
                .map(make_array);
        }
        // For a NULL index beyond the end, Arrow writes zeros instead of another row's value.
        let indices = indices.get_or_insert_with(|| {
            let dense = Vec::from_iter(0..field.len() as u32);
            UInt32Array::new(spread(&dense, &runs, rows, rows as u32), Some(nulls.clone()))
        });
        take(field, indices, None)
    };
    fields.iter().map(pad).collect()
}

/// Copies `values` to the `runs` of rows, and puts `filler` between them.
fn spread<T: ArrowNativeType>(
    mut values: &[T],
    runs: &[(usize, usize)],
    rows: usize,
    filler: T,
) -> ScalarBuffer<T> {
    let mut all = vec![filler; rows];
    for &(start, end) in runs {
        match end - start {
            1 => all[start] = values[0],
            count => all[start..end].copy_from_slice(&values[..count]),
        }
        values = &values[end - start..];
    }
    all.into()
}

/// One column of NULLs for each type, which the unread fields of all batches share.
#[derive(Default)]
pub struct NullColumns(Vec<ArrayRef>);

impl NullColumns {
    /// Adds the `declared` fields that `rows` lack.
    pub fn complete(&mut self, rows: &StructArray, declared: &Fields) -> Result<ArrayRef, ArrowError> {
        let mut read = rows.fields().iter().zip(rows.columns()).peekable();
        let columns =
            declared.iter().map(|field| match read.next_if(|(read, _)| read.name() == field.name()) {
                Some((_, column)) => Arc::clone(column),
                None => self.of(field.data_type(), rows.len()),
            });
        Ok(Arc::new(StructArray::try_new(declared.clone(), columns.collect(), rows.nulls().cloned())?))
    }

    fn of(&mut self, data_type: &DataType, rows: usize) -> ArrayRef {
        self.0.retain(|known| known.len() >= rows);
        let index = self.0.iter().position(|known| known.data_type() == data_type).unwrap_or_else(|| {
            self.0.push(new_null_array(data_type, rows));
            self.0.len() - 1
        });
        self.0[index].slice(0, rows)
    }
}
