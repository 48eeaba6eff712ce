//! Runs generated jobs through a resource manager in simulated time, for the tests and `make sim-sharing`.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
    time::Duration,
};

use rand::{RngExt as _, SeedableRng as _, rngs::StdRng};
use thalweg_graph::{JobId, Term, job_queues::JobQueues};
use thalweg_scheduler_core::{clock::Timestamp, testing::registration};

use super::super::{
    Account, Action, AllocationId, JobClass, JobKind, RegionId, ResourceManager, Settings, SlotPreference,
};

const STEP_MS: u64 = 500;

/// Returns a cluster whose workers `w0`, `w1` and so on need no heartbeats.
pub(super) fn with_workers(queues: &str, workers: u32, slots: u32) -> ResourceManager {
    let settings = Settings {
        heartbeat_interval: Duration::MAX,
        heartbeat_timeout: Duration::MAX,
        session_grace: Duration::MAX,
        queues: Arc::new(JobQueues::parse(queues).unwrap()),
    };
    let mut manager = ResourceManager::new(settings, Term(1));
    for worker in 0..workers {
        manager.register(&registration(&format!("w{worker}"), slots), Timestamp(0), &mut Vec::new());
    }
    manager
}

struct Job {
    kind: JobKind,
    width: usize,
    /// The time that a region takes at its full width.
    region_ms: u64,
    unfinished: u32,
    restarts: BTreeMap<RegionId, u32>,
}

struct Simulation {
    manager: ResourceManager,
    random: StdRng,
    submitted: u128,
    jobs: BTreeMap<JobId, Job>,
    /// With the time of each region's end.
    running: BTreeMap<(JobId, RegionId), (u64, Vec<AllocationId>)>,
}

impl Simulation {
    fn new(manager: ResourceManager, random: StdRng) -> Self {
        Self { manager, random, submitted: 0, jobs: BTreeMap::new(), running: BTreeMap::new() }
    }

    /// Submits a job of one of three users: a pipelined region, or as many regions of one task.
    fn submit(&mut self, queue: u32, kind: JobKind, tasks_max: u32, region_ms_max: u64) -> JobId {
        self.submitted += 1;
        let id = JobId(self.submitted);
        let account = Account { user: Some(self.random.random_range(0..3).to_string().into()), kind };
        self.manager.introduce(id, JobClass { queue: format!("q{queue}").into(), account, priority: 0 });
        let tasks = self.random.random_range(1..=tasks_max);
        let regions = if kind == JobKind::Stream || self.random.random() { 1 } else { tasks };
        let width = (tasks / regions) as usize;
        let region_ms = self.random.random_range(region_ms_max / 4..=region_ms_max);
        self.jobs.insert(id, Job { kind, width, region_ms, unfinished: regions, restarts: BTreeMap::new() });
        (0..regions).for_each(|region| self.request(id, RegionId(region)));
        id
    }

    fn request(&mut self, id: JobId, region: RegionId) {
        let Job { kind, width, .. } = self.jobs[&id];
        let preferences = vec![SlotPreference::default(); width];
        self.manager.request(
            id,
            region,
            preferences,
            kind != JobKind::Stream,
            Duration::MAX,
            self.manager.now,
        );
    }

    fn step(&mut self) {
        let now = self.manager.now.0 + STEP_MS;
        for ((id, _), (_, slots)) in self.running.extract_if(.., |_, (end, _)| *end <= now) {
            slots.into_iter().for_each(|slot| self.manager.release(slot));
            let job = self.jobs.get_mut(&id).unwrap();
            job.unfinished -= 1;
            if job.unfinished == 0 {
                self.jobs.remove(&id);
                self.manager.forget_job(id);
            }
        }
        let mut actions = Vec::new();
        self.manager.tick(Timestamp(now), &mut actions);
        actions.drain(..).for_each(|action| self.act(action));
        self.manager.grant(&mut actions);
        actions.into_iter().for_each(|action| self.act(action));
    }

    fn act(&mut self, action: Action) {
        match action {
            Action::Grant { job: id, region, slots } => {
                let job = &self.jobs[&id];
                assert!(job.kind != JobKind::Stream || slots.len() == job.width, "a stream started in part");
                let end = self.manager.now.0 + job.region_ms * job.width.div_ceil(slots.len()) as u64;
                self.running.insert((id, region), (end, slots.iter().map(|slot| slot.allocation).collect()));
            }
            Action::Preempt { job: id, slots } => {
                let job = self.jobs.get_mut(&id).unwrap();
                assert_ne!(job.kind, JobKind::Stream);
                let regions = (id, RegionId(0))..=(id, RegionId(u32::MAX));
                // As in the job master, a region restarts three times at most.
                let restarting = self.running.extract_if(regions, |(_, region), (_, own)| {
                    let restarts = job.restarts.entry(*region).or_default();
                    let is_hit = own.iter().any(|slot| slots.contains(slot));
                    *restarts += u32::from(is_hit);
                    is_hit && *restarts <= 3
                });
                for ((_, region), (_, own)) in restarting.collect::<Vec<_>>() {
                    own.into_iter().for_each(|slot| self.manager.release(slot));
                    self.request(id, region);
                }
            }
            other => panic!("{other:?}"),
        }
    }

    fn check_slots(&self) {
        for (_, worker) in self.manager.workers() {
            assert!(
                worker.allocations.len() as u32 - worker.demoted <= worker.slots,
                "a slot was given twice"
            );
            assert!(worker.demoted <= 2 * worker.slots);
        }
        let queues = self.manager.pending.job_queues.values();
        assert!(queues.clone().all(|queue| queue.limits.slots.is_none_or(|max| queue.held <= max)));
        let (total, free) = self.manager.slots();
        assert_eq!(queues.map(|queue| queue.held).sum::<u32>(), total - free);
    }
}

/// Checks that random jobs all finish, although short queries keep the cluster full for ever.
fn run_small_cluster(seed: u64) {
    let mut random = StdRng::seed_from_u64(seed);
    let workers = random.random_range(1..=4);
    let slots = random.random_range(1..=3);
    let settings = ["", "weight=5", "share=30%", "jobs=2", "slots=2", "grace=1s"];
    let queues: String = (0..3)
        .map(|queue| format!("q{queue}: {};", settings[random.random_range(0..settings.len())]))
        .collect();
    // A wider stream could never start.
    let stream_width = if queues.contains("slots") || queues.contains("share") { 1 } else { workers * slots };
    let mut simulation = Simulation::new(with_workers(&queues, workers, slots), random);
    let mut awaited = BTreeSet::new();
    for step in 0..20_000 {
        let queue = simulation.random.random_range(0..3);
        if step < 8 {
            let kind =
                [JobKind::Stream, JobKind::Scheduled, JobKind::Batch][simulation.random.random_range(0..3)];
            let tasks_max = if kind == JobKind::Stream { stream_width } else { 6 };
            awaited.insert(simulation.submit(queue, kind, tasks_max, 20_000));
        }
        while simulation.jobs.len() < awaited.len() + (workers * slots) as usize + 2 {
            simulation.submit(queue, JobKind::Batch, 3, 2_000);
        }
        simulation.step();
        simulation.check_slots();
        awaited.retain(|job| simulation.jobs.contains_key(job));
        if awaited.is_empty() {
            return;
        }
    }
    let waits: Vec<_> =
        awaited.iter().map(|job| (simulation.jobs[job].kind, simulation.manager.shortfall(*job))).collect();
    panic!("seed {seed}: on {workers} workers of {slots} slots with `{queues}`, these starve: {waits:?}");
}

/// Lets half of the queues fill a cluster, and the others arrive later. Returns by how much a queue's slots
/// then differ from its weight's part at most, on average over 20 seconds.
fn largest_share_error(queues: u32) -> f64 {
    let weight = |queue: u32| queue % 4 + 1;
    let text: String = (0..queues).map(|queue| format!("q{queue}: weight={};", weight(queue))).collect();
    let mut simulation = Simulation::new(with_workers(&text, 25 * queues, 4), StdRng::seed_from_u64(0));
    for half in [0..queues / 2, queues / 2..queues] {
        for queue in half.flat_map(|queue| [queue; 50]) {
            simulation.submit(queue, JobKind::Batch, 24, 100_000);
        }
        (0..40).for_each(|_| simulation.step());
    }
    let mut held = BTreeMap::<String, (u32, u32)>::new();
    for _ in 0..40 {
        simulation.step();
        for queue in simulation.manager.queues().into_iter().filter(|queue| queue.name != "default") {
            held.entry(queue.name).or_insert((queue.weight, 0)).1 += queue.slots;
        }
    }
    simulation.check_slots();
    let per_weight =
        f64::from(40 * simulation.manager.slots().0) / f64::from((0..queues).map(weight).sum::<u32>());
    held.values()
        .map(|(weight, slots)| (f64::from(*slots) / f64::from(*weight) / per_weight - 1.0).abs())
        .fold(0.0, f64::max)
}

/// `make sim-sharing` sets this to 25: 2,000 seeds, and 5,000 workers with 200 queues and 10,000 jobs.
fn scale() -> u32 {
    std::env::var("THALWEG_SHARING_SCALE").map_or(1, |scale| scale.parse().unwrap())
}

#[test]
fn no_job_starves() {
    let seeds = 80 * u64::from(scale());
    (0..seeds).for_each(run_small_cluster);
    println!("{seeds} seeds: no job starves");
}

#[test]
fn queues_hold_slots_in_proportion_to_their_weights() {
    let queues = 8 * scale();
    let percent = 100.0 * largest_share_error(queues);
    println!("{} workers, {queues} queues, {} jobs: shares within {percent:.1} %", 25 * queues, 50 * queues);
    assert!(percent < 5.0);
}

#[test]
fn no_stream_starves_behind_smaller_ones() {
    for seed in 0..80 * u64::from(scale()) {
        let mut simulation = Simulation::new(with_workers("q0; q1", 2, 4), StdRng::seed_from_u64(seed));
        simulation.submit(0, JobKind::Stream, 4, 10_000);
        simulation.step();
        let large = simulation.submit(0, JobKind::Stream, 8, 10_000);
        for step in 0..200 {
            while simulation.jobs.len() < 12 {
                simulation.submit(step % 2, JobKind::Stream, 1, 10_000);
            }
            simulation.step();
            simulation.check_slots();
        }
        assert!(!simulation.jobs.contains_key(&large), "seed {seed}");
    }
}
