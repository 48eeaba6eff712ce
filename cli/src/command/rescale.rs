//! `thalweg rescale`: changes the parallelism of a running streaming job.

use std::io::{self, Write as _};

use anyhow::Result;
use thalweg_graph::JobId;

use super::cluster::ClusterArgs;

/// Restarts a streaming job from its latest checkpoint with a new parallelism
#[derive(Debug, clap::Args)]
pub struct Args {
    #[command(flatten)]
    cluster: ClusterArgs,

    /// Id of the job
    job: JobId,

    /// New parallelism of every vertex that can run in parallel
    #[arg(short = 'p', long, value_name = "N", value_parser = clap::value_parser!(u32).range(1..))]
    parallelism: u32,
}

pub async fn run(args: Args) -> Result<()> {
    let rest = args.cluster.rest().await?;
    rest.rescale(args.job, args.parallelism).await?;
    Ok(writeln!(io::stdout(), "Rescaled job {} to a parallelism of {}.", args.job, args.parallelism)?)
}
