//! Runs workers as child processes of the same binary on this host.
//!
//! A worker is stopped by its process id. Workers that still run when the deployment is dropped are killed.

use std::{collections::BTreeMap, ffi::OsString, fmt, io, path::PathBuf, time::Duration};

use async_trait::async_trait;
use thalweg_graph::{Options, options, secret::is_secret};
use tokio::{
    process::{Child, Command},
    sync::Mutex,
};

use crate::{
    binary::own_binary,
    child::{self, Orphans},
    deployment::{Container, Deployment, Error},
};

/// The command line and environment of a worker process.
#[derive(Clone)]
pub struct ProcessConfig {
    /// The executable, which outside tests is the current binary.
    pub program: PathBuf,
    /// The arguments that precede `--jobmanager <leader>`.
    pub arguments: Vec<OsString>,
    /// Extra environment variables. Unlike arguments, they are hidden from other users of the host.
    pub environment: Vec<(OsString, OsString)>,
    /// How long to wait after `SIGTERM` before killing the process.
    pub stop_timeout: Duration,
}

impl ProcessConfig {
    /// Configures workers that run the current binary with `options`. `insecure` passes on the JobManager's
    /// `--insecure` flag.
    ///
    /// Secret options are passed in the environment, because every user of the host can see the arguments.
    pub fn this_binary(options: &Options, insecure: bool) -> io::Result<Self> {
        let (secret, open): (Vec<_>, Vec<_>) = options.0.iter().partition(|(name, _)| is_secret(name));
        let define =
            |(name, value): (&String, &String)| [OsString::from("-D"), format!("{name}={value}").into()];
        let mut arguments = vec![OsString::from("worker")];
        arguments.extend(insecure.then(|| OsString::from("--insecure")));
        arguments.extend(open.into_iter().flat_map(define));
        let secret: Vec<String> = secret.into_iter().map(|(name, value)| format!("{name}={value}")).collect();
        let environment = vec![(options::ENVIRONMENT.into(), secret.join("\n").into())];
        let program = own_binary()?;
        Ok(Self { program, arguments, environment, stop_timeout: Duration::from_secs(10) })
    }

    /// Starts a worker with further `name=value` options, and returns its process id and handle.
    pub(crate) fn spawn(
        &self,
        leader: &str,
        options: &[String],
        orphans: Orphans,
    ) -> Result<(u32, Child), Error> {
        let program = self.program.display().to_string();
        let mut command = Command::new(&self.program);
        command.args(&self.arguments).args(options.iter().flat_map(|option| ["-D", option]));
        command.arg("--jobmanager").arg(leader);
        command.envs(self.environment.iter().map(|(name, value)| (name, value)));
        let start_error = |source| Error::Start { program: program.clone(), source };
        let child = child::spawn(command, orphans).map_err(start_error)?;
        let pid =
            child.id().ok_or_else(|| start_error(io::Error::other("the process exited immediately")))?;
        tracing::info!(pid, program, "started a worker");
        Ok((pid, child))
    }
}

/// Leaves out the environment, which holds the secrets.
impl fmt::Debug for ProcessConfig {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("ProcessConfig")
            .field("program", &self.program)
            .field("arguments", &self.arguments)
            .finish_non_exhaustive()
    }
}

/// A [`Deployment`] that runs each worker as a child process.
#[derive(Debug)]
pub struct Process {
    config: ProcessConfig,
    orphans: Orphans,
    children: Mutex<BTreeMap<Container, Child>>,
}

impl Process {
    /// Creates the deployment without starting any worker.
    pub fn new(config: ProcessConfig) -> Self {
        Self { config, orphans: Orphans::Keep, children: Mutex::default() }
    }

    /// Sets what happens to the workers if this process is killed. By default they keep running.
    pub fn with_orphans(self, orphans: Orphans) -> Self {
        Self { orphans, ..self }
    }

    fn start(&self, leader: &str) -> Result<(Container, Child), Error> {
        let (pid, child) = self.config.spawn(leader, &[], self.orphans)?;
        Ok((Container { id: pid.to_string() }, child))
    }

    async fn stop(&self, container: &Container, child: Child) -> Result<(), Error> {
        let stopped = child::stop(child, self.config.stop_timeout).await;
        stopped.map_err(|source| Error::Stop { container: container.id.clone(), source })
    }
}

#[async_trait]
impl Deployment for Process {
    fn name(&self) -> &'static str {
        "process"
    }

    async fn start_workers(&self, leader: &str, count: u32) -> Result<Vec<Container>, Error> {
        // If one fails to start, the earlier children are dropped, which kills them.
        let started = (0..count).map(|_| self.start(leader)).collect::<Result<Vec<_>, _>>()?;
        let containers = started.iter().map(|(container, _)| container.clone()).collect();
        self.children.lock().await.extend(started);
        Ok(containers)
    }

    async fn stop_worker(&self, container: &Container) -> Result<(), Error> {
        let child = self.children.lock().await.remove(container);
        let child = child.ok_or_else(|| Error::UnknownContainer(container.id.clone()))?;
        self.stop(container, child).await
    }

    async fn stop_all(&self) -> Result<(), Error> {
        let children = std::mem::take(&mut *self.children.lock().await);
        let mut first_error = Ok(());
        for (container, child) in children {
            let stopped = self.stop(&container, child).await;
            first_error = first_error.and(stopped);
        }
        first_error
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn shell(script: &str, stop_timeout: Duration) -> Process {
        let arguments = ["-c", script, "worker"].map(OsString::from).into();
        Process::new(ProcessConfig {
            program: "/bin/sh".into(),
            arguments,
            environment: Vec::new(),
            stop_timeout,
        })
    }

    fn is_alive(container: &Container) -> bool {
        let pid = container.id.parse().unwrap();
        // SAFETY: `kill` takes no pointers, and signal 0 only checks that the process exists.
        unsafe { libc::kill(pid, 0) == 0 }
    }

    #[tokio::test]
    async fn workers_are_started_and_stopped_by_their_ids() {
        let process = shell("exec sleep 600", Duration::from_secs(10));
        let containers = process.start_workers("host:1", 2).await.unwrap();
        assert!(containers.iter().all(is_alive));
        process.stop_worker(&containers[0]).await.unwrap();
        assert!(!is_alive(&containers[0]) && is_alive(&containers[1]));
        assert!(matches!(process.stop_worker(&containers[0]).await, Err(Error::UnknownContainer(_))));
        process.stop_all().await.unwrap();
        assert!(!is_alive(&containers[1]));
    }

    #[tokio::test]
    async fn a_worker_that_ignores_signals_is_killed() {
        let process = shell("trap '' TERM INT; while :; do :; done", Duration::from_millis(50));
        let containers = process.start_workers("host:1", 1).await.unwrap();
        process.stop_all().await.unwrap();
        assert!(!is_alive(&containers[0]));
    }

    #[tokio::test]
    async fn a_missing_program_is_named() {
        let config = ProcessConfig {
            program: "/does/not/exist".into(),
            arguments: Vec::new(),
            environment: Vec::new(),
            stop_timeout: Duration::from_secs(1),
        };
        let error = Process::new(config).start_workers("host:1", 1).await.unwrap_err();
        assert_eq!(error.to_string(), "cannot start a worker from `/does/not/exist`");
    }
}
