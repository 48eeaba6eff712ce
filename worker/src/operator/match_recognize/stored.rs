//! A partition and its key as keyed state stores them: each as one binary value.

use std::sync::Arc;

use anyhow::{Context as _, Result};
use arrow::{
    array::{ArrayRef, AsArray as _, BinaryArray, BinaryBuilder},
    datatypes::DataType,
};
use smallvec::SmallVec;
use thalweg_cep::recognize::Partition;
use thalweg_row::{Reader, Row};

use crate::state::heap::heap_bytes;

/// The encoded `PARTITION BY` values. Two `BIGINT`s need no allocation.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct PartitionKey(pub SmallVec<u8, 24>);

#[derive(Default)]
pub struct StoredPartition(pub Partition);

impl Row for PartitionKey {
    const HAS_HEAP: bool = true;

    fn data_type() -> DataType {
        DataType::Binary
    }

    fn write(values: &[Option<&Self>]) -> Result<ArrayRef> {
        Ok(Arc::new(values.iter().map(|key| key.map(|key| &key.0[..])).collect::<BinaryArray>()))
    }

    fn reader(array: ArrayRef) -> Result<impl Reader<Self>> {
        let keys = array.as_binary_opt::<i32>().context("it has no partition keys")?.clone();
        Ok(move |at| Ok(Self(SmallVec::from(keys.value(at)))))
    }

    fn heap_bytes(&self) -> usize {
        if self.0.spilled() { heap_bytes(self.0.capacity()) } else { 0 }
    }
}

impl Row for StoredPartition {
    const HAS_HEAP: bool = true;

    fn data_type() -> DataType {
        DataType::Binary
    }

    fn write(values: &[Option<&Self>]) -> Result<ArrayRef> {
        let (mut array, mut bytes) = (BinaryBuilder::new(), Vec::new());
        for value in values {
            bytes.clear();
            value.iter().for_each(|partition| partition.0.encode(&mut bytes));
            array.append_option(value.map(|_| &bytes));
        }
        Ok(Arc::new(array.finish()))
    }

    fn reader(array: ArrayRef) -> Result<impl Reader<Self>> {
        let values = array.as_binary_opt::<i32>().context("it has no partitions")?.clone();
        let is_readable = values.iter().flatten().all(Partition::is_readable);
        anyhow::ensure!(is_readable, "a partition of `MATCH_RECOGNIZE` has the format of a later version");
        Ok(move |at| Ok(Self(Partition::decode(values.value(at)).unwrap_or_default())))
    }

    fn heap_bytes(&self) -> usize {
        heap_bytes(self.0.heap_bytes())
    }
}
