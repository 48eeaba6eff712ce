//! Cuts batches into row groups, and writes those and the footer into memory.

use std::sync::Arc;

use arrow::{array::RecordBatch, datatypes::SchemaRef};
use bytes::Bytes;
use parquet::{
    arrow::{ArrowWriter, arrow_writer::ArrowWriterOptions},
    errors::Result,
    file::{
        metadata::{KeyValue, ParquetMetaData},
        writer::SerializedFileWriter,
    },
};

use super::{column::Limits, output::Output, row_group::RowGroup};

/// Writes one Parquet file with pages of format version 1.
pub struct FileWriter {
    schema: SchemaRef,
    file: SerializedFileWriter<Output>,
    limits: Limits,
    /// Is `None` rather than empty, so that a flushed file holds no buffers.
    open: Option<RowGroup>,
}

impl FileWriter {
    /// Starts a file. The library chooses its logical and physical types.
    pub fn new(schema: SchemaRef, options: ArrowWriterOptions) -> Result<Self> {
        let library = ArrowWriter::try_new_with_options(Output::default(), Arc::clone(&schema), options)?;
        let (file, _) = library.into_serialized_writer()?;
        Ok(Self { schema, limits: Limits::of(file.properties()), file, open: None })
    }

    /// Encodes a batch of the file's schema, and writes the row groups that it fills.
    pub fn write(&mut self, batch: &RecordBatch) -> Result<()> {
        let mut written = 0;
        while written < batch.num_rows() {
            let group = match &mut self.open {
                Some(group) => group,
                none => none.insert(RowGroup::new(&self.schema, &self.file)?),
            };
            let rows = room(group, &self.limits).min(batch.num_rows() - written);
            group.write(&batch.slice(written, rows))?;
            written += rows;
            if room(group, &self.limits) == 0 {
                self.flush()?;
            }
        }
        Ok(())
    }

    /// Ends the open row group.
    pub fn flush(&mut self) -> Result<()> {
        self.open.take().map_or(Ok(()), |group| group.append_to(&mut self.file))
    }

    /// Ends the file, with these keys added to its footer.
    pub fn finish(&mut self, keys: impl IntoIterator<Item = KeyValue>) -> Result<ParquetMetaData> {
        self.flush()?;
        keys.into_iter().for_each(|key| self.file.append_key_value_metadata(key));
        self.file.finish()
    }

    /// Takes the bytes that were written since the last call.
    pub fn take(&mut self) -> Vec<Bytes> {
        self.file.inner_mut().take()
    }

    /// Returns the memory that the open row group and the output use.
    pub fn held_bytes(&self) -> usize {
        self.open.as_ref().map_or(0, RowGroup::held_bytes) + self.file.inner().bytes()
    }
}

/// Returns how many more rows fit into the row group, if they are as large as those so far.
fn room(group: &RowGroup, limits: &Limits) -> usize {
    let rows = limits.row_group_rows - group.rows();
    if group.rows() == 0 {
        return rows;
    }
    let bytes = group.estimated_bytes();
    rows.min(limits.row_group_bytes.saturating_sub(bytes) / (bytes / group.rows()).max(1))
}
