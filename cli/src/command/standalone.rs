//! `thalweg start-cluster` and `thalweg stop-cluster`: a cluster on the hosts of `masters` and `workers`.
//!
//! The command runs this same program on each host, through ssh, and sends it a request on stdin. So no
//! option passes through a shell, and no secret appears among a process's arguments.

mod hosts;
mod request;
mod pid_file;
mod daemon;
mod agent;
mod fanout;
mod plan;
mod readiness;
mod start;
mod stop;

use std::{env, path, time::Duration};

use anyhow::{Context as _, Result};
use thalweg_graph::{Options, options};

pub use self::agent::serve;
use self::{fanout::Fanout, hosts::Hosts, request::Installation};
use super::warn;
use crate::config::{self, Config, ConfigArgs};

/// Starts JobManagers and workers on the hosts in `masters` and `workers`, and waits until they take jobs
#[derive(Debug, clap::Args)]
pub struct StartArgs {
    #[command(flatten)]
    config: ConfigArgs,

    /// How long to wait for each host, and then for the cluster to form
    #[arg(long, value_name = "TIME", default_value = "2 min", value_parser = duration)]
    timeout: Duration,

    /// Allow non-loopback ports without a secret; anyone who can connect can run jobs
    #[arg(long)]
    insecure: bool,
}

/// Stops the workers and then the JobManagers that `start-cluster` has started
#[derive(Debug, clap::Args)]
pub struct StopArgs {
    #[command(flatten)]
    config: ConfigArgs,
}

/// Starts what does not run yet.
pub async fn start(args: StartArgs) -> Result<()> {
    let (options, hosts, fanout) = load(&args.config)?;
    let plan = plan::Plan::new(hosts, &options, args.insecure)?;
    start::run(&plan, &options, fanout, args.timeout).await
}

/// Stops what still runs.
pub async fn stop(args: StopArgs) -> Result<()> {
    let (options, hosts, fanout) = load(&args.config)?;
    stop::run(&hosts, &options, fanout).await
}

fn load(args: &ConfigArgs) -> Result<(Options, Hosts, Fanout)> {
    let file = config::find(args.config.as_deref())?.context(
        "there is no configuration directory. Name the one with `config.yaml`, `masters` and `workers` by \
         `--config` or THALWEG_CONF_DIR",
    )?;
    let file = path::absolute(file)?;
    let Config { options, warnings } = config::load(args)?;
    warn(&warnings);
    let hosts = Hosts::read(file.parent().unwrap_or(&file), &options)?;
    let defined = args.define.iter().map(|(name, value)| format!("{name}={value}"));
    let overrides: Vec<_> = env::var(options::ENVIRONMENT).into_iter().chain(defined).collect();
    let fanout = Fanout::new(Installation { config: file, overrides: overrides.join("\n") }, &options)?;
    Ok((options, hosts, fanout))
}

fn duration(text: &str) -> Result<Duration, String> {
    <Duration as options::Value>::parse(text).ok_or_else(|| "expected a time such as `30 s`".to_owned())
}
