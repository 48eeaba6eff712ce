//! Checks a file's schema against a table's, and says which field does not fit.

use std::collections::HashSet;

use arrow::datatypes::{DataType, Field, Fields, Schema};
use thalweg_connector_core::error::{Error, Result};
use thalweg_graph::table::TablePath;
use thalweg_plan::sql_type::SqlType;

use super::{
    names::{UNMATCHED, has_unmatched, match_columns, match_fields},
    types::{can_read, children, type_text},
};

/// The number of a file's names that an error lists.
const NAMES_MAX: usize = 12;

/// Checks that each table column either has a compatible type in the file, or is missing and nullable.
pub fn check(path: &str, file: &Schema, table: &Schema) -> Result<()> {
    let mut check = Check { path, missing: Vec::new() };
    let mut columns = table.fields().iter().zip(match_fields(file.fields(), table.fields()));
    columns.try_for_each(|(field, found)| check.field(field.name(), file.fields(), found, field))
}

/// Like [`check`], but only for the columns of `table` that are also in `wanted`, so that an unreadable
/// column does not block the others. Returns the columns and nested fields that the file lacks.
pub fn missing_columns(path: &str, file: &Schema, table: &Schema, wanted: &Schema) -> Result<Vec<String>> {
    let mut check = Check { path, missing: Vec::new() };
    let wanted: HashSet<&String> = wanted.fields().iter().map(|field| field.name()).collect();
    for (field, found) in table.fields().iter().zip(match_columns(file.fields(), table.fields())) {
        if wanted.contains(field.name()) {
            check.field(field.name(), file.fields(), found, field)?;
        }
    }
    Ok(check.missing)
}

/// Like [`missing_columns`], but refuses a file that has no name in common with the table. Such a file
/// probably belongs to another table.
pub fn check_columns(path: &str, file: &Schema, table: &Schema, wanted: &Schema) -> Result<Vec<String>> {
    let missing = missing_columns(path, file, table, wanted)?;
    let has_none = || match_columns(file.fields(), table.fields()).iter().all(Option::is_none);
    if !missing.is_empty() && !are_mapped(&missing) && has_none() {
        return Err(Error::Invalid(format!(
            "`{path}` has none of the table's columns: it has {}; declare the columns by those names, or \
             move the file",
            listed(file.fields().iter().map(|field| field.name()))
        )));
    }
    Ok(missing)
}

/// Returns whether the missing fields were looked up by a mapping, so that no name can be misspelled.
fn are_mapped(missing: &[String]) -> bool {
    missing.iter().any(|name| name.contains(UNMATCHED))
}

/// Warns that a file lacks fields. That is normal after a table has gained one, but a misspelled name looks
/// the same.
pub fn warn_missing(path: &str, missing: &[String]) {
    if !are_mapped(missing) {
        tracing::warn!("`{path}` lacks {}, which will be read as NULL", listed(missing.iter()));
    }
}

/// Warns of a column that no SQL type can hold. Leaving it out keeps the others readable.
pub fn has_sql_type(field: &Field, table: &TablePath) -> bool {
    SqlType::from_arrow(field.data_type())
        .inspect_err(|error| {
            tracing::warn!("column `{}` is left out of table {table}: {error}", field.name())
        })
        .is_ok()
}

struct Check<'a> {
    path: &'a str,
    missing: Vec<String>,
}

impl Check<'_> {
    fn field(&mut self, name: &str, file: &Fields, found: Option<usize>, field: &Field) -> Result<()> {
        if let Some(position) = found {
            return self.types(name, file[position].data_type(), field.data_type());
        }
        let folded = field.name().to_lowercase();
        let alike = file.iter().map(|other| other.name()).filter(|other| other.to_lowercase() == folded);
        if alike.clone().count() > 1 {
            return Err(Error::Invalid(format!(
                "column `{name}` is ambiguous in `{}`, which has {}; declare it in the exact case",
                self.path,
                listed(alike)
            )));
        }
        if !field.is_nullable() {
            return Err(Error::SchemaMismatch {
                path: self.path.to_owned(),
                column: name.to_owned(),
                found: "nothing (the column is missing)".to_owned(),
                expected: format!("{} NOT NULL", type_text(field.data_type())),
                advice: "declare the column without NOT NULL to read NULL from such files",
            });
        }
        self.missing.push(name.to_owned());
        Ok(())
    }

    fn types(&mut self, name: &str, file: &DataType, table: &DataType) -> Result<()> {
        if let (DataType::Struct(file), DataType::Struct(table)) = (file, table)
            && let positions = match_fields(file, table)
            && (positions.iter().any(Option::is_some) || has_unmatched(file) || has_unmatched(table))
        {
            return table.iter().zip(positions).try_for_each(|(field, found)| {
                self.field(&format!("{name}.{}", field.name()), file, found, field)
            });
        }
        if !can_read(file, table) {
            let expected = type_text(table);
            return Err(Error::SchemaMismatch {
                path: self.path.to_owned(),
                column: name.to_owned(),
                found: Some(type_text(file)).filter(|text| *text != expected).unwrap_or(file.to_string()),
                expected,
                advice: "change the column's type in the table, or rewrite the file",
            });
        }
        let mut elements = children(file).iter().zip(children(table));
        elements.try_for_each(|(file, table)| self.types(name, file.data_type(), table.data_type()))
    }
}

/// Quotes the first names, and counts the rest.
pub fn listed<'a>(mut names: impl Iterator<Item = &'a String>) -> String {
    let first: Vec<String> = names.by_ref().take(NAMES_MAX).map(|name| format!("`{name}`")).collect();
    match names.count() {
        0 => first.join(", "),
        more => format!("{} and {more} more", first.join(", ")),
    }
}
