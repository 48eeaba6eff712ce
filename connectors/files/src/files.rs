//! Lists a table's files together with their partition values and metadata column values.

use std::{
    cmp::Reverse,
    collections::HashSet,
    sync::atomic::{AtomicBool, Ordering},
};

use futures::future::join_all;
use object_store::{ObjectMeta, ObjectStoreExt as _, path::Path};
use thalweg_connector_core::storage::{
    concurrently,
    hdfs::{BLOCK_UNIT_BYTES, warn_of_open_file},
};
use thalweg_connector_core::{
    error::{Error, Result},
    storage::{
        FileStatus, Location,
        listing::{self, ListingFilter},
    },
};
use thalweg_formats::{FileFormat, parquet, pinned::hash_tail, version::FileVersion};
use thalweg_graph::table::TableDescriptor;

use crate::{commit_lock, metadata, object_lock, options::FilesystemOptions, partition};

/// A data file, with the values that all its rows share.
#[derive(Debug, Clone)]
pub struct TableFile {
    pub status: FileStatus,
    /// The partition values followed by the metadata values, as strings. `None` is NULL.
    pub constants: Vec<Option<String>>,
}

impl TableFile {
    /// Finds a file's partition and metadata values.
    pub(super) fn of(
        status: FileStatus,
        options: &FilesystemOptions,
        table: &TableDescriptor,
    ) -> Result<Self> {
        let name = &options.default_partition_name;
        let mut constants = partition::values_in_path(&status.path, &table.partition_keys, name)?;
        constants.extend(metadata::values(&table.metadata, &status)?);
        Ok(Self { status, constants })
    }

    /// Converts the file's metadata to the form that object stores use.
    pub fn object_meta(&self) -> Result<ObjectMeta> {
        object_meta(&self.status)
    }
}

/// Converts a file's metadata to the form that object stores use.
pub(super) fn object_meta(status: &FileStatus) -> Result<ObjectMeta> {
    let location =
        Path::parse(&status.path).map_err(|error| Error::from_store("read", &status.path, error.into()))?;
    Ok(ObjectMeta {
        location,
        last_modified: FileVersion::of(status).pack(),
        size: status.bytes,
        e_tag: None,
        version: None,
    })
}

/// The number of files whose last bytes are read during planning. Writers append to the newest ones.
const TAILS_MAX: usize = 32;

/// Returns the version of each file.
pub(super) async fn versions(
    location: &Location,
    files: &[TableFile],
    format: FileFormat,
) -> Vec<FileVersion> {
    let mut versions: Vec<_> = files.iter().map(|file| FileVersion::of(&file.status)).collect();
    if location.file_system.is_object_store() || format == FileFormat::Parquet {
        return versions;
    }
    let mut newest: Vec<usize> = (0..files.len()).collect();
    newest.sort_unstable_by_key(|index| Reverse(files[*index].status.modified_ms));
    let reads: Vec<_> = newest.iter().take(TAILS_MAX).map(|index| tail(location, &files[*index])).collect();
    let tails = join_all(reads).await;
    for (index, tail) in newest.into_iter().zip(tails) {
        versions[index].tail = tail;
    }
    versions
}

/// A file that cannot be read is left for its reader to report.
async fn tail(location: &Location, file: &TableFile) -> Option<u64> {
    let file = file.object_meta().ok()?;
    hash_tail(location.file_system.object_store().as_ref(), &file.location, file.size).await.ok()
}

/// Calls `list` at a time when no sink commits to the table. Also returns the paths of the files that a
/// commit has replaced but not deleted yet, which must not be read.
pub async fn between_commits<T, F>(table: &Location, list: impl Fn() -> F) -> Result<(T, HashSet<String>)>
where
    F: Future<Output = Result<T>>,
{
    match table.file_system.is_object_store() {
        true => object_lock::between_commits(table, list).await,
        false => Ok((commit_lock::between_commits(table, list).await?, HashSet::new())),
    }
}

/// Lists the files below a directory, without empty ones and the directories that `filter` leaves out.
pub async fn list_data_files(location: &Location, filter: &dyn ListingFilter) -> Result<Vec<FileStatus>> {
    let mut files = listing::list_filtered(location, filter).await?;
    let may_be_open = files.iter_mut().filter(|file| file.bytes.is_multiple_of(BLOCK_UNIT_BYTES));
    concurrently(may_be_open.map(|file| shorten_if_open(location, file)).collect()).await?;
    files.retain(|file| file.bytes > 0);
    Ok(files)
}

/// How far from its end an open file is searched for a line end.
const TAIL_BYTES: u64 = 1 << 20;

/// An open file is listed with its full blocks only, of which the last ends within a line. The start of that
/// line could pass for a row.
async fn shorten_if_open(Location { file_system, .. }: &Location, file: &mut FileStatus) -> Result<()> {
    if !file_system.is_open(&file.path).await {
        return Ok(());
    }
    if file.bytes > 0 {
        let (path, start) = (object_meta(file)?.location, file.bytes.saturating_sub(TAIL_BYTES));
        let tail = file_system.object_store().get_range(&path, start..file.bytes).await;
        let tail = tail.map_err(|error| Error::from_store("read", &file.path, error))?;
        file.bytes = tail.iter().rposition(|byte| *byte == b'\n').map_or(0, |last| start + last as u64 + 1);
    }
    if file.bytes == 0 {
        warn_of_open_file(&file_system.url(&file.path), 0);
    }
    Ok(())
}

/// Lists enough files to draw a sample from, skipping empty ones. Of very many directories, it enters only a
/// sample.
pub(super) async fn some_statuses(location: &Location) -> Result<Vec<FileStatus>> {
    let sampling = Sampling::default();
    let mut files = listing::list_filtered(location, &sampling).await?;
    files.retain(|file| file.bytes > 0);
    if sampling.has_left_out.into_inner() && files.len() < SAMPLED_FILES_MIN {
        files = listing::list_files(location).await?;
        files.retain(|file| file.bytes > 0);
    }
    Ok(files)
}

/// A sample has more directories than this. With fewer files, many are empty, and all files may fit a sample.
const SAMPLED_FILES_MIN: usize = 512;

#[derive(Default)]
struct Sampling {
    has_left_out: AtomicBool,
}

impl ListingFilter for Sampling {
    fn is_selective(&self) -> bool {
        true
    }

    fn choose(&self, _base: &str, folders: &mut Vec<String>) {
        let sample = parquet::sample(folders.len());
        if sample.len() < folders.len() {
            self.has_left_out.store(true, Ordering::Relaxed);
            folders.sort_unstable();
            *folders = sample.into_iter().map(|position| std::mem::take(&mut folders[position])).collect();
        }
    }
}
