//! Resolves the columns in the `ORDER BY` of a set operation to its output columns. DataFusion would add any
//! other column to those operands that have it, and then fail or panic.

use std::ops::ControlFlow;

use sqlparser::ast::{
    Expr, Ident, Query, Select, SelectItem, SetExpr, SetQuantifier, TableFactor, VisitorMut,
};
use thalweg_graph::sql_error::{Position, SqlErrorCode};
use thalweg_plan::walk;

use super::{
    comma_joins::tables,
    names::{first_operand, given_name, output_names},
    subqueries::own_expressions,
    unnest::table_name,
};
use crate::error::PlanError;

/// Rewrites the query and its subqueries.
pub fn resolve(query: &mut Query) -> Result<(), PlanError> {
    walk::nodes_mut(query, &mut Resolver::default()).break_value().map_or(Ok(()), Err)
}

#[derive(Default)]
struct Resolver {
    /// The table names of each enclosing `SELECT`, which a correlated key may read.
    tables: Vec<Vec<String>>,
    /// The entries of `tables` that the current subquery in `FROM` cannot read.
    hidden: Vec<Vec<String>>,
}

impl VisitorMut for Resolver {
    type Break = PlanError;

    fn pre_visit_select(&mut self, select: &mut Select) -> ControlFlow<PlanError> {
        self.tables.push(table_names(select).map(str::to_owned).collect());
        ControlFlow::Continue(())
    }

    fn post_visit_select(&mut self, _: &mut Select) -> ControlFlow<PlanError> {
        self.tables.pop();
        ControlFlow::Continue(())
    }

    fn pre_visit_table_factor(&mut self, factor: &mut TableFactor) -> ControlFlow<PlanError> {
        if let TableFactor::Derived { lateral: false, .. } = factor {
            self.hidden.extend(self.tables.pop());
        }
        ControlFlow::Continue(())
    }

    fn post_visit_table_factor(&mut self, factor: &mut TableFactor) -> ControlFlow<PlanError> {
        if let TableFactor::Derived { lateral: false, .. } = factor {
            self.tables.extend(self.hidden.pop());
        }
        ControlFlow::Continue(())
    }

    fn pre_visit_query(&mut self, query: &mut Query) -> ControlFlow<PlanError> {
        if query.order_by.is_none() || !is_set_operation(&query.body) {
            return ControlFlow::Continue(());
        }
        // The list is empty if the first operand selects `*`.
        let outputs = output_names(query);
        let mut knows_names = !outputs.is_empty() && !is_by_name(&query.body);
        let mut missing = None;
        let first = first_operand(&query.body);
        own_expressions(&mut query.order_by, |key| {
            // The names of fields come next, and look like columns.
            knows_names &= !matches!(key, Expr::CompoundFieldAccess { .. });
            let path = path_of(key).to_vec();
            let Some(start) = path.first().filter(|start| !outputs.contains(&start.value)) else { return };
            let may_be_outer =
                self.tables.iter().flatten().any(|table| path.len() == 1 || *table == start.value);
            if let Some(name) = output_of(&path, first).filter(|_| knows_names || path.len() > 1) {
                *key = Expr::Identifier(Ident::with_quote('`', name));
            } else if knows_names && !may_be_outer && missing.is_none() {
                let message = format!(
                    "`{key}` is not a column of the set operation's result: select it in each operand, and \
                     sort by its name in the first"
                );
                let position = Position { line: start.span.start.line, column: start.span.start.column };
                missing = Some(PlanError::new(SqlErrorCode::UnknownColumn, message).at(position));
            }
        });
        missing.map_or(ControlFlow::Continue(()), ControlFlow::Break)
    }
}

fn is_set_operation(body: &SetExpr) -> bool {
    match body {
        SetExpr::Query(inner) => is_set_operation(&inner.body),
        other => matches!(other, SetExpr::SetOperation { .. }),
    }
}

/// `UNION BY NAME` also has the columns of its later operands.
fn is_by_name(body: &SetExpr) -> bool {
    use SetQuantifier::{AllByName, ByName, DistinctByName};
    match body {
        SetExpr::Query(inner) => is_by_name(&inner.body),
        SetExpr::SetOperation { left, set_quantifier, .. } => {
            matches!(set_quantifier, ByName | AllByName | DistinctByName) || is_by_name(left)
        }
        _ => false,
    }
}

/// Returns the name under which the first operand selects the column.
fn output_of<'a>(path: &'a [Ident], first: &'a SetExpr) -> Option<&'a str> {
    let SetExpr::Select(select) = first else { return None };
    let (column, qualifier) = path.split_last()?;
    let is_own = qualifier.last().is_none_or(|table| table_names(select).any(|name| name == table.value));
    select.projection.iter().find_map(|item| match item {
        SelectItem::UnnamedExpr(expr) | SelectItem::ExprWithAlias { expr, .. } => {
            let selected = path_of(expr);
            let is_same =
                selected.iter().rev().zip(path.iter().rev()).all(|(one, other)| one.value == other.value);
            given_name(item).filter(|_| is_same && (selected.len() > 1 || selected.len() == 1 && is_own))
        }
        // The `*` of a join may rename a column.
        _ => (is_own && table_names(select).count() == 1).then_some(column.value.as_str()),
    })
}

fn path_of(expr: &Expr) -> &[Ident] {
    match expr {
        Expr::Identifier(name) => std::slice::from_ref(name),
        Expr::CompoundIdentifier(path) => path,
        _ => &[],
    }
}

fn table_names(select: &Select) -> impl Iterator<Item = &str> {
    select.from.iter().flat_map(tables).filter_map(table_name)
}
