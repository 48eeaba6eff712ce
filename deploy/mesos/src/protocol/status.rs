//! What Mesos says about a task.

use super::{
    basics::{AgentId, Labels, Nanos, TaskId},
    field::Blob,
    schema::{enums, messages},
};

messages! {
    /// One change of a task, or the answer to a reconciliation.
    pub struct TaskStatus {
        1 task_id: TaskId,
        2 state: TaskState,
        4 message: Option<String>,
        5 agent_id: Option<AgentId>,
        /// Seconds since the Unix epoch.
        6 timestamp: Option<f64>,
        8 healthy: Option<bool>,
        9 source: Option<Source>,
        10 reason: Option<Reason>,
        /// Set on exactly the updates that must be acknowledged.
        11 uuid: Option<Blob>,
        12 labels: Option<Labels>,
        14 unreachable_time: Option<Nanos>,
    }
}

enums! {
    /// Where a task is in its life.
    pub enum TaskState {
        0 Starting = "TASK_STARTING",
        1 Running = "TASK_RUNNING",
        2 Finished = "TASK_FINISHED",
        3 Failed = "TASK_FAILED",
        4 Killed = "TASK_KILLED",
        5 Lost = "TASK_LOST",
        6 Staging = "TASK_STAGING",
        7 Error = "TASK_ERROR",
        8 Killing = "TASK_KILLING",
        9 Dropped = "TASK_DROPPED",
        10 Unreachable = "TASK_UNREACHABLE",
        11 Gone = "TASK_GONE",
        12 GoneByOperator = "TASK_GONE_BY_OPERATOR",
        13 Unknown = "TASK_UNKNOWN",
    }

    /// Who made a status.
    pub enum Source {
        0 Master = "SOURCE_MASTER",
        1 Agent = "SOURCE_AGENT",
        2 Executor = "SOURCE_EXECUTOR",
    }

    /// Why a status was sent.
    pub enum Reason {
        0 CommandExecutorFailed = "REASON_COMMAND_EXECUTOR_FAILED",
        1 ExecutorTerminated = "REASON_EXECUTOR_TERMINATED",
        2 ExecutorUnregistered = "REASON_EXECUTOR_UNREGISTERED",
        3 FrameworkRemoved = "REASON_FRAMEWORK_REMOVED",
        4 GcError = "REASON_GC_ERROR",
        5 InvalidFrameworkid = "REASON_INVALID_FRAMEWORKID",
        6 InvalidOffers = "REASON_INVALID_OFFERS",
        7 MasterDisconnected = "REASON_MASTER_DISCONNECTED",
        8 ContainerLimitationMemory = "REASON_CONTAINER_LIMITATION_MEMORY",
        9 Reconciliation = "REASON_RECONCILIATION",
        10 AgentDisconnected = "REASON_AGENT_DISCONNECTED",
        11 AgentRemoved = "REASON_AGENT_REMOVED",
        12 AgentRestarted = "REASON_AGENT_RESTARTED",
        13 AgentUnknown = "REASON_AGENT_UNKNOWN",
        14 TaskInvalid = "REASON_TASK_INVALID",
        15 TaskUnauthorized = "REASON_TASK_UNAUTHORIZED",
        16 TaskUnknown = "REASON_TASK_UNKNOWN",
        17 ContainerPreempted = "REASON_CONTAINER_PREEMPTED",
        18 ResourcesUnknown = "REASON_RESOURCES_UNKNOWN",
        19 ContainerLimitation = "REASON_CONTAINER_LIMITATION",
        20 ContainerLimitationDisk = "REASON_CONTAINER_LIMITATION_DISK",
        21 ContainerLaunchFailed = "REASON_CONTAINER_LAUNCH_FAILED",
        22 ContainerUpdateFailed = "REASON_CONTAINER_UPDATE_FAILED",
        23 ExecutorRegistrationTimeout = "REASON_EXECUTOR_REGISTRATION_TIMEOUT",
        24 ExecutorReregistrationTimeout = "REASON_EXECUTOR_REREGISTRATION_TIMEOUT",
        25 TaskGroupInvalid = "REASON_TASK_GROUP_INVALID",
        26 TaskGroupUnauthorized = "REASON_TASK_GROUP_UNAUTHORIZED",
        27 IoSwitchboardExited = "REASON_IO_SWITCHBOARD_EXITED",
        28 TaskCheckStatusUpdated = "REASON_TASK_CHECK_STATUS_UPDATED",
        29 TaskHealthCheckStatusUpdated = "REASON_TASK_HEALTH_CHECK_STATUS_UPDATED",
        30 TaskKilledDuringLaunch = "REASON_TASK_KILLED_DURING_LAUNCH",
        31 AgentRemovedByOperator = "REASON_AGENT_REMOVED_BY_OPERATOR",
        32 AgentReregistered = "REASON_AGENT_REREGISTERED",
        33 MaxCompletionTimeReached = "REASON_MAX_COMPLETION_TIME_REACHED",
        34 AgentDraining = "REASON_AGENT_DRAINING",
    }
}

impl TaskState {
    /// Says whether the task has ended for good. An unreachable or unknown one may still run.
    pub fn is_terminal(self) -> bool {
        use TaskState::*;
        matches!(self, Finished | Failed | Killed | Error | Lost | Dropped | Gone | GoneByOperator)
    }
}
