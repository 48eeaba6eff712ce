//! The checkpoint coordinator of a streaming job. One checkpoint runs at a time, in three steps:
//!
//! 1. *Collecting*: the sources inject a barrier, and each subtask acknowledges once its state is stored.
//! 2. *Storing*: the manifest (`_metadata`) is written. The checkpoint is then the job's restore point.
//! 3. *Committing*: the Raft log records the checkpoint, and the sinks' prepared output is committed.
//!
//! A task failure in the first two steps aborts the checkpoint. In the third step the restart waits for the
//! commit, because a new sink writer could discard the output that is being committed. A job that fails or is
//! cancelled in the second step completes the checkpoint first.

use std::collections::{BTreeMap, BTreeSet};

use thalweg_graph::{
    Attempt, CheckpointId, Failure, FailureKind, JobId, JobStatus, SubtaskId, TaskState, VertexOutput,
    WorkerId,
    checkpoint::{AfterBarrier, Barrier, CompletedCheckpoint, Manifest, SubtaskSnapshot},
    options,
    table::SinkOutput,
    task::CheckpointFolder,
};
use thalweg_scheduler_core::{
    clock::Timestamp,
    view::{CheckpointCounts, CheckpointRecord, CheckpointStatus, RestoredCheckpoint, SavepointStatus},
};

use super::{
    Action, ExecutionGraph, JobMaster, Stage,
    checkpoints::{Checkpoints, Pending, SavepointRequest, Step, iteration_folder, removable_checkpoints},
};

impl JobMaster {
    /// Starts the job. If it restores from a checkpoint, that checkpoint's output is committed before any new
    /// sink writer starts.
    pub(super) fn start(&mut self, now: Timestamp) {
        if self.waits_for_output() {
            return;
        }
        self.count_restore(now);
        match &mut self.checkpoints {
            Some(checkpoints) if checkpoints.restored.is_some() => {
                checkpoints.recovering = true;
                self.recover_output();
            }
            _ => self.request_ready(),
        }
    }

    /// Commits the restored checkpoint's output. Does nothing while a commit is open, which would commit the
    /// same output; the end of that commit calls this again.
    fn recover_output(&mut self) {
        if let Some(checkpoints) = &self.checkpoints
            && self.stage == Stage::Executing
            && checkpoints.recovering
            && !checkpoints.is_committing()
            && let Some(manifest) = checkpoints.restored.clone()
        {
            let sinks = self.sinks(false);
            self.actions.push(Action::RecoverOutput { manifest, sinks });
        }
    }

    /// Requests slots once the restored checkpoint's output is committed, or fails the job.
    pub(super) fn output_recovered(&mut self, outcome: Result<(), Failure>, now: Timestamp) {
        if let Some(checkpoints) = &mut self.checkpoints {
            checkpoints.recovering = false;
        }
        match outcome {
            Ok(()) => self.request_ready(),
            Err(failure) => {
                self.record_failure(&failure, now);
                // After a failover, the job may start from a damaged checkpoint of its own.
                let is_lost = failure.kind == FailureKind::StateLost && self.stage == Stage::Executing;
                match is_lost && self.fall_back() {
                    true => self.start(now),
                    false => self.fail(failure, now),
                }
            }
        }
    }

    /// Triggers a checkpoint that is due, or aborts one that has timed out.
    pub(super) fn checkpoint_tick(&mut self, now: Timestamp) {
        let Some(checkpoints) = &self.checkpoints else { return };
        if checkpoints.deadline().is_none_or(|at| at > now) {
            return;
        }
        if checkpoints.pending.is_some() {
            let timeout = humantime::format_duration(checkpoints.settings.timeout);
            let why = format!("it was not complete within {timeout}; {}", self.describe_missing_acks());
            return self.checkpoint_failed(why, false, now);
        }
        self.trigger_checkpoint(None, now);
    }

    /// Once all subtasks are running, schedules the first checkpoint and starts any queued savepoint.
    pub(super) fn schedule_checkpoints(&mut self, now: Timestamp) {
        if !self.can_checkpoint() {
            return;
        }
        let Some(checkpoints) = &mut self.checkpoints else { return };
        if checkpoints.next_at.is_none() && checkpoints.pending.is_none() {
            checkpoints.next_at = checkpoints.settings.interval.map(|interval| now.after(interval));
        }
        self.checkpoint_if_draining(now);
        self.start_queued_savepoint(now);
    }

    /// Returns whether all subtasks run or have finished. After the savepoint that stops the job, they end
    /// without their operators' state, so a later checkpoint would be a restore point without state.
    fn can_checkpoint(&self) -> bool {
        let vertices = &self.execution.vertices;
        self.stage == Stage::Executing
            && !self.is_stopped()
            && vertices.iter().all(|vertex| {
                let counts = &vertex.counts;
                counts[TaskState::Running] + counts[TaskState::Finished] == vertex.subtasks.len() as u32
            })
            && !self.live_sources().is_empty()
    }

    fn live_sources(&self) -> Vec<SubtaskId> {
        let sources = self.execution.vertices.iter().filter(|vertex| vertex.inputs.is_empty());
        let subtasks = sources.flat_map(|vertex| {
            (0..vertex.subtasks.len() as u32).map(|index| SubtaskId { vertex: vertex.id, index })
        });
        subtasks.filter(|id| self.execution.subtask(*id).state() == TaskState::Running).collect()
    }

    fn start_queued_savepoint(&mut self, now: Timestamp) {
        let ready = self.can_checkpoint();
        let Some(checkpoints) = &mut self.checkpoints else { return };
        if ready
            && checkpoints.pending.is_none()
            && let Some(request) = checkpoints.queued_savepoints.pop_front()
        {
            self.trigger_checkpoint(Some(request), now);
        }
    }

    fn trigger_checkpoint(&mut self, request: Option<SavepointRequest>, now: Timestamp) {
        if !self.can_checkpoint() {
            if let Some(checkpoints) = &mut self.checkpoints {
                checkpoints.next_at = None;
            }
            return;
        }
        let (sources, all) = (self.live_sources(), self.execution.subtask_ids().collect::<Vec<_>>());
        let live = all.into_iter().filter(|id| self.execution.subtask(*id).is_live()).collect();
        let Some(checkpoints) = &mut self.checkpoints else { return };
        let (trigger, savepoint, then) = match request {
            Some(request) => (Some(request.trigger), request.folder, request.then),
            None => (None, None, AfterBarrier::GoOn),
        };
        let barrier = Barrier { checkpoint: checkpoints.next_id(), savepoint, then };
        let pending = Pending {
            barrier: barrier.clone(),
            triggered: now,
            timeout_start: now,
            waiting: live,
            snapshots: checkpoints.final_snapshots.clone(),
            step: Step::Collecting,
            trigger,
        };
        checkpoints.record(&pending, CheckpointStatus::InProgress, None);
        checkpoints.pending = Some(pending);
        for (worker, attempts) in self.by_worker(&sources) {
            self.actions.push(Action::TriggerCheckpoint { worker, attempts, barrier: barrier.clone() });
        }
    }

    /// Takes a final checkpoint after the subtasks have finished, if they left uncommitted output. Returns
    /// whether one was started.
    ///
    /// If the JobManager dies during the commit, a job restored from this checkpoint writes no row twice.
    pub(super) fn start_final_checkpoint(&mut self, now: Timestamp) -> bool {
        let Some(checkpoints) = &mut self.checkpoints else { return false };
        let is_staged = checkpoints
            .final_snapshots
            .values()
            .any(|snapshot| checkpoints.prepared(snapshot).next().is_some());
        let is_last_taken = checkpoints.final_started || checkpoints.stopped;
        if checkpoints.settings.interval.is_none() || is_last_taken || !is_staged {
            return false;
        }
        checkpoints.final_started = true;
        let barrier =
            Barrier { checkpoint: checkpoints.next_id(), savepoint: None, then: AfterBarrier::GoOn };
        let pending = Pending {
            barrier,
            triggered: now,
            timeout_start: now,
            waiting: BTreeSet::new(),
            snapshots: checkpoints.final_snapshots.clone(),
            step: Step::Collecting,
            trigger: None,
        };
        checkpoints.record(&pending, CheckpointStatus::InProgress, None);
        checkpoints.pending = Some(pending);
        self.store_if_collected();
        true
    }

    fn by_worker(&self, subtasks: &[SubtaskId]) -> BTreeMap<WorkerId, Vec<Attempt>> {
        let mut by_worker = BTreeMap::<WorkerId, Vec<Attempt>>::new();
        for id in subtasks {
            if let Some(location) = self.execution.subtask(*id).location() {
                by_worker.entry(location.worker.clone()).or_default().push(self.execution.attempt(*id));
            }
        }
        by_worker
    }

    /// Queues a savepoint or a manually triggered checkpoint, and starts it if possible.
    pub(super) fn request_savepoint(&mut self, request: SavepointRequest, now: Timestamp) {
        let ended = !matches!(self.stage, Stage::Executing | Stage::Reconciling);
        let Some(checkpoints) = &mut self.checkpoints else { return };
        checkpoints.queue_savepoint(request);
        match ended {
            true => self.fail_savepoints("the job is ending"),
            false => self.start_queued_savepoint(now),
        }
    }

    pub(super) fn fail_savepoints(&mut self, why: &str) {
        if let Some(checkpoints) = &mut self.checkpoints {
            checkpoints.fail_queued_savepoints(&Failure::new(FailureKind::Io, why));
        }
    }

    /// Handles a subtask's acknowledgement of a checkpoint, or its failure to take a snapshot.
    pub(super) fn snapshot_taken(
        &mut self,
        attempt: Attempt,
        checkpoint: CheckpointId,
        snapshot: Result<SubtaskSnapshot, Failure>,
        now: Timestamp,
    ) {
        if self.execution.current(attempt).is_none() {
            return;
        }
        let subtask = attempt.subtask;
        let is_sink = self.is_sink(subtask);
        let executing = self.stage == Stage::Executing;
        match (self.collecting(checkpoint), snapshot) {
            (Some(pending), Ok(snapshot)) => {
                if pending.waiting.remove(&subtask) {
                    pending.snapshots.insert(subtask, snapshot);
                }
                self.store_if_collected();
            }
            // The checkpoint was aborted. A sink repeats these committables in its next acknowledgement.
            (None, Ok(_)) => {}
            // A sink's committables are lost with its snapshot, so the job must restart to write those rows
            // again.
            (Some(_), Err(failure)) => self.checkpoint_failed(failure.message, is_sink, now),
            (None, Err(failure)) if is_sink && executing => {
                self.record_failure(&failure, now);
                let regions = self.regions.ids().collect();
                self.recover(regions, failure, false, now);
            }
            (None, Err(_)) => {}
        }
    }

    fn is_sink(&self, subtask: SubtaskId) -> bool {
        matches!(*self.execution.vertices[subtask.vertex.index()].output, VertexOutput::Sink(_))
    }

    fn collecting(&mut self, checkpoint: CheckpointId) -> Option<&mut Pending> {
        let pending = self.checkpoints.as_mut()?.pending.as_mut()?;
        (pending.barrier.checkpoint == checkpoint && pending.step == Step::Collecting).then_some(pending)
    }

    /// Records a finished subtask's final snapshot, which stands in for it in all later checkpoints.
    pub(super) fn record_final_snapshot(&mut self, subtask: SubtaskId, last: SubtaskSnapshot) {
        let Some(checkpoints) = &mut self.checkpoints else { return };
        if let Some(pending) = &mut checkpoints.pending
            && pending.step == Step::Collecting
            && pending.waiting.remove(&subtask)
        {
            pending.snapshots.insert(subtask, last.clone());
        }
        checkpoints.final_snapshots.insert(subtask, last);
        self.store_if_collected();
    }

    fn store_if_collected(&mut self) {
        let graph = &self.execution.graph;
        let Some(checkpoints) = &mut self.checkpoints else { return };
        let Some(pending) = &mut checkpoints.pending else { return };
        if pending.step != Step::Collecting || !pending.waiting.is_empty() {
            return;
        }
        pending.step = Step::Storing;
        let Some(pending) = &checkpoints.pending else { return };
        let manifest = Manifest {
            version: Manifest::VERSION,
            legacy_state: graph.has_legacy_state(),
            job: graph.job,
            checkpoint: pending.barrier.checkpoint,
            triggered_ms: pending.triggered.0 as i64,
            key_groups: self.options.get(&options::MAX_PARALLELISM).unwrap_or_default() as u16,
            statement: graph.statement.clone(),
            savepoint: pending.barrier.savepoint.is_some(),
            stops_job: pending.barrier.then != AfterBarrier::GoOn,
            subtasks: pending.snapshots.iter().map(|(id, snapshot)| (*id, snapshot.clone())).collect(),
            sinks: outputs(&self.execution, &pending.snapshots, checkpoints)
                .into_iter()
                .map(SinkOutput::without_secrets)
                .collect(),
            meanings: graph.state_meanings(),
            owner: graph.options.owner().map(str::to_owned),
        };
        let barrier = pending.barrier.clone();
        let url = checkpoints.manifest_url(&barrier);
        self.actions.push(Action::StoreCheckpoint { url, manifest: Box::new(manifest) });
    }

    /// Completes the checkpoint once its manifest is written, or aborts it if the write failed.
    pub(super) fn checkpoint_stored(
        &mut self,
        checkpoint: CheckpointId,
        outcome: Result<(), Failure>,
        now: Timestamp,
    ) {
        let Some(checkpoints) = &mut self.checkpoints else { return };
        let Some(pending) = checkpoints
            .pending
            .as_mut()
            .filter(|pending| pending.barrier.checkpoint == checkpoint && pending.step == Step::Storing)
        else {
            return;
        };
        if let Err(failure) = outcome {
            if matches!(self.stage, Stage::Stopping { .. }) {
                self.interrupt_checkpoint(&failure.message, now);
                return self.end_if_stopped(now);
            }
            return self.checkpoint_failed(failure.message, false, now);
        }
        pending.step = Step::Committing;
        let (barrier, snapshots) = (pending.barrier.clone(), pending.snapshots.clone());
        let trigger = pending.trigger.clone();
        let manifest = checkpoints.manifest_url(&barrier);
        let completed = CompletedCheckpoint { checkpoint, manifest, savepoint: barrier.savepoint.is_some() };
        if !completed.savepoint {
            checkpoints.completed.push_back(completed.clone());
        }
        // A savepoint becomes the restore point too: its output is committed and must not be written again.
        checkpoints.restored = Some(completed.manifest.clone());
        let mut sinks = outputs(&self.execution, &snapshots, checkpoints);
        sinks.retain(|output| !output.committables.is_empty());
        checkpoints.complete_upto = Some(checkpoint);
        checkpoints.stopped |= barrier.then != AfterBarrier::GoOn;
        self.forget_committed(&snapshots);
        self.actions.push(Action::CompleteCheckpoint { completed, sinks, trigger });
    }

    /// Clears the committables of finished subtasks that this checkpoint commits, so that the job's final
    /// commit does not repeat them.
    fn forget_committed(&mut self, snapshots: &BTreeMap<SubtaskId, SubtaskSnapshot>) {
        let Some(checkpoints) = &mut self.checkpoints else { return };
        for (id, snapshot) in snapshots.iter().filter(|(_, snapshot)| !snapshot.committables.is_empty()) {
            if let Some(last) = checkpoints.final_snapshots.get_mut(id)
                && last.committables == snapshot.committables
            {
                last.committables.clear();
                self.execution.subtask_mut(*id).committables.clear();
            }
        }
    }

    /// Handles the result of a checkpoint's commit. On success, deletes subsumed checkpoints, notifies tasks
    /// and schedules the next checkpoint. On failure, fails the job.
    pub(super) fn checkpoint_committed(
        &mut self,
        checkpoint: CheckpointId,
        outcome: Result<(), Failure>,
        now: Timestamp,
    ) {
        let Some(checkpoints) = &mut self.checkpoints else { return };
        let is_expected = |pending: &mut Pending| {
            pending.barrier.checkpoint == checkpoint && pending.step == Step::Committing
        };
        let Some(pending) = checkpoints.pending.take_if(is_expected) else { return };
        if let Err(failure) = outcome {
            let message =
                format!("the output of checkpoint {checkpoint} could not be committed: {}", failure.message);
            abandon(checkpoints, &pending, &message, now);
            checkpoints.keeps_staged = checkpoints.settings.keeps_after(JobStatus::Failed);
            let failure = Failure { kind: FailureKind::CommitFailed, message, ..failure };
            self.record_failure(&failure, now);
            self.fail(failure, now);
            return self.end_if_stopped(now);
        }
        checkpoints.record(&pending, CheckpointStatus::Completed, Some(now));
        checkpoints.consecutive_failures = 0;
        if let Some(trigger) = &pending.trigger {
            let folder = checkpoints.manifest_url(&pending.barrier).trim_end_matches("/_metadata").to_owned();
            checkpoints.set_outcome(trigger, SavepointStatus::Completed(folder));
        }
        while checkpoints.completed.len() > checkpoints.settings.retained {
            let Some(old) = checkpoints.completed.pop_front() else { break };
            let kept = checkpoints.completed.iter().map(|kept| kept.manifest.clone()).collect();
            self.actions.push(Action::RemoveCheckpoint { manifest: old.manifest, kept });
        }
        let savepoint = pending.barrier.savepoint.is_some();
        let mut to_notify = if savepoint { Vec::new() } else { self.live_sources() };
        let sink_subtasks =
            self.execution.subtask_ids().filter(|id| self.is_sink(*id) && !to_notify.contains(id));
        let sink_subtasks: Vec<_> =
            sink_subtasks.filter(|id| self.execution.subtask(*id).is_live()).collect();
        to_notify.extend(sink_subtasks);
        for (worker, attempts) in self.by_worker(&to_notify) {
            self.actions.push(Action::NotifyCheckpoint { worker, attempts, checkpoint });
        }
        self.schedule_next_checkpoint(pending.triggered, now);
        if pending.barrier.then == AfterBarrier::GoOn && !self.execution.output_complete() {
            self.leave_draining_workers(now);
        }
        self.recover_output();
        self.resume_after_checkpoint(now);
        self.end_if_stopped(now);
    }

    fn schedule_next_checkpoint(&mut self, triggered: Timestamp, now: Timestamp) {
        let runs = self.can_checkpoint();
        let Some(checkpoints) = &mut self.checkpoints else { return };
        let settings = &checkpoints.settings;
        let next = settings.interval.map(|interval| match checkpoints.next_is_immediate {
            true => now,
            false => triggered.after(interval).max(now.after(settings.min_pause)),
        });
        checkpoints.next_at = next.filter(|_| runs);
        checkpoints.next_is_immediate = false;
    }

    /// Resumes the work that waited for the pending checkpoint: finishing, restarting or a queued savepoint.
    fn resume_after_checkpoint(&mut self, now: Timestamp) {
        if self.stage != Stage::Executing {
            return;
        }
        if self.execution.output_complete() {
            return self.output_complete(now);
        }
        self.restart_delayed(now);
        self.start_queued_savepoint(now);
    }

    /// Aborts the pending checkpoint. Restarts the job if `restarts` is set or too many failed in a row.
    fn checkpoint_failed(&mut self, why: String, restarts: bool, now: Timestamp) {
        let Some(checkpoints) = &mut self.checkpoints else { return };
        let Some(pending) = checkpoints.pending.take() else { return };
        let message = format!("checkpoint {} failed: {why}", pending.barrier.checkpoint);
        tracing::warn!(job = %self.execution.graph.job, "{message}");
        abandon(checkpoints, &pending, &message, now);
        let ends = pending.barrier.then != AfterBarrier::GoOn;
        checkpoints.consecutive_failures += u32::from(pending.trigger.is_none());
        let too_many = restarts || checkpoints.consecutive_failures > checkpoints.settings.tolerable_failures;
        self.schedule_next_checkpoint(pending.triggered, now);
        // After a stop-with-savepoint barrier the sources have stopped, and only a restart resumes them.
        if too_many || ends {
            if let Some(checkpoints) = &mut self.checkpoints {
                checkpoints.consecutive_failures = 0;
            }
            let failure = Failure::new(FailureKind::Io, message);
            self.record_failure(&failure, now);
            let regions = self.regions.ids().collect();
            return self.recover(regions, failure, false, now);
        }
        self.resume_after_checkpoint(now);
    }

    /// Aborts the pending checkpoint before tasks restart or stop, unless it is already committing.
    pub(super) fn interrupt_checkpoint(&mut self, why: &str, now: Timestamp) {
        let Some(checkpoints) = &mut self.checkpoints else { return };
        checkpoints.next_at = None;
        checkpoints.final_started = false;
        let open = |pending: &mut Pending| pending.step != Step::Committing;
        if let Some(pending) = checkpoints.pending.take_if(open) {
            let message = format!("checkpoint {} was aborted: {why}", pending.barrier.checkpoint);
            abandon(checkpoints, &pending, &message, now);
        }
    }

    /// Returns whether a savepoint that stops the job is complete.
    pub(super) fn is_stopped(&self) -> bool {
        self.checkpoints.as_ref().is_some_and(|checkpoints| checkpoints.stopped)
    }

    /// Updates the restore statistics when tasks start or restart.
    pub(super) fn count_restore(&mut self, now: Timestamp) {
        if let Some(checkpoints) = &mut self.checkpoints {
            checkpoints.count_restore(now);
        }
    }

    /// Falls back to an older checkpoint because the restore point is unreadable. Returns `false` if there is
    /// none.
    pub(super) fn fall_back(&mut self) -> bool {
        let Some(checkpoints) = &mut self.checkpoints else { return false };
        if checkpoints.is_committing_or_rolling_back() {
            // A commit or rollback inherited from the previous leader must finish first. Just restart: if the
            // restore fails again, the fallback happens then.
            return true;
        }
        let Some(newest) = checkpoints.completed.back() else { return false };
        let damaged = match (checkpoints.restored.clone(), checkpoints.complete_upto) {
            // The restore point is a savepoint taken after the latest checkpoint. Its owner may have deleted it.
            (Some(manifest), Some(checkpoint)) if manifest != newest.manifest => {
                Some(CompletedCheckpoint { checkpoint, manifest, savepoint: true })
            }
            _ if checkpoints.completed.len() > 1 => checkpoints.completed.pop_back(),
            _ => None,
        };
        let Some((damaged, older)) = damaged.zip(checkpoints.completed.back()) else { return false };
        tracing::warn!(
            damaged = damaged.manifest,
            older = older.manifest,
            "a checkpoint is damaged; restoring from the previous one, so the rows committed since then are written again"
        );
        let restored = older.manifest.clone();
        checkpoints.restored = Some(restored.clone());
        checkpoints.rolling_back = Some(damaged.checkpoint);
        self.actions.push(Action::FallBack { damaged, restored });
        true
    }

    /// Resumes the job after a corrupt checkpoint's output was rolled back. Fails it if the rollback has failed,
    /// because it would write those rows again.
    pub(super) fn output_rolled_back(
        &mut self,
        checkpoint: CheckpointId,
        outcome: Result<(), Failure>,
        now: Timestamp,
    ) {
        let Some(checkpoints) = &mut self.checkpoints else { return };
        if checkpoints.rolling_back.take_if(|rolling_back| *rolling_back == checkpoint).is_none() {
            return;
        }
        if let Err(Failure { message, .. }) = outcome {
            let message = format!(
                "checkpoint {checkpoint} is damaged, and the rows committed with it could not be rolled back. \
                 Remove them before the job goes on from an older checkpoint, or they are written twice: {message}"
            );
            let failure = Failure::new(FailureKind::CommitFailed, message);
            self.record_failure(&failure, now);
            if let Some(take_over) = &mut self.take_over {
                return take_over.fail(failure);
            }
            self.fail(failure, now);
            return self.end_if_stopped(now);
        }
        if self.stage == Stage::Reconciling {
            return;
        }
        match self.status {
            JobStatus::Created => self.start(now),
            _ => self.request_ready(),
        }
        self.resume_after_checkpoint(now);
        self.end_if_stopped(now);
    }

    /// Returns whether deployment must wait for a rollback, or for the commit of the restored checkpoint.
    pub(super) fn waits_for_output(&self) -> bool {
        let checkpoints = self.checkpoints.as_ref();
        checkpoints.is_some_and(|checkpoints| checkpoints.rolling_back.is_some() || checkpoints.recovering)
    }

    /// Returns the checkpoint directory and the restore point to send to tasks.
    pub(super) fn checkpoint_folder(&self) -> Option<CheckpointFolder> {
        let Some(checkpoints) = &self.checkpoints else {
            return iteration_folder(&self.execution.graph)
                .map(|folder| CheckpointFolder { folder, restored: None });
        };
        Some(CheckpointFolder { folder: checkpoints.folder.clone(), restored: checkpoints.restored.clone() })
    }

    /// Deletes the job's checkpoint directory, unless it has a checkpoint to retain for this terminal status.
    pub(super) fn clean_checkpoints(&mut self, status: JobStatus) {
        let useless = self.checkpoints.as_ref().filter(|it| it.completed.is_empty() && !it.folder.is_empty());
        let folder = removable_checkpoints(&self.execution.graph, status)
            .or_else(|| useless.map(|checkpoints| checkpoints.folder.clone()));
        self.actions.extend(folder.map(|folder| Action::RemoveCheckpoints { folder }));
    }

    /// Returns the checkpoint directory, if a failure leaves it only because that is the default.
    pub fn checkpoints_kept_by_default(&self) -> Option<&str> {
        let checkpoints =
            self.checkpoints.as_ref().filter(|checkpoints| !checkpoints.completed.is_empty())?;
        let is_default = !self.options.0.contains_key(options::CHECKPOINT_RETENTION.name);
        is_default.then_some(checkpoints.folder.as_str())
    }

    /// Returns whether the job would restore from a checkpoint of `job` if it restarted now.
    pub fn restores_from(&self, job: JobId) -> bool {
        let restored = self.checkpoints.as_ref().and_then(|checkpoints| checkpoints.restored.as_ref());
        // The user may have spelled the directory differently, but it is named after its job.
        restored.is_some_and(|manifest| manifest.contains(&job.to_string()))
    }

    fn describe_missing_acks(&self) -> String {
        let pending = self.checkpoints.as_ref().and_then(|checkpoints| checkpoints.pending.as_ref());
        let mut missing = pending.iter().flat_map(|pending| &pending.waiting);
        let Some(first) = missing.next() else { return "its manifest was not written".to_owned() };
        let vertex = &self.execution.graph.vertices[first.vertex.index()];
        let others = missing.count();
        let name = format!("`{}` ({}/{})", vertex.name, first.index + 1, vertex.parallelism);
        match others {
            0 => format!("subtask {name} has not answered"),
            others => format!("subtask {name} and {others} more have not answered"),
        }
    }

    /// Returns the statistics of the most recent checkpoints, oldest first.
    pub fn checkpoint_records(&self) -> Vec<CheckpointRecord> {
        let checkpoints = self.checkpoints.iter();
        checkpoints.flat_map(|checkpoints| checkpoints.records().cloned()).collect()
    }

    /// Returns the counts of completed checkpoints, failed checkpoints and restores.
    pub fn checkpoint_counts(&self) -> CheckpointCounts {
        self.checkpoints.as_ref().map(Checkpoints::counts).unwrap_or_default()
    }

    /// Returns the checkpoint or savepoint that the job last restored from.
    pub fn restored(&self) -> Option<RestoredCheckpoint> {
        self.checkpoints.as_ref().and_then(Checkpoints::last_restored).cloned()
    }

    /// Returns the directory of a checkpoint in progress, if it is a savepoint.
    pub fn savepoint_folder(&self, checkpoint: CheckpointId) -> Option<String> {
        let barrier = &self.checkpoints.as_ref()?.pending.as_ref()?.barrier;
        barrier.savepoint.clone().filter(|_| barrier.checkpoint == checkpoint)
    }

    /// Returns the status of the savepoint request with this trigger id.
    pub fn savepoint_status(&self, trigger: &str) -> Option<SavepointStatus> {
        self.checkpoints.as_ref()?.outcome(trigger).cloned()
    }

    /// Returns the status of all recent savepoint requests, by trigger id.
    pub fn savepoint_statuses(&self) -> BTreeMap<String, SavepointStatus> {
        self.checkpoints.as_ref().map(|checkpoints| checkpoints.outcomes().clone()).unwrap_or_default()
    }

    /// Returns whether this is a streaming job.
    pub fn is_stream(&self) -> bool {
        self.checkpoints.is_some()
    }
}

fn abandon(checkpoints: &mut Checkpoints, pending: &Pending, message: &str, now: Timestamp) {
    checkpoints.record(pending, CheckpointStatus::Failed(message.to_owned()), Some(now));
    if let Some(trigger) = &pending.trigger {
        checkpoints.set_outcome(trigger, SavepointStatus::Failed(message.to_owned()));
    }
}

/// Collects each sink's committables for this checkpoint, including those from earlier aborted checkpoints.
fn outputs(
    execution: &ExecutionGraph,
    snapshots: &BTreeMap<SubtaskId, SubtaskSnapshot>,
    checkpoints: &Checkpoints,
) -> Vec<SinkOutput> {
    let outputs = execution.vertices.iter().filter_map(|vertex| {
        let VertexOutput::Sink(sink) = &*vertex.output else { return None };
        let own = snapshots.iter().filter(|(id, _)| id.vertex == vertex.id);
        let committables = own.flat_map(|(_, snapshot)| checkpoints.prepared(snapshot)).cloned().collect();
        Some(SinkOutput { sink: sink.clone(), committables })
    });
    outputs.collect()
}
