//! Real webhook receivers and mail servers on loopback, for the notices of schedules.
//! `services/alerts/receivers.py` says how they answer.

use std::{
    collections::BTreeMap,
    fs,
    path::PathBuf,
    process::{Child, Command},
};

use anyhow::Result;
use serde_json::Value;
use tempfile::TempDir;

use crate::{
    certificates::{Authority, Validity},
    checkout, service,
};

/// The key that the receivers check signatures with.
pub const SECRET: &str = "whsec_dGhlIGtleSBvZiB0aGUgdGVzdHMnIHdlYmhvb2tzIQ==";

/// The servers `http`, `https`, `unlisted`, `smtp`, `starttls` and `smtps`. Dropping them stops them.
#[derive(Debug)]
pub struct Receivers {
    /// The CA of their certificate.
    pub ca: PathBuf,
    ports: BTreeMap<String, u16>,
    process: Child,
    folder: TempDir,
}

impl Receivers {
    /// Starts the servers and waits until they listen.
    pub fn start() -> Result<Self> {
        let folder = tempfile::Builder::new().prefix("thalweg-receivers-").tempdir()?;
        let ca = Authority::new()?.issue(folder.path(), Validity::Valid)?.ca;
        fs::write(folder.path().join("secret"), SECRET)?;
        let mut run = Command::new(checkout::integration("services/alerts/run.sh"));
        run.arg(folder.path());
        let (_, process) = service::start("the receivers", run)?;
        let ports = serde_json::from_slice(&fs::read(folder.path().join("ports.json"))?)?;
        Ok(Self { ca, ports, process, folder })
    }

    /// Returns the `host:port` of a server.
    pub fn address(&self, server: &str) -> String {
        format!("127.0.0.1:{}", self.ports[server])
    }

    /// Returns the URL of `path` on a web server.
    pub fn url(&self, server: &str, path: &str) -> String {
        let scheme = if server == "https" { "https" } else { "http" };
        format!("{scheme}://{}{path}", self.address(server))
    }

    /// Returns the requests or mails that a server has taken, oldest first.
    pub fn received(&self, server: &str) -> Result<Vec<Value>> {
        let log = fs::read_to_string(self.folder.path().join("received.jsonl"))?;
        // The last line may be incomplete.
        let lines = log.split_inclusive('\n').filter(|line| line.ends_with('\n'));
        let all = lines.map(serde_json::from_str).collect::<Result<Vec<Value>, _>>()?;
        Ok(all.into_iter().filter(|it| it["server"] == server).collect())
    }
}

impl Drop for Receivers {
    fn drop(&mut self) {
        // Waiting closes its standard input.
        drop(self.process.wait());
    }
}
