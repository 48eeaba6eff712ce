//! The faults that the network drill injects into processes and the links between them.

use std::time::{Duration, Instant};

use anyhow::{Result, ensure};
use clap::ValueEnum as _;

use super::{
    healing,
    testbed::{MEMBERS, STORAGE, Testbed, WORKERS, worker_node},
};
use crate::{
    namespaces::{CLIENT, Direction},
    node::Node,
    processes::job_manager_node,
};

/// How many times a flapping link goes down. Each down and up phase lasts `FLAP`.
const FLAPS: u32 = 5;
const FLAP: Duration = Duration::from_millis(400);
/// How long a deposed leader is watched after it resumes or reconnects.
const STALE_WATCH: Duration = Duration::from_secs(1);

/// A kind of fault in the network drill.
#[derive(Debug, Clone, Copy, PartialEq, Eq, serde::Serialize, clap::ValueEnum)]
pub enum Fault {
    /// Kills the leader with SIGKILL and restarts it.
    KillLeader,
    /// Pauses the leader at least until another is elected. Once resumed, it must not act as leader.
    StopLeader,
    /// Kills a follower with SIGKILL and restarts it.
    KillFollower,
    /// Kills a worker with SIGKILL and starts a replacement.
    KillWorker,
    /// Pauses a worker with SIGSTOP for a few seconds.
    StopWorker,
    /// Restarts the members one at a time with SIGTERM, waiting for each to catch up.
    RestartMembers,
    /// Restarts the workers one at a time with SIGTERM.
    RestartWorkers,
    /// Partitions the leader from the other members. It still reaches workers, clients and storage.
    CutLeaderFromMembers,
    /// Drops packets from the leader to the other members, in that direction only.
    MuteLeader,
    /// Partitions the leader from all workers. It remains the leader.
    CutLeaderFromWorkers,
    /// Partitions the leader from storage.
    CutLeaderFromStorage,
    /// Isolates the leader from all other nodes and the client.
    CutLeader,
    /// Partitions one worker from the leader.
    CutWorkerFromLeader,
    /// Partitions two workers from each other.
    CutWorkerFromWorker,
    /// Partitions one worker from storage.
    CutWorkerFromStorage,
    /// Takes the leader's links down and up several times.
    FlapLeader,
    /// Takes one worker's links down and up several times.
    FlapWorker,
}

impl std::fmt::Display for Fault {
    /// Writes the name used on the command line.
    fn fmt(&self, formatter: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let name = self.to_possible_value().map(|value| value.get_name().to_owned());
        formatter.write_str(&name.unwrap_or_default())
    }
}

/// The randomly chosen parameters of a fault.
#[derive(Debug, Clone, Copy)]
pub(super) struct FaultParams {
    /// The index of the affected worker.
    pub worker: usize,
    /// The index of a different worker, for a partition between two workers.
    pub other: usize,
    /// How long the partition or pause lasts.
    pub time: Duration,
}

impl Fault {
    /// Returns whether the fault requires network namespaces.
    pub fn needs_network(self) -> bool {
        match self {
            Fault::KillLeader | Fault::StopLeader | Fault::KillFollower | Fault::KillWorker => false,
            Fault::StopWorker | Fault::RestartMembers | Fault::RestartWorkers => false,
            Fault::CutLeaderFromMembers | Fault::MuteLeader | Fault::CutLeaderFromWorkers => true,
            Fault::CutLeaderFromStorage | Fault::CutLeader | Fault::CutWorkerFromLeader => true,
            Fault::CutWorkerFromWorker | Fault::CutWorkerFromStorage => true,
            Fault::FlapLeader | Fault::FlapWorker => true,
        }
    }

    /// Returns whether the fault may restart tasks. It must not if all workers stay healthy and reach a
    /// leader in time.
    pub fn may_restart_tasks(self) -> bool {
        match self {
            Fault::KillLeader | Fault::StopLeader | Fault::KillFollower | Fault::RestartMembers => false,
            Fault::CutLeaderFromMembers | Fault::MuteLeader | Fault::CutLeader => false,
            Fault::CutLeaderFromStorage | Fault::FlapLeader => false,
            Fault::KillWorker | Fault::StopWorker | Fault::RestartWorkers => true,
            Fault::CutLeaderFromWorkers | Fault::CutWorkerFromLeader => true,
            Fault::CutWorkerFromWorker | Fault::CutWorkerFromStorage | Fault::FlapWorker => true,
        }
    }

    /// Returns all faults, or only the process faults if `network` is false.
    pub fn all(network: bool) -> Vec<Fault> {
        let all = Self::value_variants().iter().copied();
        all.filter(|fault| network || !fault.needs_network()).collect()
    }

    /// Injects the fault and returns once all processes and links are back. Returns the failover time if the
    /// fault forced an election.
    pub(super) async fn inject(self, testbed: &Testbed, params: FaultParams) -> Result<Option<Duration>> {
        let cluster = &testbed.cluster;
        let leader = cluster.leader(&[]).await?;
        let injector = Injector { testbed, params, leader };
        let worker = worker_node(params.worker);
        match self {
            Fault::KillLeader => return injector.kill_leader().await,
            Fault::StopLeader => return injector.stop_leader().await,
            Fault::KillFollower => {
                let follower = (leader + 1) % MEMBERS;
                cluster.with_job_managers(|nodes: &[Node]| nodes[follower].kill());
                cluster.replace_job_manager(follower).await?;
            }
            Fault::KillWorker => {
                cluster.kill_worker(params.worker);
                cluster.replace_worker(params.worker).await?;
            }
            Fault::StopWorker => {
                let signal = |signal| cluster.with_workers(|workers| workers[params.worker].signal(signal));
                signal(libc::SIGSTOP);
                tokio::time::sleep(params.time).await;
                signal(libc::SIGCONT);
            }
            Fault::RestartMembers => restart_members(testbed, leader).await?,
            Fault::RestartWorkers => {
                for worker in 0..WORKERS {
                    cluster.with_workers(|workers| workers[worker].signal(libc::SIGTERM));
                    cluster.replace_worker(worker).await?;
                }
            }
            Fault::CutLeaderFromMembers => {
                return injector.depose(&injector.members(), Direction::Both).await;
            }
            Fault::MuteLeader => return injector.depose(&injector.members(), Direction::OneWay).await,
            Fault::CutLeader => return injector.depose(&injector.other_nodes(), Direction::Both).await,
            Fault::CutLeaderFromWorkers => injector.cut_leader_from(&workers()).await?,
            Fault::CutLeaderFromStorage => injector.cut_leader_from(&[STORAGE.to_owned()]).await?,
            Fault::CutWorkerFromLeader => injector.cut_leader_from(&[worker]).await?,
            Fault::CutWorkerFromWorker => injector.cut(&worker, &[worker_node(params.other)]).await?,
            Fault::CutWorkerFromStorage => injector.cut(&worker, &[STORAGE.to_owned()]).await?,
            Fault::FlapLeader => injector.flap(&job_manager_node(leader)).await?,
            Fault::FlapWorker => injector.flap(&worker).await?,
        }
        Ok(None)
    }
}

/// Restarts the members gracefully, one at a time and the leader last.
async fn restart_members(testbed: &Testbed, leader: usize) -> Result<()> {
    let cluster = &testbed.cluster;
    for step in 1..=MEMBERS {
        let member = (leader + step) % MEMBERS;
        cluster.with_job_managers(|nodes| nodes[member].signal(libc::SIGTERM));
        cluster.replace_job_manager(member).await?;
        healing::wait_for_agreement(cluster).await?;
    }
    Ok(())
}

fn workers() -> Vec<String> {
    (0..WORKERS).map(worker_node).collect()
}

/// Injects one fault. `leader` is the index of the member that was leading beforehand.
struct Injector<'a> {
    testbed: &'a Testbed,
    params: FaultParams,
    leader: usize,
}

impl Injector<'_> {
    fn members(&self) -> Vec<String> {
        (0..MEMBERS).filter(|member| *member != self.leader).map(job_manager_node).collect()
    }

    /// Returns every node except the leader, including the test process.
    fn other_nodes(&self) -> Vec<String> {
        let others = [STORAGE.to_owned(), CLIENT.to_owned()];
        self.members().into_iter().chain(workers()).chain(others).collect()
    }

    async fn kill_leader(&self) -> Result<Option<Duration>> {
        let cluster = &self.testbed.cluster;
        let start = Instant::now();
        cluster.with_job_managers(|nodes: &[Node]| nodes[self.leader].kill());
        cluster.leader(&[self.leader]).await?;
        let failover = start.elapsed();
        cluster.replace_job_manager(self.leader).await?;
        Ok(Some(failover))
    }

    async fn stop_leader(&self) -> Result<Option<Duration>> {
        let cluster = &self.testbed.cluster;
        let signal = |signal| cluster.with_job_managers(|nodes| nodes[self.leader].signal(signal));
        let start = Instant::now();
        signal(libc::SIGSTOP);
        let next = cluster.leader(&[self.leader]).await;
        let failover = start.elapsed();
        tokio::time::sleep_until((start + self.params.time).into()).await;
        signal(libc::SIGCONT);
        self.check_deposed(next?, STALE_WATCH).await?;
        Ok(Some(failover))
    }

    /// Partitions the leader from the given nodes until a new leader is elected and the fault's duration has
    /// passed.
    async fn depose(&self, from: &[String], direction: Direction) -> Result<Option<Duration>> {
        let start = Instant::now();
        let cut = self.testbed.network()?.cut(&[job_manager_node(self.leader)], from, direction)?;
        let next = self.testbed.cluster.leader(&[self.leader]).await?;
        let failover = start.elapsed();
        self.check_deposed(next, self.params.time.saturating_sub(failover)).await?;
        cut.heal()?;
        self.check_deposed(next, STALE_WATCH).await?;
        Ok(Some(failover))
    }

    /// Checks for `time` that the old leader does not respond as leader, unless it wins a later term.
    async fn check_deposed(&self, next: usize, time: Duration) -> Result<()> {
        let cluster = &self.testbed.cluster;
        let term = healing::quorum(cluster, next).await?.term;
        let until = Instant::now() + time;
        loop {
            if cluster.leads(self.leader).await {
                let own = healing::quorum(cluster, self.leader).await?.term;
                ensure!(own > term, "the deposed leader of term {own} still responds in term {term}");
            }
            if Instant::now() >= until {
                return Ok(());
            }
            tokio::time::sleep(healing::POLL_INTERVAL).await;
        }
    }

    async fn cut_leader_from(&self, others: &[String]) -> Result<()> {
        self.cut(&job_manager_node(self.leader), others).await
    }

    async fn cut(&self, node: &str, others: &[String]) -> Result<()> {
        let cut = self.testbed.network()?.cut(&[node.to_owned()], others, Direction::Both)?;
        tokio::time::sleep(self.params.time).await;
        cut.heal()
    }

    async fn flap(&self, node: &str) -> Result<()> {
        let members = (0..MEMBERS).map(job_manager_node);
        let all = members.chain(workers()).chain([STORAGE.to_owned()]);
        let others: Vec<String> = all.filter(|other| other != node).collect();
        for _ in 0..FLAPS {
            let cut = self.testbed.network()?.cut(&[node.to_owned()], &others, Direction::Both)?;
            tokio::time::sleep(FLAP).await;
            cut.heal()?;
            tokio::time::sleep(FLAP).await;
        }
        Ok(())
    }
}
