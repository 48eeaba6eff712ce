//! The probes that somebody waits for, each once, and the pauses between their looks.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
    time::Duration,
};

use super::{
    look::{LookId, Probe},
    turns::Turns,
};
use crate::clock::Timestamp;

/// The pause after the first look. It doubles with each.
const PAUSE_MIN: Duration = Duration::from_millis(125);
/// The longest pause, which follows failures and very slow looks.
const PAUSE_MAX: Duration = Duration::from_secs(30);
/// After this long without an answer, the runs say that their store is silent.
const SILENCE_MAX: Duration = Duration::from_secs(10);

/// A run that waits, or with `run: None` a schedule that waits for arrivals.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Who {
    pub(super) schedule: Arc<str>,
    pub(super) run: Option<u64>,
}

/// One probe with all who wait for it.
#[derive(Debug)]
pub(super) struct Watch {
    pub(super) probe: Arc<Probe>,
    pub(super) waiters: BTreeSet<Who>,
    /// The reason that all waiters are known to show.
    pub(super) told: Option<String>,
    store: Arc<str>,
    state: State,
    pause: Duration,
}

#[derive(Debug, Clone, Copy)]
enum State {
    Queued { due: Timestamp },
    Looking { since: Timestamp },
}

/// All watches. Times are those of the poller's steady clock.
#[derive(Debug, Default)]
pub(super) struct Watches {
    /// A watch has one look at a time, so the two share an id.
    by_id: BTreeMap<LookId, Watch>,
    by_probe: BTreeMap<Arc<Probe>, LookId>,
    newest: u64,
    turns: Turns,
    /// The looks under way that have not been reported as silent, by their beginning.
    awaited: BTreeSet<(Timestamp, LookId)>,
}

impl Watches {
    /// Forgets everything. Ids are not reused, so late answers find no watch.
    pub(super) fn clear(&mut self) {
        *self = Self { newest: self.newest, ..Self::default() };
    }

    pub(super) fn len(&self) -> usize {
        self.by_id.len()
    }

    pub(super) fn get_mut(&mut self, id: LookId) -> Option<&mut Watch> {
        self.by_id.get_mut(&id)
    }

    /// Adds a waiter. Its first look goes before all repeated ones, since data that is there already should
    /// not delay a run however many others wait.
    pub(super) fn join(&mut self, probe: &Arc<Probe>, who: Who) {
        let id = *self.by_probe.entry(probe.clone()).or_insert_with(|| {
            self.newest += 1;
            LookId(self.newest)
        });
        let first = State::Queued { due: Timestamp(0) };
        let watch = self.by_id.entry(id).or_insert_with(|| Watch {
            probe: probe.clone(),
            waiters: BTreeSet::new(),
            told: None,
            store: probe.store().into(),
            state: first,
            pause: Duration::ZERO,
        });
        watch.waiters.insert(who);
        watch.told = None;
        if let State::Queued { due } = watch.state {
            self.turns.withdraw(&watch.store, id, due);
            self.turns.queue(&watch.store, id, Timestamp(0));
            watch.state = first;
        }
    }

    /// Removes a waiter, and the watch with its last one.
    pub(super) fn leave(&mut self, probe: &Probe, who: &Who) {
        let Some(&id) = self.by_probe.get(probe) else { return };
        let Some(watch) = self.by_id.get_mut(&id) else { return };
        watch.waiters.remove(who);
        if !watch.waiters.is_empty() {
            return;
        }
        match watch.state {
            State::Queued { due } => self.turns.withdraw(&watch.store, id, due),
            // The look keeps its place at the store until it is answered.
            State::Looking { since } => _ = self.awaited.remove(&(since, id)),
        }
        self.by_probe.remove(probe);
        self.by_id.remove(&id);
    }

    pub(super) fn deadline(&self) -> Option<Timestamp> {
        let silence = self.awaited.first().map(|(since, _)| since.after(SILENCE_MAX));
        self.turns.deadline().into_iter().chain(silence).min()
    }

    /// Takes a look that may begin at `now`.
    pub(super) fn begin(&mut self, now: Timestamp) -> Option<(LookId, Arc<Probe>)> {
        let id = self.turns.begin(now)?;
        let watch = self.by_id.get_mut(&id).expect("a watch leaves the queue when it is removed");
        watch.state = State::Looking { since: now };
        self.awaited.insert((now, id));
        Some((id, watch.probe.clone()))
    }

    /// Ends a look and queues the next. Returns how long it took, or `None` if nobody waits for it any more.
    pub(super) fn end(&mut self, id: LookId, has_failed: bool, now: Timestamp) -> Option<Duration> {
        self.turns.end(id);
        let watch = self.by_id.get_mut(&id)?;
        let State::Looking { since } = watch.state else { return None };
        self.awaited.remove(&(since, id));
        let took = Duration::from_millis(now.since_ms(since));
        let limit = if has_failed { PAUSE_MAX } else { watch.probe.pause_max() };
        watch.pause = (watch.pause * 2).clamp(PAUSE_MIN, limit);
        // A large listing keeps its store busy for at most a third of the time.
        let due = now.after(watch.pause.max(took.saturating_mul(2)).min(PAUSE_MAX));
        watch.state = State::Queued { due };
        self.turns.queue(&watch.store, id, due);
        Some(took)
    }

    /// Takes a look that has been under way for too long. Returns it and those that queue behind it, and the
    /// reason to show.
    pub(super) fn take_silent(&mut self, now: Timestamp) -> Option<(Vec<LookId>, String)> {
        self.awaited.first().filter(|(since, _)| since.after(SILENCE_MAX) <= now)?;
        let (_, id) = self.awaited.pop_first()?;
        let store = &self.by_id.get(&id)?.store;
        let why = format!("{store} has not answered for {} s or more", SILENCE_MAX.as_secs());
        Some((self.turns.blocked_at(store).chain([id]).collect(), why))
    }
}
