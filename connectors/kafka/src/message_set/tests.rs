//! Tests the cases that a broker does not readily produce. The suite `kafka-old` has every format and codec.

use krafka::__private::protocol::RecordBatch;

use super::*;

const SNAPPY: u8 = 2;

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

fn decoded(start: i64, log: &[u8]) -> Option<MessageSet> {
    decode(&Arc::from("t"), 0, start, Bytes::copy_from_slice(log))
}

#[test]
fn compacted_inner_messages_get_their_offsets_and_times() {
    let inner = [0, 2, 5].map(|offset| message(offset, 0, b"v")).concat();
    let value = snap::raw::Encoder::new().compress_vec(&inner).unwrap();
    for (attributes, expected) in
        [(SNAPPY, [(12, 20), (15, 50)]), (SNAPPY | LOG_APPEND_TIME, [(12, 150), (15, 150)])]
    {
        let records = decoded(11, &message(15, attributes, &value)).unwrap().records;
        assert_eq!(Vec::from_iter(records.iter().map(|record| (record.offset, record.timestamp))), expected);
    }
}

#[test]
fn a_set_ends_at_a_whole_batch() {
    let first = message(0, 0, b"v");
    let log = [first.clone(), RecordBatch::new().encode().unwrap().to_vec()].concat();
    for length in first.len()..=log.len() {
        let set = decoded(0, &log[..length]).unwrap();
        assert_eq!((set.records.len(), set.has_ended), (1, length == log.len()));
    }
}

#[test]
fn messages_are_recognised_and_checked() {
    for length in [1, 100] {
        let log = message(0, 0, &vec![7; length]);
        assert!(is_cause_of(&RecordBatchHeader::peek(&log).unwrap_err()));
        for position in 8..log.len() {
            let mut damaged = log.clone();
            damaged[position] ^= 1;
            assert!(decoded(0, &damaged).is_none(), "{position}");
        }
    }
}
