//! Tells how far in time a table's topics have got, for a scheduled run that waits for its records.

use thalweg_graph::table::TableDescriptor;

use super::{client::Client, offsets, options::KafkaOptions, topics};
use crate::error::{Error, Result};

/// The partitions of a table, compared with a time.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Progress {
    /// The number of partitions. It is zero if `topic-pattern` matches nothing.
    pub partitions: usize,
    /// The topic and number of each partition that has no record at or after the time, in order.
    pub behind: Vec<(String, i32)>,
}

/// Compares the timestamps of a table's records with `time_ms`. It reads no record and joins no group.
pub async fn progress(table: &TableDescriptor, time_ms: i64) -> Result<Progress> {
    if !matches!(table.connector(), "kafka" | "upsert-kafka") {
        let (name, connector) = (&table.path, table.connector());
        return Err(Error::Invalid(format!(
            "table `{name}` has no topic to wait for: its connector is `{connector}`, not `kafka` or `upsert-kafka`"
        )));
    }
    let options = KafkaOptions::of(table)?;
    let client = Client::connect(&options).await?;
    let partitions = topics::partitions(&client, &options.topics).await?;
    let offsets = offsets::at_time(&client, &partitions, time_ms).await?;
    let behind =
        partitions.iter().filter(|partition| offsets.get(partition).is_none_or(|offset| *offset < 0));
    let behind = behind.map(|partition| (partition.topic.clone(), partition.partition)).collect();
    Ok(Progress { partitions: partitions.len(), behind })
}
