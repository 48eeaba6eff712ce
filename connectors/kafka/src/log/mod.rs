//! Finds the records in the fetched bytes of a partition, without copying them.
//!
//! Brokers return the log as it was stored: record batches, and the message sets of Kafka before 0.11. Both
//! are called entries here.

mod compression;
mod records;
mod entry;
#[cfg(test)]
mod tests;

use std::{cmp::Reverse, collections::HashSet, ops::Range, sync::Arc};

use bytes::Bytes;
use krafka::{
    __private::protocol::AbortedTransaction, KrafkaError, ProtocolErrorKind, consumer::TopicPartition,
};
use thalweg_connector_core::error::{Error, Result};

use self::entry::LogEntry;
pub use self::{
    compression::Decompressor,
    entry::{NO_TIMESTAMP, begins_with, end_of, is_abort, marker_of},
    records::{RecordGroup, RecordView},
};
use crate::client::failed;

/// Records are decoded in groups of this size, while their checksum or decompression has left them in the
/// cache.
const GROUP_BYTES: usize = 1 << 20;

/// The unread part of what one fetch has returned for one partition.
pub struct FetchedLog {
    partition: Arc<TopicPartition>,
    /// The offsets still to read. The first and the last entry may hold others too.
    pub offsets: Range<i64>,
    bytes: Bytes,
    /// The entry in which the previous group has ended.
    current: Option<LogEntry>,
    /// The aborted transactions that have not begun, the earliest last.
    aborted: Vec<AbortedTransaction>,
    /// The producers that are within an aborted transaction.
    aborting: HashSet<i64>,
    is_damaged: bool,
}

impl FetchedLog {
    /// `offsets` must not go beyond [`end_of`] the bytes.
    pub fn new(
        partition: Arc<TopicPartition>,
        offsets: Range<i64>,
        bytes: Bytes,
        mut aborted: Vec<AbortedTransaction>,
    ) -> Self {
        aborted.sort_unstable_by_key(|transaction| Reverse(transaction.first_offset));
        Self {
            partition,
            offsets,
            bytes,
            current: None,
            aborted,
            aborting: HashSet::new(),
            is_damaged: false,
        }
    }

    /// Takes the next group of at most `count` records. Those before a damaged entry come before its error.
    pub fn take(&mut self, count: usize, decompressor: &mut Decompressor) -> Result<RecordGroup> {
        if self.is_damaged {
            return Err(damaged(&self.partition, self.offsets.start));
        }
        let mut records =
            RecordGroup::new(Arc::clone(&self.partition), count.min(self.offsets_left() as usize));
        self.is_damaged = self.fill(&mut records, count, decompressor).is_none();
        Ok(records)
    }

    pub fn offsets_left(&self) -> u64 {
        u64::try_from(self.offsets.end.saturating_sub(self.offsets.start)).unwrap_or(0)
    }

    fn fill(
        &mut self,
        records: &mut RecordGroup,
        count: usize,
        decompressor: &mut Decompressor,
    ) -> Option<()> {
        let mut group_bytes = 0;
        while !self.offsets.is_empty() && records.len() < count && group_bytes < GROUP_BYTES {
            let mut entry = match self.current.take() {
                Some(entry) => entry,
                None => self.next_entry(decompressor)?,
            };
            let batch = records.add_batch(entry.batch.clone());
            let first_byte = entry.position;
            let byte_limit = first_byte + GROUP_BYTES - group_bytes;
            while entry.records_left > 0 && records.len() < count && entry.position < byte_limit {
                let location = entry.next_record(batch)?;
                if self.offsets.contains(&location.offset) {
                    self.offsets.start = location.offset + 1;
                    records.push(location);
                }
            }
            group_bytes += entry.position - first_byte;
            match entry.records_left {
                // Compaction may have removed the entry's last records.
                0 => self.offsets.start = entry.end_offset.clamp(self.offsets.start, self.offsets.end),
                _ => self.current = Some(entry),
            }
        }
        Some(())
    }

    /// Opens the next entry. A transaction's marker and an aborted batch have no records left.
    fn next_entry(&mut self, decompressor: &mut Decompressor) -> Option<LogEntry> {
        let bytes = self.bytes.split_to(entry::first(&self.bytes)?.len());
        if !entry::is_batch(&bytes) {
            return LogEntry::of_message(bytes, decompressor);
        }
        let (header, mut entry) = LogEntry::of_batch(bytes)?;
        while let Some(begun) = self.aborted.pop_if(|next| next.first_offset <= header.last_offset()) {
            self.aborting.insert(begun.producer_id);
        }
        let attributes = header.attributes;
        if attributes.is_control_batch {
            if entry.records_left > 0 && entry.is_abort_marker()? {
                self.aborting.remove(&header.producer_id);
            }
            entry.records_left = 0;
        } else if attributes.is_transactional && self.aborting.contains(&header.producer_id) {
            entry.records_left = 0;
        } else if entry.records_left > 0 {
            entry.batch.bytes = decompressor.decompress(attributes.compression, entry.batch.bytes)?;
        }
        Some(entry)
    }
}

/// Returns the error for an entry that cannot be read.
pub fn damaged(TopicPartition { topic, partition, .. }: &TopicPartition, offset: i64) -> Error {
    let reason = format!(
        "a record batch of partition {partition}, at or after offset {offset}, is damaged, or exceeds {} MB when \
         decompressed; start after it with `scan.startup.mode`",
        compression::BYTES_MAX >> 20
    );
    failed("read from", topic, KrafkaError::protocol_kind(ProtocolErrorKind::InvalidValue, reason))
}
