//! Extracts the time bounds of an interval join from its condition.

use datafusion::{
    common::{Column, ScalarValue},
    logical_expr::{
        BinaryExpr, Expr, Join, Operator,
        utils::{conjunction, split_conjunction},
    },
};
use thalweg_plan::{bare_expr::unaliased, panes::WindowBound};

use super::stream::{QualifiedField, Stream, column_of};

/// The bounds `lower_ms <= left - right <= upper_ms` between the time columns of the two sides.
pub(super) struct Interval {
    pub left: Column,
    pub right: Column,
    pub lower_ms: i64,
    pub upper_ms: i64,
}

/// A time column plus a constant offset.
struct ShiftedTime<'e> {
    column: &'e Column,
    offset_ms: i64,
}

impl Interval {
    /// Returns the bounds if both inputs are append-only and the condition sets a lower and an upper bound.
    pub fn of(join: &Join, left: &Stream, right: &Stream) -> Option<Self> {
        if left.updating || right.updating {
            return None;
        }
        let equal = join.on.iter().filter_map(|(a, b)| Self::of_comparison(a, Operator::Eq, b, left, right));
        let filters = join.filter.iter().flat_map(split_conjunction);
        let mut all = equal.chain(filters.filter_map(|filter| Self::of_filter(filter, left, right)));
        let mut interval = all.next()?;
        for other in all {
            if interval.has_columns_of(&other) {
                interval.lower_ms = interval.lower_ms.max(other.lower_ms);
                interval.upper_ms = interval.upper_ms.min(other.upper_ms);
            }
        }
        (interval.lower_ms > i64::MIN && interval.upper_ms < i64::MAX).then_some(interval)
    }

    /// Returns the part of the join's filter that the bounds do not imply.
    pub fn remaining_filter(&self, join: &Join, left: &Stream, right: &Stream) -> Option<Expr> {
        let remains = |filter: &&Expr| {
            Self::of_filter(filter, left, right).is_none_or(|other| !self.has_columns_of(&other))
        };
        conjunction(join.filter.iter().flat_map(split_conjunction).filter(remains).cloned())
    }

    fn has_columns_of(&self, other: &Self) -> bool {
        self.left == other.left && self.right == other.right
    }

    fn of_filter(filter: &Expr, left: &Stream, right: &Stream) -> Option<Self> {
        let Expr::BinaryExpr(BinaryExpr { left: a, op, right: b }) = filter else { return None };
        Self::of_comparison(a, *op, b, left, right)
    }

    fn of_comparison(a: &Expr, op: Operator, b: &Expr, left: &Stream, right: &Stream) -> Option<Self> {
        // `left + x op right + y` is equivalent to `left - right op y - x`.
        let (from_left, from_right, op) = match (
            shifted_time(a, left),
            shifted_time(b, right),
            shifted_time(b, left),
            shifted_time(a, right),
        ) {
            (Some(a), Some(b), ..) => (a, b, op),
            (.., Some(b), Some(a)) => (b, a, op.swap()?),
            _ => return None,
        };
        let bound = from_right.offset_ms - from_left.offset_ms;
        let (lower_ms, upper_ms) = match op {
            Operator::Eq => (bound, bound),
            Operator::GtEq => (bound, i64::MAX),
            Operator::Gt => (bound + 1, i64::MAX),
            Operator::LtEq => (i64::MIN, bound),
            Operator::Lt => (i64::MIN, bound - 1),
            _ => return None,
        };
        Some(Self { left: from_left.column.clone(), right: from_right.column.clone(), lower_ms, upper_ms })
    }
}

/// Returns the outputs of a projection that are event time plus a constant, with that constant.
pub(super) fn project_shifted_times(input: &Stream, exprs: &[(Expr, QualifiedField)]) -> Vec<(Column, i64)> {
    let shift_ms = |expr: &Expr| match unaliased(expr) {
        Expr::Column(column) => input.shift_ms(column),
        computed => shifted_time(computed, input).map(|time| time.offset_ms),
    };
    exprs.iter().filter_map(|(expr, field)| Some((column_of(field), shift_ms(expr)?))).collect()
}

/// Matches an event time column plus or minus constant intervals. `window_end` also qualifies, because the
/// watermark passes it only after the window's rows.
fn shifted_time<'e>(expr: &'e Expr, stream: &Stream) -> Option<ShiftedTime<'e>> {
    match unaliased(expr) {
        Expr::Column(column) => {
            let is_rowtime = stream.is_rowtime(column)
                || stream.window_column(expr).is_some_and(|bound| bound == WindowBound::End);
            is_rowtime.then_some(ShiftedTime { column, offset_ms: 0 })
        }
        Expr::BinaryExpr(BinaryExpr { left, op, right }) => {
            let ShiftedTime { column, offset_ms } = shifted_time(left, stream)?;
            let Expr::Literal(interval, _) = unaliased(right) else { return None };
            // The result is rounded down to milliseconds, so the sign comes first.
            let interval_ms = match op {
                Operator::Plus => milliseconds(interval)?,
                Operator::Minus => match interval {
                    ScalarValue::IntervalMonthDayNano(_) => {
                        milliseconds(&interval.arithmetic_negate().ok()?)?
                    }
                    whole => -milliseconds(whole)?,
                },
                _ => return None,
            };
            Some(ShiftedTime { column, offset_ms: offset_ms + interval_ms })
        }
        _ => None,
    }
}

/// Converts an interval to milliseconds. Returns `None` for months and years.
pub(super) fn milliseconds(interval: &ScalarValue) -> Option<i64> {
    const DAY_MS: i64 = 24 * 60 * 60 * 1000;
    match interval {
        ScalarValue::IntervalDayTime(Some(interval)) => {
            Some(i64::from(interval.days) * DAY_MS + i64::from(interval.milliseconds))
        }
        ScalarValue::IntervalMonthDayNano(Some(interval)) if interval.months == 0 => {
            Some(i64::from(interval.days) * DAY_MS + interval.nanoseconds.div_euclid(1_000_000))
        }
        ScalarValue::DurationMillisecond(Some(ms)) => Some(*ms),
        _ => None,
    }
}
