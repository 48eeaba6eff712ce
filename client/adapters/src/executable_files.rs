//! Implements the scheduler's `ExecutableFolder` on the connectors' file systems, and chooses its directory.
//!
//! An executable is `<SHA-256>/<file name>`. An upload in progress has a hidden name beside those directories.

use std::{
    net::IpAddr,
    path::PathBuf,
    sync::Arc,
    time::{Duration, UNIX_EPOCH},
};

use anyhow::{Result, anyhow};
use async_trait::async_trait;
use bytes::Bytes;
use thalweg_connectors::{
    ConnectorRegistry, Error,
    locked_dir::LockedDir,
    storage::{FileWriter, Location, parent},
};
use thalweg_graph::{Failure, FailureKind, Options, options};
use thalweg_scheduler::{
    artifact_store::executables::{Executable, ExecutableFolder, ExecutableWriter},
    clock::Timestamp,
    digest::Digest,
};

use crate::{program_script, shared_files::quorum_folder};

const FOLDER: &str = "executables";
const PARTIAL_PREFIX: &str = ".upload-";
/// A partial file of this age is from a JobManager that was killed. No upload may take as long.
const PARTIAL_AGE_MAX: Duration = Duration::from_secs(3600);

/// What tells a JobManager without a quorum from others.
pub struct LoneJobManager {
    pub host: String,
    /// Where it keeps its jobs and schedules across restarts, if it does.
    pub state_dir: Option<PathBuf>,
}

/// A cluster's uploaded executables.
#[derive(Debug)]
pub struct ExecutableFiles {
    folder: Location,
    connectors: Arc<ConnectorRegistry>,
    _temporary: Option<LockedDir>,
}

impl ExecutableFiles {
    /// Returns `None` if the cluster runs no user code, or has no directory that its workers are known to reach.
    pub fn open(
        options: &Options,
        lone: Option<LoneJobManager>,
        connectors: &Arc<ConnectorRegistry>,
    ) -> Result<Option<Arc<dyn ExecutableFolder>>> {
        if !options.get(&options::USER_CODE_ENABLED)? {
            return Ok(None);
        }
        let bind = options.get(&options::REST_BIND_ADDRESS)?;
        let is_one_host = bind == "localhost" || bind.parse().is_ok_and(|ip: IpAddr| ip.is_loopback());
        let (url, temporary) = match (shared_url(options, lone.as_ref())?, lone.filter(|_| is_one_host)) {
            (Some(url), _) => (url, None),
            (None, None) => return Ok(None),
            (None, Some(LoneJobManager { state_dir: Some(folder), .. })) => {
                (folder.join(FOLDER).display().to_string(), None)
            }
            (None, Some(_)) => {
                let folder = connectors.user_code().create_dir()?;
                (folder.path.display().to_string(), Some(folder))
            }
        };
        let folder = connectors.file_systems().locate_user_code(&url).map_err(|error| {
            let option = options::EXECUTABLE_DIR.name;
            anyhow!("`{url}` cannot hold executables, so set `{option}`: {}", error.chain())
        })?;
        Ok(Some(Arc::new(Self { folder, connectors: connectors.clone(), _temporary: temporary })))
    }

    async fn executables(&self) -> Result<Vec<Executable>, Error> {
        let (file_system, mut executables) = (&self.folder.file_system, Vec::new());
        for folder in or_none(file_system.list(&self.folder.path).await)? {
            let (true, Ok(digest)) = (folder.is_dir, folder.name().parse()) else { continue };
            executables.extend(or_none(file_system.list(&folder.path).await)?.iter().map(|file| {
                Executable {
                    digest,
                    name: file.name().to_owned(),
                    url: file_system.url(&file.path),
                    uploaded: Timestamp(file.modified_ms.max(0) as u64),
                    bytes: file.bytes,
                }
            }));
        }
        Ok(executables)
    }

    async fn create_partial(&self) -> Result<PartialFile, Error> {
        let Location { file_system, path } = &self.folder;
        let oldest_ms = UNIX_EPOCH.elapsed().unwrap_or_default().saturating_sub(PARTIAL_AGE_MAX).as_millis();
        for file in or_none(file_system.list(path).await)? {
            if file.name().starts_with(PARTIAL_PREFIX) && file.modified_ms < oldest_ms as i64 {
                file_system.delete(&file.path).await?;
            }
        }
        let path = format!("{path}/{PARTIAL_PREFIX}{:032x}", rand::random::<u128>());
        Ok(PartialFile { writer: file_system.create(&path).await?, folder: self.folder.clone(), path })
    }

    async fn delete(&self, executable: &Executable) -> Result<(), Error> {
        let path = path_of(&self.folder, executable.digest, &executable.name);
        self.folder.file_system.delete(&path).await?;
        self.folder.file_system.delete_if_empty(parent(&path)).await
    }
}

/// Returns the configured directory, or one below another shared directory. Clusters may share the latter, and
/// each deletes the executables that it does not use, so each gets a subdirectory.
fn shared_url(options: &Options, lone: Option<&LoneJobManager>) -> Result<Option<String>> {
    let own = options.get(&options::EXECUTABLE_DIR)?;
    if !own.is_empty() {
        return Ok(Some(own));
    }
    let Some((shared, _)) = quorum_folder(options)? else { return Ok(None) };
    let cluster = [
        options.get(&options::HA_MEMBERS)?,
        options.get(&options::KUBERNETES_NAMESPACE)?,
        options.get(&options::KUBERNETES_CLUSTER_ID)?,
        options.get(&options::MESOS_FRAMEWORK_NAME)?,
        match lone {
            Some(lone) => format!("{}:{}", lone.host, options.get(&options::REST_PORT)?),
            None => String::new(),
        },
    ];
    let cluster = Digest::of(cluster.join("\n").as_bytes()).to_string();
    Ok(Some(format!("{shared}/{FOLDER}/{cluster:.12}")))
}

fn path_of(folder: &Location, digest: Digest, name: &str) -> String {
    format!("{}/{digest}/{name}", folder.path)
}

fn or_none<T>(listed: Result<Vec<T>, Error>) -> Result<Vec<T>, Error> {
    match listed {
        Err(Error::NotFound { .. }) => Ok(Vec::new()),
        listed => listed,
    }
}

fn failure(verb: &str, folder: &Location, error: &Error) -> Failure {
    let (url, option) = (folder.url(), options::EXECUTABLE_DIR.name);
    Failure::new(error.kind(), format!("cannot {verb} in `{url}` (`{option}`): {}", error.chain()))
}

#[async_trait]
impl ExecutableFolder for ExecutableFiles {
    async fn list(&self) -> Result<Vec<Executable>, Failure> {
        self.executables().await.map_err(|error| failure("list the executables", &self.folder, &error))
    }

    async fn create(&self) -> Result<Box<dyn ExecutableWriter>, Failure> {
        let file = self.create_partial().await;
        Ok(Box::new(file.map_err(|error| failure("write an executable", &self.folder, &error))?))
    }

    async fn remove(&self, executable: &Executable) -> Result<(), Failure> {
        self.delete(executable).await.map_err(|error| failure("remove an executable", &self.folder, &error))
    }

    async fn script(&self, executable: &Executable, options: Options) -> Result<String, Failure> {
        let (url, digest) = (executable.url.clone(), executable.digest.to_string());
        let copy = self.connectors.user_code().fetch_executable(&url).await;
        let copy = copy.map_err(|error| failure("read an executable", &self.folder, &error))?;
        if copy.digest != digest {
            let text = format!("`{url}` has changed since its upload: remove it and upload it again");
            return Err(Failure::new(FailureKind::Deterministic, text));
        }
        let request = program_script::Request { options, url, digest };
        let asked = tokio::task::spawn_blocking(move || program_script::ask(&copy.path, &request)).await;
        let script = asked.map_err(anyhow::Error::from).and_then(|script| script);
        script.map_err(|error| Failure::new(FailureKind::Deterministic, format!("{error:#}")))
    }
}

struct PartialFile {
    writer: Box<dyn FileWriter>,
    folder: Location,
    path: String,
}

impl PartialFile {
    async fn publish(&mut self, to: String) -> Result<(), Error> {
        self.writer.close().await?;
        let refused = self.folder.file_system.publish(vec![(self.path.clone(), to)]).await?.pop();
        match refused.map(|refused| refused.error) {
            None | Some(Error::AlreadyExists { .. }) => Ok(()),
            Some(error) => Err(error),
        }
    }
}

#[async_trait]
impl ExecutableWriter for PartialFile {
    async fn write(&mut self, bytes: Bytes) -> Result<(), Failure> {
        self.writer.write(bytes).await.map_err(|error| failure("write an executable", &self.folder, &error))
    }

    async fn finish(&mut self, digest: Digest, name: &str) -> Result<(), Failure> {
        let published = self.publish(path_of(&self.folder, digest, name)).await;
        published.map_err(|error| failure("write an executable", &self.folder, &error))
    }
}

impl Drop for PartialFile {
    fn drop(&mut self) {
        let (file_system, path) = (self.folder.file_system.clone(), std::mem::take(&mut self.path));
        // If this fails, a later upload deletes the file.
        if let Ok(runtime) = tokio::runtime::Handle::try_current() {
            runtime.spawn(async move { file_system.delete(&path).await });
        }
    }
}
