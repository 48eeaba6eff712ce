//! Region failover: which tasks restart after a failure.
//!
//! A failure that would recur fails the job. For any other, if the restart strategy allows, these restart:
//!
//! - the region of the failed task;
//! - finished regions whose blocking output is needed again, but was lost or released;
//! - all regions downstream of a restarted nondeterministic region, whose new rows may differ from the old;
//! - a vertex that splits a restarted input by blocks, and all regions downstream of that vertex.
//!
//! Failures during a pending restart join that restart. A lost worker therefore counts as one failure,
//! however many tasks notice it.

use std::{collections::BTreeSet, time::Duration};

use thalweg_graph::{
    Attempt, EdgeId, Failure, FailureKind, JobEdge, JobStatus, SubtaskId, TaskState, WorkerId,
    exchange::{Partitioning, ResultPartitionId},
};
use thalweg_rpc::RunningTask;
use thalweg_scheduler_core::{clock::Timestamp, view::FailureRecord};

use super::{Action, JobMaster, RegionId, Stage, Subtask, checkpoints::Checkpoints, region::Phase};

impl JobMaster {
    /// Handles the failure of a current attempt, by restarting regions or failing the job.
    pub(super) fn task_failed(&mut self, failure: Failure, now: Timestamp) {
        let Some(attempt) = failure.attempt else { return self.fail(failure, now) };
        let region = self.regions.of_subtask(attempt.subtask);
        let already_known = match failure.kind {
            FailureKind::FetchFailed { edge, producer } => self.output_unreadable(edge, producer),
            _ => false,
        };
        self.record_failure(&failure, now);
        if self.stage != Stage::Executing {
            return self.end_if_stopped(now);
        }
        if self.is_schema_change(&failure) {
            return self.replan(failure, now);
        }
        if failure.kind == FailureKind::StateLost {
            // All regions restart, because the whole job must restore from the same checkpoint.
            let regions = self.regions.ids().collect();
            return match self.fall_back() {
                true => self.recover(regions, failure, false, now),
                false => self.fail(failure, now),
            };
        }
        match self.permanent_failure(&failure, now) {
            Some(failure) => self.fail(failure, now),
            None if self.promote_speculative(attempt.subtask) => {}
            None => self.recover([region].into(), failure, already_known, now),
        }
    }

    /// Marks a producer's output as lost after a consumer failed to fetch it. Returns whether the loss was
    /// already known.
    fn output_unreadable(&mut self, edge: EdgeId, producer: Attempt) -> bool {
        let is_input = self.execution.graph.edges.get(edge.index());
        let is_input = is_input.is_some_and(|edge| edge.source == producer.subtask.vertex);
        match self.execution.current(producer) {
            Some(subtask) if is_input && subtask.state() == TaskState::Finished => {
                let subtask = self.execution.subtask_mut(producer.subtask);
                std::mem::replace(&mut subtask.output_lost, true)
            }
            // The producer is still running, so it is in the consumer's region.
            Some(_) => false,
            None => self.is_replaced(producer),
        }
    }

    fn is_replaced(&self, attempt: Attempt) -> bool {
        let vertex = self.execution.vertices.get(attempt.subtask.vertex.index());
        let subtask = vertex.and_then(|vertex| vertex.subtasks.get(attempt.subtask.index as usize));
        subtask.is_some_and(|subtask| subtask.attempt > attempt.number)
    }

    /// Handles the failure of a *stray*: a task that was cancelled but has not reported its end yet.
    ///
    /// This may be the root cause: a consumer can report a broken connection before the producer reports its
    /// own error. So a permanent failure still fails the job, and any other cause replaces a fetch failure as
    /// the job's reported failure.
    pub(super) fn stray_failed(&mut self, failure: Failure, now: Timestamp) {
        let is_fetch = |failure: &Failure| matches!(failure.kind, FailureKind::FetchFailed { .. });
        match self.stage {
            Stage::Executing if self.is_schema_change(&failure) => {
                self.record_failure(&failure, now);
                self.replan(failure, now);
            }
            Stage::Executing if failure.kind.is_final() || failure.kind == FailureKind::Panic => {
                self.record_failure(&failure, now);
                if let Some(failure) = self.permanent_failure(&failure, now) {
                    self.fail(failure, now);
                }
            }
            Stage::Stopping { .. } if self.failure.as_ref().is_some_and(is_fetch) && !is_fetch(&failure) => {
                self.record_failure(&failure, now);
                self.failure = Some(failure);
            }
            _ => {}
        }
    }

    /// Returns the failure to end the job with, if a restart would not help. Remembers the failures that
    /// are permanent if they recur.
    fn permanent_failure(&mut self, failure: &Failure, now: Timestamp) -> Option<Failure> {
        let Attempt { subtask, number, .. } = failure.attempt?;
        if failure.is_local_disk() && self.is_planned(failure, now) {
            return None;
        }
        let cause = match failure.kind {
            FailureKind::Panic => failure.message.clone(),
            // Another job may have held the memory once, but the iteration's own data does not shrink. The
            // message is left out because its byte counts vary.
            FailureKind::ResourceExhausted if self.is_iteration(subtask.vertex) => {
                failure.kind.code().to_owned()
            }
            FailureKind::Internal | FailureKind::CommitFailed => return Some(failure.clone()),
            ref kind => return kind.is_final().then(|| failure.clone()),
        };
        // Subtasks that fail alike at the same time, as when a service is down, are no repeat.
        let first = *self.first_failures.entry((subtask.vertex, cause)).or_insert(number);
        let message = format!("{} (again after a restart)", failure.message);
        (number > first).then(|| Failure { message, ..failure.clone() })
    }

    /// Restarts `regions` after the restart strategy's delay, or fails the job if no restart is left. With
    /// `already_known`, the restart bypasses the strategy.
    pub(super) fn recover(
        &mut self,
        regions: BTreeSet<RegionId>,
        failure: Failure,
        already_known: bool,
        now: Timestamp,
    ) {
        if self.execution.graph.has_live_result() {
            let message = format!(
                "{}; rows that were shown cannot be taken back, so a query with a live result is not restarted: \
                 submit it again",
                failure.message
            );
            return self.fail(Failure { message, ..failure }, now);
        }
        let until = match self.delayed.last() {
            Some((until, _)) => *until,
            None if already_known || self.is_stopped() || self.is_planned(&failure, now) => now,
            None => match self.count_restart(now) {
                Some(until) => until,
                None => return self.give_up(failure, now),
            },
        };
        if self.delayed.is_empty() {
            let (job, delay_ms) = (self.execution.graph.job, until.since_ms(now));
            tracing::warn!(%job, restarts = self.restarts, delay_ms, reason = %failure, "job restarts");
        }
        self.interrupt_checkpoint("a task failed", now);
        self.count_restore(now);
        self.begin_generation();
        self.reset(self.with_slot_sharers(regions), until);
        self.set_status(JobStatus::Restarting, now);
        self.restart_delayed(now);
    }

    /// Returns when the job may restart, or `None` if it has no restart left.
    fn count_restart(&mut self, now: Timestamp) -> Option<Timestamp> {
        let quiet = Duration::from_millis(now.since_ms(self.last_restart));
        self.settings.strategy.reset_after(quiet, &self.execution.graph.options);
        self.last_restart = now.after(self.settings.strategy.on_failure(now)?);
        self.restarts += 1;
        Some(self.last_restart)
    }

    /// Increments the generation, which restarted tasks take as their attempt number. They are deployed only
    /// after the quorum (the JobManagers' Raft group) has recorded it.
    pub(super) fn begin_generation(&mut self) {
        self.generation += 1;
        self.record_restart();
    }

    /// Records the generation, restart count and last restore in the quorum. A new leader cannot learn them
    /// from workers.
    pub(super) fn record_restart(&mut self) {
        let (generation, restarts, restored) = (self.generation, self.restarts, self.restored());
        self.actions.push(Action::NoteRestart { generation, restarts, restored });
    }

    fn give_up(&mut self, failure: Failure, now: Timestamp) {
        let message = match self.restarts {
            0 => failure.message,
            1 => format!("{} (after 1 restart)", failure.message),
            restarts => format!("{} (after {restarts} restarts)", failure.message),
        };
        self.fail(Failure { message, ..failure }, now);
    }

    /// Resets `regions` for a restart at `until`, with all producers and consumers that must rerun with them.
    pub(super) fn reset(&mut self, regions: BTreeSet<RegionId>, until: Timestamp) {
        let mut open: Vec<RegionId> = regions.into_iter().collect();
        let mut reset = BTreeSet::new();
        // Regions whose input may differ from that of their previous attempt.
        let mut input_changed = BTreeSet::new();
        while let Some(id) = open.pop() {
            if reset.insert(id) {
                self.reset_region(id, until);
                open.extend(self.missing_producers(id));
            }
            let varies = input_changed.contains(&id) || !self.is_deterministic(id);
            for edge in self.blocking_outputs(id) {
                if varies || self.execution.vertices[edge.target.index()].repeats_input() {
                    open.extend(self.consumers(edge).filter(|consumer| input_changed.insert(*consumer)));
                }
            }
            open.extend(self.consumers_to_reset(id));
        }
        self.execution.vertices.iter_mut().for_each(|vertex| vertex.input_version = None);
    }

    pub(super) fn is_deterministic(&self, id: RegionId) -> bool {
        let vertices = &self.execution.graph.vertices;
        self.regions[id].vertices.iter().all(|vertex| vertices[vertex.index()].deterministic)
    }

    fn reset_region(&mut self, id: RegionId, until: Timestamp) {
        if self.regions[id].phase == Phase::Requested {
            self.actions.push(Action::CancelRequest(id));
        }
        if let Phase::Delayed(at) = self.regions[id].phase {
            self.delayed.remove(&(at, id));
        }
        let subtasks = self.subtasks_of(id);
        self.regions[id].unfinished = subtasks.len() as u32;
        self.regions[id].phase = Phase::Delayed(until);
        self.delayed.insert((until, id));
        for subtask in subtasks {
            self.reset_subtask(subtask);
        }
    }

    fn reset_subtask(&mut self, id: SubtaskId) {
        self.stop_attempt(id);
        let attempt = self.execution.attempt(id);
        let vertex = &self.execution.vertices[id.vertex.index()];
        let outputs = vertex.outputs.clone();
        let was_deployed = self.execution.subtask(id).slot.is_some();
        if was_deployed && vertex.output.is_result() {
            self.actions.push(Action::DropResult(attempt));
        }
        self.execution.set_state(id, TaskState::Created);
        self.alignment.forget(id);
        let subtask = self.execution.subtask_mut(id);
        *subtask = Subtask { attempt: self.generation, state: subtask.state, ..Subtask::default() };
        if let Some(checkpoints) = &mut self.checkpoints {
            checkpoints.final_snapshots.remove(&id);
        }
        for edge in outputs {
            let edge = &mut self.execution.edges[edge.index()];
            (edge.producers, edge.bytes) = (None, None);
        }
    }

    /// Cancels a live attempt and makes it a stray. Its slot stays occupied until it reports its end.
    pub(super) fn stop_attempt(&mut self, id: SubtaskId) {
        self.stop_speculative(id);
        let subtask = self.execution.subtask(id);
        if !subtask.is_live() {
            return;
        }
        let (allocation, location) = subtask.slot.clone().expect("a live subtask has a slot");
        let attempt = self.execution.attempt(id);
        self.strays.insert(attempt, allocation);
        self.actions.push(Action::CancelTask { worker: location.worker.clone(), attempt });
    }

    /// Returns the finished regions whose blocking output this region needs, but which is lost or released.
    fn missing_producers(&mut self, id: RegionId) -> Vec<RegionId> {
        let mut missing = BTreeSet::new();
        let vertices = self.regions[id].vertices.clone();
        for vertex in vertices {
            for edge in self.execution.vertices[vertex.index()].inputs.clone() {
                if self.execution.is_pipelined(edge) {
                    continue;
                }
                let all = std::mem::replace(&mut self.execution.edges[edge.index()].released, false);
                let source = self.execution.graph.edges[edge.index()].source;
                let subtasks = &self.execution.vertices[source.index()].subtasks;
                for (index, subtask) in subtasks.iter().enumerate() {
                    if all || (subtask.state() == TaskState::Finished && subtask.output_lost) {
                        let id = SubtaskId { vertex: source, index: index as u32 };
                        missing.insert(self.regions.of_subtask(id));
                    }
                }
            }
        }
        missing.into_iter().collect()
    }

    /// Returns the consumers that must restart with this region: those that read it over a round-robin edge,
    /// because a new attempt distributes rows differently. Also cancels the slot requests of consumers whose
    /// input has become incomplete.
    fn consumers_to_reset(&mut self, id: RegionId) -> Vec<RegionId> {
        let mut consumers = Vec::new();
        for edge in self.blocking_outputs(id) {
            let round_robin = edge.partitioning == Partitioning::RoundRobin;
            consumers.extend(self.consumers(edge).map(|consumer| (consumer, round_robin)));
        }
        let mut reset = Vec::new();
        for (consumer, round_robin) in consumers {
            match self.regions[consumer].phase {
                Phase::Requested => self.cancel_request(consumer),
                Phase::Running | Phase::Finished if round_robin => reset.push(consumer),
                _ => {}
            }
        }
        reset
    }

    fn blocking_outputs(&self, id: RegionId) -> impl Iterator<Item = &JobEdge> {
        let vertices = self.regions[id].vertices.iter();
        let outputs = vertices.flat_map(|vertex| &self.execution.vertices[vertex.index()].outputs);
        let blocking = outputs.filter(|edge| !self.execution.is_pipelined(**edge));
        blocking.map(|edge| &self.execution.graph.edges[edge.index()])
    }

    /// Returns the regions that read an edge.
    fn consumers(&self, edge: &JobEdge) -> impl Iterator<Item = RegionId> + use<> {
        self.regions
            .of_vertex(edge.target, self.execution.vertices[edge.target.index()].subtasks.len() as u32)
    }

    pub(super) fn cancel_request(&mut self, id: RegionId) {
        self.actions.push(Action::CancelRequest(id));
        self.regions[id].phase = Phase::Waiting;
        for subtask in self.subtasks_of(id) {
            self.execution.set_state(subtask, TaskState::Created);
        }
    }

    /// Schedules the regions whose restart delay has expired.
    pub(super) fn restart_delayed(&mut self, now: Timestamp) {
        if self.checkpoints.as_ref().is_some_and(Checkpoints::is_committing_or_rolling_back)
            || self.recorded_generation < self.generation
        {
            return;
        }
        if self.is_stopped() && !self.delayed.is_empty() {
            self.set_status(JobStatus::Running, now);
            return self.output_complete(now);
        }
        while let Some((until, id)) = self.delayed.first().copied() {
            if until > now {
                return;
            }
            self.delayed.pop_first();
            self.awaits_strays = false;
            self.regions[id].phase = Phase::Waiting;
            self.request_if_ready(id);
        }
        // Without a task that goes on, the restart lasts until slots are granted.
        if self.status == JobStatus::Restarting && self.has_live_task() {
            self.set_status(JobStatus::Running, now);
        }
    }

    /// Restarts a lost worker's tasks, and the finished regions whose output it held if that is still needed.
    pub(super) fn worker_lost(&mut self, worker: &WorkerId, reason: &str, now: Timestamp) {
        if !self.workers.remove(worker) {
            return;
        }
        self.slots.retain(|_, slot| slot.location.worker != *worker);
        self.stop_speculative_on(worker);
        let slots = &self.slots;
        let gone: Vec<Attempt> =
            self.strays.iter().filter(|(_, slot)| !slots.contains_key(slot)).map(|(id, _)| *id).collect();
        for attempt in gone {
            self.strays.remove(&attempt);
            self.stray_ended(attempt, now);
        }
        let on_worker = self.subtasks_on(worker);
        let failed = self.mark_lost(&on_worker, now);
        let message = format!("worker `{worker}` is lost: {reason}");
        let mut failure = Failure::new(FailureKind::WorkerLost, message);
        failure.worker = Some(worker.clone());
        self.recover_if_needed(failed, failure, now);
    }

    /// Handles a worker that reconnected: keeps the tasks and partitions that it still has, and restarts the
    /// rest. A task that sends a result always restarts, because rows may have been lost with the connection.
    pub(super) fn worker_returned(
        &mut self,
        worker: &WorkerId,
        running: &[RunningTask],
        partitions: &BTreeSet<ResultPartitionId>,
        now: Timestamp,
    ) {
        self.stop_speculative_on(worker);
        let mut kept = BTreeSet::new();
        for task in running {
            if let Some(allocation) = self.strays.get(&task.attempt) {
                debug_assert!(self.slots.contains_key(allocation));
                self.actions.push(Action::CancelTask { worker: worker.clone(), attempt: task.attempt });
                kept.insert(task.attempt);
            } else if task.epoch == self.epoch && self.can_keep(worker, task.attempt) {
                self.execution.set_state(task.attempt.subtask, TaskState::Running);
                kept.insert(task.attempt);
            } else {
                self.actions.push(Action::CancelTask { worker: worker.clone(), attempt: task.attempt });
            }
        }
        self.forget_missing_strays(worker, &kept, now);
        let mut gone = self.subtasks_on(worker);
        gone.retain(|id| {
            !kept.contains(&self.execution.attempt(*id)) && !self.output_intact(*id, partitions)
        });
        let failed = self.mark_lost(&gone, now);
        let message = format!("worker `{worker}` lost its connection and came back without all of its tasks");
        let mut failure = Failure::new(FailureKind::WorkerLost, message);
        failure.worker = Some(worker.clone());
        self.recover_if_needed(failed, failure, now);
    }

    fn can_keep(&self, worker: &WorkerId, attempt: Attempt) -> bool {
        let vertex = self.execution.vertices.get(attempt.subtask.vertex.index());
        let sends_result = vertex.is_some_and(|vertex| vertex.output.is_result());
        let subtask = self.execution.current(attempt).filter(|subtask| subtask.is_live());
        let location = subtask.and_then(|subtask| subtask.location());
        !sends_result && location.is_some_and(|location| location.worker == *worker)
    }

    fn forget_missing_strays(&mut self, worker: &WorkerId, kept: &BTreeSet<Attempt>, now: Timestamp) {
        let slots = &self.slots;
        let on_worker = |slot| slots.get(slot).is_some_and(|slot| slot.location.worker == *worker);
        let answered: Vec<_> = self
            .strays
            .iter()
            .filter(|(attempt, slot)| !kept.contains(attempt) && on_worker(slot))
            .map(|(attempt, slot)| (*attempt, *slot))
            .collect();
        for (attempt, slot) in answered {
            self.strays.remove(&attempt);
            self.stray_ended(attempt, now);
            self.task_left_slot(slot);
        }
    }

    /// Returns whether the subtask has finished and `partitions` contains all its unreleased blocking output.
    pub(super) fn output_intact(&self, id: SubtaskId, partitions: &BTreeSet<ResultPartitionId>) -> bool {
        let producer = self.execution.attempt(id);
        let mut edges = self.execution.vertices[id.vertex.index()].outputs.iter();
        self.execution.subtask(id).state() == TaskState::Finished
            && edges.all(|edge| {
                self.execution.is_pipelined(*edge)
                    || self.execution.edges[edge.index()].released
                    || partitions.contains(&ResultPartitionId { producer, edge: *edge })
            })
    }

    fn subtasks_on(&self, worker: &WorkerId) -> Vec<SubtaskId> {
        let on_worker = |id: &SubtaskId| {
            let location = self.execution.subtask(*id).location();
            location.is_some_and(|location| location.worker == *worker)
        };
        self.execution.subtask_ids().filter(on_worker).collect()
    }

    /// Marks live subtasks as failed, and the output of finished ones as lost. Returns the regions to
    /// restart.
    fn mark_lost(&mut self, subtasks: &[SubtaskId], now: Timestamp) -> BTreeSet<RegionId> {
        let mut failed = BTreeSet::new();
        for id in subtasks {
            let subtask = self.execution.subtask(*id);
            if subtask.is_live() {
                let metrics = subtask.metrics;
                self.attempt_ended(self.execution.attempt(*id), TaskState::Failed, metrics, now);
                if !self.promote_speculative(*id) {
                    failed.insert(self.regions.of_subtask(*id));
                }
            } else if subtask.state() == TaskState::Finished && !subtask.output_lost {
                self.execution.subtask_mut(*id).output_lost = true;
                if self.output_needed(*id) {
                    failed.insert(self.regions.of_subtask(*id));
                }
            }
        }
        failed
    }

    /// Returns whether an unfinished consumer still needs the subtask's blocking output.
    pub(super) fn output_needed(&self, id: SubtaskId) -> bool {
        let mut edges = self.execution.vertices[id.vertex.index()].outputs.iter();
        edges.any(|edge| {
            let target = self.execution.graph.edges[edge.index()].target;
            !self.execution.is_pipelined(*edge)
                && !self.execution.edges[edge.index()].released
                && !self.execution.vertex_finished(target)
        })
    }

    fn recover_if_needed(&mut self, failed: BTreeSet<RegionId>, failure: Failure, now: Timestamp) {
        if self.stage != Stage::Executing {
            return self.end_if_stopped(now);
        }
        if !failed.is_empty() {
            self.record_failure(&failure, now);
            self.recover(failed, failure, false, now);
        }
    }

    /// Adds a failure to the job's exception history.
    pub(super) fn record_failure(&mut self, failure: &Failure, now: Timestamp) {
        let task = failure.attempt.map(|Attempt { subtask, .. }| {
            // After rescaling, the vertex of an old attempt may not exist in the current graph.
            let vertex = self.execution.graph.vertices.get(subtask.vertex.index());
            let parallelism = || self.execution.vertices[subtask.vertex.index()].subtasks.len();
            vertex.map_or_else(
                || format!("subtask {} of a vertex that was replaced", subtask.index + 1),
                |vertex| format!("{} ({}/{})", vertex.name, subtask.index + 1, parallelism()),
            )
        });
        self.failures.push_back(FailureRecord { at: now, failure: failure.clone(), task });
        while self.failures.len() > self.settings.failures_kept.max(1) {
            self.failures.pop_front();
            self.failures_dropped = true;
        }
    }
}
