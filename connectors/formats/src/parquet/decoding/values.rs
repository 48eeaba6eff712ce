//! The values of a dictionary or a plain page, and how picked ones become an Arrow array.

use std::{ops::Range, sync::Arc};

use arrow::{
    array::{ArrayData, ArrayRef, BooleanArray, MAX_INLINE_VIEW_LEN, make_array, new_null_array},
    buffer::{BooleanBuffer, Buffer, NullBuffer},
    datatypes::{ArrowNativeType, BinaryViewType, DataType, StringViewType},
};
use bytes::Bytes;
use parquet::{basic::Type, errors::Result, schema::types::ColumnDescriptor};
use thalweg_plan::{lanes::first, unchecked};

use super::corrupt;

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
        let (mut end, mut all_lengths) = (0, 0);
        while views.len() < count_max {
            let head = u128::from_le_bytes(first(&bytes[end..]));
            let (start, length) = (end + 4, head as u32 as usize);
            if start + length > bytes.len().min(u32::MAX as usize) {
                break;
            }
            views.push(match head as u32 {
                short @ ..=MAX_INLINE_VIEW_LEN => head & u128::MAX >> (8 * (MAX_INLINE_VIEW_LEN - short)),
                _ => u128::from(head as u64) | (start as u128) << 96,
            });
            (end, all_lengths) = (start + length, all_lengths | length);
        }
        // Short lengths are ASCII, so the strings between them are valid if the whole is.
        let is_valid = |bytes| simdutf8::basic::from_utf8(bytes).is_ok();
        let is_valid = match all_lengths {
            _ if !is_text => true,
            ..0x80 => is_valid(&bytes[..end]),
            _ => {
                let mut end = 0;
                views.iter().all(|view| {
                    let start = end + 4;
                    end = start + *view as u32 as usize;
                    is_valid(&bytes[start..end])
                })
            }
        };
        if !is_valid {
            return Err(corrupt("a string is not UTF-8"));
        }
        // An array whose strings all lie in their views is compared faster, and does not keep the page.
        let has_long = views.iter().any(|view| *view as u32 > MAX_INLINE_VIEW_LEN);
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
