//! The format of a state chunk (an immutable batch of an operator's state rows) in checkpoint and spill
//! files.
//!
//! Each chunk is stored as one block: a 64-bit little-endian XXH3 checksum, followed by the Arrow IPC stream
//! that it covers. The checksum is verified before decoding. The last column holds each row's key group, and
//! the IPC stream itself records whether it is compressed.

use std::{io::Cursor, sync::Arc};

use arrow::{
    array::{
        Array as _, ArrayRef, AsArray as _, MutableArrayData, RecordBatch, RecordBatchOptions, UInt16Array,
        make_array,
    },
    buffer::Buffer,
    compute::concat_batches,
    datatypes::{DataType, Field, Schema, UInt16Type},
    error::ArrowError,
    ipc::{
        CompressionType,
        reader::StreamDecoder,
        writer::{IpcWriteOptions, StreamWriter},
    },
};
use bytes::Bytes;
use thalweg_graph::checkpoint::StoredChunk;
use xxhash_rust::xxh3::xxh3_64;

use super::chunk::StateChunk;
use crate::own_bytes::{batch_bytes, compacted};

const CHECKSUM_BYTES: usize = 8;

/// A failure to read the block at `offset` in `file`.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// The block is corrupt or truncated.
    #[error("`{file}` is damaged: the state at byte {offset} does not match its checksum")]
    Checksum { file: String, offset: u64 },
    /// The checksum matches, but the contents cannot be decoded.
    #[error("the state in `{file}` at byte {offset} cannot be decoded")]
    Decode { file: String, offset: u64, source: ArrowError },
}

/// Encodes a chunk as a block. On a local disk, compression costs more time than it saves, for both writing
/// and reading.
pub fn encode(chunk: &StateChunk, compression: Option<CompressionType>) -> Result<Bytes, ArrowError> {
    let mut fields: Vec<_> = chunk.rows.schema().fields().iter().cloned().collect();
    fields.push(Arc::new(Field::new("key_group", DataType::UInt16, false)));
    let mut columns = compacted(&chunk.rows)?.columns().to_vec();
    columns.push(Arc::new(UInt16Array::from(chunk.key_groups.clone())) as ArrayRef);
    let rows = RecordBatch::try_new(Arc::new(Schema::new(fields)), columns)?;
    let options = IpcWriteOptions::default().try_with_compression(compression)?;
    // Without room for the metadata, the validity bitmaps and the padding, the last write would move the
    // whole block.
    let bytes = batch_bytes(&rows);
    let mut block = Vec::with_capacity(bytes + bytes / 8 + 1024 * rows.num_columns());
    block.resize(CHECKSUM_BYTES, 0);
    let mut cursor = Cursor::new(block);
    cursor.set_position(CHECKSUM_BYTES as u64);
    let mut writer = StreamWriter::try_new_with_options(cursor, &rows.schema(), options)?;
    writer.write(&rows)?;
    let mut block = writer.into_inner()?.into_inner();
    let checksum = xxh3_64(&block[CHECKSUM_BYTES..]).to_le_bytes();
    block[..CHECKSUM_BYTES].copy_from_slice(&checksum);
    Ok(block.into())
}

/// Verifies and decodes the block that `stored` describes.
pub fn decode(stored: &StoredChunk, block: Bytes) -> Result<Arc<StateChunk>, Error> {
    let corrupt = || Error::Checksum { file: stored.file.clone(), offset: stored.offset };
    let (checksum, stream) = block.split_at_checked(CHECKSUM_BYTES).ok_or_else(corrupt)?;
    if block.len() as u64 != stored.bytes || checksum != xxh3_64(stream).to_le_bytes() {
        return Err(corrupt());
    }
    let undecodable = |source| Error::Decode { file: stored.file.clone(), offset: stored.offset, source };
    let mut decoder = StreamDecoder::new();
    let mut stream = Buffer::from(block.slice(CHECKSUM_BYTES..));
    let mut batches = Vec::new();
    while !stream.is_empty() {
        batches.extend(decoder.decode(&mut stream).map_err(undecodable)?);
    }
    let schema = decoder.schema().ok_or_else(corrupt)?;
    let rows = concat_batches(&schema, &batches).map_err(undecodable)?;
    let last = rows.num_columns().checked_sub(1).ok_or_else(corrupt)?;
    let groups = rows.column(last).as_primitive_opt::<UInt16Type>().ok_or_else(corrupt)?;
    let key_groups = groups.values().to_vec();
    let kept: Vec<usize> = (0..last).collect();
    let rows = owned(&rows.project(&kept).map_err(undecodable)?).map_err(undecodable)?;
    Ok(StateChunk::new(stored.table, rows, key_groups))
}

/// Copies columns out of the block. An uncompressed column points into the block, so each would keep the
/// whole block alive and count it as its own memory.
fn owned(rows: &RecordBatch) -> Result<RecordBatch, ArrowError> {
    let columns = rows.columns().iter().map(|column| {
        let data = column.to_data();
        let needed = data.get_slice_memory_size()?;
        if column.get_buffer_memory_size() <= 2 * needed {
            return Ok(Arc::clone(column));
        }
        let mut own = MutableArrayData::new(vec![&data], false, data.len());
        own.try_extend(0, 0, data.len())?;
        Ok(make_array(own.freeze()))
    });
    // Keep the row count of a batch without columns, such as the input of `COUNT(*)`.
    let options = RecordBatchOptions::new().with_row_count(Some(rows.num_rows()));
    RecordBatch::try_new_with_options(rows.schema(), columns.collect::<Result<_, ArrowError>>()?, &options)
}

#[cfg(test)]
mod tests {
    use arrow::array::{Int64Array, StringArray};

    use super::*;

    const COMPRESSIONS: [Option<CompressionType>; 2] = [None, Some(CompressionType::LZ4_FRAME)];

    fn block(compression: Option<CompressionType>) -> (StoredChunk, Bytes, Arc<StateChunk>) {
        let columns: [(&str, ArrayRef); 2] = [
            ("k", Arc::new(Int64Array::from(vec![Some(1), None, Some(3)]))),
            ("v", Arc::new(StringArray::from(vec!["a", "b", "c"]))),
        ];
        let rows =
            RecordBatch::try_from_iter_with_nullable(columns.map(|(name, column)| (name, column, true)));
        let chunk = StateChunk::new(2, rows.unwrap(), vec![5, 6, 7]);
        let bytes = encode(&chunk, compression).unwrap();
        let stored = StoredChunk {
            table: 2,
            file: "file:///s".to_owned(),
            offset: 0,
            bytes: bytes.len() as u64,
            rows: 3,
            key_groups: (5, 7),
        };
        (stored, bytes, chunk)
    }

    #[test]
    fn a_chunk_comes_back_as_it_was() {
        for compression in COMPRESSIONS {
            let (stored, bytes, chunk) = block(compression);
            let back = decode(&stored, bytes).unwrap();
            assert_eq!((&back.rows, &back.key_groups, back.table), (&chunk.rows, &chunk.key_groups, 2));
        }
    }

    #[test]
    fn rows_without_columns_come_back() {
        let options = RecordBatchOptions::new().with_row_count(Some(3));
        let rows =
            RecordBatch::try_new_with_options(Arc::new(Schema::empty()), Vec::new(), &options).unwrap();
        for compression in COMPRESSIONS {
            let bytes = encode(&StateChunk::new(0, rows.clone(), vec![1, 1, 1]), compression).unwrap();
            let stored = StoredChunk {
                table: 0,
                file: String::new(),
                offset: 0,
                bytes: bytes.len() as u64,
                rows: 3,
                key_groups: (1, 1),
            };
            let back = decode(&stored, bytes).unwrap();
            assert_eq!(back.rows, rows);
            assert_eq!(back.restricted(&(2..3)).unwrap().rows.num_rows(), 0);
        }
    }

    #[test]
    fn any_changed_or_missing_byte_is_seen() {
        let (stored, bytes, _) = block(None);
        for at in (0..bytes.len()).step_by(7) {
            let mut changed = bytes.to_vec();
            changed[at] ^= 1;
            assert!(matches!(decode(&stored, changed.into()), Err(Error::Checksum { .. })), "byte {at}");
        }
        assert!(matches!(decode(&stored, bytes.slice(..bytes.len() - 1)), Err(Error::Checksum { .. })));
        assert!(matches!(decode(&stored, Bytes::new()), Err(Error::Checksum { .. })));
    }

    #[test]
    fn decoded_columns_do_not_each_count_the_whole_block() {
        let numbers: ArrayRef = Arc::new(Int64Array::from_iter_values(0..10_000));
        let columns = ["a", "b", "c", "d"].map(|name| (name, Arc::clone(&numbers)));
        let rows = RecordBatch::try_from_iter(columns).unwrap();
        let chunk = StateChunk::new(0, rows, vec![0; 10_000]);
        for compression in COMPRESSIONS {
            let bytes = encode(&chunk, compression).unwrap();
            let stored = StoredChunk {
                bytes: bytes.len() as u64,
                table: 0,
                file: String::new(),
                offset: 0,
                rows: 10_000,
                key_groups: (0, 0),
            };
            let back = decode(&stored, bytes).unwrap();
            assert_eq!(back.rows, chunk.rows);
            assert!(back.bytes() < 4 * 10_000 * 8 * 3 / 2, "{compression:?}: {} bytes", back.bytes());
        }
    }
}
