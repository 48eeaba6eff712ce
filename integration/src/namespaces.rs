//! A virtual network for partition tests, built by `integration/services/network/run.sh`.
//!
//! Each node has its own Linux network namespace, and a router namespace connects them. To partition nodes,
//! the router silently drops their packets, so connections time out instead of being refused.

use std::{
    collections::BTreeMap,
    io::{BufRead as _, BufReader, Write as _},
    os::unix::process::CommandExt as _,
    process::{Child, Command, Stdio},
    sync::atomic::{AtomicU32, Ordering::Relaxed},
};

use anyhow::{Context as _, Result, bail, ensure};

use crate::checkout;

/// The node name of the test process itself.
pub const CLIENT: &str = "client";
/// The priority of the first blackhole rule. These rules must come before the main routing table.
const FIRST_PREFERENCE: u32 = 100;

/// A running virtual network. It is removed on drop, or when this process exits or is killed.
#[derive(Debug)]
pub struct Namespaces {
    /// The namespace that forwards between the nodes.
    pub router: String,
    nodes: BTreeMap<String, Node>,
    next_preference: AtomicU32,
    guard: Child,
}

#[derive(Debug)]
struct Node {
    /// `None` for the test process, which stays in its original namespace.
    namespace: Option<String>,
    address: String,
}

/// The directions in which a partition drops packets.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Direction {
    /// Drops only packets sent by `from` to `to`.
    OneWay,
    Both,
}

/// An active network partition. Dropping it restores the links.
#[derive(Debug)]
#[must_use]
pub struct Partition<'a> {
    namespaces: &'a Namespaces,
    rules: Vec<String>,
}

impl Namespaces {
    /// Creates a namespace for each node. Fails without root privileges or kernel support.
    pub fn start(nodes: &[String]) -> Result<Self> {
        let script = checkout::integration("services/network/run.sh");
        let mut guard = Command::new(script)
            .args(nodes)
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .stderr(Stdio::piped())
            // A separate process group keeps Ctrl-C from killing the script before it can clean up.
            .process_group(0)
            .spawn()
            .context("network/run.sh")?;
        let output = guard.stdout.take().expect("standard output is piped");
        let (mut router, mut nodes) = (None, BTreeMap::new());
        for line in BufReader::new(output).lines() {
            let line = line?;
            match line.split(' ').collect::<Vec<_>>()[..] {
                ["router", namespace] => router = Some(namespace.to_owned()),
                [CLIENT, address] => {
                    nodes.insert(CLIENT.to_owned(), Node { namespace: None, address: address.to_owned() });
                }
                [node, namespace, address] => {
                    let (namespace, address) = (Some(namespace.to_owned()), address.to_owned());
                    nodes.insert(node.to_owned(), Node { namespace, address });
                }
                ["ready"] => {
                    let router = router.context("network/run.sh named no router")?;
                    let next_preference = AtomicU32::new(FIRST_PREFERENCE);
                    return Ok(Self { router, nodes, next_preference, guard });
                }
                _ => bail!("network/run.sh printed `{line}`"),
            }
        }
        let output = guard.wait_with_output()?;
        bail!("network/run.sh: {}, {}", output.status, String::from_utf8_lossy(&output.stderr).trim())
    }

    /// Returns the IP address of a node.
    pub fn address(&self, node: &str) -> Result<&str> {
        Ok(&self.node(node)?.address)
    }

    /// Returns the name of a node's namespace.
    pub fn namespace(&self, node: &str) -> Result<&str> {
        self.node(node)?.namespace.as_deref().with_context(|| format!("`{node}` has no namespace"))
    }

    /// Wraps `command` so that it runs in the namespace of `node`.
    pub fn inside(&self, node: &str, command: &Command) -> Result<Command> {
        let namespace = self.namespace(node)?;
        let mut inside = Command::new("ip");
        // `ip` execs the command, so the child's process id is that of the command.
        inside.args(["netns", "exec", namespace]).arg(command.get_program()).args(command.get_args());
        for (name, value) in command.get_envs() {
            match value {
                Some(value) => inside.env(name, value),
                None => inside.env_remove(name),
            };
        }
        Ok(inside)
    }

    /// Partitions every node in `from` from every node in `to` until the result is dropped.
    pub fn cut<S: AsRef<str>, T: AsRef<str>>(
        &self,
        from: &[S],
        to: &[T],
        direction: Direction,
    ) -> Result<Partition<'_>> {
        let preference = self.next_preference.fetch_add(1, Relaxed);
        let mut rules = Vec::new();
        for from in from {
            let from = self.address(from.as_ref())?;
            for to in to {
                let to = self.address(to.as_ref())?;
                rules.push(format!("from {from} to {to} blackhole pref {preference}"));
                if direction == Direction::Both {
                    rules.push(format!("from {to} to {from} blackhole pref {preference}"));
                }
            }
        }
        self.change_rules("add", &rules)?;
        Ok(Partition { namespaces: self, rules })
    }

    fn node(&self, node: &str) -> Result<&Node> {
        self.nodes.get(node).with_context(|| format!("there is no node `{node}`"))
    }

    fn change_rules(&self, verb: &str, rules: &[String]) -> Result<()> {
        let mut ip = Command::new("ip")
            .args(["-n", &self.router, "-batch", "-"])
            .stdin(Stdio::piped())
            .stderr(Stdio::piped())
            .spawn()
            .context("ip (package iproute2)")?;
        let mut input = ip.stdin.take().expect("standard input is piped");
        rules.iter().try_for_each(|rule| writeln!(input, "rule {verb} {rule}"))?;
        drop(input);
        let output = ip.wait_with_output()?;
        ensure!(output.status.success(), "ip rule {verb}: {}", String::from_utf8_lossy(&output.stderr));
        Ok(())
    }
}

impl Drop for Namespaces {
    fn drop(&mut self) {
        drop(self.guard.stdin.take());
        // Wait for the cleanup, so that it does not overlap with the next test.
        let _ = self.guard.wait();
    }
}

impl Partition<'_> {
    /// Restores the links. Unlike dropping, this reports a failure.
    pub fn heal(mut self) -> Result<()> {
        let rules = std::mem::take(&mut self.rules);
        self.namespaces.change_rules("del", &rules)
    }
}

impl Drop for Partition<'_> {
    fn drop(&mut self) {
        if !self.rules.is_empty() {
            // Rules that cannot be deleted here disappear with the namespaces.
            let _ = self.namespaces.change_rules("del", &self.rules);
        }
    }
}
