//! Performs the state machine's effects, the slow ones in tasks of their own.

use std::sync::Arc;

use thalweg_graph::{JobId, JobStatus};
use thalweg_scheduler_core::{checkpoint_storage::CheckpointStorage, committer::Committer, view::JobEnd};

use super::Driver;
use crate::dispatcher::{
    cluster::{Effect, SessionId},
    commit,
    input::Input,
    large_graphs, looks, recover, rescale, rollback, schedule_runs, script,
};

impl Driver {
    pub(super) fn perform_effects(&mut self) {
        for effect in self.write_ahead.admit(&mut self.cluster) {
            match effect {
                Effect::Send(session, message) => {
                    let lease = self.write_ahead.lease_after(&message);
                    self.send(session, message);
                    if let Some(lease) = lease {
                        self.send(session, lease);
                    }
                }
                Effect::Close(session) => drop(self.outboxes.remove(&session)),
                Effect::Commit { job, sinks, is_repeated } => {
                    let Some(committer) = self.committer_of(job) else { continue };
                    let catalogs = self.catalogs_of(job);
                    commit::spawn_commit(
                        job,
                        sinks,
                        is_repeated,
                        committer,
                        catalogs,
                        self.fence(),
                        self.inbox.clone(),
                    );
                }
                Effect::CleanUpCommit(job, sinks) => {
                    let Some(committer) = self.committer_of(job) else { continue };
                    commit::spawn_clean_up(job, sinks, committer, self.inbox.clone());
                }
                Effect::Abort(job, sinks) => {
                    let Some(committer) = self.committer_of(job) else { continue };
                    commit::spawn_abort(job, sinks, committer, self.inbox.clone());
                }
                Effect::StoreCheckpoint(job, url, manifest) => {
                    let Some(storage) = self.storage_of(job) else { continue };
                    commit::spawn_store(job, url, manifest, storage, self.inbox.clone());
                }
                Effect::CommitCheckpoint(job, checkpoint, sinks) => {
                    let Some(committer) = self.committer_of(job) else { continue };
                    let Some(storage) = self.storage_of(job) else { continue };
                    let inbox = self.inbox.clone();
                    let savepoint = self.cluster.savepoint_folder(job, checkpoint);
                    let folder = self.cluster.state.job(job).and_then(|record| record.checkpoint_folder());
                    commit::spawn_commit_checkpoint(
                        job, checkpoint, savepoint, folder, sinks, committer, storage, inbox,
                    );
                }
                Effect::RollBackOutput(job, damaged) => {
                    let Some(committer) = self.committer_of(job) else { continue };
                    let Some(storage) = self.storage_of(job) else { continue };
                    let record = self.cluster.state.job(job);
                    let known = record.filter(|record| record.committed.contains_key(&damaged.checkpoint));
                    let output = known.map(|record| record.output_since_checkpoint());
                    rollback::spawn(job, damaged, output, committer, storage, self.inbox.clone());
                }
                Effect::RecoverOutput(job, manifest, sinks, running) => {
                    let Some(committer) = self.committer_of(job) else { continue };
                    let Some(storage) = self.storage_of(job) else { continue };
                    let recovery = recover::Recovery { job, manifest, sinks, running };
                    recover::spawn(recovery, committer, storage, self.inbox.clone());
                }
                Effect::LoadGraph(job, stored) => {
                    large_graphs::spawn_load(self.graphs.clone(), job, stored, self.inbox.clone());
                }
                Effect::DropGraph(job, stored) => {
                    if let Some(graphs) = self.graphs.clone() {
                        large_graphs::spawn_removal(graphs, job, stored);
                    }
                }
                Effect::RemoveCheckpoint(job, manifest, kept) => {
                    let removal = commit::Removal::Checkpoint { manifest, kept };
                    let Some(storage) = self.storage_of(job) else { continue };
                    commit::spawn_removal(job, removal, storage);
                }
                Effect::RemoveCheckpoints(job, folder) => {
                    let Some(storage) = self.storage_of(job) else { continue };
                    commit::spawn_removal(job, commit::Removal::Folder(folder), storage);
                }
                Effect::ExpectResult(job) => self.results.expect(job),
                Effect::ExpectLiveResult(job) => self.results.expect_live(job),
                Effect::ClientDisconnected(job) => self.results.disconnected(job),
                Effect::PublishResult(attempt) => self.results.publish(attempt),
                Effect::PublishProfiles(graph, ended, adaptations) => {
                    self.results.publish_profiles(&graph, &ended.subtasks, &adaptations)
                }
                Effect::DropResult(attempt) => self.results.drop_attempt(attempt),
                Effect::Changed(job) => drop(self.changed.insert(job)),
                Effect::Ended(job, end) => {
                    log_end(job, &end);
                    self.results.job_ended(job, &end);
                    self.changed.remove(&job);
                    if let (Some(watcher), Ok(progress)) =
                        (self.watchers.remove(&job), self.cluster.progress(job))
                    {
                        watcher.progress.send_replace(Arc::new(progress));
                    }
                }
                Effect::Forgotten(job) => self.results.forget(job),
                Effect::Archive(job) => {
                    if let Some(history) = &self.history {
                        history.keep(job);
                    }
                }
                Effect::Leads(ended) => {
                    tracing::info!("this JobManager leads");
                    if let Some(history) = self.history.as_ref().filter(|_| !ended.is_empty()) {
                        history.keep_unknown(ended);
                    }
                    if let Some(graphs) = self.graphs.clone() {
                        let jobs = self.cluster.state.jobs().map(|(job, record)| (job, record.stored));
                        large_graphs::spawn_cleanup(graphs, jobs.collect(), self.cluster.state.term());
                    }
                }
                Effect::Rescale(job, parallelism) => rescale::start_for_autoscaler(self, job, parallelism),
                Effect::Replan(job) => rescale::start_for_schema(self, job),
                Effect::ResumeScript(accepted) => script::resume(self, *accepted),
                Effect::StartRun(start) => schedule_runs::open(self, start),
                Effect::Look(look) => {
                    let Some(runner) = script::runner(self) else { continue };
                    looks::spawn(look, (self.wall_clock)(), self.sensing.clone(), runner.dispatcher)
                }
                Effect::AwaitBackup(job) => {
                    let inbox = self.inbox.clone();
                    tokio::spawn(async move { commit::report(&inbox, Input::JobBackedUp(job)).await });
                }
                Effect::Deliver(delivery) => self.deliveries.start(delivery, self.inbox.clone()),
            }
        }
    }

    /// Returns the committer that acts for a job's owner, unless that is no longer known.
    fn committer_of(&self, job: JobId) -> Option<Arc<dyn Committer>> {
        let owned = self.cluster.acting_user(job)?.and_then(|owner| self.committer.for_owner(&owner));
        Some(owned.unwrap_or_else(|| self.committer.clone()))
    }

    fn storage_of(&self, job: JobId) -> Option<Arc<dyn CheckpointStorage>> {
        let owned = self.cluster.acting_user(job)?.and_then(|owner| self.storage.for_owner(&owner));
        Some(owned.unwrap_or_else(|| self.storage.clone()))
    }

    fn send(&mut self, session: SessionId, message: thalweg_rpc::ToWorker) {
        let Some(outbox) = self.outboxes.get(&session) else { return };
        if let Err(error) = outbox.messages.try_send(message) {
            // The outbox is full because the worker reads too slowly, or it is already closed. Either way,
            // dropping it ends the session.
            tracing::warn!(%error, "cannot queue a message for a worker; closing its session");
            self.outboxes.remove(&session);
        }
    }
}

fn log_end(job: JobId, end: &JobEnd) {
    match end.failure.as_ref().filter(|_| end.status == JobStatus::Failed) {
        Some(failure) => tracing::error!(%job, kind = failure.kind.code(), reason = %failure, "job failed"),
        None => tracing::info!(%job, status = %end.status, "job ended"),
    }
}
