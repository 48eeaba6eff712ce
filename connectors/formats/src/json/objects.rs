//! Finds the value of each column in the objects of a table or of a `ROW`, in one pass over the text.

use std::ops::Range;

use arrow::datatypes::{DataType, FieldRef, Fields};

use super::{
    keys::{Keys, Named},
    prefixes::{NONE, PrefixCache},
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
pub enum FieldSlot {
    Missing,
    /// A part of the text, without quotes or escapes.
    Scalar {
        kind: Kind,
        start: usize,
        end: usize,
    },
    /// The value at this place on the tape.
    Tokens(usize),
    /// An object, whose first slot is this far behind this one.
    Row(usize),
}

/// Reads the objects of one row type.
pub struct ObjectReader {
    /// For each column, its reader if it is a `ROW`.
    pub nested: Vec<Option<ObjectReader>>,
    pub prefixes: PrefixCache,
    /// `None` for objects that no column reads.
    keys: Option<Keys>,
    unread: Option<Box<ObjectReader>>,
    /// The last unread array. The schema in each record of Kafka Connect is mostly one, and is always the
    /// same.
    unread_array: Vec<u8>,
    /// The number of objects around a value.
    level: usize,
}

impl ObjectReader {
    /// Looks for the `read` ones of the `declared` fields.
    pub fn new(read: &Fields, declared: &Fields, level: usize) -> Self {
        let nested = |field: &FieldRef| match field.data_type() {
            DataType::Struct(fields) => match declared.find(field.name())?.1.data_type() {
                DataType::Struct(declared) => Some(Self::new(fields, declared, level + 1)),
                _ => None,
            },
            _ => None,
        };
        let keys = Some(Keys::new(read, declared));
        Self { nested: read.iter().map(nested).collect(), keys, ..Self::without_columns(level) }
    }

    fn without_columns(level: usize) -> Self {
        Self {
            nested: Vec::new(),
            prefixes: PrefixCache::default(),
            keys: None,
            unread: None,
            unread_array: Vec::new(),
            level,
        }
    }

    /// Consumes the object that the tape stands at, and appends a slot for each column, followed by those of
    /// nested objects. Of repeated keys, the last one counts.
    pub fn read(
        &mut self,
        tape: &mut Tape<'_>,
        slots: &mut Vec<FieldSlot>,
        bad_values: &mut BadValues,
    ) -> Result<(), String> {
        self.prefixes.trim();
        let first = slots.len();
        slots.extend(self.nested.iter().map(|_| FieldSlot::Missing));
        if self.nested.is_empty() && self.keys.is_some() {
            // No two objects may start at the same slot.
            slots.push(FieldSlot::Missing);
        }
        let mut last = NONE;
        loop {
            if !self.read_expected(tape, &mut slots[first..], &mut last) {
                if last != NONE && tape.skip(b"}") {
                    break;
                }
                let Some(prefix) = self.read_prefix(tape, last, bad_values)? else { break };
                last = prefix;
            }
            self.read_value(tape, slots, first, self.prefixes.all[last].named, bad_values)?;
        }
        Ok(())
    }

    /// Consumes expected prefixes with plain scalars. Returns whether it has stopped before the value of
    /// `last`.
    #[inline(always)]
    fn read_expected(&mut self, tape: &mut Tape<'_>, slots: &mut [FieldSlot], last: &mut usize) -> bool {
        let bytes = tape.whole().as_bytes();
        let limit = tape.end();
        let prefixes = &self.prefixes.all[..];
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
                let Some(free @ FieldSlot::Missing) = slots.get_mut(column) else { return true };
                *free = FieldSlot::Scalar { kind, start: text.start, end: text.end };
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
        slots: &mut Vec<FieldSlot>,
        first: usize,
        named: Named,
        bad_values: &mut BadValues,
    ) -> Result<(), String> {
        let column = match named {
            Named::Exactly(column) => column,
            Named::InOtherCase(column) if matches!(slots[first + column], FieldSlot::Missing) => column,
            _ => return self.skip_value(tape, slots, bad_values),
        };
        let slot = first + column;
        if let FieldSlot::Row(distance) = slots[slot] {
            slots[slot] = FieldSlot::Missing;
            remove_nested(slots, first..first + self.nested.len(), slot + distance);
        }
        if let Some(nested) = &mut self.nested[column]
            && tape.is_at(b'{')
        {
            slots[slot] = FieldSlot::Row(slots.len() - slot);
            return nested.read(tape, slots, bad_values);
        }
        if let Some((kind, text, end)) = plain_scalar(tape.whole().as_bytes(), tape.position)
            && end <= tape.end()
        {
            slots[slot] = FieldSlot::Scalar { kind, start: text.start, end: text.end };
            tape.position = end;
            return Ok(());
        }
        slots[slot] = FieldSlot::Tokens(tape.tokens.len());
        tape.value(self.level)
    }

    /// Consumes a value that no column reads, and checks its syntax.
    fn skip_value(
        &mut self,
        tape: &mut Tape<'_>,
        slots: &mut Vec<FieldSlot>,
        bad_values: &mut BadValues,
    ) -> Result<(), String> {
        if tape.is_at(b'{') && self.level < UNREAD_LEVELS_MAX {
            let unread = self.unread.get_or_insert_with(|| Box::new(Self::without_columns(self.level + 1)));
            return unread.read(tape, slots, bad_values);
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
}

/// Removes the object at `start`, whose key the `parent` repeats, so that repetitions take no memory.
#[cold]
fn remove_nested(slots: &mut Vec<FieldSlot>, parent: Range<usize>, start: usize) {
    let later = parent.filter_map(|slot| match slots[slot] {
        FieldSlot::Row(distance) if slot + distance > start => Some((slot + distance, slot)),
        _ => None,
    });
    let later: Vec<_> = later.collect();
    let end = later.iter().min().map_or(slots.len(), |(first, _)| *first);
    slots.drain(start..end);
    for (first, slot) in later {
        slots[slot] = FieldSlot::Row(first - (end - start) - slot);
    }
}
