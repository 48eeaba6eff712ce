//! The interface of the encoders of files, and its implementation for the text formats.

use arrow::array::RecordBatch;
use bytes::Bytes;
use thalweg_connector_core::error::Result;

/// Encodes batches into the bytes of one file.
pub trait EncodeFile: Send {
    /// Encodes a batch into the internal buffer.
    fn write(&mut self, batch: &RecordBatch) -> Result<()>;
    /// Makes the buffered rows ready to be taken, as far as the format allows. Parquet ends its row group.
    fn flush(&mut self) -> Result<()> {
        Ok(())
    }
    /// Takes the bytes that became ready since the last call.
    fn take(&mut self) -> Bytes;
    /// Returns the memory used by buffered rows and bytes.
    fn held_bytes(&self) -> usize;
    /// Returns the file's remaining bytes, including any footer.
    fn finish(self: Box<Self>) -> Result<Bytes>;
    /// Like [`take`](Self::take), without joining bytes that the encoder holds in several pieces.
    fn take_pieces(&mut self) -> Vec<Bytes> {
        vec![self.take()]
    }
    /// Like [`finish`](Self::finish), without joining the pieces.
    fn finish_pieces(self: Box<Self>) -> Result<Vec<Bytes>> {
        Ok(vec![self.finish()?])
    }
}

/// Returns the encoder of a format without blocks or footer. `write_rows` appends the text of a batch.
pub fn text_encoder(
    write_rows: impl FnMut(&RecordBatch, &mut Vec<u8>) -> Result<()> + Send + 'static,
) -> Box<dyn EncodeFile> {
    Box::new(TextEncoder { write_rows, buffer: Vec::new() })
}

struct TextEncoder<F> {
    write_rows: F,
    buffer: Vec<u8>,
}

impl<F: FnMut(&RecordBatch, &mut Vec<u8>) -> Result<()> + Send> EncodeFile for TextEncoder<F> {
    fn write(&mut self, batch: &RecordBatch) -> Result<()> {
        (self.write_rows)(batch, &mut self.buffer)
    }

    fn take(&mut self) -> Bytes {
        std::mem::take(&mut self.buffer).into()
    }

    fn held_bytes(&self) -> usize {
        self.buffer.len()
    }

    fn finish(self: Box<Self>) -> Result<Bytes> {
        Ok(self.buffer.into())
    }
}
