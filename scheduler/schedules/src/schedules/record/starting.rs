//! Makes runs of a schedule's queued times, as many at once as its policies allow, and of triggers.

use thalweg_graph::parameters::Parameters;
use thalweg_scheduler_core::clock::Timestamp;

use super::{Backfill, OPEN_MAX, ScheduleRecord, Step};
use crate::schedules::{
    refusal::Refusal,
    run::{Cause, Progress, RunRecord, Stage, Wait},
    schedule::Overlap,
};

/// Maximum number of open, manually triggered runs per schedule.
const TRIGGERED_MAX: usize = 100;

impl ScheduleRecord {
    /// Starts a run that waits for nothing. If a run for `time` is waiting or queued, starts that
    /// one instead, so that the time does not run twice.
    pub(in crate::schedules) fn trigger(
        &mut self,
        time: Timestamp,
        key: Option<String>,
        parameters: Parameters,
        step: &mut Step,
    ) -> Result<(), Refusal> {
        if !step.is_format_4
            && key.is_some()
            && self.runs.values().any(|run| run.cause != Cause::Backfill && run.key == key)
        {
            return Ok(());
        }
        let is_held = |run: &RunRecord| {
            run.time == time && run.wait.is_some() && (step.is_format_4 || run.cause != Cause::Backfill)
        };
        if let Some(run) = self.runs.values_mut().find(|run| is_held(run)) {
            (run.wait, run.released, run.key) = (None, Some(step.at), key);
            run.parameters = parameters;
            return Ok(());
        }
        let active = self.open_runs().filter(|(_, run)| run.cause == Cause::Trigger).count();
        if active >= TRIGGERED_MAX {
            return Err(Refusal::TooManyTriggered { schedule: self.schedule.name.clone(), count: active });
        }
        if step.is_format_4 {
            let of_backfill = self.backfill.as_mut().map(|backfill| &mut backfill.times);
            for queue in [&mut self.missed, &mut self.waiting].into_iter().chain(of_backfill) {
                queue.retain(|queued| *queued != time);
            }
            self.reruns.queue.retain(|again| again.time != time);
        }
        self.insert(RunRecord { key, parameters, ..RunRecord::new(time, Cause::Trigger, step.at) }, step);
        Ok(())
    }

    /// Begins a backfill, unless one is in progress.
    pub(in crate::schedules) fn begin_backfill(
        &mut self,
        backfill: Backfill,
        step: &mut Step,
    ) -> Result<(), Refusal> {
        match &self.backfill {
            Some(active) if active.key.is_some() && active.key == backfill.key => return Ok(()),
            Some(_) => return Err(Refusal::BackfillGoesOn(self.schedule.name.clone())),
            None => self.backfill = Some(backfill),
        }
        self.advance(step);
        Ok(())
    }

    /// Starts as many queued runs as the limits allow. A backfill and reruns go on even during a pause.
    pub(in crate::schedules) fn advance(&mut self, step: &mut Step) {
        self.take_turns(step);
        while !self.paused
            && let Some((time, cause)) = self.next_queued().filter(|(time, _)| !self.is_busy(*time))
        {
            if cause == Cause::CatchUp { &mut self.missed } else { &mut self.waiting }.pop_front();
            self.begin(RunRecord::new(time, cause, step.at), step);
        }
        while self.arrived.front().is_some_and(|(time, _)| self.room_for_arrivals_at(*time) > 0)
            && let Some((time, arrival)) = self.arrived.pop_front()
        {
            self.arrive(time, arrival, step);
        }
        self.advance_backfill(step);
        self.advance_reruns(step);
    }

    /// Missed times go before waiting ones, unless a run could then wait for an earlier time behind it.
    fn next_queued(&self) -> Option<(Timestamp, Cause)> {
        let is_earlier = |time: &Timestamp| self.missed.front().is_some_and(|missed| time < missed);
        let is_overtaken = !self.schedule.after.is_empty() && self.waiting.front().is_some_and(is_earlier);
        match is_overtaken || self.missed.is_empty() {
            true => Some((*self.waiting.front()?, Cause::Schedule)),
            false => Some((*self.missed.front()?, Cause::CatchUp)),
        }
    }

    fn advance_backfill(&mut self, step: &mut Step) {
        let Some(mut backfill) = self.backfill.take() else { return };
        let mut open = self.open_runs().filter(|(_, run)| run.cause == Cause::Backfill).count();
        while open < backfill.at_once as usize
            && let Some(time) = backfill.times.pop_front()
        {
            let run = RunRecord::new(time, Cause::Backfill, step.at);
            self.begin(RunRecord { key: backfill.key.clone(), ..run }, step);
            open += 1;
        }
        self.backfill = (open > 0).then_some(backfill);
    }

    fn advance_reruns(&mut self, step: &mut Step) {
        while self.has_room_for_rerun()
            && let Some(again) = self.reruns.queue.pop_front()
        {
            let (inherited, finished) = (again.finished.clone(), again.finished);
            let run = RunRecord {
                arrival: again.arrival,
                parameters: again.parameters,
                progress: Some(Box::new(Progress { inherited, finished, ..Progress::default() })),
                ..RunRecord::new(again.time, Cause::Rerun, step.at)
            };
            match again.manual {
                true => {
                    _ = self.insert(RunRecord { wait: self.wait_for_turn(Cause::Rerun, step), ..run }, step)
                }
                false => self.begin(run, step),
            }
        }
    }

    fn has_room_for_rerun(&self) -> bool {
        let Some(next) = self.reruns.queue.front() else { return false };
        self.ahead_of(next.time, Cause::Rerun).count() < self.reruns.at_once as usize
    }

    /// Returns whether an open run blocks a missed or waiting time.
    fn is_busy(&self, time: Timestamp) -> bool {
        match self.schedule.overlap {
            Overlap::Allow => {
                self.is_occupied_by(Cause::CatchUp, time) || self.open_runs().count() >= OPEN_MAX
            }
            _ => self.is_occupied_by(Cause::CatchUp, time) || self.is_occupied_by(Cause::Schedule, time),
        }
    }

    /// Returns whether a run with this cause overlaps with a new one. Under `Overlap::Skip` a waiting run
    /// does not, or else one file that never comes would make the schedule skip every later time.
    pub(super) fn is_occupied_by(&self, cause: Cause, time: Timestamp) -> bool {
        let ignores_waiting = self.schedule.overlap == Overlap::Skip && !self.is_clogged();
        self.ahead_of(time, cause).any(|run| !ignores_waiting || run.wait.is_none())
    }

    /// Iterates over the open runs with this cause that a run for `time` may have to queue behind. A waiting
    /// run of a later time is not among them, because it may be waiting for this very time.
    pub(super) fn ahead_of(&self, time: Timestamp, cause: Cause) -> impl Iterator<Item = &RunRecord> {
        let open = self.open_runs().map(|(_, run)| run);
        open.filter(move |run| run.cause == cause && (run.wait.is_none() || run.time <= time))
    }

    /// Returns whether as many of the schedule's own runs wait as may.
    pub(super) fn is_clogged(&self) -> bool {
        self.open_runs().filter(|(_, run)| run.cause.is_regular() && run.wait.is_some()).count() >= OPEN_MAX
    }

    /// Adds a run that first waits for what the schedule names. The leader submits its jobs later.
    pub(super) fn begin(&mut self, run: RunRecord, step: &mut Step) {
        let wait = self.first_wait().or_else(|| self.wait_for_turn(run.cause, step));
        self.insert(RunRecord { wait, ..run }, step);
    }

    fn wait_for_turn(&self, cause: Cause, step: &Step) -> Option<Box<Wait>> {
        self.overlap(cause, step)
            .map(|why| Box::new(Wait { stage: Stage::Turn, reason: Some(why.to_owned()) }))
    }

    /// Adds a run as it is, and returns its number.
    pub(super) fn insert(&mut self, run: RunRecord, step: &mut Step) -> u64 {
        *step.newest_run += 1;
        self.runs.insert(*step.newest_run, run);
        *step.newest_run
    }
}
