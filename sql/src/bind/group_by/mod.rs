//! Expands `ROLLUP`, `CUBE`, key lists and nested `GROUPING SETS` in the AST to flat `GROUPING SETS`, and
//! resolves `GROUP BY DISTINCT` and `GROUP_ID()`, which concern repeated sets.

mod having;
mod keys;
mod modifiers;

use std::ops::ControlFlow;

use datafusion::execution::SessionState;
use sqlparser::ast::{
    Expr, FunctionArg, FunctionArgExpr, FunctionArguments, GroupByExpr, GroupByWithModifier, OrderBy, Query,
    Select, Value, VisitMut,
};
use thalweg_graph::sql_error::SqlErrorCode;
use thalweg_plan::walk;

use super::{functions::UserFunctions, subqueries::each_select};
use crate::{
    error::PlanError,
    parser::{dialect::DISTINCT_SETS, parse_expression},
};

/// The sets of a `CUBE` of twelve keys. Each set aggregates every row once more.
const SETS_MAX: usize = 4096;

type Sets = Vec<Vec<Expr>>;

/// Rewrites every `GROUP BY` of the query.
pub fn expand(
    query: &mut Query,
    state: &SessionState,
    functions: &UserFunctions,
    is_legacy: bool,
) -> Result<(), PlanError> {
    each_select(query, &mut |select: &mut Select, order_by: &mut Option<OrderBy>| {
        having::group_all(select, order_by, state, functions)?;
        modifiers::rewrite(select, order_by, is_legacy)?;
        expand_select(select, order_by)?;
        keys::hoist(select, order_by)
    })
}

/// Leaves only the keys of `GROUP BY a, b GROUPING SETS (..)`, for `table.exec.legacy-clauses`.
pub fn drop_trailing_sets(query: &mut Query) -> Result<(), PlanError> {
    each_select(query, &mut |select: &mut Select, _: &mut Option<OrderBy>| {
        if let GroupByExpr::Expressions(_, modifiers) = &mut select.group_by {
            modifiers.retain(|modifier| !matches!(modifier, GroupByWithModifier::GroupingSets(_)));
        }
        Ok(())
    })
}

fn expand_select(select: &mut Select, order_by: &mut Option<OrderBy>) -> Result<(), PlanError> {
    let GroupByExpr::Expressions(items, _) = &mut select.group_by else { return Ok(()) };
    let distinct = items.first().and_then(|item| arguments(item, DISTINCT_SETS));
    let is_distinct = distinct.is_some();
    *items = distinct.unwrap_or_else(|| std::mem::take(items));
    let mut sets = product(items.iter().map(sets_of))?;
    if is_distinct {
        sets = without_repeats(sets);
    }
    let id = group_id(&sets)?;
    let mut uses_id = replace_group_id(&mut select.projection, &id);
    uses_id |= replace_group_id(&mut select.having, &id);
    uses_id |= replace_group_id(order_by, &id);
    if uses_id {
        for (repeat, set) in repeats(&sets).into_iter().zip(&mut sets) {
            set.extend((repeat > 0).then(|| repeat_key(repeat)));
        }
    }
    if is_distinct || uses_id && sets.len() > 1 {
        *items = vec![Expr::GroupingSets(sets)];
        return Ok(());
    }
    // Plain keys stay outside the sets, where they may be positions in the select list or group windows.
    for item in std::mem::take(items) {
        let sets = sets_of(&item)?;
        match (&item, &sets[..]) {
            (Expr::GroupingSets(_), _) | (_, [_, _, ..]) => items.push(Expr::GroupingSets(sets)),
            (_, [keys]) if !keys.is_empty() => items.extend_from_slice(keys),
            _ => items.push(Expr::GroupingSets(sets)),
        }
    }
    Ok(())
}

/// Returns the sets that one item of `GROUP BY` stands for. As in Flink, a single `ROLLUP` or `CUBE`
/// repeats none.
fn sets_of(item: &Expr) -> Result<Sets, PlanError> {
    match item {
        Expr::Rollup(levels) => {
            concat((0..=levels.len()).map(|depth| product(levels[..depth].iter().flatten().map(sets_of))))
                .map(without_repeats)
        }
        Expr::Cube(dimensions) => dimensions
            .iter()
            .try_fold(vec![Vec::new()], |without, keys| {
                let with = product([Ok(without.clone()), product(keys.iter().map(sets_of))]);
                concat([Ok(without), with])
            })
            .map(without_repeats),
        Expr::GroupingSets(items) => concat(items.iter().map(|keys| product(keys.iter().map(sets_of)))),
        Expr::Tuple(keys) => product(keys.iter().map(sets_of)),
        Expr::Nested(key) if !matches!(**key, Expr::Value(_)) => sets_of(key),
        key => Ok(vec![vec![key.clone()]]),
    }
}

fn concat(parts: impl IntoIterator<Item = Result<Sets, PlanError>>) -> Result<Sets, PlanError> {
    let mut sets = Vec::new();
    for part in parts {
        sets.extend(part?);
        check_count(sets.len())?;
    }
    Ok(sets)
}

/// Returns the unions of one set from each factor.
fn product(factors: impl IntoIterator<Item = Result<Sets, PlanError>>) -> Result<Sets, PlanError> {
    let union = |one: &[Expr], other: &[Expr]| -> Vec<Expr> {
        one.iter().chain(other.iter().filter(|key| !one.contains(key))).cloned().collect()
    };
    let mut sets: Sets = vec![Vec::new()];
    for factor in factors {
        let factor = factor?;
        check_count(sets.len() * factor.len())?;
        sets = sets.iter().flat_map(|one| factor.iter().map(|other| union(one, other))).collect();
    }
    Ok(sets)
}

fn check_count(sets: usize) -> Result<(), PlanError> {
    if sets <= SETS_MAX {
        return Ok(());
    }
    let message = format!("`GROUP BY` has more than {SETS_MAX} sets: list those you need in `GROUPING SETS`");
    Err(PlanError::new(SqlErrorCode::Unsupported, message).about("GROUP"))
}

/// Returns, for each set, how many equal sets precede it.
fn repeats(sets: &[Vec<Expr>]) -> Vec<usize> {
    let same =
        |one: &[Expr], other: &[Expr]| one.len() == other.len() && one.iter().all(|key| other.contains(key));
    sets.iter()
        .enumerate()
        .map(|(at, set)| sets[..at].iter().filter(|other| same(set, other)).count())
        .collect()
}

fn without_repeats(mut sets: Sets) -> Sets {
    let mut repeats = repeats(&sets).into_iter();
    sets.retain(|_| repeats.next() == Some(0));
    sets
}

/// A constant key that marks a repetition of a set without changing its groups.
fn repeat_key(repeat: usize) -> Expr {
    Expr::value(Value::SingleQuotedString(format!("__repeat_{repeat}")))
}

/// Builds the value of `GROUP_ID()`: the number of the `repeat_key` that the row's set has, or zero.
fn group_id(sets: &[Vec<Expr>]) -> Result<Expr, PlanError> {
    let most = repeats(sets).into_iter().max().unwrap_or(0);
    let cases: Vec<String> =
        (1..=most).map(|repeat| format!("WHEN GROUPING({}) = 0 THEN {repeat}", repeat_key(repeat))).collect();
    let id = if cases.is_empty() { "0".to_owned() } else { format!("CASE {} ELSE 0 END", cases.join(" ")) };
    Ok(parse_expression(&format!("CAST({id} AS BIGINT)"))?)
}

/// Returns whether there was a call to replace.
fn replace_group_id(tree: &mut impl VisitMut, id: &Expr) -> bool {
    let mut found = false;
    let _: ControlFlow<()> = walk::expressions_mut(tree, |expr| {
        if arguments(expr, "GROUP_ID").is_some_and(|arguments| arguments.is_empty()) {
            *expr = id.clone();
            found = true;
        }
        ControlFlow::Continue(())
    });
    found
}

/// Returns the arguments if `expr` is a call of `name`.
fn arguments(expr: &Expr, name: &str) -> Option<Vec<Expr>> {
    let Expr::Function(call) = expr else { return None };
    let FunctionArguments::List(list) = &call.args else { return None };
    let arguments = list.args.iter().map(|argument| match argument {
        FunctionArg::Unnamed(FunctionArgExpr::Expr(expr)) => Some(expr.clone()),
        _ => None,
    });
    call.name.to_string().eq_ignore_ascii_case(name).then(|| arguments.collect())?
}
