//! Refuses to compare or sort intervals of months with intervals of days. A month has no fixed length, so Flink
//! refuses this too. Arrow would take any month for more than 40 days.

use std::ops::BitOr;

use arrow::datatypes::DataType;
use datafusion::{
    common::{Result, ScalarValue, config::ConfigOptions, plan_err, tree_node::TreeNodeRecursion},
    logical_expr::{Expr, LogicalPlan, utils::merge_schema},
    optimizer::AnalyzerRule,
};

use super::floats::type_of;
use crate::{
    match_recognize::AnalyzedMatch,
    tree::{LogicalTree as _, Tree as _},
};

/// The functions whose result depends on the order of their arguments' values.
const ORDERING: [&str; 4] = ["min", "max", "greatest", "least"];

/// The analyzer rule that refuses such plans. It runs before type coercion.
#[derive(Debug)]
pub struct IntervalOrder;

impl AnalyzerRule for IntervalOrder {
    fn name(&self) -> &str {
        "interval_order"
    }

    fn analyze(&self, plan: LogicalPlan, _: &ConfigOptions) -> Result<LogicalPlan> {
        plan.visit_plans(|node| {
            let check = |values: &[&Expr]| match union(values.iter().map(|value| of_expr(value, node))) {
                Units { has_months: true, has_days: true } => plan_err!(
                    "an interval of months or years cannot be compared with one of days or less; add the \
                     interval to a timestamp instead, as in `b > a + INTERVAL '1' MONTH`"
                ),
                _ => Ok(TreeNodeRecursion::Continue),
            };
            node.visit_expressions(|expr| {
                if let LogicalPlan::Sort(_) = node {
                    check(&[expr])?;
                }
                expr.apply(|part| {
                    compared(part).iter().try_fold(TreeNodeRecursion::Continue, |_, values| check(values))
                })
            })
        })?;
        Ok(plan)
    }
}

/// Returns the groups of operands whose values are compared with each other.
fn compared(expr: &Expr) -> Vec<Vec<&Expr>> {
    match expr {
        Expr::BinaryExpr(binary) if binary.op.negate().is_some() => vec![vec![&binary.left, &binary.right]],
        Expr::Between(test) => vec![vec![&test.expr, &test.low, &test.high]],
        Expr::InList(test) => vec![test.list.iter().chain([&*test.expr]).collect()],
        Expr::ScalarFunction(call) if ORDERING.contains(&call.name()) => vec![call.args.iter().collect()],
        Expr::AggregateFunction(call) => {
            let arguments = call.params.args.iter().filter(|_| ORDERING.contains(&call.func.name()));
            arguments.chain(call.params.order_by.iter().map(|key| &key.expr)).map(|it| vec![it]).collect()
        }
        Expr::WindowFunction(call) => {
            let arguments = call.params.args.iter().filter(|_| ORDERING.contains(&call.fun.name()));
            arguments.chain(call.params.order_by.iter().map(|key| &key.expr)).map(|it| vec![it]).collect()
        }
        _ => Vec::new(),
    }
}

/// What the values of an interval expression may hold.
#[derive(Clone, Copy, Default)]
struct Units {
    has_months: bool,
    has_days: bool,
}

impl BitOr for Units {
    type Output = Self;

    fn bitor(self, other: Self) -> Self {
        Self { has_months: self.has_months || other.has_months, has_days: self.has_days || other.has_days }
    }
}

fn union(units: impl IntoIterator<Item = Units>) -> Units {
    units.into_iter().fold(Units::default(), Units::bitor)
}

/// Traces an expression of `node` to the literals and differences of timestamps that it is made of.
fn of_expr(expr: &Expr, node: &LogicalPlan) -> Units {
    let inputs = node.inputs();
    let data_type = match inputs[..] {
        [input] => type_of(expr, input.schema()),
        // Merging the schemas costs as much as all columns of a join.
        _ if let Expr::Column(column) = expr
            && let Some(input) = inputs.iter().find(|it| it.schema().has_column(column)) =>
        {
            type_of(expr, input.schema())
        }
        _ => type_of(expr, &merge_schema(&inputs)),
    };
    match (expr, data_type) {
        (_, DataType::Duration(_)) => Units { has_months: false, has_days: true },
        (Expr::Literal(ScalarValue::IntervalMonthDayNano(Some(it)), _), _) => {
            Units { has_months: it.months != 0, has_days: it.days != 0 || it.nanoseconds != 0 }
        }
        (Expr::Column(column), DataType::Interval(_)) => union(
            inputs.iter().filter_map(|it| Some(of_column(it, it.schema().maybe_index_of_column(column)?))),
        ),
        (_, DataType::Interval(_)) => {
            let mut units = Units::default();
            let _cannot_fail = expr.apply_children(|child| {
                units = units | of_expr(child, node);
                Ok(TreeNodeRecursion::Continue)
            });
            units
        }
        _ => Units::default(),
    }
}

fn of_column(plan: &LogicalPlan, index: usize) -> Units {
    match plan {
        LogicalPlan::Projection(projection) => of_expr(&projection.expr[index], plan),
        LogicalPlan::Values(values) => union(values.values.iter().map(|row| of_expr(&row[index], plan))),
        LogicalPlan::Union(_) | LogicalPlan::SubqueryAlias(_) => {
            union(plan.inputs().into_iter().map(|input| of_column(input, index)))
        }
        LogicalPlan::Extension(extension)
            if let Some(matches) = extension.node.as_any().downcast_ref::<AnalyzedMatch>() =>
        {
            union(matches.source_of(index).map(|source| of_column(&matches.input, source)))
        }
        _ => {
            let column = plan.schema().qualified_field(index).into();
            let name = plan.schema().field(index).name();
            let computed = plan.expressions().into_iter().find(|it| it.schema_name().to_string() == *name);
            of_expr(&computed.unwrap_or(Expr::Column(column)), plan)
        }
    }
}
