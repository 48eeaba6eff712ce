//! `thalweg cancel`: cancels a job and waits until it has ended.

use std::io::{self, Write as _};

use anyhow::{Context as _, Result, bail};
use futures::StreamExt as _;
use thalweg_client::backend::Jobs as _;
use thalweg_graph::{JobId, JobStatus};

use super::cluster::ClusterArgs;

/// Cancels a job and discards its uncommitted output
#[derive(Debug, clap::Args)]
pub struct Args {
    #[command(flatten)]
    cluster: ClusterArgs,

    /// Deprecated in Flink; use `stop` instead
    #[arg(short = 's', long = "withSavepoint", value_name = "PATH", hide = true)]
    with_savepoint: Option<String>,

    /// Id of the job
    job: JobId,
}

pub async fn run(args: Args) -> Result<()> {
    if args.with_savepoint.is_some() {
        bail!(
            "`--withSavepoint` is deprecated in Flink and not supported: use `thalweg stop -p <folder> <job>`"
        );
    }
    let rest = args.cluster.rest().await?;
    let job = args.job;
    eprintln!("Cancelling job {job}.");
    rest.cancel(job).await.with_context(|| format!("could not cancel job {job}"))?;
    let mut progress = rest.watch(job).await?;
    let mut status = JobStatus::Cancelling;
    while let Some(next) = progress.next().await {
        status = next?.status;
    }
    if status != JobStatus::Canceled {
        bail!("job {job} could not be cancelled any more: it is {status}");
    }
    Ok(writeln!(io::stdout(), "Cancelled job {job}.")?)
}
