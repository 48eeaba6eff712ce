//! Finds the pages of the manual.

use std::{
    fs,
    path::{Path, PathBuf},
};

use crate::checkout::root;

/// Returns the README and the pages in `docs`.
pub fn pages() -> Vec<PathBuf> {
    [vec![root().join("README.md")], files(&root().join("docs"), "md")].concat()
}

/// Returns the files with an extension at any depth of a directory, sorted.
pub fn files(directory: &Path, extension: &str) -> Vec<PathBuf> {
    let paths = fs::read_dir(directory).unwrap().map(|entry| entry.unwrap().path());
    let files = paths.flat_map(|path| if path.is_dir() { files(&path, extension) } else { vec![path] });
    let mut files: Vec<_> =
        files.filter(|file| file.extension().is_some_and(|end| end == extension)).collect();
    files.sort();
    files
}
