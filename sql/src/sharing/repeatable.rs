//! Proves that a plan gives the same rows each time it runs, in whatever order its input arrives.
//!
//! Only what is listed here is repeatable, so a new operator or aggregate is shared until it is added. Tables
//! outside databases are taken to have the same rows for each scan of one job.

use datafusion::{
    arrow::datatypes::DataType,
    common::{DFSchema, tree_node::TreeNodeRecursion},
    logical_expr::{
        AggregateUDF, Distinct, Expr, ExprSchemable as _, LogicalPlan, ScalarUDF, Volatility,
        WindowFrameUnits, WindowFunctionDefinition,
    },
};
use thalweg_graph::RuntimeMode;
use thalweg_plan::{
    bare_expr::unaliased,
    functions::{
        temporal::{PROCTIME, for_each_batch},
        user::{ExternalFunction, SqlFunction},
    },
    hinted::HintedNode,
    program::ProgramNode,
    stream::{ChangelogNormalizeNode, WatermarkNode},
    tree::{LogicalTree as _, Tree as _},
    versions::AsOf,
};

use super::{changing_table, mark::SharedNode};
use crate::window::WindowTableFunction;

/// Returns whether two copies of a bound plan are certain to give the same rows.
pub fn is_repeatable(plan: &LogicalPlan, mode: RuntimeMode) -> bool {
    let search = plan.visit_plans(|node| {
        let mut is_proven = is_repeatable_node(node, mode);
        node.visit_expressions(|expr| {
            is_proven = is_proven && has_repeatable_calls(expr, mode);
            Ok(TreeNodeRecursion::Continue)
        })?;
        Ok(if is_proven { TreeNodeRecursion::Continue } else { TreeNodeRecursion::Stop })
    });
    matches!(search, Ok(TreeNodeRecursion::Continue))
}

/// Returns whether the scalar functions in the expression give the same values for the same row.
pub fn has_repeatable_calls(expr: &Expr, mode: RuntimeMode) -> bool {
    let is_stream = mode == RuntimeMode::Streaming;
    let varies = expr.exists(|part| {
        Ok(match part {
            // Processing time is by definition that of the operator that reads it.
            Expr::ScalarFunction(call) if is_stream && call.name() == PROCTIME => false,
            Expr::ScalarFunction(call) => {
                !is_pure_builtin(&call.func) || is_stream && for_each_batch(part).is_some()
            }
            _ => false,
        })
    });
    matches!(varies, Ok(false))
}

/// Returns whether an aggregate with the `result` type gives the same value for every order of its rows.
pub fn ignores_order(function: &AggregateUDF, result: &DataType) -> bool {
    ExternalFunction::of_aggregate(function).is_none()
        && match function.name() {
            "count" | "min" | "max" | "grouping" | "bool_and" | "bool_or" | "approx_distinct" => true,
            "sum" | "avg" => !result.is_floating(),
            _ => false,
        }
}

/// A user's function counts as deterministic unless its author says otherwise, which proves nothing.
fn is_pure_builtin(function: &ScalarUDF) -> bool {
    function.signature().volatility != Volatility::Volatile
        && ExternalFunction::of_scalar(function).is_none()
        && function.inner().downcast_ref::<SqlFunction>().is_none()
}

fn is_repeatable_node(node: &LogicalPlan, mode: RuntimeMode) -> bool {
    match node {
        LogicalPlan::TableScan(scan) => !changing_table::is_marked(scan),
        LogicalPlan::Values(_)
        | LogicalPlan::EmptyRelation(_)
        | LogicalPlan::Projection(_)
        | LogicalPlan::Filter(_)
        | LogicalPlan::Join(_)
        | LogicalPlan::Union(_)
        | LogicalPlan::Unnest(_)
        | LogicalPlan::Distinct(Distinct::All(_))
        | LogicalPlan::RecursiveQuery(_)
        | LogicalPlan::Subquery(_)
        | LogicalPlan::SubqueryAlias(_) => true,
        LogicalPlan::Sort(sort) => sort.fetch.is_none(),
        LogicalPlan::Aggregate(it) => {
            it.aggr_expr.iter().all(|call| call_ignores_order(call, it.input.schema()))
        }
        LogicalPlan::Window(it) => {
            it.window_expr.iter().all(|call| call_ignores_order(call, it.input.schema()))
        }
        LogicalPlan::Extension(extension) => {
            let node = extension.node.as_any();
            node.is::<SharedNode>()
                || node.is::<HintedNode>()
                || node.is::<WatermarkNode>()
                || node.is::<ChangelogNormalizeNode>()
                || node.is::<WindowTableFunction>()
                // A program's operator runs once however many plans read it.
                || node.is::<ProgramNode>()
                // In a stream, a lookup finds what the table has at that moment.
                || node.is::<AsOf>() && mode == RuntimeMode::Batch
        }
        _ => false,
    }
}

fn call_ignores_order(call: &Expr, input: &DFSchema) -> bool {
    let Ok(result) = call.get_type(input) else { return false };
    match unaliased(call) {
        Expr::AggregateFunction(call) => ignores_order(&call.func, &result),
        Expr::WindowFunction(call) => match &call.fun {
            WindowFunctionDefinition::WindowUDF(function) => {
                matches!(function.name(), "rank" | "dense_rank" | "percent_rank" | "cume_dist")
            }
            WindowFunctionDefinition::AggregateUDF(function) => {
                let frame = &call.params.window_frame;
                let has_all_ties = frame.units != WindowFrameUnits::Rows
                    || frame.start_bound.is_unbounded() && frame.end_bound.is_unbounded();
                has_all_ties && ignores_order(function, &result)
            }
        },
        _ => false,
    }
}
