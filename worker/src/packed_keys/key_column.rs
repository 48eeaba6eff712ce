//! How the values of one key column lie in the words of a packed key.

use arrow::{
    array::{Array as _, ArrayData, ArrayRef, AsArray as _, MAX_INLINE_VIEW_LEN, make_array},
    buffer::{Buffer, NullBuffer},
    datatypes::DataType,
};
use datafusion::error::Result;

use super::string_codes::{StringCodes, short_code};

/// Turns values into codes of up to 128 bits, most of which fit in one word.
pub struct KeyColumn {
    data_type: DataType,
    pub kind: Kind,
    pub word: usize,
    /// Where the high words of the codes lie, once one of them was not zero.
    pub high_word: Option<usize>,
}

/// What a column's codes are made of.
pub enum Kind {
    /// Up to 32 bits. Two such columns share a word, and the one that is packed first has the low half.
    Half {
        is_high_half: bool,
    },
    Bits64,
    Decimals,
    Strings(StringCodes),
}

impl Kind {
    /// Returns `None` for types without a code. Floats are among those, because `-0.0` equals `0.0`.
    pub fn of(data_type: &DataType) -> Option<Self> {
        match (data_type, data_type.primitive_width()) {
            (DataType::Utf8View, _) => Some(Self::Strings(StringCodes::default())),
            (DataType::Decimal128(..), _) => Some(Self::Decimals),
            _ if data_type.is_floating() => None,
            (DataType::Boolean, _) | (_, Some(..=4)) => Some(Self::Half { is_high_half: false }),
            (_, Some(8)) => Some(Self::Bits64),
            _ => None,
        }
    }
}

impl KeyColumn {
    /// Places a column at `word`.
    pub fn new(data_type: &DataType, kind: Kind, word: usize) -> Self {
        Self { data_type: data_type.clone(), kind, word, high_word: None }
    }

    /// Returns the size of the column's long strings.
    pub fn bytes(&self) -> usize {
        match &self.kind {
            Kind::Strings(strings) => strings.bytes(),
            _ => 0,
        }
    }

    /// Writes the codes into keys of `width` words. Returns `false` if they need a high word and have none.
    pub fn pack(&mut self, values: &ArrayRef, keys: &mut [u64], width: usize) -> bool {
        let (data, word, high_word) = (values.to_data(), self.word, self.high_word);
        let keys = keys.chunks_exact_mut(width);
        match &mut self.kind {
            Kind::Half { is_high_half } => {
                let is_high_half = *is_high_half;
                let set = |key: &mut [u64], code: u32| match is_high_half {
                    true => key[word] |= u64::from(code) << 32,
                    false => key[word] = code.into(),
                };
                match self.data_type.primitive_width() {
                    None => {
                        keys.zip(values.as_boolean().values()).for_each(|(key, value)| set(key, value.into()))
                    }
                    Some(1) => {
                        keys.zip(data.buffer::<u8>(0)).for_each(|(key, value)| set(key, (*value).into()))
                    }
                    Some(2) => {
                        keys.zip(data.buffer::<u16>(0)).for_each(|(key, value)| set(key, (*value).into()))
                    }
                    Some(_) => keys.zip(data.buffer::<u32>(0)).for_each(|(key, value)| set(key, *value)),
                }
            }
            Kind::Bits64 => keys.zip(data.buffer::<u64>(0)).for_each(|(key, value)| key[word] = *value),
            Kind::Decimals => {
                return write(
                    keys.zip(data.buffer::<u128>(0).iter().copied().map(flip_sign)),
                    word,
                    high_word,
                );
            }
            Kind::Strings(codes) => {
                let strings = values.as_string_view();
                let has_long = !strings.data_buffers().is_empty()
                    && strings.lengths().any(|length| length > MAX_INLINE_VIEW_LEN);
                return match has_long {
                    true => write(keys.zip(codes.intern(strings)), word, high_word),
                    false => write(keys.zip(strings.views().iter().map(short_code)), word, high_word),
                };
            }
        }
        true
    }

    /// Sets the column's code in a key to zero.
    pub fn clear(&self, key: &mut [u64]) {
        key[self.word] &= match self.kind {
            Kind::Half { is_high_half: true } => u64::from(u32::MAX),
            _ => 0,
        };
        self.high_word.into_iter().for_each(|word| key[word] = 0);
    }

    /// Returns a copy of the column's values in keys of `width` words, which it must have packed.
    pub fn unpack(&self, words: &[u64], width: usize, nulls: Option<NullBuffer>) -> Result<ArrayRef> {
        let (keys, word) = (words.chunks_exact(width), self.word);
        let code = |key| read(key, word, self.high_word);
        let values = match &self.kind {
            Kind::Half { is_high_half } => {
                let halves = keys.map(|key| (key[word] >> (32 * u32::from(*is_high_half))) as u32);
                match self.data_type.primitive_width() {
                    None => halves.map(|half| half != 0).collect(),
                    Some(1) => Buffer::from_vec(halves.map(|half| half as u8).collect()),
                    Some(2) => Buffer::from_vec(halves.map(|half| half as u16).collect()),
                    Some(_) => Buffer::from_vec(halves.collect()),
                }
            }
            Kind::Bits64 => Buffer::from_vec(keys.map(|key| key[word]).collect()),
            Kind::Decimals => Buffer::from_vec(keys.map(code).map(flip_sign).collect()),
            // SAFETY: `pack` has written each code, or `clear` has set it to zero.
            Kind::Strings(codes) => return Ok(unsafe { codes.strings(keys.map(code), nulls) }),
        };
        self.array(values, words.len() / width, nulls)
    }

    /// Like [`Self::unpack`], but takes the long strings, and the words if they are just the values.
    pub fn into_values(
        self,
        words: &mut Vec<u64>,
        width: usize,
        nulls: Option<NullBuffer>,
    ) -> Result<ArrayRef> {
        match self.kind {
            Kind::Bits64 if width == 1 => {
                let count = words.len();
                self.array(Buffer::from_vec(std::mem::take(words)), count, nulls)
            }
            Kind::Strings(strings) => {
                let codes = words.chunks_exact(width).map(|key| read(key, self.word, self.high_word));
                // SAFETY: `pack` has written each code, or `clear` has set it to zero.
                Ok(unsafe { strings.into_strings(codes, nulls) })
            }
            _ => self.unpack(words, width, nulls),
        }
    }

    fn array(&self, values: Buffer, count: usize, nulls: Option<NullBuffer>) -> Result<ArrayRef> {
        let data = ArrayData::builder(self.data_type.clone()).len(count).add_buffer(values).nulls(nulls);
        Ok(make_array(data.build()?))
    }
}

fn read(key: &[u64], word: usize, high_word: Option<usize>) -> u128 {
    u128::from(key[word]) | u128::from(high_word.map_or(0, |high_word| key[high_word])) << 64
}

/// Writes each code into its key. Returns whether all of it had a place.
#[inline(always)]
fn write<'a>(
    codes: impl Iterator<Item = (&'a mut [u64], u128)>,
    word: usize,
    high_word: Option<usize>,
) -> bool {
    let mut lost = 0;
    for (key, code) in codes {
        key[word] = code as u64;
        match high_word {
            Some(high_word) => key[high_word] = (code >> 64) as u64,
            None => lost |= (code >> 64) as u64,
        }
    }
    lost == 0
}

/// Makes the high word of a number zero if it only extends the sign of the low one, or undoes that.
fn flip_sign(number: u128) -> u128 {
    number ^ ((number as i64 >> 63) as u128) << 64
}
