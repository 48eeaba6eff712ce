//! Fetches a table's columns from PostgreSQL, and builds the SQL expressions that read and write them.

use arrow::datatypes::{DataType, Field};
use thalweg_connector_core::error::{Error, Result};
use thalweg_graph::table::nearest;
use thalweg_plan::mutation::ID_COLUMN;
use tokio_postgres::types::Type;

use crate::{options::JdbcOptions, session::Session, types};

/// Identifies one version of a row, with or without a primary key: its table or partition, its place there,
/// and the transaction that wrote it.
const ROW_ID: &str = "concat_ws('/', tableoid, ctid, xmin)";

/// A table or view, as the server describes it.
#[derive(Debug, Clone)]
pub struct Relation {
    /// The quoted name, ready for use in SQL.
    pub name: String,
    /// The `table-name` option as written, for messages.
    written: String,
    columns: Vec<(String, Type)>,
}

impl Relation {
    /// Fetches the column names and types by preparing `SELECT *`.
    pub async fn of(session: &Session, options: &JdbcOptions) -> Result<Self> {
        let name = quoted_path(&options.table);
        let described = session.client.prepare(&format!("SELECT * FROM {name}")).await;
        let described = described.map_err(|error| session.failed("read", error))?;
        let columns = described.columns().iter();
        let columns = columns.map(|column| (column.name().to_owned(), column.type_().clone())).collect();
        Ok(Self { name, written: options.table.clone(), columns })
    }

    /// Fails unless the rows have ids, which those of views and foreign tables do not.
    pub async fn check_row_ids(&self, session: &Session) -> Result<()> {
        let sql =
            "SELECT FROM pg_catalog.pg_class WHERE oid = to_regclass($1::text) AND relkind IN ('r', 'p')";
        let found = session.client.query_opt(sql, &[&self.name]).await;
        found.map_err(|error| session.failed("read", error))?.map(drop).ok_or_else(|| {
            Error::Unsupported(format!(
                "`{}` is a view or a foreign table in PostgreSQL: DELETE and UPDATE need the table behind it",
                self.written
            ))
        })
    }

    /// Finds a column by its exact name, or else in lower case, as PostgreSQL folds unquoted names.
    fn column(&self, name: &str) -> Result<(&str, &Type)> {
        let exact = self.columns.iter().find(|(known, _)| known == name);
        let folded = || self.columns.iter().find(|(known, _)| *known == name.to_lowercase());
        if let Some((name, column)) = exact.or_else(folded) {
            return Ok((name, column));
        }
        let suggestion = nearest(name, self.columns.iter().map(|(known, _)| known.as_str()));
        let suggestion =
            suggestion.map(|suggestion| format!("; did you mean `{suggestion}`?")).unwrap_or_default();
        Err(Error::Invalid(format!(
            "table `{}` in PostgreSQL has no column `{name}`{suggestion}",
            self.written
        )))
    }

    /// Resolves a column and returns its quoted name.
    pub fn quoted(&self, name: &str) -> Result<String> {
        self.column(name).map(|(name, _)| quoted(name))
    }

    /// Returns the SQL expression that selects a column in its wire type. Fails if the declared type is
    /// incompatible.
    pub fn read(&self, field: &Field) -> Result<String> {
        if field.name() == ID_COLUMN {
            return Ok(ROW_ID.to_owned());
        }
        let (name, column) = self.column(field.name())?;
        if !types::can_read(field.data_type(), column) {
            return Err(Error::SchemaMismatch {
                path: self.written.clone(),
                column: field.name().clone(),
                found: format!("{} (here {})", column.name(), types::declared_as(column)),
                expected: types::sql_name(field.data_type()),
                advice: "declare the column with the type that the database has",
            });
        }
        let name = quoted(name);
        Ok(match types::wire_type(field.data_type()) {
            // The cast removes the padding of `char(n)`, which PostgreSQL ignores in comparisons.
            Some(wire) if *column == Type::BPCHAR => format!("{name}::{wire}"),
            Some(wire) if wire != column.name() && !types::is_text(column) => format!("{name}::{wire}"),
            _ => name,
        })
    }

    /// Returns the SQL expression for comparing a column with a literal.
    pub fn compared(&self, name: &str) -> Result<String> {
        let (name, column) = self.column(name)?;
        let cast = if types::is_written_as_text(column) { "::text" } else { "" };
        Ok(format!("{}{cast}", quoted(name)))
    }

    /// Returns the SQL expression that casts `value` from its wire type to the column's type.
    pub fn written(&self, field: &Field, value: &str) -> Result<String> {
        let (_, column) = self.column(field.name())?;
        Ok(match field.data_type() {
            DataType::Decimal128(..) => format!("{value}::numeric"),
            // Compared with `text`, a `char(n)` column could not use its index.
            _ if types::is_written_as_text(column) || *column == Type::BPCHAR => {
                format!("{value}::{}.{}", quoted(column.schema()), quoted(column.name()))
            }
            _ => value.to_owned(),
        })
    }
}

/// Returns the condition that the row of `table` has the id `id`. It lets PostgreSQL fetch rows by place.
pub fn has_row_id(table: &str, id: &str) -> String {
    let part = |number: u8| format!("split_part({id}, '/', {number})");
    format!(
        "{table}.tableoid = {}::oid AND {table}.ctid = {}::tid AND {table}.xmin::text = {}",
        part(1),
        part(2),
        part(3)
    )
}

/// Quotes an identifier, escaping any double quotes in it.
pub fn quoted(name: &str) -> String {
    format!("\"{}\"", name.replace('"', "\"\""))
}

/// Quotes each part of `schema.table`. Unquoted parts are folded to lower case, as in PostgreSQL.
fn quoted_path(path: &str) -> String {
    let (mut parts, mut part, mut is_quoted, mut was_quoted) = (Vec::new(), String::new(), false, false);
    let mut finish = |part: &mut String, was_quoted: &mut bool| {
        let name = std::mem::take(part);
        parts.push(quoted(&if std::mem::take(was_quoted) { name } else { name.to_lowercase() }));
    };
    let mut characters = path.chars().peekable();
    while let Some(character) = characters.next() {
        match character {
            '"' if is_quoted && characters.next_if_eq(&'"').is_some() => part.push('"'),
            '"' => (is_quoted, was_quoted) = (!is_quoted, true),
            '.' if !is_quoted => finish(&mut part, &mut was_quoted),
            other => part.push(other),
        }
    }
    finish(&mut part, &mut was_quoted);
    parts.join(".")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_unquoted_names_are_folded_to_lower_case() {
        assert_eq!(quoted_path("Orders"), "\"orders\"");
        assert_eq!(quoted_path("Shop.\"My.\"\"Orders\"\"\""), "\"shop\".\"My.\"\"Orders\"\"\"");
    }

    #[test]
    fn a_column_is_found_by_exact_or_lower_case_name() {
        let columns = vec![("userid".to_owned(), Type::INT4), ("Name".to_owned(), Type::UUID)];
        let relation = Relation { name: quoted("t"), written: "t".to_owned(), columns };
        assert_eq!(relation.read(&Field::new("userId", DataType::Int64, true)).unwrap(), "\"userid\"::int8");
        let name = Field::new("Name", DataType::Utf8View, true);
        assert_eq!(relation.read(&name).unwrap(), "\"Name\"::text");
        assert_eq!(relation.written(&name, "v").unwrap(), "v::\"pg_catalog\".\"uuid\"");
        let error = relation.quoted("nam").unwrap_err().to_string();
        assert!(error.contains("did you mean `Name`"), "{error}");
        let error = relation.read(&Field::new("userid", DataType::Int16, true)).unwrap_err().to_string();
        assert!(error.contains("int4 (here INT)") && error.contains("SMALLINT"), "{error}");
    }
}
