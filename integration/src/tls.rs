//! Configures clusters with mutual TLS, and runs clients against them.

use std::{
    fs,
    path::Path,
    process::{Output, Stdio},
    time::{Duration, Instant},
};

use tempfile::TempDir;
use thalweg_graph::Options;
use tokio::{process::Command, time::timeout};

use crate::{
    binary::binary,
    certificates::{Authority, TlsFiles, Validity},
    node::Node,
    processes::{Cluster, ClusterConfig},
};

/// The cluster secret.
pub const SECRET: &str = "known to all processes of it";

/// How long a command or a change of the cluster may take.
pub const TIMEOUT: Duration = Duration::from_secs(180);

/// The certificates and options of a cluster whose processes require both a secret and a client certificate.
pub struct TlsSetup {
    pub authority: Authority,
    pub files: TlsFiles,
    pub options: Options,
    folder: TempDir,
}

impl TlsSetup {
    /// Issues the certificates. The options in `more` take precedence.
    pub fn new(more: &[(&str, &str)]) -> Self {
        let folder = tempfile::tempdir().unwrap();
        let authority = Authority::new().unwrap();
        let files = authority.issue(&folder.path().join("cluster"), Validity::Valid).unwrap();
        let security =
            [("security.cluster.secret", SECRET), ("security.ssl.client-authentication", "cluster")];
        let security: Options = security.iter().chain(more).copied().collect();
        let options = files.options().overridden_by(&security);
        Self { authority, files, options, folder }
    }

    /// Configures a cluster with these options.
    pub fn config(&self, workers: usize) -> ClusterConfig {
        let mut config = ClusterConfig::new(binary(), workers, 2);
        config.options = self.options.clone();
        config
    }

    /// Returns a temporary directory, which also holds the certificates.
    pub fn folder(&self) -> &Path {
        self.folder.path()
    }
}

/// Writes `options` to a config file in `folder` and returns its path.
pub fn config_file(folder: &Path, options: &Options) -> String {
    fs::create_dir_all(folder).unwrap();
    let path = folder.join("config.yaml");
    let text: String =
        options.0.iter().map(|(name, value)| format!("{name}: {}\n", serde_json::json!(value))).collect();
    fs::write(&path, text).unwrap();
    path.display().to_string()
}

/// Runs a program to its end.
pub async fn run(program: &str, arguments: &[&str]) -> Output {
    let running = Command::new(program).args(arguments).stdin(Stdio::null()).kill_on_drop(true).output();
    timeout(TIMEOUT, running).await.expect("the command should exit").unwrap()
}

/// Runs `thalweg` to its end.
pub async fn thalweg(arguments: &[&str]) -> Output {
    run(&binary().path.to_string_lossy(), arguments).await
}

/// Returns the standard output, followed by the standard error.
pub fn text(output: &Output) -> String {
    String::from_utf8_lossy(&output.stdout).into_owned() + &String::from_utf8_lossy(&output.stderr)
}

/// Waits until the tail of the JobManager's log contains `expected`.
pub async fn wait_for_log(cluster: &Cluster, expected: &str) {
    let start = Instant::now();
    while !cluster.with_job_manager(Node::log_tail).contains(expected) {
        assert!(start.elapsed() < TIMEOUT, "no line with `{expected}`:\n{}", cluster.logs());
        tokio::time::sleep(Duration::from_millis(20)).await;
    }
}
