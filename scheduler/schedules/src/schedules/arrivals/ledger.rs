//! The replicated memory of the matches that have had their run.
//!
//! It holds a 64-bit hash of each name, and no time. A file that is moved in keeps its old modification time,
//! and one that is rewritten gets a new one, so times cannot tell what is new.
//!
//! Two of 50,000 names share a hash with a probability below one in ten billion.

use std::{collections::BTreeSet, sync::Arc};

use serde::{Deserialize, Serialize};
use thalweg_scheduler_core::clock::Timestamp;

use super::arrival::{Arrival, id_of};

/// Maximum number of matches of one source, and of the names that its ledger holds.
pub const MATCHES_MAX: usize = 50_000;

/// What a schedule remembers of its arrivals.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Arrivals {
    /// When the schedule got its present source.
    pub(super) since: Timestamp,
    /// Number of reports that were admitted.
    pub(super) round: u64,
    /// Whether the matches from before `since` are among the known ones.
    pub(in crate::schedules) has_baseline: bool,
    pub(super) known: KnownMatches,
    /// The time of the newest run whose arrival had no time of its own.
    newest: Timestamp,
    problem: Option<String>,
    /// When the quorum was restored from a copy, while unknown matches may have had a run before that.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(in crate::schedules) restored: Option<Timestamp>,
}

/// The matches that will start no run. Cheap to clone.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct KnownMatches(pub(super) Arc<BTreeSet<u64>>);

impl KnownMatches {
    /// Returns whether a [`Match`](super::Match) with these fields is known. A listing need not confirm it.
    pub fn contains(&self, path: &str, partition: &[(String, String)]) -> bool {
        self.0.contains(&id_of(path, partition))
    }
}

/// The difference between a listing and the ledger, as the leader proposes it.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Report {
    /// The ledger's `since` and `round` as the proposer saw them.
    pub(super) basis: (Timestamp, u64),
    /// In the first listing: the matches that are older than the schedule.
    pub(super) baseline: Option<Vec<u64>>,
    /// Known names that no longer exist, and make room for new ones.
    pub(super) gone: Vec<u64>,
    /// The arrivals, oldest first, each with its time if the source reads one.
    pub(super) new: Vec<(Option<Timestamp>, Arc<Arrival>)>,
    pub(super) problem: Option<String>,
    /// Whether the arrivals are older than a restore. Their runs fail without starting.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(in crate::schedules) may_have_run: bool,
}

/// The ledger has changed since a report was made.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Stale;

impl Report {
    /// Returns whether it changes nothing but the problem.
    pub fn is_only_problem(&self) -> bool {
        self.baseline.is_none() && self.new.is_empty()
    }

    /// Returns what will be [`Arrivals::problem`].
    pub fn problem(&self) -> Option<&str> {
        self.problem.as_deref()
    }
}

impl Arrivals {
    /// Returns whether the schedule has never run on arrivals.
    pub fn is_unused(&self) -> bool {
        *self == Self::default()
    }

    /// Returns why the source cannot be listed, or why a match is passed over.
    pub fn problem(&self) -> Option<&str> {
        self.problem.as_deref()
    }

    /// Returns the matches that will start no run.
    pub fn known(&self) -> &KnownMatches {
        &self.known
    }

    /// Returns a value that changes whenever the ledger does.
    pub fn version(&self) -> (Timestamp, u64) {
        (self.since, self.round)
    }

    /// Forgets everything, because the schedule has got another source at `at`.
    pub fn restart(&mut self, at: Timestamp) {
        *self = Self { since: at, round: self.round + 1, newest: self.newest, ..Self::default() };
    }

    /// Returns whether the ledger needs the quorum's format 8.
    pub fn needs_format_8(&self) -> bool {
        self.restored.is_some()
    }

    /// Returns a report that changes only the problem.
    pub fn report_of(&self, problem: Option<String>) -> Report {
        Report { basis: self.version(), problem, ..Report::default() }
    }

    /// Records at most `room` of a report's arrivals, and returns them with the times of their runs. The
    /// others stay unknown, so a later listing finds them again.
    pub fn admit(
        &mut self,
        report: Report,
        room: usize,
        at: Timestamp,
    ) -> Result<Vec<(Timestamp, Arc<Arrival>)>, Stale> {
        if report.basis != self.version() {
            return Err(Stale);
        }
        self.round += 1;
        let room = if report.may_have_run { report.new.len() } else { room };
        if !report.may_have_run && !report.new.is_empty() {
            self.restored = None;
        }
        self.problem = report.problem;
        self.has_baseline |= report.baseline.is_some();
        let known = Arc::make_mut(&mut self.known.0);
        known.extend(report.baseline.into_iter().flatten());
        for id in report.gone {
            known.remove(&id);
        }
        let admitted = report.new.into_iter().take(room).map(|(time, arrival)| {
            known.extend(arrival.ids());
            // Outcomes and dependencies go by the time, so no two of these runs get the same.
            let time = time.unwrap_or_else(|| {
                self.newest = at.max(Timestamp(self.newest.0 + 1));
                self.newest
            });
            (time, arrival)
        });
        Ok(admitted.collect())
    }
}
