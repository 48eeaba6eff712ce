//! The leader's I/O: it keeps a subscription, feeds the scheduler, and carries its calls and commits.

use std::{path::PathBuf, sync::Arc, time::Duration};

use bytes::Bytes;
use futures::{
    FutureExt as _,
    future::{BoxFuture, Fuse, FusedFuture as _},
};
use serde::{Deserialize, Serialize};
use thalweg_deploy::system::{LeadershipLost, Link, Report};
use thalweg_graph::failure;
use tokio::{
    sync::watch,
    time::{Instant, sleep, sleep_until},
};

use super::scheduler::{PendingReport, Scheduler};
use crate::{
    artifact::Artifact,
    client,
    descriptor::ClusterDescriptor,
    launcher::{Workers, bind_host},
    protocol::{Call, FrameworkId, FrameworkInfo},
    session::{Clock, Session},
};

const FRAMEWORK_NOTE: &str = "mesos.framework";
/// How long another scheduler is left alone with the framework. It is a new leader, which this one learns
/// meanwhile, or a command that removes the cluster and kills this process first.
const YIELD: Duration = Duration::from_secs(5);
/// A subscription that lasts this long resets the back-off.
const STABLE_AFTER: Duration = Duration::from_secs(5);

/// What a JobManager leads with.
pub struct Context {
    pub workers: Workers,
    pub descriptor: Option<Arc<ClusterDescriptor>>,
    /// Without an id.
    pub framework: FrameworkInfo,
    /// This JobManager's host, and its control port.
    pub host: String,
    pub address: String,
    pub binary: PathBuf,
    /// Whether the agents may be unable to download from the control port.
    pub needs_artifact_server: bool,
}

/// How far the cluster is from its end.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Stage {
    Serving,
    Finishing,
    /// A hosted cluster never gets here.
    Finished,
}

/// The note about the framework. It is stored by the names of its fields.
#[derive(Serialize, Deserialize)]
struct Note {
    id: FrameworkId,
}

/// One period of leadership.
pub struct Leader<'a> {
    context: &'a Context,
    link: Link,
    stage: &'a watch::Sender<Stage>,
    clock: Clock,
    framework: Option<FrameworkId>,
    scheduler: Scheduler,
    /// The commit that is under way. It yields the acknowledgements that wait for it.
    commit: Fuse<BoxFuture<'static, Result<Vec<Call>, LeadershipLost>>>,
    /// Takes over the downloads from the control port, which may be closed when the cluster is removed.
    artifact: Option<Artifact>,
    wait_reason: Option<String>,
}

/// Why a subscription has ended.
enum End {
    Lost(client::Error),
    TornDown,
}

impl<'a> Leader<'a> {
    pub fn new(context: &'a Context, link: Link, stage: &'a watch::Sender<Stage>) -> Self {
        let noted = link.notes.get(FRAMEWORK_NOTE).and_then(|note| serde_json::from_slice(note).ok());
        let chartered = context.descriptor.as_ref().map(|descriptor| descriptor.framework.clone());
        let framework = chartered.or(noted.map(|Note { id }| id));
        let scheduler = Scheduler::new(context.workers.clone(), context.descriptor.clone(), &link.containers);
        let (clock, commit) = (Clock::start(), Fuse::terminated());
        Self { context, link, stage, clock, framework, scheduler, commit, artifact: None, wait_reason: None }
    }

    /// Returns `Ok` once the framework is torn down.
    pub async fn run(mut self) -> Result<(), LeadershipLost> {
        let mut backoff = client::backoff();
        while self.framework.is_some() || *self.stage.borrow() == Stage::Serving {
            let start = Instant::now();
            let End::Lost(error) = self.subscribe().await? else { break };
            if start.elapsed() >= STABLE_AFTER && matches!(error, client::Error::Disconnected { .. }) {
                backoff = client::backoff();
            }
            match error {
                // Mesos has killed the tasks, and will say so when the new framework asks about them.
                client::Error::Removed { id } if self.context.descriptor.is_none() => {
                    tracing::warn!(framework = id.value, "Mesos has removed the framework and its tasks");
                    self.framework = None;
                }
                error => {
                    if self.explain(Some(error.to_string())) {
                        tracing::warn!(%error, "not subscribed to Mesos; trying again");
                    }
                    let has_rival = matches!(error, client::Error::FailedOver { .. });
                    sleep(if has_rival { YIELD } else { backoff.next_delay() }).await;
                }
            }
            self.prove_leadership().await?;
        }
        Ok(())
    }

    async fn subscribe(&mut self) -> Result<End, LeadershipLost> {
        let info = FrameworkInfo { id: self.framework.clone(), ..self.context.framework.clone() };
        let mut session =
            match Session::open(&self.context.workers.launcher.settings.client, &info, true).await {
                Ok(session) => session,
                Err(error) => return Ok(End::Lost(error)),
            };
        if self.framework.as_ref() != Some(&session.framework) {
            // The next leader would not find the tasks of a framework that is not noted.
            let note =
                serde_json::to_vec(&Note { id: session.framework.clone() }).expect("all keys are strings");
            let notes = [(FRAMEWORK_NOTE.to_owned(), Some(Bytes::from(note)))].into();
            self.link.journal.commit(Report { notes, ..Report::default() }).await?;
            self.framework = Some(session.framework.clone());
        }
        tracing::info!(framework = session.framework.value, "subscribed to Mesos");
        if let Some(error) = self.schedule(&mut session).await? {
            return Ok(End::Lost(error));
        }
        session.send([Call::Teardown]);
        if let Err(error) = session.close().await {
            return Ok(End::Lost(error));
        }
        // If this fails, the master tells the next leader that the framework has been removed.
        let notes = [(FRAMEWORK_NOTE.to_owned(), None)].into();
        _ = self.link.journal.commit(Report { notes, ..Report::default() }).await;
        Ok(End::TornDown)
    }

    /// Runs the scheduler until the subscription fails, or returns `None` when it is time to tear down.
    async fn schedule(&mut self, session: &mut Session) -> Result<Option<client::Error>, LeadershipLost> {
        let (mut stage, mut orders) = (self.stage.subscribe(), Vec::new());
        let mut next_tick = Instant::now();
        self.scheduler.subscribed(self.clock.now());
        loop {
            let is_finishing = *stage.borrow_and_update() != Stage::Serving;
            if is_finishing && self.context.descriptor.is_none() {
                return Ok(None);
            }
            if self.artifact.is_none() && (is_finishing || self.context.needs_artifact_server) {
                self.start_artifact_server().await;
            }
            if is_finishing && self.artifact.is_some() {
                self.scheduler.finish(self.clock.now());
            }
            let now = self.clock.now();
            session.send(self.scheduler.take_calls(now));
            self.start_commit(session);
            self.explain(self.scheduler.wait_reason());
            next_tick = next_tick.min(Instant::now() + self.scheduler.next_tick(now).saturating_sub(now));
            tokio::select! {
                biased;
                count = self.link.orders.recv_many(&mut orders, usize::MAX) => {
                    if count == 0 {
                        return Err(LeadershipLost);
                    }
                    self.list_job_managers();
                    orders.drain(..).for_each(|order| self.scheduler.order(order, self.clock.now()));
                }
                acknowledgements = &mut self.commit => session.send(acknowledgements?),
                () = sleep_until(next_tick) => {
                    self.scheduler.tick(self.clock.now());
                    next_tick += Duration::from_secs(60);
                }
                _ = stage.changed() => {}
                event = session.next() => match event {
                    Ok(event) => self.scheduler.event(event, self.clock.now()),
                    Err(error) => return Ok(Some(error)),
                },
            }
        }
    }

    /// One commit runs at a time, so that all that happens meanwhile shares the next.
    fn start_commit(&mut self, session: &Session) {
        if !self.commit.is_terminated() {
            return;
        }
        let PendingReport { events, acknowledgements } = self.scheduler.take_report();
        if events.is_empty() {
            return session.send(acknowledgements);
        }
        let (journal, report) = (self.link.journal.clone(), Report { events, ..Report::default() });
        self.commit = async move { journal.commit(report).await.map(|()| acknowledgements) }.boxed().fuse();
    }

    /// Commits what is left, even if that is nothing. The last subscriber wins, so a leader that has been
    /// replaced must not subscribe again. Agents repeat the updates that are not acknowledged.
    async fn prove_leadership(&mut self) -> Result<(), LeadershipLost> {
        if !self.commit.is_terminated() {
            (&mut self.commit).await?;
        }
        self.link
            .journal
            .commit(Report { events: self.scheduler.take_report().events, ..Report::default() })
            .await
    }

    /// If it fails, the next round tries again.
    async fn start_artifact_server(&mut self) {
        let Context { workers, binary, host, .. } = self.context;
        match Artifact::serve(workers.launcher.settings.clone(), binary, host, &bind_host(host)).await {
            Ok(artifact) => {
                self.scheduler.workers.launcher = artifact.launcher.clone();
                self.artifact = Some(artifact);
            }
            Err(error) => {
                tracing::warn!(error = failure::chain(&error), "cannot start the artifact server yet")
            }
        }
    }

    /// With the other members' addresses, a worker finds a leader even if this one dies first.
    fn list_job_managers(&mut self) {
        let own = &self.context.address;
        let members = self.link.job_managers.borrow();
        let others = members.iter().filter(|member| *member != own);
        self.scheduler.workers.job_managers = [own].into_iter().chain(others).cloned().collect();
    }

    /// Returns whether the reason is new.
    fn explain(&mut self, reason: Option<String>) -> bool {
        let is_new = reason != self.wait_reason;
        if is_new {
            self.link.journal.explain_wait(reason.clone());
            self.wait_reason = reason;
        }
        is_new
    }
}
