//! Takes in the times and arrivals of a schedule, and applies the overlap and catch-up policies to them.

use std::sync::Arc;

use thalweg_scheduler_core::clock::Timestamp;

use super::{Gap, OPEN_MAX, ScheduleRecord, Step, WAITING_MAX};
use crate::schedules::{
    arrivals::Arrival,
    refusal::Refusal,
    run::{Cause, RunRecord, RunStatus},
    schedule::Overlap,
};

/// Number of gaps that are remembered. A wrong clock makes one, and each failover while it is wrong may too.
const GAPS_MAX: usize = 4;

impl ScheduleRecord {
    /// Moves `settled` from `from` to `to`. Fails if `from` is stale, so that only the first proposal for a
    /// time takes effect.
    pub(in crate::schedules) fn settle(
        &mut self,
        from: Timestamp,
        to: Timestamp,
        utc_offset_s: Option<i32>,
    ) -> Result<(), Refusal> {
        if self.paused || self.settled != from || to <= from {
            return Err(Refusal::Settled);
        }
        self.settled = to;
        self.history.utc_offset_s = utc_offset_s;
        Ok(())
    }

    /// Applies the overlap policy to a time that has just been settled.
    pub(in crate::schedules) fn fire(&mut self, time: Timestamp, step: &mut Step) {
        let catches_up = !self.missed.is_empty() || self.is_occupied_by(Cause::CatchUp, time);
        let is_free = !catches_up && self.waiting.is_empty() && !self.is_occupied_by(Cause::Schedule, time);
        let run = RunRecord::new(time, Cause::Schedule, step.at);
        match self.schedule.overlap {
            Overlap::Allow if self.open_runs().count() < OPEN_MAX => self.begin(run, step),
            Overlap::Allow => self.skip(time, format!("{OPEN_MAX} runs were going on"), step),
            _ if is_free => self.begin(run, step),
            Overlap::Queue if self.waiting.len() < WAITING_MAX => {
                self.waiting.insert(self.waiting.partition_point(|queued| *queued < time), time);
            }
            Overlap::Queue => self.skip(time, format!("{WAITING_MAX} times were waiting"), step),
            Overlap::Skip if self.is_clogged() => {
                self.skip(time, format!("{OPEN_MAX} runs were waiting"), step);
            }
            Overlap::Skip if !catches_up => {
                self.skip(time, "the run before was still going".to_owned(), step)
            }
            // During a catch-up the newest time is not skipped. It runs afterwards.
            Overlap::Skip => self.replace_waiting(time, step),
            Overlap::CancelRunning => {
                self.replace_waiting(time, step);
                self.cancel_open_runs(
                    |cause| cause == Cause::Schedule,
                    "a later run has taken its place",
                    step,
                );
            }
        }
    }

    /// Makes `time` the only waiting time, and records the others as skipped.
    fn replace_waiting(&mut self, time: Timestamp, step: &mut Step) {
        for older in std::mem::take(&mut self.waiting) {
            self.skip(older, "a later time came before its turn".to_owned(), step);
        }
        self.waiting.push_back(time);
    }

    fn skip(&mut self, time: Timestamp, why: String, step: &mut Step) {
        let number = self.insert(RunRecord::new(time, Cause::Schedule, step.at), step);
        self.end_run(number, RunStatus::Skipped, Some(why), None, step.at);
    }

    /// Queues the missed `times` that are to be caught up. The `left_out` ones lie between `after` and those.
    pub(in crate::schedules) fn miss(&mut self, after: Timestamp, times: Vec<Timestamp>, left_out: u64) {
        if left_out > 0 {
            let upto = times.first().map_or(self.settled, |first| Timestamp(first.0.saturating_sub(1)));
            let gaps = &mut self.history.gaps;
            gaps.push(Gap { after, upto });
            gaps.drain(..gaps.len().saturating_sub(GAPS_MAX));
        }
        self.missed.extend(times);
        let too_many = self.missed.len().saturating_sub(self.schedule.caught_up_max());
        self.missed.drain(..too_many);
        self.missed_count += left_out + too_many as u64;
    }

    /// Fires a time that `settled` has passed over without a run. Only the first proposal takes effect.
    pub(in crate::schedules) fn reclaim(
        &mut self,
        time: Timestamp,
        was_missed: bool,
        step: &mut Step,
    ) -> Result<(), Refusal> {
        if self.paused || Some(time) <= self.reclaimed {
            return Err(Refusal::Settled);
        }
        self.reclaimed = Some(time);
        self.missed_count = self.missed_count.saturating_sub(u64::from(was_missed));
        self.fire(time, step);
        // It may have been queued in front of times that a waiting run holds up.
        self.advance(step);
        Ok(())
    }

    /// Returns how many arrivals may get a run now. The others stay in storage, which is their queue.
    pub fn room_for_arrivals(&self) -> usize {
        self.room_for_arrivals_at(Timestamp(u64::MAX))
    }

    /// Returns whether a file with an old time that is moved in now would count as older than the schedule.
    pub fn awaits_first_listing(&self) -> bool {
        self.schedule.runs_on_arrival() && self.schedule.start.is_none() && !self.arrivals.has_baseline
    }

    pub(super) fn room_for_arrivals_at(&self, time: Timestamp) -> usize {
        let at_once = match self.schedule.overlap {
            _ if self.paused => 0,
            Overlap::Allow => OPEN_MAX,
            _ => 1,
        };
        at_once.saturating_sub(self.ahead_of(time, Cause::Arrival).count())
    }

    /// Starts the run for an arrival that [`room_for_arrivals`](Self::room_for_arrivals) had room for.
    pub(in crate::schedules) fn arrive(&mut self, time: Timestamp, arrival: Arc<Arrival>, step: &mut Step) {
        self.begin(
            RunRecord { arrival: Some(arrival), ..RunRecord::new(time, Cause::Arrival, step.at) },
            step,
        );
    }

    /// Queues an arrival of the upstream that this schedule follows. It comes only once, so it is never
    /// skipped. If the queue is full, its run fails, and a rerun finds it.
    pub(in crate::schedules) fn follow(&mut self, time: Timestamp, arrival: Arc<Arrival>, step: &mut Step) {
        if self.arrived.len() < WAITING_MAX {
            self.arrived.insert(self.arrived.partition_point(|(queued, _)| *queued <= time), (time, arrival));
            return self.advance(step);
        }
        let run = RunRecord { arrival: Some(arrival), ..RunRecord::new(time, Cause::Arrival, step.at) };
        let (number, why) = (self.insert(run, step), format!("{WAITING_MAX} arrivals were waiting"));
        self.end_run(number, RunStatus::Failed, Some(why), None, step.at);
    }
}
