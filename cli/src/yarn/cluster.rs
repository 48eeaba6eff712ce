//! A client's connection to the cluster inside a YARN application.

use std::{sync::Arc, time::Duration};

use anyhow::Result;
use async_trait::async_trait;
use thalweg_client::remote::{Ended, Registry, Rest};
use thalweg_graph::{Options, options};
use thalweg_rpc::{Security, Tcp, Tls};
use thalweg_yarn::{
    application::Application,
    calls::{self, Outcome},
};
use tokio::time::timeout;

/// Each of the ResourceManager and the NameNode must be heard even if the other is down.
const LOOKUP_TIMEOUT: Duration = Duration::from_secs(3);

/// The cluster of one application, with the rights of its submitter.
pub struct Cluster {
    pub rest: Rest,
    security: Security,
}

impl Cluster {
    /// Waits until the application has a JobManager. Requests then wait until it leads.
    pub async fn connect(application: &Application, options: &Options) -> Result<Self> {
        let tls = Tls::from_options(options)?;
        let endpoints = application.locate(progress).await?;
        let quorum_timeout = options.get(&options::YARN_QUORUM_TIMEOUT)?;
        let staging = Arc::new(Staging { application: application.clone(), quorum_timeout });
        let rest =
            Rest::following(staging, &endpoints.job_managers, &endpoints.token, options, Arc::new(Tcp))?;
        Ok(Self { rest, security: Security { secret: Some(endpoints.secret), tls, ..Security::default() } })
    }

    /// Tells the leader to end the application, and returns once that is committed.
    pub async fn finish(&self, outcome: Outcome) -> Result<()> {
        Ok(calls::finish(&self.security, &self.rest.job_managers(), outcome).await?)
    }
}

/// Reads an application's JobManagers from its staging directory.
struct Staging {
    application: Application,
    quorum_timeout: Duration,
}

#[async_trait]
impl Registry for Staging {
    fn leader_timeout(&self) -> Duration {
        self.quorum_timeout
    }

    async fn job_managers(&self) -> Result<Vec<String>> {
        let (report, members) = tokio::join!(
            timeout(LOOKUP_TIMEOUT, self.application.report()),
            timeout(LOOKUP_TIMEOUT, self.application.directory().members())
        );
        match report {
            Ok(Ok(report)) if report.state.has_ended() => {
                let report = anyhow::Error::new(thalweg_yarn::Error::Ended(Box::new(report)));
                Err(report.context(Ended("the cluster has ended".to_owned())))
            }
            _ => Ok(members??.into_iter().map(|member| member.address).collect()),
        }
    }
}

pub(super) fn progress(line: &str) {
    eprintln!("[INFO] {line}");
}
