//! Kafka's record batch (message format 2), built in one buffer.

use bytes::{BufMut as _, Bytes};
use krafka::{
    __private::{protocol::RecordBatch, util::crc32c},
    Compression, KrafkaError,
};
use tokio::time::Instant;

const HEADER_BYTES: usize = 61;
/// The batch's length counts the bytes after this position.
const LENGTH_END: usize = 12;
/// The checksum ends here, and covers all that follows.
const CHECKSUM_END: usize = 21;
/// The most that a record takes besides its key and value: five varints and two bytes.
const RECORD_OVERHEAD_MAX: usize = 32;
const MAGIC: u8 = 2;
const IS_TRANSACTIONAL: i16 = 1 << 4;

/// A Kafka record. One without a value is a tombstone.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Record {
    pub key: Option<Bytes>,
    pub value: Option<Bytes>,
}

impl Record {
    /// Returns the length of the key and the value.
    pub fn bytes(&self) -> usize {
        self.key.as_ref().map_or(0, Bytes::len) + self.value.as_ref().map_or(0, Bytes::len)
    }
}

/// When a record was handed to the producer.
#[derive(Debug, Clone, Copy)]
pub struct SendTime {
    /// The record's timestamp.
    pub epoch_ms: i64,
    pub instant: Instant,
}

/// What lets a broker recognize a batch that it already has.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct BatchSequence {
    pub producer_id: i64,
    pub epoch: i16,
    /// The number of the batch's first record among all that the producer has sent to the partition.
    pub sequence: i32,
    pub is_transactional: bool,
}

impl BatchSequence {
    /// For a producer that is not idempotent.
    pub const NONE: Self = Self { producer_id: -1, epoch: -1, sequence: -1, is_transactional: false };
}

/// Encoded records for one partition.
#[derive(Debug)]
pub struct Batch {
    records: Vec<u8>,
    pub count: i32,
    pub first: SendTime,
    latest_ms: i64,
}

impl Batch {
    /// Creates an empty batch with room for `bytes`.
    pub fn new(first: SendTime, bytes: usize) -> Self {
        Self { records: Vec::with_capacity(bytes), count: 0, first, latest_ms: first.epoch_ms }
    }

    /// Returns the length of the encoded records.
    pub fn bytes(&self) -> usize {
        self.records.len()
    }

    /// Returns whether the whole batch stays within `bytes_max` with one more record.
    pub fn has_room(&self, record: &Record, bytes_max: usize) -> bool {
        HEADER_BYTES + self.bytes() + RECORD_OVERHEAD_MAX + record.bytes() <= bytes_max
    }

    /// Appends a record.
    pub fn push(&mut self, record: &Record, epoch_ms: i64) {
        let length = |part: &Option<Bytes>| part.as_ref().map_or(-1, |part| part.len() as i64);
        let (delay_ms, offset) = (epoch_ms - self.first.epoch_ms, i64::from(self.count));
        let varints = [delay_ms, offset, length(&record.key), length(&record.value)].map(varint_bytes);
        let out = &mut self.records;
        // The attributes and the number of headers take a byte each.
        put_varint((2 + varints.iter().sum::<usize>() + record.bytes()) as i64, out);
        out.push(0);
        put_varint(delay_ms, out);
        put_varint(offset, out);
        for part in [&record.key, &record.value] {
            put_varint(length(part), out);
            out.extend_from_slice(part.as_deref().unwrap_or_default());
        }
        out.push(0);
        self.count += 1;
        self.latest_ms = self.latest_ms.max(epoch_ms);
    }

    /// Returns the batch as it is sent, without compression.
    pub fn encode(&self, stamp: BatchSequence) -> Bytes {
        let bytes = HEADER_BYTES + self.bytes();
        let mut out = Vec::with_capacity(bytes);
        // The broker assigns the offset and the leader's epoch.
        out.put_i64(0);
        out.put_i32((bytes - LENGTH_END) as i32);
        out.put_i32(-1);
        out.put_u8(MAGIC);
        out.put_u32(0);
        out.put_i16(if stamp.is_transactional { IS_TRANSACTIONAL } else { 0 });
        out.put_i32(self.count - 1);
        out.put_i64(self.first.epoch_ms);
        out.put_i64(self.latest_ms);
        out.put_i64(stamp.producer_id);
        out.put_i16(stamp.epoch);
        out.put_i32(stamp.sequence);
        out.put_i32(self.count);
        out.extend_from_slice(&self.records);
        let checksum = crc32c(&out[CHECKSUM_END..]);
        out[CHECKSUM_END - 4..CHECKSUM_END].copy_from_slice(&checksum.to_be_bytes());
        out.into()
    }

    /// Returns the records again, to put them into smaller batches.
    pub fn into_records(self) -> Result<Vec<(Record, SendTime)>, KrafkaError> {
        let decoded = RecordBatch::decode(&mut self.encode(BatchSequence::NONE))?;
        let records = decoded.records.into_iter().map(|record| {
            let arrival = SendTime { epoch_ms: self.first.epoch_ms + record.timestamp_delta, ..self.first };
            (Record { key: record.key, value: record.value }, arrival)
        });
        Ok(records.collect())
    }
}

/// Compresses an encoded batch. The library does so only for batches in its own form.
pub fn compress(mut batch: Bytes, compression: Compression) -> Result<Bytes, KrafkaError> {
    RecordBatch::decode(&mut batch)?.with_compression(compression).encode()
}

fn zigzag(number: i64) -> u64 {
    ((number << 1) ^ (number >> 63)) as u64
}

fn varint_bytes(number: i64) -> usize {
    (zigzag(number) | 1).ilog2() as usize / 7 + 1
}

#[inline]
fn put_varint(number: i64, out: &mut Vec<u8>) {
    let mut rest = zigzag(number);
    while rest >= 0x80 {
        out.push(rest as u8 | 0x80);
        rest >>= 7;
    }
    out.push(rest as u8);
}

#[cfg(test)]
mod tests {
    use krafka::__private::protocol;
    use proptest::{collection::vec, option, prelude::*};

    use super::*;

    fn part() -> impl Strategy<Value = Option<Bytes>> {
        option::of(prop_oneof![0..80_usize, 8_150..8_200_usize].prop_map(|bytes| vec![7; bytes].into()))
    }

    proptest! {
        #[test]
        fn a_batch_is_encoded_as_by_the_client_library(
            records in vec((part(), part(), -100..100_000_i64), 1..80),
            is_transactional: bool,
        ) {
            let first = SendTime { epoch_ms: 1_700_000_000_000, instant: Instant::now() };
            let (mut ours, mut theirs) = (Batch::new(first, 0), RecordBatch::new());
            (theirs.base_timestamp, theirs.max_timestamp) = (first.epoch_ms, first.epoch_ms);
            for (offset, (key, value, delay_ms)) in (0..).zip(records) {
                let record = protocol::Record::new(key.clone(), value.clone());
                theirs.add_record(record.with_timestamp_delta(delay_ms).with_offset_delta(offset));
                theirs.last_offset_delta = offset;
                theirs.max_timestamp = theirs.max_timestamp.max(first.epoch_ms + delay_ms);
                ours.push(&Record { key, value }, first.epoch_ms + delay_ms);
            }
            (theirs.producer_id, theirs.producer_epoch, theirs.base_sequence) = (5, 6, 7);
            theirs.partition_leader_epoch = -1;
            theirs.attributes.is_transactional = is_transactional;
            let stamp = BatchSequence { producer_id: 5, epoch: 6, sequence: 7, is_transactional };
            prop_assert_eq!(ours.encode(stamp), theirs.encode().unwrap());
        }
    }
}
