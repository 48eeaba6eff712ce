//! The `Deployment` trait, through which the JobManager starts and stops workers.

use std::{fmt, io};

use async_trait::async_trait;
use serde::{Deserialize, Serialize};

/// Starts and stops workers. A started worker joins the cluster like any other, by registering with the
/// JobManager.
#[async_trait]
pub trait Deployment: fmt::Debug + Send + Sync {
    /// Returns the name to show to users, such as `process`.
    fn name(&self) -> &'static str;

    /// Starts `count` workers that will register at `leader` (`host:port`). If one fails to start, those that
    /// this call has already started are stopped.
    async fn start_workers(&self, leader: &str, count: u32) -> Result<Vec<Container>, Error>;

    /// Stops a worker that this deployment started and waits for it to exit. Succeeds if it has already
    /// exited.
    async fn stop_worker(&self, container: &Container) -> Result<(), Error>;

    /// Stops every worker that this deployment started.
    async fn stop_all(&self) -> Result<(), Error>;
}

/// Identifies the process or container in which a worker was started.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct Container {
    /// The id in the underlying system. The `process` deployment uses the process id.
    pub id: String,
}

/// A failure to start or stop a worker.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    #[error("cannot start a worker from `{program}`")]
    Start { program: String, source: io::Error },
    #[error("cannot stop the worker in container `{container}`")]
    Stop { container: String, source: io::Error },
    #[error("container `{0}` was not started by this deployment")]
    UnknownContainer(String),
}
