//! Keeps a quorum that starts from a backup or a copied directory from writing rows again.
//!
//! Before the first leader takes the jobs over, it records the newer checkpoints and savepoints of streams. If
//! the state is outdated, it also fails the other jobs that write, and pauses the schedules that may have run.
//! If it is lost meanwhile, its next start repeats that.

use std::time::Duration;

use futures::future::join_all;
use thalweg_graph::{
    Failure, FailureKind, JobId, JobStatus,
    checkpoint::{AfterBarrier, CompletedCheckpoint, Manifest},
};
use thalweg_scheduler_core::{
    access::revoked_tokens::RevokedTokenStore, checkpoint_storage::CheckpointStorage, clock::Timestamp,
    view::JobEnd,
};
use thalweg_scheduler_jobs::job_master::may_start_again;
use thalweg_scheduler_quorum::quorum::{
    Command, GENERATIONS_SKIPPED, JobRecord, QuorumMember, ToState, restore::TERMS_SKIPPED,
};
use tokio::sync::{mpsc, oneshot};

use super::{commit::retry, input::Input};

const RETRY_DELAY: Duration = Duration::from_millis(100);

/// Where the state has come from.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Origin {
    /// It has every commit.
    OnlineBackup,
    /// The directory may only have been moved to another disk.
    Copy,
    /// The old quorum has gone on after the copy, or may have.
    OutdatedCopy,
}

/// Returns once `member`, which was elected, may take the jobs over.
pub async fn update(
    member: &QuorumMember,
    inputs: &mpsc::Sender<Input>,
    storage: &dyn CheckpointStorage,
    revoked_tokens: Option<&RevokedTokenStore>,
    now: Timestamp,
) {
    if member.copied_in_term().is_none() && member.status().backup.is_none() {
        return;
    }
    while try_update(member, inputs, storage, revoked_tokens, now).await.is_none() {
        tokio::time::sleep(RETRY_DELAY).await;
    }
}

/// Returns `None` if the member has lost its majority or is stopping.
async fn try_update(
    member: &QuorumMember,
    inputs: &mpsc::Sender<Input>,
    storage: &dyn CheckpointStorage,
    revoked_tokens: Option<&RevokedTokenStore>,
    now: Timestamp,
) -> Option<()> {
    member.ensure_leads().await.ok()?;
    let (reply, state) = oneshot::channel();
    inputs.send(Input::Quorum(ToState::Copy(reply))).await.ok()?;
    let state = state.await.ok()?;
    let origin = match member.copied_in_term().and_then(|term| term.checked_sub(state.term().0)) {
        _ if state.is_new() => Origin::OnlineBackup,
        Some(skipped) if skipped >= TERMS_SKIPPED || member.is_rolled_back() => Origin::OutdatedCopy,
        Some(_) => Origin::Copy,
        None => return Some(()),
    };
    let mut commands = Vec::new();
    if origin == Origin::OnlineBackup {
        for (job, record) in state.jobs() {
            let Some(failing) = fail_unless_restartable(job, record, now) else { continue };
            let suspension = state.schedules().iter().find_map(|(_, it)| it.suspension_for(job, now));
            commands.extend(suspension.map(Command::Schedule));
            commands.push(failing);
        }
    } else {
        let tokens = state.tokens();
        let revoked = match revoked_tokens.filter(|_| !tokens.is_empty()) {
            Some(store) if origin == Origin::OutdatedCopy => store.among_when_readable(tokens).await,
            Some(store) => store.among(tokens).await.unwrap_or_default(),
            None => Vec::new(),
        };
        if origin == Origin::OutdatedCopy {
            // Earlier releases recorded no revocations.
            for token in tokens.keys().filter(|name| !revoked.contains(name)) {
                tracing::warn!(?token, "a token of the copy is valid, as no revocation of it is recorded");
            }
        }
        commands.extend(revoked.into_iter().map(|name| Command::RevokeToken { name }));
    }
    if origin == Origin::OutdatedCopy {
        // Schedules come first, so that they do not retry the jobs that fail.
        for (schedule, record) in state.schedules().iter() {
            let Some(suspension) = record.suspension(now) else { continue };
            tracing::warn!(%schedule, "pausing a schedule that may have run since the quorum was copied");
            commands.push(Command::Schedule(suspension));
        }
        commands.extend(state.jobs().filter_map(|(job, record)| end_if_uncertain(job, record, now)));
    }
    let mut updates = Vec::new();
    for (job, record) in state.jobs() {
        updates.push(commands_for(job, record, origin, storage));
    }
    let updates = join_all(updates).await;
    commands.extend(updates.into_iter().flatten());
    if origin != Origin::Copy {
        for (job, _) in state.jobs().filter(|(job, _)| state.runs_only_for_client(*job)) {
            tracing::info!(%job, "cancelling a query of the cluster that was restored");
            commands.push(Command::CancelJob { job });
        }
    }
    for command in commands {
        member.replicate(command).await.then_some(())?;
    }
    Some(())
}

/// Fails a job without checkpoints that may have delivered rows. A job whose graph is not in the backup has
/// delivered none.
fn fail_unless_restartable(job: JobId, record: &JobRecord, now: Timestamp) -> Option<Command> {
    let graph = record.graph.as_ref()?;
    let is_ending = record.cancel_requested || record.ending.is_some() || record.commit.is_some();
    if is_ending || record.checkpoint_folder().is_some() || may_start_again(graph, record.restarts, now) {
        return None;
    }
    let why = "the quorum was restored from a backup, and this job may have written some of its rows. \
               Check its output before you run it again";
    tracing::warn!(%job, why, "failing a job");
    let failure = Some(Failure::new(FailureKind::StateLost, why));
    Some(Command::DecideEnd { job, status: JobStatus::Failed, failure })
}

/// Fails an open job that writes and has no checkpoints to tell how far it got. It ends without an abort, which
/// would drop a table that the job has created.
fn end_if_uncertain(job: JobId, record: &JobRecord, now: Timestamp) -> Option<Command> {
    if record.end.is_some() || !record.writes() || record.checkpoint_folder().is_some() {
        return None;
    }
    let why = "the quorum was restored from a copy, and this job may have committed since. Check its output \
               before you submit it again";
    tracing::warn!(%job, why, "failing a job");
    let end = JobEnd { status: JobStatus::Failed, failure: Some(Failure::new(FailureKind::StateLost, why)) };
    Some(Command::EndJob { job, end, at: now, ended_max: u32::MAX, files: None })
}

async fn commands_for(
    job: JobId,
    record: &JobRecord,
    origin: Origin,
    storage: &dyn CheckpointStorage,
) -> Vec<Command> {
    let is_stopped = record.fulfilled_order().is_some_and(|request| request.then != AfterBarrier::GoOn);
    let is_ending =
        is_stopped || record.cancel_requested || record.ending.is_some() || record.commit.is_some();
    let Some(folder) = record.checkpoint_folder().filter(|_| !is_ending) else { return Vec::new() };
    let owned = record.graph.as_ref().and_then(|graph| storage.for_owner(graph.options.owner()?));
    let storage = match &owned {
        Some(owned) => &**owned,
        None => storage,
    };
    match read_newer(job, record, &folder, origin, storage).await {
        Ok(newer) => advance(job, record, newer),
        Err(Failure { message, .. }) => {
            let message = format!(
                "the quorum was restored from a backup, and cannot tell from `{folder}` which rows the job has \
                 written since: {message}. If it is to go on, submit it with `thalweg run -s` and its newest \
                 checkpoint or savepoint"
            );
            let failure = Some(Failure::new(FailureKind::StateLost, message));
            vec![Command::DecideEnd { job, status: JobStatus::Failed, failure }]
        }
    }
}

/// Reads the checkpoints and savepoints that are newer than the record, oldest first.
async fn read_newer(
    job: JobId,
    record: &JobRecord,
    folder: &str,
    origin: Origin,
    storage: &dyn CheckpointStorage,
) -> Result<Vec<(CompletedCheckpoint, Manifest)>, Failure> {
    let mut stored = retry(job, "list of checkpoints", || storage.list(folder)).await?;
    let newest = stored.last().map(|newest| newest.checkpoint);
    let expects_any = origin == Origin::OutdatedCopy && record.writes();
    if newest < record.checkpoints.back().map(|kept| kept.checkpoint) || (expects_any && newest.is_none()) {
        return Err(Failure::new(
            FailureKind::StateLost,
            "it has no current checkpoint, so it may have ended",
        ));
    }
    stored.retain(|completed| Some(completed.checkpoint) >= record.complete_upto);
    for CompletedCheckpoint { manifest, .. } in &stored {
        if retry(job, "manifest", || storage.is_continued(manifest)).await? {
            let message = format!("another job has continued it from `{manifest}`");
            return Err(Failure::new(FailureKind::StateLost, message));
        }
    }
    // A manifest that the online backup lacks was never committed, and its output may have been discarded.
    let has_recorded = stored.first().map(|oldest| oldest.checkpoint) == record.complete_upto;
    if origin == Origin::OnlineBackup && (has_recorded || record.complete_upto.is_none()) {
        return Ok(Vec::new());
    }
    stored.retain(|completed| Some(completed.checkpoint) > record.complete_upto);
    let mut newer = Vec::new();
    for completed in stored {
        let read = retry(job, "manifest", || storage.read(&completed.manifest)).await;
        match read {
            Ok(manifest) => newer.push((completed, manifest)),
            Err(failure) if Some(completed.checkpoint) == newest => return Err(failure),
            // Its owner may have deleted an earlier savepoint.
            Err(_) => {}
        }
    }
    Ok(newer)
}

/// Returns the commands that restart a job from the last of `newer`. The restart commits that one's output.
fn advance(job: JobId, record: &JobRecord, newer: Vec<(CompletedCheckpoint, Manifest)>) -> Vec<Command> {
    let (Some(graph), Some((_, newest))) = (record.graph.clone(), newer.last()) else { return Vec::new() };
    // One more for each second of the job's age, because one copy may be restored twice.
    let age_s = (newest.triggered_ms as u64).saturating_sub(record.submitted.0) / 1000;
    let generation = record.generation + GENERATIONS_SKIPPED + age_s as u32;
    let mut commands = vec![
        Command::RestartJob { job, generation, restarts: 0, restored: None, plannings: None },
        // This keeps running tasks from being adopted. The job may have been rescaled since the backup.
        match record.stored {
            Some(stored) => Command::RescaleLargeJob { topology: graph, stored },
            None => Command::RescaleJob { graph },
        },
    ];
    // A newer checkpoint proves that the commits and the rollback before it are done.
    commands
        .extend(record.open_commits.keys().map(|&checkpoint| Command::CheckpointVisible { job, checkpoint }));
    if let Some(damaged) = &record.rolling_back {
        commands.push(Command::OutputRolledBack { job, checkpoint: damaged.checkpoint });
    }
    for (completed, Manifest { sinks, .. }) in newer {
        let checkpoint = completed.checkpoint;
        commands.push(Command::CompleteCheckpoint { job, completed, sinks, trigger: None });
        commands.push(Command::CheckpointVisible { job, checkpoint });
    }
    commands
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use thalweg_graph::{RuntimeMode, Term, adaptivity::Adaptivity};
    use thalweg_scheduler_core::testing::graph;
    use thalweg_scheduler_quorum::quorum::State;

    use super::*;

    #[test]
    fn after_delivering_rows_only_a_stream_with_a_restart_attempt_starts_again() {
        let fails = |mode, strategy: &str, restarts: u32, may_repeat: bool| {
            let mut graph = graph(1, &[1], &[], &[("restart-strategy.type", strategy)]);
            graph.mode = mode;
            graph.set_adaptivity(&[Adaptivity { may_repeat, ..Adaptivity::default() }]);
            let mut state = State::default();
            state.apply(Command::SubmitJob { graph: Arc::new(graph), at: Timestamp(0) }, Term(1)).unwrap();
            let mut record = state.job(JobId(1)).unwrap().clone();
            record.restarts = restarts;
            fail_unless_restartable(JobId(1), &record, Timestamp(0)).is_some()
        };
        assert!(fails(RuntimeMode::Streaming, "none", 0, false));
        assert!(fails(RuntimeMode::Streaming, "fixed-delay", 3, false));
        assert!(!fails(RuntimeMode::Streaming, "fixed-delay", 2, false));
        assert!(fails(RuntimeMode::Batch, "fixed-delay", 0, false));
        assert!(!fails(RuntimeMode::Batch, "none", 0, true));
    }
}
