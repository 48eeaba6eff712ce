//! The rows that may still be among the first ones of their partition.
//!
//! Rows are compared by the first bytes of their encoded sort key. Those that tie in them all stay, so a row is
//! dropped only if enough others surely sort before it.

use std::sync::Arc;

use arrow::{
    array::RecordBatch,
    buffer::BooleanBuffer,
    compute::filter_record_batch,
    datatypes::{Field, Schema, SchemaRef},
    row::{RowConverter, SortField},
};
use datafusion::{error::Result, execution::memory_pool::MemoryReservation, physical_expr::PhysicalExprRef};

use super::calls::Calls;
use crate::batch::{
    aggregate::{GroupKeys, by_group},
    held::BufferedBatches,
    keys,
    run::{Batches, Run},
};

/// The highest rank that is wanted.
#[derive(Clone, Copy)]
pub struct Limit {
    /// At least 1.
    pub rank: usize,
    /// Whether peers take one rank together.
    pub is_dense: bool,
}

/// Rows in their order of arrival.
pub struct TopCandidates {
    partition_by: Vec<PhysicalExprRef>,
    order_by: Vec<PhysicalExprRef>,
    limit: Limit,
    /// `None` without `PARTITION BY`.
    partitions: Option<GroupKeys>,
    encoder: RowConverter,
    /// For each partition, the highest prefix that was within the limit at the last pruning.
    cutoffs: Vec<u128>,
    held: BufferedBatches,
    /// The partition and the prefix of each held row.
    groups: Vec<u32>,
    prefixes: Vec<u128>,
    reservation: MemoryReservation,
}

impl TopCandidates {
    /// Starts with no rows.
    pub fn new(calls: &Calls, limit: Limit, schema: SchemaRef, run: &Run) -> Result<Self> {
        let key = |key: &PhysicalExprRef| Ok(Field::new("key", key.data_type(&schema)?, true));
        let keys = Arc::new(Schema::new(calls.partition_by.iter().map(key).collect::<Result<Vec<_>>>()?));
        let order = calls.order_by.iter();
        let order =
            order.map(|key| Ok(SortField::new_with_options(key.expr.data_type(&schema)?, key.options)));
        Ok(Self {
            partition_by: calls.partition_by.clone(),
            order_by: calls.order_by.iter().map(|key| Arc::clone(&key.expr)).collect(),
            limit,
            partitions: (!calls.partition_by.is_empty()).then(|| GroupKeys::new(keys)).transpose()?,
            encoder: RowConverter::new(order.collect::<Result<_>>()?)?,
            cutoffs: Vec::new(),
            held: BufferedBatches::new(schema, 0, run),
            groups: Vec::new(),
            prefixes: Vec::new(),
            reservation: run.reserve(),
        })
    }

    /// Returns the number of held rows.
    pub fn rows(&self) -> usize {
        self.held.rows()
    }

    /// Returns the number of partitions.
    pub fn partitions(&self) -> usize {
        self.partitions.as_ref().map_or(1, GroupKeys::count)
    }

    /// Adds the rows that are not beyond their partition's cutoff.
    pub fn add(&mut self, batch: &RecordBatch) -> Result<()> {
        let mut groups = vec![0; batch.num_rows()];
        if let Some(partitions) = &mut self.partitions {
            partitions.intern(&keys::columns(&self.partition_by, batch)?, &mut groups)?;
        }
        self.cutoffs.resize(self.partitions(), u128::MAX);
        let sort_keys = self.encoder.convert_columns(&keys::columns(&self.order_by, batch)?)?;
        let prefixes: Vec<u128> = sort_keys.iter().map(|key| prefix(key.data())).collect();
        self.hold(batch, |row| groups[row], &prefixes)
    }

    /// Lowers the cutoffs, and drops the rows beyond them.
    pub fn prune(&mut self) -> Result<()> {
        let (groups, prefixes) = (std::mem::take(&mut self.groups), std::mem::take(&mut self.prefixes));
        let ((offsets, order), mut own) = (by_group(&groups, self.cutoffs.len()), Vec::new());
        for (cutoff, ends) in self.cutoffs.iter_mut().zip(offsets.windows(2)) {
            own.clear();
            own.extend(order[ends[0] as usize..ends[1] as usize].iter().map(|row| prefixes[*row as usize]));
            *cutoff = self.limit.cutoff(&mut own).unwrap_or(*cutoff);
        }
        drop(order);
        let mut start = 0;
        for batch in self.held.take().into_batches() {
            self.hold(&batch, |row| groups[start + row] as usize, &prefixes[start..])?;
            start += batch.num_rows();
        }
        Ok(())
    }

    fn hold(&mut self, batch: &RecordBatch, group: impl Fn(usize) -> usize, prefixes: &[u128]) -> Result<()> {
        let stays =
            BooleanBuffer::collect_bool(batch.num_rows(), |row| prefixes[row] <= self.cutoffs[group(row)]);
        for row in stays.set_indices() {
            self.groups.push(group(row) as u32);
            self.prefixes.push(prefixes[row]);
        }
        self.held.push(&filter_record_batch(batch, &stays.into())?)
    }

    /// Reserves the memory, and returns whether it may stay.
    pub fn fits(&self, run: &Run) -> bool {
        self.reservation.resize(
            self.partitions.as_ref().map_or(0, GroupKeys::bytes)
                + (self.cutoffs.capacity() + self.prefixes.capacity()) * size_of::<u128>()
                + self.groups.capacity() * size_of::<u32>(),
        );
        run.may_keep(self.reservation.size() + self.held.bytes()) && !BufferedBatches::overflow([&self.held])
    }

    /// Returns the held rows.
    pub fn into_stream(self) -> Batches {
        self.held.into_stream()
    }
}

impl Limit {
    /// Returns the prefix of the last rank that is wanted, if a partition has so many.
    fn cutoff(self, prefixes: &mut Vec<u128>) -> Option<u128> {
        if self.is_dense {
            prefixes.sort_unstable();
            prefixes.dedup();
        }
        (prefixes.len() >= self.rank).then(|| *prefixes.select_nth_unstable(self.rank - 1).1)
    }
}

/// Returns the first bytes of a key, padded with zeros.
#[inline]
fn prefix(key: &[u8]) -> u128 {
    let word = |bytes: &[u8; 8]| u128::from(u64::from_be_bytes(*bytes));
    match (key.first_chunk::<16>(), key.first_chunk().zip(key.last_chunk())) {
        (Some(first), _) => u128::from_be_bytes(*first),
        // The two words overlap.
        (_, Some((first, last))) => word(first) << 64 | word(last) << (8 * (16 - key.len())),
        _ => {
            key.iter().zip((0..16).rev()).fold(0, |prefix, (byte, at)| prefix | u128::from(*byte) << (8 * at))
        }
    }
}

#[cfg(test)]
mod tests {
    use super::prefix;

    #[test]
    fn a_prefix_is_padded_with_zeros() {
        let key: Vec<u8> = (1..=20).collect();
        for length in 0..=key.len() {
            let padded = std::array::from_fn(|at| key[..length].get(at).copied().unwrap_or(0));
            assert_eq!(prefix(&key[..length]), u128::from_be_bytes(padded));
        }
    }
}
