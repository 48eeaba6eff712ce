//! Measures a session that starts hundreds of idle workers on NodeManagers with faked capacity.

use std::{
    path::Path,
    time::{Duration, Instant},
};

use anyhow::{Context as _, Result, ensure};
use serde_json::json;
use thalweg_integration::{
    node,
    wait::until,
    yarn::{Gateway, Yarn},
};

use crate::report::Report;

const PROPERTIES: [&str; 3] = [
    "yarn.nodemanager.resource.memory-mb 4194304",
    "yarn.nodemanager.resource.cpu-vcores 2048",
    // The monitor reads all of /proc once per container.
    "yarn.nodemanager.container-monitor.enabled false",
];
const IDLE_TIME: Duration = Duration::from_secs(10);

pub async fn run(binary: &Path, workers: usize) -> Result<Report> {
    let yarn = Yarn::start(&PROPERTIES)?;
    let gateway = Gateway::new(&yarn, binary)?;
    let warm_up = gateway.session(&[]).await?;
    warm_up.wait_for_quorum().await?;
    gateway.stop(&warm_up).await?;

    let start = Instant::now();
    let session = gateway.session(&[&format!("-Dslotmanager.number-of-slots.min={workers}")]).await?;
    let leader = session.leader().await?;
    let counted = async || anyhow::Ok(session.report().await?["runningContainers"].as_u64());
    let needed = Some(workers as u64 + 3);
    until("all containers to be allocated", async || Ok(counted().await? >= needed)).await?;
    let allocated = start.elapsed();
    let all_registered = async || Ok(session.get("/v1/overview").await?["taskmanagers"] == workers);
    until("all workers to register", all_registered).await?;
    let registered = start.elapsed();

    let leader_cpu = || node::cpu_time(leader.pid).context("the leader has exited");
    let starting_cpu = leader_cpu()?;
    tokio::time::sleep(IDLE_TIME).await;
    let idle_cpu = leader_cpu()? - starting_cpu;
    let leader_bytes = node::memory_bytes(leader.pid, "VmHWM").context("the leader has exited")?;
    ensure!(session.leader().await? == leader, "the leader changed, so its CPU time is incomplete");
    until("surplus containers to be released", async || Ok(counted().await? == needed)).await?;
    gateway.stop(&session).await?;

    let figures = [
        ("all allocated s", allocated.as_secs_f64()),
        ("all registered s", registered.as_secs_f64()),
        ("leader CPU s", starting_cpu.as_secs_f64()),
        ("idle leader % of a core", 100.0 * idle_cpu.div_duration_f64(IDLE_TIME)),
        ("leader peak MB", (leader_bytes >> 20) as f64),
    ];
    let method = format!(
        "Three JobManagers and {workers} worker processes on two NodeManagers that have cached the binary. \
         Times count from the start of `thalweg yarn-session`."
    );
    let mut report = Report::new("A large YARN session", &method, &figures.map(|(name, _)| name));
    report.row(figures.map(|(_, value)| format!("{value:.1}")));
    report.figures = figures.into_iter().map(|(name, value)| (name, json!(value))).collect();
    Ok(report)
}
