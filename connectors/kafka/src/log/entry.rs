//! Checks one entry of a log and steps through its records. Functions return `None` for damaged bytes.

use bytes::{Buf as _, Bytes};
use krafka::{
    __private::{protocol::RecordBatchHeader, util::crc32c},
    Compression,
    consumer::TimestampType,
};
use thalweg_plan::lanes::prefetch;

use super::{
    compression::Decompressor,
    records::{FetchedBatch, NullableRange, RecordLocation, varint},
};

pub const NO_TIMESTAMP: i64 = -1;
/// The offset and the length, with which an entry of any format begins.
const PREFIX_BYTES: usize = 12;
const MAGIC_POSITION: usize = 16;
/// A batch's checksum covers the bytes from here on.
const ATTRIBUTES_POSITION: usize = 21;
/// Each record's length gives the place of the next, so the processor cannot load ahead by itself.
const PREFETCH_BYTES: usize = 2 << 10;
const PREFETCH_LINES: usize = 6;
const CODEC_MASK: u8 = 0x07;
const LOG_APPEND_TIME: u8 = 0x08;

/// Returns the first entry, if it is complete. The size limit of a fetch may cut its last one.
pub(super) fn first(log: &[u8]) -> Option<&[u8]> {
    log.get(..PREFIX_BYTES + log.get(8..)?.try_get_u32().ok()? as usize)
}

pub(super) fn is_batch(entry: &[u8]) -> bool {
    entry.get(MAGIC_POSITION) == Some(&2)
}

fn entries(mut log: &[u8]) -> impl Iterator<Item = &[u8]> {
    std::iter::from_fn(move || log.split_off(..first(log)?.len()))
}

/// Returns the offset after the last complete entry, and that entry's leader epoch.
pub fn end_of(log: &[u8]) -> Option<(i64, Option<i32>)> {
    let mut last = entries(log).last()?;
    if !is_batch(last) {
        return Some((last.get_i64().checked_add(1)?, None));
    }
    let header = RecordBatchHeader::peek(last).ok()?;
    Some((
        header.last_offset().checked_add(1)?,
        Some(header.partition_leader_epoch).filter(|epoch| *epoch >= 0),
    ))
}

/// Returns whether the first entry is a batch of this producer that spans the offset and has records left.
pub fn begins_with(log: &[u8], producer_id: i64, offset: i64) -> bool {
    first(log).and_then(header).is_some_and(|header| {
        header.producer_id == producer_id && header.base_offset <= offset && header.records_count > 0
    })
}

/// Returns the first entry that ends a transaction of this producer.
pub fn marker_of(log: &[u8], producer_id: i64) -> Option<&[u8]> {
    entries(log).find(|entry| {
        header(entry)
            .is_some_and(|header| header.attributes.is_control_batch && header.producer_id == producer_id)
    })
}

pub fn is_abort(marker: &[u8]) -> Option<bool> {
    LogEntry::of_batch(Bytes::copy_from_slice(marker))?.1.is_abort_marker()
}

fn header(entry: &[u8]) -> Option<RecordBatchHeader> {
    RecordBatchHeader::peek(entry).ok().filter(|_| is_batch(entry))
}

/// A record batch, or a message, which holds further messages if it is compressed.
pub(super) struct LogEntry {
    pub batch: FetchedBatch,
    /// Where the next record begins in the batch's bytes.
    pub position: usize,
    pub records_left: usize,
    pub end_offset: i64,
    base_offset: i64,
    /// `None` for messages.
    base_timestamp_ms: Option<i64>,
}

impl LogEntry {
    /// Leaves the records compressed, because the header may show that they are not wanted.
    pub fn of_batch(mut bytes: Bytes) -> Option<(RecordBatchHeader, Self)> {
        let header = RecordBatchHeader::peek(&bytes).ok()?;
        if crc32c(&bytes[ATTRIBUTES_POSITION..]) != header.crc {
            return None;
        }
        bytes.advance(RecordBatchHeader::SIZE);
        let append_time_ms = (header.attributes.timestamp_type == TimestampType::LogAppendTime)
            .then_some(header.max_timestamp);
        let entry = Self {
            batch: FetchedBatch { bytes, leader_epoch: Some(header.partition_leader_epoch), append_time_ms },
            position: 0,
            records_left: header.records_count as usize,
            end_offset: header.last_offset().checked_add(1)?,
            base_offset: header.base_offset,
            base_timestamp_ms: Some(header.base_timestamp),
        };
        Some((header, entry))
    }

    pub fn of_message(mut bytes: Bytes, decompressor: &mut Decompressor) -> Option<Self> {
        let (attributes, outer) = message(&bytes, 0, 0)?;
        let is_format_1 = bytes[MAGIC_POSITION] == 1;
        let mut base_offset = 0;
        if attributes & CODEC_MASK != 0 {
            let value = bytes.slice_ref(outer.value.of(&bytes)?);
            bytes = decompressor.decompress(Compression::from_u8(attributes & CODEC_MASK)?, value)?;
            if entries(&bytes).map(<[u8]>::len).sum::<usize>() != bytes.len() {
                return None;
            }
            // In format 1, the inner offsets are relative, and the outer one is that of the last message.
            if is_format_1 {
                base_offset = outer.offset.checked_sub(entries(&bytes).last()?.get_i64())?;
            }
        }
        let append_time_ms = (is_format_1 && attributes & LOG_APPEND_TIME != 0).then_some(outer.timestamp_ms);
        let records_left = entries(&bytes).count();
        Some(Self {
            batch: FetchedBatch { bytes, leader_epoch: None, append_time_ms },
            position: 0,
            records_left,
            end_offset: outer.offset.checked_add(1)?,
            base_offset,
            base_timestamp_ms: None,
        })
    }

    /// Locates the next record. `batch` is the entry's number in its group.
    #[inline(always)]
    pub fn next_record(&mut self, batch: u32) -> Option<RecordLocation> {
        let bytes = &self.batch.bytes;
        (0..PREFETCH_LINES).for_each(|line| prefetch(bytes, self.position + PREFETCH_BYTES + 64 * line));
        let mut location = match self.base_timestamp_ms {
            Some(base_ms) => record(bytes, self.position, batch, base_ms)?,
            None => {
                message(bytes, self.position, batch).filter(|(attributes, _)| attributes & CODEC_MASK == 0)?.1
            }
        };
        location.offset = location.offset.checked_add(self.base_offset)?;
        self.position = location.end as usize;
        self.records_left -= 1;
        Some(location)
    }

    /// Reads a control record, whose key is a version and a type.
    pub fn is_abort_marker(&mut self) -> Option<bool> {
        Some(self.next_record(0)?.key.of(&self.batch.bytes)?.get(2..4)? == [0, 0])
    }
}

#[inline(always)]
fn record(bytes: &[u8], mut position: usize, batch: u32, base_ms: i64) -> Option<RecordLocation> {
    let length = u32::try_from(varint(bytes, &mut position)?).ok()?;
    let bytes = bytes.get(..position + length as usize)?;
    // A record's attributes are unused.
    position += 1;
    let timestamp_ms = base_ms.saturating_add(varint(bytes, &mut position)?);
    let offset = varint(bytes, &mut position)?;
    let key = NullableRange::take_prefixed(bytes, &mut position)?;
    let value = NullableRange::take_prefixed(bytes, &mut position)?;
    Some(RecordLocation { offset, timestamp_ms, batch, key, value, end: bytes.len() as u32 })
}

/// Locates a message of format 0 or 1, and also returns its attributes.
fn message(bytes: &[u8], start: usize, batch: u32) -> Option<(u8, RecordLocation)> {
    let mut rest = first(bytes.get(start..)?)?;
    let bytes = &bytes[..start + rest.len()];
    let offset = rest.try_get_i64().ok()?;
    let _length = rest.try_get_u32().ok()?;
    if rest.try_get_u32().ok()? != crc32fast::hash(rest) {
        return None;
    }
    let magic = rest.try_get_u8().ok().filter(|magic| *magic < 2)?;
    let attributes = rest.try_get_u8().ok()?;
    let timestamp_ms = if magic == 0 { NO_TIMESTAMP } else { rest.try_get_i64().ok()? };
    let mut position = bytes.len() - rest.len();
    let mut nullable = || {
        let length = bytes.get(position..)?.try_get_i32().ok()?;
        position += 4;
        NullableRange::take(bytes, &mut position, length.into())
    };
    let end = bytes.len() as u32;
    Some((
        attributes,
        RecordLocation { offset, timestamp_ms, batch, key: nullable()?, value: nullable()?, end },
    ))
}
