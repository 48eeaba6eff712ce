//! A Mesos for one test, and the configuration with which commands reach it.

use std::{
    env, fs,
    net::{Ipv4Addr, SocketAddr, TcpListener},
    path::{Path, PathBuf},
};

use anyhow::{Result, bail, ensure};
use serde_json::Value;
use tempfile::TempDir;
use thalweg_test_mesos::{Fault, Report, TestMaster};

use super::operator::Operator;
use crate::{
    binary::{Binary, built},
    node::log_tail,
    wait::{until, until_some},
};

/// Holds the `host:port` of a real master, which then serves the tests that inject no fault.
pub const MASTER_VARIABLE: &str = "THALWEG_MESOS_MASTER";
pub(super) const ADMIN_TOKEN: &str = "the-admin-token-of-all-test-clusters";

/// Flags of the test master, unless a test gives them. The drill checks how soon offers are answered, which a
/// test among many others cannot.
const FLAGS: [[&str; 2]; 3] =
    [["--allocation-interval-ms", "100"], ["--retry-interval-ms", "1000"], ["--offer-deadline-ms", "30000"]];

/// A Mesos, and the home directory of its user. Dropping it ends the test master with all its tasks.
#[derive(Debug)]
pub struct Mesos {
    /// The value of `mesos.master`.
    pub address: String,
    /// The role of the frameworks that its commands start.
    pub role: String,
    pub(super) thalweg: PathBuf,
    pub(super) http: reqwest::Client,
    /// `None` with a real master.
    master: Option<TestMaster>,
    folder: TempDir,
}

impl Mesos {
    /// Starts a test master with `flags`. Its agents run the binary where it is, instead of fetching it.
    pub async fn start(binary: &Binary, flags: &[&str]) -> Result<Self> {
        let mut mesos = Self::new(binary, "thalweg".into())?;
        let defaults = FLAGS.iter().filter(|[flag, _]| !flags.contains(flag)).flatten();
        let flags: Vec<&str> = defaults.chain(flags).copied().collect();
        let program = built("mesos-master");
        let master = TestMaster::start(&program, &mesos.folder().join("agents"), &flags).await?;
        (mesos.address, mesos.master) = (master.masters.join(","), Some(master));
        mesos.configure(&mesos.thalweg.to_string_lossy())?;
        Ok(mesos)
    }

    /// Uses the master in [`MASTER_VARIABLE`] under a new role, or else starts a test master.
    pub async fn any(binary: &Binary) -> Result<Self> {
        let Ok(address) = env::var(MASTER_VARIABLE) else { return Self::start(binary, &[]).await };
        let mut mesos = Self::new(binary, format!("thalweg-test-{:08x}", rand::random::<u32>()))?;
        mesos.address = address;
        mesos.configure("")?;
        Ok(mesos)
    }

    fn new(binary: &Binary, role: String) -> Result<Self> {
        let folder = tempfile::Builder::new().prefix("thalweg-mesos-").tempdir()?;
        let http = crate::http::builder().timeout(std::time::Duration::from_secs(180)).build()?;
        Ok(Self { address: String::new(), role, thalweg: binary.path.clone(), http, master: None, folder })
    }

    fn configure(&self, binary_on_agents: &str) -> Result<()> {
        let options = [
            ("mesos.master", self.address.as_str()),
            ("mesos.resourcemanager.framework.role", &self.role),
            ("mesos.resourcemanager.tasks.binary", binary_on_agents),
            ("mesos.resourcemanager.declined-offer-refuse-duration", "500 ms"),
            ("security.admin-token", ADMIN_TOKEN),
            ("security.paths.allow", &self.folder().to_string_lossy()),
            ("parallelism.default", "1"),
        ];
        // A JSON string is also a valid YAML string.
        let lines = options.map(|(name, value)| format!("{name}: {}\n", Value::from(value)));
        self.write("config.yaml", &lines.concat())
    }

    /// Returns the test master. Panics with a real one.
    pub fn master(&self) -> &TestMaster {
        self.master.as_ref().expect("only `Mesos::any` uses a real master")
    }

    /// Returns the home and working directory of commands, which jobs may also read and write.
    pub fn folder(&self) -> &Path {
        self.folder.path()
    }

    /// Writes a file in [`Self::folder`].
    pub fn write(&self, name: &str, text: &str) -> Result<()> {
        Ok(fs::write(self.folder().join(name), text)?)
    }

    /// Returns the test master's true state.
    pub async fn report(&self) -> Result<Report> {
        self.master().report().await
    }

    /// Returns once a fault has taken effect.
    pub async fn inject(&self, fault: Fault) -> Result<()> {
        self.master().inject(fault).await
    }

    /// Polls the test master's state until `find` finds something. A timeout comes with the logs.
    pub async fn until<T>(&self, what: &str, mut find: impl FnMut(&Report) -> Option<T>) -> Result<T> {
        self.explain(until_some(what, async || Ok(find(&self.report().await?))).await).await
    }

    /// Describes each framework, task and reserved resource that the operator API shows for the role.
    pub async fn holdings(&self) -> Result<Vec<String>> {
        let master = self.address.split(',').next().unwrap_or_default().to_owned();
        Operator { master, http: self.http.clone() }.holdings(&self.role).await
    }

    /// Waits until nothing is registered, running or reserved. Fails if the test master saw a rule broken.
    pub async fn wait_until_empty(&self) -> Result<()> {
        let is_empty = async || {
            let left = match &self.master {
                Some(master) => left_in(&master.report().await?),
                None => self.holdings().await?,
            };
            ensure!(left.is_empty(), "found {left:?}");
            Ok(true)
        };
        self.explain(until("Mesos to be empty", is_empty).await).await?;
        if let Some(master) = &self.master {
            let violations = master.report().await?.violations;
            ensure!(violations.is_empty(), "{violations:#?}");
        }
        Ok(())
    }

    /// Returns the state and the last output of the newest tasks, for a failure's message.
    pub async fn logs(&self) -> String {
        const TASKS_MAX: usize = 12;
        let Some(master) = &self.master else { return String::new() };
        let Ok(report) = master.report().await else { return "the test master has ended".into() };
        let mut text = format!("calls: {:?}\nviolations: {:?}\n", report.calls, report.violations);
        for task in &report.tasks[report.tasks.len().saturating_sub(TASKS_MAX)..] {
            let log = log_tail(&task.sandbox.join("stderr"));
            text += &format!("--- {} on agent {}: {}\n{log}\n", task.id, task.agent, task.state);
        }
        text
    }

    /// Adds the logs to an error.
    pub async fn explain<T>(&self, result: Result<T>) -> Result<T> {
        match result {
            Ok(value) => Ok(value),
            Err(error) => bail!("{error:#}\n{}", self.logs().await),
        }
    }
}

impl Drop for Mesos {
    fn drop(&mut self) {
        if std::thread::panicking() {
            self.folder.disable_cleanup(true);
            eprintln!("the Mesos sandboxes and logs are in {}", self.folder.path().display());
        }
    }
}

/// Returns a port on a loopback address of its own, so that nobody takes it before the server that is to.
pub fn free_address() -> Result<SocketAddr> {
    let [high, low] = [(); 2].map(|()| rand::random_range(1..255));
    Ok(TcpListener::bind((Ipv4Addr::new(127, high, low, 250), 0))?.local_addr()?)
}

fn left_in(report: &Report) -> Vec<String> {
    let frameworks = report.frameworks.iter().filter(|framework| !framework.removed);
    let mut left: Vec<_> = frameworks.map(|framework| format!("framework {}", framework.name)).collect();
    left.extend(report.live_tasks().iter().map(|task| format!("task {}", task.id)));
    for agent in &report.agents {
        left.extend(agent.reservations.iter().map(|resource| format!("reservation of {}", resource["name"])));
        left.extend(agent.volumes.iter().map(|volume| format!("volume {}", volume.id)));
    }
    left
}
