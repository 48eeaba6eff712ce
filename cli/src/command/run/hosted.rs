//! Runs a script in a cluster of its own on Mesos or Kubernetes.

use std::io::{self, Write as _};

use anyhow::{Result, anyhow};
use thalweg_console::output::Notation;
use thalweg_deploy::application::Script;
use thalweg_graph::Options;
use thalweg_process::interrupt::{Shutdown, interruptible};
use thalweg_sql::Session;

use super::{
    application::{self, Ending},
    jobs,
};
use crate::hosted::{Cluster, System};

/// Creates the cluster. Unless it is detached, returns the script's result once the cluster is gone.
pub async fn run(system: System, script: Script, notation: Notation, options: &Options) -> Result<()> {
    // A syntax error should not cost a cluster.
    Session::parse_with(&script.text, options)?;
    let cluster = Cluster::application(system, options).await?;
    let (request, attached) = (Cluster::request_of(&script), script.attached);
    let mut shutdown = Shutdown::listen()?;
    let rest = cluster.start(Some(script), &mut shutdown).await?;
    let running = format!("Cluster {} is running", cluster.name());
    let result = match interruptible(&mut shutdown, rest.submit_request(&request)).await {
        Ok(jobs) if attached => {
            eprintln!("{running}");
            application::follow(&rest, &jobs, notation, options).await
        }
        Ok(jobs) => {
            writeln!(io::stdout(), "{running}")?;
            return jobs::announce(&jobs, io::stdout());
        }
        Err(error) => Err(error),
    };
    let ended = match Ending::of(&result) {
        Ending::Gone => Ok(()),
        // A new listener, because the first has also seen the signal that cancelled the job.
        Ending::Done(_) | Ending::Abandoned => {
            interruptible(&mut Shutdown::listen()?, cluster.delete()).await
        }
        Ending::Unknown => Err(anyhow!("it ends when its script does")),
    };
    if let Err(error) = ended {
        let (name, stop) = (cluster.name(), cluster.stop_command());
        eprintln!("[WARNING] cluster `{name}` may still be running (`{stop}` ends it): {error:#}");
    }
    result
}
