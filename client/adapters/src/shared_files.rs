//! Implements the scheduler's `SharedFolder` on the connectors' file systems.
//!
//! All JobManagers share these directories. They hold the job history, graphs too large for the Raft log, and
//! uploaded artifacts.

use std::sync::Arc;

use anyhow::{Result, anyhow};
use async_trait::async_trait;
use bytes::Bytes;
use thalweg_connectors::{ConnectorRegistry, Error, storage::Location};
use thalweg_graph::{
    Failure, Options,
    options::{self, Key},
};
use thalweg_scheduler::{
    GraphStore, History, SharedArtifacts, SharedFolder, access::revoked_tokens::RevokedTokenStore,
};

/// Prefix of files that are still being written.
const IN_PROGRESS_PREFIX: &str = ".";
/// The subdirectory of the checkpoint or archive directory that is used if `high-availability.storageDir` is
/// not set.
const QUORUM_FOLDER: &str = "quorum";

/// Opens the job history if `jobmanager.archive.fs.dir` is set.
pub fn history(options: &Options, connectors: &Arc<ConnectorRegistry>) -> Result<Option<History>> {
    let folder: String = options.get(&options::ARCHIVE_DIR)?;
    if folder.is_empty() {
        return Ok(None);
    }
    let retained = options.get(&options::ARCHIVE_RETAINED_JOBS)?;
    let files = SharedFiles::open("the history", folder, &options::ARCHIVE_DIR, connectors)?;
    Ok(Some(History::open(Arc::new(files), retained as usize)))
}

/// Opens a quorum's graph and artifact stores. Returns `None` if no shared directory is configured.
pub fn of_quorum(
    options: &Options,
    connectors: &Arc<ConnectorRegistry>,
) -> Result<Option<(Arc<GraphStore>, SharedArtifacts)>> {
    let Some((folder, key)) = quorum_folder(options)? else { return Ok(None) };
    let open = |contents, name| -> Result<Arc<dyn SharedFolder>> {
        Ok(Arc::new(SharedFiles::open(contents, format!("{folder}/{name}"), key, connectors)?))
    };
    let graphs = GraphStore::new(open("a job's graph", "graphs")?);
    Ok(Some((Arc::new(graphs), SharedArtifacts::new(open("an artifact", "artifacts")?))))
}

/// Opens a quorum's record of revoked tokens, if it has a usable shared directory.
pub fn revoked_tokens(options: &Options, connectors: &Arc<ConnectorRegistry>) -> Option<RevokedTokenStore> {
    let (folder, key) = quorum_folder(options).ok()??;
    let files = SharedFiles::open("a revocation", format!("{folder}/revoked"), key, connectors).ok()?;
    Some(RevokedTokenStore(Arc::new(files)))
}

/// Returns the quorum's shared directory and the option it came from.
pub(crate) fn quorum_folder(options: &Options) -> Result<Option<(String, &'static Key<String>)>> {
    let own: String = options.get(&options::HA_STORAGE_DIR)?;
    if !own.is_empty() {
        return Ok(Some((own.trim_end_matches('/').to_owned(), &options::HA_STORAGE_DIR)));
    }
    for key in [&options::CHECKPOINT_DIR, &options::ARCHIVE_DIR] {
        let shared: String = options.get(key)?;
        if !shared.is_empty() {
            return Ok(Some((format!("{}/{QUORUM_FOLDER}", shared.trim_end_matches('/')), key)));
        }
    }
    Ok(None)
}

struct SharedFiles {
    /// Describes the files in error messages, such as "an artifact".
    contents: &'static str,
    folder: String,
    connectors: Arc<ConnectorRegistry>,
}

impl SharedFiles {
    /// Validates the directory's URL. An error names the option `key`.
    fn open(
        contents: &'static str,
        folder: String,
        key: &Key<String>,
        connectors: &Arc<ConnectorRegistry>,
    ) -> Result<Self> {
        let files = Self { contents, folder, connectors: connectors.clone() };
        files.locate().map_err(|error| {
            anyhow!("`{}` cannot be used for `{}`: {}", key.name, files.folder, error.chain())
        })?;
        Ok(files)
    }

    fn locate(&self) -> Result<Location, Error> {
        self.connectors.file_systems().locate_configured(&self.folder)
    }

    fn failure(&self, verb: &str, error: &Error) -> Failure {
        let message = format!("cannot {verb} {} in `{}`: {}", self.contents, self.folder, error.chain());
        Failure::new(error.kind(), message)
    }
}

pub(crate) fn path(folder: &Location, name: &str) -> String {
    format!("{}/{name}", folder.path.trim_end_matches('/'))
}

pub(crate) async fn list(folder: &Location) -> Result<Vec<String>, Error> {
    let files = match folder.file_system.list(&folder.path).await {
        Err(Error::NotFound { .. }) => return Ok(Vec::new()),
        files => files?,
    };
    let files = files.iter().filter(|file| !file.is_dir).map(|file| file.name());
    Ok(files.filter(|name| !name.starts_with(IN_PROGRESS_PREFIX)).map(str::to_owned).collect())
}

async fn write(folder: &Location, name: &str, bytes: Bytes) -> Result<(), Error> {
    match folder.file_system.create_if_absent(&path(folder, name), bytes).await {
        // Names are unique, so this is our own earlier attempt whose response was lost.
        Err(Error::AlreadyExists { .. }) => Ok(()),
        outcome => outcome,
    }
}

#[async_trait]
impl SharedFolder for SharedFiles {
    async fn list(&self) -> Result<Vec<String>, Failure> {
        let folder = self.locate().map_err(|error| self.failure("look for", &error))?;
        list(&folder).await.map_err(|error| self.failure("look for", &error))
    }

    async fn read(&self, name: &str) -> Result<Option<Bytes>, Failure> {
        let folder = self.locate().map_err(|error| self.failure("read", &error))?;
        match folder.file_system.read(&path(&folder, name)).await {
            Ok(bytes) => Ok(Some(bytes)),
            Err(Error::NotFound { .. }) => Ok(None),
            Err(error) => Err(self.failure("read", &error)),
        }
    }

    async fn write(&self, name: &str, bytes: Bytes) -> Result<(), Failure> {
        let folder = self.locate().map_err(|error| self.failure("write", &error))?;
        write(&folder, name, bytes).await.map_err(|error| self.failure("write", &error))
    }

    async fn remove(&self, name: &str) -> Result<(), Failure> {
        let folder = self.locate().map_err(|error| self.failure("remove", &error))?;
        let removed = folder.file_system.delete(&path(&folder, name)).await;
        removed.map_err(|error| self.failure("remove", &error))
    }
}
