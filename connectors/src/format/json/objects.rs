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
use crate::format::scalar::Cell;

/// The columns are extended at this many tokens or places, while the text is still in the cache.
const PENDING_MAX: usize = 2048;
/// At this many leads all are forgotten, as some objects have data for keys.
const LEADS_MAX: usize = 1024;

/// The columns of a batch, and the objects on the tape that they do not have yet.
pub struct Objects<'a> {
    row: Row,
    leads: Vec<Lead<'a>>,
    /// The index in `leads` of each text.
    by_text: HashMap<&'a str, usize>,
    /// The lead that the last object began with.
    first_lead: Option<usize>,
    /// For each pending object and column, the place of the value on the tape.
    places: Vec<Option<usize>>,
    pending: usize,
    cells: Vec<Cell>,
}

/// The text from the start of an object, or from the end of a value, to the next value: `,"name":`.
struct Lead<'a> {
    /// Begins with the lead, and goes on so that it can be loaded in lanes.
    bytes: &'a [u8],
    length: usize,
    named: Named,
    /// The lead that last followed this one's value.
    next: Option<usize>,
}

impl<'a> Objects<'a> {
    pub fn new(row: Row) -> Self {
        let (leads, by_text, places, cells) = Default::default();
        Self { row, leads, by_text, first_lead: None, places, pending: 0, cells }
    }

    /// Consumes the object that the tape stands at. Of repeated keys, the last one counts.
    pub fn read(&mut self, tape: &mut Tape<'a>, rules: &mut Rules) -> Result<(), String> {
        if self.leads.len() >= LEADS_MAX {
            self.leads.clear();
            self.by_text.clear();
            self.first_lead = None;
        }
        let first = self.places.len();
        self.places.resize(first + self.row.width(), None);
        let (mut last, mut expected) = (None, self.first_lead);
        loop {
            last = match expected.map(|index| &self.leads[index]) {
                Some(lead) if tape.skip(lead.bytes, lead.length) => expected,
                _ => self.read_lead(tape, last)?,
            };
            let Some(&Lead { named, next, .. }) = last.map(|index| &self.leads[index]) else { break };
            expected = next;
            let place = tape.tokens.len();
            tape.value(1)?;
            match named {
                Named::Exactly(column) => self.places[first + column] = Some(place),
                Named::InOtherCase(column) => _ = self.places[first + column].get_or_insert(place),
                Named::Nothing => tape.tokens.truncate(place),
            }
        }
        self.pending += 1;
        if tape.tokens.len().max(self.places.len()) >= PENDING_MAX {
            self.flush(tape, rules)?;
        }
        Ok(())
    }

    /// Consumes a lead, and expects it after the `last` one from now on. Returns `None` at the end of the object.
    fn read_lead(&mut self, tape: &mut Tape<'a>, last: Option<usize>) -> Result<Option<usize>, String> {
        let Some((key, place)) = tape.lead(last.is_none())? else { return Ok(None) };
        let (bytes, text) = (&tape.whole().as_bytes()[place.start..], &tape.whole()[place]);
        let index = *self.by_text.entry(text).or_insert_with(|| {
            let named = self.row.keys.look_up(&key.content());
            self.leads.push(Lead { bytes, length: text.len(), named, next: None });
            self.leads.len() - 1
        });
        *last.map_or(&mut self.first_lead, |last| &mut self.leads[last].next) = Some(index);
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
