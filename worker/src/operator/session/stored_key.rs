//! The keys of sessions and of their pages in keyed state. Both belong to the key group of the `PARTITION BY`
//! values, by which the input is partitioned.

use std::sync::Arc;

use anyhow::Context as _;
use arrow::{
    array::{ArrayRef, AsArray as _, BinaryArray, StructArray, UInt16Array},
    datatypes::{DataType, Field, Fields, Schema, UInt16Type},
};
use datafusion::error::Result;
use smallvec::SmallVec;
use thalweg_plan::canonical_floats::canonical_keys;
use thalweg_row::{Reader, Row};

use super::encoded_rows::{decode, encode};
use crate::state::{
    heap::heap_bytes,
    key_group::{KEY_GROUP_FIELD, KeyGroup, key_groups},
};

/// The encoded `PARTITION BY` values. A page's key has its id after them.
#[derive(PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct StoredKey {
    pub group: KeyGroup,
    bytes: SmallVec<u8, 16>,
}

/// Returns the key of each row of `columns`.
pub fn stored_keys(columns: &[ArrayRef], rows: usize, groups: u16) -> Result<Vec<StoredKey>> {
    let encoded = encode(&canonical_keys(columns)?, rows)?;
    let keys = key_groups(columns, rows, groups)?.into_iter().zip(encoded.iter().flatten());
    Ok(keys.map(|(group, bytes)| StoredKey::new(group, bytes)).collect())
}

/// Returns the `PARTITION BY` columns of `keys`.
pub fn key_columns<'a>(schema: &Schema, keys: impl Iterator<Item = &'a StoredKey>) -> Result<Vec<ArrayRef>> {
    decode(schema.fields(), keys.map(|key| &key.bytes[..]))
}

/// Returns the key of one of the pages of `key`.
pub fn page_key(key: &StoredKey, id: u64) -> StoredKey {
    let mut page = key.clone();
    page.bytes.extend(id.to_be_bytes());
    page
}

impl StoredKey {
    fn new(group: KeyGroup, bytes: &[u8]) -> Self {
        Self { group, bytes: SmallVec::from(bytes) }
    }

    fn fields() -> Fields {
        vec![Field::new(KEY_GROUP_FIELD, DataType::UInt16, true), Field::new("bytes", DataType::Binary, true)]
            .into()
    }
}

/// `SmallVec` would clone one byte at a time.
impl Clone for StoredKey {
    fn clone(&self) -> Self {
        Self::new(self.group, &self.bytes)
    }
}

impl Row for StoredKey {
    const HAS_HEAP: bool = true;

    fn data_type() -> DataType {
        DataType::Struct(Self::fields())
    }

    fn write(keys: &[Option<&Self>]) -> anyhow::Result<ArrayRef> {
        let groups: UInt16Array = keys.iter().map(|key| key.map(|key| key.group)).collect();
        let bytes: BinaryArray = keys.iter().map(|key| key.map(|key| &key.bytes[..])).collect();
        Ok(Arc::new(StructArray::try_new(Self::fields(), vec![Arc::new(groups), Arc::new(bytes)], None)?))
    }

    fn reader(array: ArrayRef) -> anyhow::Result<impl Reader<Self>> {
        let keys = array.as_struct_opt().filter(|keys| *keys.fields() == Self::fields());
        let keys = keys.context("it has no keys of session windows")?;
        let groups = keys.column(0).as_primitive::<UInt16Type>().clone();
        let bytes = keys.column(1).as_binary::<i32>().clone();
        Ok(move |at| Ok(Self::new(groups.value(at), bytes.value(at))))
    }

    fn heap_bytes(&self) -> usize {
        if self.bytes.spilled() { heap_bytes(self.bytes.capacity()) } else { 0 }
    }
}
