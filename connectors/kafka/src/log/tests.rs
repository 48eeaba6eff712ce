//! Tests the cases that a broker does not readily produce. The suite `kafka-old` has every format and codec.

use std::io::Write as _;

use arrow::array::AsArray as _;
use krafka::{
    __private::protocol::{self, RecordBatch, RecordHeader},
    Compression,
    consumer::TimestampType,
};
use lz4_flex::frame::{BlockMode, BlockSize, FrameEncoder, FrameInfo};
use thalweg_plan::sql_type::{Element, SqlType};

use super::*;
use crate::metadata::Metadata;

const SNAPPY: u8 = 2;
const LOG_APPEND_TIME: u8 = 8;

/// Encodes a message of format 1 without a key, whose timestamp is ten times its offset.
fn message(offset: i64, attributes: u8, value: &[u8]) -> Vec<u8> {
    let mut body = vec![1, attributes];
    body.extend((offset * 10).to_be_bytes());
    body.extend((-1_i32).to_be_bytes());
    body.extend((value.len() as u32).to_be_bytes());
    body.extend(value);
    let mut entry = offset.to_be_bytes().to_vec();
    entry.extend((body.len() as u32 + 4).to_be_bytes());
    entry.extend(crc32fast::hash(&body).to_be_bytes());
    [entry, body].concat()
}

/// Builds a batch that spans ten offsets. Each value is its record's offset.
fn batch(base: i64, deltas: &[i32]) -> RecordBatch {
    let mut batch = RecordBatch::new();
    batch.base_offset = base;
    batch.last_offset_delta = 9;
    for delta in deltas {
        let value = (base + i64::from(*delta)).to_string();
        batch.records.push(protocol::Record::new(None, Some(value.into())).with_offset_delta(*delta));
    }
    batch
}

fn encoded(batches: &[RecordBatch]) -> Vec<u8> {
    batches.iter().flat_map(|batch| batch.encode().unwrap()).collect()
}

fn open(offsets: Range<i64>, bytes: &[u8], aborted: &[(i64, i64)]) -> FetchedLog {
    let aborted =
        aborted.iter().map(|&(producer_id, first_offset)| AbortedTransaction { producer_id, first_offset });
    FetchedLog::new(Arc::new(TopicPartition::new("t", 0)), offsets, bytes.to_vec().into(), aborted.collect())
}

fn take(log: &mut FetchedLog) -> RecordGroup {
    log.take(1_000, &mut Decompressor::default()).unwrap()
}

/// Reads the log in groups of two, and returns the records' offsets.
fn read(mut log: FetchedLog) -> Result<Vec<i64>> {
    let mut offsets = Vec::new();
    while !log.offsets.is_empty() {
        let records = log.take(2, &mut Decompressor::default())?;
        assert!(records.len() <= 2);
        for record in records.iter() {
            assert_eq!((record.key(), record.value()), (None, Some(record.offset().to_string().as_bytes())));
            offsets.push(record.offset());
        }
    }
    Ok(offsets)
}

#[test]
fn compacted_inner_messages_get_their_offsets_and_times() {
    let inner = [0, 2, 5].map(|offset| message(offset, 0, b"v")).concat();
    let value = snap::raw::Encoder::new().compress_vec(&inner).unwrap();
    for (attributes, expected) in
        [(SNAPPY, [(12, 20), (15, 50)]), (SNAPPY | LOG_APPEND_TIME, [(12, 150), (15, 150)])]
    {
        let records = take(&mut open(11..16, &message(15, attributes, &value), &[]));
        assert_eq!(
            Vec::from_iter(records.iter().map(|record| (record.offset(), record.timestamp_ms()))),
            expected
        );
    }
}

#[test]
fn every_range_of_a_compacted_log_has_its_records() {
    for codec in [Compression::None, Compression::Gzip, Compression::Snappy, Compression::Lz4] {
        let batches = [batch(2, &[0, 1, 4]), batch(12, &[]), batch(22, &[3, 9])];
        let log =
            [message(0, 0, b"0"), encoded(&batches.map(|batch| batch.with_compression(codec)))].concat();
        for range in (0..32).flat_map(|start| (start..=32).map(move |stop| start..stop)) {
            let expected = [0, 2, 3, 6, 25, 31].into_iter().filter(|offset| range.contains(offset));
            assert_eq!(read(open(range.clone(), &log, &[])).unwrap(), Vec::from_iter(expected));
        }
    }
}

#[test]
fn a_log_ends_at_its_last_whole_entry() {
    let first = message(0, 0, b"0");
    let log = [first.clone(), encoded(&[batch(1, &[0])])].concat();
    for length in 0..=log.len() {
        let expected = if length == log.len() { Some(11) } else { (length >= first.len()).then_some(1) };
        assert_eq!(end_of(&log[..length]).map(|(offset, _)| offset), expected);
    }
}

#[test]
fn markers_and_aborted_transactions_are_skipped() {
    let steps =
        [(1, None), (2, None), (1, None), (1, Some(0)), (1, None), (1, Some(1)), (1, None), (2, None)];
    let batches = (0..).step_by(10).zip(steps).map(|(base, (producer, marker))| {
        let mut batch = batch(base, &[0]);
        batch.producer_id = producer;
        batch.attributes.is_transactional = true;
        batch.attributes.is_control_batch = marker.is_some();
        batch.records[0].key = marker.map(|kind| vec![0, 0, 0, kind].into());
        batch
    });
    let log = encoded(&Vec::from_iter(batches));
    assert_eq!(read(open(0..80, &log, &[(1, 0), (1, 60)])).unwrap(), [10, 40, 70]);
    assert_eq!(read(open(0..80, &log, &[])).unwrap(), [0, 10, 20, 40, 60, 70]);
}

#[test]
fn damage_fails_after_the_records_before_it() {
    // No checksum covers an entry's offset or a batch's epoch.
    for (entry, first_checked) in [(message(1, 0, b"1"), 8), (encoded(&[batch(1, &[0])]), 16)] {
        for position in first_checked..entry.len() {
            let mut damaged = entry.clone();
            damaged[position] ^= 1;
            let mut log = open(0..2, &[message(0, 0, b"0"), damaged].concat(), &[]);
            assert_eq!(take(&mut log).len(), 1);
            assert!(read(log).unwrap_err().chain().contains("offset 1, is damaged"), "{position}");
        }
    }
}

#[test]
fn groups_are_bounded_and_point_into_the_response() {
    let mut batch = batch(0, &[0, 1, 2]);
    batch.records.iter_mut().for_each(|record| record.value = Some(vec![0; GROUP_BYTES / 2].into()));
    let mut log = open(0..10, &batch.encode().unwrap(), &[]);
    let response = log.bytes.as_ptr_range();
    let records = take(&mut log);
    assert_eq!((records.len(), log.offsets.start), (2, 2));
    assert!(records.values().iter().all(|value| response.contains(&value.as_ptr())));
}

#[test]
fn the_append_time_replaces_the_times_of_a_batch() {
    let mut batch = batch(0, &[0]);
    batch.base_timestamp = 100;
    batch.max_timestamp = 900;
    batch.records[0].timestamp_delta = -70;
    for (kind, expected) in [(TimestampType::CreateTime, 30), (TimestampType::LogAppendTime, 900)] {
        batch.attributes.timestamp_type = kind;
        assert_eq!(take(&mut open(0..1, &batch.encode().unwrap(), &[])).get(0).timestamp_ms(), expected);
    }
}

#[test]
fn one_decompressor_reads_zstd_and_linked_lz4_blocks_after_damage() {
    let plain = b"0123456".repeat(20_000);
    let linked = FrameInfo::new().block_mode(BlockMode::Linked).block_size(BlockSize::Max64KB);
    let mut lz4 = FrameEncoder::with_frame_info(linked, Vec::new());
    lz4.write_all(&plain).unwrap();
    let zstd = zstd::encode_all(&plain[..], 1).unwrap();
    let mut decompressor = Decompressor::default();
    for (codec, bytes) in [(Compression::Lz4, lz4.finish().unwrap()), (Compression::Zstd, zstd)] {
        assert!(decompressor.decompress(codec, bytes[..bytes.len() - 2].to_vec().into()).is_none());
        for _ in 0..2 {
            assert_eq!(decompressor.decompress(codec, bytes.clone().into()).unwrap(), plain);
        }
    }
}

#[test]
fn the_last_of_repeated_headers_wins() {
    let mut batch = batch(0, &[0, 1]);
    batch.records[0].headers =
        vec![RecordHeader::new("a", "1"), RecordHeader::null("b"), RecordHeader::new("a", "2")];
    let records = take(&mut open(0..2, &encoded(&[batch]), &[]));
    let declared = SqlType::Map(
        Box::new(Element { sql_type: SqlType::String, nullable: false }),
        Box::new(Element { sql_type: SqlType::Bytes, nullable: true }),
    );
    let maps = Metadata::Headers.column(&records, &declared.to_arrow()).unwrap();
    let text = arrow::util::display::array_value_to_string(&maps, 0).unwrap();
    assert_eq!((text.as_str(), maps.as_map().value_length(1)), ("{b: , a: 32}", 0));
    assert_eq!(records.copy(0).headers.len(), 3);
}
