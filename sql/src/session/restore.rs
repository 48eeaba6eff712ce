//! Reads the checkpoint that a job restores, and finds out what its state means.

use datafusion::execution::SessionState;
use thalweg_graph::{
    JobGraph, RuntimeMode, VertexOutput,
    checkpoint::Manifest,
    job_graph::inherited_meanings,
    options::{RECOVERY_PATH, RUNTIME_MODE},
    sql_error::SqlErrorCode,
};

use super::Session;
use crate::{
    error::PlanError,
    parser::{Command, command::Query},
    planner::{Root, RootOutput, restore, take_over},
};

impl Session {
    /// Fits a streaming job to the running job that it replaces, or to the checkpoint that the options name.
    pub(super) async fn restore(&self, graph: &mut JobGraph, state: &SessionState) -> Result<(), PlanError> {
        let checkpoint = self.options.get(&RECOVERY_PATH).unwrap_or_default();
        let running = inherited_meanings(&self.options);
        match graph.mode {
            // The savepoint from which the running job started may be gone by now.
            RuntimeMode::Streaming if !running.is_empty() => Ok(take_over(graph, &running)?),
            _ if checkpoint.is_empty() => Ok(()),
            RuntimeMode::Streaming => Ok(restore(graph, &self.manifest(&checkpoint, state).await?)?),
            RuntimeMode::Batch => self.refuse_rerun(graph, &checkpoint).await,
        }
    }

    /// A batch job restores nothing. That is right for a script's other statements, but one that writes the
    /// checkpoint's tables would write their rows again.
    async fn refuse_rerun(&self, graph: &JobGraph, checkpoint: &str) -> Result<(), PlanError> {
        let mut tables = graph.vertices.iter().filter_map(|vertex| match &vertex.output {
            VertexOutput::Sink(sink) => Some(&sink.table.path),
            _ => None,
        });
        let Ok(manifest) = self.connectors.checkpoint(checkpoint).await else { return Ok(()) };
        let Some(table) =
            tables.find(|table| manifest.sinks.iter().any(|output| output.sink.table.path == **table))
        else {
            return Ok(());
        };
        let message = format!(
            "this job runs as a batch, which cannot go on from `{checkpoint}` and would write the rows of \
             `{table}` again. Set `{}` to `STREAMING`, or reset `{}` to start over",
            RUNTIME_MODE.name, RECOVERY_PATH.name
        );
        Err(PlanError::new(SqlErrorCode::Invalid, message).about(table.to_string()))
    }

    /// Reads a manifest. One from before format 5 has no meanings, but it has the job's statement, which is
    /// planned again to get them.
    pub(super) async fn manifest(&self, url: &str, state: &SessionState) -> Result<Manifest, PlanError> {
        let mut manifest = self.connectors.checkpoint(url).await?;
        if manifest.meanings.is_empty()
            && let Some(earlier) = Box::pin(self.replan(&manifest, state)).await
        {
            manifest.meanings = earlier.state_meanings();
        }
        Ok(manifest)
    }

    /// Returns `None` if the statement does not fit the session's tables.
    async fn replan(&self, manifest: &Manifest, state: &SessionState) -> Option<JobGraph> {
        let command = Self::parse(&manifest.statement).ok()?.first()?.command().ok()?;
        let roots = self.stream_roots(&command, state).await?;
        self.plan_anew(roots, &manifest.statement, manifest.job, state, RuntimeMode::Streaming).await.ok()
    }

    /// Binds a statement as a stream, without creating its table.
    pub(super) async fn stream_roots(&self, command: &Command, state: &SessionState) -> Option<Vec<Root>> {
        let mode = RuntimeMode::Streaming;
        let inserts = match command {
            Command::Insert(insert) => std::slice::from_ref(insert),
            Command::StatementSet(inserts) => inserts,
            _ => &[],
        };
        Some(match command {
            Command::Query(query) => vec![self.query_root(query, state, mode).await.ok()?],
            Command::CreateTable(create) => vec![self.sinkless_root(create.query.as_ref()?, state).await?],
            _ => match self.insert_roots(inserts, state, mode).await {
                Ok(roots) => roots,
                // An edited query often comes with an edited sink.
                Err(_) => {
                    let mut roots = Vec::with_capacity(inserts.len());
                    for insert in inserts {
                        roots.push(self.sinkless_root(&insert.query, state).await?);
                    }
                    roots
                }
            },
        })
    }

    /// Binds the query of an `INSERT` alone. A live result, like a sink, adds no stateful operator.
    async fn sinkless_root(&self, query: &Query, state: &SessionState) -> Option<Root> {
        let plan = self.binder(state, RuntimeMode::Streaming).bind_query(query).await.ok()?;
        Some(Root { plan, output: RootOutput::Result { columns: Vec::new(), live: true } })
    }
}
