//! Divides a reader's batches while its task asks for fewer rows, so that a barrier can go between the parts.

use std::sync::{
    Arc,
    atomic::{AtomicUsize, Ordering::Relaxed},
};

use arrow::array::RecordBatch;

/// A batch of up to this many rows stays whole, so that a small table arrives at once.
pub const UNDIVIDED_ROWS_MAX: usize = 64;

/// The most rows that the next batch should have. Clones share the limit, and at first there is none.
#[derive(Debug, Clone)]
pub struct BatchLimit(Arc<AtomicUsize>);

impl Default for BatchLimit {
    fn default() -> Self {
        Self(Arc::new(AtomicUsize::new(usize::MAX)))
    }
}

impl BatchLimit {
    /// Returns the current limit.
    pub fn get(&self) -> usize {
        self.0.load(Relaxed)
    }

    /// Changes the limit, also for the rest of a batch that is being divided.
    pub fn set(&self, rows: usize) {
        self.0.store(rows.max(1), Relaxed);
    }

    /// Returns the parts of a batch, each with its offset. The first `skipped` rows do not count, because a
    /// restored reader drops them.
    pub fn parts(
        &self,
        batch: RecordBatch,
        skipped: u64,
    ) -> impl Iterator<Item = (u64, RecordBatch)> + Send + use<> {
        let limit = self.clone();
        let rows = batch.num_rows();
        let uncounted = if rows <= UNDIVIDED_ROWS_MAX { rows } else { skipped as usize };
        let mut rest = Some((0_usize, batch));
        std::iter::from_fn(move || {
            let (start, batch) = rest.take()?;
            let end = start.max(uncounted).saturating_add(limit.get());
            if end >= rows {
                return Some((start as u64, batch));
            }
            rest = Some((end, batch.slice(end - start, rows - end)));
            Some((start as u64, batch.slice(0, end - start)))
        })
    }

    /// Returns the parts of a batch, each with the key of its last row. `keys` has one for each row.
    pub fn keyed_parts<K: Clone + Send>(
        &self,
        batch: RecordBatch,
        keys: Vec<K>,
    ) -> impl Iterator<Item = (RecordBatch, K)> + Send + use<K> {
        self.parts(batch, 0).filter(|(_, part)| part.num_rows() > 0).map(move |(offset, part)| {
            let key = keys[offset as usize + part.num_rows() - 1].clone();
            (part, key)
        })
    }
}

#[cfg(test)]
mod tests {
    use arrow::array::{ArrayRef, Int64Array};

    use super::*;

    fn batch(rows: std::ops::Range<i64>) -> RecordBatch {
        RecordBatch::try_from_iter([("n", Arc::new(Int64Array::from_iter_values(rows)) as ArrayRef)]).unwrap()
    }

    #[test]
    fn each_part_has_the_key_of_its_last_row() {
        let limit = BatchLimit::default();
        limit.set(70);
        let parts = |rows: i64| Vec::from_iter(limit.keyed_parts(batch(0..rows), Vec::from_iter(0..rows)));
        assert_eq!(parts(100), [(batch(0..70), 69), (batch(70..100), 99)]);
        assert!(parts(0).is_empty());
    }

    #[test]
    fn each_part_follows_the_current_limit() {
        let limit = BatchLimit::default();
        let mut parts = limit.parts(batch(0..100), 10);
        for (rows, expected) in [(1, 0..11), (4, 11..15), (85, 15..100)] {
            limit.set(rows);
            assert_eq!(parts.next(), Some((expected.start as u64, batch(expected))));
        }
        assert_eq!(parts.next(), None);
        limit.set(1);
        assert_eq!(limit.parts(batch(0..64), 0).count(), 1);
    }
}
