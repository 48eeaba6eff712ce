//! Reads, writes and deletes checkpoint manifests and the state files they list, on any file system.

use std::collections::BTreeSet;

use bytes::Bytes;
use thalweg_graph::{
    CheckpointId, FailureKind, JobId,
    checkpoint::{CompletedCheckpoint, Manifest},
};

use crate::{
    error::{Error, Result},
    storage::{Location, concurrently, file_name, parent, registry::FileSystems},
};

/// The manifest's file name within a checkpoint directory, the same as in Flink.
pub const MANIFEST: &str = "_metadata";

/// An empty file beside a savepoint's manifest, which says that the savepoint's output was committed.
pub const COMMITTED: &str = "_committed";

/// An empty file beside a manifest, which says that another job has started from it.
pub const CONTINUED: &str = "_continued";

/// A file beside a manifest, with the id of the first job that has opened a sink from it.
const RESTORED_BY: &str = "_restored-by";

/// With a savepoint's id, the name of a file in its job's checkpoint directory that holds the savepoint's URL.
const SAVEPOINT_LINK: &str = "_savepoint-";

/// Writes a manifest atomically. An existing manifest counts as success, because it comes from an earlier try
/// whose response was lost.
pub async fn write(file_systems: &FileSystems, url: &str, manifest: &Manifest) -> Result<()> {
    let location = file_systems.locate_state(url)?;
    let text = serde_json::to_vec(manifest).map_err(|error| Error::Internal(error.to_string()))?;
    match location.file_system.create_if_absent(&location.path, Bytes::from(text)).await {
        Err(Error::AlreadyExists { .. }) => Ok(()),
        outcome => outcome,
    }
}

/// Reads a manifest. `url` may name the manifest file or its directory.
pub async fn read(file_systems: &FileSystems, url: &str) -> Result<Manifest> {
    let location = file_systems.locate_state(url)?;
    let path = match location.file_system.status(&location.path).await? {
        None => return Err(Error::NotFound { path: location.url() }),
        Some(status) if status.is_dir => format!("{}/{MANIFEST}", location.path.trim_end_matches('/')),
        Some(_) => location.path.clone(),
    };
    let text = location.file_system.read(&path).await?;
    let corrupt = |source| Error::Corrupt {
        path: location.file_system.url(&path),
        format: "checkpoint",
        source: Box::new(source),
    };
    let mut manifest: Manifest = serde_json::from_slice(&text).map_err(corrupt)?;
    if manifest.version > Manifest::VERSION {
        return Err(Error::Unsupported(format!(
            "the checkpoint `{}` is of version {} and this build reads versions up to {}; use the build that wrote it, or a later one",
            location.file_system.url(&path),
            manifest.version,
            Manifest::VERSION
        )));
    }
    if manifest.savepoint {
        relocate(&mut manifest, &location.file_system.url(parent(&path)));
    }
    Ok(manifest)
}

/// Classifies an error of [`read`]. If the manifest is damaged or gone, an older checkpoint may still work.
pub fn failure_kind(error: &Error) -> FailureKind {
    match error {
        Error::NotFound { .. } | Error::Corrupt { .. } => FailureKind::StateLost,
        other => other.kind(),
    }
}

/// Points a savepoint's manifest at the files in `folder`. It holds the URLs under which they were written,
/// and the savepoint may have been moved or copied since.
fn relocate(manifest: &mut Manifest, folder: &str) {
    for (_, subtask) in &mut manifest.subtasks {
        let chunks = subtask.operators.iter_mut().flat_map(|operator| &mut operator.chunks);
        let sink_files = subtask.sink.iter_mut().flat_map(|sink| &mut sink.files);
        for url in chunks.map(|chunk| &mut chunk.file).chain(sink_files.map(|file| &mut file.file)) {
            *url = format!("{folder}/state/{}", file_name(url));
        }
    }
}

/// Creates the empty file `marker` beside a manifest. `url` may name the manifest file or its directory.
pub async fn mark(file_systems: &FileSystems, url: &str, marker: &str) -> Result<()> {
    let Location { file_system, path } = locate_marker(file_systems, url, marker)?;
    file_system.create(&path).await?.close().await
}

/// Returns whether [`mark`] has created `marker`.
pub async fn is_marked(file_systems: &FileSystems, url: &str, marker: &str) -> Result<bool> {
    let Location { file_system, path } = locate_marker(file_systems, url, marker)?;
    Ok(file_system.status(&path).await?.is_some())
}

/// Records that `job` writes rows from this state on. Returns whether no other job has done so.
pub async fn claim_restore(file_systems: &FileSystems, url: &str, job: JobId) -> Result<bool> {
    let Location { file_system, path } = locate_marker(file_systems, url, RESTORED_BY)?;
    let id = Bytes::from(job.to_string());
    match file_system.create_if_absent(&path, id.clone()).await {
        Err(Error::AlreadyExists { .. }) => Ok(file_system.read(&path).await? == id),
        outcome => outcome.map(|()| true),
    }
}

fn locate_marker(file_systems: &FileSystems, url: &str, marker: &str) -> Result<Location> {
    file_systems.locate_state(&format!("{}/{marker}", folder_of(url)))
}

fn folder_of(url: &str) -> &str {
    let url = url.trim_end_matches('/');
    if file_name(url) == MANIFEST { parent(url) } else { url }
}

/// Checks that every file listed in the manifest exists and is not truncated.
pub async fn check(file_systems: &FileSystems, manifest: &Manifest) -> Result<()> {
    let chunks = manifest.subtasks.iter().flat_map(|(_, subtask)| &subtask.operators);
    let mut needed = std::collections::BTreeMap::<&str, u64>::new();
    for chunk in chunks.flat_map(|operator| &operator.chunks) {
        let end = needed.entry(&chunk.file).or_default();
        *end = (*end).max(chunk.offset + chunk.bytes);
    }
    for file in manifest.sink_files() {
        let end = needed.entry(&file.file).or_default();
        *end = (*end).max(file.bytes);
    }
    let checks = needed.into_iter().map(|(file, bytes)| check_file(file_systems, file, bytes));
    concurrently(checks.collect()).await.map(drop)
}

async fn check_file(file_systems: &FileSystems, file: &str, bytes: u64) -> Result<()> {
    let location = file_systems.locate_state(file)?;
    match location.file_system.status(&location.path).await? {
        None => Err(Error::NotFound { path: file.to_owned() }),
        Some(status) if status.bytes < bytes => {
            Err(Error::Invalid(format!("`{file}` has {} bytes and {bytes} were written", status.bytes)))
        }
        Some(_) => Ok(()),
    }
}

/// Deletes a checkpoint and its files, except for files that the checkpoints in `kept` still reference.
pub async fn remove(file_systems: &FileSystems, url: &str, kept: &[String]) -> Result<()> {
    let location = file_systems.locate_state(url)?;
    let old = match read(file_systems, url).await {
        // The state files of an unreadable manifest stay until the job's directory is deleted.
        Err(Error::NotFound { .. } | Error::Corrupt { .. }) => {
            return location.file_system.delete(parent(&location.path)).await;
        }
        manifest => manifest?,
    };
    let mut needed = BTreeSet::new();
    for url in kept {
        needed.extend(read(file_systems, url).await?.files().map(str::to_owned));
    }
    location.file_system.delete(parent(&location.path)).await?;
    delete_files(file_systems, old.files().filter(|file| !needed.contains(*file)).collect()).await
}

async fn delete_files(file_systems: &FileSystems, urls: BTreeSet<&str>) -> Result<()> {
    let files = urls.into_iter().map(|url| file_systems.locate_state(url)).collect::<Result<Vec<_>>>()?;
    for files in files.chunk_by(|one, other| one.file_system.root() == other.file_system.root()) {
        let paths: Vec<_> = files.iter().map(|file| file.path.clone()).collect();
        files[0].file_system.delete_files(&paths).await?;
    }
    Ok(())
}

/// Deletes a savepoint and its files. `url` may name the manifest file or its directory.
///
/// Fails for a checkpoint, because its job owns it.
pub async fn dispose(file_systems: &FileSystems, url: &str) -> Result<()> {
    let manifest = read(file_systems, url).await?;
    if !manifest.savepoint {
        return Err(Error::Invalid(format!(
            "`{url}` is a checkpoint of job `{}` and not a savepoint: its job owns and deletes it",
            manifest.job
        )));
    }
    // Delete only what belongs to the savepoint. It may have been moved into a directory with other files.
    let Location { file_system, path } = file_systems.locate_state(folder_of(url))?;
    delete_files(file_systems, manifest.files().collect()).await?;
    for name in [COMMITTED, CONTINUED, RESTORED_BY, MANIFEST] {
        file_system.delete(&format!("{path}/{name}")).await?;
    }
    for folder in [format!("{path}/state"), path] {
        if file_system.list(&folder).await.is_ok_and(|entries| entries.is_empty()) {
            file_system.delete(&folder).await?;
        }
    }
    Ok(())
}

/// Returns whether a job's checkpoint directory holds at least one completed checkpoint.
pub async fn has_checkpoints(file_systems: &FileSystems, url: &str) -> Result<bool> {
    Ok(list(file_systems, url).await?.iter().any(|found| !found.savepoint))
}

/// Records in a job's checkpoint directory that its savepoint `id` is in the directory `url`.
pub async fn link_savepoint(
    file_systems: &FileSystems,
    folder: &str,
    id: CheckpointId,
    url: &str,
) -> Result<()> {
    let Location { file_system, path } =
        file_systems.locate_state(&format!("{folder}/{SAVEPOINT_LINK}{id}"))?;
    match file_system.create_if_absent(&path, Bytes::from(folder_of(url).to_owned())).await {
        Err(Error::AlreadyExists { .. }) => Ok(()),
        outcome => outcome,
    }
}

/// Returns the completed checkpoints and the linked savepoints in a job's checkpoint directory, oldest first.
pub async fn list(file_systems: &FileSystems, url: &str) -> Result<Vec<CompletedCheckpoint>> {
    let Location { file_system, path } = file_systems.locate_state(url)?;
    let entries = match file_system.list(&path).await {
        Err(Error::NotFound { .. }) => return Ok(Vec::new()),
        entries => entries?,
    };
    let mut found = Vec::new();
    for entry in entries {
        let name = file_name(&entry.path);
        let id_after = |prefix: &str| name.strip_prefix(prefix)?.parse::<u64>().ok().map(CheckpointId);
        if let Some(checkpoint) = id_after(SAVEPOINT_LINK) {
            let link = file_system.read(&entry.path).await?;
            let manifest = format!("{}/{MANIFEST}", String::from_utf8_lossy(&link));
            found.push(CompletedCheckpoint { checkpoint, manifest, savepoint: true });
        } else if let Some(checkpoint) = id_after("chk-")
            && file_system.status(&format!("{}/{MANIFEST}", entry.path)).await?.is_some()
        {
            let manifest = format!("{url}/{name}/{MANIFEST}");
            found.push(CompletedCheckpoint { checkpoint, manifest, savepoint: false });
        }
    }
    found.sort_by_key(|completed| completed.checkpoint);
    Ok(found)
}

/// Deletes a job's checkpoint directory recursively.
///
/// Manifests are deleted oldest first, so a crash halfway leaves either the newest checkpoint or none.
/// Restoring from an older one would duplicate rows that are already committed.
pub async fn remove_folder(file_systems: &FileSystems, url: &str) -> Result<()> {
    let location = file_systems.locate_state(url)?;
    let file_system = &location.file_system;
    let entries = match file_system.list(&location.path).await {
        Err(Error::NotFound { .. }) => return Ok(()),
        entries => entries?,
    };
    for folder in oldest_first(entries.iter().map(|entry| entry.path.as_str())) {
        file_system.delete(&format!("{folder}/{MANIFEST}")).await?;
    }
    file_system.delete(&location.path).await
}

/// Returns the `chk-<id>` directories, sorted by checkpoint id.
fn oldest_first<'a>(folders: impl Iterator<Item = &'a str>) -> Vec<&'a str> {
    let number = |folder: &str| folder.rsplit('/').next()?.strip_prefix("chk-")?.parse::<u64>().ok();
    let mut numbered: Vec<(u64, &str)> =
        folders.filter_map(|folder| Some((number(folder)?, folder))).collect();
    numbered.sort_unstable();
    numbered.into_iter().map(|(_, folder)| folder).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_newest_checkpoint_is_deleted_last() {
        let folders = ["/c/job/chk-10", "/c/job/chk-9", "/c/job/shared", "/c/job/chk-11", "/c/job/chk-x"];
        assert_eq!(oldest_first(folders.into_iter()), ["/c/job/chk-9", "/c/job/chk-10", "/c/job/chk-11"]);
    }

    #[tokio::test]
    async fn removing_a_checkpoint_directory_is_recursive_and_idempotent() {
        let folder = tempfile::tempdir().unwrap();
        let job = folder.path().join("job");
        for name in ["chk-1", "chk-2", "taskowned"] {
            std::fs::create_dir_all(job.join(name)).unwrap();
            std::fs::write(job.join(name).join("file"), "x").unwrap();
        }
        std::fs::write(job.join("chk-2").join(MANIFEST), "{}").unwrap();
        let file_systems = FileSystems::default();
        let url = format!("file://{}", job.display());
        assert!(has_checkpoints(&file_systems, &url).await.unwrap());
        std::fs::remove_file(job.join("chk-2").join(MANIFEST)).unwrap();
        assert!(!has_checkpoints(&file_systems, &url).await.unwrap(), "a checkpoint needs a manifest");
        for _ in 0..2 {
            remove_folder(&file_systems, &url).await.unwrap();
            assert!(!job.exists());
        }
    }
}
