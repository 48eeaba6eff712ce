//! The file operations of workflows. They keep to the allowed paths, and each can be repeated.

use std::collections::{BTreeSet, VecDeque};

use thalweg_plan::step::PathStatus;

use super::{
    FileStatus, Location,
    allowed::BACKUP_DIRECTORY,
    glob::{Glob, is_glob, part_matches},
    parent,
    registry::FileSystems,
};
use crate::error::{Error, Result};

/// Resolves a path that a step changes. A variable without a value must not turn it into the root or the
/// working directory.
pub fn locate(files: &FileSystems, path: &str) -> Result<Location> {
    let location = files.locate(path)?;
    let is_absolute = path.starts_with('/') || path.starts_with("file:/") || path.contains("://");
    if !is_absolute || Glob::new(&location.path).base == "/" {
        return Err(Error::Invalid(format!(
            "a step cannot change `{path}`: expected a URL or an absolute path below the root directory"
        )));
    }
    Ok(location)
}

/// Returns what is at a path or glob.
pub async fn status(files: &FileSystems, path: &str) -> Result<PathStatus> {
    let location = files.locate(path)?;
    let found = matches(files, &location).await?;
    Ok(match found.as_slice() {
        [] => PathStatus::Missing,
        [folder] if folder.is_dir => {
            let entries = location.file_system.list_lossy(&folder.path).await?;
            PathStatus::Directory(entries.iter().map(|entry| entry.bytes).sum())
        }
        [file] => PathStatus::File(file.bytes),
        _ => PathStatus::Several,
    })
}

/// Deletes the files and directories that a path or glob matches.
pub async fn delete(files: &FileSystems, path: &str) -> Result<()> {
    let location = locate(files, path)?;
    let all = matches(files, &location).await?;
    check_no_cluster_files(&location, &all).await?;
    for found in all {
        location.file_system.delete(&found.path).await?;
    }
    Ok(())
}

/// Refuses trees that hold a cluster's staging directory or backup. Those are near the top, so the search is
/// breadth-first, and does not list all partitions of a large table.
async fn check_no_cluster_files(location: &Location, roots: &[FileStatus]) -> Result<()> {
    const LISTINGS_MAX: usize = 1_000;
    let mut folders = VecDeque::from_iter(roots.iter().filter(|root| root.is_dir).cloned());
    let mut listings_left = LISTINGS_MAX.max(folders.len());
    while let Some(folder) = folders.pop_front() {
        if [BACKUP_DIRECTORY, ".thalweg"].contains(&folder.name()) {
            let url = location.url();
            return Err(Error::Invalid(format!(
                "cannot delete or move `{url}`: `{}` belongs to a cluster",
                folder.path
            )));
        }
        if listings_left > 0 {
            listings_left -= 1;
            match location.file_system.list_lossy(&folder.path).await {
                Err(Error::NotFound { .. }) => {}
                listed => folders.extend(listed?.into_iter().filter(|entry| entry.is_dir)),
            }
        }
    }
    Ok(())
}

/// Creates a directory and its parents.
pub async fn create_directory(files: &FileSystems, path: &str) -> Result<()> {
    let location = locate(files, path)?;
    match location.file_system.status(&location.path).await? {
        Some(found) if !found.is_dir => Err(Error::AlreadyExists { path: location.url() }),
        _ => location.file_system.create_dirs(&location.path).await,
    }
}

/// Creates an empty file, or renews the time of one.
pub async fn touch(files: &FileSystems, path: &str) -> Result<()> {
    let location = locate(files, path)?;
    if location.file_system.status(&location.path).await?.is_some_and(|found| found.is_dir || found.bytes > 0)
    {
        return Err(Error::Invalid(format!("`{path}` exists and is not an empty file: delete it first")));
    }
    location.file_system.write_all(vec![(location.path.clone(), Vec::new())]).await
}

/// Renames `source` to `target`, or moves its matches into `target` if that is a directory. Replaces nothing.
/// The source may be gone only if `was_interrupted`, because the earlier attempt may have moved it.
pub async fn rename(files: &FileSystems, source: &str, target: &str, was_interrupted: bool) -> Result<()> {
    let from = locate(files, source)?;
    let to = locate(files, target)?;
    let file_system = &to.file_system;
    let refused = |why: &str| Error::Invalid(format!("cannot move `{source}` to `{target}`: {why}"));
    if file_system.root() != from.file_system.root() || file_system.is_object_store() {
        return Err(refused("both must be on one HDFS or one local disk; copy the rows with INSERT instead"));
    }
    let found = matches(files, &from).await?;
    check_no_cluster_files(&from, &found).await?;
    let existing = file_system.status(&to.path).await?;
    if found.is_empty() {
        if !was_interrupted || existing.is_none() {
            return Err(refused(
                "the source does not exist; if that is expected, test it with `IF PATH_EXISTS(..)`",
            ));
        }
        tracing::warn!("`{source}` does not exist and `{target}` does, so it counts as moved");
        return Ok(());
    }
    let is_folder = existing.is_some_and(|existing| existing.is_dir);
    let mut moves = Vec::new();
    let mut targets = BTreeSet::new();
    for entry in found {
        let path = if is_folder { format!("{}/{}", to.path, entry.name()) } else { to.path.clone() };
        files.locate(&file_system.url(&path))?;
        if !targets.insert(path.clone()) {
            return Err(refused(
                "several matches would get the same path; move distinct names into a directory",
            ));
        }
        if file_system.status(&path).await?.is_some() {
            return Err(refused(&format!("`{path}` exists already; delete it first")));
        }
        moves.push((entry.path, path));
    }
    file_system.create_dirs(parent(&to.path)).await?;
    for (old, new) in moves {
        file_system.rename(&old, &new).await?;
    }
    Ok(())
}

/// Expands a glob as Hadoop does: hidden files match too, and `**` is the same as `*`.
async fn matches(files: &FileSystems, location: &Location) -> Result<Vec<FileStatus>> {
    let file_system = &location.file_system;
    if !is_glob(&location.path) {
        return Ok(Vec::from_iter(file_system.status(&location.path).await?));
    }
    let glob = Glob::new(&location.path);
    let mut all = BTreeSet::new();
    for parts in glob.below_base() {
        let mut level = Vec::from_iter(file_system.status(&glob.base).await?);
        for part in parts {
            level.retain(|entry| entry.is_dir);
            for folder in std::mem::take(&mut level) {
                level.extend(file_system.list(&folder.path).await?);
            }
            level.retain(|entry| part_matches(&part, entry.name()));
        }
        all.extend(level);
    }
    for entry in &all {
        files.locate(&file_system.url(&entry.path))?;
    }
    Ok(Vec::from_iter(all))
}
