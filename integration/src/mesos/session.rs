//! A cluster of Thalweg that runs on a [`Mesos`].

use anyhow::{Context as _, Result, bail};
use serde_json::Value;

use super::cluster::{ADMIN_TOKEN, Mesos};
use crate::{node::Node, wait::until_some};

/// A cluster that takes jobs, as its clients see it.
#[derive(Debug)]
pub struct Session<'a> {
    pub name: String,
    /// The control ports of its JobManagers.
    pub job_managers: Vec<String>,
    /// The arguments that select it.
    target: [String; 3],
    mesos: &'a Mesos,
}

impl Mesos {
    /// Runs `thalweg mesos start NAME OPTIONS`.
    pub async fn start_session(&self, name: &str, options: &[&str]) -> Result<Session<'_>> {
        self.succeed(&[&["mesos", "start", name], options].concat()).await?;
        self.session(name).await
    }

    /// Looks up a running cluster.
    pub async fn session(&self, name: &str) -> Result<Session<'_>> {
        let status = self.succeed(&["mesos", "status", name]).await?;
        let line = status.lines().find_map(|line| line.strip_prefix("JobManagers: "));
        let job_managers = line.with_context(|| format!("no JobManagers in: {status}"))?;
        let job_managers = job_managers.split(',').map(Into::into).collect();
        let target = ["-t", "mesos-session", &format!("-Dmesos.resourcemanager.framework.name={name}")];
        Ok(Session { name: name.into(), job_managers, target: target.map(Into::into), mesos: self })
    }

    /// Refers to a JobManager outside Mesos that has this configuration and the default name.
    pub fn standing(&self, address: &str) -> Session<'_> {
        let target = ["-m", address, &format!("-Drest.token={ADMIN_TOKEN}")].map(Into::into);
        Session { name: "thalweg".into(), job_managers: vec![address.into()], target, mesos: self }
    }
}

impl Session<'_> {
    /// Runs a client's command, such as `run` or `list`, on this cluster, and returns its standard output.
    pub async fn succeed(&self, arguments: &[&str]) -> Result<String> {
        self.mesos.succeed(&[arguments, &self.target.each_ref().map(String::as_str)].concat()).await
    }

    /// Starts a client's command on this cluster in the background.
    pub fn spawn(&self, arguments: &[&str]) -> Result<Node> {
        self.mesos.spawn(&[arguments, &self.target.each_ref().map(String::as_str)].concat())
    }

    /// Runs statements, and returns the rows of the one query among them as CSV.
    pub async fn sql(&self, statements: &str) -> Result<String> {
        let output = self.succeed(&["sql", "-o", "csv", "-e", statements]).await?;
        Ok(output.lines().skip(1).collect::<Vec<_>>().join("\n"))
    }

    /// Sends a GET request to the leader. Fails if there is none now.
    pub async fn get(&self, path: &str) -> Result<Value> {
        Ok(self.ask_leader(path).await?.1)
    }

    /// Waits for a leader, and returns its `host:port`.
    pub async fn leader(&self) -> Result<String> {
        let leader = until_some("a leader", async || Ok(Some(self.ask_leader("/v1/overview").await?.0)));
        self.mesos.explain(leader.await).await
    }

    /// Stops a hosted cluster, and checks that Mesos holds nothing any more.
    pub async fn stop(self) -> Result<()> {
        self.mesos.succeed(&["mesos", "stop", &self.name]).await?;
        self.mesos.wait_until_empty().await
    }

    async fn ask_leader(&self, path: &str) -> Result<(String, Value)> {
        let mut answers = Vec::new();
        // A redirect to the leader loses the token, so only the leader's own answer succeeds.
        for address in &self.job_managers {
            let request = self.mesos.http.get(format!("http://{address}{path}")).bearer_auth(ADMIN_TOKEN);
            match request.send().await.and_then(reqwest::Response::error_for_status) {
                Ok(response) => return Ok((address.clone(), response.json().await?)),
                Err(error) => answers.push(error.to_string()),
            }
        }
        bail!("no JobManager answers `{path}`: {answers:?}")
    }
}
