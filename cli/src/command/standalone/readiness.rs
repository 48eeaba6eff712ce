//! Waits until the started processes are one cluster, and adds new masters to its quorum.

use std::{collections::BTreeMap, time::Duration};

use anyhow::{Context as _, Error, Result, anyhow};
use serde_json::json;
use thalweg_client::remote::AdminClient;
use thalweg_scheduler::quorum::{MemberState, QuorumStatus};
use tokio::time::{sleep, timeout};

use super::{hosts::Host, plan::Plan, request::Process};

const POLL_INTERVAL: Duration = Duration::from_millis(50);

/// What the leader knows of the started processes.
pub struct Readiness {
    pub workers: usize,
    pub slots: u64,
    /// Why a host is not part of the cluster yet.
    pub missing: Vec<(Host, Error)>,
}

/// Returns as soon as nothing is missing, or else the last answer before the timeout. Fails if there was none.
pub async fn wait(
    cluster: &AdminClient,
    plan: &Plan,
    started: &BTreeMap<Host, Vec<Process>>,
    time: Duration,
) -> Result<Readiness> {
    let mut last = Err(anyhow!("no JobManager has answered"));
    let polling = async {
        loop {
            last = poll(cluster, plan, started).await;
            if last.as_ref().is_ok_and(|readiness| readiness.missing.is_empty()) {
                return;
            }
            sleep(POLL_INTERVAL).await;
        }
    };
    timeout(time, polling).await.ok();
    last
}

async fn poll(
    cluster: &AdminClient,
    plan: &Plan,
    started: &BTreeMap<Host, Vec<Process>>,
) -> Result<Readiness> {
    // Only a leader answers this.
    let listed = cluster.get("/taskmanagers").await?;
    let workers = listed["taskmanagers"].as_array().context("the JobManager lists no workers")?;
    let quorum: QuorumStatus = serde_json::from_value(cluster.get("/quorum").await?)?;
    let mut missing = Vec::new();
    for (master, member) in plan.members.iter().filter(|(master, _)| started.contains_key(&master.host)) {
        let known = quorum.members.iter().find(|known| known.address == member.address && known.votes);
        let problem = match known.map(|known| known.state) {
            Some(Some(MemberState::Leader | MemberState::Follower)) => continue,
            Some(_) => {
                anyhow!("the JobManager at {master} does not follow the leader. See `thalweg quorum status`")
            }
            None => match cluster.post("/quorum/members", &json!(member)).await {
                Ok(_) => continue,
                Err(error) => error.context(format!("cannot add the JobManager at {master} to the quorum")),
            },
        };
        missing.push((master.host.clone(), problem));
    }
    for (host, processes) in started {
        let is_absent = |id: &String| !workers.iter().any(|worker| worker["id"] == *id);
        let absent = processes.iter().find(|process| process.worker.as_ref().is_some_and(is_absent));
        missing.extend(absent.map(|Process { name, log, .. }| {
            (host.clone(), anyhow!("{name} runs, but has not registered. See `{}`", log.display()))
        }));
    }
    let slots = workers.iter().filter_map(|worker| worker["slotsNumber"].as_u64()).sum();
    Ok(Readiness { workers: workers.len(), slots, missing })
}
