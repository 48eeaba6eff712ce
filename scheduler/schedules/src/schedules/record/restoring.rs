//! Pauses a schedule if a restored quorum cannot know what its runs have written.

use std::sync::Arc;

use thalweg_graph::JobId;
use thalweg_scheduler_core::clock::Timestamp;

use super::{ScheduleRecord, Step};
use crate::schedules::{
    arrivals::Arrival,
    command::Command,
    run::{Cause, RunRecord, RunStatus},
};

const PROBLEM: &str = "paused, because the quorum was restored and cannot know what this schedule's latest runs \
    have written. Check its output and resume it. Then rerun or backfill what is missing";
const FAILURE: &str = "the quorum was restored, and this run may have written rows before that";

impl ScheduleRecord {
    /// Returns the command that pauses the schedule, if a run was open or queued, or may have become due.
    pub fn suspension(&self, now: Timestamp) -> Option<Command> {
        let left_out = self.timing().map_or(0, |timing| timing.newest(self.settled, now, 0).1);
        let was_busy = self.open_runs().next().is_some() || self.queued() > 0 || self.backfill.is_some();
        let schedule = self.schedule.name.clone();
        (was_busy || left_out > 0 || self.schedule.runs_on_arrival()).then_some(Command::Suspend {
            schedule,
            left_out,
            only_run: None,
            at: now,
        })
    }

    /// Returns the command that pauses the schedule and fails the run of `job`, if it has one.
    pub fn suspension_for(&self, job: JobId, at: Timestamp) -> Option<Command> {
        let (number, _) = self.open_runs().find(|(_, run)| run.jobs.iter().any(|(own, _)| *own == job))?;
        Some(Command::Suspend {
            schedule: self.schedule.name.clone(),
            left_out: 0,
            only_run: Some(number),
            at,
        })
    }

    /// Says what keeps runs from starting.
    pub fn problem(&self) -> Option<&str> {
        if self.suspended { Some(PROBLEM) } else { self.arrivals.problem() }
    }

    pub(in crate::schedules) fn suspend(&mut self, left_out: u64, only_run: Option<u64>, step: &mut Step) {
        self.paused = true;
        self.suspended = true;
        let open = match only_run {
            Some(number) => vec![number],
            None => {
                self.skip_past(left_out, step.at);
                self.open_runs().map(|(number, _)| number).collect()
            }
        };
        for number in open {
            self.stop(number, FAILURE, RunStatus::Failed, step);
        }
        // The restore ends batch jobs without touching their output, and lets streams go on.
        step.cancel.clear();
    }

    /// Records a failed run for an arrival from before the restore, so that it is listed and can be rerun.
    pub(in crate::schedules) fn fail_arrival(
        &mut self,
        time: Timestamp,
        arrival: Arc<Arrival>,
        step: &mut Step,
    ) {
        let run = RunRecord { arrival: Some(arrival), ..RunRecord::new(time, Cause::Arrival, step.at) };
        let number = self.insert(run, step);
        self.end_run(number, RunStatus::Failed, Some(FAILURE.to_owned()), None, step.at);
    }

    /// Keeps a resumed schedule from running the times and arrivals before `at`.
    fn skip_past(&mut self, left_out: u64, at: Timestamp) {
        self.settled = self.settled.max(at);
        self.history.utc_offset_s = None;
        self.missed_count += left_out;
        self.backfill = None;
        self.drop_queued();
        if self.schedule.runs_on_arrival() {
            self.arrivals.restored = Some(at);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::schedules::{Schedules, tests::schedule};

    const HOUR_MS: u64 = 3_600_000;

    #[test]
    fn times_since_the_copy_pause_a_schedule_and_are_not_caught_up() {
        let mut all = Schedules::default();
        let hourly = Box::new(schedule(serde_json::json!({ "every": "1 h", "catchUp": "all" })));
        all.apply(Command::Create { schedule: hourly, by: String::new(), paused: false, at: Timestamp(1) })
            .unwrap();
        assert_eq!(all.get("etl").unwrap().suspension(Timestamp(HOUR_MS - 1)), None);

        let now = Timestamp(3 * HOUR_MS + 1);
        let suspension = all.get("etl").unwrap().suspension(now).unwrap();
        all.apply(suspension).unwrap();
        let record = all.get("etl").unwrap();
        assert_eq!((record.paused, record.problem(), record.missed_count), (true, Some(PROBLEM), 3));

        all.apply(Command::Resume { schedule: "etl".to_owned(), at: now }).unwrap();
        let record = all.get("etl").unwrap();
        assert_eq!(record.problem(), None);
        assert_eq!(record.next_time(&record.timing().unwrap(), now), Some(Timestamp(4 * HOUR_MS)));
    }
}
