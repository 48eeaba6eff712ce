//! Tells how far in time a table's topics have got, for a scheduled run that waits for its records.

use thalweg_connector_core::{condition::TopicProgress, error::Result};
use thalweg_graph::table::TableDescriptor;

use crate::{client::Client, offsets, options::KafkaOptions, topics};

/// Compares the timestamps of a table's records with `time_ms`. It reads no record and joins no group.
pub async fn progress(table: &TableDescriptor, time_ms: i64) -> Result<TopicProgress> {
    let options = KafkaOptions::of(table)?;
    let client = Client::connect(&options).await?;
    let partitions = topics::partitions(&client, &options.topics).await?;
    let offsets = offsets::at_time(&client, &partitions, time_ms).await?;
    let behind =
        partitions.iter().filter(|partition| offsets.get(partition).is_none_or(|offset| *offset < 0));
    let behind = behind.map(|partition| (partition.topic.clone(), partition.partition)).collect();
    Ok(TopicProgress { partitions: partitions.len(), behind })
}
