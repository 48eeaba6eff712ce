//! Computes a fallible column of a shared query only for the rows that its readers keep. It is NULL in the rows
//! that are there for the readers of other columns.
//!
//! The readers' filters move down the plan as in filter pushdown, but for each column separately.

use std::collections::HashSet;

use datafusion::{
    common::{
        Column, DFSchema, JoinType, Result,
        tree_node::{Transformed, TransformedResult as _, TreeNodeRecursion},
    },
    logical_expr::{
        BinaryExpr, Expr, LogicalPlan, Operator,
        utils::{conjunction, disjunction, split_conjunction},
        when,
    },
};
use thalweg_plan::{
    bare_expr::unaliased,
    fallible::is_fallible,
    hinted::HintedNode,
    tree::{LogicalTree as _, Tree as _},
};

/// A column must have its value in the rows that meet all `conditions`.
pub(super) struct Read {
    pub column: usize,
    pub conditions: Vec<Expr>,
}

impl Read {
    /// Returns a read for each column of `input` in the expression.
    pub fn all_in(expr: &Expr, input: &DFSchema, conditions: &[Expr]) -> Vec<Self> {
        let columns = expr.column_refs().into_iter().filter_map(|column| input.maybe_index_of_column(column));
        columns.map(|column| Self { column, conditions: conditions.to_vec() }).collect()
    }
}

/// Returns the query with its fallible columns computed only for `reads`.
pub(super) fn guard(query: LogicalPlan, reads: Vec<Read>) -> Result<LogicalPlan> {
    let mut correlated = HashSet::new();
    query.visit_plans(|node| {
        node.visit_expressions(|expr| {
            expr.apply(|part| {
                if let Expr::OuterReferenceColumn(_, column) = part {
                    correlated.insert(column.name.clone());
                }
                Ok(TreeNodeRecursion::Continue)
            })
        })
    })?;
    guard_node(query, reads, &correlated).data()
}

/// Returns whether the expression, or a column of `plan` that it reads, may fail.
pub(super) fn depends_on_fallible(expr: &Expr, plan: &LogicalPlan) -> bool {
    is_fallible(expr, plan.schema())
        || Read::all_in(expr, plan.schema(), &[]).iter().any(|read| {
            plan.inputs().into_iter().any(|input| {
                value_of(plan, read.column, input.schema())
                    .is_some_and(|value| depends_on_fallible(&value, input))
            })
        })
}

/// Subqueries read the columns whose names are `correlated`, in any row.
fn guard_node(
    mut plan: LogicalPlan,
    mut reads: Vec<Read>,
    correlated: &HashSet<String>,
) -> Result<Transformed<LogicalPlan>> {
    if !is_supported(&plan) || reads.iter().all(|read| read.conditions.is_empty()) {
        return Ok(Transformed::no(plan));
    }
    for (column, field) in plan.schema().fields().iter().enumerate() {
        if correlated.contains(field.name()) {
            reads.push(Read { column, conditions: Vec::new() });
        }
    }
    let original = plan.clone();
    let mut is_changed = false;
    let mut reads_below = Vec::new();
    for (side, input) in original.inputs().into_iter().enumerate() {
        let schema = input.schema();
        let mut below: Vec<Read> =
            keys_and_conditions(&original).iter().flat_map(|expr| Read::all_in(expr, schema, &[])).collect();
        for at in 0..original.schema().fields().len() {
            let Some(value) = value_of(&original, at, schema) else { continue };
            let mut alternatives: Vec<Vec<Expr>> = Vec::new();
            for read in reads.iter().filter(|read| read.column == at) {
                let conditions = push_down(&original, side, &value, &read.conditions)?;
                if !alternatives.iter().any(|wider| conditions.starts_with(wider)) {
                    below.extend(Read::all_in(&value, schema, &conditions));
                    alternatives.push(conditions);
                }
            }
            let alternatives: Option<Vec<Expr>> = alternatives.into_iter().map(conjunction).collect();
            if let Some(is_read) = alternatives.and_then(disjunction)
                && let Some(computed) = computed_column(&mut plan, at)
                && let Some(guarded) = only_if(value, is_read, input)?
            {
                let (qualifier, field) = original.schema().qualified_field(at);
                *computed = guarded.alias_qualified(qualifier.cloned(), field.name());
                is_changed = true;
            }
        }
        reads_below.push(below);
    }
    let mut reads_below = reads_below.into_iter();
    let plan =
        plan.map_children(|input| guard_node(input, reads_below.next().unwrap_or_default(), correlated))?;
    if is_changed || plan.transformed { plan.data.recompute_schema().map(Transformed::yes) } else { Ok(plan) }
}

fn is_supported(plan: &LogicalPlan) -> bool {
    use LogicalPlan::{Filter, Join, Limit, Projection, Sort, SubqueryAlias, Union, Unnest, Window};
    match plan {
        Filter(_) | Join(_) | Limit(_) | Projection(_) | Sort(_) | SubqueryAlias(_) | Union(_)
        | Unnest(_) | Window(_) => true,
        LogicalPlan::Aggregate(node) => !matches!(node.group_expr[..], [Expr::GroupingSet(_)]),
        LogicalPlan::Extension(extension) => extension.node.as_any().is::<HintedNode>(),
        _ => false,
    }
}

/// Returns an output column as an expression over one input, if it comes from that input.
fn value_of(plan: &LogicalPlan, at: usize, input: &DFSchema) -> Option<Expr> {
    let column = Column::from(plan.schema().qualified_field(at));
    let value = match plan {
        _ if !is_supported(plan) => None,
        LogicalPlan::Projection(node) => node.expr.get(at),
        LogicalPlan::Aggregate(node) => node.group_expr.iter().chain(&node.aggr_expr).nth(at),
        LogicalPlan::Window(node) if at >= input.fields().len() => {
            node.window_expr.get(at - input.fields().len())
        }
        LogicalPlan::Unnest(node) if node.exec_columns.iter().any(|it| it.name == column.name) => None,
        LogicalPlan::SubqueryAlias(_) | LogicalPlan::Union(_) => {
            return Some(Expr::Column(input.qualified_field(at).into()));
        }
        _ => return input.has_column(&column).then_some(Expr::Column(column)),
    };
    value.map(|value| unaliased(value).clone())
}

fn computed_column(plan: &mut LogicalPlan, at: usize) -> Option<&mut Expr> {
    match plan {
        LogicalPlan::Projection(node) => node.expr.get_mut(at),
        LogicalPlan::Aggregate(node) => node.aggr_expr.get_mut(at.checked_sub(node.group_expr.len())?),
        LogicalPlan::Window(node) => {
            node.window_expr.get_mut(at.checked_sub(node.input.schema().fields().len())?)
        }
        _ => None,
    }
}

/// Returns the expressions that the node needs for all rows.
fn keys_and_conditions(plan: &LogicalPlan) -> Vec<Expr> {
    match plan {
        LogicalPlan::Projection(_) => Vec::new(),
        LogicalPlan::Aggregate(node) => node.group_expr.clone(),
        LogicalPlan::Window(node) => {
            node.window_expr.iter().filter_map(partition_keys).flatten().cloned().collect()
        }
        _ => plan.expressions(),
    }
}

fn partition_keys(value: &Expr) -> Option<&[Expr]> {
    let Expr::WindowFunction(call) = unaliased(value) else { return None };
    Some(&call.params.partition_by)
}

/// Returns conditions that the rows of an input meet if they contribute to `value` where `conditions` hold.
fn push_down(plan: &LogicalPlan, side: usize, value: &Expr, conditions: &[Expr]) -> Result<Vec<Expr>> {
    let input = plan.inputs()[side].schema();
    let mut conditions = conditions.to_vec();
    if !matches!(plan, LogicalPlan::Projection(_) | LogicalPlan::SubqueryAlias(_) | LogicalPlan::Union(_)) {
        // Further down, they would get rows that this node or an earlier condition drops.
        conditions.retain(|condition| !is_fallible(condition, plan.schema()));
    }
    for (left, right) in equalities(plan, side) {
        copy_conditions(&mut conditions, left, right)?;
        copy_conditions(&mut conditions, right, left)?;
    }
    let below = |column: &Column| {
        let source = value_of(plan, plan.schema().maybe_index_of_column(column)?, input)?;
        let is_known = !matches!(source, Expr::AggregateFunction(_) | Expr::WindowFunction(_))
            && partition_keys(value).is_none_or(|keys| keys.contains(&source));
        is_known.then_some(source)
    };
    conditions.retain(|condition| condition.column_refs().into_iter().all(|column| below(column).is_some()));
    conditions.into_iter().map(|condition| replace_columns(condition, &below)).collect()
}

/// Returns the values that are equal in each output row that has a row of the input `side`.
fn equalities(plan: &LogicalPlan, side: usize) -> Vec<(&Expr, &Expr)> {
    let (mut pairs, predicate) = match plan {
        LogicalPlan::Filter(filter) => (Vec::new(), Some(&filter.predicate)),
        LogicalPlan::Join(join)
            if matches!(
                (join.join_type, side),
                (JoinType::Inner, _) | (JoinType::Left, 1) | (JoinType::Right, 0)
            ) =>
        {
            (join.on.iter().map(|pair| (&pair.0, &pair.1)).collect(), join.filter.as_ref())
        }
        _ => return Vec::new(),
    };
    for condition in predicate.into_iter().flat_map(split_conjunction) {
        if let Expr::BinaryExpr(BinaryExpr { left, op: Operator::Eq, right }) = condition {
            pairs.push((left.as_ref(), right.as_ref()));
        }
    }
    pairs
}

/// Repeats the conditions on the column `from` for the column `to`.
fn copy_conditions(conditions: &mut Vec<Expr>, from: &Expr, to: &Expr) -> Result<()> {
    let (Expr::Column(from), Expr::Column(_)) = (from, to) else { return Ok(()) };
    for condition in conditions.clone() {
        if condition.column_refs().into_iter().eq([from]) {
            let copy = replace_columns(condition, &|_| Some(to.clone()))?;
            if !conditions.contains(&copy) {
                conditions.push(copy);
            }
        }
    }
    Ok(())
}

fn replace_columns(expr: Expr, replacement: &dyn Fn(&Column) -> Option<Expr>) -> Result<Expr> {
    let replaced = expr.transform_up(|part| {
        let value = part.try_as_col().and_then(replacement);
        Ok(value.map_or(Transformed::no(part), Transformed::yes))
    });
    replaced.data()
}

/// Returns `None` if the value can be computed for all rows.
fn only_if(mut value: Expr, is_read: Expr, input: &LogicalPlan) -> Result<Option<Expr>> {
    let needs_guard = match value {
        // Some aggregates refuse the NULLs of a guarded argument.
        Expr::AggregateFunction(_) => depends_on_fallible(&value, input),
        _ => is_fallible(&value, input.schema()),
    };
    if !needs_guard {
        return Ok(None);
    }
    match &mut value {
        Expr::AggregateFunction(call) => {
            let own = call.params.filter.take().map(|filter| *filter);
            call.params.filter = Some(Box::new(own.into_iter().fold(is_read, Expr::and)));
        }
        Expr::WindowFunction(call) => {
            let params = &mut call.params;
            let sort_keys = params.order_by.iter_mut().map(|key| &mut key.expr);
            for operand in params.args.iter_mut().chain(sort_keys).chain(params.filter.as_deref_mut()) {
                if is_fallible(operand, input.schema()) {
                    *operand = when(is_read.clone(), operand.clone()).end()?;
                }
            }
        }
        other => *other = when(is_read, other.clone()).end()?,
    }
    Ok(Some(value))
}
