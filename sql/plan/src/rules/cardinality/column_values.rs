//! Estimates how many distinct values a column has, and from that the keys of groups and joins.

use std::collections::BTreeMap;

use datafusion::{
    common::{ColumnStatistics, ScalarValue},
    physical_expr::{PhysicalExprRef, utils::collect_columns},
};

use crate::estimate::integer;

/// The plan node that a column comes from. Its columns together have no more values than it has rows.
#[derive(Debug, Clone, Copy)]
pub struct Source {
    pub id: usize,
    pub rows: f64,
    /// How many of those rows are left after filters and joins.
    pub rows_left: f64,
}

/// What is known about the values of a column.
#[derive(Debug, Clone, Copy)]
pub struct ColumnValues {
    pub source: Source,
    /// The number of distinct values before any condition.
    pub domain: f64,
    /// The number of those that conditions on this column allow.
    pub allowed: f64,
    /// The smallest and the largest value, as a [`number`].
    pub bounds: Option<(f64, f64)>,
    /// The average size of a value, if its table states it.
    pub bytes: Option<f64>,
}

impl ColumnValues {
    /// Describes a column of which nothing is known. It is taken to be unique.
    pub fn unknown(source: Source) -> Self {
        Self { source, domain: source.rows, allowed: source.rows, bounds: None, bytes: None }
    }

    /// Describes a column by its statistics. Without a distinct count, it has each value of its range.
    pub fn of(statistics: &ColumnStatistics, source: Source) -> Self {
        let bounds = statistics
            .min_value
            .get_value()
            .and_then(number)
            .zip(statistics.max_value.get_value().and_then(number));
        let counted = statistics.distinct_count.get_value().map(|count| *count as f64);
        let domain = counted
            .or(bounds.map(|(min, max)| max - min + 1.0))
            .unwrap_or(source.rows)
            .clamp(1.0, source.rows);
        let bytes = statistics.byte_size.get_value().map(|bytes| *bytes as f64 / source.rows);
        Self { source, domain, allowed: domain, bounds, bytes }
    }

    /// Describes an expression over `columns`, which a node with the rows of `source` computes.
    pub fn computed(expression: &PhysicalExprRef, columns: &[Self], source: Source) -> Self {
        match Vec::from_iter(collect_columns(expression)).as_slice() {
            [] => Self { domain: 1.0, allowed: 1.0, ..Self::unknown(source) },
            [only] if expression.children().is_empty() => columns[only.index()],
            [only] => Self { bounds: None, bytes: None, ..columns[only.index()] },
            _ => Self::unknown(source),
        }
    }

    pub fn distinct(&self) -> f64 {
        self.allowed.min(self.source.rows_left)
    }
}

/// Returns an integer, a date, a timestamp or the digits of a decimal as a number. Neighbours differ by 1.
pub fn number(value: &ScalarValue) -> Option<f64> {
    use ScalarValue::{
        Decimal128, TimestampMicrosecond, TimestampMillisecond, TimestampNanosecond, TimestampSecond,
    };
    match value {
        Decimal128(digits, ..) => digits.map(|digits| digits as f64),
        TimestampSecond(ticks, _)
        | TimestampMillisecond(ticks, _)
        | TimestampMicrosecond(ticks, _)
        | TimestampNanosecond(ticks, _) => ticks.map(|ticks| ticks as f64),
        other => integer(other),
    }
}

/// Returns how many combinations of values the columns may have.
pub fn combinations(columns: impl IntoIterator<Item = ColumnValues>) -> f64 {
    product(columns.into_iter().map(|column| (column.source.id, column.source.rows_left, column.distinct())))
}

/// Returns the number of keys over which the rows of a join are spread: one in so many pairs matches.
pub fn join_keys(pairs: &[[ColumnValues; 2]]) -> f64 {
    let values = |[left, right]: &[ColumnValues; 2]| {
        // The column with the fewest values is the primary key. The range of a foreign key is only a bound.
        let shared = left.domain.min(right.domain).min(left.allowed.max(right.allowed));
        // A dimension can also have far more keys than the facts use, as a calendar does. Its filter is taken
        // to keep those that are used, but no row has more matches for that.
        shared.max(if left.source.rows <= right.source.rows { left.distinct() } else { right.distinct() })
    };
    let of_side = |side: usize| {
        product(pairs.iter().map(|pair| (pair[side].source.id, pair[side].source.rows, values(pair))))
    };
    of_side(0).min(of_side(1))
}

/// Multiplies factors, each of which follows the id and the limit of its source.
fn product(factors: impl Iterator<Item = (usize, f64, f64)>) -> f64 {
    let mut by_source = BTreeMap::new();
    for (source, limit, factor) in factors {
        let product = by_source.entry(source).or_insert(1.0);
        *product = limit.min(*product * factor);
    }
    by_source.values().product::<f64>().max(1.0)
}
