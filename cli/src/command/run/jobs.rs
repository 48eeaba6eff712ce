//! Shows the jobs of a submitted script.

use std::{
    io::{self, Write},
    sync::Arc,
    time::{Duration, Instant},
};

use anyhow::Result;
use thalweg_client::remote::{Rest, ScriptJob};
use thalweg_console::{output::Notation, runner::JobMonitor};
use thalweg_graph::Options;
use tokio::time::timeout;

/// The details of a job that has ended are not worth waiting for an election.
pub const DETAIL_TIMEOUT: Duration = Duration::from_secs(1);

/// Prints the line that Flink prints for each job.
pub fn announce(jobs: &[ScriptJob], mut out: impl Write) -> Result<()> {
    Ok(jobs.iter().try_for_each(|job| writeln!(out, "Job has been submitted with JobID {}", job.jobid))?)
}

/// Shows each job's progress and result in turn. Stdout is reserved for rows.
pub async fn follow(rest: &Rest, jobs: &[ScriptJob], notation: Notation, options: &Options) -> Result<()> {
    let mut monitor = JobMonitor::new(Arc::new(rest.clone()))?;
    announce(jobs, io::stderr())?;
    for job in jobs {
        show(&mut monitor, job, notation, options).await?;
        if let Ok(Ok(Some(share))) = timeout(DETAIL_TIMEOUT, rest.local_input_share(job.jobid)).await {
            eprintln!("{:.0} % of the input was local", share * 100.0);
        }
    }
    Ok(())
}

/// Shows one job's progress and result.
pub async fn show(
    monitor: &mut JobMonitor,
    &ScriptJob { jobid, is_query }: &ScriptJob,
    notation: Notation,
    options: &Options,
) -> Result<()> {
    let started = Instant::now();
    match is_query {
        true => monitor.print_result(jobid, notation, options, None).await?,
        false => monitor.follow(jobid).await?,
    }
    eprintln!("Job with JobID {jobid} has finished.\nJob Runtime: {} ms", started.elapsed().as_millis());
    Ok(())
}
