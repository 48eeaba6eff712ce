//! Binds `(a, b) [NOT] IN (SELECT x, y ...)`, and the comparisons of a row with `ANY`, `ALL` or a subquery of
//! one row.
//!
//! DataFusion allows them a single column, so [`pack`] makes the subquery return one row value. After planning,
//! [`unpack`] turns the test into `EXISTS` with one comparison per field.

use std::{ops::ControlFlow, sync::Arc};

use datafusion::{
    common::{
        Column, DFSchema, Result, ScalarValue,
        tree_node::{Transformed, TransformedResult as _},
    },
    logical_expr::{
        BinaryExpr, Expr, ExprSchemable as _, LogicalPlan, LogicalPlanBuilder, Operator, binary_expr, exists,
        expr::{SetComparison, SetQuantifier},
        expr_rewriter::NamePreserver,
        lit, not, not_exists, scalar_subquery,
        utils::{conjunction, disjunction, merge_schema},
        when,
    },
};
use sqlparser::{
    ast::{self, Query, SelectItem, SetExpr, TableFactor},
    parser::Parser,
};
use thalweg_plan::{
    functions::syntax::row_fields,
    tree::{LogicalTree as _, Tree as _},
    walk,
};

use super::decorrelate::{outer_references::as_outer, quantified};
use crate::{error::PlanError, parser::dialect::FlinkDialect};

/// The name of the only column of a packed subquery.
const PACKED: &str = "__packed";
/// Its name if the subquery may have only one row.
const PACKED_SINGLE: &str = "__packed_single";
/// The alias of the original subquery within a packed one.
const MEMBERS: &str = "__members";

/// Wraps each subquery with several columns that is compared with a row constructor.
/// `has_row_column` says that those of `ANY` and `ALL` have one, which a `*` does not show.
pub fn pack(query: &mut Query, has_row_column: bool) {
    let _: ControlFlow<()> = walk::expressions_mut(query, |expr| {
        if !has_row_column && let Some(packed) = single_comparison(expr) {
            *expr = packed;
            return ControlFlow::Continue(());
        }
        let (row, subquery) = match expr {
            ast::Expr::InSubquery { expr, subquery, .. } => (expr, subquery),
            ast::Expr::AnyOp { left, right, .. } | ast::Expr::AllOp { left, right, .. } => match &mut **right
            {
                ast::Expr::Subquery(subquery) if !has_row_column => (left, subquery),
                _ => return ControlFlow::Continue(()),
            },
            _ => return ControlFlow::Continue(()),
        };
        if let Some(fields) = row_fields(row)
            && !has_one_column(&subquery.body)
            && let Some(packed) = packed(subquery, fields.len(), PACKED)
        {
            *subquery = packed;
        }
        ControlFlow::Continue(())
    });
}

/// Writes `(a, b) = (SELECT x, y)` with `ANY`, whose operands the planner leaves as they are.
fn single_comparison(expr: &ast::Expr) -> Option<ast::Expr> {
    use ast::BinaryOperator::{Eq, Gt, GtEq, Lt, LtEq, NotEq};
    let ast::Expr::BinaryOp { left, op, right } = expr else { return None };
    let swapped = match op {
        Eq | NotEq => op.clone(),
        Lt => Gt,
        LtEq => GtEq,
        Gt => Lt,
        GtEq => LtEq,
        _ => return None,
    };
    let (row, compare_op, subquery) = match (&**left, &**right) {
        (row, ast::Expr::Subquery(subquery)) => (row, op.clone(), subquery),
        (ast::Expr::Subquery(subquery), row) => (row, swapped, subquery),
        _ => return None,
    };
    let width = row_fields(row)?.len();
    if width == 1 || has_one_column(&subquery.body) {
        return None;
    }
    let right = Box::new(ast::Expr::Subquery(packed(subquery, width, PACKED_SINGLE)?));
    Some(ast::Expr::AnyOp { left: Box::new(row.clone()), compare_op, right, is_some: false })
}

fn has_one_column(body: &SetExpr) -> bool {
    match body {
        SetExpr::Select(select) => {
            matches!(select.projection[..], [SelectItem::UnnamedExpr(_) | SelectItem::ExprWithAlias { .. }])
        }
        SetExpr::Query(query) => has_one_column(&query.body),
        SetExpr::SetOperation { left, .. } => has_one_column(left),
        SetExpr::Values(values) => values.rows.iter().all(|row| row.content.len() == 1),
        _ => false,
    }
}

fn packed(members: &Query, width: usize, column: &str) -> Option<Box<Query>> {
    let names = (0..width).map(|index| format!("__member_{index}")).collect::<Vec<_>>().join(", ");
    let template = format!("SELECT ROW({names}) AS {column} FROM (SELECT 1) AS {MEMBERS} ({names})");
    let mut query = Parser::new(&FlinkDialect).try_with_sql(&template).ok()?.parse_query().ok()?;
    let SetExpr::Select(select) = &mut *query.body else { return None };
    let TableFactor::Derived { subquery, .. } = &mut select.from.first_mut()?.relation else { return None };
    **subquery = members.clone();
    Some(query)
}

/// Replaces each test that [`pack`] prepared.
pub fn unpack(plan: LogicalPlan) -> Result<LogicalPlan, PlanError> {
    let unpacked = plan.rewrite_plans_up(|node| {
        let (schema, names) = (merge_schema(&node.inputs()), NamePreserver::new(&node));
        let is_condition = matches!(node, LogicalPlan::Filter(_) | LogicalPlan::Join(_));
        node.rewrite_expressions(|expr| {
            let name = names.save(&expr);
            Ok(replace(expr, &schema, is_condition)?.update_data(|expr| name.restore(expr)))
        })
    });
    Ok(unpacked.data()?)
}

/// `null_is_false` means that the context treats an unknown result as false, as `WHERE` does.
fn replace(expr: Expr, schema: &DFSchema, null_is_false: bool) -> Result<Transformed<Expr>> {
    if let Expr::InSubquery(test) = &expr
        && let Some(search) = Search::of(&test.expr, &test.subquery.subquery, schema)?
    {
        return search.result(test.negated, null_is_false).map(Transformed::yes);
    }
    if let Expr::SetComparison(SetComparison { expr: row, subquery, op, quantifier }) = &expr
        && let Some(search) = Search::of(row, &subquery.subquery, schema)?
    {
        let result = match (op, quantifier) {
            _ if subquery.subquery.schema().has_column_with_unqualified_name(PACKED_SINGLE) => {
                let compared = search.rows().project([search.comparison(*op).alias("__compared")])?;
                Ok(scalar_subquery(Arc::new(compared.build()?)))
            }
            (Operator::Eq, SetQuantifier::Any) => search.result(false, null_is_false),
            (Operator::NotEq, SetQuantifier::All) => search.result(true, null_is_false),
            _ => quantified(&search.members, search.comparison(*op), *quantifier),
        };
        return result.map(Transformed::yes);
    }
    let is_connective = matches!(expr, Expr::BinaryExpr(BinaryExpr { op: Operator::And | Operator::Or, .. }));
    expr.map_children(|child| replace(child, schema, null_is_false && is_connective))
}

/// The search for one row among the rows of a subquery.
struct Search {
    /// The fields of the wanted row, as the subquery sees them.
    wanted: Vec<Expr>,
    members: Arc<LogicalPlan>,
}

impl Search {
    fn of(row: &Expr, subquery: &LogicalPlan, schema: &DFSchema) -> Result<Option<Self>> {
        let (Expr::ScalarFunction(row), LogicalPlan::Projection(packed)) = (row, subquery) else {
            return Ok(None);
        };
        if ![PACKED, PACKED_SINGLE].iter().any(|name| packed.schema.has_column_with_unqualified_name(name)) {
            return Ok(None);
        }
        let wanted = row.args.iter().skip(1).step_by(2).map(|field| as_outer(field.clone(), schema));
        Ok(Some(Self { wanted: wanted.collect::<Result<_>>()?, members: Arc::clone(&packed.input) }))
    }

    fn result(&self, negated: bool, null_is_false: bool) -> Result<Expr> {
        let equal = self.matching(self.rows(), None, Expr::eq)?;
        let undecided = self.undecided()?.into_iter();
        if null_is_false {
            return Ok(match negated {
                true => undecided.map(not_exists).fold(not_exists(equal), Expr::and),
                false => exists(equal),
            });
        }
        let is_in = match disjunction(undecided.map(exists)) {
            Some(unknown) => when(exists(equal), lit(true))
                .when(unknown, lit(ScalarValue::Boolean(None)))
                .otherwise(lit(false))?,
            None => exists(equal),
        };
        Ok(if negated { not(is_in) } else { is_in })
    }

    /// Compares the wanted row with a member. The first field that differs decides the order.
    fn comparison(&self, operator: Operator) -> Expr {
        let mut fields: Vec<(Expr, Expr)> = self.wanted.iter().cloned().zip(self.columns()).collect();
        let last = fields.pop().map_or(lit(true), |(wanted, member)| binary_expr(wanted, operator, member));
        fields.into_iter().rfold(last, |rest, (wanted, member)| {
            let is = |operator| binary_expr(wanted.clone(), operator, member.clone());
            match operator {
                Operator::NotEq => is(operator).or(rest),
                Operator::Lt | Operator::LtEq => is(Operator::Lt).or(is(Operator::Eq).and(rest)),
                Operator::Gt | Operator::GtEq => is(Operator::Gt).or(is(Operator::Eq).and(rest)),
                _ => is(operator).and(rest),
            }
        })
    }

    /// Returns subqueries of the members that differ from the wanted row only in NULL fields. They cannot join
    /// on the fields, so each is restricted to the rows with a NULL on one side.
    fn undecided(&self) -> Result<Vec<Arc<LogicalPlan>>> {
        let mut candidates = Vec::new();
        if let Some(has_null) = self.has_null(self.columns()) {
            candidates.push((self.rows(), has_null));
        }
        if let Some(has_null) = self.has_null(self.wanted.iter().cloned()) {
            // As an equality with a column, the test becomes a join key.
            let key = Column::new(Some(MEMBERS), "__has_null");
            let keyed = self.rows().project(self.columns().chain([lit(true).alias(&key.name)]))?;
            candidates.push((keyed.alias(MEMBERS)?, Expr::Column(key).eq(has_null)));
        }
        let may_equal =
            |member: Expr, wanted| binary_expr(member.eq(wanted), Operator::IsDistinctFrom, lit(false));
        candidates.into_iter().map(|(rows, only)| self.matching(rows, Some(only), may_equal)).collect()
    }

    /// Builds the test that one of `fields` is NULL, unless none can be.
    fn has_null(&self, fields: impl Iterator<Item = Expr>) -> Option<Expr> {
        disjunction(
            fields.filter(|field| field.nullable(self.members.schema()).unwrap_or(true)).map(Expr::is_null),
        )
    }

    /// Keeps the rows that meet `only` and in which each field passes `test` against the wanted one. It is one
    /// filter, because DataFusion cannot decorrelate two in a row.
    fn matching(
        &self,
        rows: LogicalPlanBuilder,
        only: Option<Expr>,
        test: fn(Expr, Expr) -> Expr,
    ) -> Result<Arc<LogicalPlan>> {
        let tests = self.columns().zip(&self.wanted).map(|(member, wanted)| test(member, wanted.clone()));
        Ok(Arc::new(
            rows.filter(conjunction(tests.chain(only)).unwrap_or(lit(true)))?
                .project([lit(true)])?
                .build()?,
        ))
    }

    fn rows(&self) -> LogicalPlanBuilder {
        LogicalPlanBuilder::new_from_arc(Arc::clone(&self.members))
    }

    fn columns(&self) -> impl Iterator<Item = Expr> {
        self.members.schema().columns().into_iter().map(Expr::Column)
    }
}
