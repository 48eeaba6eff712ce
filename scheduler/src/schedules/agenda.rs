//! The leader's timer queue for schedules (SQL scripts that run periodically). It tracks when to check each
//! schedule next and which attempts are being started. An *attempt* is the first try or a retry of one run of
//! the script.
//!
//! The queue is not replicated: a new leader rebuilds it from the replicated state.

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use super::{
    due::{Start, Todo, due},
    state::Schedules,
};
use crate::clock::Timestamp;

/// How long to wait for a proposal to be applied before repeating it. Duplicates are harmless.
const PROPOSAL_TIMEOUT: Duration = Duration::from_secs(30);
/// Maximum number of schedules checked per call. Thousands can be due at once, and the dispatcher must handle
/// messages from workers in between.
const CHECKS_MAX: usize = 500;

/// Tells the leader which schedules need action, and when.
#[derive(Debug, Default)]
pub struct Agenda {
    next_check: BTreeMap<String, Timestamp>,
    /// The entries of `next_check`, ordered by time.
    order: BTreeSet<(Timestamp, String)>,
    /// The attempts being started, keyed by run number and attempt. The value is `None` while the script is
    /// being parsed, which may have to queue. Once the jobs are proposed, it is the time at which to retry.
    starting: BTreeMap<(u64, u32), Option<Timestamp>>,
}

impl Agenda {
    /// Queues a schedule to be checked as soon as possible.
    pub fn look_at(&mut self, schedule: &str) {
        self.set_next_check(schedule, Some(Timestamp::default()));
    }

    /// Returns when the next schedule has to be checked.
    pub fn deadline(&self) -> Option<Timestamp> {
        self.order.first().map(|(at, _)| *at)
    }

    /// Defers an attempt that cannot be started yet. Its schedule is checked again at `until`.
    pub fn postpone(&mut self, start: &Start, until: Timestamp) {
        self.starting.remove(&start.key());
        self.set_next_check(&start.run.schedule, Some(until));
    }

    /// Records that an attempt's jobs were proposed to the quorum, and starts the retry timeout.
    pub fn proposed(&mut self, start: &Start, now: Timestamp) {
        self.starting.insert(start.key(), Some(now.after(PROPOSAL_TIMEOUT)));
    }

    /// Returns the actions that are due at `now`. The work per call is bounded. If some is left,
    /// [`deadline`](Self::deadline) is not later than `now`.
    pub fn due(&mut self, schedules: &Schedules, now: Timestamp) -> Vec<Todo> {
        let mut all = Vec::new();
        for _ in 0..CHECKS_MAX {
            let Some((at, name)) = self.order.first().filter(|(at, _)| *at <= now).cloned() else { break };
            self.order.remove(&(at, name.clone()));
            self.next_check.remove(&name);
            let Some(record) = schedules.get(&name) else { continue };
            let (todo, next) = due(record, now).unwrap_or_else(|error| {
                // The schedule was valid at creation, so a different build must have accepted it.
                tracing::error!(schedule = name, %error, "this build cannot parse a stored schedule; replace it");
                (Vec::new(), None)
            });
            // An applied proposal triggers a new check at once. This timer covers proposals that get lost.
            let again = (!todo.is_empty()).then(|| now.after(PROPOSAL_TIMEOUT));
            self.set_next_check(&name, next.into_iter().chain(again).min());
            all.extend(todo.into_iter().filter(|todo| self.is_new(todo, now)));
        }
        self.starting.retain(|_, until| until.is_none_or(|until| until > now));
        all
    }

    /// Returns `false` for an attempt that is already being started. Otherwise records it as starting.
    fn is_new(&mut self, todo: &Todo, now: Timestamp) -> bool {
        let Todo::Start(start) = todo else { return true };
        let is_underway = |until: &Option<Timestamp>| until.is_none_or(|until| until > now);
        if self.starting.get(&start.key()).is_some_and(is_underway) {
            return false;
        }
        self.starting.insert(start.key(), None);
        true
    }

    fn set_next_check(&mut self, schedule: &str, at: Option<Timestamp>) {
        if let Some(before) = self.next_check.remove(schedule) {
            self.order.remove(&(before, schedule.to_owned()));
        }
        if let Some(at) = at {
            self.next_check.insert(schedule.to_owned(), at);
            self.order.insert((at, schedule.to_owned()));
        }
    }
}
