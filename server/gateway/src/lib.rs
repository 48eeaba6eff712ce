//! The SQL gateway: sessions that live on the leading JobManager, for tools that bring no SQL engine.
//!
//! A `session` runs each statement as an `operation`, whose rows are one Arrow IPC stream. `rest` serves them
//! by Flink's protocol, and `flight` by Arrow Flight SQL.
//!
//! Modules are listed lowest first; a module uses only those above it.

#![forbid(unsafe_code)]

mod error;
mod threads;
mod columns;
mod memory;
mod cluster;
mod operation;
mod backend;
mod statement_set;
mod runner;
mod session;
mod sessions;
mod rest;
mod flight;

use std::sync::Arc;

use thalweg_connectors::ConnectorRegistry;
use thalweg_graph::{Options, options::InvalidValue};
use thalweg_scheduler::JobManager;

/// Adds the gateway's routes to a JobManager that does not serve yet. `options` are the JobManager's.
pub fn mount(
    job_manager: &JobManager,
    options: Options,
    connectors: Arc<ConnectorRegistry>,
) -> Result<(), InvalidValue> {
    let cluster = cluster::Cluster::new(job_manager.dispatcher(), options, connectors)?;
    let sessions = Arc::new(sessions::Sessions::new(cluster, job_manager.access()));
    job_manager.add_routes(rest::routes(&sessions));
    job_manager.add_routes(vec![flight::grpc_route(&sessions)]);
    Ok(())
}
