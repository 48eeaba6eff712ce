//! The drill for Mesos and Kubernetes: injects faults while a session runs a batch job and a stream.
//!
//! After each fault, no row may be lost or doubled, and the system must count exactly the tasks or pods that the
//! session needs. At the end it must hold nothing.

mod system;
mod workload;
pub mod mesos;
pub mod kubernetes;

use std::time::Duration;

use anyhow::{Context as _, Result, bail, ensure};
use chrono::Utc;
use rand::{RngExt as _, rngs::StdRng, seq::IteratorRandom as _};
use serde_json::Value;
use system::{JOB_MANAGERS, WORKERS};
use workload::{Batch, Stream};

use crate::{wait::until_some, yarn::items};

pub use system::{Container, SessionState, System};

/// Spreads faults over the time in which the stream reads, checkpoints and commits a file.
const DELAY_MS_MAX: u64 = 1_500;

/// One fault that the session survived.
#[derive(Debug, serde::Serialize)]
pub struct Round<F> {
    pub fault: F,
    /// From the fault until the stream has committed input that arrived after it.
    pub recovery_ms: i64,
}

/// Injects the faults in order, and stops the session.
pub async fn run<S: System>(
    system: &S,
    faults: &[S::Fault],
    random: &mut StdRng,
) -> Result<Vec<Round<S::Fault>>> {
    let drill = async {
        let mut stream = Stream::start(system).await?;
        let (mut rounds, mut batches) = (Vec::new(), Vec::new());
        for &fault in faults {
            let round = round(system, &mut stream, fault, random).await;
            let (round, batch) = round.with_context(|| format!("fault {fault:?} after {rounds:?}"))?;
            eprintln!("{round:?}");
            rounds.push(round);
            batches.push(batch);
        }
        system.client(&["cancel", &stream.job]).await?;
        system.stop().await?;
        // A worker that was cut off may have written after its round.
        stream.check().await?;
        for batch in &batches {
            batch.check().await?;
        }
        anyhow::Ok(rounds)
    };
    match drill.await {
        Ok(rounds) => Ok(rounds),
        Err(error) => bail!("{error:#}\n{}", system.logs().await),
    }
}

async fn round<S: System>(
    system: &S,
    stream: &mut Stream,
    fault: S::Fault,
    random: &mut StdRng,
) -> Result<(Round<S::Fault>, Batch)> {
    let containers = wait_until_whole(system).await?;
    let host = system.leader_host().await?;
    let leader = containers.iter().find(|one| !one.is_worker && one.host == host).cloned();
    let worker = containers.iter().filter(|one| one.is_worker).choose(random).cloned();
    let (leader, worker) =
        leader.zip(worker).with_context(|| format!("no leader on {host}: {containers:?}"))?;
    let before = SessionState { containers, leader, worker };

    let batch = Batch::start(system).await?;
    stream.feed()?;
    tokio::time::sleep(Duration::from_millis(random.random_range(0..DELAY_MS_MAX))).await;
    let (fault_ms, mut recovered_ms) = (Utc::now().timestamp_millis(), None);
    let meanwhile =
        async || stream.advance().await.map(|()| recovered_ms = Some(Utc::now().timestamp_millis()));
    let victims = system.disturb(fault, &before, meanwhile).await?;
    let recovery_ms = recovered_ms.context("the stream was not checked")? - fault_ms;
    ensure!(batch.finish(system).await? > fault_ms, "the batch job ended before the fault");
    batch.check().await?;

    let (after, mut lost) = (wait_until_whole(system).await?, before.containers);
    lost.retain(|container| !after.contains(container) && !victims.contains(container));
    ensure!(lost.is_empty(), "the fault hit {victims:?}, but the session also lost {lost:?}");
    Ok((Round { fault, recovery_ms }, batch))
}

/// Waits until the session has all its containers and no others, and returns them.
async fn wait_until_whole(system: &impl System) -> Result<Vec<Container>> {
    until_some(&format!("{JOB_MANAGERS} JobManagers and {WORKERS} workers"), async || {
        let containers = system.containers().await?;
        let workers = containers.iter().filter(|container| container.is_worker).count();
        ensure!(workers == WORKERS && containers.len() == JOB_MANAGERS + WORKERS, "found {containers:?}");
        let registered = &system.get("/v1/overview").await?["taskmanagers"];
        ensure!(registered == WORKERS, "{registered} workers are registered");
        let quorum = system.get("/v1/quorum").await?;
        let votes = |member: &Value| member["state"] == "leader" || member["state"] == "follower";
        ensure!(
            items(&quorum["members"]).iter().filter(|one| votes(one)).count() == JOB_MANAGERS,
            "{quorum}"
        );
        Ok(Some(containers))
    })
    .await
}
