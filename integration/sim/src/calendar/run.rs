//! The event loop: a leader that proposes, a log that commits, jobs, storage, an operator and the faults.

use std::collections::BTreeMap;

use anyhow::{Context as _, Result, bail, ensure};
use rand::{RngExt as _, SeedableRng as _, rngs::StdRng};
use thalweg_graph::{JobId, JobStatus};
use thalweg_scheduler::{
    JobEnd,
    clock::Timestamp,
    schedules::{
        Changed, Command, DueQueue, Look, Poller, ProbeResult, RerunRequest, RunStatus, ScheduleAction,
        Schedules, Start,
    },
};

use super::{
    ledger::{Ledger, Turn},
    pipelines::{self, DAY_MS, END_MS, HOUR_MS, MINUTE_MS, START_MS},
};

/// The poller would look every second, which is too slow to simulate. It gets a burst once in this period.
const POLL_PERIOD_MS: u64 = 30 * MINUTE_MS;
const POLL_BURST_MS: u64 = 200;
/// How often the operator reruns what has failed.
const RERUN_PERIOD_MS: u64 = 7 * DAY_MS;
/// The operator also tries the schedules without a new failure, each once in this many rounds.
const IDLE_RERUN_ROUNDS: u64 = 16;
/// Time after the last scheduled one for late files and reruns.
const GRACE_MS: u64 = 120 * DAY_MS;
/// Faults strike at commits and not at times, so that they meet work in progress.
const FAULT_CHANCE: f64 = 1.0 / 5_000.0;

/// What happened in a seed that violated no invariant.
#[derive(Debug, Default, Clone, Copy)]
pub struct Summary {
    /// The scheduled times. Each had exactly one successful job.
    pub runs: u64,
    pub failed_jobs: u64,
    pub reruns: u64,
    pub leader_changes: u64,
    pub clock_jumps: u64,
    pub slow_looks: u64,
    /// Proposals that the state machine rejected as stale or repeated.
    pub rejected: u64,
}

enum Event {
    Commit(Command),
    /// Commits the job of an attempt.
    Accept(Start),
    EndJob(JobId, Turn),
    Answer {
        term: u64,
        look: Look,
    },
    Elect,
    SetClock {
        skew_ms: i64,
    },
    Rerun,
}

#[derive(Default)]
struct Leader {
    due_queue: DueQueue,
    poller: Poller,
}

struct World {
    random: StdRng,
    /// The true time.
    now_ms: u64,
    /// How far the leader's clock is ahead.
    skew_ms: i64,
    /// The latest time that a leader's clock has shown.
    shown_ms: u64,
    /// Keyed by time and a serial number.
    events: BTreeMap<(u64, u64), Event>,
    serial: u64,
    schedules: Schedules,
    leader: Option<Leader>,
    ledger: Ledger,
    /// How many runs of each stage had failed when the operator last found nothing to rerun.
    failures_seen: Vec<u64>,
    summary: Summary,
}

/// Runs one seed. Fails if a run starts early, twice or out of order, or if a time is left without one.
pub fn run(seed: u64) -> Result<Summary> {
    let mut random = StdRng::seed_from_u64(seed);
    let stages = pipelines::draw(&mut random);
    let save = stages.iter().enumerate().map(|(index, stage)| stage.schedule(index));
    let (save, at) = (save.collect::<Result<_, _>>()?, Timestamp(START_MS));
    let mut schedules = Schedules::default();
    schedules.apply(Command::Apply { save, remove: Vec::new(), by: "sim".to_owned(), paused: false, at })?;
    let mut world = World {
        random,
        now_ms: START_MS,
        skew_ms: 0,
        shown_ms: 0,
        events: BTreeMap::new(),
        serial: 0,
        schedules,
        leader: None,
        summary: Summary { runs: stages.iter().map(|stage| stage.times()).sum(), ..Summary::default() },
        failures_seen: vec![0; stages.len()],
        ledger: Ledger::new(seed, stages),
    };
    world.after(0, Event::Elect);
    world.after(RERUN_PERIOD_MS, Event::Rerun);
    while world.now_ms < END_MS + GRACE_MS {
        world.step()?;
    }
    if let Some((stage, turn)) = world.ledger.first_missing() {
        let record = world.schedules.get(&pipelines::name(stage));
        bail!("time number {turn} has no successful job: {record:?}");
    }
    Ok(world.summary)
}

impl World {
    fn wall(&self) -> Timestamp {
        Timestamp(self.now_ms.saturating_add_signed(self.skew_ms))
    }

    fn after(&mut self, delay_ms: u64, event: Event) {
        self.serial += 1;
        self.events.insert((self.now_ms + delay_ms, self.serial), event);
    }

    /// Handles the next event, or wakes the leader if that comes first.
    fn step(&mut self) -> Result<()> {
        let true_time = |wall: Timestamp| wall.0.saturating_add_signed(-self.skew_ms).max(self.now_ms);
        let in_burst = |ms: u64| match ms % POLL_PERIOD_MS {
            0..POLL_BURST_MS => ms,
            _ => ms.next_multiple_of(POLL_PERIOD_MS),
        };
        let leader = self.leader.as_ref();
        let due_queue_ms = leader.and_then(|leader| leader.due_queue.deadline()).map_or(u64::MAX, true_time);
        let poller_ms = leader.and_then(|leader| leader.poller.deadline());
        let poller_ms = poller_ms.map_or(u64::MAX, |wall| in_burst(true_time(wall)));
        let event_ms = self.events.first_key_value().map_or(u64::MAX, |((at, _), _)| *at);
        self.now_ms = due_queue_ms.min(poller_ms).min(event_ms);
        self.shown_ms = self.shown_ms.max(self.wall().0);
        if self.now_ms == due_queue_ms {
            self.serve_due_queue();
        } else if self.now_ms == poller_ms {
            self.attend_poller();
        } else if let Some((_, event)) = self.events.pop_first() {
            self.handle(event)?;
        }
        let proposals = self.leader.as_mut().map(|leader| leader.poller.take_proposals());
        proposals.into_iter().flatten().for_each(|command| self.propose(Event::Commit(command)));
        Ok(())
    }

    fn serve_due_queue(&mut self) {
        let wall = self.wall();
        let Some(leader) = &mut self.leader else { return };
        let mut entries = Vec::new();
        for todo in leader.due_queue.due(&self.schedules, wall) {
            entries.push(match todo {
                ScheduleAction::Propose(command) => Event::Commit(command),
                ScheduleAction::Start(start) => {
                    leader.due_queue.proposed(&start, wall);
                    Event::Accept(start)
                }
            });
        }
        entries.into_iter().for_each(|entry| self.propose(entry));
    }

    fn attend_poller(&mut self) {
        let wall = self.wall();
        let Some(leader) = &mut self.leader else { return };
        for look in leader.poller.due(&self.schedules, wall) {
            let is_slow = self.random.random_bool(0.01);
            self.summary.slow_looks += u64::from(is_slow);
            let delay_ms = self.random.random_range(1..if is_slow { 2 * HOUR_MS } else { 20 });
            self.after(delay_ms, Event::Answer { term: self.summary.leader_changes, look });
        }
    }

    /// A few proposals are lost, and a few commit long after their leader has given up on them.
    fn propose(&mut self, entry: Event) {
        let delay_ms_max = match self.random.random_range(0..1_000) {
            0 => return,
            1 => 10 * MINUTE_MS,
            _ => 10,
        };
        let delay_ms = self.random.random_range(1..delay_ms_max);
        self.after(delay_ms, entry);
    }

    fn handle(&mut self, event: Event) -> Result<()> {
        let wall = self.wall();
        match event {
            Event::Commit(command) => match self.schedules.apply(command) {
                Ok(changed) => self.committed(changed)?,
                Err(_) => self.summary.rejected += 1,
            },
            Event::Accept(start) => self.accept(start)?,
            Event::EndJob(job, turn) => {
                let has_failed = self.now_ms < END_MS && self.random.random_bool(0.01);
                self.summary.failed_jobs += u64::from(has_failed);
                self.ledger.end(turn, !has_failed);
                let status = if has_failed { JobStatus::Failed } else { JobStatus::Finished };
                let changed = self.schedules.job_ended(job, &JobEnd { status, failure: None }, None, wall);
                self.committed(changed.context("the job has no run")?)?;
            }
            Event::Answer { term, look } => {
                let seen = self.look(&look)?;
                if let Some(leader) = self.leader.as_mut().filter(|_| term == self.summary.leader_changes) {
                    leader.poller.answer(&self.schedules, look.id, seen, wall);
                }
            }
            Event::Elect => self.elect()?,
            Event::SetClock { skew_ms } => {
                self.skew_ms = skew_ms;
                let wall = self.wall();
                if let Some(leader) = &mut self.leader {
                    leader.due_queue.observe(wall);
                    self.attend_poller();
                }
            }
            Event::Rerun => self.rerun()?,
        }
        Ok(())
    }

    fn accept(&mut self, start: Start) -> Result<()> {
        if self.schedules.check_awaited(&start.run, start.attempt).is_err() {
            self.summary.rejected += 1;
            return Ok(());
        }
        let stage = pipelines::index(&start.run.schedule).context("an unknown schedule")?;
        let turn = self.ledger.start(stage, start.time.0, self.now_ms, self.shown_ms)?;
        let (job, duration_ms) = (JobId(self.random.random()), self.random.random_range(1..HOUR_MS));
        self.after(duration_ms, Event::EndJob(job, turn));
        let changed = self.schedules.accepted(start.run, [job].into_iter(), self.wall());
        self.committed(changed.context("the run is gone")?)
    }

    fn look(&mut self, look: &Look) -> Result<ProbeResult> {
        let path = look.probe.condition.path().context("a condition without a path")?;
        let [time, feed, _] = path.rsplitn(3, '/').collect::<Vec<_>>()[..] else { bail!("a path `{path}`") };
        Ok(if self.random.random_bool(0.01) {
            ProbeResult::Failed("the NameNode is down".to_owned())
        } else if self.ledger.arrival_ms(feed.parse()?, time.parse()?) <= self.now_ms {
            ProbeResult::Holds
        } else {
            ProbeResult::NotYet(format!("waits for `{path}`"))
        })
    }

    fn committed(&mut self, changed: Changed) -> Result<()> {
        ensure!(changed.cancel.is_empty(), "jobs of {:?} are cancelled", changed.schedules);
        let wall = self.wall();
        let Some(leader) = &mut self.leader else { return Ok(()) };
        for name in &changed.schedules {
            leader.due_queue.changed(name, changed.reach);
            leader.poller.follow(&self.schedules, name, wall);
        }
        if self.now_ms < END_MS && self.random.random_bool(FAULT_CHANCE) {
            self.inject_fault();
        }
        Ok(())
    }

    fn inject_fault(&mut self) {
        let scale_ms = [2_000, 10 * MINUTE_MS, 3 * DAY_MS][self.random.random_range(0..3)];
        let size_ms = self.random.random_range(1..scale_ms);
        if self.random.random_bool(0.5) {
            self.leader = None;
            self.summary.leader_changes += 1;
            self.after(size_ms, Event::Elect);
        } else {
            self.summary.clock_jumps += 1;
            let skew_ms = size_ms as i64 * if self.random.random_bool(0.5) { 1 } else { -1 };
            let duration_ms = self.random.random_range(1..2 * DAY_MS);
            self.after(0, Event::SetClock { skew_ms });
            self.after(duration_ms, Event::SetClock { skew_ms: 0 });
        }
    }

    /// A new leader has only the replicated state, which it sometimes reads from a snapshot.
    fn elect(&mut self) -> Result<()> {
        if self.random.random_bool(0.05) {
            self.schedules = rmp_serde::from_slice(&rmp_serde::to_vec_named(&self.schedules)?)?;
        }
        let mut leader = Leader::default();
        for (name, _) in self.schedules.iter() {
            leader.due_queue.look_at(name);
            leader.poller.follow(&self.schedules, name, self.wall());
        }
        self.leader = Some(leader);
        Ok(())
    }

    /// Does `schedule rerun --failed --downstream` for every schedule with new failures, and for some others.
    fn rerun(&mut self) -> Result<()> {
        let (from, to) = (Timestamp(START_MS), Timestamp(END_MS));
        let request = RerunRequest { from, to, downstream: true, at_once: 2, key: None };
        for stage in 0..self.ledger.stages.len() {
            let name = pipelines::name(stage);
            let ends = &self.schedules.get(&name).context("a schedule is gone")?.ends;
            let failures = ends.get(&RunStatus::Failed).copied().unwrap_or(0);
            let has_turn = (self.now_ms / RERUN_PERIOD_MS + stage as u64).is_multiple_of(IDLE_RERUN_ROUNDS);
            if failures == self.failures_seen[stage] && !has_turn {
                continue;
            }
            let rerun = self.schedules.plan_rerun(&name, &request, self.wall())?;
            if rerun.is_empty() {
                self.failures_seen[stage] = failures;
            } else {
                self.summary.reruns += 1;
                self.handle(Event::Commit(Command::Rerun(rerun)))?;
            }
        }
        self.after(RERUN_PERIOD_MS, Event::Rerun);
        Ok(())
    }
}
