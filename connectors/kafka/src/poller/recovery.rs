//! What the poller does about failed requests, offsets that are out of range, and truncated logs.

use std::{collections::BTreeSet, time::Duration};

use krafka::{
    __private::kafka_metadata,
    KrafkaError,
    admin::OffsetSpec,
    consumer::{AutoOffsetReset, TopicPartition},
    error::ErrorCode,
};
use thalweg_connector_core::error::{Error, Result};
use tokio::time::{Instant, sleep, timeout};

use super::{Poller, PollerEvent, SplitLog};
use crate::{
    client::{RETRY_DELAY, failed, is_missing},
    offsets,
    topics::{self, TopicId},
};

/// How long to retry an error that is not known to pass. A broker that is starting may refuse a valid login.
const REFUSAL_TIMEOUT: Duration = Duration::from_secs(10);
/// How much of one wait for the reader counts as part of an outage.
const COUNTED_BACKPRESSURE: Duration = Duration::from_secs(1);

/// Decides when to stop retrying one partition.
pub struct RetryTimer {
    /// When a broker last answered for it without an error, plus the time that has been discounted.
    healthy_at: Instant,
    /// The first error since then that is not retriable.
    refused_at: Option<Instant>,
}

impl RetryTimer {
    pub fn new(healthy_at: Instant) -> Self {
        Self { healthy_at, refused_at: None }
    }

    /// Nothing is retried while the poller waits for the reader. A part of the wait counts, so that a job
    /// that is always backpressured fails too.
    pub fn discount_backpressure(&mut self, blocked: Duration) {
        let discount = blocked.saturating_sub(COUNTED_BACKPRESSURE);
        self.healthy_at += discount;
        self.refused_at = self.refused_at.map(|time| time + discount);
    }

    /// A partition without replicas is offline while its broker restarts, and loses nothing by that. So its
    /// timeout starts only with the `last_answer` for any partition.
    fn discount_partial_outage(&mut self, error: &KrafkaError, last_answer: Option<Instant>) {
        if let Some(last_answer) = last_answer
            && error.is_retriable()
            && !is_missing(error)
        {
            self.healthy_at = self.healthy_at.max(last_answer);
        }
    }

    fn end_with(&mut self, error: &KrafkaError, api_timeout: Duration, now: Instant) -> bool {
        let is_refusal = !error.is_retriable() && !is_missing(error);
        now - self.healthy_at >= api_timeout
            || is_refusal && now - *self.refused_at.get_or_insert(now) >= REFUSAL_TIMEOUT
    }
}

impl Poller {
    /// Handles the error with which a broker has answered for one partition.
    pub(super) async fn handle_refusal(&mut self, number: usize, code: ErrorCode) -> Result<()> {
        let partition = &self.partitions[number];
        let id = &*partition.id;
        // A follower may only be behind its leader.
        if code != ErrorCode::OffsetOutOfRange || partition.replica.is_some() {
            let reason = format!("Fetch was refused for partition {} of topic `{}`", id.partition, id.topic);
            return self.retry_or_fail(vec![number], KrafkaError::broker(code, reason)).await;
        }
        let error = offsets::out_of_range(&id.topic, id.partition, partition.next);
        self.reset_or_fail(number, error).await
    }

    /// Moves a partition to the new topic that has its topic's name.
    pub(super) async fn handle_recreation(&mut self, number: usize, topic_id: TopicId) -> Result<()> {
        let partition = &mut self.partitions[number];
        partition.is_busy = false;
        partition.deleted_topic_id = partition.topic_id.replace(topic_id);
        let topic = &partition.id.topic;
        tracing::warn!("topic `{topic}` was recreated");
        let error = Error::Invalid(format!(
            "topic `{topic}` was recreated while it was read, so its offsets are no longer valid; start the \
             job without its old state"
        ));
        self.reset_or_fail(number, error).await
    }

    /// Applies `auto.offset.reset`, or returns `error` if that is `none`.
    async fn reset_or_fail(&mut self, number: usize, error: Error) -> Result<()> {
        let id = &*self.partitions[number].id;
        let spec = match self.client.properties.offset_reset() {
            Some(AutoOffsetReset::Earliest) => OffsetSpec::Earliest,
            Some(_) => OffsetSpec::Latest,
            None => return Err(error),
        };
        let found = offsets::list_offsets(&self.client, std::slice::from_ref(id), spec).await?;
        let offset = *found.get(id).ok_or_else(|| offsets::unknown_offset(id))?;
        self.reset(number, offset);
        Ok(())
    }

    /// Accepts a new leader, in whose log the last fetched epoch ends at `end`.
    pub(super) fn handle_validation(
        &mut self,
        number: usize,
        leader_epoch: i32,
        end: Option<i64>,
    ) -> Result<()> {
        let partition = &mut self.partitions[number];
        partition.is_busy = false;
        partition.leader_epoch = Some(leader_epoch);
        let Some(end) = end.filter(|end| *end < partition.next) else { return Ok(()) };
        if self.client.properties.offset_reset().is_none() {
            return Err(offsets::out_of_range(&partition.id.topic, partition.id.partition, partition.next));
        }
        self.reset(number, end);
        Ok(())
    }

    fn reset(&mut self, number: usize, offset: i64) {
        let TopicPartition { topic, partition, .. } = &*self.partitions[number].id;
        tracing::warn!(
            "partition {partition} of topic `{topic}` does not have offset {}; reading goes on at {offset}, \
             as `properties.auto.offset.reset` asks",
            self.partitions[number].next
        );
        let log = self.partitions[number].seek(offset);
        self.logs.push(SplitLog { split: number, topic_id: self.partitions[number].topic_id, log });
    }

    /// Looks for the partitions' leaders again. Fails if one is gone or refused, or all stay unreachable.
    pub(super) async fn retry_or_fail(&mut self, numbers: Vec<usize>, error: KrafkaError) -> Result<()> {
        if numbers.iter().any(|number| !self.partitions[*number].is_failing) {
            tracing::warn!(%error, "retrying a read from Kafka");
        }
        let limit = self.client.properties.api_timeout();
        let unbounded = self.partitions.iter().filter(|partition| partition.stop.is_none());
        let last_answer = unbounded.map(|partition| partition.retries.healthy_at).max();
        let is_exhausted = numbers.iter().any(|number| {
            let partition = &mut self.partitions[*number];
            partition.retries.discount_partial_outage(&error, last_answer);
            partition.is_failing && partition.retries.end_with(&error, limit, Instant::now())
        });
        if is_exhausted {
            if is_missing(&error) {
                topics::partitions(&self.client, &self.options.topics).await?;
            }
            return Err(failed("read from", &self.client.servers, error));
        }
        self.refresh_metadata(numbers.clone());
        for number in numbers {
            let partition = &mut self.partitions[number];
            // One failure may only mean that the leader has changed.
            if partition.is_failing {
                self.idle_offsets.lock().insert(number, (partition.next, Duration::MAX));
            }
            partition.is_failing = true;
            partition.replica = None;
        }
        Ok(())
    }

    /// Keeps the partitions busy until their metadata is new. Only a repeated failure adds a delay.
    pub(super) fn refresh_metadata(&mut self, numbers: Vec<usize>) {
        let mut topics = BTreeSet::new();
        let mut is_repeated = false;
        for number in &numbers {
            let partition = &mut self.partitions[*number];
            partition.is_busy = true;
            is_repeated |= partition.is_failing;
            topics.insert(partition.id.topic.clone());
        }
        let kafka = self.client.kafka.clone();
        let limit = self.client.properties.api_timeout();
        self.running.spawn(async move {
            if is_repeated {
                sleep(RETRY_DELAY).await;
            }
            let topics = Vec::from_iter(topics.iter().map(String::as_str));
            let refreshed = timeout(limit, kafka_metadata(&kafka).force_refresh(Some(&topics))).await;
            PollerEvent::MetadataRefresh { numbers, error: refreshed.ok().and_then(Result::err) }
        });
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn backpressure_only_delays_the_end_of_retries() {
        let start = Instant::now();
        let mut retries = RetryTimer::new(start);
        let minute = Duration::from_secs(60);
        let error = KrafkaError::broker(ErrorCode::LeaderNotAvailable, "");
        for waits in 1..=60 {
            retries.discount_backpressure(minute);
            assert_eq!(retries.end_with(&error, minute, start + minute * waits), waits == 60);
        }
    }

    #[test]
    fn a_long_partial_outage_leaves_the_whole_timeout_for_other_errors() {
        let start = Instant::now();
        let mut retries = RetryTimer::new(start);
        for (code, seconds, ends) in [
            (ErrorCode::LeaderNotAvailable, 600, false),
            (ErrorCode::SaslAuthenticationFailed, 601, false),
            (ErrorCode::UnknownTopicOrPartition, 659, false),
            (ErrorCode::UnknownTopicOrPartition, 660, true),
        ] {
            let now = start + Duration::from_secs(seconds);
            let error = KrafkaError::broker(code, "");
            retries.discount_partial_outage(&error, Some(now));
            assert_eq!(retries.end_with(&error, Duration::from_secs(60), now), ends);
        }
    }

    #[test]
    fn a_refused_login_after_an_outage_is_retried() {
        let start = Instant::now();
        let mut retries = RetryTimer::new(start);
        for (code, seconds, ends) in [
            (ErrorCode::NetworkException, 20, false),
            (ErrorCode::SaslAuthenticationFailed, 30, false),
            (ErrorCode::SaslAuthenticationFailed, 40, true),
            (ErrorCode::NetworkException, 60, true),
        ] {
            let now = start + Duration::from_secs(seconds);
            assert_eq!(retries.end_with(&KrafkaError::broker(code, ""), Duration::from_secs(60), now), ends);
        }
    }
}
