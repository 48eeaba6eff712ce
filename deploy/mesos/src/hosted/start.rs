//! The I/O of starting a cluster: the command is the framework's scheduler until the members answer, and
//! their leader takes the framework over.

use std::{collections::BTreeSet, path::Path, sync::Arc, time::Duration};

use futures::{StreamExt as _, stream::FuturesUnordered};
use thalweg_deploy::hosted::Progress;
use tokio::{
    net::TcpStream,
    sync::watch,
    time::{Instant, interval_at, sleep, timeout},
};

use super::{founding::Founding, record::Record, survey::is_offered};
use crate::{
    artifact::Artifact,
    charter::Charter,
    client::{self, Remedy},
    error::Error,
    launcher::bind_host,
    protocol::{Agent, FrameworkId},
    seat::Seat,
    session::{Clock, Session, retry},
    settings::Settings,
};

const CONNECT_TIMEOUT: Duration = Duration::from_secs(2);
const PROBE_PAUSE: Duration = Duration::from_millis(100);
/// How long the other members may take once most answer. Their download ends with this command.
const STRAGGLER_WAIT: Duration = Duration::from_secs(10);
/// How long a start may take before it says what it waits for.
const EXPLAIN_AFTER: Duration = Duration::from_secs(10);

/// Subscribes, waiting for a master to lead.
pub async fn subscribe(settings: &Settings, id: Option<FrameworkId>) -> Result<Session, client::Error> {
    let info = settings.framework(id);
    retry(settings.client_timeout, || Session::open(&settings.client, &info, false)).await
}

/// One attempt to start a cluster's members.
pub struct Start<'a> {
    pub settings: &'a Arc<Settings>,
    pub agents: &'a [Agent],
    pub record: &'a Record,
    pub binary: &'a Path,
    pub progress: Progress,
}

impl Start<'_> {
    /// Starts the members, in new seats if the charter has none, and returns it with the seats.
    pub async fn run(&self, session: Session, charter: Charter) -> Result<Charter, Error> {
        let Self { settings, agents, binary, .. } = *self;
        let (host, bound) = match &settings.artifact_host {
            Some(host) => (host.clone(), bind_host(host)),
            None => (session.local_ip.to_string(), session.local_ip.to_string()),
        };
        let artifact = Artifact::serve(settings.clone(), binary, &host, &bound).await?;
        let is_fit = |it: &&Agent| is_offered(it) && settings.constraints.admit(&it.agent_info.attributes);
        let (fit, clock) = (agents.iter().filter(is_fit).count(), Clock::start());
        let mut founding = Founding::new(charter, artifact.launcher.clone(), fit, clock.now());
        let seated = watch::Sender::new(Vec::new());
        let started = async {
            tokio::select! {
                Err(error) = self.schedule(session, &mut founding, &seated, clock) => Err(error),
                () = wait_for_members(seated.subscribe()) => Ok(()),
            }
        };
        let Ok(started) = timeout(settings.cluster_timeout, started).await else {
            let (timeout, reason) = (settings.cluster_timeout, founding.wait_reason());
            return Err(Error::Timeout { goal: "started", timeout, reason });
        };
        started.map(|()| founding.charter)
    }

    /// Answers the master until the members' leader takes over.
    async fn schedule(
        &self,
        mut session: Session,
        founding: &mut Founding,
        seated: &watch::Sender<Vec<Seat>>,
        clock: Clock,
    ) -> Result<(), Error> {
        let mut explanations = interval_at(Instant::now() + EXPLAIN_AFTER, 6 * EXPLAIN_AFTER);
        loop {
            let event = tokio::select! {
                event = session.next() => event,
                _ = explanations.tick() => {
                    (self.progress)(&format!("Still waiting: {}", founding.wait_reason()));
                    continue;
                }
            };
            match event {
                Ok(event) => {
                    let calls = founding.event(event, clock.now())?;
                    if founding.is_seated() && seated.borrow().is_empty() {
                        self.record.write(&founding.charter)?;
                        announce(&founding.charter.seats, self.progress);
                        seated.send_replace(founding.charter.seats.clone());
                    }
                    session.send(calls);
                }
                Err(client::Error::FailedOver { .. }) if founding.is_seated() => return Ok(()),
                Err(error) if error.remedy() == Remedy::Fatal => return Err(error.into()),
                Err(_) => {
                    sleep(PROBE_PAUSE).await;
                    session = subscribe(self.settings, Some(founding.charter.framework.clone())).await?;
                }
            }
        }
    }
}

fn announce(seats: &[Seat], progress: Progress) {
    let hosts: Vec<_> = seats.iter().map(|seat| seat.host.as_str()).collect();
    progress(&format!("Starting JobManagers on {}", hosts.join(", ")));
    if BTreeSet::from_iter(seats.iter().map(|seat| &seat.agent)).len() < seats.len() {
        progress("Some JobManagers share an agent, because no other was offered");
    }
}

async fn wait_for_members(mut seated: watch::Receiver<Vec<Seat>>) {
    // The sender outlives this.
    let seats =
        seated.wait_for(|seats| !seats.is_empty()).await.map(|seats| seats.clone()).unwrap_or_default();
    let answered = |seat: Seat| async move {
        while !answers(&seat).await {
            sleep(PROBE_PAUSE).await;
        }
    };
    let majority = seats.len() / 2 + 1;
    let mut members: FuturesUnordered<_> = seats.into_iter().map(answered).collect();
    members.by_ref().take(majority).count().await;
    _ = timeout(STRAGGLER_WAIT, members.count()).await;
}

/// Returns whether a seat's port is open.
pub async fn answers(seat: &Seat) -> bool {
    matches!(timeout(CONNECT_TIMEOUT, TcpStream::connect(seat.address())).await, Ok(Ok(_)))
}
