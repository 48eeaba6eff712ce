//! Keeps a subquery that may fail from the outer rows that `CASE`, `IF`, `COALESCE`, `AND`, `OR` or `FILTER`
//! excludes.
//!
//! As a join, the subquery would be evaluated for all outer rows. So the condition under which it is reached,
//! its guard, becomes a column of those rows. The subquery filters by that column, and so does its domain.

use std::{mem::take, sync::Arc};

use datafusion::{
    common::{
        Column, DFSchema, Result,
        alias::AliasGenerator,
        tree_node::{Transformed, TransformedResult as _},
    },
    functions_aggregate::expr_fn::count,
    logical_expr::{
        BinaryExpr, Case, Expr, LogicalPlan, LogicalPlanBuilder, Operator, Subquery,
        expr_rewriter::NamePreserver,
        lit, scalar_subquery,
        utils::{merge_schema, split_conjunction},
    },
};
use thalweg_plan::{
    functions::relational::single_value,
    tree::{LogicalTree as _, Tree as _},
};

use super::{
    as_window,
    fallible::{may_fail, plan_may_fail},
    outer_references::{self, as_outer},
    prepare::may_have_many_rows,
    pull_up::has_subquery,
};
use crate::bind::{column, columns_of};

const GUARD: &str = "__subquery_guard";

/// Returns whether an outer column is the guard of the subquery that reads it.
pub fn is_guard(column: &Column) -> bool {
    column.name.starts_with(GUARD)
}

/// Returns whether the node has a subquery that may fail, and that only some rows reach.
pub fn are_needed(node: &LogicalPlan) -> bool {
    let is_condition = matches!(node, LogicalPlan::Filter(_) | LogicalPlan::Join(_));
    node.expressions().iter().filter(|expr| has_subquery(expr)).any(|expr| {
        let schema = merge_schema(&node.inputs());
        let parts = if is_condition { split_conjunction(expr) } else { vec![expr] };
        parts.into_iter().any(|part| part.exists(|part| Ok(guards_operand(part, &schema))).unwrap_or(false))
    })
}

/// Adds the guards to the input of a node, and to its subqueries.
pub fn add(
    node: LogicalPlan,
    names: &AliasGenerator,
    uses_windows: bool,
) -> Result<Transformed<LogicalPlan>> {
    use LogicalPlan::{Aggregate, Filter, Projection, Sort, Window};
    if !matches!(node, Aggregate(_) | Filter(_) | Projection(_) | Sort(_) | Window(_)) || !are_needed(&node) {
        return Ok(Transformed::no(node));
    }
    let rows = node.inputs()[0].clone();
    let is_filter = matches!(node, Filter(_));
    if uses_windows && !is_filter && node.expressions().iter().all(|expr| has_only_windows(expr, &rows)) {
        return Ok(Transformed::no(node));
    }
    let mut guards = Guards { rows, names };
    let schema = Arc::clone(node.schema());
    let preserver = NamePreserver::new(&node);
    let is_sort = matches!(node, Sort(_));
    let node = node.rewrite_expressions(|expr| {
        let name = preserver.save(&expr);
        let expr = if is_filter { guards.conjuncts(expr)? } else { guards.value(expr, None)? };
        Ok(Transformed::yes(if is_sort { expr } else { name.restore(expr) }))
    })?;
    let node =
        node.data.map_children(|_| Ok(Transformed::yes(guards.rows.clone())))?.data.recompute_schema()?;
    if node.schema().fields().len() == schema.fields().len() {
        return Ok(Transformed::yes(node));
    }
    LogicalPlanBuilder::from(node).project(columns_of(&schema))?.build().map(Transformed::yes)
}

/// A subquery that becomes a window function computes its value in place, under its condition.
fn has_only_windows(expr: &Expr, rows: &LogicalPlan) -> bool {
    let has_other = expr.exists(|part| match part {
        Expr::ScalarSubquery(scalar) if needs_guard(part, rows.schema()) => {
            Ok(as_window::add(&scalar.subquery, rows, &mut rows.clone(), &AliasGenerator::new())?.is_none())
        }
        _ => Ok(needs_guard(part, rows.schema())),
    });
    !has_other.unwrap_or(true)
}

struct Guards<'a> {
    /// The outer rows, with the columns that have been added so far.
    rows: LogicalPlan,
    names: &'a AliasGenerator,
}

impl Guards<'_> {
    /// The conjuncts of a filter need no guard for each other, because they filter the domain.
    fn conjuncts(&mut self, predicate: Expr) -> Result<Expr> {
        match predicate {
            Expr::BinaryExpr(BinaryExpr { left, op: Operator::And, right }) => {
                Ok(self.conjuncts(*left)?.and(self.conjuncts(*right)?))
            }
            other => self.value(other, None),
        }
    }

    /// Rewrites an expression that is evaluated only where `guard` is true.
    fn value(&mut self, mut expr: Expr, guard: Option<&Expr>) -> Result<Expr> {
        if !guards_operand(&expr, self.rows.schema()) {
            let expr =
                expr.map_children(|operand| self.value(operand, guard).map(Transformed::yes)).data()?;
            return match guard {
                Some(guard) if needs_guard(&expr, self.rows.schema()) => self.subquery(expr, guard),
                _ => Ok(expr),
            };
        }
        match &mut expr {
            Expr::Case(case) => self.case(case, guard)?,
            Expr::BinaryExpr(BinaryExpr { left, op, right }) => {
                let left = self.condition(left, guard)?;
                let undecided = if *op == Operator::Or { left.is_not_true() } else { left.is_not_false() };
                self.branch(right, guard, undecided)?;
            }
            Expr::ScalarFunction(call) => match (call.func.name(), &mut call.args[..]) {
                ("if", [test, then, otherwise]) => {
                    let test = self.condition(test, guard)?;
                    self.branch(then, guard, test.clone())?;
                    self.branch(otherwise, guard, test.is_not_true())?;
                }
                (_, [earlier @ .., last]) => {
                    let mut guard = guard.cloned();
                    for value in earlier {
                        let is_missing = self.condition(value, guard.as_ref())?.is_null();
                        guard = Some(only_if(guard.as_ref(), is_missing));
                    }
                    *last = self.value(take(last), guard.as_ref())?;
                }
                _ => {}
            },
            Expr::AggregateFunction(call) => {
                if let Some(filter) = &mut call.params.filter {
                    let test = self.condition(filter, guard)?;
                    for argument in &mut call.params.args {
                        self.branch(argument, guard, test.clone())?;
                    }
                }
            }
            _ => {}
        }
        Ok(expr)
    }

    fn case(&mut self, case: &mut Case, guard: Option<&Expr>) -> Result<()> {
        let operand = case.expr.as_deref_mut().map(|operand| self.condition(operand, guard)).transpose()?;
        let mut guard = guard.cloned();
        for (when, then) in &mut case.when_then_expr {
            let mut test = self.condition(when, guard.as_ref())?;
            if let Some(operand) = operand.clone() {
                test = operand.eq(test);
            }
            self.branch(then, guard.as_ref(), test.clone())?;
            guard = Some(only_if(guard.as_ref(), test.is_not_true()));
        }
        if let Some(otherwise) = case.else_expr.as_deref_mut() {
            *otherwise = self.value(take(otherwise), guard.as_ref())?;
        }
        Ok(())
    }

    fn branch(&mut self, expr: &mut Expr, guard: Option<&Expr>, test: Expr) -> Result<()> {
        *expr = self.value(take(expr), Some(&only_if(guard, test)))?;
        Ok(())
    }

    /// Rewrites an operand that decides about others, so that it can be read twice, and returns a copy.
    fn condition(&mut self, expr: &mut Expr, guard: Option<&Expr>) -> Result<Expr> {
        *expr = self.value(take(expr), guard)?;
        if expr.is_volatile() || has_subquery(expr) || may_fail(expr, self.rows.schema()) {
            *expr = self.add_column("__subquery_condition", only_if(guard, take(expr)))?;
        }
        Ok(expr.clone())
    }

    fn subquery(&mut self, mut expr: Expr, guard: &Expr) -> Result<Expr> {
        let (operand, subquery) = match &mut expr {
            Expr::ScalarSubquery(scalar) if !needs_domain(scalar) => return self.counted(scalar),
            Expr::ScalarSubquery(scalar) => (None, scalar),
            Expr::Exists(test) => (None, &mut test.subquery),
            Expr::InSubquery(test) => (Some(&mut *test.expr), &mut test.subquery),
            Expr::SetComparison(test) => (Some(&mut *test.expr), &mut test.subquery),
            _ => return Ok(expr),
        };
        if let Some(operand) = operand.filter(|operand| may_fail(operand, self.rows.schema())) {
            *operand = self.add_column("__subquery_operand", only_if(Some(guard), take(operand)))?;
        }
        if needs_domain(subquery) {
            let guard = self.add_column(GUARD, guard.clone().is_true())?;
            let guard = as_outer(guard, self.rows.schema())?;
            subquery.outer_ref_columns.push(guard.clone());
            let rows = LogicalPlanBuilder::new_from_arc(Arc::clone(&subquery.subquery));
            subquery.subquery = Arc::new(rows.filter(guard)?.build()?);
        }
        Ok(expr)
    }

    /// Moves the check for a second row out of an uncorrelated subquery, to where its value is read.
    fn counted(&self, scalar: &Subquery) -> Result<Expr> {
        let rows = || LogicalPlanBuilder::new_from_arc(Arc::clone(&scalar.subquery));
        let first = rows().limit(0, Some(1))?.build()?;
        let size = count(lit(1_i64)).alias(self.names.next("__scalar_rows"));
        let size = rows().aggregate(Vec::<Expr>::new(), [size])?.build()?;
        Ok(single_value(scalar_subquery(Arc::new(first)), scalar_subquery(Arc::new(size))))
    }

    fn add_column(&mut self, prefix: &str, value: Expr) -> Result<Expr> {
        let name = self.names.next(prefix);
        let output = columns_of(self.rows.schema()).chain([value.alias(&name)]);
        self.rows = LogicalPlanBuilder::from(take(&mut self.rows)).project(output)?.build()?;
        Ok(column(&name))
    }
}

/// Returns whether an operand that the expression evaluates only for some rows has a subquery that may fail.
fn guards_operand(expr: &Expr, schema: &DFSchema) -> bool {
    let conditional: Vec<&Expr> = match expr {
        Expr::Case(case) => {
            let parts = case.when_then_expr.iter().flat_map(|(when, then)| [&**when, &**then]);
            parts.skip(1).chain(case.else_expr.as_deref()).collect()
        }
        Expr::BinaryExpr(BinaryExpr { op: Operator::And | Operator::Or, right, .. }) => vec![&**right],
        Expr::ScalarFunction(call) if matches!(call.name(), "if" | "coalesce" | "ifnull") => {
            call.args.iter().skip(1).collect()
        }
        Expr::AggregateFunction(call) if call.params.filter.is_some() => call.params.args.iter().collect(),
        _ => return false,
    };
    conditional
        .into_iter()
        .any(|operand| operand.exists(|part| Ok(needs_guard(part, schema))).unwrap_or(false))
}

fn needs_guard(expr: &Expr, schema: &DFSchema) -> bool {
    match expr {
        Expr::ScalarSubquery(scalar) => {
            let is_uncorrelated = outer_references::of(&scalar.subquery).is_ok_and(|outer| outer.is_empty());
            if is_uncorrelated { may_have_many_rows(&scalar.subquery) } else { needs_domain(scalar) }
        }
        Expr::Exists(test) => needs_domain(&test.subquery),
        Expr::InSubquery(test) => may_fail(&test.expr, schema) || needs_domain(&test.subquery),
        Expr::SetComparison(test) => may_fail(&test.expr, schema) || needs_domain(&test.subquery),
        _ => false,
    }
}

fn needs_domain(subquery: &Subquery) -> bool {
    let outer = outer_references::of(&subquery.subquery).unwrap_or_default();
    !outer.is_empty() && !outer.iter().any(is_guard) && plan_may_fail(&subquery.subquery)
}

/// Unlike `AND`, a `CASE` is sure not to evaluate `value` for the other rows.
fn only_if(guard: Option<&Expr>, value: Expr) -> Expr {
    match guard {
        Some(guard) => Expr::Case(Case::new(None, vec![(Box::new(guard.clone()), Box::new(value))], None)),
        None => value,
    }
}
