//! Reads the objects that are a table's rows, and hands their values to the columns some rows at a time.
//!
//! Most objects spell their keys like the one before. So the text between two values is compared with what
//! stood there last time, and only a key that differs is parsed and looked up.

use arrow::{array::ArrayRef, error::ArrowError};

use super::{
    columns::{Row, Rules},
    keys::Named,
    tape::Tape,
};
use crate::format::{lanes::Lanes, scalar::Cell};

/// The columns are extended at this many tokens or places, while the text is still in the cache.
const PENDING_MAX: usize = 2048;

/// The columns of a batch, and the objects on the tape that they do not have yet.
pub struct Objects {
    row: Row,
    /// For each position in an object, what last led to the value there.
    leads: Vec<Lead>,
    /// For each pending object and column, the place of the value on the tape.
    places: Vec<Option<usize>>,
    pending: usize,
    cells: Vec<Cell>,
}

/// The text from the start of an object, or from the end of a value, to the next value: `,"name":`.
struct Lead {
    /// The text in its first `length` bytes.
    lanes: Vec<[u8; Lanes::BYTES]>,
    length: usize,
    named: Named,
}

impl Objects {
    pub fn new(row: Row) -> Self {
        Self { row, leads: Vec::new(), places: Vec::new(), pending: 0, cells: Vec::new() }
    }

    /// Consumes the object that the tape stands at. Of repeated keys, the last one counts.
    pub fn read(&mut self, tape: &mut Tape<'_>, rules: &mut Rules) -> Result<(), String> {
        let first = self.places.len();
        self.places.resize(first + self.row.width(), None);
        for position in 0.. {
            let named = match self.leads.get(position) {
                Some(lead) if tape.skip(&lead.lanes, lead.length) => lead.named,
                _ => match self.read_lead(tape, position)? {
                    Some(named) => named,
                    None => break,
                },
            };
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

    /// Consumes and remembers a lead. Returns `None` at the end of the object.
    fn read_lead(&mut self, tape: &mut Tape<'_>, position: usize) -> Result<Option<Named>, String> {
        let Some((key, text)) = tape.lead(position == 0)? else { return Ok(None) };
        let named = self.row.keys.find(position, &key);
        if position == self.leads.len() {
            self.leads.push(Lead { lanes: Vec::new(), length: 0, named });
        }
        let lead = &mut self.leads[position];
        lead.lanes.resize(text.len().div_ceil(Lanes::BYTES), [0; Lanes::BYTES]);
        lead.lanes.as_flattened_mut()[..text.len()].copy_from_slice(text.as_bytes());
        (lead.length, lead.named) = (text.len(), named);
        Ok(Some(named))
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
