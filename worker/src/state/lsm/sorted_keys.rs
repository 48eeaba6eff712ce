//! Sorts the keys of a write by their bytes, and hands them out in parts that fit into the CPU's cache.
//!
//! The first bytes of a key and its row index make one number, which sorts without touching the keys. Most
//! keys fit into it whole, and are then never fetched from their scattered rows again.

use arrow::row::Rows;

use super::block::leading_bytes;

/// The bytes of a key that its number holds. The other four are the row index.
const PACKED_BYTES: usize = 12;

/// Keys in the row format, in the order of their bytes.
pub struct SortedKeys {
    order: Vec<u128>,
    source: Source,
}

/// Where the bytes of the keys are.
enum Source {
    /// In their numbers. All keys have this length.
    Packed(usize),
    Rows(Rows),
}

/// Consecutive keys of [`SortedKeys`].
pub struct Part {
    /// The row index of each key.
    pub rows: Vec<u32>,
    bytes: Vec<u8>,
    ends: Vec<usize>,
}

impl SortedKeys {
    /// Sorts `rows`.
    pub fn new(rows: Rows) -> Self {
        let packed = rows.iter().zip(0..).map(|(row, index)| leading_bytes(row.data()) >> 32 << 32 | index);
        let mut order = Vec::with_capacity(rows.num_rows());
        order.extend(packed);
        order.sort_unstable();
        let length = rows.lengths().next().unwrap_or(0);
        if length <= PACKED_BYTES && rows.lengths().all(|other| other == length) {
            return Self { order, source: Source::Packed(length) };
        }
        for ties in order.chunk_by_mut(|one, other| one >> 32 == other >> 32) {
            ties.sort_unstable_by_key(|packed| rows.row(*packed as u32 as usize));
        }
        Self { order, source: Source::Rows(rows) }
    }

    /// Returns the keys, `keys_max` at a time.
    pub fn parts(&self, keys_max: usize) -> impl Iterator<Item = Part> {
        self.order.chunks(keys_max).map(|order| {
            let rows = order.iter().map(|packed| *packed as u32).collect();
            let mut part = Part { rows, bytes: Vec::new(), ends: Vec::with_capacity(order.len()) };
            match &self.source {
                Source::Packed(length) => {
                    order.iter().for_each(|packed| part.push(&packed.to_be_bytes()[..*length]));
                }
                Source::Rows(rows) => {
                    // Finding the keys in a loop of its own lets the cache misses overlap.
                    let keys: Vec<_> = part.rows.iter().map(|row| rows.row(*row as usize).data()).collect();
                    keys.into_iter().for_each(|key| part.push(key));
                }
            }
            part
        })
    }
}

impl Part {
    /// Returns the bytes of each key.
    pub fn keys(&self) -> impl Iterator<Item = &[u8]> {
        self.ends.iter().scan(0, |start, end| Some(&self.bytes[std::mem::replace(start, *end)..*end]))
    }

    #[inline]
    fn push(&mut self, key: &[u8]) {
        self.bytes.extend_from_slice(key);
        self.ends.push(self.bytes.len());
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use arrow::{
        array::{ArrayRef, Int16Array, Int32Array, Int64Array, StringArray},
        row::{RowConverter, SortField},
    };
    use proptest::prelude::*;

    use super::*;

    fn assert_sorts(columns: &[&ArrayRef]) {
        let columns: Vec<ArrayRef> = columns.iter().copied().cloned().collect();
        let fields = columns.iter().map(|column| SortField::new(column.data_type().clone())).collect();
        let rows = RowConverter::new(fields).unwrap().convert_columns(&columns).unwrap();
        let mut sorted = Vec::new();
        for part in SortedKeys::new(rows.clone()).parts(7) {
            sorted.extend(part.keys().map(<[u8]>::to_vec).zip(part.rows.iter().copied()));
        }
        let mut expected: Vec<_> = rows.iter().map(|row| row.data().to_vec()).zip(0..).collect();
        assert!(sorted.is_sorted_by_key(|(key, _)| key));
        // Equal keys are in no particular order.
        sorted.sort();
        expected.sort();
        assert_eq!(sorted, expected);
    }

    proptest! {
        #![proptest_config(ProptestConfig::with_cases(32))]

        #[test]
        fn keys_of_any_length_sort_by_their_bytes(
            rows in prop::collection::vec(
                prop::option::of((prop_oneof![any::<i64>(), -1i64..2, Just(i64::MIN)], any::<i32>(), "a{0,12}[\0b]?")),
                0..40,
            )
        ) {
            let rows = || rows.iter().map(Option::as_ref);
            let long: ArrayRef = Arc::new(Int64Array::from_iter(rows().map(|row| Some(row?.0))));
            let int: ArrayRef = Arc::new(Int32Array::from_iter(rows().map(|row| Some(row?.1))));
            let short: ArrayRef = Arc::new(Int16Array::from_iter(rows().map(|row| Some(row?.1 as i16))));
            let text: ArrayRef = Arc::new(StringArray::from_iter(rows().map(|row| Some(&row?.2))));
            // These take 9, 12, 14 and 1 to 19 bytes.
            for columns in [&[&long][..], &[&long, &short], &[&long, &int], &[&text]] {
                assert_sorts(columns);
            }
        }
    }
}
