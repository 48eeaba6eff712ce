//! Chooses the encoding of a column by its type. Types without one of their own are stored as Arrow IPC.

use std::sync::Arc;

use arrow::{
    array::{
        Array as _, ArrayData, ArrayRef, AsArray as _, BooleanArray, BooleanBufferBuilder, RecordBatch,
        UInt32Array, make_array,
    },
    buffer::{BooleanBuffer, Buffer, NullBuffer},
    compute,
    datatypes::{DataType, Field, Schema, SchemaRef},
    error::ArrowError,
};

use super::{
    bytes,
    cursor::{Cursor, total_rows},
    numbers::{self, Integer},
    strings,
};
use crate::exchange::{
    block::{BlockDecoder, BlockEncoder},
    block_check::corrupt,
};

enum Encoding {
    /// Values of this many bytes.
    Numbers(usize),
    Booleans,
    Strings,
    Views,
    Ipc,
}

impl Encoding {
    fn of(data_type: &DataType) -> Self {
        match (data_type, data_type.primitive_width()) {
            (DataType::Boolean, _) => Self::Booleans,
            (DataType::Utf8, _) => Self::Strings,
            (DataType::Utf8View, _) => Self::Views,
            // Their fields are aligned less strictly than a number of the same size.
            (DataType::Interval(_), _) => Self::Ipc,
            (_, Some(width @ (1 | 2 | 4 | 8 | 16))) => Self::Numbers(width),
            _ => Self::Ipc,
        }
    }
}

/// Appends whether the column has NULLs, its validity bits if so, and its values.
pub fn pack(column: &ArrayRef, out: &mut Vec<u8>) -> Result<(), ArrowError> {
    let encoding = Encoding::of(column.data_type());
    let nulls = column.nulls().filter(|nulls| nulls.null_count() > 0 && !matches!(encoding, Encoding::Ipc));
    out.push(nulls.is_some().into());
    if let Some(nulls) = nulls {
        pack_bits(nulls.inner(), out);
    }
    match encoding {
        Encoding::Numbers(1) => pack_numbers::<i8>(column, out),
        Encoding::Numbers(2) => pack_numbers::<i16>(column, out),
        Encoding::Numbers(4) => pack_numbers::<i32>(column, out),
        Encoding::Numbers(8) => pack_numbers::<i64>(column, out),
        Encoding::Numbers(_) => pack_numbers::<i128>(column, out),
        Encoding::Booleans => pack_bits(column.as_boolean().values(), out),
        Encoding::Strings => strings::pack(column.as_string(), out),
        Encoding::Views => strings::pack_views(column.as_string_view(), out),
        Encoding::Ipc => pack_ipc(column, out)?,
    }
    Ok(())
}

/// Reads the next column of all blocks into one array.
pub fn unpack(data_type: &DataType, blocks: &mut [Cursor<'_>]) -> Result<ArrayRef, ArrowError> {
    let nulls = unpack_nulls(blocks)?;
    Ok(match Encoding::of(data_type) {
        Encoding::Numbers(1) => unpack_numbers::<i8>(data_type, blocks, nulls)?,
        Encoding::Numbers(2) => unpack_numbers::<i16>(data_type, blocks, nulls)?,
        Encoding::Numbers(4) => unpack_numbers::<i32>(data_type, blocks, nulls)?,
        Encoding::Numbers(8) => unpack_numbers::<i64>(data_type, blocks, nulls)?,
        Encoding::Numbers(_) => unpack_numbers::<i128>(data_type, blocks, nulls)?,
        Encoding::Booleans => {
            let mut values = BooleanBufferBuilder::new(total_rows(blocks));
            blocks.iter_mut().try_for_each(|block| unpack_bits(block, &mut values))?;
            Arc::new(BooleanArray::new(values.finish(), nulls))
        }
        Encoding::Strings => Arc::new(strings::unpack(blocks, nulls)?),
        Encoding::Views => Arc::new(strings::into_views(strings::unpack(blocks, nulls)?)),
        Encoding::Ipc => unpack_ipc(data_type, blocks)?,
    })
}

fn pack_bits(bits: &BooleanBuffer, out: &mut Vec<u8>) {
    out.extend_from_slice(&bits.sliced()[..bits.len().div_ceil(8)]);
}

fn unpack_bits(block: &mut Cursor<'_>, bits: &mut BooleanBufferBuilder) -> Result<(), ArrowError> {
    let packed = block.bytes(block.rows.div_ceil(8))?;
    bits.append_packed_range(0..block.rows, packed);
    Ok(())
}

fn unpack_nulls(blocks: &mut [Cursor<'_>]) -> Result<Option<NullBuffer>, ArrowError> {
    let (mut valid, mut rows) = (BooleanBufferBuilder::new(0), 0);
    for block in blocks {
        if block.byte()? != 0 {
            valid.append_n(rows - valid.len(), true);
            unpack_bits(block, &mut valid)?;
        }
        rows += block.rows;
    }
    Ok((!valid.is_empty()).then(|| {
        valid.append_n(rows - valid.len(), true);
        NullBuffer::new(valid.finish())
    }))
}

fn pack_numbers<T: Integer>(column: &ArrayRef, out: &mut Vec<u8>) {
    numbers::pack(&column.to_data().buffer::<T>(0)[..column.len()], out);
}

fn unpack_numbers<T: Integer>(
    data_type: &DataType,
    blocks: &mut [Cursor<'_>],
    nulls: Option<NullBuffer>,
) -> Result<ArrayRef, ArrowError> {
    let mut values = Vec::<T>::with_capacity(total_rows(blocks));
    blocks.iter_mut().try_for_each(|block| numbers::unpack(block, &mut values))?;
    let data = ArrayData::builder(data_type.clone()).len(values.len()).nulls(nulls);
    Ok(make_array(data.add_buffer(Buffer::from_vec(values)).build()?))
}

fn ipc_schema(data_type: &DataType) -> SchemaRef {
    Arc::new(Schema::new(vec![Field::new("", data_type.clone(), true)]))
}

fn pack_ipc(column: &ArrayRef, out: &mut Vec<u8>) -> Result<(), ArrowError> {
    // IPC would write all strings that a slice shares with other rows, and all of a dictionary.
    let mut own = compute::take(column, &UInt32Array::from_iter_values(0..column.len() as u32), None)?;
    if let Some(values) = own.as_any_dictionary_opt().map(|dictionary| Arc::clone(dictionary.values()))
        && values.len() > own.len()
        && values.data_type().is_string()
    {
        own = compute::cast(&compute::cast(&own, values.data_type())?, column.data_type())?;
    }
    let batch = RecordBatch::try_new(ipc_schema(column.data_type()), vec![own])?;
    let blocks = BlockEncoder::plain(batch.schema_ref())?.encode(&batch)?;
    let buffers: Vec<&[u8]> = blocks.iter().flat_map(|block| &block.buffers).map(Buffer::as_slice).collect();
    bytes::pack(&buffers.concat(), true, out);
    Ok(())
}

fn unpack_ipc(data_type: &DataType, blocks: &mut [Cursor<'_>]) -> Result<ArrayRef, ArrowError> {
    let (schema, mut batches) = (ipc_schema(data_type), Vec::new());
    for block in blocks {
        let mut stream = Vec::new();
        bytes::unpack(block, &mut stream)?;
        let decoded = BlockDecoder::new(Arc::clone(&schema)).decode(Buffer::from_vec(stream))?;
        if decoded.iter().map(RecordBatch::num_rows).sum::<usize>() != block.rows {
            return Err(corrupt("a column has another number of rows"));
        }
        batches.extend(decoded);
    }
    Ok(Arc::clone(compute::concat_batches(&schema, &batches)?.column(0)))
}
