//! Prepares the [fallible](crate::fallible) expressions of a plan for the optimizer and the operators.

use datafusion::{
    common::{
        DFSchema, Result, ScalarValue,
        config::ConfigOptions,
        tree_node::{Transformed, TransformedResult as _},
    },
    logical_expr::{
        Expr, LogicalPlan, Operator, binary_expr,
        expr_rewriter::NamePreserver,
        lit,
        utils::{merge_schema, split_conjunction},
    },
    optimizer::AnalyzerRule,
};

use super::{
    fallible_branches::{branch_on, keep_order, may_be_key},
    fallible_filters::is_plain,
    lenient::lenient_copy,
};
use crate::{
    bare_expr::unaliased,
    fallible::is_fallible,
    tree::{LogicalTree as _, Tree as _},
};

/// The most terms of an operand that [`logic_as_case`] repeats. Each level of nesting doubles them.
const REPEATED_TERMS_MAX: usize = 200;

/// Must run after type coercion. A second run changes nothing.
#[derive(Debug)]
pub struct FallibleOperands;

impl AnalyzerRule for FallibleOperands {
    fn name(&self) -> &str {
        "fallible_operands"
    }

    fn analyze(&self, plan: LogicalPlan, _: &ConfigOptions) -> Result<LogicalPlan> {
        let mut is_changed = false;
        let plan = plan.rewrite_plans_up(|node| {
            let node = keep_order(node)?.transform_data(rewrite_node)?;
            is_changed |= node.transformed;
            // A column may have become nullable.
            if is_changed { node.data.recompute_schema().map(Transformed::yes) } else { Ok(node) }
        });
        plan.data()
    }
}

fn rewrite_node(node: LogicalPlan) -> Result<Transformed<LogicalPlan>> {
    let has_join = || node.exists(|below| Ok(matches!(below, LogicalPlan::Join(_))));
    let rewrite: fn(Expr, &DFSchema) -> Result<Transformed<Expr>> = match &node {
        LogicalPlan::Filter(_) if has_join()? => add_lenient_copies,
        LogicalPlan::Join(join) if join.on.is_empty() && !join.null_aware => add_lenient_copies,
        LogicalPlan::Aggregate(groups) if groups.aggr_expr.iter().any(has_clauses) => filter_arguments,
        LogicalPlan::Sort(_) | LogicalPlan::Window(_) => logic_as_case,
        _ => return Ok(Transformed::no(node)),
    };
    let schema = merge_schema(&node.inputs());
    let names = NamePreserver::new(&node);
    node.rewrite_expressions(|expr| {
        if !is_fallible(&expr, &schema) {
            return Ok(Transformed::no(expr));
        }
        let name = names.save(&expr);
        Ok(rewrite(expr, &schema)?.update_data(|expr| name.restore(expr)))
    })
}

/// A fallible condition stays above joins. A copy that is NULL instead of failing drops rows before them.
fn add_lenient_copies(predicate: Expr, schema: &DFSchema) -> Result<Transformed<Expr>> {
    let conditions = split_conjunction(&predicate);
    let mut copies = Vec::new();
    for &condition in &conditions {
        if may_be_key(condition) || !is_plain(condition) || !is_fallible(condition, schema) {
            continue;
        }
        copies.extend(lenient_copy(condition, schema)?.filter(|copy| !conditions.contains(&copy)));
    }
    let has_copies = !copies.is_empty();
    Ok(Transformed::new_transformed(copies.into_iter().fold(predicate, Expr::and), has_copies))
}

/// Returns whether an aggregate call may have `FILTER` or `ORDER BY`.
fn has_clauses(call: &Expr) -> bool {
    let Expr::AggregateFunction(call) = unaliased(call) else { return true };
    call.params.filter.is_some() || !call.params.order_by.is_empty()
}

/// An aggregate computes its arguments before it applies its `FILTER`.
fn filter_arguments(expr: Expr, schema: &DFSchema) -> Result<Transformed<Expr>> {
    expr.transform_up(|mut part| {
        let Expr::AggregateFunction(call) = &mut part else { return Ok(Transformed::no(part)) };
        // DataFusion evaluates the operands of a call with `ORDER BY`.
        let is_sorted = !call.params.order_by.is_empty();
        if is_sorted {
            let sort_keys = call.params.order_by.iter_mut().map(|key| &mut key.expr);
            for value in call.params.args.iter_mut().chain(sort_keys) {
                *value = logic_as_case(std::mem::take(value), schema)?.data;
            }
        }
        let Some(filter) = call.params.filter.as_deref_mut().filter(|filter| !filter.is_volatile()) else {
            return Ok(Transformed::new_transformed(part, is_sorted));
        };
        stop_at_null(filter, schema);
        *filter = logic_as_case(filter.clone(), schema)?.data;
        let sort_keys = call.params.order_by.iter_mut().map(|key| &mut key.expr);
        for value in call.params.args.iter_mut().chain(sort_keys) {
            let is_filtered = matches!(&*value, Expr::Case(found)
                if found.expr.as_deref() == Some(&*filter) && found.else_expr.is_none());
            if !is_filtered && is_fallible(value, schema) {
                *value = branch_on(filter.clone(), vec![(true, value.clone())], None);
            }
        }
        Ok(Transformed::yes(part))
    })
}

/// Does the work of [`short_circuit`](crate::short_circuit) where DataFusion's operators evaluate expressions.
fn logic_as_case(expr: Expr, schema: &DFSchema) -> Result<Transformed<Expr>> {
    let prepared = expr.transform_up(|mut part| {
        match &mut part {
            Expr::Case(case) if case.expr.as_deref().is_none_or(|base| *base == lit(true)) => {
                case.when_then_expr.iter_mut().for_each(|(when, _)| stop_at_null(when, schema));
            }
            Expr::WindowFunction(call) => {
                call.params.filter.iter_mut().for_each(|filter| stop_at_null(filter, schema));
            }
            _ => {}
        }
        Ok(Transformed::yes(part))
    });
    prepared.data()?.transform_up(|part| match part {
        Expr::BinaryExpr(logic)
            if logic.op.is_logic_operator()
                && logic.left.as_literal().is_none()
                && is_small(&logic.right)
                && is_fallible(&logic.right, schema) =>
        {
            let decisive = logic.op == Operator::Or;
            let if_null = binary_expr(lit(ScalarValue::Boolean(None)), logic.op, (*logic.right).clone());
            let branches = vec![(decisive, lit(decisive)), (!decisive, *logic.right)];
            Ok(Transformed::yes(branch_on(*logic.left, branches, Some(if_null))))
        }
        other => Ok(Transformed::no(other)),
    })
}

/// A condition treats NULL as FALSE, so `NULL AND x` does not need `x`.
fn stop_at_null(condition: &mut Expr, schema: &DFSchema) {
    if let Expr::BinaryExpr(logic) = condition
        && logic.op.is_logic_operator()
    {
        stop_at_null(&mut logic.left, schema);
        stop_at_null(&mut logic.right, schema);
        if logic.op == Operator::And && is_small(&logic.right) && is_fallible(&logic.right, schema) {
            *logic.left = std::mem::take(&mut *logic.left).is_true();
        }
    }
}

fn is_small(expr: &Expr) -> bool {
    let mut terms = 0;
    let is_large = expr.exists(|_| {
        terms += 1;
        Ok(terms > REPEATED_TERMS_MAX)
    });
    !is_large.unwrap_or(true)
}
