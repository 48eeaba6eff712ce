//! Waits for the cluster to heal after a fault.
//!
//! A cluster has healed when all members follow one leader and have caught up with it, all workers are
//! registered, and the streaming job has completed a new checkpoint or finished.

use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};

use anyhow::{Context as _, Result, bail, ensure};
use thalweg_graph::JobId;
use thalweg_scheduler::QuorumStatus;

use super::place::{MEMBERS, WORKERS};
use crate::processes::Cluster;

pub const LOOK_INTERVAL: Duration = Duration::from_millis(20);
const HEAL_TIMEOUT: Duration = Duration::from_secs(60);

/// Waits until the cluster has healed. Returns how long that took and the job's total restart count.
pub async fn healed(cluster: &Cluster, job: JobId) -> Result<(Duration, u64)> {
    let (start, since) = (Instant::now(), SystemTime::now().duration_since(UNIX_EPOCH)?.as_millis() as u64);
    members_agree(cluster).await?;
    let restarts = until(async || is_whole(cluster, job, since).await).await.context("not healed")?;
    Ok((start.elapsed(), restarts))
}

/// Waits until all members follow the same leader and have caught up with its log.
pub async fn members_agree(cluster: &Cluster) -> Result<()> {
    until(async || agree(cluster).await).await.context("no agreement")
}

/// Retries a check until it succeeds. Returns its last error after `HEAL_TIMEOUT`.
async fn until<T>(look: impl AsyncFn() -> Result<T>) -> Result<T> {
    let start = Instant::now();
    loop {
        match look().await {
            Ok(found) => return Ok(found),
            Err(error) if start.elapsed() > HEAL_TIMEOUT => {
                return Err(error.context(format!("after {} s", HEAL_TIMEOUT.as_secs())));
            }
            Err(_) => tokio::time::sleep(LOOK_INTERVAL).await,
        }
    }
}

/// Returns the quorum status as seen by the member at `index`.
pub async fn quorum(cluster: &Cluster, index: usize) -> Result<QuorumStatus> {
    Ok(serde_json::from_value(cluster.get_from(index, "/v1/quorum").await?)?)
}

/// Waits until all workers are registered and all slots are free.
pub async fn at_rest(cluster: &Cluster) -> Result<()> {
    let looking = until(async || {
        let overview = cluster.get("/v1/overview").await?;
        let is_whole = overview["taskmanagers"] == WORKERS;
        ensure!(
            is_whole && overview["slots-available"] == overview["slots-total"],
            "the cluster is {overview}"
        );
        Ok(())
    });
    looking.await.context("no job runs, and slots are taken or workers missing")
}

async fn agree(cluster: &Cluster) -> Result<()> {
    let leader = quorum(cluster, 0).await?.leader.context("member 1 knows of no leader")?;
    let leading = quorum(cluster, leader as usize - 1).await?;
    for index in 0..MEMBERS {
        let member = quorum(cluster, index).await?;
        let follows = (member.term, member.leader) == (leading.term, Some(leader));
        ensure!(follows && member.applied_index >= leading.applied_index, "{member:?} beside {leading:?}");
        let leads = cluster.leads(index).await;
        ensure!(leads == (member.member == leader), "{member:?}, and it leads: {leads}");
    }
    Ok(())
}

/// Checks that all workers are registered and that the job has finished or completed a checkpoint triggered
/// after `since_ms`. Returns the job's restart count.
async fn is_whole(cluster: &Cluster, job: JobId, since_ms: u64) -> Result<u64> {
    let workers = cluster.get("/v1/overview").await?["taskmanagers"].clone();
    ensure!(workers == WORKERS, "there are {workers} workers");
    let details = cluster.get(&format!("/v1/jobs/{job}")).await?;
    let restarts = details["restarts"].as_u64().context("a job has `restarts`")?;
    match details["state"].as_str() {
        Some("FINISHED") => Ok(restarts),
        Some("RUNNING") => {
            let checkpoints = cluster.get(&format!("/v1/jobs/{job}/checkpoints")).await?;
            let newest = &checkpoints["latest"]["completed"];
            let begun_ms = newest["trigger_timestamp"].as_u64().unwrap_or_default();
            ensure!(
                begun_ms >= since_ms,
                "the newest complete checkpoint is {newest}; {}",
                checkpoints["counts"]
            );
            Ok(restarts)
        }
        state => bail!("the job is {state:?}"),
    }
}
