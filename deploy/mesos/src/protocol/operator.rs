//! The part of the operator API that shows a cluster without subscribing.

use super::{
    basics::{AgentId, FrameworkId, Labels, Nanos, TaskId},
    framework::FrameworkInfo,
    resource::{Attribute, Resource},
    schema::{enums, messages},
    status::{TaskState, TaskStatus},
};

messages! {
    /// The frameworks that the caller may see.
    pub struct Frameworks {
        1 frameworks: Vec<Framework>,
        /// The last few that were removed. A new leading master knows none.
        2 completed_frameworks: Vec<Framework>,
    }

    /// A framework as the master sees it.
    pub struct Framework {
        1 framework_info: FrameworkInfo,
        2 active: bool,
        3 connected: bool,
        4 registered_time: Option<Nanos>,
        /// Known only from its agents, after the master has failed over.
        11 recovered: bool,
    }

    /// The tasks of all frameworks that the caller may see.
    pub struct Tasks {
        /// Includes those that have ended, until that is acknowledged.
        2 tasks: Vec<Task>,
        3 completed_tasks: Vec<Task>,
        5 unreachable_tasks: Vec<Task>,
    }

    /// A task as the master sees it.
    pub struct Task {
        1 name: String,
        2 task_id: TaskId,
        3 framework_id: FrameworkId,
        5 agent_id: AgentId,
        6 state: TaskState,
        7 resources: Vec<Resource>,
        /// Oldest first.
        8 statuses: Vec<TaskStatus>,
        11 labels: Option<Labels>,
    }

    /// A registered agent.
    pub struct Agent {
        1 agent_info: AgentInfo,
        2 active: bool,
        /// With dynamic reservations and persistent volumes.
        7 total_resources: Vec<Resource>,
        8 allocated_resources: Vec<Resource>,
        /// Set while it is drained, or otherwise kept out of offers.
        12 deactivated: bool,
    }

    /// How an agent describes itself.
    pub struct AgentInfo {
        1 hostname: String,
        5 attributes: Vec<Attribute>,
        6 id: AgentId,
        8 port: Option<i32>,
    }

    pub(crate) struct Request {
        1 kind: RequestType,
    }

    pub(crate) struct Response {
        10 get_agents: Option<Agents>,
        11 get_frameworks: Option<Frameworks>,
        13 get_tasks: Option<Tasks>,
    }

    pub(crate) struct Agents {
        1 agents: Vec<Agent>,
    }
}

enums! {
    pub(crate) enum RequestType {
        10 GetAgents = "GET_AGENTS",
        11 GetFrameworks = "GET_FRAMEWORKS",
        13 GetTasks = "GET_TASKS",
    }
}
