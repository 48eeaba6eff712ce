//! Aggregates rows of tumbling windows before they are sent to their keys' subtasks, which leaves fewer to send.

use std::{
    collections::{BTreeMap, HashMap},
    marker::PhantomData,
    mem,
    ops::Range,
};

use anyhow::{Context as _, Result};
use foldhash::fast::RandomState;
use thalweg_row::Row;
use thalweg_worker::state::keyed::Key;

use super::windows::no_event_time;
use crate::{
    rows::{BATCH_ROWS, Column, NO_TIME, Rows},
    step::{Call, Step, final_error},
    traits::Aggregate,
    window::Windows,
};

/// No memory is reserved for the accumulators, so they are sent when they take this much.
const BYTES_MAX: usize = 8 << 20;

/// Each key's accumulator in one window, with its number of rows.
type Partials<K, A> = HashMap<K, (A, u64), RandomState>;

/// Emits each accumulator with its number of rows, at the last time of its window.
pub struct PartialAggregate<K, T, A: Aggregate<T>> {
    function: A,
    windows: Windows,
    /// The window of the last row, which most rows share.
    window: Range<i64>,
    current: Partials<K, A::Accumulator>,
    /// By the ends of their windows.
    others: BTreeMap<i64, Partials<K, A::Accumulator>>,
    bytes: usize,
    row_type: PhantomData<fn(T)>,
}

impl<K: Key, T, A: Aggregate<T>> PartialAggregate<K, T, A> {
    pub fn new(function: A, windows: Windows) -> Self {
        let (current, others) = Default::default();
        Self { function, windows, window: 0..0, current, others, bytes: 0, row_type: PhantomData }
    }

    fn leave_window(&mut self) {
        let end_ms = mem::take(&mut self.window).end;
        if !self.current.is_empty() {
            self.others.insert(end_ms, mem::take(&mut self.current));
        }
    }

    #[cold]
    fn enter_window(&mut self, time_ms: i64) -> Result<()> {
        let bounds = self.windows.of_row(time_ms).next().filter(|_| time_ms != NO_TIME);
        let (start_ms, end_ms) = bounds.ok_or_else(no_event_time)?;
        self.leave_window();
        (self.window, self.current) = (start_ms..end_ms, self.others.remove(&end_ms).unwrap_or_default());
        Ok(())
    }

    #[cold]
    fn add_first(&mut self, key: &K, row: &T) {
        let mut accumulator = A::Accumulator::default();
        self.function.add(&mut accumulator, row);
        self.bytes += size_of::<(K, (A::Accumulator, u64))>() + key.heap_bytes() + accumulator.heap_bytes();
        self.current.insert(key.clone(), (accumulator, 1));
    }
}

impl<K: Key, T: Row, A: Aggregate<T>> Step for PartialAggregate<K, T, A> {
    fn process(&mut self, rows: Rows, call: &mut Call<'_>) -> Result<()> {
        let mut keys = call.cursor::<K>(
            rows.keys.as_ref().context("the rows of a keyed step have no keys")?,
            &rows.origins,
        )?;
        call.visit::<T>(&rows, |at, row| {
            if !self.window.contains(&rows.times[at]) {
                self.enter_window(rows.times[at])?;
            }
            let key = keys.get(at).map_err(|bad| final_error(bad.to_string()))?;
            match self.current.get_mut(key) {
                Some((accumulator, count)) => {
                    let before = accumulator.heap_bytes();
                    self.function.add(accumulator, row);
                    self.bytes += accumulator.heap_bytes().saturating_sub(before);
                    *count += 1;
                }
                None => self.add_first(key, row),
            }
            Ok(())
        })?;
        if self.bytes > BYTES_MAX { self.flush(call) } else { Ok(()) }
    }

    fn advance(&mut self, call: &mut Call<'_>) -> Result<bool> {
        let current = (!self.current.is_empty()).then_some(&self.window.end);
        let first_end_ms = self.others.keys().next().into_iter().chain(current).min();
        if first_end_ms.is_some_and(|end_ms| end_ms - 1 <= call.clocks.watermark_ms) {
            self.flush(call)?;
        }
        Ok(false)
    }

    fn flush(&mut self, call: &mut Call<'_>) -> Result<()> {
        self.leave_window();
        self.bytes = 0;
        let windows = mem::take(&mut self.others).into_iter();
        let mut partials = windows
            .flat_map(|(end_ms, partials)| {
                partials.into_iter().map(move |(key, partial)| (key, end_ms - 1, partial))
            })
            .peekable();
        while partials.peek().is_some() {
            let (keys, times, values): (Vec<_>, Vec<_>, Vec<_>) =
                partials.by_ref().take(BATCH_ROWS).collect();
            call.emit(Rows {
                keys: Some(Column::of_values(keys)),
                ..Rows::new(Column::of_values(values), times)
            });
        }
        Ok(())
    }
}
