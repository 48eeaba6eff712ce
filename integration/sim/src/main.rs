//! Runs the simulation for a range of seeds and reports the seeds that violate an invariant.

use std::{
    ops::Range,
    process::{Command, ExitCode, Stdio},
    sync::{
        Mutex,
        atomic::{AtomicU64, Ordering},
    },
    thread,
    time::Instant,
};

use clap::Parser;

/// Runs the real control plane on a simulated network, disks and clock.
#[derive(Parser)]
struct Args {
    /// The seeds to run: `FROM..TO`, or `N` for `0..N`.
    #[arg(default_value = "200", value_parser = seeds)]
    seeds: Range<u64>,

    /// Simulate two years of 1,000 schedules instead of seconds of a cluster.
    #[arg(long)]
    calendar: bool,

    /// Print the trace of every run, not only of failed runs.
    #[arg(long)]
    trace: bool,

    /// How many seeds to run in parallel.
    #[arg(long, default_value_t = 2)]
    threads: usize,

    /// Run a single seed in this process and print its trace. `make sim` starts one such process per seed.
    #[arg(long, value_name = "SEED", conflicts_with = "seeds")]
    alone: Option<u64>,
}

fn seeds(text: &str) -> Result<Range<u64>, String> {
    let number = |text: &str| text.parse::<u64>().map_err(|error| format!("`{text}`: {error}"));
    match text.split_once("..") {
        Some((from, to)) => Ok(number(from)?..number(to)?),
        None => Ok(0..number(text)?),
    }
}

fn main() -> ExitCode {
    tracing_subscriber::fmt()
        // `RUST_LOG` enables the simulated processes' logs. Their timestamps are real time, not simulated
        // time.
        .with_env_filter(std::env::var("RUST_LOG").unwrap_or_else(|_| "off".to_owned()))
        .with_writer(std::io::stderr)
        .init();
    let args = Args::parse();
    match args.alone {
        Some(seed) => run_one(seed),
        None => run_all(&args),
    }
}

/// Runs one seed in this process.
///
/// Each seed needs its own process: tokio's task ids are process-wide, and they determine the order in which
/// a crashed host's tasks are dropped.
#[allow(clippy::print_stdout, reason = "it is a command")]
fn run_one(seed: u64) -> ExitCode {
    let result = thalweg_sim::run(seed);
    println!("{}{result}", result.trace);
    if result.violation.is_some() { ExitCode::FAILURE } else { ExitCode::SUCCESS }
}

#[allow(clippy::print_stdout, reason = "it is a command")]
fn run_all(args: &Args) -> ExitCode {
    let start = Instant::now();
    let (next, failures) = (AtomicU64::new(args.seeds.start), Mutex::new(Vec::<(u64, String)>::new()));
    thread::scope(|scope| {
        for _ in 0..args.threads {
            scope.spawn(|| {
                loop {
                    let seed = next.fetch_add(1, Ordering::Relaxed);
                    if seed >= args.seeds.end {
                        return;
                    }
                    let (passed, text) = if args.calendar { run_calendar(seed) } else { run_in_child(seed) };
                    if args.trace || !passed {
                        println!("{text}");
                    }
                    if !passed && let Ok(mut failures) = failures.lock() {
                        failures.push((seed, text));
                    }
                }
            });
        }
    });
    let mut failures = failures.into_inner().unwrap_or_default();
    failures.sort();
    for (_, text) in &failures {
        // The verdict follows the trace.
        let verdict: Vec<&str> = text.lines().skip_while(|line| !line.starts_with("seed ")).collect();
        println!("{}", verdict.join("\n"));
    }
    let runs = args.seeds.end.saturating_sub(args.seeds.start);
    println!("{runs} runs in {:.1} s, {} failed", start.elapsed().as_secs_f64(), failures.len());
    if failures.is_empty() { ExitCode::SUCCESS } else { ExitCode::FAILURE }
}

/// Returns whether a seed of the calendar passed, and its verdict.
fn run_calendar(seed: u64) -> (bool, String) {
    match thalweg_sim::calendar::run(seed) {
        Ok(summary) => (true, format!("seed {seed}: {summary:?}")),
        Err(violation) => (false, format!("seed {seed}: {violation:#}")),
    }
}

/// Runs one seed in a child process. Returns whether it passed, and its output.
fn run_in_child(seed: u64) -> (bool, String) {
    let process = std::env::current_exe().and_then(|own| {
        Command::new(own).arg("--alone").arg(seed.to_string()).stderr(Stdio::inherit()).output()
    });
    match process {
        Ok(output) => (output.status.success(), String::from_utf8_lossy(&output.stdout).into_owned()),
        Err(error) => (false, format!("seed {seed}: cannot start a child process: {error}")),
    }
}
