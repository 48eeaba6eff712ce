//! `thalweg worker`: the process that runs tasks.

use anyhow::Result;
use thalweg_graph::options;
use thalweg_process::interrupt::Terminated;
use thalweg_server::assembly;

use super::{
    address::{self, AddressArgs},
    warn,
};

/// Starts a worker, which registers with a JobManager and runs tasks
#[derive(Debug, clap::Args)]
pub struct Args {
    #[command(flatten)]
    cluster: AddressArgs,

    /// Number of task slots [default: taskmanager.numberOfTaskSlots]
    #[arg(long, value_name = "N")]
    slots: Option<u32>,

    /// Allow a non-loopback data port without a secret; anyone who can connect can read exchanged rows
    #[arg(long)]
    insecure: bool,
}

/// Runs until a signal or the JobManager stops the worker.
pub async fn run(args: Args) -> Result<()> {
    let mut options = args.cluster.load()?;
    let job_managers = address::split(&args.cluster.job_managers(&options)?);
    if let Some(slots) = args.slots {
        options.0.insert(options::TASK_SLOTS.name.to_owned(), slots.to_string());
    }
    // Workers share their configuration, and two with the same id would evict each other.
    let id = options::WORKER_ID.name;
    if args.cluster.config.value_of(id).is_none() && options.0.remove(id).is_some() {
        warn(&[format!("`{id}` has an effect only if it is set with `-D`")]);
    }
    let config = assembly::worker_config(&options)?;
    if let Some(bind) = config.bind {
        address::check_bind(options::WORKER_BIND_HOST.name, bind, &config.security, args.insecure)?;
        address::warn_if_unencrypted(options::WORKER_BIND_HOST.name, bind, &config.security);
    }
    let got_signal = assembly::run_worker(&options, config, job_managers).await?;
    // The kubelet forgets why it has evicted a pod that exits with 0 (kubernetes/kubernetes#120182).
    if got_signal && std::env::var_os("THALWEG_POD_IP").is_some() { Err(Terminated.into()) } else { Ok(()) }
}
