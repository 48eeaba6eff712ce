//! Finds the subqueries whose predicates cannot be pulled up, and connects their domain to the outer rows.

use std::{collections::BTreeSet, sync::Arc};

use datafusion::{
    common::{
        Column, ExprSchema as _, JoinType, Result,
        alias::AliasGenerator,
        tree_node::{Transformed, TransformedResult as _, TreeNodeRecursion},
    },
    execution::SessionState,
    functions_aggregate::expr_fn::count,
    logical_expr::{
        Expr, Join, LogicalPlan, LogicalPlanBuilder, Sort, Subquery, check_subquery_expr,
        expr_rewriter::strip_outer_reference,
        lit,
        utils::{conjunction, split_conjunction},
    },
};
use thalweg_graph::{RuntimeMode, sql_error::SqlErrorCode};
use thalweg_plan::{
    functions::{aggregate::min_max, relational::single_value},
    tree::{LogicalTree as _, Tree as _},
};

use super::{
    as_window,
    domain::{self, same, unsupported},
    fallible::may_fail_above_correlation,
    guards, join_conditions, outer_references,
    prepare::may_have_many_rows,
    pull_up::{self, Usage, has_subquery},
};
use crate::{
    bind::{column, columns_of, copies, mark_joins::lift_subqueries},
    error::PlanError,
};

/// As an extension of the session's configuration, keeps subqueries from becoming window functions.
pub struct PairwiseSubqueries;

/// Keeps the subqueries that may fail from the outer rows that do not reach them. Must run before `prepare`.
pub fn add_guards(
    plan: LogicalPlan,
    state: &SessionState,
    mode: RuntimeMode,
) -> Result<Transformed<LogicalPlan>> {
    let names = &state.execution_props().alias_generator;
    plan.rewrite_plans_down(|node| {
        if !guards::are_needed(&node) {
            return Ok(Transformed::no(node));
        }
        let node = match node {
            LogicalPlan::Sort(sort) => expose_sort_inputs(sort)?,
            other => lift_subqueries(other, has_subquery)?,
        };
        node.transform_data(|node| guards::add(node, names, uses_windows(state, mode)))
    })
}

fn uses_windows(state: &SessionState, mode: RuntimeMode) -> bool {
    mode == RuntimeMode::Batch && state.config().get_extension::<PairwiseSubqueries>().is_none()
}

/// Leaves only subqueries whose predicates can be pulled up. If the plan changes, it must be analyzed again
/// to update its schemas.
pub fn rewrite(
    plan: LogicalPlan,
    state: &SessionState,
    mode: RuntimeMode,
    is_legacy: bool,
) -> Result<Transformed<LogicalPlan>> {
    let rewriter = Rewriter {
        names: &state.execution_props().alias_generator,
        state,
        mode,
        is_legacy,
        uses_windows: uses_windows(state, mode),
        is_one_process: state.config_options().optimizer.enable_physical_uncorrelated_scalar_subquery,
    };
    // Top-down, so that by its turn a nested subquery reads only the rows directly around it.
    plan.rewrite_plans_down(|node| {
        let node = match node {
            LogicalPlan::Join(join) => rewriter.join(join)?,
            LogicalPlan::Sort(sort) => expose_sort_inputs(sort)?,
            other => Transformed::no(other),
        };
        node.transform_data(|node| rewriter.expressions(copies::mark_outer_rows(node, state, mode)?))
    })
}

struct Rewriter<'a> {
    names: &'a AliasGenerator,
    state: &'a SessionState,
    mode: RuntimeMode,
    /// Whether the plan must fit the state of an earlier release.
    is_legacy: bool,
    /// In a stream, a window function would cost more than a join.
    uses_windows: bool,
    is_one_process: bool,
}

impl Rewriter<'_> {
    fn join(&self, mut join: Join) -> Result<Transformed<LogicalPlan>> {
        if let Some(exposed) = join_conditions::expose_earlier_tables(&join)? {
            return self.join(exposed).data().map(Transformed::yes);
        }
        let needs_guards = !self.is_legacy && guards::are_needed(&LogicalPlan::Join(join.clone()));
        let is_outer = join.join_type != JoinType::Inner && join.on.is_empty();
        if is_outer && (needs_guards || join_conditions::needs_both_sides(&join)?) {
            let (side, read) = join_conditions::domain_of(&join)?;
            let input = if side == 0 { &mut join.left } else { &mut join.right };
            *input = Arc::new(copies::mark_rows(LogicalPlan::clone(input), self.state, self.mode)?);
            let node = LogicalPlan::Join(join.clone());
            let rows = if read.is_empty() { node.inputs()[side].clone() } else { outer_rows(&node, &read)? };
            return join_conditions::split(join, rows, self.names).map(Transformed::yes);
        }
        let lifted = self.lateral(join)?.transform_data(|node| lift_subqueries(node, has_subquery))?;
        if needs_guards {
            lifted.transform_data(|node| guards::add(node, self.names, false))
        } else {
            Ok(lifted)
        }
    }

    fn lateral(&self, join: Join) -> Result<Transformed<LogicalPlan>> {
        if !outer_references::is_lateral(&join.right) {
            return Ok(Transformed::no(LogicalPlan::Join(join)));
        }
        if let Some(projection) = as_projection(&join)? {
            return Ok(Transformed::yes(projection));
        }
        let join = copies::mark_left(join, self.state, self.mode)?;
        let node = LogicalPlan::Join(join.clone());
        let rewrite = |input| match input {
            LogicalPlan::Subquery(subquery) => {
                Ok(self.simplify(subquery, Usage::Lateral, &node)?.update_data(LogicalPlan::Subquery))
            }
            other => Ok(Transformed::no(other)),
        };
        let right = match join.right.as_ref().clone() {
            alias @ LogicalPlan::SubqueryAlias(_) => alias.map_children(rewrite)?,
            subquery => rewrite(subquery)?,
        };
        Ok(right.update_data(|right| LogicalPlan::Join(Join { right: Arc::new(right), ..join })))
    }

    fn expressions(&self, node: LogicalPlan) -> Result<Transformed<LogicalPlan>> {
        if node.inputs().is_empty() || !node.expressions().iter().any(has_subquery) {
            return Ok(Transformed::no(node));
        }
        let mut inputs: Vec<LogicalPlan> = node.inputs().into_iter().cloned().collect();
        let rewritten = outer_references::map_expressions(node.clone(), |expr| {
            self.expression(expr, &node, &mut inputs)
        })?;
        if !rewritten.transformed {
            return Ok(rewritten);
        }
        let mut inputs = inputs.into_iter();
        let joined =
            rewritten.data.map_children(|input| Ok(Transformed::yes(inputs.next().unwrap_or(input))));
        let joined = joined.data()?.recompute_schema()?;
        if joined.schema().fields().len() == node.schema().fields().len() {
            return Ok(Transformed::yes(joined));
        }
        LogicalPlanBuilder::from(joined).project(columns_of(node.schema()))?.build().map(Transformed::yes)
    }

    fn expression(
        &self,
        mut expr: Expr,
        node: &LogicalPlan,
        inputs: &mut [LogicalPlan],
    ) -> Result<Transformed<Expr>> {
        if let Expr::ScalarSubquery(subquery) = &expr
            && self.must_join(&expr, &subquery.subquery, node)?
        {
            return self.join_scalar(&subquery.subquery, node, inputs).map(Transformed::yes);
        }
        let is_filter = matches!(&expr, Expr::InSubquery(test) if !test.negated)
            && matches!(node, LogicalPlan::Filter(filter) if filters_by(&filter.predicate, &expr));
        let (subquery, usage) = match &mut expr {
            Expr::Exists(test) => (&mut test.subquery, Usage::Exists),
            Expr::InSubquery(test) => (&mut test.subquery, Usage::In { is_filter }),
            _ => return Ok(Transformed::no(expr)),
        };
        let simple = self.simplify(subquery.clone(), usage, node)?;
        *subquery = simple.data;
        Ok(Transformed::new_transformed(expr, simple.transformed))
    }

    /// Rewrites a subquery of `node`, if necessary, to one that is correlated only by a filter at its top.
    fn simplify(
        &self,
        subquery: Subquery,
        usage: Usage,
        node: &LogicalPlan,
    ) -> Result<Transformed<Subquery>> {
        let plan = &subquery.subquery;
        let outer = outer_references::of(plan)?;
        if outer.is_empty() || self.can_pull_up(plan, usage, node)? {
            return Ok(Transformed::no(subquery));
        }
        let rows = outer_rows(node, &outer)?;
        let mut references = Vec::new();
        for column in &outer {
            let field = Arc::clone(rows.schema().field_from_column(column)?);
            references.push(Expr::OuterReferenceColumn(field, column.clone()));
        }
        let (keyed, keys) = domain::evaluate(plan, rows, &outer, self.state, self.uses_windows)?;
        let simple = LogicalPlanBuilder::from(keyed)
            .filter(all(keys.into_iter().zip(references.clone()).map(same)))?
            .project(columns_of(plan.schema()))?
            .build()?;
        Ok(Transformed::yes(Subquery {
            subquery: Arc::new(simple),
            outer_ref_columns: references,
            ..subquery
        }))
    }

    fn can_pull_up(&self, subquery: &LogicalPlan, usage: Usage, node: &LogicalPlan) -> Result<bool> {
        input_with(node, &outer_references::of(subquery)?)?;
        // In a stream, a domain could make an append-only result of the other kinds of subquery an updating one.
        let avoids_errors = !self.is_legacy && (self.mode == RuntimeMode::Batch || usage == Usage::Scalar);
        if avoids_errors && may_fail_above_correlation(subquery) {
            return Ok(false);
        }
        pull_up::is_sound(subquery, usage, self.is_legacy)
    }

    /// Returns whether DataFusion cannot be left to plan this scalar subquery.
    fn must_join(&self, expr: &Expr, subquery: &LogicalPlan, node: &LogicalPlan) -> Result<bool> {
        let is_joined = matches!(node, LogicalPlan::Projection(_) | LogicalPlan::Filter(_));
        if !outer_references::of(subquery)?.is_empty() {
            let is_accepted = is_joined
                && !is_searched_for(expr, node)
                && check_subquery_expr(node, subquery, expr).is_ok();
            return Ok(!is_accepted || !self.can_pull_up(subquery, Usage::Scalar, node)?);
        }
        Ok(match self.mode {
            RuntimeMode::Batch if self.is_one_process => false,
            RuntimeMode::Batch => !is_joined || may_have_many_rows(subquery),
            RuntimeMode::Streaming => !is_joined,
        })
    }

    /// Joins a scalar subquery with the input that it reads, and returns the expression for its value.
    fn join_scalar(
        &self,
        subquery: &LogicalPlan,
        node: &LogicalPlan,
        inputs: &mut [LogicalPlan],
    ) -> Result<Expr> {
        let outer = outer_references::of(subquery)?;
        let side = input_with(node, &outer)?;
        // A window would sort even the rows that the filter drops.
        let is_filtered = matches!(node, LogicalPlan::Filter(filter) if !split_conjunction(&filter.predicate).into_iter().all(has_subquery));
        if self.uses_windows
            && !is_filtered
            && let Some(value) = as_window::add(subquery, node.inputs()[side], &mut inputs[side], self.names)?
        {
            return Ok(value);
        }
        let (rows, keys) = match outer.is_empty() {
            true => (subquery.clone(), Vec::new()),
            false => {
                domain::evaluate(subquery, outer_rows(node, &outer)?, &outer, self.state, self.uses_windows)?
            }
        };
        let (name, size) = (self.names.next("__scalar"), self.names.next("__scalar_rows"));
        let (value, rows) =
            (Expr::Column(rows.schema().qualified_field(0).into()), LogicalPlanBuilder::from(rows));
        let (rows, result) = if may_have_many_rows(subquery) {
            let calls = [min_max::max().call(vec![value]).alias(&name), count(lit(1_i64)).alias(&size)];
            (rows.aggregate(keys.clone(), calls)?, single_value(column(&name), column(&size)))
        } else {
            (rows.project(keys.iter().cloned().chain([value.alias(&name)]))?, column(&name))
        };
        let input = &mut inputs[side];
        let condition = all(outer.into_iter().map(Expr::Column).zip(keys).map(same));
        *input = LogicalPlanBuilder::from(input.clone())
            .join_on(rows.build()?, JoinType::Left, [condition])?
            .build()?;
        Ok(result)
    }
}

/// Returns whether `value` is in the left operand of an `IN` subquery, and so ends up in a join condition.
fn is_searched_for(value: &Expr, node: &LogicalPlan) -> bool {
    let searches = |part: &Expr| match part {
        Expr::InSubquery(test) => test.expr.exists(|operand| Ok(operand == value)),
        _ => Ok(false),
    };
    node.expressions().iter().any(|expr| expr.exists(searches).unwrap_or(true))
}

/// Plans `t, LATERAL (SELECT t.a + 1 AS b)` without a join, and so without state.
fn as_projection(join: &Join) -> Result<Option<LogicalPlan>> {
    let LogicalPlan::SubqueryAlias(alias) = &*join.right else { return Ok(None) };
    let LogicalPlan::Subquery(lateral) = &*alias.input else { return Ok(None) };
    let LogicalPlan::Projection(row) = &*lateral.subquery else { return Ok(None) };
    let is_plain = matches!(&*row.input, LogicalPlan::EmptyRelation(empty) if empty.produce_one_row)
        && matches!(join.join_type, JoinType::Inner | JoinType::Left)
        && join.filter.iter().all(|condition| *condition == lit(true))
        && outer_references::of(&lateral.subquery)?.iter().all(|outer| join.left.schema().has_column(outer));
    if !is_plain {
        return Ok(None);
    }
    let added = row.expr.iter().zip(alias.schema.columns()).map(|(value, column)| {
        strip_outer_reference(value.clone().unalias()).alias_qualified(column.relation, column.name)
    });
    let output = columns_of(join.left.schema()).chain(added);
    LogicalPlanBuilder::new_from_arc(Arc::clone(&join.left)).project(output)?.build().map(Some)
}

/// Passes the columns that subqueries in `ORDER BY` read through the select list, if it lacks them.
fn expose_sort_inputs(sort: Sort) -> Result<Transformed<LogicalPlan>> {
    let node = LogicalPlan::Sort(sort.clone());
    let LogicalPlan::Projection(select) = &*sort.input else { return Ok(Transformed::no(node)) };
    let mut missing = BTreeSet::new();
    node.visit_subqueries(|subquery| {
        missing.extend(outer_references::of(subquery)?);
        Ok(TreeNodeRecursion::Continue)
    })?;
    missing.retain(|column| !select.schema.has_column(column) && select.input.schema().has_column(column));
    if missing.is_empty() {
        return Ok(Transformed::no(node));
    }
    let exposed = select.expr.iter().cloned().chain(missing.into_iter().map(Expr::Column));
    let sorted =
        LogicalPlanBuilder::new_from_arc(Arc::clone(&select.input)).project(exposed)?.sort(sort.expr)?;
    sorted.project(columns_of(node.schema()))?.build().map(Transformed::yes)
}

/// Returns the rows from which the domain of a subquery of `node` is taken.
fn outer_rows(node: &LogicalPlan, outer: &[Column]) -> Result<LogicalPlan> {
    let rows = node.inputs()[input_with(node, outer)?];
    if let Some(column) = outer.iter().find(|column| domain::is_volatile(rows, column)) {
        return unsupported(&format!(
            "of this form that reads the non-deterministic column `{}`",
            column.name
        ));
    }
    let rows = domain::repeatable(rows.clone())?;
    let LogicalPlan::Filter(filter) = node else { return Ok(rows) };
    // These include the join conditions of `FROM a, b`.
    let is_plain = |part: &&Expr| !has_subquery(part) && !part.contains_outer() && !part.is_volatile();
    let plain = split_conjunction(&filter.predicate).into_iter().filter(is_plain).cloned();
    LogicalPlanBuilder::from(rows).filter(all(plain))?.build()
}

fn input_with(node: &LogicalPlan, columns: &[Column]) -> Result<usize> {
    if let [input] = node.inputs()[..]
        && let Some(Column { name, .. }) = columns.iter().find(|column| !input.schema().has_column(column))
    {
        let message = format!(
            "a subquery reads `{name}`, which the enclosing query does not have at that point: add it to \
             `GROUP BY`, or use it in an aggregate of the select list or `HAVING`"
        );
        return Err(PlanError::new(SqlErrorCode::Invalid, message).about(name.as_str()).into_datafusion());
    }
    let has_all = |input: &&LogicalPlan| columns.iter().all(|column| input.schema().has_column(column));
    node.inputs()
        .iter()
        .position(has_all)
        .map_or_else(|| unsupported("that reads more than one side of a join"), Ok)
}

/// Returns whether `predicate` uses `test` only as one of its conjuncts.
fn filters_by(predicate: &Expr, test: &Expr) -> bool {
    let mut conjuncts = split_conjunction(predicate);
    conjuncts.retain(|conjunct| conjunct.exists(|part| Ok(part == test)).unwrap_or(true));
    conjuncts == [test]
}

fn all(conditions: impl IntoIterator<Item = Expr>) -> Expr {
    conjunction(conditions).unwrap_or(lit(true))
}
