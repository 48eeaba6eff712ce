//! Finds the value of each column in the objects of a table or of a `ROW`, in one pass over the text.

use arrow::datatypes::{DataType, FieldRef, Fields};

use super::{
    keys::{Keys, Named},
    prefixes::{NONE, Prefixes},
    tape::{Tape, plain_scalar},
    value::Kind,
};
use crate::bad_values::BadValues;

/// The keys of unread objects are predicted down to this level. It bounds the stack and the memory.
const UNREAD_LEVELS_MAX: usize = 6;
/// A longer unread value is not remembered.
const REPEATED_BYTES_MAX: usize = 1 << 18;

/// What an object has for a column.
#[derive(Clone, Copy)]
pub enum Found {
    Missing,
    /// A part of the text, without quotes or escapes.
    Scalar {
        kind: Kind,
        start: usize,
        end: usize,
    },
    /// The value at this place on the tape.
    Tokens(usize),
    /// The next of the column's [nested](Objects::nested) objects.
    Row,
}

/// Objects of one row type that have been read, and that the columns do not have yet.
pub struct Objects {
    pub count: usize,
    /// For each object, an entry for each column.
    pub found: Vec<Found>,
    /// For each column, its objects if it is a `ROW`.
    pub nested: Vec<Option<Objects>>,
    pub prefixes: Prefixes,
    /// `None` for objects that no column reads.
    keys: Option<Keys>,
    unread: Option<Box<Objects>>,
    /// The last unread array. The schema in each record of Kafka Connect is mostly one, and is always the same.
    unread_array: Vec<u8>,
    /// The number of objects around a value.
    level: usize,
}

impl Objects {
    /// Looks for the `read` ones of the `declared` fields.
    pub fn new(read: &Fields, declared: &Fields, level: usize) -> Self {
        let nested = |field: &FieldRef| match field.data_type() {
            DataType::Struct(fields) => Some(Self::new(fields, fields, level + 1)),
            _ => None,
        };
        let keys = Some(Keys::new(read, declared));
        Self { nested: read.iter().map(nested).collect(), keys, ..Self::without_columns(level) }
    }

    fn without_columns(level: usize) -> Self {
        Self {
            count: 0,
            found: Vec::new(),
            nested: Vec::new(),
            prefixes: Prefixes::default(),
            keys: None,
            unread: None,
            unread_array: Vec::new(),
            level,
        }
    }

    /// Consumes the object that the tape stands at. Of repeated keys, the last one counts.
    pub fn read(&mut self, tape: &mut Tape<'_>, bad_values: &mut BadValues) -> Result<(), String> {
        self.prefixes.trim();
        let first = self.found.len();
        self.found.extend(self.nested.iter().map(|_| Found::Missing));
        let mut last = NONE;
        loop {
            if !self.read_expected(tape, first, &mut last) {
                if last != NONE && tape.skip(b"}") {
                    break;
                }
                let Some(prefix) = self.read_prefix(tape, last, bad_values)? else { break };
                last = prefix;
            }
            self.read_value(tape, first, self.prefixes.all[last].named, bad_values)?;
        }
        self.count += 1;
        Ok(())
    }

    /// Forgets the objects, but not the order of their keys.
    pub fn clear(&mut self) {
        self.count = 0;
        self.found.clear();
        self.nested.iter_mut().flatten().for_each(Self::clear);
    }

    /// Consumes expected prefixes with plain scalars. Returns whether it has stopped before the value of `last`.
    #[inline(always)]
    fn read_expected(&mut self, tape: &mut Tape<'_>, first: usize, last: &mut usize) -> bool {
        let bytes = tape.whole().as_bytes();
        let limit = tape.end();
        let prefixes = &self.prefixes.all[..];
        let found = &mut self.found[first..];
        let mut expected = prefixes.get(*last).map_or(self.prefixes.first, |last| last.next);
        let mut position = tape.position;
        while let Some(prefix) = prefixes.get(expected)
            && let Some(value) = prefix.end_in(bytes, position)
            && value <= limit
        {
            *last = expected;
            tape.position = value;
            let Some((kind, text, end)) = plain_scalar(bytes, value) else { return true };
            if end > limit {
                return true;
            }
            if let Named::Exactly(column) | Named::InOtherCase(column) = prefix.named {
                let Some(free @ Found::Missing) = found.get_mut(column) else { return true };
                *free = Found::Scalar { kind, start: text.start, end: text.end };
            }
            position = end;
            expected = prefix.next;
        }
        tape.position = position;
        false
    }

    /// Consumes a prefix and returns its index, or `None` at the end of the object.
    #[inline(never)]
    fn read_prefix(
        &mut self,
        tape: &mut Tape<'_>,
        last: usize,
        bad_values: &mut BadValues,
    ) -> Result<Option<usize>, String> {
        let Some((key, place)) = tape.prefix(last == NONE)? else { return Ok(None) };
        Ok(Some(self.prefixes.learn(last, &tape.whole().as_bytes()[place], || {
            let named = self.keys.as_mut().map_or(Named::Nothing, |keys| keys.look_up(&key.content()));
            if matches!(named, Named::Unknown) {
                bad_values.note_unknown(&key.content());
            }
            named
        })))
    }

    #[inline(never)]
    fn read_value(
        &mut self,
        tape: &mut Tape<'_>,
        first: usize,
        named: Named,
        bad_values: &mut BadValues,
    ) -> Result<(), String> {
        let column = match named {
            Named::Exactly(column) => column,
            Named::InOtherCase(column) if matches!(self.found[first + column], Found::Missing) => column,
            _ => return self.skip_value(tape, bad_values),
        };
        let found = &mut self.found[first + column];
        if let Some(nested) = &mut self.nested[column] {
            if matches!(found, Found::Row) {
                nested.pop();
            }
            if tape.is_at(b'{') {
                *found = Found::Row;
                return nested.read(tape, bad_values);
            }
        }
        *found = Found::Tokens(tape.tokens.len());
        tape.value(self.level)
    }

    /// Consumes a value that no column reads, and checks its syntax.
    fn skip_value(&mut self, tape: &mut Tape<'_>, bad_values: &mut BadValues) -> Result<(), String> {
        if tape.is_at(b'{') && self.level < UNREAD_LEVELS_MAX {
            let unread = self.unread.get_or_insert_with(|| Box::new(Self::without_columns(self.level + 1)));
            return unread.read(tape, bad_values);
        }
        let is_array = tape.is_at(b'[');
        if is_array && !self.unread_array.is_empty() && tape.skip(&self.unread_array) {
            return Ok(());
        }
        let start = tape.position;
        let place = tape.tokens.len();
        tape.value(self.level)?;
        tape.tokens.truncate(place);
        if is_array && tape.position - start <= REPEATED_BYTES_MAX {
            tape.whole().as_bytes()[start..tape.position].clone_into(&mut self.unread_array);
        }
        Ok(())
    }

    /// Forgets the last object, whose key is repeated.
    fn pop(&mut self) {
        self.count -= 1;
        for entry in self.found.drain(self.count * self.nested.len()..).zip(&mut self.nested) {
            if let (Found::Row, Some(nested)) = entry {
                nested.pop();
            }
        }
    }
}
