//! The commit at the end of a job to a table on an object store, and its undo. Every step is idempotent.
//!
//! Replaced files cannot be moved aside, so they stay in place until the commit can no longer be undone:
//!
//! 1. *Begin* takes the table's lock and writes the manifest. Nothing is visible.
//! 2. *Apply* moves the old success files into the staging directory, and publishes the new files. Scans
//!    wait.
//! 3. *Confirm* makes the first `decision`. From now on, scans read the new files and skip the replaced ones.
//! 4. *Clean up* makes the second decision, deletes the replaced files, writes the success files and releases
//!    the lock. If it fails, the table's next commit does that.

use async_trait::async_trait;
use thalweg_connector_core::{
    connector::UndoableCommit,
    error::{Error, Result},
    guarantees::warn,
    storage::{Location, concurrently, file_name},
    writer::CommitOutcome,
};
use thalweg_graph::JobId;

use super::{
    manifest::{Manifest, REPLACED, final_path},
    moves::move_once,
    planning, staging,
    success_files::write_success_files,
};
use crate::{
    decision::{self, Decision, Step},
    job_folders::{self, entries, inside},
    lease::{self, Acquired, Renewal},
    object_lock,
};

/// One sink's part of a job's commit to a table.
pub struct ObjectCommit {
    table: Location,
    job: JobId,
    of_sink: String,
    outcome: CommitOutcome,
    /// `None` if the commit needs no more changes to the table.
    renewal: Option<Renewal>,
}

impl ObjectCommit {
    /// Takes the lock, and writes the manifest that `plan` returns, unless an earlier call got further. Also
    /// returns whether the job has anything left in the table's hidden directories.
    pub async fn begin(
        table: Location,
        job: JobId,
        of_sink: &str,
        outcome: CommitOutcome,
        plan: impl Future<Output = Result<Manifest>>,
    ) -> Result<(Self, bool)> {
        let of_sink = inside(&job_folders::staging(&table.path, job), file_name(of_sink));
        let mut commit = Self { table, job, of_sink, outcome, renewal: None };
        let (table, file_system, of_sink) =
            (&commit.table, commit.table.file_system.as_ref(), &commit.of_sink);
        let is_confirmed = commit.is_confirmed().await?;
        let is_unfinished = match is_confirmed {
            true => object_lock::is_held_by(table, job).await?,
            false => is_staged(table, job).await?,
        };
        if !is_unfinished {
            return Ok((commit, is_confirmed));
        }
        let renewal = loop {
            match object_lock::acquire(table, job).await? {
                Acquired::Held(renewal) => break renewal,
                Acquired::Abandoned(other) => take_over(table, other).await?,
            }
        };
        if Manifest::find(file_system, of_sink).await?.is_none()
            && !commit.is_confirmed().await?
            && is_staged(table, job).await?
        {
            let written = planning::write_manifest(table, of_sink, plan).await;
            // If another leader has finished meanwhile, this manifest may replace the job's own files.
            if !object_lock::is_held_by(table, job).await? {
                let is_confirmed = commit.is_confirmed().await?;
                delete_hidden(table, job).await?;
                return Ok((commit, is_confirmed));
            }
            written?;
        }
        commit.renewal = Some(renewal);
        Ok((commit, true))
    }

    /// Fails if the commit was undone.
    async fn is_confirmed(&self) -> Result<bool> {
        match decision::latest(&self.table, self.job).await? {
            Some(Decision::Abort) => Err(lease::undone_commit(&self.table)),
            decision => Ok(decision.is_some()),
        }
    }

    /// What the job's later sinks overwrite never becomes visible.
    async fn publish(&self) -> Result<()> {
        let (table, file_system) = (&self.table, self.table.file_system.as_ref());
        let manifests = manifests(table, self.job).await?;
        let mut from_own = manifests.iter().skip_while(|(of_sink, _)| *of_sink != self.of_sink);
        let Some((_, manifest)) = from_own.next() else { return Ok(()) };
        // Success files go first, so that an incomplete partition never looks complete.
        let names = manifest.replaced.iter().enumerate().filter(|(_, name)| manifest.is_success_file(name));
        let kept = |index| format!("{}/{REPLACED}/{index}", self.of_sink);
        file_system
            .publish(names.map(|(index, name)| (inside(&table.path, name), kept(index))).collect())
            .await?;
        let files = manifest.files_by_partition.values().flatten();
        let files =
            files.filter(|file| !from_own.clone().any(|(_, later)| later.overwrites(&file.partition)));
        move_once(file_system, files.map(|file| (file.staged.clone(), final_path(table, file))).collect())
            .await
    }
}

#[async_trait]
impl UndoableCommit for ObjectCommit {
    async fn apply(&self) -> Result<CommitOutcome> {
        if self.renewal.is_some()
            && !self.is_confirmed().await?
            && let Err(error) = self.publish().await
        {
            return self.is_confirmed().await.and(Err(error));
        }
        Ok(self.outcome)
    }

    async fn confirm(&self) -> Result<()> {
        if self.renewal.is_none() {
            return Ok(());
        }
        let mut replaced = Vec::new();
        for (_, manifest) in manifests(&self.table, self.job).await? {
            replaced.extend(manifest.replaced.iter().filter(|name| !manifest.is_success_file(name)).cloned());
        }
        decision::decide(&self.table, self.job, Step::Confirm, Decision::Commit { replaced }).await?;
        self.is_confirmed().await.map(drop)
    }

    async fn clean_up(self: Box<Self>) -> Result<()> {
        let Self { table, job, renewal, .. } = *self;
        if renewal.is_some()
            && let Some(commit) = decision::latest(&table, job).await?
        {
            let Decision::Commit { replaced } = decision::decide(&table, job, Step::Finish, commit).await?
            else {
                return Err(lease::undone_commit(&table));
            };
            finish(&table, job, &replaced)
                .await
                .map_err(|error| error.with_advice(&unfinished(&table, job)))?;
        }
        drop(renewal);
        delete_hidden(&table, job).await?;
        decision::delete(&table, job).await
    }
}

/// Undoes the commit of a job that fails, even if this table's part is confirmed.
pub async fn undo(table: &Location, job: JobId) -> Result<()> {
    let undoing = async {
        // Without the lock the commit is over, and other jobs may have built on it.
        let is_held = object_lock::is_held_by(table, job).await?;
        Ok::<_, Error>(finish_or_undo(table, job, is_held, is_held).await? && is_held)
    };
    match undoing.await.map_err(|error| error.with_advice(&what_is_left(table, job)))? {
        false => Ok(()),
        true => Err(Error::Invalid(format!(
            "the commit to `{}` was finished instead of undone, because it had begun to delete the files that \
             it replaces; the table has the job's rows",
            table.url()
        ))),
    }
}

/// Deletes the job's staged files. A commit that has begun is first undone, or finished if it is confirmed.
pub async fn abort(table: &Location, job: JobId) -> Result<()> {
    if !manifests(table, job).await?.is_empty() {
        let is_held = object_lock::is_held_by(table, job).await?;
        finish_or_undo(table, job, is_held, false)
            .await
            .map_err(|error| error.with_advice(&what_is_left(table, job)))?;
    }
    delete_hidden(table, job).await?;
    decision::delete(table, job).await
}

/// Ends the commit of a job whose lock has expired. The decisions stay: that job may still be alive, and another
/// job that takes over at the same time would find none, and decide to abort a commit that stands.
async fn take_over(table: &Location, job: JobId) -> Result<()> {
    tracing::warn!(%job, table = table.url(), "taking over the lock of a job whose commit has stopped");
    finish_or_undo(table, job, true, false).await.map(drop)
}

/// Decides an unfinished commit, carries the decision out and releases the lock. Returns whether the commit
/// stands.
async fn finish_or_undo(
    table: &Location,
    job: JobId,
    is_held: bool,
    even_if_confirmed: bool,
) -> Result<bool> {
    if !is_staged(table, job).await? {
        return object_lock::release(table, job).await.map(|()| false);
    }
    let decision = match decision::decide(table, job, Step::Confirm, Decision::Abort).await? {
        Decision::Abort => Decision::Abort,
        _ if even_if_confirmed => decision::decide(table, job, Step::Finish, Decision::Abort).await?,
        commit => decision::decide(table, job, Step::Finish, commit).await?,
    };
    match &decision {
        Decision::Commit { replaced } if is_held => finish(table, job, replaced).await?,
        Decision::Commit { .. } => {}
        Decision::Abort => {
            for (of_sink, manifest) in manifests(table, job).await? {
                restore(table, &of_sink, &manifest).await?;
                warn(&format!(
                    "a commit to `{}` was undone, but a request that was under way may still add a file or \
                     remove a success file; delete any file named `{}*` that appears",
                    table.url(),
                    staging::file_prefix(job)
                ));
            }
        }
    }
    delete_hidden(table, job).await.map(|()| decision != Decision::Abort)
}

async fn finish(table: &Location, job: JobId, replaced: &[String]) -> Result<()> {
    let (file_system, manifests) = (table.file_system.as_ref(), manifests(table, job).await?);
    // An abort deletes the manifests and then its decision, which a former leader may then make anew.
    if manifests.is_empty() {
        return Ok(());
    }
    file_system.delete_files(&Vec::from_iter(replaced.iter().map(|name| inside(&table.path, name)))).await?;
    for (_, manifest) in manifests {
        write_success_files(table, &manifest).await?;
        let empty = manifest.files_by_partition.iter().filter(|(_, files)| files.is_empty());
        let empty: Vec<_> = empty.map(|(partition, _)| inside(&table.path, partition)).collect();
        concurrently(empty.iter().map(|folder| file_system.create_dirs(folder)).collect()).await?;
    }
    Ok(())
}

async fn restore(table: &Location, of_sink: &str, manifest: &Manifest) -> Result<()> {
    let file_system = table.file_system.as_ref();
    // The staged files go first, so that a former leader can publish no more of them.
    let mut writers = entries(file_system, of_sink).await?;
    writers.retain(|entry| entry.is_dir && entry.name() != REPLACED);
    concurrently(writers.iter().map(|folder| file_system.delete(&folder.path)).collect()).await?;
    let files = manifest.files_by_partition.values().flatten();
    file_system.delete_files(&Vec::from_iter(files.map(|file| final_path(table, file)))).await?;
    move_once(
        file_system,
        Vec::from_iter(manifest.kept(table, of_sink).await?.into_iter().map(|(to, from)| (from, to))),
    )
    .await
}

async fn delete_hidden(table: &Location, job: JobId) -> Result<()> {
    object_lock::release(table, job).await?;
    table.file_system.delete(&job_folders::staging(&table.path, job)).await
}

async fn is_staged(table: &Location, job: JobId) -> Result<bool> {
    // A listing by level would show the empty directories that Azure's hierarchical namespace keeps.
    let staging = job_folders::staging(&table.path, job);
    Ok(table.file_system.status(&staging).await?.is_some_and(|found| found.is_dir))
}

async fn manifests(table: &Location, job: JobId) -> Result<Vec<(String, Manifest)>> {
    Manifest::all(table.file_system.as_ref(), &job_folders::staging(&table.path, job)).await
}

fn what_is_left(table: &Location, job: JobId) -> String {
    format!(
        "so `{}` may show new files, named `{}*`, beside the old ones. When the cause is corrected, {}",
        table.url(),
        staging::file_prefix(job),
        lease::undo_advice(table, job)
    )
}

fn unfinished(table: &Location, job: JobId) -> String {
    format!(
        "so other programs may see replaced files in `{}` and miss its success files, until the table's next \
         commit finishes that of job `{job}`",
        table.url()
    )
}
