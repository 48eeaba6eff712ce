//! Prints the warnings that a cluster has logged about a job's result. An embedded engine logs them itself.

use std::{collections::BTreeSet, sync::Arc, time::Duration};

use futures::{StreamExt as _, stream, stream::BoxStream};
use thalweg_client::backend::Jobs;
use thalweg_graph::{JobId, JobStatus, escape};
use tokio::time::{sleep, timeout};

const POLL_INTERVAL: Duration = Duration::from_secs(10);
const PLANNING_TIMEOUT: Duration = Duration::from_secs(10);
/// Bounds the memory of a client that follows a stream.
const PRINTED_MAX: usize = 10_000;

/// Prints each warning of a job once.
#[derive(Default)]
pub struct WarningPrinter(BTreeSet<(JobId, String)>);

impl WarningPrinter {
    /// Prints the new ones among a job's warnings on stderr.
    pub fn print(&mut self, job: JobId, warnings: Vec<String>) {
        if self.0.len() > PRINTED_MAX {
            self.0.clear();
        }
        for warning in warnings {
            if self.0.insert((job, warning.clone())) {
                eprintln!("[WARNING] {}", escape::message(&warning));
            }
        }
    }
}

/// Waits until a job that restores state is planned, and returns its warnings. Its client may not ask again.
pub async fn of_restore(jobs: &dyn Jobs, job: JobId) -> Vec<String> {
    let planned = async {
        let Ok(mut progress) = jobs.watch(job).await else { return };
        while matches!(progress.next().await, Some(Ok(now)) if now.status == JobStatus::Initializing) {}
    };
    // The job has been submitted, however long its planning takes.
    let _ = timeout(PLANNING_TIMEOUT, planned).await;
    jobs.warnings(job).await
}

/// Polls the warnings of a running job. The stream never ends.
pub(crate) fn watch(jobs: Arc<dyn Jobs>, job: JobId) -> BoxStream<'static, Vec<String>> {
    let polls = stream::unfold(jobs, move |jobs| async move {
        sleep(POLL_INTERVAL).await;
        let warnings = jobs.warnings(job).await;
        Some((warnings, jobs))
    });
    polls.boxed()
}
