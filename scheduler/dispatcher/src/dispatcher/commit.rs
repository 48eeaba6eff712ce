//! Background tasks for sink and checkpoint I/O: commits, aborts, writes of manifests (`_metadata`) and
//! deletions. They retry transient failures and send their results to the driver, the dispatcher's event
//! loop.

use std::{sync::Arc, time::Duration};

use futures::future::join_all;
use thalweg_graph::{
    CheckpointId, Failure, FailureKind, JobId,
    checkpoint::Manifest,
    table::{SinkDescriptor, SinkOutput},
};
use thalweg_scheduler_core::{checkpoint_storage::CheckpointStorage, committer::Committer};
use tokio::{sync::mpsc, time};

use super::{catalog_link::CatalogLink, fence::LeaderFence, input::Input};

/// Attempts per operation, including the first.
const TRIES: u32 = 8;
/// Delay before the first retry. It doubles with each retry, up to `DELAY_MAX`.
const FIRST_DELAY: Duration = Duration::from_millis(100);
const DELAY_MAX: Duration = Duration::from_secs(10);
/// Timeout per attempt. It allows for renaming many files, but ends a call to a NameNode that hangs.
const TRY_TIMEOUT: Duration = Duration::from_secs(300);
/// How long a job's end waits for its staged output to be deleted. The deletion then continues in the
/// background.
const ABORT_WAIT: Duration = Duration::from_secs(10);
/// The same after a commit. A backup may lock staging tables for hours.
const CLEANUP_WAIT: Duration = Duration::from_secs(60);

/// Commits the final output of all sinks, or undoes the commit of all. Reports `Input::Committed`, or
/// `Input::CommitApplied` if a sink could not repeat its commit after the cleanup.
pub(super) fn spawn_commit(
    job: JobId,
    mut sinks: Vec<SinkOutput>,
    is_repeated: bool,
    committer: Arc<dyn Committer>,
    catalogs: Arc<CatalogLink>,
    fence: LeaderFence,
    inbox: mpsc::WeakSender<Input>,
) {
    tokio::spawn(async move {
        let committing = Box::pin(async move {
            let commit = async {
                if !is_repeated {
                    retry(job, "check of staged output", || committer.check_staged(&sinks)).await?;
                }
                retry(job, "commit", || committer.commit(job, &sinks, catalogs.clone())).await
            };
            if let Err(failure) = commit.await {
                // A former leader leaves the commit to the next one, which may be able to finish it.
                let leads = catalogs.leads().await;
                return Err(if leads { undo(job, &sinks, &*committer, failure).await } else { failure });
            }
            let needs_record = |output: &SinkOutput| {
                !output.committables.is_empty() && committer.records_commit_in_staged_output(&output.sink)
            };
            if sinks.iter().any(needs_record) {
                for output in sinks.iter_mut().filter(|output| needs_record(output)) {
                    output.committables.clear();
                }
                return Ok(Input::CommitApplied(job, sinks));
            }
            clean_up(job, sinks, committer).await;
            Ok(Input::Committed(job, Ok(())))
        });
        let fenced = catch_panic("the commit", async move { fence.run(committing).await.transpose() });
        // The next leader repeats a commit that was dropped.
        let Some(outcome) = fenced.await.transpose() else { return };
        report(&inbox, outcome.unwrap_or_else(|failure| Input::Committed(job, Err(failure)))).await;
    });
}

/// Ends a commit whose success the quorum has recorded. Reports `Input::Committed`.
pub(super) fn spawn_clean_up(
    job: JobId,
    sinks: Vec<SinkOutput>,
    committer: Arc<dyn Committer>,
    inbox: mpsc::WeakSender<Input>,
) {
    tokio::spawn(async move {
        clean_up(job, sinks, committer).await;
        report(&inbox, Input::Committed(job, Ok(()))).await;
    });
}

/// A sink without committables has only its staging directories or tables left. Aborting deletes them.
async fn clean_up(job: JobId, sinks: Vec<SinkOutput>, committer: Arc<dyn Committer>) {
    let deletion = async move {
        for SinkOutput { sink, .. } in sinks.iter().filter(|output| output.committables.is_empty()) {
            abort(job, sink, &*committer).await;
        }
    };
    wait_for_deletion(job, CLEANUP_WAIT, deletion).await;
}

async fn wait_for_deletion(job: JobId, wait: Duration, deletion: impl Future<Output = ()> + Send + 'static) {
    match time::timeout(wait, tokio::spawn(deletion)).await {
        Ok(Ok(())) => {}
        Ok(Err(error)) => tracing::warn!(%job, %error, "staged output may be left behind"),
        Err(_) => tracing::warn!(%job, "deleting staged output is slow; ending the job without waiting"),
    }
}

/// Undoes a commit that has failed. Returns its failure, extended by what could not be undone.
async fn undo(job: JobId, sinks: &[SinkOutput], committer: &dyn Committer, mut failure: Failure) -> Failure {
    for SinkOutput { sink, .. } in sinks {
        if let Err(left) = retry(job, "undo", || committer.undo(job, sink)).await {
            failure.message = format!("{}; {}", failure.message, left.message);
        }
    }
    failure
}

/// Commits a checkpoint's output and reports `Input::CheckpointCommitted`. `savepoint` is the checkpoint's
/// directory if it is a savepoint. `job_folder` is the job's checkpoint directory.
pub(super) fn spawn_commit_checkpoint(
    job: JobId,
    checkpoint: CheckpointId,
    savepoint: Option<String>,
    job_folder: Option<String>,
    sinks: Vec<SinkOutput>,
    committer: Arc<dyn Committer>,
    storage: Arc<dyn CheckpointStorage>,
    inbox: mpsc::WeakSender<Input>,
) {
    tokio::spawn(async move {
        let operation = format!("the commit of checkpoint {checkpoint}");
        let committing = catch_panic(&operation, async move {
            // A savepoint must also work while the checkpoint directory does not.
            if let (Some(savepoint), Some(folder)) = (&savepoint, &job_folder)
                && let Err(failure) = storage.link_savepoint(folder, checkpoint, savepoint).await
            {
                tracing::warn!(%job, %failure, "a restored quorum would not find this savepoint");
            }
            commit_prepared(job, job, &sinks, &*committer).await?;
            if let Some(savepoint) = savepoint
                && let Err(failure) = storage.mark_committed(&savepoint).await
            {
                tracing::warn!(%job, savepoint, "a restore will repeat the commit: {}", failure.message);
            }
            Ok(())
        });
        report(&inbox, Input::CheckpointCommitted(job, checkpoint, committing.await)).await;
    });
}

/// Commits the output that the sinks of job `owner` prepared for a checkpoint. `job` is only for logging.
///
/// The commits run concurrently, because sinks that share a topic wait for each other.
pub(super) async fn commit_prepared(
    job: JobId,
    owner: JobId,
    sinks: &[SinkOutput],
    committer: &dyn Committer,
) -> Result<(), Failure> {
    let prepared = sinks.iter().filter(|output| !output.committables.is_empty());
    let commits = prepared.map(|SinkOutput { sink, committables }| {
        retry(job, "commit of a checkpoint", || committer.commit_checkpoint(owner, sink, committables))
    });
    join_all(commits).await.into_iter().collect()
}

/// Writes a checkpoint's manifest and reports `Input::CheckpointStored`.
pub(super) fn spawn_store(
    job: JobId,
    url: String,
    manifest: Box<Manifest>,
    storage: Arc<dyn CheckpointStorage>,
    inbox: mpsc::WeakSender<Input>,
) {
    let checkpoint = manifest.checkpoint;
    tokio::spawn(async move {
        let operation = format!("writing the manifest of checkpoint {checkpoint}");
        let storing = catch_panic(&operation, async move {
            retry(job, "manifest", || storage.write(&url, &manifest)).await
        });
        report(&inbox, Input::CheckpointStored(job, checkpoint, storing.await)).await;
    });
}

/// Deletes checkpoint files in the background. A failure is only logged.
pub(super) fn spawn_removal(job: JobId, removal: Removal, storage: Arc<dyn CheckpointStorage>) {
    tokio::spawn(async move {
        let removed = match &removal {
            Removal::Checkpoint { manifest, kept } => {
                retry(job, "removal", || storage.remove(manifest, kept)).await
            }
            Removal::Folder(folder) => retry(job, "removal", || storage.remove_folder(folder)).await,
        };
        if let Err(failure) = removed {
            tracing::warn!(%job, ?removal, %failure, "cannot delete the files of a checkpoint");
        }
    });
}

/// The checkpoint files to delete.
#[derive(Debug)]
pub(super) enum Removal {
    /// One checkpoint, except for files that the `kept` manifests refer to.
    Checkpoint {
        manifest: String,
        kept: Vec<String>,
    },
    Folder(String),
}

/// Discards the staged output of all sinks and reports `Input::Aborted`. Files that cannot be deleted stay in
/// the staging directories, which readers ignore.
pub(super) fn spawn_abort(
    job: JobId,
    sinks: Vec<SinkOutput>,
    committer: Arc<dyn Committer>,
    inbox: mpsc::WeakSender<Input>,
) {
    tokio::spawn(async move {
        let deletion = async move {
            for SinkOutput { sink, .. } in &sinks {
                abort(job, sink, &*committer).await;
                if let Err(failure) = retry(job, "drop", || committer.drop_created_table(sink)).await {
                    tracing::warn!(%job, table = %sink.table.path, %failure, "an empty table is left behind");
                }
            }
        };
        wait_for_deletion(job, ABORT_WAIT, deletion).await;
        report(&inbox, Input::Aborted(job)).await;
    });
}

/// Discards the job's staged output for one sink. A failure is only logged.
pub(super) async fn abort(job: JobId, sink: &SinkDescriptor, committer: &dyn Committer) {
    if let Err(failure) = retry(job, "abort", || committer.abort(job, sink)).await {
        tracing::warn!(%job, table = %sink.table.path, %failure, "staged output is left behind");
    }
}

/// Runs `work` in its own task, so that a panic in a connector becomes a `Failure`.
pub(super) async fn catch_panic<T: Send + 'static>(
    operation: &str,
    work: impl Future<Output = Result<T, Failure>> + Send + 'static,
) -> Result<T, Failure> {
    let ended = tokio::spawn(work).await;
    ended.unwrap_or_else(|error| {
        Err(Failure::new(FailureKind::Internal, format!("{operation} stopped: {error}")))
    })
}

/// Retries `call` with exponential backoff while it fails transiently, at most `TRIES` times in all.
pub(super) async fn retry<T, F>(job: JobId, what: &str, mut call: impl FnMut() -> F) -> Result<T, Failure>
where
    F: Future<Output = Result<T, Failure>>,
{
    let mut delay = FIRST_DELAY;
    for left in (0..TRIES).rev() {
        let outcome = time::timeout(TRY_TIMEOUT, call()).await.unwrap_or_else(|_| {
            let message = format!("no answer within {} s", TRY_TIMEOUT.as_secs());
            Err(Failure::new(FailureKind::Io, message))
        });
        match outcome {
            Err(failure) if is_transient(&failure) && left > 0 => {
                tracing::warn!(%job, what, %failure, left, "trying again");
                time::sleep(delay).await;
                delay = (delay * 2).min(DELAY_MAX);
            }
            outcome => return outcome,
        }
    }
    unreachable!("the last try returns")
}

fn is_transient(failure: &Failure) -> bool {
    matches!(failure.kind, FailureKind::Io | FailureKind::Unreachable)
}

pub(super) async fn report(inbox: &mpsc::WeakSender<Input>, input: Input) {
    if let Some(inbox) = inbox.upgrade() {
        // Sending fails only if the driver has stopped.
        let _ = inbox.send(input).await;
    }
}
