//! Tables and columns as the database describes them, and how declared names are matched with them.

use arrow::datatypes::{DataType, FieldRef};
use thalweg_plan::sql_type::SqlType;

/// The name of a table, as the database stores it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct TableName {
    /// The schema, which MySQL calls database. `None` is the connection's current one.
    pub schema: Option<String>,
    pub name: String,
}

impl TableName {
    /// Reads a row of a schema and a name.
    pub fn of_row(mut row: Vec<Option<String>>) -> Option<Self> {
        Some(Self { name: row.pop()??, schema: row.pop()? })
    }
}

/// A table or view in the database.
#[derive(Debug, Clone, Default)]
pub struct Table {
    /// The quoted name, or a subquery with its alias, ready for use in SQL.
    pub sql: String,
    /// In the table's order.
    pub columns: Vec<Column>,
    /// The names of the primary key's columns, in the key's order. Empty if there is no primary key.
    pub primary_key: Vec<String>,
    /// Whether a scan includes tables that inherit from this one, whose rows may repeat a key.
    pub has_children: bool,
    /// The columns of each unique index. `None` if the database itself refuses an upsert without one.
    pub unique_keys: Option<Vec<Vec<String>>>,
    /// True for views, and for other tables whose rows the database does not store itself.
    pub is_view: bool,
    /// False if a rollback does not undo writes, as with MyISAM.
    pub is_transactional: bool,
    /// The row count in the database's statistics, if it has any.
    pub estimated_rows: Option<u64>,
}

impl Table {
    /// Returns the columns of the primary key, in the key's order.
    pub fn key_columns(&self) -> impl Iterator<Item = &Column> {
        self.primary_key.iter().filter_map(|name| self.columns.iter().find(|column| column.name == *name))
    }
}

/// A column in the database. Only the dialect interprets `type_name`, `definition` and `collation`.
#[derive(Debug, Clone, Default)]
pub struct Column {
    pub name: String,
    /// The type as errors show it, such as `int4` or `varchar(10)`.
    pub type_name: String,
    /// The type as `CREATE TABLE` takes it, with length and collation, but without `NOT NULL` or a default.
    pub definition: String,
    pub collation: Option<String>,
    pub is_nullable: bool,
    /// True for PostgreSQL's `GENERATED ALWAYS AS IDENTITY`.
    pub is_always_identity: bool,
    /// True for MySQL's `AUTO_INCREMENT`.
    pub is_auto_increment: bool,
    /// True for a column that MySQL computes from others.
    pub is_generated: bool,
    /// The type of the column if none is declared, from `SqlType::to_arrow`. `None` if no type can read it.
    pub inferred: Option<DataType>,
}

/// A declared column, with the column of the database that it stands for.
#[derive(Debug, Clone)]
pub struct Mapped {
    /// The declared name, type and nullability.
    pub field: FieldRef,
    pub column: Column,
    /// The column's quoted name. For the row id of a mutation it is the expression from `Dialect::row_id`.
    pub sql: String,
}

/// Columns of one table that are written or looked up.
#[derive(Debug, Clone)]
pub struct Target {
    /// The table's quoted name.
    pub table: String,
    pub columns: Vec<Mapped>,
    /// The positions in `columns` of the declared primary key. Empty if rows are only inserted.
    pub key: Vec<usize>,
}

impl Target {
    /// Returns the statement that inserts the rows of a query.
    pub fn insert_from(&self, rows: &str) -> String {
        // PostgreSQL before 10 does not know the clause.
        let has_identity = self.columns.iter().any(|mapped| mapped.column.is_always_identity);
        let overriding = if has_identity { " OVERRIDING SYSTEM VALUE" } else { "" };
        format!("INSERT INTO {} ({}){overriding} {rows}", self.table, names(&self.columns))
    }

    /// Returns the columns of the primary key, in the key's order.
    pub fn key_columns(&self) -> impl Iterator<Item = &Mapped> {
        self.key.iter().map(|position| &self.columns[*position])
    }

    /// Returns the columns that are not part of the primary key, each with its position.
    pub fn value_columns(&self) -> impl Iterator<Item = (usize, &Mapped)> {
        self.columns.iter().enumerate().filter(|(position, _)| !self.key.contains(position))
    }
}

/// Joins the quoted names of columns with commas.
pub fn names<'a>(columns: impl IntoIterator<Item = &'a Mapped>) -> String {
    columns.into_iter().map(|mapped| mapped.sql.as_str()).collect::<Vec<_>>().join(", ")
}

/// Returns the SQL name of an Arrow type, for messages.
pub fn sql_name(data_type: &DataType) -> String {
    SqlType::from_arrow(data_type).map_or_else(|_| data_type.to_string(), |sql_type| sql_type.to_string())
}
