//! Serves the listings of many directories from one flat listing, on a file system that has such listings.
//!
//! An object store lists 1,000 files of any depth in one request, but a flat listing cannot leave directories
//! out. So a caller that needs only some directories spends a few pages on the flat listing, in proportion to
//! the requests that it is about to make anyway. Until the flat listing is complete, directories are listed
//! singly.

use std::collections::{HashMap, HashSet};

use super::{FileStatus, FileSystem, parent};
use crate::error::Result;

/// Pages come one after another, whereas directories are listed concurrently.
const FOLDERS_PER_PAGE: usize = 4;

/// The directories below one base.
pub struct FlatListing<'a> {
    file_system: &'a dyn FileSystem,
    base: &'a str,
    token: Option<String>,
    is_complete: bool,
    files: usize,
    /// The entries of each directory, in any order.
    folders: HashMap<String, Vec<FileStatus>>,
    empty_files: HashSet<String>,
}

impl<'a> FlatListing<'a> {
    /// Lists nothing yet.
    pub fn new(file_system: &'a dyn FileSystem, base: &'a str) -> Self {
        let (folders, empty_files) = (HashMap::new(), HashSet::new());
        Self { file_system, base, token: None, is_complete: false, files: 0, folders, empty_files }
    }

    /// Lists everything, for a caller that needs all directories.
    pub async fn complete(&mut self) -> Result<()> {
        self.prepare(usize::MAX).await
    }

    /// Lists further pages, for a caller that is about to ask for so many directories.
    pub async fn prepare(&mut self, folders: usize) -> Result<()> {
        for _ in 0..folders.div_ceil(FOLDERS_PER_PAGE) {
            if self.is_complete || !self.file_system.is_object_store() {
                break;
            }
            let page = self.file_system.list_flat(self.base, self.token.clone()).await?;
            (self.is_complete, self.token) = (page.next.is_none(), page.next);
            self.files += page.files.len();
            self.empty_files
                .extend(page.files.iter().filter(|file| file.bytes == 0).map(|file| file.path.clone()));
            page.files.into_iter().for_each(|file| self.add(file));
        }
        Ok(())
    }

    /// Returns the number of files on the pages so far.
    pub fn files(&self) -> usize {
        self.files
    }

    /// Returns whether [`list`](Self::list) needs no request.
    pub fn is_complete(&self) -> bool {
        self.is_complete
    }

    /// Returns whether another tool's directory marker, the object `<path>/`, may exist. A flat listing shows
    /// a marker as an empty file, and the listing of a single directory does not show it.
    pub fn may_have_marker(&self, path: &str, is_dir: bool) -> bool {
        if self.is_complete { self.empty_files.contains(path) } else { is_dir }
    }

    /// Like [`FileSystem::list`], for the base or a directory below it. One that does not exist may count as
    /// empty.
    pub async fn list(&self, folder: &str) -> Result<Vec<FileStatus>> {
        if !self.is_complete {
            return self.file_system.list(folder).await;
        }
        // Other tools mark a directory by an empty object of its name.
        let is_marker =
            |entry: &FileStatus| !entry.is_dir && entry.bytes == 0 && self.folders.contains_key(&entry.path);
        let entries = self.folders.get(folder).into_iter().flatten();
        let mut entries: Vec<_> = entries.filter(|entry| !is_marker(entry)).cloned().collect();
        entries.sort_unstable();
        Ok(entries)
    }

    /// Adds a file, and the directories that lead to it.
    fn add(&mut self, mut entry: FileStatus) {
        loop {
            let folder = parent(&entry.path).to_owned();
            let entries = self.folders.entry(folder.clone()).or_default();
            entries.push(entry);
            if entries.len() > 1 || folder.len() <= self.base.len() {
                return;
            }
            entry = FileStatus::folder(folder);
        }
    }
}
