//! Starts `mesos-master` for a test and speaks its control API.

use std::{path::Path, process::Stdio};

use anyhow::{Context as _, Result, ensure};
use tokio::{
    io::{AsyncBufReadExt as _, BufReader},
    process::{Child, Command},
};

use crate::{executor::http_client, fault::Fault, report::Report, server::Addresses};

/// A running `mesos-master`. It ends with all its tasks on drop, or when the test's process dies.
#[derive(Debug)]
pub struct TestMaster {
    /// Each master's `host:port`. The first leads at the start.
    pub masters: Vec<String>,
    /// The control API's `host:port`.
    pub control: String,
    client: reqwest::Client,
    _process: Child,
}

impl TestMaster {
    /// Starts `binary` with `flags`, and waits until it serves.
    pub async fn start(binary: &Path, work_dir: &Path, flags: &[&str]) -> Result<Self> {
        let mut command = Command::new(binary);
        command.arg("--end-with-stdin").arg("--work-dir").arg(work_dir).args(flags);
        command.stdin(Stdio::piped()).stdout(Stdio::piped()).kill_on_drop(true);
        let mut process = command.spawn().with_context(|| format!("cannot start `{}`", binary.display()))?;
        let mut lines = BufReader::new(process.stdout.take().expect("standard output is piped")).lines();
        let line = lines.next_line().await?.context("the test master ended at its start")?;
        let Addresses { masters, control } = serde_json::from_str(&line)?;
        Ok(Self { masters, control, client: http_client()?, _process: process })
    }

    /// Returns once the fault has taken effect.
    pub async fn inject(&self, fault: Fault) -> Result<()> {
        let response = self.client.post(format!("http://{}/fault", self.control)).json(&fault).send().await?;
        ensure!(response.status().is_success(), "cannot inject {fault:?}: {}", response.text().await?);
        Ok(())
    }

    /// Counts the tasks whose process was ever started. With many tasks this is much cheaper than a report.
    pub async fn started_tasks(&self) -> Result<usize> {
        Ok(self.client.get(format!("http://{}/started", self.control)).send().await?.json().await?)
    }

    /// Returns the cluster's true state.
    pub async fn report(&self) -> Result<Report> {
        Ok(self.client.get(format!("http://{}/state", self.control)).send().await?.json().await?)
    }
}
