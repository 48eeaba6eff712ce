//! Moves a waiting run from stage to stage. The leader reports when upstreams have succeeded and when data is
//! there. Whose turn it is follows from the record alone.
//!
//! Each command names the stage that it ends, so a late or repeated one does nothing. A waiting run never
//! holds up an earlier time or arrival of its schedule, because it may be waiting for that one.

use super::{ScheduleRecord, Step};
use crate::schedules::{
    outcomes::Blocker,
    refusal::Refusal,
    run::{Cause, RunRecord, RunStatus, Stage, Wait, truncated},
    schedule::Overlap,
};

impl ScheduleRecord {
    /// Returns what a new run waits for first, if anything.
    pub(super) fn first_wait(&self) -> Option<Box<Wait>> {
        let stage =
            if self.schedule.after.is_empty() { self.stage_after_upstream() } else { Stage::Upstream };
        (stage != Stage::Turn).then(|| Box::new(Wait { stage, reason: None }))
    }

    fn stage_after_upstream(&self) -> Stage {
        if self.schedule.awaited_conditions().is_empty() { Stage::Turn } else { Stage::Data }
    }

    /// Fails unless the run is in `stage`. A late or repeated proposal therefore changes nothing.
    fn wait_mut(&mut self, number: u64, stage: Stage) -> Result<&mut Wait, Refusal> {
        let wait = self.runs.get_mut(&number).and_then(|run| run.wait.as_deref_mut());
        wait.filter(|wait| wait.stage == stage).ok_or(Refusal::NotAwaited)
    }

    /// Stores why a run is still in `stage`.
    pub(in crate::schedules) fn explain(
        &mut self,
        number: u64,
        stage: Stage,
        why: &str,
    ) -> Result<(), Refusal> {
        self.wait_mut(number, stage)?.reason = Some(truncated(why));
        Ok(())
    }

    /// Moves a run on, because what it waited for in `stage` is there.
    pub(in crate::schedules) fn pass(
        &mut self,
        number: u64,
        stage: Stage,
        step: &Step,
    ) -> Result<(), Refusal> {
        let next = if stage == Stage::Upstream { self.stage_after_upstream() } else { Stage::Turn };
        *self.wait_mut(number, stage)? = Wait { stage: next, reason: None };
        self.take_turns(step);
        Ok(())
    }

    /// Ends a run's wait in vain. The run ends with `status`, or goes on if there is none.
    pub(in crate::schedules) fn give_up(
        &mut self,
        number: u64,
        stage: Stage,
        status: Option<RunStatus>,
        why: &str,
        blocker: Option<Blocker>,
        step: &mut Step,
    ) -> Result<(), Refusal> {
        *self.wait_mut(number, stage)? = Wait { stage: Stage::Turn, reason: None };
        if let Some(status) = status {
            self.end_run(number, status, Some(truncated(why)), blocker, step.at);
        }
        self.advance(step);
        Ok(())
    }

    /// Sends the waiting runs back to the first stage, because the schedule now waits for something else.
    pub(in crate::schedules) fn wait_anew(&mut self) {
        let first = self.first_wait().map_or(Stage::Turn, |wait| wait.stage);
        for wait in self.runs.values_mut().filter_map(|run| run.wait.as_deref_mut()) {
            *wait = Wait { stage: first, reason: None };
        }
    }

    /// Releases the runs that wait only for their turn, oldest time first, and tells the others why not.
    pub(super) fn take_turns(&mut self, step: &Step) {
        let ready = self.open_runs().filter(|(_, run)| run.waits_for() == Some(Stage::Turn));
        let mut ready: Vec<_> = ready.map(|(number, run)| (run.time, number, run.cause)).collect();
        ready.sort_by_key(|(time, number, cause)| (step.is_format_4 && !cause.is_regular(), *time, *number));
        for (_, number, cause) in ready {
            let obstacle = self.obstacle().filter(|_| cause.is_regular()).or(self.overlap(cause, step));
            let Some(run) = self.runs.get_mut(&number) else { continue };
            run.released = obstacle.is_none().then_some(step.at);
            run.wait =
                obstacle.map(|why| Box::new(Wait { stage: Stage::Turn, reason: Some(why.to_owned()) }));
        }
    }

    /// Returns why a run must wait for runs with another cause. The schedule's own runs, a backfill and reruns
    /// take turns, and the own ones go first. A backfill or a rerun has its own limit of concurrent runs.
    pub(super) fn overlap(&self, cause: Cause, step: &Step) -> Option<&'static str> {
        let is_ahead = |(_, other): (u64, &RunRecord)| match (cause.is_regular(), other.waits_for()) {
            (true, None) => matches!(other.cause, Cause::Backfill | Cause::Rerun),
            (false, None) => other.cause != cause,
            (false, Some(Stage::Turn)) => other.cause.is_regular() && !self.paused,
            _ => false,
        };
        let applies = step.is_format_4 && self.schedule.overlap != Overlap::Allow;
        (applies && self.open_runs().any(is_ahead)).then_some("waits for another run of the schedule to end")
    }

    /// Returns what keeps one of the schedule's own runs from being released now.
    fn obstacle(&self) -> Option<&'static str> {
        let executes = |(_, run): (u64, &RunRecord)| run.cause.is_regular() && run.wait.is_none();
        if self.paused {
            Some("waits for the schedule to be resumed")
        } else if self.schedule.overlap != Overlap::Allow && self.open_runs().any(executes) {
            Some("waits for another run of the schedule to end")
        } else {
            None
        }
    }
}
