//! Chooses the `.slt` files of each configuration.
//!
//! A file runs embedded, and in one of its other configurations, which its name decides. With
//! `THALWEG_SQL_MATRIX` it runs in all of them. So do the files whose paths contain a word of
//! `THALWEG_SQL_FILES`, which limits a test to those. `THALWEG_SQL_DIR` gives every test another directory.

use std::{
    env,
    path::{Path, PathBuf},
};

use thalweg_integration::{checkout, docs};

use self::Configuration::*;

const SQL_DIR: &str = "THALWEG_SQL_DIR";
const SQL_FILES: &str = "THALWEG_SQL_FILES";

const STREAMING_PATHS: &[&str] = &["window", "updating", "join"];
/// These test how queries are planned, so the slow runs that test state leave them out.
const PLAIN_STREAMING_PATHS: &[&str] = &["nested", "sets", "optimizer/random.slt"];

/// A way to run a file.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Configuration {
    Embedded,
    Parallel,
    Pipelined,
    Blocking,
    EmbeddedStreams,
    ParallelStreams,
    PipelinedStreams,
    StateOnDisk,
    MiniBatches,
    Stopped,
    Crashed,
}

pub fn is_whole_matrix() -> bool {
    env::var_os("THALWEG_SQL_MATRIX").is_some()
}

pub fn names_files() -> bool {
    [SQL_DIR, SQL_FILES].iter().any(|name| env::var_os(name).is_some())
}

pub fn files(configuration: Configuration) -> Vec<PathBuf> {
    let other_folder = env::var_os(SQL_DIR).map(PathBuf::from);
    let folder = other_folder.clone().unwrap_or_else(|| checkout::integration("sql"));
    let mut files = docs::files(&folder, "slt");
    if other_folder.is_none() {
        files.retain(|file| configurations(file.strip_prefix(&folder).unwrap()).contains(&configuration));
    }
    if let Ok(words) = env::var(SQL_FILES) {
        files.retain(|file| words.split_whitespace().any(|word| file.to_string_lossy().contains(word)));
        assert!(!files.is_empty(), "no file of this test matches `{SQL_FILES}={words}`");
    }
    assert!(!files.is_empty(), "there are no .slt files for {configuration:?}");
    files
}

fn configurations(name: &Path) -> Vec<Configuration> {
    let is_in = |paths: &[&str]| paths.iter().any(|path| name.starts_with(path));
    let mut embedded = vec![Embedded];
    let mut others = vec![Parallel, Pipelined, Blocking];
    if is_in(STREAMING_PATHS) || is_in(PLAIN_STREAMING_PATHS) {
        embedded.push(EmbeddedStreams);
        others.push(ParallelStreams);
    }
    if is_in(STREAMING_PATHS) {
        others.extend([PipelinedStreams, StateOnDisk, MiniBatches, Stopped, Crashed]);
    }
    if !is_whole_matrix() && !names_files() {
        let hash = crc32fast::hash(name.as_os_str().as_encoded_bytes());
        others = vec![others[hash as usize % others.len()]];
    }
    [embedded, others].concat()
}
