//! Reads the objects that are a table's rows, and hands their values to the columns some rows at a time.
//!
//! A key is usually followed by the same key as last time. So the text between two values is compared with the
//! expected one, and only a key that differs is parsed and looked up.

use arrow::{array::ArrayRef, error::ArrowError};
use datafusion::common::HashMap;

use super::{
    columns::{Row, Rules},
    keys::Named,
    tape::Tape,
};
use crate::scalar::Cell;

/// The columns are extended at this many tokens or places, while the text is still in the cache.
const PENDING_MAX: usize = 2048;
/// At this many prefixes all are forgotten, as some objects have data for keys.
const PREFIXES_MAX: usize = 1024;

/// The columns of a batch, and the objects on the tape that they do not have yet.
pub struct Objects<'a> {
    row: Row,
    prefixes: Vec<KeyPrefix<'a>>,
    /// The index in `prefixes` of each text.
    by_text: HashMap<&'a str, usize>,
    /// The prefix that the last object began with.
    first_prefix: Option<usize>,
    /// For each pending object and column, the place of the value on the tape.
    places: Vec<Option<usize>>,
    pending: usize,
    cells: Vec<Cell>,
}

/// The text from the start of an object, or from the end of a value, to the next value: `,"name":`.
struct KeyPrefix<'a> {
    /// Begins with the prefix, and goes on so that it can be loaded in lanes.
    bytes: &'a [u8],
    length: usize,
    named: Named,
    /// The prefix that last followed this one's value.
    next: Option<usize>,
}

impl<'a> Objects<'a> {
    pub fn new(row: Row) -> Self {
        let (prefixes, by_text, places, cells) = Default::default();
        Self { row, prefixes, by_text, first_prefix: None, places, pending: 0, cells }
    }

    /// Consumes the object that the tape stands at. Of repeated keys, the last one counts.
    pub fn read(&mut self, tape: &mut Tape<'a>, rules: &mut Rules) -> Result<(), String> {
        if self.prefixes.len() >= PREFIXES_MAX {
            self.prefixes.clear();
            self.by_text.clear();
            self.first_prefix = None;
        }
        let first = self.places.len();
        self.places.resize(first + self.row.width(), None);
        let (mut last, mut expected) = (None, self.first_prefix);
        loop {
            last = match expected.map(|index| &self.prefixes[index]) {
                Some(prefix) if tape.skip(prefix.bytes, prefix.length) => expected,
                _ => self.read_prefix(tape, last, rules)?,
            };
            let Some(&KeyPrefix { named, next, .. }) = last.map(|index| &self.prefixes[index]) else { break };
            expected = next;
            let place = tape.tokens.len();
            tape.value(1)?;
            match named {
                Named::Exactly(column) => self.places[first + column] = Some(place),
                Named::InOtherCase(column) => _ = self.places[first + column].get_or_insert(place),
                Named::Nothing | Named::Unknown => tape.tokens.truncate(place),
            }
        }
        self.pending += 1;
        if tape.tokens.len().max(self.places.len()) >= PENDING_MAX {
            self.flush(tape, rules)?;
        }
        Ok(())
    }

    /// Consumes a prefix, and expects it after the `last` one from now on. Returns `None` at the end of the object.
    fn read_prefix(
        &mut self,
        tape: &mut Tape<'a>,
        last: Option<usize>,
        rules: &mut Rules,
    ) -> Result<Option<usize>, String> {
        let Some((key, place)) = tape.prefix(last.is_none())? else { return Ok(None) };
        let (bytes, text) = (&tape.whole().as_bytes()[place.start..], &tape.whole()[place]);
        let index = *self.by_text.entry(text).or_insert_with(|| {
            let named = self.row.keys.look_up(&key.content());
            if matches!(named, Named::Unknown) {
                rules.bad_values.note_unknown(&key.content());
            }
            self.prefixes.push(KeyPrefix { bytes, length: text.len(), named, next: None });
            self.prefixes.len() - 1
        });
        *last.map_or(&mut self.first_prefix, |last| &mut self.prefixes[last].next) = Some(index);
        Ok(Some(index))
    }

    /// Appends the pending objects to the columns, and empties the tape.
    pub fn flush(&mut self, tape: &mut Tape<'_>, rules: &mut Rules) -> Result<(), String> {
        let places = &self.places[..std::mem::take(&mut self.pending) * self.row.width()];
        let outcome = self.row.extend(tape.whole(), &tape.tokens, places, &mut self.cells, rules);
        self.places.clear();
        tape.tokens.clear();
        outcome
    }

    pub fn finish(self) -> Result<Vec<ArrayRef>, ArrowError> {
        self.row.finish()
    }
}
