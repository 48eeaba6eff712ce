//! Selects where a test runs SQL: embedded, or on a cluster of processes shared by all tests of a target.

use std::{fmt, sync::Arc};

use thalweg::Client;
use thalweg_graph::Options;
use tokio::sync::OnceCell;

use crate::{
    binary::binary,
    processes::{Cluster, ClusterConfig},
};

/// The size of the shared cluster.
const WORKERS: usize = 2;
const SLOTS: u32 = 2;

/// The shuffle mode of a batch job.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Exchange {
    /// Producers and consumers run at the same time.
    Pipelined,
    /// Consumers start after their producers have finished.
    Blocking,
}

/// Where, and at which parallelism, a test runs its SQL.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Deployment {
    /// In this process, with this many threads.
    Embedded(u32),
    /// On the shared cluster, with this parallelism.
    Cluster(u32, Exchange),
}

impl fmt::Display for Deployment {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Deployment::Embedded(threads) => write!(f, "embedded, parallelism {threads}"),
            Deployment::Cluster(parallelism, exchange) => {
                write!(f, "cluster, parallelism {parallelism}, {exchange:?}")
            }
        }
    }
}

impl Deployment {
    /// Returns the options for the parallelism and shuffle mode.
    pub fn options(self) -> Options {
        let (parallelism, exchange) = match self {
            Deployment::Embedded(threads) => (threads, Exchange::Pipelined),
            Deployment::Cluster(parallelism, exchange) => (parallelism, exchange),
        };
        let mode = match exchange {
            Exchange::Pipelined => "ALL_EXCHANGES_PIPELINED",
            Exchange::Blocking => "ALL_EXCHANGES_BLOCKING",
        };
        let parallelism = parallelism.to_string();
        [("parallelism.default", parallelism.as_str()), ("execution.batch-shuffle-mode", mode)]
            .into_iter()
            .collect()
    }

    /// Creates a client, starting the shared cluster if needed.
    pub async fn client(self) -> Client {
        self.client_with(Options::default()).await
    }

    /// Creates a client with extra options, which take precedence.
    pub async fn client_with(self, options: Options) -> Client {
        let options = self.options().overridden_by(&options);
        let client = match self {
            Deployment::Embedded(_) => Client::embedded(options).await,
            Deployment::Cluster(..) => Client::remote(&shared_cluster().await.address, options).await,
        };
        client.unwrap_or_else(|error| panic!("{self}: no client: {error:#}"))
    }
}

/// Returns the shared cluster, starting it on first use. Tests that kill processes must start their own.
pub async fn shared_cluster() -> Arc<Cluster> {
    static SHARED: OnceCell<Arc<Cluster>> = OnceCell::const_new();
    let start = || async {
        let options = Options::from_iter([("security.user-code.enabled", "true")]);
        let cluster =
            Cluster::start(ClusterConfig { options, ..ClusterConfig::new(binary(), WORKERS, SLOTS) }).await;
        Arc::new(cluster.unwrap_or_else(|error| panic!("the cluster did not start: {error:#}")))
    };
    let cluster = SHARED.get_or_init(start).await;
    // Each test has a thread of its own, and may open hundreds of sessions.
    thread_local!(static IS_PRINTED: std::cell::Cell<bool> = const { std::cell::Cell::new(false) });
    if !IS_PRINTED.replace(true) {
        cluster.print_log_folder();
    }
    Arc::clone(cluster)
}
