//! Checks that arithmetic on ticks gives what the calendar gives row by row.

use std::sync::Arc;

use arrow::{
    array::{ArrayRef, Int64Array, StringArray},
    datatypes::{DataType, TimeUnit},
};
use datafusion::{common::config::ConfigOptions, logical_expr::ColumnarValue, scalar::ScalarValue};
use proptest::{prelude::*, sample::select};

use super::{add, difference, extract, round};
use crate::functions::{argument::Call, builtin::Kernel, date_time::with_type};

const UNITS: [&str; 9] =
    ["YEAR", "QUARTER", "MONTH", "WEEK", "DAY", "HOUR", "MINUTE", "SECOND", "MILLISECOND"];

/// One value and a NULL, of any type that has ticks.
fn column() -> impl Strategy<Value = ArrayRef> {
    use TimeUnit::*;
    let timestamps =
        [Second, Millisecond, Microsecond, Nanosecond].map(|unit| DataType::Timestamp(unit, None));
    (select([&timestamps[..], &[DataType::Date32]].concat()), any::<i64>(), 0..64).prop_map(
        |(data_type, bits, shift)| {
            with_type(&vec![Some(bits >> shift), None].into(), &data_type).expect("a column")
        },
    )
}

fn run(kernel: Kernel, arguments: &[ColumnarValue], return_type: &DataType) -> Result<ArrayRef, String> {
    let mut config = ConfigOptions::default();
    config.execution.time_zone = Some("+00:00".into());
    kernel(&Call { arguments, rows: 2, return_type, config: &config }).map_err(|error| error.to_string())
}

/// The unit as a constant, and as a column, which ticks do not handle.
fn both_ways(unit: &str) -> [ColumnarValue; 2] {
    [ScalarValue::from(unit).into(), ColumnarValue::Array(Arc::new(StringArray::from(vec![unit; 2])))]
}

proptest! {
    #[test]
    fn arithmetic_agrees(from in column(), to in column(), bits: i64, shift in 0..64) {
        let (data_type, from, to) = (from.data_type().clone(), ColumnarValue::from(from), ColumnarValue::from(to));
        let counts = ColumnarValue::Array(Arc::new(Int64Array::from(vec![bits >> shift; 2])));
        for unit in UNITS {
            let [fast, plain] = both_ways(unit).map(|unit| {
                [
                    run(add::timestampadd, &[unit.clone(), counts.clone(), from.clone()], &data_type),
                    run(difference::timestampdiff, &[unit.clone(), from.clone(), to.clone()], &DataType::Int32),
                    run(round::floor, &[from.clone(), unit.clone()], &data_type),
                    run(round::ceil, &[from.clone(), unit], &data_type),
                ]
            });
            prop_assert_eq!(fast, plain, "{}", unit);
        }
    }

    #[test]
    fn fields_agree(millis in -100_000_000_000_000_i64..100_000_000_000_000) {
        for unit in UNITS.into_iter().chain(["DOW", "DOY", "EPOCH"]) {
            // A TIMESTAMP_LTZ in a zone that is not called UTC has no ticks.
            let [fast, plain] = [None, Some("UTC".into())].map(|zone| {
                let column = with_type(&vec![Some(millis), None].into(), &DataType::Timestamp(TimeUnit::Millisecond, zone));
                run(extract::extract, &[ScalarValue::from(unit).into(), column.expect("a column").into()], &DataType::Int64)
            });
            prop_assert_eq!(fast, plain, "{}", unit);
        }
    }
}
