//! The drill's faults on the test master.

use std::path::Path;

use anyhow::{Context as _, Result, ensure};
use serde_json::Value;
use thalweg_test_mesos::{Chunks, Fault as Cause, Report};

use super::system::{Container, SessionState, System, session_options};
use crate::{
    binary::Binary,
    mesos::{Mesos, Session},
};

/// What goes wrong on Mesos. A fault of the master's messages also kills a worker, so that there are messages.
#[derive(Debug, Clone, Copy, PartialEq, Eq, clap::ValueEnum, serde::Serialize)]
pub enum Fault {
    /// `kill -9` of the leader
    Leader,
    /// `kill -9` of a worker
    Worker,
    /// The leading master crashes, and a worker dies before the other master has heard from the agents
    Master,
    /// A worker's agent freezes, and returns when the session has recovered
    Agent,
    /// The leader's agent freezes, and returns when the session has recovered
    LeaderAgent,
    /// The master loses a worker's agent, whose tasks run on
    Partition,
    /// The offers for a dead worker's successor are rescinded just before they are accepted
    Rescind,
    /// The updates about a dead worker and its successor come twice, and acknowledgements are lost
    Duplicates,
    /// The subscription breaks inside a record as a worker dies, and later records come in pieces
    Stream,
    /// A worker's agent is scheduled for maintenance and drained
    Drain,
}

/// Starts two masters, and one more agent than the quorum needs. A later answer to an offer fails the drill.
pub async fn start_masters(binary: &Binary, offer_deadline_ms: u64) -> Result<Mesos> {
    let deadline = offer_deadline_ms.to_string();
    Mesos::start(binary, &["--masters", "2", "--agents", "4", "--offer-deadline-ms", &deadline]).await
}

/// A session on the test master.
pub struct OnMesos<'a> {
    mesos: &'a Mesos,
    session: Session<'a>,
}

impl<'a> OnMesos<'a> {
    /// Starts the session.
    pub async fn start(mesos: &'a Mesos) -> Result<Self> {
        let session = mesos.start_session("drill", &session_options().each_ref().map(String::as_str)).await?;
        Ok(Self { mesos, session })
    }

    async fn inject(&self, causes: Vec<Cause>) -> Result<()> {
        for cause in causes {
            self.mesos.inject(cause).await?;
        }
        Ok(())
    }
}

impl System for OnMesos<'_> {
    type Fault = Fault;

    fn folder(&self) -> &Path {
        self.mesos.folder()
    }

    async fn client(&self, arguments: &[&str]) -> Result<String> {
        self.session.succeed(arguments).await
    }

    async fn get(&self, path: &str) -> Result<Value> {
        self.session.get(path).await
    }

    async fn containers(&self) -> Result<Vec<Container>> {
        let report = self.mesos.report().await?;
        // Mesos keeps even a task that has ended until its last update is acknowledged.
        let counted = report.tasks.iter().filter(|task| task.is_live() || task.unacknowledged > 0);
        counted
            .map(|task| {
                let is_settled = task.state == "TASK_RUNNING" && task.unacknowledged == 0;
                ensure!(
                    is_settled,
                    "{} is {} with {} open updates",
                    task.id,
                    task.state,
                    task.unacknowledged
                );
                let host = report.agents[task.agent].hostname.clone();
                let is_worker = task.name.ends_with("worker");
                Ok(Container { name: task.name.clone(), id: task.id.clone(), host, is_worker })
            })
            .collect()
    }

    async fn leader_host(&self) -> Result<String> {
        Ok(self.session.leader().await?.split(':').next().unwrap_or_default().to_owned())
    }

    async fn disturb(
        &self,
        fault: Fault,
        before: &SessionState,
        meanwhile: impl AsyncFnOnce() -> Result<()>,
    ) -> Result<Vec<Container>> {
        let target =
            if matches!(fault, Fault::Leader | Fault::LeaderAgent) { &before.leader } else { &before.worker };
        let agents = self.mesos.report().await?.agents;
        let agent = agents.iter().position(|agent| agent.hostname == target.host).context("no such agent")?;
        let kill = Cause::KillTask { task: target.id.clone(), out_of_memory: false };
        let (begin, end) = match fault {
            Fault::Leader | Fault::Worker => (vec![kill], vec![]),
            Fault::Master => (
                vec![Cause::FailOver { election_ms: 1_000, recovery_ms: 500, agents_return_ms: 2_000 }, kill],
                vec![],
            ),
            Fault::Agent | Fault::LeaderAgent => {
                (vec![Cause::LoseAgent { agent }], vec![Cause::ReturnAgent { agent }])
            }
            Fault::Partition => (vec![Cause::PartitionAgent { agent }], vec![Cause::ReturnAgent { agent }]),
            Fault::Rescind => (vec![Cause::RescindOnAccept { count: 2 }, kill], vec![]),
            Fault::Duplicates => (
                vec![Cause::DuplicateUpdates { on: true }, Cause::DropAcknowledgements { count: 2 }, kill],
                vec![Cause::DuplicateUpdates { on: false }],
            ),
            Fault::Stream => (
                vec![Cause::Chunks { mode: Chunks::Split }, Cause::DropStream { mid_record: true }, kill],
                vec![Cause::Chunks { mode: Chunks::Merge }],
            ),
            Fault::Drain => (
                vec![Cause::Maintenance { agent, start_in_ms: 0 }, Cause::DrainAgent { agent }],
                vec![Cause::ReactivateAgent { agent }],
            ),
        };
        let hits_agent = matches!(fault, Fault::Agent | Fault::LeaderAgent | Fault::Partition | Fault::Drain);
        let is_victim = |one: &&Container| if hits_agent { one.host == target.host } else { *one == target };
        self.inject(begin).await?;
        meanwhile().await?;
        // The stream may recover on the other worker's slots, but the fault is meant for the successor too.
        if target.is_worker && fault != Fault::Partition {
            let is_new = |id: &String| before.containers.iter().all(|old| old.id != *id);
            let successor = |report: &Report| {
                let mut running = report.tasks.iter().filter(|task| task.state == "TASK_RUNNING");
                running.any(|task| task.name.ends_with("worker") && is_new(&task.id)).then_some(())
            };
            self.mesos.until("a new worker", successor).await?;
        }
        self.inject(end).await?;
        Ok(before.containers.iter().filter(is_victim).cloned().collect())
    }

    async fn stop(&self) -> Result<()> {
        self.mesos.succeed(&["mesos", "stop", &self.session.name]).await?;
        self.mesos.wait_until_empty().await
    }

    async fn logs(&self) -> String {
        self.mesos.logs().await
    }
}
