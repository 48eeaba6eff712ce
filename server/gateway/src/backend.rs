//! The backend of a gateway session: it plans in this process, and submits to the dispatcher.

use std::sync::{Arc, Weak};

use anyhow::Result;
use async_trait::async_trait;
use parking_lot::Mutex;
use thalweg_adapters::{job_id, script_planner::execute_checked};
use thalweg_client::{
    backend::{Backend, Jobs},
    embedded::LocalJobs,
};
use thalweg_graph::{JobId, Options, VertexOutput};
use thalweg_plan::table_as;
use thalweg_scheduler::DispatcherHandle;
use thalweg_sql::{Outcome, Session, Statement};
use tracing::Instrument as _;

use crate::{
    cluster::Cluster,
    operation::{Operation, StartedJob},
};

/// What the backend has to know of the statement that runs.
#[derive(Clone, Default)]
pub struct Current {
    pub operation: Weak<Operation>,
    /// Checked options that hold for this statement's job alone.
    pub options: Options,
    pub replaces_table: bool,
}

pub struct LocalBackend {
    pub cluster: Arc<Cluster>,
    /// Submits on behalf of the session's owner.
    pub dispatcher: DispatcherHandle,
    pub current: Arc<Mutex<Current>>,
}

#[async_trait]
impl Backend for LocalBackend {
    async fn start(&mut self, session: &mut Session, statement: &Statement) -> Result<Option<JobId>> {
        let Current { operation, options, replaces_table } = self.current.lock().clone();
        // In a copy, so that a statement that fails or is cancelled leaves no options behind.
        let mut draft = session.clone();
        let own_options = draft.replace_options(session.options().overridden_by(&options.without_owner()));
        let connectors = &self.cluster.connectors.for_owner(session.options().owner());
        let job = job_id::random();
        let span = tracing::warn_span!("planning", %job);
        let outcome = execute_checked(&mut draft, connectors, statement, job).instrument(span).await?;
        draft.replace_options(own_options);
        *session = draft;
        let Outcome::Job(mut graph) = outcome else { return Ok(None) };
        for vertex in &mut graph.vertices {
            if replaces_table && let VertexOutput::Sink(sink) = &mut vertex.output {
                table_as::mark(sink, None)?;
            }
        }
        if let Some(operation) = operation.upgrade() {
            operation.note_job(StartedJob { job: graph.job, is_query: graph.result_columns.is_some() });
        }
        Ok(Some(self.dispatcher.submit(*graph).await?))
    }

    fn remember(&mut self, _statement: &Statement) {}

    fn jobs(&self) -> Arc<dyn Jobs> {
        Arc::new(LocalJobs(self.dispatcher.clone()))
    }
}
