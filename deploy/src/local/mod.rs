//! The container system whose containers are child processes of the leading JobManager.
//!
//! Every ask is granted at once. In a quorum, a worker outlives the leadership under which it was started. A
//! later leader cannot signal it, and stops it through its session instead.

mod workers;

use std::collections::BTreeMap;

use async_trait::async_trait;
use bytes::Bytes;
use thalweg_graph::{failure, options};
use tokio::{process::Child, sync::watch};

pub use self::workers::{InvalidWorkers, Workers};
use crate::{
    child::{self, Orphans},
    process::ProcessConfig,
    system::{Ask, Cause, ContainerId, ContainerSystem, Event, Grant, LeadershipLost, Link, Order, Report},
};

/// Runs workers on this host as the fleet orders them.
#[derive(Debug)]
pub struct LocalProcesses {
    config: ProcessConfig,
    leader: String,
    orphans: Orphans,
    /// Starts the ids of its containers, and tells them from those of other JobManagers.
    prefix: String,
    children: watch::Sender<Children>,
}

#[derive(Debug, Default)]
struct Children {
    /// A process stays here until its end is committed, so that a repeated `Launch` does not start it again.
    states: BTreeMap<ContainerId, State>,
    is_shutting_down: bool,
}

#[derive(Debug, PartialEq, Eq)]
enum State {
    Running,
    Stopping,
    Ended(Event),
}

#[async_trait]
impl ContainerSystem for LocalProcesses {
    fn name(&self) -> &'static str {
        "process"
    }

    async fn lead(&self, mut link: Link) -> LeadershipLost {
        let mut children = self.children.subscribe();
        // Another leader may have given up on a process that still runs here.
        let mut events: Vec<_> = children.borrow().states.keys().cloned().map(Event::Found).collect();
        if self.orphans == Orphans::Stop {
            // This spares the leader the wait for workers that have ended with an earlier JobManager process.
            let earlier = link.containers.iter().filter(|grant| !grant.container.0.starts_with(&self.prefix));
            events.extend(earlier.map(|grant| Event::Ended {
                container: grant.container.clone(),
                cause: Cause::Withdrawn,
                reason: "its JobManager was restarted".to_owned(),
            }));
        }
        loop {
            if let Err(leadership_lost) = self.commit(&link, events).await {
                return leadership_lost;
            }
            let mut orders = Vec::new();
            tokio::select! {
                count = link.orders.recv_many(&mut orders, usize::MAX) => if count == 0 { return LeadershipLost },
                _ = children.changed() => {}
            }
            // With the other members' addresses, a worker finds a leader even if this one dies first.
            let mut job_managers = link.job_managers.borrow().clone();
            job_managers.insert(0, self.leader.clone());
            events = self.carry_out(orders, &job_managers.join(","));
        }
    }

    async fn stop(&self) {
        self.children.send_modify(|children| children.is_shutting_down = true);
        let all_ended = |all: &Children| all.states.values().all(|state| matches!(state, State::Ended(_)));
        // This cannot fail while `self` holds the sender.
        let _ = self.children.subscribe().wait_for(all_ended).await;
    }
}

impl LocalProcesses {
    /// Creates the system without starting any worker. Workers will register at `leader` (`host:port`).
    pub fn new(config: ProcessConfig, leader: &str, orphans: Orphans) -> Self {
        let prefix = format!("local-{:08x}-", rand::random::<u32>());
        Self { config, leader: leader.to_owned(), orphans, prefix, children: watch::Sender::default() }
    }

    /// Commits `events` together with the ends of all processes that have exited.
    async fn commit(&self, link: &Link, mut events: Vec<Event>) -> Result<(), LeadershipLost> {
        let mut ended = Vec::new();
        for (container, state) in &self.children.borrow().states {
            if let State::Ended(event) = state {
                ended.push(container.clone());
                events.push(event.clone());
            }
        }
        if !events.is_empty() {
            link.journal.commit(Report { events, ..Report::default() }).await?;
        }
        for container in ended {
            self.children.send_modify(|children| _ = children.states.remove(&container));
        }
        Ok(())
    }

    fn carry_out(&self, orders: Vec<Order>, job_managers: &str) -> Vec<Event> {
        let (mut events, mut latest_asks) = (Vec::new(), Vec::new());
        if self.children.borrow().is_shutting_down {
            return events;
        }
        for order in orders {
            match order {
                Order::Ask { asks, .. } => latest_asks = asks,
                Order::Launch { grant, .. } => events.push(self.launch(grant, job_managers)),
                Order::Release(container) => events.extend(self.release(container)),
                // This system makes no offers.
                Order::Accept { .. } | Order::Decline { .. } => {}
            }
        }
        events.extend(latest_asks.into_iter().map(|ask| self.grant(ask)));
        events
    }

    fn grant(&self, Ask { intent, shape, .. }: Ask) -> Event {
        let container = ContainerId(format!("{}{}", self.prefix, intent.0));
        let grant = Grant { container, host: "localhost".to_owned(), shape, details: Bytes::new() };
        Event::Granted { grant, intent: Some(intent) }
    }

    fn launch(&self, Grant { container, shape, .. }: Grant, job_managers: &str) -> Event {
        if !container.0.starts_with(&self.prefix) {
            let reason = "the leader changed while it was being started".to_owned();
            return Event::Lost { container, cause: Cause::Withdrawn, reason };
        }
        if self.children.borrow().states.contains_key(&container) {
            return Event::Started(container);
        }
        let options = [
            format!("{}={container}", options::WORKER_ID.name),
            format!("{}={}", options::TASK_SLOTS.name, shape.slots),
            format!("{}={}b", options::PROCESS_MEMORY.name, shape.memory_bytes),
        ];
        match self.config.spawn(job_managers, &options, self.orphans) {
            Ok((_, child)) => {
                self.supervise(container.clone(), child);
                Event::Started(container)
            }
            Err(error) => Event::Ended { container, cause: Cause::Failed, reason: failure::chain(&error) },
        }
    }

    /// Waits for the process in a task of its own, because it may exit while this JobManager is a follower.
    fn supervise(&self, container: ContainerId, mut child: Child) {
        let (children, timeout) = (self.children.clone(), self.config.stop_timeout);
        children.send_modify(|children| _ = children.states.insert(container.clone(), State::Running));
        tokio::spawn(async move {
            let must_stop =
                |all: &Children| all.is_shutting_down || all.states[&container] == State::Stopping;
            let stop = async { _ = children.subscribe().wait_for(must_stop).await };
            let (cause, exit) = tokio::select! {
                exit = child.wait() => {
                    (Cause::Failed, exit.map(|exit| format!("its process ended ({exit})")))
                }
                () = stop => {
                    let stopped = child::stop(child, timeout).await;
                    (Cause::Withdrawn, stopped.map(|()| "it was stopped".to_owned()))
                }
            };
            let reason = exit.unwrap_or_else(|error| format!("cannot wait for its process: {error}"));
            let state = State::Ended(Event::Ended { container: container.clone(), cause, reason });
            children.send_modify(|children| _ = children.states.insert(container, state));
        });
    }

    /// Returns the container's end at once if it has no process here.
    fn release(&self, container: ContainerId) -> Option<Event> {
        let mut ended = None;
        self.children.send_modify(|children| match children.states.get_mut(&container) {
            Some(State::Ended(_)) => {}
            Some(state) => *state = State::Stopping,
            None => {
                ended = Some(Event::Ended {
                    container,
                    cause: Cause::Withdrawn,
                    reason: "it was released".into(),
                });
            }
        });
        ended
    }
}

impl Drop for LocalProcesses {
    fn drop(&mut self) {
        self.children.send_modify(|children| children.is_shutting_down = true);
    }
}

#[cfg(test)]
mod tests;
