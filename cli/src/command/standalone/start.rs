//! The steps of `start-cluster`: find the members of an earlier quorum, start every host, wait for the cluster.

use std::{
    collections::BTreeMap,
    io::{self, Write as _},
    time::Duration,
};

use anyhow::{Context as _, Result, bail, ensure};
use thalweg_client::remote::AdminClient;
use thalweg_graph::{BUILD_ID, Options};

use super::{
    fanout::Fanout,
    hosts::Master,
    plan::Plan,
    readiness::{self, Readiness},
    request::{Action, Process},
};

/// A host that fails does not keep the others from starting.
pub async fn run(plan: &Plan, options: &Options, mut fanout: Fanout, timeout: Duration) -> Result<()> {
    let cluster = AdminClient::new(&plan.addresses(), options)?;
    let started = start(plan, &cluster, &mut fanout, timeout).await;
    let failed = fanout.report();
    let Readiness { workers, slots, .. } = started?;
    let address = plan.addresses();
    if let Some(hosts) = failed {
        bail!(
            "the cluster at {address} takes jobs, but lacks {hosts}. Run this again to start what is missing"
        );
    }
    let plural = |count: u64| if count == 1 { "" } else { "s" };
    let size = format!("{workers} worker{} and {slots} slot{}", plural(workers as u64), plural(slots));
    Ok(writeln!(io::stdout(), "Cluster ready with {size} at {address}")?)
}

async fn start(
    plan: &Plan,
    cluster: &AdminClient,
    fanout: &mut Fanout,
    timeout: Duration,
) -> Result<Readiness> {
    let veterans = find_veterans(plan, fanout, timeout).await?;
    let actions = plan
        .launches(&veterans)
        .into_iter()
        .map(|(host, launches)| (host, Action::Start { build_id: BUILD_ID.to_owned(), launches, timeout }));
    let started: BTreeMap<_, Vec<Process>> = fanout.ask(actions, timeout).await;
    for process in started.values().flatten() {
        writeln!(io::stdout(), "{process}")?;
    }
    let advice = "Run this again when that is mended, or `thalweg stop-cluster` to stop what has started";
    let running = plan.members.iter().filter(|(master, _)| started.contains_key(&master.host)).count();
    ensure!(
        running > plan.members.len() / 2,
        "a quorum needs a majority of the {} JobManagers in `masters`, and {running} started. {advice}",
        plan.members.len()
    );
    let readiness = readiness::wait(cluster, plan, &started, timeout).await;
    let mut readiness = readiness.with_context(|| format!("no leader has answered within {timeout:?}"))?;
    readiness.missing.drain(..).for_each(|(host, error)| fanout.fail(host, error));
    Ok(readiness)
}

/// Returns the masters that have been members of the quorum before.
async fn find_veterans(plan: &Plan, fanout: &mut Fanout, timeout: Duration) -> Result<Vec<Master>> {
    let mut ports = BTreeMap::<_, Vec<_>>::new();
    for (master, _) in &plan.members {
        ports.entry(master.host.clone()).or_default().push(master.port);
    }
    let asked = ports.len();
    let actions = ports.into_iter().map(|(host, ports)| (host, Action::FindMembers { ports }));
    let found: BTreeMap<_, Vec<u16>> = fanout.ask(actions, timeout).await;
    let masters =
        found.iter().flat_map(|(host, ports)| ports.iter().map(|&port| Master { host: host.clone(), port }));
    let veterans: Vec<_> = masters.collect();
    // The host that is missing may be the one that holds the cluster's jobs.
    ensure!(
        !veterans.is_empty() || found.len() == asked,
        "nothing was started, because a new quorum needs every host in `masters`. Run this again when all answer"
    );
    Ok(veterans)
}
