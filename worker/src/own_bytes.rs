//! Measures and compacts batches whose columns share buffers with other batches, as slices and string views
//! do.

use std::sync::Arc;

use arrow::{
    array::{Array as _, ArrayRef, AsArray as _, RecordBatch, RecordBatchOptions},
    buffer::Buffer,
    datatypes::DataType,
    error::ArrowError,
};

/// Returns the size of the batch's own rows, excluding other data in shared buffers.
pub fn batch_bytes(batch: &RecordBatch) -> usize {
    batch.columns().iter().map(column_bytes).sum()
}

fn column_bytes(column: &ArrayRef) -> usize {
    let sliced = column.to_data().get_slice_memory_size().unwrap_or_else(|_| column.get_array_memory_size());
    sliced
        + match column.data_type() {
            DataType::Utf8View => column.as_string_view().total_buffer_bytes_used(),
            DataType::BinaryView => column.as_binary_view().total_buffer_bytes_used(),
            _ => 0,
        }
}

/// Drops unreferenced data from string and binary view columns, because IPC writes their buffers in full.
pub fn compacted(batch: &RecordBatch) -> Result<RecordBatch, ArrowError> {
    if batch.columns().iter().all(|column| view_waste_bytes(column) == 0) {
        return Ok(batch.clone());
    }
    let compact = |column: &ArrayRef| -> ArrayRef {
        match column.data_type() {
            _ if view_waste_bytes(column) == 0 => Arc::clone(column),
            DataType::Utf8View => Arc::new(column.as_string_view().gc()),
            _ => Arc::new(column.as_binary_view().gc()),
        }
    };
    let columns = batch.columns().iter().map(compact).collect();
    let options = RecordBatchOptions::new().with_row_count(Some(batch.num_rows()));
    RecordBatch::try_new_with_options(batch.schema(), columns, &options)
}

/// Returns the unreferenced bytes in a view column's buffers, or 0 if they are too few to justify a copy.
fn view_waste_bytes(column: &ArrayRef) -> usize {
    let (buffers, used) = match column.data_type() {
        DataType::Utf8View => {
            let views = column.as_string_view();
            (views.data_buffers(), views.total_buffer_bytes_used())
        }
        DataType::BinaryView => {
            let views = column.as_binary_view();
            (views.data_buffers(), views.total_buffer_bytes_used())
        }
        _ => return 0,
    };
    let held: usize = buffers.iter().map(Buffer::len).sum();
    if held > used + used / 2 { held - used } else { 0 }
}
