//! Resolves `scan.startup.mode` and `scan.bounded.mode` into start and stop offsets for each partition.

use std::collections::HashMap;

use krafka::{
    admin::{ListConsumerGroupOffsetsOptions, ListOffsetsOptions, OffsetSpec},
    consumer::{AutoOffsetReset, TopicPartition},
};
use thalweg_connector_core::{
    error::{Error, Result},
    guarantees::LossPolicy,
};
use thalweg_graph::table::TableDescriptor;

use crate::{
    client::{Client, failed, is_missing},
    options::{KafkaOptions, OffsetMode},
    topics,
};

/// The range of offsets to read from one partition.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Range {
    pub partition: TopicPartition,
    /// The start offset, inclusive.
    pub start: i64,
    /// The stop offset, exclusive. `None` means unbounded.
    pub stop: Option<i64>,
}

/// Checks that each start offset exists. If one does not, applies `auto.offset.reset` or fails.
pub async fn check_start_offsets(
    client: &Client,
    mut ranges: Vec<Range>,
    table: &TableDescriptor,
) -> Result<Vec<Range>> {
    let partitions: Vec<_> = ranges.iter().map(|range| range.partition.clone()).collect();
    let earliest = list_offsets_with_isolation(client, &partitions, OffsetSpec::Earliest, false).await?;
    let latest = list_offsets_with_isolation(client, &partitions, OffsetSpec::Latest, false).await?;
    for range in &mut ranges {
        let offset_in = |offsets: &Offsets| offsets.get(&range.partition).copied();
        let (Some(first), Some(end)) = (offset_in(&earliest), offset_in(&latest)) else { continue };
        if (first..=end).contains(&range.start) {
            continue;
        }
        let start = match client.properties.offset_reset() {
            Some(AutoOffsetReset::Earliest) => first,
            Some(AutoOffsetReset::Latest) => end,
            _ => return Err(out_of_range(&range.partition.topic, range.partition.partition, range.start)),
        };
        let TopicPartition { topic, partition, .. } = &range.partition;
        LossPolicy::of(table).possible(format!(
            "partition {partition} of topic `{topic}` does not have offset {}; reading goes on at {start}, as \
             `properties.auto.offset.reset` asks",
            range.start
        ));
        range.start = start;
    }
    Ok(ranges)
}

/// Returns the error for an offset that the partition does not have.
pub fn out_of_range(topic: &str, partition: i32, offset: i64) -> Error {
    Error::Invalid(format!(
        "partition {partition} of topic `{topic}` does not have offset {offset}: its records were deleted, \
         or the topic was recreated. Set `properties.auto.offset.reset` to `earliest` or `latest` to resume \
         there and skip the missing records"
    ))
}

type Offsets = HashMap<TopicPartition, i64>;

/// Resolves the table's startup and bounded modes for the given partitions.
pub async fn ranges(
    client: &Client,
    options: &KafkaOptions,
    partitions: Vec<TopicPartition>,
) -> Result<Vec<Range>> {
    let starts = resolve(client, options, &options.startup, &partitions, Bound::Start).await?;
    let stops = match &options.bounded {
        Some(mode) => Some(resolve(client, options, mode, &partitions, Bound::Stop).await?),
        None => None,
    };
    let range = |partition: TopicPartition| {
        let offset_in = |offsets: &Offsets| offsets.get(&partition).copied();
        let start = offset_in(&starts).ok_or_else(|| unknown_offset(&partition))?;
        let stop = match &stops {
            Some(stops) => Some(offset_in(stops).ok_or_else(|| unknown_offset(&partition))?),
            None => None,
        };
        Ok(Range { partition, start, stop })
    };
    partitions.into_iter().map(range).collect()
}

/// Returns unbounded ranges from the earliest offset, for newly discovered partitions.
pub async fn from_earliest(client: &Client, partitions: Vec<TopicPartition>) -> Result<Vec<Range>> {
    let starts = list_offsets(client, &partitions, OffsetSpec::Earliest).await?;
    let range = |partition: TopicPartition| {
        let start = starts.get(&partition).copied().ok_or_else(|| unknown_offset(&partition))?;
        Ok(Range { partition, start, stop: None })
    };
    partitions.into_iter().map(range).collect()
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Bound {
    Start,
    Stop,
}

async fn resolve(
    client: &Client,
    options: &KafkaOptions,
    mode: &OffsetMode,
    partitions: &[TopicPartition],
    bound: Bound,
) -> Result<Offsets> {
    match mode {
        OffsetMode::Earliest => list_offsets(client, partitions, OffsetSpec::Earliest).await,
        OffsetMode::Latest => list_offsets(client, partitions, OffsetSpec::Latest).await,
        OffsetMode::Timestamp(time) => {
            let mut offsets = at_time(client, partitions, *time).await?;
            // Partitions with no record at or after the timestamp use their latest offset.
            let newer: Vec<_> = partitions
                .iter()
                .filter(|partition| offsets.get(partition).is_none_or(|offset| *offset < 0))
                .cloned()
                .collect();
            offsets.extend(list_offsets(client, &newer, OffsetSpec::Latest).await?);
            Ok(offsets)
        }
        OffsetMode::Group => committed(client, options, partitions).await,
        OffsetMode::Specific(specific) => {
            let given = |partition: &TopicPartition| {
                specific.get(&partition.partition).map(|offset| (partition.clone(), *offset))
            };
            let mut offsets: Offsets = partitions.iter().filter_map(given).collect();
            let others: Vec<_> =
                partitions.iter().filter(|partition| !offsets.contains_key(partition)).cloned().collect();
            match others.first() {
                None => {}
                // As in Flink, unlisted partitions start at their earliest offset.
                Some(_) if bound == Bound::Start => {
                    offsets.extend(list_offsets(client, &others, OffsetSpec::Earliest).await?);
                }
                Some(other) => {
                    return Err(Error::InvalidOption(format!(
                        "`scan.bounded.specific-offsets` has no offset for partition {} of topic `{}`",
                        other.partition, other.topic
                    )));
                }
            }
            Ok(offsets)
        }
    }
}

/// Lists offsets with the table's isolation level.
pub async fn list_offsets(
    client: &Client,
    partitions: &[TopicPartition],
    spec: OffsetSpec,
) -> Result<Offsets> {
    list_offsets_with_isolation(client, partitions, spec, client.properties.reads_committed()).await
}

/// Lists offsets. With `read_committed`, the latest offset is where the first open transaction starts.
async fn list_offsets_with_isolation(
    client: &Client,
    partitions: &[TopicPartition],
    spec: OffsetSpec,
    read_committed: bool,
) -> Result<Offsets> {
    if partitions.is_empty() {
        return Ok(Offsets::new());
    }
    topics::retry_on_lag(client, || request_offsets(client, partitions, spec, read_committed)).await
}

async fn request_offsets(
    client: &Client,
    partitions: &[TopicPartition],
    spec: OffsetSpec,
    read_committed: bool,
) -> Result<Offsets> {
    let options =
        ListOffsetsOptions::default().timeout(client.properties.api_timeout()).read_committed(read_committed);
    let request = partitions.iter().map(|partition| (partition.clone(), spec));
    let found = client.admin().list_offsets(request, options).await;
    let found = found.map_err(|error| failed("look for offsets at", &client.servers, error))?;
    let mut offsets = Offsets::new();
    for (partition, offset) in found {
        match offset {
            Ok(offset) => offsets.insert(partition, offset.offset),
            Err(error) if is_missing(&error) => {
                return Err(topics::missing(client, &partition.topic, error).await);
            }
            Err(error) => return Err(failed("look for the offsets of", &partition.topic, error)),
        };
    }
    Ok(offsets)
}

/// Returns the offset of the first record at or after `time`, or -1 if there is none. It uses a consumer,
/// because the admin client would keep retrying on -1.
pub async fn at_time(client: &Client, partitions: &[TopicPartition], time: i64) -> Result<Offsets> {
    let request_error = |error| failed("look for offsets at", &client.servers, error);
    let consumer = client.properties.consumer(&client.kafka).build().await.map_err(request_error)?;
    let request: Vec<(&str, i32)> =
        partitions.iter().map(|partition| (partition.topic.as_str(), partition.partition)).collect();
    let mut offsets = Offsets::new();
    for ((topic, partition), offset) in consumer.offsets_for_times(&request, time).await {
        let offset = offset.map_err(|error| failed("look for the offsets of", &topic, error))?;
        offsets.insert(TopicPartition::new(topic, partition), offset);
    }
    consumer.close().await.map_err(request_error)?;
    Ok(offsets)
}

/// Returns the group's committed offsets. Partitions without one follow `auto.offset.reset`.
async fn committed(
    client: &Client,
    options: &KafkaOptions,
    partitions: &[TopicPartition],
) -> Result<Offsets> {
    let group = options.properties.text("group.id").unwrap_or_default();
    let request = ListConsumerGroupOffsetsOptions::default()
        .timeout(client.properties.api_timeout())
        .partitions(partitions.to_vec());
    let found = client.admin().list_consumer_group_offsets(group, request).await;
    let found = found.map_err(|error| failed("look for the offsets of group", group, error))?;
    let mut offsets = Offsets::new();
    for (partition, offset) in found {
        let offset = offset.map_err(|error| failed("look for the offsets of group", group, error))?;
        if let Some(offset) = offset.offset.filter(|offset| *offset >= 0) {
            offsets.insert(partition, offset);
        }
    }
    let unknown: Vec<_> =
        partitions.iter().filter(|partition| !offsets.contains_key(partition)).cloned().collect();
    let Some(first) = unknown.first() else { return Ok(offsets) };
    let spec = match options.properties.offset_reset() {
        Some(AutoOffsetReset::Earliest) => OffsetSpec::Earliest,
        Some(AutoOffsetReset::Latest) => OffsetSpec::Latest,
        _ => {
            return Err(Error::Invalid(format!(
                "group `{group}` has committed no offset for partition {} of topic `{}`; set \
                 `properties.auto.offset.reset` to `earliest` or `latest`, or another `scan.startup.mode`",
                first.partition, first.topic
            )));
        }
    };
    offsets.extend(list_offsets(client, &unknown, spec).await?);
    Ok(offsets)
}

pub fn unknown_offset(partition: &TopicPartition) -> Error {
    Error::Internal(format!(
        "Kafka returned no offset for partition {} of topic `{}`",
        partition.partition, partition.topic
    ))
}
