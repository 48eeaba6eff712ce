//! Stores the artifacts uploaded through `/jars`: SQL scripts and zip archives of scripts. Uploads are
//! atomic, and the number and size of artifacts are limited.
//!
//! A standalone JobManager uses a local directory, which survives a restart if `web.upload.dir` is set. A
//! quorum uses a shared directory (see `shared`), so that every leader finds the artifacts. There the local
//! directory holds only uploads in progress.
//!
//! The executables of programs come through the same routes, and have a store of their own in `executables`.

pub mod error;
pub mod executables;
mod name;
mod scripts;
mod shared;

use std::{
    collections::BTreeMap,
    fs::{self, File},
    io::Cursor,
    os::unix::fs::DirBuilderExt as _,
    path::{Path, PathBuf},
    sync::{Arc, OnceLock},
    time::UNIX_EPOCH,
};

use parking_lot::Mutex;
use tempfile::{TempDir, TempPath};
use thalweg_graph::{Options, options, options::InvalidValue};
use tokio::io::AsyncWriteExt as _;

pub use self::{error::Error, name::is_uploaded_by, shared::SharedArtifacts};

use thalweg_scheduler_core::clock::Timestamp;

/// File name prefix of uploads in progress.
const PARTIAL_PREFIX: &str = ".upload-";

/// The metadata of an uploaded file.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Artifact {
    /// The REST API's `jarid`, which is also the name of the stored file.
    pub id: String,
    /// The client's file name, sanitized.
    pub name: String,
    pub uploaded: Timestamp,
    pub bytes: u64,
    /// The names of the SQL scripts in the file.
    pub scripts: Vec<String>,
}

/// Stores artifacts and enforces the `web.upload.*` limits.
pub struct ArtifactStore {
    is_open: bool,
    file_bytes_max: u64,
    total_bytes_max: u64,
    files_max: u32,
    folder: Folder,
    /// The shared directory, if this JobManager is a member of a quorum.
    shared: Option<SharedArtifacts>,
    known: Mutex<Index>,
}

/// The store's local directory.
enum Folder {
    /// Configured by `web.upload.dir`.
    Configured(PathBuf),
    /// A temporary directory, created under this path on first use and deleted on drop.
    Temporary(PathBuf, OnceLock<TempDir>),
}

#[derive(Default)]
struct Index {
    artifacts: BTreeMap<String, Artifact>,
    /// `files` and `bytes` count both stored artifacts and uploads in progress.
    files: u32,
    bytes: u64,
}

impl ArtifactStore {
    /// Opens the store and indexes the artifacts in its local directory. A quorum member passes `shared`.
    pub fn open(config: &Options, shared: Option<SharedArtifacts>) -> Result<Self, InvalidValue> {
        let given: String = config.get(&options::UPLOAD_DIR)?;
        let folder = if given.is_empty() || shared.is_some() {
            let folders = config.tmp_dirs()?;
            Folder::Temporary(folders.into_iter().next().unwrap_or_else(std::env::temp_dir), OnceLock::new())
        } else {
            Folder::Configured(PathBuf::from(given))
        };
        let store = Self {
            is_open: config.get(&options::SUBMIT_ENABLE)?,
            file_bytes_max: config.get(&options::UPLOAD_MAX_SIZE)?.0,
            total_bytes_max: config.get(&options::UPLOAD_MAX_TOTAL_SIZE)?.0,
            files_max: config.get(&options::UPLOAD_MAX_FILES)?,
            known: Mutex::default(),
            folder,
            shared,
        };
        if let Folder::Configured(folder) = &store.folder {
            store.known.lock().read(folder);
        }
        Ok(store)
    }

    /// Returns whether artifacts are enabled (`web.submit.enable`).
    pub fn is_open(&self) -> bool {
        self.is_open
    }

    /// Returns the size limit of one upload (`web.upload.max-size`).
    pub fn file_bytes_max(&self) -> u64 {
        self.file_bytes_max
    }

    /// Returns all artifacts, newest first.
    pub async fn list(&self) -> Result<Vec<Artifact>, Error> {
        self.refresh().await?;
        let mut artifacts: Vec<Artifact> = self.known.lock().artifacts.values().cloned().collect();
        artifacts.sort_by_key(|artifact| std::cmp::Reverse(artifact.uploaded));
        Ok(artifacts)
    }

    /// Starts an upload. `given` is the client's file name, which is sanitized here.
    pub async fn begin(self: &Arc<Self>, given: &str) -> Result<Upload, Error> {
        self.check_enabled()?;
        let name = name::sanitized(given)?;
        self.refresh().await?;
        self.reserve(1, 0)?;
        // Releases the reservation if a later step fails.
        let reservation = Reservation { store: self.clone(), bytes: 0, is_held: true };
        let store = self.clone();
        let (file, path) = blocking(move || {
            let folder = store.folder()?;
            let made = tempfile::Builder::new().prefix(PARTIAL_PREFIX).tempfile_in(folder);
            made.map(|file| file.into_parts()).map_err(|error| folder_error(folder, error))
        })
        .await?;
        Ok(Upload { name, file: tokio::fs::File::from_std(file), path, reservation })
    }

    /// Deletes an artifact and releases its share of the limits.
    pub async fn remove(&self, id: &str) -> Result<(), Error> {
        self.refresh().await?;
        let unknown = || Error::Unknown(id.to_owned());
        let removed = self.known.lock().remove(id).ok_or_else(unknown)?;
        if let Some(shared) = &self.shared {
            // If this fails, the next refresh adds the artifact to the index again.
            return Ok(shared.remove(&removed.id).await?);
        }
        let path = self.folder()?.join(&removed.id);
        // Not an error for the client: the file may have been deleted externally.
        if let Err(error) = tokio::fs::remove_file(&path).await {
            tracing::warn!(path = %path.display(), %error, "cannot delete an artifact's file");
        }
        Ok(())
    }

    /// Reads the script `wanted` from an artifact. The default is its only script, or else `main.sql`.
    pub async fn script(&self, id: &str, wanted: Option<&str>) -> Result<String, Error> {
        self.refresh().await?;
        let unknown = || Error::Unknown(id.to_owned());
        let Artifact { id, name, scripts, .. } =
            self.known.lock().artifacts.get(id).cloned().ok_or_else(unknown)?;
        let script = scripts::choose(&scripts, &name, wanted)?.to_owned();
        if let Some(shared) = &self.shared {
            let file = Cursor::new(shared.read(&id).await?.ok_or_else(unknown)?);
            return blocking(move || scripts::read(file, &name, &script)).await;
        }
        let path = self.folder()?.join(id);
        blocking(move || scripts::read(open(&path, &name)?, &name, &script)).await
    }

    /// Updates the index with the artifacts that other members have added or removed. Fails if artifacts are
    /// disabled.
    async fn refresh(&self) -> Result<(), Error> {
        self.check_enabled()?;
        let Some(shared) = &self.shared else { return Ok(()) };
        let known: Vec<String> = self.known.lock().artifacts.keys().cloned().collect();
        let (new, gone) = shared.diff(&known).await?;
        let mut known = self.known.lock();
        gone.iter().for_each(|id| drop(known.remove(id)));
        new.into_iter().for_each(|artifact| known.add(artifact));
        Ok(())
    }

    /// Renames a complete upload to its final name and syncs the directory.
    fn persist(&self, path: TempPath, id: &str) -> Result<(), Error> {
        let folder = self.folder()?;
        path.persist_noclobber(folder.join(id)).map_err(|error| folder_error(folder, error.error))?;
        let synced = File::open(folder).and_then(|folder| folder.sync_all());
        synced.map_err(|error| folder_error(folder, error))
    }

    fn check_enabled(&self) -> Result<(), Error> {
        if self.is_open { Ok(()) } else { Err(Error::Off) }
    }

    /// Returns the local directory, creating it if needed. A configured directory is created with access for
    /// its owner only.
    fn folder(&self) -> Result<&Path, Error> {
        match &self.folder {
            Folder::Configured(folder) => {
                let made = fs::DirBuilder::new().recursive(true).mode(0o700).create(folder);
                made.map(|()| folder.as_path()).map_err(|error| folder_error(folder, error))
            }
            Folder::Temporary(within, own) => {
                if own.get().is_none() {
                    let made = tempfile::Builder::new().prefix("thalweg-uploads-").tempdir_in(within);
                    // If another thread wins the race, its directory is used and this one is deleted.
                    let _ = own.set(made.map_err(|error| folder_error(within, error))?);
                }
                Ok(own.get().expect("made above").path())
            }
        }
    }

    fn reserve(&self, files: u32, bytes: u64) -> Result<(), Error> {
        let mut known = self.known.lock();
        let (all_files, all_bytes) = (known.files + files, known.bytes + bytes);
        if all_files > self.files_max || all_bytes > self.total_bytes_max {
            return Err(Error::NoRoom { files: self.files_max, bytes: self.total_bytes_max });
        }
        (known.files, known.bytes) = (all_files, all_bytes);
        Ok(())
    }
}

impl Index {
    /// Indexes the artifacts in a directory. Deletes incomplete uploads and ignores unrelated files.
    fn read(&mut self, folder: &Path) {
        for entry in fs::read_dir(folder).into_iter().flatten().flatten() {
            let (path, file) = (entry.path(), entry.file_name());
            let Some(id) = file.to_str() else { continue };
            if id.starts_with(PARTIAL_PREFIX) {
                // A leftover file does no harm.
                let _ = fs::remove_file(&path);
                continue;
            }
            let (Some(name), Ok(metadata)) = (name::of_id(id), entry.metadata()) else { continue };
            match open(&path, name).and_then(|file| scripts::list(file, name)) {
                Ok(scripts) => {
                    let modified = metadata.modified().ok().and_then(|at| at.duration_since(UNIX_EPOCH).ok());
                    let uploaded = Timestamp(modified.unwrap_or_default().as_millis() as u64);
                    let (id, name, bytes) = (id.to_owned(), name.to_owned(), metadata.len());
                    self.add(Artifact { id, name, uploaded, bytes, scripts });
                }
                Err(error) => {
                    tracing::warn!(path = %path.display(), %error, "skipped an unreadable artifact")
                }
            }
        }
    }

    /// Adds an artifact. One that a concurrent refresh has already added is not counted twice.
    fn add(&mut self, artifact: Artifact) {
        let bytes = artifact.bytes;
        if self.artifacts.insert(artifact.id.clone(), artifact).is_none() {
            self.files += 1;
            self.bytes += bytes;
        }
    }

    fn remove(&mut self, id: &str) -> Option<Artifact> {
        let removed = self.artifacts.remove(id)?;
        self.release(removed.bytes);
        Some(removed)
    }

    /// Releases the quota of one removed artifact or ended upload.
    fn release(&mut self, bytes: u64) {
        self.files -= 1;
        self.bytes -= bytes;
    }
}

/// An upload in progress. Dropping it before [`Upload::finish`] deletes the partial file.
pub struct Upload {
    name: String,
    file: tokio::fs::File,
    path: TempPath,
    reservation: Reservation,
}

/// The quota reserved for an upload: one file and the bytes received so far. Released on drop.
struct Reservation {
    store: Arc<ArtifactStore>,
    bytes: u64,
    is_held: bool,
}

impl Reservation {
    /// Replaces the reservation with the finished artifact, under one lock.
    fn commit(mut self, artifact: Artifact) {
        let mut known = self.store.known.lock();
        known.release(self.bytes);
        known.add(artifact);
        drop(known);
        self.is_held = false;
    }
}

impl Drop for Reservation {
    fn drop(&mut self) {
        if self.is_held {
            self.store.known.lock().release(self.bytes);
        }
    }
}

impl Upload {
    /// Appends a chunk, or fails if it would exceed a size limit.
    pub async fn write(&mut self, bytes: &[u8]) -> Result<(), Error> {
        let store = &self.reservation.store;
        let length = self.reservation.bytes + bytes.len() as u64;
        if length > store.file_bytes_max {
            return Err(Error::TooLarge { max: store.file_bytes_max });
        }
        store.reserve(0, bytes.len() as u64)?;
        self.reservation.bytes = length;
        self.file.write_all(bytes).await.map_err(|error| folder_error(&self.path, error))
    }

    /// Validates and stores the upload. On success the artifact is durable and can be run.
    pub async fn finish(mut self, owner: Option<&str>) -> Result<Artifact, Error> {
        let flushed = self.file.flush().await;
        flushed.map_err(|error| folder_error(&self.path, error))?;
        let synced = self.file.sync_all().await;
        synced.map_err(|error| folder_error(&self.path, error))?;
        let Upload { name, file, path, reservation } = self;
        drop(file);
        let store = reservation.store.clone();
        let (path, name, scripts) = blocking(move || {
            let scripts = scripts::list(open(&path, &name)?, &name)?;
            Ok((path, name, scripts))
        })
        .await?;
        let id = name::new_id(&name, owner);
        let uploaded = Timestamp::wall();
        let bytes = reservation.bytes;
        let artifact = Artifact { id, name, uploaded, bytes, scripts };
        match &store.shared {
            Some(shared) => {
                let file = tokio::fs::read(&path).await.map_err(|error| folder_error(&path, error))?;
                shared.store(&artifact, file.into()).await?;
            }
            None => {
                let (store, id) = (store.clone(), artifact.id.clone());
                blocking(move || store.persist(path, &id)).await?;
            }
        }
        reservation.commit(artifact.clone());
        Ok(artifact)
    }
}

fn open(path: &Path, name: &str) -> Result<File, Error> {
    // The likely cause is that the artifact was removed concurrently.
    File::open(path).map_err(|_| Error::Unknown(name.to_owned()))
}

fn folder_error(folder: &Path, source: std::io::Error) -> Error {
    Error::Folder { folder: folder.display().to_string(), source }
}

async fn blocking<T: Send + 'static>(
    work: impl FnOnce() -> Result<T, Error> + Send + 'static,
) -> Result<T, Error> {
    tokio::task::spawn_blocking(work).await.unwrap_or_else(|error| {
        // A panic while parsing an untrusted file must fail only this request.
        Err(Error::Archive { name: "the artifact".to_owned(), reason: error.to_string() })
    })
}

#[cfg(test)]
mod tests;
