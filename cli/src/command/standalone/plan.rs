//! Derives the quorum and each host's processes from the lists of hosts, without I/O.

use std::{
    collections::{BTreeMap, BTreeSet},
    net::IpAddr,
};

use anyhow::{Context as _, Result, bail, ensure};
use thalweg_graph::{
    Options,
    options::{self, HighAvailability, Key},
};
use thalweg_scheduler::MemberAddress;

use super::{
    hosts::{Host, Hosts, Master},
    request::{Launch, Role},
};
use crate::command::address;

/// The processes of a cluster.
#[derive(Debug)]
pub struct Plan {
    pub members: Vec<(Master, MemberAddress)>,
    workers: Vec<Host>,
    binds_loopback: bool,
    insecure: bool,
}

impl Plan {
    /// Numbers the members by their lines, unless `high-availability.raft.members` gives their ids.
    pub fn new(hosts: Hosts, options: &Options, insecure: bool) -> Result<Self> {
        check_quorum(&hosts, options)?;
        check_reach(&hosts, options)?;
        let configured = address::members(options)?;
        let mut members = Vec::new();
        for (position, master) in (1..).zip(hosts.masters) {
            let address = master.to_string();
            let member = configured.iter().find(|known| known.address == address).map(|known| known.member);
            let member = member.or(configured.is_empty().then_some(position)).with_context(|| {
                let name = options::HA_MEMBERS.name;
                format!("`masters` has `{address}`, but `{name}` does not. Add it there, or unset the option")
            })?;
            members.push((master, MemberAddress { member, address }));
        }
        let binds_loopback = is_loopback(&options::REST_BIND_ADDRESS, options)?;
        Ok(Self { members, workers: hosts.workers, binds_loopback, insecure })
    }

    /// Returns the JobManagers' addresses, as `-m` takes them.
    pub fn addresses(&self) -> String {
        self.members.iter().map(|(master, _)| master.to_string()).collect::<Vec<_>>().join(",")
    }

    /// Returns the processes of each host. `veterans` are the masters that have been members before.
    ///
    /// If there are any, the others are not told the members and wait to be added. Otherwise two new masters
    /// could elect a leader of their own, which knows none of the cluster's jobs.
    pub fn launches(&self, veterans: &[Master]) -> BTreeMap<Host, Vec<Launch>> {
        let all: Vec<_> = self.members.iter().map(|(master, it)| format!("{}@{master}", it.member)).collect();
        let mut launches = BTreeMap::<_, Vec<_>>::new();
        for (master, MemberAddress { member, .. }) in &self.members {
            let is_told = veterans.is_empty() || veterans.contains(master);
            let mut arguments = vec![
                format!("-D{}=raft", options::HA_TYPE.name),
                format!("-D{}={member}", options::HA_MEMBER.name),
                format!(
                    "-D{}={}",
                    options::HA_MEMBERS.name,
                    if is_told { all.join(",") } else { String::new() }
                ),
                format!("-D{}={}", options::REST_PORT.name, master.port),
            ];
            // A port on 127.0.0.1 cannot be reached at another loopback address.
            let own_ip = master.host.ip().filter(|_| self.binds_loopback);
            arguments.extend(own_ip.map(|ip| format!("-D{}={ip}", options::REST_BIND_ADDRESS.name)));
            let launch =
                Launch { member: Some(*member), ..self.launch(Role::JobManager, master.port, arguments) };
            launches.entry(master.host.clone()).or_default().push(launch);
        }
        let mut counts = BTreeMap::new();
        for host in &self.workers {
            let number = *counts.entry(host).and_modify(|count| *count += 1).or_insert(1);
            let launch =
                self.launch(Role::Worker, number, vec![format!("--jobmanager={}", self.addresses())]);
            launches.entry(host.clone()).or_default().push(launch);
        }
        launches
    }

    fn launch(&self, role: Role, number: u16, mut arguments: Vec<String>) -> Launch {
        arguments.extend(self.insecure.then(|| "--insecure".to_owned()));
        Launch { role, number, member: None, arguments }
    }
}

fn check_quorum(hosts: &Hosts, options: &Options) -> Result<()> {
    let kind = options::HA_TYPE.name;
    ensure!(
        options.get(&options::HA_TYPE)?.is_empty() || !matches!(options.choice()?, HighAvailability::None),
        "`{kind}` is `none`, but the JobManagers in `masters` form a quorum, even if there is one. Remove the option"
    );
    let distinct: BTreeSet<_> = hosts.masters.iter().map(|master| &master.host).collect();
    ensure!(
        distinct.len() == hosts.masters.len() || options.get(&options::HA_DIR)?.is_empty(),
        "the JobManagers of one host cannot share `{}`. Remove the option, and each gets its own directory",
        options::HA_DIR.name
    );
    Ok(())
}

/// Refuses a cluster whose processes would start, but never find each other.
fn check_reach(hosts: &Hosts, options: &Options) -> Result<()> {
    let advice = "Set it to `0.0.0.0`, and protect the cluster with `security.cluster.secret-file`";
    if let Some(Master { host, .. }) = hosts.masters.iter().find(|master| !master.host.is_loopback()) {
        let bind = &options::REST_BIND_ADDRESS;
        ensure!(
            !is_loopback(bind, options)?,
            "`{}` is a loopback address, so nobody would reach the JobManager on `{host}`. {advice}",
            bind.name
        );
    }
    let masters = hosts.masters.iter().map(|master| &master.host);
    let remote = masters.clone().chain(&hosts.workers).find(|host| !host.is_loopback());
    if let Some((local, remote)) = masters.clone().find(|host| host.is_loopback()).zip(remote) {
        bail!("`{remote}` cannot reach a JobManager at `{local}`. Write its host's name in `masters`");
    }
    let machines: BTreeSet<_> =
        hosts.workers.iter().map(|host| (!host.is_loopback()).then_some(host)).collect();
    ensure!(
        machines.len() < 2 || !is_loopback(&options::WORKER_BIND_HOST, options)?,
        "`{}` is a loopback address, so workers on different hosts could not exchange rows. {advice}",
        options::WORKER_BIND_HOST.name
    );
    Ok(())
}

fn is_loopback(bind: &Key<String>, options: &Options) -> Result<bool> {
    let address = options.get(bind)?;
    Ok(address == "localhost" || address.parse().is_ok_and(|ip: IpAddr| ip.is_loopback()))
}

#[cfg(test)]
mod tests {
    use super::*;

    const OPEN: [(&str, &str); 2] = [("rest.bind-address", "0.0.0.0"), ("taskmanager.bind-host", "0.0.0.0")];

    fn plan(masters: &str, workers: &str, options: &[(&str, &str)]) -> Result<Plan> {
        Plan::new(Hosts::of(Some(masters), Some(workers))?, &options.iter().copied().collect(), false)
    }

    /// Returns the value that each JobManager gets for an option.
    fn values(plan: &Plan, veterans: &[Master], option: &str) -> Vec<String> {
        let arguments = plan.launches(veterans).into_values().flatten().flat_map(|launch| launch.arguments);
        arguments.filter_map(|word| Some(word.strip_prefix(&format!("-D{option}="))?.to_owned())).collect()
    }

    #[test]
    fn new_masters_found_a_quorum_only_if_there_is_none() {
        let plan = plan("a\nb:1", "", &OPEN).unwrap();
        let (members, all) = (options::HA_MEMBERS.name, "1@a:8081,2@b:1");
        assert_eq!(values(&plan, &[], members), [all, all]);
        assert_eq!(values(&plan, &[plan.members[0].0.clone()], members), [all, ""]);
    }

    #[test]
    fn configured_members_keep_their_ids() {
        let options = [OPEN[0], (options::HA_MEMBERS.name, "7@b:8081,3@a:8081")];
        assert_eq!(values(&plan("a\nb", "", &options).unwrap(), &[], options::HA_MEMBER.name), ["3", "7"]);
    }

    #[test]
    fn a_cluster_that_cannot_form_is_refused() {
        for (masters, workers, options, expected) in [
            ("a", "a", &[][..], "nobody would reach the JobManager on `a`"),
            ("a", "a\nb", &OPEN[..1], "could not exchange rows"),
            ("localhost", "b", &OPEN, "`b` cannot reach a JobManager at `localhost`"),
            ("localhost", "", &[(options::HA_TYPE.name, "NONE")], "form a quorum"),
            ("localhost:1\nlocalhost:2", "", &[(options::HA_DIR.name, "/q")], "cannot share"),
            ("localhost", "", &[(options::HA_MEMBERS.name, "1@a:1")], "`masters` has `localhost:8081`"),
        ] {
            let error = plan(masters, workers, options).unwrap_err().to_string();
            assert!(error.contains(expected), "{error}");
        }
    }
}
