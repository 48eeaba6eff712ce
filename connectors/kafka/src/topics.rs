//! Discovers a table's partitions and assigns them to subtasks.

use krafka::{
    __private::kafka_metadata,
    KrafkaError,
    admin::{DescribeTopicsOptions, ListTopicsOptions},
    consumer::TopicPartition,
};
use thalweg_connector_core::{
    error::{Error, Result},
    source::Subtask,
};
use thalweg_graph::table::nearest;

use crate::{
    client::{Client, failed, is_missing},
    error::KafkaError,
    options::Topics,
};

/// Tells a topic from an earlier one with its name (KIP-516).
pub type TopicId = [u8; 16];
/// What the metadata has for brokers before 2.8.
pub const NO_TOPIC_ID: TopicId = [0; 16];

/// Returns a topic's id from the cached metadata.
pub fn id(client: &Client, topic: &str) -> Option<TopicId> {
    Some(kafka_metadata(&client.kafka).topic_arc(topic)?.topic_id).filter(|id| *id != NO_TOPIC_ID)
}

/// Lists the partitions of the table's topics, sorted by topic and partition id.
pub async fn partitions(client: &Client, topics: &Topics) -> Result<Vec<TopicPartition>> {
    retry_on_lag(client, || describe(client, topics)).await
}

/// Repeats a request while a broker has yet to learn that a topic was created or deleted.
pub async fn retry_on_lag<T, F>(client: &Client, request: impl Fn() -> F) -> Result<T>
where
    F: Future<Output = Result<T>>,
{
    let mut backoff = client.backoff();
    loop {
        match request().await {
            Err(error) if is_missing_topic(&error) && !backoff.is_expired() => {}
            outcome => return outcome,
        }
        backoff.wait().await;
    }
}

fn is_missing_topic(error: &Error) -> bool {
    let Some(KafkaError::Request { source, .. }) = error.as_external() else { return false };
    source.downcast_ref().is_some_and(is_missing)
}

async fn describe(client: &Client, topics: &Topics) -> Result<Vec<TopicPartition>> {
    let names = match topics {
        Topics::Listed(names) => names.clone(),
        Topics::Matching(pattern) => {
            let mut names = all_topics(client).await?;
            names.retain(|name| pattern.is_match(name).unwrap_or(false));
            names
        }
    };
    let options = DescribeTopicsOptions::default().timeout(client.properties.api_timeout());
    let described = client.admin().describe_topics(&names, options).await;
    let described = described.map_err(|error| failed("look for the topics of", &client.servers, error))?;
    let mut partitions = Vec::new();
    for (topic, description) in described {
        match description {
            Ok(description) => partitions.extend(
                description
                    .partitions
                    .iter()
                    .map(|partition| TopicPartition::new(topic.clone(), partition.partition)),
            ),
            Err(error) if is_missing(&error) && matches!(topics, Topics::Listed(_)) => {
                return Err(missing(client, &topic, error).await);
            }
            Err(error) => return Err(failed("look for the partitions of", &topic, error)),
        }
    }
    partitions.sort_by(|a, b| (&a.topic, a.partition).cmp(&(&b.topic, b.partition)));
    Ok(partitions)
}

async fn all_topics(client: &Client) -> Result<Vec<String>> {
    let options = ListTopicsOptions::default().timeout(client.properties.api_timeout());
    let names = client.admin().list_topics(options).await;
    names.map_err(|error| failed("list the topics of", &client.servers, error))
}

/// Explains a broker's `error` that a topic does not exist, suggesting a similar name. If the cluster does
/// list the topic, returns an error that [`retry_on_lag`] retries.
pub async fn missing(client: &Client, topic: &str, error: KrafkaError) -> Error {
    let all = all_topics(client).await.unwrap_or_default();
    if all.iter().any(|name| name == topic) {
        return failed("look for the partitions of", topic, error);
    }
    let advice = match nearest(topic, all.iter().map(String::as_str)) {
        Some(near) => format!("did you mean `{near}`?"),
        None => "create it, or correct its name in the table's options".to_owned(),
    };
    Error::Invalid(format!("topic `{topic}` does not exist at `{}`; {advice}", client.servers))
}

/// Returns whether a partition is assigned to the subtask. The assignment is deterministic: round-robin,
/// starting from a subtask chosen by the topic's name.
pub fn is_own(partition: &TopicPartition, subtask: Subtask) -> bool {
    // Java's `String.hashCode`, as in Flink. It is a weak hash, but it only picks the starting subtask.
    let hash = partition
        .topic
        .encode_utf16()
        .fold(0u32, |hash, unit| hash.wrapping_mul(31).wrapping_add(u32::from(unit)));
    let start = u64::from(hash.wrapping_mul(31) & 0x7fff_ffff);
    let owner = (start + partition.partition.unsigned_abs() as u64) % u64::from(subtask.parallelism.max(1));
    owner == u64::from(subtask.index)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_partition_has_one_owner_and_owners_have_equal_shares() {
        for parallelism in 1..5 {
            let mut owned = vec![0; parallelism as usize];
            for partition in 0..12 {
                let partition = TopicPartition::new("orders", partition);
                let is_owner = |subtask: &u32| is_own(&partition, Subtask { index: *subtask, parallelism });
                let owners: Vec<u32> = (0..parallelism).filter(is_owner).collect();
                assert_eq!(owners.len(), 1);
                owned[owners[0] as usize] += 1;
            }
            assert!(owned.iter().all(|count| *count == 12 / parallelism as i32), "{owned:?}");
        }
    }
}
