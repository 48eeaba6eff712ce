//! Measures how many script submissions per second a quorum accepts, and the leader's memory and log size.
//!
//! A majority of JobManagers syncs each submission to disk before it is acknowledged.

use std::{
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering},
    },
    time::{Duration, Instant},
};

use anyhow::{Context as _, Result, anyhow, bail, ensure};
use parking_lot::Mutex;
use reqwest::{Method, StatusCode};
use serde_json::{Value, json};
use thalweg_integration::{
    logs::WithLogs as _,
    processes::{Cluster, ClusterConfig},
};

use crate::report::Report;

/// The cluster has no workers, so this job stays waiting for slots.
const SCRIPT: &str = "CREATE TABLE t (n BIGINT) WITH ('connector' = 'blackhole'); INSERT INTO t VALUES (1);";
/// How many times the job list is fetched to measure its latency.
const LIST_REQUESTS: usize = 11;
/// How long a request is retried, across leader changes.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(60);
/// How long the last cancelled jobs may take to end.
const END_TIMEOUT: Duration = Duration::from_secs(120);
const END_POLL_INTERVAL: Duration = Duration::from_millis(500);
/// The delay before a request is retried on the next JobManager.
const RETRY_DELAY: Duration = Duration::from_millis(20);
/// How many times the leader's memory and log size are sampled.
const SAMPLES: u64 = 20;

/// The load that the benchmark generates.
#[derive(Debug, Clone, Copy)]
pub struct Submissions {
    /// The total number of scripts, across all clients.
    pub scripts: u64,
    /// The number of concurrent clients. Each sends one request at a time.
    pub clients: usize,
    /// Whether to cancel each job right after submitting it.
    pub cancel: bool,
}

/// Submits the scripts to a quorum of three JobManagers.
pub async fn run(mut config: ClusterConfig, workload: Submissions) -> Result<Report> {
    config.members = 3;
    let unlimited = u32::MAX.to_string();
    config.options.0.insert("jobmanager.open-jobs.max".to_owned(), unlimited);
    let history = tempfile::Builder::new().prefix("thalweg-history-").tempdir()?;
    let archive = format!("file://{}", history.path().display());
    config.options.0.insert("jobmanager.archive.fs.dir".to_owned(), archive);
    let cluster = Arc::new(Cluster::start(config).await?);
    let leader = cluster.leader(&[]).await?;
    let addresses: Vec<String> = (0..3).map(|member| cluster.member_address(member)).collect();
    let (sent, acknowledged) = (Arc::new(AtomicU64::new(0)), Arc::new(AtomicU64::new(0)));
    let latencies = Arc::new(Mutex::new(Vec::<Duration>::new()));
    let start = Instant::now();
    let clients: Vec<_> = (0..workload.clients)
        .map(|_| {
            let http = thalweg_integration::http::client();
            let client = Client { addresses: addresses.clone(), member: leader, http, workload };
            tokio::spawn(client.run(sent.clone(), acknowledged.clone(), latencies.clone()))
        })
        .collect();
    let method = format!(
        "{} scripts from {} clients to three JobManagers on one disk{}.",
        workload.scripts,
        workload.clients,
        if workload.cancel { ", each job cancelled at once" } else { "" }
    );
    let columns = ["acknowledged", "s", "per second", "leader memory MB", "leader disk MB"];
    let mut report = Report::new("submissions", &method, &columns);
    let mut sampled = 0;
    while sampled < workload.scripts {
        let next = sampled + workload.scripts.div_ceil(SAMPLES);
        while acknowledged.load(Ordering::Relaxed) < next.min(workload.scripts) {
            if clients.iter().all(tokio::task::JoinHandle::is_finished) {
                // If a client failed, its error is reported when it is joined below.
                break;
            }
            tokio::time::sleep(Duration::from_millis(10)).await;
        }
        if acknowledged.load(Ordering::Relaxed) < next.min(workload.scripts) {
            break;
        }
        sampled = acknowledged.load(Ordering::Relaxed);
        let elapsed = start.elapsed().as_secs_f64();
        let memory =
            cluster.with_job_managers(|nodes| nodes[leader].memory_bytes("VmRSS")).unwrap_or_default();
        let folder = cluster.member_folder_bytes(leader)?;
        let mb = |bytes: u64| format!("{:.1}", bytes as f64 / 1e6);
        let rate = format!("{:.0}", sampled as f64 / elapsed);
        report.row([sampled.to_string(), format!("{elapsed:.1}"), rate, mb(memory), mb(folder)]);
    }
    for client in clients {
        client.await?.with_logs(|| cluster.logs())?;
    }
    let mut latencies = std::mem::take(&mut *latencies.lock());
    latencies.sort_unstable();
    let at = |share: f64| latencies[((latencies.len() - 1) as f64 * share) as usize].as_secs_f64() * 1000.0;
    let (p50, p99) = (at(0.5), at(0.99));
    if workload.cancel {
        wait_until_all_ended(&cluster).await?;
    }
    let mut lists_ms = Vec::new();
    let mut listed = 0;
    for _ in 0..LIST_REQUESTS {
        let list = Instant::now();
        let jobs = cluster.get("/v1/jobs/overview").await?;
        lists_ms.push(list.elapsed().as_secs_f64() * 1000.0);
        listed = jobs["jobs"].as_array().context("the response has no `jobs`")?.len();
    }
    lists_ms.sort_by(f64::total_cmp);
    let list_ms = lists_ms[LIST_REQUESTS / 2];
    let files = std::fs::read_dir(history.path())?.count();
    report.figures = json!({
        "p50 ms": p50, "p99 ms": p99, "jobs listed": listed, "list p50 ms": list_ms, "history files": files,
    });
    eprintln!("{}", report.figures);
    Ok(report)
}

/// Waits until all jobs have ended, so that pending cancellations do not distort the list latency.
async fn wait_until_all_ended(cluster: &Cluster) -> Result<()> {
    let start = Instant::now();
    loop {
        let jobs = cluster.get("/v1/jobs/overview").await?;
        let jobs = jobs["jobs"].as_array().context("the response has no `jobs`")?;
        if jobs.iter().all(|job| job["end-time"] != -1) {
            return Ok(());
        }
        ensure!(start.elapsed() < END_TIMEOUT, "cancelled jobs did not end in time");
        tokio::time::sleep(END_POLL_INTERVAL).await;
    }
}

struct Client {
    addresses: Vec<String>,
    /// The index in `addresses` of the presumed leader.
    member: usize,
    http: reqwest::Client,
    workload: Submissions,
}

impl Client {
    async fn run(
        mut self,
        sent: Arc<AtomicU64>,
        acknowledged: Arc<AtomicU64>,
        latencies: Arc<Mutex<Vec<Duration>>>,
    ) -> Result<()> {
        loop {
            let number = sent.fetch_add(1, Ordering::Relaxed);
            if number >= self.workload.scripts {
                return Ok(());
            }
            let start = Instant::now();
            let body = json!({ "script": SCRIPT, "idempotencyKey": format!("script {number}") });
            let response = self.request(Method::POST, "/v1/sql/jobs", &body).await?;
            latencies.lock().push(start.elapsed());
            let job = response["jobid"].as_str().context("the response has no `jobid`")?;
            if self.workload.cancel {
                self.request(Method::PATCH, &format!("/v1/jobs/{job}?mode=cancel"), &Value::Null).await?;
            }
            acknowledged.fetch_add(1, Ordering::Relaxed);
        }
    }

    /// Sends a request, trying each JobManager in turn because the leader may change. The idempotency key
    /// makes it safe to resend a script.
    async fn request(&mut self, method: Method, path: &str, body: &Value) -> Result<Value> {
        let deadline = Instant::now() + REQUEST_TIMEOUT;
        loop {
            let url = format!("http://{}{path}", self.addresses[self.member]);
            let call = self.http.request(method.clone(), url);
            let call = if body.is_null() { call } else { call.json(body) };
            let problem = match call.send().await {
                Ok(response) if response.status().is_success() => return Ok(response.json().await?),
                Ok(response) if response.status() != StatusCode::SERVICE_UNAVAILABLE => {
                    bail!("{path}: {}: {}", response.status(), response.text().await?);
                }
                Ok(response) => anyhow!("{path}: {}", response.status()),
                Err(error) => error.into(),
            };
            ensure!(Instant::now() < deadline, problem);
            self.member = (self.member + 1) % self.addresses.len();
            tokio::time::sleep(RETRY_DELAY).await;
        }
    }
}
