//! Measures rows that an operator repeats, as a join and `UNNEST` do. A full batch of copies of one large array
//! would take gigabytes.

use arrow::{
    array::{Array, ArrayRef, AsArray as _, OffsetSizeTrait},
    datatypes::DataType,
};

/// A batch of copied rows is cut to about this size.
pub const COPIED_BYTES_MAX: usize = 16 << 20;

/// Up to this size of a row, the limit on a batch's rows is enough.
const NARROW_BYTES_MAX: usize = 2 << 10;

/// The bytes that a copy of each row takes, without its columns of fixed width.
#[derive(Default)]
pub struct WideRows(Vec<usize>);

impl WideRows {
    /// Measures `columns`. If all rows are narrow, each counts as empty.
    pub fn of<'a>(columns: impl IntoIterator<Item = &'a ArrayRef>) -> Self {
        let mut columns = columns.into_iter().filter(|column| has_variable_width(column)).peekable();
        let Some(rows) = columns.peek().map(|column| column.len()) else { return Self::default() };
        let (bounds, mut bytes) = (Vec::from_iter(0..=rows), vec![0; rows]);
        columns.for_each(|column| add_bytes(column, &bounds, &mut bytes));
        if bytes.iter().any(|bytes| *bytes > NARROW_BYTES_MAX) { Self(bytes) } else { Self::default() }
    }

    /// Returns whether all rows are narrow.
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Returns the size of a row.
    pub fn bytes(&self, row: usize) -> usize {
        self.0.get(row).copied().unwrap_or(0)
    }

    /// Returns the memory that these sizes take.
    pub fn own_bytes(&self) -> usize {
        size_of_val(&self.0[..])
    }
}

/// Returns the bytes that a copy of all rows takes, without the columns of fixed width.
pub fn copied_bytes(columns: &[ArrayRef]) -> usize {
    let mut bytes = [0];
    for column in columns.iter().filter(|column| has_variable_width(column)) {
        add_bytes(column, &[0, column.len()], &mut bytes);
    }
    bytes[0]
}

/// A copy of a view shares its string.
fn has_variable_width(column: &ArrayRef) -> bool {
    let data_type = column.data_type();
    data_type.is_nested() || matches!(data_type, DataType::Utf8 | DataType::Binary)
}

/// Adds the size of the values between each two `bounds` to the item of `bytes` at that position.
fn add_bytes(column: &dyn Array, bounds: &[usize], bytes: &mut [usize]) {
    fn below<T: OffsetSizeTrait>(offsets: &[T], bounds: &[usize]) -> Vec<usize> {
        bounds.iter().map(|bound| offsets[*bound].as_usize()).collect()
    }
    let mut add = |bounds: &[usize], width: usize| {
        bytes
            .iter_mut()
            .zip(bounds.windows(2))
            .for_each(|(bytes, ends)| *bytes += (ends[1] - ends[0]) * width);
    };
    match column.data_type() {
        DataType::Utf8 => add(&below(column.as_string::<i32>().value_offsets(), bounds), 1),
        DataType::Binary => add(&below(column.as_binary::<i32>().value_offsets(), bounds), 1),
        DataType::List(_) => {
            let list = column.as_list::<i32>();
            add_bytes(list.values(), &below(list.value_offsets(), bounds), bytes);
        }
        DataType::Map(..) => {
            let map = column.as_map();
            add_bytes(map.entries(), &below(map.value_offsets(), bounds), bytes);
        }
        DataType::Struct(_) => {
            column.as_struct().columns().iter().for_each(|field| add_bytes(field, bounds, bytes));
        }
        other => add(bounds, other.primitive_width().unwrap_or(size_of::<u128>())),
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use arrow::{
        array::{Int64Array, ListArray, StringArray},
        datatypes::Int64Type,
    };

    use super::*;

    #[test]
    fn a_slice_counts_only_its_own_values() {
        let lists = [10_000, 1_000, 0, 3].map(|length| Some((0..length).map(Some)));
        let columns: [ArrayRef; 3] = [
            Arc::new(ListArray::from_iter_primitive::<Int64Type, _, _>(lists)),
            Arc::new(StringArray::from(vec!["a", "bc", "def", ""])),
            Arc::new(Int64Array::from(vec![1, 2, 3, 4])),
        ];
        let last = |rows: usize| columns.clone().map(|column| column.slice(4 - rows, rows));
        assert_eq!(WideRows::of(&last(3)).0, [8_002, 3, 24]);
        assert_eq!(copied_bytes(&last(3)), 8_029);
        assert!(WideRows::of(&last(2)).is_empty());
    }
}
