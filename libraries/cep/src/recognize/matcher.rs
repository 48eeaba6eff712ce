//! Takes the rows of partitions in order, and tries one starting row after the other.

use arrow::{array::RecordBatch, datatypes::DataType};
use thalweg_library::{Error, Result};

use super::{
    attempt::{Attempt, Search, loop_bits},
    block_condition::column_uses,
    bounds::ConditionBounds,
    definition::{Definition, Reference, RowsPerMatch, Skip, Variables},
    expression::Expression,
    flink,
    output::{Guard, MatchedRows, Output},
    partition::{Partition, SearchProgress},
    prefilter::{Prefilter, PrefilterOutcome},
    registers::Layout,
    rows::{Input, RowOffset, Rows},
    value::Kind,
};
use crate::automaton::{Automaton, StateId};

/// An attempt with up to this many rows is repeated for the next row. Most partitions then hold only rows.
const REPEATED_ROWS_MAX: usize = 6;
/// The guard is called after each longer attempt, because one row can decide any number of them.
const GUARDED_ROWS_MIN: usize = 256;
/// The prefilter starts after a failed attempt with this many rows. The tests have short partitions.
const PREFILTERED_ROWS_MIN: usize = if cfg!(test) { 2 } else { 16 };
/// A partition gets a block index once the next attempt may read this many rows again.
const INDEXED_ROWS_MIN: usize = if cfg!(test) { 2 } else { 256 };
/// This many attempts cost far more than a prefilter that gives up.
const PREFILTER_BACKOFF: usize = 4096;
/// A prefilter that stops with starts left would often stop at the same row again, after each of their attempts.
const STOP_BACKOFF: usize = 16;

/// A clause with its conditions and types.
pub struct Query<'a> {
    pub definition: &'a Definition,
    /// For each variable. `None` is true.
    pub conditions: Vec<Option<Expression>>,
    /// The types of the `PARTITION BY` columns.
    pub keys: &'a [DataType],
    /// The types of the input columns.
    pub columns: &'a [DataType],
    pub time: &'a DataType,
    /// A match's last row must come less than this after its first, in the unit of the times.
    pub within: Option<i64>,
    /// Whether a sum of integers fails on overflow.
    pub checks_sums: bool,
    pub guard: Guard,
}

/// Finds the matches in any number of partitions. A partition's `key` is from [`super::encode_keys`].
///
/// A call may return a deadline: [`Self::advance`] must be called once no row up to that time can come.
pub struct Matcher {
    search: Search,
    bounds: Option<ConditionBounds>,
    output: Output,
    skip: Skip,
    kinds: Vec<Kind>,
    within: Option<i64>,
    rows_behind: i32,
    rows_ahead: i32,
    shows_unmatched: bool,
    counts_matches: bool,
    has_start: bool,
    /// For the partitions that keep no progress.
    spare: Option<Box<SearchProgress>>,
    matched: Vec<(RowOffset, StateId)>,
}

/// What is known about the rows that have not come.
#[derive(Clone, Copy)]
enum Future {
    /// They are later than this.
    After(i64),
    /// There are none. Matches that this decides get at least this time.
    End(i64),
}

impl Matcher {
    /// Creates a matcher.
    pub fn new(
        Query { definition, conditions, keys, columns, time, within, checks_sums, guard }: Query<'_>,
    ) -> Result<Self> {
        let layout_of = |references| -> Result<Layout> {
            let mut layout = Layout::new(references, columns, time, &definition.variables)?;
            layout.checks_sums = checks_sums;
            Ok(layout)
        };
        let layout = layout_of(&definition.operands)?;
        let is_independent = layout.registers == 0 && !definition.operands.contains(&Reference::MatchNumber);
        let (pattern, possessive) = match definition.follows_flink {
            true => flink::prepare(&definition.pattern),
            false => (definition.pattern.clone(), 0),
        };
        let (automaton, possessive) = (Automaton::new(&pattern)?, Variables(possessive));
        let takes_shortest = definition.follows_flink;
        Ok(Self {
            bounds: ConditionBounds::new(definition, &conditions, columns, time),
            search: Search {
                loop_bits: loop_bits(&automaton),
                column_uses: column_uses(&layout, &conditions, columns.len()),
                automaton,
                conditions,
                layout,
                is_independent,
                possessive,
                takes_shortest,
            },
            output: Output::new(layout_of(&definition.outputs)?, definition.rows_per_match, keys, guard),
            skip: definition.skip.clone(),
            kinds: columns.iter().map(Kind::of).collect(),
            within,
            rows_behind: -definition.shifts().fold(0, i32::min),
            rows_ahead: definition.shifts().fold(0, i32::max),
            shows_unmatched: definition.rows_per_match == RowsPerMatch::AllWithUnmatched,
            counts_matches: definition.counts_matches(),
            has_start: definition.has_start(),
            spare: None,
            matched: Vec::new(),
        })
    }

    /// Adds the next row of a partition. Its time must not be before that of the last.
    #[inline]
    pub fn push(
        &mut self,
        partition: &mut Partition,
        key: &[u8],
        input: &Input,
        row: usize,
        time: i64,
    ) -> Result<Option<i64>> {
        if self.deadline(partition).is_some_and(|deadline| deadline < time) {
            self.advance(partition, key, time - 1)?;
        }
        input.append(row, time, &mut partition.rows)?;
        self.run(partition, key, Future::After(i64::MIN))
    }

    /// Tells a partition that no row up to `time` will come.
    pub fn advance(&mut self, partition: &mut Partition, key: &[u8], time: i64) -> Result<Option<i64>> {
        self.run(partition, key, Future::After(time))
    }

    /// Ends a partition, which is then like a new one. Matches that this decides get at least `time`.
    pub fn finish(&mut self, partition: &mut Partition, key: &[u8], time: i64) -> Result<()> {
        if partition.needs_end {
            self.advance(partition, key, i64::MAX)?;
            self.run(partition, key, Future::End(time))?;
        }
        *partition = Partition::default();
        Ok(())
    }

    /// Returns whether the output has a full batch, which should be taken before the next call.
    pub fn has_full_batch(&self) -> bool {
        self.output.has_full_batch()
    }

    /// Returns the output so far. Its columns have no names.
    pub fn take_output(&mut self) -> Result<Vec<RecordBatch>> {
        self.output.take()
    }

    /// Returns the last time that a row can have and still be matched with the starting row.
    #[inline]
    fn deadline(&self, partition: &Partition) -> Option<i64> {
        let (within, rows, start) =
            (self.within?, Rows { bytes: &partition.rows, kinds: &self.kinds }, partition.start as usize);
        let time = (start < rows.end()).then(|| rows.time(start))?;
        Some(if time == i64::MIN { time } else { time.saturating_add(within - 1) })
    }

    fn run(&mut self, partition: &mut Partition, key: &[u8], future: Future) -> Result<Option<i64>> {
        let mut progress = partition.progress.take().or_else(|| self.spare.take()).unwrap_or_default();
        let mut deadline = None;
        partition.needs_end = false;
        let mut now = match future {
            Future::End(time) => time,
            Future::After(_) => i64::MIN,
        };
        while (partition.start as usize) < partition.rows.len() {
            if progress.prefilter.is_some() {
                if self.skip_starts(&mut progress, partition, future) {
                    deadline = self.deadline(partition).filter(|_| !partition.needs_end);
                    break;
                }
                progress.prefilter = None;
                continue;
            }
            let attempt = &mut progress.attempt;
            if !attempt.is_running {
                self.drop_rows(partition);
                attempt.start(
                    &self.search,
                    partition.start as usize,
                    partition.start == 0 && !partition.has_dropped_rows,
                );
            }
            self.feed(attempt, partition, future, &mut now)?;
            if !attempt.is_decided() {
                let waits_for_end =
                    attempt.cursor < partition.rows.len() || attempt.waits_for_end(&self.search);
                let later_start_may_match = attempt.rows > self.search.automaton.min_rows;
                let has_output = attempt.best.is_some() || self.shows_unmatched || later_start_may_match;
                partition.needs_end = waits_for_end || has_output;
                deadline = self.deadline(partition).filter(|_| !waits_for_end);
                break;
            }
            if attempt.rows > GUARDED_ROWS_MIN {
                self.output.check()?;
            }
            self.conclude(attempt, partition, key, now)?;
            // An unmatched row is shown with the time at which its own attempt fails.
            if attempt.rows >= PREFILTERED_ROWS_MIN && attempt.best.is_none() && !self.shows_unmatched {
                self.start_prefilter(&mut progress, partition);
            }
        }
        let SearchProgress { attempt, prefilter, .. } = &mut *progress;
        if prefilter.is_some() || attempt.is_running && attempt.rows > REPEATED_ROWS_MAX {
            partition.progress = Some(progress);
        } else {
            attempt.reset();
            progress.stop_time = None;
            self.spare = Some(progress);
            self.drop_rows(partition);
        }
        Ok(deadline)
    }

    /// Starts a prefilter after a long attempt has failed, unless it has been of no use lately.
    fn start_prefilter(&self, progress: &mut SearchProgress, partition: &Partition) {
        let rows = Rows { bytes: &partition.rows, kinds: &self.kinds };
        let start = partition.start as usize;
        progress.backoff = progress.backoff.saturating_sub(1);
        let is_past_stop = start < rows.end() && Some(rows.time(start)) > progress.stop_time;
        // Bounds may keep all rows within the time limit, as an attempt that has timed out did.
        let may_use_bounds = self.bounds.is_some() && progress.attempt.has_timed_out && is_past_stop;
        if progress.backoff == 0 || may_use_bounds {
            progress.prefilter = Some(Prefilter::new(start, progress.backoff > 0));
        }
    }

    /// Moves the start past the rows that the prefilter rules out. Returns whether the prefilter waits for more
    /// rows. Otherwise attempts must go on from the start.
    fn skip_starts(&self, progress: &mut SearchProgress, partition: &mut Partition, future: Future) -> bool {
        let SearchProgress { attempt, prefilter: Some(prefilter), backoff, stop_time } = progress else {
            return false;
        };
        let rows = Rows { bytes: &partition.rows, kinds: &self.kinds };
        let has_ended = matches!(future, Future::End(_));
        let mut step = PrefilterOutcome::Continue;
        let mut first_possible = 0;
        loop {
            let start = partition.start as usize;
            let has_row = prefilter.cursor < rows.end();
            let is_late = |deadline: i64| match future {
                _ if has_row => rows.time(prefilter.cursor) > deadline,
                Future::After(time) => time >= deadline,
                Future::End(_) => false,
            };
            if start < first_possible
                || start < prefilter.cursor && self.deadline(partition).is_some_and(is_late)
            {
                partition.start = rows.next(start) as u32;
                attempt.stop(1);
            } else if step != PrefilterOutcome::Continue || start == rows.end() {
                if prefilter.uses_bounds {
                    *stop_time = has_row.then(|| rows.time(prefilter.cursor));
                } else if step == PrefilterOutcome::TooManyPartialMatches {
                    *backoff = PREFILTER_BACKOFF;
                } else if start < prefilter.cursor {
                    *backoff = STOP_BACKOFF;
                }
                return false;
            } else if has_row && (has_ended || rows.shifted(prefilter.cursor, self.rows_ahead).is_some()) {
                (step, first_possible) = match &self.bounds {
                    Some(bounds) if prefilter.uses_bounds => {
                        prefilter.step_with_bounds(&self.search, bounds, rows)
                    }
                    _ => prefilter.step(&self.search, rows, partition.matches + 1),
                };
            } else if has_ended {
                first_possible = rows.end();
            } else {
                self.drop_rows(partition);
                if partition.start as usize != start {
                    if prefilter.uses_bounds {
                        // Attempts show whether partial matches still last until their deadlines.
                        return false;
                    }
                    // The registers refer to rows by their offsets.
                    *prefilter = Prefilter::new(partition.start as usize, false);
                }
                partition.needs_end = has_row;
                return true;
            }
        }
    }

    /// Gives the attempt rows until it is decided, or must wait.
    #[inline]
    fn feed(
        &self,
        attempt: &mut Attempt,
        partition: &mut Partition,
        future: Future,
        now: &mut i64,
    ) -> Result<()> {
        let (rows, deadline) =
            (Rows { bytes: &partition.rows, kinds: &self.kinds }, self.deadline(partition));
        let mut next_block = 0;
        while !attempt.is_decided() {
            if let Some(index) = partition.index.as_mut().filter(|_| attempt.cursor >= next_block) {
                next_block = attempt.skip_blocks(&self.search, rows, index, deadline.unwrap_or(i64::MAX));
            }
            let has_row = attempt.cursor < rows.end();
            let is_late = |deadline: &i64| match future {
                _ if has_row => rows.time(attempt.cursor) > *deadline,
                Future::After(time) => time >= *deadline && !attempt.waits_for_end(&self.search),
                Future::End(_) => false,
            };
            let has_ended = matches!(future, Future::End(_));
            if let Some(deadline) = deadline.filter(is_late) {
                *now = deadline.max(*now);
                attempt.time_out();
            } else if has_row && (has_ended || rows.shifted(attempt.cursor, self.rows_ahead).is_some()) {
                attempt.step(&self.search, rows, partition.matches + 1)?;
            } else if has_ended {
                attempt.end(&self.search);
            } else {
                break;
            }
        }
        Ok(())
    }

    /// Emits what a decided attempt has found, and moves the start.
    fn conclude(
        &mut self,
        attempt: &mut Attempt,
        partition: &mut Partition,
        key: &[u8],
        now: i64,
    ) -> Result<()> {
        let (rows, start) = (Rows { bytes: &partition.rows, kinds: &self.kinds }, partition.start as usize);
        let states = &self.search.automaton.states;
        let mut skipped = 1;
        if attempt.best.is_some() || self.shows_unmatched && partition.start >= partition.matched_end {
            let matched = attempt.best.map(|best| {
                attempt.rows_of(best, rows, &mut self.matched);
                partition.matched_end = partition.matched_end.max(best.end as u32);
                partition.matches += u64::from(self.counts_matches);
                &self.matched[..]
            });
            if let Some(matched @ [_, ..]) = matched {
                skipped = rows_to_skip(
                    &self.skip,
                    matched.iter().map(|(_, state)| states[*state as usize].variable),
                )?;
            }
            let time = rows.previous(rows.end()).map_or(now, |newest| rows.time(newest).max(now));
            self.output.add(&MatchedRows {
                key,
                rows,
                start,
                matched,
                states,
                number: partition.matches,
                time,
            })?;
        }
        partition.start = (0..skipped).fold(start, |row, _| rows.next(row)) as u32;
        if attempt.rows >= skipped + INDEXED_ROWS_MIN && !self.search.is_independent && self.rows_ahead == 0 {
            partition.index.get_or_insert_default();
        }
        attempt.stop(skipped);
        Ok(())
    }

    /// Drops the rows that nothing can read any more, once they are half of the buffer. No attempt may be running.
    #[inline]
    fn drop_rows(&self, partition: &mut Partition) {
        let rows = Rows { bytes: &partition.rows, kinds: &self.kinds };
        let dropped = rows.shifted(partition.start as usize, -self.rows_behind).unwrap_or(0);
        if dropped == 0 || dropped < rows.end() / 2 {
            return;
        }
        partition.rows.drain(..dropped);
        partition.index = None;
        partition.stored.start = partition.stored.end.min(partition.stored.start + dropped as u32);
        if partition.rows.capacity() > 4 * partition.rows.len() + 256 {
            partition.rows.shrink_to_fit();
        }
        partition.start -= dropped as u32;
        partition.matched_end = partition.matched_end.saturating_sub(dropped as u32);
        partition.has_dropped_rows = self.has_start;
    }
}

/// Returns how many rows after its first the search goes on, for a match with these variables.
fn rows_to_skip(
    skip: &Skip,
    mut matched: impl DoubleEndedIterator<Item = u16> + ExactSizeIterator,
) -> Result<usize> {
    let Skip::To { is_first, name, variables } = skip else {
        return Ok(if *skip == Skip::PastLastRow { matched.len() } else { 1 });
    };
    let is_wanted = |variable| variables.contains(variable);
    let found = if *is_first { matched.position(is_wanted) } else { matched.rposition(is_wanted) };
    let why = match found {
        Some(0) => "is the first row of a match, so the search would never end: skip to a later variable",
        Some(skipped) => return Ok(skipped),
        None => "is no row of a match: skip to a variable that every match has",
    };
    Err(Error::Invalid(format!(
        "`AFTER MATCH SKIP TO {} {name}` {why}",
        if *is_first { "FIRST" } else { "LAST" }
    )))
}
