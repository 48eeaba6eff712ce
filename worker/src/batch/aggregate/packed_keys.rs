//! The keys of an aggregate's groups, if each column's values can be compared as one or two words.

use std::sync::Arc;

use arrow::{
    array::{Array as _, ArrayData, ArrayRef, AsArray as _, StringViewArray, make_array},
    buffer::{BooleanBuffer, Buffer, NullBuffer},
    datatypes::{DataType, Schema},
};
use datafusion::error::Result;

use super::{
    long_strings::{INLINE_BYTES_MAX, LongStrings},
    word_table::WordTable,
};

/// Each column has a bit in the word that says which are NULL.
const COLUMNS_MAX: usize = 64;

/// Numbers the groups in the order of their first rows.
pub struct PackedKeys {
    columns: Vec<KeyColumn>,
    /// The words of all columns. After the first NULL, keys have one more, with a bit for each column.
    value_words: usize,
    table: WordTable,
    /// The keys of the last batch.
    packed: Vec<u64>,
}

struct KeyColumn {
    data_type: DataType,
    first_word: usize,
    kind: Kind,
}

enum Kind {
    Bits32,
    Bits64,
    Bits128,
    Strings(LongStrings),
}

impl PackedKeys {
    /// Returns `None` if a column has another type. Floats are among those, because `-0.0` equals `0.0`.
    pub fn new(keys: &Schema) -> Option<Self> {
        let mut value_words = 0;
        let columns = keys.fields().iter().map(|field| {
            let (kind, words) = match (field.data_type(), field.data_type().primitive_width()) {
                (DataType::Utf8View, _) => (Kind::Strings(LongStrings::new()), 2),
                (DataType::Float32 | DataType::Float64, _) => return None,
                (_, Some(4)) => (Kind::Bits32, 1),
                (_, Some(8)) => (Kind::Bits64, 1),
                (DataType::Decimal128(..), _) => (Kind::Bits128, 2),
                _ => return None,
            };
            value_words += words;
            Some(KeyColumn { data_type: field.data_type().clone(), first_word: value_words - words, kind })
        });
        let columns = columns.collect::<Option<Vec<_>>>().filter(|columns| columns.len() <= COLUMNS_MAX)?;
        // A string by itself needs only one table, as DataFusion has it.
        let is_one_string = matches!(columns[..], [KeyColumn { kind: Kind::Strings(_), .. }]);
        (!is_one_string).then(|| Self {
            columns,
            value_words,
            table: WordTable::new(value_words),
            packed: Vec::new(),
        })
    }

    /// Returns the number of groups.
    pub fn len(&self) -> usize {
        self.table.len()
    }

    pub fn bytes(&self) -> usize {
        let strings = self.columns.iter().map(|column| match &column.kind {
            Kind::Strings(strings) => strings.bytes(),
            _ => 0,
        });
        self.table.bytes() + strings.sum::<usize>()
    }

    /// Sets `groups` to the group of each row, and adds those that are new.
    pub fn intern(&mut self, keys: &[ArrayRef], groups: &mut Vec<usize>) {
        if self.table.width() == self.value_words && keys.iter().any(|key| key.null_count() > 0) {
            self.table.widen();
        }
        let width = self.table.width();
        self.packed.resize(keys[0].len() * width, 0);
        if width > self.value_words {
            self.packed.fill(0);
        }
        for (index, (column, key)) in self.columns.iter_mut().zip(keys).enumerate() {
            let words = column.pack(key, &mut self.packed, width);
            let nulls = key.nulls().filter(|nulls| nulls.null_count() > 0).map(|nulls| !nulls.inner());
            for row in nulls.iter().flat_map(BooleanBuffer::set_indices) {
                let packed = &mut self.packed[row * width..][..width];
                packed[column.first_word..][..words].fill(0);
                packed[self.value_words] |= 1 << index;
            }
        }
        self.table.intern(&self.packed, groups);
    }

    /// Returns the key columns of all groups.
    pub fn into_columns(self) -> Result<Vec<ArrayRef>> {
        let (width, groups, mut keys) = (self.table.width(), self.table.len(), self.table.into_keys());
        let columns = self.columns.into_iter().enumerate().map(|(index, column)| {
            let is_valid = |group| keys[group * width + self.value_words] >> index & 1 == 0;
            let nulls = (width > self.value_words).then(|| BooleanBuffer::collect_bool(groups, is_valid));
            column.unpack(&mut keys, width, nulls.map(NullBuffer::new).filter(|nulls| nulls.null_count() > 0))
        });
        columns.collect()
    }
}

impl KeyColumn {
    /// Writes the values into keys of `width` words. Returns how many words each has.
    fn pack(&mut self, values: &ArrayRef, keys: &mut [u64], width: usize) -> usize {
        let (data, first) = (values.to_data(), self.first_word);
        let keys = keys.chunks_exact_mut(width);
        let halves = |(key, value): (&mut [u64], &u128)| {
            key[first..first + 2].copy_from_slice(&[*value as u64, (*value >> 64) as u64]);
        };
        match &mut self.kind {
            Kind::Bits32 => {
                keys.zip(data.buffer::<u32>(0)).for_each(|(key, value)| key[first] = (*value).into())
            }
            Kind::Bits64 => keys.zip(data.buffer::<u64>(0)).for_each(|(key, value)| key[first] = *value),
            Kind::Bits128 => keys.zip(data.buffer::<u128>(0)).for_each(halves),
            Kind::Strings(long) => {
                let strings = values.as_string_view();
                match !strings.data_buffers().is_empty()
                    && strings.lengths().any(|length| length > INLINE_BYTES_MAX)
                {
                    true => keys.zip(&long.intern(strings)).for_each(halves),
                    false => keys.zip(strings.views().iter()).for_each(halves),
                }
            }
        }
        if matches!(self.kind, Kind::Bits32 | Kind::Bits64) { 1 } else { 2 }
    }

    fn unpack(self, words: &mut Vec<u64>, width: usize, nulls: Option<NullBuffer>) -> Result<ArrayRef> {
        let (first, groups) = (self.first_word, words.len() / width);
        let whole = |key: &[u64]| u128::from(key[first]) | u128::from(key[first + 1]) << 64;
        let values = match self.kind {
            Kind::Bits32 => {
                Buffer::from_vec(words.chunks_exact(width).map(|key| key[first] as u32).collect())
            }
            Kind::Bits64 if width == 1 => Buffer::from_vec(std::mem::take(words)),
            Kind::Bits64 => Buffer::from_vec(words.chunks_exact(width).map(|key| key[first]).collect()),
            Kind::Bits128 => Buffer::from_vec(words.chunks_exact(width).map(whole).collect()),
            Kind::Strings(long) => {
                let views = words.chunks_exact(width).map(whole).collect::<Vec<_>>().into();
                // SAFETY: each view is zeros, or the inline view of a valid array, or `long` has made it for
                // its copy of a valid string. `nulls` has a bit for each.
                return Ok(Arc::new(unsafe {
                    StringViewArray::new_unchecked(views, long.into_buffers(), nulls)
                }));
            }
        };
        Ok(make_array(
            ArrayData::builder(self.data_type).len(groups).add_buffer(values).nulls(nulls).build()?,
        ))
    }
}
