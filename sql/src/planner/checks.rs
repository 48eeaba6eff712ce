//! Places checks in a batch job.
//!
//! ```text
//! query -> sink -+-> check -> violations -+-> verdict
//!                +-> check -> violations -+
//! ```
//!
//! The job commits when all its last vertices have finished, and the verdict is one of them. So the scheduler
//! need not know about checks.

use std::sync::Arc;

use datafusion::{common::Result, physical_plan::ExecutionPlan};
use thalweg_graph::{VertexId, VertexOutput};
use thalweg_plan::{
    check::Check,
    exec::{VerdictExec, ViolationsExec},
    tree::Tree as _,
};

use super::fragmenter::{Fragmenter, Need};

/// The checks of a job that is being planned.
#[derive(Default)]
pub(super) struct Checks {
    checks: Vec<Check>,
    /// For each check, the vertex that emits its violations.
    vertices: Vec<VertexId>,
}

impl Checks {
    /// Adds the vertices of a check, whose `query` returns what violates it.
    pub fn add(&mut self, check: Check, query: Arc<dyn ExecutionPlan>, job: &mut Fragmenter) -> Result<()> {
        let (keeps_reading, first_edge) = (keeps_reading(&query)?, job.edges.len());
        let violations: Arc<dyn ExecutionPlan> = Arc::new(ViolationsExec::new(query));
        self.vertices.push(job.add_root(&violations, VertexOutput::Edges)?);
        self.checks.push(check);
        for edge in &mut job.edges[first_edge..] {
            // A blocking edge would put a copy of all rows on disk for each check.
            if keeps_reading && job.vertices[edge.source.index()].is_tapped {
                edge.need = Need::RatherPipelined;
            }
        }
        Ok(())
    }

    /// Adds the verdict, if the job has checks.
    pub fn finish(self, job: &mut Fragmenter) -> Result<()> {
        if self.checks.is_empty() {
            return Ok(());
        }
        job.add_gatherer(&self.vertices, |inputs| Ok(Arc::new(VerdictExec::try_new(self.checks, inputs)?)))
    }
}

/// Returns whether a query reads its one input from start to end. A join may wait for one input while the
/// other is full, and a join or a limit may leave an input unread. Either would stall a pipelined sink.
fn keeps_reading(query: &Arc<dyn ExecutionPlan>) -> Result<bool> {
    Ok(!query.exists(|node| Ok(node.children().len() > 1 || node.fetch().is_some()))?)
}
