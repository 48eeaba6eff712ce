//! Merges the input edges of a streaming task. Rows pass through as they arrive, while watermarks and
//! barriers are aligned across all producers.
//!
//! Once a producer's barrier has arrived, that producer is not read until all other barriers have arrived
//! too. Its data waits in the exchange's bounded queues meanwhile. (Aligned checkpoints: Carbone et al.,
//! Lightweight asynchronous snapshots for distributed dataflows, 2015.)

use std::{
    collections::{BTreeMap, BTreeSet},
    time::{Duration, Instant},
};

use datafusion::error::Result;
use futures::{
    StreamExt as _,
    stream::{BoxStream, FuturesUnordered, StreamFuture},
};
use thalweg_graph::{CheckpointId, VertexId, checkpoint::Barrier};

use super::InputElement;
use crate::{
    exchange::event::{Announcement, Event, Signal},
    operator::traits::{Side, SplitChange},
    task::ended::TaskError,
    watermark::{AlignedWatermark, TimeChange, Watermark},
};

/// One producer's event stream and its input index.
struct Producer {
    input: usize,
    events: BoxStream<'static, Result<Event>>,
}

impl futures::Stream for Producer {
    type Item = Result<Event>;

    fn poll_next(
        mut self: std::pin::Pin<&mut Self>,
        context: &mut std::task::Context<'_>,
    ) -> std::task::Poll<Option<Self::Item>> {
        self.events.poll_next_unpin(context)
    }
}

/// The combined input from all producers on a task's input edges.
pub struct EdgeInput {
    /// The operator input that each producer feeds. Only a join has a right side.
    sides: Vec<Side>,
    /// The producers that are being polled.
    reading: FuturesUnordered<StreamFuture<Producer>>,
    /// The producers that are blocked for barrier alignment.
    blocked: Vec<Producer>,
    /// The number of producers that have finished.
    ended: usize,
    time: AlignedWatermark,
    /// For each part of a source, the last announcement of each input, if it has that part's rows.
    announced: BTreeMap<(VertexId, Option<u32>), Vec<Option<i64>>>,
    alignment: Option<Alignment>,
    /// The newest fully aligned checkpoint. Older barriers are ignored.
    last_aligned: Option<CheckpointId>,
    /// A time change to return next, if one event caused two arrivals.
    next: Option<InputElement>,
}

/// A barrier that has arrived on some inputs but not yet on all.
struct Alignment {
    barrier: Barrier,
    since: Instant,
    arrived: BTreeSet<usize>,
}

impl EdgeInput {
    /// Creates the input from each producer's side and event stream.
    pub fn new(producers: Vec<(Side, BoxStream<'static, Result<Event>>)>) -> Self {
        let time = AlignedWatermark::new(producers.len());
        let (sides, streams): (Vec<Side>, Vec<_>) = producers.into_iter().unzip();
        let streams = streams.into_iter().enumerate();
        let reading = streams.map(|(input, events)| Producer { input, events }.into_future()).collect();
        Self {
            sides,
            reading,
            blocked: Vec::new(),
            ended: 0,
            time,
            announced: BTreeMap::new(),
            alignment: None,
            last_aligned: None,
            next: None,
        }
    }

    /// Returns the number of producers, including finished ones.
    pub fn producers(&self) -> usize {
        self.sides.len()
    }

    /// Returns the next element, or `None` once all producers have finished.
    pub async fn next(&mut self) -> Result<Option<InputElement>, TaskError> {
        if let Some(next) = self.next.take() {
            return Ok(Some(next));
        }
        while let Some((event, producer)) = self.reading.next().await {
            let input = producer.input;
            let arrival = match event.transpose()? {
                Some(Event::Signal(Signal::Barrier(barrier))) => self.barrier(barrier, producer),
                Some(event) => {
                    self.reading.push(producer.into_future());
                    self.event(input, event)
                }
                None => self.end(input),
            };
            if arrival.is_some() {
                return Ok(arrival);
            }
        }
        Ok(None)
    }

    fn event(&mut self, input: usize, event: Event) -> Option<InputElement> {
        match event {
            Event::Rows(batch) => Some(InputElement::Rows(self.sides[input], batch)),
            Event::Signal(Signal::Watermark(watermark)) => {
                self.time.advance(input, watermark).map(InputElement::Time)
            }
            Event::Signal(Signal::Idle) if self.lacks_announcement(input) => None,
            Event::Signal(Signal::Idle) => self.idle(input),
            Event::Signal(Signal::Announcement(announcement)) => self.announce(input, announcement),
            Event::Signal(Signal::Snapshot { is_running }) => {
                Some(InputElement::Split(SplitChange::Snapshot { split: 0, is_running }))
            }
            Event::Signal(Signal::Barrier(_)) => None,
        }
    }

    /// Returns an announcement if it is new, and then waits for all inputs that have rows of its source.
    fn announce(&mut self, input: usize, announcement: Announcement) -> Option<InputElement> {
        let announced = self.announced.entry((announcement.source, announcement.part)).or_default();
        announced.resize(self.sides.len(), None);
        let is_new = announced.iter().all(|earlier| *earlier < Some(announcement.sequence));
        announced[input] = Some(announcement.sequence);
        if !is_new {
            return None;
        }
        for (input, _) in announced.iter().enumerate().filter(|(_, last)| last.is_some()) {
            self.time.end_idleness(input);
        }
        Some(InputElement::Announcement(announcement))
    }

    /// Such an input will send the announcement, and another idle marker if it is idle after that.
    fn lacks_announcement(&self, input: usize) -> bool {
        let mut sources = self.announced.values();
        sources.any(|announced| {
            announced[input].is_some() && announced.iter().any(|other| *other > announced[input])
        })
    }

    fn idle(&mut self, input: usize) -> Option<InputElement> {
        let change = self.time.idle(input)?;
        if change == TimeChange::Idle
            && let Some(advanced) = self.time.catch_up()
        {
            self.next = Some(InputElement::Time(change));
            return Some(InputElement::Time(advanced));
        }
        Some(InputElement::Time(change))
    }

    /// Stops waiting for a finished input's watermarks and barriers. After the last input, the task emits the
    /// final watermark itself.
    fn end(&mut self, input: usize) -> Option<InputElement> {
        self.ended += 1;
        let time = self.time.advance(input, Watermark::END).filter(|_| self.ended < self.sides.len());
        let time = time.map(InputElement::Time);
        match self.aligned() {
            Some(barrier) => {
                self.next = time;
                Some(barrier)
            }
            None => time,
        }
    }

    fn barrier(&mut self, barrier: Barrier, producer: Producer) -> Option<InputElement> {
        let aligning = self.alignment.as_ref().map(|alignment| alignment.barrier.checkpoint);
        let newest = aligning.max(self.last_aligned);
        if newest.is_some_and(|newest| barrier.checkpoint < newest) {
            self.reading.push(producer.into_future());
            return None;
        }
        if aligning != Some(barrier.checkpoint) {
            // A newer barrier means that the checkpoint being aligned, if any, was aborted.
            self.unblock_all();
            self.alignment = Some(Alignment { barrier, since: Instant::now(), arrived: BTreeSet::new() });
        }
        if let Some(alignment) = &mut self.alignment {
            alignment.arrived.insert(producer.input);
        }
        self.blocked.push(producer);
        self.aligned()
    }

    /// Returns the barrier and unblocks the producers, once every unfinished producer has sent it.
    fn aligned(&mut self) -> Option<InputElement> {
        let alignment =
            self.alignment.take_if(|alignment| alignment.arrived.len() + self.ended >= self.sides.len())?;
        self.unblock_all();
        self.last_aligned = Some(alignment.barrier.checkpoint);
        let waited = alignment.since.elapsed();
        let alignment_time = if self.sides.len() > 1 { waited } else { Duration::ZERO };
        Some(InputElement::Barrier { barrier: alignment.barrier, alignment: alignment_time })
    }

    fn unblock_all(&mut self) {
        let blocked = std::mem::take(&mut self.blocked);
        blocked.into_iter().for_each(|producer| self.reading.push(producer.into_future()));
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use arrow::array::{ArrayRef, AsArray as _, Int64Array, RecordBatch};
    use arrow::datatypes::Int64Type;
    use futures::{FutureExt as _, channel::mpsc};
    use thalweg_graph::checkpoint::AfterBarrier;

    use super::*;
    use crate::watermark::TimeChange;

    type Sender = mpsc::UnboundedSender<Result<Event>>;

    fn inputs(count: usize) -> (Vec<Sender>, EdgeInput) {
        let (senders, receivers): (Vec<_>, Vec<_>) = (0..count).map(|_| mpsc::unbounded()).unzip();
        let receivers = receivers.into_iter().map(|receiver| (Side::Left, receiver.boxed())).collect();
        (senders, EdgeInput::new(receivers))
    }

    fn rows(n: i64) -> Result<Event> {
        let column: ArrayRef = Arc::new(Int64Array::from(vec![n]));
        Ok(Event::Rows(RecordBatch::try_from_iter([("n", column)]).unwrap()))
    }

    fn barrier(id: u64) -> Result<Event> {
        let (savepoint, then) = (None, AfterBarrier::GoOn);
        Ok(Event::Signal(Signal::Barrier(Barrier { checkpoint: CheckpointId(id), savepoint, then })))
    }

    fn watermark(ms: i64) -> Result<Event> {
        Ok(Event::Signal(Signal::Watermark(Watermark(ms))))
    }

    /// Drains the elements that are ready and describes each in a few words.
    fn arrived(input: &mut EdgeInput) -> Vec<String> {
        let mut seen = Vec::new();
        while let Some(next) = input.next().now_or_never() {
            match next.ok().flatten() {
                Some(InputElement::Rows(_, batch)) => {
                    seen.push(batch.column(0).as_primitive::<Int64Type>().value(0).to_string());
                }
                Some(InputElement::Barrier { barrier, .. }) => {
                    seen.push(format!("barrier {}", barrier.checkpoint))
                }
                Some(InputElement::Time(TimeChange::Advanced(Watermark(ms)))) => {
                    seen.push(format!("time {ms}"))
                }
                Some(InputElement::Announcement(_)) => {}
                Some(other) => seen.push(format!("{other:?}")),
                None => {
                    seen.push("end".to_owned());
                    break;
                }
            }
        }
        seen
    }

    fn idle() -> Result<Event> {
        Ok(Event::Signal(Signal::Idle))
    }

    fn announcement(sequence: i64) -> Result<Event> {
        Ok(Event::Signal(Signal::Announcement(Announcement { source: VertexId(0), part: None, sequence })))
    }

    fn send(sender: &Sender, events: impl IntoIterator<Item = Result<Event>>) {
        events.into_iter().for_each(|event| sender.unbounded_send(event).unwrap());
    }

    /// Passes on what is ready, like a task without operators.
    fn forward(input: &mut EdgeInput, sender: &Sender) {
        while let Some(Ok(Some(element))) = input.next().now_or_never() {
            let event = match element {
                InputElement::Rows(_, batch) => Ok(Event::Rows(batch)),
                InputElement::Time(TimeChange::Advanced(Watermark(ms))) => watermark(ms),
                InputElement::Time(TimeChange::Idle) => idle(),
                InputElement::Announcement(new) => announcement(new.sequence),
                other => panic!("{other:?}"),
            };
            send(sender, [event]);
        }
    }

    #[test]
    fn a_polled_table_waits_for_its_idle_subtasks_but_not_for_other_tables() {
        let (senders, mut input) = inputs(3);
        send(&senders[0], [announcement(i64::MIN), idle()]);
        send(&senders[1], [announcement(i64::MIN), idle()]);
        send(&senders[2], [idle()]);
        assert_eq!(arrived(&mut input), ["Time(Idle)"]);
        send(&senders[0], [announcement(5), watermark(5), announcement(9), watermark(9), idle()]);
        assert!(arrived(&mut input).is_empty());
        send(&senders[1], [rows(3), idle(), rows(7), announcement(9), watermark(9), idle()]);
        assert_eq!(arrived(&mut input), ["3", "7", "time 9", "Time(Idle)"]);
    }

    #[test]
    fn a_polled_table_waits_for_a_stalled_task_between_two_exchanges() {
        let (to_fast, mut fast) = inputs(2);
        let (to_stalled, mut stalled) = inputs(2);
        let (to_last, mut last) = inputs(2);
        let channels = || to_fast.iter().chain(&to_stalled);
        channels().for_each(|channel| send(channel, [announcement(i64::MIN), idle()]));
        forward(&mut fast, &to_last[0]);
        forward(&mut stalled, &to_last[1]);
        assert_eq!(arrived(&mut last), ["Time(Idle)"]);
        send(&to_stalled[1], [rows(7)]);
        channels().for_each(|channel| send(channel, [announcement(9), watermark(9), idle()]));
        forward(&mut fast, &to_last[0]);
        assert!(arrived(&mut last).is_empty());
        forward(&mut stalled, &to_last[1]);
        assert_eq!(arrived(&mut last), ["7", "time 9", "Time(Idle)"]);
    }

    #[test]
    fn rows_after_a_barrier_wait_for_the_other_barrier() {
        let (senders, mut input) = inputs(2);
        for event in [rows(1), barrier(1), rows(2)] {
            senders[0].unbounded_send(event).unwrap();
        }
        assert_eq!(arrived(&mut input), ["1"]);
        senders[1].unbounded_send(rows(3)).unwrap();
        assert_eq!(arrived(&mut input), ["3"]);
        senders[1].unbounded_send(barrier(1)).unwrap();
        assert_eq!(arrived(&mut input), ["barrier 1", "2"]);
    }

    #[test]
    fn an_input_that_has_ended_is_not_waited_for() {
        let (mut senders, mut input) = inputs(2);
        senders[0].unbounded_send(barrier(1)).unwrap();
        assert!(arrived(&mut input).is_empty());
        senders.pop();
        assert_eq!(arrived(&mut input), ["barrier 1"]);
        senders.pop();
        assert_eq!(arrived(&mut input), ["end"]);
    }

    #[test]
    fn a_newer_barrier_replaces_one_that_never_becomes_complete() {
        let (senders, mut input) = inputs(2);
        for event in [barrier(1), rows(1), barrier(2), rows(2)] {
            senders[0].unbounded_send(event).unwrap();
        }
        assert!(arrived(&mut input).is_empty());
        senders[1].unbounded_send(barrier(2)).unwrap();
        assert_eq!(arrived(&mut input), ["1", "barrier 2", "2"]);
        senders[1].unbounded_send(barrier(1)).unwrap();
        senders[1].unbounded_send(rows(3)).unwrap();
        assert_eq!(arrived(&mut input), ["3"], "a stale barrier is ignored");
    }

    #[test]
    fn the_watermark_follows_the_slowest_unfinished_input() {
        let (mut senders, mut input) = inputs(2);
        senders[0].unbounded_send(watermark(5)).unwrap();
        assert!(arrived(&mut input).is_empty());
        senders[1].unbounded_send(watermark(3)).unwrap();
        assert_eq!(arrived(&mut input), ["time 3"]);
        senders.pop();
        assert_eq!(arrived(&mut input), ["time 5"]);
    }
}
