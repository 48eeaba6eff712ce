//! Collects chosen rows of many arrays in one new array, with a single copy. Arrow's `take` followed by its
//! `concat` needs two, and copies each short string with a call of its own.

use std::{mem::take, sync::Arc};

use arrow::{
    array::{
        Array, ArrayData, ArrayRef, AsArray as _, ByteView, MAX_INLINE_VIEW_LEN, NullBufferBuilder,
        StringArray, StringViewArray, UInt32Array, make_array,
    },
    buffer::{BooleanBuffer, Buffer, NullBuffer},
    compute,
    datatypes::{ArrowNativeType, DataType},
    error::ArrowError,
};
use thalweg_plan::unchecked;

/// A string up to this length is copied with the bytes that follow it, which takes one instruction.
const SHORT_BYTES: usize = 16;
/// A view's offset has 32 bits, so its strings go on in a new buffer after this many bytes.
const VIEWED_BYTES_MAX: usize = 1 << 30;
/// Strings of this size in all get a buffer of their own, because a buffer that grows copies them again.
const OWN_BUFFER_BYTES_MIN: usize = 16 << 10;

/// One column of a batch that is being filled.
pub struct ColumnGatherer {
    data_type: DataType,
    values: Values,
    nulls: NullBufferBuilder,
}

enum Values {
    Bytes4(Vec<i32>),
    Bytes8(Vec<i64>),
    Bytes16(Vec<i128>),
    Strings(Strings),
    Views(Views),
    /// Any other type is left to Arrow, with its NULLs.
    Pieces(Vec<ArrayRef>),
}

impl ColumnGatherer {
    /// Creates an empty column with room for `rows` rows.
    pub fn new(data_type: &DataType, rows: usize) -> Self {
        let values = match (data_type, data_type.primitive_width()) {
            (DataType::Utf8, _) => Values::Strings(Strings::new(rows)),
            (DataType::Utf8View, _) => Values::Views(Views::new(rows)),
            // Their fields are aligned less strictly than a number of the same size.
            (DataType::Interval(_), _) => Values::Pieces(Vec::new()),
            (_, Some(4)) => Values::Bytes4(Vec::with_capacity(rows)),
            (_, Some(8)) => Values::Bytes8(Vec::with_capacity(rows)),
            (_, Some(16)) => Values::Bytes16(Vec::with_capacity(rows)),
            _ => Values::Pieces(Vec::new()),
        };
        Self { data_type: data_type.clone(), values, nulls: NullBufferBuilder::new(rows) }
    }

    /// Appends these rows of `column`.
    pub fn push(&mut self, column: &ArrayRef, rows: &UInt32Array) -> Result<(), ArrowError> {
        if column.data_type() != &self.data_type {
            let (found, expected) = (column.data_type(), &self.data_type);
            return Err(ArrowError::SchemaError(format!("a column of {expected} was given {found}")));
        }
        let numbers = rows.values();
        match &mut self.values {
            Values::Bytes4(values) => gather(values, &column.to_data(), numbers),
            Values::Bytes8(values) => gather(values, &column.to_data(), numbers),
            Values::Bytes16(values) => gather(values, &column.to_data(), numbers),
            Values::Strings(strings) => strings.push(column.as_string(), numbers)?,
            Values::Views(views) => views.push(column.as_string_view(), numbers),
            Values::Pieces(pieces) => {
                pieces.push(compute::take(column, rows, None)?);
                return Ok(());
            }
        }
        match column.nulls().filter(|nulls| nulls.null_count() > 0) {
            Some(nulls) => {
                let valid =
                    BooleanBuffer::collect_bool(numbers.len(), |at| nulls.is_valid(numbers[at] as usize));
                self.nulls.append_buffer(&NullBuffer::new(valid));
            }
            None => self.nulls.append_n_non_nulls(numbers.len()),
        }
        Ok(())
    }

    /// Returns the rows as an array that holds no spare memory.
    pub fn finish(mut self) -> Result<ArrayRef, ArrowError> {
        let (rows, nulls) = (self.nulls.len(), self.nulls.finish());
        let values = match self.values {
            Values::Bytes4(values) => fitted(values),
            Values::Bytes8(values) => fitted(values),
            Values::Bytes16(values) => fitted(values),
            Values::Strings(strings) => return Ok(Arc::new(strings.finish(nulls))),
            Values::Views(views) => return Ok(Arc::new(views.finish(nulls))),
            Values::Pieces(pieces) => {
                return compute::concat(&pieces.iter().map(AsRef::as_ref).collect::<Vec<_>>());
            }
        };
        Ok(make_array(ArrayData::builder(self.data_type).len(rows).add_buffer(values).nulls(nulls).build()?))
    }
}

fn gather<T: ArrowNativeType>(values: &mut Vec<T>, column: &ArrayData, rows: &[u32]) {
    let source = &column.buffer::<T>(0)[..column.len()];
    values.extend(rows.iter().map(|row| source[*row as usize]));
}

fn fitted<T: ArrowNativeType>(mut values: Vec<T>) -> Buffer {
    values.shrink_to_fit();
    Buffer::from_vec(values)
}

struct Strings {
    offsets: Vec<i32>,
    bytes: Vec<u8>,
}

impl Strings {
    fn new(rows: usize) -> Self {
        let mut offsets = Vec::with_capacity(rows + 1);
        offsets.push(0);
        Self { offsets, bytes: Vec::with_capacity((rows + 1) * SHORT_BYTES) }
    }

    fn push(&mut self, column: &StringArray, rows: &[u32]) -> Result<(), ArrowError> {
        let (offsets, source) = (column.value_offsets(), column.value_data());
        let (first, mut filled) = (self.offsets.len() - 1, self.bytes.len());
        self.offsets.extend(rows.iter().map(|row| {
            filled += (offsets[*row as usize + 1] - offsets[*row as usize]) as usize;
            filled as i32
        }));
        if i32::try_from(filled).is_err() {
            self.offsets.truncate(first + 1);
            return Err(ArrowError::OffsetOverflowError(filled));
        }
        self.bytes.resize(filled + SHORT_BYTES, 0);
        let bytes = self.bytes.as_mut_slice();
        for (row, ends) in rows.iter().zip(self.offsets[first..].windows(2)) {
            let (from, to) = (&source[offsets[*row as usize] as usize..], &mut bytes[ends[0] as usize..]);
            let length = (ends[1] - ends[0]) as usize;
            match (from.first_chunk::<SHORT_BYTES>(), to.first_chunk_mut()) {
                (Some(from), Some(to)) if length <= SHORT_BYTES => *to = *from,
                _ => to[..length].copy_from_slice(&from[..length]),
            }
        }
        self.bytes.truncate(filled);
        Ok(())
    }

    fn finish(self, nulls: Option<NullBuffer>) -> StringArray {
        assert!(nulls.as_ref().is_none_or(|nulls| nulls.len() + 1 == self.offsets.len()));
        // SAFETY: the offsets start at 0, and each is the length of `bytes` after a whole string of a valid
        // array was appended. `push` keeps none that has overflowed.
        unsafe { unchecked::strings(fitted(self.offsets).into(), fitted(self.bytes), nulls) }
    }
}

/// The long strings of a few rows are copied, so that the batch keeps no other rows' strings alive. Those of
/// many rows stay where they are: rows often share them, and state would hold a copy for each.
struct Views {
    copied_rows_max: usize,
    views: Vec<u128>,
    full: Vec<Buffer>,
    bytes: Vec<u8>,
}

impl Views {
    fn new(rows: usize) -> Self {
        Self {
            copied_rows_max: rows / 4,
            views: Vec::with_capacity(rows),
            full: Vec::new(),
            bytes: Vec::new(),
        }
    }

    fn push(&mut self, column: &StringViewArray, rows: &[u32]) {
        let (first, source, buffers) = (self.views.len(), column.views(), column.data_buffers());
        self.views.extend(rows.iter().map(|row| source[*row as usize]));
        if buffers.is_empty() {
            return;
        }
        let is_shared = rows.len() > self.copied_rows_max || {
            let lengths = self.views[first..].iter().map(|view| *view as u32 as usize);
            let used = lengths.filter(|length| *length > MAX_INLINE_VIEW_LEN as usize).sum();
            self.share_or_reserve(used, buffers)
        };
        let long = self.views[first..].iter_mut().filter(|view| **view as u32 > MAX_INLINE_VIEW_LEN);
        if is_shared {
            self.full.extend((!self.bytes.is_empty()).then(|| fitted(take(&mut self.bytes))));
            for view in long {
                let old = ByteView::from(*view);
                *view = old.with_buffer_index(old.buffer_index + self.full.len() as u32).into();
            }
            return self.full.extend_from_slice(buffers);
        }
        for view in long {
            if self.bytes.len() > VIEWED_BYTES_MAX {
                self.full.push(fitted(take(&mut self.bytes)));
            }
            let old = ByteView::from(*view);
            *view = old.with_buffer_index(self.full.len() as u32).with_offset(self.bytes.len() as u32).into();
            let string = &buffers[old.buffer_index as usize][old.offset as usize..][..old.length as usize];
            self.bytes.extend_from_slice(string);
        }
    }

    /// Returns whether strings of `used` bytes are most of `buffers`. If not, makes room for their copies.
    fn share_or_reserve(&mut self, used: usize, buffers: &[Buffer]) -> bool {
        if used >= OWN_BUFFER_BYTES_MIN {
            let held: usize = buffers.iter().map(|buffer| buffer.capacity().max(buffer.len())).sum();
            if held <= used + used / 2 {
                return true;
            }
            self.full.extend((!self.bytes.is_empty()).then(|| fitted(take(&mut self.bytes))));
        }
        self.bytes.reserve(used.min(VIEWED_BYTES_MAX));
        false
    }

    fn finish(mut self, nulls: Option<NullBuffer>) -> StringViewArray {
        assert!(nulls.as_ref().is_none_or(|nulls| nulls.len() == self.views.len()));
        if !self.bytes.is_empty() {
            self.full.push(fitted(self.bytes));
        }
        // SAFETY: each view is one of a valid array. If it is not inline, it points to its string or a copy.
        unsafe { unchecked::views(fitted(self.views).into(), self.full, nulls) }
    }
}

#[cfg(test)]
mod tests {
    use arrow::{
        array::{Int64Array, ListArray},
        datatypes::{Int64Type, IntervalUnit, TimeUnit},
    };
    use proptest::prelude::*;

    use super::*;

    /// Returns the numbers as a column of each kind. The strings have up to 40 bytes.
    fn columns(numbers: &[Option<i64>]) -> Vec<ArrayRef> {
        let text =
            |number: i64| "aé".chars().cycle().take(number.rem_euclid(28) as usize).collect::<String>();
        let strings = StringArray::from_iter(numbers.iter().map(|number| number.map(text)));
        let lists = numbers.iter().map(|number| number.map(|number| [Some(number), None]));
        let whole = Int64Array::from(numbers.to_vec());
        let small = compute::cast(&whole, &DataType::Int32).unwrap();
        let mut columns: Vec<ArrayRef> = vec![
            compute::cast(&strings, &DataType::Utf8View).unwrap(),
            compute::cast(&small, &DataType::Date32).unwrap(),
            compute::cast(&small, &DataType::Interval(IntervalUnit::YearMonth)).unwrap(),
            Arc::new(strings),
            Arc::new(ListArray::from_iter_primitive::<Int64Type, _, _>(lists)),
        ];
        let zoned = DataType::Timestamp(TimeUnit::Millisecond, Some("+01:00".into()));
        let types = [DataType::Int64, DataType::Float32, DataType::Decimal128(25, 3), DataType::Boolean];
        columns.extend(types.iter().map(|data_type| compute::cast(&whole, data_type).unwrap()));
        columns.push(make_array(whole.into_data().into_builder().data_type(zoned).build().unwrap()));
        columns
    }

    proptest! {
        #[test]
        fn gathering_equals_taking_and_concatenating(
            numbers in prop::collection::vec(prop::option::weighted(0.9, prop_oneof![-99i64..99, any::<i64>()]), 2..40),
            pushes in prop::collection::vec(prop::collection::vec(any::<u32>(), 0..30), 1..4),
        ) {
            for column in columns(&numbers) {
                let (mut gathered, mut pieces) = (ColumnGatherer::new(column.data_type(), 60), Vec::new());
                for (push, rows) in pushes.iter().enumerate() {
                    let slice = column.slice(push % 2, column.len() - 1);
                    let rows = UInt32Array::from_iter_values(rows.iter().map(|row| row % slice.len() as u32));
                    gathered.push(&slice, &rows).unwrap();
                    pieces.push(compute::take(&slice, &rows, None).unwrap());
                }
                let found = gathered.finish().unwrap();
                found.to_data().validate_full().unwrap();
                let pieces: Vec<_> = pieces.iter().map(AsRef::as_ref).collect();
                prop_assert_eq!(&found, &compute::concat(&pieces).unwrap());
            }
        }
    }

    #[test]
    fn only_the_strings_of_few_rows_are_copied() {
        let strings = StringViewArray::from_iter_values(["more than twelve bytes"]);
        for (rows, is_shared) in [(2, false), (3, true)] {
            let mut gathered = ColumnGatherer::new(&DataType::Utf8View, 8);
            gathered.push(&(Arc::new(strings.clone()) as _), &vec![0; rows].into()).unwrap();
            let found = gathered.finish().unwrap();
            assert_eq!(
                found.as_string_view().data_buffers()[0].ptr_eq(&strings.data_buffers()[0]),
                is_shared
            );
        }
    }

    #[test]
    fn large_strings_are_copied_at_most_once() {
        let strings = StringViewArray::from_iter_values(["a", "b", "c"].map(|it| it.repeat(1 << 15))).gc();
        let column: ArrayRef = Arc::new(strings.clone());
        let mut gathered = ColumnGatherer::new(&DataType::Utf8View, 100);
        for rows in [vec![2], vec![1], vec![0, 1, 2]] {
            gathered.push(&column, &rows.into()).unwrap();
        }
        let found = gathered.finish().unwrap();
        assert_eq!(&found, &compute::take(&column, &UInt32Array::from(vec![2, 1, 0, 1, 2]), None).unwrap());
        assert!(found.as_string_view().data_buffers()[2].ptr_eq(&strings.data_buffers()[0]));
    }

    #[test]
    fn a_column_of_another_type_is_refused() {
        let column: ArrayRef = Arc::new(Int64Array::from(vec![1]));
        let error = ColumnGatherer::new(&DataType::Float64, 1).push(&column, &vec![0].into()).unwrap_err();
        assert_eq!(error.to_string(), "Schema error: a column of Float64 was given Int64");
    }
}
