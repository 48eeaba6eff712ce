//! A job as plain data: the job graph, ids, options, states and failures.
//!
//! Every other crate depends on this one. It does no I/O, reads no clock and does not depend on DataFusion (a
//! fragment holds its plan as bytes), so the control plane builds and runs without DataFusion.

pub mod change_kind;
pub mod id;
pub mod failure;
pub mod secret;
pub mod table;
pub mod job_queues;
pub mod options;
pub mod checkpoint;
pub mod source;
pub mod exchange;
pub mod job_graph;
pub mod explain;
pub mod sql_error;
pub mod status;
pub mod task;

pub use failure::{Failure, FailureKind};
pub use id::{Attempt, CheckpointId, EdgeId, JobEpoch, JobId, SubtaskId, Term, VertexId, WorkerId};
pub use job_graph::{Fragment, JobEdge, JobGraph, JobVertex, RuntimeMode, VertexOutput};
pub use options::Options;
pub use sql_error::SqlError;
pub use status::{JobStatus, TaskState};
pub use task::{TaskDescriptor, TaskMetrics, TaskReport};

/// The package version and DataFusion's major version.
///
/// Fragments use DataFusion's plan encoding, which is not stable across versions. JobManagers therefore
/// reject workers and graphs with a different id, and workers reject such tasks. Two commits of the same
/// version have the same id.
pub const BUILD_ID: &str = concat!(env!("CARGO_PKG_VERSION"), "+datafusion-55");
