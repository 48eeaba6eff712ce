//! Aggregate functions, for both `GROUP BY` and `OVER` windows.
//!
//! `declared` gives each function its name and Flink's types. The analyzer rule `LowerAggregates` then
//! rewrites most of them in terms of a few primitive aggregates. For example, `AVG(x)` becomes a sum divided
//! by a count, and `COLLECT(x)` collects an array and counts its elements. Shared parts are thus computed
//! once, and windows and distributed plans handle only one kind of sum.
//!
//! The primitives are DataFusion's aggregates and our own `sum`, which detects decimal overflow. `forms`
//! holds the rewrites, and `finish` the scalar functions that compute the final results.
//!
//! Modules are listed lowest first; a module uses only those above it.

mod sum;
pub mod min_max;
mod sliding_distinct;
mod float_frame;
mod declared;
mod covariance;
mod discrete_percentile;
mod percentile;
mod percentiles;
mod percentile_search;
mod moving_percentile;
mod quartiles;
mod distinct;
mod frame_value;
mod tuple;
mod multiset;
mod moving_multiset;
mod finish;
mod forms;
mod over_filter;
mod frame_clauses;
mod lower;
mod of_match;

use std::sync::Arc;

use arrow::datatypes::{DataType, Field};
use datafusion::{
    common::{Result, plan_err},
    functions_aggregate as df,
    logical_expr::AggregateUDF,
};

pub use declared::Declared;
pub use discrete_percentile::PercentileRank;
pub use distinct::distinct_values;
pub use finish::functions as finishing_functions;
pub use float_frame::{FloatFrame, Moments, PartialAggregate};
pub use forms::shift_arguments;
pub use frame_value::FrameValue;
pub use lower::LowerAggregates;
pub(super) use lower::lower_calls;
pub use moving_multiset::moving_multiset;
pub use moving_percentile::moving_percentile;
pub use of_match::{MATCH_AGGREGATE, MatchAggregate, is_match_sum, match_aggregate};
pub use percentile_search::PercentileSearch;
pub use percentiles::{PERCENTILES, PICKED_PERCENTILE, percentiles};
pub use quartiles::QUARTILES;
pub use sum::SAFE_PRECISION;
pub use tuple::PACKED_TUPLE;

use self::covariance::Statistic;
use super::argument::Kind;

/// The documentation entry of an aggregate or window function that DataFusion implements.
#[derive(Debug, Clone, Copy)]
pub struct DocumentedFunction {
    /// The name in lower case.
    pub name: &'static str,
    /// The call syntax shown in `docs/sql/functions.md`.
    pub usage: &'static str,
    /// The description shown in `docs/sql/functions.md`.
    pub doc: &'static str,
}

/// Returns the aggregate functions whose DataFusion types need no adjustment.
pub fn documented() -> [DocumentedFunction; 9] {
    let documented = |name, usage, doc| DocumentedFunction { name, usage, doc };
    [
        documented(
            "count",
            "COUNT(*), COUNT([DISTINCT] value, ...)",
            "The number of rows in which no argument is NULL.",
        ),
        documented("min", "MIN(value)", "The smallest value."),
        documented("max", "MAX(value)", "The largest value."),
        documented(
            "array_agg",
            "ARRAY_AGG([DISTINCT] value [ORDER BY ...] [{RESPECT | IGNORE} NULLS])",
            "An array of all values, including NULLs by default. NULL if there are no rows.",
        ),
        documented("first_value", "FIRST_VALUE(value)", "The first value that is not NULL."),
        documented("last_value", "LAST_VALUE(value)", "The last value that is not NULL."),
        documented(
            "grouping",
            "GROUPING(key, ...)",
            "A bit mask with a 1 for each key that is not in the row's grouping set.",
        ),
        documented("grouping_id", "GROUPING_ID(key, ...)", "The same as GROUPING."),
        documented("group_id", "GROUP_ID()", "Numbers the repetitions of a grouping set, from 0."),
    ]
}

/// Returns the aggregate functions that are declared here to follow Flink's typing rules.
pub fn functions() -> Vec<Declared> {
    [numbers(), collections(), standard()].concat()
}

/// Returns the aggregates that only the planner calls, and those that replace DataFusion's.
pub fn internal_functions() -> Vec<Arc<AggregateUDF>> {
    let of_frames =
        [FrameValue::First, FrameValue::Last, FrameValue::Nth, FrameValue::Lag].map(FrameValue::into_udaf);
    let others = [distinct::distinct_values(), quartiles::quartiles(), min_max::min(), min_max::max()];
    of_frames
        .into_iter()
        .chain(others)
        .chain([percentiles(), moving_multiset(), moving_percentile()])
        .collect()
}

fn numbers() -> Vec<Declared> {
    vec![
        Declared::new("sum", "SUM([DISTINCT] number)", "The sum, in the argument's type (precision 38 for DECIMAL). On overflow, integers wrap around and decimals become NULL.")
            .takes(number)
            .returns(sum_type)
            .run_by(sum::checked()),
        Declared::new("avg", "AVG([DISTINCT] number)", "The average, in the argument's type. Integers are truncated, and decimals are rounded to a scale of at least 6.")
            .takes(number)
            .returns(average_type),
        deviation("var_pop", "VAR_POP([DISTINCT] number)", "The population variance, with the same result type as AVG.", df::variance::var_pop_udaf()),
        deviation("var_samp", "VAR_SAMP([DISTINCT] number)", "The sample variance. NULL for a single value.", df::variance::var_samp_udaf())
            .also(&["variance"]),
        deviation("stddev_pop", "STDDEV_POP([DISTINCT] number)", "The population standard deviation.", df::stddev::stddev_pop_udaf()),
        deviation("stddev_samp", "STDDEV_SAMP([DISTINCT] number)", "The sample standard deviation. NULL for a single value.", df::stddev::stddev_udaf())
            .also(&["stddev"]),
        Declared::new("approx_count_distinct", "APPROX_COUNT_DISTINCT(value)", "The approximate number of distinct values (HyperLogLog).")
            .takes(one)
            .returns(|_| Ok(DataType::Int64)),
        Declared::new("percentile", "PERCENTILE(number, fraction [, frequency])", "The exact percentile at `fraction` (0 to 1), interpolated linearly. An array of fractions returns an array.")
            .takes(percentile::arguments)
            .returns(percentile::result),
    ]
}

fn deviation(
    name: &'static str,
    usage: &'static str,
    doc: &'static str,
    delegate: Arc<AggregateUDF>,
) -> Declared {
    Declared::new(name, usage, doc).takes(number).returns(average_type).run_by(delegate)
}

fn collections() -> Vec<Declared> {
    vec![
        Declared::new(
            "listagg",
            "LISTAGG([DISTINCT] string [, separator])",
            "Joins the non-NULL strings with `separator` (default: `,`).",
        )
        .takes(texts)
        .returns(|_| Ok(DataType::Utf8View)),
        Declared::new(
            "collect",
            "COLLECT([DISTINCT] value)",
            "A map from each non-NULL value to its count (a MULTISET in Flink).",
        )
        .takes(one)
        .returns(|types| {
            types.first().map_or_else(
                || plan_err!("COLLECT takes a value"),
                |value| Ok(multiset::multiset_type(value)),
            )
        }),
        Declared::new(
            "json_arrayagg",
            "JSON_ARRAYAGG(value [{NULL | ABSENT} ON NULL])",
            "A JSON array of all values.",
        )
        .takes(json_arguments)
        .returns(|_| Ok(DataType::Utf8View)),
        Declared::new(
            "json_objectagg",
            "JSON_OBJECTAGG([KEY] key VALUE value [{NULL | ABSENT} ON NULL])",
            "A JSON object of all pairs, sorted by key. Fails on a duplicate key.",
        )
        .takes(json_arguments)
        .returns(|_| Ok(DataType::Utf8View)),
        Declared::new("single_value", "SINGLE_VALUE(value)", "The only value. Fails if there are several.")
            .takes(one)
            .returns(first_type),
    ]
}

/// Returns the aggregates of standard SQL that Flink lacks.
fn standard() -> Vec<Declared> {
    let of_pairs = |name, usage, doc, statistic: Statistic| {
        Declared::new(name, usage, doc)
            .takes(|given| coerced(given, &[Kind::Double; 2]))
            .returns(first_type)
            .run_by(statistic.into_udaf())
    };
    vec![
        Declared::new("any_value", "ANY_VALUE(value)", "One of the values that are not NULL.")
            .takes(one)
            .returns(first_type),
        Declared::new(
            "bool_and",
            "BOOL_AND(condition)",
            "Whether all conditions that are not NULL are true.",
        )
        .also(&["every"])
        .takes(condition)
        .returns(first_type),
        Declared::new(
            "bool_or",
            "BOOL_OR(condition)",
            "Whether any condition is true. NULL if all are NULL.",
        )
        .takes(condition)
        .returns(first_type),
        of_pairs(
            "corr",
            "CORR(number1, number2)",
            "Pearson's correlation coefficient. NULL if either number is constant.",
            Statistic::Correlation,
        ),
        of_pairs(
            "covar_pop",
            "COVAR_POP(number1, number2)",
            "The population covariance of the pairs without a NULL.",
            Statistic::PopulationCovariance,
        ),
        of_pairs(
            "covar_samp",
            "COVAR_SAMP(number1, number2)",
            "The sample covariance. NULL for a single pair.",
            Statistic::SampleCovariance,
        ),
        Declared::new(
            "percentile_cont",
            "PERCENTILE_CONT(fraction) WITHIN GROUP (ORDER BY number [DESC])",
            "The exact percentile at `fraction` (0 to 1), interpolated linearly.",
        )
        .takes(|given| coerced(given, &[Kind::Double, Kind::Double, Kind::Boolean]))
        .returns(first_type),
        Declared::new(
            "percentile_disc",
            "PERCENTILE_DISC(fraction) WITHIN GROUP (ORDER BY value [DESC])",
            "The first non-NULL value whose cumulative distribution reaches the constant `fraction` (0 to 1).",
        )
        .takes(|given| coerced(given, &[Kind::Any, Kind::Double, Kind::Boolean]))
        .returns(first_type)
        .run_by(discrete_percentile::function()),
    ]
}

fn coerced(given: &[DataType], kinds: &[Kind]) -> Result<Vec<DataType>> {
    let types: Option<Vec<_>> = given.iter().zip(kinds).map(|(given, kind)| kind.coerce(given)).collect();
    types.filter(|_| given.len() == kinds.len()).map_or_else(|| plan_err!("wrong arguments"), Ok)
}

fn condition(given: &[DataType]) -> Result<Vec<DataType>> {
    coerced(given, &[Kind::Boolean])
}

fn first_type(types: &[DataType]) -> Result<DataType> {
    types.first().cloned().map_or_else(|| plan_err!("a value is needed"), Ok)
}

/// Accepts one numeric argument and coerces it to a signed type.
fn number(given: &[DataType]) -> Result<Vec<DataType>> {
    use DataType::*;
    Ok(vec![match given {
        [Decimal32(precision, scale) | Decimal64(precision, scale)] => Decimal128(*precision, *scale),
        [UInt8] => Int16,
        [UInt16] => Int32,
        [UInt32 | UInt64] => Int64,
        [given] if given.is_numeric() => given.clone(),
        _ => return plan_err!("one number is needed"),
    }])
}

fn one(given: &[DataType]) -> Result<Vec<DataType>> {
    if given.len() == 1 { Ok(given.to_vec()) } else { plan_err!("one value is needed") }
}

fn texts(given: &[DataType]) -> Result<Vec<DataType>> {
    let coerced: Option<Vec<DataType>> = given.iter().map(|given| Kind::Text.coerce(given)).collect();
    match coerced {
        Some(coerced) if (1..=2).contains(&coerced.len()) => Ok(coerced),
        _ => plan_err!("strings are needed"),
    }
}

/// Accepts only strings, because the syntax rewrite has already wrapped the values in a conversion to JSON.
/// The last argument is the keyword before `ON NULL`.
fn json_arguments(given: &[DataType]) -> Result<Vec<DataType>> {
    match given {
        [texts @ .., on_null] if texts.iter().all(|given| Kind::Text.coerce(given).is_some()) => {
            Ok(texts.iter().map(|_| DataType::Utf8View).chain([on_null.clone()]).collect())
        }
        _ => plan_err!("keys must be strings"),
    }
}

fn sum_type(types: &[DataType]) -> Result<DataType> {
    match types {
        [DataType::Decimal128(_, scale)] => Ok(DataType::Decimal128(sum::MAX_PRECISION, *scale)),
        [number] => Ok(number.clone()),
        _ => plan_err!("SUM takes one number"),
    }
}

fn average_type(types: &[DataType]) -> Result<DataType> {
    match types {
        [number] => Ok(finish::average_type(number)),
        _ => plan_err!("AVG takes one number"),
    }
}

fn array_of(value: DataType) -> DataType {
    DataType::List(Arc::new(Field::new_list_field(value, true)))
}
