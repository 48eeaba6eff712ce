//! Checks one expression without its operands, to which the walk comes next. The planner looks up operators,
//! units of time and names of types, and refuses those that it does not know.

use sqlparser::ast::{
    AccessExpr, Array, CaseWhen, CastKind, CeilFloorKind, Expr, Interval, Subscript, TypedString, Value,
    ValueWithSpan,
};

use super::{Checked, call, refuse, refuse_if, suggest};

#[rustfmt::skip] // One line for each variant and field would hide the table.
pub(super) fn check(expr: &Expr) -> Checked {
    match expr {
        Expr::Identifier(_) | Expr::CompoundIdentifier(_) | Expr::Nested(_) | Expr::Tuple(_)
        | Expr::IsFalse(_) | Expr::IsNotFalse(_) | Expr::IsTrue(_) | Expr::IsNotTrue(_)
        | Expr::IsNull(_) | Expr::IsNotNull(_) | Expr::IsUnknown(_) | Expr::IsNotUnknown(_)
        | Expr::IsDistinctFrom(_, _) | Expr::IsNotDistinctFrom(_, _)
        | Expr::GroupingSets(_) | Expr::Cube(_) | Expr::Rollup(_)
        | Expr::Wildcard(_) | Expr::QualifiedWildcard(_, _)
        | Expr::Subquery(_)
        | Expr::Exists { subquery: _, negated: _ }
        | Expr::InSubquery { expr: _, subquery: _, negated: _ }
        | Expr::InList { expr: _, list: _, negated: _ }
        | Expr::Between { expr: _, negated: _, low: _, high: _ }
        | Expr::UnaryOp { op: _, expr: _ }
        | Expr::BinaryOp { left: _, op: _, right: _ }
        | Expr::AnyOp { left: _, compare_op: _, right: _, is_some: _ }
        | Expr::AllOp { left: _, compare_op: _, right: _ }
        | Expr::SimilarTo { negated: _, expr: _, pattern: _, escape_char: _ }
        | Expr::AtTimeZone { timestamp: _, time_zone: _ }
        | Expr::Extract { field: _, syntax: _, expr: _ }
        | Expr::Position { expr: _, r#in: _ }
        | Expr::Substring { expr: _, substring_from: _, substring_for: _, special: _, shorthand: _ }
        | Expr::Overlay { expr: _, overlay_what: _, overlay_from: _, overlay_for: _ }
        | Expr::Array(Array { elem: _, named: _ })
        // The precisions only declare how many digits the literal may have.
        | Expr::Interval(Interval {
            value: _, leading_field: _, leading_precision: _, last_field: _, fractional_seconds_precision: _,
        }) => Ok(()),
        Expr::Case { case_token: _, end_token: _, operand: _, conditions, else_result: _ } => {
            for CaseWhen { condition: _, result: _ } in conditions {}
            Ok(())
        }
        Expr::CompoundFieldAccess { root: _, access_chain } => {
            for access in access_chain {
                let (AccessExpr::Dot(_) | AccessExpr::Subscript(
                    Subscript::Index { index: _ }
                    | Subscript::Slice { lower_bound: _, upper_bound: _, stride: _ },
                )) = access;
            }
            Ok(())
        }
        Expr::Function(function) => call::check(function),
        Expr::Value(value) | Expr::TypedString(TypedString { data_type: _, value, uses_odbc_syntax: _ }) => {
            check_literal(value)
        }
        Expr::Like { negated: _, any, expr: _, pattern: _, escape_char: _ }
        | Expr::ILike { negated: _, any, expr: _, pattern: _, escape_char: _ } => {
            refuse_if(*any, "`LIKE ANY`")
        }
        Expr::Cast { kind, expr: _, data_type: _, array, format } => {
            let (CastKind::Cast | CastKind::TryCast | CastKind::SafeCast | CastKind::DoubleColon) = kind;
            refuse_if(*array || format.is_some(), "this form of `CAST`")
        }
        Expr::Ceil { expr: _, field } | Expr::Floor { expr: _, field } => match field {
            CeilFloorKind::DateTimeField(_) => Ok(()),
            CeilFloorKind::Scale(_) => suggest("`CEIL` or `FLOOR` with a scale", "`ROUND` or `TRUNCATE`"),
        },
        Expr::Trim { trim_where: _, trim_what: _, expr: _, trim_characters } => {
            refuse_if(trim_characters.is_some(), "`TRIM` with a list of characters")
        }
        Expr::Convert { is_try: _, expr: _, data_type: _, charset: _, target_before_value: _, styles: _ } => {
            suggest("`CONVERT`", "`CAST`")
        }
        Expr::RLike { negated: _, expr: _, pattern: _, regexp: _ } => {
            suggest("the operator `RLIKE` or `REGEXP`", "`REGEXP(text, pattern)`")
        }
        Expr::InUnnest { expr: _, array_expr: _, negated: _ } => suggest("`IN UNNEST`", "`ARRAY_CONTAINS`"),
        Expr::MemberOf(_) => suggest("`MEMBER OF`", "`ARRAY_CONTAINS`"),
        Expr::JsonAccess { value: _, path: _ } => suggest("a JSON path after `:`", "`JSON_VALUE`"),
        Expr::Struct { values: _, fields: _ } | Expr::Named { expr: _, name: _ } => {
            suggest("`STRUCT`", "`ROW`")
        }
        Expr::Dictionary(_) | Expr::Map(_) => suggest("a literal in braces", "`ROW` or `MAP[key, value]`"),
        Expr::OuterJoin(_) => suggest("`(+)`", "`LEFT JOIN`"),
        Expr::Prior(_) => suggest("`PRIOR`", "`WITH RECURSIVE`"),
        Expr::IsNormalized { expr: _, form: _, negated: _ } => refuse("`IS NORMALIZED`"),
        Expr::Collate { expr: _, collation: _ } => refuse("`COLLATE`"),
        Expr::Prefixed { prefix, value: _ } => refuse(&format!("the character set `{prefix}`")),
        Expr::MatchAgainst { columns: _, match_value: _, opt_search_modifier: _ } => refuse("`AGAINST`"),
        Expr::Lambda(_) => refuse("a lambda function"),
    }
}

fn check_literal(ValueWithSpan { value, span: _ }: &ValueWithSpan) -> Checked {
    match value {
        Value::Number(_, _)
        | Value::SingleQuotedString(_)
        | Value::DoubleQuotedString(_)
        | Value::DollarQuotedString(_)
        | Value::EscapedStringLiteral(_)
        | Value::UnicodeStringLiteral(_)
        | Value::NationalStringLiteral(_)
        | Value::HexStringLiteral(_)
        | Value::Boolean(_)
        | Value::Null
        | Value::Placeholder(_) => Ok(()),
        Value::SingleQuotedByteStringLiteral(_)
        | Value::DoubleQuotedByteStringLiteral(_)
        | Value::TripleSingleQuotedByteStringLiteral(_)
        | Value::TripleDoubleQuotedByteStringLiteral(_) => {
            suggest("a literal with the prefix `B`", "hexadecimal digits, as in `X'0f'`")
        }
        Value::TripleSingleQuotedString(_)
        | Value::TripleDoubleQuotedString(_)
        | Value::SingleQuotedRawStringLiteral(_)
        | Value::DoubleQuotedRawStringLiteral(_)
        | Value::TripleSingleQuotedRawStringLiteral(_)
        | Value::TripleDoubleQuotedRawStringLiteral(_)
        | Value::QuoteDelimitedStringLiteral(_)
        | Value::NationalQuoteDelimitedStringLiteral(_) => suggest("this form of string", "single quotes"),
    }
}
