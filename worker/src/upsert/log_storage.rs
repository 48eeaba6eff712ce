//! Stores the files of a sink's undo log: in `undo-v1-<hash of the sink's uid>` within the job's checkpoint
//! directory, or in the leader's memory if the job has none.

use std::sync::Arc;

use bytes::Bytes;
use thalweg_connector_core::{
    error::{Error, Result},
    storage::{Location, file_name, registry::FileSystems},
};
use thalweg_graph::Attempt;
use thalweg_rpc::{
    ToLeader, ToWorker,
    message::{UNDO_LOG_BYTES_MAX, UndoLogOperation, UndoLogResponse},
};
use xxhash_rust::xxh3::xxh3_64;

use crate::leader::Leader;

pub enum LogStorage {
    Directory(Location),
    Leader(LeaderLog),
}

impl LogStorage {
    pub fn directory(file_systems: &FileSystems, job_folder: &str, uid: &str) -> Result<Self> {
        let url = format!("{job_folder}/undo-v1-{:x}", xxh3_64(uid.as_bytes()));
        Ok(Self::Directory(file_systems.locate_state(&url)?))
    }

    pub fn leader(leader: Arc<Leader>, attempt: Attempt, uid: &str) -> Self {
        Self::Leader(LeaderLog { leader, attempt, sink: xxh3_64(uid.as_bytes()) })
    }

    pub async fn names(&self) -> Result<Vec<String>> {
        match self {
            Self::Directory(Location { file_system, path }) => match file_system.list(path).await {
                Err(Error::NotFound { .. }) => Ok(Vec::new()),
                entries => Ok(entries?.iter().map(|entry| file_name(&entry.path).to_owned()).collect()),
            },
            Self::Leader(log) => Ok(log.ask(UndoLogOperation::List).await?.names),
        }
    }

    /// Returns whether files of earlier attempts may be missing.
    pub async fn has_lost_files(&self) -> Result<bool> {
        match self {
            Self::Leader(log) if log.attempt.number > 0 => {
                Ok(!log.ask(UndoLogOperation::List).await?.is_complete)
            }
            _ => Ok(false),
        }
    }

    pub async fn read(&self, name: &str) -> Result<Bytes> {
        match self {
            Self::Directory(Location { file_system, path }) => {
                file_system.read(&format!("{path}/{name}")).await
            }
            Self::Leader(log) => {
                Ok(log.ask(UndoLogOperation::Read { name: name.to_owned() }).await?.contents)
            }
        }
    }

    /// The file may exist, if the answer to an earlier try was lost.
    pub async fn create(&self, name: &str, mut contents: Bytes) -> Result<()> {
        match self {
            Self::Directory(Location { file_system, path }) => {
                match file_system.create_if_absent(&format!("{path}/{name}"), contents).await {
                    Err(Error::AlreadyExists { .. }) => Ok(()),
                    outcome => outcome,
                }
            }
            Self::Leader(log) => {
                // The leader drops a file of this size too, and a far larger message would end the session.
                contents.truncate(UNDO_LOG_BYTES_MAX + 1);
                log.ask(UndoLogOperation::Create { name: name.to_owned(), contents }).await.map(drop)
            }
        }
    }

    pub async fn delete(&self, names: Vec<String>) -> Result<()> {
        match self {
            Self::Directory(Location { file_system, path }) => {
                let paths: Vec<_> = names.iter().map(|name| format!("{path}/{name}")).collect();
                file_system.delete_files(&paths).await
            }
            Self::Leader(log) => log.ask(UndoLogOperation::Delete { names }).await.map(drop),
        }
    }
}

pub struct LeaderLog {
    leader: Arc<Leader>,
    attempt: Attempt,
    sink: u64,
}

impl LeaderLog {
    /// Waits as long as there is no leader, as the sink does for its lease.
    async fn ask(&self, operation: UndoLogOperation) -> Result<UndoLogResponse> {
        let message = |request| ToLeader::UndoLog {
            request,
            job: self.attempt.job,
            sink: self.sink,
            operation: operation.clone(),
        };
        match self.leader.ask(message).await {
            ToWorker::UndoLog { response, .. } => Ok(response),
            _ => Err(Error::Internal("the JobManager has answered another request".to_owned())),
        }
    }
}
