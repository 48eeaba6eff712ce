//! The contract between the command line and a system that also runs the JobManagers, such as Mesos or
//! Kubernetes.
//!
//! A *hosted* cluster has a name, and a fixed quorum whose members keep their address and their Raft folder
//! when they restart. Each member is an ordinary `thalweg jobmanager` with the system's driver.

use std::{fmt, io, path::PathBuf};

use async_trait::async_trait;
use thalweg_graph::Options;
use tokio::io::{AsyncRead, AsyncWrite};

use crate::application::Script;

/// One named cluster, which may not exist yet, as a client sees it.
#[async_trait]
pub trait HostedCluster: fmt::Debug + Send + Sync {
    /// Returns the name that commands select it by.
    fn name(&self) -> &str;

    /// Starts the JobManagers, and returns once they can be reached. Says through `progress` what it waits
    /// for. If it fails, it removes what it has created, and nothing else.
    async fn create(&self, spec: &ClusterSpec, progress: Progress) -> Result<Endpoints, Error>;

    /// Looks up how to reach it. Fails with [`Error::Absent`] if it does not exist or is being deleted.
    async fn locate(&self) -> Result<Endpoints, Error>;

    /// Lists its containers as the system sees them, JobManagers first.
    async fn containers(&self) -> Result<Vec<ContainerStatus>, Error>;

    /// Opens a connection to a JobManager through the system. `None` means to connect directly.
    async fn tunnel(&self, _address: &str) -> io::Result<Option<Box<dyn Tunnel>>> {
        Ok(None)
    }

    /// Removes all that the system holds for it, and waits until that is gone. It needs no leader, and
    /// succeeds if the cluster does not exist.
    async fn delete(&self, progress: Progress) -> Result<(), Error>;
}

/// Shows one line to the user who waits.
pub type Progress = fn(&str);

/// A connection that a system relays.
pub trait Tunnel: AsyncRead + AsyncWrite + Send + Unpin {}

impl<T: AsyncRead + AsyncWrite + Send + Unpin> Tunnel for T {}

/// What a new cluster is made from. It contains secrets.
#[derive(Clone)]
pub struct ClusterSpec {
    /// The options of all its processes, with the cluster secret and `security.admin-token`. The system adds
    /// addresses, ports and folders.
    pub options: Options,
    /// `None` for a session.
    pub script: Option<Script>,
    /// This program's file, for a system that ships it.
    pub binary: PathBuf,
}

/// How to reach a cluster as its administrator.
#[derive(Clone)]
pub struct Endpoints {
    /// The members' control ports. Never empty.
    pub job_managers: Vec<String>,
    pub token: String,
}

/// One line of a cluster's status, in the system's own words.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ContainerStatus {
    pub name: String,
    pub role: crate::system::Role,
    /// Empty until it is placed.
    pub host: String,
    pub state: String,
    /// Why it does not run, if the system says so.
    pub reason: String,
}

/// Why a request about a hosted cluster failed. Each text is a whole message for the user.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// The cluster does not exist, or has ended.
    #[error("{0}")]
    Absent(String),
    /// The name is in use.
    #[error("{0}")]
    Exists(String),
    #[error(transparent)]
    System(Box<dyn std::error::Error + Send + Sync>),
}
