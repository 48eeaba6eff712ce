//! The crate's entry point: starts a worker (Flink's TaskManager) from its configuration and a link to the
//! leading JobManager, and shuts it down.

use std::{
    io,
    net::{IpAddr, SocketAddr},
    sync::Arc,
    time::Duration,
};

use datafusion::error::DataFusionError;
use futures::future::BoxFuture;
use thalweg_connector_core::{ConnectorRegistry, sink};
use thalweg_graph::{JobId, WorkerId};
use thalweg_plan::connect::Connectors as _;
use thalweg_rpc::{JobLog, cipher::Cipher};
use tokio::{net::TcpListener, runtime::Handle, task::JoinHandle};

use crate::{
    config::{self, WorkerConfig},
    ending::ShutdownSignals,
    exchange::{
        self, Exchange, data_client::DataClient, data_server::DataServer, partition_store::PartitionStore,
    },
    leader_link::{self, LeaderLink, Stopped},
    memory, panic, reclaim,
    runtime::ComputeRuntime,
    task_table::TaskTable,
    tmp_dir::{self, TmpDirs},
};

/// How long cancelled tasks get at shutdown to discard their staged output.
const STOP_TIMEOUT: Duration = Duration::from_secs(5);

/// A running worker. It stops on request, when the leader rejects it, or when this handle is dropped.
pub struct Worker {
    id: WorkerId,
    ending: ShutdownSignals,
    tasks: Arc<TaskTable>,
    data_address: Option<SocketAddr>,
    running: JoinHandle<Stopped>,
}

/// The reason why a worker failed to start or stopped abnormally.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    #[error(transparent)]
    TmpDir(#[from] tmp_dir::Error),
    /// The port is in use, or the address does not belong to this host.
    #[error("cannot bind the data port {address}")]
    Bind { address: SocketAddr, source: io::Error },
    #[error("cannot start {slots} compute threads")]
    Threads { slots: u32, source: io::Error },
    #[error("cannot set up the memory pool and spill folders")]
    Environment(#[source] DataFusionError),
    #[error("the JobManager refused this worker: {reason}")]
    Refused { reason: String },
    #[error("the worker panicked: {0}")]
    Panicked(String),
}

impl Worker {
    /// Opens the data port, starts the compute threads and registers in the background. Must be called inside
    /// a tokio runtime, which then handles heartbeats and sockets.
    pub fn start(
        config: WorkerConfig,
        connectors: Arc<ConnectorRegistry>,
        link: LeaderLink,
    ) -> BoxFuture<'static, Result<Worker, Error>> {
        Box::pin(async move {
            panic::note_locations();
            crate::program::note_worker_memory(config.memory_bytes);
            let tmp_dirs = Arc::new(TmpDirs::create(&config.tmp_dirs)?);
            connectors.user_code().set_tmp_dir(tmp_dirs.paths().swap_remove(0));
            let compute = ComputeRuntime::start(config.slots)
                .map_err(|source| Error::Threads { slots: config.slots, source })?;
            let base = connectors.runtime_env();
            let shared_pool = memory::shared_pool(&base, config.memory_bytes);
            let pool = shared_pool.handle(None);
            let runtime_env = memory::runtime_env(&base, Arc::clone(&pool), tmp_dirs.paths())
                .map_err(Error::Environment)?;
            sink::set_spill_dirs(&connectors, &runtime_env.disk_manager);
            let reservation = exchange::reservation(&pool);
            let store = Arc::new(PartitionStore::default());
            let (server, data_address) = match config.bind {
                None => (None, None),
                Some(bind) => {
                    let (listener, address) = listen(bind, config.data_port).await?;
                    let server = DataServer::start(
                        listener,
                        Arc::clone(&store),
                        compute.handle().clone(),
                        config.security.clone(),
                    );
                    (Some(server), Some(address))
                }
            };
            let port = data_address.map_or(0, |address| address.port());
            let id = config.id.unwrap_or_else(|| config::new_id(&config.host, port));
            let exchange = Arc::new(Exchange {
                worker: id.clone(),
                store,
                client: DataClient::new(Handle::current(), reservation.new_empty(), config.security.clone()),
                shuffle_dirs: tmp_dirs.paths(),
                memory: reservation,
                queued_bytes: exchange::queued_bytes(&pool),
            });
            let tasks = Arc::new(TaskTable::new(
                exchange,
                connectors,
                runtime_env,
                shared_pool,
                Arc::downgrade(&tmp_dirs),
                compute.handle().clone(),
                config.slots,
                config.security.secret.as_ref().map(Cipher::new),
            ));
            let advertised =
                data_address.map_or(String::new(), |address| advertised_address(&config.host, address));
            let registration = leader_link::introduction(
                id.clone(),
                config.host,
                advertised,
                config.slots,
                config.memory_bytes,
            );
            let ending = ShutdownSignals::default();
            let resources = (CloseGuard(Arc::clone(&tasks)), server, compute, tmp_dirs);
            let running = tokio::spawn({
                let tasks = Arc::clone(&tasks);
                let ending = ending.clone();
                async move {
                    let reclaiming = tokio::spawn(reclaim::run(Arc::clone(&tasks)));
                    let stopped = leader_link::run_until(
                        link,
                        config.security,
                        registration,
                        Arc::clone(&tasks),
                        ending,
                    )
                    .await;
                    reclaiming.abort();
                    tasks.stop(STOP_TIMEOUT).await;
                    // Drop the data server, threads and directories only after the tasks have stopped.
                    drop(resources);
                    stopped
                }
            });
            Ok(Worker { id, ending, tasks, data_address, running })
        })
    }

    /// Lets the leader read the process's log lines about a job. Only the first call has an effect.
    pub fn serve_log(&self, read: impl Fn(JobId) -> JobLog + Send + Sync + 'static) {
        let _ = self.tasks.log.set(Box::new(read));
    }

    /// Sends the leader the log lines that `take` returns, with each heartbeat and before a task's new state.
    pub fn forward_warnings(&self, take: fn() -> String) {
        let _ = self.tasks.leader.warnings.set(take);
    }

    /// Starts a graceful shutdown: the worker notifies the leader and cancels its tasks.
    pub fn stop(&self) {
        self.ending.stop.cancel();
    }

    /// Hands the worker's tasks over and then stops it, after `timeout` at the latest. Without a leader to
    /// hand them to, it stops at once.
    pub fn drain(&self, timeout: Duration) {
        match self.tasks.is_connected() && !timeout.is_zero() {
            true => self.ending.drain_for(timeout),
            false => self.stop(),
        }
    }

    /// Waits until the worker has stopped and returns the reason. This method is cancel safe.
    pub async fn stopped(&mut self) -> Result<String, Error> {
        match (&mut self.running).await {
            Ok(Stopped::InOrder(reason)) => Ok(reason),
            Ok(Stopped::Refused(reason)) => Err(Error::Refused { reason }),
            Err(error) => Err(Error::Panicked(error.to_string())),
        }
    }

    /// Returns the id under which the worker registers.
    pub fn id(&self) -> &WorkerId {
        &self.id
    }

    /// Returns the bound address of the data port, if the worker has one.
    pub fn data_address(&self) -> Option<SocketAddr> {
        self.data_address
    }

    /// Returns the bytes currently reserved from the memory pool.
    pub fn memory_used_bytes(&self) -> u64 {
        self.tasks.memory_used_bytes()
    }

    /// Returns the number of result partitions that the worker holds.
    pub fn partitions_held(&self) -> usize {
        self.tasks.exchange.store.held()
    }
}

impl Drop for Worker {
    fn drop(&mut self) {
        self.ending.stop.cancel();
    }
}

/// Closes the task table even if the runtime shuts down before the worker has stopped, as when a command exits.
struct CloseGuard(Arc<TaskTable>);

impl Drop for CloseGuard {
    fn drop(&mut self) {
        self.0.close();
    }
}

/// Returns the data address to advertise. It uses the host name, unless the port is bound to loopback and
/// reachable only there.
fn advertised_address(host: &str, bound: SocketAddr) -> String {
    if bound.ip().is_loopback() { bound.to_string() } else { format!("{host}:{}", bound.port()) }
}

async fn listen(bind: IpAddr, port: u16) -> Result<(TcpListener, SocketAddr), Error> {
    let address = SocketAddr::new(bind, port);
    let bound = async {
        let listener = TcpListener::bind(address).await?;
        let bound = listener.local_addr()?;
        Ok((listener, bound))
    };
    bound.await.map_err(|source| Error::Bind { address, source })
}
