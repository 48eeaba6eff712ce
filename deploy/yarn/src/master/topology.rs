//! The cluster's usable nodes and their racks, and the names by which asks refer to them.
//!
//! An ApplicationMaster's token cannot list nodes. The list comes from the submission, and heartbeats update
//! it. It only guides placement, so a stale one costs locality and nothing else.

use std::{
    collections::{BTreeMap, BTreeSet},
    net::IpAddr,
};

/// Most nodes to name in the ask for a JobManager.
const CANDIDATES_MAX: usize = 64;

#[derive(Default)]
pub(super) struct Topology {
    /// By node id, which is `host:port`.
    pub racks: BTreeMap<String, String>,
}

/// Where a container may run. The default is anywhere.
#[derive(Debug, Clone, Default, PartialEq, Eq, Hash)]
pub(super) struct Locality {
    /// Each node as both `host` and `host:port`. Which of them matches depends on the ResourceManager's
    /// `yarn.scheduler.include-port-in-node-name`, which a client's configuration need not have.
    pub nodes: BTreeSet<String>,
    pub racks: BTreeSet<String>,
}

impl Topology {
    /// Returns the nodes on `hosts`, or anywhere if none of them runs a NodeManager.
    pub fn near(&self, hosts: &[String]) -> Locality {
        place(hosts.iter().flat_map(|wanted| {
            let prefix = first_label(wanted);
            let similar = self.racks.range(prefix.to_owned()..);
            let similar = similar.take_while(move |(node, _)| node.starts_with(prefix));
            similar.filter(|(node, _)| is_same_host(host_of(node), wanted))
        }))
    }

    /// Returns the nodes that share a host, and then a NodeManager, with the fewest of `taken`.
    pub fn apart_from(&self, taken: &[&str], excluded_hosts: &BTreeSet<String>) -> Locality {
        let crowd = |node: &str| {
            let on_host = taken.iter().filter(|other| host_of(other) == host_of(node));
            (
                excluded_hosts.contains(host_of(node)),
                on_host.clone().count(),
                on_host.filter(|other| **other == node).count(),
            )
        };
        let least = self.racks.keys().map(|node| crowd(node)).min();
        let best: Vec<_> = self.racks.iter().filter(|(node, _)| Some(crowd(node)) == least).collect();
        let stride = best.len().div_ceil(CANDIDATES_MAX).max(1);
        place(best.into_iter().step_by(stride))
    }

    /// Returns the names that keep containers off `hosts`, or none if no node would be left.
    pub fn blacklist(&self, hosts: &BTreeSet<String>) -> BTreeSet<String> {
        let nodes: Vec<_> = self.racks.keys().filter(|node| hosts.contains(host_of(node))).collect();
        if nodes.len() == self.racks.len() {
            return BTreeSet::new();
        }
        hosts.iter().chain(nodes).cloned().collect()
    }
}

/// Returns the host of `host:port`.
pub(super) fn host_of(address: &str) -> &str {
    address.rsplit_once(':').map_or(address, |(host, _)| host)
}

fn place<'a>(nodes: impl Iterator<Item = (&'a String, &'a String)>) -> Locality {
    let mut place = Locality::default();
    for (node, rack) in nodes {
        place.nodes.extend([node.clone(), host_of(node).to_owned()]);
        place.racks.insert(rack.clone());
    }
    place
}

/// HDFS and YARN may disagree on whether a host's name includes the domain.
fn is_same_host(one: &str, other: &str) -> bool {
    one == other || first_label(one) == other || one == first_label(other)
}

fn first_label(host: &str) -> &str {
    host.split_once('.').filter(|_| host.parse::<IpAddr>().is_err()).map_or(host, |(label, _)| label)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn topology(nodes: &[&str]) -> Topology {
        Topology { racks: nodes.iter().map(|node| (node.to_string(), "/rack".to_owned())).collect() }
    }

    #[test]
    fn hosts_match_with_or_without_their_domain() {
        let topology = topology(&["a.lan:1", "ab.lan:1", "b:1", "10.0.0.1:1"]);
        let near = |host: &str| Vec::from_iter(topology.near(&[host.to_owned()]).nodes);
        assert_eq!(near("a"), ["a.lan", "a.lan:1"]);
        assert_eq!(near("b.lan"), ["b", "b:1"]);
        assert!(near("a.wan").is_empty() && near("10.0.0.2").is_empty());
    }

    #[test]
    fn job_managers_spread_over_hosts_and_then_over_node_managers() {
        let topology = topology(&["a:1", "a:2", "b:1"]);
        let apart = |taken: &[&str]| Vec::from_iter(topology.apart_from(taken, &BTreeSet::new()).nodes);
        assert_eq!(apart(&["a:1"]), ["b", "b:1"]);
        assert_eq!(apart(&["a:1", "b:1"]), ["a", "a:2"]);
        assert_eq!(apart(&["a:1", "b:1", "a:2"]), ["b", "b:1"]);
    }

    #[test]
    fn the_last_host_is_not_blacklisted() {
        let hosts = BTreeSet::from(["a".to_owned()]);
        assert_eq!(Vec::from_iter(topology(&["a:1", "b:1"]).blacklist(&hosts)), ["a", "a:1"]);
        assert!(topology(&["a:1", "a:2"]).blacklist(&hosts).is_empty());
    }
}
