//! Runs the drills, and the benchmarks that need a cluster. `scripts/cluster_rows.py` reads the figures of
//! the latter from `--json FILE`, and records them for the summary table.
//!
//! Clusters use the `thalweg` binary in the same directory, so build both with one profile, as `make bench`
//! does.

mod report;
mod engine;
mod cluster;
mod latency;
mod stream_job;
mod recovery;
mod startup;
mod schedules;
mod drills;
mod yarn;
mod container_drill;
mod mesos;
mod kubernetes;

use std::{path::PathBuf, time::Duration};

use anyhow::Result;
use clap::{Args, Parser, Subcommand};
use thalweg::large_buffers::LargeBuffers;
use thalweg_graph::Options;
use thalweg_integration::{
    batch_drill::{self, BatchDrill},
    binary::binary,
    container_drill::kubernetes::Fault as KubernetesFault,
    exactly_once::{self, ExactlyOnceDrill, Fault},
    network_drill::{self, Fault as NetworkFault, NetworkDrill},
    processes::ClusterConfig,
    quorum_drill::{self, Fault as QuorumFault, QuorumDrill},
    stream_drill::{self, SourceRows, StreamDrill},
    tpch::{QUERIES, Scale},
    tpch_data,
};

use crate::{engine::Workload, report::Report};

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
    /// Measures the startup time and idle memory of a JobManager and a worker
    Startup {
        #[arg(long, default_value_t = 11)]
        repetitions: u32,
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
        /// Uses loopback and the local disk, which needs no root but allows no partitions
        #[arg(long)]
        loopback: bool,
        /// Seed for the fault schedule [default: random]
        #[arg(long)]
        seed: Option<u64>,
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
    Schedules(schedules::Part),
    /// Measures Thalweg on a real YARN cluster, or injects faults there
    #[command(subcommand)]
    Yarn(yarn::Part),
    /// Measures Thalweg on the test master for Mesos, or injects faults there
    #[command(subcommand)]
    Mesos(mesos::Part),
    /// Injects faults on a real Kubernetes during a batch job and a stream, and checks every row (needs root)
    KubernetesDrill(container_drill::Schedule<KubernetesFault>),
    /// Compares the time to an application's first row on a real Kubernetes with that of a bare pod (needs root)
    Kubernetes {
        #[arg(long, default_value_t = 9)]
        repetitions: usize,
    },
    /// Runs TPC-H in this process; used by `cluster`
    #[command(hide = true)]
    Engine(WorkloadArgs),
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
    Scale::parse(text)
        .ok_or_else(|| "expected 0.01, 0.1, 1 or 10; only these have reference answers".to_owned())
}

fn option(text: &str) -> Result<(String, String), String> {
    let (key, value) = text.split_once('=').ok_or("expected `key=value`")?;
    Ok((key.to_owned(), value.to_owned()))
}

fn main() -> Result<()> {
    let Cli { json, command } = Cli::parse();
    match command {
        Command::Engine(workload) => engine::run_in_process(&workload.workload()?),
        command => on_cluster(command)?.print(json.as_deref()),
    }
}

#[tokio::main]
async fn on_cluster(command: Command) -> Result<Report> {
    let binary = binary();
    match command {
        Command::Cluster { workload, rounds } => {
            // The two workers together need a slot per subtask, so that all subtasks run at once.
            let slots = workload.threads.div_ceil(2);
            cluster::run(ClusterConfig::new(binary, 2, slots), &workload.workload()?, rounds).await
        }
        Command::Latency { repetitions } => latency::run(ClusterConfig::new(binary, 1, 1), repetitions).await,
        Command::Startup { repetitions } => startup::run(ClusterConfig::new(binary, 1, 1), repetitions).await,
        Command::Kill { scale, kills, seed } => {
            let drill = BatchDrill { scale, kills, seed: seed.unwrap_or_else(rand::random) };
            drills::kill(ClusterConfig::new(binary, batch_drill::WORKERS, batch_drill::SLOTS), drill).await
        }
        Command::StreamKill { rows, jobs, kills, seed, checkpoints } => {
            let seed = seed.unwrap_or_else(rand::random);
            let drill = StreamDrill { rows, jobs, kills, seed, checkpoints };
            let config = ClusterConfig::new(binary, stream_drill::WORKERS, stream_drill::SLOTS);
            drills::stream_kill(config, drill).await
        }
        Command::Quorum { rows, rows_per_second, jobs, faults, leader_only, seed } => {
            let rows = SourceRows { count: rows, per_second: rows_per_second };
            let seed = seed.unwrap_or_else(rand::random);
            let kinds = if leader_only { vec![QuorumFault::KillLeader] } else { QuorumFault::ALL.to_vec() };
            let drill = QuorumDrill { rows, jobs, faults, kinds, seed };
            let config = ClusterConfig::new(binary, quorum_drill::WORKERS, quorum_drill::SLOTS);
            drills::quorum(config, drill).await
        }
        Command::Network { faults, faults_per_job, kinds, seconds, loopback, seed } => {
            let seed = seed.unwrap_or_else(rand::random);
            let kinds = if kinds.is_empty() { NetworkFault::all(!loopback) } else { kinds };
            let time_max = Duration::from_secs(seconds.max(1));
            let drill = NetworkDrill { faults, faults_per_job, kinds, time_max, loopback, seed };
            drills::network(ClusterConfig::new(binary, network_drill::WORKERS, network_drill::SLOTS), drill)
                .await
        }
        Command::Recovery { state_mb, keys } => {
            recovery::run(ClusterConfig::new(binary, recovery::WORKERS, 1), state_mb, keys).await
        }
        Command::ExactlyOnce { records, faults, faults_per_job, kinds, seed } => {
            let seed = seed.unwrap_or_else(rand::random);
            let drill = ExactlyOnceDrill { records, faults, faults_per_job, kinds, seed };
            let config = ClusterConfig::new(binary, exactly_once::WORKERS, exactly_once::SLOTS);
            drills::exactly_once(config, drill).await
        }
        Command::Schedules(part) => part.run(binary).await,
        Command::Yarn(part) => part.run(&binary.path).await,
        Command::Mesos(part) => part.run(&binary).await,
        Command::KubernetesDrill(schedule) => schedule.run(&binary).await,
        Command::Kubernetes { repetitions } => kubernetes::run(&binary.path, repetitions).await,
        Command::Engine(_) => unreachable!("`main` runs it without a cluster"),
    }
}
