//! Collects the decoded values of one column, and builds its array.

use std::sync::Arc;

use arrow::{
    array::{
        ArrayRef, BinaryArray, Decimal128Array, Float64Array, Int64Array, IntervalMonthDayNanoArray,
        ListArray, MapArray, NullArray, NullBufferBuilder, StringViewArray, StructArray,
    },
    buffer::{NullBuffer, OffsetBuffer},
    datatypes::{DataType, FieldRef, IntervalMonthDayNano},
    error::ArrowError,
};

use super::schema::field_path;
use crate::{
    schema::{cast, children, type_text},
    views::Views,
};

/// The size of Avro's `duration`: months, days and milliseconds.
pub(super) const DURATION_BYTES: usize = 12;

/// Whether a decimal with more digits than its type is an error.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Precision {
    Checked,
    /// The type is the writer's own.
    Trusted,
}

/// The values of a column or of a nested field. Its type decides which of the buffers are used.
pub struct ColumnBuilder {
    /// Such as `address.city`. It is empty for the row itself.
    pub path: String,
    pub field: FieldRef,
    pub nulls: NullBufferBuilder,
    /// Also holds booleans, dates and times.
    pub integers: Vec<i64>,
    pub floats: Vec<f64>,
    pub decimals: Vec<i128>,
    pub bytes: Vec<u8>,
    /// Where each string ends in `bytes`, or each array or map in `children`.
    offsets: Vec<i32>,
    /// The fields of a row, the element of an array, or the key and the value of a map.
    pub children: Vec<ColumnBuilder>,
}

impl ColumnBuilder {
    /// Creates an empty column with room for `rows` values.
    pub fn new(field: &FieldRef, path: String, rows: usize) -> Self {
        let child = |child: &FieldRef| match field.data_type() {
            DataType::Struct(_) => Self::new(child, field_path(&path, child.name()), rows),
            _ => Self::new(child, path.clone(), rows),
        };
        let mut column = Self {
            children: children(field.data_type()).iter().map(child).collect(),
            path,
            field: Arc::clone(field),
            nulls: NullBufferBuilder::new(rows),
            integers: Vec::new(),
            floats: Vec::new(),
            decimals: Vec::new(),
            bytes: Vec::new(),
            offsets: vec![0],
        };
        match field.data_type() {
            DataType::Struct(_) => {}
            other if has_offsets(other) => column.offsets.reserve(rows),
            DataType::Float32 | DataType::Float64 => column.floats.reserve(rows),
            DataType::Decimal128(..) => column.decimals.reserve(rows),
            _ => column.integers.reserve(rows),
        }
        column
    }

    /// Appends a string or bytes, without noting that the value is valid.
    #[inline]
    pub fn push_bytes(&mut self, bytes: &[u8]) -> Result<(), String> {
        self.bytes.extend_from_slice(bytes);
        self.push_offset(self.bytes.len())
    }

    /// Ends an array or a map after the items that were appended to the children.
    pub fn end_items(&mut self) -> Result<(), String> {
        self.push_offset(self.children[0].nulls.len())
    }

    #[inline]
    fn push_offset(&mut self, end: usize) -> Result<(), String> {
        self.offsets.push(i32::try_from(end).map_err(|_| format!("column `{}` exceeds 2 GB", self.path))?);
        Ok(())
    }

    /// Appends NULL.
    pub fn push_null(&mut self) {
        self.nulls.append_null();
        match self.field.data_type() {
            DataType::Struct(_) => self.children.iter_mut().for_each(Self::push_null),
            other if has_offsets(other) => {
                self.offsets.push(self.offsets[self.offsets.len() - 1]);
            }
            DataType::Float32 | DataType::Float64 => self.floats.push(0.0),
            DataType::Decimal128(..) => self.decimals.push(0),
            _ => self.integers.push(0),
        }
    }

    /// Builds the array. Fails if a value does not fit the column's type.
    pub fn finish(mut self, precision: Precision) -> Result<ArrayRef, String> {
        let children = std::mem::take(&mut self.children).into_iter().map(|child| child.finish(precision));
        let children = children.collect::<Result<_, _>>()?;
        let path = std::mem::take(&mut self.path);
        let field = Arc::clone(&self.field);
        self.array(children, precision).map_err(|_| match field.data_type() {
            DataType::Utf8View => format!("its value for column `{path}` is not UTF-8"),
            other => format!("its value for column `{path}` does not fit {}", type_text(other)),
        })
    }

    fn array(mut self, mut arrays: Vec<ArrayRef>, check: Precision) -> Result<ArrayRef, ArrowError> {
        // Operators account for the capacity of a buffer.
        self.integers.shrink_to_fit();
        self.floats.shrink_to_fit();
        self.decimals.shrink_to_fit();
        self.offsets.shrink_to_fit();
        let length = self.nulls.len();
        let nulls = self.nulls.finish();
        let data_type = self.field.data_type();
        let offsets = OffsetBuffer::new(self.offsets.into());
        let array: ArrayRef = match data_type {
            DataType::Struct(fields) => {
                Arc::new(StructArray::try_new_with_length(fields.clone(), arrays, nulls, length)?)
            }
            DataType::List(item) => {
                Arc::new(ListArray::try_new(Arc::clone(item), offsets, arrays.remove(0), nulls)?)
            }
            DataType::Map(field, is_sorted) => {
                let entries = StructArray::try_new(children(data_type).into(), arrays, None)?;
                Arc::new(MapArray::try_new(Arc::clone(field), offsets, entries, nulls, *is_sorted)?)
            }
            DataType::Null => Arc::new(NullArray::new(length)),
            DataType::Utf8View => {
                let strings = strings(&self.bytes, &offsets, nulls);
                Arc::new(strings.ok_or_else(|| ArrowError::AvroError("a string is not UTF-8".to_owned()))?)
            }
            DataType::Interval(_) => {
                let stored = BinaryArray::try_new(offsets, self.bytes.into(), nulls)?;
                Arc::new(IntervalMonthDayNanoArray::from_iter(stored.iter().map(|bytes| duration(bytes?))))
            }
            DataType::Binary | DataType::FixedSizeBinary(_) => {
                Arc::new(BinaryArray::try_new(offsets, self.bytes.into(), nulls)?)
            }
            DataType::Float32 | DataType::Float64 => {
                Arc::new(Float64Array::try_new(self.floats.into(), nulls)?)
            }
            DataType::Decimal128(precision, scale) => {
                let decimals = Decimal128Array::try_new(self.decimals.into(), nulls)?;
                let decimals = decimals.with_precision_and_scale(*precision, *scale)?;
                if check == Precision::Checked {
                    decimals.validate_decimal_precision(*precision)?;
                }
                Arc::new(decimals)
            }
            _ => Arc::new(Int64Array::try_new(self.integers.into(), nulls)?),
        };
        match data_type {
            DataType::Date32 | DataType::Time32(_) => cast(&cast(&array, &DataType::Int32)?, data_type),
            _ => cast(&array, data_type),
        }
    }
}

fn has_offsets(data_type: &DataType) -> bool {
    use DataType::{Binary, FixedSizeBinary, Interval, List, Map, Utf8View};
    matches!(data_type, Utf8View | Binary | FixedSizeBinary(_) | Interval(_) | List(_) | Map(..))
}

fn strings(bytes: &[u8], offsets: &[i32], nulls: Option<NullBuffer>) -> Option<StringViewArray> {
    let text = simdutf8::basic::from_utf8(bytes).ok()?;
    let mut views = Views::default();
    views.reserve(offsets.len() - 1);
    for pair in offsets.windows(2) {
        if !text.is_char_boundary(pair[1] as usize) {
            return None;
        }
        views.push(text, pair[0] as usize, pair[1] as usize);
    }
    Some(views.finish(nulls))
}

fn duration(bytes: &[u8]) -> Option<IntervalMonthDayNano> {
    let &[months, days, millis] = bytes.as_chunks().0 else { return None };
    let nanos = i64::from(u32::from_le_bytes(millis)) * 1_000_000;
    Some(IntervalMonthDayNano::new(i32::from_le_bytes(months), i32::from_le_bytes(days), nanos))
}
