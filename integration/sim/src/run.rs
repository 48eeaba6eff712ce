//! One simulation run: derives the workload and the faults from a seed, and steps the cluster until the
//! clients finish or an invariant is violated.

use std::{
    fmt, thread,
    time::{Duration, SystemTime},
};

use rand::RngExt as _;

use crate::{
    client::{self, Submission},
    containers::{Pool, Style},
    disk::SimDisk,
    event::JobOperation,
    faults::Faults,
    hosts::{self, MEMBERS, WORKERS},
    randomness,
    schedules::{self, Scheduled},
    world::{Violation, World},
};

/// The simulated time per step.
const TICK: Duration = Duration::from_millis(5);
/// The length of the phase in which faults are injected.
const FAULTS_MS: std::ops::Range<u64> = 4_000..9_000;
/// The time allowed after that phase for the cluster to recover and finish all jobs.
const HEAL_MAX: Duration = Duration::from_secs(60);
/// The time allowed after the last job for the cluster to give back its containers.
const RELEASE_MAX: Duration = Duration::from_secs(15);
/// The simulated wall-clock time at the start of a run (September 2020).
const EPOCH: Duration = Duration::from_secs(1_600_000_000);

/// The outcome of one run.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RunResult {
    pub seed: u64,
    /// All events, one per line.
    pub trace: String,
    /// The first violated invariant, if any.
    pub violation: Option<Violation>,
    /// The duration in simulated time.
    pub elapsed: Duration,
}

impl fmt::Display for RunResult {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.violation {
            None => write!(f, "seed {}: passed after {} ms", self.seed, self.elapsed.as_millis()),
            Some(Violation { invariant, why }) => {
                writeln!(f, "seed {}: violated: {invariant}: {why}", self.seed)?;
                write!(f, "to reproduce: make sim SEEDS={}..{}", self.seed, self.seed + 1)
            }
        }
    }
}

/// Runs the simulation for `seed` on a new thread. A panic is reported as a violation.
pub fn run(seed: u64) -> RunResult {
    let handle = thread::spawn(move || {
        randomness::seed_thread(seed);
        simulate(seed)
    });
    handle.join().unwrap_or_else(|panic| {
        let why = panic.downcast_ref::<String>().cloned();
        let why = why.or_else(|| panic.downcast_ref::<&str>().map(ToString::to_string));
        let violation = Some(Violation { invariant: "nothing panics", why: why.unwrap_or_default() });
        RunResult { seed, trace: String::new(), violation, elapsed: Duration::ZERO }
    })
}

fn simulate(seed: u64) -> RunResult {
    let world = World::new(seed);
    let mut random = world.generator("run");
    let heal = Duration::from_millis(random.random_range(FAULTS_MS));
    let mut builder = turmoil::Builder::new();
    builder
        .rng_seed(seed)
        .epoch(SystemTime::UNIX_EPOCH + EPOCH)
        .simulation_duration(heal + HEAL_MAX)
        .tick_duration(TICK)
        .min_message_latency(Duration::from_millis(1))
        .max_message_latency(Duration::from_millis(10))
        .tcp_capacity(4096)
        .enable_random_order();
    let mut sim = builder.build();
    let pool = pool(&world, seed);
    let disks: Vec<_> =
        (1..=MEMBERS).map(|member| SimDisk::new(world.generator(&format!("disk of jm-{member}")))).collect();
    for (member, disk) in (1..=MEMBERS).zip(&disks) {
        let (world, disk, pool) = (world.clone(), disk.clone(), pool.clone());
        sim.host(hosts::job_manager_host(member), move || {
            hosts::job_manager(world.clone(), member, disk.clone(), pool.clone())
        });
    }
    for number in 1..=WORKERS {
        let (world, pool) = (world.clone(), pool.clone());
        sim.host(hosts::worker_host(number), move || hosts::worker(world.clone(), number, pool.clone()));
    }
    let submissions = submissions(&mut random, heal);
    sim.client("client", client::run(world.clone(), submissions));
    let scheduled = (0..random.random_range(0..3)).map(|number| Scheduled::random(&mut random, number, heal));
    let scheduled = scheduled.collect();
    sim.client("scheduling-client", schedules::run(world.clone(), scheduled));
    let mut faults = Faults::new(world.clone(), disks, pool.clone(), heal);
    let mut clients_ended = None;
    loop {
        world.set_now(sim.elapsed().as_millis());
        faults.step(&mut sim);
        match sim.step() {
            Ok(false) if world.violation().is_none() => {}
            Ok(false) => break,
            Ok(true) => {
                let waited = sim.elapsed() - *clients_ended.get_or_insert(sim.elapsed());
                if pool.as_ref().is_none_or(Pool::is_empty) || waited > RELEASE_MAX {
                    world.end();
                    break;
                }
            }
            Err(error) => {
                world.report_violation("the cluster heals", error.to_string());
                break;
            }
        }
    }
    RunResult { seed, trace: world.trace(), violation: world.violation(), elapsed: sim.elapsed() }
}

/// Returns the run's container system. A quarter of the seeds have standing workers instead.
fn pool(world: &World, seed: u64) -> Option<Pool> {
    let style = match seed % 4 {
        1 => Style::Declaring,
        2 => Style::Granting,
        3 => Style::Offering,
        _ => return None,
    };
    Some(Pool::new(world.clone(), style, hosts::SHAPE, (1..=WORKERS).map(hosts::worker_host).collect()))
}

/// Generates the scripts that the client submits.
fn submissions(random: &mut rand::rngs::StdRng, heal: Duration) -> Vec<Submission> {
    let statement = |random: &mut rand::rngs::StdRng| match random.random_range(0..3) {
        0 => {
            let (producers, consumers) = (random.random_range(1..4), random.random_range(1..4));
            format!("batch {producers} {consumers} {}", random.random_range(20..600))
        }
        1 => format!("stream {} 0 {}", random.random_range(1..3), random.random_range(20..200)),
        _ => {
            let (sources, sinks) = (random.random_range(1..3), random.random_range(1..3));
            format!("stream {sources} {sinks} {}", random.random_range(20..200))
        }
    };
    let count = random.random_range(2..6);
    let each = (0..count).map(|number| {
        let statements: Vec<_> = (0..random.random_range(1..3)).map(|_| statement(random)).collect();
        Submission {
            key: format!("key {number}"),
            script: statements.join("\n"),
            after: Duration::from_millis(random.random_range(0..heal.as_millis() as u64)),
            twice: random.random_bool(0.3),
            operations: operations(random),
        }
    });
    each.collect()
}

/// Generates the operations on a job. Half of the jobs are rescaled one to three times, one in ten is
/// cancelled, and one in ten is stopped.
fn operations(random: &mut rand::rngs::StdRng) -> Vec<(Duration, JobOperation)> {
    let mut all = Vec::new();
    let after = |random: &mut rand::rngs::StdRng| Duration::from_millis(random.random_range(0..2_000));
    if random.random_bool(0.5) {
        for _ in 0..random.random_range(1..4) {
            all.push((after(random), JobOperation::Rescale(random.random_range(1..5))));
        }
    }
    match random.random_range(0..10) {
        0 => all.push((after(random), JobOperation::Cancel)),
        1 => all.push((after(random), JobOperation::Stop)),
        _ => {}
    }
    all
}
