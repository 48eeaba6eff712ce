//! The [`Poller`] itself: it follows the replicated state, hands out looks and turns their answers into
//! proposals.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
    time::Duration,
};

use thalweg_scheduler_core::{access::Identity, clock::Timestamp};

use super::{
    super::{
        Command, RunId, ScheduleRecord, Schedules,
        arrivals::{KnownMatches, Match},
        run::truncated,
    },
    look::{Look, LookId, ProbeResult},
    reasons::Reasons,
    waiter::Waiter,
    watches::{WaiterId, Watches},
};

/// How long to wait for a proposal to be applied before looking again. Duplicates are harmless.
const PROPOSAL_TIMEOUT: Duration = Duration::from_secs(30);

/// Tells the leader what to look for and when, and what to propose about it.
///
/// Every `now` is the wall clock, which may jump. Call [`take_proposals`](Self::take_proposals) after the
/// other methods.
#[derive(Debug, Default)]
pub struct Poller {
    /// Whether each look is made as a schedule's owner, and so shared only within that owner's schedules.
    pub separates_owners: bool,
    waiters: BTreeMap<WaiterId, Waiter>,
    watches: Watches,
    /// The waiters whose proposal is under way, by `rests_until`.
    resting: BTreeSet<(Timestamp, WaiterId)>,
    reasons: Reasons,
    proposals: Vec<Command>,
    wall: Timestamp,
    /// Advances with `wall` but never goes back, so that a corrected clock does not stop the looks.
    steady: Timestamp,
}

impl Poller {
    /// Takes note of a schedule that has changed or is gone. A new leader calls it for every schedule.
    pub fn follow(&mut self, schedules: &Schedules, name: &str, now: Timestamp) {
        self.set_time(now);
        let (record, schedule) = (schedules.get(name), Arc::<str>::from(name));
        let waiter_id = |run| WaiterId { schedule: schedule.clone(), run };
        let mut wanted = record.map(|record| waiting_in(record)).unwrap_or_default();
        let mut outdated = Vec::new();
        for (waiter_id, waiter) in self.waiters.range(waiter_id(None)..=waiter_id(Some(u64::MAX))) {
            let is_current = record.is_some_and(|record| {
                let has_reported =
                    waiter.rests_until.is_some() && waiter.version != record.arrivals.version();
                waiter.schedule == record.schedule
                    && waiter.owner.as_deref() == self.owner_of(record)
                    && !(waiter_id.run.is_none() && has_reported)
            });
            if !(is_current && wanted.remove(&waiter_id.run)) {
                outdated.push(waiter_id.clone());
            }
        }
        outdated.iter().for_each(|waiter_id| self.remove(waiter_id));
        if let Some(record) = record {
            wanted.into_iter().for_each(|run| self.add(record, waiter_id(run)));
        }
    }

    fn owner_of<'a>(&self, record: &'a ScheduleRecord) -> Option<&'a str> {
        Identity::user_in(&record.by).filter(|_| self.separates_owners)
    }

    /// Returns when to call [`due`](Self::due) next, if nothing else happens first.
    pub fn deadline(&self) -> Option<Timestamp> {
        let all =
            [self.watches.deadline(), self.reasons.deadline(), self.resting.first().map(|(until, _)| *until)];
        Some(self.wall.after(Duration::from_millis(all.into_iter().flatten().min()?.since_ms(self.steady))))
    }

    /// Returns the looks to begin now. Each must be answered, however late: it takes up a place until then.
    pub fn due(&mut self, schedules: &Schedules, now: Timestamp) -> Vec<Look> {
        self.set_time(now);
        while let Some((_, waiter_id)) =
            self.resting.first().filter(|(until, _)| *until <= self.steady).cloned()
        {
            self.remove(&waiter_id);
            self.follow(schedules, &waiter_id.schedule, now);
        }
        while let Some((silent, why)) = self.watches.take_silent(self.steady) {
            silent.into_iter().for_each(|id| self.tell_all(schedules, id, &why, true));
        }
        let mut looks = Vec::new();
        while let Some((id, watch)) = self.watches.begin(self.steady) {
            let probe = watch.probe.clone();
            let known = probe.source_of.as_deref().and_then(|name| {
                let ledger = &schedules.get(name)?.arrivals;
                self.waiters.get_mut(&WaiterId { schedule: name.into(), run: None })?.version =
                    ledger.version();
                Some(ledger.known().clone())
            });
            looks.push(Look {
                id,
                probe,
                known: known.or_else(|| watch.lists.as_ref().map(|_| KnownMatches::default())),
            });
        }
        looks
    }

    /// Takes the answer to a look.
    pub fn answer(&mut self, schedules: &Schedules, id: LookId, seen: ProbeResult, now: Timestamp) {
        self.set_time(now);
        let Some(took) = self.watches.end(id, &seen, self.steady) else { return };
        match seen {
            ProbeResult::Holds => self
                .waiters_of(id)
                .into_iter()
                .for_each(|waiter_id| self.advance_waiter(schedules, waiter_id)),
            ProbeResult::NotYet(why) => self.tell_all(schedules, id, &why, false),
            ProbeResult::Failed(why) => self.tell_all(schedules, id, &why, true),
            ProbeResult::Found(matches) => {
                let began = Timestamp(now.0.saturating_sub(took.as_millis() as u64));
                self.report(schedules, id, matches, began);
            }
        }
    }

    /// Returns the commands to propose.
    pub fn take_proposals(&mut self) -> Vec<Command> {
        self.proposals.extend(std::iter::from_fn(|| self.reasons.take(self.steady)));
        std::mem::take(&mut self.proposals)
    }

    /// Returns the number of distinct probes that are being looked for.
    pub fn probes(&self) -> usize {
        self.watches.len()
    }

    /// Forgets everything, when leadership ends. Answers to earlier looks are ignored.
    pub fn clear(&mut self) {
        self.watches.clear();
        *self = Self {
            watches: std::mem::take(&mut self.watches),
            separates_owners: self.separates_owners,
            ..Self::default()
        };
    }

    fn set_time(&mut self, now: Timestamp) {
        self.steady = self.steady.after(Duration::from_millis(now.since_ms(self.wall)));
        self.wall = now;
    }

    fn add(&mut self, record: &ScheduleRecord, waiter_id: WaiterId) {
        match Waiter::new(record, waiter_id.run, self.owner_of(record)) {
            Ok(waiter) => {
                self.waiters.insert(waiter_id.clone(), waiter);
                self.watch_or_release(waiter_id);
            }
            Err(why) => self.proposals.extend(telling(record, &waiter_id, &truncated(&why), self.wall)),
        }
    }

    fn remove(&mut self, waiter_id: &WaiterId) {
        let Some(waiter) = self.waiters.remove(waiter_id) else { return };
        self.reasons.remove(waiter_id);
        match (waiter.rests_until, waiter.probe()) {
            (Some(until), _) => _ = self.resting.remove(&(until, waiter_id.clone())),
            (None, Some(probe)) => self.watches.leave(probe, waiter_id),
            (None, None) => {}
        }
    }

    fn waiters_of(&mut self, id: LookId) -> Vec<WaiterId> {
        self.watches.get_mut(id).map(|watch| watch.waiters.iter().cloned().collect()).unwrap_or_default()
    }

    /// Moves a run past the condition that has held.
    fn advance_waiter(&mut self, schedules: &Schedules, waiter_id: WaiterId) {
        let Some(waiter) = self.waiters.get_mut(&waiter_id).filter(|_| waiter_id.run.is_some()) else {
            return;
        };
        // The conditions may have been replaced since the schedule was last followed.
        if schedules.get(&waiter_id.schedule).is_none_or(|record| record.schedule != waiter.schedule) {
            return;
        }
        if let Some(probe) = waiter.probe() {
            self.watches.leave(probe, &waiter_id);
        }
        waiter.held();
        self.reasons.remove(&waiter_id);
        self.watch_or_release(waiter_id);
    }

    fn watch_or_release(&mut self, waiter_id: WaiterId) {
        match (self.waiters.get(&waiter_id).and_then(Waiter::probe), waiter_id.run) {
            (Some(probe), _) => self.watches.join(probe, waiter_id),
            (None, Some(number)) => {
                let run = RunId { schedule: waiter_id.schedule.to_string(), number };
                self.propose_and_rest(Command::Release { run, at: self.wall }, waiter_id);
            }
            (None, None) => {}
        }
    }

    fn propose_and_rest(&mut self, command: Command, waiter_id: WaiterId) {
        let Some(waiter) = self.waiters.get_mut(&waiter_id) else { return };
        if let Some(probe) = waiter.probe() {
            self.watches.leave(probe, &waiter_id);
        }
        self.proposals.push(command);
        self.resting.insert((*waiter.rests_until.insert(self.steady.after(PROPOSAL_TIMEOUT)), waiter_id));
    }

    /// Makes `why` the reason of every waiter of a watch.
    fn tell_all(&mut self, schedules: &Schedules, id: LookId, why: &str, is_failure: bool) {
        let why = truncated(why);
        let Some(watch) = self.watches.get_mut(id).filter(|watch| watch.told.as_ref() != Some(&why)) else {
            return;
        };
        let mut all_show_it = true;
        for waiter_id in &watch.waiters {
            let Some((waiter, record)) =
                self.waiters.get_mut(waiter_id).zip(schedules.get(&waiter_id.schedule))
            else {
                continue;
            };
            waiter.start_over();
            let command = telling(record, waiter_id, &why, self.wall);
            all_show_it &= command.is_none();
            match command {
                None => self.reasons.remove(waiter_id),
                Some(_) if !waiter.may_tell(is_failure, self.steady) => {}
                Some(command @ Command::Explain { .. }) => self.reasons.queue(waiter_id, command),
                Some(command) => self.proposals.push(command),
            }
        }
        watch.told = all_show_it.then_some(why);
    }

    /// Proposes what is new in the listing of a source.
    fn report(&mut self, schedules: &Schedules, id: LookId, matches: Vec<Match>, began: Timestamp) {
        let Some(watch) = self.watches.get_mut(id) else { return };
        watch.told = None;
        let Some(waiter_id) = watch.waiters.first().cloned() else { return };
        let Some((waiter, record)) = self.waiters.get_mut(&waiter_id).zip(schedules.get(&waiter_id.schedule))
        else {
            return;
        };
        // The sensor has not confirmed the matches that the ledger knew, so its listing fits only that version.
        let is_current = waiter.version == record.arrivals.version() && waiter.schedule == record.schedule;
        let Some(source) = waiter.source.as_ref().filter(|_| is_current) else {
            return;
        };
        let report = source.report(&record.arrivals, matches, record.room_for_arrivals(), began);
        let (is_news, has_new_problem) =
            (!report.is_only_problem(), report.problem() != record.arrivals.problem());
        let is_failure = report.problem().is_some();
        let command = Command::Arrive { schedule: waiter_id.schedule.to_string(), report, at: self.wall };
        if is_news {
            self.propose_and_rest(command, waiter_id);
        } else if has_new_problem && waiter.may_tell(is_failure, self.steady) {
            self.proposals.push(command);
        }
    }
}

/// Returns the runs that wait for data, and `None` if the schedule needs a listing.
fn waiting_in(record: &ScheduleRecord) -> BTreeSet<Option<u64>> {
    let runs = record.open_runs().filter(|(_, run)| run.awaits_data()).map(|(number, _)| Some(number));
    let takes_arrivals = record.schedule.runs_on_arrival() && record.room_for_arrivals() > 0;
    runs.chain((takes_arrivals || record.awaits_first_listing()).then_some(None)).collect()
}

/// Returns the command that makes a waiter show `why`, unless it does already.
fn telling(record: &ScheduleRecord, waiter_id: &WaiterId, why: &str, at: Timestamp) -> Option<Command> {
    let schedule = waiter_id.schedule.to_string();
    match waiter_id.run {
        Some(number) => (record.runs.get(&number)?.reason() != Some(why))
            .then(|| Command::Explain { run: RunId { schedule, number }, why: why.to_owned() }),
        None => (record.arrivals.problem() != Some(why)).then(|| Command::Arrive {
            schedule,
            report: record.arrivals.report_of(Some(why.to_owned())),
            at,
        }),
    }
}
