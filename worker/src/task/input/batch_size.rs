//! Sizes a source's batches by the time that the task took for the last ones, including its waits for consumers.
//! A barrier can enter only between two batches.

use std::time::{Duration, Instant};

use thalweg_connector_core::throughput::{Throughput, varied};

/// After as many batches. On a busy machine, smaller batches take no less time, and so would keep shrinking.
const ROWS_MIN: u64 = 32;

/// The number of rows to ask a reader for.
pub struct BatchSize {
    throughput: Throughput,
    full_rows: usize,
    asked_rows: usize,
    /// The rows read so far of a full batch that comes in parts.
    part_rows: usize,
    batches: u64,
    /// The rows of the batch that the task works on, and when it took them.
    current: Option<(usize, Instant)>,
}

impl BatchSize {
    /// Starts at `first_rows`, and grows up to `full_rows`.
    pub fn new(first_rows: usize, full_rows: usize) -> Self {
        let throughput = Throughput::new(first_rows);
        Self { throughput, full_rows, asked_rows: 0, part_rows: 0, batches: 0, current: None }
    }

    /// Records that the task is ready for more rows, and returns how many.
    pub fn asked(&mut self, batch_ms: u32, now: Instant) -> usize {
        if let Some((rows, taken)) = self.current.take() {
            self.throughput.record(rows, now - taken, Duration::from_millis(batch_ms.into()));
        }
        let rows =
            self.throughput.rows(1).max(varied(self.batches.clamp(1, ROWS_MIN) as usize, self.batches));
        self.asked_rows = rows.min(self.full_rows - self.part_rows);
        self.asked_rows
    }

    /// Records that the task took a batch. With a backlog, a short part is not the last: it may have lost rows,
    /// or ended one of several partitions.
    pub fn taken(&mut self, rows: usize, has_backlog: bool, now: Instant) {
        self.current = Some((rows, now));
        self.batches += 1;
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
        let now = Instant::now();
        let mut size = BatchSize::new(10, 1_000);
        for (rows, has_backlog, is_within) in
            [(10, true, true), (3, true, true), (3, false, false), (3, true, false)]
        {
            size.asked(0, now);
            size.taken(rows, has_backlog, now);
            assert_eq!(size.is_within_batch(), is_within);
        }
    }

    #[test]
    fn parts_end_where_full_batches_would() {
        let mut size = BatchSize::new(1, 1_000);
        let now = Instant::now();
        let mut sizes = Vec::new();
        for _ in 0..50 {
            let rows = size.asked(0, now);
            size.taken(rows, false, now);
            sizes.push(rows);
            assert_eq!(size.is_within_batch(), !sizes.iter().sum::<usize>().is_multiple_of(1_000));
        }
        assert_eq!((sizes[0], sizes[49]), (1, 1_000));
        assert_eq!(size.asked(0, now + Duration::from_secs(9)), 32);
    }
}
