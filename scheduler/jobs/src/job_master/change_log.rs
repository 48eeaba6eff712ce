//! What a job that reads a database's log needs from its master: a new plan after a schema change, and the end of
//! its replication slots.

use std::{collections::BTreeMap, time::Duration};

use thalweg_graph::{
    Failure, FailureKind, JobStatus,
    change_log::LAST_CHECKPOINT,
    table::{SinkDescriptor, SinkOutput, TableDescriptor},
};
use thalweg_scheduler_core::clock::Timestamp;

use super::{Action, JobMaster, Stage};

/// Without a new plan by then, the old one restarts, and its source asks for one again.
const REPLAN_TIMEOUT: Duration = Duration::from_secs(30);
/// Ends a job whose source disagrees with every plan.
const REPLANS_WITHOUT_CHECKPOINT_MAX: u32 = 100;

/// How often the job was planned again since its last checkpoint.
#[derive(Debug, Default)]
pub(super) struct ReplanCount {
    completed_checkpoints: u64,
    count: u32,
}

impl JobMaster {
    pub(super) fn is_schema_change(&self, failure: &Failure) -> bool {
        self.execution.graph.follows_schema() && failure.is_schema_change()
    }

    /// Stops all tasks until the job has a new graph. The restart strategy does not count this.
    pub(super) fn replan(&mut self, failure: Failure, now: Timestamp) {
        let completed = self.checkpoint_counts().completed;
        if self.replans.completed_checkpoints != completed {
            self.replans = ReplanCount { completed_checkpoints: completed, count: 0 };
        }
        self.replans.count += 1;
        if self.replans.count > REPLANS_WITHOUT_CHECKPOINT_MAX {
            let message = format!(
                "{}, but has completed no checkpoint after {REPLANS_WITHOUT_CHECKPOINT_MAX} such plans: leave \
                 tables that keep changing out of `table-name`",
                failure.message
            );
            return self.fail(Failure { kind: FailureKind::Deterministic, message, ..failure }, now);
        }
        self.interrupt_checkpoint("the schema has changed", now);
        self.begin_generation();
        self.reset(self.regions.ids().collect(), now.after(REPLAN_TIMEOUT));
        self.set_status(JobStatus::Restarting, now);
        self.actions.push(Action::Replan);
    }

    pub(super) fn replan_failed(&mut self, failure: Failure, now: Timestamp) {
        if self.stage != Stage::Executing {
            return;
        }
        self.record_failure(&failure, now);
        if failure.kind.is_final() {
            self.fail(failure, now);
        }
    }

    /// Returns the replication slots of a job that fails or is cancelled, unless a restore could use them. They are
    /// aborted like sinks.
    pub(super) fn unneeded_slots(&self) -> Vec<SinkOutput> {
        // Without checkpoints, a slot ends with its connection.
        let Some(checkpoints) = self.checkpoints.as_ref().filter(|it| it.settings.interval.is_some()) else {
            return Vec::new();
        };
        let is_kept = |manifest: &String| {
            checkpoints.settings.keeps_after(self.unsuccessful_status())
                || checkpoints.completed.iter().all(|own| own.manifest != *manifest)
        };
        if checkpoints.restored.as_ref().is_some_and(is_kept) {
            return Vec::new();
        }
        let output = |table: &TableDescriptor| {
            let mut table = table.clone();
            table
                .options
                .insert(LAST_CHECKPOINT.to_owned(), checkpoints.restored.clone().unwrap_or_default());
            let sink = SinkDescriptor { table, overwrite: false, static_partition: BTreeMap::new() };
            SinkOutput { sink: Box::new(sink), committables: Vec::new() }
        };
        self.execution.graph.slot_tables.iter().map(output).collect()
    }
}

#[cfg(test)]
mod tests {
    use thalweg_graph::{
        TaskMetrics, VertexOutput,
        change_log::{FOLLOWS_SCHEMA, SCHEMA_CHANGED},
    };
    use thalweg_rpc::TaskUpdate;

    use super::{
        super::{Event, stream_testing::StreamingJob},
        *,
    };

    fn change_schema(job: &mut StreamingJob) -> usize {
        let failure = Failure::new(FailureKind::Io, SCHEMA_CHANGED);
        job.update(job.attempt(0, 0), TaskUpdate::Failed { failure, metrics: TaskMetrics::default() });
        job.take_actions(|action| matches!(action, Action::Replan).then_some(())).len()
    }

    #[test]
    fn a_schema_change_needs_no_restart_strategy_and_outlasts_an_outage_of_the_planner() {
        let mut job = StreamingJob::start(&[(FOLLOWS_SCHEMA, "true"), ("restart-strategy.type", "none")]);
        assert_eq!(change_schema(&mut job), 1);
        job.send(Event::ReplanFailed(Failure::new(FailureKind::Io, "the catalog is down")));
        assert_eq!(job.master.status().0, JobStatus::Restarting);
        job.advance(REPLAN_TIMEOUT.as_millis() as u64);
        job.run();
        assert_eq!(change_schema(&mut job), 1);
        job.send(Event::ReplanFailed(Failure::new(FailureKind::Deterministic, "a column was dropped")));
        assert_eq!(job.master.status().0, JobStatus::Failing);
    }

    #[test]
    fn another_job_is_not_planned_again_for_the_text_of_its_error() {
        assert_eq!(change_schema(&mut StreamingJob::start(&[])), 0);
    }

    #[test]
    fn a_slot_is_dropped_unless_a_checkpoint_outlasts_the_job() {
        let dropped = |retention: &str, has_checkpoint: bool| {
            let options = [("execution.checkpointing.externalized-checkpoint-retention", retention)];
            let mut job = StreamingJob::start_with(&options, |graph| {
                let VertexOutput::Sink(sink) = &graph.vertices[1].output else { panic!("it has no sink") };
                graph.slot_tables.push(sink.table.clone());
            });
            if has_checkpoint {
                job.checkpoint(1, None);
            }
            job.send(Event::Cancel);
            let aborted = job.take_actions(|action| match action {
                Action::Abort(outputs) => Some(outputs.clone()),
                _ => None,
            });
            let manifest = |output: &SinkOutput| output.sink.table.options.get(LAST_CHECKPOINT).cloned();
            aborted.concat().iter().find_map(manifest)
        };
        assert!(dropped("DELETE_ON_CANCELLATION", true).unwrap().contains("chk-1"));
        assert_eq!(dropped("RETAIN_ON_CANCELLATION", true), None);
        assert_eq!(dropped("RETAIN_ON_CANCELLATION", false).unwrap(), "");
    }
}
