//! Waits for the cluster to heal after a fault.
//!
//! A cluster has healed when all members follow one leader and have caught up with it, all workers are
//! registered, and the streaming job has completed a new checkpoint or finished.

use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};

use anyhow::{Context as _, Result, bail, ensure};
use thalweg_graph::JobId;
use thalweg_scheduler::QuorumStatus;

use super::testbed::{MEMBERS, WORKERS};
use crate::processes::Cluster;

pub const POLL_INTERVAL: Duration = Duration::from_millis(20);
const HEAL_TIMEOUT: Duration = Duration::from_secs(180);

/// Waits until the cluster has healed. Returns how long that took and the job's total restart count.
pub async fn wait_until_healed(cluster: &Cluster, job: JobId) -> Result<(Duration, u64)> {
    let (start, since) = (Instant::now(), SystemTime::now().duration_since(UNIX_EPOCH)?.as_millis() as u64);
    wait_for_agreement(cluster).await?;
    let restarts = retry(async || check_job_recovered(cluster, job, since).await)
        .await
        .context("the cluster did not heal")?;
    Ok((start.elapsed(), restarts))
}

/// Waits until all members follow the same leader and have caught up with its log.
pub async fn wait_for_agreement(cluster: &Cluster) -> Result<()> {
    retry(async || check_agreement(cluster).await)
        .await
        .context("the members did not agree on a leader and log")
}

/// Retries a check until it succeeds. Returns its last error after `HEAL_TIMEOUT`.
async fn retry<T>(poll: impl AsyncFn() -> Result<T>) -> Result<T> {
    let start = Instant::now();
    loop {
        match poll().await {
            Ok(found) => return Ok(found),
            Err(error) if start.elapsed() > HEAL_TIMEOUT => {
                return Err(error.context(format!("after {} s", HEAL_TIMEOUT.as_secs())));
            }
            Err(_) => tokio::time::sleep(POLL_INTERVAL).await,
        }
    }
}

/// Returns the quorum status as seen by the member at `index`.
pub async fn quorum(cluster: &Cluster, index: usize) -> Result<QuorumStatus> {
    Ok(serde_json::from_value(cluster.get_from(index, "/v1/quorum").await?)?)
}

/// Waits until all workers are registered and all slots are free.
pub async fn wait_until_idle(cluster: &Cluster) -> Result<()> {
    let polling = retry(async || {
        let overview = cluster.get("/v1/overview").await?;
        let all_registered = overview["taskmanagers"] == WORKERS;
        ensure!(
            all_registered && overview["slots-available"] == overview["slots-total"],
            "the cluster is {overview}"
        );
        Ok(())
    });
    polling.await.context("slots are in use or workers are missing after all jobs ended")
}

async fn check_agreement(cluster: &Cluster) -> Result<()> {
    let leader = quorum(cluster, 0).await?.leader.context("member 1 knows of no leader")?;
    let leading = quorum(cluster, leader as usize - 1).await?;
    for index in 0..MEMBERS {
        let member = quorum(cluster, index).await?;
        let follows = (member.term, member.leader) == (leading.term, Some(leader));
        ensure!(follows && member.applied_index >= leading.applied_index, "{member:?} lags {leading:?}");
        let leads = cluster.leads(index).await;
        ensure!(leads == (member.member == leader), "{member:?}; responds as leader: {leads}");
    }
    Ok(())
}

/// Checks that all workers are registered and that the job has finished or completed a checkpoint triggered
/// after `since_ms`. Returns the job's restart count.
async fn check_job_recovered(cluster: &Cluster, job: JobId, since_ms: u64) -> Result<u64> {
    let workers = cluster.get("/v1/overview").await?["taskmanagers"].clone();
    ensure!(workers == WORKERS, "there are {workers} workers");
    let details = cluster.get(&format!("/v1/jobs/{job}")).await?;
    let restarts = details["restarts"].as_u64().context("the job has no `restarts`")?;
    match details["state"].as_str() {
        Some("FINISHED") => Ok(restarts),
        Some("RUNNING") => {
            let checkpoints = cluster.get(&format!("/v1/jobs/{job}/checkpoints")).await?;
            let newest = &checkpoints["latest"]["completed"];
            let triggered_ms = newest["trigger_timestamp"].as_u64().unwrap_or_default();
            ensure!(
                triggered_ms >= since_ms,
                "the newest complete checkpoint is {newest}; {}",
                checkpoints["counts"]
            );
            Ok(restarts)
        }
        state => bail!("the job is {state:?}"),
    }
}
