//! Makes `COUNT(t.*)` skip the rows in which an outer join has padded `t`. DataFusion reads it as `COUNT(*)`.
//!
//! Such a table gets a constant column, which is NULL only in those rows, and that column is counted.
//! A lookup or temporal join needs its table as it is, so its key is counted instead.

use std::collections::{BTreeMap, BTreeSet};

use sqlparser::ast::{
    BinaryOperator, Expr, FunctionArg, FunctionArgExpr, FunctionArguments, Ident, JoinConstraint,
    JoinOperator, OrderBy, Query, Select, SelectItem, TableFactor, TableVersion, TableWithJoins, Value,
};

use super::{
    subqueries::{alias_of, each_select, own_expressions, project},
    unnest::table_name,
};
use crate::{error::PlanError, parser::dialect::call};

const PRESENT: &str = "__present";

/// Must run after `*` and `NATURAL` are resolved, which would see the new column.
pub fn rewrite(query: &mut Query) -> Result<(), PlanError> {
    each_select(query, &mut rewrite_select)
}

/// Rewrites the counts of tables with `FOR SYSTEM_TIME AS OF`, while the query still has that clause.
pub fn rewrite_as_of(query: &mut Query) -> Result<(), PlanError> {
    each_select(query, &mut |select: &mut Select, order_by: &mut Option<OrderBy>| {
        use JoinOperator::{Inner, Join, Left, LeftOuter};
        let padded: Vec<String> = padded_tables(select).into_iter().map(|(name, _)| name).collect();
        let mut values = BTreeMap::new();
        for join in select.from.iter().flat_map(|tables| &tables.joins) {
            if let TableFactor::Table { version: Some(TableVersion::ForSystemTimeAsOf(time)), .. } =
                &join.relation
                && matches!(time, Expr::Identifier(_) | Expr::CompoundIdentifier(_))
                && let Join(on) | Inner(on) | Left(on) | LeftOuter(on) = &join.join_operator
                && let Some(name) =
                    padded.iter().find(|name| table_name(&join.relation) == Some(name.as_str()))
            {
                values.extend(null_if_padded(name, on).map(|value| (name.clone(), value)));
            }
        }
        replace_counts(select, order_by, &values);
        Ok(())
    })
}

fn null_if_padded(table: &str, constraint: &JoinConstraint) -> Option<Expr> {
    match constraint {
        JoinConstraint::Using(keys) => Some(column_of(table, keys.first()?.0.last()?.as_ident()?.clone())),
        // The side of an unqualified key is not known yet.
        JoinConstraint::On(condition) => Some(match key_of(table, condition) {
            Some(key) => key.clone(),
            None => call("NULLIF", vec![condition.clone(), Expr::value(Value::Boolean(false))]),
        }),
        JoinConstraint::Natural | JoinConstraint::None => None,
    }
}

fn key_of<'a>(table: &str, condition: &'a Expr) -> Option<&'a Expr> {
    match condition {
        Expr::Nested(inner) => key_of(table, inner),
        Expr::BinaryOp { left, op: BinaryOperator::And, right } => {
            key_of(table, left).or_else(|| key_of(table, right))
        }
        Expr::BinaryOp { left, op: BinaryOperator::Eq, right } => [&**left, &**right]
            .into_iter()
            .find(|side| matches!(side, Expr::CompoundIdentifier(path) if path[0].value == table)),
        _ => None,
    }
}

fn column_of(table: &str, column: Ident) -> Expr {
    Expr::CompoundIdentifier(vec![Ident::with_quote('`', table), column])
}

/// Counts the given value of each table instead of its `*`. Returns the tables that are counted.
fn replace_counts(
    select: &mut Select,
    order_by: &mut Option<OrderBy>,
    values: &BTreeMap<String, Expr>,
) -> BTreeSet<String> {
    let mut counted = BTreeSet::new();
    if values.is_empty() {
        return counted;
    }
    let mut replace = |expr: &mut Expr| {
        if let Expr::Function(call) = expr
            && let FunctionArguments::List(list) = &mut call.args
            && let [FunctionArg::Unnamed(argument)] = &mut list.args[..]
            && let FunctionArgExpr::QualifiedWildcard(path) = &*argument
            && let Some(table) = path.0.last().and_then(|part| part.as_ident()).cloned()
            && call.name.to_string().trim_matches(['`', '"']).eq_ignore_ascii_case("COUNT")
            && let Some(value) = values.get(&table.value)
        {
            counted.insert(table.value);
            *argument = FunctionArgExpr::Expr(value.clone());
        }
    };
    own_expressions(&mut select.projection, &mut replace);
    own_expressions(&mut select.having, &mut replace);
    own_expressions(&mut select.qualify, &mut replace);
    own_expressions(order_by, &mut replace);
    counted
}

fn rewrite_select(select: &mut Select, order_by: &mut Option<OrderBy>) -> Result<(), PlanError> {
    let mut values = BTreeMap::new();
    for (name, _) in padded_tables(select) {
        values.insert(name.clone(), column_of(&name, Ident::new(PRESENT)));
    }
    let counted = replace_counts(select, order_by, &values);
    for (name, table) in padded_tables(select).into_iter().filter(|(name, _)| counted.contains(name)) {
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

fn padded_tables(select: &mut Select) -> Vec<(String, &mut TableFactor)> {
    let mut padded = Vec::new();
    for tables in &mut select.from {
        collect_padded(tables, false, &mut padded);
    }
    padded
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
