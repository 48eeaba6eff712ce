//! Collects a file's bytes in pieces. A row group in one buffer would double its memory while it is written,
//! whereas pieces reuse what its columns free one by one.

use std::io;

use bytes::Bytes;

const PIECE_BYTES: usize = 2 << 20;

/// The bytes that were written and not yet taken.
#[derive(Default)]
pub struct Output {
    full: Vec<Bytes>,
    open: Vec<u8>,
}

impl Output {
    /// Prepares for about `bytes` more.
    pub fn reserve(&mut self, bytes: usize) {
        self.open.reserve(bytes.min(PIECE_BYTES.saturating_sub(self.open.len())));
    }

    /// Takes all pieces, in order.
    pub fn take(&mut self) -> Vec<Bytes> {
        if !self.open.is_empty() {
            self.full.push(std::mem::take(&mut self.open).into());
        }
        std::mem::take(&mut self.full)
    }

    /// Returns the size of all pieces.
    pub fn bytes(&self) -> usize {
        self.full.iter().map(Bytes::len).sum::<usize>() + self.open.len()
    }
}

impl io::Write for Output {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        if self.open.len() == PIECE_BYTES {
            self.full.push(std::mem::replace(&mut self.open, Vec::with_capacity(PIECE_BYTES)).into());
        }
        let count = bytes.len().min(PIECE_BYTES - self.open.len());
        self.open.extend_from_slice(&bytes[..count]);
        Ok(count)
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}
