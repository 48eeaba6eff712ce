//! Finds a transaction's outcome when its coordinator cannot tell, by reading from one of its records to its marker.
//!
//! A `read_committed` consumer could not tell either: an older open transaction hides the record from it, and a
//! restored job aborts such a one only after this commit.

use std::time::Duration;

use bytes::Bytes;
use krafka::{
    __private::{
        kafka_metadata,
        protocol::{ApiKey, FetchPartitionRequest, FetchRequest, FetchResponse, FetchTopicRequest},
    },
    KrafkaError,
    admin::{ListOffsetsOptions, OffsetSpec},
    consumer::TopicPartition,
    error::ErrorCode,
};
use thalweg_connector_core::error::Result;
use thalweg_net::Backoff;

use super::committable::{SampleRecord, Transaction};
use crate::{
    client::{Client, RETRY_DELAY, failed, is_missing},
    log,
    versions::call,
};

const FETCH_BYTES: i32 = 4 << 20;

/// What the partition of a transaction's sample record shows.
pub enum Outcome {
    Committed,
    Aborted,
    /// Retention, compaction or the deletion of its topic has removed the record.
    Gone,
}

/// Returns the outcome of a transaction that is no longer open.
pub async fn read(client: &Client, transaction: &Transaction, timeout: Duration) -> Result<Outcome> {
    let Some(sample) = &transaction.sample else { return Ok(Outcome::Gone) };
    let outcome = outcome(client, transaction.producer_id, sample, timeout).await;
    outcome.map_err(|error| failed("look for the rows of a transaction in", &sample.topic, error))
}

async fn outcome(
    client: &Client,
    producer_id: i64,
    sample: &SampleRecord,
    timeout: Duration,
) -> Result<Outcome, KrafkaError> {
    if !is_within_log(client, sample).await? {
        return Ok(Outcome::Gone);
    }
    let mut backoff = Backoff::fixed(RETRY_DELAY).with_timeout(timeout);
    let mut offset = sample.offset;
    while !backoff.is_expired() {
        let entries = match fetch(client, sample, offset).await {
            Ok(entries) => entries,
            Err(KrafkaError::Broker { code: ErrorCode::OffsetOutOfRange, .. }) => return Ok(Outcome::Gone),
            Err(error) if error.is_retriable() && backoff.has_time() => {
                // The partition may have another leader.
                let _ = kafka_metadata(&client.kafka).force_refresh(Some(&[&sample.topic])).await;
                Bytes::new()
            }
            Err(error) => return Err(error),
        };
        let Some((end, _)) = log::end_of(&entries) else {
            backoff.wait().await;
            continue;
        };
        // Compaction keeps a marker only while its transaction has records, so a later one would be found.
        if offset == sample.offset && !log::begins_with(&entries, producer_id, offset) {
            return Ok(Outcome::Gone);
        }
        match log::marker_of(&entries, producer_id).map(log::is_abort) {
            Some(Some(true)) => return Ok(Outcome::Aborted),
            Some(Some(false)) => return Ok(Outcome::Committed),
            Some(None) => return Ok(Outcome::Gone),
            None => offset = end,
        }
    }
    Err(KrafkaError::timeout("the search for the marker that ends the transaction"))
}

/// Returns `false` if the topic was deleted, or created again with fewer partitions or records.
async fn is_within_log(client: &Client, sample: &SampleRecord) -> Result<bool, KrafkaError> {
    let SampleRecord { topic, partition, offset } = sample;
    let admin = client.admin();
    match admin.describe_topics([topic.as_str()], Default::default()).await?.remove(topic) {
        Some(Ok(found)) if found.partitions.iter().any(|found| found.partition == *partition) => {}
        Some(Err(error)) if !is_missing(&error) => return Err(error),
        _ => return Ok(false),
    }
    let request = [(TopicPartition::new(topic.clone(), *partition), OffsetSpec::Latest)];
    let ends = admin.list_offsets(request, ListOffsetsOptions::default().read_committed(false)).await?;
    Ok(ends.into_values().next().transpose()?.is_some_and(|end| *offset < end.offset))
}

/// Returns the partition's log from the offset on, with open and aborted transactions.
async fn fetch(client: &Client, sample: &SampleRecord, offset: i64) -> Result<Bytes, KrafkaError> {
    let mut partition = FetchPartitionRequest::default();
    partition.partition = sample.partition;
    partition.fetch_offset = offset;
    partition.partition_max_bytes = FETCH_BYTES;
    let mut topic = FetchTopicRequest::default();
    topic.topic.clone_from(&sample.topic);
    topic.partitions.push(partition);
    let mut request = FetchRequest::default();
    request.max_bytes = FETCH_BYTES;
    request.topics.push(topic);

    let metadata = kafka_metadata(&client.kafka);
    metadata.refresh_for_topics(Some(&[&sample.topic])).await?;
    let leader = metadata.get_leader_connection(&sample.topic, sample.partition).await?;
    let response: FetchResponse = call(&leader, ApiKey::Fetch, 4..=12, &request).await?;
    match response.responses.into_iter().flat_map(|topic| topic.partitions).next() {
        Some(found) if found.error_code == ErrorCode::None => Ok(found.records.unwrap_or_default()),
        found => Err(KrafkaError::broker(
            found.map_or(response.error_code, |found| found.error_code),
            "Fetch was refused",
        )),
    }
}
