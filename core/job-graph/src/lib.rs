//! A job as plain data: the job graph, ids, options, states and failures.
//!
//! Every other crate depends on this one. It does no I/O, reads no clock and does not depend on DataFusion (a
//! fragment holds its plan as bytes), so the control plane builds and runs without DataFusion.

#![forbid(unsafe_code)]

pub mod change_kind;
pub mod id;
pub mod escape;
pub mod text_file;
pub mod secret;
pub mod failure;
pub mod table;
mod option_value;
pub mod acl;
pub mod job_queues;
pub mod options;
pub mod parameters;
pub mod unknown_options;
pub mod checkpoint;
pub mod replay;
pub mod source;
pub mod exchange;
pub mod job_graph;
pub mod change_log;
pub mod fetch_interval;
pub mod adaptivity;
pub mod explain;
pub mod profile;
pub mod sql_error;
pub mod lexer;
pub mod statement;
pub mod function;
pub mod program_protocol;
pub mod catalog;
pub mod status;
pub mod task;

pub use failure::{Failure, FailureKind};
pub use id::{Attempt, CheckpointId, EdgeId, JobEpoch, JobId, SubtaskId, Term, VertexId, WorkerId};
pub use job_graph::{Fragment, JobEdge, JobGraph, JobVertex, RuntimeMode, VertexOutput};
pub use options::Options;
pub use sql_error::SqlError;
pub use status::{JobStatus, TaskState};
pub use task::{TaskDescriptor, TaskMetrics, TaskReport};

/// The package version and a fingerprint of how plans and messages are encoded.
///
/// JobManagers reject workers and new graphs with a different id. The integration test `encoding` computes
/// the fingerprint, and fails if this one is out of date.
pub const BUILD_ID: &str = concat!(env!("CARGO_PKG_VERSION"), "+encoding-1cb97d23");

/// The ids of releases whose plans this build can still run. A quorum keeps the plans of its running jobs
/// across an upgrade.
pub const EARLIER_BUILD_IDS: &[&str] = &[
    LEGACY_STATE_BUILD_ID,
    "0.1.0+encoding-f210eff3",
    "0.1.0+encoding-698758b1",
    "0.1.0+encoding-5af1f2af",
    "0.1.0+encoding-99f2926e",
    "0.1.0+encoding-e9596221",
    "0.1.0+encoding-9d168407",
    "0.1.0+encoding-106f8966",
    "0.1.0+encoding-eb0efa4b",
    "0.1.0+encoding-05ae38c5",
    "0.1.0+encoding-6a569fe1",
    "0.1.0+encoding-623e9cf8",
    "0.1.0+encoding-293ad4a8",
    "0.1.0+encoding-3c87a8a5",
    "0.1.0+encoding-fad2ec45",
    "0.1.0+encoding-391c30c7",
    "0.1.0+encoding-4428471f",
    "0.1.0+encoding-102aa11b",
    "0.1.0+encoding-62629b61",
    "0.1.0+encoding-9d147021",
    "0.1.0+encoding-8db7e379",
    "0.1.0+encoding-cd414868",
    "0.1.0+encoding-6030de74",
    "0.1.0+encoding-21f4f860",
    "0.1.0+encoding-2cb0a1ed",
    "0.1.0+encoding-2c842aa1",
    "0.1.0+encoding-38562c81",
    "0.1.0+encoding-91afee73",
    "0.1.0+encoding-606d203f",
    "0.1.0+encoding-3c90d6ff",
    "0.1.0+encoding-0b39377f",
    "0.1.0+encoding-0b971233",
];

/// The id of the releases before checkpoint format 4.
const LEGACY_STATE_BUILD_ID: &str = "0.1.0+datafusion-55";
