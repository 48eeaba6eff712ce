//! `OVER` window functions. They wrap DataFusion's, converting unsigned results to BIGINT.
//!
//! `IGNORE NULLS` is lost when a plan is serialized for workers. The variants that skip NULLs therefore have
//! their own names, which the lowering of aggregates substitutes (see [`skipping_nulls`]).

mod session;
mod shift;
pub mod time_attributes;
mod range_offsets;
mod range_frames;
mod shift_default;
mod frame_rows;
mod frame_function;

use std::{ops::Range, sync::Arc};

use arrow::{
    array::ArrayRef,
    compute::{SortOptions, cast},
    datatypes::{DataType, Field, FieldRef},
};
use datafusion::{
    common::{Result, ScalarValue},
    functions_window as df,
    logical_expr::{
        LimitEffect, PartitionEvaluator, ReversedUDWF, Signature, WindowFunctionDefinition, WindowUDF,
        WindowUDFImpl,
        function::{ExpressionArgs, PartitionEvaluatorArgs, WindowUDFFieldArgs},
        planner::{ExprPlanner, PlannerResult, RawWindowExpr},
        window_state::WindowAggState,
    },
    physical_expr::expressions::Literal,
    physical_plan::PhysicalExpr,
};

pub use frame_function::FrameFunction;
pub use frame_rows::{Exclusion, FrameCall, FrameClauses, FrameRows};
pub use range_frames::{RangeFrames, has_offset};
pub use session::{SESSION_END, SESSION_START};
pub use shift::{LAG_BY_ROW, LEAD_BY_ROW, shift_by_row};
use shift_default::ShiftDefault;
pub use shift_default::{constant, shifted_number};

/// A window function, such as `RANK` or `LAG`, with its documentation.
#[derive(Debug, Clone)]
pub struct Ranking {
    /// The name in lower case.
    pub name: &'static str,
    /// The call syntax shown in `docs/sql/functions.md`.
    pub usage: &'static str,
    /// The description shown in `docs/sql/functions.md`.
    pub doc: &'static str,
    function: Arc<WindowUDF>,
}

/// Returns the functions that require an `OVER` clause. Aggregates, which also accept one, are not included.
pub fn functions() -> Vec<Ranking> {
    let ranking = |name, usage, doc, function| Ranking { name, usage, doc, function };
    vec![
        ranking(
            "row_number",
            "ROW_NUMBER() OVER (...)",
            "The 1-based number of the row in its partition.",
            df::row_number::row_number_udwf(),
        ),
        ranking(
            "rank",
            "RANK() OVER (...)",
            "The rank of the row, with gaps after ties: 1, 1, 3.",
            df::rank::rank_udwf(),
        ),
        ranking(
            "dense_rank",
            "DENSE_RANK() OVER (...)",
            "The rank of the row, without gaps after ties: 1, 1, 2.",
            df::rank::dense_rank_udwf(),
        ),
        ranking(
            "percent_rank",
            "PERCENT_RANK() OVER (...)",
            "The rank as a fraction from 0 to 1.",
            df::rank::percent_rank_udwf(),
        ),
        ranking(
            "cume_dist",
            "CUME_DIST() OVER (...)",
            "The fraction of rows that sort before this row or tie with it.",
            df::cume_dist::cume_dist_udwf(),
        ),
        ranking(
            "ntile",
            "NTILE(n) OVER (...)",
            "The row's bucket number when the partition is divided into `n` buckets.",
            df::ntile::ntile_udwf(),
        ),
        ranking(
            "lag",
            "LAG(value [, offset [, default]]) OVER (...)",
            "The value `offset` rows before this row (default: 1).",
            df::lead_lag::lag_udwf(),
        ),
        ranking(
            "lead",
            "LEAD(value [, offset [, default]]) OVER (...)",
            "The value `offset` rows after this row (default: 1).",
            df::lead_lag::lead_udwf(),
        ),
        ranking(
            "nth_value",
            "NTH_VALUE(value, n) [FROM {FIRST | LAST}] [{RESPECT | IGNORE} NULLS] OVER (...)",
            "The value in the frame's `n`-th row, counted from 1. NULLs count by default.",
            df::nth_value::nth_value_udwf(),
        ),
    ]
}

impl Ranking {
    /// Converts the definition into a DataFusion window function.
    pub fn into_udwf(self) -> Arc<WindowUDF> {
        Signed { name: self.name, variant: Variant::Plain, function: self.function }.into_udwf()
    }
}

/// Returns `ROW_NUMBER`, for calls that the planner generates.
pub fn row_number() -> Arc<WindowUDF> {
    Signed { name: "row_number", variant: Variant::Plain, function: df::row_number::row_number_udwf() }
        .into_udwf()
}

/// Returns the window functions that only the planner calls.
pub fn internal_functions() -> Vec<Arc<WindowUDF>> {
    let skipping =
        ["first_value", "last_value", "nth_value", "lag", "lead"].into_iter().filter_map(skipping_nulls);
    let fractions = ["percent_rank", "cume_dist"].into_iter().filter_map(rank_without_peers);
    skipping.chain(fractions).chain(session::functions()).chain([true, false].map(shift_by_row)).collect()
}

/// Returns the variant of the function `name` that skips NULLs, if it has one.
pub fn skipping_nulls(name: &str) -> Option<Arc<WindowUDF>> {
    let (name, function) = match name {
        "first_value" => ("first_value_skipping_nulls", df::nth_value::first_value_udwf()),
        "last_value" => ("last_value_skipping_nulls", df::nth_value::last_value_udwf()),
        "nth_value" => ("nth_value_skipping_nulls", df::nth_value::nth_value_udwf()),
        "lag" => ("lag_skipping_nulls", df::lead_lag::lag_udwf()),
        "lead" => ("lead_skipping_nulls", df::lead_lag::lead_udwf()),
        _ => return None,
    };
    Some(Signed { name, variant: Variant::SkippingNulls, function }.into_udwf())
}

/// Returns what the ranking function `name` becomes in an order in which no two rows tie.
pub fn rank_without_peers(name: &str) -> Option<Arc<WindowUDF>> {
    let (name, function) = match name {
        "rank" | "dense_rank" => return Some(row_number()),
        "percent_rank" => ("percent_rank_without_peers", df::rank::percent_rank_udwf()),
        "cume_dist" => ("cume_dist_without_peers", df::cume_dist::cume_dist_udwf()),
        _ => return None,
    };
    Some(Signed { name, variant: Variant::WithoutPeers, function }.into_udwf())
}

/// Returns the argument at `index` if it is an integer literal. NULL counts as 0.
pub fn integer_argument(arguments: &[Arc<dyn PhysicalExpr>], index: usize) -> Option<i64> {
    match arguments.get(index)?.downcast_ref::<Literal>()?.value().cast_to(&DataType::Int64) {
        Ok(ScalarValue::Int64(value)) => Some(value.unwrap_or_default()),
        _ => None,
    }
}

/// Returns whether [`ShiftDefaults`] has planned the call. A legacy plan has no such calls.
pub fn knows_default(function: &WindowFunctionDefinition) -> bool {
    let WindowFunctionDefinition::WindowUDF(function) = function else { return false };
    function.inner().downcast_ref::<Signed>().is_some_and(|it| matches!(it.variant, Variant::WithDefault(_)))
}

/// Tells each `LAG` and `LEAD` its default, on whose value the result type depends. It must precede the planner
/// that turns casts into calls.
#[derive(Debug)]
pub struct ShiftDefaults {
    /// Whether a default that is no constant counts too.
    pub reads_computed: bool,
}

impl ExprPlanner for ShiftDefaults {
    fn plan_window(&self, mut call: RawWindowExpr) -> Result<PlannerResult<RawWindowExpr>> {
        if let (WindowFunctionDefinition::WindowUDF(function), [_, _, default]) =
            (&call.func_def, &call.args[..])
            && let Some(plain) = function.inner().downcast_ref::<Signed>()
            && (self.reads_computed || constant(default).is_some())
        {
            let default = constant(default).map_or(ShiftDefault::Computed, ShiftDefault::Constant);
            let variant = Variant::WithDefault(default);
            let typed = Signed { name: plain.name, variant, function: Arc::clone(&plain.function) };
            call.func_def = WindowFunctionDefinition::WindowUDF(typed.into_udwf());
        }
        Ok(PlannerResult::Original(call))
    }
}

#[derive(Debug, Clone, PartialEq, Eq, Hash)]
enum Variant {
    Plain,
    /// Only the planner has this variant. It casts the value to the result type, so workers need none.
    WithDefault(ShiftDefault),
    SkippingNulls,
    WithoutPeers,
}

/// Wraps a DataFusion window function to return `Int64` instead of `UInt64`.
#[derive(Debug, PartialEq, Eq, Hash)]
struct Signed {
    name: &'static str,
    variant: Variant,
    function: Arc<WindowUDF>,
}

impl Signed {
    fn into_udwf(self) -> Arc<WindowUDF> {
        Arc::new(WindowUDF::new_from_impl(self))
    }
}

impl WindowUDFImpl for Signed {
    fn name(&self) -> &str {
        self.name
    }

    fn signature(&self) -> &Signature {
        self.function.signature()
    }

    fn expressions(&self, args: ExpressionArgs) -> Vec<Arc<dyn PhysicalExpr>> {
        self.function.inner().expressions(args)
    }

    fn partition_evaluator(&self, args: PartitionEvaluatorArgs) -> Result<Box<dyn PartitionEvaluator>> {
        // An offset of 0 reads the current row, also if its value is NULL.
        let reads_other_rows = integer_argument(args.input_exprs(), 1) != Some(0);
        let args = PartitionEvaluatorArgs::new(
            args.input_exprs(),
            args.input_fields(),
            args.is_reversed(),
            reads_other_rows && (args.ignore_nulls() || self.variant == Variant::SkippingNulls),
        );
        Ok(Box::new(SignedEvaluator(self.function.inner().partition_evaluator(args)?, self.variant.clone())))
    }

    fn field(&self, args: WindowUDFFieldArgs) -> Result<FieldRef> {
        if let (Variant::WithDefault(given), [value, _, default]) = (&self.variant, args.input_fields())
            && let Some(wider) = given.wider_type(value.data_type(), default.data_type())
        {
            return Ok(Arc::new(Field::new(args.name(), wider, true)));
        }
        let field = self.function.inner().field(args)?;
        Ok(match field.data_type() {
            DataType::UInt64 => Arc::new(field.as_ref().clone().with_data_type(DataType::Int64)),
            _ => field,
        })
    }

    fn sort_options(&self) -> Option<SortOptions> {
        self.function.inner().sort_options()
    }

    fn coerce_types(&self, given: &[DataType]) -> Result<Vec<DataType>> {
        self.function.inner().coerce_types(given)
    }

    fn reverse_expr(&self) -> ReversedUDWF {
        match self.function.inner().reverse_expr() {
            // The reversed function has a different name, which workers would have to resolve.
            ReversedUDWF::Reversed(_) => ReversedUDWF::NotSupported,
            other => other,
        }
    }

    fn limit_effect(&self, args: &[Arc<dyn PhysicalExpr>]) -> LimitEffect {
        self.function.inner().limit_effect(args)
    }
}

#[derive(Debug)]
struct SignedEvaluator(Box<dyn PartitionEvaluator>, Variant);

fn signed(column: ArrayRef) -> Result<ArrayRef> {
    match column.data_type() {
        DataType::UInt64 => Ok(cast(&column, &DataType::Int64)?),
        _ => Ok(column),
    }
}

impl PartitionEvaluator for SignedEvaluator {
    fn memoize(&mut self, state: &mut WindowAggState) -> Result<()> {
        self.0.memoize(state)
    }

    fn get_range(&self, row: usize, rows: usize) -> Result<Range<usize>> {
        self.0.get_range(row, rows)
    }

    fn is_causal(&self) -> bool {
        self.0.is_causal()
    }

    fn evaluate_all(&mut self, values: &[ArrayRef], rows: usize) -> Result<ArrayRef> {
        signed(self.0.evaluate_all(values, rows)?)
    }

    fn evaluate(&mut self, values: &[ArrayRef], range: &Range<usize>) -> Result<ScalarValue> {
        let value = self.0.evaluate(values, range)?;
        match value.data_type() {
            DataType::UInt64 => value.cast_to(&DataType::Int64),
            _ => Ok(value),
        }
    }

    fn evaluate_all_with_rank(&self, rows: usize, ranks: &[Range<usize>]) -> Result<ArrayRef> {
        let alone: Option<Vec<_>> =
            (self.1 == Variant::WithoutPeers).then(|| (0..rows).map(|row| row..row + 1).collect());
        signed(self.0.evaluate_all_with_rank(rows, alone.as_deref().unwrap_or(ranks))?)
    }

    fn supports_bounded_execution(&self) -> bool {
        self.0.supports_bounded_execution()
    }

    fn uses_window_frame(&self) -> bool {
        self.0.uses_window_frame()
    }

    fn include_rank(&self) -> bool {
        self.0.include_rank()
    }
}
