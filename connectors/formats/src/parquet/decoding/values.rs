//! The values of a dictionary or a plain page, and how picked ones become an Arrow array.

use std::{hint::select_unpredictable, ops::Range, sync::Arc};

use arrow::{
    array::{ArrayData, ArrayRef, BooleanArray, MAX_INLINE_VIEW_LEN, make_array, new_null_array},
    buffer::{BooleanBuffer, Buffer, NullBuffer},
    datatypes::{ArrowNativeType, BinaryViewType, DataType, StringViewType},
};
use bytes::Bytes;
use parquet::{basic::Type, errors::Result, schema::types::ColumnDescriptor};
use thalweg_plan::{
    lanes::{first, prefetch},
    unchecked,
};

use super::corrupt;

/// The highest bit of each byte of a string's length.
const NOT_ASCII: u32 = 0x8080_8080;
/// Text is checked in sections of about this size, while those are still in the processor's cache.
const SECTION_BYTES: usize = 16 << 10;
const PREFETCH_BYTES: usize = 2 << 10;
/// For each length, the bits of a view that an inline string uses.
const INLINE_BITS: [u128; MAX_INLINE_VIEW_LEN as usize + 1] = {
    let (mut bits, mut length) = ([u128::MAX; _], MAX_INLINE_VIEW_LEN as usize);
    while length > 0 {
        bits[length - 1] = bits[length] >> 8;
        length -= 1;
    }
    bits
};

/// How a column's values are stored, and which Arrow type they become.
#[derive(Clone, Debug)]
pub struct Layout {
    pub kind: Kind,
    pub data_type: DataType,
}

/// The ways from stored bytes to Arrow's.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Kind {
    Boolean,
    Int8,
    Int16,
    Bits32,
    Bits64,
    DecimalOf32,
    DecimalOf64,
    /// A decimal of this many bytes, the highest first.
    DecimalOfBytes(usize),
    FixedBytes(usize),
    Views,
}

/// Returns whether a table's column of this type can be decoded here, if its files store it in a usual way.
pub fn is_flat(data_type: &DataType) -> bool {
    data_type.is_primitive()
        || matches!(data_type, DataType::Boolean | DataType::Utf8View | DataType::BinaryView)
}

impl Layout {
    /// Returns `None` for a pair of types that is left to the Parquet library.
    pub fn of(column: &ColumnDescriptor, data_type: &DataType) -> Option<Self> {
        use DataType::*;
        let width = usize::try_from(column.type_length()).unwrap_or(0);
        let kind = match (column.physical_type(), data_type) {
            _ if column.max_rep_level() > 0 || column.max_def_level() > 1 => return None,
            (Type::BOOLEAN, Boolean) => Kind::Boolean,
            (Type::INT32, Int8 | UInt8) => Kind::Int8,
            (Type::INT32, Int16 | UInt16) => Kind::Int16,
            (Type::INT32, Int32 | UInt32 | Date32 | Time32(_)) | (Type::FLOAT, Float32) => Kind::Bits32,
            (Type::INT64, Int64 | UInt64 | Timestamp(..) | Time64(_)) | (Type::DOUBLE, Float64) => {
                Kind::Bits64
            }
            (Type::INT32, Decimal128(..)) => Kind::DecimalOf32,
            (Type::INT64, Decimal128(..)) => Kind::DecimalOf64,
            (Type::FIXED_LEN_BYTE_ARRAY, Decimal128(..)) if (1..=16).contains(&width) => {
                Kind::DecimalOfBytes(width)
            }
            (Type::FIXED_LEN_BYTE_ARRAY, FixedSizeBinary(_)) if (1..=16).contains(&width) => {
                Kind::FixedBytes(width)
            }
            (Type::BYTE_ARRAY, Utf8View | BinaryView) => Kind::Views,
            _ => return None,
        };
        Some(Self { kind, data_type: data_type.clone() })
    }
}

/// Positions in [`Values`]. A range is copied without a lookup for each row.
#[derive(Clone)]
pub enum Positions<'a> {
    Range(Range<usize>),
    Codes(&'a [u32]),
}

impl Positions<'_> {
    fn len(&self) -> usize {
        match self {
            Positions::Range(range) => range.len(),
            Positions::Codes(codes) => codes.len(),
        }
    }

    #[inline(always)]
    fn collect<T: Copy, U>(&self, all: &[T], convert: impl Fn(T) -> U) -> Vec<U> {
        match self {
            Positions::Range(range) => all[range.clone()].iter().map(|value| convert(*value)).collect(),
            Positions::Codes(codes) => codes.iter().map(|code| convert(all[*code as usize])).collect(),
        }
    }

    fn positions(&self) -> impl Iterator<Item = usize> {
        (0..self.len()).map(move |row| match self {
            Positions::Range(range) => range.start + row,
            Positions::Codes(codes) => codes[row] as usize,
        })
    }
}

/// Values in Parquet's plain encoding. Those of booleans are always `false` and `true`.
pub struct Values {
    bytes: Bytes,
    /// For strings, a view of each into `bytes`.
    views: Vec<u128>,
    count: usize,
}

impl Values {
    /// Takes up to `count_max` values from the start of `bytes`.
    pub fn new(layout: &Layout, bytes: Bytes, count_max: usize) -> Result<Self> {
        let width = match layout.kind {
            Kind::Boolean => return Ok(Self { bytes: Bytes::new(), views: Vec::new(), count: 2 }),
            Kind::Views => return Self::of_strings(bytes, count_max, layout.data_type == DataType::Utf8View),
            Kind::Int8 | Kind::Int16 | Kind::Bits32 | Kind::DecimalOf32 => 4,
            Kind::Bits64 | Kind::DecimalOf64 => 8,
            Kind::DecimalOfBytes(width) | Kind::FixedBytes(width) => width,
        };
        Ok(Self { count: count_max.min(bytes.len() / width), bytes, views: Vec::new() })
    }

    /// Each string follows its length, which has four bytes.
    fn of_strings(bytes: Bytes, count_max: usize, is_text: bool) -> Result<Self> {
        let mut views = Vec::with_capacity(count_max.min(bytes.len() / 4));
        let check =
            |section: Range<usize>| match !is_text || simdutf8::basic::from_utf8(&bytes[section]).is_ok() {
                true => Ok(()),
                false => Err(corrupt("a string is not UTF-8")),
            };
        let (mut end, mut checked, mut longest) = (0, 0, 0);
        while views.len() < count_max {
            let head = u128::from_le_bytes(first(&bytes[end..]));
            let (start, length) = (end + 4, head as u32);
            if start + length as usize > bytes.len().min(u32::MAX as usize) {
                break;
            }
            // Each length says where the next one is, so the processor cannot load ahead by itself.
            prefetch(&bytes, end + PREFETCH_BYTES);
            prefetch(&bytes, end + PREFETCH_BYTES + 64);
            let inline = head & INLINE_BITS[length.min(MAX_INLINE_VIEW_LEN) as usize];
            let in_page = u128::from(head as u64) | (start as u128) << 96;
            views.push(select_unpredictable(length <= MAX_INLINE_VIEW_LEN, inline, in_page));
            // The strings of a section are valid if the whole is, and the lengths between them are ASCII.
            if length & NOT_ASCII != 0 || end > checked + SECTION_BYTES {
                check(checked..end)?;
                checked = start;
            }
            (end, longest) = (start + length as usize, longest.max(length));
        }
        check(checked..end)?;
        // An array whose strings all lie in their views is compared faster, and does not keep the page.
        let has_long = longest > MAX_INLINE_VIEW_LEN;
        Ok(Self { bytes: if has_long { bytes } else { Bytes::new() }, count: views.len(), views })
    }

    pub fn len(&self) -> usize {
        self.count
    }

    /// Copies values into an array. Each pick must be below [`Self::len`], unless there are no values at all.
    pub fn pick(
        &self,
        layout: &Layout,
        picks: &Positions<'_>,
        nulls: Option<NullBuffer>,
    ) -> Result<ArrayRef> {
        if self.count == 0 {
            return Ok(new_null_array(&layout.data_type, picks.len()));
        }
        let buffer = match layout.kind {
            Kind::Boolean => {
                let bits = BooleanBuffer::from_iter(picks.positions().map(|position| position == 1));
                return Ok(Arc::new(BooleanArray::new(bits, nulls)));
            }
            Kind::Views => return Ok(self.pick_strings(layout, picks, nulls)),
            Kind::Int8 => self.numbers(picks, |bytes| i32::from_le_bytes(bytes) as i8),
            Kind::Int16 => self.numbers(picks, |bytes| i32::from_le_bytes(bytes) as i16),
            Kind::Bits32 => self.numbers(picks, i32::from_le_bytes),
            Kind::Bits64 => self.numbers(picks, i64::from_le_bytes),
            Kind::DecimalOf32 => self.numbers(picks, |bytes| i128::from(i32::from_le_bytes(bytes))),
            Kind::DecimalOf64 => self.numbers(picks, |bytes| i128::from(i64::from_le_bytes(bytes))),
            Kind::DecimalOfBytes(width) => {
                let value =
                    |at: usize| i128::from_be_bytes(first(&self.bytes[at * width..])) >> (128 - 8 * width);
                Buffer::from_vec(picks.positions().map(value).collect())
            }
            Kind::FixedBytes(width) => {
                let mut bytes = Vec::with_capacity(picks.len() * width);
                picks.positions().for_each(|at| bytes.extend_from_slice(&self.bytes[at * width..][..width]));
                Buffer::from_vec(bytes)
            }
        };
        let data = ArrayData::builder(layout.data_type.clone()).len(picks.len()).add_buffer(buffer);
        Ok(make_array(data.nulls(nulls).build()?))
    }

    fn numbers<const N: usize, T: ArrowNativeType>(
        &self,
        picks: &Positions<'_>,
        read: impl Fn([u8; N]) -> T,
    ) -> Buffer {
        Buffer::from_vec(picks.collect(self.bytes.as_chunks().0, read))
    }

    fn pick_strings(&self, layout: &Layout, picks: &Positions<'_>, nulls: Option<NullBuffer>) -> ArrayRef {
        let views = picks.collect(&self.views, |view| view).into();
        let buffers = if self.bytes.is_empty() { vec![] } else { vec![Buffer::from(self.bytes.clone())] };
        assert!(nulls.as_ref().is_none_or(|nulls| nulls.len() == picks.len()));
        // SAFETY: `of_strings` made each view, with zeros behind an inline string, and with the prefix and
        // offset in the only buffer for a longer one. It has checked that text is UTF-8.
        unsafe {
            match layout.data_type {
                DataType::Utf8View => Arc::new(unchecked::views::<StringViewType>(views, buffers, nulls)),
                _ => Arc::new(unchecked::views::<BinaryViewType>(views, buffers, nulls)),
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use arrow::array::AsArray as _;
    use proptest::{collection::vec, prelude::*, sample::select};

    use super::*;

    proptest! {
        /// A length of 169 starts with the byte that would complete a cut `é` before it.
        #[test]
        fn a_page_is_text_only_if_each_string_is(
            lengths in vec(select(&[0, 1, 12, 13, 127, 128, 169, 256, 20_000, 0x8000][..]), 1..12),
            cut in 0..24usize,
        ) {
            let text = |length: usize| ("a".repeat(length % 2) + &"é".repeat(length / 2)).into_bytes();
            let mut strings: Vec<_> = lengths.into_iter().map(text).collect();
            strings.get_mut(cut).and_then(Vec::pop);
            let page = strings.iter().flat_map(|string| [&(string.len() as u32).to_le_bytes()[..], string].concat());
            let layout = Layout { kind: Kind::Views, data_type: DataType::Utf8View };
            let found = Values::new(&layout, page.collect(), strings.len()).ok().map(|values| {
                let array = values.pick(&layout, &Positions::Range(0..values.len()), None).unwrap();
                array.to_data().validate_full().unwrap();
                array.as_string_view().iter().flatten().map(str::to_owned).collect::<Vec<_>>()
            });
            prop_assert!(found == strings.into_iter().map(|string| String::from_utf8(string).ok()).collect());
        }
    }
}
