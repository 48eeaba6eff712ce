//! Finds the table partition of each row that a writer receives.

use std::sync::Arc;

use arrow::{
    array::{ArrayRef, RecordBatch},
    row::{RowConverter, SortField},
};
use datafusion::common::HashMap;
use thalweg_connector_core::error::{Error, Result};

use super::{rolling::now_ms, target::Target};
use crate::partition::{self, PartitionText};

/// A table partition that has received rows.
#[derive(Debug, Clone)]
pub struct Partition {
    /// The directory relative to the table.
    pub folder: String,
    /// When the first row arrived, in epoch milliseconds.
    pub since_ms: i64,
    /// Whether rows wait in the backlog. Later rows must then wait too, to stay in order.
    pub is_deferred: bool,
    /// Its index among the groups of rows of the last batch that had any for it.
    pub group: usize,
}

/// Numbers the partitions in the order of their first rows.
pub struct Partitioner {
    /// The indices of the partition columns in the input.
    positions: Vec<usize>,
    converter: RowConverter,
    by_key: HashMap<Box<[u8]>, u32>,
    /// NULL and the empty string are two keys with one directory.
    by_folder: HashMap<String, u32>,
    pub partitions: Vec<Partition>,
}

impl Partitioner {
    /// Creates a partitioner by the input columns at `positions`.
    pub fn new(target: &Target, positions: Vec<usize>) -> Result<Self> {
        let field = |position: &usize| SortField::new(target.row_schema.field(*position).data_type().clone());
        let converter = RowConverter::new(positions.iter().map(field).collect());
        let converter = converter.map_err(|error| Error::Rows(error.into()))?;
        Ok(Self {
            positions,
            converter,
            by_key: HashMap::new(),
            by_folder: HashMap::new(),
            partitions: Vec::new(),
        })
    }

    /// Returns whether rows may go to different partitions.
    pub fn is_dynamic(&self) -> bool {
        !self.positions.is_empty()
    }

    /// Returns the number of each row's partition.
    pub fn assign(&mut self, target: &Target, batch: &RecordBatch) -> Result<Vec<u32>> {
        if !self.is_dynamic() {
            return Ok(vec![self.number(folder_of(target, &[]))?; batch.num_rows()]);
        }
        let columns: Vec<ArrayRef> =
            self.positions.iter().map(|position| Arc::clone(batch.column(*position))).collect();
        let keys = self.converter.convert_columns(&columns).map_err(|error| Error::Rows(error.into()))?;
        let texts = PartitionText::new(&columns)?;
        let mut numbers = Vec::with_capacity(batch.num_rows());
        for (row, key) in keys.iter().enumerate() {
            numbers.push(match self.by_key.get(key.data()) {
                Some(number) => *number,
                None => {
                    let number = self.number(folder_of(target, &texts.of_row(row)))?;
                    self.by_key.insert(key.data().into(), number);
                    number
                }
            });
        }
        Ok(numbers)
    }

    /// Returns the partitions and forgets them, so that a stream does not collect them forever.
    pub fn take(&mut self) -> Vec<Partition> {
        self.by_key.clear();
        self.by_folder.clear();
        std::mem::take(&mut self.partitions)
    }

    fn number(&mut self, folder: String) -> Result<u32> {
        partition::check_length(&folder)?;
        Ok(*self.by_folder.entry(folder).or_insert_with_key(|folder| {
            self.partitions.push(Partition {
                folder: folder.clone(),
                since_ms: now_ms(),
                is_deferred: false,
                group: 0,
            });
            self.partitions.len() as u32 - 1
        }))
    }
}

/// Returns the partition directory for a row's partition values plus those of the PARTITION clause.
fn folder_of(target: &Target, values: &[Option<String>]) -> String {
    let keys = &target.sink.table.partition_keys;
    let mut row_values = values.iter();
    let value = |key: &String| match target.row_schema.index_of(key) {
        Ok(_) => row_values.next().cloned().flatten(),
        Err(_) => target.sink.static_partition.get(key).cloned().flatten(),
    };
    let values: Vec<Option<String>> = keys.iter().map(value).collect();
    let folder = partition::folder(keys, &values, &target.options.default_partition_name);
    match &target.conventions {
        Some(conventions) => conventions.folder(&folder),
        None => folder,
    }
}
