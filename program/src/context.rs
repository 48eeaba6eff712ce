//! What a process function can see and do besides its row and its state.

use std::{
    any::{Any, TypeId},
    marker::PhantomData,
    ops::{Deref, DerefMut},
};

use thalweg_row::{Row, Timestamp};
use thalweg_worker::state::keyed::{TimeDomain, Timers};

use crate::{
    rows::{BATCH_ROWS, Column, NO_TIME, Origins, Rows},
    step::{Call, Clocks, Tag},
};

/// Names a side output, whose rows are of the type `T`.
///
/// `const LATE: OutputTag<Click> = OutputTag::new("late");`
#[derive(Debug)]
pub struct OutputTag<T> {
    name: &'static str,
    row_type: PhantomData<fn() -> T>,
}

impl<T: Row> OutputTag<T> {
    /// Creates a tag.
    pub const fn new(name: &'static str) -> Self {
        Self { name, row_type: PhantomData }
    }

    pub(crate) fn tag(self) -> Tag {
        Tag { name: self.name, row_type: TypeId::of::<T>() }
    }
}

impl<T> Clone for OutputTag<T> {
    fn clone(&self) -> Self {
        *self
    }
}

impl<T> Copy for OutputTag<T> {}

/// A timer of one key.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Timer {
    /// Fires when the watermark reaches the time.
    EventTime(Timestamp),
    /// Fires when the worker's clock reaches the time, in UTC.
    ProcessingTime(Timestamp),
}

impl Timer {
    /// Returns the time at which the timer fires.
    pub fn time(self) -> Timestamp {
        let (Timer::EventTime(time) | Timer::ProcessingTime(time)) = self;
        time
    }

    fn domain(self) -> TimeDomain {
        match self {
            Timer::EventTime(_) => TimeDomain::Event,
            Timer::ProcessingTime(_) => TimeDomain::Processing,
        }
    }
}

/// Takes a function's output, whose rows are of the type `Out`, and tells it the time.
///
/// Each emitted row gets the event time of the row or the timer that is being processed.
pub struct Context<Out> {
    main: Collected<Out>,
    sides: Vec<(Tag, Box<dyn SideOutput>)>,
    pub(crate) clocks: Clocks,
    pub(crate) time_ms: i64,
    origin: u32,
    pub(crate) late_rows: u64,
}

struct Collected<T> {
    values: Vec<T>,
    times: Vec<i64>,
    origins: Vec<u32>,
}

trait SideOutput: Any + Send {
    fn into_rows(self: Box<Self>) -> Rows;
}

impl<T: Row> SideOutput for Collected<T> {
    fn into_rows(self: Box<Self>) -> Rows {
        Rows {
            origins: Origins::Listed(self.origins.into()),
            ..Rows::new(Column::of_values(self.values), self.times)
        }
    }
}

impl<T> Collected<T> {
    fn with_capacity(rows: usize) -> Self {
        Self {
            values: Vec::with_capacity(rows),
            times: Vec::with_capacity(rows),
            origins: Vec::with_capacity(rows),
        }
    }

    #[inline]
    fn push(&mut self, row: T, time_ms: i64, origin: u32) {
        self.values.push(row);
        self.times.push(time_ms);
        self.origins.push(origin);
    }
}

impl<Out: Row> Context<Out> {
    /// Emits a row.
    #[inline]
    pub fn emit(&mut self, row: Out) {
        self.main.push(row, self.time_ms, self.origin);
    }

    /// Emits a row to a side output. It is dropped unless the program reads that output.
    pub fn output<T: Row>(&mut self, tag: OutputTag<T>, row: T) {
        let at = self.sides.iter().position(|(known, _)| *known == tag.tag()).unwrap_or_else(|| {
            self.sides.push((tag.tag(), Box::new(Collected::<T>::with_capacity(0))));
            self.sides.len() - 1
        });
        let side: &mut dyn Any = self.sides[at].1.as_mut();
        side.downcast_mut::<Collected<T>>().expect("a tag has its type").push(row, self.time_ms, self.origin);
    }

    /// Returns the event time of the row or the timer. `None` if the stream has no event time, and for a
    /// processing-time timer.
    #[inline]
    pub fn timestamp(&self) -> Option<Timestamp> {
        (self.time_ms != NO_TIME).then(|| Timestamp::from_millis(self.time_ms))
    }

    /// Returns the current watermark. A row whose event time is not after it is late.
    pub fn watermark(&self) -> Timestamp {
        Timestamp::from_millis(self.clocks.watermark_ms)
    }

    /// Returns the worker's clock in UTC. It is read once for each batch of rows.
    pub fn processing_time(&self) -> Timestamp {
        Timestamp::from_millis(self.clocks.now_ms)
    }

    pub(crate) fn new(call: &Call<'_>, capacity: usize) -> Self {
        let main = Collected::with_capacity(capacity);
        Self { main, sides: Vec::new(), clocks: call.clocks, time_ms: NO_TIME, origin: 0, late_rows: 0 }
    }

    /// Returns whether the rows so far make a batch.
    pub(crate) fn is_full(&self) -> bool {
        self.main.values.len() >= BATCH_ROWS
    }

    /// Moves on to the next row or timer.
    #[inline]
    pub(crate) fn enter(&mut self, call: &Call<'_>, time_ms: i64, origin: u32) {
        (self.time_ms, self.origin) = (time_ms, origin);
        call.enter(origin);
    }

    pub(crate) fn finish(self, call: &mut Call<'_>) {
        call.leave();
        call.late_rows += self.late_rows;
        call.emit(Box::new(self.main).into_rows());
        call.outputs.extend(self.sides.into_iter().map(|(tag, side)| (Some(tag), side.into_rows())));
    }
}

/// A [`Context`] with the current key, its timers, and the broadcast state `B`.
pub struct KeyedContext<'a, K, Out, B = ()> {
    pub(crate) context: &'a mut Context<Out>,
    pub(crate) key: &'a K,
    pub(crate) timers: &'a mut Timers,
    pub(crate) broadcast: &'a B,
}

impl<'a, K, Out, B> KeyedContext<'a, K, Out, B> {
    /// Returns the key of the row or the timer.
    pub fn key(&self) -> &'a K {
        self.key
    }

    /// Returns the broadcast state.
    pub fn broadcast(&self) -> &'a B {
        self.broadcast
    }

    /// Registers a timer for the current key. A key has at most one timer of each kind for each time.
    #[inline]
    pub fn register_timer(&mut self, timer: Timer) {
        self.timers.register(timer.domain(), timer.time().as_millis());
    }

    /// Deletes a timer of the current key, if the key has it.
    pub fn delete_timer(&mut self, timer: Timer) {
        self.timers.delete(timer.domain(), timer.time().as_millis());
    }

    /// Makes `time_ms` the key's only timer of a domain.
    pub(crate) fn replace_timer(&mut self, domain: TimeDomain, time_ms: Option<i64>) {
        if self.timers.first(domain) != time_ms {
            self.timers.clear(domain);
            time_ms.into_iter().for_each(|time_ms| self.timers.register(domain, time_ms));
        }
    }
}

// Through `DerefMut`, an argument could not use the context, as in `context.emit(context.key().clone())`.
impl<K, Out: Row, B> KeyedContext<'_, K, Out, B> {
    /// Emits a row.
    #[inline]
    pub fn emit(&mut self, row: Out) {
        self.context.emit(row);
    }

    /// Emits a row to a side output. See [`Context::output`].
    pub fn output<T: Row>(&mut self, tag: OutputTag<T>, row: T) {
        self.context.output(tag, row);
    }
}

impl<K, Out, B> Deref for KeyedContext<'_, K, Out, B> {
    type Target = Context<Out>;

    fn deref(&self) -> &Context<Out> {
        self.context
    }
}

impl<K, Out, B> DerefMut for KeyedContext<'_, K, Out, B> {
    fn deref_mut(&mut self) -> &mut Context<Out> {
        self.context
    }
}
