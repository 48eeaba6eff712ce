//! What a pod's status says about the process in it, and how to explain that to a user.

use std::time::Duration;

use k8s_openapi::api::core::v1::{self as core, ContainerStateTerminated, ContainerStatus, Pod};
use thalweg_deploy::system::Role;
use thalweg_graph::options;

use crate::names;

/// Reasons for waiting that are part of every start.
const STARTING: [&str; 2] = ["ContainerCreating", "PodInitializing"];
/// The exit status after SIGKILL.
const KILLED: i32 = 137;
/// The exit status of a worker that has drained after SIGTERM.
const TERMINATED: i32 = 143;
/// How much of a failed process's log a message quotes.
const LOG_LINES: usize = 8;

/// A summary of one pod.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PodStatus {
    pub name: String,
    pub role: Role,
    /// Empty until the pod is scheduled.
    pub node: String,
    pub ip: Option<String>,
    pub state: State,
    pub is_ready: bool,
    /// The grace period, once the pod is being deleted.
    pub deletion: Option<Duration>,
    /// Why Kubernetes takes the pod away, if it is an eviction or a preemption.
    pub disruption: Option<String>,
}

/// How far the main container has come.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum State {
    /// With the scheduler's reason, once it has tried.
    Unscheduled(Option<String>),
    Starting,
    /// The kubelet has failed to start a container, and will try again.
    Blocked {
        reason: String,
        message: String,
    },
    Running,
    /// In a member's pod, the process will be restarted.
    Exited {
        reason: String,
        code: Option<i32>,
        message: String,
    },
}

impl PodStatus {
    pub fn of(pod: &Pod) -> Self {
        let no_status = core::PodStatus::default();
        let status = pod.status.as_ref().unwrap_or(&no_status);
        let condition = |kind: &str, value: &str| {
            status
                .conditions
                .iter()
                .flatten()
                .find(|condition| condition.type_ == kind && condition.status == value)
        };
        let component = pod.metadata.labels.as_ref().and_then(|labels| labels.get(names::COMPONENT_LABEL));
        let is_worker = component.is_some_and(|component| component == names::component(Role::Worker));
        let node = pod.spec.as_ref().and_then(|spec| spec.node_name.clone()).unwrap_or_default();
        let state = match node.is_empty() {
            true => {
                State::Unscheduled(condition("PodScheduled", "False").and_then(|why| why.message.clone()))
            }
            false => state(status),
        };
        let grace_seconds = pod.metadata.deletion_grace_period_seconds.unwrap_or_default();
        Self {
            name: pod.metadata.name.clone().unwrap_or_default(),
            role: if is_worker { Role::Worker } else { Role::JobManager },
            node,
            ip: status.pod_ip.clone(),
            state,
            is_ready: condition("Ready", "True").is_some(),
            deletion: pod
                .metadata
                .deletion_timestamp
                .as_ref()
                .map(|_| Duration::from_secs(grace_seconds.unsigned_abs())),
            disruption: condition("DisruptionTarget", "True").and_then(|why| why.message.clone()),
        }
    }

    /// Returns the word that `kubectl get pods` shows.
    pub fn word(&self) -> &str {
        match &self.state {
            _ if self.deletion.is_some() => "Terminating",
            State::Unscheduled(_) => "Pending",
            State::Starting => "ContainerCreating",
            State::Running => "Running",
            State::Blocked { reason, .. } | State::Exited { reason, .. } => reason,
        }
    }

    /// Returns whether the process has ended through a fault, and not because it was told to.
    pub fn has_failed(&self) -> bool {
        let State::Exited { reason, code, .. } = &self.state else { return false };
        // The fleet may delete such a pod before the kubelet reports why it has ended.
        let exceeded_limit = reason == "OOMKilled" || (reason == "Evicted" && self.disruption.is_none());
        let was_told = self.deletion.is_some() || self.disruption.is_some();
        exceeded_limit || !(was_told || matches!(code, Some(0 | TERMINATED)))
    }

    /// Says why the process does not run and what to do, as the predicate of a sentence about the pod.
    pub fn trouble(&self) -> Option<String> {
        let sentence = |text: &str| text.trim().trim_end_matches('.').to_owned();
        Some(match &self.state {
            State::Unscheduled(None) | State::Starting | State::Running => return None,
            State::Unscheduled(Some(reason)) => {
                // What the scheduler says about preemption repeats the rest.
                let reason = reason.split(". ").next().unwrap_or(reason);
                format!(
                    "cannot be scheduled: {}. Add nodes, or change its size, node selector or tolerations",
                    sentence(reason)
                )
            }
            State::Blocked { reason, message } if reason.contains("Image") => format!(
                "cannot get its image: {}. Check `{}` and `{}`",
                sentence(message),
                options::KUBERNETES_IMAGE.name,
                options::KUBERNETES_PULL_SECRETS.name
            ),
            State::Blocked { reason, message } => format!(
                "cannot start: {} ({reason}). Check its template, and the Secrets that it refers to",
                sentence(message)
            ),
            State::Exited { reason, .. } if reason == "OOMKilled" => {
                let (size, factor) = match self.role {
                    Role::JobManager => {
                        (options::JOB_MANAGER_MEMORY, options::KUBERNETES_JOB_MANAGER_MEMORY_LIMIT)
                    }
                    Role::Worker => (options::PROCESS_MEMORY, options::KUBERNETES_WORKER_MEMORY_LIMIT),
                };
                format!("exceeded its memory limit (OOMKilled). Raise `{}` or `{}`", size.name, factor.name)
            }
            State::Exited { code: None, message, .. }
                if message.contains("ephemeral") || message.contains("EmptyDir") =>
            {
                format!(
                    "was evicted for its use of disk: {}. Raise `{}`, or mount a larger volume at `/tmp`",
                    sentence(message),
                    options::KUBERNETES_WORKER_STORAGE.name
                )
            }
            State::Exited { reason, code: None, message } => {
                format!("was stopped ({reason}): {}", sentence(message))
            }
            // The container runtime does not always learn of a memory kill before it reports the exit.
            State::Exited { code: Some(KILLED), .. } => {
                "was killed, perhaps for exceeding its memory limit".to_owned()
            }
            State::Exited { code: Some(code), message, .. } if message.is_empty() => {
                format!("exited with status {code}")
            }
            State::Exited { code: Some(code), message, .. } => {
                format!("exited with status {code}. Its last words:\n{}", last_lines(message))
            }
        })
    }

    /// Returns [`trouble`](Self::trouble) as a whole sentence.
    pub fn complaint(&self) -> Option<String> {
        Some(format!("pod `{}` {}", self.name, self.trouble()?))
    }
}

fn state(status: &core::PodStatus) -> State {
    let has_ended = matches!(status.phase.as_deref(), Some("Failed" | "Succeeded"));
    // The kubelet has evicted or rejected the whole pod.
    if let Some(reason) = status.reason.clone().filter(|_| has_ended) {
        return State::Exited { reason, code: None, message: status.message.clone().unwrap_or_default() };
    }
    let main =
        status.container_statuses.iter().flatten().find(|container| container.name == names::CONTAINER);
    let mut before = status.init_container_statuses.iter().flatten().map(container_state);
    let obstacle = before.find(|state| match state {
        State::Exited { code, .. } => *code != Some(0),
        state => matches!(state, State::Blocked { .. }),
    });
    match (main.map_or(State::Starting, container_state), obstacle) {
        (State::Starting, Some(obstacle)) => obstacle,
        (exited @ State::Exited { .. }, _) => exited,
        _ if has_ended => State::Exited {
            reason: "Failed".to_owned(),
            code: None,
            message: "its node gave no reason".to_owned(),
        },
        (state, _) => state,
    }
}

fn container_state(container: &ContainerStatus) -> State {
    let Some(state) = &container.state else { return State::Starting };
    let last_exit = container.last_state.as_ref().and_then(|last| last.terminated.as_ref());
    if let Some(exit) = &state.terminated {
        return exited(exit);
    }
    let Some(waiting) = &state.waiting else { return State::Running };
    match (waiting.reason.as_deref(), last_exit) {
        (Some("CrashLoopBackOff" | "RunContainerError"), Some(exit)) => exited(exit),
        (Some(reason), _) if !STARTING.contains(&reason) => {
            State::Blocked { reason: reason.to_owned(), message: waiting.message.clone().unwrap_or_default() }
        }
        _ => State::Starting,
    }
}

fn exited(exit: &ContainerStateTerminated) -> State {
    State::Exited {
        reason: exit.reason.clone().unwrap_or_else(|| "Error".to_owned()),
        code: Some(exit.exit_code),
        message: exit.message.as_deref().unwrap_or_default().trim().to_owned(),
    }
}

fn last_lines(log: &str) -> String {
    let lines: Vec<_> = log.lines().map(|line| format!("  {line}")).collect();
    lines[lines.len().saturating_sub(LOG_LINES)..].join("\n")
}
