//! Numbers the distinct keys of batch aggregates and of streaming state, if each column's values can be
//! compared as words. Keys start as narrow as their types allow, and get another word when a value needs it.

mod chains;
mod slots;
mod word_table;
mod long_strings;
mod string_codes;
mod key_column;

use arrow::{
    array::{Array as _, ArrayRef},
    buffer::{BooleanBuffer, NullBuffer},
    datatypes::Schema,
};
use datafusion::error::Result;

pub use self::{chains::GOLDEN_RATIO, string_codes::short_code};
use self::{
    key_column::{KeyColumn, Kind},
    word_table::WordTable,
};

/// Each column has a bit in the word that says which are NULL.
const COLUMNS_MAX: usize = 64;

/// Numbers keys in the order of their first rows.
pub struct PackedKeys {
    columns: Vec<KeyColumn>,
    /// After the first NULL, keys have a word with a bit for each column.
    null_word: Option<usize>,
    table: WordTable,
    /// The keys of the last batch.
    packed: Vec<u64>,
}

impl PackedKeys {
    /// Returns `None` for no columns, or if one has another type.
    pub fn new(keys: &Schema) -> Option<Self> {
        let (mut columns, mut width, mut half_empty) = (Vec::new(), 0, None);
        for field in keys.fields() {
            let (mut kind, mut word) = (Kind::of(field.data_type())?, width);
            if let Kind::Half { is_high_half } = &mut kind {
                match half_empty.take() {
                    Some(shared) => (*is_high_half, word) = (true, shared),
                    None => half_empty = Some(word),
                }
            }
            width = width.max(word + 1);
            columns.push(KeyColumn::new(field.data_type(), kind, word));
        }
        (1..=COLUMNS_MAX).contains(&columns.len()).then(|| Self {
            columns,
            null_word: None,
            table: WordTable::new(width),
            packed: Vec::new(),
        })
    }

    /// Gives nearby buckets to keys that are close in their last word, instead of their first. The table must be new.
    pub fn cluster_by_last_word(&mut self) {
        let last = self.table.width() - 1;
        self.columns.iter_mut().for_each(|column| column.word = last - column.word);
    }

    /// Returns the number of distinct keys.
    pub fn len(&self) -> usize {
        self.table.len()
    }

    /// Returns the size of the table.
    pub fn bytes(&self) -> usize {
        self.table.bytes() + self.columns.iter().map(KeyColumn::bytes).sum::<usize>()
    }

    /// Sets `numbers` to the number of each row's key, and adds those that are new.
    pub fn intern(&mut self, keys: &[ArrayRef], numbers: &mut Vec<usize>) {
        if self.null_word.is_none() && keys.iter().any(|key| key.null_count() > 0) {
            self.null_word = Some(self.table.widen());
        }
        while let Err(column) = self.pack(keys) {
            self.columns[column].high_word = Some(self.table.widen());
        }
        self.table.intern(&self.packed, numbers);
    }

    /// Packs the keys of a batch. Fails with the first column that needs a high word.
    fn pack(&mut self, keys: &[ArrayRef]) -> Result<(), usize> {
        let width = self.table.width();
        self.packed.resize(keys[0].len() * width, 0);
        if self.null_word.is_some() {
            self.packed.fill(0);
        }
        for (index, (column, key)) in self.columns.iter_mut().zip(keys).enumerate() {
            if !column.pack(key, &mut self.packed, width) {
                return Err(index);
            }
            let Some((nulls, null_word)) = key.nulls().zip(self.null_word) else { continue };
            for row in (!nulls.inner()).set_indices() {
                let packed = &mut self.packed[row * width..][..width];
                column.clear(packed);
                packed[null_word] |= 1 << index;
            }
        }
        Ok(())
    }

    /// Returns the columns of the keys with these numbers.
    pub fn take(&self, numbers: &[u32]) -> Result<Vec<ArrayRef>> {
        let (width, keys) = (self.table.width(), self.table.take(numbers));
        let columns = self.columns.iter().enumerate();
        columns
            .map(|(index, column)| column.unpack(&keys, width, nulls(&keys, width, self.null_word, index)))
            .collect()
    }

    /// Returns the columns of all keys.
    pub fn into_columns(self) -> Result<Vec<ArrayRef>> {
        let (width, mut keys) = (self.table.width(), self.table.into_keys());
        let columns = self.columns.into_iter().enumerate().map(|(index, column)| {
            let nulls = nulls(&keys, width, self.null_word, index);
            column.into_values(&mut keys, width, nulls)
        });
        columns.collect()
    }
}

/// Returns the keys in which a column is NULL, if there are any.
fn nulls(keys: &[u64], width: usize, null_word: Option<usize>, column: usize) -> Option<NullBuffer> {
    let null_word = null_word?;
    let is_valid = |key| keys[key * width + null_word] >> column & 1 == 0;
    let nulls = NullBuffer::new(BooleanBuffer::collect_bool(keys.len() / width, is_valid));
    (nulls.null_count() > 0).then_some(nulls)
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use arrow::{
        array::{Decimal128Array, Int32Array, RecordBatch, StringViewArray, UInt32Array},
        compute::{cast, take_record_batch},
        datatypes::DataType,
    };

    use super::*;

    #[test]
    fn groups_are_found_again_after_their_keys_got_wider() {
        let largest = 10i128.pow(38) - 1;
        let rows = [
            (Some(-1), Some("8 bytes."), Some(-1), Some(i32::MIN)),
            (Some(-1), Some("more than 12 bytes"), Some(i64::MIN.into()), Some(0)),
            (Some(0), Some("8 bytes.."), Some(-1), Some(-1)),
            (Some(-1), Some("8 bytes."), Some(u64::MAX.into()), Some(i32::MIN)),
            (None, Some(""), Some(-largest), Some(7)),
            (Some(7), None, Some(largest), None),
            (None, None, None, None),
            (Some(0), Some(""), Some(0), Some(0)),
        ];
        let columns: [(&str, ArrayRef); 4] = [
            ("low", Arc::new(Int32Array::from_iter(rows.map(|row| row.0)))),
            ("string", Arc::new(StringViewArray::from_iter(rows.map(|row| row.1)))),
            ("decimal", Arc::new(Decimal128Array::from_iter(rows.map(|row| row.2)))),
            ("high", Arc::new(Int32Array::from_iter(rows.map(|row| row.3)))),
        ];
        let batch = RecordBatch::try_from_iter(columns).unwrap();
        let (mut keys, mut groups) = (PackedKeys::new(&batch.schema()).unwrap(), Vec::new());
        keys.cluster_by_last_word();
        for (count, width) in
            [3, 3, 4, 5, 6, 6, 6, 6].into_iter().enumerate().map(|(row, width)| (row + 1, width))
        {
            keys.intern(batch.slice(0, count).columns(), &mut groups);
            assert!(groups.iter().copied().eq(0..count));
            assert_eq!(keys.table.width(), width);
        }
        for numbers in [vec![], vec![7, 1, 5, 1, 2]] {
            let right = take_record_batch(&batch, &UInt32Array::from(numbers.clone())).unwrap();
            assert_eq!(keys.take(&numbers).unwrap(), right.columns());
        }
        assert_eq!(keys.into_columns().unwrap(), batch.columns());
    }

    #[test]
    fn narrow_columns_share_a_word() {
        let numbers =
            Int32Array::from(vec![Some(5), Some(-128), None, Some(0), Some(127), Some(0), Some(-128)]);
        let types = [DataType::Boolean, DataType::Int8, DataType::Int16, DataType::Date32];
        for (low, high) in types.iter().flat_map(|low| types.iter().map(move |high| (low, high))) {
            let column = |data_type, first| cast(&numbers, data_type).unwrap().slice(first, 6);
            let batch =
                RecordBatch::try_from_iter([("low", column(low, 1)), ("high", column(high, 0))]).unwrap();
            let (mut keys, mut numbers) = (PackedKeys::new(&batch.schema()).unwrap(), Vec::new());
            assert_eq!(keys.table.width(), 1);
            keys.intern(batch.columns(), &mut numbers);
            let numbers: Vec<_> = numbers.iter().map(|number| *number as u32).collect();
            assert_eq!(keys.take(&numbers).unwrap(), batch.columns(), "{low}, {high}");
        }
    }
}
