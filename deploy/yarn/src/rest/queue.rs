//! The queues of the Capacity, Fair and FIFO schedulers, and why an application waits in one.

use serde_json::Value;

use super::json::{items, number, text};

/// The words of the CapacityScheduler and of the FairScheduler.
const MASTER_SHARE_EXCEEDED: [&str; 2] = ["AM resource limit exceeded", "exceeds maximum AM resource"];

/// A queue that takes applications.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Queue {
    /// The full name, such as `root.etl`.
    pub path: String,
    pub pending_containers: u64,
    pub used_memory_mb: i64,
    /// What both the queue's limit and the cluster have left.
    pub free_memory_mb: i64,
    /// Whether it refuses new applications.
    pub is_stopped: bool,
    /// The most memory that the queue may use, if the ResourceManager tells it.
    pub(crate) limit_mb: Option<i64>,
    pub(crate) default_priority: i64,
}

/// Returns the leaf queues in the answers to `/scheduler` and `/metrics`.
pub(super) fn leaves(scheduler: &Value, metrics: &Value) -> Vec<Queue> {
    let (info, metrics) = (&scheduler["scheduler"]["schedulerInfo"], &metrics["clusterMetrics"]);
    let metric = |name| number(&metrics[name]).unwrap_or(0).max(0);
    let root = info.get("rootQueue").unwrap_or(info);
    let mut leaves = Vec::new();
    collect(root, "root", metric("availableMB"), metric("totalMB"), &mut leaves);
    if leaves.is_empty() {
        // The FIFO scheduler's only queue is the whole cluster.
        leaves.push(Queue {
            path: "default".into(),
            pending_containers: metric("containersPending").unsigned_abs(),
            used_memory_mb: metric("allocatedMB"),
            free_memory_mb: metric("availableMB"),
            is_stopped: false,
            limit_mb: None,
            default_priority: 0,
        });
    }
    leaves
}

fn collect(parent: &Value, parent_path: &str, parent_free_mb: i64, total_mb: i64, leaves: &mut Vec<Queue>) {
    for queue in children(parent) {
        let name = text(&queue["queueName"]);
        let path = if name.starts_with("root.") { name } else { format!("{parent_path}.{name}") };
        let memory = |capacity, fair| number(&queue[capacity]["memory"]).or(number(&queue[fair]["memory"]));
        let used_memory_mb = memory("resourcesUsed", "usedResources").unwrap_or(0);
        // Before Hadoop 3.1, the CapacityScheduler shows only a percentage of the cluster.
        let share_mb =
            queue["absoluteMaxCapacity"].as_f64().map(|percent| (percent / 100.0 * total_mb as f64) as i64);
        let limit_mb = memory("maxEffectiveCapacity", "maxResources").or(share_mb);
        let free_memory_mb =
            limit_mb.unwrap_or(i64::MAX).saturating_sub(used_memory_mb).clamp(0, parent_free_mb);
        if children(queue).is_empty() {
            let pending_containers = number(&queue["pendingContainers"]).unwrap_or(0).max(0).unsigned_abs();
            let default_priority = number(&queue["defaultPriority"]).unwrap_or(0);
            let is_stopped = matches!(queue["state"].as_str(), Some("STOPPED" | "DRAINING"));
            leaves.push(Queue {
                path,
                pending_containers,
                used_memory_mb,
                free_memory_mb,
                is_stopped,
                limit_mb,
                default_priority,
            });
        } else {
            collect(queue, &path, free_memory_mb, total_mb, leaves);
        }
    }
}

fn children(queue: &Value) -> &[Value] {
    items(&queue.get("childQueues").unwrap_or(&queue["queues"])["queue"])
}

/// Finds a queue by its path, or by the short name that users and older versions give it.
fn find<'a>(queues: &'a [Queue], name: &str) -> Option<&'a Queue> {
    queues.iter().find(|queue| queue.path == name || queue.path.ends_with(&format!(".{name}")))
}

/// Returns a queue's default priority from the answer to `/scheduler`, or 0 if that has none.
pub(super) fn default_priority(scheduler: &Value, name: &str) -> i64 {
    find(&leaves(scheduler, &Value::Null), name).map_or(0, |queue| queue.default_priority)
}

/// Returns the queue if it holds back an ApplicationMaster only because of its share for ApplicationMasters.
pub(crate) fn with_full_master_share<'a>(
    name: &str,
    diagnostics: &str,
    queues: &'a [Queue],
    needed_mb: i64,
) -> Option<&'a Queue> {
    let is_exceeded = MASTER_SHARE_EXCEEDED.iter().any(|phrase| diagnostics.contains(phrase));
    find(queues, name).filter(|queue| is_exceeded && queue.free_memory_mb >= needed_mb)
}

/// Says why an application with these diagnostics has no ApplicationMaster in the queue called `name`.
pub(crate) fn explain_wait(name: &str, diagnostics: &str, queues: &[Queue]) -> String {
    let says = |phrases: &[&str]| phrases.iter().any(|phrase| diagnostics.contains(phrase));
    if says(&["AM container is launched", "has assigned a container"]) {
        return "a NodeManager is starting the JobManager".into();
    }
    if says(&["cluster resource is empty"]) {
        return "the cluster has no running NodeManager".into();
    }
    let Some(Queue { path, pending_containers, used_memory_mb, free_memory_mb, limit_mb, .. }) =
        find(queues, name)
    else {
        return format!("waiting for a container in queue {name}");
    };
    let free_gb = (*free_memory_mb as f64 / 102.4).round() / 10.0;
    let load = format!("{pending_containers} pending, {free_gb} GB free");
    if says(&MASTER_SHARE_EXCEEDED) {
        format!("queue {path} is full: {load}, and its share for ApplicationMasters is used up")
    } else if let Some(limit_mb) = limit_mb.filter(|limit_mb| *used_memory_mb == 0 && *limit_mb < 1024) {
        format!("queue {path} may be too small: it is empty, and its limit is {limit_mb} MB")
    } else if free_gb < 1.0 {
        format!("queue {path} is full: {load}")
    } else {
        format!("waiting for a container in queue {path}: {load}")
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn wait(info: Value, queue: &str) -> String {
        let metrics = json!({"clusterMetrics": {"availableMB": 2560, "containersPending": 3}});
        explain_wait(queue, "", &leaves(&json!({"scheduler": {"schedulerInfo": info}}), &metrics))
    }

    #[test]
    fn a_capacity_queue_is_full_if_its_parent_is() {
        let parent = json!({
            "queueName": "prod",
            "resourcesUsed": {"memory": 4096},
            "maxEffectiveCapacity": {"memory": "4096"},
            "queues": {"queue": {"queueName": "etl", "pendingContainers": "14", "queues": ""}},
        });
        let info = json!({"queues": {"queue": [parent]}});
        assert_eq!(wait(info, "etl"), "queue root.prod.etl is full: 14 pending, 0 GB free");
    }

    #[test]
    fn an_empty_queue_with_a_low_limit_is_not_called_full() {
        let queue = json!({"queueName": "tiny", "maxEffectiveCapacity": {"memory": 327}});
        assert_eq!(
            wait(json!({"queues": {"queue": [queue]}}), "tiny"),
            "queue root.tiny may be too small: it is empty, and its limit is 327 MB"
        );
    }

    #[test]
    fn a_queue_that_drains_is_stopped() {
        let queues =
            ["RUNNING", "STOPPED", "DRAINING"].map(|state| json!({"queueName": "q", "state": state}));
        let scheduler = json!({"scheduler": {"schedulerInfo": {"queues": {"queue": queues}}}});
        let stopped = leaves(&scheduler, &Value::Null).into_iter().map(|queue| queue.is_stopped);
        assert_eq!(Vec::from_iter(stopped), [false, true, true]);
    }

    #[test]
    fn fair_and_fifo_queues_are_understood() {
        let queue = json!({
            "queueName": "root.etl",
            "usedResources": {"memory": 512},
            "maxResources": {"memory": 1024},
        });
        let fair = json!({"rootQueue": {"childQueues": {"queue": [queue]}}});
        assert_eq!(wait(fair, "root.etl"), "queue root.etl is full: 0 pending, 0.5 GB free");
        let fifo = json!({"type": "fifoScheduler"});
        assert_eq!(wait(fifo, "default"), "waiting for a container in queue default: 3 pending, 2.5 GB free");
    }
}
