//! Tests on the test master, of which each starts its own. Those that call `Mesos::any` use a real master
//! instead if `THALWEG_MESOS_MASTER` names one.

mod stream;
mod application;
mod session;
mod standing;
mod faults;
mod drill;
mod secure;
mod bad_input;

use thalweg_integration::{binary::binary, mesos::Mesos};
use thalweg_test_mesos::{Report, TaskReport};

/// Saves two processes in tests that are not about the quorum.
const ONE_JOB_MANAGER: &str = "-Dmesos.jobmanager.replicas=1";
/// For tests that look at a worker after its job has ended.
const KEEP_WORKERS: &str = "-Dresourcemanager.taskmanager-timeout=10min";
/// Makes agents download the binary, as they do by default.
const FETCHED: &str = "-Dmesos.resourcemanager.tasks.binary=";

async fn mesos(flags: &[&str]) -> Mesos {
    Mesos::start(&binary(), flags).await.unwrap()
}

/// Returns the running tasks of a kind: `jobmanager` or `worker`.
fn running(report: &Report, kind: &str) -> Vec<TaskReport> {
    let is_wanted = |task: &&TaskReport| task.state == "TASK_RUNNING" && task.name.ends_with(kind);
    report.tasks.iter().filter(is_wanted).cloned().collect()
}

/// Waits until exactly `count` tasks of a kind run.
async fn wait_for(mesos: &Mesos, count: usize, kind: &str) -> Vec<TaskReport> {
    let find = |report: &Report| Some(running(report, kind)).filter(|tasks| tasks.len() == count);
    mesos.until(&format!("{count} of `{kind}`"), find).await.unwrap()
}
