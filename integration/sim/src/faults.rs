//! Fault injection: crashes, one-way and two-way partitions, slow links, messages that are held and then
//! released at once, failed syncs, full and slow disks, corrupt checkpoints, lost nodes, and SIGTERM.
//!
//! Every fault is repaired after a random time, except that a corrupt checkpoint stays corrupt.

use std::time::Duration;

use rand::{RngExt as _, rngs::StdRng};
use turmoil::Sim;

use crate::{
    containers::Pool,
    disk::SimDisk,
    event::Event,
    hosts::{self, MEMBERS, WORKERS},
    world::World,
};

/// The maximum message latency of a healthy link.
const LATENCY_MAX: Duration = Duration::from_millis(10);
/// The time between two faults.
const PAUSE_MS: std::ops::Range<u64> = 100..1500;
/// The duration of a fault.
const DURATION_MS: std::ops::Range<u64> = 50..3000;
/// The delay before a process that exited on its own is restarted, as a supervisor would do.
const RESTART_DELAY: Duration = Duration::from_millis(300);

/// A fault in a host, in the link between two hosts, or in a JobManager's disk.
#[derive(Debug, Clone, PartialEq, Eq)]
enum Fault {
    Crashed(String),
    Partitioned(String, String),
    OneWay(String, String),
    Held(String, String),
    Slow(String, String),
    Disk(usize),
    /// The node with the JobManager and the worker of this number has no power.
    NodeDown(u32),
    /// The node's processes go on, but neither other nodes nor the container system reach them.
    NodeCutOff(u32),
}

/// Injects and repairs the faults of one run.
pub struct Faults {
    world: World,
    random: StdRng,
    disks: Vec<SimDisk>,
    pool: Option<Pool>,
    /// The active faults, each with the time at which it is repaired.
    active: Vec<(Duration, Fault)>,
    next: Duration,
    heal: Duration,
    is_healed: bool,
}

impl Faults {
    /// Creates an injector that stops at time `heal`. `disks` are the JobManagers' disks, in member order.
    pub fn new(world: World, disks: Vec<SimDisk>, pool: Option<Pool>, heal: Duration) -> Self {
        let random = world.generator("faults");
        // A quorum takes about a second to form, so some runs get their first fault during startup.
        Self {
            world,
            random,
            disks,
            pool,
            active: Vec::new(),
            next: Duration::from_millis(700),
            heal,
            is_healed: false,
        }
    }

    /// Repairs the faults that have expired and injects a new one if it is due. Called before each tick.
    pub fn step(&mut self, sim: &mut Sim<'_>) {
        let now = sim.elapsed();
        for host in self.world.take_stopped() {
            self.active.push((now + RESTART_DELAY, Fault::Crashed(host)));
        }
        while let Some(at) = self.active.iter().position(|(until, _)| *until <= now) {
            let (_, fault) = self.active.remove(at);
            self.repair(sim, fault);
        }
        if self.is_healed {
            return;
        }
        if now >= self.heal {
            for (_, fault) in std::mem::take(&mut self.active) {
                self.repair(sim, fault);
            }
            self.disks.iter().for_each(SimDisk::repair);
            self.is_healed = true;
            self.world.record(Event::Healed);
        } else if now >= self.next {
            self.next = now + Duration::from_millis(self.random.random_range(PAUSE_MS));
            self.inject(sim, now);
        }
    }

    fn hosts() -> Vec<String> {
        let members = (1..=MEMBERS).map(hosts::job_manager_host);
        members.chain((1..=WORKERS).map(hosts::worker_host)).collect()
    }

    fn inject(&mut self, sim: &mut Sim<'_>, now: Duration) {
        let until = now + Duration::from_millis(self.random.random_range(DURATION_MS));
        let hosts = Self::hosts();
        let one = hosts[self.random.random_range(0..hosts.len())].clone();
        // One end is always a JobManager, because workers use the simulated network only to reach those.
        let other = hosts[self.random.random_range(0..MEMBERS as usize)].clone();
        let fault = match self.random.random_range(0..145) {
            0..25 => Fault::Crashed(one),
            25..45 if one != other => Fault::Partitioned(one, other),
            45..60 if one != other => Fault::OneWay(one, other),
            60..72 if one != other => Fault::Held(one, other),
            72..84 if one != other => Fault::Slow(one, other),
            84..100 => Fault::Disk(self.random.random_range(0..self.disks.len())),
            100..110 => {
                // This fault is never repaired.
                if let Some((job, checkpoint)) = self.world.corrupt_checkpoint(&mut self.random) {
                    self.world.record(Event::Fault(format!("Corrupted checkpoint {checkpoint} of {job}")));
                }
                return;
            }
            110..120 => Fault::NodeDown(self.random.random_range(1..=WORKERS)),
            120..130 => Fault::NodeCutOff(self.random.random_range(1..=WORKERS)),
            130..145 => {
                // The worker ends by itself, and is then restarted like any process that has exited.
                let host = hosts::worker_host(self.random.random_range(1..=WORKERS));
                if self.world.terminate(&host) {
                    self.world.record(Event::Fault(format!("Terminated {host}")));
                }
                return;
            }
            _ => return,
        };
        // Skip a second fault on the same target, because repairing one would repair both.
        if self.active.iter().any(|(_, known)| known.has_same_target(&fault)) {
            return;
        }
        self.world.record(Event::Fault(format!("{fault:?} for {} ms", (until - now).as_millis())));
        self.begin(sim, &fault);
        self.active.push((until, fault));
    }

    fn begin(&mut self, sim: &mut Sim<'_>, fault: &Fault) {
        match fault {
            Fault::NodeDown(node) | Fault::NodeCutOff(node) => {
                self.set_lost(*node, true);
                fault.parts().iter().for_each(|part| self.begin(sim, part));
            }
            Fault::Crashed(host) => self.crash(sim, host),
            Fault::Partitioned(a, b) => sim.partition(a.as_str(), b.as_str()),
            Fault::OneWay(a, b) => sim.partition_oneway(a.as_str(), b.as_str()),
            Fault::Held(a, b) => sim.hold(a.as_str(), b.as_str()),
            Fault::Slow(a, b) => {
                let latency = Duration::from_millis(self.random.random_range(50..400));
                sim.set_link_max_message_latency(a.as_str(), b.as_str(), latency);
            }
            Fault::Disk(disk) => {
                let disk = &self.disks[*disk];
                match self.random.random_range(0..3) {
                    0 => disk.fail_syncs(1),
                    1 => disk.set_full(true),
                    _ => disk.set_latency(Duration::from_millis(self.random.random_range(20..300))),
                }
            }
        }
    }

    fn set_lost(&self, node: u32, is_lost: bool) {
        self.pool.iter().for_each(|pool| pool.set_lost(&hosts::worker_host(node), is_lost));
    }

    fn crash(&mut self, sim: &mut Sim<'_>, host: &str) {
        if let Some(member) = (1..=MEMBERS).find(|member| hosts::job_manager_host(*member) == host) {
            // Crash the disk first, so that anything the process writes while it is dropped is lost.
            self.disks[member as usize - 1].crash();
        }
        sim.crash(host);
        self.world.worker_ended(host);
    }

    fn repair(&mut self, sim: &mut Sim<'_>, fault: Fault) {
        self.world.record(Event::Fault(format!("{fault:?} is over")));
        match fault {
            Fault::NodeDown(node) | Fault::NodeCutOff(node) => {
                self.set_lost(node, false);
                fault.parts().into_iter().for_each(|part| self.repair(sim, part));
            }
            Fault::Crashed(host) => sim.bounce(host.as_str()),
            Fault::Partitioned(a, b) => sim.repair(a.as_str(), b.as_str()),
            Fault::OneWay(a, b) => sim.repair_oneway(a.as_str(), b.as_str()),
            Fault::Held(a, b) => sim.release(a.as_str(), b.as_str()),
            Fault::Slow(a, b) => sim.set_link_max_message_latency(a.as_str(), b.as_str(), LATENCY_MAX),
            Fault::Disk(disk) => self.disks[disk].repair(),
        }
    }
}

impl Fault {
    /// Returns the faults of single hosts and links that the loss of a node consists of.
    fn parts(&self) -> Vec<Fault> {
        let hosts_of = |node: u32| [hosts::job_manager_host(node.into()), hosts::worker_host(node)];
        match *self {
            Fault::NodeDown(node) => hosts_of(node).map(Fault::Crashed).into(),
            Fault::NodeCutOff(node) => {
                let outside = (1..=WORKERS).filter(|other| *other != node).flat_map(hosts_of);
                outside
                    .flat_map(|far| hosts_of(node).map(|near| Fault::Partitioned(near, far.clone())))
                    .collect()
            }
            _ => Vec::new(),
        }
    }

    fn has_same_target(&self, other: &Fault) -> bool {
        match (self, other) {
            (Fault::NodeDown(_) | Fault::NodeCutOff(_), Fault::NodeDown(_) | Fault::NodeCutOff(_)) => true,
            (node @ (Fault::NodeDown(_) | Fault::NodeCutOff(_)), single)
            | (single, node @ (Fault::NodeDown(_) | Fault::NodeCutOff(_))) => {
                node.parts().iter().any(|part| part.has_same_target(single))
            }
            (Fault::Crashed(a), Fault::Crashed(b)) => a == b,
            (Fault::Disk(a), Fault::Disk(b)) => a == b,
            _ => match (self.link(), other.link()) {
                (Some((a, b)), Some((c, d))) => (a, b) == (c, d) || (a, b) == (d, c),
                _ => false,
            },
        }
    }

    fn link(&self) -> Option<(&String, &String)> {
        match self {
            Fault::Partitioned(a, b) | Fault::OneWay(a, b) | Fault::Held(a, b) | Fault::Slow(a, b) => {
                Some((a, b))
            }
            Fault::Crashed(_) | Fault::Disk(_) | Fault::NodeDown(_) | Fault::NodeCutOff(_) => None,
        }
    }
}
