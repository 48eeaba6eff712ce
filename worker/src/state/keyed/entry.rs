//! One key's state in memory, and its columns on disk and in checkpoints.

use std::{hash::Hash, sync::Arc};

use arrow::{
    array::{Array as _, ArrayRef, AsArray as _, BinaryBuilder},
    datatypes::{DataType, Field, Schema, SchemaRef},
};
use datafusion::error::{DataFusionError, Result};
use thalweg_row::{Row, from_array, to_array};

use super::timers::Timers;

/// A type by which a stream can be keyed. Floats cannot be keys.
pub trait Key: Row + Hash + Ord + Clone {}

impl<K: Row + Hash + Ord + Clone> Key for K {}

/// An entry that has neither a value nor timers is kept only until its deletion has been stored.
pub(super) struct Entry<K, V> {
    pub key: K,
    pub value: V,
    pub timers: Timers,
    /// What the entry owns outside of the table.
    pub heap_bytes: u32,
    pub flags: Flags,
}

#[derive(Clone, Copy, Default)]
pub(super) struct Flags(u8);

impl Flags {
    pub const HAS_VALUE: u8 = 1;
    /// The state log lacks the last change.
    pub const UNLOGGED: u8 = 2;
    /// The LSM table lacks the last change.
    pub const UNFLUSHED: u8 = 4;
    /// The state log may have a version of the entry.
    pub const IN_LOG: u8 = 8;
    pub const ON_DISK: u8 = 16;
    /// The key has been used more than once since the last eviction.
    pub const REUSED: u8 = 32;

    #[inline]
    pub fn any(self, flags: u8) -> bool {
        self.0 & flags != 0
    }

    #[inline]
    pub fn set(&mut self, flags: u8, to: bool) {
        self.0 = if to { self.0 | flags } else { self.0 & !flags };
    }
}

impl<K: Key, V: Row + Default> Entry<K, V> {
    pub fn new(key: K) -> Self {
        Self { key, value: V::default(), timers: Timers::default(), heap_bytes: 0, flags: Flags::default() }
    }

    pub fn is_live(&self) -> bool {
        self.flags.any(Flags::HAS_VALUE) || !self.timers.is_empty()
    }

    pub fn measure(&mut self) {
        let bytes = self.key.heap_bytes() + self.value.heap_bytes() + self.timers.heap_bytes();
        self.heap_bytes = bytes.try_into().unwrap_or(u32::MAX);
    }

    /// The value is NULL if the entry has none.
    pub fn schema() -> SchemaRef {
        let columns = [("key", K::data_type()), ("value", V::data_type()), ("timers", DataType::Binary)];
        Arc::new(Schema::new(columns.map(|(name, data_type)| Field::new(name, data_type, true)).to_vec()))
    }

    /// Returns the columns of the entries after their keys. An entry with one of `deltas` has that as its
    /// value.
    pub fn write_values(entries: &[&Self], deltas: &[Option<V>]) -> Result<Vec<ArrayRef>> {
        let values = entries.iter().enumerate().map(|(at, entry)| {
            let value = deltas.get(at).and_then(Option::as_ref).unwrap_or(&entry.value);
            entry.flags.any(Flags::HAS_VALUE).then_some(value)
        });
        let (mut timers, mut bytes) =
            (BinaryBuilder::with_capacity(entries.len(), 8 * entries.len()), Vec::new());
        for entry in entries {
            bytes.clear();
            entry.timers.write_to(&mut bytes);
            timers.append_value(&bytes);
        }
        Ok(vec![V::write(&values.collect::<Vec<_>>()).map_err(unwritable)?, Arc::new(timers.finish())])
    }

    /// Reads the columns of [`Self::write_values`], which an earlier version of `V` may have written.
    pub fn read_values(keys: impl Iterator<Item = K>, columns: &[ArrayRef]) -> Result<Vec<Self>> {
        let [values, timers] = columns else {
            return Err(unreadable(anyhow::anyhow!("it is not keyed state")));
        };
        let timers =
            timers.as_binary_opt::<i32>().ok_or_else(|| unreadable(anyhow::anyhow!("it has no timers")))?;
        let read = V::reader(Arc::clone(values)).map_err(unreadable)?;
        let entry = |(row, key): (usize, K)| {
            let mut entry = Self { timers: Timers::read(timers.value(row)), ..Self::new(key) };
            if values.is_valid(row) {
                entry.value = read(row).map_err(|bad| unreadable(bad.into()))?;
                entry.flags.set(Flags::HAS_VALUE, true);
            }
            entry.measure();
            Ok(entry)
        };
        keys.enumerate().map(entry).collect()
    }
}

pub(super) fn write_keys<'a, K: Key>(keys: impl IntoIterator<Item = &'a K>) -> Result<ArrayRef> {
    to_array(keys).map_err(unwritable)
}

pub(super) fn read_keys<K: Key>(keys: &ArrayRef) -> Result<Vec<K>> {
    from_array(Arc::clone(keys)).map_err(unreadable)
}

fn unwritable(error: anyhow::Error) -> DataFusionError {
    DataFusionError::Execution(format!("the state cannot be stored: {error:#}"))
}

pub(super) fn unreadable(error: anyhow::Error) -> DataFusionError {
    DataFusionError::Execution(format!("the stored state cannot be read: {error:#}"))
}
