//! Whether this process may run users' code, and the local copies of the files that hold such code.

use std::{
    collections::HashMap,
    fmt::Write as _,
    path::PathBuf,
    sync::{Arc, Mutex, PoisonError, Weak},
};

use futures::TryStreamExt as _;
use object_store::{ObjectStoreExt as _, path::Path};
use ring::digest::{Context, SHA256};
use tempfile::TempDir;
use thalweg_graph::options::USER_CODE_ENABLED;
use tokio::{fs::File, io::AsyncWriteExt as _};

use crate::{
    error::{Error, Result},
    storage::{FileStatus, Location, registry::FileSystems},
};

/// A process's access to users' code.
#[derive(Debug)]
pub struct UserCode {
    is_enabled: bool,
    file_systems: Arc<FileSystems>,
    tmp_dir: PathBuf,
    /// The copies in use, by the URL and the version of their file. Tasks wait for each other's download.
    copies: Mutex<HashMap<(String, FileStatus), Download>>,
}

/// Locked while the file is copied.
type Download = Arc<tokio::sync::Mutex<Weak<LocalCopy>>>;

/// A copy of a file in a private directory, which lasts for as long as anybody holds it. The user's file may
/// thus be replaced while a job runs.
#[derive(Debug)]
pub struct LocalCopy {
    /// The copy, which is executable and has the file's name.
    pub path: PathBuf,
    /// The SHA-256 of the content, in hexadecimal.
    pub digest: String,
    /// Also has room for what is made from the file, such as an unpacked archive.
    pub folder: TempDir,
}

impl UserCode {
    pub(crate) fn new(is_enabled: bool, file_systems: Arc<FileSystems>, tmp_dir: PathBuf) -> Self {
        Self { is_enabled, file_systems, tmp_dir, copies: Mutex::default() }
    }

    /// Fails unless this process may start users' code. `what` names it, as in "function `f`".
    pub fn check(&self, what: &str) -> Result<()> {
        if self.is_enabled {
            return Ok(());
        }
        Err(Error::Invalid(format!(
            "{what} is user code, which this cluster does not run: ask its administrator to set `{}` for its \
             JobManagers and workers, or run the job as an application",
            USER_CODE_ENABLED.name
        )))
    }

    /// Returns a local copy of a file with user code. Such code can read any file anyway, so the list of allowed
    /// paths does not apply.
    pub async fn fetch(&self, url: &str) -> Result<Arc<LocalCopy>> {
        self.check(&format!("`{url}`"))?;
        let location = self.file_systems.locate_user_code(url)?;
        let status = location.file_system.status(&location.path).await?.filter(|status| !status.is_dir);
        let status = status.ok_or_else(|| Error::NotFound { path: location.url() })?;
        let slot = {
            let mut copies = self.copies.lock().unwrap_or_else(PoisonError::into_inner);
            let is_held = |slot: &Arc<tokio::sync::Mutex<Weak<_>>>| {
                Arc::strong_count(slot) > 1 || slot.try_lock().is_ok_and(|copy| copy.strong_count() > 0)
            };
            copies.retain(|_, slot| is_held(slot));
            Arc::clone(copies.entry((location.url(), status.clone())).or_default())
        };
        let mut known = slot.lock().await;
        if let Some(copy) = known.upgrade() {
            return Ok(copy);
        }
        let copy = Arc::new(self.download(&location, status.name()).await?);
        *known = Arc::downgrade(&copy);
        Ok(copy)
    }

    async fn download(&self, location: &Location, name: &str) -> Result<LocalCopy> {
        let unwritten = |error| Error::from_io("write to", &self.tmp_dir.display().to_string(), error);
        let unread = |error| Error::from_store("read", &location.url(), error);
        tokio::fs::create_dir_all(&self.tmp_dir).await.map_err(unwritten)?;
        let folder = tempfile::Builder::new().prefix("thalweg-code-").tempdir_in(&self.tmp_dir);
        let folder = folder.map_err(unwritten)?;
        let path = folder.path().join(name);
        let opened = File::options().write(true).create_new(true).mode(0o700).open(&path).await;
        let (mut file, mut hash) = (opened.map_err(unwritten)?, Context::new(&SHA256));
        let source = Path::parse(&location.path).map_err(|error| unread(error.into()))?;
        let mut chunks =
            location.file_system.object_store().get(&source).await.map_err(unread)?.into_stream();
        let mut writer = tokio::io::BufWriter::with_capacity(1 << 20, &mut file);
        while let Some(chunk) = chunks.try_next().await.map_err(unread)? {
            hash.update(&chunk);
            writer.write_all(&chunk).await.map_err(unwritten)?;
        }
        writer.flush().await.map_err(unwritten)?;
        let digest = hash.finish().as_ref().iter().fold(String::new(), |mut text, byte| {
            let _ = write!(text, "{byte:02x}");
            text
        });
        Ok(LocalCopy { path, digest, folder })
    }
}
