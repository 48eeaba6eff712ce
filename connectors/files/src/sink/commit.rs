//! The commit at the end of a job, which changes a table completely or not at all. Every step is idempotent.
//!
//! 1. *Begin* takes the table's lock, checks the commit and writes its manifest. Nothing is visible.
//! 2. *Apply* moves replaced entries into the staging directory, and staged files into the table. A partition
//!    never has old and new files together, and its directory stays in place.
//! 3. *Confirm* writes the success files and renames the staging directory.
//! 4. *Clean up* releases the lock, and deletes the replaced entries.
//!
//! A new leader repeats the steps. Before the last one, `undo` can restore the table. A table on an object
//! store has the steps of `object_commit` instead.

use std::collections::BTreeMap;

use async_trait::async_trait;
use thalweg_connector_core::{
    connector::UndoableCommit,
    error::Result,
    storage::{FileSystem, Location, concurrently, file_name, parent},
    writer::CommitOutcome,
};
use thalweg_graph::{
    JobId,
    table::{Committable, SinkDescriptor},
};

use super::{
    committable::{StagedFile, StagedFiles},
    manifest::{Manifest, REPLACED, final_path, folder_of},
    moves::{missing_staged_file, move_away, move_once},
    object_commit::ObjectCommit,
    planning,
    success_files::write_success_files,
    undo::undo_abandoned,
};
use crate::{
    commit_lock,
    job_folders::{JobFolders, entries, exists, inside},
    lease::{self, Acquired, Renewal},
};

/// A job's commit to one table. It covers all sinks of the job that write to the table.
struct TableCommit {
    table: Location,
    job: JobId,
    folders: JobFolders,
    /// The job's directory that has the staged files. Workers may resolve a relative path in their own way.
    written: String,
    outcome: CommitOutcome,
    renewal: Option<Renewal>,
}

/// Begins the commit of an INSERT. Returns `None` if checkpoints have committed all its files.
pub async fn begin_insert(
    table: Location,
    job: JobId,
    sink: &SinkDescriptor,
    committables: &[Committable],
) -> Result<Option<Box<dyn UndoableCommit>>> {
    let staged = committables.iter().map(StagedFiles::decode).collect::<Result<Vec<_>>>()?;
    let Some(StagedFiles { staging, .. }) = staged.first() else { return Ok(None) };
    let file_system = table.file_system.as_ref();
    let files: Vec<_> = staged.iter().flat_map(|staged| &staged.files).collect();
    let plan = async {
        if !file_system.is_object_store() {
            collect_from_earlier_release(file_system, staging, &files).await?;
        }
        planning::of_insert(&table, sink, &staged).await
    };
    begin(&table, job, staging, &staged, plan).await.map(Some)
}

/// Takes the table's lock, and writes the manifest that `plan` returns, unless an earlier call got further.
/// `of_sink` is the sink's staging directory.
pub async fn begin(
    table: &Location,
    job: JobId,
    of_sink: &str,
    staged: &[StagedFiles],
    plan: impl Future<Output = Result<Manifest>>,
) -> Result<Box<dyn UndoableCommit>> {
    let (file_system, outcome) = (table.file_system.as_ref(), StagedFiles::outcome(staged));
    let (commit, has_folders): (Box<dyn UndoableCommit>, _) = if file_system.is_object_store() {
        let (commit, has_folders) = ObjectCommit::begin(table.clone(), job, of_sink, outcome, plan).await?;
        (Box::new(commit), has_folders)
    } else {
        let commit = TableCommit::begin(table.clone(), job, of_sink, outcome, plan).await?;
        let has_folders = commit.renewal.is_some() || exists(file_system, &commit.folders.committed).await?;
        (Box::new(commit), has_folders)
    };
    // Without its directories, the job has either cleaned up after its commit or lost its files.
    if !has_folders {
        for file in staged.iter().flat_map(|staged| &staged.files) {
            if !exists(file_system, &final_path(table, file)).await? {
                return Err(missing_staged_file(file_system, &file.staged));
            }
        }
    }
    Ok(commit)
}

/// Earlier releases gathered a partition's files in `new/<n>` on their way into the table. Moves them back, so
/// that a leader of this release can finish such a commit.
async fn collect_from_earlier_release(
    file_system: &dyn FileSystem,
    staging: &str,
    files: &[&StagedFile],
) -> Result<()> {
    for folder in entries(file_system, &inside(staging, "new")).await? {
        for entry in entries(file_system, &folder.path).await? {
            if let Some(file) = files.iter().find(|file| file_name(&file.staged) == entry.name()) {
                move_away(file_system, &entry.path, &file.staged).await?;
            }
        }
    }
    Ok(())
}

impl TableCommit {
    async fn begin(
        table: Location,
        job: JobId,
        of_sink: &str,
        outcome: CommitOutcome,
        plan: impl Future<Output = Result<Manifest>>,
    ) -> Result<Self> {
        let (folders, written) = (JobFolders::of(&table, job), parent(of_sink).to_owned());
        let mut commit = Self { table, job, folders, written, outcome, renewal: None };
        if !commit.is_open().await? {
            return Ok(commit);
        }
        let renewal = loop {
            match commit_lock::acquire(&commit.table, job).await? {
                Acquired::Held(renewal) => break renewal,
                Acquired::Abandoned(other) => undo_abandoned(&commit.table, other).await?,
            }
        };
        let file_system = commit.file_system();
        let of_sink = inside(&commit.folders.staging, file_name(of_sink));
        if !exists(file_system, &Manifest::path(&of_sink)).await? && commit.is_open().await? {
            let written = planning::write_manifest(&commit.table, &of_sink, plan).await;
            // If another leader has got further meanwhile, this manifest may replace the job's own files.
            if exists(file_system, &commit.folders.committed).await?
                || commit_lock::is_lost_by(&commit.table, job).await?
            {
                commit.check_not_undone().await?;
                file_system.delete(&commit.folders.staging).await?;
                return Ok(commit);
            }
            written?;
        }
        commit.renewal = Some(renewal);
        Ok(commit)
    }

    fn file_system(&self) -> &dyn FileSystem {
        self.table.file_system.as_ref()
    }

    /// Returns whether the commit has yet to be confirmed. Fails if it was undone.
    async fn is_open(&self) -> Result<bool> {
        let is_staged = exists(self.file_system(), &self.written).await?;
        self.check_not_undone().await?;
        Ok(is_staged && !exists(self.file_system(), &self.folders.committed).await?)
    }

    async fn check_not_undone(&self) -> Result<()> {
        match exists(self.file_system(), &self.folders.aborted).await? {
            true => Err(lease::undone_commit(&self.table)),
            false => Ok(()),
        }
    }

    /// Applies one sink's manifest. What the job's `later` sinks overwrite never becomes visible.
    async fn apply_manifest(
        &self,
        of_sink: &str,
        manifest: &Manifest,
        later: &[(String, Manifest)],
    ) -> Result<()> {
        let (table, file_system) = (&self.table, self.file_system());
        let mut leaving_by_partition = BTreeMap::<_, Vec<_>>::new();
        for (index, name) in manifest.replaced.iter().enumerate() {
            let partition = Some(folder_of(name)).filter(|folder| {
                manifest.files_by_partition.contains_key(*folder) && !manifest.is_success_file(name)
            });
            let to = format!("{of_sink}/{REPLACED}/{index}");
            leaving_by_partition.entry(partition).or_default().push((inside(&table.path, name), to));
        }
        // Success files go first, so that an incomplete partition never looks complete.
        move_all_away(file_system, leaving_by_partition.remove(&None).unwrap_or_default()).await?;
        let (mut added, mut overwrites) = (Vec::new(), Vec::new());
        for (partition, files) in &manifest.files_by_partition {
            let is_superseded = later.iter().any(|(_, later)| later.overwrites(partition));
            let files = files.iter().filter(|_| !is_superseded);
            let arriving: Vec<_> = files.map(|file| (file.staged.clone(), final_path(table, file))).collect();
            match leaving_by_partition.remove(&Some(partition.as_str())) {
                Some(leaving) => overwrites.push(async move {
                    move_all_away(file_system, leaving).await?;
                    move_once(file_system, arriving).await
                }),
                None if arriving.is_empty() => {
                    file_system.create_dirs(&inside(&table.path, partition)).await?
                }
                None => added.extend(arriving),
            }
        }
        concurrently(overwrites).await?;
        move_once(file_system, added).await
    }
}

async fn move_all_away(file_system: &dyn FileSystem, moves: Vec<(String, String)>) -> Result<()> {
    concurrently(moves.iter().map(|(from, to)| move_away(file_system, from, to)).collect()).await.map(drop)
}

#[async_trait]
impl UndoableCommit for TableCommit {
    async fn apply(&self) -> Result<CommitOutcome> {
        let manifests = Manifest::all(self.file_system(), &self.folders.staging).await?;
        for (index, (of_sink, manifest)) in manifests.iter().enumerate() {
            if let Err(error) = self.apply_manifest(of_sink, manifest, &manifests[index + 1..]).await {
                return self.check_not_undone().await.and(Err(error));
            }
        }
        Ok(self.outcome)
    }

    async fn confirm(&self) -> Result<()> {
        let (file_system, JobFolders { staging, committed, .. }) = (self.file_system(), &self.folders);
        for (_, manifest) in Manifest::all(file_system, staging).await? {
            write_success_files(&self.table, &manifest).await?;
        }
        move_away(file_system, staging, committed).await?;
        self.check_not_undone().await
    }

    async fn clean_up(self: Box<Self>) -> Result<()> {
        let Self { table, job, folders, written, renewal, .. } = *self;
        let file_system = table.file_system.as_ref();
        drop(renewal);
        // An undo needs the lock, so none can follow and find only some of the replaced entries.
        commit_lock::release(&table, job).await?;
        file_system.delete(&written).await?;
        file_system.delete(&folders.committed).await
    }
}
