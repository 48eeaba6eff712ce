//! Marks the plans that binding copies: `WITH` queries, and what the rewrites of subqueries read twice.
//! See [`crate::sharing`].

use std::{
    collections::HashMap,
    sync::{Arc, Mutex, PoisonError},
};

use datafusion::{
    common::{
        DFSchemaRef, Result, plan_err,
        tree_node::{Transformed, TransformedResult as _, TreeNodeRecursion},
    },
    execution::SessionState,
    logical_expr::{Expr, Join, LogicalPlan},
};
use thalweg_graph::{Options, RuntimeMode, job_graph::has_legacy_plan};
use thalweg_plan::{
    recursion::is_work_table,
    tree::{LogicalTree as _, Tree as _},
};

use super::decorrelate::outer_columns;
use crate::sharing::{
    mark::{self, SharedNode},
    repeatable::is_repeatable,
};

/// The ids of the `WITH` queries that a statement has read so far.
///
/// DataFusion clones one plan for each reader. The clones have the same `Arc` as their schema, which tells a
/// query from another one of its name.
#[derive(Debug, Default)]
pub struct WithQueries(Mutex<Vec<(DFSchemaRef, String)>>);

impl WithQueries {
    /// Marks the plan that DataFusion has returned for the name of a `WITH` query.
    pub fn mark(&self, mut plan: LogicalPlan) -> Result<LogicalPlan> {
        if let LogicalPlan::SubqueryAlias(query) = &mut plan
            && is_self_contained(&query.input)?
        {
            query.input = Arc::new(mark::named(self.id(&query.schema), Arc::clone(&query.input))?);
        }
        Ok(plan)
    }

    fn id(&self, schema: &DFSchemaRef) -> String {
        let mut known = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some((_, id)) = known.iter().find(|(other, _)| Arc::ptr_eq(other, schema)) {
            return id.clone();
        }
        let id = mark::new_id();
        known.push((Arc::clone(schema), id.clone()));
        id
    }
}

/// A `WITH` query that reads an outer row cannot be shared. Refuses one with several readers if it draws random
/// values, and warns if its rows only might differ.
pub fn check_correlated(plan: &LogicalPlan, with_names: &[String], mode: RuntimeMode) -> Result<()> {
    plan.visit_plans(|scope| {
        let LogicalPlan::Subquery(scope) = scope else { return Ok(TreeNodeRecursion::Continue) };
        let mut seen: Vec<LogicalPlan> = Vec::new();
        scope.subquery.visit_plans(|node| {
            if let LogicalPlan::SubqueryAlias(query) = node
                && with_names.iter().any(|name| name == query.alias.table())
                && !outer_columns(node)?.is_empty()
            {
                if seen.contains(node) {
                    check_second_reader(node, query.alias.table(), mode)?;
                }
                seen.push(node.clone());
            }
            Ok(TreeNodeRecursion::Continue)
        })
    })?;
    Ok(())
}

fn check_second_reader(query: &LogicalPlan, name: &str, mode: RuntimeMode) -> Result<()> {
    let is_random = query.exists(|node| {
        Ok(node.expressions().iter().any(Expr::is_volatile) && !outer_columns(node)?.is_empty())
    })?;
    if is_random {
        return plan_err!(
            "`WITH` query `{name}` reads an outer row and calls a nondeterministic function, so its readers \
             would get different rows: call the function in a `WITH` query that reads no outer row"
        );
    }
    if !is_repeatable(query, mode) {
        tracing::warn!(
            "`WITH` query `{name}` reads an outer row, so each reader computes it and may get other rows"
        );
    }
    Ok(())
}

/// Marks a plan that is about to be copied, unless it is repeatable. Of a correlated plan, it marks the
/// uncorrelated parts.
pub fn mark_rows(plan: LogicalPlan, state: &SessionState, mode: RuntimeMode) -> Result<LogicalPlan> {
    let options = state.config().get_extension::<Options>().unwrap_or_default();
    let is_legacy = mode == RuntimeMode::Streaming && has_legacy_plan(&options);
    if is_legacy || SharedNode::of(&plan).is_some() || is_repeatable(&plan, mode) {
        return Ok(plan);
    }
    if is_self_contained(&plan)? {
        return Ok(SharedNode::wrap(mark::new_id(), plan));
    }
    mark_inputs(plan, state, mode)
}

/// Marks the inputs of a node that has a correlated subquery, whose domain reads them again.
pub fn mark_outer_rows(node: LogicalPlan, state: &SessionState, mode: RuntimeMode) -> Result<LogicalPlan> {
    let mut is_correlated = false;
    node.visit_subqueries(|subquery| {
        is_correlated |= !outer_columns(subquery)?.is_empty();
        Ok(TreeNodeRecursion::Continue)
    })?;
    if is_correlated { mark_inputs(node, state, mode) } else { Ok(node) }
}

/// Marks the outer rows of a `LATERAL` subquery.
pub fn mark_left(join: Join, state: &SessionState, mode: RuntimeMode) -> Result<Join> {
    let left = mark_rows(LogicalPlan::clone(&join.left), state, mode)?;
    Ok(Join { left: Arc::new(left), ..join })
}

/// Marks the subqueries of `IN`, `ANY` and `ALL`, which are read once for a match and again for NULLs.
pub fn mark_members(plan: LogicalPlan, state: &SessionState, mode: RuntimeMode) -> Result<LogicalPlan> {
    let mark_operand = |mut expr: Expr| -> Result<Transformed<Expr>> {
        let members = match &mut expr {
            Expr::InSubquery(test) => &mut test.subquery.subquery,
            Expr::SetComparison(test) => &mut test.subquery.subquery,
            _ => return Ok(Transformed::no(expr)),
        };
        *members = Arc::new(mark_rows(LogicalPlan::clone(members), state, mode)?);
        Ok(Transformed::yes(expr))
    };
    plan.rewrite_plans_up(|node| node.rewrite_expressions(|expr| expr.transform_up(mark_operand))).data()
}

/// Removes the marks of the plans that no rewrite has copied.
pub fn unmark_single(plan: LogicalPlan) -> Result<LogicalPlan> {
    let mut copies: HashMap<String, usize> = HashMap::new();
    plan.visit_plans(|node| {
        if let Some(shared) = SharedNode::of(node) {
            *copies.entry(shared.id.clone()).or_default() += 1;
        }
        Ok(TreeNodeRecursion::Continue)
    })?;
    if copies.is_empty() { Ok(plan) } else { mark::retain(plan, &|id| copies.get(id) != Some(&1)) }
}

fn mark_inputs(node: LogicalPlan, state: &SessionState, mode: RuntimeMode) -> Result<LogicalPlan> {
    node.map_children(|input| mark_rows(input, state, mode).map(Transformed::yes)).data()
}

/// Returns whether the plan reads neither an outer row nor the previous round of an enclosing recursion.
fn is_self_contained(plan: &LogicalPlan) -> Result<bool> {
    let search = plan.visit_plans(|node| {
        Ok(match node {
            LogicalPlan::RecursiveQuery(_) => TreeNodeRecursion::Jump,
            LogicalPlan::TableScan(scan) if is_work_table(node, scan.table_name.table()) => {
                TreeNodeRecursion::Stop
            }
            _ => TreeNodeRecursion::Continue,
        })
    })?;
    Ok(search != TreeNodeRecursion::Stop && outer_columns(plan)?.is_empty())
}
