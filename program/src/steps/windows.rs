//! Time windows. A key's state is its open windows in the order of their ends, and it has one timer of each
//! domain, for the next thing that is due.

use std::{collections::VecDeque, marker::PhantomData};

use anyhow::Result;
use thalweg_row::{Row, Timestamp};
use thalweg_worker::state::keyed::{Key, TimeDomain};

use super::keyed::KeyedLogic;
use crate::{
    context::{Context, KeyedContext, OutputTag, Timer},
    rows::NO_TIME,
    step::final_error,
    traits::Aggregate,
    window::{Trigger, Window, WindowKind, Windowed, Windows},
};

/// What a window keeps of its rows, and what it emits.
pub trait Contents<K, T>: Send + 'static {
    type Kept: Row + Default;
    type Out: Row;

    /// Adds a row. A row that is in only one window may be emptied.
    fn add(&mut self, kept: &mut Self::Kept, row: &mut T);

    fn merge(&mut self, kept: &mut Self::Kept, other: Self::Kept);

    fn emit(
        &mut self,
        key: &K,
        window: Window,
        kept: &Self::Kept,
        context: &mut Context<Self::Out>,
    ) -> Result<()>;

    /// Returns how many of the program's rows a row stands for.
    fn weight(_row: &T) -> u64 {
        1
    }
}

#[derive(Clone)]
pub struct Aggregating<A>(pub A);

impl<K: Key, T, A: Aggregate<T>> Contents<K, T> for Aggregating<A> {
    type Kept = A::Accumulator;
    type Out = Windowed<K, A::Out>;

    #[inline]
    fn add(&mut self, kept: &mut A::Accumulator, row: &mut T) {
        self.0.add(kept, row);
    }

    fn merge(&mut self, kept: &mut A::Accumulator, other: A::Accumulator) {
        self.0.merge(kept, other);
    }

    fn emit(
        &mut self,
        key: &K,
        window: Window,
        kept: &A::Accumulator,
        context: &mut Context<Self::Out>,
    ) -> Result<()> {
        let value = self.0.result(kept);
        context.emit(Windowed {
            key: key.clone(),
            window_start: window.start,
            window_end: window.end,
            value,
        });
        Ok(())
    }
}

/// Takes what [`PartialAggregate`](super::PartialAggregate) has made of rows of the type `T`, for the contents `C`.
pub struct Merging<T, C>(pub C, pub PhantomData<fn(T)>);

impl<K, T: 'static, C: Contents<K, T>> Contents<K, (C::Kept, u64)> for Merging<T, C> {
    type Kept = C::Kept;
    type Out = C::Out;

    #[inline]
    fn add(&mut self, kept: &mut C::Kept, (partial, _): &mut (C::Kept, u64)) {
        self.0.merge(kept, std::mem::take(partial));
    }

    fn merge(&mut self, kept: &mut C::Kept, other: C::Kept) {
        self.0.merge(kept, other);
    }

    fn emit(&mut self, key: &K, window: Window, kept: &C::Kept, context: &mut Context<C::Out>) -> Result<()> {
        self.0.emit(key, window, kept, context)
    }

    fn weight((_, rows): &(C::Kept, u64)) -> u64 {
        *rows
    }
}

/// Holds a row, which may itself be an `Option`.
#[derive(Row)]
pub struct Reduced<T> {
    row: T,
}

#[derive(Clone)]
pub struct Reducing<F>(pub F);

impl<K, T: Row + Clone, F: FnMut(T, T) -> T + Send + 'static> Contents<K, T> for Reducing<F> {
    type Kept = Option<Reduced<T>>;
    type Out = T;

    #[inline]
    fn add(&mut self, kept: &mut Self::Kept, row: &mut T) {
        Contents::<K, T>::merge(self, kept, Some(Reduced { row: row.clone() }));
    }

    fn merge(&mut self, kept: &mut Self::Kept, other: Self::Kept) {
        *kept = match (kept.take(), other) {
            (Some(earlier), Some(later)) => Some(Reduced { row: self.0(earlier.row, later.row) }),
            (earlier, later) => earlier.or(later),
        };
    }

    fn emit(&mut self, _: &K, _: Window, kept: &Self::Kept, context: &mut Context<T>) -> Result<()> {
        kept.iter().for_each(|reduced| context.emit(reduced.row.clone()));
        Ok(())
    }
}

pub struct Collecting<U, F>(pub F, pub PhantomData<fn() -> U>);

impl<K, T: Row + Clone, U: Row, F> Contents<K, T> for Collecting<U, F>
where
    F: FnMut(&K, Window, &[T], &mut Context<U>) -> Result<()> + Send + 'static,
{
    type Kept = Vec<T>;
    type Out = U;

    fn add(&mut self, kept: &mut Vec<T>, row: &mut T) {
        kept.push(row.clone());
    }

    fn merge(&mut self, kept: &mut Vec<T>, mut other: Vec<T>) {
        kept.append(&mut other);
    }

    fn emit(&mut self, key: &K, window: Window, kept: &Vec<T>, context: &mut Context<U>) -> Result<()> {
        self.0(key, window, kept, context)
    }
}

#[derive(Clone, Copy)]
pub struct WindowSettings {
    pub windows: Windows,
    pub trigger: Trigger,
    pub lateness_ms: i64,
}

#[derive(Default, Row)]
pub struct OpenWindow<A> {
    start_ms: i64,
    end_ms: i64,
    /// The rows since the last firing.
    new_rows: u32,
    /// Whether it has fired for its end, and stays only for late rows.
    has_ended: bool,
    contents: A,
}

pub struct WindowLogic<T, C> {
    pub settings: WindowSettings,
    pub contents: C,
    pub late: Option<OutputTag<T>>,
}

impl<T: Row, C> WindowLogic<T, C> {
    fn fire<K>(
        &mut self,
        window: &mut OpenWindow<C::Kept>,
        context: &mut KeyedContext<K, C::Out>,
    ) -> Result<()>
    where
        C: Contents<K, T>,
    {
        let purges = self.settings.trigger.purges;
        if std::mem::take(&mut window.new_rows) == 0 && purges {
            return Ok(());
        }
        let bounds = Window {
            start: Timestamp::from_millis(window.start_ms),
            end: Timestamp::from_millis(window.end_ms),
        };
        context.time_ms = if self.settings.windows.is_event_time { window.end_ms - 1 } else { NO_TIME };
        self.contents.emit(context.key(), bounds, &window.contents, context)?;
        if purges {
            window.contents = C::Kept::default();
        }
        Ok(())
    }

    /// Returns the index of a row's window, which is created or merged if need be. Returns `None` if the window has
    /// been closed.
    #[inline]
    fn place<K>(
        &mut self,
        open: &mut VecDeque<OpenWindow<C::Kept>>,
        (mut start_ms, mut end_ms): (i64, i64),
        closed_ms: i64,
    ) -> Option<usize>
    where
        C: Contents<K, T>,
    {
        let (at, count) = match self.settings.windows.kind {
            WindowKind::Fixed { .. } => match open.binary_search_by_key(&end_ms, |window| window.end_ms) {
                Ok(at) => return (end_ms - 1 > closed_ms).then_some(at),
                Err(at) => (at, 0),
            },
            // As in Flink, sessions that touch are merged.
            WindowKind::Session { .. } => {
                let at = open.partition_point(|window| window.end_ms < start_ms);
                (at, open.range(at..).take_while(|window| window.start_ms <= end_ms).count())
            }
        };
        for merged in open.range(at..at + count) {
            (start_ms, end_ms) = (start_ms.min(merged.start_ms), end_ms.max(merged.end_ms));
        }
        if end_ms - 1 <= closed_ms {
            return None;
        }
        let merged = open.drain(at..at + count).reduce(|mut all, later| {
            all.new_rows = all.new_rows.saturating_add(later.new_rows);
            self.contents.merge(&mut all.contents, later.contents);
            all
        });
        // Most keys have one window, for which a deque would otherwise allocate four slots.
        if open.capacity() == 0 {
            open.reserve_exact(1);
        }
        open.insert(at, OpenWindow { start_ms, end_ms, ..merged.unwrap_or_default() });
        Some(at)
    }

    fn set_timers<K, A, Out: Row>(
        &self,
        open: &VecDeque<OpenWindow<A>>,
        early_ms: Option<i64>,
        context: &mut KeyedContext<K, Out>,
    ) {
        let closes = open.front().map(|window| window.end_ms.saturating_add(self.settings.lateness_ms) - 1);
        let ends = open.iter().find(|window| !window.has_ended).map(|window| window.end_ms - 1);
        let due_ms = closes.into_iter().chain(ends).min();
        if self.settings.windows.is_event_time {
            context.replace_timer(TimeDomain::Event, due_ms);
            context.replace_timer(TimeDomain::Processing, due_ms.and(early_ms));
        } else {
            // Rows may still come during the window's last millisecond.
            let due_ms =
                due_ms.map(|due_ms| early_ms.map_or(due_ms + 1, |early_ms| early_ms.min(due_ms + 1)));
            context.replace_timer(TimeDomain::Processing, due_ms);
        }
    }

    /// Returns the next early firing, for a key that has new rows.
    fn early_ms(&self, now_ms: i64) -> Option<i64> {
        self.settings
            .trigger
            .interval_ms
            .map(|interval_ms| now_ms - now_ms.rem_euclid(interval_ms) + interval_ms)
    }
}

impl<K: Key, T: Row, C: Contents<K, T>> KeyedLogic<K, T> for WindowLogic<T, C> {
    type Out = C::Out;
    type State = VecDeque<OpenWindow<C::Kept>>;

    fn is_empty(open: &Self::State) -> bool {
        open.is_empty()
    }

    #[inline]
    fn process(
        &mut self,
        mut row: T,
        open: &mut Self::State,
        context: &mut KeyedContext<K, C::Out>,
    ) -> Result<()> {
        let WindowSettings { windows, trigger, lateness_ms } = self.settings;
        let (own_ms, now_ms) = (context.time_ms, context.clocks.now_ms);
        let (time_ms, reached_ms) = match windows.is_event_time {
            true if own_ms == NO_TIME => return Err(no_event_time()),
            true => (own_ms, context.clocks.watermark_ms),
            false => (now_ms, i64::MIN),
        };
        let (closed_ms, mut is_placed) = (reached_ms.saturating_sub(lateness_ms), false);
        for bounds in windows.of_row(time_ms) {
            let Some(at) = self.place::<K>(open, bounds, closed_ms) else { continue };
            let window = &mut open[at];
            self.contents.add(&mut window.contents, &mut row);
            (window.new_rows, window.has_ended) =
                (window.new_rows.saturating_add(1), window.end_ms - 1 <= reached_ms);
            if window.has_ended || trigger.rows.is_some_and(|rows| window.new_rows >= rows) {
                self.fire(window, context)?;
            }
            is_placed = true;
        }
        if is_placed {
            let pending_ms = context.timers.first(TimeDomain::Processing);
            let early_ms =
                self.early_ms(now_ms).map(|early_ms| pending_ms.map_or(early_ms, |ms| ms.min(early_ms)));
            self.set_timers(open, early_ms, context);
        } else if time_ms <= closed_ms {
            match self.late {
                Some(tag) => context.output(tag, row),
                None => context.late_rows += C::weight(&row),
            }
        }
        Ok(())
    }

    fn on_timer(
        &mut self,
        timer: Timer,
        open: &mut Self::State,
        context: &mut KeyedContext<K, C::Out>,
    ) -> Result<()> {
        let WindowSettings { windows, trigger, lateness_ms } = self.settings;
        let reached_ms = match windows.is_event_time {
            true => context.clocks.watermark_ms,
            false => context.clocks.processing_due_ms().saturating_sub(1),
        };
        let is_early = trigger.interval_ms.is_some() && matches!(timer, Timer::ProcessingTime(_));
        for window in open.iter_mut() {
            let ends = window.end_ms - 1 <= reached_ms;
            if !ends && !is_early {
                break;
            }
            if ends && !window.has_ended || !ends && window.new_rows > 0 {
                window.has_ended = ends;
                self.fire(window, context)?;
            }
        }
        while open
            .pop_front_if(|window| window.end_ms.saturating_add(lateness_ms) - 1 <= reached_ms)
            .is_some()
        {}
        self.set_timers(open, context.timers.first(TimeDomain::Processing), context);
        Ok(())
    }
}

pub(super) fn no_event_time() -> anyhow::Error {
    final_error("the row has no event time: it is NULL, or a processing-time timer has emitted the row")
}
