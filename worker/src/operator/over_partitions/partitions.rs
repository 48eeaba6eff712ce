//! The in-memory state of the general `OVER` operators: a list of rows per partition.

use std::{
    collections::{HashMap, VecDeque},
    ops::Range,
    sync::Arc,
};

use arrow::{
    array::{ArrayRef, RecordBatch, RecordBatchOptions},
    compute::cast,
    datatypes::{Field, SchemaRef},
    row::{RowConverter, Rows, SortField},
};
use datafusion::{error::Result, physical_expr::PhysicalExpr};

use crate::{
    evaluate::{keys::evaluated, sort_order::SortOrder},
    operator::changelog,
    state::{key_group::hashes, row_store::RowStore},
};

/// The row store is compacted when dead rows outnumber live rows by more than this.
const COMPACTION_SLACK: usize = 16 << 10;

/// Rows grouped by partition key, possibly with function results after their input columns.
pub struct Partitions {
    /// Indexed by partition id.
    pub all: Vec<PartitionRows>,
    pub key_fields: Vec<Field>,
    keys: Vec<Arc<dyn PhysicalExpr>>,
    converter: Option<RowConverter>,
    numbers: foldhash::HashMap<Box<[u8]>, usize>,
    key_bytes: usize,
    rows: RowStore,
    /// Indexed by row id.
    hashes: Vec<Hashes>,
    /// The number of input columns.
    width: usize,
    /// Each partition keeps only this many of its last rows.
    pub rows_max: usize,
    order: SortOrder,
    order_converter: Option<RowConverter>,
    /// Indexed by row id.
    sort_keys: Option<Rows>,
    live: usize,
}

/// The rows of one key.
#[derive(Default)]
pub struct PartitionRows {
    list: Vec<u32>,
    is_on_disk: bool,
    /// Whether the stored results are known to have been computed with ties in the order of `list`. A
    /// changelog does not tell which of two equal rows it retracts.
    pub matches_results: bool,
}

impl PartitionRows {
    /// Returns whether it has no rows, and was not loaded from disk.
    pub fn is_unused(&self) -> bool {
        self.list.is_empty() && !self.is_on_disk
    }
}

/// A row of a batch. It sorts by partition, sort key and arrival.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
pub struct BatchRow<'a> {
    pub partition: usize,
    pub sort_key: &'a [u8],
    pub offset: usize,
}

/// Sorts the rows of a batch, given their partition ids and sort keys.
pub fn sorted_rows<'a>(partitions: &[usize], sort_keys: Option<&'a Rows>) -> Vec<BatchRow<'a>> {
    let row = |offset: usize| BatchRow {
        partition: partitions[offset],
        sort_key: key_at(sort_keys, offset),
        offset,
    };
    let mut rows: Vec<_> = (0..partitions.len()).map(row).collect();
    rows.sort_unstable();
    rows
}

fn key_at(sort_keys: Option<&Rows>, row: usize) -> &[u8] {
    sort_keys.map(|keys| keys.row(row).data()).unwrap_or_default()
}

/// The two hashes by which a stored row is identified.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Hashes {
    /// Covers all columns, to detect a changed result.
    pub whole: u64,
    /// Covers only the input columns, to find the row that a retraction refers to.
    pub input: u64,
}

impl Partitions {
    /// Creates an empty store for rows of `schema`, whose first `width` columns are the input columns.
    pub fn new(
        keys: Vec<Arc<dyn PhysicalExpr>>,
        order: SortOrder,
        schema: &SchemaRef,
        width: usize,
    ) -> Result<Self> {
        let mut key_fields = Vec::new();
        for (at, key) in keys.iter().enumerate() {
            key_fields.push(Field::new(format!("key{at}"), key.data_type(schema)?, true));
        }
        let fields: Vec<_> = key_fields.iter().map(|key| SortField::new(key.data_type().clone())).collect();
        let order_converter = order.converter(schema)?;
        Ok(Self {
            sort_keys: order_converter.as_ref().map(|converter| converter.empty_rows(0, 0)),
            order_converter,
            order,
            key_fields,
            rows_max: usize::MAX,
            converter: if fields.is_empty() { None } else { Some(RowConverter::new(fields)?) },
            keys,
            numbers: Default::default(),
            all: Vec::new(),
            key_bytes: 0,
            rows: RowStore::new(Arc::clone(schema)),
            hashes: Vec::new(),
            width,
            live: 0,
        })
    }

    /// Returns the partition id of each row, creating partitions as needed.
    pub fn intern(&mut self, rows: &RecordBatch) -> Result<Vec<usize>> {
        self.intern_keys(&self.keys_of(rows)?, rows.num_rows())
    }

    fn intern_keys(&mut self, keys: &[ArrayRef], count: usize) -> Result<Vec<usize>> {
        let Some(converter) = &self.converter else {
            self.all.resize_with(1, PartitionRows::default);
            return Ok(vec![0; count]);
        };
        let converted = converter.convert_columns(keys)?;
        let mut numbers = Vec::with_capacity(count);
        for key in &converted {
            let number = match self.numbers.get(key.data()) {
                Some(number) => *number,
                None => {
                    self.key_bytes += key.data().len();
                    self.numbers.insert(key.data().into(), self.all.len());
                    self.all.push(PartitionRows::default());
                    self.all.len() - 1
                }
            };
            numbers.push(number);
        }
        Ok(numbers)
    }

    /// Computes both hashes for each of `rows`.
    pub fn hashes_of(&self, rows: &RecordBatch) -> Result<Vec<Hashes>> {
        let whole = hashes(rows.columns(), rows.num_rows())?;
        let input = hashes(&rows.columns()[..self.width], rows.num_rows())?;
        Ok(whole.into_iter().zip(input).map(|(whole, input)| Hashes { whole, input }).collect())
    }

    /// Returns the row ids of a partition, by sort key and then in insertion order.
    pub fn list(&self, partition: usize) -> &[u32] {
        &self.all[partition].list
    }

    /// Encodes the sort keys of `rows`, if there is an order.
    pub fn sort_keys_of(&mut self, rows: &RecordBatch) -> Result<Option<Rows>> {
        self.order.keys(&mut self.order_converter, rows)
    }

    /// Returns the sort key of a stored row.
    pub fn sort_key(&self, row: u32) -> &[u8] {
        key_at(self.sort_keys.as_ref(), row as usize)
    }

    /// Returns the positions in `list` of the rows with `sort_key`.
    pub fn peers(&self, list: &[u32], sort_key: &[u8]) -> Range<usize> {
        let start = list.partition_point(|row| self.sort_key(*row) < sort_key);
        start..start + list[start..].partition_point(|row| self.sort_key(*row) == sort_key)
    }

    pub fn schema(&self) -> &SchemaRef {
        self.rows.schema()
    }

    /// Returns the hashes of a stored row.
    pub fn hashes(&self, row: u32) -> Hashes {
        self.hashes[row as usize]
    }

    /// Gathers the rows that have the given ids.
    pub fn take(&self, rows: &[u32]) -> Result<RecordBatch> {
        let options = RecordBatchOptions::new().with_row_count(Some(rows.len()));
        let schema = Arc::clone(self.rows.schema());
        Ok(RecordBatch::try_new_with_options(schema, self.rows.take(rows)?, &options)?)
    }

    /// Applies insertions and retractions, then trims each affected partition to its last `rows_max` rows.
    pub fn change(&mut self, changes: &RecordBatch) -> Result<()> {
        let (rows, weights) = changelog::split(changes)?;
        let (partitions, hashes) = (self.intern(&rows)?, self.hashes_of(&rows)?);
        let first = self.rows.count() as u32;
        self.rows.push(rows.columns().to_vec(), rows.num_rows())?;
        self.hashes.extend_from_slice(&hashes);
        let sort_keys = self.sort_keys_of(&rows)?;
        if let Some((stored, new)) = self.sort_keys.as_mut().zip(sort_keys.as_ref()) {
            new.iter().for_each(|key| stored.push(key));
        }
        let sorted = sorted_rows(&partitions, sort_keys.as_ref());
        let mut retracted = Vec::new();
        for own in sorted.chunk_by(|left, right| left.partition == right.partition) {
            let mut list = std::mem::take(&mut self.all[own[0].partition].list);
            self.live -= list.len();
            let tail = list.split_off(self.peers(&list, own[0].sort_key).start);
            let mut rest = &tail[..];
            for changed in own.chunk_by(|left, right| left.sort_key == right.sort_key) {
                let peers = self.peers(rest, changed[0].sort_key);
                let start = list.len() + peers.start;
                list.extend_from_slice(&rest[..peers.end]);
                rest = &rest[peers.end..];
                retracted.clear();
                for row in changed {
                    let weight = changelog::weight(&weights, row.offset);
                    list.extend((0..weight).map(|_| first + row.offset as u32));
                    retracted.extend((weight..0).map(|_| hashes[row.offset]));
                }
                self.retract(&mut list, start, &retracted);
            }
            list.extend_from_slice(rest);
            list.drain(..list.len().saturating_sub(self.rows_max));
            self.live += list.len();
            self.all[own[0].partition].list = list;
        }
        Ok(())
    }

    /// Removes rows from `list[start..]`. A row that only got new results keeps its position, which breaks ties.
    fn retract(&self, list: &mut Vec<u32>, start: usize, rows: &[Hashes]) {
        match (rows, &list[start..]) {
            ([], _) => return,
            // The update of a row without peers needs no hash tables.
            ([row], [old, _]) if self.hashes(*old) == *row => {
                list.remove(start);
                return;
            }
            _ => {}
        }
        let mut counts: HashMap<u64, usize> = HashMap::new();
        rows.iter().for_each(|row| *counts.entry(row.whole).or_default() += 1);
        let mut successors: HashMap<u64, VecDeque<u32>> =
            rows.iter().map(|row| (row.input, VecDeque::new())).collect();
        let before = list.split_off(start);
        for row in &before {
            let Hashes { whole, input } = self.hashes(*row);
            let Some(successors) = successors.get_mut(&input) else { continue };
            match counts.get_mut(&whole) {
                Some(count) if *count > 0 => *count -= 1,
                _ => successors.push_back(*row),
            }
        }
        let after = before.iter().filter_map(|row| {
            successors.get_mut(&self.hashes(*row).input).map_or(Some(*row), VecDeque::pop_front)
        });
        list.extend(after);
    }

    /// Empties the partitions of `keys`, whose entries are about to be added.
    pub fn reset(&mut self, keys: &[ArrayRef], is_on_disk: bool) -> Result<()> {
        for id in self.intern_keys(keys, keys.first().map_or(0, |column| column.len()))? {
            self.live -= self.all[id].list.len();
            self.all[id] = PartitionRows { is_on_disk, ..PartitionRows::default() };
        }
        Ok(())
    }

    /// Returns the id and the encoded key of each partition that a spill must write.
    pub fn used(&self) -> Vec<(usize, &[u8])> {
        let mut used: Vec<_> = self.numbers.iter().map(|(key, id)| (*id, &key[..])).collect();
        used.retain(|(id, _)| !self.all[*id].is_unused());
        used.sort_unstable();
        used
    }

    /// Returns the key columns for a part of [`Self::used`].
    pub fn decode_keys(&self, used: &[(usize, &[u8])]) -> Result<Vec<ArrayRef>> {
        let Some(converter) = &self.converter else { return Ok(Vec::new()) };
        let parser = converter.parser();
        let keys = converter.convert_rows(used.iter().map(|(_, key)| parser.parse(key)))?;
        keys.iter().zip(&self.key_fields).map(|(key, field)| Ok(cast(key, field.data_type())?)).collect()
    }

    pub fn clear(&mut self) -> Result<()> {
        self.all = Vec::new();
        self.numbers = Default::default();
        self.key_bytes = 0;
        self.live = 0;
        self.keep_rows(&[])
    }

    fn keep_rows(&mut self, rows: &[u32]) -> Result<()> {
        self.hashes = rows.iter().map(|row| self.hashes[*row as usize]).collect();
        if let Some((keys, converter)) = self.sort_keys.as_mut().zip(self.order_converter.as_ref()) {
            let before = std::mem::replace(keys, converter.empty_rows(rows.len(), 0));
            rows.iter().for_each(|row| keys.push(before.row(*row as usize)));
        }
        self.rows.keep(rows)
    }

    /// Drops dead rows and unused partitions once there are many. This changes all ids.
    pub fn compact(&mut self) -> Result<()> {
        if self.rows.count() <= 2 * self.live + COMPACTION_SLACK {
            return Ok(());
        }
        let mut live = self.live_rows();
        live.sort_unstable();
        live.dedup();
        self.keep_rows(&live)?;
        for row in self.all.iter_mut().flat_map(|partition| &mut partition.list) {
            *row = live.binary_search(row).unwrap_or_default() as u32;
        }
        let mut used = Vec::new();
        let mut gone = 0;
        self.numbers.retain(|key, number| {
            let partition = std::mem::take(&mut self.all[*number]);
            if partition.is_unused() {
                gone += key.len();
                return false;
            }
            *number = used.len();
            used.push(partition);
            true
        });
        if self.converter.is_some() {
            self.key_bytes -= gone;
            self.all = used;
        }
        Ok(())
    }

    /// Returns the number of live rows.
    pub fn len(&self) -> usize {
        self.live
    }

    /// Returns the ids of all live rows, each partition in its order.
    pub fn live_rows(&self) -> Vec<u32> {
        self.all.iter().flat_map(|partition| &partition.list).copied().collect()
    }

    /// Evaluates the partition keys on `rows`.
    pub fn keys_of(&self, rows: &RecordBatch) -> Result<Vec<ArrayRef>> {
        evaluated(&self.keys, rows)
    }

    /// Returns the memory used, in bytes.
    pub fn bytes(&self) -> usize {
        let keys = self.key_bytes + self.numbers.len() * size_of::<(Box<[u8]>, usize)>();
        let lists = self.all.len() * size_of::<PartitionRows>() + self.live * size_of::<u32>();
        let sort_keys = self.sort_keys.as_ref().map_or(0, Rows::size);
        self.rows.bytes() + sort_keys + keys + lists + self.hashes.capacity() * size_of::<Hashes>()
    }
}
