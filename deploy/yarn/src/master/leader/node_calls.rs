//! Runs the calls to NodeManagers, each batch in a task of its own.

use std::sync::Arc;

use thalweg_deploy::system::Event;
use tokio::{sync::Semaphore, task::JoinSet};

use super::{Forever, Leader};
use crate::master::{error::chain, negotiation::NodeCall, node_manager::NodeManager};

/// Keeps a launch on thousands of nodes within the usual limit of 1,024 open files.
const CONNECTIONS_MAX: usize = 256;

impl Leader {
    pub(super) async fn run_node_calls(&self) -> Forever {
        let (mut running, connections) = (JoinSet::new(), Arc::new(Semaphore::new(CONNECTIONS_MAX)));
        loop {
            let mut done = tokio::select! {
                () = self.node_calls_due.notified() => None,
                Some(done) = running.join_next() => Some(done),
            };
            while let Some(events) = done.take().or_else(|| running.try_join_next()) {
                match events {
                    Ok(events) => self.negotiation.lock().node_call_done(events),
                    Err(error) => tracing::error!(%error, "a call to a NodeManager was aborted"),
                }
            }
            self.spawn_node_calls(&mut running, &connections);
            self.commit().await?;
        }
    }

    fn spawn_node_calls(&self, running: &mut JoinSet<Vec<Event>>, connections: &Arc<Semaphore>) {
        let Some(manifest) = self.manifest.lock().clone() else { return };
        let tokens = self.hdfs_tokens();
        if self.process.renewer.is_some() && tokens.tokens.is_empty() {
            // A NodeManager cannot fetch the binary until the renewer has obtained the first tokens.
            return;
        }
        let batches = self.negotiation.lock().take_node_calls();
        for batch in batches {
            let (manifest, tokens, job_managers) = (manifest.clone(), tokens.clone(), self.job_managers());
            let (node_call, connections) = (batch.node_call, connections.clone());
            let node = NodeManager::new(batch, &self.process.rpc);
            running.spawn(async move {
                let _connection = connections.acquire().await;
                let events = match node_call {
                    NodeCall::Start => Ok(node.start(&manifest, &job_managers, &tokens).await),
                    NodeCall::Check => node.check().await,
                    NodeCall::Stop => node.stop().await.map(|()| Vec::new()),
                };
                // The containers' own heartbeats and the ResourceManager do the same work, only later.
                events.unwrap_or_else(|error| {
                    tracing::info!(?node_call, error = chain(&error), "a NodeManager does not answer");
                    Vec::new()
                })
            });
        }
    }
}
