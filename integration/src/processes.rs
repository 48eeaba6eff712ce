//! Runs a Thalweg cluster as real processes on this machine: one JobManager or a quorum, plus workers.
//!
//! Tests can kill and replace the processes and query the REST API. No process outlives the test process.

use std::{
    fs,
    net::{TcpStream, ToSocketAddrs as _},
    os::unix::fs::PermissionsExt as _,
    path::{Path, PathBuf},
    sync::Arc,
    time::{Duration, Instant},
};

use anyhow::{Context as _, Result, bail, ensure};
use parking_lot::Mutex;
use reqwest::{
    Method,
    header::{self, HeaderMap},
};
use serde_json::Value;
use tempfile::TempDir;
use thalweg_graph::{Options, options};
pub use thalweg_process::test_ports::free_port;

use crate::{binary::Binary, certificates, logs, namespaces::Namespaces, node::Node};

const READY_TIMEOUT: Duration = Duration::from_secs(180);
/// How long to wait for one JobManager's response before trying the next.
const LEADER_TIMEOUT: Duration = Duration::from_secs(2);
const POLL_INTERVAL: Duration = Duration::from_millis(5);
/// The connect timeout when probing whether a port is still in use.
const PORT_TIMEOUT: Duration = Duration::from_millis(200);
/// The control port in a virtual network, where each JobManager has its own IP address.
const CONTROL_PORT: u16 = 8081;

/// The processes and settings of a test cluster.
#[derive(Debug, Clone)]
pub struct ClusterConfig {
    pub binary: Binary,
    /// Overrides `binary` for workers, to run them as a different user.
    pub worker_binary: Option<Binary>,
    /// The size of the quorum. 0 means a single JobManager without high availability.
    pub members: usize,
    /// The number of slots per worker.
    pub slots: u32,
    /// One entry per worker: its host name, or its node name if `network` is set.
    pub hosts: Vec<String>,
    /// A virtual network with one node per process. JobManager nodes are named by [`job_manager_node`]. If
    /// `None`, all processes use loopback.
    pub network: Option<Arc<Namespaces>>,
    pub options: Options,
    pub environment: Vec<(String, String)>,
}

impl ClusterConfig {
    /// Configures a single JobManager and `workers` workers with `slots` slots each.
    pub fn new(binary: Binary, workers: usize, slots: u32) -> Self {
        let hosts = vec!["127.0.0.1".to_owned(); workers];
        Self {
            binary,
            worker_binary: None,
            members: 0,
            slots,
            hosts,
            network: None,
            options: Options::default(),
            environment: Vec::new(),
        }
    }
}

/// Returns the network node name of the JobManager at `index`.
pub fn job_manager_node(index: usize) -> String {
    format!("jobmanager{}", index + 1)
}

/// A running cluster. Dropping it kills all its processes.
#[derive(Debug)]
pub struct Cluster {
    /// The comma-separated `host:port` addresses of the initial JobManagers.
    pub address: String,
    addresses: Mutex<Vec<String>>,
    /// The REST token that clients need when the cluster runs in a virtual network.
    token: Option<String>,
    job_managers: Mutex<Vec<Node>>,
    config: ClusterConfig,
    workers: Mutex<Vec<Node>>,
    started: Mutex<usize>,
    http: reqwest::Client,
    folder: TempDir,
    log_folder: PathBuf,
}

impl Cluster {
    /// Starts a cluster and waits until all its workers have registered.
    pub async fn start(config: ClusterConfig) -> Result<Self> {
        let folder = tempfile::Builder::new().prefix("thalweg-cluster-").tempdir()?;
        let log_folder = logs::create_folder()?;
        let addresses = control_addresses(&config, 0, config.members.max(1))?;
        let address = addresses.join(",");
        let mut options = config.options.clone();
        if config.members > 0 {
            let members = addresses.iter().enumerate();
            let members: Vec<String> =
                members.map(|(index, address)| format!("{}@{address}", index + 1)).collect();
            options.0.insert("high-availability.type".to_owned(), "raft".to_owned());
            options.0.insert("high-availability.raft.members".to_owned(), members.join(","));
        }
        let tmp_dirs = || folder.path().join("tmp").display().to_string();
        options.0.entry("io.tmp.dirs".to_owned()).or_insert_with(tmp_dirs);
        fs::create_dir(folder.path().join("tmp"))?;
        if config.network.is_some() {
            add_security_options(&mut options, folder.path())?;
        }
        if config.worker_binary.is_some() {
            fs::set_permissions(folder.path(), fs::Permissions::from_mode(0o755))?;
            fs::set_permissions(folder.path().join("tmp"), fs::Permissions::from_mode(0o777))?;
        }
        fs::write(folder.path().join("config.yaml"), config_text(&options))?;
        let job_managers = addresses.iter().enumerate();
        let job_managers = job_managers
            .map(|(index, address)| start_job_manager(&config, folder.path(), &log_folder, index, address))
            .collect::<Result<_>>()?;
        let token =
            config.network.as_ref().map(|_| make_token(&config, folder.path(), &address)).transpose()?;
        let http = http_client(token.as_deref())?;
        let hosts = config.hosts.clone();
        let (job_managers, addresses) = (Mutex::new(job_managers), Mutex::new(addresses));
        let (workers, started) = (Mutex::default(), Mutex::new(0));
        let cluster = Self {
            address,
            addresses,
            token,
            job_managers,
            config,
            workers,
            started,
            http,
            folder,
            log_folder,
        };
        cluster.print_log_folder();
        cluster.wait_for_workers(0).await?;
        for host in &hosts {
            cluster.add_worker(host)?;
        }
        cluster.wait_for_workers(hosts.len() as u64).await?;
        Ok(cluster)
    }

    /// Calls a closure with the process of the first JobManager.
    pub fn with_job_manager<T>(&self, inspect: impl FnOnce(&Node) -> T) -> T {
        inspect(&self.job_managers.lock()[0])
    }

    /// Calls a closure with the processes of all JobManagers.
    pub fn with_job_managers<T>(&self, inspect: impl FnOnce(&[Node]) -> T) -> T {
        inspect(&self.job_managers.lock())
    }

    /// Kills the first JobManager, restarts it on the same address and waits until all workers have
    /// registered.
    pub async fn restart_job_manager(&self) -> Result<()> {
        self.with_job_manager(Node::kill);
        self.replace_job_manager(0).await?;
        let count = self.workers.lock().len() as u64;
        self.wait_for_workers(count).await
    }

    /// Waits for the JobManager at `index` to exit, then starts a new one with the same address and
    /// directory.
    pub async fn replace_job_manager(&self, index: usize) -> Result<()> {
        let deadline = Instant::now() + READY_TIMEOUT;
        let address = self.member_address(index);
        let socket = address.to_socket_addrs()?.next().context("cannot resolve the control address")?;
        // The port is free once connecting to it fails.
        while !self.with_job_managers(|nodes| nodes[index].has_ended())
            || TcpStream::connect_timeout(&socket, PORT_TIMEOUT).is_ok()
        {
            ensure!(Instant::now() < deadline, "the JobManager did not exit in time");
            tokio::time::sleep(POLL_INTERVAL).await;
        }
        let node = start_job_manager(&self.config, self.folder.path(), &self.log_folder, index, &address)?;
        self.job_managers.lock()[index] = node;
        Ok(())
    }

    /// Starts an extra JobManager that waits to be added to the quorum, and returns its address.
    pub fn add_job_manager(&self) -> Result<String> {
        let index = self.addresses.lock().len();
        let address = control_addresses(&self.config, index, 1)?.remove(0);
        let mut config = self.config.clone();
        config.options.0.insert("high-availability.raft.members".to_owned(), String::new());
        let node = start_job_manager(&config, self.folder.path(), &self.log_folder, index, &address)?;
        self.addresses.lock().push(address.clone());
        self.job_managers.lock().push(node);
        Ok(address)
    }

    /// Waits for a leader that a majority confirms, and returns its index. Skips the members in `except`.
    pub async fn leader(&self, except: &[usize]) -> Result<usize> {
        let deadline = Instant::now() + READY_TIMEOUT;
        loop {
            let members = self.addresses.lock().len();
            for index in (0..members).filter(|index| !except.contains(index)) {
                if self.leads(index).await {
                    return Ok(index);
                }
            }
            ensure!(Instant::now() < deadline, "no leader was elected in time\n{}", self.logs());
            tokio::time::sleep(POLL_INTERVAL).await;
        }
    }

    /// Returns whether the JobManager at `index` responds as leader, which requires a majority to confirm it.
    pub async fn leads(&self, index: usize) -> bool {
        self.get_from(index, "/v1/overview").await.is_ok()
    }

    /// Returns the `host:port` of the JobManager at `index`.
    pub fn member_address(&self, index: usize) -> String {
        self.addresses.lock()[index].clone()
    }

    /// Returns the token and TLS options that a client needs to connect.
    pub fn client_options(&self) -> Options {
        let token = self.token.as_deref().map(|token| ("rest.token", token));
        let tls_options = self.config.options.0.iter().filter(|(name, _)| name.starts_with("security.ssl."));
        let tls_options = tls_options.map(|(name, value)| (name.as_str(), value.as_str()));
        token.into_iter().chain(tls_options).collect()
    }

    /// Starts an extra worker on `host` and returns its index. Use [`Self::wait_for_workers`] to wait until
    /// it has registered.
    pub fn add_worker(&self, host: &str) -> Result<usize> {
        let number = {
            let mut started = self.started.lock();
            *started += 1;
            *started
        };
        let binary = self.config.worker_binary.as_ref().unwrap_or(&self.config.binary);
        let network = self.config.network.as_ref();
        let address = network.map(|network| network.address(host)).transpose()?;
        let mut command = binary.command();
        command.arg("worker").arg("--config").arg(self.folder.path().join("config.yaml"));
        command.arg("--jobmanager").arg(&self.address).arg("--slots").arg(self.config.slots.to_string());
        command.arg("-D").arg(format!("taskmanager.host={}", address.unwrap_or(host)));
        if let Some(address) = address {
            command.arg("-D").arg(format!("taskmanager.bind-host={address}"));
        }
        command.envs(self.config.environment.iter().map(|(name, value)| (name, value)));
        if let Some(network) = network {
            command = network.inside(host, &command)?;
        }
        let node = Node::start(&command, self.log_folder.join(format!("worker{number}.log")))?;
        let mut workers = self.workers.lock();
        workers.push(node);
        Ok(workers.len() - 1)
    }

    /// Kills a worker with SIGKILL.
    pub fn kill_worker(&self, position: usize) {
        self.workers.lock()[position].kill();
    }

    /// Replaces a killed worker with a new one, and waits until the expected number of workers is registered.
    pub async fn replace_worker(&self, position: usize) -> Result<()> {
        let host = self.config.hosts[position].clone();
        self.add_worker(&host)?;
        let count = {
            let mut workers = self.workers.lock();
            drop(workers.swap_remove(position));
            workers.len() as u64
        };
        self.wait_for_workers(count).await
    }

    /// Calls a closure with the processes of all workers.
    pub fn with_workers<T>(&self, inspect: impl FnOnce(&[Node]) -> T) -> T {
        inspect(&self.workers.lock())
    }

    /// Waits until exactly `count` workers are registered.
    pub async fn wait_for_workers(&self, count: u64) -> Result<()> {
        let deadline = Instant::now() + READY_TIMEOUT;
        loop {
            let registered =
                self.get("/v1/overview").await.ok().and_then(|response| response["taskmanagers"].as_u64());
            if registered == Some(count) {
                return Ok(());
            }
            if Instant::now() > deadline {
                bail!("{registered:?} instead of {count} workers registered in time\n{}", self.logs());
            }
            tokio::time::sleep(POLL_INTERVAL).await;
        }
    }

    /// Waits until the leader has planned the jobs that it is planning now. A drill calls this between two
    /// failovers, because a script fails if two leaders are lost while they plan it.
    pub async fn wait_for_planning(&self) -> Result<()> {
        let deadline = Instant::now() + READY_TIMEOUT;
        let mut awaited: Option<Vec<Value>> = None;
        while awaited.as_ref().is_none_or(|jobs| !jobs.is_empty()) {
            ensure!(Instant::now() < deadline, "{awaited:?} were not planned in time\n{}", self.logs());
            if let Ok(overview) = self.get("/v1/jobs/overview").await {
                let jobs = overview["jobs"].as_array().into_iter().flatten();
                let ids = jobs.filter(|job| job["state"] == "INITIALIZING").map(|job| job["jid"].clone());
                awaited =
                    Some(ids.filter(|id| awaited.as_ref().is_none_or(|ids| ids.contains(id))).collect());
            }
            tokio::time::sleep(POLL_INTERVAL).await;
        }
        Ok(())
    }

    /// Sends a GET request to each JobManager in turn and returns the first successful response.
    pub async fn get(&self, path: &str) -> Result<Value> {
        let mut last_error = None;
        let members = self.addresses.lock().len();
        for index in 0..members {
            match self.get_from(index, path).await {
                Ok(response) => return Ok(response),
                Err(error) => last_error = Some(error),
            }
        }
        Err(last_error.context("the cluster has no JobManager")?)
    }

    /// Sends a GET request to the JobManager at `index`. A redirect is an error.
    pub async fn get_from(&self, index: usize, path: &str) -> Result<Value> {
        let address = self.member_address(index);
        if self.uses_tls() {
            let request = certificates::get(&self.config.options, &address, path);
            return tokio::time::timeout(LEADER_TIMEOUT, request).await?;
        }
        let request = self.http.get(format!("http://{address}{path}"));
        let is_alone = self.addresses.lock().len() == 1;
        let request = if is_alone { request } else { request.timeout(LEADER_TIMEOUT) };
        let response = request.send().await?.error_for_status()?;
        ensure!(!response.status().is_redirection(), "{address} is not the leader");
        Ok(response.json().await?)
    }

    /// Sends a PUT request to the leader. An error includes the status and the response body.
    pub async fn put(&self, path: &str, body: &Value) -> Result<()> {
        self.send(Method::PUT, path, body).await
    }

    /// Like [`Self::put`], with POST.
    pub async fn post(&self, path: &str, body: &Value) -> Result<()> {
        self.send(Method::POST, path, body).await
    }

    async fn send(&self, method: Method, path: &str, body: &Value) -> Result<()> {
        let leader = self.leader(&[]).await?;
        let url = format!("http://{}{path}", self.member_address(leader));
        let response = self.http.request(method, url).json(body).send().await?;
        let status = response.status();
        ensure!(status.is_success(), "{path}: {status}: {}", response.text().await?);
        Ok(())
    }

    fn uses_tls(&self) -> bool {
        self.config.options.get(&options::SSL_ENABLED).unwrap_or_default()
    }

    /// Returns the URL of a REST path on the first JobManager.
    pub fn url(&self, path: &str) -> String {
        let scheme = if self.uses_tls() { "https" } else { "http" };
        format!("{scheme}://{}{path}", self.member_address(0))
    }

    /// Prints where the logs are. The test harness shows this only if the test fails.
    pub(crate) fn print_log_folder(&self) {
        eprintln!("the cluster's logs are in {}", self.log_folder.display());
    }

    /// Returns the tail of every process's log, for failure messages.
    pub fn logs(&self) -> String {
        let (job_managers, workers) = (self.job_managers.lock(), self.workers.lock());
        let nodes = job_managers.iter().chain(workers.iter());
        nodes.map(|node| format!("--- {}\n{}\n", node.log.display(), node.log_tail())).collect()
    }
}

fn start_job_manager(
    config: &ClusterConfig,
    folder: &Path,
    log_folder: &Path,
    index: usize,
    address: &str,
) -> Result<Node> {
    let (host, port) = address.rsplit_once(':').context("expected `host:port`")?;
    let mut command = config.binary.command();
    command.arg("jobmanager").arg("--config").arg(folder.join("config.yaml"));
    command.arg("-D").arg(format!("rest.port={port}"));
    command.arg("-D").arg(format!("rest.bind-address={host}"));
    let number = index + 1;
    if config.members > 0 {
        let own = folder.join(format!("member{number}"));
        let members = config.options.0.get("high-availability.raft.members");
        if let Some(members) = members {
            command.arg("-D").arg(format!("high-availability.raft.members={members}"));
        }
        command.arg("-D").arg(format!("high-availability.raft.member={number}"));
        command.arg("-D").arg(format!("high-availability.raft.dir={}", own.display()));
    } else {
        // By default it would keep its state in the home directory, for a later cluster on this port.
        command.arg("-D").arg("high-availability.type=none");
    }
    command.envs(config.environment.iter().map(|(name, value)| (name, value)));
    if let Some(network) = &config.network {
        command = network.inside(&job_manager_node(index), &command)?;
    }
    let log =
        if config.members > 0 { format!("jobmanager{number}.log") } else { "jobmanager.log".to_owned() };
    Node::start(&command, log_folder.join(log))
}

/// Picks addresses for `count` JobManagers, starting at index `first`.
fn control_addresses(config: &ClusterConfig, first: usize, count: usize) -> Result<Vec<String>> {
    let Some(network) = &config.network else {
        return Ok((0..count).map(|_| format!("127.0.0.1:{}", free_port())).collect());
    };
    let address = |index| Ok(format!("{}:{CONTROL_PORT}", network.address(&job_manager_node(index))?));
    (first..first + count).map(address).collect()
}

/// Adds the secret and the path allowlist that a cluster requires when it listens beyond loopback.
fn add_security_options(options: &mut Options, folder: &Path) -> Result<()> {
    let secret = folder.join("secret");
    fs::write(&secret, format!("{:032x}", rand::random::<u128>()))?;
    fs::set_permissions(&secret, fs::Permissions::from_mode(0o600))?;
    options.0.insert("security.cluster.secret-file".to_owned(), secret.display().to_string());
    options.0.entry("security.paths.allow".to_owned()).or_insert_with(|| "/, hdfs://".to_owned());
    Ok(())
}

/// Creates an admin token using the cluster secret. Retries until the cluster is up.
fn make_token(config: &ClusterConfig, folder: &Path, address: &str) -> Result<String> {
    let deadline = Instant::now() + READY_TIMEOUT;
    loop {
        let mut command = config.binary.command();
        command.args(["token", "create", "--role", "admin", "-m", address, "--config"]);
        let output = command.arg(folder.join("config.yaml")).output()?;
        if output.status.success() {
            return Ok(String::from_utf8(output.stdout)?.trim().to_owned());
        }
        let why = String::from_utf8_lossy(&output.stderr).into_owned();
        ensure!(Instant::now() < deadline, "cannot create a token: {why}");
    }
}

fn http_client(token: Option<&str>) -> Result<reqwest::Client> {
    let mut headers = HeaderMap::new();
    if let Some(token) = token {
        headers.insert(header::AUTHORIZATION, format!("Bearer {token}").parse()?);
    }
    let builder = crate::http::builder().timeout(READY_TIMEOUT).default_headers(headers);
    // Tests share a cluster, but each has its own runtime. A pooled connection is driven by the runtime that
    // opened it, so it would stall while that test blocks, and break when that test ends.
    let builder = builder.pool_max_idle_per_host(0);
    // Do not follow redirects: the client would drop the token when it changes hosts.
    Ok(builder.redirect(reqwest::redirect::Policy::none()).build()?)
}

fn config_text(options: &Options) -> String {
    // A JSON string is also a valid YAML string.
    options.0.iter().map(|(key, value)| format!("{key}: {}\n", Value::from(value.as_str()))).collect()
}
