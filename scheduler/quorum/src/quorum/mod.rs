//! The state that must survive a leader change, replicated between JobManagers with Raft.
//!
//! It covers jobs and their graphs, cancel requests, commit and abort decisions, completed checkpoints,
//! scripts and their idempotency keys, schedules, tokens, worker ids and containers. Anything that workers
//! can report again, such as task states, stays in the job masters' memory.
//!
//! - `state` and `command` are the deterministic state machine.
//! - `member` runs Raft through `openraft` (Ongaro and Ousterhout, "In Search of an Understandable Consensus
//!   Algorithm", 2014). `election` decides when to campaign, and `network` sends the RPCs.
//! - `log_store` and `snapshot` store the data, in the format of `encoding`.
//! - `backup` keeps the state in a shared directory, from which a new quorum continues.
//! - `restore` makes a quorum of one from a copied directory, and `lineage` keeps the old members out of it.
//! - `proposer` passes commands from the dispatcher to Raft. `state_machine` passes committed commands back
//!   to the dispatcher, which owns the state.

mod command;
mod state;
mod runtime;
pub mod types;
pub mod encoding;
mod address;
mod config;
mod lineage;
mod status;
pub mod backup;
mod log_tail;
pub mod log_store;
pub mod snapshot;
mod state_machine;
pub mod network;
mod election;
mod proposer;
pub mod restore;
mod compaction;
pub mod member;
#[cfg(test)]
mod member_tests;
#[cfg(test)]
mod old_log_tests;
#[cfg(test)]
mod storage_tests;

pub use self::{
    command::{Command, MemberId, ScriptRecord, UnplannedJob},
    member::{Leadership, LogLimits, MemberAddress, MemberConfig, MemberStatus, QuorumMember, QuorumStatus},
    proposer::{ProposalCallback, ProposalError, Proposals, Proposer, Quorum},
    state::{AcceptedScript, Effect, GENERATIONS_SKIPPED, JobRecord, KeyRecord, Refusal, State},
    state_machine::ToState,
    status::{BackupStatus, MemberState},
};

/// How the error begins with which a JobManager that keeps its state in memory answers the `/quorum` routes.
pub const NO_QUORUM: &str = "this JobManager belongs to no quorum";
