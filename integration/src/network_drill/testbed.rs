//! The network drill's testbed: three JobManagers, three workers and HDFS, each in its own network namespace.

use std::sync::Arc;

use anyhow::{Context as _, Result};
use tempfile::TempDir;
use thalweg_graph::Options;

use crate::{
    folder_drill,
    hadoop::Hdfs,
    namespaces::Namespaces,
    processes::{Cluster, ClusterConfig, job_manager_node},
};

pub const MEMBERS: usize = 3;
/// Two workers have enough slots for the streaming job and one batch job, so one is spare.
pub const WORKERS: usize = 3;
pub const SLOTS: u32 = 3;
/// The network node that runs both the NameNode and the DataNode.
pub const STORAGE: &str = "storage";
/// The drill's base directory in HDFS.
const FOLDER: &str = "/drill";

/// Frequent checkpoints, short timeouts and practically unlimited restarts, so that jobs keep recovering.
const OPTIONS: [(&str, &str); 7] = [
    ("execution.checkpointing.interval", "300 ms"),
    ("execution.checkpointing.tolerable-failed-checkpoints", "1000"),
    ("restart-strategy.exponential-delay.initial-backoff", "50 ms"),
    ("restart-strategy.exponential-delay.max-backoff", "1 s"),
    ("restart-strategy.exponential-delay.attempts-before-reset-backoff", "1000"),
    ("heartbeat.interval", "500 ms"),
    ("heartbeat.timeout", "4 s"),
];

/// Returns the network node name of the worker at `index`.
pub fn worker_node(index: usize) -> String {
    format!("worker{}", index + 1)
}

/// A cluster with its storage and network. Without namespaces, it uses loopback and the local disk.
pub struct Testbed {
    pub cluster: Cluster,
    /// Holds the tables and checkpoints.
    pub files: folder_drill::Storage,
    /// `None` on loopback.
    pub network: Option<Arc<Namespaces>>,
    // These two are held only to be cleaned up on drop, after the cluster.
    _hdfs: Option<Hdfs>,
    _folder: TempDir,
}

impl Testbed {
    /// Starts the cluster, and also HDFS if `network` is given.
    pub async fn start(mut config: ClusterConfig, network: Option<Arc<Namespaces>>) -> Result<Self> {
        let folder = tempfile::Builder::new().prefix("thalweg-network-drill-").tempdir()?;
        let hdfs = network.as_ref().map(|network| Hdfs::start_in(network, STORAGE)).transpose()?;
        let files = match &hdfs {
            Some(hdfs) => {
                let conf_dir = hdfs.conf_dir().display().to_string();
                config.environment.push(("HADOOP_CONF_DIR".to_owned(), conf_dir));
                folder_drill::Storage::Hdfs(hdfs.client(), FOLDER.to_owned(), hdfs.url_of(FOLDER))
            }
            None => folder_drill::Storage::Local(folder.path().to_owned()),
        };
        for (name, value) in OPTIONS {
            config.options.0.insert(name.to_owned(), value.to_owned());
        }
        config.options.0.insert("execution.checkpointing.dir".to_owned(), files.url("checkpoints"));
        config.members = MEMBERS;
        if network.is_some() {
            config.hosts = (0..WORKERS).map(worker_node).collect();
            config.network.clone_from(&network);
        }
        let cluster = Cluster::start(config).await?;
        Ok(Self { cluster, files, network, _hdfs: hdfs, _folder: folder })
    }

    /// Returns the virtual network, or an error if the drill runs on loopback.
    pub fn network(&self) -> Result<&Namespaces> {
        self.network.as_deref().context("network faults require network namespaces")
    }

    /// Returns the options that a client needs to connect, overridden by `more`.
    pub fn options(&self, more: &[(&str, &str)]) -> Options {
        self.cluster.client_options().overridden_by(&more.iter().copied().collect())
    }
}

/// Creates a network with a node for each JobManager, each worker and the storage.
pub fn network() -> Result<Namespaces> {
    let members = (0..MEMBERS).map(job_manager_node);
    let nodes: Vec<String> =
        members.chain((0..WORKERS).map(worker_node)).chain([STORAGE.to_owned()]).collect();
    Namespaces::start(&nodes)
}
