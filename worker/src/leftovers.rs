//! Removes the state files and staged sink output that the tasks of an abandoned job left in storage.
//!
//! Normally the JobManager cleans up when a job ends. It misses files that a paused or partitioned worker
//! writes afterwards. A JobManager without high availability also forgets all its jobs when it dies. In these
//! cases the worker cleans up.

use std::{sync::Arc, time::Duration};

use thalweg_connector_core::{ConnectorRegistry, Error, leftovers};
use thalweg_graph::{Attempt, JobId, VertexOutput};

use crate::task::attempt::TaskAttempt;

/// The cleanup runs in the background, so its timeout can be generous.
const CLEANUP_TIMEOUT: Duration = Duration::from_secs(300);

/// The locations in which this worker's tasks of one job may have left files.
#[derive(Default)]
pub struct Leftovers {
    /// The job's checkpoint directory.
    checkpoints: Option<String>,
    /// The attempts that wrote to a sink.
    writers: Vec<(Attempt, Arc<VertexOutput>)>,
}

impl Leftovers {
    /// Records the locations of a task that has ended. Staged output that a stop savepoint may refer to is
    /// excluded.
    pub fn note(&mut self, task: &TaskAttempt) {
        let descriptor = &task.descriptor;
        if let Some(checkpoints) = &descriptor.checkpoints {
            self.checkpoints = Some(checkpoints.folder.clone()).filter(|folder| !folder.is_empty());
        }
        if matches!(*descriptor.output, VertexOutput::Sink(_)) && !task.is_in_savepoint() {
            self.writers.push((descriptor.attempt, Arc::clone(&descriptor.output)));
        }
    }

    /// Removes the files, unless the job could still be restored from them. Failures are only logged.
    pub async fn remove(self, job: JobId, connectors: &ConnectorRegistry) {
        match tokio::time::timeout(CLEANUP_TIMEOUT, self.try_remove(connectors)).await {
            Ok(Ok(())) => {}
            Ok(Err(error)) => {
                tracing::warn!(%job, error = error.chain(), "cannot remove the files of an ended job; they are left behind");
            }
            Err(_) => {
                tracing::warn!(%job, "timed out removing the files of an ended job; they are left behind")
            }
        }
    }

    async fn try_remove(&self, connectors: &ConnectorRegistry) -> Result<(), Error> {
        // `remove_state` returns `true` if the job can still be restored. Its staged output must then stay.
        if let Some(folder) = &self.checkpoints
            && leftovers::remove_state(connectors, folder).await?
        {
            return Ok(());
        }
        for (attempt, output) in &self.writers {
            if let VertexOutput::Sink(sink) = &**output {
                leftovers::remove_staged(connectors, sink, *attempt).await?;
            }
        }
        Ok(())
    }
}
