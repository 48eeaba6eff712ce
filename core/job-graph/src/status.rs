//! The lifecycle states of jobs and tasks, with Flink's names.

use std::fmt;

use serde::{Deserialize, Serialize};

/// The state of a job, like Flink's `JobStatus`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(rename_all = "UPPERCASE")]
pub enum JobStatus {
    /// Being planned, or waiting for an earlier statement of its script.
    Initializing,
    /// Planned and waiting for slots.
    Created,
    /// At least one task was deployed.
    Running,
    /// Failed for good. Tasks are being cancelled and uncommitted output is being aborted.
    Failing,
    Failed,
    /// Cancellation was requested. Tasks are being cancelled and uncommitted output is being aborted.
    Cancelling,
    Canceled,
    /// Succeeded, with all output committed.
    Finished,
    /// Waiting for the restart strategy's delay.
    Restarting,
    /// This JobManager stopped managing the job before it finished.
    Suspended,
    /// Being taken over after a leader change.
    Reconciling,
}

impl JobStatus {
    /// Every status, in Flink's order.
    pub const ALL: [JobStatus; 11] = [
        JobStatus::Initializing,
        JobStatus::Created,
        JobStatus::Running,
        JobStatus::Failing,
        JobStatus::Failed,
        JobStatus::Cancelling,
        JobStatus::Canceled,
        JobStatus::Finished,
        JobStatus::Restarting,
        JobStatus::Suspended,
        JobStatus::Reconciling,
    ];

    /// Returns whether the status is final.
    pub fn is_terminal(self) -> bool {
        matches!(self, JobStatus::Failed | JobStatus::Canceled | JobStatus::Finished)
    }
}

impl fmt::Display for JobStatus {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            JobStatus::Initializing => "INITIALIZING",
            JobStatus::Created => "CREATED",
            JobStatus::Running => "RUNNING",
            JobStatus::Failing => "FAILING",
            JobStatus::Failed => "FAILED",
            JobStatus::Cancelling => "CANCELLING",
            JobStatus::Canceled => "CANCELED",
            JobStatus::Finished => "FINISHED",
            JobStatus::Restarting => "RESTARTING",
            JobStatus::Suspended => "SUSPENDED",
            JobStatus::Reconciling => "RECONCILING",
        })
    }
}

/// The state of a task attempt, like Flink's `ExecutionState`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(rename_all = "UPPERCASE")]
pub enum TaskState {
    /// Waiting for its inputs.
    Created,
    /// Inputs are ready; waiting for a slot.
    Scheduled,
    /// The deploy command has been sent to the worker.
    Deploying,
    /// The worker is building the operators.
    Initializing,
    Running,
    Finished,
    Canceling,
    Canceled,
    Failed,
    /// Being taken over after a leader change.
    Reconciling,
}

impl TaskState {
    /// Every state, in Flink's order.
    pub const ALL: [TaskState; 10] = [
        TaskState::Created,
        TaskState::Scheduled,
        TaskState::Deploying,
        TaskState::Initializing,
        TaskState::Running,
        TaskState::Finished,
        TaskState::Canceling,
        TaskState::Canceled,
        TaskState::Failed,
        TaskState::Reconciling,
    ];

    /// Returns whether the state is final.
    pub fn is_terminal(self) -> bool {
        matches!(self, TaskState::Finished | TaskState::Canceled | TaskState::Failed)
    }
}

impl fmt::Display for TaskState {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            TaskState::Created => "CREATED",
            TaskState::Scheduled => "SCHEDULED",
            TaskState::Deploying => "DEPLOYING",
            TaskState::Initializing => "INITIALIZING",
            TaskState::Running => "RUNNING",
            TaskState::Finished => "FINISHED",
            TaskState::Canceling => "CANCELING",
            TaskState::Canceled => "CANCELED",
            TaskState::Failed => "FAILED",
            TaskState::Reconciling => "RECONCILING",
        })
    }
}
