//! Finds the `UPDATE` and `MERGE` statements whose second execution changes a table further.

use std::ops::ControlFlow;

use sqlparser::ast::{BinaryOperator, Expr, Ident, SelectItem};
use thalweg_plan::walk;

use crate::{
    catalog::Name,
    parser::{
        command::{Merge, MutateAction, Query},
        merge::{Assignments, MergeAction, MergeCase},
    },
};

/// Functions that return the same value when they are applied to their own result.
const IDEMPOTENT_FUNCTIONS: [&str; 12] = [
    "abs", "coalesce", "greatest", "if", "ifnull", "least", "lower", "ltrim", "nullif", "round", "rtrim",
    "upper",
];

pub(super) fn is_cumulative(action: &MutateAction) -> bool {
    match action {
        MutateAction::Update { query, columns } => {
            // The first value is the id of the row.
            (1..).zip(columns).any(|(index, own)| accumulates(query, index, own, columns, None))
        }
        MutateAction::Merge(merge) => is_cumulative_merge(merge),
        _ => false,
    }
}

fn is_cumulative_merge(merge: &Merge) -> bool {
    let deletes = merge
        .clauses
        .iter()
        .any(|it| it.case == MergeCase::Matched && matches!(it.action, MergeAction::Delete));
    merge.clauses.iter().any(|clause| match &clause.action {
        MergeAction::Update(Assignments::Listed { columns: Some(columns), values }) => {
            let source = Some(merge.source_alias.as_str());
            values
                .iter()
                .zip(columns)
                .any(|(index, own)| accumulates(&merge.query, *index, own, columns, source))
        }
        // The second execution would insert the rows that the first has deleted.
        MergeAction::Insert(_) => deletes && clause.condition.is_none(),
        _ => false,
    })
}

/// Returns whether the query's column `index`, which is assigned to `own`, calculates with the old value of that
/// column or uses another of the `assigned` ones.
fn accumulates(
    query: &Query,
    index: usize,
    own: &Name,
    assigned: &[Name],
    source_alias: Option<&str>,
) -> bool {
    let item = query.ast.body.as_select().and_then(|select| select.projection.get(index));
    let Some(SelectItem::UnnamedExpr(value)) = item else { return true };
    let uses = |root: &Expr, column: &Name| {
        let is_column = |name: &Ident| name.value.eq_ignore_ascii_case(column.last());
        contains(root, |expr| match expr {
            Expr::Identifier(name) => is_column(name),
            Expr::CompoundIdentifier(parts) => {
                Some(parts[0].value.as_str()) != source_alias && parts.iter().any(is_column)
            }
            _ => false,
        })
    };
    contains(value, |expr| calculates(expr) && uses(expr, own))
        || assigned.iter().any(|other| other.parts != own.parts && uses(value, other))
}

fn calculates(expr: &Expr) -> bool {
    use BinaryOperator::{Divide, Minus, Modulo, Multiply, Plus, StringConcat};
    match expr {
        Expr::BinaryOp { op, .. } => matches!(op, Plus | Minus | Multiply | Divide | Modulo | StringConcat),
        Expr::Function(call) => {
            !IDEMPOTENT_FUNCTIONS.contains(&call.name.to_string().to_lowercase().as_str())
        }
        Expr::UnaryOp { .. } | Expr::Substring { .. } | Expr::Overlay { .. } => true,
        _ => false,
    }
}

fn contains(root: &Expr, matches: impl Fn(&Expr) -> bool) -> bool {
    let visit = |expr: &Expr| if matches(expr) { ControlFlow::Break(()) } else { ControlFlow::Continue(()) };
    walk::expressions(root, visit).is_break()
}

#[cfg(test)]
mod tests {
    use crate::Session;

    #[test]
    fn only_a_change_that_builds_on_its_own_result_is_cumulative() {
        let merge = |clauses: &str| format!("MERGE INTO t USING s ON t.id = s.id WHEN {clauses}");
        let deleting = "MATCHED AND s.gone THEN DELETE WHEN NOT MATCHED";
        for (sql, expected) in [
            ("UPDATE t SET a = 1, n = COALESCE(n, 0) + 1".to_owned(), true),
            ("UPDATE t AS u SET name = CONCAT(u.name, '!')".to_owned(), true),
            ("UPDATE t SET total = price * 2 WHERE total + 1 > 0".to_owned(), false),
            ("UPDATE t SET name = UPPER(TRIM(name))".to_owned(), false),
            (merge("MATCHED THEN UPDATE SET n = t.n + s.n"), true),
            (merge("MATCHED AND t.n + 1 > 0 THEN UPDATE SET n = GREATEST(t.n, s.n + 1)"), false),
            (merge("MATCHED THEN UPDATE SET earlier = t.n, n = s.n"), true),
            (merge("MATCHED THEN UPDATE SET * WHEN NOT MATCHED THEN INSERT *"), false),
            (merge(&format!("{deleting} THEN INSERT *")), true),
            (merge(&format!("{deleting} AND NOT s.gone THEN INSERT *")), false),
        ] {
            let found = Session::describe_statement(&Session::parse(&sql).unwrap()[0]).unwrap();
            assert_eq!(found.is_cumulative, expected, "{sql}");
        }
    }
}
