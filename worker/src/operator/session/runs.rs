//! Groups the newest rows into runs, so that keyed state is accessed for each run instead of each row.
//!
//! A run is a part of a session: successive rows of a key, each at most a gap from those before it.

use std::sync::Arc;

use arrow::{array::ArrayRef, datatypes::SchemaRef};
use datafusion::error::Result;

use crate::state::key_table::KeyTable;

const NO_RUN: u32 = u32::MAX;

/// The runs that keyed state does not have yet, oldest first.
pub struct RunBuffer {
    gap_ms: i64,
    pub keys: KeyTable,
    by_key: Vec<KeyRuns>,
    pub all: Vec<SessionRun>,
    /// No session that has one of these runs ends earlier.
    pub first_end_ms: i64,
    /// If the order of rows matters: no row before these runs has a later time.
    pub earlier_last_ms: Option<i64>,
}

#[derive(Clone, Copy)]
struct KeyRuns {
    newest: u32,
    /// Whether each run starts more than a gap after all earlier ones.
    are_separate: bool,
    first_ms: i64,
    /// The latest time of the runs before the newest.
    older_last_ms: i64,
}

/// Successive rows of one session. `key` is an id in [`RunBuffer::keys`].
pub struct SessionRun {
    pub key: u32,
    pub first_ms: i64,
    pub last_ms: i64,
}

impl RunBuffer {
    pub fn new(keys: &SchemaRef, gap_ms: i64) -> Result<Self> {
        let keys = KeyTable::new(Arc::clone(keys))?;
        Ok(Self {
            gap_ms,
            keys,
            by_key: Vec::new(),
            all: Vec::new(),
            first_end_ms: i64::MAX,
            earlier_last_ms: None,
        })
    }

    /// Returns the id of each row's key.
    pub fn key_ids(&mut self, keys: &[ArrayRef], rows: usize) -> Result<Vec<usize>> {
        let ids = self.keys.intern(keys, rows)?.to_vec();
        let no_runs =
            KeyRuns { newest: NO_RUN, are_separate: true, first_ms: i64::MAX, older_last_ms: i64::MIN };
        self.by_key.resize(self.keys.count(), no_runs);
        Ok(ids)
    }

    /// Adds a row, and returns the index of its run.
    #[inline]
    pub fn add(&mut self, key: usize, time_ms: i64) -> usize {
        let runs = &mut self.by_key[key];
        runs.first_ms = runs.first_ms.min(time_ms);
        let extends = |run: &SessionRun| {
            let end_ms = run.last_ms.saturating_add(self.gap_ms);
            match self.earlier_last_ms {
                None => run.first_ms <= time_ms.saturating_add(self.gap_ms) && time_ms <= end_ms,
                // A row that may merge two sessions starts a run, so that it follows the rows of both.
                Some(last_ms) if last_ms.max(runs.older_last_ms) > end_ms => {
                    (run.first_ms..=run.last_ms).contains(&time_ms)
                }
                Some(_) => (run.first_ms..=end_ms).contains(&time_ms),
            }
        };
        match self.all.get_mut(runs.newest as usize) {
            Some(run) if extends(run) => {
                run.first_ms = run.first_ms.min(time_ms);
                run.last_ms = run.last_ms.max(time_ms);
            }
            newest => {
                runs.older_last_ms = runs.older_last_ms.max(newest.map_or(i64::MIN, |run| run.last_ms));
                runs.newest = self.all.len() as u32;
                self.all.push(SessionRun { key: key as u32, first_ms: time_ms, last_ms: time_ms });
            }
        }
        runs.are_separate &= runs.older_last_ms.saturating_add(self.gap_ms) < time_ms;
        runs.newest as usize
    }

    /// Returns whether the key's runs are in the order of their times, and more than a gap apart.
    pub fn are_separate(&self, key: u32) -> bool {
        self.by_key[key as usize].are_separate
    }

    /// Returns the time of the key's earliest row, or `i64::MAX`.
    pub fn first_ms(&self, key: usize) -> i64 {
        self.by_key[key].first_ms
    }

    /// Notes a row that is about to be added, and whose session does not end before `end_ms`.
    pub fn expect_row(&mut self, key: usize, time_ms: i64, end_ms: i64) {
        self.by_key[key].first_ms = self.first_ms(key).min(time_ms);
        self.first_end_ms = self.first_end_ms.min(end_ms);
    }

    pub fn bytes(&self) -> usize {
        self.keys.bytes() + size_of_val(&self.by_key[..]) + size_of_val(&self.all[..])
    }
}
