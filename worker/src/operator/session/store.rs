//! Sessions and their pages in keyed state. Each key has a timer at the end of its first session.

use std::{collections::VecDeque, ops::RangeInclusive};

use arrow::{array::ArrayRef, datatypes::Fields};
use datafusion::error::Result;

use super::{
    encoded_rows::{EncodedRows, decode},
    sessions::{OpenSessions, Session},
    stored_key::{StoredKey, page_key},
};
use crate::state::keyed::{KeyedState, TimeDomain, Timers};

/// How many keys are loaded at a time.
pub const STEP_KEYS: usize = 4 << 10;
/// Partial aggregates are merged when they have grown to this multiple of their last merged size.
const GROWTH_MAX: usize = 6;

/// Sessions whose rows have left their key's entry. Their pages are still in the state.
pub type DetachedSessions = VecDeque<(StoredKey, Session)>;

/// All sessions of a subtask. Keys must be loaded into `state` before they are used.
pub struct SessionStore {
    pub state: KeyedState<StoredKey, OpenSessions>,
    pub gap_ms: i64,
    /// The columns of encoded rows.
    pub fields: Fields,
}

/// The rows that one [`SessionStore::read`] has removed from the state, decoded into columns.
pub struct SessionRows {
    pub sessions: Vec<(StoredKey, Session)>,
    pub columns: Vec<ArrayRef>,
    /// For each row, its index in `sessions`.
    pub row_sessions: Vec<usize>,
}

impl SessionStore {
    /// Adds a run. Returns whether its session's rows should be merged, if they are partial aggregates.
    pub fn add(&mut self, key: &StoredKey, times: RangeInclusive<i64>, rows: EncodedRows) -> bool {
        let mut new_pages = Vec::new();
        let should_merge = self.state.update(key.clone(), |_, sessions, timers| {
            let should_merge = has_grown(sessions.add(times, rows, self.gap_ms, &mut new_pages));
            set_timer(timers, sessions, self.gap_ms);
            should_merge
        });
        for (id, page) in new_pages {
            self.state.update(page_key(key, id), |_, value, _| *value = page);
        }
        should_merge
    }

    /// Loads the keys of sessions that have no pages, and moves their rows to the state.
    pub fn add_sessions(&mut self, sessions: &mut [(StoredKey, Session)]) -> Result<()> {
        for sessions in sessions.chunks_mut(STEP_KEYS) {
            self.state.load(&Vec::from_iter(sessions.iter().map(|(key, _)| key.clone())))?;
            for (key, session) in sessions {
                self.add(key, session.first_ms..=session.last_ms, std::mem::take(&mut session.rows));
            }
            self.state.fit_memory()?;
        }
        Ok(())
    }

    /// Returns the end of the key's first session [near](OpenSessions::near) `time_ms`.
    pub fn end_near(&mut self, key: &StoredKey, time_ms: i64, distance_ms: i64) -> Option<i64> {
        self.state.update(key.clone(), |_, sessions, _| {
            Some(sessions.near(time_ms, distance_ms)?.last_ms.saturating_add(self.gap_ms))
        })
    }

    /// Takes the rows of the session that encloses `time_ms`, if they should be merged.
    pub fn detach_grown(&mut self, key: &StoredKey, time_ms: i64) -> Option<(StoredKey, Session)> {
        self.state.update(key.clone(), |key, sessions, _| {
            let session = sessions.near(time_ms, 0).filter(|session| has_grown(session))?;
            Some((key.clone(), session.take_rows()))
        })
    }

    /// Closes the sessions of a due key that end at or before `until_ms`. Those that reach `extended_from_ms`
    /// stay open, because runs that have not been added yet extend them.
    pub fn close(
        &mut self,
        key: StoredKey,
        until_ms: i64,
        extended_from_ms: i64,
        closed: &mut DetachedSessions,
    ) {
        let is_extended = extended_from_ms <= until_ms && extended_from_ms != i64::MAX;
        let until_ms = if is_extended { extended_from_ms.saturating_sub(1) } else { until_ms };
        self.state.fire(key, TimeDomain::Event, |key, sessions, timers| {
            let due = sessions
                .open
                .partition_point(|session| session.last_ms.saturating_add(self.gap_ms) <= until_ms);
            closed.extend(sessions.open.drain(..due).map(|session| (key.clone(), session)));
            match is_extended {
                // Adding the runs sets the timer again.
                true => timers.clear(TimeDomain::Event),
                false => set_timer(timers, sessions, self.gap_ms),
            }
        });
    }

    /// Removes about `bytes` of rows from the front of `detached`, and deletes their pages. If `splits`, the
    /// rows may end within a session.
    pub fn read(
        &mut self,
        detached: &mut DetachedSessions,
        mut bytes: usize,
        splits: bool,
    ) -> Result<SessionRows> {
        let mut sessions = Vec::with_capacity(detached.len().min(STEP_KEYS));
        while bytes > 0
            && let Some((key, mut session)) = detached.pop_front()
        {
            let last_page = session.pages.iter().position(|(_, page_bytes)| {
                bytes = bytes.saturating_sub(*page_bytes);
                bytes == 0
            });
            if let Some(last_page) = last_page.filter(|_| splits) {
                let mut rest = session.take_rows();
                session.pages.extend(rest.pages.drain(..=last_page));
                detached.push_front((key.clone(), rest));
            }
            bytes = bytes.saturating_sub(session.rows.bytes().len());
            sessions.push((key, session));
        }
        let keys =
            sessions.iter().flat_map(|(key, session)| session.pages.iter().map(|(id, _)| page_key(key, *id)));
        let keys = Vec::from_iter(keys);
        self.state.load(&keys)?;
        let pages = Vec::from_iter(
            keys.into_iter().map(|key| self.state.update(key, |_, page, _| std::mem::take(page))),
        );
        let mut pages = pages.iter();
        let mut rows = Vec::new();
        let mut row_sessions = Vec::new();
        for (at, (_, session)) in sessions.iter().enumerate() {
            let parts = pages.by_ref().take(session.pages.len()).flat_map(|page| &page.open).chain([session]);
            parts.for_each(|part| rows.extend(part.rows.iter()));
            row_sessions.resize(rows.len(), at);
        }
        let columns = decode(&self.fields, rows.into_iter())?;
        Ok(SessionRows { sessions, columns, row_sessions })
    }
}

fn has_grown(session: &Session) -> bool {
    session.bytes() > GROWTH_MAX * session.first_bytes
}

fn set_timer(timers: &mut Timers, sessions: &OpenSessions, gap_ms: i64) {
    timers.clear(TimeDomain::Event);
    if let Some(first) = sessions.open.first() {
        timers.register(TimeDomain::Event, first.last_ms.saturating_add(gap_ms));
    }
}
