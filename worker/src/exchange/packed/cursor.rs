//! Reads the fields of an untrusted block in order.

use arrow::error::ArrowError;

use crate::exchange::block_check::corrupt;

/// The unread part of one block.
pub struct Cursor<'a> {
    pub rows: usize,
    pub rest: &'a [u8],
}

impl<'a> Cursor<'a> {
    pub fn bytes(&mut self, length: usize) -> Result<&'a [u8], ArrowError> {
        self.rest.split_off(..length).ok_or_else(|| corrupt("it ends too early"))
    }

    pub fn byte(&mut self) -> Result<u8, ArrowError> {
        Ok(self.bytes(1)?[0])
    }

    /// Reads what [`push_length`] has written.
    pub fn length(&mut self) -> Result<usize, ArrowError> {
        let bytes = self.bytes(size_of::<u32>())?;
        Ok(u32::from_le_bytes([bytes[0], bytes[1], bytes[2], bytes[3]]) as usize)
    }
}

/// Appends a length as four bytes. A block that has a greater one is refused for its size.
pub fn push_length(length: usize, out: &mut Vec<u8>) {
    out.extend_from_slice(&u32::try_from(length).unwrap_or(u32::MAX).to_le_bytes());
}

pub fn total_rows(blocks: &[Cursor<'_>]) -> usize {
    blocks.iter().map(|block| block.rows).sum()
}
