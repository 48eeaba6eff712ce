//! Commits the sink output of the checkpoint that a job starts from. The JobManager that took the checkpoint
//! may have died between writing its manifest (`_metadata`) and committing.

use std::{collections::BTreeSet, sync::Arc};

use thalweg_graph::{Failure, FailureKind, JobId, checkpoint::Manifest, table::SinkOutput};
use thalweg_scheduler_core::{checkpoint_storage::CheckpointStorage, committer::Committer};
use tokio::sync::mpsc;

use super::{
    commit::{abort, catch_panic, commit_prepared, report, retry},
    input::Input,
};

/// A starting job and the checkpoint that it restores from.
pub(super) struct Recovery {
    pub job: JobId,
    /// The URL of the checkpoint's manifest or directory.
    pub manifest: String,
    /// The sinks of the starting job.
    pub sinks: Vec<SinkOutput>,
    /// All jobs that are running in this cluster.
    pub running: BTreeSet<JobId>,
}

/// Runs the recovery in the background and reports `Input::OutputRecovered`.
pub(super) fn spawn(
    recovery: Recovery,
    committer: Arc<dyn Committer>,
    storage: Arc<dyn CheckpointStorage>,
    inbox: mpsc::WeakSender<Input>,
) {
    tokio::spawn(async move {
        let job = recovery.job;
        let operation = "committing the restored checkpoint's output";
        let outcome =
            catch_panic(operation, async move { recover(recovery, &*committer, &*storage).await }).await;
        report(&inbox, Input::OutputRecovered(job, outcome)).await;
    });
}

async fn recover(
    recovery: Recovery,
    committer: &dyn Committer,
    storage: &dyn CheckpointStorage,
) -> Result<(), Failure> {
    let Recovery { job, manifest: url, sinks, running } = recovery;
    let manifest = retry(job, "manifest", || storage.read(&url)).await?;
    let old = manifest.job;
    // `old == job` happens when a new leader found none of the job's tasks and starts it from its own
    // checkpoint.
    if !manifest.savepoint && old != job && running.contains(&old) {
        let message = format!(
            "`{url}` is a checkpoint of job `{old}`, which still runs and would write the same rows: cancel it first, or take a savepoint"
        );
        return Err(Failure::new(FailureKind::Deterministic, message));
    }
    // A savepoint may be in a directory that is read-only.
    if old != job
        && !running.contains(&old)
        && let Err(failure) = storage.mark_continued(&url).await
    {
        tracing::warn!(%job, %old, %failure, "a restored quorum would not know that this job continues another");
    }
    // Committed files may be archived by now, and Kafka forgets transactions.
    if manifest.savepoint && retry(job, "manifest", || storage.is_committed(&url)).await? {
        return Ok(());
    }
    let outputs = outputs(&manifest, &sinks);
    commit_prepared(job, old, &outputs, committer).await?;
    // The job that took a savepoint may still be running, so leave its staged output alone.
    if manifest.savepoint {
        return Ok(());
    }
    // Discard the output that the old job staged after this checkpoint. This must follow all the commits:
    // sinks may share a table or a prefix, so one sink's abort could discard another's prepared output.
    for SinkOutput { sink, .. } in &outputs {
        abort(old, sink, committer).await;
    }
    Ok(())
}

/// Returns the sink outputs in the manifest. Manifests hold no secrets, so missing options are filled in from
/// the new job's sink for the same table, or else from one that differs only in `table-name`, as the tables of a
/// `jdbc` catalog do. The options `sink.restore.*` always come from the new job.
fn outputs(manifest: &Manifest, sinks: &[SinkOutput]) -> Vec<SinkOutput> {
    let with_secrets = manifest.sinks.iter().map(|output| {
        let same = |new: &&SinkOutput| {
            let (old, new) = (&output.sink.table, &new.sink.table);
            old.path == new.path && old.connector() == new.connector()
        };
        let mut output = output.clone();
        let options = &mut output.sink.table.options;
        options.retain(|key, _| !key.starts_with("sink.restore."));
        let has_same_login = |new: &&SinkOutput| {
            let new = &new.sink.table.options;
            options.contains_key("table-name")
                && options.iter().all(|(key, value)| key == "table-name" || new.get(key) == Some(value))
        };
        if let Some(new) = sinks.iter().find(same).or_else(|| sinks.iter().find(has_same_login)) {
            for (key, value) in &new.sink.table.options {
                options.entry(key.clone()).or_insert_with(|| value.clone());
            }
        }
        output
    });
    with_secrets.collect()
}

#[cfg(test)]
mod tests {
    use async_trait::async_trait;
    use bytes::Bytes;
    use parking_lot::Mutex;
    use thalweg_graph::{
        CheckpointId,
        table::{Committable, SinkDescriptor},
    };
    use thalweg_scheduler_core::{catalogs::CatalogAccess, testing::sink};

    use super::*;

    #[derive(Debug, Clone, PartialEq, Eq)]
    enum Call {
        Commit(String),
        Abort(String),
    }

    /// A fake storage with one checkpoint, and a fake committer that records its calls.
    struct World {
        manifest: Manifest,
        calls: Mutex<Vec<Call>>,
    }

    #[async_trait]
    impl Committer for World {
        async fn commit(&self, _: JobId, _: &[SinkOutput], _: Arc<dyn CatalogAccess>) -> Result<(), Failure> {
            Err(Failure::new(FailureKind::Internal, "the job has not ended"))
        }

        async fn commit_checkpoint(
            &self,
            _: JobId,
            sink: &SinkDescriptor,
            _: &[Committable],
        ) -> Result<(), Failure> {
            self.calls.lock().push(Call::Commit(sink.table.path.table.clone()));
            Ok(())
        }

        async fn roll_back(&self, _: &SinkDescriptor, _: &[Committable]) -> Result<bool, Failure> {
            Err(Failure::new(FailureKind::Internal, "no checkpoint is damaged"))
        }

        async fn abort(&self, _: JobId, sink: &SinkDescriptor) -> Result<(), Failure> {
            self.calls.lock().push(Call::Abort(sink.table.path.table.clone()));
            Ok(())
        }
    }

    #[async_trait]
    impl CheckpointStorage for World {
        fn check(&self, _: &str) -> Result<(), Failure> {
            Ok(())
        }

        async fn write(&self, _: &str, _: &Manifest) -> Result<(), Failure> {
            Ok(())
        }

        async fn read(&self, _: &str) -> Result<Manifest, Failure> {
            Ok(self.manifest.clone())
        }

        async fn remove(&self, _: &str, _: &[String]) -> Result<(), Failure> {
            Ok(())
        }

        async fn dispose(&self, _: &str) -> Result<(), Failure> {
            Ok(())
        }

        async fn remove_folder(&self, _: &str) -> Result<(), Failure> {
            Ok(())
        }
    }

    /// Recovers a checkpoint in which sinks `a` and `c` have committables and `b` has none. Returns the
    /// committer's calls.
    async fn calls(savepoint: bool, running: &[u128], job: u128) -> Result<Vec<Call>, Failure> {
        let output = |name: &str, count: usize| {
            let mut sink = sink();
            sink.table.path.table = name.to_owned();
            let committables = vec![Committable(Bytes::from_static(b"part")); count];
            SinkOutput { sink: Box::new(sink), committables }
        };
        let manifest = Manifest {
            version: Manifest::VERSION,
            meanings: Vec::new(),
            job: JobId(1),
            checkpoint: CheckpointId(3),
            triggered_ms: 0,
            stops_job: false,
            legacy_state: false,
            key_groups: 128,
            statement: String::new(),
            savepoint,
            subtasks: Vec::new(),
            sinks: vec![output("a", 1), output("b", 0), output("c", 2)],
            owner: None,
        };
        let world = World { manifest, calls: Mutex::default() };
        let (job, running) = (JobId(job), running.iter().copied().map(JobId).collect());
        let recovery = Recovery { job, manifest: "file:///chk-3".to_owned(), sinks: Vec::new(), running };
        recover(recovery, &world, &world).await?;
        Ok(world.calls.into_inner())
    }

    #[tokio::test]
    async fn all_sinks_commit_before_any_aborts() {
        let commit = |name: &str| Call::Commit(name.to_owned());
        let abort = |name: &str| Call::Abort(name.to_owned());
        let committed = [commit("a"), commit("c")];
        let rolled_back = [abort("a"), abort("b"), abort("c")];
        assert_eq!(calls(false, &[], 2).await.unwrap(), [&committed[..], &rolled_back[..]].concat());
        assert_eq!(calls(true, &[1], 2).await.unwrap(), committed, "a savepoint's job may go on");
    }

    #[tokio::test]
    async fn a_checkpoint_of_a_job_that_runs_is_left_alone() {
        let failure = calls(false, &[1, 2], 2).await.unwrap_err();
        assert!(failure.message.contains("still runs"), "{failure}");
    }

    #[tokio::test]
    async fn a_job_can_restore_from_its_own_checkpoint() {
        let calls = calls(false, &[1], 1).await.unwrap();
        assert_eq!(calls[..2], [Call::Commit("a".to_owned()), Call::Commit("c".to_owned())]);
    }
}
