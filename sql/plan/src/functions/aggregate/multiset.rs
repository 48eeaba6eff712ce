//! The last step of `COLLECT`: counts the values that a group has collected.

use std::sync::Arc;

use arrow::{
    array::{Array as _, ArrayRef, AsArray as _, Int32Array, ListArray, MapArray, StructArray, UInt32Array},
    buffer::OffsetBuffer,
    compute::take,
    datatypes::{DataType, Field, Fields},
};
use datafusion::common::{Result, plan_err};

use crate::functions::{
    argument::{Call, Text},
    collection::Comparable,
};

/// Returns the type that represents a multiset: a map from each value to its count.
pub fn multiset_type(value: &DataType) -> DataType {
    let entries = DataType::Struct(Fields::from(vec![
        Field::new("key", value.clone(), false),
        Field::new("value", DataType::Int32, false),
    ]));
    DataType::Map(Arc::new(Field::new("entries", entries, false)), false)
}

/// `multiset(values)`: counts each non-NULL value, with keys sorted. A NULL or empty array yields an empty
/// map.
pub fn multiset(call: &Call) -> Result<ArrayRef> {
    let lists = call.column(0)?;
    let lists = lists.as_list::<i32>();
    let Counted { firsts, counts, lengths } = Counted::of(lists)?;
    let DataType::Map(field, sorted) = call.return_type else {
        return plan_err!("expected a map as the type of a multiset");
    };
    let DataType::Struct(fields) = field.data_type() else {
        return plan_err!("expected a struct as the type of map entries");
    };
    let keys = take(lists.values(), &UInt32Array::from(firsts), None)?;
    let entries = StructArray::try_new(fields.clone(), vec![keys, Arc::new(Int32Array::from(counts))], None)?;
    let offsets = OffsetBuffer::from_lengths(lengths);
    Ok(Arc::new(MapArray::try_new(Arc::clone(field), offsets, entries, None, *sorted)?))
}

/// The distinct values of each list in ascending order.
#[derive(Debug, Default, PartialEq)]
struct Counted {
    /// The position at which each first occurs.
    firsts: Vec<u32>,
    counts: Vec<i32>,
    /// How many each list has.
    lengths: Vec<usize>,
}

impl Counted {
    fn of(lists: &ListArray) -> Result<Self> {
        let (values, data) = (lists.values(), lists.values().to_data());
        Ok(match values.data_type() {
            DataType::Int32 | DataType::Date32 => {
                let integers = data.buffer::<i32>(0);
                Self::by(lists, |position| integers[position])
            }
            DataType::Int64 | DataType::Timestamp(..) => {
                let integers = data.buffer::<i64>(0);
                Self::by(lists, |position| integers[position])
            }
            DataType::Utf8 | DataType::Utf8View => {
                let strings = Text::of(values)?;
                Self::by(lists, |position| strings.get(position))
            }
            _ => Self::encoded(lists)?,
        })
    }

    fn encoded(lists: &ListArray) -> Result<Self> {
        let rows = Comparable::of(lists.values().data_type())?.rows(lists.values())?;
        Ok(Self::by(lists, |position| rows.row(position).data()))
    }

    fn by<K: Ord + Copy>(lists: &ListArray, key: impl Fn(usize) -> K) -> Self {
        let (offsets, nulls) = (lists.value_offsets(), lists.values().nulls());
        let (mut counted, mut sorted) = (Self::default(), Vec::new());
        for row in 0..lists.len() {
            let positions = if lists.is_valid(row) { offsets[row]..offsets[row + 1] } else { 0..0 };
            let present =
                positions.filter(|position| nulls.is_none_or(|nulls| nulls.is_valid(*position as usize)));
            sorted.clear();
            sorted.extend(present.map(|position| (key(position as usize), position as u32)));
            sorted.sort_by_key(|(key, _)| *key);
            let before = counted.firsts.len();
            for equal in sorted.chunk_by(|(left, _), (right, _)| left == right) {
                counted.firsts.push(equal[0].1);
                counted.counts.push(equal.len() as i32);
            }
            counted.lengths.push(counted.firsts.len() - before);
        }
        counted
    }
}

#[cfg(test)]
mod tests {
    use arrow::{compute::cast, datatypes::Int32Type};

    use super::*;
    use crate::functions::aggregate::array_of;

    #[test]
    fn plain_values_are_counted_as_encoded_ones_are() {
        let lists = ListArray::from_iter_primitive::<Int32Type, _, _>([
            Some(vec![Some(9)]),
            Some(vec![Some(i32::MAX), None, Some(-1), Some(i32::MIN), Some(-1), Some(0)]),
            None,
            Some(vec![]),
            Some(vec![None]),
        ])
        .slice(1, 4);
        let right = Counted { firsts: vec![4, 3, 6, 1], counts: vec![1, 2, 1, 1], lengths: vec![4, 0, 0, 0] };
        assert_eq!(Counted::of(&lists).unwrap(), right);
        for value in [DataType::Date32, DataType::Int64, DataType::Utf8, DataType::Utf8View] {
            let lists = cast(&lists, &array_of(value)).unwrap();
            assert_eq!(Counted::of(lists.as_list()).unwrap(), Counted::encoded(lists.as_list()).unwrap());
        }
    }
}
