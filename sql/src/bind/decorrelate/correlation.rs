//! Reads the `WHERE` of a subquery as comparisons between its rows and the outer row.

use datafusion::{
    arrow::datatypes::DataType,
    common::{
        Result,
        tree_node::{Transformed, TransformedResult as _},
    },
    logical_expr::{
        Between, BinaryExpr, Expr, ExprSchemable as _, LogicalPlan, LogicalPlanBuilder, Operator, Projection,
        SortExpr, WindowFrame, WindowFrameBound, WindowFrameUnits, WindowFunctionDefinition,
        expr::{AggregateFunction, WindowFunction, WindowFunctionParams},
        expr_rewriter::strip_outer_reference,
        lit,
        utils::{conjunction, split_conjunction},
    },
    scalar::ScalarValue,
};
use thalweg_plan::{bare_expr::unaliased, tree::Tree as _};

use super::{outer_references, pull_up::has_subquery};

/// A filter of uncorrelated rows.
pub struct Correlation<'a> {
    pub rows: &'a LogicalPlan,
    /// The conditions that do not read the outer row.
    pub local: Vec<Expr>,
    pub equalities: Vec<Comparison>,
    pub inequalities: Vec<Comparison>,
}

/// `inner operator outer`. The outer references have become columns.
#[derive(Clone)]
pub struct Comparison {
    pub inner: Expr,
    pub operator: Operator,
    pub outer: Expr,
    pub data_type: DataType,
}

impl<'a> Correlation<'a> {
    /// Returns `None` unless `plan` is a filter that reads the outer row only in such comparisons.
    pub fn of(plan: &'a LogicalPlan) -> Option<Self> {
        let LogicalPlan::Filter(filter) = plan else { return None };
        let (correlated, local): (Vec<_>, _) =
            split_conjunction(&filter.predicate).into_iter().cloned().partition(Expr::contains_outer);
        let comparisons = correlated.into_iter().flat_map(without_between);
        let comparisons =
            comparisons.map(|it| Comparison::of(it, &filter.input)).collect::<Option<Vec<_>>>()?;
        let (equalities, inequalities) = comparisons.into_iter().partition(|it| it.operator == Operator::Eq);
        let correlation = Self { rows: &filter.input, local, equalities, inequalities };
        let filtered = correlation.filtered().ok()?;
        outer_references::of(filtered.plan()).ok()?.is_empty().then_some(correlation)
    }

    /// Returns the rows that pass the local conditions.
    pub fn filtered(&self) -> Result<LogicalPlanBuilder> {
        LogicalPlanBuilder::from(self.rows.clone())
            .filter(conjunction(self.local.clone()).unwrap_or(lit(true)))
    }

    /// Returns whether an expression reads nothing but `rows`.
    pub fn is_local(&self, expr: &Expr) -> bool {
        let has_columns = expr.column_refs().iter().all(|column| self.rows.schema().has_column(column));
        has_columns && !expr.contains_outer() && !has_subquery(expr) && !expr.is_volatile()
    }

    /// Returns the aggregate calls, if all are local and have no `ORDER BY`.
    pub fn calls(&self, calls: &[Expr]) -> Option<Vec<AggregateFunction>> {
        let plain = |expr| match unaliased(expr) {
            Expr::AggregateFunction(call) if call.params.order_by.is_empty() && self.is_local(expr) => {
                Some(call.clone())
            }
            _ => None,
        };
        calls.iter().map(plain).collect()
    }
}

impl Comparison {
    fn of(condition: Expr, rows: &LogicalPlan) -> Option<Self> {
        use Operator::{Eq, Gt, GtEq, Lt, LtEq, NotEq};
        if has_subquery(&condition) || condition.is_volatile() {
            return None;
        }
        let Expr::BinaryExpr(BinaryExpr { left, op: op @ (Eq | NotEq | Lt | LtEq | Gt | GtEq), right }) =
            condition
        else {
            return None;
        };
        let (inner, operator, outer) =
            if left.contains_outer() { (*right, op.swap()?, *left) } else { (*left, op, *right) };
        let data_type = inner.get_type(rows.schema()).ok().filter(is_ordered)?;
        let is_separated = inner.any_column_refs() && !inner.contains_outer() && !outer.any_column_refs();
        (is_separated && outer.get_type(rows.schema()).ok()? == data_type).then(|| Self {
            inner,
            operator,
            outer: strip_outer_reference(outer),
            data_type,
        })
    }

    /// Returns whether the inner value must be below the outer one.
    pub fn is_upper(&self) -> bool {
        matches!(self.operator, Operator::Lt | Operator::LtEq)
    }

    /// Returns whether equal values fail the comparison.
    pub fn is_strict(&self) -> bool {
        matches!(self.operator, Operator::Lt | Operator::Gt)
    }
}

/// Returns whether comparisons, sorts, `MIN` and `MAX` agree on the order of a type.
pub fn is_ordered(data_type: &DataType) -> bool {
    !data_type.is_nested() && !matches!(data_type, DataType::Null | DataType::Interval(_))
}

/// Returns whether a call's result can be computed from its results for parts of the rows.
pub fn is_decomposable(call: &AggregateFunction) -> bool {
    !call.params.distinct && matches!(call.func.name(), "count" | "sum" | "min" | "max")
}

/// Rewrites an expression over a projection's output to one over its input.
pub fn below(projection: &Projection, expr: Expr) -> Result<Expr> {
    let inlined = expr.transform_up(|part| match &part {
        Expr::Column(column) if let Some(at) = projection.schema.maybe_index_of_column(column) => {
            Ok(Transformed::yes(unaliased(&projection.expr[at]).clone()))
        }
        _ => Ok(Transformed::no(part)),
    });
    inlined.data()
}

/// Returns the frame of all earlier rows, with or without the peers of the current one.
pub fn earlier_rows(with_peers: bool) -> WindowFrame {
    let groups = |count| WindowFrameBound::Preceding(ScalarValue::UInt64(count));
    let end = if with_peers { WindowFrameBound::CurrentRow } else { groups(Some(1)) };
    WindowFrame::new_bounds(WindowFrameUnits::Groups, groups(None), end)
}

/// Gives an aggregate call an `OVER` clause.
pub fn over(call: AggregateFunction, keys: &[Expr], order: &SortExpr, window_frame: WindowFrame) -> Expr {
    let params = WindowFunctionParams {
        args: call.params.args,
        partition_by: keys.to_vec(),
        order_by: vec![order.clone()],
        window_frame,
        filter: call.params.filter,
        null_treatment: None,
        distinct: call.params.distinct,
    };
    WindowFunction { fun: WindowFunctionDefinition::AggregateUDF(call.func), params }.into()
}

fn without_between(condition: Expr) -> Vec<Expr> {
    match condition {
        Expr::Between(Between { expr, negated: false, low, high }) => {
            vec![expr.clone().gt_eq(*low), expr.lt_eq(*high)]
        }
        other => vec![other],
    }
}
