//! Rules out starting rows by following the partial matches of all of them in one pass.
//!
//! After a long attempt has failed, the attempt from the next row would read the same rows again. Here, partial
//! matches with the same state and registers count once, wherever they started. The prefilter ignores `WITHIN`
//! and finds no matches: it stops at the first row that may end one, and attempts take over.

use super::{
    attempt::Search,
    bounds::ConditionBounds,
    registers::Position,
    rows::{RowOffset, Rows},
};
use crate::automaton::{Automaton, StateId};

/// With more partial matches, too few of them are equal for one pass to be cheaper than attempts.
const PARTIAL_MATCHES_MAX: usize = if cfg!(test) { 4 } else { 64 };
/// Bounds can keep rows that attempts would drop, so they are not used for a larger partition.
const BOUNDS_BYTES_MAX: usize = 64 << 20;

/// The partial matches from all rows up to a cursor. Checkpoints do not store them.
#[derive(Default)]
pub struct Prefilter {
    /// The next row to try. No match ends before it.
    pub cursor: RowOffset,
    /// Whether it tests [`ConditionBounds`], whose registers all partial matches share.
    pub uses_bounds: bool,
    /// The state and the earliest starting row of each partial match, in the order of those rows.
    list: Vec<(StateId, RowOffset)>,
    registers: Vec<i64>,
}

/// What a row means for the prefilter.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum PrefilterOutcome {
    Continue,
    /// A match may end at the row, a condition has an error there, or no partial match is left.
    Stop,
    TooManyPartialMatches,
}

impl Prefilter {
    /// Starts at a row that is not the first of its partition.
    pub fn new(row: RowOffset, uses_bounds: bool) -> Self {
        Self { cursor: row, uses_bounds, ..Self::default() }
    }

    /// Tries the row at the cursor. Also returns the first row from which a match is still possible.
    pub fn step(
        &mut self,
        search: &Search,
        rows: Rows<'_>,
        match_number: u64,
    ) -> (PrefilterOutcome, RowOffset) {
        let row = self.cursor;
        let width = search.layout.registers;
        let states = &search.automaton.states;
        self.list.push((Automaton::initial(false), row));
        // The successors are appended, and then move to the front.
        let count = self.list.len();
        self.registers.resize(count * width, 0);
        for at in 0..count {
            let (from, start) = self.list[at];
            for &to in &states[from as usize].next {
                let state = &states[to as usize];
                self.registers.extend_from_within(at * width..(at + 1) * width);
                let (others, registers) = self.registers.split_at_mut(self.list.len() * width);
                search.layout.take(registers, state.variable, rows, row);
                let position = Position { rows, current: row, registers, match_number };
                let condition = search.conditions[state.variable as usize].as_ref();
                let fits = match condition.map_or(Ok(true), |it| it.holds(&search.layout, &position)) {
                    Ok(false) => false,
                    Ok(true) if state.accepts.is_none() && !state.accepts_at_end => true,
                    _ => {
                        return (
                            PrefilterOutcome::Stop,
                            self.list.get(count).map_or(start, |(_, first)| *first),
                        );
                    }
                };
                let is_same =
                    |other: usize| self.list[other].0 == to && others[other * width..][..width] == *registers;
                if fits && !(count..self.list.len()).any(is_same) {
                    self.list.push((to, start));
                }
                self.registers.truncate(self.list.len() * width);
                if self.list.len() - count > PARTIAL_MATCHES_MAX {
                    return (PrefilterOutcome::TooManyPartialMatches, self.list[count].1);
                }
                if fits && search.possessive.contains(state.variable) {
                    break;
                }
            }
        }
        self.registers.drain(..count * width);
        self.finish_row(count, rows)
    }

    /// Like [`Self::step`], with one partial match for each state.
    pub fn step_with_bounds(
        &mut self,
        search: &Search,
        bounds: &ConditionBounds,
        rows: Rows<'_>,
    ) -> (PrefilterOutcome, RowOffset) {
        let row = self.cursor;
        let width = bounds.layout.registers;
        let states = &search.automaton.states;
        self.list.push((Automaton::initial(false), row));
        let count = self.list.len();
        let stop = (PrefilterOutcome::Stop, self.list[0].1);
        if rows.end() > BOUNDS_BYTES_MAX {
            return stop;
        }
        self.registers.resize(2 * width, 0);
        let (shared, with_row) = self.registers.split_at_mut(width);
        for at in 0..count {
            let (from, start) = self.list[at];
            for &to in &states[from as usize].next {
                let state = &states[to as usize];
                with_row.copy_from_slice(shared);
                bounds.layout.take(with_row, state.variable, rows, row);
                let position = Position { rows, current: row, registers: with_row, match_number: 0 };
                let condition = bounds.conditions[state.variable as usize].as_ref();
                match condition.map_or(Ok(true), |it| it.holds(&bounds.layout, &position)) {
                    Ok(false) => continue,
                    Ok(true) if state.accepts.is_none() && !state.accepts_at_end => {}
                    _ => return stop,
                }
                shared.copy_from_slice(with_row);
                if self.list[count..].iter().all(|(other, _)| *other != to) {
                    self.list.push((to, start));
                }
            }
        }
        if self.list.len() - count > PARTIAL_MATCHES_MAX { stop } else { self.finish_row(count, rows) }
    }

    /// Drops the `count` partial matches from before the row at the cursor, and moves the cursor.
    fn finish_row(&mut self, count: usize, rows: Rows<'_>) -> (PrefilterOutcome, RowOffset) {
        self.list.drain(..count);
        self.cursor = rows.next(self.cursor);
        self.list
            .first()
            .map_or((PrefilterOutcome::Stop, self.cursor), |(_, start)| (PrefilterOutcome::Continue, *start))
    }

    pub fn heap_bytes(&self) -> usize {
        size_of::<(StateId, RowOffset)>() * self.list.capacity()
            + size_of::<i64>() * self.registers.capacity()
    }
}
