//! Reads an object that differs from an earlier one only in its scalars, in one loop for all levels of
//! nesting.
//!
//! A layout holds the text between the scalars, and the slot into which the general reader put each of them.

use std::ops::Range;

use super::{
    objects::FieldSlot,
    prefixes::{NONE, ShortLiteral},
    tape::{Tape, plain_scalar},
};

const LAYOUTS_MAX: usize = 6;
/// A larger object gets no layout, which bounds the memory and the time to learn one.
const OBJECT_BYTES_MAX: usize = 32 << 10;
const SLOTS_MAX: usize = 1024;
/// An object that fits a layout earns one credit, and each layout that was tried before costs one.
const CREDIT_MAX: usize = 128;
/// An object that fits no layout has tried them all, and is then scanned again to learn its own.
const MISS_COST: usize = 8;
/// When the credit is used up, this many objects are left to the general reader.
const PAUSE_OBJECTS: usize = 4096;

/// The layouts of recent objects, the more frequent ones first.
#[derive(Default)]
pub struct LayoutCache {
    all: Vec<ObjectLayout>,
    used_credit: usize,
    paused_objects: usize,
    #[cfg(test)]
    pub misses: usize,
}

impl LayoutCache {
    /// Consumes the object that the tape stands at and appends its slots, if it fits a layout.
    #[inline]
    pub fn read(&mut self, tape: &mut Tape<'_>, slots: &mut Vec<FieldSlot>) -> bool {
        let first = slots.len();
        for (index, layout) in self.all.iter().enumerate() {
            slots.extend_from_slice(&layout.slots);
            if let Some(end) = layout.read(tape.whole().as_bytes(), tape.position, &mut slots[first..])
                && end <= tape.end()
            {
                tape.position = end;
                self.used_credit = self.used_credit.saturating_sub(1);
                if index > 0 {
                    self.all.swap(index, index - 1);
                    self.charge(index);
                }
                return true;
            }
            slots.truncate(first);
        }
        false
    }

    /// Remembers the layout of a valid `object` in `bytes`, for which the general reader has made `slots`.
    #[inline]
    pub fn learn(&mut self, bytes: &[u8], object: Range<usize>, slots: &[FieldSlot]) {
        if self.paused_objects > 0 {
            self.paused_objects -= 1;
            return;
        }
        #[cfg(test)]
        {
            self.misses += 1;
        }
        if let Some(layout) = ObjectLayout::of(bytes, object, slots) {
            self.all.truncate(LAYOUTS_MAX - 1);
            self.all.push(layout);
        }
        self.charge(MISS_COST);
    }

    fn charge(&mut self, cost: usize) {
        self.used_credit += cost;
        if self.used_credit >= CREDIT_MAX {
            self.all.clear();
            self.used_credit = 0;
            self.paused_objects = PAUSE_OBJECTS;
        }
    }
}

struct ObjectLayout {
    steps: Vec<LayoutStep>,
    slots: Vec<FieldSlot>,
}

/// The text between two scalars takes several steps if it is long. Only the last of them has a scalar.
struct LayoutStep {
    literal: ShortLiteral,
    length: u8,
    has_scalar: bool,
    /// `NONE` if no column reads the scalar.
    slot: usize,
}

impl ObjectLayout {
    /// Returns `None` for an object with arrays, maps or scalars that are not plain.
    #[cold]
    fn of(bytes: &[u8], object: Range<usize>, slots: &[FieldSlot]) -> Option<Self> {
        if object.len() > OBJECT_BYTES_MAX
            || slots.len() > SLOTS_MAX
            || slots.iter().any(|slot| matches!(slot, FieldSlot::Tokens(_)))
        {
            return None;
        }
        let mut layout = Self { steps: Vec::new(), slots: slots.to_vec() };
        let mut literal_start = object.start;
        let mut position = object.start;
        while position < object.end {
            if matches!(bytes[position], b'{' | b'}' | b':' | b',' | ..=b' ') {
                position += 1;
                continue;
            }
            let (_, text, end) = plain_scalar(bytes, position)?;
            let is_key = bytes[end..].trim_ascii_start().starts_with(b":");
            if !is_key {
                layout.push_literal(&bytes[literal_start..position]);
                let holds_text = |slot: &FieldSlot| match slot {
                    FieldSlot::Scalar { start, .. } => *start == text.start,
                    _ => false,
                };
                let step = layout.steps.last_mut()?;
                step.has_scalar = true;
                step.slot = slots.iter().position(holds_text).unwrap_or(NONE);
                literal_start = end;
            }
            position = end;
        }
        layout.push_literal(&bytes[literal_start..object.end]);
        Some(layout)
    }

    fn push_literal(&mut self, text: &[u8]) {
        for part in text.chunks(ShortLiteral::BYTES_MAX) {
            let literal = ShortLiteral::new(part);
            self.steps.push(LayoutStep { literal, length: part.len() as u8, has_scalar: false, slot: NONE });
        }
    }

    /// Returns the end of the object at `position`, if it has this layout.
    #[inline(never)]
    fn read(&self, bytes: &[u8], mut position: usize, slots: &mut [FieldSlot]) -> Option<usize> {
        for step in &self.steps {
            if !step.literal.begins(bytes.get(position..)?.first_chunk()?) {
                return None;
            }
            position += usize::from(step.length);
            if step.has_scalar {
                let (kind, text, end) = plain_scalar(bytes, position)?;
                if let Some(slot) = slots.get_mut(step.slot) {
                    *slot = FieldSlot::Scalar { kind, start: text.start, end: text.end };
                }
                position = end;
            }
        }
        Some(position)
    }
}
