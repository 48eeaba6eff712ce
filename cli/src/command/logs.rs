//! `thalweg logs`: prints the log lines about a job, or the logs of a YARN application's containers.

use std::io::{BufWriter, Write as _};

use anyhow::{Context as _, Result, bail};
use thalweg_graph::JobId;
use thalweg_scheduler::log_ring::{LogGap, LogLine, MergedLog};
use thalweg_yarn::{id::ContainerId, logs};
use tokio::io::{self, AsyncWriteExt as _};

use super::{
    cluster::{ClusterArgs, named_application},
    warn,
};
use crate::command::last_session;
use crate::yarn;

/// Prints the log lines about a job from all its processes, or the logs of a YARN application
#[derive(Debug, clap::Args)]
pub struct Args {
    #[command(flatten)]
    cluster: ClusterArgs,

    /// Id of a job, or of a YARN container [default: all containers of the application or the last session]
    #[arg(value_name = "JOB|CONTAINER", value_parser = subject)]
    subject: Option<Subject>,
}

/// Whose logs to print.
#[derive(Debug, Clone, Copy)]
enum Subject {
    Job(JobId),
    Container(ContainerId),
}

fn subject(id: &str) -> Result<Subject, String> {
    match id.starts_with("container") {
        true => id.parse::<ContainerId>().map(Subject::Container).map_err(|error| error.to_string()),
        false => id.parse::<JobId>().map(Subject::Job).map_err(|error| error.to_string()),
    }
}

pub async fn run(args: Args) -> Result<()> {
    match args.subject {
        Some(Subject::Job(job)) => of_job(&args.cluster, job).await,
        Some(Subject::Container(container)) => of_application(&args.cluster, Some(container)).await,
        None => of_application(&args.cluster, None).await,
    }
}

async fn of_job(cluster: &ClusterArgs, job: JobId) -> Result<()> {
    let MergedLog { lines, gaps } = cluster.rest().await?.job_log(job).await?;
    let width = lines.iter().map(|line| line.process.chars().count()).max().unwrap_or(0);
    let mut out = BufWriter::new(std::io::stdout().lock());
    for LogLine { process, text, .. } in &lines {
        text.lines().try_for_each(|line| writeln!(out, "{process:width$} | {line}"))?;
    }
    out.flush()?;
    let gap = |LogGap { process, reason }: LogGap| format!("lines of {process} are missing: {reason}");
    warn(&gaps.into_iter().map(gap).collect::<Vec<_>>());
    if lines.is_empty() {
        warn(&["no process has a line about the job in memory; look at the logs on their hosts".to_owned()]);
    }
    Ok(())
}

async fn of_application(cluster: &ClusterArgs, container: Option<ContainerId>) -> Result<()> {
    let options = cluster.load()?;
    let id = match (cluster.application, container) {
        (Some(id), Some(container)) if container.application != id => {
            bail!("`{container}` does not belong to `{id}`; leave out `-yid`")
        }
        (_, Some(container)) => container.application,
        (flag, None) => match named_application(flag, &options)? {
            Some(id) => id,
            None => last_session::read(&options).context("name a job, as in `thalweg logs JOB`")?,
        },
    };
    let mut stdout = io::stdout();
    let copied = logs::copy(&yarn::find(id, &options).await?, container, &mut stdout).await;
    stdout.flush().await?;
    Ok(copied?)
}
