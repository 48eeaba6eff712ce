//! Workers on YARN: in a container of their own, or beside the anchor.

use anyhow::Result;
use thalweg_graph::{Options, options};
use thalweg_scheduler::DispatcherHandle;
use thalweg_worker::{Worker, WorkerConfig};
use thalweg_yarn::master;

use super::node::Container;
use crate::{application::leader::wait_for_workers, assembly};

/// Runs a worker's container until it is released.
pub async fn run(container: Container, job_managers: Vec<String>) -> Result<()> {
    let config = assembly::worker_config(&container.options)?;
    tokio::spawn(master::follow_tokens(container.manifest, config.security.clone(), job_managers.clone()));
    assembly::run_worker(&container.options, config, job_managers).await.map(drop)
}

/// Starts the worker of `yarn.appmaster.slots`, if any, for the anchor at `address`.
///
/// The anchor that founds the quorum passes its dispatcher. This then returns only once the worker has
/// registered, so that the first job does not ask for a container that it has no need of.
pub(super) async fn start_beside_anchor(
    options: &Options,
    address: &str,
    founder: Option<DispatcherHandle>,
) -> Result<Option<Worker>> {
    let slots = options.get(&options::YARN_MASTER_SLOTS)?;
    if slots == 0 {
        return Ok(None);
    }
    let config = WorkerConfig { slots, ..assembly::worker_config(options)? };
    let starting = assembly::start_worker(options, config, vec![address.to_owned()]);
    let Some(dispatcher) = founder else { return starting.await.map(Some) };
    // A worker that finds no leader backs off for longer than the first election takes.
    wait_for_workers(async || dispatcher.overview().await.is_ok()).await;
    let worker = starting.await?;
    wait_for_workers(async || dispatcher.worker(worker.id()).await.is_ok()).await;
    Ok(Some(worker))
}
