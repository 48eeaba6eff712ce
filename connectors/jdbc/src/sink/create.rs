//! `sink.create-table`: creates a missing table from its declaration, before a writer opens it.

use thalweg_connector_core::error::{Error, Result};
use thalweg_graph::table::{Column, TableDescriptor};
use thalweg_plan::sql_type::SqlType;

use crate::{
    dialect::Dialect,
    driver::{Connection, DriverResult, ErrorKind},
    options::{CREATE_TABLE, JdbcOptions},
    relation::table_name,
};

/// Creates the table unless it exists. All writers of a job may call it at once.
pub async fn if_missing(options: &JdbcOptions, table: &TableDescriptor) -> Result<()> {
    let dialect = options.database.dialect;
    let (name, outer) = table_name(dialect, &options.table);
    if !outer.is_empty() {
        return Err(Error::InvalidOption(format!(
            "option `table-name` cannot be `{}` with `{CREATE_TABLE}`: expected `table` or `schema.table`",
            options.table
        )));
    }
    let connection = options.database.connect().await?;
    match connection.describe(&name).await {
        Err(error) if error.kind == ErrorKind::NoTable => {}
        described => return described.map(drop).map_err(options.failed("write to table")),
    }
    // Folded names need no quotes in the database's own SQL.
    let folded = |name: &String| dialect.quote(&dialect.fold(name));
    let failed = options.failed("create table");
    let types = StoredTypes::of(dialect, connection.as_ref()).await.map_err(failed)?;
    let statement =
        format!("CREATE TABLE {} ({})", dialect.quote_table(&name), types.definitions(table, &folded)?);
    // The transaction applies the URL's `readOnly`.
    connection.begin().await.map_err(failed)?;
    let Err(error) = connection.execute(&statement).await else {
        return connection.commit().await.map_err(failed);
    };
    connection.rollback().await.map_err(failed)?;
    // Another writer may have been faster.
    connection.describe(&name).await.map(drop).map_err(|_| failed(error))
}

/// The types that one server stores declared columns in.
pub struct StoredTypes {
    dialect: &'static dyn Dialect,
    key_collation: Option<String>,
}

impl StoredTypes {
    pub async fn of(dialect: &'static dyn Dialect, connection: &dyn Connection) -> DriverResult<Self> {
        let rows = match dialect.find_key_collation() {
            Some(query) => connection.query(query).await?,
            None => Vec::new(),
        };
        Ok(Self { dialect, key_collation: rows.into_iter().flatten().flatten().next() })
    }

    pub fn column(&self, column: &Column, is_key: bool) -> Result<String> {
        let declared = column.data_type.parse::<SqlType>().ok();
        let Some(stored) = declared.and_then(|declared| self.dialect.column_type(&declared, is_key)) else {
            return Err(Error::Unsupported(format!(
                "there is no type in {} for column `{}`, which is {}: create the table in the database",
                self.dialect.name(),
                column.name,
                column.data_type
            )));
        };
        Ok(match (stored.split_once(" COLLATE "), &self.key_collation) {
            (Some((string, _)), Some(collation)) if is_key => format!("{string} COLLATE {collation}"),
            _ => stored,
        })
    }

    /// Returns the columns and the key of a `CREATE TABLE`.
    pub fn definitions(
        &self,
        table: &TableDescriptor,
        quoted: &(dyn Fn(&String) -> String + Sync),
    ) -> Result<String> {
        let mut definitions = Vec::new();
        for column in &table.columns {
            let is_key = table.primary_key.contains(&column.name);
            let stored = self.column(column, is_key)?;
            let nullability = if column.nullable && !is_key { "NULL" } else { "NOT NULL" };
            definitions.push(format!("{} {stored} {nullability}", quoted(&column.name)));
        }
        if !table.primary_key.is_empty() {
            let key: Vec<String> = table.primary_key.iter().map(quoted).collect();
            definitions.push(format!("PRIMARY KEY ({})", key.join(", ")));
        }
        Ok(definitions.join(", "))
    }
}
