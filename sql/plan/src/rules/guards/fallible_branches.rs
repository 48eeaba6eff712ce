//! Rewrites the expressions whose simplified form would evaluate a [fallible](crate::fallible) part before the
//! condition that guards it.

use datafusion::{
    arrow::datatypes::DataType,
    common::{
        DFSchema, Result,
        tree_node::{Transformed, TreeNodeRecursion},
    },
    logical_expr::{
        BinaryExpr, Case, Expr, ExprSchemable as _, LogicalPlan, Operator,
        expr_rewriter::NamePreserver,
        lit,
        utils::{conjunction, merge_schema, split_conjunction},
    },
};

use super::fallible_filters::is_plain;
use crate::{
    fallible::is_fallible,
    functions::user::calls_user,
    tree::{LogicalTree as _, Tree as _},
};

/// Rewrites the expressions of one node. A second run changes nothing.
pub(super) fn keep_order(node: LogicalPlan) -> Result<Transformed<LogicalPlan>> {
    use LogicalPlan::{Aggregate, Filter, Join, Projection, Sort, Window};
    let mut has_branches = false;
    node.visit_expressions(|expr| {
        has_branches |= expr.exists(|part| {
            Ok(matches!(part, Expr::Case(_) | Expr::BinaryExpr(BinaryExpr { op: Operator::Or, .. })))
        })?;
        Ok(TreeNodeRecursion::Continue)
    })?;
    if !has_branches
        || !matches!(node, Aggregate(_) | Filter(_) | Join(_) | Projection(_) | Sort(_) | Window(_))
    {
        return Ok(Transformed::no(node));
    }
    let schema = merge_schema(&node.inputs());
    let names = NamePreserver::new(&node);
    let rewrite = |expr: Expr| -> Result<Transformed<Expr>> {
        let name = names.save(&expr);
        let rewritten = expr.transform_up(|part| Ok(rewrite_part(part, &schema)))?;
        Ok(rewritten.update_data(|expr| name.restore(expr)))
    };
    node.rewrite_expressions(|expr| match expr {
        Expr::GroupingSet(_) => expr.map_children(rewrite),
        _ => rewrite(expr),
    })
}

fn rewrite_part(expr: Expr, schema: &DFSchema) -> Transformed<Expr> {
    let rewritten = match &expr {
        Expr::Case(case) if case.expr.is_none() && may_test_too_early(case, schema) => {
            Some(Expr::Case(Case { expr: Some(Box::new(lit(true))), ..case.clone() }))
        }
        Expr::BinaryExpr(BinaryExpr { left, op: Operator::Or, right }) => ordered_or(left, right, schema),
        _ => None,
    };
    rewritten.map_or(Transformed::no(expr), Transformed::yes)
}

/// The second `WHEN` becomes `second AND NOT first` in a `CASE` of booleans, or of constants that is compared
/// with a constant. A condition that two results share moves before every `WHEN`.
/// The simplifier leaves `CASE TRUE WHEN ...` alone.
fn may_test_too_early(case: &Case, schema: &DFSchema) -> bool {
    let is_simplified =
        |then: &Expr| !then.any_column_refs() || matches!(then.get_type(schema), Ok(DataType::Boolean));
    let results = case.when_then_expr.iter().map(|(_, then)| then).chain(&case.else_expr);
    case.when_then_expr.iter().all(|(_, then)| is_simplified(then))
        && (case.when_then_expr.iter().skip(1).any(|(when, _)| is_fallible(when, schema))
            || results.filter(|result| is_fallible(result, schema)).count() > 1)
}

/// Rewrites an `OR` whose sides share a condition that may fail, which the simplifier would put first.
fn ordered_or(left: &Expr, right: &Expr, schema: &DFSchema) -> Option<Expr> {
    common_condition_last(left, right, schema)
        .or_else(|| common_key_after_guards(left, right, schema))
        .or_else(|| common_conditions_in_place(left, right, schema))
}

/// Turns `a AND x AND y OR b AND x AND z` into `(a OR b) AND x AND (a AND y OR b AND z)`, so that a join can
/// still take `x` as a key.
fn common_key_after_guards(left: &Expr, right: &Expr, schema: &DFSchema) -> Option<Expr> {
    let of_left = split_conjunction(left);
    let of_right = split_conjunction(right);
    let keys = of_left.iter().copied().filter(|operand| may_be_key(operand) && of_right.contains(operand));
    keys.filter(|key| is_plain(key) && is_fallible(key, schema)).find_map(|key| {
        let (left_guard, left_rest) = guard_and_rest(&of_left, key)?;
        let (right_guard, right_rest) = guard_and_rest(&of_right, key)?;
        let either =
            |left: Expr, right: Expr| ordered_or(&left, &right, schema).unwrap_or_else(|| left.or(right));
        (left_guard != right_guard)
            .then(|| either(left_guard, right_guard).and(key.clone()).and(either(left_rest, right_rest)))
    })
}

/// Returns the operands before `key`, if they can be evaluated twice, and all operands but `key`.
fn guard_and_rest(operands: &[&Expr], key: &Expr) -> Option<(Expr, Expr)> {
    let guard = conjunction(operands.iter().copied().take_while(|operand| *operand != key).cloned());
    let rest = conjunction(operands.iter().copied().filter(|operand| *operand != key).cloned());
    guard.filter(|guard| is_plain(guard) && !calls_user(guard)).zip(rest)
}

/// Wraps the second `x` of `a AND x AND y OR b AND x AND z` in a `CASE`, so that the two differ.
fn common_conditions_in_place(left: &Expr, right: &Expr, schema: &DFSchema) -> Option<Expr> {
    let of_left = split_conjunction(left);
    let of_right = split_conjunction(right);
    // Conditions that precede every guard may move.
    let unguarded = of_right.iter().position(|operand| !of_left.contains(operand))?;
    let mut operands: Vec<Expr> = of_right.into_iter().cloned().collect();
    let mut is_changed = false;
    for operand in &mut operands[unguarded..] {
        if of_left.contains(&&*operand)
            && !may_be_key(operand)
            && is_plain(operand)
            && is_fallible(operand, schema)
        {
            *operand = branch_on(operand.clone(), vec![(true, lit(true)), (false, lit(false))], None);
            is_changed = true;
        }
    }
    conjunction(operands).filter(|_| is_changed).map(|right| left.clone().or(right))
}

/// Turns `a AND x OR b AND x` into `(a OR b) AND x`.
fn common_condition_last(left: &Expr, right: &Expr, schema: &DFSchema) -> Option<Expr> {
    let (left, common) = split_last_fallible(left, schema)?;
    let (right, _) =
        split_last_fallible(right, schema).filter(|(_, last)| *last == common && is_plain(last))?;
    let guard = ordered_or(&left, &right, schema).unwrap_or_else(|| left.or(right));
    Some(guard.and(common.clone()))
}

/// Returns whether a join could take the condition as a key.
pub(super) fn may_be_key(condition: &Expr) -> bool {
    matches!(condition, Expr::BinaryExpr(test)
        if matches!(test.op, Operator::Eq | Operator::IsNotDistinctFrom)
            && test.left.any_column_refs()
            && test.right.any_column_refs())
}

/// Returns `CASE condition WHEN TRUE THEN ...`, which the simplifier does not turn into `AND` and `OR`.
pub(super) fn branch_on(condition: Expr, branches: Vec<(bool, Expr)>, otherwise: Option<Expr>) -> Expr {
    let branches = branches.into_iter().map(|(truth, value)| (Box::new(lit(truth)), Box::new(value)));
    Expr::Case(Case::new(Some(Box::new(condition)), branches.collect(), otherwise.map(Box::new)))
}

/// Returns the other operands of an `AND`, and the last one that may fail.
fn split_last_fallible<'a>(expr: &'a Expr, schema: &DFSchema) -> Option<(Expr, &'a Expr)> {
    let mut operands = split_conjunction(expr);
    if operands.len() < 2 {
        return None;
    }
    let at = operands.iter().rposition(|operand| is_fallible(operand, schema))?;
    let last = operands.remove(at);
    Some((conjunction(operands.into_iter().cloned())?, last))
}
