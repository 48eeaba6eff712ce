//! The blocks of shuffle files: a header, and then each column.
//!
//! A block needs no other to be decoded, and its header is small, because one producer may have only a few
//! rows for each of thousands of consumers. Many blocks are decoded into one batch.

use std::sync::Arc;

use arrow::{
    array::{RecordBatch, RecordBatchOptions},
    buffer::Buffer,
    datatypes::{DataType, Schema, SchemaRef},
    error::ArrowError,
};
use xxhash_rust::xxh3::xxh3_64;

use super::{
    columns,
    cursor::{Cursor, push_length, total_rows},
};
use crate::exchange::{block_check::corrupt, frame::BLOCK_BYTES_MAX};

/// The memory that the rows of one block should take at most, and of the blocks that are decoded together.
pub const MEMORY_BYTES_MAX: usize = 1 << 20;
/// A frame may hold smaller blocks before a large one.
const ENCODED_BYTES_MAX: usize = BLOCK_BYTES_MAX - MEMORY_BYTES_MAX;
/// Equal values take no space, so only this limits the memory that a damaged header can ask for.
const ROWS_MAX: usize = 1 << 16;

/// Encodes and decodes the blocks of one schema.
pub struct PackedFormat {
    schema: SchemaRef,
    /// A hash of the column types. Blocks carry it in place of their schema.
    types: [u8; 4],
}

/// A block whose header has been read.
pub struct PackedBlock {
    pub rows: usize,
    /// The size of the rows in memory, as their producer has estimated it.
    pub memory_bytes: usize,
    columns: Buffer,
}

impl PackedFormat {
    /// Creates the format for batches of `schema`.
    pub fn new(schema: SchemaRef) -> Self {
        Self { types: hash_types(&schema), schema }
    }

    /// Returns how many rows of a batch go into one block. The batch takes `memory_bytes`.
    pub fn block_rows(&self, rows: usize, memory_bytes: usize) -> usize {
        rows.div_ceil(memory_bytes / MEMORY_BYTES_MAX + 1).clamp(1, self.rows_max())
    }

    fn rows_max(&self) -> usize {
        if self.schema.fields().is_empty() { u32::MAX as usize } else { ROWS_MAX }
    }

    /// Encodes a batch of at most [`Self::block_rows`] rows as one block.
    pub fn encode(&self, batch: &RecordBatch, memory_bytes: usize) -> Result<Vec<u8>, ArrowError> {
        let expected = self.schema.fields().iter().map(|field| field.data_type());
        if !expected.eq(batch.columns().iter().map(|column| column.data_type())) {
            let (expected, found) = (&self.schema, batch.schema_ref());
            return Err(ArrowError::SchemaError(format!("expected the columns {expected}, not {found}")));
        }
        let mut out = Vec::with_capacity(memory_bytes.min(MEMORY_BYTES_MAX));
        out.extend_from_slice(&self.types);
        [batch.num_rows(), memory_bytes, 0].into_iter().for_each(|length| push_length(length, &mut out));
        let header_bytes = out.len();
        batch.columns().iter().try_for_each(|column| columns::pack(column, &mut out))?;
        if out.len() > ENCODED_BYTES_MAX {
            let why =
                format!("a row is larger than the {} MB that can be exchanged", ENCODED_BYTES_MAX >> 20);
            return Err(ArrowError::InvalidArgumentError(why));
        }
        let length = ((out.len() - header_bytes) as u32).to_le_bytes();
        out[header_bytes - length.len()..header_bytes].copy_from_slice(&length);
        Ok(out)
    }

    /// Finds the blocks in a sequence of whole ones.
    pub fn split(&self, bytes: &Buffer) -> Result<Vec<PackedBlock>, ArrowError> {
        let (mut cursor, mut blocks) = (Cursor { rows: 0, rest: bytes }, Vec::new());
        while !cursor.rest.is_empty() {
            if cursor.bytes(self.types.len())? != self.types {
                return Err(corrupt("its columns have other types"));
            }
            let (rows, memory_bytes, length) = (cursor.length()?, cursor.length()?, cursor.length()?);
            if rows > self.rows_max() {
                return Err(corrupt("an impossible number of rows"));
            }
            let start = bytes.len() - cursor.rest.len();
            cursor.bytes(length)?;
            blocks.push(PackedBlock { rows, memory_bytes, columns: bytes.slice_with_length(start, length) });
        }
        Ok(blocks)
    }

    /// Validates blocks, and returns their rows in order.
    pub fn decode(&self, blocks: &[PackedBlock]) -> Result<RecordBatch, ArrowError> {
        let mut cursors: Vec<_> =
            blocks.iter().map(|block| Cursor { rows: block.rows, rest: &block.columns }).collect();
        let columns =
            self.schema.fields().iter().map(|field| columns::unpack(field.data_type(), &mut cursors));
        let columns = columns.collect::<Result<_, _>>()?;
        if cursors.iter().any(|cursor| !cursor.rest.is_empty()) {
            return Err(corrupt("bytes follow its last column"));
        }
        let options = RecordBatchOptions::new().with_row_count(Some(total_rows(&cursors)));
        RecordBatch::try_new_with_options(Arc::clone(&self.schema), columns, &options)
    }
}

/// A nested type is left out, because the IPC stream of its column has it.
fn hash_types(schema: &Schema) -> [u8; 4] {
    let name =
        |data_type: &DataType| if data_type.is_nested() { ",".to_owned() } else { format!("{data_type},") };
    let names: String = schema.fields().iter().map(|field| name(field.data_type())).collect();
    (xxh3_64(names.as_bytes()) as u32).to_le_bytes()
}
