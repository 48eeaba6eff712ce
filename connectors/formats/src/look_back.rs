//! Finds out whether a place in the middle of a CSV file is within quotes, without guessing.
//!
//! The text before the place is scanned from every state that a scanner can have. Once they all lead to the
//! same state, what came earlier cannot matter. The first quoted field usually brings that about. See
//! `docs/internals/decisions/0030-reading-text.md`.

use thalweg_connector_core::error::Result;

use crate::{
    blocks::{CHUNK_BYTES, HEAD_BYTES, REFUSED_RECORD_BYTES, TextRange},
    records::{Quoting, Scanner},
};

/// After this many bytes, most states have merged, and each that is left scans the rest only once.
const MERGING_BYTES: usize = 256;

/// Where a scan leads.
struct Outcome {
    scanner: Scanner,
    ends_a_record: bool,
    is_malformed: bool,
}

impl Outcome {
    fn of(mut scanner: Scanner, bytes: &[u8]) -> Self {
        let found = scanner.skim(bytes);
        Self { scanner, ends_a_record: found.last_end.is_some(), is_malformed: found.text_after_quote }
    }

    /// Joins two scans, of which `later` began in the state that this one ended in.
    fn then(&self, later: &Self) -> Self {
        Self {
            scanner: later.scanner.clone(),
            ends_a_record: self.ends_a_record || later.ends_a_record,
            is_malformed: self.is_malformed || later.is_malformed,
        }
    }
}

/// Returns the scanner that has read the file from the record at `first_record` up to `place`.
///
/// Returns `None` if an earlier range is certain to fail, at a record that is too long or malformed. That never
/// holds for a table that `tolerates` such records.
pub async fn scanner_at(
    file: &TextRange,
    quoting: Quoting,
    first_record: u64,
    place: u64,
    tolerates: bool,
) -> Result<Option<Scanner>> {
    let states = Scanner::in_every_state(quoting);
    let number =
        |scanner: &Scanner| states.iter().position(|state| state == scanner).expect("all are listed");
    // For each state at `start`, the outcome at `place`.
    let (mut start, mut outcomes) = (place, scan(&states, &[]));
    while start > first_record {
        let bytes = (place - start).clamp(HEAD_BYTES, CHUNK_BYTES).min(start - first_record);
        let earlier = scan(&states, &file.fetch(start - bytes..start).await?);
        outcomes = earlier.iter().map(|outcome| outcome.then(&outcomes[number(&outcome.scanner)])).collect();
        start -= bytes;
        // As a last resort, readings drop out that an earlier range would refuse. That ends the search in a
        // file without quotes, and in one whose quoted fields all end in a line end.
        let is_refused = |outcome: &Outcome| !outcome.ends_a_record || outcome.is_malformed && !tolerates;
        let is_possible = |outcome: &&Outcome| place - start < REFUSED_RECORD_BYTES || !is_refused(outcome);
        let mut possible = outcomes.iter().filter(is_possible).map(|outcome| &outcome.scanner);
        let first = possible.next();
        // A table that tolerates a long record goes on behind it.
        if start > first_record
            && (first.is_some() || !tolerates)
            && possible.all(|other| Some(other) == first)
        {
            return Ok(first.cloned());
        }
    }
    Ok(Some(outcomes.swap_remove(number(&Scanner::new(quoting))).scanner))
}

/// Scans `bytes` from each of the states.
fn scan(states: &[Scanner], bytes: &[u8]) -> Vec<Outcome> {
    let (head, rest) = bytes.split_at(bytes.len().min(MERGING_BYTES));
    let mut known: Vec<(Scanner, Outcome)> = Vec::new();
    let outcome = |state: &Scanner| {
        let begun = Outcome::of(state.clone(), head);
        let found = known.iter().position(|(from, _)| *from == begun.scanner).unwrap_or_else(|| {
            known.push((begun.scanner.clone(), Outcome::of(begun.scanner.clone(), rest)));
            known.len() - 1
        });
        begun.then(&known[found].1)
    };
    states.iter().map(outcome).collect()
}
