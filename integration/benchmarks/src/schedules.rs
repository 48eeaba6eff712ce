//! The benchmark and the drill of schedules.

use std::{fs, time::Duration};

use anyhow::{Context as _, Result};
use serde_json::{Value, json};
use thalweg_integration::{
    binary::Binary,
    processes::{Cluster, ClusterConfig},
    schedule_drill::{self, ScheduleDrill, now_ms},
    statistics::quantile,
    wait::until_some,
};

use crate::report::Report;

const SCRIPT: &str = "CREATE TABLE t (n INT) WITH ('connector' = 'blackhole'); INSERT INTO t VALUES (1);";
/// Number of delays that are measured of each kind.
const SAMPLES: usize = 200;
/// Number of ended runs that a schedule keeps.
const RUNS_KEPT: usize = 50;
/// Long enough for every look at a file to have backed off, and for every run to have stored its reason.
const BACK_OFF_TIME: Duration = Duration::from_secs(15);
const COLUMNS: [&str; 4] = ["measurement", "p50", "p99", "max"];

/// The subcommands of `bench schedules`.
#[derive(Debug, clap::Subcommand)]
pub enum Part {
    /// Measures how long after its time, or after its file has come, a run's job is running
    Delay,
    /// Kills leaders under 100 runs a minute, and checks the output of each
    Drill {
        #[arg(long, default_value_t = 10)]
        minutes: u32,
        /// Seed for the fault schedule [default: random]
        #[arg(long)]
        seed: Option<u64>,
    },
}

impl Part {
    /// Runs this benchmark with the given `thalweg` binary.
    pub async fn run(self, binary: Binary) -> Result<Report> {
        let config = ClusterConfig { members: 3, ..ClusterConfig::new(binary, 2, 2) };
        match self {
            Part::Delay => delay(&Cluster::start(config).await?).await,
            Part::Drill { minutes, seed } => drill(config, minutes, seed.unwrap_or_else(rand::random)).await,
        }
    }
}

async fn drill(config: ClusterConfig, minutes: u32, seed: u64) -> Result<Report> {
    let (interval, calm_max) = (Duration::from_secs(6), Duration::from_secs(20));
    let drill = ScheduleDrill { pipelines: 5, interval, times: minutes * 10, calm_max, seed };
    let outcome = schedule_drill::run(config, drill).await.with_context(|| format!("--seed {seed}"))?;
    let method = format!("Three JobManagers, seed {seed}; each run committed one output, after its input.");
    let mut report = Report::new("kill -9 of the leader of schedules", &method, &["runs", "kills"]);
    report.row([outcome.runs.to_string(), outcome.kills.to_string()]);
    report.figures = json!({ "seed": seed, "outcome": outcome });
    Ok(report)
}

async fn delay(cluster: &Cluster) -> Result<Report> {
    let folder = tempfile::tempdir()?;
    let file = |index: usize| folder.path().join(index.to_string());
    for index in 0..SAMPLES {
        cluster.post("/v1/schedules", &daily(index, &file(index).to_string_lossy())).await?;
        let request = json!({ "from": "2020-01-01", "to": "2020-01-01" });
        cluster.post(&format!("/v1/schedules/s{index}/backfill"), &request).await?;
    }
    tokio::time::sleep(BACK_OFF_TIME).await;

    let mut written = Vec::new();
    for index in 0..SAMPLES {
        fs::write(file(index), "")?;
        written.push(now_ms());
        tokio::time::sleep(Duration::from_millis(137)).await;
    }
    let mut after_file = Vec::new();
    for (index, written_ms) in written.into_iter().enumerate() {
        after_file.push(starts(cluster, &format!("s{index}"), 1).await?[0].1 - written_ms as f64);
    }
    let after_time = delays_after_time(cluster).await?;

    let method = format!("Three JobManagers, until the job is `RUNNING`, {SAMPLES} runs each.");
    let mut report = Report::new("Start delay of scheduled runs", &method, &COLUMNS);
    add_row(&mut report, "ms after the scheduled time", &after_time);
    add_row(&mut report, "ms after the file", &after_file);
    Ok(report)
}

/// Runs four schedules every second, a quarter of a second apart.
async fn delays_after_time(cluster: &Cluster) -> Result<Vec<f64>> {
    let (first, count) = (now_ms() + 2_000, SAMPLES / RUNS_KEPT);
    for index in 0..count {
        let start = first + (index * 1_000 / count) as u64;
        let (name, end) = (format!("timed{index}"), start + (RUNS_KEPT as u64 - 1) * 1_000);
        let schedule = json!({
            "name": name, "script": SCRIPT, "every": "1 s", "start": start, "end": end, "overlap": "allow",
        });
        cluster.post("/v1/schedules", &schedule).await?;
    }
    let mut delays = Vec::new();
    for index in 0..count {
        let starts = starts(cluster, &format!("timed{index}"), RUNS_KEPT).await?;
        delays.extend(starts.into_iter().map(|(scheduled, running)| running - scheduled));
    }
    Ok(delays)
}

/// Waits for `count` finished runs, and returns the scheduled time of each and when its job was running.
async fn starts(cluster: &Cluster, name: &str, count: usize) -> Result<Vec<(f64, f64)>> {
    let finished = async || {
        let mut runs = cluster.get(&format!("/v1/schedules/{name}/runs")).await?;
        let mut runs: Vec<Value> = serde_json::from_value(runs["runs"].take())?;
        runs.retain(|run| run["status"] == "FINISHED");
        Ok((runs.len() == count).then_some(runs))
    };
    let mut starts = Vec::new();
    for run in until_some(&format!("the runs of `{name}`"), finished).await? {
        let job = cluster.get(&format!("/v1/jobs/{}", run["jobs"][0].as_str().context("no job")?)).await?;
        let running = job["timestamps"]["RUNNING"].as_f64().filter(|ms| *ms > 0.0);
        starts
            .push(run["scheduledTime"].as_f64().zip(running).with_context(|| format!("no times in {job}"))?);
    }
    Ok(starts)
}

/// Returns a daily schedule that waits for `file`. No two are due in the same second, and none within six hours.
fn daily(index: usize, file: &str) -> Value {
    const DAY_MS: u64 = 86_400_000;
    let start = (now_ms() / 3_600_000 * 3_600_000 + DAY_MS / 3 + index as u64 * 1_000) % DAY_MS;
    let when = [json!({ "kind": "exists", "path": file })];
    json!({ "name": format!("s{index}"), "script": SCRIPT, "every": "1 d", "start": start, "when": when })
}

fn add_row(report: &mut Report, what: &str, numbers: &[f64]) {
    let quantiles = [0.5, 0.99, 1.0].map(|share| quantile(numbers, share));
    report.row([what.to_owned()].into_iter().chain(quantiles.map(|number| format!("{number:.2}"))));
    report.figures[what] = json!(quantiles);
}
