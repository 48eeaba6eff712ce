//! The benchmarks on Mesos. Each starts its own test master.

use std::{
    fs::{self, Permissions},
    os::unix::fs::PermissionsExt as _,
    path::PathBuf,
    time::Duration,
};

use anyhow::{Context as _, Result, ensure};
use chrono::Utc;
use serde_json::json;
use thalweg_integration::{
    binary::Binary, container_drill::mesos::Fault, mesos::Mesos, node, wait::until, yarn::stripped,
};
use thalweg_test_mesos::TaskReport;

use crate::{container_drill::Schedule, report::Report};

/// An agent's 99 ports are enough for these and a JobManager.
const WORKERS_PER_AGENT: usize = 40;
const IDLE_TIME: Duration = Duration::from_secs(10);

/// The subcommands of `bench mesos`.
#[derive(Debug, clap::Subcommand)]
pub enum Part {
    /// Measures how long a session takes to start many workers, and its leader's CPU time
    Scale {
        #[arg(long, default_value_t = 1_000)]
        tasks: usize,
        /// Starts `sleep` in place of each worker, which measures only offers and launches
        #[arg(long)]
        light: bool,
    },
    /// Injects faults during a batch job and a stream, and checks every row
    Drill {
        #[command(flatten)]
        schedule: Schedule<Fault>,
        /// Fails the drill if an offer is unanswered for longer
        #[arg(long, default_value_t = 1_000)]
        offer_deadline_ms: u64,
    },
}

impl Part {
    /// Runs this benchmark with the given `thalweg` binary.
    pub async fn run(self, binary: &Binary) -> Result<Report> {
        match self {
            Self::Scale { tasks, light } => scale(binary, tasks, light).await,
            Self::Drill { schedule, offer_deadline_ms } => schedule.run(binary, offer_deadline_ms).await,
        }
    }
}

async fn scale(binary: &Binary, workers: usize, is_light: bool) -> Result<Report> {
    let agents = workers.div_ceil(WORKERS_PER_AGENT).max(3).to_string();
    let resources = format!("cpus:{};mem:4194304;disk:100000", WORKERS_PER_AGENT + 1);
    let flags = ["--agents", &agents, "--resources", &resources, "--allocation-interval-ms", "1000"];
    let mesos = Mesos::start(binary, &[&flags[..], &["--retry-interval-ms", "10000"]].concat()).await?;
    let slots = format!("-Dslotmanager.number-of-slots.min={workers}");
    let program = format!(
        "-Dmesos.resourcemanager.tasks.binary={}",
        write_wrapper(binary, &mesos, is_light)?.display()
    );

    let start_ms = Utc::now().timestamp_millis();
    let session =
        mesos.start_session("scale", &["-Dtaskmanager.numberOfTaskSlots=1", &slots, &program]).await?;
    let address = session.leader().await?;
    let is_complete = async || {
        Ok(match is_light {
            true => mesos.master().started_tasks().await? >= session.job_managers.len() + workers,
            false => session.get("/v1/overview").await?["taskmanagers"] == workers,
        })
    };
    mesos.explain(until("all workers", is_complete).await).await?;
    let complete_ms = Utc::now().timestamp_millis();

    let state = mesos.report().await?;
    let (launched, members): (Vec<_>, Vec<_>) =
        state.tasks.iter().partition(|task| task.name.ends_with("worker"));
    let is_leader =
        |task: &&TaskReport| address.starts_with(&format!("{}:", state.agents[task.agent].hostname));
    let leader = members.into_iter().find(is_leader).and_then(|task| task.pid).context("no task leads")?;
    let leader_cpu = || node::cpu_time(leader).context("the leader has exited");
    let starting_cpu = leader_cpu()?;
    tokio::time::sleep(IDLE_TIME).await;
    let idle_cpu = leader_cpu()? - starting_cpu;
    let leader_bytes = node::memory_bytes(leader, "VmHWM").context("the leader has exited")?;
    ensure!(session.leader().await? == address, "the leader changed, so its CPU time is incomplete");
    ensure!(launched.len() == workers, "{} tasks were launched for {workers} workers", launched.len());
    session.stop().await?;

    let seconds = |time_ms: i64| (time_ms - start_ms) as f64 / 1_000.0;
    let last = |time: fn(&TaskReport) -> Option<u64>| launched.iter().filter_map(|task| time(task)).max();
    let mut figures = vec![
        ("all accepted s", seconds(last(|task| Some(task.accepted_ms)).unwrap_or_default() as i64)),
        ("all started s", seconds(last(|task| task.started_ms).unwrap_or_default() as i64)),
        ("longest offer wait s", state.offer_wait_ms_max as f64 / 1_000.0),
        ("leader CPU s", starting_cpu.as_secs_f64()),
        ("idle leader % of a core", 100.0 * idle_cpu.div_duration_f64(IDLE_TIME)),
        ("leader peak MB", (leader_bytes >> 20) as f64),
    ];
    if !is_light {
        figures.insert(2, ("all registered s", seconds(complete_ms)));
    }
    let kind =
        if is_light { "`sleep` processes in place of workers" } else { "workers at the lowest priority" };
    let method = format!(
        "Three JobManagers and {workers} {kind}, on {agents} agents of the test master that have the \
         binary. Times count from the start of `thalweg mesos start`."
    );
    let columns: Vec<_> = figures.iter().map(|(name, _)| *name).collect();
    let mut report = Report::new("A large Mesos session", &method, &columns);
    report.row(figures.iter().map(|(_, value)| format!("{value:.2}")));
    report.figures = figures.into_iter().map(|(name, value)| (name, json!(value))).collect();
    Ok(report)
}

/// Real agents have cores of their own. Here the workers must give way, or their start deposes the leader.
fn write_wrapper(binary: &Binary, mesos: &Mesos, is_light: bool) -> Result<PathBuf> {
    let (path, thalweg) = (mesos.folder().join("thalweg"), stripped(&binary.path)?);
    let thalweg = format!("'{}' \"$@\"", thalweg.display());
    let worker = if is_light { "sleep 3600" } else { &thalweg };
    fs::write(
        &path,
        format!("#!/bin/sh\n[ \"$1\" = worker ] && exec nice -n 19 {worker}\nexec {thalweg}\n"),
    )?;
    fs::set_permissions(&path, Permissions::from_mode(0o755))?;
    Ok(path)
}
