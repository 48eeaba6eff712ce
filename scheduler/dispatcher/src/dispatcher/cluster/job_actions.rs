//! Turns the actions of job masters into slot requests, messages to workers, proposals and effects.

use thalweg_graph::JobId;
use thalweg_rpc::ToWorker;
use thalweg_scheduler_core::{clock::Timestamp, view::JobEnd};
use thalweg_scheduler_jobs::job_master::{Action, Event, JobMaster};
use thalweg_scheduler_quorum::quorum::Command;

use super::{Cluster, Effect};

impl Cluster {
    /// Passes an event to the job's master and executes the resulting actions.
    pub(super) fn dispatch_event(&mut self, job: JobId, event: Event, now: Timestamp) {
        let Some(master) = self.masters.get_mut(&job) else { return };
        let actions = master.handle(event, now);
        self.timers.set(job, master.deadline());
        self.effects.push(Effect::Changed(job));
        for action in actions {
            self.execute_job_action(job, action, now);
        }
    }

    pub(super) fn execute_job_action(&mut self, job: JobId, action: Action, now: Timestamp) {
        let term = self.state.term();
        match action {
            Action::RequestSlots { region, preferences, may_shrink } => {
                self.request_slots(job, region, preferences, may_shrink, now);
            }
            Action::RequestSpareSlots { slow, avoided } => self.grant_spare_slots(slow, &avoided, now),
            Action::RequestGrowth { slots, width } => self.grow_region(job, slots, width, now),
            Action::LoadGraph(stored) => self.effects.push(Effect::LoadGraph(job, stored)),
            Action::Replan => self.effects.push(Effect::Replan(job)),
            Action::CancelRequest(region) => self.resources.cancel_request(job, region),
            Action::ReleaseSlot(allocation) => self.resources.release(allocation),
            Action::Deploy { worker, tasks } => self.deployments.entry(worker).or_default().extend(tasks),
            Action::CancelTask { worker, attempt } => self.send(&worker, ToWorker::Cancel { term, attempt }),
            Action::ReleasePartitions { worker, partitions } => {
                self.send(&worker, ToWorker::ReleasePartitions { term, partitions });
            }
            Action::PublishResult(attempt) => self.effects.push(Effect::PublishResult(attempt)),
            Action::DropResult(attempt) => self.effects.push(Effect::DropResult(attempt)),
            Action::AdoptSlot { worker, allocation } => self.resources.adopt(job, &worker, allocation),
            Action::NoteStart(at) => self.propose(Command::JobStarted { job, at }),
            Action::NoteRestart { generation, restarts, restored } => {
                self.propose(Command::RestartJob { job, generation, restarts, restored, plannings: None });
            }
            Action::DecideEnd { status, failure } => {
                self.propose(Command::DecideEnd { job, status, failure });
            }
            Action::Commit(sinks) => self.propose(Command::DecideCommit { job, sinks }),
            Action::Abort(sinks) => self.effects.push(Effect::Abort(job, sinks)),
            Action::TriggerCheckpoint { worker, attempts, barrier } => {
                self.send(&worker, ToWorker::Checkpoint { term, attempts, barrier });
            }
            Action::ShareWatermark { worker, attempt, highest_ms, polled_ms } => {
                self.send(&worker, ToWorker::TableWatermark { attempt, highest_ms, polled_ms });
            }
            Action::AlignSource { worker, attempt, allowed_ms } => {
                self.send(&worker, ToWorker::AlignSource { attempt, allowed_ms });
            }
            Action::NotifyCheckpoint { worker, attempts, checkpoint } => {
                self.send(&worker, ToWorker::CheckpointCompleted { term, attempts, checkpoint });
            }
            Action::StoreCheckpoint { url, manifest } => {
                if !manifest.savepoint {
                    self.manifests.write_started(job, manifest.checkpoint, url.clone());
                }
                self.effects.push(Effect::StoreCheckpoint(job, url, manifest));
            }
            Action::CompleteCheckpoint { completed, sinks, trigger } => {
                self.propose(Command::CompleteCheckpoint { job, completed, sinks, trigger });
            }
            Action::FallBack { damaged, restored } => {
                self.propose(Command::FallBack { job, damaged, restored });
            }
            Action::RefuseSavepoint { trigger, why } => {
                self.propose(Command::RefuseSavepoint { job, trigger, why });
            }
            Action::CommitCheckpoint { checkpoint, sinks } => {
                self.effects.push(Effect::CommitCheckpoint(job, checkpoint, sinks));
            }
            Action::RecoverOutput { manifest, sinks } => {
                let running = self.masters.keys().copied().collect();
                self.effects.push(Effect::RecoverOutput(job, manifest, sinks, running));
            }
            Action::RemoveCheckpoint { manifest, kept } => {
                self.effects.push(Effect::RemoveCheckpoint(job, manifest, kept));
            }
            Action::RemoveCheckpoints { folder } => self.effects.push(Effect::RemoveCheckpoints(job, folder)),
            Action::Ended { status, failure, workers } => {
                let abandoned = self.masters.get(&job).is_some_and(JobMaster::has_speculated);
                for worker in &workers {
                    // A worker that is still stopping orphaned tasks of this job is notified once they have
                    // stopped.
                    if !self.resources.worker(worker).is_some_and(|worker| worker.runs_out(job)) {
                        self.send(worker, ToWorker::ForgetJob { term, job, abandoned });
                    }
                }
                self.end(job, JobEnd { status, failure }, now);
            }
        }
    }
}
