//! Fetches and decodes message sets: the formats 0 and 1, which Kafka had before the record batches of 0.11.
//!
//! Brokers return records as they were stored, and the client library decodes only batches.

mod compression;
#[cfg(test)]
mod tests;

use std::sync::Arc;

use bytes::{Buf as _, Bytes};
use krafka::{
    __private::{
        kafka_metadata,
        protocol::{
            ApiKey, FetchPartitionRequest, FetchRequest, FetchResponse, FetchTopicRequest, RecordBatchHeader,
        },
    },
    KrafkaError, ProtocolErrorKind,
    consumer::{ConsumerRecord, TimestampType},
    error::ErrorCode,
};

use self::compression::{BYTES_MAX, decompress};
use crate::{client::Client, versions::call};

/// Kafka's default `max.partition.fetch.bytes`.
const FETCH_BYTES: i32 = 1 << 20;
/// Once this much is decompressed, the rest of a response is left for the next fetch.
const DECODED_BYTES: usize = 16 << 20;
/// The offset and the length, with which an entry of any format begins.
const PREFIX_BYTES: usize = 12;
const MAGIC_POSITION: usize = 16;
const CODEC_MASK: u8 = 0x07;
const LOG_APPEND_TIME: u8 = 0x08;
pub const NO_TIMESTAMP: i64 = -1;

/// The old records at the start of a response.
#[derive(Debug, Default)]
pub struct MessageSet {
    pub records: Vec<ConsumerRecord>,
    /// Whether a record batch comes next.
    pub has_ended: bool,
}

/// Returns whether the client library may have failed on a message set.
pub fn is_cause_of(error: &KrafkaError) -> bool {
    // A small message is shorter than the header of a batch.
    matches!(error, KrafkaError::Protocol { kind, message }
        if *kind == ProtocolErrorKind::UnsupportedMagic || message.contains("invalid record batch length"))
}

/// Fetches from the partition's leader without waiting for records. Also returns the partition's end offset.
pub async fn fetch(
    client: &Client,
    topic: &str,
    partition: i32,
    offset: i64,
) -> Result<(MessageSet, i64), KrafkaError> {
    let mut of_partition = FetchPartitionRequest::default();
    of_partition.partition = partition;
    of_partition.fetch_offset = offset;
    of_partition.partition_max_bytes =
        client.properties.size("max.partition.fetch.bytes").unwrap_or(FETCH_BYTES);
    let mut of_topic = FetchTopicRequest::default();
    of_topic.topic = topic.to_owned();
    of_topic.partitions.push(of_partition);
    let mut request = FetchRequest::default();
    request.max_bytes = i32::MAX;
    request.topics.push(of_topic);
    let leader = kafka_metadata(&client.kafka).get_leader_connection(topic, partition).await?;
    let response: FetchResponse = call(&leader, ApiKey::Fetch, 4..=11, &request).await?;
    // A broker that enforces a quota answers without partitions.
    let Some(answer) = response.responses.into_iter().flat_map(|topic| topic.partitions).next() else {
        return Ok((MessageSet::default(), offset));
    };
    if answer.error_code != ErrorCode::None {
        return Err(KrafkaError::broker(answer.error_code, "Fetch was refused"));
    }
    let set = decode(&Arc::from(topic), partition, offset, answer.records.unwrap_or_default()).ok_or_else(|| {
        let reason = format!(
            "a message of topic `{topic}`, partition {partition}, at or after offset {offset} is damaged, or \
             exceeds {} MB when decompressed; start after it with `scan.startup.mode`",
            BYTES_MAX >> 20
        );
        KrafkaError::protocol_kind(ProtocolErrorKind::InvalidValue, reason)
    })?;
    Ok((set, answer.high_watermark))
}

/// Decodes the records from offset `start` on. Returns `None` if one is damaged.
fn decode(topic: &Arc<str>, partition: i32, start: i64, mut log: Bytes) -> Option<MessageSet> {
    let mut set = MessageSet::default();
    let mut decoded_bytes = 0;
    let has_bytes = !log.is_empty();
    while decoded_bytes < DECODED_BYTES
        // The size limit of a fetch may cut its last entry.
        && let Some(entry) = take_entry(&mut log)
    {
        if entry.get(MAGIC_POSITION) == Some(&2) {
            RecordBatchHeader::peek(&entry).ok()?;
            set.has_ended = true;
            break;
        }
        let outer = Message::decode(entry)?;
        let append_time_ms =
            (outer.magic == 1 && outer.attributes & LOG_APPEND_TIME != 0).then_some(outer.timestamp_ms);
        for message in outer.unpack(&mut decoded_bytes)?.into_iter().filter(|message| message.offset >= start)
        {
            let mut record =
                ConsumerRecord::new(Arc::clone(topic), partition, message.offset, message.key, message.value);
            record.timestamp = append_time_ms.unwrap_or(message.timestamp_ms);
            if append_time_ms.is_some() {
                record.timestamp_type = TimestampType::LogAppendTime;
            }
            set.records.push(record);
        }
    }
    // A broker never cuts the first entry, so the next fetch would get no further.
    let is_stuck = has_bytes && set.records.is_empty() && !set.has_ended;
    (!is_stuck).then_some(set)
}

/// Removes the first entry, if it is complete.
fn take_entry(log: &mut Bytes) -> Option<Bytes> {
    let length = PREFIX_BYTES + log.get(8..)?.try_get_u32().ok()? as usize;
    (length <= log.len()).then(|| log.split_to(length))
}

struct Message {
    offset: i64,
    magic: u8,
    attributes: u8,
    timestamp_ms: i64,
    key: Option<Bytes>,
    value: Option<Bytes>,
}

impl Message {
    fn decode(mut entry: Bytes) -> Option<Self> {
        let offset = entry.try_get_i64().ok()?;
        let _length = entry.try_get_u32().ok()?;
        let checksum = entry.try_get_u32().ok()?;
        if checksum != crc32fast::hash(&entry) {
            return None;
        }
        let magic = entry.try_get_u8().ok().filter(|magic| *magic < 2)?;
        let attributes = entry.try_get_u8().ok()?;
        let timestamp_ms = if magic == 0 { NO_TIMESTAMP } else { entry.try_get_i64().ok()? };
        let mut nullable = || match usize::try_from(entry.try_get_i32().ok()?) {
            Ok(length) => (length <= entry.len()).then(|| Some(entry.split_to(length))),
            Err(_) => Some(None),
        };
        Some(Self { offset, magic, attributes, timestamp_ms, key: nullable()?, value: nullable()? })
    }

    /// Returns the messages in a compressed message's value, or else the message itself.
    fn unpack(self, decoded_bytes: &mut usize) -> Option<Vec<Self>> {
        if self.attributes & CODEC_MASK == 0 {
            return Some(vec![self]);
        }
        let mut log = Bytes::from(decompress(self.attributes & CODEC_MASK, self.value.as_deref()?)?);
        *decoded_bytes += log.len();
        let mut messages = Vec::new();
        while !log.is_empty() {
            messages.push(
                Self::decode(take_entry(&mut log)?).filter(|inner| inner.attributes & CODEC_MASK == 0)?,
            );
        }
        // In format 1, the inner offsets are relative, and the outer one is that of the last message.
        let base = if self.magic == 0 { 0 } else { self.offset.checked_sub(messages.last()?.offset)? };
        for message in &mut messages {
            message.offset = message.offset.checked_add(base)?;
        }
        Some(messages)
    }
}
