//! Converts tokenizer, parser and DataFusion errors to `SqlError`, with a code, a position and, for unknown
//! names, a suggestion.

mod dumps;
mod panics;
mod plan_error;
mod syntax;

use datafusion::{
    common::{Column, SchemaError},
    error::DataFusionError,
};
use thalweg_graph::{
    SqlError,
    options::InvalidValue,
    sql_error::{Position, SqlErrorCode},
    table::nearest,
};

use self::syntax::lower_first;
pub use self::syntax::{from_parser, from_tokenizer};
pub(crate) use self::{panics::catch_panic, plan_error::PlanError, syntax::split_place};
use thalweg_plan::{error_text::reworded, words::NOT_YET};

/// Converts a DataFusion error, taking the position from its diagnostic span if it has one.
pub fn from_datafusion(error: DataFusionError) -> SqlError {
    PlanError::from(error).sql
}

impl From<DataFusionError> for PlanError {
    fn from(error: DataFusionError) -> Self {
        let span = error.diagnostic().and_then(|diagnostic| diagnostic.span);
        let position = span.map(|span| Position { line: span.start.line, column: span.start.column });
        let root = error.find_root();
        let error =
            dumps::replace(root).or_else(|| from_root(root)).unwrap_or_else(|| general(&error).into());
        match position.filter(|position| position.line > 0) {
            Some(position) => error.at(position),
            None => error,
        }
    }
}

impl From<InvalidValue> for PlanError {
    fn from(error: InvalidValue) -> Self {
        PlanError::new(SqlErrorCode::InvalidOption, error.to_string()).about(error.key)
    }
}

/// Converts the error variants that need special handling.
fn from_root(root: &DataFusionError) -> Option<PlanError> {
    match root {
        DataFusionError::External(source) => match source.downcast_ref::<PlanError>() {
            Some(error) => Some(error.clone()),
            None => source.downcast_ref::<SqlError>().cloned().map(PlanError::from),
        },
        DataFusionError::SQL(source, _) => {
            Some(from_parser(source.as_ref().clone(), Position { line: 1, column: 1 }).into())
        }
        DataFusionError::SchemaError(schema, _) => Some(from_schema(schema)),
        DataFusionError::NotImplemented(text) => Some(not_implemented(&reworded(text)).into()),
        DataFusionError::Plan(text) => from_plan(strip(&reworded(text))),
        _ => None,
    }
}

fn general(error: &DataFusionError) -> SqlError {
    let code = match error.find_root() {
        DataFusionError::ObjectStore(_) | DataFusionError::IoError(_) | DataFusionError::ParquetError(_) => {
            SqlErrorCode::Io
        }
        DataFusionError::Internal(_) => SqlErrorCode::Internal,
        DataFusionError::Configuration(_) => SqlErrorCode::InvalidOption,
        _ => SqlErrorCode::Invalid,
    };
    SqlError::new(code, lower_first(strip(&reworded(&error.find_root().message()))))
}

fn strip(text: &str) -> &str {
    let text = text.split("\n\nbacktrace:").next().unwrap_or(text);
    text.trim().trim_end_matches('.')
}

fn from_schema(error: &SchemaError) -> PlanError {
    match error {
        SchemaError::FieldNotFound { field, valid_fields } => unknown_column(field, valid_fields),
        SchemaError::AmbiguousReference { field } => {
            let message = format!(
                "column `{}` is in more than one table: qualify it, as in `t.{}`",
                field.name, field.name
            );
            PlanError::new(SqlErrorCode::Invalid, message).about(&field.name)
        }
        // DataFusion names the column of a key or an aggregate after its expression.
        SchemaError::DuplicateUnqualifiedField { name } if name.ends_with(')') => {
            let message = format!(
                "two columns have the name `{}`: if it is an aggregate, remove it from `GROUP BY`, or else give \
                 one an alias",
                reworded(name)
            );
            PlanError::new(SqlErrorCode::Invalid, message).about("GROUP")
        }
        SchemaError::DuplicateQualifiedField { name, .. }
        | SchemaError::DuplicateUnqualifiedField { name } => {
            let message = format!("two columns have the name `{name}`: give one an alias");
            PlanError::new(SqlErrorCode::Invalid, message).about(name)
        }
    }
}

fn unknown_column(field: &Column, valid: &[Column]) -> PlanError {
    if let Some(relation) = &field.relation {
        let relations: Vec<&str> =
            valid.iter().filter_map(|column| column.relation.as_ref()).map(|r| r.table()).collect();
        if !relations.contains(&relation.table()) {
            let suggestion = did_you_mean(nearest(relation.table(), relations.iter().copied()));
            let message = format!("`{relation}` is not a table or alias in this query{suggestion}");
            return PlanError::new(SqlErrorCode::UnknownTable, message).about(relation.to_string());
        }
    }
    let suggestion = did_you_mean(nearest(&field.name, valid.iter().map(|column| column.name.as_str())));
    PlanError::new(SqlErrorCode::UnknownColumn, format!("column `{}` does not exist{suggestion}", field.name))
        .about(&field.name)
}

pub(crate) fn did_you_mean(name: Option<&str>) -> String {
    name.map(|name| format!(": did you mean `{name}`?")).unwrap_or_default()
}

/// Converts a `NotImplemented` error, whose text is either a full sentence or just the name of a feature.
fn not_implemented(text: &str) -> SqlError {
    let text = strip(text);
    let message = if text.contains("supported") || text.contains("not implemented") {
        lower_first(text)
    } else {
        format!("{} {NOT_YET}", lower_first(text))
    };
    SqlError::new(SqlErrorCode::Unsupported, message)
}

/// Classifies a `Plan` error by its text, because DataFusion has no finer variants.
fn from_plan(text: &str) -> Option<PlanError> {
    let unknown = text.strip_prefix("Invalid function '").and_then(|rest| rest.split('\'').next());
    if let Some(name) = unknown.or_else(|| text.strip_prefix("There is no window function named ")) {
        return Some(
            PlanError::new(SqlErrorCode::UnknownFunction, format!("function `{name}` does not exist"))
                .about(name),
        );
    }
    if let Some((rule, rest)) = text.split_once(": While expanding wildcard, column \"")
        && let Some((column, _)) = rest.split_once("\" must appear")
    {
        // A subquery without an alias has a generated one.
        let name =
            column.split_once('.').filter(|_| column.starts_with("__")).map_or(column, |(_, name)| name);
        let message = format!("{}, but `{name}` is in neither", lower_first(rule));
        return Some(PlanError::new(SqlErrorCode::Invalid, message).about(name));
    }
    if let Some((_, rest)) = text.split_once("argument types 'array_has(")
        && let Some((types, _)) = rest.split_once(")'")
    {
        let message = format!(
            "`ANY` and `ALL` need an array and a value of its element type, but were given ({types}): cast one"
        );
        return Some(PlanError::new(SqlErrorCode::TypeMismatch, message).about("ANY"));
    }
    let mismatch =
        ["Cannot coerce", "coercion", "Cannot infer common argument type", "data type", "Incompatible"];
    let code = if mismatch.iter().any(|word| text.contains(word)) {
        SqlErrorCode::TypeMismatch
    } else {
        SqlErrorCode::Invalid
    };
    Some(SqlError::new(code, lower_first(text)).into())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_unknown_column_names_the_nearest() {
        let valid = vec![Column::new(Some("t"), "price"), Column::new(Some("t"), "name")];
        let error = unknown_column(&Column::new_unqualified("prise"), &valid);
        assert_eq!(error.sql.message, "column `prise` does not exist: did you mean `price`?");
        let error = unknown_column(&Column::new(Some("u"), "price"), &valid);
        assert_eq!(error.sql.code, SqlErrorCode::UnknownTable);
    }
}
