//! The functions that return the current time.
//!
//! In a batch job, the planner replaces them with the query's start time, so all rows see the same value. In
//! a streaming job, they read the clock once per record batch. `CURRENT_ROW_TIMESTAMP` and `PROCTIME` do that
//! in both modes.

use std::sync::Arc;

use arrow::{
    array::{ArrayRef, TimestampMillisecondArray},
    datatypes::{DataType, TimeUnit},
};
use chrono::{DateTime, NaiveTime, Utc};
use datafusion::{
    common::{Result, ScalarValue, exec_err},
    logical_expr::{
        ColumnarValue, Expr, ScalarFunctionArgs, ScalarUDF, ScalarUDFImpl, Signature, Volatility,
        simplify::{ExprSimplifyResult, SimplifyContext},
    },
};

use crate::functions::{argument::Call, builtin::Builtin, date_time::days_of, zone::Zone};

/// A current-time function that the planner folds to the query's start time.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub struct QueryTime {
    /// The name in lower case.
    pub name: &'static str,
    /// The call syntax shown in `docs/sql/functions.md`. Empty for an internal function.
    pub usage: &'static str,
    /// The description shown in `docs/sql/functions.md`.
    pub doc: &'static str,
    value: Value,
    signature: Signature,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
enum Value {
    Instant,
    LocalTimestamp,
    LocalDate,
    LocalTime,
    UnixSeconds,
}

/// Returns the functions that are folded to the query's start time.
pub fn functions() -> Vec<QueryTime> {
    let function = |name, usage, doc, value| QueryTime {
        name,
        usage,
        doc,
        value,
        signature: Signature::nullary(Volatility::Stable),
    };
    let instant = "The current time as TIMESTAMP_LTZ(3). Fixed at query start in batch mode.";
    vec![
        function("current_timestamp", "CURRENT_TIMESTAMP", instant, Value::Instant),
        function("now", "NOW()", instant, Value::Instant),
        function(
            "localtimestamp",
            "LOCALTIMESTAMP",
            "CURRENT_TIMESTAMP as a TIMESTAMP(3) in the session time zone.",
            Value::LocalTimestamp,
        ),
        function(
            "current_date",
            "CURRENT_DATE",
            "The current date in the session time zone. Fixed at query start in batch mode.",
            Value::LocalDate,
        ),
        function(
            "current_time",
            "CURRENT_TIME",
            "The current time of day in the session time zone. Fixed at query start in batch mode.",
            Value::LocalTime,
        ),
        function("localtime", "LOCALTIME", "The same as CURRENT_TIME.", Value::LocalTime),
        function("current_unix_timestamp", "", "", Value::UnixSeconds),
    ]
}

/// Returns `CURRENT_ROW_TIMESTAMP` and `PROCTIME`, which always read the clock at run time.
pub fn row_functions() -> Vec<Builtin> {
    let ltz = DataType::Timestamp(TimeUnit::Millisecond, Some("UTC".into()));
    vec![
        Builtin::new(
            "current_row_timestamp",
            "CURRENT_ROW_TIMESTAMP()",
            "The time at which the row is processed, in both batch and streaming mode.",
            row_timestamp,
        )
        .returns(ltz.clone())
        .volatile(),
        Builtin::new(
            PROCTIME,
            "PROCTIME()",
            "The processing time. As a computed column, it is a time attribute for streaming windows.",
            row_timestamp,
        )
        .returns(ltz)
        .volatile(),
    ]
}

/// The name of the processing-time function.
pub const PROCTIME: &str = "proctime";

/// Returns the internal variants of the current-time functions that streaming jobs evaluate per record batch.
pub fn batch_functions() -> Vec<BatchTime> {
    functions().into_iter().map(BatchTime::of).collect()
}

/// Returns the streaming variant of `expr` if it calls a function that would be folded to the query's start
/// time.
pub fn for_each_batch(expr: &Expr) -> Option<Expr> {
    let Expr::ScalarFunction(call) = expr else { return None };
    let function = call.func.inner().downcast_ref::<QueryTime>()?;
    let function = ScalarUDF::new_from_impl(BatchTime::of(function.clone()));
    Some(function.call(Vec::new()))
}

/// The streaming variant of a current-time function. It reads the clock once per record batch.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub struct BatchTime {
    name: String,
    query_time: QueryTime,
    signature: Signature,
}

impl BatchTime {
    fn of(query_time: QueryTime) -> Self {
        let name = format!("{}_of_batch", query_time.name);
        Self { name, query_time, signature: Signature::nullary(Volatility::Volatile) }
    }

    /// Converts the definition into a DataFusion scalar function.
    pub fn into_udf(self) -> Arc<ScalarUDF> {
        Arc::new(ScalarUDF::new_from_impl(self))
    }
}

impl ScalarUDFImpl for BatchTime {
    fn name(&self) -> &str {
        &self.name
    }

    fn signature(&self) -> &Signature {
        &self.signature
    }

    fn return_type(&self, arguments: &[DataType]) -> Result<DataType> {
        self.query_time.return_type(arguments)
    }

    fn invoke_with_args(&self, args: ScalarFunctionArgs) -> Result<ColumnarValue> {
        let zone = Zone::of_session(&args.config_options);
        Ok(ColumnarValue::Scalar(self.query_time.at(Utc::now(), zone)))
    }
}

fn row_timestamp(call: &Call) -> Result<ArrayRef> {
    let now = Utc::now().timestamp_millis();
    Ok(Arc::new(TimestampMillisecondArray::from_value(now, call.rows).with_timezone("UTC")))
}

impl QueryTime {
    /// Converts the definition into a DataFusion scalar function.
    pub fn into_udf(self) -> Arc<ScalarUDF> {
        Arc::new(ScalarUDF::new_from_impl(self))
    }

    fn at(&self, start: DateTime<Utc>, zone: Zone) -> ScalarValue {
        let local = zone.local(start.naive_utc());
        match self.value {
            Value::Instant => {
                ScalarValue::TimestampMillisecond(Some(start.timestamp_millis()), Some("UTC".into()))
            }
            Value::LocalTimestamp => {
                ScalarValue::TimestampMillisecond(Some(local.and_utc().timestamp_millis()), None)
            }
            Value::LocalDate => ScalarValue::Date32(Some(days_of(local))),
            Value::LocalTime => {
                let seconds = (local.time() - NaiveTime::MIN).num_seconds();
                ScalarValue::Time32Millisecond(Some(seconds as i32 * 1000))
            }
            Value::UnixSeconds => ScalarValue::Int64(Some(start.timestamp())),
        }
    }
}

impl ScalarUDFImpl for QueryTime {
    fn name(&self) -> &str {
        self.name
    }

    fn signature(&self) -> &Signature {
        &self.signature
    }

    fn return_type(&self, _arguments: &[DataType]) -> Result<DataType> {
        Ok(self.at(DateTime::UNIX_EPOCH, Zone::UTC).data_type())
    }

    fn simplify(&self, args: Vec<Expr>, info: &SimplifyContext) -> Result<ExprSimplifyResult> {
        let Some(start) = info.query_execution_start_time() else {
            return Ok(ExprSimplifyResult::Original(args));
        };
        let zone = Zone::of_session(info.config_options());
        Ok(ExprSimplifyResult::Simplified(Expr::Literal(self.at(start, zone), None)))
    }

    fn invoke_with_args(&self, _args: ScalarFunctionArgs) -> Result<ColumnarValue> {
        exec_err!("{} must be evaluated during planning", self.name.to_uppercase())
    }
}
