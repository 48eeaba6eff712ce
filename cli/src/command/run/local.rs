//! Runs a program's script in this process.

use std::{io, slice};

use anyhow::Result;
use thalweg_client::{
    client::{Client, Execution},
    remote::ScriptJob,
};
use thalweg_console::{output::Notation, runner::JobMonitor};
use thalweg_graph::Options;
use thalweg_process::interrupt::{Shutdown, interruptible};
use thalweg_sql::Session;

use super::jobs;

/// Prints what a client of a cluster would. A signal cancels the job.
pub async fn run(script: &str, notation: Notation, options: Options) -> Result<()> {
    let statements = Session::parse_with(script, &options)?;
    let mut shutdown = Shutdown::listen()?;
    let mut client = Client::embedded(options).await?;
    let mut monitor = JobMonitor::new(client.jobs())?;
    for statement in &statements {
        if let Execution::Job { job, is_query } =
            interruptible(&mut shutdown, client.execute(statement)).await?
        {
            let job = ScriptJob { jobid: job, is_query };
            jobs::announce(slice::from_ref(&job), io::stderr())?;
            jobs::show(&mut monitor, &job, notation, client.session().options()).await?;
        }
    }
    Ok(())
}
