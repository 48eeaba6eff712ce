//! A cluster whose JobManagers are Mesos tasks, as the command line sees it.
//!
//! Mesos starts nothing by itself. So the command that starts a cluster is its first scheduler, the members'
//! leader is the next, and the command that removes it is the last.

mod record;
mod survey;
mod founding;
mod start;
mod removal;
#[cfg(test)]
mod tests;

use std::{fmt, sync::Arc, time::Duration};

use async_trait::async_trait;
use futures::future::join_all;
use thalweg_deploy::hosted::{self, Blueprint, ContainerStatus, Endpoints, HostedCluster, Progress};
use thalweg_graph::{Options, failure, options};
use tokio::time::timeout;

use self::{
    record::Record,
    survey::{Standing, Survey},
};
use crate::{
    charter::Charter, error::Error, protocol::FrameworkId, seat::Seat, session::retry, settings::Settings,
};

/// Prefixes of the options that a command may change for an existing cluster.
const CONNECTION: [&str; 5] = [
    options::MESOS_MASTER.name,
    options::MESOS_SECRET.name,
    options::MESOS_CONTENT_TYPE.name,
    "mesos.ssl.",
    "mesos.client.",
];
/// How long a lookup waits for the master before it tries the members without it.
const LOOKUP_TIMEOUT: Duration = Duration::from_secs(5);

/// Returns a handle on the cluster that the options name.
pub async fn cluster(options: &Options) -> Result<Arc<dyn HostedCluster>, hosted::Error> {
    let name = options.get(&options::MESOS_FRAMEWORK_NAME).map_err(Error::from)?;
    let is_allowed = |character: char| character.is_ascii_alphanumeric() || "-_.".contains(character);
    if !(1..=100).contains(&name.len()) || !name.chars().all(is_allowed) {
        let expected = "up to 100 letters, digits, `-`, `_` and `.`";
        return Err(Error::invalid(options::MESOS_FRAMEWORK_NAME.name, name, expected).into());
    }
    Ok(Arc::new(Cluster { record: Record::of(&name), name, options: options.clone() }))
}

struct Cluster {
    name: String,
    options: Options,
    record: Record,
}

/// A cluster that has been started, and may have ended since.
struct Known {
    charter: Charter,
    settings: Arc<Settings>,
}

#[async_trait]
impl HostedCluster for Cluster {
    fn name(&self) -> &str {
        &self.name
    }

    async fn create(&self, blueprint: &Blueprint, progress: Progress) -> Result<Endpoints, hosted::Error> {
        if let Some(known) = self.known()? {
            let survey = self.survey(&known).await?;
            let (Known { charter, settings }, name) = (&known, &self.name);
            let is_over = !survey.standing.is_live();
            let has_stalled = !charter.seats.is_empty() && survey.members() < charter.majority();
            if !is_over && has_stalled && blueprint.script.is_none() {
                progress("Most JobManagers are down. Starting them again, with the options that they had");
                let id = Some(charter.framework.clone());
                let session = start::subscribe(settings, id).await.map_err(Error::from)?;
                let (agents, binary) = (&survey.agents, &blueprint.binary);
                let started =
                    start::start(settings, session, charter.clone(), agents, &self.record, binary, progress);
                return Ok(endpoints(&started.await?)?);
            }
            if !is_over || survey.reservations().next().is_some() {
                let state = if is_over { "has ended, but still holds volumes" } else { "exists already" };
                return Err(hosted::Error::Exists(format!(
                    "cluster `{name}` {state}. Remove it with `thalweg mesos stop {name}`, or choose another name"
                )));
            }
        }
        self.found(blueprint, progress).await
    }

    async fn locate(&self) -> Result<Endpoints, hosted::Error> {
        let known = self.known()?.ok_or_else(|| self.unknown())?;
        let Known { charter, settings } = &known;
        let standing = async || Ok(Standing::of(&charter.framework, &settings.client.frameworks().await?));
        let is_answering = async || join_all(charter.seats.iter().map(start::answers)).await.contains(&true);
        let standing = match timeout(LOOKUP_TIMEOUT, standing()).await {
            Ok(Ok(standing @ (Standing::Live { .. } | Standing::Removed))) => standing,
            // Jobs go on while the masters are down, or have not heard from the agents yet.
            _ if is_answering().await => return Ok(endpoints(charter)?),
            _ => retry(settings.client_timeout, &standing).await.map_err(Error::from)?,
        };
        self.check_master(&known, &standing)?;
        match standing {
            Standing::Live { .. } if !charter.seats.is_empty() => Ok(endpoints(charter)?),
            Standing::Live { .. } => Err(hosted::Error::System(
                format!("cluster `{0}` has no JobManagers yet. If its start was interrupted, run `thalweg mesos stop {0}`", self.name).into(),
            )),
            _ => Err(hosted::Error::Absent(format!("cluster `{}` has ended. `thalweg mesos start` starts a new one", self.name))),
        }
    }

    async fn containers(&self) -> Result<Vec<ContainerStatus>, hosted::Error> {
        let known = self.known()?.ok_or_else(|| self.unknown())?;
        Ok(self.survey(&known).await?.containers(&known.charter))
    }

    async fn delete(&self, progress: Progress) -> Result<(), hosted::Error> {
        let id = self.options.get(&options::MESOS_FRAMEWORK_ID).map_err(Error::from)?;
        let known = match self.known()? {
            Some(known) if id.is_empty() || id == known.charter.framework.value => known,
            None if id.is_empty() => return Ok(()),
            _ => self.draft(id.as_str().into(), self.options.clone())?,
        };
        self.survey(&known).await?;
        removal::remove(&known.settings, &known.charter, progress).await?;
        self.record.forget(&known.charter);
        Ok(())
    }
}

impl Cluster {
    async fn found(&self, blueprint: &Blueprint, progress: Progress) -> Result<Endpoints, hosted::Error> {
        let Known { mut charter, settings } =
            self.draft(FrameworkId::default(), blueprint.options.clone())?;
        charter.script = blueprint.script.clone();
        charter.check_size()?;
        if settings.role == "*" {
            return Err(
                Error::invalid(options::MESOS_ROLE.name, "*", "a role that can reserve resources").into()
            );
        }
        let client = &settings.client;
        let look = || async { tokio::try_join!(client.frameworks(), client.agents()) };
        let (frameworks, agents) = retry(settings.client_timeout, look).await.map_err(Error::from)?;
        if let Some(other) = frameworks.frameworks.iter().find(|it| it.framework_info.name == self.name) {
            let (name, id) = (&self.name, other.framework_info.id.clone().unwrap_or_default());
            return Err(hosted::Error::Exists(format!(
                "Mesos already has a framework named `{name}`, which was not started from here. Choose another \
                 name, or remove it with `thalweg mesos stop {name} -D{}={id}`",
                options::MESOS_FRAMEWORK_ID.name
            )));
        }
        let session = start::subscribe(&settings, None).await.map_err(Error::from)?;
        charter.framework = session.framework.clone();
        progress(&format!("Registered the Mesos framework {}", charter.framework));
        let started = async {
            self.record.write(&charter)?;
            start::start(
                &settings,
                session,
                charter.clone(),
                &agents,
                &self.record,
                &blueprint.binary,
                progress,
            )
            .await
        };
        let error = match started.await {
            Ok(charter) => return Ok(endpoints(&charter)?),
            Err(error) => error,
        };
        match removal::remove(&settings, &charter, progress).await {
            Ok(()) => self.record.forget(&charter),
            Err(error) => progress(&format!(
                "`thalweg mesos stop {}` removes what is left: {}",
                self.name,
                failure::chain(&error)
            )),
        }
        Err(error.into())
    }

    /// Returns a charter without seats. Its options do not depend on this host or user.
    fn draft(&self, framework: FrameworkId, mut options: Options) -> Result<Known, Error> {
        let settings = Settings::read(&options, None)?;
        options.0.insert(options::MESOS_USER.name.to_owned(), settings.user.clone());
        for key in [options::MESOS_SSL_CA, options::MESOS_FRAMEWORK_ID] {
            options.0.remove(key.name);
        }
        let charter =
            Charter { framework, seats: Vec::new(), options, ca_pem: settings.ca_pem.clone(), script: None };
        Ok(Known { charter, settings: Arc::new(settings) })
    }

    fn known(&self) -> Result<Option<Known>, Error> {
        let charter = match Charter::inherited()? {
            Some(charter) => Some(charter),
            None => self.record.read()?,
        };
        let Some(charter) = charter else { return Ok(None) };
        let changes =
            self.options.0.iter().filter(|(name, _)| CONNECTION.iter().any(|it| name.starts_with(it)));
        let settings =
            Settings::read(&charter.options.overridden_by(&changes.collect()), charter.ca_pem.clone())?;
        Ok(Some(Known { charter, settings: Arc::new(settings) }))
    }

    async fn survey(&self, known: &Known) -> Result<Survey, Error> {
        let Known { charter, settings } = known;
        let survey =
            retry(settings.client_timeout, || Survey::take(&settings.client, &charter.framework)).await?;
        self.check_master(known, &survey.standing)?;
        Ok(survey)
    }

    /// Another Mesos must not make a running cluster look ended, or its record would be lost.
    fn check_master(&self, known: &Known, standing: &Standing) -> Result<(), Error> {
        let master = known.charter.options.get(&options::MESOS_MASTER)?;
        match self.options.get_optional(&options::MESOS_MASTER)? {
            Some(given) if given != master && *standing == Standing::Unknown => {
                Err(Error::OtherMaster { name: self.name.clone(), master: without_password(&master) })
            }
            _ => Ok(()),
        }
    }

    fn unknown(&self) -> hosted::Error {
        hosted::Error::Absent(format!(
            "this user has started no Mesos cluster named `{}`. Start it with `thalweg mesos start`, or select \
             another with `-D{}=`",
            self.name,
            options::MESOS_FRAMEWORK_NAME.name
        ))
    }
}

fn endpoints(charter: &Charter) -> Result<Endpoints, Error> {
    let job_managers = charter.seats.iter().map(Seat::address).collect();
    Ok(Endpoints { job_managers, token: charter.options.get(&options::ADMIN_TOKEN)? })
}

fn without_password(master: &str) -> String {
    master.rsplit_once('@').map_or(master.to_owned(), |(_, servers)| format!("zk://{servers}"))
}

impl fmt::Debug for Cluster {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Cluster").field("name", &self.name).finish_non_exhaustive()
    }
}
