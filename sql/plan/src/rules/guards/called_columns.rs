//! Computes a column that calls a user's function once, although a filter reads it too.
//!
//! Filter pushdown would copy the call, so it leaves such a filter above the projection. [`CalledColumns`] then
//! moves the other columns above the filter, which may be their guard:
//! `SELECT ok(s) AS a, parse(s) AS b ... WHERE a` computes `a`, filters, and computes `b`.

use std::{collections::HashMap, iter::successors, mem::take, sync::Arc};

use datafusion::{
    common::{
        Column, DFSchema, JoinType, Result,
        tree_node::{Transformed, TransformedResult as _, TreeNodeRecursion},
    },
    logical_expr::{
        Expr, Filter, LogicalPlan, Projection, build_join_schema, ident, utils::split_conjunction_owned,
    },
    optimizer::{OptimizerConfig, OptimizerRule},
};

use super::{
    fallible_branches::may_be_key,
    fallible_filters::{is_plain, reads_both_sides},
};
use crate::{
    bare_expr::unaliased,
    functions::user::{LazyColumns, append_column, calls_user},
    tree::{LogicalTree as _, Tree as _},
};

/// Starts the names of the columns that this rule has placed. A later pass leaves them where they are.
const PLACED: &str = "__once";

/// Must run after `optimize_projections`, so that a column that only one condition reads becomes part of it.
#[derive(Debug)]
pub struct CalledColumns;

impl OptimizerRule for CalledColumns {
    fn name(&self) -> &str {
        "called_columns"
    }

    fn rewrite(&self, plan: LogicalPlan, _: &dyn OptimizerConfig) -> Result<Transformed<LogicalPlan>> {
        // `reorder` walks all the steps below each node.
        let mut has_call = false;
        plan.visit_plans(|node| {
            has_call |= definitions(node).iter().any(calls_user);
            Ok(TreeNodeRecursion::Continue)
        })?;
        if !has_call {
            return Ok(Transformed::no(plan));
        }
        let plan = plan.rewrite_plans_down(|node| {
            let reordered = reorder(&node)?;
            Ok(reordered.map_or(Transformed::no(node), Transformed::yes))
        })?;
        if !plan.transformed {
            return Ok(plan);
        }
        // A column may have become nullable.
        plan.data.rewrite_plans_up(|node| node.recompute_schema().map(Transformed::yes))
    }
}

/// Returns whether pushing the condition below `node` would copy a call of a user's function.
pub(super) fn copies_call(condition: &Expr, node: &LogicalPlan) -> bool {
    positions(condition, node).into_iter().filter_map(|at| definitions(node).get(at)).any(calls_user)
}

/// Returns whether the condition depends on a column whose definition passes `test`. Stops at joins.
pub(super) fn depends_on(condition: &Expr, plan: &LogicalPlan, test: fn(&Expr, &DFSchema) -> bool) -> bool {
    has_definition(plan, positions(condition, plan), test)
}

/// Returns whether any of the conditions [depends on](depends_on) a call of a user's function, in one walk.
pub(super) fn any_depends_on_call(conditions: &[Expr], plan: &LogicalPlan) -> bool {
    let read = conditions.iter().flat_map(|condition| positions(condition, plan)).collect();
    has_definition(plan, read, |value, _| calls_user(value))
}

fn has_definition(node: &LogicalPlan, mut read: Vec<usize>, test: fn(&Expr, &DFSchema) -> bool) -> bool {
    if read.is_empty() {
        return false;
    }
    read.sort_unstable();
    read.dedup();
    node.inputs().into_iter().any(|input| match node {
        LogicalPlan::Filter(_) | LogicalPlan::SubqueryAlias(_) | LogicalPlan::Union(_) => {
            has_definition(input, read.clone(), test)
        }
        LogicalPlan::Projection(_) | LogicalPlan::Aggregate(_) => {
            let values: Vec<&Expr> = read.iter().filter_map(|at| definitions(node).get(*at)).collect();
            values.iter().any(|value| test(value, input.schema()))
                || has_definition(input, values.iter().flat_map(|it| positions(it, input)).collect(), test)
        }
        _ => false,
    })
}

/// Makes the keys that call users' functions columns of an aggregation's input, if a condition reads one. It
/// can then pass the aggregation. Does the same for the keys of a cross product.
pub(super) fn with_key_columns(node: &LogicalPlan, conditions: &[Expr]) -> Result<LogicalPlan> {
    if let Some(projection) = with_side_columns(node, conditions)? {
        return Ok(projection);
    }
    let LogicalPlan::Aggregate(aggregate) = node else { return Ok(node.clone()) };
    // A window aggregation is recognized by its keys and its input.
    if !conditions.iter().any(|condition| copies_call(condition, node))
        || node.exists(|below| Ok(is_extension(below, "WindowTableFunction")))?
    {
        return Ok(node.clone());
    }
    let mut aggregate = aggregate.clone();
    for (key, output) in aggregate.group_expr.iter_mut().zip(node.schema().columns()) {
        if calls_user(key) {
            let name = unused_prefix("__key", aggregate.input.schema());
            let rows = LogicalPlan::clone(&aggregate.input);
            aggregate.input = Arc::new(append_column(rows, unaliased(key).clone().alias(&name))?);
            *key = ident(name).alias_qualified(output.relation, output.name);
        }
    }
    Ok(LogicalPlan::Aggregate(aggregate))
}

/// Moves calls from a projection to the sides of the cross product below it, if they hold back a condition that
/// would be its key.
fn with_side_columns(node: &LogicalPlan, conditions: &[Expr]) -> Result<Option<LogicalPlan>> {
    let LogicalPlan::Projection(projection) = node else { return Ok(None) };
    let LogicalPlan::Join(join) = projection.input.as_ref() else { return Ok(None) };
    // These joins are recognized by their right input.
    let is_lateral = |below: &LogicalPlan| {
        Ok(is_extension(below, "AsOf")
            || is_extension(below, "TableFunction")
            || matches!(below, LogicalPlan::Subquery(_)))
    };
    if join.join_type != JoinType::Inner || !join.on.is_empty() || join.right.as_ref().exists(is_lateral)? {
        return Ok(None);
    }
    let definition =
        |it: &Column| node.schema().maybe_index_of_column(it).map(|at| projection.expr[at].clone());
    let last_key = conditions.iter().rposition(|condition| {
        may_be_key(condition)
            && replace(condition.clone(), &definition).is_ok_and(|it| reads_both_sides(join, &it))
    });
    let Some(last_key) = last_key else { return Ok(None) };
    let read: Vec<usize> = conditions[..=last_key].iter().flat_map(|it| positions(it, node)).collect();
    let mut join = join.clone();
    let mut projection = projection.clone();
    for (at, (value, output)) in projection.expr.iter_mut().zip(node.schema().columns()).enumerate() {
        if read.contains(&at) && calls_user(value) && is_plain(value) && !reads_both_sides(&join, value) {
            let name = unused_prefix("__key", &join.schema);
            let side =
                if positions(value, &join.right).is_empty() { &mut join.left } else { &mut join.right };
            *side = Arc::new(append_column(LogicalPlan::clone(side), unaliased(value).clone().alias(&name))?);
            join.schema =
                Arc::new(build_join_schema(join.left.schema(), join.right.schema(), &JoinType::Inner)?);
            *value = ident(name).alias_qualified(output.relation, output.name);
        }
    }
    projection.input = Arc::new(LogicalPlan::Join(join));
    Ok(Some(LogicalPlan::Projection(projection)))
}

/// Returns the expressions that filter pushdown puts in the place of the node's first columns.
fn definitions(node: &LogicalPlan) -> &[Expr] {
    match node {
        LogicalPlan::Projection(it) => &it.expr,
        LogicalPlan::Aggregate(it) if !matches!(it.group_expr[..], [Expr::GroupingSet(_)]) => &it.group_expr,
        _ => &[],
    }
}

fn positions(expr: &Expr, input: &LogicalPlan) -> Vec<usize> {
    expr.column_refs().into_iter().filter_map(|it| input.schema().maybe_index_of_column(it)).collect()
}

/// Rewrites the filters, projections and aliases at the top of the plan, if a filter is above a call.
fn reorder(top: &LogicalPlan) -> Result<Option<LogicalPlan>> {
    let nodes: Vec<&LogicalPlan> = successors(Some(top), |node| input_of_step(node)).collect();
    let Some((&rows, steps)) = nodes.split_last() else { return Ok(None) };
    let mut filtered = steps.iter().skip_while(|step| !matches!(step, LogicalPlan::Filter(_)));
    // A lookup or temporal join takes the steps above its table apart.
    if !filtered.any(|step| definitions(step).iter().any(calls_user)) || is_extension(rows, "AsOf") {
        return Ok(None);
    }
    let outputs = rows.schema().columns().into_iter().map(Expr::Column).collect();
    let mut calc = Calc { values: Vec::new(), conditions: Vec::new(), outputs };
    for step in steps.iter().rev() {
        calc.add(step)?;
    }
    calc.build(rows.clone(), top.schema()).map(Some)
}

fn input_of_step(node: &LogicalPlan) -> Option<&LogicalPlan> {
    match node {
        LogicalPlan::SubqueryAlias(it) => Some(it.input.as_ref()),
        LogicalPlan::Filter(it) if can_move(&it.predicate) => Some(it.input.as_ref()),
        LogicalPlan::Projection(it) if it.expr.iter().all(can_move) => Some(it.input.as_ref()),
        _ => None,
    }
}

/// A correlated subquery needs the names of the outer columns. Metadata keeps a lambda in its projection.
fn can_move(expr: &Expr) -> bool {
    let is_fixed = expr.exists(|part| {
        Ok(match part {
            Expr::Alias(alias) => alias.name.starts_with(PLACED) || alias.metadata.is_some(),
            Expr::ScalarSubquery(scalar) => !scalar.outer_ref_columns.is_empty(),
            Expr::Exists(_) | Expr::InSubquery(_) | Expr::SetComparison(_) => true,
            other => matches!(other, Expr::OuterReferenceColumn(..)),
        })
    });
    !is_fixed.unwrap_or(true)
}

/// Consecutive filters and projections. All expressions read the input's columns and `values`.
struct Calc {
    values: Vec<(Column, Expr)>,
    conditions: Vec<Expr>,
    outputs: Vec<Expr>,
}

impl Calc {
    fn add(&mut self, step: &LogicalPlan) -> Result<()> {
        let inputs = self.outputs.clone();
        let lower = |expr: &Expr, input: &DFSchema| {
            replace(unaliased(expr).clone(), &|it| {
                input.maybe_index_of_column(it).map(|at| inputs[at].clone())
            })
        };
        if let LogicalPlan::Filter(filter) = step {
            self.conditions.extend(split_conjunction_owned(lower(&filter.predicate, filter.input.schema())?));
        } else if let LogicalPlan::Projection(projection) = step {
            self.outputs.clear();
            for expr in &projection.expr {
                let mut value = lower(expr, projection.input.schema())?;
                self.name(&mut value);
                self.outputs.push(value);
            }
        }
        Ok(())
    }

    fn name(&mut self, value: &mut Expr) {
        match value {
            Expr::Column(_) | Expr::Literal(..) => {}
            // `exact_comparisons` must find the casts of a comparison's operands.
            Expr::Cast(cast) => self.name(&mut cast.expr),
            _ => {
                let name = Column::new(Some(PLACED), self.values.len().to_string());
                self.values.push((name.clone(), take(value)));
                *value = Expr::Column(name);
            }
        }
    }

    /// Computes each value just before the first condition or output that reads it.
    fn build(&self, mut rows: LogicalPlan, names: &DFSchema) -> Result<LogicalPlan> {
        let mut reads = datafusion::common::HashMap::new();
        for expr in self.values.iter().map(|(_, value)| value).chain(&self.conditions).chain(&self.outputs) {
            expr.add_column_ref_counts(&mut reads);
        }
        let mut lazy = LazyColumns::new(unused_prefix(PLACED, rows.schema()));
        let mut inlined: HashMap<Column, Expr> = HashMap::new();
        for (name, value) in &self.values {
            let value = replace(value.clone(), &|column| inlined.get(column).cloned())?;
            if reads.get(name) == Some(&1) {
                inlined.insert(name.clone(), value);
            } else {
                lazy.define(Expr::Column(name.clone()), value);
            }
        }
        let inline = |expr: &Expr| replace(expr.clone(), &|column| inlined.get(column).cloned());
        for condition in &self.conditions {
            let condition = lazy.resolve(inline(condition)?, true)?;
            rows = LogicalPlan::Filter(match lazy.append_to(rows)? {
                LogicalPlan::Filter(lower) => Filter::try_new(lower.predicate.and(condition), lower.input)?,
                input => Filter::try_new(condition, Arc::new(input))?,
            });
        }
        let mut outputs = Vec::new();
        for (value, name) in self.outputs.iter().zip(names.columns()) {
            let value = lazy.resolve(inline(value)?, false)?;
            let has_name = value.try_as_col() == Some(&name);
            outputs.push(if has_name { value } else { value.alias_qualified(name.relation, name.name) });
        }
        Projection::try_new(outputs, Arc::new(lazy.append_to(rows)?)).map(LogicalPlan::Projection)
    }
}

fn replace(expr: Expr, replacement: &dyn Fn(&Column) -> Option<Expr>) -> Result<Expr> {
    let replaced = expr.transform_up(|part| {
        let value = part.try_as_col().and_then(replacement);
        Ok(value.map_or(Transformed::no(part), Transformed::yes))
    });
    replaced.data()
}

/// Depends only on the input, so that equal subplans stay equal.
fn unused_prefix(start: &str, input: &DFSchema) -> String {
    let is_unused = |prefix: &String| !input.fields().iter().any(|it| it.name().starts_with(prefix.as_str()));
    (0..=input.fields().len()).map(|number| format!("{start}{number}_")).find(is_unused).unwrap_or_default()
}

fn is_extension(node: &LogicalPlan, name: &str) -> bool {
    matches!(node, LogicalPlan::Extension(extension) if extension.node.name() == name)
}
