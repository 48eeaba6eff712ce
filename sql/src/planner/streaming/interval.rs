//! Extracts the time bounds of an interval join from its condition.

use datafusion::{
    common::{Column, ScalarValue},
    logical_expr::{BinaryExpr, Expr, Join, Operator, utils::split_conjunction},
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
        let equal = join.on.iter().map(|(a, b)| (a, Operator::Eq, b));
        let filters = join.filter.iter().flat_map(split_conjunction).filter_map(|expr| match expr {
            Expr::BinaryExpr(BinaryExpr { left, op, right }) => Some((&**left, *op, &**right)),
            _ => None,
        });
        let mut found: Option<Interval> = None;
        for (a, op, b) in equal.chain(filters) {
            // `left + x op right + y` is equivalent to `left - right op y - x`.
            let (from_left, from_right, op) = match (
                shifted_time(a, left),
                shifted_time(b, right),
                shifted_time(b, left),
                shifted_time(a, right),
            ) {
                (Some(a), Some(b), ..) => (a, b, op),
                (.., Some(b), Some(a)) => match op.swap() {
                    Some(op) => (b, a, op),
                    None => continue,
                },
                _ => continue,
            };
            let bound = from_right.offset_ms - from_left.offset_ms;
            let (lower_ms, upper_ms) = match op {
                Operator::Eq => (bound, bound),
                Operator::GtEq => (bound, i64::MAX),
                Operator::Gt => (bound + 1, i64::MAX),
                Operator::LtEq => (i64::MIN, bound),
                Operator::Lt => (i64::MIN, bound - 1),
                _ => continue,
            };
            let (left, right) = (from_left.column.clone(), from_right.column.clone());
            let interval = found.get_or_insert(Interval { left, right, lower_ms, upper_ms });
            if &interval.left == from_left.column && &interval.right == from_right.column {
                interval.lower_ms = interval.lower_ms.max(lower_ms);
                interval.upper_ms = interval.upper_ms.min(upper_ms);
            }
        }
        found.filter(|interval| interval.lower_ms > i64::MIN && interval.upper_ms < i64::MAX)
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
            let interval_ms = milliseconds(interval)?;
            match op {
                Operator::Plus => Some(ShiftedTime { column, offset_ms: offset_ms + interval_ms }),
                Operator::Minus => Some(ShiftedTime { column, offset_ms: offset_ms - interval_ms }),
                _ => None,
            }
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
