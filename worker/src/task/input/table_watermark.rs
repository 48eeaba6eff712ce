//! Advances the watermark of a subtask that polls a table and finds no files of its own.
//!
//! If the subtask became idle, another one that polls earlier would move event time past its next files. So it
//! stays active, and the leader tells it the highest watermark among the table's subtasks. A poll that begins
//! afterwards finds every file that is as old as the one behind that watermark. Once the poll's rows are
//! emitted, the subtask takes over the watermark. No clocks of different hosts are compared.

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

use crate::{counters::EventTime, leader::Leader};

/// Reports do not wait for the end of a poll, which watermark alignment may pause until the others advance.
const REPORT_INTERVAL: Duration = Duration::from_millis(200);
/// Beyond this many watermarks during one poll, the newest replaces the one before it.
const RECEIVED_MAX: usize = 1024;

/// One subtask's view of the watermarks of all subtasks of its table.
pub struct TableWatermark {
    attempt: Attempt,
    leader: Arc<Leader>,
    highest: watch::Receiver<i64>,
    reports: Interval,
    /// The watermarks that no finished poll has followed yet, each with the time of its arrival.
    received: VecDeque<(Instant, i64)>,
}

impl TableWatermark {
    /// Creates the state, with the first report due immediately.
    pub fn new(attempt: Attempt, leader: Arc<Leader>, highest: watch::Receiver<i64>) -> Self {
        let mut reports = interval(REPORT_INTERVAL);
        reports.set_missed_tick_behavior(MissedTickBehavior::Delay);
        Self { attempt, leader, highest, reports, received: VecDeque::new() }
    }

    /// Sends reports and records the leader's replies. It never returns, and is cancel safe.
    pub async fn exchange(&mut self, event_time: &EventTime) {
        loop {
            tokio::select! {
                biased;
                Ok(()) = self.highest.changed() => {
                    self.received.truncate(RECEIVED_MAX - 1);
                    let watermark_ms = *self.highest.borrow_and_update();
                    self.received.push_back((Instant::now(), watermark_ms));
                }
                _ = self.reports.tick() => self.report(event_time),
            }
        }
    }

    /// Returns the highest new watermark that had arrived when a finished poll began.
    pub fn take_before(&mut self, poll_started: Instant) -> Option<i64> {
        let count = self.received.partition_point(|(arrival, _)| *arrival < poll_started);
        self.received.drain(..count).next_back().map(|(_, watermark_ms)| watermark_ms)
    }

    fn report(&self, event_time: &EventTime) {
        let watermark_ms = event_time.highest_split_ms();
        // A dropped report does no harm, because another follows.
        if let Some(session) = self.leader.session() {
            let _ = session.try_send(ToLeader::PolledWatermark { attempt: self.attempt, watermark_ms });
        }
    }
}
