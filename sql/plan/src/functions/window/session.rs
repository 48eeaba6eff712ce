//! Internal `OVER` functions that compute `SESSION` windows over bounded tables.
//!
//! They are called as `session_start_of(time, gap_ms) OVER (PARTITION BY keys ORDER BY time)`, and likewise
//! for `session_end_of`. Consecutive rows at most `gap_ms` apart belong to the same session, which ends
//! `gap_ms` after its last row.

use std::sync::Arc;

use arrow::{
    array::{ArrayRef, AsArray as _, TimestampMillisecondArray},
    datatypes::{DataType, Field, FieldRef, TimeUnit, TimestampMillisecondType},
};
use datafusion::{
    common::{Result, ScalarValue, exec_datafusion_err},
    logical_expr::{
        LimitEffect, PartitionEvaluator, Signature, TypeSignature, Volatility, WindowUDF, WindowUDFImpl,
        function::{PartitionEvaluatorArgs, WindowUDFFieldArgs},
    },
    physical_expr::expressions::Literal,
    physical_plan::PhysicalExpr,
};

/// The name of the function that returns the start of a row's session.
pub const SESSION_START: &str = "session_start_of";
/// The name of the function that returns the end of a row's session.
pub const SESSION_END: &str = "session_end_of";

const TIME: DataType = DataType::Timestamp(TimeUnit::Millisecond, None);

/// Returns both session functions, which only the planner calls.
pub fn functions() -> [Arc<WindowUDF>; 2] {
    [(SESSION_START, Bound::Start), (SESSION_END, Bound::End)].map(|(name, bound)| {
        let signature =
            Signature::new(TypeSignature::Exact(vec![TIME, DataType::Int64]), Volatility::Immutable);
        Arc::new(WindowUDF::new_from_impl(SessionBound { name, bound, signature }))
    })
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
enum Bound {
    Start,
    End,
}

#[derive(Debug, PartialEq, Eq, Hash)]
struct SessionBound {
    name: &'static str,
    bound: Bound,
    signature: Signature,
}

impl WindowUDFImpl for SessionBound {
    fn name(&self) -> &str {
        self.name
    }

    fn signature(&self) -> &Signature {
        &self.signature
    }

    fn partition_evaluator(&self, args: PartitionEvaluatorArgs) -> Result<Box<dyn PartitionEvaluator>> {
        let gap = args.input_exprs().get(1).and_then(|gap| gap.downcast_ref::<Literal>());
        match gap.map(Literal::value) {
            Some(ScalarValue::Int64(Some(gap_ms))) => {
                Ok(Box::new(SessionEvaluator { bound: self.bound, gap_ms: *gap_ms }))
            }
            _ => Err(exec_datafusion_err!("the session gap must be a constant")),
        }
    }

    fn field(&self, args: WindowUDFFieldArgs) -> Result<FieldRef> {
        Ok(Arc::new(Field::new(args.name(), TIME, false)))
    }

    fn limit_effect(&self, _args: &[Arc<dyn PhysicalExpr>]) -> LimitEffect {
        LimitEffect::Unknown
    }
}

#[derive(Debug)]
struct SessionEvaluator {
    bound: Bound,
    gap_ms: i64,
}

impl PartitionEvaluator for SessionEvaluator {
    fn evaluate_all(&mut self, values: &[ArrayRef], rows: usize) -> Result<ArrayRef> {
        let times = values.first().and_then(|times| times.as_primitive_opt::<TimestampMillisecondType>());
        let times = times.ok_or_else(|| exec_datafusion_err!("sessions need times of type TIMESTAMP(3)"))?;
        let times = times.values();
        let mut bounds = Vec::with_capacity(rows);
        let mut first = 0;
        while let Some(start) = times.get(first) {
            let pause = times[first..].windows(2).position(|pair| pair[1] - pair[0] > self.gap_ms);
            let next = pause.map_or(times.len(), |last| first + last + 1);
            let bound = match self.bound {
                Bound::Start => *start,
                Bound::End => times[next - 1] + self.gap_ms,
            };
            bounds.resize(next, bound);
            first = next;
        }
        Ok(Arc::new(TimestampMillisecondArray::from(bounds)))
    }
}
