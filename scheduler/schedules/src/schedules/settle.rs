//! Finds the next time of a schedule for the leader to settle, even if the clock or the zone rules are not
//! those under which the earlier times were settled.
//!
//! A run's variables follow the zone rules of the leader that starts it, even if it fired under earlier ones.

use std::time::Duration;

use thalweg_scheduler_core::clock::Timestamp;

use super::{command::Command, record::ScheduleRecord, timing::Timing};

/// A scheduled time that is overdue by this much counts as missed. The margin covers a failover, which takes
/// a second or two, and a restart of the quorum.
pub(super) const LATE_MAX: Duration = Duration::from_secs(60);

/// A time that has had no run and is to get one.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Next {
    /// The first time after `settled`.
    Unsettled(Timestamp),
    /// A time that counted as missed under a clock that was ahead, and that now comes after all.
    Missed(Timestamp),
    /// A time that new zone rules have moved to before `settled`.
    Moved(Timestamp),
}

impl ScheduleRecord {
    /// Returns the next time that is to get a run, which may be overdue. It ignores a pause.
    pub fn next_time(&self, timing: &Timing, now: Timestamp) -> Option<Timestamp> {
        let (Next::Unsettled(time) | Next::Missed(time) | Next::Moved(time)) = self.next(timing, now)?;
        Some(time)
    }

    /// Returns the command that settles the next time, if that is due.
    pub(super) fn settling(&self, timing: &Timing, now: Timestamp) -> Option<Command> {
        let schedule = self.schedule.name.clone();
        match self.next(timing, now)? {
            Next::Unsettled(time) if time <= now => Some(self.fire_or_miss(timing, time, now)),
            next @ (Next::Missed(time) | Next::Moved(time)) if time <= now => {
                Some(Command::Reclaim { schedule, time, was_missed: next == Next::Missed(time), at: now })
            }
            _ => None,
        }
    }

    fn next(&self, timing: &Timing, now: Timestamp) -> Option<Next> {
        let unsettled = || timing.next(self.cursor(timing).max(self.settled)).map(Next::Unsettled);
        let missed = self.missed_too_early(timing, now).map(Next::Missed);
        missed.or_else(|| self.moved(timing).map(Next::Moved)).or_else(unsettled)
    }

    /// Returns the instant that now has the local time which `settled` had when it was settled. It differs
    /// from `settled` only after a change of the zone rules.
    fn cursor(&self, timing: &Timing) -> Timestamp {
        let shift_s = match (self.history.utc_offset_s, timing.utc_offset_s(self.settled)) {
            (Some(then), Some(now)) => i64::from(then) - i64::from(now),
            _ => 0,
        };
        Timestamp(self.settled.0.saturating_add_signed(shift_s * 1_000))
    }

    fn moved(&self, timing: &Timing) -> Option<Timestamp> {
        let after = self.cursor(timing).max(self.reclaimed.unwrap_or_default());
        if after >= self.settled {
            return None;
        }
        // An instant never gets a second run, whatever its local time is now.
        let has_run = |time| self.is_pending(time, None) || self.runs.values().any(|run| run.time == time);
        timing.following(after).take_while(|time| *time <= self.settled).find(|time| !has_run(*time))
    }

    /// `settled` is ahead of the clock only if one of two clocks was wrong. The times that got a run keep it
    /// either way. Those in a gap never had one, so they can fire when this clock reaches them.
    fn missed_too_early(&self, timing: &Timing, now: Timestamp) -> Option<Timestamp> {
        let done = self.missed_upto(now).max(self.reclaimed.unwrap_or_default());
        let gaps = self.history.gaps.iter().filter(|gap| now < self.settled && done < gap.upto);
        gaps.filter_map(|gap| timing.next(gap.after.max(done)).filter(|time| *time <= gap.upto)).min()
    }

    /// Returns the newest instant that counts as missed.
    fn missed_upto(&self, now: Timestamp) -> Timestamp {
        Timestamp(now.0.saturating_sub(LATE_MAX.as_millis() as u64)).max(self.missed_until)
    }

    /// Returns the command for the first unsettled `time`: `Fire` if it is recent, or else one `RecordMissed` that
    /// covers all missed times.
    fn fire_or_miss(&self, timing: &Timing, time: Timestamp, now: Timestamp) -> Command {
        let (schedule, settled, upto) =
            (self.schedule.name.clone(), self.settled, self.missed_upto(now).min(now));
        if time > upto {
            return Command::Fire {
                schedule,
                settled,
                time,
                utc_offset_s: timing.utc_offset_s(time),
                at: now,
            };
        }
        let (times, left_out) = timing.newest(Timestamp(time.0 - 1), upto, self.schedule.caught_up_max());
        let utc_offset_s = timing.utc_offset_s(upto);
        Command::RecordMissed {
            schedule,
            settled,
            upto,
            times: times.into(),
            left_out,
            utc_offset_s,
            at: now,
        }
    }
}
