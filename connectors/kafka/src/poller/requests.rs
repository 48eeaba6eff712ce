//! Builds and sends the poller's requests to one broker.

use std::{sync::Arc, time::Duration};

use krafka::{
    __private::{
        kafka_metadata,
        protocol::{
            ApiKey, FetchPartitionRequest, FetchRequest, FetchResponse, FetchTopicRequest,
            OffsetForLeaderEpochPartition, OffsetForLeaderEpochRequest, OffsetForLeaderEpochResponse,
            OffsetForLeaderEpochTopic,
        },
    },
    Kafka, KrafkaError,
    consumer::TopicPartition,
    error::ErrorCode,
};

use super::partition::PartitionState;
use crate::{properties::Properties, versions::call};

/// Kafka's default `fetch.max.wait.ms`. It is also the limit, because other requests queue behind a fetch.
const WAIT_MS_MAX: i32 = 500;
/// Kafka's default `fetch.max.bytes`.
const RESPONSE_BYTES: i32 = 50 << 20;
/// Kafka's default `max.partition.fetch.bytes`.
const PARTITION_BYTES: usize = 1 << 20;
/// A few partitions share this size instead. The batch that the limit cuts is sent twice, and may have 1 MB.
const SHARED_BYTES: usize = 4 << 20;
/// Kafka's default `metadata.max.age.ms`.
const REPLICA_LIFETIME: Duration = Duration::from_secs(300);

/// The parsed `properties.*` that concern fetches.
pub struct FetchSettings {
    /// A request without partitions.
    request: FetchRequest,
    partition_bytes: Option<i32>,
    pub reads_committed: bool,
    /// How long to read from a follower before the leader is asked again.
    pub replica_lifetime: Duration,
}

impl FetchSettings {
    pub fn of(properties: &Properties) -> Self {
        let reads_committed = properties.reads_committed();
        let mut request = FetchRequest::default();
        request.max_wait_ms = properties.size("fetch.max.wait.ms").unwrap_or(WAIT_MS_MAX).min(WAIT_MS_MAX);
        request.min_bytes = properties.size("fetch.min.bytes").unwrap_or(1);
        request.max_bytes = properties.size("fetch.max.bytes").unwrap_or(RESPONSE_BYTES);
        request.isolation_level = reads_committed.into();
        request.rack_id = properties.text("client.rack").unwrap_or_default().to_owned();
        Self {
            request,
            partition_bytes: properties.size("max.partition.fetch.bytes"),
            reads_committed,
            replica_lifetime: properties.duration("metadata.max.age.ms").unwrap_or(REPLICA_LIFETIME),
        }
    }

    /// Builds a request for the partitions with these numbers, in their order.
    pub fn request(&self, all: &[PartitionState], numbers: &[usize]) -> FetchRequest {
        let bytes = self.partition_bytes.unwrap_or((SHARED_BYTES / all.len()).max(PARTITION_BYTES) as i32);
        let mut request = self.request.clone();
        for run in numbers
            .chunk_by(|a, b| all[*a].id.topic == all[*b].id.topic && all[*a].topic_id == all[*b].topic_id)
        {
            let mut of_topic = FetchTopicRequest::default();
            of_topic.topic.clone_from(&all[run[0]].id.topic);
            of_topic.topic_id = all[run[0]].topic_id;
            for partition in run.iter().map(|number| &all[*number]) {
                let mut of_partition = FetchPartitionRequest::default();
                of_partition.partition = partition.id.partition;
                of_partition.current_leader_epoch = partition.leader_epoch.unwrap_or(-1);
                of_partition.fetch_offset = partition.next;
                of_partition.partition_max_bytes = bytes;
                of_topic.partitions.push(of_partition);
            }
            request.topics.push(of_topic);
        }
        request
    }
}

pub async fn fetch(kafka: &Kafka, broker: i32, request: &FetchRequest) -> Result<FetchResponse, KrafkaError> {
    let broker = kafka_metadata(kafka).get_broker_connection(broker).await?;
    // Version 13 has topic ids in place of names, so the broker refuses it for a recreated topic.
    let version_max = if request.topics.iter().all(|topic| topic.topic_id.is_some()) { 13 } else { 12 };
    let mut response: FetchResponse = call(&broker, ApiKey::Fetch, 4..=version_max, request).await?;
    for topic in response.responses.iter_mut().filter(|topic| topic.topic_id.is_some()) {
        if let Some(asked) = request.topics.iter().find(|asked| asked.topic_id == topic.topic_id) {
            topic.topic.clone_from(&asked.topic);
        }
    }
    match response.error_code {
        ErrorCode::None => Ok(response),
        code => Err(KrafkaError::broker(code, "Fetch was refused")),
    }
}

/// Asks a new leader where the records of an earlier epoch end in its log (KIP-320). `None` if it cannot tell.
pub async fn end_of_epoch(
    kafka: &Kafka,
    id: Arc<TopicPartition>,
    leader_epoch: i32,
    current_leader_epoch: i32,
) -> Result<Option<i64>, KrafkaError> {
    let leader = kafka_metadata(kafka).get_leader_connection(&id.topic, id.partition).await?;
    if leader.negotiate_api_version(ApiKey::OffsetForLeaderEpoch, 4, 2).is_none() {
        return Ok(None);
    }
    let partitions =
        vec![OffsetForLeaderEpochPartition { partition: id.partition, current_leader_epoch, leader_epoch }];
    let topics = vec![OffsetForLeaderEpochTopic { topic: id.topic.clone(), partitions }];
    let request = OffsetForLeaderEpochRequest { replica_id: -1, topics };
    let response: OffsetForLeaderEpochResponse =
        call(&leader, ApiKey::OffsetForLeaderEpoch, 2..=4, &request).await?;
    let Some(answer) = response.topics.first().and_then(|topic| topic.partitions.first()) else {
        return Ok(None);
    };
    match answer.error_code {
        ErrorCode::None => Ok(Some(answer.end_offset).filter(|end| *end >= 0)),
        // Before 2.3, only brokers may ask.
        ErrorCode::ClusterAuthorizationFailed => Ok(None),
        code => Err(KrafkaError::broker(code, "OffsetForLeaderEpoch was refused")),
    }
}
