//! Validates buffer offsets and lengths in an untrusted block (a piece of an Arrow IPC stream from another
//! task) before Arrow decodes it.
//!
//! Compressed buffers are refused, because Arrow's reader would allocate whatever length they claim.

use arrow::{
    error::ArrowError,
    ipc::{Message, MessageHeader, RecordBatch, root_as_message},
};

/// The IPC marker that precedes a message's length.
const CONTINUATION: u32 = u32::MAX;

/// Checks every message in a block. A truncated message passes, because the decoder rejects it anyway.
pub fn check(block: &[u8]) -> Result<(), ArrowError> {
    let mut rest = block;
    while let Some(length) = take_u32(&mut rest) {
        let length = if length == CONTINUATION { take_u32(&mut rest) } else { Some(length) };
        let Some((header, after)) = length.and_then(|length| rest.split_at_checked(length as usize)) else {
            return Ok(());
        };
        if header.is_empty() {
            return Ok(());
        }
        let message = root_as_message(header).map_err(|error| corrupt(&error.to_string()))?;
        let length = usize::try_from(message.bodyLength()).map_err(|_| corrupt("a negative body length"))?;
        let Some((body, after)) = after.split_at_checked(length) else { return Ok(()) };
        if let Some(batch) = rows(&message) {
            check_buffers(&batch, body)?;
        }
        rest = after;
    }
    Ok(())
}

fn rows<'a>(message: &Message<'a>) -> Option<RecordBatch<'a>> {
    match message.header_type() {
        MessageHeader::RecordBatch => message.header_as_record_batch(),
        MessageHeader::DictionaryBatch => message.header_as_dictionary_batch()?.data(),
        _ => None,
    }
}

fn check_buffers(batch: &RecordBatch<'_>, body: &[u8]) -> Result<(), ArrowError> {
    if batch.compression().is_some() {
        return Err(corrupt("it claims to be compressed"));
    }
    for buffer in batch.buffers().into_iter().flatten() {
        let place = (usize::try_from(buffer.offset()), usize::try_from(buffer.length()));
        let bytes = match place {
            (Ok(offset), Ok(length)) => body.get(offset..).and_then(|bytes| bytes.get(..length)),
            _ => None,
        };
        bytes.ok_or_else(|| corrupt("a buffer outside of its message"))?;
    }
    Ok(())
}

fn take_u32(bytes: &mut &[u8]) -> Option<u32> {
    let (number, rest) = bytes.split_first_chunk()?;
    *bytes = rest;
    Some(u32::from_le_bytes(*number))
}

/// Returns the error for a block that cannot be decoded.
pub fn corrupt(reason: &str) -> ArrowError {
    ArrowError::IpcError(format!("the block is damaged: {reason}"))
}
