//! Rewrites `IN` and `EXISTS` subqueries that are used as values: in a select list, in `CASE` or under `OR`.
//!
//! DataFusion itself turns a top-level conjunct of a filter into a semi or anti join. Every other use becomes
//! a mark join here, which adds a boolean column that says whether the row has a match. The expression then
//! reads that column. `IN` needs further marks to decide whether its result is NULL.

use std::collections::{BTreeSet, HashMap};

use datafusion::{
    common::{
        Column, JoinType, Result, ScalarValue,
        alias::AliasGenerator,
        tree_node::{Transformed, TransformedResult as _, TreeNode as _},
    },
    execution::SessionState,
    logical_expr::{
        BinaryExpr, Case, Expr, ExprSchemable as _, Filter, LogicalPlan, LogicalPlanBuilder, Operator,
        binary_expr,
        expr::{Exists, InSubquery},
        expr_rewriter::{NamePreserver, replace_col},
        lit, not,
        utils::{conjunction, disjunction, split_conjunction_owned},
        when,
    },
    optimizer::decorrelate::PullUpCorrelatedExpr,
};
use thalweg_graph::{RuntimeMode, sql_error::SqlErrorCode};

use crate::{error::PlanError, words::NOT_YET};

/// Alias prefix for the right side of a mark join.
const MARKED_BY: &str = "__marked_by";
/// Name of the column that DataFusion's mark join adds.
const MARK: &str = "mark";
/// Alias of the subquery column that `IN` searches.
const MEMBER: &str = "__member";

/// Replaces `IN` and `EXISTS` with mark joins, except where DataFusion can use a semi or anti join.
pub fn rewrite(plan: LogicalPlan, state: &SessionState, mode: RuntimeMode) -> Result<LogicalPlan, PlanError> {
    let names = &state.execution_props().alias_generator;
    let mut is_changed = false;
    let marked = plan.transform_up_with_subqueries(|node| {
        // A rewritten `IN` can be nullable, and the schemas above must reflect that.
        let node = if is_changed { node.recompute_schema()? } else { node };
        let marked = with_marks(node, names, mode)?;
        is_changed |= marked.transformed;
        Ok(marked)
    });
    marked.data().map_err(PlanError::from)
}

fn with_marks(
    node: LogicalPlan,
    names: &AliasGenerator,
    mode: RuntimeMode,
) -> Result<Transformed<LogicalPlan>> {
    match node {
        LogicalPlan::Filter(filter) => {
            let is_own = |condition: &Expr| needs_no_mark_join(condition, &filter, mode);
            let conditions = split_conjunction_owned(filter.predicate.clone());
            let (own, others): (Vec<Expr>, Vec<Expr>) = conditions.into_iter().partition(is_own);
            if others.is_empty() {
                return Ok(Transformed::no(LogicalPlan::Filter(filter)));
            }
            let mut marks = MarkJoinBuilder { rows: filter.input.as_ref().clone(), names };
            let others = others.into_iter().map(|condition| marks.value(condition, true));
            let conditions = others.chain(own.into_iter().map(Ok)).collect::<Result<Vec<_>>>()?;
            let filtered =
                LogicalPlanBuilder::from(marks.rows).filter(conjunction(conditions).unwrap_or(lit(true)))?;
            let own = filter.input.schema().columns().into_iter().map(Expr::Column);
            Ok(Transformed::yes(filtered.project(own)?.build()?))
        }
        LogicalPlan::Projection(_)
        | LogicalPlan::Aggregate(_)
        | LogicalPlan::Window(_)
        | LogicalPlan::Sort(_)
            if node.expressions().iter().any(has_in_or_exists) =>
        {
            let inputs = node.inputs();
            let [input] = &inputs[..] else { return Ok(Transformed::no(node)) };
            let mut marks = MarkJoinBuilder { rows: (*input).clone(), names };
            let preserver = NamePreserver::new(&node);
            let value = |expr: Expr| {
                let name = preserver.save(&expr);
                marks.value(expr, false).map(|value| name.restore(value))
            };
            let exprs = node.expressions().into_iter().map(value).collect::<Result<Vec<_>>>()?;
            let marked = node.with_new_exprs(exprs, vec![marks.rows])?;
            if marked.schema().fields().len() == node.schema().fields().len() {
                return Ok(Transformed::yes(marked));
            }
            let own = node.schema().columns().into_iter().map(Expr::Column);
            Ok(Transformed::yes(LogicalPlanBuilder::from(marked).project(own)?.build()?))
        }
        node => Ok(Transformed::no(node)),
    }
}

/// Returns whether a filter conjunct needs no mark join, because it has no `IN` or `EXISTS` or because
/// DataFusion turns it into a semi or anti join.
fn needs_no_mark_join(condition: &Expr, filter: &Filter, mode: RuntimeMode) -> bool {
    let (condition, is_negated) = match condition {
        Expr::Not(inner) => (inner.as_ref(), true),
        other => (other, false),
    };
    match condition {
        Expr::Exists(_) => true,
        Expr::InSubquery(test) if test.negated == is_negated => !has_in_or_exists(&test.expr),
        // `NOT IN` must be null-aware. Only the batch anti join is, and only on a single column.
        Expr::InSubquery(test) if !has_in_or_exists(&test.expr) => {
            let may_be_null = test.expr.nullable(filter.input.schema()).unwrap_or(true)
                || test.subquery.subquery.schema().field(0).is_nullable();
            match test.subquery.outer_ref_columns.is_empty() {
                true => !may_be_null || mode == RuntimeMode::Batch && is_column(&test.expr),
                false => !may_be_null && !has_nullable_correlation(&test.subquery.subquery),
            }
        }
        other => !has_in_or_exists(other),
    }
}

fn is_column(expr: &Expr) -> bool {
    match expr {
        Expr::Cast(cast) => is_column(&cast.expr),
        other => matches!(other, Expr::Column(_)),
    }
}

/// DataFusion makes an anti join null-aware if any column of its condition is nullable, although a NULL in a
/// correlated predicate only means that the row is not in the subquery.
fn has_nullable_correlation(subquery: &LogicalPlan) -> bool {
    let found = subquery.exists(|node| {
        let LogicalPlan::Filter(filter) = node else { return Ok(false) };
        let correlated =
            split_conjunction_owned(filter.predicate.clone()).into_iter().filter(Expr::contains_outer);
        conjunction(correlated).map_or(Ok(false), |all| all.exists(|part| part.nullable(node.schema())))
    });
    found.unwrap_or(true)
}

fn has_in_or_exists(expr: &Expr) -> bool {
    expr.exists(|expr| Ok(matches!(expr, Expr::Exists(_) | Expr::InSubquery(_)))).unwrap_or(true)
}

/// Adds one mark join to `rows` for each subquery that it rewrites.
struct MarkJoinBuilder<'a> {
    rows: LogicalPlan,
    names: &'a AliasGenerator,
}

impl MarkJoinBuilder<'_> {
    /// Rewrites an expression to read mark columns. `null_is_false` means that the context treats NULL as
    /// false, as `WHERE` does.
    fn value(&mut self, expr: Expr, null_is_false: bool) -> Result<Expr> {
        match expr {
            Expr::Exists(Exists { subquery, negated }) => {
                let mark = self.mark(&subquery.subquery, None)?;
                Ok(if negated { not(mark) } else { mark })
            }
            Expr::InSubquery(InSubquery { expr, subquery, negated }) => {
                let value = self.value(*expr, false)?;
                let is_in = self.is_in(&value, &subquery.subquery, null_is_false && !negated)?;
                Ok(if negated { not(is_in) } else { is_in })
            }
            Expr::BinaryExpr(BinaryExpr { left, op: op @ (Operator::And | Operator::Or), right }) => {
                Ok(binary_expr(self.value(*left, null_is_false)?, op, self.value(*right, null_is_false)?))
            }
            Expr::Case(Case { expr: None, when_then_expr, else_expr }) => {
                let mut branches = Vec::with_capacity(when_then_expr.len());
                for (when, then) in when_then_expr {
                    let when = self.value(*when, true)?;
                    branches.push((Box::new(when), Box::new(self.value(*then, null_is_false)?)));
                }
                let otherwise = else_expr.map(|expr| self.value(*expr, null_is_false)).transpose()?;
                Ok(Expr::Case(Case::new(None, branches, otherwise.map(Box::new))))
            }
            other => other.map_children(|child| self.value(child, false).map(Transformed::yes)).data(),
        }
    }

    /// Builds a three-valued `IN`. The result is NULL if the value is not found and the subquery contains a
    /// NULL, or if the value is NULL and the subquery is not empty.
    fn is_in(&mut self, value: &Expr, members: &LogicalPlan, null_is_false: bool) -> Result<Expr> {
        let found = self.mark(members, Some(value))?;
        if null_is_false {
            return Ok(found);
        }
        let member = Expr::Column(members.schema().qualified_field(0).into());
        let mut unknown = Vec::new();
        if members.schema().field(0).is_nullable() {
            let nulls = LogicalPlanBuilder::from(members.clone()).filter(member.clone().is_null())?;
            unknown.push(self.mark(&nulls.aggregate([member], Vec::<Expr>::new())?.build()?, None)?);
        }
        if value.nullable(self.rows.schema())? {
            let any = LogicalPlanBuilder::from(members.clone()).project([lit(true).alias(MEMBER)])?;
            let any = any.aggregate([Column::new_unqualified(MEMBER)], Vec::<Expr>::new())?.build()?;
            unknown.push(value.clone().is_null().and(self.mark(&any, None)?));
        }
        match disjunction(unknown) {
            None => Ok(found),
            Some(unknown) => {
                when(found, lit(true)).when(unknown, lit(ScalarValue::Boolean(None))).otherwise(lit(false))
            }
        }
    }

    /// Adds a mark join with `subquery` and returns the mark column. If `value` is given, only rows equal to
    /// it match.
    fn mark(&mut self, subquery: &LogicalPlan, value: Option<&Expr>) -> Result<Expr> {
        let name = self.names.next(MARKED_BY);
        // The alias avoids a name clash with the columns that decorrelation adds.
        let member = match value {
            Some(_) => Expr::Column(subquery.schema().qualified_field(0).into()),
            None => lit(true),
        };
        let right = LogicalPlanBuilder::from(subquery.clone()).project([member.alias(MEMBER)])?.build()?;
        let mut pull_up = PullUpCorrelatedExpr::new().with_exists_sub_query(value.is_none());
        let right = right.rewrite(&mut pull_up)?.data;
        if !pull_up.can_pull_up {
            let message =
                format!("`IN` or `EXISTS` with a subquery that is correlated outside its `WHERE` {NOT_YET}");
            return Err(PlanError::new(SqlErrorCode::Unsupported, message).about("IN").into_datafusion());
        }
        let correlated: BTreeSet<Column> =
            pull_up.correlated_subquery_cols_map.values().flatten().cloned().collect();
        let renamed: Vec<(Column, Column)> = correlated
            .into_iter()
            .map(|column| (column.clone(), Column::new(Some(name.as_str()), column.name)))
            .collect();
        let renamed: HashMap<&Column, &Column> = renamed.iter().map(|(from, to)| (from, to)).collect();
        let conditions = pull_up.join_filters.into_iter().map(|condition| replace_col(condition, &renamed));
        let mut conditions = conditions.collect::<Result<Vec<_>>>()?;
        let equal =
            value.map(|value| value.clone().eq(Expr::Column(Column::new(Some(name.as_str()), MEMBER))));
        conditions.extend(equal);
        let right = LogicalPlanBuilder::from(right).alias(name.as_str())?.build()?;
        let rows = std::mem::take(&mut self.rows);
        let condition = conjunction(conditions).unwrap_or(lit(true));
        self.rows =
            LogicalPlanBuilder::from(rows).join_on(right, JoinType::LeftMark, [condition])?.build()?;
        Ok(Expr::Column(Column::new(Some(name.as_str()), MARK)))
    }
}
