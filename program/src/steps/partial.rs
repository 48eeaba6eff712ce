//! Aggregates rows of tumbling windows before they are sent to their keys' subtasks, which leaves fewer to send.

use std::{collections::HashMap, marker::PhantomData};

use anyhow::{Context as _, Result};
use foldhash::fast::RandomState;
use thalweg_row::Row;
use thalweg_worker::state::keyed::Key;

use super::windows::no_event_time;
use crate::{
    rows::{Column, NO_TIME, Rows},
    step::{Call, Step},
    traits::Aggregate,
    window::Windows,
};

/// No memory is reserved for the accumulators, so they are sent when they take this much.
const BYTES_MAX: usize = 8 << 20;

/// Emits each accumulator with its number of rows, at the last time of its window.
pub struct PartialAggregate<K, T, A: Aggregate<T>> {
    function: A,
    windows: Windows,
    /// By key and by the end of the window.
    partials: HashMap<(K, i64), (A::Accumulator, u64), RandomState>,
    heap_bytes: usize,
    first_end_ms: i64,
    row_type: PhantomData<fn(T)>,
}

impl<K, T, A: Aggregate<T>> PartialAggregate<K, T, A> {
    pub fn new(function: A, windows: Windows) -> Self {
        Self {
            function,
            windows,
            partials: HashMap::default(),
            heap_bytes: 0,
            first_end_ms: i64::MAX,
            row_type: PhantomData,
        }
    }
}

impl<K: Key, T: Row, A: Aggregate<T>> Step for PartialAggregate<K, T, A> {
    fn process(
        &mut self,
        Rows { mut values, keys, times, origins }: Rows,
        call: &mut Call<'_>,
    ) -> Result<()> {
        let keys = call.take::<K>(keys.context("the rows of a keyed step have no keys")?, &origins)?;
        // Most rows are in the window of the row before them, which saves a division.
        let mut window = 0..0;
        for (at, (key, row)) in keys.into_iter().zip(call.values::<T>(&mut values, &origins)?).enumerate() {
            call.enter(origins.of(at));
            if !window.contains(&times[at]) {
                let bounds = self.windows.of_row(times[at]).next().filter(|_| times[at] != NO_TIME);
                window = bounds.map(|(start_ms, end_ms)| start_ms..end_ms).ok_or_else(no_event_time)?;
                self.first_end_ms = self.first_end_ms.min(window.end);
            }
            let key_bytes = key.heap_bytes();
            let (accumulator, rows) = self.partials.entry((key, window.end)).or_default();
            let before = accumulator.heap_bytes();
            self.function.add(accumulator, row);
            self.heap_bytes +=
                accumulator.heap_bytes().saturating_sub(before) + if *rows == 0 { key_bytes } else { 0 };
            *rows += 1;
        }
        let bytes = self.heap_bytes + self.partials.len() * size_of::<((K, i64), (A::Accumulator, u64))>();
        if bytes > BYTES_MAX { self.flush(call) } else { Ok(()) }
    }

    fn advance(&mut self, call: &mut Call<'_>) -> Result<bool> {
        if self.first_end_ms - 1 <= call.clocks.watermark_ms {
            self.flush(call)?;
        }
        Ok(false)
    }

    fn flush(&mut self, call: &mut Call<'_>) -> Result<()> {
        const BATCH_ROWS: usize = 8 << 10;
        (self.heap_bytes, self.first_end_ms) = (0, i64::MAX);
        let mut partials = self.partials.drain();
        while partials.len() > 0 {
            let part =
                partials.by_ref().take(BATCH_ROWS).map(|((key, end_ms), partial)| (key, end_ms - 1, partial));
            let (keys, times, values): (Vec<_>, Vec<_>, Vec<_>) = part.collect();
            call.emit(Rows {
                keys: Some(Column::of_values(keys)),
                ..Rows::new(Column::of_values(values), times)
            });
        }
        Ok(())
    }
}
