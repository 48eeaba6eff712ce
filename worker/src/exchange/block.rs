//! Encodes and decodes batches for pipelined exchanges. Each channel carries one Arrow IPC stream, divided
//! into blocks at batch boundaries.
//!
//! Encoding is zero-copy: a block is a list of buffers for a vectored write, most of them the arrays' own.
//! Decoding is zero-copy too if the block is in one aligned buffer.

use std::{
    panic::{self, AssertUnwindSafe},
    sync::{Arc, LazyLock},
};

use arrow::{
    array::{AsArray as _, RecordBatch, RecordBatchOptions, UInt64Array, new_null_array},
    buffer::Buffer,
    datatypes::{DataType, Field, Schema, SchemaRef, UInt64Type},
    error::ArrowError,
    ipc::{reader::StreamDecoder, writer::StreamEncoder},
};

use super::block_check;
use crate::{
    own_bytes::{batch_bytes, compacted},
    with_schema::with_schema,
};

/// Larger batches are split before encoding. This keeps blocks far below the frame size limit and credit
/// fine-grained.
const BATCH_BYTES_MAX: usize = 16 << 20;

/// Encodes the batches of one channel into blocks.
pub struct BlockEncoder {
    encoder: StreamEncoder,
    sends_row_counts: bool,
}

/// A consecutive part of a channel's IPC stream, as a list of buffers.
pub struct EncodedBlock {
    pub buffers: Vec<Buffer>,
    /// The total length of `buffers`.
    pub bytes: usize,
}

impl BlockEncoder {
    /// Creates an encoder whose blocks a [`BlockDecoder`] reads.
    pub fn plain(schema: &Schema) -> Result<Self, ArrowError> {
        Self::new(schema, has_no_values(schema))
    }

    /// Creates an encoder for a reader that learns the columns from the stream, even if all are of type NULL.
    pub fn for_client(schema: &Schema) -> Result<Self, ArrowError> {
        Self::new(schema, schema.fields().is_empty())
    }

    fn new(schema: &Schema, sends_row_counts: bool) -> Result<Self, ArrowError> {
        let encoder = StreamEncoder::try_new(if sends_row_counts { &ROW_COUNT_SCHEMA } else { schema })?;
        Ok(Self { encoder, sends_row_counts })
    }

    /// Encodes an empty batch, so that the reader gets the schema before any rows exist.
    pub fn begin(&mut self, schema: &SchemaRef) -> Result<Vec<Buffer>, ArrowError> {
        let schema = if self.sends_row_counts { &*ROW_COUNT_SCHEMA } else { schema };
        self.encoder.encode(&RecordBatch::new_empty(Arc::clone(schema)))
    }

    /// Encodes a batch as one block, or as several if it is very large. An empty batch yields none.
    pub fn encode(&mut self, batch: &RecordBatch) -> Result<Vec<EncodedBlock>, ArrowError> {
        let is_counted = self.sends_row_counts && batch.num_rows() > 0;
        let batch = &if is_counted { encode_row_count(batch)? } else { batch.clone() };
        let parts = (batch_bytes(batch) / BATCH_BYTES_MAX + 1).min(batch.num_rows().max(1));
        let rows = batch.num_rows().div_ceil(parts).max(1);
        let mut blocks = Vec::with_capacity(parts);
        for start in (0..batch.num_rows()).step_by(rows) {
            let part = compacted(&batch.slice(start, rows.min(batch.num_rows() - start)))?;
            let buffers = self.encoder.encode(&part)?;
            let bytes = buffers.iter().map(Buffer::len).sum();
            blocks.push(EncodedBlock { buffers, bytes });
        }
        Ok(blocks)
    }

    /// Returns the end-of-stream marker, preceded by the schema if no batch was encoded.
    pub fn finish(self) -> Result<Vec<Buffer>, ArrowError> {
        self.encoder.finish()
    }
}

/// Decodes the blocks of one channel, which must be passed in order.
pub struct BlockDecoder {
    decoder: StreamDecoder,
    schema: SchemaRef,
}

impl BlockDecoder {
    /// Creates a decoder that rejects batches that do not match `schema`.
    pub fn new(schema: SchemaRef) -> Self {
        Self { decoder: StreamDecoder::new(), schema }
    }

    /// Validates the next block and returns its batches.
    pub fn decode(&mut self, block: Buffer) -> Result<Vec<RecordBatch>, ArrowError> {
        block_check::check(&block)?;
        // Arrow's reader panics if a buffer is too short for its type. Catching that is safe, because a
        // decoder is not used after an error.
        let decoding = panic::catch_unwind(AssertUnwindSafe(|| self.decode_checked(block)));
        decoding.unwrap_or_else(|_| Err(ArrowError::IpcError("the block is damaged".to_owned())))
    }

    fn decode_checked(&mut self, mut block: Buffer) -> Result<Vec<RecordBatch>, ArrowError> {
        let mut batches = Vec::with_capacity(1);
        while !block.is_empty() {
            batches.extend(self.decoder.decode(&mut block)?);
        }
        if let Err(incomplete) = self.decoder.finish() {
            // Arrow emits a message without a body, such as that of `ROW(NULL)`, once it sees another byte.
            let mut unread = Buffer::from([0]);
            let last = self.decoder.decode(&mut unread)?.filter(|_| !unread.is_empty());
            batches.push(last.ok_or(incomplete)?);
        }
        let typed = |batch| with_schema(&decode_row_count(batch, &self.schema)?, &self.schema);
        batches.into_iter().map(typed).collect()
    }
}

/// A batch without values is sent as a row count with this schema. Its own IPC message would have no body,
/// and Arrow's decoder emits such a message only when the next one arrives.
static ROW_COUNT_SCHEMA: LazyLock<SchemaRef> =
    LazyLock::new(|| Arc::new(Schema::new(vec![Field::new("rows", DataType::UInt64, false)])));

fn has_no_values(schema: &Schema) -> bool {
    schema.fields().iter().all(|field| field.data_type().is_null())
}

fn encode_row_count(batch: &RecordBatch) -> Result<RecordBatch, ArrowError> {
    let rows = UInt64Array::from(vec![batch.num_rows() as u64]);
    RecordBatch::try_new(Arc::clone(&ROW_COUNT_SCHEMA), vec![Arc::new(rows)])
}

fn decode_row_count(batch: RecordBatch, schema: &SchemaRef) -> Result<RecordBatch, ArrowError> {
    if !has_no_values(schema) {
        return Ok(batch);
    }
    let rows = batch.columns().first().and_then(|rows| rows.as_primitive_opt::<UInt64Type>());
    let rows = rows.and_then(|rows| rows.iter().flatten().try_fold(0, u64::checked_add));
    let rows = rows.and_then(|rows| usize::try_from(rows).ok());
    let rows = rows.ok_or_else(|| ArrowError::SchemaError("expected a number of rows".to_owned()))?;
    let options = RecordBatchOptions::new().with_row_count(Some(rows));
    let columns = vec![new_null_array(&DataType::Null, rows); schema.fields().len()];
    RecordBatch::try_new_with_options(Arc::clone(schema), columns, &options)
}

#[cfg(test)]
mod tests {
    use arrow::{
        array::{ArrayRef, DictionaryArray, Int32Array, StringArray, StringViewArray, StructArray},
        datatypes::Int32Type,
    };

    use super::*;

    fn joined(block: EncodedBlock) -> Buffer {
        let bytes: Vec<u8> =
            block.buffers.iter().flat_map(|buffer| buffer.as_slice().iter().copied()).collect();
        Buffer::from(bytes)
    }

    fn batch(rows: std::ops::Range<i32>) -> RecordBatch {
        let text: Vec<String> = rows.clone().map(|n| format!("a text that is not inlined {n}")).collect();
        let word: DictionaryArray<Int32Type> = text.iter().map(|text| &text[..20]).collect();
        RecordBatch::try_from_iter([
            ("number", Arc::new(Int32Array::from_iter_values(rows)) as ArrayRef),
            ("text", Arc::new(StringArray::from(text.clone()))),
            ("view", Arc::new(StringViewArray::from(text.iter().map(String::as_str).collect::<Vec<_>>()))),
            ("word", Arc::new(word)),
        ])
        .unwrap()
    }

    #[test]
    fn batches_with_dictionaries_and_views_come_back() {
        let whole = batch(0..1000);
        let schema = whole.schema();
        let mut encoder = BlockEncoder::plain(&schema).unwrap();
        let mut decoder = BlockDecoder::new(schema);
        for sent in [whole.slice(0, 10), batch(5..9), whole.slice(990, 10)] {
            for block in encoder.encode(&sent).unwrap() {
                assert_eq!(decoder.decode(joined(block)).unwrap(), std::slice::from_ref(&sent));
            }
        }
    }

    #[test]
    fn rows_without_columns_are_counted() {
        let schema = Arc::new(Schema::empty());
        let rows = |count| {
            let options = RecordBatchOptions::new().with_row_count(Some(count));
            RecordBatch::try_new_with_options(Arc::clone(&schema), Vec::new(), &options).unwrap()
        };
        let mut encoder = BlockEncoder::plain(&schema).unwrap();
        let mut decoder = BlockDecoder::new(Arc::clone(&schema));
        for sent in [rows(3), rows(0), rows(50_000)] {
            let blocks = encoder.encode(&sent).unwrap();
            let came = blocks.into_iter().flat_map(|block| decoder.decode(joined(block)).unwrap());
            assert_eq!(came.map(|batch| batch.num_rows()).sum::<usize>(), sent.num_rows());
        }
    }

    #[test]
    fn rows_whose_columns_are_all_of_type_null_come_back() {
        let nulls = new_null_array(&DataType::Null, 3);
        let rows = Arc::new(StructArray::try_from(vec![("n", Arc::clone(&nulls))]).unwrap());
        for column in [nulls, rows] {
            let sent = RecordBatch::try_from_iter_with_nullable([("n", column, true)]).unwrap();
            let mut encoder = BlockEncoder::plain(&sent.schema()).unwrap();
            let mut decoder = BlockDecoder::new(sent.schema());
            for _ in 0..2 {
                let block = encoder.encode(&sent).unwrap().remove(0);
                assert_eq!(decoder.decode(joined(block)).unwrap(), std::slice::from_ref(&sent));
            }
        }
    }

    #[test]
    fn a_slice_of_views_ships_its_own_bytes_only() {
        let whole = batch(0..10_000);
        let slice = whole.slice(3, 5);
        let mut encoder = BlockEncoder::plain(&whole.schema()).unwrap();
        let first: usize = encoder.encode(&slice).unwrap().iter().map(|block| block.bytes).sum();
        assert!(first < 100_000, "{first} bytes for five rows (most of them the dictionary)");
        assert!(batch_bytes(&slice.project(&[0, 1, 2]).unwrap()) < 1000);
    }

    #[test]
    fn a_huge_batch_becomes_several_blocks() {
        let text = "x".repeat(1 << 20);
        let column: ArrayRef = Arc::new(StringArray::from(vec![text.as_str(); 40]));
        let huge = RecordBatch::try_from_iter([("text", column)]).unwrap();
        let mut encoder = BlockEncoder::plain(&huge.schema()).unwrap();
        let mut decoder = BlockDecoder::new(huge.schema());
        let blocks = encoder.encode(&huge).unwrap();
        assert_eq!(blocks.len(), 3);
        let rows: usize = blocks
            .into_iter()
            .flat_map(|block| decoder.decode(joined(block)).unwrap())
            .map(|b| b.num_rows())
            .sum();
        assert_eq!(rows, 40);
    }

    #[test]
    fn a_block_with_a_damaged_byte_is_read_or_refused() {
        let sent = batch(0..3);
        let block = joined(BlockEncoder::plain(&sent.schema()).unwrap().encode(&sent).unwrap().remove(0));
        let mut refused = 0;
        for at in 0..block.len() {
            let mut damaged = block.to_vec();
            damaged[at] ^= 0x7f;
            refused += usize::from(BlockDecoder::new(sent.schema()).decode(Buffer::from(damaged)).is_err());
        }
        assert!(refused > 100, "{refused} of {}", block.len());
    }

    #[test]
    fn another_schema_is_refused() {
        let sent = batch(0..3);
        let mut encoder = BlockEncoder::plain(&sent.schema()).unwrap();
        let other = Arc::new(Schema::new(vec![Field::new("number", DataType::Int64, false)]));
        let block = encoder.encode(&sent).unwrap().remove(0);
        assert!(BlockDecoder::new(other).decode(joined(block)).is_err());
    }
}
