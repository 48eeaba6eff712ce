//! Binds the checks of an insert: each is a query over the inserted rows that returns what violates it.

use std::{collections::BTreeSet, ops::ControlFlow, sync::Arc};

use datafusion::{
    catalog::TableProvider,
    logical_expr::{Expr, LogicalPlan, LogicalPlanBuilder},
};
use sqlparser::ast::{self, Ident, SelectItem, SetExpr, UnaryOperator};
use thalweg_graph::{sql_error::SqlErrorCode, table::TableDescriptor};
use thalweg_plan::{
    check::{Check, Offence, shown},
    exec::InsertedRows,
    walk,
};

use super::{Binder, subqueries::own_expressions};
use crate::{
    error::PlanError,
    parser::command::{CheckClause, CheckKind, Query},
};

/// How many columns of an offending row a failure shows.
const COLUMNS_SHOWN: usize = 10;

impl Binder<'_> {
    /// Binds a check of the `rows` that are written to `table`. Returns its query, and what a failure says.
    pub(crate) async fn bind_check(
        &self,
        clause: &CheckClause,
        table: &TableDescriptor,
        rows: &LogicalPlan,
    ) -> Result<(LogicalPlan, Check), PlanError> {
        if let Some(table) = self.unbounded(&clause.query)? {
            let message = format!("table `{table}` is unbounded: bound it with its options");
            return Err(PlanError::new(SqlErrorCode::Invalid, message));
        }
        refuse_over_calls(&clause.query)?;
        let inserted: Arc<dyn TableProvider> = Arc::new(InsertedRows::new(rows.schema().as_arrow()));
        self.declared().add_table(&inserted, table.columns.clone());
        let mut binder = *self;
        binder.name_scope.target = Some(&inserted);
        let totals = if clause.kind == CheckKind::Condition { self.over_totals(&clause.query) } else { None };
        let (plan, offence, headings) = match (&clause.kind, totals) {
            (_, Some((query, headings))) => {
                (binder.bind_query(&query).await.map_err(explain_mixture)?, Offence::Totals, headings)
            }
            (CheckKind::Unique(key), None) => {
                let headings = key.iter().cloned().chain(["rows".to_owned()]).collect();
                (binder.bind_query(&clause.query).await?, Offence::Key, headings)
            }
            (CheckKind::Condition | CheckKind::Rows, None) => {
                let plan = narrowed(binder.bind_query(&clause.query).await?, &clause.query)?;
                let headings = plan.schema().fields().iter().map(|field| field.name().clone()).collect();
                (plan, Offence::Row, headings)
            }
        };
        let headings = headings.iter().map(|heading: &String| shown(heading)).collect();
        Ok((plan, Check { name: clause.name.clone(), table: table.path.table.clone(), offence, headings }))
    }

    /// If a condition has aggregates, returns the query that selects them unless it holds, and their texts.
    ///
    /// Such a condition also fails if it is NULL. Otherwise `MAX(day) = CURRENT_DATE` would hold for no rows.
    fn over_totals(&self, rows_query: &Query) -> Option<(Query, Vec<String>)> {
        let mut ast = rows_query.ast.clone();
        let SetExpr::Select(select) = ast.body.as_mut() else { return None };
        let Some(ast::Expr::UnaryOp { op: UnaryOperator::Not, expr: mut condition }) =
            select.selection.take()
        else {
            return None;
        };
        let mut totals = Vec::new();
        own_expressions(&mut condition, |expr| {
            if self.is_aggregate(expr) && !totals.contains(expr) {
                totals.push(expr.clone());
            }
        });
        if totals.is_empty() {
            return None;
        }
        let headings = totals.iter().map(|total| total.to_string().replace('`', "")).collect();
        let item = |(position, expr)| SelectItem::ExprWithAlias {
            expr,
            alias: Ident::with_quote('`', format!("$total{position}")),
        };
        select.projection = totals.into_iter().enumerate().map(item).collect();
        select.having = Some(ast::Expr::IsNotTrue(condition));
        Some((Query { ast, hints: rows_query.hints.clone() }, headings))
    }

    fn is_aggregate(&self, expr: &ast::Expr) -> bool {
        let ast::Expr::Function(call) = expr else { return false };
        call.over.is_none()
            && (self.is_user_aggregate(call)
                || self.state.aggregate_functions().contains_key(&call.name.to_string().to_lowercase()))
    }
}

/// A condition is tested in `WHERE`, which cannot evaluate `OVER`.
fn refuse_over_calls(query: &Query) -> Result<(), PlanError> {
    let SetExpr::Select(select) = query.ast.body.as_ref() else { return Ok(()) };
    let mut has_over = false;
    own_expressions(&mut select.selection.clone(), |expr| {
        has_over |= matches!(expr, ast::Expr::Function(call) if call.over.is_some());
    });
    if !has_over {
        return Ok(());
    }
    let message = "a condition cannot use `OVER`: compute that in a subquery of `CHECK EMPTY`";
    Err(PlanError::new(SqlErrorCode::Invalid, message).about("OVER"))
}

/// Rewords DataFusion's error for a column beside an aggregate, which speaks of clauses that the user did not
/// write.
fn explain_mixture(mut error: PlanError) -> PlanError {
    if error.sql.message.contains("must be in GROUP BY") {
        let message = "a condition tests either each row or aggregates of all rows: to compare the two, use a \
                       subquery such as `(SELECT AVG(x) FROM inserted)`";
        error.sql.message = message.to_owned();
    }
    error
}

/// Keeps the columns that a failure shows: those that the query names, and then the first of the others.
fn narrowed(plan: LogicalPlan, query: &Query) -> Result<LogicalPlan, PlanError> {
    let mut columns: Vec<_> = plan.schema().columns().into_iter().enumerate().collect();
    if columns.len() <= COLUMNS_SHOWN {
        return Ok(plan);
    }
    let mut named = BTreeSet::new();
    let _: ControlFlow<()> = walk::expressions(&query.ast, |expr| {
        match expr {
            ast::Expr::Identifier(name) => named.extend([name.value.clone()]),
            ast::Expr::CompoundIdentifier(names) => named.extend(names.iter().map(|name| name.value.clone())),
            _ => {}
        }
        ControlFlow::Continue(())
    });
    columns.sort_by_key(|(_, column)| !named.contains(&column.name));
    columns.truncate(COLUMNS_SHOWN);
    columns.sort_by_key(|(position, _)| *position);
    let columns = columns.into_iter().map(|(_, column)| Expr::Column(column));
    Ok(LogicalPlanBuilder::from(plan).project(columns)?.build()?)
}
