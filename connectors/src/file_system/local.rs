//! The `FileSystem` implementation for local disks. Renames and swaps use `renameat2` to be atomic.
//!
//! Every change also syncs the directories that it touches. Syncing a file does not make its name survive a
//! power cut.

use std::{io, path::Path, sync::Arc, time::UNIX_EPOCH};

use async_trait::async_trait;
use bytes::Bytes;
use object_store::{ObjectStore, local::LocalFileSystem};
use tokio::{fs, io::AsyncWriteExt};

use super::{BlockHosts, FileStatus, FileSystem, FileWriter, allowed::Allowed, durable, parent};
use crate::error::{Error, Result};

/// The maximum number of bytes passed to tokio's blocking pool in one write.
const WRITE_BUFFER_BYTES: usize = 1 << 20;

/// The file system of this machine.
#[derive(Debug)]
pub struct Local {
    store: Arc<dyn ObjectStore>,
    /// The allowlist for symbolic link targets. `None` allows any target.
    allowed: Option<Arc<Allowed>>,
}

impl Default for Local {
    fn default() -> Self {
        Self { store: Arc::new(LocalFileSystem::new()), allowed: None }
    }
}

impl Local {
    /// Creates a file system whose listings fail on a symbolic link that points outside `allowed`.
    pub fn within(allowed: Arc<Allowed>) -> Self {
        Self { allowed: Some(allowed), ..Self::default() }
    }

    /// Fails if the entry is a symbolic link that points outside the allowlist.
    async fn check_link(&self, entry: &fs::DirEntry, path: &str) -> Result<()> {
        let Some(allowed) = &self.allowed else { return Ok(()) };
        let is_link = entry.file_type().await.is_ok_and(|kind| kind.is_symlink());
        if is_link && !allowed.admits_link(path) {
            let allowed = allowed.shown();
            return Err(Error::NotAllowed { path: format!("file://{path}"), allowed });
        }
        Ok(())
    }
}

fn file_status(path: &str, metadata: &std::fs::Metadata) -> FileStatus {
    let modified = metadata.modified().ok().and_then(|time| time.duration_since(UNIX_EPOCH).ok());
    FileStatus {
        path: path.to_owned(),
        is_dir: metadata.is_dir(),
        bytes: if metadata.is_dir() { 0 } else { metadata.len() },
        modified_ms: modified.map_or(0, |since| since.as_millis() as i64),
    }
}

#[async_trait]
impl FileSystem for Local {
    fn root(&self) -> &str {
        "file://"
    }

    fn object_store(&self) -> Arc<dyn ObjectStore> {
        Arc::clone(&self.store)
    }

    async fn status(&self, path: &str) -> Result<Option<FileStatus>> {
        match fs::metadata(path).await {
            Ok(metadata) => Ok(Some(file_status(path, &metadata))),
            Err(error) if matches!(error.kind(), io::ErrorKind::NotFound | io::ErrorKind::NotADirectory) => {
                Ok(None)
            }
            Err(error) => Err(Error::from_io("look at", path, error)),
        }
    }

    async fn list(&self, folder: &str) -> Result<Vec<FileStatus>> {
        let failed = |error| Error::from_io("list", folder, error);
        let mut entries = fs::read_dir(folder).await.map_err(failed)?;
        let mut statuses = Vec::new();
        while let Some(entry) = entries.next_entry().await.map_err(failed)? {
            let name = entry.file_name().into_string().map_err(|name| {
                failed(io::Error::new(io::ErrorKind::InvalidData, format!("the name {name:?} is not UTF-8")))
            })?;
            let path = if folder == "/" { format!("/{name}") } else { format!("{folder}/{name}") };
            self.check_link(&entry, &path).await?;
            // Follow symbolic links, and skip files that are deleted during the listing.
            match fs::metadata(&path).await {
                Ok(metadata) => statuses.push(file_status(&path, &metadata)),
                Err(error) if error.kind() == io::ErrorKind::NotFound => {}
                Err(error) => return Err(Error::from_io("look at", &path, error)),
            }
        }
        statuses.sort();
        Ok(statuses)
    }

    async fn create(&self, path: &str) -> Result<Box<dyn FileWriter>> {
        self.create_dirs(parent(path)).await?;
        let mut file = fs::File::create(path).await.map_err(|error| Error::from_io("write", path, error))?;
        file.set_max_buf_size(WRITE_BUFFER_BYTES);
        Ok(Box::new(LocalWriter { path: path.to_owned(), file }))
    }

    async fn create_dirs(&self, path: &str) -> Result<()> {
        let owned = path.to_owned();
        let created = blocking(move || durable::create_dir_all(Path::new(&owned))).await;
        created.map_err(|error| Error::from_io("create folder", path, error))
    }

    async fn rename(&self, from: &str, to: &str) -> Result<()> {
        rename_with(from, to, libc::RENAME_NOREPLACE).await.map_err(|error| match error.kind() {
            io::ErrorKind::AlreadyExists | io::ErrorKind::DirectoryNotEmpty => {
                Error::AlreadyExists { path: to.to_owned() }
            }
            io::ErrorKind::NotFound => Error::NotFound { path: from.to_owned() },
            _ => Error::from_io("move a file to", to, error),
        })
    }

    async fn exchange(&self, one: &str, other: &str) -> Result<bool> {
        match rename_with(one, other, libc::RENAME_EXCHANGE).await {
            Ok(()) => Ok(true),
            Err(error) if matches!(error.raw_os_error(), Some(libc::EINVAL | libc::ENOSYS)) => Ok(false),
            Err(error) => Err(Error::from_io("swap folders with", other, error)),
        }
    }

    async fn delete(&self, path: &str) -> Result<()> {
        let mut tries = DELETE_TRIES;
        loop {
            let removed = match fs::symlink_metadata(path).await {
                Ok(metadata) if metadata.is_dir() => fs::remove_dir_all(path).await,
                Ok(_) => fs::remove_file(path).await,
                Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(()),
                Err(error) => Err(error),
            };
            tries -= 1;
            match removed {
                Ok(()) => {
                    return sync_parent(path).await.map_err(|error| Error::from_io("delete", path, error));
                }
                // The directory was modified concurrently. Retry to delete the rest.
                Err(error) if tries > 0 && is_race(&error) => {}
                Err(error) => return Err(Error::from_io("delete", path, error)),
            }
        }
    }

    async fn read(&self, path: &str) -> Result<Bytes> {
        fs::read(path).await.map(Bytes::from).map_err(|error| Error::from_io("read", path, error))
    }

    async fn block_hosts(&self, _path: &str) -> Result<Vec<BlockHosts>> {
        Ok(Vec::new())
    }
}

/// How many times to try deleting a directory that is being modified concurrently.
const DELETE_TRIES: u32 = 20;

fn is_race(error: &io::Error) -> bool {
    matches!(error.kind(), io::ErrorKind::NotFound | io::ErrorKind::DirectoryNotEmpty)
}

/// Calls `renameat2`. If the file system lacks `RENAME_NOREPLACE`, falls back to a non-atomic check and
/// rename.
async fn rename_with(from: &str, to: &str, flags: libc::c_uint) -> io::Result<()> {
    let (from, to) = (from.to_owned(), to.to_owned());
    blocking(move || {
        match renameat2(&from, &to, flags) {
            Err(error)
                if flags == libc::RENAME_NOREPLACE
                    && matches!(error.raw_os_error(), Some(libc::EINVAL | libc::ENOSYS)) =>
            {
                if Path::new(&to).exists() {
                    return Err(io::ErrorKind::AlreadyExists.into());
                }
                std::fs::rename(&from, &to)?;
            }
            result => result?,
        }
        durable::sync_parent(Path::new(&to))?;
        if parent(&from) == parent(&to) { Ok(()) } else { durable::sync_parent(Path::new(&from)) }
    })
    .await
}

async fn sync_parent(path: &str) -> io::Result<()> {
    let path = path.to_owned();
    blocking(move || durable::sync_parent(Path::new(&path))).await
}

async fn blocking(call: impl FnOnce() -> io::Result<()> + Send + 'static) -> io::Result<()> {
    tokio::task::spawn_blocking(call).await?
}

fn renameat2(from: &str, to: &str, flags: libc::c_uint) -> io::Result<()> {
    let from = std::ffi::CString::new(from)?;
    let to = std::ffi::CString::new(to)?;
    // SAFETY: both pointers refer to NUL-terminated strings that outlive the call, and `AT_FDCWD` needs no
    // open file descriptor.
    let status =
        unsafe { libc::renameat2(libc::AT_FDCWD, from.as_ptr(), libc::AT_FDCWD, to.as_ptr(), flags) };
    if status == 0 { Ok(()) } else { Err(io::Error::last_os_error()) }
}

struct LocalWriter {
    path: String,
    file: fs::File,
}

#[async_trait]
impl FileWriter for LocalWriter {
    async fn write(&mut self, bytes: Bytes) -> Result<()> {
        self.file.write_all(&bytes).await.map_err(|error| Error::from_io("write", &self.path, error))
    }

    async fn close(&mut self) -> Result<()> {
        let synced = async {
            self.file.flush().await?;
            self.file.sync_data().await?;
            sync_parent(&self.path).await
        };
        synced.await.map_err(|error| Error::from_io("write", &self.path, error))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    async fn write(fs: &dyn FileSystem, path: &str, text: &str) {
        let mut writer = fs.create(path).await.unwrap();
        writer.write(Bytes::from(text.to_owned())).await.unwrap();
        writer.close().await.unwrap();
    }

    #[tokio::test]
    async fn a_rename_never_replaces() {
        let folder = tempfile::tempdir().unwrap();
        let path = |name: &str| format!("{}/{name}", folder.path().display());
        let fs = Local::default();
        write(&fs, &path("a"), "1").await;
        write(&fs, &path("b"), "2").await;
        assert!(matches!(fs.rename(&path("a"), &path("b")).await, Err(Error::AlreadyExists { .. })));
        fs.rename(&path("a"), &path("c")).await.unwrap();
        assert!(matches!(fs.rename(&path("a"), &path("d")).await, Err(Error::NotFound { .. })));
        assert_eq!(fs.read(&path("c")).await.unwrap(), "1");
    }

    #[tokio::test]
    async fn folders_are_exchanged_in_one_step() {
        let folder = tempfile::tempdir().unwrap();
        let path = |name: &str| format!("{}/{name}", folder.path().display());
        let fs = Local::default();
        write(&fs, &path("new/part"), "new").await;
        write(&fs, &path("old/part"), "old").await;
        assert!(fs.exchange(&path("new"), &path("old")).await.unwrap());
        assert_eq!(fs.read(&path("old/part")).await.unwrap(), "new");
    }

    #[tokio::test]
    async fn a_file_is_created_once() {
        let folder = tempfile::tempdir().unwrap();
        let path = format!("{}/manifest", folder.path().display());
        let fs: &dyn FileSystem = &Local::default();
        fs.create_atomically(&path, Bytes::from_static(b"1")).await.unwrap();
        let again = fs.create_atomically(&path, Bytes::from_static(b"2")).await;
        assert!(matches!(again, Err(Error::AlreadyExists { .. })));
        assert_eq!(fs.list(folder.path().to_str().unwrap()).await.unwrap().len(), 1);
    }

    #[tokio::test]
    async fn concurrent_deletes_of_a_directory_succeed() {
        let folder = tempfile::tempdir().unwrap();
        let path = |name: &str| format!("{}/a/{name}", folder.path().display());
        for number in 0..300 {
            std::fs::create_dir_all(path(&format!("{}", number % 10))).unwrap();
            std::fs::write(path(&format!("{}/{number}", number % 10)), "x").unwrap();
        }
        let fs = Local::default();
        let below: Vec<String> = (0..10).map(|number| path(&number.to_string())).collect();
        let whole = path("");
        let removals = [whole.as_str(), whole.as_str()].into_iter().chain(below.iter().map(String::as_str));
        futures::future::try_join_all(removals.map(|path| fs.delete(path))).await.unwrap();
        assert!(!Path::new(&whole).exists());
    }

    #[tokio::test]
    async fn deleting_nothing_is_fine() {
        let folder = tempfile::tempdir().unwrap();
        Local::default().delete(&format!("{}/none", folder.path().display())).await.unwrap();
    }
}
