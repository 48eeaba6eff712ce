//! Evaluates a correlated subquery for all outer rows at once.
//!
//! The domain is the distinct outer values that the subquery reads. It is joined with the uncorrelated parts
//! at the bottom of the subquery, and each node above carries its columns along as extra keys.

use std::sync::Arc;

use datafusion::{
    common::{
        Column, JoinType, NullEquality, Result,
        alias::AliasGenerator,
        tree_node::{Transformed, TransformedResult as _},
    },
    execution::SessionState,
    functions_aggregate::expr_fn::count,
    logical_expr::{
        Aggregate, Distinct, Expr, ExprSchemable as _, FetchType, GroupingSet, Join, Limit, LogicalPlan,
        LogicalPlanBuilder, Operator, SkipType, SortExpr, Union, binary_expr, lit, when,
    },
};
use thalweg_graph::{RuntimeMode, sql_error::SqlErrorCode};
use thalweg_plan::{
    bare_expr::unaliased, functions::user::ExternalFunction, tree::Tree as _, words::NOT_YET,
};

use super::{
    correlation::below, guards::is_guard, outer_references, pull_up::empty_result, running::Running,
};
use crate::{
    bind::{column, columns_of, copies, lateral},
    error::PlanError,
    sharing::mark::SharedNode,
};

const KEY_PREFIX: &str = "__outer";
/// The number of rows in a group. After the join with the domain, it is NULL if there is no group.
const GROUP_SIZE: &str = "__outer_group_size";

/// Returns the rows of `subquery` for each value of the `outer` columns in `rows`, and the added columns that
/// hold those values.
pub fn evaluate(
    subquery: &LogicalPlan,
    rows: LogicalPlan,
    outer: &[Column],
    state: &SessionState,
    uses_windows: bool,
) -> Result<(LogicalPlan, Vec<Expr>)> {
    let names = &state.execution_props().alias_generator;
    let keys: Vec<Column> = outer.iter().map(|_| Column::new_unqualified(names.next(KEY_PREFIX))).collect();
    let rows = match outer.iter().find(|column| is_guard(column)) {
        Some(guard) => LogicalPlanBuilder::from(rows).filter(Expr::Column(guard.clone()))?.build()?,
        None => rows,
    };
    let values = outer.iter().zip(&keys).map(|(column, key)| Expr::Column(column.clone()).alias(&key.name));
    let values = LogicalPlanBuilder::from(rows).project(values)?.distinct()?.build()?;
    let subquery = outer_references::rename(subquery.clone(), &mut |column| {
        outer.iter().position(|known| known == column).map(|at| keys[at].clone())
    })?;
    // `Running` reads the inner rows twice.
    let subquery =
        if uses_windows { copies::mark_rows(subquery, state, RuntimeMode::Batch)? } else { subquery };
    let running = uses_windows.then_some(Running { values: &values, state });
    let domain = Domain { values: values.clone(), keys, names, running };
    Ok((domain.push(&subquery)?.build()?, domain.keys().collect()))
}

/// Compares two values of a domain, in which NULL is a value like any other.
pub fn same((one, other): (Expr, Expr)) -> Expr {
    binary_expr(one, Operator::IsNotDistinctFrom, other)
}

/// Fails because a correlated subquery cannot be planned `with` some feature.
pub fn unsupported<T>(with: &str) -> Result<T> {
    let message = format!("a correlated subquery {with} {NOT_YET}: write it as a join");
    Err(PlanError::new(SqlErrorCode::Unsupported, message).into_datafusion())
}

struct Domain<'a> {
    values: LogicalPlan,
    /// The columns of `values`. The subquery's outer references have these names.
    keys: Vec<Column>,
    names: &'a AliasGenerator,
    /// `None` if each pair of an inner row and a value is to be joined.
    running: Option<Running<'a>>,
}

impl Domain<'_> {
    /// Returns the plan's rows for every value of the domain: its own columns, followed by the keys.
    fn push(&self, plan: &LogicalPlan) -> Result<LogicalPlanBuilder> {
        if !self.is_read_by(plan)? {
            return match plan {
                LogicalPlan::EmptyRelation(empty) if empty.produce_one_row => Ok(self.values.clone().into()),
                _ => LogicalPlanBuilder::from(plan.clone()).cross_join(self.values.clone()),
            };
        }
        let rows = match self.localize(plan)? {
            LogicalPlan::Projection(node) => return self.project(self.push(&node.input)?, node.expr),
            LogicalPlan::Filter(node) => return self.push(&node.input)?.filter(node.predicate),
            LogicalPlan::SubqueryAlias(node) => return self.rename(self.push(&node.input)?, plan),
            LogicalPlan::Subquery(node) => return self.push(&node.subquery),
            LogicalPlan::Distinct(Distinct::All(input)) => return self.push(&input)?.distinct(),
            // The order only matters to a limit, which reads it from here.
            LogicalPlan::Sort(node) => return self.push(&node.input),
            LogicalPlan::Limit(node) => return self.limit(&node.input, &node),
            LogicalPlan::Union(node) => return self.rename(self.union(&node)?, plan),
            LogicalPlan::Aggregate(node) => self.aggregate(&node)?,
            LogicalPlan::Join(node) => self.join(node)?,
            LogicalPlan::Window(node) => {
                let keys: Vec<Expr> = self.keys().collect();
                let calls = node.window_expr.iter().map(|call| lateral::add_partition_keys(call, &keys));
                self.push(&node.input)?.window(calls)?
            }
            LogicalPlan::Unnest(node) => {
                self.push(&node.input)?.unnest_columns_with_options(node.exec_columns, node.options)?
            }
            _ => {
                return unsupported(
                    "that reads the outer row in a table function, `MATCH_RECOGNIZE` or a hinted table",
                );
            }
        };
        self.project(rows, columns_of(plan.schema()))
    }

    fn aggregate(&self, aggregate: &Aggregate) -> Result<LogicalPlanBuilder> {
        if let [Expr::GroupingSet(GroupingSet::GroupingSets(sets))] = &aggregate.group_expr[..] {
            // The keys come first, so that the others keep their bits of the grouping id.
            let sets = sets.iter().map(|set| self.keys().chain(set.iter().cloned()).collect()).collect();
            let sets = Expr::GroupingSet(GroupingSet::GroupingSets(sets));
            return self.push(&aggregate.input)?.aggregate([sets], aggregate.aggr_expr.clone());
        }
        if let Some(running) = self.running.as_ref().filter(|_| aggregate.group_expr.is_empty())
            && let Some((rows, results)) = running.aggregate(aggregate)?
        {
            let fields = aggregate.schema.fields();
            return self
                .project(rows, results.into_iter().zip(fields).map(|(it, field)| it.alias(field.name())));
        }
        let keys = aggregate.group_expr.iter().cloned().chain(self.keys());
        let (rows, mut calls) = (self.push(&aggregate.input)?, aggregate.aggr_expr.clone());
        if !aggregate.group_expr.is_empty() {
            return rows.aggregate(keys, calls);
        }
        if calls.iter().any(|call| user_call(call).is_some()) {
            calls.push(count(lit(1_i64)).alias(GROUP_SIZE));
        }
        // A value of the domain that has no group gets the results of an empty input.
        let (groups, their_keys) = self.with_fresh_keys(rows.aggregate(keys, calls)?)?;
        let all = LogicalPlanBuilder::from(self.values.clone());
        let all = all.join_on(groups, JoinType::Left, self.keys().zip(their_keys).map(same))?;
        let results = (0..aggregate.aggr_expr.len()).map(|at| result_or_empty(aggregate, at));
        self.project(all, results.collect::<Result<Vec<_>>>()?)
    }

    fn join(&self, join: Join) -> Result<LogicalPlanBuilder> {
        let Join { left, right, on, filter, join_type, null_equality, .. } = join;
        let equal = |(left, right): (Expr, Expr)| match null_equality {
            NullEquality::NullEqualsNull => same((left, right)),
            NullEquality::NullEqualsNothing => left.eq(right),
        };
        let conditions = on.into_iter().map(equal).chain(filter);
        let keeps_right = matches!(join_type, JoinType::Right | JoinType::Full);
        if matches!(join_type, JoinType::RightSemi | JoinType::RightAnti) {
            return unsupported("with a right semi or anti join");
        }
        // A lateral subquery finds the keys on its left, and is decorrelated later.
        if outer_references::is_lateral(&right) || !keeps_right && !self.is_read_by(&right)? {
            return self.push(&left)?.join_on(Arc::unwrap_or_clone(right), join_type, conditions);
        }
        let (keyed_right, right_keys) = self.with_fresh_keys(self.push(&right)?)?;
        let conditions = conditions.chain(self.keys().zip(right_keys.clone()).map(same));
        let joined = self.push(&left)?.join_on(keyed_right, join_type, conditions)?;
        if !keeps_right {
            return Ok(joined);
        }
        let mut output: Vec<Expr> = columns_of(left.schema()).chain(columns_of(right.schema())).collect();
        for (key, right_key) in self.keys.iter().zip(right_keys) {
            output.push(or_else(Expr::Column(key.clone()), right_key)?.alias(&key.name));
        }
        joined.project(output)
    }

    fn union(&self, union: &Union) -> Result<LogicalPlanBuilder> {
        let inputs = union.inputs.iter().map(|input| Ok(Arc::new(self.push(input)?.build()?)));
        Ok(LogicalPlan::Union(Union::try_new_with_loose_types(inputs.collect::<Result<_>>()?)?).into())
    }

    /// Applies the limit for each value of the domain, in the order of the sort that `rows` ends with.
    fn limit(&self, rows: &LogicalPlan, limit: &Limit) -> Result<LogicalPlanBuilder> {
        let order: Vec<SortExpr> = match self.localize(rows)? {
            LogicalPlan::Projection(node) => return self.project(self.limit(&node.input, limit)?, node.expr),
            LogicalPlan::Sort(sort) => sort.expr,
            _ => Vec::new(),
        };
        let rows = if let LogicalPlan::Sort(sort) = rows { &sort.input } else { rows };
        let is_one_row = matches!(
            (limit.get_skip_type()?, limit.get_fetch_type()?),
            (SkipType::Literal(0), FetchType::Literal(Some(1)))
        );
        let rows = match order.first().filter(|_| is_one_row) {
            Some(key) => self.push_first(rows, key.clone())?,
            None => self.push(rows)?,
        };
        match lateral::limit_per_key(rows.build()?, self.keys().collect(), &order, limit)? {
            Some(limited) => Ok(limited.into()),
            None => unsupported("whose `LIMIT` or `OFFSET` is not a number"),
        }
    }

    /// Like [`Self::push`], but may leave out the rows that another one precedes in `order`.
    fn push_first(&self, plan: &LogicalPlan, order: SortExpr) -> Result<LogicalPlanBuilder> {
        let Some(running) = &self.running else { return self.push(plan) };
        match self.localize(plan)? {
            LogicalPlan::Projection(node) => {
                let order = order.with_expr(below(&node, order.expr.clone())?);
                self.project(self.push_first(&node.input, order)?, node.expr)
            }
            LogicalPlan::Filter(node)
                if let Some((values, is_first)) = running.first_rows(plan, &order)? =>
            {
                let pairs = LogicalPlanBuilder::new_from_arc(node.input).cross_join(values)?;
                self.project(pairs.filter(node.predicate.and(is_first))?, columns_of(plan.schema()))
            }
            _ => self.push(plan),
        }
    }

    /// Makes the node's own expressions read the keys from its input.
    fn localize(&self, node: &LogicalPlan) -> Result<LogicalPlan> {
        let localized = outer_references::map_expressions(node.clone(), |expr| match expr {
            Expr::OuterReferenceColumn(_, key) if self.keys.contains(&key) => {
                Ok(Transformed::yes(Expr::Column(key)))
            }
            other => Ok(Transformed::no(other)),
        });
        localized.data()
    }

    /// Renames the keys, so that the rows can be joined with others that have them.
    fn with_fresh_keys(&self, rows: LogicalPlanBuilder) -> Result<(LogicalPlan, Vec<Expr>)> {
        let fresh: Vec<String> = self.keys.iter().map(|_| self.names.next(KEY_PREFIX)).collect();
        let own = rows.schema().columns().into_iter().filter(|column| !self.keys.contains(column));
        let renamed = self.keys().zip(&fresh).map(|(key, name)| key.alias(name));
        let rows = rows.project(own.map(Expr::Column).chain(renamed))?.build()?;
        Ok((rows, fresh.into_iter().map(|name| Expr::Column(Column::new_unqualified(name))).collect()))
    }

    /// Gives the columns before the keys the names that they have in `original`.
    fn rename(&self, rows: LogicalPlanBuilder, original: &LogicalPlan) -> Result<LogicalPlanBuilder> {
        let pairs = columns_of(rows.schema()).zip(original.schema().columns());
        self.project(rows, pairs.map(|(value, column)| value.alias_qualified(column.relation, column.name)))
    }

    fn project(
        &self,
        rows: LogicalPlanBuilder,
        own: impl IntoIterator<Item = Expr>,
    ) -> Result<LogicalPlanBuilder> {
        rows.project(own.into_iter().chain(self.keys()))
    }

    fn keys(&self) -> impl Iterator<Item = Expr> {
        self.keys.iter().cloned().map(Expr::Column)
    }

    fn is_read_by(&self, plan: &LogicalPlan) -> Result<bool> {
        Ok(outer_references::of(plan)?.iter().any(|column| self.keys.contains(column)))
    }
}

/// Reads the result of a call, or gives the call's result for no rows if the group is missing.
fn result_or_empty(aggregate: &Aggregate, at: usize) -> Result<Expr> {
    let (call, field) = (&aggregate.aggr_expr[at], aggregate.schema.field(at));
    let result = Expr::Column(aggregate.schema.qualified_field(at).into());
    // A user function may return NULL for a group that exists.
    if let Some((function, arguments)) = user_call(call) {
        let types = arguments.iter().map(|argument| argument.get_type(aggregate.input.schema()));
        let empty = function.empty_result(&types.collect::<Result<Vec<_>>>()?)?;
        return Ok(when(column(GROUP_SIZE).is_null(), empty).otherwise(result)?.alias(field.name()));
    }
    let empty = empty_result(call, field.data_type())?;
    Ok(if empty.is_null() { result } else { or_else(result, lit(empty))?.alias(field.name()) })
}

fn user_call(call: &Expr) -> Option<(&ExternalFunction, &[Expr])> {
    let Expr::AggregateFunction(call) = unaliased(call) else { return None };
    Some((ExternalFunction::of_aggregate(&call.func)?, &call.params.args))
}

fn or_else(value: Expr, fallback: Expr) -> Result<Expr> {
    when(value.clone().is_not_null(), value).otherwise(fallback)
}

/// Returns a plan that has at least the given rows whenever it runs. Outer rows that are not shared, as in
/// a recursive term or a restored stream, are computed again for the domain, and a limit may pick others then.
pub fn repeatable(rows: LogicalPlan) -> Result<LogicalPlan> {
    match rows {
        LogicalPlan::Limit(limit) => repeatable(Arc::unwrap_or_clone(limit.input)),
        LogicalPlan::Sort(sort) => repeatable(Arc::unwrap_or_clone(sort.input)),
        LogicalPlan::Filter(filter) if filter.predicate.is_volatile() => {
            repeatable(Arc::unwrap_or_clone(filter.input))
        }
        LogicalPlan::Projection(_)
        | LogicalPlan::Filter(_)
        | LogicalPlan::SubqueryAlias(_)
        | LogicalPlan::Union(_)
        | LogicalPlan::Distinct(_) => {
            rows.map_children(|input| repeatable(input).map(Transformed::yes)).data()
        }
        other => Ok(other),
    }
}

/// Returns whether a column is computed by a function such as `RAND`, and differs when it is computed again.
pub fn is_volatile(plan: &LogicalPlan, column: &Column) -> bool {
    let Some(at) = plan.schema().maybe_index_of_column(column) else { return false };
    match plan {
        LogicalPlan::Projection(node) => {
            let expr = &node.expr[at];
            expr.is_volatile() || expr.column_refs().iter().any(|column| is_volatile(&node.input, column))
        }
        LogicalPlan::SubqueryAlias(_) | LogicalPlan::Union(_) => {
            plan.inputs().iter().any(|input| is_volatile(input, &input.schema().qualified_field(at).into()))
        }
        _ if SharedNode::of(plan).is_some() => false,
        _ => plan.inputs().iter().any(|input| is_volatile(input, column)),
    }
}
