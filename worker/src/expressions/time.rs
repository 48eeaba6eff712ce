//! Adds a constant interval to dates or timestamps, and casts timestamps to dates, with integer arithmetic.
//! Arrow converts each value to a calendar date and back.

use std::{fmt, sync::Arc};

use arrow::{
    array::{ArrayRef, RecordBatch},
    compute::{CastOptions, kernels::numeric},
    datatypes::{DataType, FieldRef, IntervalMonthDayNano, Schema},
};
use datafusion::{
    common::ScalarValue,
    error::Result,
    logical_expr::{ColumnarValue, Operator},
    physical_expr::{
        PhysicalExpr, PhysicalExprRef,
        expressions::{BinaryExpr, CastExpr, Literal},
    },
    physical_expr_common::datum::apply,
};
use thalweg_plan::functions::{
    argument::Numbers,
    ticks::{DAY_NANOS, Ticks},
    zone::Zone,
};

/// An operation on dates, or on timestamps whose days all have 24 hours.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub struct TimeArithmetic {
    time: [PhysicalExprRef; 1],
    operation: Operation,
    result: FieldRef,
}

#[derive(Debug, Clone, PartialEq, Eq, Hash)]
enum Operation {
    Plus(IntervalMonthDayNano),
    Minus(IntervalMonthDayNano),
    ToDate(CastOptions<'static>),
}

impl TimeArithmetic {
    /// Returns the replacement for `node`, if it is such an operation.
    pub fn of(node: &PhysicalExprRef, input: &Schema) -> Option<PhysicalExprRef> {
        let (time, operation) = Operation::of(node)?;
        let has_ticks = match time.data_type(input).ok()? {
            DataType::Timestamp(_, zone) => matches!(zone.as_deref(), None | Some("UTC")),
            other => other == DataType::Date32,
        };
        let result = node.return_field(input).ok().filter(|_| has_ticks)?;
        Some(Arc::new(Self { time: [Arc::clone(time)], operation, result }))
    }
}

impl Operation {
    fn of(node: &PhysicalExprRef) -> Option<(&PhysicalExprRef, Self)> {
        if let Some(cast) = node.downcast_ref::<CastExpr>() {
            let is_to_date = *cast.cast_type() == DataType::Date32;
            return is_to_date.then(|| (cast.expr(), Self::ToDate(cast.cast_options().clone())));
        }
        let binary = node.downcast_ref::<BinaryExpr>()?;
        let operation = match (binary.op(), binary.right().downcast_ref::<Literal>()?.value()) {
            (Operator::Plus, ScalarValue::IntervalMonthDayNano(interval)) => Self::Plus((*interval)?),
            (Operator::Minus, ScalarValue::IntervalMonthDayNano(interval)) => Self::Minus((*interval)?),
            _ => return None,
        };
        Some((binary.left(), operation))
    }

    /// Returns `None` for extreme values, and for an interval that mixes months with other units or is finer
    /// than the values.
    fn on_ticks(&self, times: &ArrayRef) -> Option<ArrayRef> {
        let ticks = Ticks::of(times, Zone::UTC)?;
        let (sign, interval) = match self {
            Self::Plus(interval) => (Numbers::Constant(Some(1)), interval),
            Self::Minus(interval) => (Numbers::Constant(Some(-1)), interval),
            Self::ToDate(_) => return ticks.dates(),
        };
        let sums = match *interval {
            IntervalMonthDayNano { months: 0, days, nanoseconds } => {
                ticks.plus(&sign, i64::from(days).checked_mul(DAY_NANOS)?.checked_add(nanoseconds)?)
            }
            IntervalMonthDayNano { months, days: 0, nanoseconds: 0 } => ticks.plus_months(&sign, months),
            _ => None,
        };
        sums?.into_column(times.data_type())
    }

    fn by_arrow(&self, times: &ColumnarValue) -> Result<ColumnarValue> {
        let constant =
            |interval: &IntervalMonthDayNano| ScalarValue::IntervalMonthDayNano(Some(*interval)).into();
        match self {
            Self::Plus(interval) => apply(times, &constant(interval), numeric::add_wrapping),
            Self::Minus(interval) => apply(times, &constant(interval), numeric::sub_wrapping),
            Self::ToDate(options) => times.cast_to(&DataType::Date32, Some(options)),
        }
    }
}

impl PhysicalExpr for TimeArithmetic {
    fn return_field(&self, _: &Schema) -> Result<FieldRef> {
        Ok(Arc::clone(&self.result))
    }

    fn evaluate(&self, batch: &RecordBatch) -> Result<ColumnarValue> {
        let times = self.time[0].evaluate(batch)?;
        match &times {
            ColumnarValue::Array(column) if let Some(result) = self.operation.on_ticks(column) => {
                Ok(result.into())
            }
            _ => self.operation.by_arrow(&times),
        }
    }

    fn children(&self) -> Vec<&PhysicalExprRef> {
        self.time.iter().collect()
    }

    fn with_new_children(self: Arc<Self>, mut children: Vec<PhysicalExprRef>) -> Result<PhysicalExprRef> {
        Ok(Arc::new(Self { time: [children.swap_remove(0)], ..Arc::unwrap_or_clone(self) }))
    }

    fn fmt_sql(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{self}")
    }
}

impl fmt::Display for TimeArithmetic {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let [time] = &self.time;
        match &self.operation {
            Operation::Plus(interval) => write!(f, "({time} + {interval:?})"),
            Operation::Minus(interval) => write!(f, "({time} - {interval:?})"),
            Operation::ToDate(_) => write!(f, "CAST({time} AS Date32)"),
        }
    }
}

#[cfg(test)]
mod tests {
    use arrow::{array::Int64Array, compute::cast, datatypes::TimeUnit};
    use datafusion::physical_expr::expressions::Column;

    use super::*;

    fn operations() -> Vec<PhysicalExprRef> {
        let time = || Arc::new(Column::new("time", 0)) as PhysicalExprRef;
        let intervals = [
            (0, 0, 3_600_000_000_000),
            (0, -45, 0),
            (0, 1, 1_500),
            (0, i32::MAX, 0),
            (1, 0, 0),
            (-25, 0, 0),
            (1, 1, 0),
            (4_000_000, 0, 0),
        ];
        let sums = intervals.into_iter().flat_map(|(months, days, nanos)| {
            let interval = Arc::new(Literal::new(ScalarValue::new_interval_mdn(months, days, nanos)));
            [Operator::Plus, Operator::Minus]
                .map(|operator| Arc::new(BinaryExpr::new(time(), operator, Arc::clone(&interval) as _)) as _)
        });
        sums.chain([Arc::new(CastExpr::new(time(), DataType::Date32, None)) as _]).collect()
    }

    #[test]
    fn values_and_errors_are_those_of_arrow() {
        use TimeUnit::*;
        let zones =
            [(Second, None), (Millisecond, Some("UTC".into())), (Microsecond, None), (Nanosecond, None)];
        let types = zones.map(|(unit, zone)| DataType::Timestamp(unit, zone));
        // 30 days are the last of January, and 89 the last of March.
        let counts = (0..64).step_by(3).map(|shift| i64::MAX >> shift).chain([30, 89, 30 * 86_400 + 1]);
        for (count, data_type) in
            counts.flat_map(|count| types.iter().chain([&DataType::Date32]).map(move |to| (count, to)))
        {
            let times =
                cast(&Int64Array::from(vec![Some(0), Some(count), None, Some(-count)]), data_type).unwrap();
            let batch = RecordBatch::try_from_iter([("time", times)]).unwrap();
            for plain in operations() {
                let fast = TimeArithmetic::of(&plain, batch.schema_ref()).unwrap();
                for batch in [batch.slice(1, 3), batch.slice(1, 0)] {
                    let [found, expected] = [&fast, &plain].map(|expression| {
                        let value = expression.evaluate(&batch).and_then(|value| value.into_array(1));
                        value.map_err(|error| error.to_string())
                    });
                    assert_eq!(found, expected, "{plain} of {count} as {data_type}");
                }
            }
        }
    }
}
