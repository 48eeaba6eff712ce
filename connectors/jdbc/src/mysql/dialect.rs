//! Implements [`Dialect`] for MySQL and MariaDB, which share all the SQL that the connector sends.

use std::sync::Arc;

use arrow::datatypes::DataType;
use chrono::NaiveDate;
use thalweg_connector_core::error::Result;
use thalweg_plan::sql_type::SqlType;

use super::{
    condition::{condition, is_instant},
    connect::MySqlDriver,
    literal::string,
    row_id,
    types::{self, Type},
    url::Url,
    write::on_duplicate_key,
};
use crate::{
    dialect::{Dialect, Test, number_literal},
    driver::{ConnectOptions, Driver},
    schema::{Column, Mapped, Table, TableName, Target, names},
};

/// The dialect, with the name of the product that the URL names.
pub struct MySql(pub &'static str);

impl Dialect for MySql {
    fn name(&self) -> &'static str {
        self.0
    }

    fn driver(&self, url: &str, options: ConnectOptions<'_>) -> Result<Arc<dyn Driver>> {
        let mut url = Url::parse(url)?;
        url.user = options.user.map(str::to_owned).or(url.user);
        url.password = options.password.map(str::to_owned).or(url.password);
        Ok(Arc::new(MySqlDriver(Arc::new(url))))
    }

    fn quote_mark(&self) -> char {
        '`'
    }

    fn fold(&self, name: &str) -> String {
        name.to_owned()
    }

    fn instead_of(&self, declared: &DataType) -> Option<&'static str> {
        let is_missing = declared.is_nested() || matches!(declared, DataType::Interval(_) | DataType::Null);
        is_missing.then_some("STRING to read its text form")
    }

    fn can_read(&self, column: &Column, declared: &DataType) -> bool {
        Type::of(column).can_read(declared)
    }

    fn column_type(&self, declared: &SqlType, is_key: bool) -> Option<String> {
        types::created(declared, is_key)
    }

    /// `utf8mb4_bin` ignores trailing spaces. MySQL has no other binary collation before 8.0.17.
    fn find_key_collation(&self) -> Option<&'static str> {
        Some(
            "SELECT COLLATION_NAME FROM information_schema.COLLATIONS \
             WHERE COLLATION_NAME IN ('utf8mb4_0900_bin', 'utf8mb4_nopad_bin') ORDER BY 1 DESC",
        )
    }

    fn condition(&self, column: &Mapped, test: Test<'_>) -> Option<String> {
        condition(column, test)
    }

    fn key_text(&self, key: &Column) -> Option<(String, Column)> {
        let name = self.quote(&key.name);
        let text = match Type::of(key) {
            Type::Float | Type::Double | Type::Json | Type::Geometry | Type::Vector | Type::Unknown => {
                return None;
            }
            // Converting to UTF-8 and back may give other bytes.
            Type::Text | Type::Binary => format!("HEX({name})"),
            _ => self.key_operands(key, "").0,
        };
        Some((text, Column::default()))
    }

    fn key_operands(&self, key: &Column, text: &str) -> (String, String) {
        let name = self.quote(&key.name);
        match (Type::of(key), &key.collation) {
            (Type::Text, Some(collation)) => {
                let set = collation.split('_').next().unwrap_or_default();
                (name, format!("CONVERT(UNHEX({}) USING {set}) COLLATE {collation}", string(text)))
            }
            (Type::Text | Type::Binary, _) => (name, format!("UNHEX({})", string(text))),
            (Type::Integer(_) | Type::Decimal(..), _) => (name, number_literal(text)),
            // An `ENUM` is sorted by its number, but compared by its text.
            (Type::Enum | Type::Bit(_) | Type::Year, _) => {
                (format!("CAST({name} AS UNSIGNED)"), number_literal(text))
            }
            // The session's clock may show two instants alike.
            (Type::Timestamp(_), _) => (format!("UNIX_TIMESTAMP({name})"), number_literal(text)),
            _ => (name, string(text)),
        }
    }

    /// MariaDB describes a query's `UUID` as text, but its `HEX` is not that of the text.
    fn bound_text(&self, column: &Column) -> Option<String> {
        match Type::of(column) {
            Type::Text => Some(format!("HEX(CONCAT({}))", self.quote(&column.name))),
            _ => self.key_text(column).map(|(text, _)| text),
        }
    }

    fn bound_operands(&self, column: &Column, text: &str) -> Option<(String, String)> {
        // A table may hold dates such as 0000-00-00, which the server refuses as literals.
        if matches!(Type::of(column), Type::Date | Type::DateTime(_)) {
            text.get(..10)?.parse::<NaiveDate>().ok()?;
        }
        Some(self.key_operands(column, text))
    }

    /// MySQL before 8.0 has no window functions.
    fn find_sample(&self, text: &str, column: &str, from: &str, step: u64) -> String {
        format!("SELECT {text} FROM {from} AND RAND(1) * {step} < 1 ORDER BY {column}")
    }

    fn create_staging(&self, table: &str, columns: &str) -> Vec<String> {
        // Rows are stored by `part`, so a commit reads and locks none that the writer is still adding.
        vec![format!(
            "CREATE TABLE {table} ({columns}, id BIGINT UNSIGNED NOT NULL AUTO_INCREMENT, \
             PRIMARY KEY (part, id), KEY (id)) ENGINE = InnoDB"
        )]
    }

    fn find_logged_tables(&self) -> &'static str {
        "SELECT TABLE_SCHEMA, TABLE_NAME FROM information_schema.TABLES \
         WHERE TABLE_TYPE IN ('BASE TABLE', 'SYSTEM VERSIONED') \
         AND TABLE_SCHEMA NOT IN ('mysql', 'performance_schema', 'sys') ORDER BY 1, 2"
    }

    fn part_type(&self) -> Column {
        Column { type_name: "bigint".to_owned(), definition: "bigint".to_owned(), ..Column::default() }
    }

    fn find_staging(&self, prefix: &str) -> String {
        format!(
            "SELECT TABLE_NAME FROM information_schema.TABLES \
             WHERE TABLE_SCHEMA = DATABASE() AND LOWER(LEFT(TABLE_NAME, {})) = {}",
            prefix.len(),
            string(prefix)
        )
    }

    fn upsert_staged(&self, target: &Target, rows: &str) -> String {
        let (table, columns) = (&target.table, names(&target.columns));
        format!(
            "INSERT INTO {table} ({columns}) SELECT * FROM ({rows}) AS thalweg_staged{}",
            on_duplicate_key(target)
        )
    }

    fn delete_staged(&self, target: &Target, rows: &str) -> String {
        let is_same = |(position, mapped): (usize, &Mapped)| {
            let (stored, staged) = (format!("target.{}", mapped.sql), format!("staged.c{position}"));
            match Type::of(&mapped.column) {
                Type::Timestamp(_) => is_instant(&stored, &format!("UNIX_TIMESTAMP({staged})")),
                _ => format!("{stored} = {staged}"),
            }
        };
        let is_same_key: Vec<String> = target.key_columns().enumerate().map(is_same).collect();
        format!(
            "DELETE target FROM ({rows}) AS staged JOIN {} AS target ON {}",
            target.table,
            is_same_key.join(" AND ")
        )
    }

    fn clear(&self, table: &str) -> Vec<String> {
        // `TRUNCATE` would commit the transaction.
        vec![format!("DELETE FROM {table}")]
    }

    fn reset_auto_increment(&self, table: &str) -> Option<String> {
        Some(format!("ALTER TABLE {table} AUTO_INCREMENT = 1"))
    }

    fn lock(&self, table: &str) -> String {
        // `LOCK TABLES` would commit the transaction, and `DO` would hide a deadlock.
        format!("SELECT COUNT(*) INTO @thalweg_locked FROM {table} FOR UPDATE")
    }

    fn row_number_column(&self) -> Option<&'static str> {
        // Every staging table has `id`.
        Some("")
    }

    fn find_references(&self, table: &Table, name: &TableName, only_own: bool) -> String {
        let schema = name.schema.as_deref().map_or_else(|| "DATABASE()".to_owned(), string);
        let name = string(&name.name);
        let is_table = |prefix: &str| match table.is_view && !only_own {
            true => is_in_view(prefix, &schema, &name),
            false => format!("{prefix}_SCHEMA = {schema} AND {prefix}_NAME = {name}"),
        };
        let is_own = is_table("k.TABLE");
        let is_referred_to = is_table("k.REFERENCED_TABLE");
        let filter = if only_own { is_own.as_str() } else { "TRUE" };
        // Each key counts as cascading, since MariaDB shows its rule only to some users. Others fail anyway.
        format!(
            "SELECT TABLE_SCHEMA, TABLE_NAME, CONSTRAINT_NAME, COLUMN_NAME, REFERENCED_COLUMN_NAME, \
             @@foreign_key_checks + 0, {is_own} \
             FROM information_schema.KEY_COLUMN_USAGE AS k \
             WHERE {is_referred_to} AND {filter} ORDER BY 1, 2, 3"
        )
    }

    fn find_whether_view_is_checked(&self, name: &TableName) -> Option<String> {
        let schema = name.schema.as_deref().map_or_else(|| "DATABASE()".to_owned(), string);
        let is_named = is_in_view("t.TABLE", &schema, &string(&name.name));
        // No table is found without `SHOW VIEW`, or without a privilege on that table.
        Some(format!("SELECT MIN(TABLE_TYPE <> 'VIEW') FROM information_schema.TABLES AS t WHERE {is_named}"))
    }

    fn checks_references_by_row(&self) -> bool {
        true
    }

    fn find_databases(&self) -> Option<&'static str> {
        Some(
            "SELECT SCHEMA_NAME FROM information_schema.SCHEMATA \
             WHERE SCHEMA_NAME NOT IN ('information_schema', 'mysql', 'performance_schema', 'sys')",
        )
    }

    fn row_id(&self, table: &Table) -> Result<(String, Column)> {
        Ok((row_id::expression(table, "")?, row_id::column()))
    }

    fn mutate_staged(&self, table: &Table, assigned: &[Mapped], rows: &str) -> Result<String> {
        let has_id = row_id::condition(table, "target.", "staged.c0")?;
        let joined = format!("({rows}) AS staged JOIN {} AS target ON {has_id}", table.sql);
        let assign =
            |(mapped, position): (&Mapped, usize)| format!("target.{} = staged.c{position}", mapped.sql);
        Ok(match assigned {
            [] => format!("DELETE target FROM {joined}"),
            _ => format!(
                "UPDATE {joined} SET {}",
                Vec::from_iter(assigned.iter().zip(1..).map(assign)).join(", ")
            ),
        })
    }
}

/// Returns the condition that a view reads the table in the columns `<prefix>_SCHEMA` and `<prefix>_NAME`.
/// MariaDB names the tables of a view only in its definition.
fn is_in_view(prefix: &str, schema: &str, view: &str) -> String {
    format!(
        "LOCATE(CAST(CONCAT('`', {prefix}_SCHEMA, '`.`', {prefix}_NAME, '`') AS BINARY), \
         (SELECT CAST(VIEW_DEFINITION AS BINARY) FROM information_schema.VIEWS \
         WHERE TABLE_SCHEMA = {schema} AND TABLE_NAME = {view})) > 0"
    )
}
