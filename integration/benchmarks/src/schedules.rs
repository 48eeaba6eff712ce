//! The benchmarks and the drill of schedules.

use std::{
    fs,
    time::{Duration, Instant},
};

use anyhow::{Context as _, Result, ensure};
use futures::{StreamExt as _, TryStreamExt as _, stream};
use serde_json::{Value, json};
use thalweg_integration::{
    binary::Binary,
    processes::{Cluster, ClusterConfig},
    schedule_drill::{self, ScheduleDrill, now_ms},
    statistics::quantile,
    wait::{until, until_some},
};
use thalweg_scheduler::{
    clock::Timestamp,
    schedules::{Command, DueQueue, Schedule, ScheduleAction, Schedules},
};

use crate::report::Report;

const SCRIPT: &str = "CREATE TABLE t (n INT) WITH ('connector' = 'blackhole'); INSERT INTO t VALUES (1);";
/// Number of delays that are measured of each kind.
const SAMPLES: usize = 200;
/// Number of ended runs that a schedule keeps.
const RUNS_KEPT: usize = 50;
const REQUESTS_AT_ONCE: usize = 64;
const COLUMNS: [&str; 4] = ["measurement", "p50", "p99", "max"];

/// The subcommands of `bench schedules`.
#[derive(Debug, clap::Subcommand)]
pub enum Part {
    /// Measures how long after its time, or after its file has come, a run's job is running
    Delay {
        /// Number of other runs that wait meanwhile, each for a file of its own
        #[arg(long, default_value_t = 0)]
        waiting: usize,
        /// Puts each awaited file into a folder of its own, so that no listing is shared
        #[arg(long)]
        apart: bool,
    },
    /// Measures the list, the search for the next run and the memory of many schedules with 20 past runs each
    Scale {
        #[arg(long, default_value_t = 50_000)]
        schedules: usize,
    },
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
            Part::Delay { waiting, apart } => delay(&Cluster::start(config).await?, waiting, apart).await,
            Part::Scale { schedules } => scale(&Cluster::start(config).await?, schedules).await,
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

async fn delay(cluster: &Cluster, waiting: usize, apart: bool) -> Result<Report> {
    let folder = tempfile::tempdir()?;
    let folder_of = |index: usize| folder.path().join(if apart { index } else { 0 }.to_string());
    let file = |index: usize| folder_of(index).join(index.to_string());
    let definitions = (0..SAMPLES + waiting).map(|index| daily(index, &file(index).to_string_lossy()));
    apply(cluster, definitions.collect()).await?;
    let backfill = async |index| backfill(cluster, index, "2020-01-01").await;
    stream::iter(0..SAMPLES + waiting)
        .map(backfill)
        .buffer_unordered(REQUESTS_AT_ONCE)
        .try_collect::<()>()
        .await?;

    let leader = cluster.leader(&[]).await?;
    let cpu_time = || cluster.with_job_managers(|nodes| nodes[leader].cpu_time()).context("no CPU time");
    // Long enough for every look to have backed off, and for every run to have stored its reason.
    tokio::time::sleep(Duration::from_secs(5 + waiting as u64 / 200)).await;
    let (before, idle) = (cpu_time()?, Duration::from_secs(10));
    tokio::time::sleep(idle).await;
    let busy = (cpu_time()? - before).div_duration_f64(idle);

    let mut written = Vec::new();
    for index in 0..SAMPLES {
        fs::create_dir_all(folder_of(index))?;
        fs::write(file(index), "")?;
        written.push(now_ms());
        tokio::time::sleep(Duration::from_millis(137)).await;
    }
    let mut after_file = Vec::new();
    for (index, written_ms) in written.into_iter().enumerate() {
        after_file.push(starts(cluster, &format!("s{index}"), 1).await?[0].1 - written_ms as f64);
    }
    let after_time = delays_after_time(cluster).await?;

    let method = format!(
        "Three JobManagers, until the job is `RUNNING`, {SAMPLES} runs each, beside {waiting} that wait. While \
         all runs waited, the leader used {:.0} % of a core.",
        busy * 100.0
    );
    let mut report = Report::new("Start delay of scheduled runs", &method, &COLUMNS);
    add_row(&mut report, "ms after the scheduled time", &after_time);
    add_row(&mut report, "ms after the file", &after_file);
    report.figures["leader_cores"] = json!(busy);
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

/// The past runs are backfills that are cancelled while they wait. A million jobs would take hours.
async fn scale(cluster: &Cluster, count: usize) -> Result<Report> {
    let folder = tempfile::tempdir()?;
    let never = folder.path().join("never");
    let definitions: Vec<_> = (0..count).map(|index| daily(index, &never.to_string_lossy())).collect();
    let searches = next_run_searches(&definitions)?;
    apply(cluster, definitions).await?;
    let add_runs = async |index| {
        backfill(cluster, index, "2020-01-20").await?;
        cluster.post(&format!("/v1/schedules/s{index}/cancel"), &json!({})).await
    };
    let began = Instant::now();
    stream::iter(0..count).map(add_runs).buffer_unordered(REQUESTS_AT_ONCE).try_collect::<()>().await?;
    let adding_s = began.elapsed().as_secs();
    until("a leader", async || Ok(cluster.get("/v1/schedules/s0").await?["ends"]["CANCELED"] == 20)).await?;

    let (leader, mut pages) = (cluster.leader(&[]).await?, Vec::new());
    for page in 0..SAMPLES {
        let began = Instant::now();
        let path = format!("/v1/schedules?limit=100&after=s{}", page * count / SAMPLES);
        let list = cluster.get_from(leader, &path).await?;
        pages.push(began.elapsed().as_secs_f64() * 1e3);
        ensure!(list["schedules"][0]["newest"]["status"] == "CANCELED", "{path}: {list}");
    }
    let memory = |name| cluster.with_job_managers(|nodes| nodes[leader].memory_bytes(name));
    let (resident, peak) = memory("VmRSS").zip(memory("VmHWM")).context("the leader has ended")?;
    let method = format!(
        "Three JobManagers, {count} schedules with {} past runs, added in {adding_s} s. The leader holds {} \
         MB, and at most {} MB.",
        count * 20,
        resident >> 20,
        peak >> 20
    );
    let mut report = Report::new("Many schedules", &method, &COLUMNS);
    add_row(&mut report, "ms to find the next run", &searches);
    add_row(&mut report, "ms for a page of 100", &pages);
    report.figures["leader_bytes"] = json!({ "resident": resident, "peak": peak });
    Ok(report)
}

/// Times the leader's due queue in this process: from the wake-up to the proposal for the schedule that is due.
fn next_run_searches(definitions: &[Value]) -> Result<Vec<f64>> {
    let save: Vec<Schedule> = serde_json::from_value(definitions.into())?;
    let (mut schedules, mut due_queue, now) = (Schedules::default(), DueQueue::default(), Timestamp::wall());
    let apply = Command::Apply { save, remove: Vec::new(), by: String::new(), paused: false, at: now };
    schedules.apply(apply)?.schedules.iter().for_each(|name| due_queue.look_at(name));
    let mut searches = Vec::new();
    while searches.len() < SAMPLES.min(definitions.len()) {
        let began = Instant::now();
        let due = due_queue.deadline().context("nothing is due")?.max(now);
        let todo = due_queue.due(&schedules, due);
        let took_ms = began.elapsed().as_secs_f64() * 1e3;
        let fires = todo.into_iter().filter_map(|todo| match todo {
            ScheduleAction::Propose(fire @ Command::Fire { .. }) => Some(fire),
            _ => None,
        });
        for fire in fires {
            searches.push(took_ms);
            schedules.apply(fire)?;
        }
    }
    Ok(searches)
}

/// Returns a daily schedule that waits for `file`. No two are due in the same second, and none within six hours.
fn daily(index: usize, file: &str) -> Value {
    const DAY_MS: u64 = 86_400_000;
    let start = (now_ms() / 3_600_000 * 3_600_000 + DAY_MS / 3 + index as u64 * 1_000) % DAY_MS;
    let when = [json!({ "kind": "exists", "path": file })];
    json!({ "name": format!("s{index}"), "script": SCRIPT, "every": "1 d", "start": start, "when": when })
}

async fn apply(cluster: &Cluster, definitions: Vec<Value>) -> Result<()> {
    for some in definitions.chunks(1_000) {
        cluster.patch("/v1/schedules", &json!({ "schedules": some })).await?;
    }
    Ok(())
}

async fn backfill(cluster: &Cluster, index: usize, last_day: &str) -> Result<()> {
    let request = json!({ "from": "2020-01-01", "to": last_day, "concurrency": 20 });
    cluster.post(&format!("/v1/schedules/s{index}/backfill"), &request).await
}

fn add_row(report: &mut Report, what: &str, numbers: &[f64]) {
    let quantiles = [0.5, 0.99, 1.0].map(|share| quantile(numbers, share));
    report.row([what.to_owned()].into_iter().chain(quantiles.map(|number| format!("{number:.2}"))));
    report.figures[what] = json!(quantiles);
}
