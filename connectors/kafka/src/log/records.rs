//! A group of one partition's records, as positions in the fetched or decompressed bytes.

use std::{borrow::Cow, sync::Arc};

use bytes::Bytes;
use krafka::consumer::{ConsumerRecord, TopicPartition};

/// Records in the order of their offsets.
pub struct RecordGroup {
    pub partition: Arc<TopicPartition>,
    batches: Vec<FetchedBatch>,
    locations: Vec<RecordLocation>,
}

/// What the records of one entry share.
#[derive(Clone)]
pub(super) struct FetchedBatch {
    pub bytes: Bytes,
    /// Message sets have none.
    pub leader_epoch: Option<i32>,
    /// The broker's time, which replaces those of the records.
    pub append_time_ms: Option<i64>,
}

pub(super) struct RecordLocation {
    pub offset: i64,
    pub timestamp_ms: i64,
    pub batch: u32,
    pub key: NullableRange,
    pub value: NullableRange,
    /// The headers lie between the value and this position.
    pub end: u32,
}

/// A nullable range of bytes.
#[derive(Clone, Copy)]
pub(super) struct NullableRange {
    start: u32,
    /// Negative for NULL.
    length: i32,
}

impl NullableRange {
    /// Moves `position` past `length` bytes. Returns `None` if `bytes` ends before.
    #[inline]
    pub fn take(bytes: &[u8], position: &mut usize, length: i64) -> Option<Self> {
        let span = Self { start: *position as u32, length: i32::try_from(length).ok()? };
        *position = span.end();
        (*position <= bytes.len()).then_some(span)
    }

    /// Takes the bytes that follow their length as a varint.
    #[inline]
    pub fn take_prefixed(bytes: &[u8], position: &mut usize) -> Option<Self> {
        let length = varint(bytes, position)?;
        Self::take(bytes, position, length)
    }

    #[inline]
    pub fn of(self, bytes: &[u8]) -> Option<&[u8]> {
        (self.length >= 0).then(|| &bytes[self.start as usize..self.end()])
    }

    fn end(self) -> usize {
        self.start as usize + self.length.max(0) as usize
    }
}

/// Reads a zigzag varint.
#[inline]
pub(super) fn varint(bytes: &[u8], position: &mut usize) -> Option<i64> {
    let mut value = 0;
    for index in 0..10 {
        let byte = *bytes.get(*position)?;
        *position += 1;
        value |= u64::from(byte & 0x7f) << (7 * index);
        if byte < 0x80 {
            return Some((value >> 1) as i64 ^ -((value & 1) as i64));
        }
    }
    None
}

impl RecordGroup {
    pub(super) fn new(partition: Arc<TopicPartition>, capacity: usize) -> Self {
        Self { partition, batches: Vec::new(), locations: Vec::with_capacity(capacity) }
    }

    pub(super) fn add_batch(&mut self, batch: FetchedBatch) -> u32 {
        self.batches.push(batch);
        self.batches.len() as u32 - 1
    }

    #[inline]
    pub(super) fn push(&mut self, location: RecordLocation) {
        self.locations.push(location);
    }

    pub fn len(&self) -> usize {
        self.locations.len()
    }

    pub fn is_empty(&self) -> bool {
        self.locations.is_empty()
    }

    #[inline]
    pub fn get(&self, index: usize) -> RecordView<'_> {
        let location = &self.locations[index];
        RecordView { location, batch: &self.batches[location.batch as usize] }
    }

    pub fn iter(&self) -> impl ExactSizeIterator<Item = RecordView<'_>> {
        (0..self.len()).map(|index| self.get(index))
    }

    /// Returns the keys that are not NULL.
    pub fn keys(&self) -> Vec<&[u8]> {
        let mut keys = Vec::with_capacity(self.len());
        keys.extend(self.iter().filter_map(RecordView::key));
        keys
    }

    /// Returns the values that are not NULL.
    pub fn values(&self) -> Vec<&[u8]> {
        let mut values = Vec::with_capacity(self.len());
        values.extend(self.iter().filter_map(RecordView::value));
        values
    }

    /// Copies what a dead letter needs of a record.
    pub fn copy(&self, index: usize) -> ConsumerRecord {
        let record = self.get(index);
        let owned = |bytes: Option<&[u8]>| bytes.map(Bytes::copy_from_slice);
        let TopicPartition { topic, partition, .. } = &*self.partition;
        let mut copy = ConsumerRecord::new(
            topic.as_str(),
            *partition,
            record.offset(),
            owned(record.key()),
            owned(record.value()),
        );
        copy.headers = record.headers().map(|(name, value)| (name.into_owned(), owned(value))).collect();
        copy
    }
}

#[derive(Clone, Copy)]
pub struct RecordView<'a> {
    batch: &'a FetchedBatch,
    location: &'a RecordLocation,
}

impl<'a> RecordView<'a> {
    #[inline]
    pub fn key(self) -> Option<&'a [u8]> {
        self.location.key.of(&self.batch.bytes)
    }

    #[inline]
    pub fn value(self) -> Option<&'a [u8]> {
        self.location.value.of(&self.batch.bytes)
    }

    pub fn offset(self) -> i64 {
        self.location.offset
    }

    pub fn timestamp_ms(self) -> i64 {
        self.batch.append_time_ms.unwrap_or(self.location.timestamp_ms)
    }

    pub fn has_append_time(self) -> bool {
        self.batch.append_time_ms.is_some()
    }

    pub fn leader_epoch(self) -> Option<i32> {
        self.batch.leader_epoch
    }

    /// Parses the headers. The broker has checked their layout, and the checksum covers them.
    pub fn headers(self) -> impl Iterator<Item = (Cow<'a, str>, Option<&'a [u8]>)> {
        let bytes = &self.batch.bytes[..self.location.end as usize];
        let mut position = self.location.value.end();
        (0..varint(bytes, &mut position).unwrap_or(0)).map_while(move |_| {
            let name = NullableRange::take_prefixed(bytes, &mut position)?.of(bytes)?;
            Some((
                String::from_utf8_lossy(name),
                NullableRange::take_prefixed(bytes, &mut position)?.of(bytes),
            ))
        })
    }
}
