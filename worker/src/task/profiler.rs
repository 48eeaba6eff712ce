//! Collects the profile that a task of an `EXPLAIN ANALYZE` sends to the leader when it ends.

use std::sync::Arc;

use datafusion::physical_plan::ExecutionPlan;
use thalweg_graph::profile::{Count, OperatorProfile, TaskProfile};

use crate::{
    batch::{figures, operator_lines},
    counters::{Counter, TaskCounters},
};

/// The measured operators of one attempt.
pub struct Profiler {
    operators: Vec<(String, Arc<dyn ExecutionPlan>)>,
    /// The CPU time outside the operators: to partition, encode and write their rows.
    pub output_cpu_ns: Arc<Counter>,
}

impl Profiler {
    /// Describes the operators of a measured plan that has not started.
    pub fn new(plan: &Arc<dyn ExecutionPlan>) -> Self {
        Self { operators: operator_lines(plan), output_cpu_ns: Arc::default() }
    }

    /// Returns the figures so far.
    pub fn profile(&self, counters: &TaskCounters) -> TaskProfile {
        let operators = self.operators.iter();
        let mut operators: Vec<_> =
            operators.map(|(line, node)| OperatorProfile { line: line.clone(), ..figures(node) }).collect();
        let count = |name: &str, value, is_bytes| Count { name: name.to_owned(), value, is_bytes };
        let output = OperatorProfile {
            line: "Output".to_owned(),
            rows: operators.first().map(|last| last.rows.clone()).unwrap_or_default(),
            cpu_ns: self.output_cpu_ns.get(),
            counts: match counters.written.get() {
                Some(written) => {
                    vec![count("written", written.bytes, true), count("files", written.files, false)]
                }
                None => vec![count("sent", counters.bytes_out.get(), true)],
            },
            ..OperatorProfile::default()
        };
        operators.insert(0, output);
        TaskProfile { operators }
    }
}
