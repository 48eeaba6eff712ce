//! Fetches the columns, keys and storage engine of a table, and the list of tables.

use thalweg_plan::sql_type::SqlType;

use super::{
    client::Client,
    literal::{quoted, string},
    types::Type,
    url::{Url, ZeroDates},
};
use crate::{
    driver::DriverResult,
    schema::{Column, Table, TableName},
};

/// Describes a table or view. Any privilege on the table is enough.
pub async fn table(client: &mut Client, url: &Url, name: &TableName) -> DriverResult<Table> {
    let (sql, schema) = match &name.schema {
        Some(schema) => (format!("{}.{}", quoted(schema), quoted(&name.name)), string(schema)),
        None => (quoted(&name.name), "DATABASE()".to_owned()),
    };
    let columns = client.query(&format!("SHOW FULL COLUMNS FROM {sql}")).await?;
    let columns = columns.iter().map(|row| column(row, url)).collect();

    let is_this_table = format!("TABLE_SCHEMA = {schema} AND TABLE_NAME = {}", string(&name.name));
    let indexes = format!(
        "SELECT INDEX_NAME, COLUMN_NAME FROM information_schema.STATISTICS \
         WHERE {is_this_table} AND NON_UNIQUE = 0 ORDER BY INDEX_NAME, SEQ_IN_INDEX"
    );
    let indexes = client.query(&indexes).await?;
    let indexes = indexes.chunk_by(|one, next| cell(one, 0) == cell(next, 0));
    let names = |index: &[Vec<Option<String>>]| index.iter().map(|row| cell(row, 1).to_owned()).collect();
    let primary_key = indexes.clone().find(|index| cell(&index[0], 0) == "PRIMARY").map(names);

    let storage = format!(
        "SELECT TABLE_TYPE, TRANSACTIONS, TABLE_ROWS FROM information_schema.TABLES \
         LEFT JOIN information_schema.ENGINES USING (ENGINE) WHERE {is_this_table}"
    );
    let storage = client.query(&storage).await?.pop().unwrap_or_default();
    let is_view = cell(&storage, 0).ends_with("VIEW");
    Ok(Table {
        sql,
        columns,
        primary_key: primary_key.unwrap_or_default(),
        has_children: false,
        unique_keys: (!is_view).then(|| indexes.map(names).collect()),
        is_view,
        is_transactional: cell(&storage, 1) != "NO",
        estimated_rows: cell(&storage, 2).parse().ok(),
    })
}

/// Converts a row of `SHOW FULL COLUMNS`.
fn column(row: &[Option<String>], url: &Url) -> Column {
    let (name, type_name) = (cell(row, 0).to_owned(), cell(row, 1).to_owned());
    let collation = Some(cell(row, 2).to_owned()).filter(|collation| !collation.is_empty());
    let mut column = Column { name, type_name, collation, ..Column::default() };
    let stored = Type::of(&column);
    column.definition = match (stored, &column.collation) {
        // The server shows an emoji among the members as `?`.
        (Type::Enum, Some(collation)) if column.type_name.contains('?') => {
            format!("text COLLATE {collation}")
        }
        (_, Some(collation)) => format!("{} COLLATE {collation}", column.type_name),
        // Without `explicit_defaults_for_timestamp`, the column would be NOT NULL and default to the time.
        (Type::Timestamp(_), None) => format!("{} NULL", column.type_name),
        (_, None) => column.type_name.clone(),
    };
    column.is_nullable = cell(row, 3) == "YES"
        || stored.has_zero_date() && matches!(url.zero_dates, ZeroDates::Null | ZeroDates::NullByDefault);
    let is_boolean = url.is_tinyint_boolean && column.type_name == "tinyint(1)";
    column.inferred = Some(if is_boolean { SqlType::Boolean } else { stored.inferred() }.to_arrow());
    column
}

/// Lists the tables and views of the current database.
pub async fn tables(client: &mut Client) -> DriverResult<Vec<TableName>> {
    let rows = client.query("SHOW FULL TABLES").await?;
    let rows = rows.iter().filter(|row| cell(row, 1) != "SEQUENCE");
    Ok(rows.map(|row| TableName { schema: None, name: cell(row, 0).to_owned() }).collect())
}

fn cell(row: &[Option<String>], position: usize) -> &str {
    row.get(position).and_then(Option::as_deref).unwrap_or_default()
}
