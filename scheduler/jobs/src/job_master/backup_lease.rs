//! Keeps two clusters with one online backup from both delivering a job's rows.
//!
//! Commits are fenced by the backup itself. Tasks that write without one must be stopped in time, and may start
//! again only where the job's restart strategy would allow that after a lost worker.

use std::collections::BTreeSet;

use thalweg_graph::{Failure, FailureKind, JobGraph, RuntimeMode};
use thalweg_scheduler_core::clock::Timestamp;

use super::{JobMaster, Stage, region::Phase, restart_strategy::RestartStrategy};

/// Returns whether a job that may have run in another cluster, with so many restarts, may run in this one. A
/// stream without checkpoints repeats rows at each restart, so its restart strategy decides.
pub fn may_start_again(graph: &JobGraph, restarts: u32, now: Timestamp) -> bool {
    let may_restart = |mut strategy: RestartStrategy| {
        strategy.resume_after(restarts);
        graph.mode == RuntimeMode::Streaming && strategy.on_failure(now).is_some()
    };
    !may_deliver_rows(graph) || RestartStrategy::read(&graph.options).is_ok_and(may_restart)
}

/// Returns whether the job writes, and its cancelled tasks may leave rows behind.
fn may_deliver_rows(graph: &JobGraph) -> bool {
    graph.tables_written().next().is_some() && !graph.adaptivity().iter().all(|vertex| vertex.may_repeat)
}

impl JobMaster {
    /// Returns whether the job now needs an [`Event::BackedUp`](super::Event::BackedUp) to deploy tasks.
    pub fn await_backup(&mut self) -> bool {
        let waits = may_deliver_rows(&self.execution.graph);
        self.awaited_backups += u32::from(waits);
        waits
    }

    pub(super) fn backed_up(&mut self) {
        self.awaited_backups = self.awaited_backups.saturating_sub(1);
        self.request_ready();
    }

    /// The restart costs no attempt, but a job that has none left fails.
    pub(super) fn lease_expired(&mut self, now: Timestamp) {
        if self.stage != Stage::Executing || self.awaited_backups == 0 {
            return;
        }
        for region in self.regions.ids() {
            if self.regions[region].phase == Phase::Requested {
                self.cancel_request(region);
            }
        }
        let running: BTreeSet<_> = self.slots_by_region().into_keys().collect();
        if running.is_empty() {
            return;
        }
        let why = "the quorum's backup was not written within `high-availability.backup.lease`, so another \
                   cluster may have taken the job over. See `thalweg quorum status`";
        let failure = Failure::new(FailureKind::WorkerLost, why);
        let is_free = self.settings.strategy.clone().on_failure(now).is_some();
        self.record_failure(&failure, now);
        self.recover(running, failure, is_free, now);
    }
}
