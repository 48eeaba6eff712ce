//! `thalweg why`: prints what the JobManager's rules find about a job.

use std::io::{self, Write as _};

use anyhow::Result;
use thalweg_client::backend::Jobs as _;
use thalweg_console::terminal::Escaped;
use thalweg_graph::{JobId, escape};
use thalweg_scheduler::diagnosis::{Diagnosis, Finding};

use super::cluster::ClusterArgs;

/// Explains why a job waits, restarts, is slow or late, or has failed, and what to do
#[derive(Debug, clap::Args)]
pub struct Args {
    #[command(flatten)]
    cluster: ClusterArgs,

    /// Id of the job
    job: JobId,
}

pub async fn run(args: Args) -> Result<()> {
    let Diagnosis { job, name, status, findings, .. } = args.cluster.rest().await?.why(args.job).await?;
    let mut out = Escaped(io::stdout().lock());
    writeln!(out, "{job} : {} ({status})", escape::line(&name))?;
    for Finding { code, cause, advice, .. } in findings {
        writeln!(out, "\n[{code}] {cause}")?;
        advice.iter().try_for_each(|advice| writeln!(out, "  {advice}"))?;
    }
    Ok(())
}
