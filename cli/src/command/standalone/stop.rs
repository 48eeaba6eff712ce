//! The steps of `stop-cluster`. Workers go first, so that they still have a leader to drain with.

use std::{
    collections::{BTreeMap, BTreeSet},
    io::{self, Write as _},
    time::Duration,
};

use anyhow::{Result, bail};
use thalweg_graph::{Options, options};

use super::{
    daemon::KILL_TIMEOUT,
    fanout::Fanout,
    hosts::Hosts,
    request::{Action, Process, Role},
};

/// How long a process gets to end, besides draining.
const STOP_TIMEOUT: Duration = Duration::from_secs(30);

/// A host that fails does not keep the others from stopping.
pub async fn run(hosts: &Hosts, options: &Options, mut fanout: Fanout) -> Result<()> {
    let workers: BTreeSet<_> = hosts.workers.iter().collect();
    let masters: BTreeSet<_> = hosts.masters.iter().map(|master| &master.host).collect();
    let drain = options.get(&options::WORKER_DRAIN_TIMEOUT)?;
    let mut count = 0;
    for (role, hosts, grace) in [
        (Role::Worker, workers, drain.saturating_add(STOP_TIMEOUT)),
        (Role::JobManager, masters, STOP_TIMEOUT),
    ] {
        let actions = hosts.into_iter().map(|host| (host.clone(), Action::Stop { role, grace }));
        let stopped: BTreeMap<_, Vec<Process>> =
            fanout.ask(actions, grace.saturating_add(KILL_TIMEOUT)).await;
        for process in stopped.values().flatten() {
            count += 1;
            writeln!(io::stdout(), "{process}")?;
        }
    }
    if let Some(hosts) = fanout.report() {
        bail!("processes may be left on {hosts}. Run this again to stop them");
    }
    if count == 0 {
        writeln!(io::stdout(), "Nothing that `start-cluster` has started is running")?;
    }
    Ok(())
}
