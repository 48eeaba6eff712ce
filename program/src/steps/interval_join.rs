//! Joins the rows of a key whose event times are close to each other.

use std::{collections::VecDeque, marker::PhantomData};

use anyhow::Result;
use thalweg_row::Row;
use thalweg_worker::state::keyed::{Key, TimeDomain};

use super::{keyed::KeyedLogic, windows::no_event_time};
use crate::{
    context::{KeyedContext, Timer},
    either::Either,
    rows::NO_TIME,
};

/// A right row matches from `before_ms` before a left one to `after_ms` after it.
pub struct IntervalJoin<U, F> {
    pub function: F,
    pub before_ms: i64,
    pub after_ms: i64,
    pub output: PhantomData<fn() -> U>,
}

/// The rows that may still find a match, each side in the order of its times.
#[derive(Row)]
pub struct Waiting<L, R> {
    left: VecDeque<(i64, L)>,
    right: VecDeque<(i64, R)>,
}

impl<L, R> Default for Waiting<L, R> {
    fn default() -> Self {
        Self { left: VecDeque::new(), right: VecDeque::new() }
    }
}

impl<U, F> IntervalJoin<U, F> {
    /// Returns the watermark at which the first row can match no more.
    fn expiry_ms<L, R>(&self, waiting: &Waiting<L, R>) -> Option<i64> {
        let left = waiting.left.front().map(|(time_ms, _)| expiry(*time_ms, self.after_ms));
        left.into_iter()
            .chain(waiting.right.front().map(|(time_ms, _)| expiry(*time_ms, self.before_ms)))
            .min()
    }
}

impl<K: Key, L: Row, R: Row, U: Row, F> KeyedLogic<K, Either<L, R>> for IntervalJoin<U, F>
where
    F: FnMut(&L, &R) -> U + Send + 'static,
{
    type Out = U;
    type State = Waiting<L, R>;

    fn is_empty(waiting: &Self::State) -> bool {
        waiting.left.is_empty() && waiting.right.is_empty()
    }

    fn process(
        &mut self,
        row: Either<L, R>,
        waiting: &mut Self::State,
        context: &mut KeyedContext<K, U>,
    ) -> Result<()> {
        let time_ms = context.time_ms;
        if time_ms == NO_TIME {
            return Err(no_event_time());
        }
        if time_ms < context.clocks.watermark_ms {
            context.late_rows += 1;
            return Ok(());
        }
        let mut emit = |other_ms: i64, left: &L, right: &R| {
            context.time_ms = time_ms.max(other_ms);
            context.emit((self.function)(left, right));
        };
        match row {
            Either::Left(left) => {
                around(&waiting.right, time_ms, self.before_ms, self.after_ms)
                    .for_each(|(ms, right)| emit(*ms, &left, right));
                insert(&mut waiting.left, time_ms, left);
            }
            Either::Right(right) => {
                around(&waiting.left, time_ms, self.after_ms, self.before_ms)
                    .for_each(|(ms, left)| emit(*ms, left, &right));
                insert(&mut waiting.right, time_ms, right);
            }
        }
        context.replace_timer(TimeDomain::Event, self.expiry_ms(waiting));
        Ok(())
    }

    fn on_timer(
        &mut self,
        _: Timer,
        waiting: &mut Self::State,
        context: &mut KeyedContext<K, U>,
    ) -> Result<()> {
        let watermark_ms = context.clocks.watermark_ms;
        while waiting.left.pop_front_if(|(ms, _)| expiry(*ms, self.after_ms) <= watermark_ms).is_some() {}
        while waiting.right.pop_front_if(|(ms, _)| expiry(*ms, self.before_ms) <= watermark_ms).is_some() {}
        context.replace_timer(TimeDomain::Event, self.expiry_ms(waiting));
        Ok(())
    }
}

/// As in Flink, a row with the time of the watermark is not late, so its matches stay a millisecond longer.
fn expiry(time_ms: i64, distance_ms: i64) -> i64 {
    time_ms.saturating_add(distance_ms).saturating_add(1)
}

fn around<T>(
    rows: &VecDeque<(i64, T)>,
    time_ms: i64,
    before_ms: i64,
    after_ms: i64,
) -> impl Iterator<Item = &(i64, T)> {
    let first = rows.partition_point(|(ms, _)| *ms < time_ms.saturating_sub(before_ms));
    rows.range(first..).take_while(move |(ms, _)| *ms <= time_ms.saturating_add(after_ms))
}

fn insert<T>(rows: &mut VecDeque<(i64, T)>, time_ms: i64, row: T) {
    rows.insert(rows.partition_point(|(ms, _)| *ms <= time_ms), (time_ms, row));
}
