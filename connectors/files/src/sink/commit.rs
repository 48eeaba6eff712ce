//! Commits staged files by renaming them into the table. Every step is idempotent.
//!
//! The commit at the end of a job first writes a manifest, and guarantees the following:
//!
//! - Until the manifest exists, nothing is visible and `abort` removes everything. Once it exists, the commit
//!   is always rolled forward.
//! - INSERT INTO: files appear one at a time, each of them complete.
//! - INSERT OVERWRITE of a partition: local file systems swap the old and new directories atomically. HDFS
//!   needs two renames. Between them the partition is missing, but it never mixes old and new files.
//! - INSERT OVERWRITE of an unpartitioned table: the staging directory is inside the table, so a swap is
//!   impossible. The old files are moved out first, then the new ones are moved in. A concurrent reader may
//!   see only some of the files, but never old and new ones together.

use std::collections::{BTreeMap, BTreeSet};

use futures::{StreamExt as _, stream::FuturesUnordered};
use thalweg_connector_core::{
    error::{Error, Result},
    storage::{
        FileSystem, Location, RefusedMove, file_name, listing::is_hidden, parent, registry::FileSystems,
    },
    writer::CommitOutcome,
};
use thalweg_graph::{
    JobId,
    table::{Committable, SinkDescriptor},
};

use super::{
    aliases,
    committable::StagedFiles,
    manifest::{Manifest, Replace, folder_of},
    staging,
    success_files::{commit_partitions, write_success_file},
};
use crate::{options::FilesystemOptions, partition};

/// The maximum number of partitions or files that are worked on at once.
const CONCURRENCY: usize = 16;

/// Commits the staged files at the end of a job, or resumes a commit that was interrupted.
pub async fn commit(
    file_systems: &FileSystems,
    job: JobId,
    sink: &SinkDescriptor,
    committables: &[Committable],
) -> Result<CommitOutcome> {
    let options = FilesystemOptions::of(&sink.table)?;
    let location = file_systems.locate(&options.path)?;
    let file_system = location.file_system.as_ref();
    let staged = committables.iter().map(StagedFiles::decode).collect::<Result<Vec<_>>>()?;
    let Some(staging) = staged.first().map(|files| files.staging.clone()) else {
        return Ok(CommitOutcome::default());
    };
    let manifest = match Manifest::find(file_system, &staging).await? {
        Some(manifest) => manifest,
        None => {
            let planned = plan(&location, job, sink, &options, staged).await?;
            if is_done(file_system, &staging, &planned).await? {
                clean_up(file_system, &planned, &staging).await;
                return Ok(outcome(&planned));
            }
            planned.write_or_load(file_system, &staging).await?
        }
    };
    apply_manifest(file_system, &staging, &manifest).await?;
    clean_up(file_system, &manifest, &staging).await;
    Ok(outcome(&manifest))
}

/// Commits the files prepared for a checkpoint, then writes success files for the complete partitions.
///
/// Each file takes one rename, so the call is idempotent. There is no manifest: the caller must keep the
/// committables until the call succeeds.
pub async fn commit_checkpoint(
    file_systems: &FileSystems,
    sink: &SinkDescriptor,
    committables: &[Committable],
) -> Result<CommitOutcome> {
    let options = FilesystemOptions::of(&sink.table)?;
    let location = file_systems.locate(&options.path)?;
    let file_system = location.file_system.as_ref();
    let mut files_by_partition = BTreeMap::<String, Vec<_>>::new();
    let (mut progress, mut staging) = (Vec::new(), None);
    for committable in committables {
        let staged = StagedFiles::decode(committable)?;
        if let Some(reported) = staged.progress {
            progress.push(reported);
            staging = Some(staged.staging);
        }
        for file in staged.files {
            files_by_partition.entry(file.partition.clone()).or_default().push(file);
        }
    }
    let mut outcome = CommitOutcome::default();
    let mut moves = Vec::new();
    for (partition, files) in &files_by_partition {
        for file in files {
            outcome.files += 1;
            outcome.rows += file.rows;
            outcome.bytes += file.bytes;
            let folder = folder_of(&location.path, partition);
            let to = format!("{}/{}", folder.trim_end_matches('/'), file_name(&file.staged));
            moves.push((file.staged.clone(), to));
        }
    }
    move_once(file_system, moves).await?;
    if let (Some(success_file), Some(staging)) = (&options.success_file, staging) {
        commit_partitions(&location, &staging, &options.partition_commit, success_file, &progress).await?;
    }
    Ok(outcome)
}

/// Rolls back a checkpoint's commit, because its rows will be replayed. The call is idempotent.
///
/// Success files are deleted before data files, so that an incomplete partition never looks complete.
pub async fn roll_back(
    file_systems: &FileSystems,
    sink: &SinkDescriptor,
    committables: &[Committable],
) -> Result<()> {
    let options = FilesystemOptions::of(&sink.table)?;
    let location = file_systems.locate(&options.path)?;
    let staged = committables.iter().map(StagedFiles::decode).collect::<Result<Vec<_>>>()?;
    let inside = |partition: &str, name: &str| {
        let folder = folder_of(&location.path, partition);
        format!("{}/{name}", folder.trim_end_matches('/'))
    };
    if let Some(success_file) = &options.success_file {
        // If a writer reports no progress, nothing would recreate its success files, so keep them.
        for StagedFiles { files, progress, .. } in &staged {
            let Some(progress) = progress else { continue };
            let partitions = progress.announced.iter().chain(files.iter().map(|file| &file.partition));
            for partition in partitions.collect::<BTreeSet<_>>() {
                location.file_system.delete(&inside(partition, success_file)).await?;
            }
        }
    }
    for file in staged.iter().flat_map(|staged| &staged.files) {
        location.file_system.delete(&inside(&file.partition, file_name(&file.staged))).await?;
    }
    Ok(())
}

/// Deletes the job's staged files. A commit that has a manifest is finished first, because part of it may
/// already be visible.
pub async fn abort(file_systems: &FileSystems, job: JobId, sink: &SinkDescriptor) -> Result<()> {
    let options = FilesystemOptions::of(&sink.table)?;
    let location = file_systems.locate(&options.path)?;
    let file_system = location.file_system.as_ref();
    let folder = staging::of_job(&location.path, job);
    let sinks = match file_system.list(&folder).await {
        Err(Error::NotFound { .. }) => return Ok(()),
        sinks => sinks?,
    };
    for sink in sinks.into_iter().filter(|sink| sink.is_dir) {
        if let Some(manifest) = Manifest::find(file_system, &sink.path).await? {
            tracing::warn!(%job, table = location.path, "finishing a commit that was decided before the job was aborted");
            apply_manifest(file_system, &sink.path, &manifest).await?;
        }
    }
    file_system.delete(&folder).await
}

async fn plan(
    location: &Location,
    job: JobId,
    sink: &SinkDescriptor,
    options: &FilesystemOptions,
    staged: Vec<StagedFiles>,
) -> Result<Manifest> {
    let mut files_by_partition = BTreeMap::<String, Vec<_>>::new();
    for file in staged.into_iter().flat_map(|files| files.files) {
        files_by_partition.entry(file.partition.clone()).or_default().push(file);
    }
    let keys = &sink.table.partition_keys;
    let is_static = keys.iter().all(|key| sink.static_partition.contains_key(key));
    let replace = match (sink.overwrite, keys.is_empty()) {
        (false, _) => Replace::Nothing,
        (true, true) => {
            let own = files_by_partition.values().flatten().map(|file| file_name(&file.staged)).collect();
            Replace::Entries(old_names(location, own).await?)
        }
        (true, false) => {
            // A static partition is overwritten even if the query produced no rows.
            if is_static && files_by_partition.is_empty() {
                let values: Vec<_> = keys.iter().map(|key| sink.static_partition[key].clone()).collect();
                let folder = partition::folder(keys, &values, &options.default_partition_name);
                files_by_partition.entry(folder).or_default();
            }
            let partitions: Vec<_> = files_by_partition.keys().cloned().collect();
            for alias in
                aliases::find(location, &sink.table, &options.default_partition_name, &partitions).await?
            {
                files_by_partition.entry(alias).or_default();
            }
            Replace::Partitions
        }
    };
    Ok(Manifest {
        job,
        table_path: location.path.clone(),
        files_by_partition,
        replace,
        success_file: options.success_file.clone(),
    })
}

/// Lists the entries that an overwrite replaces. The job's `own` files are in the table already if an earlier
/// call died while it deleted the staging directory, after the manifest was gone.
async fn old_names(location: &Location, own: BTreeSet<&str>) -> Result<Vec<String>> {
    match location.file_system.list(&location.path).await {
        Err(Error::NotFound { .. }) => Ok(Vec::new()),
        entries => {
            let names = entries?.into_iter().map(|entry| entry.name().to_owned());
            Ok(names.filter(|name| !is_hidden(name) && !own.contains(name.as_str())).collect())
        }
    }
}

/// Returns whether an earlier call finished the commit: the staging directory is gone and all files are in
/// place.
async fn is_done(file_system: &dyn FileSystem, staging: &str, manifest: &Manifest) -> Result<bool> {
    if file_system.status(staging).await?.is_some() {
        return Ok(false);
    }
    for (partition, file) in manifest.files() {
        let path = manifest.final_path(partition, file);
        if file_system.status(&path).await?.is_none() {
            return Err(missing_staged_file(file_system, &file.staged));
        }
    }
    Ok(true)
}

fn missing_staged_file(file_system: &dyn FileSystem, staged: &str) -> Error {
    Error::Invalid(format!(
        "the staged file `{}` is gone and was not moved into the table; did something else delete it? Nothing can be \
         committed without it: run the statement again",
        file_system.url(staged)
    ))
}

fn outcome(manifest: &Manifest) -> CommitOutcome {
    let mut outcome = CommitOutcome::default();
    for (_, file) in manifest.files() {
        outcome.files += 1;
        outcome.rows += file.rows;
        outcome.bytes += file.bytes;
    }
    outcome
}

async fn apply_manifest(file_system: &dyn FileSystem, staging: &str, manifest: &Manifest) -> Result<()> {
    file_system.create_dirs(&manifest.table_path).await?;
    match &manifest.replace {
        Replace::Nothing => move_into_place(file_system, manifest).await?,
        Replace::Entries(names) => {
            let old = format!("{staging}/old");
            file_system.create_dirs(&old).await?;
            for name in names {
                let from = format!("{}/{name}", manifest.table_path.trim_end_matches('/'));
                move_away(file_system, &from, &format!("{old}/{name}")).await?;
            }
            move_into_place(file_system, manifest).await?;
        }
        Replace::Partitions => {
            let partitions = manifest.files_by_partition.keys().enumerate();
            let steps = partitions
                .map(|(number, name)| replace_partition(file_system, staging, manifest, number, name));
            concurrently(steps.collect()).await?;
        }
    }
    let Some(success_file) = &manifest.success_file else { return Ok(()) };
    let folders: Vec<_> =
        manifest.files_by_partition.keys().map(|partition| manifest.folder(partition)).collect();
    concurrently(folders.iter().map(|folder| write_success_file(file_system, folder, success_file)).collect())
        .await
}

/// After a failure, starts no more steps but lets the others end, so that none stops between two renames.
async fn concurrently(steps: Vec<impl Future<Output = Result<()>>>) -> Result<()> {
    let mut waiting = steps.into_iter();
    let mut running: FuturesUnordered<_> = waiting.by_ref().take(CONCURRENCY).collect();
    let mut outcome = Ok(());
    while let Some(ended) = running.next().await {
        outcome = outcome.and(ended);
        running.extend(waiting.next().filter(|_| outcome.is_ok()));
    }
    outcome
}

async fn move_into_place(file_system: &dyn FileSystem, manifest: &Manifest) -> Result<()> {
    let moves =
        manifest.files().map(|(partition, file)| (file.staged.clone(), manifest.final_path(partition, file)));
    move_once(file_system, moves.collect()).await
}

/// Renames files, each from the first path to the second. Succeeds if an earlier call already did.
async fn move_once(file_system: &dyn FileSystem, moves: Vec<(String, String)>) -> Result<()> {
    let check = |RefusedMove { from, to, error }| async move {
        match (file_system.status(&from).await?.is_some(), file_system.status(&to).await?.is_some()) {
            (false, true) => Ok(()),
            (false, false) => Err(missing_staged_file(file_system, &from)),
            _ => Err(error),
        }
    };
    concurrently(file_system.rename_all(moves).await?.into_iter().map(check).collect()).await
}

/// Moves an entry that is about to be deleted. Succeeds if it is gone, and leaves a newer entry of the same
/// name alone. A former leader may be making the same move.
pub async fn move_away(file_system: &dyn FileSystem, from: &str, to: &str) -> Result<()> {
    match file_system.rename(from, to).await {
        Err(Error::NotFound { .. } | Error::AlreadyExists { .. }) => Ok(()),
        outcome => outcome,
    }
}

/// Replaces a partition's directory with one that holds the new files. The old directory moves into staging.
async fn replace_partition(
    file_system: &dyn FileSystem,
    staging: &str,
    manifest: &Manifest,
    number: usize,
    partition: &str,
) -> Result<()> {
    let folder = manifest.folder(partition);
    let (new, old) = (format!("{staging}/new/{number}"), format!("{staging}/old/{number}"));
    let files = &manifest.files_by_partition[partition];
    if let Some(first) = files.first()
        && file_system.status(&manifest.final_path(partition, first)).await?.is_some()
    {
        return Ok(());
    }
    if files.is_empty() {
        file_system.create_dirs(&new).await?;
    }
    let moves = files.iter().map(|file| (file.staged.clone(), format!("{new}/{}", file_name(&file.staged))));
    move_once(file_system, moves.collect()).await?;
    let existed = file_system.status(&folder).await?.is_some();
    if existed && !files.is_empty() && file_system.exchange(&new, &folder).await? {
        return Ok(());
    }
    if existed && file_system.status(&old).await?.is_none() {
        file_system.create_dirs(parent(&old)).await?;
        file_system.rename(&folder, &old).await?;
    }
    if file_system.status(&folder).await?.is_none() {
        file_system.create_dirs(parent(&folder)).await?;
        file_system.rename(&new, &folder).await?;
    }
    Ok(())
}

/// Only logs a failure: the rows are visible, and running a failed statement again would double them.
async fn clean_up(file_system: &dyn FileSystem, Manifest { job, table_path, .. }: &Manifest, staging: &str) {
    if let Err(error) = remove_staging(file_system, table_path, *job, staging).await {
        tracing::warn!(%job, staging, error = error.chain(), "a staging directory is left behind");
    }
}

async fn remove_staging(
    file_system: &dyn FileSystem,
    table_path: &str,
    job: JobId,
    staging: &str,
) -> Result<()> {
    file_system.delete(staging).await?;
    let of_job = staging::of_job(table_path, job);
    match file_system.list(&of_job).await {
        Ok(others) if others.is_empty() => file_system.delete(&of_job).await,
        Ok(_) | Err(Error::NotFound { .. }) => Ok(()),
        Err(error) => Err(error),
    }
}
