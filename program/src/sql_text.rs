//! Writes names, values and types as SQL.

use arrow::datatypes::{DataType, Field, Fields};
use thalweg_plan::sql_type::SqlType;
use thalweg_row::Row;

use crate::rows::{ONLY_COLUMN, has_fields};

pub fn quoted(name: &str) -> String {
    format!("`{}`", name.replace('`', "``"))
}

/// Returns text as a SQL string.
pub fn literal(text: &str) -> String {
    format!("'{}'", text.replace('\'', "''"))
}

/// Returns a table's name as SQL. Dots separate its parts, unless those are quoted already.
pub fn table_name(name: &str) -> String {
    let mut parts = vec![String::new()];
    let (mut characters, mut is_quoted) = (name.chars().peekable(), false);
    while let Some(character) = characters.next() {
        match character {
            '`' if is_quoted && characters.next_if_eq(&'`').is_some() => {
                parts.last_mut().into_iter().for_each(|part| part.push('`'))
            }
            '`' => is_quoted = !is_quoted,
            '.' if !is_quoted => parts.push(String::new()),
            other => parts.last_mut().into_iter().for_each(|part| part.push(other)),
        }
    }
    parts.iter().map(|part| quoted(part)).collect::<Vec<_>>().join(".")
}

/// Returns the name of a table or view that the script makes for itself. It holds whatever `USE` says.
pub fn own_name(name: &str) -> String {
    format!("default_catalog.default_database.{}", quoted(&format!("${name}")))
}

pub fn type_text(data_type: &DataType) -> String {
    SqlType::from_arrow(data_type).map_or_else(|_| data_type.to_string(), |sql_type| sql_type.to_string())
}

/// Returns the columns of a table whose rows are of the type `T`.
pub fn columns<T: Row>() -> Fields {
    match T::data_type() {
        DataType::Struct(fields) if has_fields::<T>() => fields,
        other => Fields::from(vec![Field::new(ONLY_COLUMN, other, true)]),
    }
}

/// Returns whether columns are those of a tuple or of a single value, which go by position.
pub fn are_positional(columns: &Fields) -> bool {
    columns.iter().enumerate().all(|(at, column)| *column.name() == format!("f{at}"))
}

/// Returns the column list of `CREATE TABLE` for rows of the type `T`.
pub fn column_list<T: Row>() -> String {
    declared(&columns::<T>())
}

pub fn declared(columns: &Fields) -> String {
    let columns =
        columns.iter().map(|column| format!("{} {}", quoted(column.name()), type_text(column.data_type())));
    columns.collect::<Vec<_>>().join(", ")
}
