//! Makes values of any type comparable: integers as they are, and all others in Arrow's row format.

use std::ops::Range;

use arrow::{
    array::{Array, ArrayRef, AsArray, Int64Array},
    compute::cast,
    datatypes::DataType,
    row::{Row, RowConverter, Rows, SortField},
};
use datafusion::common::Result;

use super::map_order::sorted;
use crate::canonical_floats::Canonical;

/// Encodes values of any type as comparable bytes. NULL equals NULL and sorts first. The order of a map's
/// entries does not count.
pub struct Comparable {
    converter: RowConverter,
}

impl Comparable {
    /// Creates an encoder for values of `data_type`.
    pub fn of(data_type: &DataType) -> Result<Self> {
        Ok(Self { converter: RowConverter::new(vec![SortField::new(data_type.clone())])? })
    }

    /// Encodes each value of a column.
    pub fn rows(&self, column: &ArrayRef) -> Result<Rows> {
        Ok(self.converter.convert_columns(&[sorted(&Canonical::Key.column(column)?)?])?)
    }
}

/// The values of a column in the order of [`Comparable`].
pub enum Keys {
    Integers(Int64Array),
    Encoded(Rows),
}

/// A value that can be compared with others of the same type.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Key<'a> {
    Integer(Option<i64>),
    Encoded(Row<'a>),
}

impl Keys {
    /// Reads a column of any type.
    pub fn of(column: &ArrayRef) -> Result<Self> {
        Ok(match column.data_type() {
            integer if integer.is_signed_integer() => {
                Self::Integers(cast(column, &DataType::Int64)?.as_primitive().clone())
            }
            other => Self::Encoded(Comparable::of(other)?.rows(column)?),
        })
    }

    /// Returns the key of the value at `index`.
    #[inline]
    pub fn get(&self, index: usize) -> Key<'_> {
        match self {
            Self::Integers(values) => Key::Integer(values.is_valid(index).then(|| values.value(index))),
            Self::Encoded(rows) => Key::Encoded(rows.row(index)),
        }
    }

    /// Returns how many of the values at `indices` come before the first that has `key`.
    #[inline]
    pub fn position(&self, mut indices: Range<usize>, key: Key<'_>) -> Option<usize> {
        match (self, key) {
            (Self::Integers(values), Key::Integer(Some(wanted))) if values.nulls().is_none() => {
                values.values()[indices].iter().position(|value| *value == wanted)
            }
            _ => indices.position(|index| self.get(index) == key),
        }
    }

    /// Appends those of `indices` whose values do not have `key`.
    #[inline]
    pub fn pick_others(&self, indices: Range<usize>, key: Key<'_>, picked: &mut Vec<u32>) {
        let indices = indices.start as u32..indices.end as u32;
        match (self, key) {
            (Self::Integers(values), Key::Integer(Some(unwanted))) if values.nulls().is_none() => {
                let values: &[i64] = values.values();
                picked.extend(indices.filter(|index| values[*index as usize] != unwanted));
            }
            _ => picked.extend(indices.filter(|index| self.get(*index as usize) != key)),
        }
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use arrow::array::Int32Array;

    use super::*;

    #[test]
    fn integers_compare_as_in_the_row_format() {
        let values = [Some(7), Some(i32::MAX), Some(-1), Some(i32::MIN), Some(-1), Some(0), None, None];
        for length in [6, 8] {
            let column: ArrayRef = Arc::new(Int32Array::from(values[..length].to_vec()).slice(1, length - 1));
            let encoded = Keys::Encoded(Comparable::of(&DataType::Int32).unwrap().rows(&column).unwrap());
            let [found, expected] = [Keys::of(&column).unwrap(), encoded].map(|keys| {
                let all = 0..column.len();
                let compare = |index| {
                    let orders: Vec<_> =
                        all.clone().map(|other| keys.get(index).cmp(&keys.get(other))).collect();
                    let mut others = Vec::new();
                    keys.pick_others(1..all.end, keys.get(index), &mut others);
                    (orders, keys.position(1..all.end, keys.get(index)), others)
                };
                all.clone().map(compare).collect::<Vec<_>>()
            });
            assert_eq!(found, expected);
        }
    }
}
