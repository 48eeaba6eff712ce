//! Builds the mark joins for the `IN` and `EXISTS` subqueries of an expression.

use std::collections::{BTreeSet, HashMap};

use datafusion::{
    common::{
        Column, DataFusionError, JoinType, Result, ScalarValue,
        alias::AliasGenerator,
        tree_node::{Transformed, TransformedResult as _},
    },
    functions_aggregate::expr_fn::count,
    logical_expr::{
        BinaryExpr, Case, Expr, ExprSchemable as _, LogicalPlan, LogicalPlanBuilder, Operator, binary_expr,
        expr::{Exists, InSubquery},
        expr_rewriter::replace_col,
        lit, not,
        utils::{conjunction, disjunction},
        when,
    },
    optimizer::decorrelate::PullUpCorrelatedExpr,
};
use thalweg_graph::sql_error::SqlErrorCode;
use thalweg_plan::{tree::Tree as _, words::NOT_YET};

use crate::{
    bind::{column, decorrelate::outer_columns},
    error::PlanError,
};

/// Alias prefix for the right side of a mark join.
const MARKED_BY: &str = "__marked_by";
/// Name of the column that DataFusion's mark join adds.
const MARK: &str = "mark";
/// Alias of the subquery column that `IN` searches.
const MEMBER: &str = "__member";

/// The kind of job, which decides how `IN` finds NULLs, and what is left to DataFusion's semi and anti joins.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum JobKind {
    Batch,
    Stream,
    /// A stream with `table.exec.legacy-state`, whose checkpoints have no state for further joins.
    LegacyStream,
    /// A stream with `table.exec.legacy-volatile-keys`.
    StreamWithLegacyKeys,
}

impl JobKind {
    pub(super) fn has_legacy_keys(self) -> bool {
        matches!(self, JobKind::LegacyStream | JobKind::StreamWithLegacyKeys)
    }
}

/// Adds one mark join to `rows` for each subquery that it rewrites.
pub struct MarkJoinBuilder<'a> {
    pub rows: LogicalPlan,
    pub names: &'a AliasGenerator,
    pub job: JobKind,
}

impl MarkJoinBuilder<'_> {
    /// Returns whether `rows` has all columns that the expression and its subqueries read.
    pub fn can_evaluate(&self, expr: &Expr) -> bool {
        let is_missing = |part: &Expr| match part {
            Expr::Column(column) | Expr::OuterReferenceColumn(_, column) => {
                !self.rows.schema().has_column(column)
            }
            Expr::Exists(Exists { subquery, .. }) | Expr::InSubquery(InSubquery { subquery, .. }) => {
                !subquery.outer_ref_columns.iter().all(|outer| self.can_evaluate(outer))
            }
            _ => false,
        };
        !expr.exists(|part| Ok(is_missing(part))).unwrap_or(true)
    }

    /// Rewrites an expression to read mark columns. `null_is_false` means that the context treats NULL as
    /// false, as `WHERE` does.
    pub fn value(&mut self, expr: Expr, null_is_false: bool) -> Result<Expr> {
        match expr {
            Expr::Exists(Exists { subquery, negated }) => {
                let mark = self.mark(&subquery.subquery, None)?;
                Ok(if negated { not(mark) } else { mark })
            }
            Expr::InSubquery(InSubquery { expr, subquery, negated }) => {
                let value = self.value(*expr, false)?;
                let null_is_false = null_is_false && !negated;
                let value = self.drawn_once(value, null_is_false)?;
                let is_in = self.is_in(&value, &subquery.subquery, null_is_false)?;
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

    /// Adds a volatile value to the rows as a column, unless it will be nothing but a join key. A value that
    /// reads no column would become a filter of the subquery, and a test for NULL would draw it again.
    fn drawn_once(&mut self, value: Expr, null_is_false: bool) -> Result<Expr> {
        if !value.is_volatile()
            || self.job.has_legacy_keys()
            || value.any_column_refs() && (null_is_false || !value.nullable(self.rows.schema())?)
        {
            return Ok(value);
        }
        let (name, rows) = (self.names.next("__value"), std::mem::take(&mut self.rows));
        let own = rows.schema().columns().into_iter().map(Expr::Column);
        self.rows = LogicalPlanBuilder::from(rows).project(own.chain([value.alias(&name)]))?.build()?;
        Ok(column(&name))
    }

    /// Builds a three-valued `IN`. The result is NULL if the value is not found and the subquery contains a
    /// NULL, or if the value is NULL and the subquery is not empty.
    fn is_in(&mut self, value: &Expr, members: &LogicalPlan, null_is_false: bool) -> Result<Expr> {
        let found = self.mark(members, Some(value))?;
        if null_is_false {
            return Ok(found);
        }
        let (member_may_be_null, value_may_be_null) =
            (members.schema().field(0).is_nullable(), value.nullable(self.rows.schema())?);
        if !member_may_be_null && !value_may_be_null {
            return Ok(found);
        }
        let member = Expr::Column(members.schema().qualified_field(0).into());
        let mut unknown = Vec::new();
        if self.job == JobKind::Batch
            && outer_columns(members)?.is_empty()
            && outer_columns(&self.rows)?.is_empty()
        {
            // The left input of a join is its build side unless statistics say otherwise.
            let (all, known) = (self.names.next("__members"), self.names.next("__known_members"));
            let counts = [count(lit(1_i64)).alias(&all), count(member).alias(&known)];
            let counts = LogicalPlanBuilder::from(members.clone()).aggregate(Vec::<Expr>::new(), counts)?;
            self.rows = counts.cross_join(std::mem::take(&mut self.rows))?.build()?;
            unknown.push(column(&all).gt(column(&known)));
            unknown.push(value.clone().is_null().and(column(&all).gt(lit(0_i64))));
        } else {
            if member_may_be_null {
                let nulls = LogicalPlanBuilder::from(members.clone()).filter(member.clone().is_null())?;
                unknown.push(self.mark(&nulls.aggregate([member], Vec::<Expr>::new())?.build()?, None)?);
            }
            if value_may_be_null {
                let any = LogicalPlanBuilder::from(members.clone()).project([lit(true).alias(MEMBER)])?;
                let any = any.aggregate([Column::new_unqualified(MEMBER)], Vec::<Expr>::new())?.build()?;
                unknown.push(value.clone().is_null().and(self.mark(&any, None)?));
            }
        }
        let unknown = disjunction(unknown).unwrap_or(lit(false));
        when(found, lit(true)).when(unknown, lit(ScalarValue::Boolean(None))).otherwise(lit(false))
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
        let right = datafusion::common::tree_node::TreeNode::rewrite(right, &mut pull_up)?.data;
        if !pull_up.can_pull_up {
            return Err(unsupported("is correlated outside its `WHERE`"));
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

/// Returns the error for a subquery that cannot become a mark join.
pub fn unsupported(reason: &str) -> DataFusionError {
    let message = format!("an `IN` or `EXISTS` subquery that {reason} {NOT_YET}: write it as a join");
    PlanError::new(SqlErrorCode::Unsupported, message).about("IN").into_datafusion()
}
