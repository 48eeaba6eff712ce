//! The frames and aggregate functions that the incremental `OVER` operator supports.

use std::sync::Arc;

use arrow::datatypes::Schema;
use datafusion::{
    common::ScalarValue,
    error::{DataFusionError, Result},
    functions_aggregate::count::count_udaf,
    logical_expr::{Accumulator, WindowFrame, WindowFrameBound, WindowFrameUnits},
    physical_expr::{
        PhysicalExpr, PhysicalSortExpr,
        aggregate::{AggregateExprBuilder, AggregateFunctionExpr},
        expressions::lit,
        window::{PlainAggregateWindowExpr, SlidingAggregateWindowExpr, StandardWindowExpr, WindowExpr},
    },
    physical_plan::{
        ExecutionPlan,
        windows::{BoundedWindowAggExec, WindowAggExec, WindowUDFExpr},
    },
};

/// A window frame that ends at the current row. `None` means `UNBOUNDED PRECEDING`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Frame {
    /// `ROWS n PRECEDING`, as a number of rows.
    Rows(Option<usize>),
    /// `RANGE interval PRECEDING`, in milliseconds. It includes all rows with the current row's time.
    Range(Option<i64>),
}

/// An aggregate function with its window frame.
#[derive(Debug, Clone)]
pub struct Function {
    pub aggregate: Arc<AggregateFunctionExpr>,
    pub frame: Frame,
    /// Set for a rank, whose aggregate is `COUNT(1)`.
    pub ranking: Option<RankFunction>,
    /// The sort keys after the time, which all functions of an operator share.
    pub tie_breakers: Vec<PhysicalSortExpr>,
}

/// How a rank follows from a running count.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum RankFunction {
    /// The count at the row's first peer.
    Rank,
    /// The count of first peers.
    DenseRank,
}

impl RankFunction {
    fn of(expr: &Arc<dyn WindowExpr>) -> Option<Self> {
        match window_function(expr)?.fun().name() {
            "rank" => Some(Self::Rank),
            "dense_rank" => Some(Self::DenseRank),
            _ => None,
        }
    }
}

/// Extracts the functions from a plan whose root is a DataFusion window operator.
pub fn functions_of(plan: &Arc<dyn ExecutionPlan>) -> Result<Vec<Function>> {
    let exprs = window_exprs(plan)
        .ok_or_else(|| DataFusionError::Plan(format!("operator {} is not a window operator", plan.name())))?;
    exprs.iter().map(Function::of).collect()
}

/// Returns the calls of a DataFusion window operator.
pub fn window_exprs(plan: &Arc<dyn ExecutionPlan>) -> Option<&[Arc<dyn WindowExpr>]> {
    let bounded = plan.downcast_ref::<BoundedWindowAggExec>().map(BoundedWindowAggExec::window_expr);
    bounded.or_else(|| plan.downcast_ref::<WindowAggExec>().map(WindowAggExec::window_expr))
}

/// Returns the function of a call, unless it is an aggregate.
pub fn window_function(expr: &Arc<dyn WindowExpr>) -> Option<&WindowUDFExpr> {
    expr.as_any().downcast_ref::<StandardWindowExpr>()?.get_standard_func_expr().as_any().downcast_ref()
}

impl Frame {
    fn of(frame: &WindowFrame) -> Result<Self> {
        let unsupported =
            || DataFusionError::Plan(format!("streaming `OVER` does not support the frame {frame}"));
        if !matches!(frame.end_bound, WindowFrameBound::CurrentRow) {
            return Err(unsupported());
        }
        let start = match &frame.start_bound {
            WindowFrameBound::Preceding(start) if start.is_null() => None,
            WindowFrameBound::Preceding(start) => Some(start.clone()),
            WindowFrameBound::CurrentRow if frame.units == WindowFrameUnits::Rows => {
                Some(ScalarValue::UInt64(Some(0)))
            }
            WindowFrameBound::CurrentRow => Some(ScalarValue::new_interval_dt(0, 0)),
            WindowFrameBound::Following(_) => return Err(unsupported()),
        };
        Ok(match (frame.units, start) {
            (WindowFrameUnits::Rows, None) => Frame::Rows(None),
            (WindowFrameUnits::Rows, Some(ScalarValue::UInt64(Some(rows)))) => {
                Frame::Rows(Some(rows as usize))
            }
            (WindowFrameUnits::Range, None) => Frame::Range(None),
            (WindowFrameUnits::Range, Some(start)) => {
                Frame::Range(Some(milliseconds(&start).ok_or_else(unsupported)?))
            }
            _ => return Err(unsupported()),
        })
    }

    /// Returns whether the frame includes a row that lies `rows` rows and `age_ms` before the current one.
    #[inline]
    pub fn reaches(self, rows: usize, age_ms: i64) -> bool {
        match self {
            Frame::Rows(length) => length.is_none_or(|length| rows <= length),
            Frame::Range(length_ms) => length_ms.is_none_or(|length_ms| age_ms <= length_ms),
        }
    }

    /// Returns the length of the longest frame in milliseconds, if all are bounded `RANGE` frames.
    pub(super) fn longest_range(mut frames: impl Iterator<Item = Frame>) -> Option<i64> {
        frames.try_fold(0, |longest_ms, frame| match frame {
            Frame::Range(Some(length_ms)) => Some(length_ms.max(longest_ms)),
            _ => None,
        })
    }

    /// Returns whether the frame slides, so that old rows drop out of it.
    pub fn is_bounded(self) -> bool {
        !matches!(self, Frame::Rows(None) | Frame::Range(None))
    }
}

fn milliseconds(interval: &ScalarValue) -> Option<i64> {
    const DAY_MS: i64 = 24 * 60 * 60 * 1000;
    match interval {
        ScalarValue::IntervalDayTime(Some(interval)) => {
            Some(i64::from(interval.days) * DAY_MS + i64::from(interval.milliseconds))
        }
        ScalarValue::IntervalMonthDayNano(Some(interval)) if interval.months == 0 => {
            Some(i64::from(interval.days) * DAY_MS + interval.nanoseconds / 1_000_000)
        }
        ScalarValue::DurationMillisecond(Some(ms)) => Some(*ms),
        _ => None,
    }
}

impl Function {
    /// Converts a window expression. Fails unless it is a rank, or an aggregate with a supported frame.
    pub fn of(expr: &Arc<dyn WindowExpr>) -> Result<Self> {
        let tie_breakers = expr.order_by().iter().skip(1).cloned().collect();
        let ranking = RankFunction::of(expr);
        if ranking.is_some() {
            let count = AggregateExprBuilder::new(count_udaf(), vec![lit(1_i64)]).alias(expr.name());
            let aggregate = Arc::new(count.schema(Arc::new(Schema::empty())).build()?);
            return Ok(Self { aggregate, frame: Frame::Rows(None), ranking, tie_breakers });
        }
        let any = expr.as_any();
        let plain = any.downcast_ref::<PlainAggregateWindowExpr>().map(|expr| expr.get_aggregate_expr());
        let sliding = any.downcast_ref::<SlidingAggregateWindowExpr>().map(|expr| expr.get_aggregate_expr());
        let aggregate = plain.or(sliding).ok_or_else(|| {
            DataFusionError::Plan(format!(
                "`{}` is not an aggregate function, which streaming `OVER` requires",
                expr.name()
            ))
        })?;
        Ok(Self {
            aggregate: Arc::new(aggregate.clone()),
            frame: Frame::of(expr.get_window_frame())?,
            ranking,
            tie_breakers,
        })
    }

    /// Returns the argument expressions of the aggregate.
    pub fn arguments(&self) -> Vec<Arc<dyn PhysicalExpr>> {
        self.aggregate.expressions()
    }

    /// Creates an accumulator, using the sliding variant for a bounded frame.
    pub fn accumulator(&self) -> Result<Box<dyn Accumulator>> {
        match self.frame.is_bounded() {
            true => self.aggregate.create_sliding_accumulator(),
            false => self.aggregate.create_accumulator(),
        }
    }
}
