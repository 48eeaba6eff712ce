//! What the tasks of an `EXPLAIN ANALYZE` measure.
//!
//! Such a job discards the rows of its query. Each attempt sends its [`TaskProfile`] in their place, and the
//! JobManager makes the job's result from the profiles of the attempts that counted.

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use crate::{JobGraph, Options, VertexOutput, table::Column};

/// The option that marks the job. The quorum's log stores job graphs, so a new field would change its format.
const IS_PROFILED: &str = "$internal.explain-analyze";

/// The name of the result's only column, as for `EXPLAIN`.
pub const RESULT_COLUMN: &str = "result";

/// The figures of one attempt.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct TaskProfile {
    /// The task's output, and then its operators in the order in which `EXPLAIN` lists them.
    pub operators: Vec<OperatorProfile>,
}

/// The figures of one operator in one task.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct OperatorProfile {
    /// The operator's line in `EXPLAIN`.
    pub line: String,
    /// The rows that each partition emitted. Partitions that did not start are left out.
    pub rows: Vec<u64>,
    /// Without the CPU time of the operator's inputs.
    pub cpu_ns: u64,
    /// The most that the operator's partitions had reserved at one time.
    pub memory_bytes: u64,
    pub spilled_bytes: u64,
    /// What only some operators count, such as skipped row groups.
    pub counts: Vec<Count>,
}

/// A number that is summed over tasks.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Count {
    pub name: String,
    pub value: u64,
    pub is_bytes: bool,
}

impl TaskProfile {
    /// Encodes the profile for a result chunk.
    pub fn encode(&self) -> Bytes {
        serde_json::to_vec(self).expect("a profile is plain data").into()
    }
}

/// Turns a batch job into that of its `EXPLAIN ANALYZE`. Its sinks still write.
pub fn enable(graph: &mut JobGraph) {
    graph.options.0.insert(IS_PROFILED.to_owned(), true.to_string());
    for vertex in graph.vertices.iter_mut().filter(|vertex| vertex.output.is_result()) {
        vertex.output = VertexOutput::Edges;
    }
    let column = Column { name: RESULT_COLUMN.to_owned(), data_type: "STRING".to_owned(), nullable: true };
    graph.result_columns = Some(vec![column]);
}

/// Returns whether these are the options of a job that [`enable`] has changed.
pub fn is_enabled(options: &Options) -> bool {
    options.0.contains_key(IS_PROFILED)
}
