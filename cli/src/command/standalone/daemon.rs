//! Starts and stops one background process on this host.

use std::{
    fs::{self, File},
    io::{self, Read as _, Seek as _, SeekFrom},
    os::unix::process::CommandExt as _,
    path::{Path, PathBuf},
    process::{Child, Command, Stdio},
    time::Duration,
};

use anyhow::{Context as _, Result, bail, ensure};
use thalweg_graph::options;
use tokio::time::{sleep, timeout};

use super::{
    pid_file::{Label, PidFile},
    request::{Installation, Launch, Outcome, Process, Role},
};

const POLL_INTERVAL: Duration = Duration::from_millis(20);
/// How long a killed process may take to disappear.
pub const KILL_TIMEOUT: Duration = Duration::from_secs(10);

/// The files of a process, which need not be running.
pub struct Daemon {
    name: String,
    pid_file: PidFile,
    log: PathBuf,
}

impl Daemon {
    pub fn new(name: String, pid_dir: &Path, log_dir: &Path) -> Self {
        let pid_file = PidFile(pid_dir.join(format!("{name}.pid")));
        Self { pid_file, log: log_dir.join(format!("{name}.log")), name }
    }

    /// Starts the process unless it runs, and waits until it says that it is ready.
    pub async fn start(
        &self,
        launch: &Launch,
        installation: &Installation,
        wait: Duration,
    ) -> Result<Process> {
        let name = &self.name;
        if let Some((pid, Label { config, worker })) = self.running()? {
            ensure!(
                config == installation.config,
                "{name} is already running for the cluster of `{}`. Stop that, or give this cluster its own \
                 `{}` and `{}`",
                config.display(),
                options::PID_DIR.name,
                options::LOG_DIR.name
            );
            return Ok(self.process(pid, worker, Outcome::AlreadyRunning));
        }
        let log = File::options().create(true).append(true).open(&self.log);
        let log = log.with_context(|| format!("cannot write the log `{}`", self.log.display()))?;
        let offset = log.metadata()?.len();
        // A worker's id must never be used again.
        let worker = (launch.role == Role::Worker).then(|| format!("{name}-{:08x}", rand::random::<u32>()));
        let label = Label { config: installation.config.clone(), worker };
        let command = self.command(launch, installation, &label, log)?;
        let mut child = self.pid_file.spawn(command, &label).with_context(|| {
            format!("cannot start {name} with the pid file `{}`", self.pid_file.0.display())
        })?;
        let Ok(ready) = timeout(wait, self.ready(&mut child, offset)).await else {
            bail!("{name} is not ready after {wait:?}, and goes on starting. See `{}`", self.log.display());
        };
        ready.map(|()| self.process(child.id(), label.worker, Outcome::Started))
    }

    /// Stops the process if it runs for the cluster of `config`. Kills it after `grace`.
    pub async fn stop(&self, config: &Path, grace: Duration) -> Result<Option<Process>> {
        let Some((pid, label)) = self.running()?.filter(|(_, label)| label.config == config) else {
            return Ok(None);
        };
        for (signal, wait, outcome) in
            [(libc::SIGTERM, grace, Outcome::Stopped), (libc::SIGKILL, KILL_TIMEOUT, Outcome::Killed)]
        {
            self.pid_file
                .signal(signal)
                .with_context(|| format!("cannot stop {} (process {pid})", self.name))?;
            if let Ok(ended) = timeout(wait, self.ended()).await {
                ended?;
                fs::remove_file(&self.pid_file.0).ok();
                return Ok(Some(self.process(pid, label.worker, outcome)));
            }
        }
        bail!("{} (process {pid}) does not end even when it is killed. Check the host's disks", self.name)
    }

    fn running(&self) -> Result<Option<(u32, Label)>> {
        let read =
            || self.pid_file.owner()?.map(|pid| io::Result::Ok((pid, self.pid_file.label()?))).transpose();
        read().with_context(|| format!("cannot use the pid file `{}`", self.pid_file.0.display()))
    }

    fn command(
        &self,
        launch: &Launch,
        installation: &Installation,
        label: &Label,
        log: File,
    ) -> Result<Command> {
        let mut command =
            Command::new(thalweg_deploy::own_binary().context("cannot find this program's file")?);
        command.arg(launch.role.command()).arg("--config").arg(&installation.config);
        command.arg("--log-file").arg(&self.log).args(&launch.arguments);
        command.args(label.worker.iter().map(|id| format!("-D{}={id}", options::WORKER_ID.name)));
        command.env(options::ENVIRONMENT, &installation.overrides);
        command.stdin(Stdio::null()).stdout(log.try_clone()?).stderr(log);
        // In a session of its own, it outlives the login and gets no Ctrl-C from the terminal.
        // SAFETY: `setsid` takes no arguments.
        let detach = || if unsafe { libc::setsid() } < 0 { Err(io::Error::last_os_error()) } else { Ok(()) };
        // SAFETY: the closure only makes a system call.
        unsafe { command.pre_exec(detach) };
        Ok(command)
    }

    async fn ready(&self, child: &mut Child, offset: u64) -> Result<()> {
        loop {
            let status = child.try_wait()?;
            let said = self.log_from(offset)?;
            if let Some(status) = status {
                let error = said.lines().rev().find_map(|line| line.strip_prefix("error: "));
                let cause = error.map_or_else(|| status.to_string(), str::to_owned);
                bail!("{} did not start: {cause}. See `{}`", self.name, self.log.display());
            }
            let is_ready_line = |line: &str| {
                line.starts_with("JobManager ready ")
                    || line.starts_with("Worker ") && line.contains(" ready ")
            };
            if said.lines().any(is_ready_line) {
                return Ok(());
            }
            sleep(POLL_INTERVAL).await;
        }
    }

    /// Returns what was logged since the log had this length. The process may have rotated it since.
    fn log_from(&self, offset: u64) -> io::Result<String> {
        let mut bytes = Vec::new();
        let mut read = |path: &Path, offset| {
            let mut file = File::open(path)?;
            file.seek(SeekFrom::Start(offset))?;
            file.read_to_end(&mut bytes)
        };
        if fs::metadata(&self.log)?.len() < offset {
            read(&self.log.with_extension("log.1"), offset)?;
            read(&self.log, 0)?;
        } else {
            read(&self.log, offset)?;
        }
        Ok(String::from_utf8_lossy(&bytes).into_owned())
    }

    async fn ended(&self) -> io::Result<()> {
        while self.pid_file.owner()?.is_some() {
            sleep(POLL_INTERVAL).await;
        }
        Ok(())
    }

    fn process(&self, pid: u32, worker: Option<String>, outcome: Outcome) -> Process {
        Process { name: self.name.clone(), pid, worker, log: self.log.clone(), outcome }
    }
}
