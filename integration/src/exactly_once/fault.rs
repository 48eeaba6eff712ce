//! The faults that the exactly-once drill injects into processes and connections.

use std::{
    process::{Command, Stdio},
    time::Duration,
};

use anyhow::{Context as _, Result, ensure};
use clap::ValueEnum as _;
use tokio::task::block_in_place;

use crate::{kafka::Kafka, processes::Cluster};

/// How long a process is paused. This exceeds the drill's heartbeat timeout.
const PAUSE: Duration = Duration::from_secs(3);

/// A kind of fault in the exactly-once drill.
#[derive(Debug, Clone, Copy, PartialEq, Eq, serde::Serialize, clap::ValueEnum)]
pub enum Fault {
    /// Kills a worker with SIGKILL and starts a replacement.
    KillWorker,
    /// Pauses a worker until it is declared lost. It then resumes, unaware that its tasks are stale.
    PauseWorker,
    /// Kills Kafka with SIGKILL and restarts it with its data.
    KillKafka,
    /// Pauses Kafka with SIGSTOP for a few seconds.
    PauseKafka,
    /// Resets all TCP connections to Kafka, to the JobManager and between workers.
    TearConnections,
    /// Kills the JobManager with SIGKILL. Its replacement has no jobs, so the drill resubmits the job from
    /// its latest checkpoint.
    KillJobManager,
}

impl std::fmt::Display for Fault {
    /// Writes the name used on the command line.
    fn fmt(&self, formatter: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let name = self.to_possible_value().map(|value| value.get_name().to_owned());
        formatter.write_str(&name.unwrap_or_default())
    }
}

impl Fault {
    pub const ALL: [Fault; 6] = [
        Fault::KillWorker,
        Fault::PauseWorker,
        Fault::KillKafka,
        Fault::PauseKafka,
        Fault::TearConnections,
        Fault::KillJobManager,
    ];

    /// Injects the fault and returns once all processes are running again.
    pub(super) async fn inject(self, kafka: &Kafka, cluster: &Cluster, worker: usize) -> Result<()> {
        match self {
            Fault::KillWorker => {
                cluster.kill_worker(worker);
                cluster.replace_worker(worker).await?;
            }
            Fault::PauseWorker => {
                let pause = |signal| cluster.with_workers(|workers| workers[worker].signal(signal));
                pause(libc::SIGSTOP);
                tokio::time::sleep(PAUSE).await;
                pause(libc::SIGCONT);
            }
            Fault::KillKafka => block_in_place(|| {
                kafka.kill()?;
                kafka.restart()
            })?,
            Fault::PauseKafka => {
                kafka.signal(libc::SIGSTOP)?;
                tokio::time::sleep(PAUSE).await;
                kafka.signal(libc::SIGCONT)?;
            }
            Fault::TearConnections => {
                let mut ports = vec![port(&kafka.bootstrap)?, port(&cluster.address)?];
                let workers = cluster.get("/v1/taskmanagers").await?;
                for worker in
                    workers["taskmanagers"].as_array().context("the response has no `taskmanagers`")?
                {
                    ports.extend(worker["dataPort"].as_u64().map(|port| port as u16));
                }
                ports.into_iter().try_for_each(reset_connections)?;
            }
            Fault::KillJobManager => cluster.restart_job_manager().await?,
        }
        Ok(())
    }
}

fn port(address: &str) -> Result<u16> {
    let (_, port) = address.rsplit_once(':').context("expected `host:port`")?;
    Ok(port.parse()?)
}

/// Resets every established TCP connection from or to `port`.
fn reset_connections(port: u16) -> Result<()> {
    let (from, to) = (format!("sport = :{port}"), format!("dport = :{port}"));
    let killed = Command::new("ss")
        .args(["--kill", "--tcp", "--no-header", "state", "established", "(", &from, "or", &to, ")"])
        .stdout(Stdio::null())
        .status()
        .context("ss (package iproute2)")?;
    ensure!(killed.success(), "ss --kill ended with {killed}");
    Ok(())
}
