//! Options, tuples, lists and maps as rows.

use std::{
    collections::{BTreeMap, BTreeSet, HashMap, HashSet, VecDeque},
    hash::Hash,
    sync::Arc,
};

use anyhow::{Context as _, Result};
use arrow::{
    array::{Array as _, ArrayRef, AsArray as _, ListArray, MapArray, StructArray},
    buffer::OffsetBuffer,
    datatypes::{DataType, Field, FieldRef, Fields},
};

use crate::{
    derived::{Columns, nulls_of, struct_type, typed, write_field, write_struct},
    row::{BadValue, Reader, Rereader, Row, describe, to_array},
    scalars::allocation_bytes,
};

/// The size of a collection is estimated from this many of its items, since it is needed after each update.
const SAMPLE_ITEMS: usize = 8;

impl<T: Row> Row for Option<T> {
    const IS_NULLABLE: bool = true;
    const HAS_HEAP: bool = T::HAS_HEAP;
    const IS_TIME: bool = T::IS_TIME;

    fn data_type() -> DataType {
        const { assert!(!T::IS_NULLABLE, "SQL has only one NULL, so `Option<Option<T>>` is no row") };
        T::data_type()
    }

    fn write(values: &[Option<&Self>]) -> Result<ArrayRef> {
        T::write(&values.iter().map(|value| value.and_then(Option::as_ref)).collect::<Vec<_>>())
    }

    fn reader(array: ArrayRef) -> Result<impl Reader<Self>> {
        let (nulls, read) = (array.logical_nulls(), T::reader(array)?);
        Ok(move |at| nulls.as_ref().is_none_or(|nulls| nulls.is_valid(at)).then(|| read(at)).transpose())
    }

    fn rereader(array: ArrayRef) -> Result<impl Rereader<Self>> {
        let (nulls, reread) = (array.logical_nulls(), T::rereader(Arc::clone(&array))?);
        let read = Self::reader(array)?;
        Ok(move |at, value: &mut Self| match value {
            Some(value) if nulls.as_ref().is_none_or(|nulls| nulls.is_valid(at)) => reread(at, value),
            _ => read(at).map(|new| *value = new),
        })
    }

    fn heap_bytes(&self) -> usize {
        self.as_ref().map_or(0, T::heap_bytes)
    }

    fn type_name() -> String {
        T::type_name()
    }

    fn describe_parts(path: &str, lines: &mut Vec<String>) {
        T::describe_parts(path, lines);
    }
}

macro_rules! tuples {
    ($(($($item:ident $at:tt $name:literal),*))*) => {$(
        impl<$($item: Row),*> Row for ($($item,)*) {
            const HAS_HEAP: bool = false $(|| $item::HAS_HEAP)*;

            fn data_type() -> DataType {
                struct_type([$(($name, $item::data_type())),*])
            }

            fn write(values: &[Option<&Self>]) -> Result<ArrayRef> {
                write_struct(values, [$(($name, write_field(values, |row| &row.$at)?)),*])
            }

            fn reader(array: ArrayRef) -> Result<impl Reader<Self>> {
                let columns = Columns::of_tuple::<Self>(array)?;
                let readers = ($(columns.reader::<$item>($name, None)?,)*);
                Ok(move |at| -> Result<Self, BadValue> {
                    columns.check(at)?;
                    Ok(($(readers.$at(at)?,)*))
                })
            }

            fn rereader(array: ArrayRef) -> Result<impl Rereader<Self>> {
                let columns = Columns::of_tuple::<Self>(array)?;
                let readers = ($(columns.rereader::<$item>($name)?,)*);
                Ok(move |at, row: &mut Self| {
                    columns.check(at)?;
                    $(readers.$at(at, &mut row.$at)?;)*
                    Ok(())
                })
            }

            fn heap_bytes(&self) -> usize {
                0 $(+ self.$at.heap_bytes())*
            }

            fn event_time_field() -> Option<&'static str> {
                crate::derived::only_time(&[$(($name, $item::IS_TIME)),*])
            }

            fn describe_parts(path: &str, lines: &mut Vec<String>) {
                $(describe::<$item>(&format!("{path}.{}", $name), false, lines);)*
            }
        }
    )*};
}

tuples! {
    (A 0 "f0")
    (A 0 "f0", B 1 "f1")
    (A 0 "f0", B 1 "f1", C 2 "f2")
    (A 0 "f0", B 1 "f1", C 2 "f2", D 3 "f3")
    (A 0 "f0", B 1 "f1", C 2 "f2", D 3 "f3", E 4 "f4")
    (A 0 "f0", B 1 "f1", C 2 "f2", D 3 "f3", E 4 "f4", F 5 "f5")
}

/// `$slots` is how many items a collection has memory for.
macro_rules! lists {
    ($($list:ident $(: $bound:ident $(+ $more:ident)?)?, $slots:expr;)*) => {$(
        impl<T: Row $(+ $bound $(+ $more)?)?> Row for $list<T> {
            const HAS_HEAP: bool = true;

            fn data_type() -> DataType {
                DataType::new_list(T::data_type(), true)
            }

            fn write(values: &[Option<&Self>]) -> Result<ArrayRef> {
                let offsets = offsets(values.iter().map(|list| list.map_or(0, Self::len)))?;
                let items = to_array(values.iter().flatten().copied().flatten())?;
                let field = Arc::new(Field::new_list_field(T::data_type(), true));
                Ok(Arc::new(ListArray::try_new(field, offsets, items, nulls_of(values))?))
            }

            fn reader(array: ArrayRef) -> Result<impl Reader<Self>> {
                let lists = typed::<Self>(array).as_list_opt::<i32>().context("the value is no ARRAY")?.clone();
                let read = T::reader(Arc::clone(lists.values()))?;
                Ok(move |at| match lists.is_valid(at) {
                    true => items(lists.value_offsets(), at).map(&read).collect(),
                    false => Err(BadValue::NULL),
                })
            }

            fn heap_bytes(&self) -> usize {
                let slots: fn(&Self) -> usize = $slots;
                allocation_bytes(slots(self) * size_of::<T>()) + sampled_bytes(self.iter())
            }

            fn type_name() -> String {
                "ARRAY".to_owned()
            }

            fn describe_parts(path: &str, lines: &mut Vec<String>) {
                describe::<T>(&format!("{path}[]"), false, lines);
            }
        }
    )*};
}

lists! {
    Vec, Self::capacity;
    VecDeque, Self::capacity;
    BTreeSet: Ord, |set| tree_slots(set.len());
    HashSet: Hash + Eq, Self::capacity;
}

macro_rules! maps {
    ($($map:ident: $bound:ident $(+ $more:ident)?, $slots:expr;)*) => {$(
        impl<K: Row + $bound $(+ $more)?, V: Row> Row for $map<K, V> {
            const HAS_HEAP: bool = true;

            fn data_type() -> DataType {
                DataType::Map(entry_field::<K, V>().0, false)
            }

            fn write(values: &[Option<&Self>]) -> Result<ArrayRef> {
                let offsets = offsets(values.iter().map(|map| map.map_or(0, Self::len)))?;
                let maps = || values.iter().flatten();
                let keys = to_array(maps().flat_map(|map| map.keys()))?;
                let columns = vec![keys, to_array(maps().flat_map(|map| map.values()))?];
                let (field, fields) = entry_field::<K, V>();
                let entries = StructArray::try_new(fields, columns, None)?;
                Ok(Arc::new(MapArray::try_new(field, offsets, entries, nulls_of(values), false)?))
            }

            fn reader(array: ArrayRef) -> Result<impl Reader<Self>> {
                let maps = typed::<Self>(array).as_map_opt().context("the value is no MAP")?.clone();
                let (key, value) = (K::reader(Arc::clone(maps.keys()))?, V::reader(Arc::clone(maps.values()))?);
                Ok(move |at| match maps.is_valid(at) {
                    true => items(maps.value_offsets(), at).map(|entry| Ok((key(entry)?, value(entry)?))).collect(),
                    false => Err(BadValue::NULL),
                })
            }

            fn heap_bytes(&self) -> usize {
                let slots: fn(&Self) -> usize = $slots;
                let own = allocation_bytes(slots(self) * size_of::<(K, V)>());
                own + sampled_bytes(self.keys()) + sampled_bytes(self.values())
            }

            fn type_name() -> String {
                "MAP".to_owned()
            }

            fn describe_parts(path: &str, lines: &mut Vec<String>) {
                describe::<K>(&format!("{path}[key]"), false, lines);
                describe::<V>(&format!("{path}[value]"), false, lines);
            }
        }
    )*};
}

maps! {
    BTreeMap: Ord, |map| tree_slots(map.len());
    HashMap: Hash + Eq, Self::capacity;
}

fn entry_field<K: Row, V: Row>() -> (FieldRef, Fields) {
    const { assert!(!K::IS_NULLABLE, "the key of a map cannot be an `Option`") };
    let fields = Fields::from(vec![
        Field::new("key", K::data_type(), false),
        Field::new("value", V::data_type(), true),
    ]);
    (Arc::new(Field::new("entries", DataType::Struct(fields.clone()), false)), fields)
}

fn offsets(lengths: impl Iterator<Item = usize> + Clone) -> Result<OffsetBuffer<i32>> {
    i32::try_from(lengths.clone().sum::<usize>())
        .context("the collections of one batch have too many items")?;
    Ok(OffsetBuffer::from_lengths(lengths))
}

fn items(offsets: &[i32], at: usize) -> std::ops::Range<usize> {
    offsets[at] as usize..offsets[at + 1] as usize
}

/// The nodes of a B-tree have eleven slots, and are about two thirds full.
fn tree_slots(items: usize) -> usize {
    (items * 3 / 2).next_multiple_of(11)
}

fn sampled_bytes<'a, T: Row>(items: impl ExactSizeIterator<Item = &'a T>) -> usize {
    let count = if T::HAS_HEAP { items.len() } else { 0 };
    let sampled = count.min(SAMPLE_ITEMS);
    items.take(sampled).map(T::heap_bytes).sum::<usize>() * count / sampled.max(1)
}
