//! Builds, names and skips subqueries in the AST.

use std::ops::ControlFlow;

use sqlparser::ast::{
    Expr, Ident, OrderBy, Query, Select, SelectItem, SetExpr, TableAlias, TableFactor, TableWithJoins,
    VisitMut, VisitorMut, helpers::attached_token::AttachedToken,
};
use thalweg_graph::sql_error::SqlErrorCode;
use thalweg_plan::walk;

use crate::{
    error::PlanError,
    parser::{self, Command, Source},
};

/// Builds `SELECT * FROM relation`.
pub fn select_all(relation: TableFactor) -> Result<Box<Query>, PlanError> {
    query_with(|select| select.from = vec![TableWithJoins { relation, joins: Vec::new() }])
}

/// Builds `SELECT items FROM relation`.
pub fn select_from(items: Vec<SelectItem>, relation: TableFactor) -> Result<Box<Query>, PlanError> {
    query_with(|select| {
        select.projection = items;
        select.from = vec![TableWithJoins { relation, joins: Vec::new() }];
    })
}

/// Replaces a table with `(SELECT items FROM table) AS name`, which is `LATERAL` if the table was.
pub fn project(table: &mut TableFactor, items: Vec<SelectItem>, name: Ident) -> Result<(), PlanError> {
    let lateral = match &mut *table {
        TableFactor::Derived { lateral, .. } => std::mem::take(lateral),
        TableFactor::UNNEST { .. } | TableFactor::Function { .. } => true,
        _ => false,
    };
    let subquery = select_from(items, table.clone())?;
    let alias = Some(TableAlias { explicit: true, name, columns: Vec::new(), at: None });
    *table = TableFactor::Derived { lateral, subquery, alias, sample: None };
    Ok(())
}

/// Returns the alias of any kind of table that the parser accepts.
pub fn alias_of(table: &mut TableFactor) -> Option<&mut TableAlias> {
    match table {
        TableFactor::Table { alias, .. }
        | TableFactor::Derived { alias, .. }
        | TableFactor::TableFunction { alias, .. }
        | TableFactor::Function { alias, .. }
        | TableFactor::UNNEST { alias, .. }
        | TableFactor::NestedJoin { alias, .. }
        | TableFactor::Pivot { alias, .. } => alias.as_mut(),
        _ => None,
    }
}

type SelectRewrite<'a> = dyn FnMut(&mut Select, &mut Option<OrderBy>) -> Result<(), PlanError> + 'a;

/// Calls `rewrite` on each `SELECT` with its own `ORDER BY`, after its subqueries.
pub fn each_select(query: &mut Query, rewrite: &mut SelectRewrite<'_>) -> Result<(), PlanError> {
    walk::nodes_mut(query, &mut Selects(rewrite)).break_value().map_or(Ok(()), Err)
}

struct Selects<'a, 'b>(&'a mut SelectRewrite<'b>);

impl VisitorMut for Selects<'_, '_> {
    type Break = PlanError;

    fn post_visit_query(&mut self, query: &mut Query) -> ControlFlow<PlanError> {
        self.body(&mut query.body, &mut query.order_by).map_or_else(ControlFlow::Break, ControlFlow::Continue)
    }
}

impl Selects<'_, '_> {
    fn body(&mut self, body: &mut SetExpr, order_by: &mut Option<OrderBy>) -> Result<(), PlanError> {
        match body {
            SetExpr::Select(select) => (self.0)(select.as_mut(), order_by),
            SetExpr::SetOperation { left, right, .. } => {
                self.body(left, &mut None)?;
                self.body(right, &mut None)
            }
            _ => Ok(()),
        }
    }
}

/// Builds `LATERAL (SELECT items) AS name`.
pub fn lateral_row(items: Vec<SelectItem>, name: &str) -> Result<TableWithJoins, PlanError> {
    let subquery = query_with(|select| select.projection = items)?;
    let alias = Some(TableAlias { explicit: true, name: Ident::new(name), columns: Vec::new(), at: None });
    let relation = TableFactor::Derived { lateral: true, subquery, alias, sample: None };
    Ok(TableWithJoins { relation, joins: Vec::new() })
}

/// Builds `SELECT *` without `FROM`, and lets `fill` change it.
pub fn query_with(fill: impl FnOnce(&mut Select)) -> Result<Box<Query>, PlanError> {
    if let Command::Query(mut template) = parser::parse(Source::new("SELECT *"))?
        && let SetExpr::Select(select) = template.ast.body.as_mut()
    {
        fill(select);
        // Hints are matched by the location of `SELECT`, and none belongs to this one.
        select.select_token = AttachedToken::empty();
        return Ok(template.ast);
    }
    Err(PlanError::new(SqlErrorCode::Internal, "the subquery template did not parse as a query"))
}

/// Gives a unique alias to each subquery and each call of a graph function in `FROM` that has none.
///
/// DataFusion 55 drops one of two adjacent projections with equal expressions, which is wrong for
/// `a + 1 AS a` (apache/datafusion#24686). An alias node keeps the two projections apart. A call needs
/// the alias in a join, where DataFusion refuses an unqualified column with the name of another.
pub fn name_anonymous(query: &mut Query) {
    let _: ControlFlow<()> = walk::nodes_mut(query, &mut Namer { named: 0 });
}

struct Namer {
    named: usize,
}

impl VisitorMut for Namer {
    type Break = ();

    fn pre_visit_table_factor(&mut self, factor: &mut TableFactor) -> ControlFlow<()> {
        let is_graph_call = super::table_functions::calls_graph_function(factor);
        let alias = match factor {
            TableFactor::Derived { alias, .. } => alias,
            TableFactor::Table { alias, .. }
            | TableFactor::TableFunction { alias, .. }
            | TableFactor::Function { alias, .. }
                if is_graph_call =>
            {
                alias
            }
            _ => return ControlFlow::Continue(()),
        };
        if alias.is_none() {
            let name = Ident::with_quote('`', format!("__subquery_{}", self.named));
            *alias = Some(TableAlias { explicit: true, name, columns: Vec::new(), at: None });
            self.named += 1;
        }
        ControlFlow::Continue(())
    }
}

/// Calls `rewrite` on each expression, before its operands, but not within subqueries, where the same text
/// means something else.
pub fn own_expressions(tree: &mut impl VisitMut, rewrite: impl FnMut(&mut Expr)) {
    let _: ControlFlow<()> = walk::nodes_mut(tree, &mut OwnExpressions { rewrite, depth: 0 });
}

struct OwnExpressions<F> {
    rewrite: F,
    /// How many subqueries the visitor is in.
    depth: usize,
}

impl<F: FnMut(&mut Expr)> VisitorMut for OwnExpressions<F> {
    type Break = ();

    fn pre_visit_query(&mut self, _: &mut Query) -> ControlFlow<()> {
        self.depth += 1;
        ControlFlow::Continue(())
    }

    fn post_visit_query(&mut self, _: &mut Query) -> ControlFlow<()> {
        self.depth -= 1;
        ControlFlow::Continue(())
    }

    fn pre_visit_expr(&mut self, expr: &mut Expr) -> ControlFlow<()> {
        if self.depth == 0 {
            (self.rewrite)(expr);
        }
        ControlFlow::Continue(())
    }
}

/// Returns the subquery that is an operand of `expr`.
pub fn subquery_of(expr: &mut Expr) -> Option<&mut Query> {
    match expr {
        Expr::Subquery(subquery) | Expr::Exists { subquery, .. } | Expr::InSubquery { subquery, .. } => {
            Some(subquery)
        }
        _ => None,
    }
}
