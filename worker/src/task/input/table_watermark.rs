//! Finds the watermark of a table that several subtasks poll at different times.
//!
//! The leader tells each subtask the highest watermark of the rows that any has read. A poll that begins
//! afterwards finds every file that is as old as the one behind that watermark. Once all subtasks have finished
//! such a poll, they emit the watermark. No clocks of different hosts are compared.

use std::{
    collections::VecDeque,
    sync::Arc,
    time::{Duration, Instant},
};

use thalweg_graph::Attempt;
use thalweg_rpc::ToLeader;
use tokio::{
    sync::watch,
    time::{Interval, MissedTickBehavior, interval},
};

use crate::{counters::EventTime, exchange::event::Announcement, leader::Leader};

/// Reports do not wait for the end of a poll, which watermark alignment may pause until the others advance.
const REPORT_INTERVAL: Duration = Duration::from_millis(200);
/// Beyond this many watermarks during one poll, the newest replaces the one before it.
const RECEIVED_MAX: usize = 1024;
/// Without an idle timeout, a table becomes idle if its watermark stays the same for this long and for
/// [`QUIET_POLLS`]. Joins with a table that rarely changes rely on that.
const QUIET_TIME: Duration = Duration::from_secs(30);
const QUIET_POLLS: u32 = 3;

/// One subtask's view of the watermarks of all subtasks of its table.
pub struct TableWatermark {
    attempt: Attempt,
    leader: Arc<Leader>,
    /// The table's highest watermark, and the one after which all subtasks have polled.
    replies: watch::Receiver<(Option<i64>, Option<i64>)>,
    reports: Interval,
    /// The watermarks that no finished poll has followed yet, each with the time of its arrival.
    received: VecDeque<(Instant, i64)>,
    /// The split that has the rows.
    split: u32,
    /// The highest watermark that had arrived when a finished poll began.
    polled_ms: Option<i64>,
    emitted_ms: Option<i64>,
    last_change: Instant,
    quiet_polls: u32,
}

impl TableWatermark {
    /// Creates the state, with the first report due immediately.
    pub fn new(
        attempt: Attempt,
        leader: Arc<Leader>,
        replies: watch::Receiver<(Option<i64>, Option<i64>)>,
    ) -> Self {
        let mut reports = interval(REPORT_INTERVAL);
        reports.set_missed_tick_behavior(MissedTickBehavior::Delay);
        Self {
            attempt,
            leader,
            replies,
            reports,
            received: VecDeque::new(),
            split: 0,
            polled_ms: None,
            emitted_ms: None,
            last_change: Instant::now(),
            quiet_polls: 0,
        }
    }

    /// Sends reports until the table's watermark advances, and returns the split with it. It is cancel safe.
    pub async fn exchange(&mut self, event_time: &EventTime) -> (u32, i64) {
        loop {
            tokio::select! {
                biased;
                Ok(()) = self.replies.changed() => if let Some(watermark_ms) = self.handle_reply() {
                    return (self.split, watermark_ms);
                },
                _ = self.reports.tick() => self.report(event_time),
            }
        }
    }

    /// Returns the announcement of the last watermark that [`Self::exchange`] has returned.
    pub fn announcement(&self) -> Announcement {
        Announcement {
            source: self.attempt.subtask.vertex,
            part: None,
            sequence: self.emitted_ms.unwrap_or(i64::MIN),
        }
    }

    /// Records that all rows of a poll are emitted.
    pub fn poll_finished(&mut self, split: u32, started: Instant) {
        let count = self.received.partition_point(|(arrival, _)| *arrival < started);
        let polled_ms = self.received.drain(..count).next_back().map(|(_, watermark_ms)| watermark_ms);
        self.polled_ms = self.polled_ms.max(polled_ms);
        self.split = split;
        self.quiet_polls = self.quiet_polls.saturating_add(1);
    }

    /// Returns whether the table counts as idle in a job without an idle timeout.
    pub fn is_quiet(&self) -> bool {
        self.quiet_polls >= QUIET_POLLS && self.last_change.elapsed() >= QUIET_TIME
    }

    fn handle_reply(&mut self) -> Option<i64> {
        let (highest_ms, polled_ms) = *self.replies.borrow_and_update();
        let now = Instant::now();
        self.last_change = now;
        self.quiet_polls = 0;
        self.received.truncate(RECEIVED_MAX - 1);
        self.received.extend(highest_ms.map(|highest_ms| (now, highest_ms)));
        let earlier_ms = std::mem::replace(&mut self.emitted_ms, polled_ms);
        polled_ms.filter(|_| polled_ms > earlier_ms)
    }

    fn report(&self, event_time: &EventTime) {
        let highest_ms = event_time.highest_split_ms();
        let polled_ms = self.polled_ms;
        // A dropped report does no harm, because another follows.
        if let Some(session) = self.leader.session() {
            let _ =
                session.try_send(ToLeader::PolledWatermark { attempt: self.attempt, highest_ms, polled_ms });
        }
    }
}
