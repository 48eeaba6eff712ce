//! Translates Flink's expression syntax into forms that DataFusion's planner understands, in two stages:
//!
//! - During parsing, the dialect calls [`parse_prefix`] and [`parse_infix`] for syntax that `sqlparser`
//!   lacks.
//! - Before planning, [`rewrite()`] changes the AST nodes that DataFusion would reject or interpret
//!   differently.

mod interval;
mod json;
mod literal;
mod cast;
mod frames;
mod parse;
mod rows;
mod rewrite;

use sqlparser::ast::{
    Expr, Function, FunctionArg, FunctionArgExpr, FunctionArgumentList, FunctionArguments, Ident, ObjectName,
    Value,
};

pub use cast::{FIT, sql_type, unify_values};
pub use frames::{FRAME_EXCLUSION, FRAME_FROM_LAST, FRAME_SORT_KEY, reads_frame};
pub use parse::{parse_infix, parse_prefix};
pub use rewrite::{
    LEGACY_IF_NULL, Rewriter, keep_legacy_if_null, name_database, rewrite, rewrite_expr, write_like_pattern,
};
pub use rows::{row, row_fields};

/// The names that these two have as custom operators, once a query is rewritten.
pub(super) const IS_DISTINCT: &str = "IS DISTINCT FROM";
pub(super) const IS_NOT_DISTINCT: &str = "IS NOT DISTINCT FROM";

/// Builds a function call with positional arguments.
fn call(name: &str, arguments: impl IntoIterator<Item = Expr>) -> Expr {
    let args = arguments.into_iter().map(|argument| FunctionArg::Unnamed(FunctionArgExpr::Expr(argument)));
    let list = FunctionArgumentList { duplicate_treatment: None, args: args.collect(), clauses: vec![] };
    Expr::Function(Function {
        name: ObjectName::from(vec![Ident::new(name)]),
        uses_odbc_syntax: false,
        parameters: FunctionArguments::None,
        args: FunctionArguments::List(list),
        filter: None,
        null_treatment: None,
        over: None,
        within_group: vec![],
    })
}

/// Builds a string literal.
fn text(value: impl Into<String>) -> Expr {
    Expr::value(Value::SingleQuotedString(value.into()))
}

/// Returns the value of `expr` if it is a string literal.
fn as_text(expr: &Expr) -> Option<&str> {
    match expr {
        Expr::Value(value) => match &value.value {
            Value::SingleQuotedString(text) => Some(text),
            _ => None,
        },
        _ => None,
    }
}
