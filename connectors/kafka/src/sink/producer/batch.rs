//! Kafka's record batch (message format 2), built in one buffer.

use std::io::{self, Write as _};

use bytes::{BufMut as _, Bytes};
use krafka::{
    __private::{
        protocol::{RecordBatch, RecordHeader},
        util::crc32c,
    },
    Compression, KrafkaError,
};
use thalweg_formats::{avro::binary::put_long, varint::zigzag};
use tokio::time::Instant;

const HEADER_BYTES: usize = 61;
/// The batch's length counts the bytes after this position.
const LENGTH_END: usize = 12;
/// The checksum ends here, and covers all that follows.
const CHECKSUM_END: usize = 21;
/// The most that a record takes besides its key, value and headers: six varints and a byte.
const RECORD_OVERHEAD_MAX: usize = 36;
const MAGIC: u8 = 2;
/// The magic number and the two versions with which Java's client begins Snappy's blocks, and their size.
const SNAPPY_HEADER: &[u8] = b"\x82SNAPPY\0\0\0\0\x01\0\0\0\x01";
const SNAPPY_BLOCK_BYTES: usize = 32 << 10;
const IS_TRANSACTIONAL: i16 = 1 << 4;

/// A Kafka record. One without a value is a tombstone.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct ProducerRecord<'a> {
    pub key: Option<&'a [u8]>,
    pub value: Option<&'a [u8]>,
    /// `None` for the time at which the record is sent.
    pub timestamp_ms: Option<i64>,
    pub headers: &'a [RecordHeader],
}

impl ProducerRecord<'_> {
    /// Returns the length of the key, the value and the encoded headers.
    pub fn bytes(&self) -> usize {
        let encoded = |part: Option<&[u8]>| varint_bytes(length(part)) + part.map_or(0, <[u8]>::len);
        let headers = self
            .headers
            .iter()
            .map(|header| encoded(Some(&header.key[..])) + encoded(header.value.as_deref()));
        headers.sum::<usize>() + self.key.map_or(0, <[u8]>::len) + self.value.map_or(0, <[u8]>::len)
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
    pub fn has_room(&self, record: &ProducerRecord<'_>, bytes_max: usize) -> bool {
        HEADER_BYTES + self.bytes() + RECORD_OVERHEAD_MAX + record.bytes() <= bytes_max
    }

    /// Appends a record.
    pub fn push(&mut self, record: &ProducerRecord<'_>, epoch_ms: i64) {
        let (delay_ms, offset) = (epoch_ms - self.first.epoch_ms, i64::from(self.count));
        let headers = record.headers.len() as i64;
        let varints = [delay_ms, offset, length(record.key), length(record.value), headers].map(varint_bytes);
        let out = &mut self.records;
        // The attributes take one byte.
        put_long(out, (1 + varints.iter().sum::<usize>() + record.bytes()) as i64);
        out.push(0);
        put_long(out, delay_ms);
        put_long(out, offset);
        put_part(record.key, out);
        put_part(record.value, out);
        put_long(out, headers);
        for header in record.headers {
            put_part(Some(&header.key[..]), out);
            put_part(header.value.as_deref(), out);
        }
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
        with_checksum(out)
    }

    /// Calls `visit` with each record, to put them into smaller batches.
    pub fn for_each_record(
        &self,
        mut visit: impl FnMut(&ProducerRecord<'_>, SendTime),
    ) -> Result<(), KrafkaError> {
        for decoded in RecordBatch::decode(&mut self.encode(BatchSequence::NONE))?.records {
            let arrival = SendTime { epoch_ms: self.first.epoch_ms + decoded.timestamp_delta, ..self.first };
            let record = ProducerRecord {
                key: decoded.key.as_deref(),
                value: decoded.value.as_deref(),
                timestamp_ms: Some(arrival.epoch_ms),
                headers: &decoded.headers,
            };
            visit(&record, arrival);
        }
        Ok(())
    }
}

/// Compresses an encoded batch. The library would need an object for each record.
pub fn compress(batch: Bytes, compression: Compression) -> Result<Bytes, KrafkaError> {
    let plain = &batch[HEADER_BYTES..];
    let (codec, records) = match compression {
        Compression::Gzip => (1, gzip(plain)),
        Compression::Snappy => (2, snappy(plain)),
        Compression::Lz4 => (3, lz4(plain)),
        Compression::Zstd => (4, zstd::bulk::compress(plain, zstd::DEFAULT_COMPRESSION_LEVEL)),
        _ => return Ok(batch),
    };
    let records = records.map_err(|error| KrafkaError::compression(error.to_string()))?;
    let mut out = [&batch[..HEADER_BYTES], records.as_slice()].concat();
    let bytes = (out.len() - LENGTH_END) as i32;
    out[LENGTH_END - 4..LENGTH_END].copy_from_slice(&bytes.to_be_bytes());
    // The codec is in the low byte of the attributes.
    out[CHECKSUM_END + 1] |= codec;
    Ok(with_checksum(out))
}

fn gzip(plain: &[u8]) -> io::Result<Vec<u8>> {
    let mut encoder = flate2::write::GzEncoder::new(Vec::new(), flate2::Compression::default());
    encoder.write_all(plain)?;
    encoder.finish()
}

fn snappy(plain: &[u8]) -> io::Result<Vec<u8>> {
    let mut out = SNAPPY_HEADER.to_vec();
    let mut encoder = snap::raw::Encoder::new();
    for block in plain.chunks(SNAPPY_BLOCK_BYTES) {
        let block = encoder.compress_vec(block)?;
        out.put_u32(block.len() as u32);
        out.extend(block);
    }
    Ok(out)
}

fn lz4(plain: &[u8]) -> io::Result<Vec<u8>> {
    let mut encoder = lz4_flex::frame::FrameEncoder::new(Vec::new());
    encoder.write_all(plain)?;
    Ok(encoder.finish()?)
}

fn with_checksum(mut batch: Vec<u8>) -> Bytes {
    let checksum = crc32c(&batch[CHECKSUM_END..]);
    batch[CHECKSUM_END - 4..CHECKSUM_END].copy_from_slice(&checksum.to_be_bytes());
    batch.into()
}

fn length(part: Option<&[u8]>) -> i64 {
    part.map_or(-1, |part| part.len() as i64)
}

#[inline]
fn put_part(part: Option<&[u8]>, out: &mut Vec<u8>) {
    put_long(out, length(part));
    out.extend_from_slice(part.unwrap_or_default());
}

fn varint_bytes(number: i64) -> usize {
    (zigzag(number) | 1).ilog2() as usize / 7 + 1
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
            records in vec((part(), part(), vec(part(), 0..3), -100..100_000_i64), 1..80),
            is_transactional: bool,
            codec in (1..=4_u8).prop_map(|codec| Compression::from_u8(codec).unwrap()),
        ) {
            let first = SendTime { epoch_ms: 1_700_000_000_000, instant: Instant::now() };
            let (mut ours, mut theirs) = (Batch::new(first, 0), RecordBatch::new());
            (theirs.base_timestamp, theirs.max_timestamp) = (first.epoch_ms, first.epoch_ms);
            for (offset, (key, value, headers, delay_ms)) in (0..).zip(records) {
                let header = |value| RecordHeader { key: Bytes::from_static(b"name"), value };
                let headers: Vec<_> = headers.into_iter().map(header).collect();
                let mut record = protocol::Record::new(key.clone(), value.clone());
                record.headers.clone_from(&headers);
                theirs.add_record(record.with_timestamp_delta(delay_ms).with_offset_delta(offset));
                theirs.last_offset_delta = offset;
                theirs.max_timestamp = theirs.max_timestamp.max(first.epoch_ms + delay_ms);
                let record = ProducerRecord {
                    key: key.as_deref(),
                    value: value.as_deref(),
                    timestamp_ms: None,
                    headers: &headers,
                };
                ours.push(&record, first.epoch_ms + delay_ms);
            }
            (theirs.producer_id, theirs.producer_epoch, theirs.base_sequence) = (5, 6, 7);
            theirs.partition_leader_epoch = -1;
            theirs.attributes.is_transactional = is_transactional;
            let stamp = BatchSequence { producer_id: 5, epoch: 6, sequence: 7, is_transactional };
            prop_assert_eq!(ours.encode(stamp), theirs.encode().unwrap());
            let mut compressed = compress(ours.encode(stamp), codec).unwrap();
            let decoded = RecordBatch::decode(&mut compressed).unwrap();
            prop_assert_eq!(decoded.attributes.compression, codec);
            prop_assert_eq!(decoded.with_compression(Compression::None).encode().unwrap(), ours.encode(stamp));
        }
    }
}
