//! Finds a transaction's outcome when its coordinator cannot tell, by reading one of its records.

use std::time::{Duration, Instant};

use krafka::{
    KrafkaError,
    admin::{ListOffsetsOptions, OffsetSpec},
    consumer::{AutoOffsetReset, Consumer, IsolationLevel, TopicPartition},
};
use thalweg_connector_core::error::Result;

use super::committable::{SampleRecord, Transaction};
use crate::client::{Client, RETRY_DELAY, failed, is_missing};

/// What a transaction's sample record shows.
pub enum Outcome {
    Committed,
    /// The record is in the log, but hidden from `read_committed` consumers.
    Aborted,
    /// Retention, compaction or the deletion of its topic has removed the record.
    Gone,
}

/// Reads the sample record of a transaction that is no longer open.
pub async fn read(client: &Client, transaction: &Transaction, timeout: Duration) -> Result<Outcome> {
    let Some(sample) = &transaction.sample else { return Ok(Outcome::Gone) };
    let outcome = outcome(client, sample, Instant::now() + timeout).await;
    outcome.map_err(|error| failed("look for the rows of a transaction in", &sample.topic, error))
}

async fn outcome(client: &Client, sample: &SampleRecord, deadline: Instant) -> Result<Outcome, KrafkaError> {
    if !is_within_log(client, sample).await? {
        return Ok(Outcome::Gone);
    }
    let levels = [
        (IsolationLevel::ReadCommitted, Outcome::Committed),
        (IsolationLevel::ReadUncommitted, Outcome::Aborted),
    ];
    for (isolation, outcome) in levels {
        let consumer = client
            .kafka
            .consumer_without_group()
            .isolation_level(isolation)
            // If the offset is out of range, the consumer moves away from it, which `sees` notices.
            .auto_offset_reset(AutoOffsetReset::Latest)
            .max_poll_records(1)
            .metrics_push(false)
            .build()
            .await?;
        let seen = sees(&consumer, sample, deadline).await;
        let _ = consumer.close().await;
        if seen? {
            return Ok(outcome);
        }
    }
    Ok(Outcome::Gone)
}

/// Returns `false` if the topic was deleted, or created again with fewer partitions or records. A consumer
/// would wait there for a record that never comes.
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

async fn sees(consumer: &Consumer, sample: &SampleRecord, deadline: Instant) -> Result<bool, KrafkaError> {
    let SampleRecord { topic, partition, offset } = sample;
    consumer.assign(topic, vec![*partition]).await?;
    consumer.seek(topic, *partition, *offset).await?;
    loop {
        match consumer.poll(RETRY_DELAY).await {
            Ok(records) => {
                if let Some(record) = records.first() {
                    return Ok(record.offset == *offset);
                }
                if consumer.position(topic, *partition).await.is_some_and(|position| position != *offset) {
                    return Ok(false);
                }
            }
            Err(error) if error.is_retriable() => {}
            Err(error) => return Err(error),
        }
        if Instant::now() >= deadline {
            return Err(KrafkaError::timeout(
                "the read of a record, which another open transaction may hide",
            ));
        }
    }
}
