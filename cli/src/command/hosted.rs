//! `thalweg mesos` and `thalweg kubernetes`: start, inspect and stop a cluster there.

use std::{
    io::{self, Write},
    time::Duration,
};

use anyhow::{Context as _, Result};
use thalweg_client::backend::Jobs as _;
use thalweg_deploy::{hosted::ContainerStatus, system::Role};
use thalweg_graph::escape;
use thalweg_process::interrupt::{Shutdown, interruptible};
use tokio::time::timeout;

use super::warn;
use crate::{
    config::{self, Config, ConfigArgs},
    hosted::{Cluster, System},
};

/// `status` is what one asks of a cluster that is not well, so it must not wait long for a leader.
const STATUS_TIMEOUT: Duration = Duration::from_secs(10);

#[derive(Debug, clap::Args)]
pub struct Args {
    #[command(subcommand)]
    verb: Verb,
}

#[derive(Debug, clap::Subcommand)]
enum Verb {
    /// Starts a cluster that runs jobs until it is stopped, and returns once it takes them
    Start(Selection),
    /// Stops a cluster with its jobs, and removes its containers and volumes
    Stop(Selection),
    /// Shows a cluster's containers, addresses and jobs
    Status(Selection),
}

#[derive(Debug, clap::Args)]
struct Selection {
    #[command(flatten)]
    config: ConfigArgs,

    /// Name of the cluster [default: the configured name, or thalweg]
    name: Option<String>,
}

pub async fn run(system: System, Args { verb }: Args) -> Result<()> {
    let (Verb::Start(selection) | Verb::Stop(selection) | Verb::Status(selection)) = &verb;
    let Config { mut options, warnings } = config::load(&selection.config)?;
    warn(&warnings);
    if let Some(name) = &selection.name {
        options.0.insert(system.name_key().name.to_owned(), name.clone());
    }
    let cluster = Cluster::session(system, &options).await?;
    match verb {
        Verb::Start(_) => start(&cluster).await,
        Verb::Stop(_) => stop(&cluster).await,
        Verb::Status(_) => status(&cluster).await,
    }
}

async fn start(cluster: &Cluster) -> Result<()> {
    cluster.start(None, &mut Shutdown::listen()?).await?;
    // Scripts and tests wait for this line.
    Ok(writeln!(io::stdout(), "Cluster {} is running", cluster.name())?)
}

async fn stop(cluster: &Cluster) -> Result<()> {
    // Even a cluster that has ended may have left something to remove.
    let existed = cluster.may_exist().await;
    interruptible(&mut Shutdown::listen()?, cluster.delete()).await?;
    let state = if existed { "has stopped" } else { "is not running" };
    Ok(writeln!(io::stdout(), "Cluster {} {state}", cluster.name())?)
}

async fn status(cluster: &Cluster) -> Result<()> {
    let rest = cluster.connect().await?;
    print_containers(&mut io::stdout(), &cluster.containers().await?)?;
    writeln!(io::stdout(), "\nJobManagers: {}", rest.job_managers().join(","))?;
    let jobs = timeout(STATUS_TIMEOUT, rest.list()).await.ok();
    let jobs = jobs.context("the cluster has no leader; most of its JobManagers must run")??;
    let mut out = io::stdout().lock();
    if jobs.is_empty() {
        writeln!(out, "No jobs.")?;
    }
    Ok(jobs
        .iter()
        .try_for_each(|job| writeln!(out, "{} : {} ({})", job.job, escape::line(&job.name), job.status))?)
}

fn print_containers(out: &mut impl Write, containers: &[ContainerStatus]) -> io::Result<()> {
    let mut rows = vec![["Container", "Role", "Host", "State", ""]];
    rows.extend(containers.iter().map(|ContainerStatus { name, role, host, state, reason }| {
        let role = match role {
            Role::JobManager => "jobmanager",
            Role::Worker => "worker",
        };
        [name, role, host, state, reason]
    }));
    let width = |column: usize| rows.iter().map(|row| row[column].chars().count()).max().unwrap_or(0);
    let widths = [0, 1, 2, 3, 4].map(width);
    rows.iter().try_for_each(|row| {
        let cells: Vec<_> = row.iter().zip(widths).map(|(cell, width)| format!("{cell:width$}")).collect();
        writeln!(out, "{}", cells.join("  ").trim_end())
    })
}
