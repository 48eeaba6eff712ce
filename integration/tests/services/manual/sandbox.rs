//! Gives a page a directory, ports and an environment of its own, runs `integration/manual/run.sh` in them, and
//! ends whatever the page started.

use std::{
    env,
    fs::{self, File},
    net::TcpListener,
    path::Path,
    process::Stdio,
    time::Duration,
};

use anyhow::{Context as _, Result, bail};
use tempfile::TempDir;
use thalweg_integration::{
    binary::{binary, built},
    cache, checkout, docs,
    kubernetes::Namespace,
    wait::until,
    yarn::{Yarn, application_id, stripped},
};
use tokio::{process::Command, time::timeout};

use super::{fixture::Fixture, page::Page};

/// Generous, because a page may start several YARN applications on a busy machine.
const PAGE_TIMEOUT: Duration = Duration::from_secs(900);
/// How long the script has to say where it hung.
const REPORT_TIMEOUT: Duration = Duration::from_secs(60);
/// Below the ports of the test services and of outgoing connections, so that a stopped server finds its port
/// free again.
const PORTS: std::ops::Range<u16> = 7000..8000;
const PORTS_PER_PAGE: u16 = 10;
/// Names the directory. Every process of the page inherits it, even one that leaves its process group.
const SCRATCH_VARIABLE: &str = "MANUAL_SCRATCH";

/// The surroundings of one page.
pub struct Sandbox {
    scratch: TempDir,
    script: Command,
    yarn: Option<&'static Yarn>,
    _namespace: Option<Namespace<'static>>,
    _port_claim: TcpListener,
}

impl Sandbox {
    /// Writes the page's examples and mentions to files, and starts the services of its fixture.
    pub async fn new(page: &Page, fixture: &Fixture) -> Result<Self> {
        let scratch = tempfile::Builder::new().prefix("thalweg-manual-").tempdir()?;
        let (examples, mentions) = (scratch.path().join("examples"), scratch.path().join("mentions"));
        fs::create_dir(&examples)?;
        fs::create_dir(&mentions)?;
        for example in &page.examples {
            fs::write(examples.join(format!("{:04}.{}", example.line, example.language)), &example.text)?;
        }
        for (index, mention) in page.mentions.iter().enumerate() {
            fs::write(mentions.join(format!("{:04}.{index:04}", mention.line)), &mention.text)?;
        }
        let (claim, report) = (claim_ports()?, File::create(scratch.path().join("report"))?);
        let mut script = Command::new(checkout::root().join("integration/manual/run.sh"));
        script.arg(&page.name).arg(&fixture.path);
        // Nothing else is inherited, so that no example can find a cluster of whoever runs the tests.
        script
            .env_clear()
            .envs(env::vars().filter(|(name, _)| ["PATH", "JAVA_HOME"].contains(&name.as_str())));
        script.env("MANUAL_PYTHON", cache::folder().join("python-tools/bin/python"));
        script.envs(fixture.start_services().await?);
        let namespace = fixture.namespace().await?;
        if let Some(namespace) = &namespace {
            script.envs(&namespace.environment).env("MANUAL_NAMESPACE", &namespace.name);
            script.env("MANUAL_IMAGE", &namespace.image).env("MANUAL_SHARED", namespace.shared());
        }
        script.env(SCRATCH_VARIABLE, scratch.path()).env("MANUAL_BINARY", stripped(&binary().path)?);
        script.env("MANUAL_LOCAL_BINARY", built("thalweg-local"));
        script.env("MANUAL_PORT", (claim.local_addr()?.port() + 1).to_string());
        script.env("MANUAL_CACHE", cache::folder()).env("MANUAL_MESOS_MASTER", built("mesos-master"));
        script.stdin(Stdio::piped()).stdout(report.try_clone()?).stderr(report).process_group(0);
        Ok(Self { scratch, script, yarn: fixture.yarn(), _namespace: namespace, _port_claim: claim })
    }

    /// Runs the page. Returns how many examples ran, or the report of the first that failed.
    pub async fn run(mut self) -> Result<String> {
        let mut script = self.script.spawn().context("cannot start `run.sh`")?;
        // The script stops when this closes, so also if the tests are killed.
        let lifeline = script.stdin.take();
        let status = timeout(PAGE_TIMEOUT, script.wait()).await;
        if status.is_err() {
            drop(lifeline);
            let _ = timeout(REPORT_TIMEOUT, script.wait()).await;
        }
        until("the page's processes to end", async || Ok(kill_processes(self.scratch.path())? == 0)).await?;
        self.kill_applications();
        let report = fs::read_to_string(self.scratch.path().join("report"))?;
        match status {
            Ok(Ok(status)) if status.success() => Ok(report.trim().to_owned()),
            Ok(_) => bail!("failed\n{report}"),
            Err(_) => bail!("did not end in {PAGE_TIMEOUT:?}\n{report}"),
        }
    }

    /// Kills the YARN applications that the page's commands have named.
    fn kill_applications(&self) {
        let Some(yarn) = self.yarn else { return };
        for file in docs::files(&self.scratch.path().join("output"), "out") {
            if let Some(id) = application_id(&fs::read_to_string(file).unwrap_or_default()) {
                drop(yarn.application(id));
            }
        }
    }
}

/// Finds a row of free ports, and listens on the first to keep other pages from the rest.
fn claim_ports() -> Result<TcpListener> {
    let listen = |port| TcpListener::bind(("127.0.0.1", port)).ok();
    let rest_is_free = |first: u16| (first + 1..first + PORTS_PER_PAGE).all(|port| listen(port).is_some());
    let mut rows = PORTS.step_by(PORTS_PER_PAGE.into());
    rows.find_map(|first| listen(first).filter(|_| rest_is_free(first))).context("no ports are free")
}

/// Kills the processes that descend from the page in `scratch`, and returns their number.
fn kill_processes(scratch: &Path) -> Result<usize> {
    let mark = format!("{SCRATCH_VARIABLE}={}", scratch.display());
    let mut count = 0;
    for entry in fs::read_dir("/proc")?.flatten() {
        let Ok(pid) = entry.file_name().to_string_lossy().parse() else { continue };
        let environment = fs::read(entry.path().join("environ")).unwrap_or_default();
        if environment.split(|byte| *byte == 0).any(|variable| variable == mark.as_bytes()) {
            // SAFETY: kill has no preconditions.
            unsafe { libc::kill(pid, libc::SIGKILL) };
            count += 1;
        }
    }
    Ok(count)
}
