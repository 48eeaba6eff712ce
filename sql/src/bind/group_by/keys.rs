//! Turns the computed keys of `GROUP BY` that DataFusion cannot refer to into columns of a `LATERAL`
//! subquery.
//!
//! DataFusion names a key after its expression without casts and parentheses, so `ts` and `CAST(ts AS DATE)`
//! collide. Within an `OVER` call it does not recognize a key that has a cast or a number.

use std::ops::ControlFlow;

use sqlparser::ast::{Expr, GroupByExpr, Ident, OrderBy, Select, SelectItem, Value, Visit};
use thalweg_plan::walk;

use crate::{
    bind::{
        names::is_wildcard,
        subqueries::{lateral_row, own_expressions},
    },
    error::PlanError,
};

/// Rewrites one `SELECT`, whose grouping sets are already flat.
pub fn hoist(select: &mut Select, order_by: &mut Option<OrderBy>) -> Result<(), PlanError> {
    let keys = distinct_keys(&select.group_by);
    let collides = |key: &Expr| keys.iter().any(|other| other != key && name_of(other) == name_of(key));
    let is_in_over = |key: &Expr| {
        let has_key = |call: &Expr| {
            matches!(call, Expr::Function(function) if function.over.is_some())
                && contains(call, |part| part == key)
        };
        contains(&select.projection, has_key)
            || contains(&select.qualify, has_key)
            || contains(order_by, has_key)
    };
    let hoisted = keys.iter().filter(|key| is_affected(key) && (collides(key) || is_in_over(key)));
    let hoisted: Vec<Expr> = hoisted.cloned().collect();
    if hoisted.is_empty() || select.projection.iter().any(is_wildcard) {
        return Ok(());
    }
    let (from, selection) = (std::mem::take(&mut select.from), select.selection.take());
    let replace = |expr: &mut Expr| {
        if let Some(at) = hoisted.iter().position(|key| key == expr) {
            *expr = Expr::Identifier(key_name(at));
        }
    };
    own_expressions(select, replace);
    own_expressions(order_by, replace);
    (select.from, select.selection) = (from, selection);
    let items = hoisted.into_iter().enumerate();
    let items = items.map(|(at, expr)| SelectItem::ExprWithAlias { expr, alias: key_name(at) });
    select.from.push(lateral_row(items.collect(), "__keys")?);
    Ok(())
}

fn distinct_keys(group_by: &GroupByExpr) -> Vec<Expr> {
    let GroupByExpr::Expressions(items, _) = group_by else { return Vec::new() };
    let all = items.iter().flat_map(|item| match item {
        Expr::GroupingSets(sets) => sets.iter().flatten().collect(),
        key => vec![key],
    });
    let mut keys = Vec::new();
    for key in all {
        if !keys.contains(key) {
            keys.push(key.clone());
        }
    }
    keys
}

fn is_affected(key: &Expr) -> bool {
    contains(key, |part| matches!(part, Expr::Identifier(_) | Expr::CompoundIdentifier(_)))
        && contains(key, |part| match part {
            Expr::Value(literal) => matches!(literal.value, Value::Number(..)),
            other => matches!(other, Expr::Cast { .. } | Expr::Nested(_)),
        })
}

fn name_of(key: &Expr) -> String {
    let mut bare = key.clone();
    let _: ControlFlow<()> = walk::expressions_mut(&mut bare, |part| {
        if let Expr::Cast { expr, .. } | Expr::Nested(expr) = part {
            *part = Expr::clone(expr);
        }
        ControlFlow::Continue(())
    });
    bare.to_string()
}

/// Returns whether any expression of the tree passes the test.
pub fn contains(tree: &impl Visit, test: impl Fn(&Expr) -> bool) -> bool {
    walk::expressions(
        tree,
        |part| if test(part) { ControlFlow::Break(()) } else { ControlFlow::Continue(()) },
    )
    .is_break()
}

fn key_name(at: usize) -> Ident {
    Ident::new(format!("__key_{at}"))
}
