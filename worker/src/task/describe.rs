//! Describes the operators that the tasks of a batch job will run. It builds each vertex's plan as a task does,
//! so `EXPLAIN` cannot differ from what runs.

use std::sync::Arc;

use thalweg_connector_core::ConnectorRegistry;
use thalweg_graph::JobGraph;
use thalweg_plan::{Connectors as _, exec::ConnectorReader, session_config::session_state};

use super::{ended::TaskError, fragment};
use crate::batch::operator_lines;

/// Replaces the text of each fragment with the operators of its first subtask. Nothing is read or run.
pub fn describe_operators(graph: &mut JobGraph, connectors: Arc<ConnectorRegistry>) -> Result<(), TaskError> {
    let mut state = session_state(&graph.options, connectors.runtime_env(), 1);
    state.config_mut().set_extension(Arc::new(ConnectorReader(connectors)));
    let context = state.task_ctx();
    for vertex in &mut graph.vertices {
        let first =
            fragment::build_subtask(&vertex.fragment, &[], &[], 0, vertex.parallelism, Arc::clone(&context))?;
        vertex.fragment.display =
            operator_lines(&first.plan).into_iter().map(|(line, _)| line + "\n").collect();
    }
    Ok(())
}
