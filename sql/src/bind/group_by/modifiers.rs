//! Rewrites the forms that Hive, Spark and MySQL put after the keys of `GROUP BY` to the standard ones:
//! `WITH ROLLUP`, `WITH CUBE` and `GROUPING SETS (..)`.

use sqlparser::ast::{Expr, GroupByExpr, GroupByWithModifier, OrderBy, Select, Value};
use thalweg_graph::sql_error::SqlErrorCode;

use super::{arguments, having, keys::contains};
use crate::{
    error::PlanError,
    parser::dialect::{DISTINCT_SETS, call},
};

/// A constant key that marks the set whose groups are not output.
const HIDDEN_SET: &str = "__hidden_set";

/// Rewrites one `SELECT`. The parser allows at most one modifier.
pub fn rewrite(select: &mut Select, order_by: &Option<OrderBy>, is_legacy: bool) -> Result<(), PlanError> {
    let GroupByExpr::Expressions(items, modifiers) = &mut select.group_by else { return Ok(()) };
    let Some(modifier) = modifiers.pop() else { return Ok(()) };
    let distinct = items.first().and_then(|item| arguments(item, DISTINCT_SETS));
    let is_distinct = distinct.is_some();
    let mut keys = distinct.unwrap_or_else(|| std::mem::take(items));
    let is_plain =
        !keys.iter().any(|key| matches!(key, Expr::Rollup(_) | Expr::Cube(_) | Expr::GroupingSets(_)));
    let levels = keys.iter().map(|key| vec![key.clone()]).collect();
    let item = match modifier {
        GroupByWithModifier::Rollup if is_plain => Expr::Rollup(levels),
        GroupByWithModifier::Cube if is_plain => Expr::Cube(levels),
        GroupByWithModifier::GroupingSets(Expr::GroupingSets(mut sets)) if is_plain => {
            // A key that no set has is NULL. It needs some set to be a column of the aggregation.
            keys.retain(|key| {
                let is_key = |part: &Expr| part == key;
                let is_read = contains(&select.projection, is_key)
                    || contains(&select.having, is_key)
                    || contains(&select.qualify, is_key)
                    || contains(order_by, is_key);
                is_read && !sets.iter().any(|set| set.contains(key))
            });
            if !keys.is_empty() && !is_legacy {
                keys.push(Expr::value(Value::SingleQuotedString(HIDDEN_SET.to_owned())));
                sets.push(keys);
                having::add(&mut select.having, &format!("GROUPING('{HIDDEN_SET}') = 1"))?;
            }
            Expr::GroupingSets(sets)
        }
        GroupByWithModifier::GroupingSets(_) => {
            return Err(invalid("`GROUPING SETS` follows other sets: put a comma before it"));
        }
        other => return Err(invalid(&format!("`{other}` follows other sets: list only keys before it"))),
    };
    *items = vec![if is_distinct { call(DISTINCT_SETS, vec![item]) } else { item }];
    Ok(())
}

fn invalid(message: &str) -> PlanError {
    PlanError::new(SqlErrorCode::Invalid, message).about("GROUP")
}
