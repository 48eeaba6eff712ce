//! Opens, extends, merges and closes session windows, independently of what they contain.

use std::{cmp::Reverse, collections::BinaryHeap};

/// The open sessions of all keys, each with an operator-specific payload `P`.
pub struct Sessions<P> {
    gap_ms: i64,
    /// Indexed by session id. The ids of `None` slots are in `free`.
    all: Vec<Option<Session<P>>>,
    free: Vec<usize>,
    /// The ids of each key's open sessions.
    by_key: Vec<Vec<usize>>,
    /// A min-heap of end times and session ids. It is updated lazily: a session that has grown is pushed
    /// again when its stale entry is popped.
    ends: BinaryHeap<Reverse<(i64, usize)>>,
    /// Sessions that end at or before this time have been closed.
    complete_ms: i64,
}

/// One session window. It ends one gap after its last row.
#[derive(Debug)]
pub struct Session<P> {
    /// The id of the session's key.
    pub key: usize,
    /// The event time of the earliest row.
    pub first_ms: i64,
    /// The event time of the latest row.
    pub last_ms: i64,
    pub payload: P,
}

/// The data that an operator stores per session.
pub trait Payload: Default {
    /// Absorbs the payload of a session that was merged into this one.
    fn merge(&mut self, other: Self);
}

impl<P: Payload> Sessions<P> {
    /// Creates a tracker with no open sessions.
    pub fn new(gap_ms: i64) -> Self {
        Self {
            gap_ms,
            all: Vec::new(),
            free: Vec::new(),
            by_key: Vec::new(),
            ends: BinaryHeap::new(),
            complete_ms: i64::MIN,
        }
    }

    /// Returns the number of open sessions.
    pub fn len(&self) -> usize {
        self.all.len() - self.free.len()
    }

    /// Estimates the memory used, excluding the payloads' heap data.
    pub fn bytes(&self) -> usize {
        self.all.capacity() * size_of::<Option<Session<P>>>()
            + self.ends.len() * size_of::<(i64, usize)>()
            + self.by_key.capacity() * (size_of::<Vec<usize>>() + size_of::<usize>())
    }

    /// Returns the session for a row, opening, extending or merging sessions as needed. Returns `None` if the
    /// row is late: it joins no open session, and its own would already be closed.
    pub fn add_row(&mut self, key: usize, time_ms: i64) -> Option<&mut Session<P>> {
        if self.by_key.len() <= key {
            self.by_key.resize_with(key + 1, Vec::new);
        }
        let joins = |session: &Session<P>| {
            session.first_ms.saturating_sub(self.gap_ms) <= time_ms
                && time_ms <= session.last_ms.saturating_add(self.gap_ms)
        };
        let open = &self.by_key[key];
        let mut joined = open.iter().copied().filter(|at| self.all[*at].as_ref().is_some_and(joins));
        let (first, second) = (joined.next(), joined.next());
        let Some(at) = first else {
            if time_ms.saturating_add(self.gap_ms) <= self.complete_ms {
                return None;
            }
            let session = Session { key, first_ms: time_ms, last_ms: time_ms, payload: P::default() };
            return self.open(session);
        };
        if let Some(other) = second {
            self.merge(at, other, key);
        }
        let session = self.all[at].as_mut()?;
        session.first_ms = session.first_ms.min(time_ms);
        session.last_ms = session.last_ms.max(time_ms);
        Some(session)
    }

    /// Merges session `other` into `into`. A row can bridge at most two sessions.
    fn merge(&mut self, into: usize, other: usize, key: usize) {
        self.by_key[key].retain(|at| *at != other);
        self.free.push(other);
        if let (Some(other), Some(into)) = (self.all[other].take(), self.all[into].as_mut()) {
            into.first_ms = into.first_ms.min(other.first_ms);
            into.last_ms = into.last_ms.max(other.last_ms);
            into.payload.merge(other.payload);
        }
    }

    /// Inserts a session without checking for overlaps.
    pub fn open(&mut self, session: Session<P>) -> Option<&mut Session<P>> {
        let at = self.free.pop().unwrap_or(self.all.len());
        if at == self.all.len() {
            self.all.push(None);
        }
        if self.by_key.len() <= session.key {
            self.by_key.resize_with(session.key + 1, Vec::new);
        }
        self.by_key[session.key].push(at);
        self.ends.push(Reverse((session.last_ms.saturating_add(self.gap_ms), at)));
        self.all[at] = Some(session);
        self.all[at].as_mut()
    }

    /// Finds the open session of `key` whose first and last rows enclose `time_ms`.
    pub fn find(&mut self, key: usize, time_ms: i64) -> Option<&mut Session<P>> {
        let open = self.by_key.get(key)?;
        let has = |session: &Session<P>| session.first_ms <= time_ms && time_ms <= session.last_ms;
        let at = open.iter().copied().find(|at| self.all[*at].as_ref().is_some_and(has))?;
        self.all[at].as_mut()
    }

    /// Closes and returns the sessions that end at or before `until_ms`, earliest first.
    pub fn close_until(&mut self, until_ms: i64) -> Vec<Session<P>> {
        let mut closed = Vec::new();
        self.complete_ms = self.complete_ms.max(until_ms);
        while let Some(Reverse((end_ms, at))) = self.ends.peek().copied()
            && end_ms <= until_ms
        {
            self.ends.pop();
            let Some(session) = &self.all[at] else { continue };
            let end_now_ms = session.last_ms.saturating_add(self.gap_ms);
            if end_now_ms > end_ms {
                self.ends.push(Reverse((end_now_ms, at)));
                continue;
            }
            self.by_key[session.key].retain(|other| *other != at);
            self.free.push(at);
            closed.extend(self.all[at].take());
        }
        closed
    }

    /// Iterates over the open sessions. The order is stable until a session is opened or closed.
    pub fn iter(&self) -> impl Iterator<Item = &Session<P>> {
        self.all.iter().flatten()
    }

    /// Iterates mutably, in the order of [`Self::iter`].
    pub fn iter_mut(&mut self) -> impl Iterator<Item = &mut Session<P>> {
        self.all.iter_mut().flatten()
    }

    /// Assigns new key ids to the sessions, in the order of [`Self::iter`].
    pub fn renumber_keys(&mut self, keys: &[usize]) {
        self.by_key.clear();
        self.by_key.resize_with(keys.iter().max().map_or(0, |max| max + 1), Vec::new);
        let open = self.all.iter_mut().enumerate().filter_map(|(at, session)| Some((at, session.as_mut()?)));
        for ((at, session), key) in open.zip(keys) {
            session.key = *key;
            self.by_key[*key].push(at);
        }
    }

    /// Returns the time up to which sessions have been closed.
    pub fn complete_ms(&self) -> i64 {
        self.complete_ms
    }

    /// Restores the time up to which sessions have been closed.
    pub fn set_complete(&mut self, complete_ms: i64) {
        self.complete_ms = self.complete_ms.max(complete_ms);
    }
}
