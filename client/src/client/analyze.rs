//! Runs `ANALYZE TABLE`: counts with a query, then stores the counts with `ALTER TABLE`. Only the latter joins
//! the statements that a cluster replays, so the table is counted once.

use std::sync::Arc;

use anyhow::{Context as _, Result};
use thalweg_adapters::statistics;
use thalweg_graph::{JobId, SqlError};
use thalweg_sql::{Statement, session::Analysis};
use tokio::sync::oneshot;

use super::{Client, Execution};
use crate::backend::Jobs;

impl Client {
    pub(super) async fn analyze(&mut self, statement: &Statement, analysis: &Analysis) -> Result<Execution> {
        // A position in the generated query means nothing to the user.
        let counts = self.count(analysis).await.map_err(|error| match error.downcast::<SqlError>() {
            Ok(error) => SqlError { position: Some(statement.position()), ..error }.into(),
            Err(other) => other,
        })?;
        if let Some(store) = statistics::store(&mut self.session, analysis, &counts).await? {
            for replayed in self.session.replay_of(&store)? {
                self.backend.remember(&replayed);
            }
        }
        Ok(Execution::Done(Some(format!("[INFO] The statistics are:\n{}", analysis.options(&counts)))))
    }

    async fn count(&mut self, analysis: &Analysis) -> Result<Vec<i64>> {
        let job = self.backend.start(&mut self.session, &statistics::query(analysis)?).await?;
        let job = job.context("the query of ANALYZE TABLE started no job")?;
        let ended = cancel_unless_ended(self.jobs(), job);
        let rows = self.all_rows(job).await;
        // Sending fails only if the runtime is shutting down.
        let _ = ended.send(());
        Ok(statistics::counts(&rows?))
    }
}

/// Cancels the job if the returned sender is dropped unused, as it is on Ctrl-C.
fn cancel_unless_ended(jobs: Arc<dyn Jobs>, job: JobId) -> oneshot::Sender<()> {
    let (ended, has_ended) = oneshot::channel();
    tokio::spawn(async move {
        if has_ended.await.is_err()
            && let Err(error) = jobs.cancel(job).await
        {
            tracing::warn!(%job, %error, "cannot cancel the query of ANALYZE TABLE");
        }
    });
    ended
}
