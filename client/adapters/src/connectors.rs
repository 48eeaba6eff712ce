//! Builds the connectors from a process's options: allowed paths, HDFS retries and memory pool.

use std::sync::Arc;

use anyhow::{Context as _, Result};
use thalweg_connectors::{
    ConnectorList, ConnectorRegistry, ConnectorsConfig, Entry, keyring::Keyring,
    storage::hdfs::retry::Timeouts,
};
use thalweg_graph::{Options, options};
use thalweg_worker::WorkerConfig;
use tokio::runtime::Handle;

/// The connectors that no table can name.
pub const INTERNAL: ConnectorList = ConnectorList(&[
    (thalweg_plan::program::CONNECTOR, Entry::Included(&thalweg_worker::program::ProgramConnector)),
    (thalweg_plan::model::CONNECTOR, Entry::Included(&thalweg_models::ModelConnector)),
    (thalweg_plan::step::CONNECTOR, Entry::Included(&thalweg_functions::StepConnector)),
]);

/// Opens the connectors for planning and committing. HDFS I/O runs on the current runtime, never on compute
/// threads.
pub fn open(options: &Options) -> Result<Arc<ConnectorRegistry>> {
    open_with(options, ConnectorsConfig::default())
}

/// Returns `options` with the right to run user code, for a process that runs only its own user's jobs.
pub fn with_user_code(options: &Options) -> Options {
    options.overridden_by(&Options::from_iter([(options::USER_CODE_ENABLED.name, "true")]))
}

/// Opens the connectors for a worker. Their buffers count against the worker's memory.
pub fn open_for(options: &Options, worker: &WorkerConfig) -> Result<Arc<ConnectorRegistry>> {
    let memory_pool = Some(thalweg_worker::memory::pool(worker.memory_bytes));
    open_with(options, ConnectorsConfig { memory_pool, ..ConnectorsConfig::default() })
}

fn open_with(options: &Options, config: ConnectorsConfig) -> Result<Arc<ConnectorRegistry>> {
    let hdfs_timeouts = Timeouts::of(options.get(&options::HDFS_RETRY_TIMEOUT)?);
    let folders = [options.get(&options::CHECKPOINT_DIR)?, options.get(&options::SAVEPOINT_DIR)?];
    let property = |(name, value): (&String, &String)| {
        Some((name.strip_prefix("flink.hadoop.")?.to_owned(), value.clone()))
    };
    let config = ConnectorsConfig {
        hadoop_properties: options.0.iter().filter_map(property).collect(),
        hdfs_timeouts,
        io_runtime: Some(Handle::current()),
        options: options.clone(),
        object_stores: thalweg_connectors::object_stores(),
        allowed_paths: split_list(&options.get(&options::PATHS_ALLOW)?),
        state_paths: folders.into_iter().filter(|folder| !folder.is_empty()).collect(),
        keyring: Keyring::of(options),
        tmp_dir: options.tmp_dirs()?.into_iter().next(),
        runs_user_code: options.get(&options::USER_CODE_ENABLED)?,
        describe_function: Some(thalweg_functions::describe),
        ..config
    };
    ConnectorRegistry::with_internal(thalweg_connectors::list(), INTERNAL, config)
        .context("cannot set up the connectors")
}

fn split_list(text: &str) -> Vec<String> {
    text.split(',').map(str::trim).filter(|part| !part.is_empty()).map(str::to_owned).collect()
}
