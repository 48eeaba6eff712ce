//! Aggregations without time: over all rows of a key, and over its last rows.

use std::collections::VecDeque;

use anyhow::Result;
use thalweg_row::{Row, Timestamp};
use thalweg_worker::state::keyed::Key;

use super::{keyed::KeyedLogic, windows::Contents};
use crate::{
    context::{KeyedContext, Timer},
    rows::NO_TIME,
    window::Window,
};

const ALL_TIME: Window = Window { start: Timestamp::MIN, end: Timestamp::MAX };

/// Emits a key's result after each row. As in Flink, a batch job emits only the last.
pub struct Rolling<C>(pub C);

#[derive(Row)]
pub struct Total<A> {
    contents: A,
    /// The event time of the last row.
    time_ms: i64,
}

impl<K: Key, T, C: Contents<K, T>> KeyedLogic<K, T> for Rolling<C> {
    type Out = C::Out;
    type State = Option<Total<C::Kept>>;

    fn is_empty(total: &Self::State) -> bool {
        total.is_none()
    }

    fn process(
        &mut self,
        mut row: T,
        total: &mut Self::State,
        context: &mut KeyedContext<K, C::Out>,
    ) -> Result<()> {
        let total = total.get_or_insert_with(|| Total { contents: C::Kept::default(), time_ms: NO_TIME });
        self.0.add(&mut total.contents, &mut row);
        total.time_ms = context.time_ms;
        if context.clocks.is_batch {
            context.register_timer(Timer::EventTime(Timestamp::MAX));
            return Ok(());
        }
        self.0.emit(context.key(), ALL_TIME, &total.contents, context)
    }

    fn on_timer(
        &mut self,
        _: Timer,
        total: &mut Self::State,
        context: &mut KeyedContext<K, C::Out>,
    ) -> Result<()> {
        let Some(Total { contents, time_ms }) = total.take() else { return Ok(()) };
        context.time_ms = time_ms;
        self.0.emit(context.key(), ALL_TIME, &contents, context)
    }
}

/// Emits a key's last `size` rows after every `slide` rows.
#[derive(Clone, Copy)]
pub struct CountWindows {
    pub size: usize,
    pub slide: usize,
}

#[derive(Row)]
pub struct LastRows<T> {
    rows: VecDeque<T>,
    new_rows: usize,
}

impl<K: Key, T: Row + Clone> KeyedLogic<K, T> for CountWindows {
    type Out = (K, Vec<T>);
    type State = Option<LastRows<T>>;

    fn is_empty(last: &Self::State) -> bool {
        last.is_none()
    }

    fn process(
        &mut self,
        row: T,
        state: &mut Self::State,
        context: &mut KeyedContext<K, Self::Out>,
    ) -> Result<()> {
        let last = state.get_or_insert_with(|| LastRows { rows: VecDeque::new(), new_rows: 0 });
        if last.rows.len() >= self.size {
            last.rows.pop_front();
        }
        last.rows.push_back(row);
        last.new_rows = (last.new_rows + 1) % self.slide;
        if last.new_rows == 0 {
            let rows = match self.slide >= self.size {
                true => state.take().map(|last| last.rows.into()).unwrap_or_default(),
                false => last.rows.iter().cloned().collect(),
            };
            let key = context.key().clone();
            context.emit((key, rows));
        }
        Ok(())
    }
}
