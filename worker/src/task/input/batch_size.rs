//! Divides a source's full batches into parts within the task's input limit. A barrier can enter only between
//! two parts.

/// The number of rows to ask a reader for.
pub struct BatchSize {
    full_rows: usize,
    asked_rows: usize,
    /// The rows read so far of a full batch that comes in parts.
    part_rows: usize,
}

impl BatchSize {
    pub fn new(full_rows: usize) -> Self {
        Self { full_rows, asked_rows: 0, part_rows: 0 }
    }

    /// Records that the task is ready for more rows, and returns how many.
    pub fn asked(&mut self, limit_rows: usize) -> usize {
        self.asked_rows = limit_rows.clamp(1, self.full_rows - self.part_rows);
        self.asked_rows
    }

    /// Records that the task took a batch. With a backlog, a short part is not the last: it may have lost
    /// rows, or ended one of several partitions.
    pub fn taken(&mut self, rows: usize, has_backlog: bool) {
        let has_more = rows == self.asked_rows || (has_backlog && self.is_within_batch());
        let is_part = has_more && self.part_rows + rows < self.full_rows;
        self.part_rows = if is_part { self.part_rows + rows } else { 0 };
    }

    /// Records that no further part follows.
    pub fn end_batch(&mut self) {
        self.part_rows = 0;
    }

    /// Returns whether the last rows may be only a part of what the reader would have returned at once.
    pub fn is_within_batch(&self) -> bool {
        self.part_rows > 0
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_short_part_ends_a_batch_only_without_a_backlog() {
        let mut size = BatchSize::new(1_000);
        for (rows, has_backlog, is_within) in
            [(10, true, true), (3, true, true), (3, false, false), (3, true, false)]
        {
            size.asked(10);
            size.taken(rows, has_backlog);
            assert_eq!(size.is_within_batch(), is_within);
        }
    }

    #[test]
    fn parts_end_where_full_batches_would() {
        let mut size = BatchSize::new(1_000);
        for (rows, is_within) in [(400, true), (400, true), (200, false), (400, true)] {
            assert_eq!(size.asked(400), rows);
            size.taken(rows, false);
            assert_eq!(size.is_within_batch(), is_within);
        }
    }
}
