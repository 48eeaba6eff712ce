//! Stores strings as their lengths, followed by their bytes.

use arrow::{
    array::{Array as _, MAX_INLINE_VIEW_LEN, StringArray, StringViewArray, make_view},
    buffer::{Buffer, NullBuffer, OffsetBuffer},
    error::ArrowError,
};
use thalweg_plan::unchecked;

use super::{
    bytes,
    cursor::{Cursor, total_rows},
    numbers,
};
use crate::exchange::block_check::corrupt;

const INLINE_BYTES: usize = MAX_INLINE_VIEW_LEN as usize;
/// LZ4 takes its time for each match, so strings that are shorter on average gain little at a high price.
const COMPRESSED_LENGTH_MIN: usize = 16;

pub fn pack(column: &StringArray, out: &mut Vec<u8>) {
    let offsets = column.value_offsets();
    let lengths: Vec<i32> = offsets.iter().zip(&offsets[1..]).map(|(start, end)| end - start).collect();
    pack_parts(&lengths, &column.value_data()[offsets[0] as usize..offsets[column.len()] as usize], out);
}

pub fn pack_views(column: &StringViewArray, out: &mut Vec<u8>) {
    let lengths: Vec<i32> = column.views().iter().map(|view| *view as i32).collect();
    let total: usize = lengths.iter().map(|length| *length as u32 as usize).sum();
    let mut text = Vec::with_capacity(total + INLINE_BYTES);
    for (row, view) in column.views().iter().enumerate() {
        let length = *view as u32 as usize;
        if length <= INLINE_BYTES {
            // A copy of a fixed size needs no call.
            let end = text.len() + length;
            text.extend_from_slice(&view.to_le_bytes()[size_of::<u32>()..]);
            text.truncate(end);
        } else {
            text.extend_from_slice(column.value(row).as_bytes());
        }
    }
    pack_parts(&lengths, &text, out);
}

fn pack_parts(lengths: &[i32], text: &[u8], out: &mut Vec<u8>) {
    numbers::pack(lengths, out);
    bytes::pack(text, text.len() >= lengths.len() * COMPRESSED_LENGTH_MIN, out);
}

/// Reads the next column of all blocks, and validates it.
pub fn unpack(blocks: &mut [Cursor<'_>], nulls: Option<NullBuffer>) -> Result<StringArray, ArrowError> {
    let (mut offsets, mut text) = (Vec::with_capacity(total_rows(blocks) + 1), Vec::new());
    offsets.push(0_i32);
    for block in blocks {
        numbers::unpack(block, &mut offsets)?;
        bytes::unpack(block, &mut text)?;
    }
    let mut end = 0_u64;
    for offset in &mut offsets {
        end += u64::from(offset.cast_unsigned());
        *offset = end as i32;
    }
    if end != text.len() as u64 || i32::try_from(end).is_err() {
        return Err(corrupt("the lengths of its strings do not add up"));
    }
    text.shrink_to_fit();
    StringArray::try_new(OffsetBuffer::new(offsets.into()), Buffer::from_vec(text), nulls)
}

/// Unlike Arrow's conversion, this does not branch on each length, and keeps no bytes if all views are inline.
pub fn into_views(column: StringArray) -> StringViewArray {
    let (offsets, text, nulls) = column.into_parts();
    let view = |(start, end): (&i32, &i32)| {
        let (rest, length) = (&text[*start as usize..], (end - start) as usize);
        match rest.first_chunk() {
            Some(head) if length <= INLINE_BYTES => {
                ((u128::from_le_bytes(*head) & ((1 << (8 * length)) - 1)) << u32::BITS) | length as u128
            }
            _ => make_view(&rest[..length], 0, *start as u32),
        }
    };
    let views: Vec<u128> = offsets.iter().zip(&offsets[1..]).map(view).collect();
    let has_long = offsets.lengths().any(|length| length > INLINE_BYTES);
    // SAFETY: each view is of one string of a valid array. The only buffer is kept if a view refers to it.
    unsafe { unchecked::views(views.into(), Vec::from_iter(has_long.then_some(text)), nulls) }
}
