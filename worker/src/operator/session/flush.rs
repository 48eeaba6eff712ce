//! Moves runs to keyed state: at a checkpoint that does not use `buffer_table`, when they fill their buffer,
//! and before one of their sessions may close, which is about once in a gap.
//!
//! In the last case, the sessions of new keys wait in a queue until the next flush. Short sessions close
//! before that, and so never cost an entry and a timer.

use datafusion::error::Result;
use thalweg_row::Row as _;

use super::{
    content::{encoded_states, merged},
    operator::{STEP_BYTES, SessionWindows},
    runs::RunBuffer,
    sessions::{Session, UNPAGED_BYTES_MAX},
    store::{DetachedSessions, STEP_KEYS, SessionRows},
    stored_key::{StoredKey, stored_keys},
};

/// Which runs go to keyed state.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum FlushMode {
    All,
    KeepNewSessions,
}

impl SessionWindows {
    pub(super) fn reserve_or_flush(&mut self) -> Result<()> {
        if self.unstored.is_empty() {
            self.unstored.shrink_to_fit();
            self.unstored_bytes = 0;
        }
        let bytes = self.runs.bytes() + self.content.bytes();
        if bytes > self.options.buffer_bytes
            || self.buffer_memory.try_resize(bytes + self.unstored_bytes).is_err()
        {
            self.flush(FlushMode::All)?;
        }
        Ok(())
    }

    pub(super) fn store_unstored(&mut self) -> Result<()> {
        self.unstored_bytes = 0;
        self.store.add_sessions(std::mem::take(&mut self.unstored).make_contiguous())
    }

    /// Empties the buffer of runs.
    pub(super) fn flush(&mut self, flush: FlushMode) -> Result<()> {
        let empty = RunBuffer::new(self.runs.keys.schema(), self.options.gap_ms)?;
        let flushed = std::mem::replace(&mut self.runs, empty);
        self.checkpoints_buffer = flush == FlushMode::KeepNewSessions;
        self.buffer_memory.free();
        self.store_unstored()?;
        if flushed.all.is_empty() {
            return Ok(());
        }
        let contents = self.content.take(flushed.all.len())?;
        // A key's runs all go the same way, so that its sessions get their ids in order.
        let mut is_stored = vec![flush == FlushMode::All; flushed.keys.count()];
        for (run, rows) in flushed.all.iter().zip(&contents) {
            is_stored[run.key as usize] |=
                rows.bytes().len() > UNPAGED_BYTES_MAX || !flushed.are_separate(run.key);
            self.last_ms = self.last_ms.max(run.last_ms);
        }
        let mut contents = contents.into_iter();
        for runs in flushed.all.chunks(STEP_KEYS) {
            let columns = flushed.keys.take(&Vec::from_iter(runs.iter().map(|run| run.key)))?;
            let keys = stored_keys(&columns, runs.len(), self.options.key_groups)?;
            self.store.state.load(&keys)?;
            let mut grown = Vec::new();
            for ((key, run), rows) in keys.into_iter().zip(runs).zip(&mut contents) {
                if !is_stored[run.key as usize] && !self.store.state.contains(&key) {
                    self.unstored_bytes +=
                        size_of::<(StoredKey, Session)>() + key.heap_bytes() + rows.heap_bytes();
                    self.unstored.push_back((key, Session::new(run.first_ms, run.last_ms, rows)));
                    continue;
                }
                let has_grown = self.store.add(&key, run.first_ms..=run.last_ms, rows);
                if has_grown && self.content.kernel().is_some() {
                    grown.push((key, run.first_ms));
                }
            }
            let grown =
                grown.iter().filter_map(|(key, time_ms)| self.store.detach_grown(key, *time_ms)).collect();
            self.compact(grown)?;
            self.store.state.fit_memory()?;
        }
        sort_by_end(&mut self.unstored);
        Ok(())
    }

    /// Merges the partial aggregates of each session into one, and puts that back.
    fn compact(&mut self, mut grown: DetachedSessions) -> Result<()> {
        while let Some(kernel) = self.content.kernel().filter(|_| !grown.is_empty()) {
            let SessionRows { sessions, columns, row_sessions } =
                self.store.read(&mut grown, STEP_BYTES, false)?;
            let states =
                encoded_states(merged(kernel, &columns, &row_sessions, sessions.len())?, sessions.len())?;
            self.store.state.load(&Vec::from_iter(sessions.iter().map(|(key, _)| key.clone())))?;
            for ((key, session), rows) in sessions.iter().zip(states) {
                self.store.add(key, session.first_ms..=session.last_ms, rows);
            }
            self.store.state.fit_memory()?;
        }
        Ok(())
    }
}

/// Sorts sessions by their ends, and then by their starts.
pub fn sort_by_end(sessions: &mut DetachedSessions) {
    let times = |(_, session): &(StoredKey, Session)| (session.last_ms, session.first_ms);
    if !sessions.iter().map(times).is_sorted() {
        sessions.make_contiguous().sort_by_cached_key(times);
    }
}
