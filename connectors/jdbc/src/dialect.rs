//! What differs between databases and needs no I/O: URLs, names, types and SQL texts.

use std::sync::Arc;

use arrow::datatypes::DataType;
use datafusion::{common::ScalarValue, logical_expr::Operator};
use thalweg_connector_core::error::{Error, Result};
use thalweg_plan::sql_type::SqlType;

use crate::{
    driver::{ConnectOptions, Driver},
    schema::{Column, Mapped, Table, TableName, Target},
};

/// A test of one column in a filter. No value is NULL.
#[derive(Debug, Clone, Copy)]
pub enum Test<'a> {
    IsNull,
    IsNotNull,
    /// The column is on the left of `=`, `!=`, `<`, `<=`, `>` or `>=`. The operator displays as SQL.
    Compare(Operator, &'a ScalarValue),
    /// The list is not empty.
    In(&'a [ScalarValue]),
    NotIn(&'a [ScalarValue]),
}

impl Test<'_> {
    /// Returns whether one of the values is a string that ends in a space.
    pub fn has_padded_string(self) -> bool {
        let values = match self {
            Test::IsNull | Test::IsNotNull => &[],
            Test::Compare(_, value) => std::slice::from_ref(value),
            Test::In(values) | Test::NotIn(values) => values,
        };
        values.iter().filter_map(|value| value.try_as_str()?).any(|text| text.ends_with(' '))
    }
}

/// The SQL of one kind of database.
///
/// Where a method takes `rows`, that is a query of staging tables, without parentheses. Its columns are named
/// `c0`, `c1` and so on, and each has the `definition` of the column that it is for.
pub trait Dialect: Send + Sync {
    /// Returns the product's name for messages, such as `PostgreSQL`.
    fn name(&self) -> &'static str;

    /// Parses the whole `url`, without I/O. No error may quote a password.
    fn driver(&self, url: &str, options: ConnectOptions<'_>) -> Result<Arc<dyn Driver>>;

    // Names

    /// Returns the character that quotes identifiers, in SQL and in the option `table-name`.
    fn quote_mark(&self) -> char {
        '"'
    }

    /// Returns the name that the database stores for an identifier without quotes.
    fn fold(&self, name: &str) -> String;

    /// Quotes an identifier.
    fn quote(&self, name: &str) -> String {
        let mark = self.quote_mark();
        format!("{mark}{}{mark}", name.replace(mark, &format!("{mark}{mark}")))
    }

    /// Quotes a table's name, with its schema if it has one.
    fn quote_table(&self, table: &TableName) -> String {
        match &table.schema {
            Some(schema) => format!("{}.{}", self.quote(schema), self.quote(&table.name)),
            None => self.quote(&table.name),
        }
    }

    /// Returns the query for the name of the current database, if `database.schema.table` is a valid name.
    fn find_current_database(&self) -> Option<&'static str> {
        None
    }

    // Types

    /// Returns `None` if columns may be declared with this type. Otherwise returns the end of the advice
    /// "declare it ...", such as `SMALLINT`.
    fn instead_of(&self, declared: &DataType) -> Option<&'static str>;

    /// Returns whether the column can be read as the declared type. That must hold for its inferred type.
    fn can_read(&self, column: &Column, declared: &DataType) -> bool;

    /// Returns the type that `CREATE TABLE` gives a declared column, if there is one.
    fn column_type(&self, declared: &SqlType, is_key: bool) -> Option<String>;

    /// Returns the query for a collation that tells all strings apart, if that of `column_type` does not.
    fn find_key_collation(&self) -> Option<&'static str> {
        None
    }

    /// Returns the clause of `ALTER TABLE` that gives a quoted column another type.
    fn alter_type(&self, column: &str, stored: &str) -> String {
        format!("MODIFY {column} {stored}")
    }

    // Filters

    /// Returns a condition that holds for every row that passes the test in the engine, on the value as it is
    /// read. The engine tests the rows again, so the condition may hold for more. Returns `None` if no
    /// condition is safe, as for `<` under a collation. `AND` and `OR` must not bind tighter than the text.
    fn condition(&self, column: &Mapped, test: Test<'_>) -> Option<String>;

    /// Like [`condition`](Self::condition), for further tests that only batch jobs push down. A stream's
    /// position may count the rows that the database returned, so its conditions must never change.
    fn batch_condition(&self, _column: &Mapped, _test: Test<'_>) -> Option<String> {
        None
    }

    /// Returns whether the database decides comparisons with a string that ends in a space, so that the
    /// engine does not test them again. [`condition`](Self::condition) must then be exact for them.
    fn decides_padded_strings(&self) -> bool {
        false
    }

    // Scans

    /// Returns the queries, in the order to try them, for the number that `AS OF SCN` reads the current rows by.
    fn find_change_number(&self) -> &'static [&'static str] {
        &[]
    }

    /// Returns whether a scan reads `Select::ranges` in parallel and in one snapshot.
    fn shares_snapshots(&self) -> bool {
        false
    }

    /// Returns whether a resumable scan is sorted by the primary key even without `Select::order`.
    fn always_sorts_streams(&self) -> bool {
        true
    }

    /// Returns the select item and its type that, read as a string, give the exact value of a key column.
    /// Checkpoints store that string. Returns `None` if a scan cannot resume by this column.
    fn key_text(&self, key: &Column) -> Option<(String, Column)>;

    /// Returns the expressions of the column and of such a string, which compare as `ORDER BY` sorts.
    fn key_operands(&self, key: &Column, text: &str) -> (String, String);

    /// Returns the expression of a column's value as the text of a bound between ranges. It need not be exact.
    /// Returns `None` if a scan cannot be split by this column.
    fn bound_text(&self, column: &Column) -> Option<String> {
        self.key_text(column).map(|(text, _)| text)
    }

    /// Returns the expressions that compare the column with such a text, or `None` if it has no literal.
    fn bound_operands(&self, column: &Column, text: &str) -> Option<(String, String)> {
        Some(self.key_operands(column, text))
    }

    /// Returns the query for `text` of about one in `step` rows, sorted by `column`. `from` is a table with a
    /// `WHERE` clause.
    fn find_sample(&self, text: &str, column: &str, from: &str, step: u64) -> String {
        format!(
            "SELECT {text} FROM (SELECT {column}, ROW_NUMBER() OVER (ORDER BY {column}) AS thalweg_row \
             FROM {from}) numbered WHERE MOD(thalweg_row, {step}) = 0 ORDER BY thalweg_row"
        )
    }

    // Staging tables

    /// Returns the statements that create a durable, transactional table in the current schema, with an index
    /// on its first column that is not unique. `table` needs no quotes but may be folded. `columns` is the
    /// text between the parentheses, and begins with `part` and the type from [`Self::part_type`].
    fn create_staging(&self, table: &str, columns: &str) -> Vec<String>;

    /// Returns whether the database has PostgreSQL's `CREATE UNLOGGED TABLE` and `LOCK TABLE`, and can drop a
    /// table within a transaction.
    fn has_unlogged_tables(&self) -> bool {
        false
    }

    /// Describes the type of the column `part`, which holds any `BIGINT`. The caller sets the name.
    fn part_type(&self) -> Column;

    /// Returns the statement that drops a staging table. It may fail with `ErrorKind::NoTable`.
    fn drop_staging(&self, table: &str) -> String {
        format!("DROP TABLE IF EXISTS {table}")
    }

    /// Returns the query for the names of the tables in the current schema that begin with `prefix`, in any
    /// case. The prefix has only lower-case letters, digits and `_`, which `LIKE` would take for a wildcard.
    fn find_staging(&self, prefix: &str) -> String;

    /// Returns the query for the publications that would send a staging table's rows to subscribers, which do
    /// not get the DDL that creates it.
    fn find_publications(&self, _table: &str) -> Option<String> {
        None
    }

    /// Returns the statement that upserts `rows`, which have the target's columns and distinct keys.
    fn upsert_staged(&self, target: &Target, rows: &str) -> String;

    /// Returns the statement that deletes the keys of `rows`. Key column `n` of the target is column `cn`.
    fn delete_staged(&self, target: &Target, rows: &str) -> String;

    /// Returns the statements that delete all rows within a transaction. Until it ends, readers must see the
    /// old rows, and other writers must wait.
    fn clear(&self, table: &str) -> Vec<String>;

    /// Returns the statements of `TRUNCATE TABLE`, which must not end the transaction.
    fn truncate(&self, table: &str) -> Vec<String> {
        self.clear(table)
    }

    /// Returns the statement after which generated numbers follow the greatest one in the table, if the
    /// database has one. It runs outside a transaction.
    fn reset_auto_increment(&self, _table: &str) -> Option<String> {
        None
    }

    /// Returns the statement that makes other writers of the table wait until the transaction ends.
    fn lock(&self, table: &str) -> String;

    /// Returns what to append to a staging table's columns, so that `id` numbers its rows as they arrive.
    /// Returns `None` if the order of rows within a statement does not matter.
    fn row_number_column(&self) -> Option<&'static str> {
        None
    }

    /// Returns whether reading removes spaces at the end of a value that are no padding.
    fn trims_stored_spaces(&self, _column: &Column) -> bool {
        false
    }

    // Constraints

    /// Returns the query for the columns of the foreign keys that refer to the table, sorted by key. A row has
    /// the key's schema, table and name, the referring and the referred column, 1 if a delete may cascade, and
    /// 1 if the key is the table's own. PostgreSQL adds 1 if an update, and 1 if a delete, sets the key to NULL
    /// or its default. With `only_own`, other keys may be missing.
    fn find_references(&self, table: &Table, name: &TableName, only_own: bool) -> String;

    /// Returns a query that gives 1 if `find_references` finds the tables behind this view. `None` if it never does.
    fn find_whether_view_is_checked(&self, _name: &TableName) -> Option<String> {
        None
    }

    /// Returns whether foreign keys are checked after each row instead of each statement.
    fn checks_references_by_row(&self) -> bool {
        false
    }

    /// Returns the query for the columns of the unique indexes that `Table::unique_keys` lacks. A row has the
    /// name, or NULL for an expression or a condition, and 1 for a deferrable primary key.
    fn find_unique_columns(&self, _table: &Table) -> Option<String> {
        None
    }

    /// Returns a query for the rows that row security may keep from a `DELETE`. It gives `visible` if the user
    /// can count them, `hidden` if the user can neither see nor delete any, and else NULL or no row.
    fn find_row_security(&self, _table: &Table) -> Option<String> {
        None
    }

    // Catalogs

    /// Returns the query for the names of the databases that a catalog shows. With `None` it shows only its
    /// `default-database`. A database's URL is `base-url` with `/` and the name before the parameters.
    fn find_databases(&self) -> Option<&'static str> {
        None
    }

    /// Returns the query for the schema and the name of each table whose changes the log has, sorted.
    fn find_logged_tables(&self) -> &'static str {
        ""
    }

    // DELETE and UPDATE

    /// Returns the SQL expression of a string that identifies one version of one row, and the string's type.
    /// The expression names columns without their table. Fails if the table's rows have no such id.
    fn row_id(&self, _table: &Table) -> Result<(String, Column)> {
        Err(no_mutations(self.name()))
    }

    /// Returns the statement that changes the rows whose current ids are in column `c0` of `rows`. It assigns
    /// `c1` and so on to the `assigned` columns, or deletes the rows if there are none. The caller fails
    /// unless it matches as many rows as there are in `rows`.
    fn mutate_staged(&self, _table: &Table, _assigned: &[Mapped], _rows: &str) -> Result<String> {
        Err(no_mutations(self.name()))
    }
}

/// Returns the literal of a number from a checkpoint, without the characters that could begin other SQL.
pub fn number_literal(text: &str) -> String {
    text.replace(|character: char| !"0123456789.-+eE".contains(character), "")
}

fn no_mutations(database: &str) -> Error {
    Error::Unsupported(format!(
        "connector `jdbc` cannot run DELETE or UPDATE in {database}: run the statement in the database"
    ))
}
