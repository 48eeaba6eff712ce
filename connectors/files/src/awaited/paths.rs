//! Finds the paths that match a glob, and the files under them.
//!
//! As in a shell, a wildcard passes over hidden names. So `/in/*/_SUCCESS` finds success files, but none in a
//! staging directory.

use std::sync::Arc;

use thalweg_connector_core::{
    condition::{Found, IsKnown},
    error::{Error, Result},
    storage::{
        FileStatus,
        glob::{Glob, is_glob, part_matches},
        listing::{is_hidden, is_in_use},
        registry::FileSystems,
    },
};

use super::walk::{Walk, folders, join};

/// Returns the files and directories that match a path or glob, sorted by path.
pub async fn paths(
    file_systems: &Arc<FileSystems>,
    pattern: &str,
    is_known: IsKnown<'_>,
) -> Result<Vec<Found>> {
    let mut search = Search::open(file_systems, pattern).await?;
    let mut matches = search.matches(is_known).await?;
    // The listing of an object store gives a directory no time, so a new directory would pass for an old one.
    let is_undated = |entry: &mut FileStatus| {
        entry.is_dir && entry.modified_ms == 0 && !is_known(&search.as_written(&entry.path), &[])
    };
    let undated = matches.extract_if(.., is_undated).map(|entry| entry.path).collect();
    matches.extend(search.walk.statuses(undated).await?.into_iter().flatten());
    Ok(search.found(matches))
}

/// Returns the files that match a path or glob and the visible files under the directories that do, sorted by
/// path.
pub async fn files(file_systems: &Arc<FileSystems>, pattern: &str) -> Result<Vec<Found>> {
    let mut search = Search::open(file_systems, pattern).await?;
    let mut entries = search.matches(&|_, _| false).await?;
    entries.extend(search.below(folders(&entries)).await?);
    entries.retain(|entry| !entry.is_dir);
    Ok(search.found(entries))
}

struct Search {
    walk: Walk,
    glob: Glob,
    /// The glob's base as the pattern spells it. It ends in a slash, unless it is the working directory.
    written_base: String,
}

impl Search {
    async fn open(file_systems: &Arc<FileSystems>, pattern: &str) -> Result<Self> {
        let walk = Walk::open(file_systems, pattern).await?;
        // The brackets of an IPv6 address are no wildcard.
        let host_end = pattern.find("://").and_then(|at| Some(at + 3 + pattern[at + 3..].find('/')?));
        let (root, path) = pattern.split_at(host_end.unwrap_or(0));
        let fixed: String = path.split_inclusive('/').take_while(|part| !is_glob(part)).collect();
        let slash = if fixed.is_empty() || fixed.ends_with('/') { "" } else { "/" };
        Ok(Self { glob: Glob::new(&walk.location.path), walk, written_base: format!("{root}{fixed}{slash}") })
    }

    async fn matches(&mut self, is_known: IsKnown<'_>) -> Result<Vec<FileStatus>> {
        let mut matches = Vec::new();
        for parts in self.glob.below_base() {
            if parts.iter().any(|part| part == "." || part == "..") {
                let pattern = self.walk.location.url();
                return Err(Error::Invalid(format!("an alternative in `{pattern}` cannot be `.` or `..`")));
            }
            matches.extend(self.matches_of(&parts, is_known).await?);
        }
        Ok(matches)
    }

    /// Follows one alternative. A literal component is taken on trust until a listing or the end of the path.
    async fn matches_of(&mut self, parts: &[String], is_known: IsKnown<'_>) -> Result<Vec<FileStatus>> {
        let mut paths = vec![self.glob.base.clone()];
        for (index, part) in parts.iter().enumerate() {
            if !is_glob(part) {
                paths = paths.iter().map(|folder| join(folder, part)).collect();
                continue;
            }
            let entries: Vec<FileStatus> = if part == "**" {
                self.below(paths.clone()).await?
            } else {
                let listings = self.walk.listings(std::mem::take(&mut paths)).await?;
                listings.into_iter().flatten().filter(|entry| is_match(part, entry.name())).collect()
            };
            if index + 1 == parts.len() {
                return Ok(entries);
            }
            paths.extend(folders(&entries));
        }
        let (known, unknown): (Vec<_>, Vec<_>) =
            paths.into_iter().partition(|path| is_known(&self.as_written(path), &[]));
        let known = known.into_iter().map(|path| FileStatus { is_dir: false, ..FileStatus::folder(path) });
        Ok(self.walk.statuses(unknown).await?.into_iter().flatten().chain(known).collect())
    }

    /// Returns the visible entries at any depth under some directories.
    async fn below(&mut self, folders: Vec<String>) -> Result<Vec<FileStatus>> {
        self.walk.below(folders, |name| !is_hidden(name) && !is_in_use(name)).await
    }

    fn found(&self, mut entries: Vec<FileStatus>) -> Vec<Found> {
        // EMR marks a directory with an empty object beside it.
        entries.retain(|entry| !entry.path.ends_with("_$folder$"));
        entries.sort_unstable();
        entries.dedup_by(|a, b| a.path == b.path);
        let found = |entry: FileStatus| Found {
            path: self.as_written(&entry.path),
            partition: Vec::new(),
            modified_ms: entry.modified_ms,
        };
        entries.into_iter().map(found).collect()
    }

    fn as_written(&self, path: &str) -> String {
        match path.strip_prefix(&self.glob.base).unwrap_or(path).trim_start_matches('/') {
            "" if self.glob.base != "/" => self.written_base.trim_end_matches('/').to_owned(),
            rest => format!("{}{rest}", self.written_base),
        }
    }
}

fn is_match(pattern: &str, name: &str) -> bool {
    let is_asked_for = pattern.starts_with(['.', '_']) && !name.ends_with("._COPYING_");
    (is_asked_for || !is_hidden(name))
        && (pattern.ends_with(".tmp") || !is_in_use(name))
        && part_matches(pattern, name)
}
