//! Writes local files on tokio's blocking pool, straight from the caller's buffers.

use std::{
    fs::File,
    io::{self, Write as _},
    path::Path,
    sync::Arc,
};

use async_trait::async_trait;
use bytes::Bytes;
use tokio::task::{JoinHandle, spawn_blocking};

use super::{FileWriter, durable};
use crate::error::{Error, Result};

/// The caller goes on while up to this many bytes are written. No memory pool counts them any more.
const BACKGROUND_BYTES_MAX: usize = 4 << 20;
/// The disk starts on a file each time it has grown by this much, which leaves little for `close` to wait for.
const WRITEBACK_BYTES: u64 = 8 << 20;

/// A local file that is being written.
pub struct LocalWriter {
    path: String,
    file: Arc<File>,
    bytes: u64,
    writing: Option<JoinHandle<io::Result<()>>>,
}

impl LocalWriter {
    /// Creates the file and its parent directories.
    pub async fn create(path: &str) -> Result<Self> {
        let owned = path.to_owned();
        let created = spawn_blocking(move || create(&owned)).await;
        let file = created.map_err(|error| Error::from_io("write", path, error.into()))??;
        Ok(Self { path: path.to_owned(), file: Arc::new(file), bytes: 0, writing: None })
    }

    async fn wait(&mut self) -> Result<()> {
        let Some(writing) = &mut self.writing else { return Ok(()) };
        let written = writing.await.unwrap_or_else(|error| Err(error.into()));
        self.writing = None;
        written.map_err(|error| Error::from_io("write", &self.path, error))
    }
}

#[async_trait]
impl FileWriter for LocalWriter {
    async fn write(&mut self, bytes: Bytes) -> Result<()> {
        self.wait().await?;
        let (file, length, start) = (Arc::clone(&self.file), bytes.len(), self.bytes);
        self.bytes += length as u64;
        let whole_steps = |bytes: u64| bytes - bytes % WRITEBACK_BYTES;
        let (from, to) = (whole_steps(start), whole_steps(self.bytes));
        self.writing = Some(spawn_blocking(move || {
            file.as_ref().write_all(&bytes)?;
            if from < to {
                start_writeback(&file, from, to);
            }
            Ok(())
        }));
        if length > BACKGROUND_BYTES_MAX { self.wait().await } else { Ok(()) }
    }

    async fn close(&mut self) -> Result<()> {
        self.wait().await?;
        let (file, path) = (Arc::clone(&self.file), self.path.clone());
        self.writing = Some(spawn_blocking(move || {
            file.sync_data()?;
            durable::sync_parent(Path::new(&path))
        }));
        self.wait().await
    }
}

/// Writes whole files durably, and syncs each of their directories once. Blocks.
pub fn write_files(files: &[(String, Vec<Bytes>)]) -> Result<()> {
    for siblings in files.chunk_by(|one, other| super::parent(&one.0) == super::parent(&other.0)) {
        let first = &siblings[0].0;
        // Only once, so that a directory which a cancelled job has removed does not come back.
        create_parent(first)?;
        for (path, content) in siblings {
            let written = File::create(path).and_then(|mut file| {
                content.iter().try_for_each(|bytes| file.write_all(bytes))?;
                file.sync_data()
            });
            written.map_err(|error| Error::from_io("write", path, error))?;
        }
        durable::sync_parent(Path::new(first)).map_err(|error| Error::from_io("write", first, error))?;
    }
    Ok(())
}

fn create(path: &str) -> Result<File> {
    create_parent(path)?;
    File::create(path).map_err(|error| Error::from_io("write", path, error))
}

fn create_parent(path: &str) -> Result<()> {
    let folder = super::parent(path);
    durable::create_dir_all(Path::new(folder)).map_err(|error| Error::from_io("create folder", folder, error))
}

/// Only a hint: the sync at the end reports any failure.
#[cfg(target_os = "linux")]
fn start_writeback(file: &File, from: u64, to: u64) {
    use std::os::fd::AsRawFd as _;

    let (offset, bytes) = (from.cast_signed(), (to - from).cast_signed());
    // SAFETY: the descriptor is open, and the call takes no pointers.
    unsafe { libc::sync_file_range(file.as_raw_fd(), offset, bytes, libc::SYNC_FILE_RANGE_WRITE) };
}

#[cfg(not(target_os = "linux"))]
fn start_writeback(_file: &File, _from: u64, _to: u64) {}
