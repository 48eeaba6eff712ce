//! The search for the preferred match from one starting row. It follows all partial matches in step.

use std::{collections::VecDeque, hash::BuildHasher as _};

use foldhash::{HashMap, fast::FixedState};
use thalweg_library::{Error, Result};

use super::{
    block_condition::BlockCondition,
    blocks::{BlockIndex, BlockStatistics, ColumnUse},
    definition::Variables,
    expression::Expression,
    registers::{Layout, Position},
    rows::{RowOffset, Rows},
};
use crate::automaton::{Automaton, State, StateId};

/// The limit on the partial matches of one partition that differ in what the conditions can see.
pub const PARTIAL_MATCHES_MAX: usize = 10_000;
/// The limit on the runs of one attempt, those of failed partial matches included.
const RUNS_MAX: usize = 20_000_000;
/// Up to this many partial matches are compared one by one.
const SCANNED_MAX: usize = 8;
const NO_RUN: u32 = u32::MAX;

/// A pattern with its conditions.
pub struct Search {
    pub automaton: Automaton,
    /// For each variable. `None` is true.
    pub conditions: Vec<Option<Expression>>,
    pub layout: Layout,
    /// Whether no condition depends on the match.
    pub is_independent: bool,
    /// The variables that leave no row that they can take to a less preferred one.
    pub possessive: Variables,
    /// Whether the match that ends first is the best.
    pub takes_shortest: bool,
    /// See [`loop_bits`].
    pub loop_bits: Vec<u64>,
    pub column_uses: Vec<ColumnUse>,
}

/// Consecutive rows of one variable in a partial match. Partial matches share their earlier runs.
#[derive(Clone, Copy)]
struct Run {
    previous: u32,
    state: StateId,
    first_row: u32,
}

#[derive(Default)]
struct PartialMatches {
    /// The state and the last run of each, the most preferred first.
    list: Vec<(StateId, u32)>,
    registers: Vec<i64>,
}

/// The best match so far.
#[derive(Clone, Copy)]
pub struct Match {
    last_run: u32,
    /// The offset after its last row.
    pub end: RowOffset,
    pub rows: usize,
}

/// The search from one row. It can be repeated from the rows, so checkpoints do not store it.
#[derive(Default)]
pub struct Attempt {
    pub is_running: bool,
    pub has_timed_out: bool,
    /// The next row to try.
    pub cursor: RowOffset,
    /// The number of rows before the cursor.
    pub rows: usize,
    pub best: Option<Match>,
    current: PartialMatches,
    next: PartialMatches,
    runs: Vec<Run>,
    /// The index in `next` by a hash of the state and the registers.
    index: HashMap<u64, usize>,
    /// For each row from the start, the [`loop_bits`] of the states that were tried at that row, if the search
    /// is independent. They fail again from a later start, which keeps `A+ B` linear on a long run of `A`.
    tried: VecDeque<u64>,
}

impl Attempt {
    /// Starts at a row.
    pub fn start(&mut self, search: &Search, row: RowOffset, is_partition_start: bool) {
        (self.is_running, self.cursor, self.rows) = (true, row, 0);
        self.has_timed_out = false;
        let id = Automaton::initial(is_partition_start);
        let state = &search.automaton.states[id as usize];
        self.best = state.accepts.map(|_| Match { last_run: NO_RUN, end: row, rows: 0 });
        self.runs.clear();
        self.current.clear();
        if !preferred(state).is_empty() {
            self.current.list.push((id, NO_RUN));
            self.current.registers.resize(search.layout.registers, 0);
        }
    }

    /// Returns whether no later row can change [`Self::best`].
    pub fn is_decided(&self) -> bool {
        self.current.list.is_empty()
    }

    /// Tries the row at the cursor.
    #[inline]
    pub fn step(&mut self, search: &Search, rows: Rows<'_>, match_number: u64) -> Result<()> {
        let (row, width, states) = (self.cursor, search.layout.registers, &search.automaton.states);
        #[cfg(test)]
        STEPS.set(STEPS.get() + 1);
        (self.cursor, self.rows) = (rows.next(row), self.rows + 1);
        if search.is_independent && self.tried.len() < self.rows {
            self.tried.push_back(0);
        }
        self.next.clear();
        'partial_matches: for at in 0..self.current.list.len() {
            let (from, run) = self.current.list[at];
            for &to in preferred(&states[from as usize]) {
                let (state, start) = (&states[to as usize], self.next.registers.len());
                self.next.registers.extend_from_slice(&self.current.registers[at * width..][..width]);
                search.layout.take(&mut self.next.registers[start..], state.variable, rows, row);
                let position =
                    Position { rows, current: row, registers: &self.next.registers[start..], match_number };
                let condition = search.conditions[state.variable as usize].as_ref();
                let fits =
                    condition.map_or(Ok(true), |condition| condition.holds(&search.layout, &position))?;
                if fits
                    && !(search.is_independent && self.was_tried(search.loop_bits[to as usize]))
                    && !self.is_repeated(to, width)
                {
                    let last_run = self.extend_run(run, &states[from as usize], state, to, row);
                    if state.accepts_at_end || !preferred(state).is_empty() {
                        self.next.list.push((to, last_run));
                    }
                    if state.accepts.is_some() {
                        self.best = Some(Match { last_run, end: self.cursor, rows: self.rows });
                        break 'partial_matches;
                    }
                }
                self.next.registers.truncate(self.next.list.len() * width);
                if fits && search.possessive.contains(state.variable) {
                    break;
                }
            }
        }
        if search.takes_shortest && self.best.is_some() {
            self.next.clear();
        }
        std::mem::swap(&mut self.current, &mut self.next);
        if self.current.list.len() > PARTIAL_MATCHES_MAX || self.runs.len() > RUNS_MAX {
            return Err(too_many());
        }
        Ok(())
    }

    /// Passes the blocks up to `deadline` in which the only partial match just repeats its variable. Returns
    /// the row before which another call is of no use.
    pub fn skip_blocks(
        &mut self,
        search: &Search,
        rows: Rows<'_>,
        index: &mut BlockIndex,
        deadline: i64,
    ) -> RowOffset {
        let [(id, _)] = self.current.list[..] else { return self.cursor };
        let state = &search.automaton.states[id as usize];
        if state.accepts.is_some() || !state.next.contains(&id) {
            return self.cursor;
        }
        index.extend(rows, &search.column_uses);
        loop {
            let (blocks, next_start) = index.starting_at(self.cursor);
            let mut in_time = blocks.iter().rev().filter(|block| rows.time(block.last) <= deadline);
            if !in_time.any(|block| self.skip_block(search, rows, index, block).is_some()) {
                return next_start;
            }
        }
    }

    fn skip_block(
        &mut self,
        search: &Search,
        rows: Rows<'_>,
        index: &BlockIndex,
        block: &BlockStatistics,
    ) -> Option<()> {
        let Search { automaton, layout, conditions, .. } = search;
        let from = self.current.list[0].0;
        let repeated = automaton.states[from as usize].variable;
        let before =
            Position { rows, current: block.first, registers: &self.current.registers, match_number: 0 };
        for &to in &automaton.states[from as usize].next {
            let tested = automaton.states[to as usize].variable;
            let test = BlockCondition { layout, index, block, before, repeated, tested };
            let fits = conditions[tested as usize].as_ref().map_or(Some(true), |it| test.holds(it))?;
            if fits != (to == from) {
                return None;
            }
            if fits && search.possessive.contains(tested) {
                break;
            }
        }
        self.next.registers.clone_from(&self.current.registers);
        layout.take_block(&mut self.next.registers, repeated, rows, block)?;
        std::mem::swap(&mut self.current.registers, &mut self.next.registers);
        self.cursor = rows.next(block.last);
        self.rows += block.rows;
        Some(())
    }

    /// Returns the last run of the best partial match that the end of the partition would complete.
    fn run_that_ends(&self, search: &Search) -> Option<u32> {
        let ends = |(state, _): &&(StateId, u32)| search.automaton.states[*state as usize].accepts_at_end;
        self.current.list.iter().find(ends).map(|(_, run)| *run)
    }

    /// Returns whether the end of the partition would complete a match.
    pub fn waits_for_end(&self, search: &Search) -> bool {
        self.run_that_ends(search).is_some()
    }

    /// Decides, because the cursor is at the end of the partition.
    pub fn end(&mut self, search: &Search) {
        let at_end =
            self.run_that_ends(search).map(|last_run| Match { last_run, end: self.cursor, rows: self.rows });
        self.best = at_end.or(self.best);
        self.current.clear();
    }

    /// Decides, because no further row is in time. What was cut short may succeed from a later start.
    pub fn time_out(&mut self) {
        self.has_timed_out = true;
        self.current.clear();
        self.tried.clear();
    }

    /// Ends a decided attempt. The next starts `skipped` rows later.
    pub fn stop(&mut self, skipped: usize) {
        let matched = self.best.map_or(0, |best| best.rows);
        self.tried.iter_mut().take(matched).for_each(|states| *states = 0);
        self.tried.drain(..skipped.min(self.tried.len()));
        self.is_running = false;
    }

    /// Forgets all, so that another partition can use the memory.
    pub fn reset(&mut self) {
        self.tried.clear();
        self.is_running = false;
    }

    /// Lists the rows of a match, each with its state.
    pub fn rows_of(&self, found: Match, rows: Rows<'_>, list: &mut Vec<(RowOffset, StateId)>) {
        let (mut run, mut end) = (found.last_run, found.end);
        list.clear();
        while let Some(Run { previous, state, first_row }) = self.runs.get(run as usize) {
            while let Some(row) = rows.previous(end).filter(|row| *row >= *first_row as usize) {
                list.push((row, *state));
                end = row;
            }
            run = *previous;
        }
        list.reverse();
    }

    pub fn heap_bytes(&self) -> usize {
        let of = |matches: &PartialMatches| 8 * (matches.list.capacity() + matches.registers.capacity());
        let others =
            size_of::<Run>() * self.runs.capacity() + 17 * self.index.capacity() + 8 * self.tried.capacity();
        of(&self.current) + of(&self.next) + others
    }

    /// Returns the last run of a partial match that has taken `row`.
    #[inline]
    fn extend_run(&mut self, run: u32, before: &State, after: &State, state: StateId, row: RowOffset) -> u32 {
        if run != NO_RUN && (before.variable, before.is_excluded) == (after.variable, after.is_excluded) {
            return run;
        }
        self.runs.push(Run { previous: run, state, first_row: row as u32 });
        self.runs.len() as u32 - 1
    }

    fn was_tried(&mut self, bit: u64) -> bool {
        let tried = &mut self.tried[self.rows - 1];
        std::mem::replace(tried, *tried | bit) & bit != 0
    }

    /// Returns whether `next` has a partial match with this state and the registers that were added last.
    #[inline]
    fn is_repeated(&mut self, state: StateId, width: usize) -> bool {
        let PartialMatches { list, registers } = &self.next;
        let of = |at: usize| &registers[at * width..][..width];
        let is_same =
            |at: usize| list.get(at).is_some_and(|(other, _)| *other == state) && of(at) == of(list.len());
        if list.len() <= SCANNED_MAX {
            return (0..list.len()).any(is_same);
        }
        if list.len() == SCANNED_MAX + 1 {
            self.index.clear();
        }
        let hash = FixedState::default().hash_one((state, of(list.len())));
        (0..=SCANNED_MAX).any(is_same) || is_same(*self.index.entry(hash).or_insert(list.len()))
    }
}

impl PartialMatches {
    fn clear(&mut self) {
        self.list.clear();
        self.registers.clear();
    }
}

/// Returns a bit for each of the first 64 states at which a repetition begins again, and zero for the others.
pub fn loop_bits(automaton: &Automaton) -> Vec<u64> {
    let (mut bits, mut unused) = (vec![0; automaton.states.len()], (0..u64::BITS).map(|bit| 1 << bit));
    // States are numbered from the end of the pattern, after the two initial ones.
    for (from, state) in automaton.states.iter().enumerate().skip(2) {
        for to in state.next.iter().map(|to| *to as usize).filter(|to| *to >= from) {
            bits[to] = if bits[to] == 0 { unused.next().unwrap_or(0) } else { bits[to] };
        }
    }
    bits
}

/// Returns the transitions that are preferred to ending the match.
fn preferred(state: &State) -> &[StateId] {
    &state.next[..state.accepts.unwrap_or(state.next.len())]
}

#[cold]
fn too_many() -> Error {
    Error::Invalid(format!(
        "a partition has more than {PARTIAL_MATCHES_MAX} partial matches of the pattern at once, or {RUNS_MAX} from \
         one row: give variables that follow each other conditions that exclude each other, or add `WITHIN`"
    ))
}

#[cfg(test)]
thread_local! {
    /// The rows that attempts have tested one by one.
    pub static STEPS: std::cell::Cell<usize> = const { std::cell::Cell::new(0) };
}
