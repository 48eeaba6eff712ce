//! What the poller knows of one partition: where to fetch next, and from which broker.

use std::{sync::Arc, time::Duration};

use bytes::Bytes;
use krafka::{__private::protocol::FetchPartitionResponse, consumer::TopicPartition};
use tokio::time::Instant;

use super::{recovery::RetryTimer, requests::FetchSettings};
use crate::{
    log::{self, FetchedLog},
    offsets::Range,
    topics::{NO_TOPIC_ID, TopicId},
};

pub struct PartitionState {
    pub id: Arc<TopicPartition>,
    /// The topic in which `next` is an offset.
    pub topic_id: Option<TopicId>,
    /// The topic before the last reset, which a broker with stale metadata may still report.
    pub deleted_topic_id: Option<TopicId>,
    assigned: Instant,
    /// The next offset to fetch.
    pub next: i64,
    pub stop: Option<i64>,
    /// The end of the readable records, as of the latest response.
    end: Option<i64>,
    /// The epoch of the leader whose log is known to hold what was fetched.
    pub leader_epoch: Option<i32>,
    /// The epoch of the last fetched batch.
    fetched_epoch: Option<i32>,
    /// The follower that the leader has named for `client.rack`, and until when to use it.
    pub replica: Option<(i32, Instant)>,
    /// When a response last had records.
    pub served: Option<Instant>,
    /// Whether a request for the partition is under way.
    pub is_busy: bool,
    pub is_failing: bool,
    pub retries: RetryTimer,
}

/// The request that a partition needs next.
#[derive(Debug, PartialEq, Eq)]
pub enum NextRequest {
    Fetch {
        broker: i32,
    },
    /// The topic was deleted and created again, so the offset means nothing.
    Reset {
        topic_id: TopicId,
    },
    /// A new leader may lack records that were fetched from the old one.
    Validate {
        fetched_epoch: i32,
        leader_epoch: i32,
    },
}

impl PartitionState {
    pub fn new(range: &Range, topic_id: Option<TopicId>) -> Self {
        Self {
            id: Arc::new(range.partition.clone()),
            topic_id,
            deleted_topic_id: None,
            assigned: Instant::now(),
            next: range.start,
            stop: range.stop,
            end: None,
            leader_epoch: None,
            fetched_epoch: None,
            replica: None,
            served: None,
            is_busy: false,
            is_failing: false,
            retries: RetryTimer::new(Instant::now()),
        }
    }

    pub fn is_done(&self) -> bool {
        self.stop.is_some_and(|stop| self.next >= stop)
    }

    pub fn is_at_end(&self) -> bool {
        self.end.is_none_or(|end| self.next >= end)
    }

    /// Returns how long the partition had been without records when an empty response was `received`.
    pub fn empty_for(&self, received: Instant) -> Duration {
        received.saturating_duration_since(self.served.unwrap_or(self.assigned))
    }

    /// Returns the offsets left to fetch, once they are known.
    pub fn lag(&self) -> Option<u64> {
        Some(u64::try_from(self.stop.or(self.end)?.saturating_sub(self.next)).unwrap_or(0))
    }

    /// Decides on the next request, given the cluster's metadata.
    pub fn step(&mut self, topic_id: TopicId, leader: i32, epoch: Option<i32>) -> NextRequest {
        if topic_id == NO_TOPIC_ID {
            self.topic_id = None;
        } else if self.next == 0 || self.topic_id.is_none() {
            self.topic_id = Some(topic_id);
        } else if ![self.topic_id, self.deleted_topic_id].contains(&Some(topic_id)) {
            return NextRequest::Reset { topic_id };
        }
        if epoch != self.leader_epoch
            && let Some((fetched_epoch, leader_epoch)) = self.fetched_epoch.zip(epoch)
        {
            return NextRequest::Validate { fetched_epoch, leader_epoch };
        }
        self.leader_epoch = epoch;
        NextRequest::Fetch { broker: self.replica.map_or(leader, |(replica, _)| replica) }
    }

    /// Takes an answer without an error. Returns its complete entries, if they reach beyond the position.
    pub fn advance(
        &mut self,
        answer: FetchPartitionResponse,
        settings: &FetchSettings,
        now: Instant,
    ) -> Option<FetchedLog> {
        self.is_failing = false;
        self.retries = RetryTimer::new(now);
        self.replica = match answer.preferred_read_replica {
            replica @ 0.. => Some((replica, now + settings.replica_lifetime)),
            _ => self.replica.filter(|(_, until)| now < *until),
        };
        let is_stable = settings.reads_committed && answer.last_stable_offset >= 0;
        let end = if is_stable { answer.last_stable_offset } else { answer.high_watermark };
        self.end = Some(end).filter(|end| *end >= 0).or(self.end);
        let bytes = answer.records?;
        let (next, epoch) = log::end_of(&bytes).filter(|(next, _)| *next > self.next)?;
        // A fetch may pass the stop offset. The group's next reader must still get those records.
        let offsets = self.next..next.min(self.stop.unwrap_or(i64::MAX));
        self.next = offsets.end;
        self.fetched_epoch = epoch;
        self.served = Some(now);
        Some(FetchedLog::new(Arc::clone(&self.id), offsets, bytes, answer.aborted_transactions))
    }

    /// Moves the position. Returns an empty log, which moves the reader's position too.
    pub fn seek(&mut self, offset: i64) -> FetchedLog {
        self.next = offset.min(self.stop.unwrap_or(i64::MAX));
        self.fetched_epoch = None;
        self.is_failing = false;
        self.retries = RetryTimer::new(Instant::now());
        FetchedLog::new(Arc::clone(&self.id), self.next..self.next, Bytes::new(), Vec::new())
    }
}

#[cfg(test)]
mod tests {
    use krafka::__private::protocol::RecordBatch;

    use super::*;
    use crate::properties::Properties;

    fn partition() -> (PartitionState, FetchSettings) {
        let range = Range { partition: TopicPartition::new("t", 0), start: 0, stop: None };
        (PartitionState::new(&range, None), FetchSettings::of(&Properties::of(&Default::default()).unwrap()))
    }

    #[test]
    fn a_new_leader_is_asked_about_the_fetched_records() {
        let (mut partition, settings) = partition();
        assert_eq!(partition.step(NO_TOPIC_ID, 1, Some(4)), NextRequest::Fetch { broker: 1 });
        let mut batch = RecordBatch::new();
        batch.partition_leader_epoch = 3;
        let mut answer = FetchPartitionResponse::default();
        answer.records = Some(batch.encode().unwrap());
        answer.last_stable_offset = 5;
        answer.high_watermark = 9;
        assert_eq!(partition.advance(answer, &settings, Instant::now()).unwrap().offsets, 0..1);
        assert_eq!(partition.lag(), Some(4));
        assert_eq!(partition.step(NO_TOPIC_ID, 1, Some(4)), NextRequest::Fetch { broker: 1 });
        assert_eq!(
            partition.step(NO_TOPIC_ID, 2, Some(5)),
            NextRequest::Validate { fetched_epoch: 3, leader_epoch: 5 }
        );
        partition.seek(0);
        assert_eq!(partition.step(NO_TOPIC_ID, 2, Some(5)), NextRequest::Fetch { broker: 2 });
    }

    #[test]
    fn a_new_topic_id_resets_any_offset_but_zero() {
        let (mut partition, _) = partition();
        partition.deleted_topic_id = Some([9; 16]);
        for (offset, id, resets) in
            [(5, 0, false), (5, 1, false), (5, 9, false), (5, 2, true), (0, 2, false), (5, 2, false)]
        {
            partition.seek(offset);
            assert_eq!(matches!(partition.step([id; 16], 1, None), NextRequest::Reset { .. }), resets);
        }
    }

    #[test]
    fn a_preferred_replica_serves_until_it_expires() {
        let (mut partition, settings) = partition();
        let start = Instant::now();
        for (named, now, broker) in
            [(7, start, 7), (-1, start, 7), (-1, start + settings.replica_lifetime, 1)]
        {
            let mut answer = FetchPartitionResponse::default();
            answer.preferred_read_replica = named;
            partition.advance(answer, &settings, now);
            assert_eq!(partition.step(NO_TOPIC_ID, 1, None), NextRequest::Fetch { broker });
        }
    }
}
