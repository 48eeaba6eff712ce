//! A keyed stream whose rows are grouped into time windows.

use std::{marker::PhantomData, time::Duration};

use anyhow::Result;
use thalweg_row::Row;
use thalweg_worker::state::keyed::Key;

use crate::{
    context::{Context, OutputTag},
    either::Either,
    graph::{clones, short_name},
    keyed::{KeyedPlan, KeyedStream},
    steps::{
        Aggregating, Collecting, Contents, DropValues, Merging, PartialAggregate, PerRow, Reducing,
        WindowLogic, WindowSettings,
    },
    stream::Stream,
    traits::Aggregate,
    window::{Trigger, Window, Windowed, Windows, millis},
};

/// The windows of a keyed stream. A window fires when the watermark or the clock has passed its end, and its result
/// has the window's last millisecond as its event time.
#[must_use = "windows do nothing without `aggregate`, `reduce`, `count` or `process`"]
pub struct WindowedStream<K, T> {
    keyed: KeyedStream<K, T>,
    settings: WindowSettings,
    late: Option<OutputTag<T>>,
}

impl<K: Key, T: Row> KeyedStream<K, T> {
    /// Groups each key's rows into windows.
    #[track_caller]
    pub fn window(&self, windows: Windows) -> WindowedStream<K, T> {
        if let Some(fault) = windows.fault() {
            self.graph.borrow_mut().refuse(&fault);
        }
        let settings = WindowSettings { windows, trigger: Trigger::default(), lateness_ms: 0 };
        WindowedStream { keyed: self.clone(), settings, late: None }
    }

    /// Joins each row with the other stream's rows of its key and its window, when the window ends.
    #[track_caller]
    pub fn window_join<R: Row + Clone, U: Row>(
        &self,
        other: &KeyedStream<K, R>,
        windows: Windows,
        mut function: impl FnMut(&T, &R) -> U + Clone + Send + 'static,
    ) -> Stream<U>
    where
        T: Clone,
    {
        self.connect(other).window(windows).collect(
            "window_join",
            move |_, _, rows: &[Either<T, R>], context| {
                let right: Vec<&R> = rows.iter().filter_map(|row| row.as_ref().right()).collect();
                for left in rows.iter().filter_map(|row| row.as_ref().left()) {
                    right.iter().for_each(|right| context.emit(function(left, right)));
                }
                Ok(())
            },
        )
    }
}

impl<K: Key, T: Row> WindowedStream<K, T> {
    /// Makes windows fire early too.
    pub fn trigger(mut self, trigger: Trigger) -> Self {
        self.settings.trigger = trigger;
        self
    }

    /// Keeps a window for this much event time after its end. It fires again for each row that comes meanwhile.
    #[track_caller]
    pub fn allowed_lateness(mut self, lateness: Duration) -> Self {
        if !self.settings.windows.is_event_time {
            self.keyed.graph.borrow_mut().refuse("no row is late for windows in processing time");
        }
        self.settings.lateness_ms = millis(lateness);
        self
    }

    /// Emits the rows that are too late for all their windows to a side output. They are otherwise dropped, and
    /// counted.
    pub fn side_output_late_rows(self, tag: OutputTag<T>) -> Self {
        Self { late: Some(tag), ..self }
    }

    /// Emits the result of an aggregation for each window, which keeps only its accumulator.
    #[track_caller]
    pub fn aggregate<A: Aggregate<T>>(self, function: A) -> Stream<Windowed<K, A::Out>> {
        let WindowSettings { windows, trigger, lateness_ms } = self.settings;
        let (kind, contents) = (short_name::<A>(), clones(Aggregating(function.clone())));
        let needs_rows = trigger != Trigger::default() || lateness_ms > 0 || self.late.is_some();
        if needs_rows || !windows.is_tumbling() || !windows.is_event_time {
            return self.apply(kind, false, contents);
        }
        let function = clones(function);
        let keyed = self
            .keyed
            .chain(&format!("partial {kind}"), move || PartialAggregate::<K, T, A>::new(function(), windows));
        let partials =
            WindowedStream::<K, (A::Accumulator, u64)> { keyed, settings: self.settings, late: None };
        partials.apply(kind, false, move || Merging::<T, _>(contents(), PhantomData))
    }

    /// Emits the number of rows in each window.
    #[track_caller]
    pub fn count(self) -> Stream<Windowed<K, u64>> {
        if self.late.is_some() {
            return self.aggregate(Count);
        }
        let keyed = self.keyed.chain::<(), _>("count", || DropValues);
        WindowedStream { keyed, settings: self.settings, late: None }.aggregate(Count)
    }

    /// Combines the rows of each window into one.
    #[track_caller]
    pub fn reduce(self, function: impl FnMut(T, T) -> T + Clone + Send + 'static) -> Stream<T>
    where
        T: Clone,
    {
        self.apply("reduce", true, clones(Reducing(function)))
    }

    /// Calls a function with the key, the bounds and all rows of each window.
    #[track_caller]
    pub fn process<U: Row>(
        self,
        function: impl FnMut(&K, Window, &[T], &mut Context<U>) -> Result<()> + Clone + Send + 'static,
    ) -> Stream<U>
    where
        T: Clone,
    {
        self.collect("process", function)
    }

    #[track_caller]
    fn collect<U: Row>(
        self,
        kind: &str,
        function: impl FnMut(&K, Window, &[T], &mut Context<U>) -> Result<()> + Clone + Send + 'static,
    ) -> Stream<U>
    where
        T: Clone,
    {
        let function = clones(function);
        self.apply(kind, true, move || Collecting(function(), PhantomData))
    }

    #[track_caller]
    fn apply<C: Contents<K, T>>(
        self,
        kind: &str,
        sees_order: bool,
        contents: impl Fn() -> C + Send + Sync + 'static,
    ) -> Stream<C::Out> {
        let (Self { keyed, settings, late }, kind) = (self, format!("window {kind}"));
        let plan = KeyedPlan {
            needs_watermarks: settings.windows.is_event_time,
            is_sorted: sees_order || settings.trigger != Trigger::default(),
            keeps_time: settings.windows.is_event_time,
            ..KeyedPlan::new(&kind, &settings.windows.to_string())
        };
        keyed.stateful::<PerRow<T>, (), _>(plan, None, move || WindowLogic {
            settings,
            contents: contents(),
            late,
        })
    }
}

#[derive(Clone)]
struct Count;

impl<T> Aggregate<T> for Count {
    type Accumulator = u64;
    type Out = u64;

    #[inline]
    fn add(&mut self, count: &mut u64, _row: &T) {
        *count += 1;
    }

    fn merge(&mut self, count: &mut u64, other: u64) {
        *count += other;
    }

    fn result(&mut self, count: &u64) -> u64 {
        *count
    }
}
