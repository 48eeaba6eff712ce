//! Routes late rows to the late rows table. Each vertex that drops late rows gets an extra output edge, like
//! a side output in Flink.

use std::sync::Arc;

use datafusion::common::DFSchema;
use thalweg_graph::{
    EdgeId, JobEdge, VertexId, VertexOutput,
    exchange::{ExchangeKind, Partitioning},
};
use thalweg_plan::stream::late_columns;

use super::{
    GraphBuilder,
    stream::Stream,
    translate::Translator,
    vertex::{StreamVertex, VertexInput},
};
use crate::error::PlanError;

impl GraphBuilder {
    /// Returns whether any operator planned so far drops late rows.
    pub(super) fn leaves_out_late_rows(&self) -> bool {
        self.vertices.iter().any(StreamVertex::leaves_out_late_rows)
    }
}

impl Translator<'_> {
    /// Adds a vertex that receives the late rows of all existing vertices. Late rows are rare, so it has one
    /// subtask.
    pub(super) fn late_rows(&mut self) -> Result<Stream, PlanError> {
        let graph = &mut *self.graph;
        let target = graph.vertices.len();
        let mut edges = Vec::new();
        for (position, vertex) in graph.vertices.iter_mut().enumerate() {
            if !vertex.leaves_out_late_rows() {
                continue;
            }
            let id = EdgeId(graph.edges.len() as u32);
            graph.edges.push(JobEdge {
                id,
                source: VertexId(position as u32),
                target: VertexId(target as u32),
                partitioning: Partitioning::Single,
                kind: ExchangeKind::Pipelined,
            });
            vertex.late = Some(id);
            edges.push(id);
        }
        let schema = late_columns();
        graph.vertices.push(StreamVertex {
            parallelism: 1,
            input: VertexInput::Edges { edges, schema: Arc::clone(&schema) },
            chain: Vec::new(),
            updating: false,
            late: None,
            output: VertexOutput::Edges,
        });
        let schema = DFSchema::try_from(schema)?;
        Ok(Stream::new(target, Arc::new(schema)))
    }
}
