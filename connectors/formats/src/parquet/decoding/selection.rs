//! The rows of a window that have passed the conditions so far.

use arrow::buffer::BooleanBuffer;

/// Row numbers in ascending order.
#[derive(Clone, Default)]
pub struct Selection {
    window_rows: usize,
    count: usize,
    /// The first `count` are the selected rows, unless all are.
    rows: Vec<u32>,
}

impl Selection {
    /// Selects all rows of a new window.
    pub fn reset(&mut self, window_rows: usize) {
        (self.window_rows, self.count) = (window_rows, window_rows);
        self.rows.resize(window_rows.max(self.rows.len()), 0);
    }

    pub fn len(&self) -> usize {
        self.count
    }

    /// Returns the selected rows, or `None` if that is all.
    pub fn rows(&self) -> Option<&[u32]> {
        (self.count < self.window_rows).then(|| &self.rows[..self.count])
    }

    /// Keeps the rows whose entry in `codes` passes. There is no branch, because outcomes are unpredictable.
    #[inline(always)]
    pub fn retain(&mut self, codes: &[u32], passes: impl Fn(usize, u32) -> bool) {
        let (rows, mut kept) = (&mut self.rows[..self.count], 0);
        if self.count == self.window_rows {
            for (row, code) in codes.iter().enumerate() {
                rows[kept] = row as u32;
                kept += usize::from(passes(row, *code));
            }
        } else {
            for index in 0..rows.len() {
                let row = rows[index];
                rows[kept] = row;
                kept += usize::from(passes(row as usize, codes[row as usize]));
            }
        }
        self.count = kept;
    }

    /// Keeps the selected rows whose bit is set. There is one bit for each.
    pub fn retain_set(&mut self, bits: &BooleanBuffer) {
        let (is_whole, rows, mut kept) = (self.count == self.window_rows, self.rows.as_mut_slice(), 0);
        for (number, mut word) in bits.bit_chunks().iter_padded().enumerate() {
            while word != 0 {
                let index = number * 64 + word.trailing_zeros() as usize;
                rows[kept] = if is_whole { index as u32 } else { rows[index] };
                (kept, word) = (kept + 1, word & (word - 1));
            }
        }
        self.count = kept;
    }
}
