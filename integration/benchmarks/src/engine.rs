//! Runs TPC-H on the embedded engine in a child process, which prints one line of JSON per query.

use std::{
    io::{self, BufRead as _, BufReader, Write as _},
    mem::MaybeUninit,
    path::PathBuf,
    process::{Command, Stdio},
    time::{Duration, Instant},
};

use anyhow::{Context as _, Result, ensure};
use arrow::array::RecordBatch;
use serde::{Deserialize, Serialize};
use thalweg::Client;
use thalweg_graph::Options;
use thalweg_integration::{
    tpch::{self, Scale},
    tpch_check::check_rows,
};

/// The queries, data and settings of a TPC-H run.
#[derive(Debug, Clone)]
pub struct Workload {
    pub scale: Scale,
    /// The directory that holds a `TABLE.parquet` file for each table.
    pub folder: PathBuf,
    /// The number of threads, which is also Thalweg's parallelism.
    pub threads: u32,
    pub queries: Vec<u32>,
    pub options: Options,
}

/// The cost of one query, as printed by the child process.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct QueryCost {
    pub query: u32,
    pub wall_ms: f64,
    pub cpu_ms: f64,
}

/// Runs the workload in this process and prints each query's cost. Fails if a result is wrong.
pub fn run_in_process(workload: &Workload) -> Result<()> {
    let runtime = tokio::runtime::Builder::new_multi_thread()
        .worker_threads(workload.threads as usize)
        .enable_all()
        .build()?;
    runtime.block_on(run_queries(workload))
}

async fn run_queries(workload: &Workload) -> Result<()> {
    // Tune the allocator as the `thalweg` binary does at startup.
    thalweg::memory::keep_freed_buffers();
    let parallelism: Options = [("parallelism.default", workload.threads.to_string())].into_iter().collect();
    let mut client = Client::embedded(parallelism.overridden_by(&workload.options)).await?;
    client.sql(&tpch::create_tables(&workload.folder.display().to_string()).join(";\n")).await?;
    for &number in &workload.queries {
        let query = tpch::query(number, workload.scale)?;
        measure(number, workload.scale, async { client.sql(&query).await }).await?;
    }
    Ok(())
}

async fn measure(
    number: u32,
    scale: Scale,
    run: impl Future<Output = Result<Vec<RecordBatch>>>,
) -> Result<()> {
    let (start, before) = (Instant::now(), cpu_time());
    let batches = run.await.with_context(|| format!("q{number}"))?;
    let (wall, after) = (start.elapsed(), cpu_time());
    let cost = QueryCost { query: number, wall_ms: ms(wall), cpu_ms: ms(after - before) };
    check_rows(&batches, number, scale).with_context(|| format!("q{number}"))?;
    writeln!(io::stdout(), "{}", serde_json::to_string(&cost)?)?;
    Ok(())
}

fn ms(duration: Duration) -> f64 {
    duration.as_secs_f64() * 1000.0
}

/// Returns the user and system time of all threads of this process.
fn cpu_time() -> Duration {
    let mut usage = MaybeUninit::<libc::rusage>::uninit();
    // SAFETY: getrusage fills the struct that it is given; RUSAGE_SELF is always valid, so it cannot fail.
    let usage = unsafe {
        libc::getrusage(libc::RUSAGE_SELF, usage.as_mut_ptr());
        usage.assume_init()
    };
    let duration = |time: libc::timeval| {
        Duration::from_secs(time.tv_sec as u64) + Duration::from_micros(time.tv_usec as u64)
    };
    duration(usage.ru_utime) + duration(usage.ru_stime)
}

/// Runs the workload in a child process and collects the costs that it prints.
pub fn run_in_child(workload: &Workload) -> Result<Vec<QueryCost>> {
    let mut child = child_command(workload)?.stdin(Stdio::null()).stdout(Stdio::piped()).spawn()?;
    let output = child.stdout.take().expect("standard output is piped");
    let costs = BufReader::new(output)
        .lines()
        .map(|line| Ok(serde_json::from_str(&line?)?))
        .collect::<Result<Vec<QueryCost>>>();
    let status = child.wait()?;
    ensure!(status.success(), "the embedded engine ended with {status}");
    costs
}

fn child_command(workload: &Workload) -> Result<Command> {
    let mut command = Command::new(std::env::current_exe()?);
    command.arg("engine").arg("--folder").arg(&workload.folder);
    command.args(["--scale", workload.scale.as_str(), "--threads", &workload.threads.to_string()]);
    command.arg("--queries").arg(join(&workload.queries));
    for (key, value) in &workload.options.0 {
        command.arg("-D").arg(format!("{key}={value}"));
    }
    Ok(command)
}

fn join(numbers: &[u32]) -> String {
    numbers.iter().map(u32::to_string).collect::<Vec<_>>().join(",")
}
