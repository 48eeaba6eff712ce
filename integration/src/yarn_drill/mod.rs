//! The YARN drill: kills containers and Hadoop daemons while a session runs a batch job and a stream.
//!
//! After each fault, no row may be lost or doubled, and the ResourceManager must count exactly the containers
//! that the session needs. At the end, no container and no staging directory may remain.

mod workload;
mod fault;

use std::time::Duration;

use anyhow::{Context as _, Result, ensure};
use chrono::Utc;
use fault::WORKERS;
use rand::{RngExt as _, rngs::StdRng};
use workload::Batch;

use crate::{
    logs::WithLogs as _,
    wait::until,
    yarn::{Application, Gateway, items},
};

pub use fault::Fault;
pub use workload::{Stream, new_directory};

const CONTAINERS: usize = 3 + WORKERS;
/// Spreads faults over the time in which the stream reads, checkpoints and commits a file.
const DELAY_MS_MAX: u64 = 1_500;

/// One fault that the session survived.
#[derive(Debug, serde::Serialize)]
pub struct Round {
    pub fault: Fault,
    /// From the fault until the stream has committed input that arrived after it.
    pub recovery_ms: i64,
}

/// Starts a session on an otherwise empty cluster, injects the faults in order and stops the session.
pub async fn run(gateway: &Gateway<'_>, faults: &[Fault], random: &mut StdRng) -> Result<Vec<Round>> {
    let [min, max] = ["min", "max"].map(|end| format!("-Dslotmanager.number-of-slots.{end}={}", 2 * WORKERS));
    let session = gateway.session(&["-s", "2", &min, &max]).await?;
    let drill = async {
        let mut stream = Stream::start(gateway, &["-yid", &session.id, "-p", "2"]).await?;
        wait_until_whole(&session).await?;
        let mut rounds = Vec::new();
        for &fault in faults {
            let round = round(gateway, &session, &mut stream, fault, random).await;
            let round = round.with_context(|| format!("fault {fault:?} after {rounds:?}"))?;
            eprintln!("{round:?}");
            rounds.push(round);
        }
        gateway.succeed(&["cancel", "-yid", &session.id, &stream.job]).await?;
        gateway.stop(&session).await?;
        stream.check().await?;
        until("the ResourceManager to count no container", async || {
            let nodes = gateway.yarn.get("/nodes?states=RUNNING").await?;
            Ok(items(&nodes["nodes"]["node"]).iter().map(|node| &node["numContainers"]).eq([0, 0]))
        })
        .await?;
        anyhow::Ok(rounds)
    };
    drill.await.with_logs(|| session.logs())
}

async fn round(
    gateway: &Gateway<'_>,
    session: &Application<'_>,
    stream: &mut Stream<'_>,
    fault: Fault,
    random: &mut StdRng,
) -> Result<Round> {
    let mut lost = session.containers();
    let batch = Batch::start(gateway, session).await?;
    let jobs = [batch.job.clone(), stream.job.clone()];
    let restarts = async || {
        let mut restarts = 0;
        for job in &jobs {
            let details = session.get(&format!("/v1/jobs/{job}")).await?;
            restarts += details["restarts"].as_u64().context("a job has no count of restarts")?;
        }
        anyhow::Ok(restarts)
    };
    let restarts_before = restarts().await?;
    stream.feed().await?;
    tokio::time::sleep(Duration::from_millis(random.random_range(0..DELAY_MS_MAX))).await;
    let fault_ms = Utc::now().timestamp_millis();
    let killed = fault.inject(session, random).await?;
    stream.advance().await?;
    let recovery_ms = Utc::now().timestamp_millis() - fault_ms;
    ensure!(batch.finish().await? > fault_ms, "the batch job ended before the fault");
    wait_until_whole(session).await?;
    ensure!(fault != Fault::DataNode || restarts().await? == restarts_before, "a job restarted");

    let after = session.containers();
    // The leader may replace a follower at any time, to spread the quorum over the hosts.
    lost.retain(|container| {
        container.role != "jobmanager" && !after.contains(container) && !killed.contains(container)
    });
    ensure!(lost.is_empty(), "killed {killed:?}, but also lost {lost:?}");
    gateway.yarn.hdfs.restart()?;
    Ok(Round { fault, recovery_ms })
}

/// Waits until the session has all its containers and no others.
async fn wait_until_whole(session: &Application<'_>) -> Result<()> {
    session.wait_for_quorum().await?;
    until(&format!("{CONTAINERS} containers"), async || {
        let (report, running) = (session.report().await?, session.containers());
        let (state, counted) = (&report["state"], &report["runningContainers"]);
        ensure!(
            state == "RUNNING" && counted == CONTAINERS && running.len() == CONTAINERS,
            "the application is {state}, the ResourceManager counts {counted}, and these run: {running:?}"
        );
        Ok(session.get("/v1/overview").await?["taskmanagers"] == WORKERS)
    })
    .await
}
