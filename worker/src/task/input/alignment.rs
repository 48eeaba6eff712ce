//! Watermark alignment for one source subtask.
//!
//! The source periodically reports its watermark. The leader replies with the highest watermark that the
//! slowest source of the group allows, and the source pauses while it is beyond that.

use std::{sync::Arc, time::Duration};

use thalweg_graph::Attempt;
use thalweg_plan::stream::WatermarkAlignment;
use thalweg_rpc::ToLeader;
use tokio::{
    sync::watch,
    time::{Instant, sleep_until},
};

use crate::{counters::EventTime, leader::Leader};

/// One source subtask's membership in an alignment group.
pub struct Alignment {
    spec: WatermarkAlignment,
    attempt: Attempt,
    leader: Arc<Leader>,
    /// The highest allowed watermark, in milliseconds.
    allowed: watch::Receiver<i64>,
    next_report: Instant,
}

impl Alignment {
    /// Creates the state, with the first report due immediately.
    pub fn new(
        spec: WatermarkAlignment,
        attempt: Attempt,
        leader: Arc<Leader>,
        allowed: watch::Receiver<i64>,
    ) -> Self {
        Self { spec, attempt, leader, allowed, next_report: Instant::now() }
    }

    /// Returns whether the source must pause until the rest of its group catches up.
    pub fn is_ahead(&self, watermark_ms: Option<i64>) -> bool {
        watermark_ms.is_some_and(|watermark| watermark > *self.allowed.borrow())
    }

    /// Waits until a report is due and sends it, or until the leader changes the allowed watermark.
    pub async fn wait_for_alignment(&mut self, event_time: &EventTime) {
        tokio::select! {
            () = sleep_until(self.next_report) => {
                self.report(event_time);
                self.next_report = Instant::now() + Duration::from_millis(self.spec.update_interval_ms);
            }
            changed = self.allowed.changed() => if changed.is_err() {
                // The sender was dropped because the attempt has ended.
                std::future::pending::<()>().await;
            },
        }
    }

    fn report(&self, event_time: &EventTime) {
        let (_, watermark_ms, is_idle) = event_time.get();
        let message = ToLeader::SourceTime {
            attempt: self.attempt,
            group: self.spec.group.clone(),
            watermark_ms: watermark_ms.filter(|_| !is_idle),
            max_drift_ms: self.spec.max_drift_ms,
        };
        // A dropped report does no harm, because another follows.
        if let Some(session) = self.leader.session() {
            let _ = session.try_send(message);
        }
    }
}
