//! Removes a cluster: takes its framework over, kills its tasks, frees its seats, and tears it down.
//!
//! Mesos keeps reservations and volumes after a teardown, and frees them only through an offer. What is left
//! to do is read from the master, so a removal can be repeated, and two can run at once.

use std::{
    collections::{BTreeMap, BTreeSet},
    env,
    pin::pin,
    time::Duration,
};

use futures::{StreamExt as _, stream};
use thalweg_deploy::hosted::Progress;
use thalweg_graph::options::MESOS_FRAMEWORK_ID;
use tokio::time::{Instant, sleep, timeout};

use super::{
    start::subscribe,
    survey::{Standing, Survey, is_offered},
};
use crate::{
    charter::Charter,
    client::{self, Remedy},
    error::Error,
    protocol::{Call, Event, FrameworkId, Task, TaskId, TaskState},
    roster::Duty,
    seat::{self, is_reserved_by},
    session::{Session, retry},
    settings::Settings,
};

const SURVEY_PAUSE: Duration = Duration::from_millis(250);
/// No leader is left to drain a worker for.
const GRACE_PERIOD: Duration = Duration::from_secs(3);
const KILL_PAUSE: Duration = Duration::from_secs(5);

/// Returns once the master holds nothing of the cluster that it could free.
pub async fn remove(settings: &Settings, charter: &Charter, progress: Progress) -> Result<(), Error> {
    let mut removal = Removal {
        settings: settings.clone(),
        framework: &charter.framework,
        is_task: env::var_os("MESOS_TASK_ID").is_some(),
        killed: BTreeMap::new(),
        remains: "the master does not answer".to_owned(),
    };
    let Ok(survey) = timeout(settings.cluster_timeout, removal.run()).await else {
        return Err(Error::Timeout {
            goal: "removed",
            timeout: settings.cluster_timeout,
            reason: removal.remains,
        });
    };
    let survey = survey?;
    let away = charter.seats.iter().filter(|seat| survey.agent(&seat.agent).is_none()).map(|seat| &seat.host);
    let hosts: BTreeSet<_> =
        away.chain(survey.reservations().map(|(it, _)| &it.agent_info.hostname)).collect();
    for host in hosts {
        progress(&format!(
            "The agent on {host} makes no offers, so it may keep a volume. Once it is back, `thalweg mesos stop \
             {} -D{}={}` frees that",
            settings.name, MESOS_FRAMEWORK_ID.name, charter.framework
        ));
    }
    Ok(())
}

struct Removal<'a> {
    settings: Settings,
    framework: &'a FrameworkId,
    /// A remover that is a task spares those of its kind, of which it is one.
    is_task: bool,
    killed: BTreeMap<TaskId, Instant>,
    /// What it waits for.
    remains: String,
}

impl Removal<'_> {
    /// Returns the last survey.
    async fn run(&mut self) -> Result<Survey, Error> {
        let mut is_removed = false;
        loop {
            let survey = self.survey().await?;
            is_removed |= survey.standing == Standing::Removed;
            if is_removed && survey.standing.is_live() {
                // The master only queues a teardown.
                sleep(SURVEY_PAUSE).await;
                continue;
            }
            if is_removed && self.remains(&survey).is_none() {
                return Ok(survey);
            }
            self.adopt(&survey, is_removed)?;
            match self.clear((!is_removed).then(|| self.framework.clone())).await {
                Ok(()) | Err(client::Error::Removed { .. }) => is_removed = true,
                // Of two removers, one gets the time to finish.
                Err(client::Error::FailedOver { .. }) => {
                    sleep(SURVEY_PAUSE * rand::random_range(1..12)).await
                }
                Err(error) if error.remedy() == Remedy::Resubscribe => sleep(SURVEY_PAUSE).await,
                Err(error) => return Err(error.into()),
            }
        }
    }

    async fn survey(&self) -> Result<Survey, client::Error> {
        retry(self.settings.client_timeout, || Survey::take(&self.settings.client, self.framework)).await
    }

    /// Checks and completes the settings, which need not be the cluster's if the user has given its id.
    fn adopt(&mut self, survey: &Survey, is_removed: bool) -> Result<(), Error> {
        if let Standing::Live { name } = &survey.standing
            && *name != self.settings.name
        {
            return Err(Error::OtherName { id: self.framework.value.clone(), name: name.clone() });
        }
        if let Some(role) = survey.reservations().find_map(|(_, it)| it.reservations.last()?.role.clone()) {
            self.settings.role = role;
        }
        // A new framework frees the seats of one that is gone. It must not outlive this command.
        if is_removed {
            self.settings.failover_timeout = Duration::ZERO;
        }
        Ok(())
    }

    async fn clear(&mut self, id: Option<FrameworkId>) -> Result<(), client::Error> {
        let mut session = subscribe(&self.settings, id).await?;
        self.killed.clear();
        let (client, framework) = (self.settings.client.clone(), self.framework);
        let mut surveys = pin!(stream::unfold(Duration::ZERO, |pause| {
            let client = &client;
            async move {
                sleep(pause).await;
                Some((Survey::take(client, framework).await, SURVEY_PAUSE))
            }
        }));
        loop {
            tokio::select! {
                event = session.next() => session.send(self.answer(event?)),
                // If the master is gone, so is the subscription.
                Some(survey) = surveys.next() => if let Ok(survey) = survey {
                    let Some(remains) = self.remains(&survey) else { break };
                    self.remains = remains;
                    self.kill(&survey, &session);
                },
            }
        }
        session.send([Call::Teardown]);
        session.close().await
    }

    fn answer(&self, event: Event) -> Vec<Call> {
        let refuse = Duration::from_secs(1);
        match event {
            Event::Offers(offers) => Vec::from_iter(offers.into_iter().map(|offer| {
                let operations =
                    seat::release(offer.resources.iter().filter(|it| is_reserved_by(it, self.framework)));
                Call::Accept { offer_ids: vec![offer.id], operations, refuse }
            })),
            Event::Update(status) => {
                // The master then offers the seat at once.
                let is_vacant = status.state.is_terminal() && Duty::of(&status.task_id).is_some();
                Call::acknowledge(&status).into_iter().chain(is_vacant.then_some(Call::Revive)).collect()
            }
            Event::InverseOffers(offers) => {
                vec![Call::AcceptInverseOffers {
                    offer_ids: offers.into_iter().map(|it| it.id).collect(),
                    refuse,
                }]
            }
            Event::Rescind(_) | Event::RescindInverseOffer(_) | Event::AgentLost(_) => Vec::new(),
        }
    }

    fn kill(&mut self, survey: &Survey, session: &Session) {
        let mut tasks: Vec<_> = self.victims(survey).collect();
        // The members go first, before their leader subscribes again.
        tasks.sort_by_key(|task| Duty::of(&task.task_id).is_none());
        for Task { task_id, agent_id, .. } in tasks {
            if self.killed.get(task_id).is_none_or(|last| last.elapsed() >= KILL_PAUSE) {
                self.killed.insert(task_id.clone(), Instant::now());
                let (task_id, agent_id) = (task_id.clone(), Some(agent_id.clone()));
                session.send([Call::Kill { task_id, agent_id, grace_period: Some(GRACE_PERIOD) }]);
            }
        }
    }

    /// The master kills the tasks of a disconnected agent itself, when that returns after the teardown.
    fn victims<'s>(&self, survey: &'s Survey) -> impl Iterator<Item = &'s Task> + use<'s> {
        let is_task = self.is_task;
        survey.tasks.iter().filter(move |task| {
            survey.standing.is_live()
                && task.state != TaskState::Unreachable
                && survey.agent(&task.agent_id).is_some_and(|agent| agent.active)
                && !(is_task && Duty::of(&task.task_id) == Some(Duty::Remover))
        })
    }

    /// Says what is left that can be removed.
    fn remains(&self, survey: &Survey) -> Option<String> {
        if let Some(task) = self.victims(survey).next() {
            return Some(format!("the task `{}` is still in the state {}", task.task_id, task.state));
        }
        let (agent, _) = survey.reservations().find(|(agent, _)| is_offered(agent))?;
        Some(format!(
            "a reservation on `{}` is left, so Mesos's ACLs may forbid this principal to free it",
            agent.agent_info.hostname
        ))
    }
}
