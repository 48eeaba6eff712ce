//! A model of a cluster with several schedules and one leader, whose jobs end when a test says so.

use std::{collections::BTreeMap, time::Duration};

use serde_json::Value;
use thalweg_graph::{Failure, FailureKind, JobId, JobStatus};
use thalweg_scheduler_core::{clock::Timestamp, view::JobEnd};

use super::{super::*, schedule};

pub(super) struct Site {
    pub state: Schedules,
    pub due_queue: DueQueue,
    pub now: Timestamp,
    /// The jobs of each attempt that is running, with their statements.
    pub running: BTreeMap<RunId, Vec<(JobId, String)>>,
    /// The schedule and time of every attempt so far, in order.
    pub started: Vec<(String, Timestamp)>,
    /// The statements that have finished, in order.
    pub written: Vec<String>,
    jobs: u128,
}

/// Reads a time in UTC. Without a year it is in 2027.
pub(super) fn time(text: &str) -> Timestamp {
    let text = if text.as_bytes()[2] == b'-' { format!("2027-{text}") } else { text.to_owned() };
    Moment::Text(text).first("time", chrono_tz::UTC).unwrap()
}

pub(super) fn schedules(all: Value) -> Vec<Schedule> {
    all.as_array().unwrap().iter().cloned().map(schedule).collect()
}

pub(super) fn everything(downstream: bool) -> RerunRequest {
    RerunRequest { from: Timestamp(0), to: Timestamp(u64::MAX), downstream, at_once: 1, key: None }
}

impl Site {
    /// Begins on 1 January 2027 at 00:10.
    pub fn new(all: Value) -> Site {
        Site::at("01-01 00:10", all)
    }

    pub fn at(now: &str, all: Value) -> Site {
        let (state, due_queue, running, started, written) = Default::default();
        let mut site = Site { state, due_queue, now: time(now), running, started, written, jobs: 0 };
        site.apply(all, &[]).unwrap();
        site
    }

    pub fn apply(&mut self, save: Value, remove: &[&str]) -> Result<(), Refusal> {
        let (save, remove) = (schedules(save), remove.iter().map(ToString::to_string).collect());
        for schedule in &save {
            schedule.check(self.now).unwrap();
        }
        self.request(Command::Apply { save, remove, by: "me".to_owned(), paused: false, at: self.now })
    }

    /// Commits a command and lets the leader react.
    pub fn request(&mut self, command: Command) -> Result<(), Refusal> {
        self.commit(command).map(|()| self.lead())
    }

    pub fn commit(&mut self, command: Command) -> Result<(), Refusal> {
        let changed = self.state.apply(command)?;
        changed.schedules.iter().for_each(|name| self.due_queue.changed(name, changed.reach));
        for job in changed.cancel {
            self.running.retain(|_, jobs| jobs.iter().all(|(running, _)| *running != job));
            self.end_job(job, JobStatus::Canceled);
        }
        Ok(())
    }

    /// Runs the leader until nothing is due.
    pub fn lead(&mut self) {
        for _ in 0..10_000 {
            for todo in self.due_queue.due(&self.state, self.now) {
                match todo {
                    ScheduleAction::Propose(command) => _ = self.commit(command),
                    ScheduleAction::Start(start) => self.accept(&start),
                }
            }
            if self.due_queue.deadline().is_none_or(|at| at > self.now) {
                return;
            }
        }
        panic!("the leader never runs out of due actions");
    }

    pub fn accept(&mut self, start: &Start) {
        if self.state.check_awaited(&start.run, start.attempt).is_err() {
            return;
        }
        self.due_queue.proposed(start, self.now);
        let (schedule, timing) = (&start.schedule, start.timing().unwrap());
        let script = crate::schedules::RunValues {
            schedule,
            timing: &timing,
            time: start.time,
            arrival: start.arrival.as_deref(),
        }
        .script()
        .unwrap();
        let statements = statements::tests::statements(&script);
        let crate::schedules::Repetition { skipped, rest } =
            start.repetition(&statements, &vec![Some(0); start.finished.len()]).unwrap();
        let ids = (self.jobs + 1..).map(JobId);
        let jobs: Vec<_> = ids.zip(script.split(';').skip(skipped).map(str::to_owned)).collect();
        if jobs.is_empty() {
            let complete = Command::Complete { run: start.run.clone(), attempt: start.attempt, at: self.now };
            return self.commit(complete).unwrap();
        }
        self.jobs += jobs.len() as u128;
        self.state.note_statements(&start.run, skipped as u32, rest.into_iter().map(|(record, _)| record));
        self.state.accepted(start.run.clone(), jobs.iter().map(|(job, _)| *job), self.now);
        self.due_queue.look_at(&schedule.name);
        self.started.push((schedule.name.clone(), start.time));
        self.running.insert(start.run.clone(), jobs);
    }

    fn end_job(&mut self, job: JobId, status: JobStatus) {
        let failure = (status == JobStatus::Failed).then(|| Failure::new(FailureKind::Io, "it broke"));
        let changed =
            self.state.job_ended(job, &JobEnd { status, failure }, None, self.now).unwrap_or_default();
        changed.schedules.iter().for_each(|name| self.due_queue.look_at(name));
    }

    /// Ends an attempt. Its first `finishing` jobs finish, and the others fail.
    pub fn end_run(&mut self, run: &RunId, finishing: usize) {
        for (index, (job, statement)) in self.running.remove(run).unwrap().into_iter().enumerate() {
            self.written.extend((index < finishing).then_some(statement));
            self.end_job(job, if index < finishing { JobStatus::Finished } else { JobStatus::Failed });
        }
    }

    /// Ends the oldest running attempt of a schedule, after `finishing` of its jobs have finished.
    #[track_caller]
    pub fn end(&mut self, name: &str, finishing: usize) {
        let run = self.running.keys().find(|run| run.schedule == name).expect("it is running").clone();
        self.end_run(&run, finishing);
        self.lead();
    }

    #[track_caller]
    pub fn finish(&mut self, name: &str) {
        self.end(name, usize::MAX);
    }

    #[track_caller]
    pub fn fail(&mut self, name: &str) {
        self.end(name, 0);
    }

    pub fn finish_all(&mut self) {
        while let Some(run) = self.running.keys().next().cloned() {
            self.finish(&run.schedule);
        }
    }

    /// Lets time pass until `until`. The leader wakes up whenever it has asked to.
    pub fn until(&mut self, until: &str) {
        while self.now < time(until) {
            self.now = self.due_queue.deadline().map_or(time(until), |at| at.min(time(until)));
            self.lead();
        }
    }

    /// Sets the clock, forward or back.
    pub fn jump(&mut self, to: &str) {
        self.now = time(to);
        self.lead();
    }

    pub fn sleep(&mut self, seconds: u64) {
        self.now = self.now.after(Duration::from_secs(seconds));
        self.lead();
    }

    /// Hands over to a leader that has only a snapshot.
    pub fn elect(&mut self) {
        let restored = rmp_serde::from_slice(&rmp_serde::to_vec_named(&self.state).unwrap()).unwrap();
        assert_eq!(self.state, restored);
        (self.state, self.due_queue) = (restored, DueQueue::default());
        self.state.iter().for_each(|(name, _)| self.due_queue.look_at(name));
    }

    pub fn backfill(&mut self, name: &str, from: &str, to: &str, at_once: u32) {
        let timing = self.record(name).timing().unwrap();
        let times = timing.between(Timestamp(time(from).0 - 1), time(to)).unwrap();
        self.request(Command::Backfill {
            schedule: name.to_owned(),
            times,
            at_once,
            key: None,
            at: self.now,
        })
        .unwrap();
    }

    pub fn trigger(&mut self, name: &str, at: &str) {
        self.request(Command::Trigger {
            schedule: name.to_owned(),
            time: time(at),
            key: None,
            parameters: Default::default(),
            at: self.now,
        })
        .unwrap();
    }

    /// Returns how many runs of each schedule are repeated.
    pub fn rerun(&mut self, name: &str, request: &RerunRequest) -> Vec<(String, usize)> {
        let rerun = self.state.plan_rerun(name, request, self.now).unwrap();
        let counts = rerun.times().into_iter().map(|(name, times)| (name, times.len())).collect();
        self.request(Command::Rerun(rerun)).unwrap();
        counts
    }

    /// Reports that the conditions of a schedule's run for `at` hold.
    pub fn release(&mut self, name: &str, at: &str) -> Result<(), Refusal> {
        let (number, _) = self.record(name).runs.iter().rfind(|(_, run)| run.time == time(at)).unwrap();
        let run = RunId { schedule: name.to_owned(), number: *number };
        self.request(Command::Release { run, at: self.now })
    }

    pub fn record(&self, name: &str) -> &ScheduleRecord {
        self.state.get(name).unwrap()
    }

    /// Describes each kept run of a schedule, oldest first: its time in UTC, its status and any reason.
    pub fn runs(&self, name: &str) -> Vec<String> {
        let describe = |run: &RunRecord| {
            let at =
                chrono::DateTime::from_timestamp_millis(run.time.0 as i64).unwrap().format("%m-%d %H:%M");
            let why = run.reason().or(run.failure.as_deref()).map(|why| format!(": {why}"));
            format!("{at} {}{}", run.status().name(), why.unwrap_or_default())
        };
        self.record(name).runs.values().map(describe).collect()
    }

    pub fn newest(&self, name: &str) -> String {
        self.runs(name).pop().unwrap()
    }
}
