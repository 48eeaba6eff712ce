//! Keeps a lasting catalog in a local folder, for embedded mode.
//!
//! The catalog is one JSON file, which a change replaces by a rename. So a reader needs no lock, and a crash
//! leaves the old or the new version. Writers take turns by a file lock, which ends with its process.

use std::{
    collections::BTreeMap,
    env,
    fmt::Display,
    fs::{self, File, TryLockError},
    io::{self, Write as _},
    path::{self, Path, PathBuf},
    sync::Arc,
    time::Duration,
};

use async_trait::async_trait;
use serde::{Deserialize, Serialize};
use thalweg_connectors::keyring::Keyring;
use thalweg_graph::{
    Options, SqlError,
    catalog::{Change, Contents, Key, LASTING, Refusal},
    options::CATALOG_DIR,
    sql_error::SqlErrorCode,
};
use thalweg_plan::table_as::CatalogAddress;
use thalweg_sql::catalog::{CatalogStore, CatalogStores};
use tokio::{
    task::spawn_blocking,
    time::{Instant, sleep},
};

use super::admission::admit;

/// The highest format that this build reads. A catalog needs format 2 for functions, and 3 for models.
const FORMAT: u32 = 3;
const FILE: &str = "catalog.json";
/// The next version while it is written.
const NEXT_FILE: &str = "catalog.json.next";
const LOCK_FILE: &str = "catalog.lock";

/// A writer holds the lock for milliseconds, unless its process is suspended.
const LOCK_TIMEOUT: Duration = Duration::from_secs(30);
const LOCK_POLL_INTERVAL: Duration = Duration::from_millis(2);

#[derive(Serialize, Deserialize)]
struct Stored {
    format: u32,
    catalog: Contents,
}

/// The part of the file that every format has.
#[derive(Deserialize)]
struct Header {
    format: u32,
}

/// Finds the folder of each catalog.
#[derive(Debug)]
pub struct Folders {
    /// `table.catalog.dir`.
    configured: Option<PathBuf>,
    keyring: Keyring,
}

impl Folders {
    /// Takes the directory and the keys from a process's options.
    pub fn of(options: &Options) -> Result<Self, SqlError> {
        let dir = options.get(&CATALOG_DIR).unwrap_or_default();
        let configured = (!dir.is_empty()).then(|| local(CATALOG_DIR.name, &dir)).transpose()?;
        Ok(Self { configured, keyring: Keyring::of(options) })
    }

    fn store(&self, path: PathBuf) -> Arc<dyn CatalogStore> {
        Arc::new(Folder { path, keyring: self.keyring.clone() })
    }
}

impl CatalogStores for Folders {
    fn built_in(&self) -> Option<Arc<dyn CatalogStore>> {
        self.configured.as_ref().map(|dir| self.store(dir.join(LASTING)))
    }

    fn open(
        &self,
        name: &str,
        options: &BTreeMap<String, String>,
    ) -> Result<Arc<dyn CatalogStore>, SqlError> {
        if let Some(unknown) = options.keys().find(|key| *key != "path") {
            return Err(invalid_option(format!("a lasting catalog has no option `{unknown}`, only `path`")));
        }
        if let Some(path) = options.get("path") {
            return Ok(self.store(local("path", path)?));
        }
        let dir = self.configured.clone().or_else(users_dir).ok_or_else(|| {
            invalid_option("there is no home directory to keep the catalog in: give it the option `path`")
        })?;
        Ok(self.store(dir.join(name)))
    }
}

fn users_dir() -> Option<PathBuf> {
    let variable = |name| env::var_os(name).map(PathBuf::from).filter(|path| path.is_absolute());
    let data = variable("XDG_DATA_HOME").or_else(|| Some(variable("HOME")?.join(".local/share")))?;
    Some(data.join("thalweg/catalogs"))
}

fn local(option: &str, text: &str) -> Result<PathBuf, SqlError> {
    let path = Some(text.strip_prefix("file://").unwrap_or(text)).filter(|path| !path.contains("://"));
    path.and_then(|path| path::absolute(path).ok()).ok_or_else(|| {
        invalid_option(format!("option `{option}` cannot be `{text}`: expected a local directory"))
    })
}

fn invalid_option(message: impl Into<String>) -> SqlError {
    SqlError::new(SqlErrorCode::InvalidOption, message)
}

/// One catalog. Its folder is created by the first change.
#[derive(Debug)]
pub(super) struct Folder {
    pub path: PathBuf,
    pub keyring: Keyring,
}

#[async_trait]
impl CatalogStore for Folder {
    async fn read(&self) -> Result<Arc<Contents>, SqlError> {
        let folder = self.path.clone();
        let reading = spawn_blocking(move || read(&folder).map(Arc::new));
        reading.await.map_err(|error| failure("read", &self.path, error))?
    }

    fn address(&self) -> Option<CatalogAddress> {
        Some(CatalogAddress::Folder(self.path.clone()))
    }

    async fn commit(&self, change: Change) -> Result<bool, SqlError> {
        if change.edits.is_empty() {
            return Ok(true);
        }
        let (change, folder) = (admit(change, &self.keyring)?, self.path.clone());
        let lock = lock(&folder).await.map_err(|error| failure("lock", &folder, error))?;
        // The task holds the lock, because it goes on if the statement is interrupted.
        let writing = spawn_blocking(move || {
            let (_lock, before) = (lock, read(&folder)?);
            match before.changed(change, before.version + 1) {
                Ok(after) => write(&folder, after).map_err(|error| failure("write", &folder, error))?,
                Err(Refusal::Outdated) => return Ok(false),
                Err(refusal) => return Err(refusal.into()),
            }
            Ok(true)
        });
        writing.await.map_err(|error| failure("write", &self.path, error))?
    }
}

fn read(folder: &Path) -> Result<Contents, SqlError> {
    let bytes = match fs::read(folder.join(FILE)) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(Contents::default()),
        bytes => bytes.map_err(|error| failure("read", folder, error))?,
    };
    let damaged =
        |error| failure("read", folder, format!("`{FILE}` is damaged ({error}): restore it from a backup"));
    let Header { format } = serde_json::from_slice(&bytes).map_err(damaged)?;
    if format > FORMAT {
        let why =
            format!("a newer release wrote it in format {format}, and this one reads up to format {FORMAT}");
        return Err(failure("read", folder, why));
    }
    let mut contents = serde_json::from_slice::<Stored>(&bytes).map_err(damaged)?.catalog;
    // Someone may have merged two versions of the file.
    contents.objects.sort_by(|one, other| one.key.cmp(&other.key));
    Ok(contents)
}

fn write(folder: &Path, catalog: Contents) -> io::Result<()> {
    let (next, current) = (folder.join(NEXT_FILE), folder.join(FILE));
    let mut file = File::create(&next)?;
    if let Ok(before) = fs::metadata(&current) {
        file.set_permissions(before.permissions())?;
    }
    let needed = |key: &Key| if key.model { FORMAT } else { 1 + u32::from(key.function) };
    let format = catalog.objects.iter().map(|object| needed(&object.key)).max().unwrap_or(1);
    file.write_all(&serde_json::to_vec_pretty(&Stored { format, catalog })?)?;
    file.sync_all()?;
    fs::rename(next, current)?;
    File::open(folder)?.sync_all()
}

async fn lock(folder: &Path) -> io::Result<File> {
    fs::create_dir_all(folder)?;
    let file = File::options().create(true).append(true).open(folder.join(LOCK_FILE))?;
    let deadline = Instant::now() + LOCK_TIMEOUT;
    loop {
        match file.try_lock() {
            Ok(()) => return Ok(file),
            Err(TryLockError::Error(error)) => return Err(error),
            Err(TryLockError::WouldBlock) if Instant::now() < deadline => sleep(LOCK_POLL_INTERVAL).await,
            Err(TryLockError::WouldBlock) => {
                let seconds = LOCK_TIMEOUT.as_secs();
                return Err(io::Error::other(format!(
                    "another process has held `{LOCK_FILE}` for {seconds} s"
                )));
            }
        }
    }
}

fn failure(verb: &str, folder: &Path, why: impl Display) -> SqlError {
    SqlError::new(SqlErrorCode::Io, format!("cannot {verb} the catalog in `{}`: {why}", folder.display()))
}
