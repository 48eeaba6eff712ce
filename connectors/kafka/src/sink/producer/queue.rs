//! The unacknowledged batches of one partition. It does no I/O and is told the time.
//!
//! Only the oldest batch is ever in flight, and it is repeated unchanged. That keeps the records in order,
//! and lets the broker drop a batch that it already has.

use std::collections::VecDeque;

use krafka::{KrafkaError, error::ErrorCode};
use thalweg_net::Backoff;
use tokio::time::Instant;

use super::{
    batch::{Batch, BatchSequence, ProducerRecord, SendTime},
    request::{BatchResponse, EncodedBatch, Outcome},
    settings::Settings,
};

/// The batches of one partition, oldest first.
pub struct Queue {
    partition: i32,
    batches: VecDeque<Batch>,
    /// The length of the records in all batches.
    pub bytes: usize,
    /// Starts at the setting, and shrinks if the topic takes less.
    batch_bytes_max: usize,
    /// The state and the stamp of the oldest batch.
    head: Head,
    stamp: BatchSequence,
    failures: u32,
    backoff: Option<Backoff>,
    is_first: bool,
    /// The offset of the last acknowledged record.
    pub last_offset: Option<i64>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Head {
    /// The broker does not have the batch, so it may still grow.
    Unsent,
    InFlight,
    RetryAt(Instant),
}

impl Queue {
    /// Creates an empty queue, whose first batch gets `stamp`.
    pub fn new(partition: i32, stamp: BatchSequence, settings: &Settings) -> Self {
        Self {
            partition,
            batches: VecDeque::new(),
            bytes: 0,
            batch_bytes_max: settings.batch_bytes,
            head: Head::Unsent,
            stamp,
            failures: 0,
            backoff: None,
            is_first: true,
            last_offset: None,
        }
    }

    /// Appends a record to the newest batch, or to a new one.
    pub fn push(&mut self, record: &ProducerRecord<'_>, arrival: SendTime) {
        let may_grow = self.batches.len() > 1 || self.head == Head::Unsent;
        let open =
            self.batches.back_mut().filter(|open| may_grow && open.has_room(record, self.batch_bytes_max));
        let batch = match open {
            Some(open) => open,
            None => {
                // A batch that grew by doubling would take up to twice what `buffer.memory` counts.
                let likely = self.batches.back().map_or(0, |last| 2 * last.bytes());
                self.batches.push_back_mut(Batch::new(arrival, likely.min(self.batch_bytes_max)))
            }
        };
        self.bytes -= batch.bytes();
        batch.push(record, arrival.epoch_ms);
        self.bytes += batch.bytes();
    }

    /// Returns when the oldest batch is to be sent, or `None` if there is none or it is in flight.
    pub fn due(&self, settings: &Settings, is_urgent: bool) -> Option<Instant> {
        let created = self.batches.front()?.first.instant;
        match self.head {
            Head::InFlight => None,
            Head::RetryAt(time) => Some(time),
            Head::Unsent if is_urgent || self.batches.len() > 1 || self.bytes >= self.batch_bytes_max => {
                Some(created)
            }
            Head::Unsent => Some(created + settings.linger),
        }
    }

    /// Returns the oldest batch, which is in flight until [`Self::settle`].
    pub fn send(&mut self, settings: &Settings) -> Option<EncodedBatch> {
        let batch = self.batches.front()?;
        self.head = Head::InFlight;
        Some(EncodedBatch {
            partition: self.partition,
            batch: batch.encode(self.stamp),
            is_first: self.is_first,
            deadline: batch.first.instant + settings.delivery_timeout,
        })
    }

    /// Takes in what became of the batch in flight. Fails if its records cannot be written.
    pub fn settle(&mut self, outcome: Outcome, now: Instant, settings: &Settings) -> Result<(), KrafkaError> {
        let answer = match outcome {
            Ok(answer) => answer,
            Err(error) => return self.retry(error, now, settings),
        };
        let refusal =
            || KrafkaError::broker(answer.code, format!("partition {} refused a batch", self.partition));
        match answer.code {
            ErrorCode::None | ErrorCode::DuplicateSequenceNumber => self.acknowledge(answer.offset),
            ErrorCode::MessageTooLarge | ErrorCode::RecordListTooLarge if self.batches[0].count > 1 => {
                self.halve()?;
            }
            ErrorCode::UnknownProducerId if self.may_start_anew(&answer) => {
                self.stamp = BatchSequence { epoch: self.stamp.epoch + 1, sequence: 0, ..self.stamp };
                self.head = Head::RetryAt(now);
            }
            // The broker has lost acknowledged records, which no retry mends.
            ErrorCode::UnknownProducerId | ErrorCode::OutOfOrderSequenceNumber => return Err(refusal()),
            _ => return self.retry(refusal(), now, settings),
        }
        Ok(())
    }

    fn acknowledge(&mut self, offset: i64) {
        let batch = self.batches.pop_front().expect("only a batch in flight is settled");
        self.bytes -= batch.bytes();
        if self.stamp != BatchSequence::NONE {
            // Kafka's sequence numbers continue at 0 after the highest.
            self.stamp.sequence = self.stamp.sequence.wrapping_add(batch.count) & i32::MAX;
        }
        if offset >= 0 {
            self.last_offset = Some(offset + i64::from(batch.count) - 1);
        }
        (self.head, self.failures, self.is_first) = (Head::Unsent, 0, false);
        self.backoff = None;
    }

    /// Repacks all records into batches of half the size that the broker has refused.
    fn halve(&mut self) -> Result<(), KrafkaError> {
        (self.batch_bytes_max, self.bytes, self.head) = (self.batches[0].bytes() / 2, 0, Head::Unsent);
        for batch in std::mem::take(&mut self.batches) {
            batch.for_each_record(|record, arrival| self.push(record, arrival))?;
        }
        Ok(())
    }

    /// Returns whether the broker has forgotten the producer only because retention removed all its records.
    /// A transaction cannot change its epoch.
    fn may_start_anew(&self, answer: &BatchResponse) -> bool {
        let is_removed = self.last_offset.is_some_and(|last| last < answer.log_start_offset);
        is_removed
            && !self.stamp.is_transactional
            && self.stamp.sequence > 0
            && self.stamp.epoch < i16::MAX - 1
    }

    fn retry(&mut self, error: KrafkaError, now: Instant, settings: &Settings) -> Result<(), KrafkaError> {
        // An idempotent retry cannot duplicate records, and it is how a transaction waits for its coordinator.
        let is_exhausted = self.stamp == BatchSequence::NONE && self.failures >= settings.retries;
        if !error.is_retriable() || is_exhausted {
            return Err(error);
        }
        self.failures += 1;
        let next = now + self.backoff.get_or_insert_with(|| settings.backoff()).next_delay();
        if next >= self.batches[0].first.instant + settings.delivery_timeout {
            let reason = format!(
                "partition {} acknowledged nothing within `properties.delivery.timeout.ms`: {error}",
                self.partition
            );
            return Err(KrafkaError::delivery_timeout(true, reason));
        }
        tracing::debug!(partition = self.partition, failures = self.failures, %error, "retrying a batch");
        self.head = Head::RetryAt(next);
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use krafka::__private::protocol::RecordBatch;

    use super::*;

    const STAMP: BatchSequence =
        BatchSequence { producer_id: 7, epoch: 0, sequence: 0, is_transactional: false };

    struct Fixture {
        queue: Queue,
        settings: Settings,
        start: Instant,
    }

    impl Fixture {
        fn new(stamp: BatchSequence) -> Self {
            let settings = Settings::with(&[]).unwrap();
            Self { queue: Queue::new(0, stamp, &settings), settings, start: Instant::now() }
        }

        fn push(&mut self, records: usize) {
            for _ in 0..records {
                let record = ProducerRecord { value: Some(&[0; 100]), ..ProducerRecord::default() };
                self.queue.push(&record, SendTime { epoch_ms: 0, instant: self.start });
            }
        }

        /// Returns the epoch, the sequence number and the number of records of the batch that is sent.
        fn send(&mut self) -> (i16, i32, usize) {
            let batch = RecordBatch::decode(&mut self.queue.send(&self.settings).unwrap().batch).unwrap();
            (batch.producer_epoch, batch.base_sequence, batch.records.len())
        }

        fn answer(&mut self, code: ErrorCode, log_start_offset: i64) -> Result<(), KrafkaError> {
            self.queue.settle(
                Ok(BatchResponse { code, offset: 0, log_start_offset }),
                self.start,
                &self.settings,
            )
        }

        fn due_after(&self, is_urgent: bool) -> Option<Duration> {
            self.queue.due(&self.settings, is_urgent).map(|due| due - self.start)
        }
    }

    #[test]
    fn a_batch_is_repeated_unchanged_before_later_records() {
        let mut f = Fixture::new(BatchSequence { sequence: i32::MAX, ..STAMP });
        f.push(2);
        assert_eq!([f.due_after(false), f.due_after(true)], [Some(f.settings.linger), Some(Duration::ZERO)]);
        assert_eq!(f.send(), (0, i32::MAX, 2));
        assert_eq!(f.due_after(true), None);
        f.answer(ErrorCode::NotLeaderForPartition, 0).unwrap();
        f.push(3);
        assert_eq!(f.due_after(true), Some(Duration::from_millis(100)));
        assert_eq!(f.send(), (0, i32::MAX, 2));
        f.answer(ErrorCode::DuplicateSequenceNumber, 0).unwrap();
        assert_eq!(f.send(), (0, 1, 3));
        f.answer(ErrorCode::None, 0).unwrap();
        assert_eq!((f.queue.bytes, f.due_after(true)), (0, None));
    }

    #[test]
    fn retries_are_counted_only_where_they_may_duplicate() {
        for stamp in [BatchSequence::NONE, STAMP] {
            let mut f =
                Fixture { settings: Settings::with(&[("retries", "1")]).unwrap(), ..Fixture::new(stamp) };
            f.push(1);
            for is_retried in [true, stamp == STAMP] {
                f.send();
                assert_eq!(f.answer(ErrorCode::NotLeaderForPartition, 0).is_ok(), is_retried);
            }
        }
    }

    #[test]
    fn retries_end_with_the_delivery_timeout() {
        let mut f = Fixture::new(STAMP);
        f.push(1);
        f.send();
        let late = f.start + f.settings.delivery_timeout;
        let error = f.queue.settle(Err(KrafkaError::timeout("Produce")), late, &f.settings).unwrap_err();
        assert!(error.to_string().contains("`properties.delivery.timeout.ms`"), "{error}");
    }

    #[test]
    fn a_forgotten_producer_goes_on_only_if_no_record_was_lost() {
        let transactional = BatchSequence { is_transactional: true, ..STAMP };
        for (stamp, code, log_start_offset, goes_on) in [
            (STAMP, ErrorCode::UnknownProducerId, 2, true),
            (STAMP, ErrorCode::UnknownProducerId, 1, false),
            (STAMP, ErrorCode::OutOfOrderSequenceNumber, 2, false),
            (transactional, ErrorCode::UnknownProducerId, 2, false),
        ] {
            let mut f = Fixture::new(stamp);
            f.push(2);
            f.send();
            f.answer(ErrorCode::None, 0).unwrap();
            f.push(1);
            assert_eq!(f.send(), (0, 2, 1));
            assert_eq!(
                f.answer(code, log_start_offset).map(|()| f.send()).ok(),
                goes_on.then_some((1, 0, 1))
            );
        }
    }
}
