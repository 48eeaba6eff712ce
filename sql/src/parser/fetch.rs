//! Reads `FETCH FIRST n ROWS ONLY` as `LIMIT n`.

use sqlparser::ast::{Expr, Fetch, LimitClause, Query, Value};

/// Moves the count of `FETCH` into `LIMIT`, where it replaces a written one.
pub fn into_limit(query: &mut Query) {
    let Some(fetch) = query.fetch.take() else { return };
    let limit = fetch.quantity.or_else(|| Some(Expr::value(Value::Number("1".to_owned(), false))));
    query.limit_clause = Some(match query.limit_clause.take() {
        Some(LimitClause::LimitOffset { offset, limit_by, .. }) => {
            LimitClause::LimitOffset { limit, offset, limit_by }
        }
        _ => LimitClause::LimitOffset { limit, offset: None, limit_by: Vec::new() },
    });
}

/// Returns whether the query's `LIMIT` may allow fewer rows than its `FETCH`.
pub fn conflicts_with_limit(query: &Query) -> bool {
    let Some(Fetch { quantity, .. }) = &query.fetch else { return false };
    let Some(LimitClause::LimitOffset { limit, .. }) = &query.limit_clause else { return false };
    let rows =
        |count: &Option<Expr>| count.as_ref().map_or(Some(1), |count| count.to_string().parse::<u64>().ok());
    let is_implied = rows(quantity).is_some_and(|fetched| Some(fetched) <= rows(limit));
    limit.is_some() && limit != quantity && !is_implied
}
