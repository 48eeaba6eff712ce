//! Formats the statistics of a written file for its `add` action.

use std::collections::BTreeMap;

use arrow::datatypes::DataType;
use chrono::DateTime;
use datafusion::common::ScalarValue;
use delta_kernel::{SnapshotRef, table_properties::DataSkippingNumIndexedCols};
use serde_json::Value;
use thalweg_files::data_files::{ColumnMetrics, WrittenFile};

/// Spark's default for `delta.dataSkippingNumIndexedCols`.
const COLUMNS_DEFAULT: usize = 32;
/// The days from 1970 to the years 1 and 10000. Readers disagree on the text of other years.
const PLAIN_DAYS: std::ops::Range<i64> = -719_162..2_932_897;

/// Returns the number of leaf columns that get statistics. `snapshot` is `None` for a new table.
pub fn indexed_columns(snapshot: Option<&SnapshotRef>) -> usize {
    match snapshot.and_then(|snapshot| snapshot.table_properties().data_skipping_num_indexed_cols) {
        Some(DataSkippingNumIndexedCols::AllColumns) => usize::MAX,
        Some(DataSkippingNumIndexedCols::NumColumns(count)) => count as usize,
        None => COLUMNS_DEFAULT,
    }
}

/// Returns the JSON of a file's row count, and of the bounds and null counts of its first `columns` leaves.
pub fn of(file: &WrittenFile, columns: usize) -> String {
    let columns: Vec<_> = file.columns.iter().filter(|column| !column.is_repeated).take(columns).collect();
    let object = |value: fn(&ColumnMetrics) -> Option<String>| {
        nested(columns.iter().filter_map(|column| Some((column.path.as_slice(), value(column)?))).collect())
    };
    format!(
        r#"{{"numRecords":{},"minValues":{},"maxValues":{},"nullCount":{}}}"#,
        file.rows,
        object(|column| bound(column.min.as_ref().filter(|_| !column.may_have_nan)?)),
        object(|column| bound(column.max.as_ref().filter(|_| !column.may_have_nan)?)),
        object(|column| column.nulls.map(|nulls| nulls.to_string()))
    )
}

/// Builds an object from the JSON of its leaves. A JSON library would round decimals.
fn nested(leaves: Vec<(&[String], String)>) -> String {
    let mut members = BTreeMap::<&str, Vec<_>>::new();
    for (path, json) in leaves {
        let Some((name, rest)) = path.split_first() else { return json };
        members.entry(name).or_default().push((rest, json));
    }
    let members =
        members.into_iter().map(|(name, leaves)| format!("{}:{}", Value::from(name), nested(leaves)));
    format!("{{{}}}", Vec::from_iter(members).join(","))
}

fn bound(value: &ScalarValue) -> Option<String> {
    let time = |micros: i64, format: &str| {
        let is_plain = PLAIN_DAYS.contains(&micros.div_euclid(86_400_000_000));
        Some(format!("\"{}\"", DateTime::from_timestamp_micros(micros).filter(|_| is_plain)?.format(format)))
    };
    let float = |value: f64| value.is_finite().then(|| Value::from(value).to_string());
    match value {
        ScalarValue::Float32(value) => float((*value)?.into()),
        ScalarValue::Float64(value) => float((*value)?),
        ScalarValue::Utf8(text) => Some(Value::from(text.as_deref()?).to_string()),
        ScalarValue::Decimal128(..) => Some(value.cast_to(&DataType::Utf8).ok()?.to_string()),
        ScalarValue::Date32(days) => time(i64::from((*days)?).checked_mul(86_400_000_000)?, "%Y-%m-%d"),
        ScalarValue::TimestampMicrosecond(micros, None) => time((*micros)?, "%Y-%m-%dT%H:%M:%S%.6f"),
        ScalarValue::TimestampMicrosecond(micros, Some(_)) => time((*micros)?, "%Y-%m-%dT%H:%M:%S%.6fZ"),
        _ => value.data_type().is_integer().then(|| value.to_string()),
    }
}
