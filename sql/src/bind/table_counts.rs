//! Makes `COUNT(t.*)` skip the rows in which an outer join has padded `t`. DataFusion reads it as `COUNT(*)`.
//!
//! Such a table gets a constant column, which is NULL only in those rows, and that column is counted.

use std::collections::BTreeSet;

use sqlparser::ast::{
    Expr, FunctionArg, FunctionArgExpr, FunctionArguments, Ident, JoinOperator, OrderBy, Query, Select,
    SelectItem, TableFactor, TableWithJoins, Value,
};

use super::{
    subqueries::{alias_of, each_select, own_expressions, project},
    unnest::table_name,
};
use crate::error::PlanError;

const PRESENT: &str = "__present";

/// Must run after `*` and `NATURAL` are resolved, which would see the new column.
pub fn rewrite(query: &mut Query) -> Result<(), PlanError> {
    each_select(query, &mut rewrite_select)
}

fn rewrite_select(select: &mut Select, order_by: &mut Option<OrderBy>) -> Result<(), PlanError> {
    let mut padded = Vec::new();
    for tables in &mut select.from {
        collect_padded(tables, false, &mut padded);
    }
    if padded.is_empty() {
        return Ok(());
    }
    let mut counted = BTreeSet::new();
    let mut replace = |expr: &mut Expr| {
        if let Expr::Function(call) = expr
            && let FunctionArguments::List(list) = &mut call.args
            && let [FunctionArg::Unnamed(argument)] = &mut list.args[..]
            && let FunctionArgExpr::QualifiedWildcard(path) = &*argument
            && let Some(table) = path.0.last().and_then(|part| part.as_ident()).cloned()
            && call.name.to_string().trim_matches(['`', '"']).eq_ignore_ascii_case("COUNT")
            && padded.iter().any(|(name, _)| *name == table.value)
        {
            counted.insert(table.value.clone());
            *argument = FunctionArgExpr::Expr(Expr::CompoundIdentifier(vec![table, Ident::new(PRESENT)]));
        }
    };
    own_expressions(&mut select.projection, &mut replace);
    own_expressions(&mut select.having, &mut replace);
    own_expressions(&mut select.qualify, &mut replace);
    own_expressions(order_by, &mut replace);
    for (name, table) in padded.into_iter().filter(|(name, _)| counted.contains(name)) {
        let present =
            SelectItem::ExprWithAlias { expr: Expr::value(Value::Boolean(true)), alias: Ident::new(PRESENT) };
        project(
            table,
            vec![SelectItem::Wildcard(Default::default()), present],
            Ident::with_quote('`', name),
        )?;
    }
    Ok(())
}

/// Adds the tables that a join can pad, with their names. `is_padded` says that an enclosing join pads all.
fn collect_padded<'a>(
    tables: &'a mut TableWithJoins,
    mut is_padded: bool,
    padded: &mut Vec<(String, &'a mut TableFactor)>,
) {
    use JoinOperator::{FullOuter, Left, LeftOuter, Right, RightOuter};
    for join in tables.joins.iter_mut().rev() {
        let pads_right = matches!(join.join_operator, Left(_) | LeftOuter(_) | FullOuter(_));
        collect_table(&mut join.relation, is_padded || pads_right, padded);
        is_padded |= matches!(join.join_operator, Right(_) | RightOuter(_) | FullOuter(_));
    }
    collect_table(&mut tables.relation, is_padded, padded);
}

fn collect_table<'a>(
    table: &'a mut TableFactor,
    is_padded: bool,
    padded: &mut Vec<(String, &'a mut TableFactor)>,
) {
    let alias = alias_of(table).map(|alias| alias.name.value.clone());
    let name = alias.or_else(|| table_name(table).map(str::to_owned));
    if let Some(name) = name {
        padded.extend(is_padded.then_some((name, table)));
    } else if let TableFactor::NestedJoin { table_with_joins, .. } = table {
        collect_padded(table_with_joins, is_padded, padded);
    }
}
