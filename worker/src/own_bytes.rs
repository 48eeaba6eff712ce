//! Measures and compacts batches whose columns share buffers with other batches, as slices and string views
//! do.

use std::sync::Arc;

use arrow::{
    array::{
        Array as _, ArrayData, ArrayRef, AsArray as _, GenericByteViewArray, RecordBatch, RecordBatchOptions,
        make_array,
    },
    buffer::Buffer,
    datatypes::{ByteViewType, DataType},
    error::ArrowError,
};

/// Returns the size of the batch's own rows, excluding other data in shared buffers.
pub fn batch_bytes(batch: &RecordBatch) -> usize {
    batch.columns().iter().map(column_bytes).sum()
}

/// Returns the size of the column's own rows.
pub fn column_bytes(column: &ArrayRef) -> usize {
    let data = column.to_data();
    data.get_slice_memory_size().unwrap_or_else(|_| column.get_array_memory_size()) + viewed_bytes(&data)
}

/// Returns the size of join keys, which are strings or have a fixed width. It depends on the values alone, so
/// both ends of an exchange get the same sum however the rows are batched.
pub fn key_bytes(keys: &RecordBatch) -> usize {
    fn strings<'a>(values: impl Iterator<Item = Option<&'a str>>) -> usize {
        values.map(|value| size_of::<u128>() + value.map_or(0, str::len)).sum()
    }
    let bytes = |column: &ArrayRef| match column.data_type() {
        DataType::Utf8 => strings(column.as_string::<i32>().iter()),
        DataType::LargeUtf8 => strings(column.as_string::<i64>().iter()),
        DataType::Utf8View => strings(column.as_string_view().iter()),
        other => column.len() * other.primitive_width().unwrap_or(1),
    };
    keys.columns().iter().map(bytes).sum()
}

/// Returns the size of the strings that views in the column refer to, at any depth.
fn viewed_bytes(data: &ArrayData) -> usize {
    match data.data_type() {
        DataType::Utf8View | DataType::BinaryView => view_bytes(&make_array(data.clone())).used,
        _ => data.child_data().iter().map(viewed_bytes).sum(),
    }
}

/// Drops unreferenced data from string and binary views, because IPC writes their buffers in full.
pub fn compacted(batch: &RecordBatch) -> Result<RecordBatch, ArrowError> {
    let columns = batch.columns().iter().map(compacted_column).collect::<Result<_, _>>()?;
    let options = RecordBatchOptions::new().with_row_count(Some(batch.num_rows()));
    RecordBatch::try_new_with_options(batch.schema(), columns, &options.with_match_field_names(false))
}

/// Like [`compacted`], for one column.
pub fn compacted_column(column: &ArrayRef) -> Result<ArrayRef, ArrowError> {
    Ok(match column.data_type() {
        DataType::Utf8View if view_bytes(column).is_wasteful() => Arc::new(column.as_string_view().gc()),
        DataType::BinaryView if view_bytes(column).is_wasteful() => Arc::new(column.as_binary_view().gc()),
        nested if nested.is_nested() && has_waste(&column.to_data()) => {
            let data = column.to_data();
            let compact = |child: &ArrayData| Ok(compacted_column(&make_array(child.clone()))?.to_data());
            let children = data.child_data().iter().map(compact).collect::<Result<_, ArrowError>>()?;
            make_array(data.into_builder().child_data(children).build()?)
        }
        _ => Arc::clone(column),
    })
}

fn has_waste(data: &ArrayData) -> bool {
    match data.data_type() {
        DataType::Utf8View | DataType::BinaryView => view_bytes(&make_array(data.clone())).is_wasteful(),
        _ => data.child_data().iter().any(has_waste),
    }
}

/// The bytes in a view column's buffers, and how many of them its rows refer to.
struct ViewBytes {
    held: usize,
    used: usize,
}

impl ViewBytes {
    /// Returns whether a copy would save enough.
    fn is_wasteful(&self) -> bool {
        self.held > self.used + self.used / 2
    }
}

fn view_bytes(column: &ArrayRef) -> ViewBytes {
    fn of<T: ByteViewType>(views: &GenericByteViewArray<T>) -> ViewBytes {
        let held = views.data_buffers().iter().map(Buffer::len).sum();
        ViewBytes { held, used: if held == 0 { 0 } else { views.total_buffer_bytes_used() } }
    }
    column.as_string_view_opt().map_or_else(|| of(column.as_binary_view()), of)
}
