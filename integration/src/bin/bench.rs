//! The command line for benchmarks and drills. Prints Markdown tables, and writes JSON with `--json FILE`.
//!
//! Clusters use the `thalweg` binary in the same directory, so build both with one profile, as `make bench`
//! does.

use std::{
    io::{self, Write as _},
    path::PathBuf,
    process::ExitCode,
    time::Duration,
};

use anyhow::{Context as _, Result};
use clap::{Args, Parser, Subcommand};
use thalweg::large_buffers::LargeBuffers;
use thalweg_graph::Options;
use thalweg_integration::{
    batch_drill::{self, BatchDrill},
    bench::{
        self,
        engine::{Engine, Workload},
        report::{self, Report},
        submissions::Submissions,
        window_latency::WindowLatency,
    },
    binary::binary,
    container_drill,
    exactly_once::{self, ExactlyOnceDrill, Fault},
    network_drill::{self, Fault as NetworkFault, NetworkDrill},
    nexmark,
    processes::ClusterConfig,
    quorum_drill::{self, Fault as QuorumFault, QuorumDrill},
    stream_drill::{self, SourceRows, StreamDrill},
    tpch::{QUERIES, Scale},
    tpch_data,
};

/// The same allocator as in the `thalweg` binary.
#[global_allocator]
static ALLOCATOR: LargeBuffers = LargeBuffers;

/// Runs Thalweg's benchmarks and fault drills
#[derive(Debug, Parser)]
struct Cli {
    /// Writes the figures to this file as JSON
    #[arg(long, global = true, value_name = "FILE")]
    json: Option<PathBuf>,

    #[command(subcommand)]
    command: Command,
}

#[derive(Debug, Subcommand)]
enum Command {
    /// Generates TPC-H data and prints its directory
    Data {
        #[arg(long, default_value = "1", value_parser = scale)]
        scale: Scale,
    },
    /// Compares embedded Thalweg with DataFusion and DuckDB on TPC-H (`make duckdb` installs DuckDB)
    Tpch {
        #[command(flatten)]
        workload: WorkloadArgs,
        #[arg(long, default_value_t = 3)]
        rounds: u32,
        #[arg(long, value_delimiter = ',', default_values_t = [Engine::Thalweg, Engine::Datafusion, Engine::Duckdb])]
        engines: Vec<Engine>,
    },
    /// Compares TPC-H on two worker processes, each with `threads / 2` slots, with the embedded engine
    Cluster {
        #[command(flatten)]
        workload: WorkloadArgs,
        #[arg(long, default_value_t = 3)]
        rounds: u32,
    },
    /// Measures the latency of a small query on a warm cluster
    Latency {
        #[arg(long, default_value_t = 200)]
        repetitions: u32,
    },
    /// Measures the scheduling overhead per task, with tasks that do nothing
    Scheduling {
        #[arg(long, value_delimiter = ',', default_values_t = [100, 1_000, 2_000, 10_000])]
        tasks: Vec<u32>,
    },
    /// Measures the startup time and idle memory of a JobManager and a worker
    Startup {
        #[arg(long, default_value_t = 11)]
        repetitions: u32,
    },
    /// Measures the Nexmark queries, in streaming mode if it supports them
    Nexmark(NexmarkArgs),
    /// Measures an updating count with checkpoints whose state is larger than the worker's memory
    State {
        /// Number of distinct keys; must be a power of ten
        #[arg(long, default_value_t = 100_000_000)]
        keys: u64,
        /// Sets a Thalweg option, as `key=value`
        #[arg(short = 'D', value_parser = option)]
        define: Vec<(String, String)>,
    },
    /// Kills workers at random times during batch jobs and checks the results
    Kill {
        #[arg(long, default_value = "0.1", value_parser = scale)]
        scale: Scale,
        #[arg(long, default_value_t = 20)]
        kills: u32,
        /// Seed for the fault schedule [default: random]
        #[arg(long)]
        seed: Option<u64>,
    },
    /// Kills workers at random times during checkpointed streaming jobs and checks every row
    StreamKill {
        #[arg(long, default_value_t = 20_000_000)]
        rows: u64,
        #[arg(long, default_value_t = 20)]
        jobs: u32,
        /// Number of workers to kill per job
        #[arg(long, default_value_t = 3)]
        kills: u32,
        /// Seed for the fault schedule [default: random]
        #[arg(long)]
        seed: Option<u64>,
        /// URL of the checkpoint directory [default: a temporary directory]
        #[arg(long)]
        checkpoints: Option<String>,
    },
    /// Injects faults into three JobManagers during streaming jobs, and checks rows and restarts
    Quorum {
        #[arg(long, default_value_t = 20_000_000)]
        rows: u64,
        /// Rate limit of the source [default: unlimited]
        #[arg(long)]
        rows_per_second: Option<u64>,
        #[arg(long, default_value_t = 25)]
        jobs: u32,
        /// Number of faults per job
        #[arg(long, default_value_t = 4)]
        faults: u32,
        /// Injects only one kind of fault: `kill -9` of the leader
        #[arg(long)]
        leader_only: bool,
        /// Seed for the fault schedule [default: random]
        #[arg(long)]
        seed: Option<u64>,
    },
    /// Partitions the network and kills, pauses and restarts processes during streaming and batch jobs
    Network {
        /// Total number of faults to inject
        #[arg(long, default_value_t = 100)]
        faults: usize,
        /// Maximum number of faults per streaming job
        #[arg(long, default_value_t = 10)]
        faults_per_job: usize,
        /// Kinds of fault to inject [default: all]
        #[arg(long, value_delimiter = ',')]
        kinds: Vec<NetworkFault>,
        /// Maximum duration of a network partition or process pause
        #[arg(long, default_value_t = 8)]
        seconds: u64,
        /// Seed for the fault schedule [default: random]
        #[arg(long)]
        seed: Option<u64>,
    },
    /// Measures the load that many workers and tasks put on the control plane
    Scale {
        #[arg(long, value_delimiter = ',', default_values_t = [10, 100, 1_000, 5_000])]
        workers: Vec<u32>,
        #[arg(long, default_value_t = 100_000)]
        tasks: u32,
    },
    /// Measures how many scripts per second three JobManagers accept and sync to disk
    Submissions {
        #[arg(long, default_value_t = 10_000)]
        scripts: u64,
        #[arg(long, default_value_t = 64)]
        clients: usize,
        /// Cancels each job right after submitting it
        #[arg(long)]
        cancel: bool,
    },
    /// Measures the latency from a window's end to its result in Kafka, with and without checkpoints
    WindowLatency {
        /// Records to produce per second
        #[arg(long, default_value_t = 100_000)]
        rate: u64,
        /// How long to measure each setting, after a warm-up
        #[arg(long, default_value_t = 60)]
        seconds: u64,
        /// Length of a window. Each window is one sample
        #[arg(long, default_value_t = 200, value_parser = clap::value_parser!(u64).range(1..100_000))]
        window_ms: u64,
    },
    /// Measures checkpoint duration under backpressure from a slow sink
    Backpressure {
        /// Factor by which the sink is slowed down
        #[arg(long, default_value_t = 20)]
        slower: u64,
    },
    /// Measures how long a streaming job takes to regain full speed after `kill -9` of a worker
    Recovery {
        /// State size at which the worker is killed
        #[arg(long, default_value_t = 1024)]
        state_mb: u64,
        /// Number of distinct keys
        #[arg(long, default_value_t = 60_000_000)]
        keys: u64,
    },
    /// Checks exactly-once output to Kafka and files while processes and connections fail
    ExactlyOnce {
        #[arg(long, default_value_t = 2_000_000)]
        records: u64,
        /// Total number of faults to inject
        #[arg(long, default_value_t = 200)]
        faults: u32,
        /// Maximum number of faults per job
        #[arg(long, default_value_t = 10)]
        faults_per_job: usize,
        /// Kinds of fault to inject
        #[arg(long, value_delimiter = ',', default_values_t = Fault::ALL)]
        kinds: Vec<Fault>,
        /// Seed for the fault schedule [default: random]
        #[arg(long)]
        seed: Option<u64>,
    },
    /// Measures schedules, or kills their leaders
    #[command(subcommand)]
    Schedules(bench::schedules::Part),
    /// Measures Thalweg on a real YARN cluster, or injects faults there
    #[command(subcommand)]
    Yarn(bench::yarn::Part),
    /// Measures Thalweg on the test master for Mesos, or injects faults there
    #[command(subcommand)]
    Mesos(bench::mesos::Part),
    /// Injects faults on a real Kubernetes during a batch job and a stream, and checks every row (needs root)
    KubernetesDrill(bench::container_drill::Schedule<container_drill::kubernetes::Fault>),
    /// Compares the time to an application's first row on a real Kubernetes with that of a bare pod (needs root)
    Kubernetes {
        #[arg(long, default_value_t = 9)]
        repetitions: usize,
    },
    /// Runs TPC-H on one engine in this process; used by `tpch` and `cluster`
    #[command(hide = true)]
    Engine {
        engine: Engine,
        #[command(flatten)]
        workload: WorkloadArgs,
    },
    /// Runs one Nexmark query in this process; used by `nexmark`
    #[command(hide = true)]
    NexmarkQuery(NexmarkArgs),
}

#[derive(Debug, Args)]
struct NexmarkArgs {
    /// Queries to run, such as `q0`; `events` reads all columns of all events [default: all]
    #[arg(long, value_delimiter = ',')]
    queries: Vec<String>,
    /// Events per query [default: 10 million, or 3 million for heavy queries]
    #[arg(long)]
    events: Option<u64>,
    #[arg(long, default_value_t = 2)]
    parallelism: u32,
    /// Sets a Thalweg option, as `key=value`
    #[arg(short = 'D', value_parser = option)]
    define: Vec<(String, String)>,
}

impl NexmarkArgs {
    fn workload(self) -> bench::nexmark::Workload {
        let all = std::iter::once(nexmark::ALL_COLUMNS.to_owned()).chain(nexmark::queries());
        let queries = if self.queries.is_empty() { all.collect() } else { self.queries };
        let options: Options = self.define.into_iter().collect();
        bench::nexmark::Workload { queries, events: self.events, parallelism: self.parallelism, options }
    }
}

#[derive(Debug, Args)]
struct WorkloadArgs {
    #[arg(long, default_value = "1", value_parser = scale)]
    scale: Scale,
    /// Directory of the `TABLE.parquet` files [default: generated in the cache directory]
    #[arg(long)]
    folder: Option<PathBuf>,
    #[arg(long, default_value_t = 2)]
    threads: u32,
    /// Query numbers to run [default: all]
    #[arg(long, value_delimiter = ',')]
    queries: Vec<u32>,
    /// Sets a Thalweg option, as `key=value`
    #[arg(short = 'D', value_parser = option)]
    define: Vec<(String, String)>,
}

impl WorkloadArgs {
    fn workload(self) -> Result<Workload> {
        let folder = match self.folder {
            Some(folder) => folder,
            None => tpch_data::folder(self.scale)?,
        };
        let queries = if self.queries.is_empty() { QUERIES.collect() } else { self.queries };
        let options: Options = self.define.into_iter().collect();
        Ok(Workload { scale: self.scale, folder, threads: self.threads, queries, options })
    }
}

fn scale(text: &str) -> Result<Scale, String> {
    Scale::parse(text).ok_or_else(|| "expected 0.01, 0.1 or 1; only these have reference answers".to_owned())
}

fn option(text: &str) -> Result<(String, String), String> {
    let (key, value) = text.split_once('=').ok_or("expected `key=value`")?;
    Ok((key.to_owned(), value.to_owned()))
}

fn main() -> Result<ExitCode> {
    let Cli { json, command } = Cli::parse();
    let report = match command {
        Command::Data { scale } => {
            writeln!(io::stdout(), "{}", tpch_data::folder(scale)?.display())?;
            return Ok(ExitCode::SUCCESS);
        }
        Command::Engine { engine, workload } => {
            bench::engine::run_in_process(engine, &workload.workload()?)?;
            return Ok(ExitCode::SUCCESS);
        }
        Command::NexmarkQuery(arguments) => {
            bench::nexmark::run_in_process(&arguments.workload())?;
            return Ok(ExitCode::SUCCESS);
        }
        Command::Tpch { workload, rounds, engines } => {
            bench::tpch::run(&engines, &workload.workload()?, rounds)?
        }
        Command::Nexmark(arguments) => bench::nexmark::run(&arguments.workload())?,
        command => on_cluster(command)?,
    };
    report.print(json.as_deref())?;
    Ok(ExitCode::SUCCESS)
}

#[tokio::main]
async fn on_cluster(command: Command) -> Result<Report> {
    let binary = binary();
    match command {
        Command::Cluster { workload, rounds } => {
            // The two workers together need a slot per subtask, so that all subtasks run at once.
            let slots = workload.threads.div_ceil(2);
            bench::cluster::run(ClusterConfig::new(binary, 2, slots), &workload.workload()?, rounds).await
        }
        Command::Latency { repetitions } => {
            bench::latency::run(ClusterConfig::new(binary, 1, 1), repetitions).await
        }
        Command::Scheduling { tasks } => bench::scheduling::run(&tasks).await,
        Command::Startup { repetitions } => {
            bench::startup::run(ClusterConfig::new(binary, 1, 1), repetitions).await
        }
        Command::State { keys, define } => {
            let workload = bench::state::Workload { keys, options: define.into_iter().collect() };
            bench::state::run(ClusterConfig::new(binary, 1, bench::state::PARALLELISM), &workload).await
        }
        Command::Kill { scale, kills, seed } => {
            let drill = BatchDrill { scale, kills, seed: seed.unwrap_or_else(rand::random) };
            kill(ClusterConfig::new(binary, batch_drill::WORKERS, batch_drill::SLOTS), drill).await
        }
        Command::StreamKill { rows, jobs, kills, seed, checkpoints } => {
            let seed = seed.unwrap_or_else(rand::random);
            let drill = StreamDrill { rows, jobs, kills, seed, checkpoints };
            let config = ClusterConfig::new(binary, stream_drill::WORKERS, stream_drill::SLOTS);
            stream_kill(config, drill).await
        }
        Command::Quorum { rows, rows_per_second, jobs, faults, leader_only, seed } => {
            let rows = SourceRows { count: rows, per_second: rows_per_second };
            let seed = seed.unwrap_or_else(rand::random);
            let kinds = if leader_only { vec![QuorumFault::KillLeader] } else { QuorumFault::ALL.to_vec() };
            let drill = QuorumDrill { rows, jobs, faults, kinds, seed };
            let config = ClusterConfig::new(binary, quorum_drill::WORKERS, quorum_drill::SLOTS);
            quorum(config, drill).await
        }
        Command::Network { faults, faults_per_job, kinds, seconds, seed } => {
            let seed = seed.unwrap_or_else(rand::random);
            let kinds = if kinds.is_empty() { NetworkFault::all(true) } else { kinds };
            let time_max = Duration::from_secs(seconds.max(1));
            let drill = NetworkDrill { faults, faults_per_job, kinds, time_max, seed };
            network(ClusterConfig::new(binary, network_drill::WORKERS, network_drill::SLOTS), drill).await
        }
        Command::Scale { workers, tasks } => bench::scale::run(&workers, tasks).await,
        Command::Submissions { scripts, clients, cancel } => {
            let workload = Submissions { scripts, clients, cancel };
            bench::submissions::run(ClusterConfig::new(binary, 0, 1), workload).await
        }
        Command::WindowLatency { rate, seconds, window_ms } => {
            let workload = WindowLatency { rate, seconds, window_ms };
            bench::window_latency::run(ClusterConfig::new(binary, 1, 2), workload).await
        }
        Command::Backpressure { slower } => {
            bench::backpressure::run(ClusterConfig::new(binary, 1, 2), slower).await
        }
        Command::Recovery { state_mb, keys } => {
            bench::recovery::run(ClusterConfig::new(binary, bench::recovery::WORKERS, 1), state_mb, keys)
                .await
        }
        Command::ExactlyOnce { records, faults, faults_per_job, kinds, seed } => {
            let seed = seed.unwrap_or_else(rand::random);
            let drill = ExactlyOnceDrill { records, faults, faults_per_job, kinds, seed };
            let config = ClusterConfig::new(binary, exactly_once::WORKERS, exactly_once::SLOTS);
            exactly_once_drill(config, drill).await
        }
        Command::Schedules(part) => part.run(binary).await,
        Command::Yarn(part) => part.run(&binary.path).await,
        Command::Mesos(part) => part.run(&binary).await,
        Command::KubernetesDrill(schedule) => schedule.run(&binary).await,
        Command::Kubernetes { repetitions } => bench::kubernetes::run(&binary.path, repetitions).await,
        _ => unreachable!("the other commands need no cluster"),
    }
}

async fn stream_kill(config: ClusterConfig, drill: StreamDrill) -> Result<Report> {
    let seed = drill.seed;
    let method =
        format!("{} rows per job, three workers, seed {seed}; every row arrived exactly once.", drill.rows);
    let columns = ["killed after ms", "restarts", "undisturbed ms", "total ms", "rows verified"];
    let mut report = Report::new("kill -9 of workers of a stream", &method, &columns);
    let jobs = stream_drill::run(config, drill, |job| eprintln!("{job:?}")).await;
    let jobs = jobs.with_context(|| format!("--seed {seed}"))?;
    for job in &jobs {
        let kills: Vec<String> = job.kills_after_ms.iter().map(u64::to_string).collect();
        let numbers = [job.restarts, job.undisturbed_ms, job.total_ms, job.rows as u64];
        report.row([kills.join(", ")].into_iter().chain(numbers.map(|number| number.to_string())));
    }
    report.figures = serde_json::json!({ "seed": seed, "jobs": jobs });
    Ok(report)
}

async fn quorum(config: ClusterConfig, drill: QuorumDrill) -> Result<Report> {
    let seed = drill.seed;
    let method = format!(
        "{} rows per job, three JobManagers, three workers, checkpoints every 100 ms, seed {seed}; every row arrived exactly once, and no task \
         restarted unless a worker was affected. Failover is from the fault until a majority confirms the next leader over REST; gaps \
         are the longest intervals between commits of output files.",
        drill.rows.count
    );
    let columns = [
        "faults, at ms",
        "failover ms",
        "restarts",
        "undisturbed ms",
        "total ms",
        "undisturbed gap ms",
        "gap ms",
        "rows verified",
    ];
    let mut report = Report::new("faults of a quorum of JobManagers", &method, &columns);
    let jobs = quorum_drill::run(config, drill, |job| eprintln!("{job:?}")).await;
    let jobs = jobs.with_context(|| format!("--seed {seed}"))?;
    for job in &jobs {
        let faults = job.faults.iter().map(|fault| format!("{:?} {}", fault.fault, fault.after_ms));
        let failovers = job.faults.iter().filter_map(|fault| fault.failover_ms).map(|ms| ms.to_string());
        let numbers = [
            Some(job.restarts),
            Some(job.undisturbed_ms),
            Some(job.total_ms),
            job.undisturbed_gap_ms,
            job.longest_gap_ms,
            Some(job.rows as u64),
        ];
        let numbers =
            numbers.map(|number| number.map_or_else(|| "-".to_owned(), |number| number.to_string()));
        let texts = [faults.collect::<Vec<_>>().join(", "), failovers.collect::<Vec<_>>().join(", ")];
        report.row(texts.into_iter().chain(numbers));
    }
    let leader_kills =
        jobs.iter().flat_map(|job| &job.faults).filter(|fault| fault.fault == QuorumFault::KillLeader);
    let mut failovers: Vec<u64> = leader_kills.filter_map(|fault| fault.failover_ms).collect();
    failovers.sort_unstable();
    let at = |share: f64| {
        failovers.get(((failovers.len() as f64 * share).ceil() as usize).saturating_sub(1)).copied()
    };
    report.figures = serde_json::json!({
        "seed": seed,
        "jobs": jobs,
        "leader killed": { "times": failovers.len(), "p50 ms": at(0.5), "p99 ms": at(0.99) },
    });
    eprintln!("{}", report.figures["leader killed"]);
    Ok(report)
}

async fn network(config: ClusterConfig, drill: NetworkDrill) -> Result<Report> {
    let seed = drill.seed;
    let outcome = network_drill::run(config, drill, |job| eprintln!("{job:?}")).await;
    let outcome = outcome.with_context(|| format!("--seed {seed}"))?;
    let setup = match &outcome.without_network {
        Some(reason) => format!("on loopback and without network partitions ({reason})"),
        None => "each in a network namespace, beside HDFS in another".to_owned(),
    };
    let method = format!(
        "Three JobManagers and three workers, {setup}; a streaming job with checkpoints every 300 ms alongside batch jobs, seed {seed}. Every row \
         arrived exactly once, no task restarted unless a worker was affected, and no deposed leader responded as leader. Healing lasts from the \
         end of the fault until all members agreed, all workers were registered and a new checkpoint of \
         the stream was complete."
    );
    let columns = ["fault", "times", "failover p50 ms", "max ms", "healed p50 ms", "max ms"];
    let mut report = Report::new("faults of processes and links", &method, &columns);
    let hits: Vec<_> = outcome.jobs.iter().flat_map(|job| &job.hits).collect();
    for kind in NetworkFault::all(true) {
        let of_kind = hits.iter().filter(|hit| hit.fault == kind);
        let healed: Vec<f64> = of_kind.clone().map(|hit| hit.healed_ms as f64).collect();
        let failovers: Vec<f64> = of_kind.filter_map(|hit| hit.failover_ms).map(|ms| ms as f64).collect();
        if healed.is_empty() {
            continue;
        }
        let format_quantile = |numbers: &[f64], fraction: f64| match numbers {
            [] => String::new(),
            numbers => format!("{:.0}", report::quantile(numbers, fraction)),
        };
        report.row([
            kind.to_string(),
            healed.len().to_string(),
            format_quantile(&failovers, 0.5),
            format_quantile(&failovers, 1.0),
            format_quantile(&healed, 0.5),
            format_quantile(&healed, 1.0),
        ]);
    }
    report.figures = serde_json::json!({ "seed": seed, "outcome": outcome });
    Ok(report)
}

async fn exactly_once_drill(config: ClusterConfig, drill: ExactlyOnceDrill) -> Result<Report> {
    let seed = drill.seed;
    let method = format!(
        "{} records from Kafka through windows and updating joins to Kafka and Parquet, three workers, seed {seed}; every row of \
         every job arrived exactly once, and no transaction or file was left.",
        drill.records
    );
    let columns = ["faults, at ms", "undisturbed ms", "total ms", "rows verified"];
    let mut report = Report::new("faults of workers, JobManager, Kafka and connections", &method, &columns);
    let jobs = exactly_once::run(config, drill, |job| eprintln!("{job:?}")).await;
    let jobs = jobs.with_context(|| format!("--seed {seed}"))?;
    for job in &jobs {
        let faults: Vec<String> = job.faults.iter().map(|(fault, ms)| format!("{fault:?} {ms}")).collect();
        let numbers = [job.undisturbed_ms, job.total_ms, job.rows as u64];
        report.row([faults.join(", ")].into_iter().chain(numbers.map(|number| number.to_string())));
    }
    report.figures = serde_json::json!({ "seed": seed, "jobs": jobs });
    Ok(report)
}

async fn kill(config: ClusterConfig, drill: BatchDrill) -> Result<Report> {
    let seed = drill.seed;
    let method = format!(
        "Scale factor {}, three workers, seed {seed}; every outcome was right.",
        drill.scale.as_str()
    );
    let columns = ["job", "exchange", "worker", "killed after ms", "undisturbed ms", "total ms"];
    let mut report = Report::new("kill -9 of a worker", &method, &columns);
    let kills = batch_drill::run(config, drill, |kill| eprintln!("{kill:?}"))
        .await
        .with_context(|| format!("--seed {seed}"))?;
    for kill in &kills {
        let numbers = [kill.worker as u64, kill.after_ms, kill.undisturbed_ms, kill.total_ms];
        let texts = [kill.job.clone(), kill.exchange.clone()];
        report.row(texts.into_iter().chain(numbers.map(|number| number.to_string())));
    }
    report.figures = serde_json::json!({ "seed": seed, "kills": kills });
    Ok(report)
}
