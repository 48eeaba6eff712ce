//! A client's connection to the cluster inside a YARN application.

use anyhow::Result;
use thalweg_graph::Options;
use thalweg_rpc::{Tls, Trust};
use thalweg_yarn::{
    application::Application,
    calls::{self, Outcome},
};

use crate::remote::Rest;

/// The cluster of one application, with the rights of its submitter.
pub struct Cluster {
    pub rest: Rest,
    trust: Trust,
}

impl Cluster {
    /// Waits until the application has a JobManager. Requests then wait until it leads.
    pub async fn connect(application: &Application, options: &Options) -> Result<Self> {
        let tls = Tls::from_options(options)?;
        let endpoints = application.locate(progress).await?;
        let rest = Rest::on_yarn(application.clone(), &endpoints, options)?;
        Ok(Self { rest, trust: Trust { secret: Some(endpoints.secret), tls, ..Trust::default() } })
    }

    /// Tells the leader to end the application, and returns once that is committed.
    pub async fn finish(&self, outcome: Outcome) -> Result<()> {
        Ok(calls::finish(&self.trust, &self.rest.job_managers(), outcome).await?)
    }
}

pub(super) fn progress(line: &str) {
    eprintln!("[INFO] {line}");
}
