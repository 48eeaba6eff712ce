//! The control plane (the JobManager): takes a submitted SQL script or job graph, runs its tasks on workers
//! (Flink's TaskManagers) and commits the output. For high availability, several JobManagers form a Raft
//! group, the *quorum*.
//!
//! State machines make all decisions: `quorum::State`, `resource_manager` and `job_master`. They take an
//! input and return actions, and use no clock, I/O or randomness. The `dispatcher` runs them in one task and
//! executes their actions. Clients reach it through `rest`, and workers through `worker_gateway`.
//!
//! Planning and committing are supplied as traits, so this crate depends on neither SQL nor connectors.

#![forbid(unsafe_code)]

pub mod job_manager;

pub use access::{Login, Role};
pub use artifact_store::SharedArtifacts;
pub use checkpoint_storage::CheckpointStorage;
pub use committer::Committer;
pub use disk::{Disk, Files};
pub use dispatcher::{DispatcherHandle, ResultStream, ScriptAccepted, ScriptJob, ScriptRequest};
pub use environment::Environment;
pub use graph_store::GraphStore;
pub use history::History;
pub use job_manager::{JobManager, JobManagerConfig};
pub use job_master::{SavepointRequest, savepoint_folder};
pub use log_ring::LogRing;
pub use notifier::Notifier;
pub use planner::{Planner, Script, ScriptStatement, StatementOutcome};
pub use quorum::{LogLimits, MemberAddress, MemberConfig, QuorumMember, QuorumStatus};
pub use rest::dashboard::{ApplicationLinks, PageFiles};
pub use sensor::{OptionalSensor, Sensor};
pub use shared_folder::SharedFolder;
#[cfg(test)]
use thalweg_scheduler_core::testing;
pub use thalweg_scheduler_core::{
    access, audit, blocking, catalogs, checkpoint_storage, clock, committer, digest, disk, environment,
    graph_schemas, graph_store, history, log_ring, log_warnings, memory_budget, planner, shared_folder,
    token_issuer, view,
};
pub use thalweg_scheduler_dispatcher::{dispatcher, result_store, worker_gateway};
pub use thalweg_scheduler_jobs::{autoscaler, diagnosis, explain_analyze, job_master, resource_manager};
pub use thalweg_scheduler_quorum::quorum;
pub use thalweg_scheduler_rest::{artifact_store, rest};
pub use thalweg_scheduler_schedules::{notifier, schedules, sensor};
pub use view::{JobDetails, JobEnd, JobProgress, JobSummary, SavepointStatus};
