//! Fetches the columns, keys and storage engine of a table, the columns of a query, and the list of tables.

use mysql_async::consts::{ColumnFlags, ColumnType};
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

/// Describes the columns of a subquery.
pub async fn subquery(client: &mut Client, url: &Url, subquery: &str) -> DriverResult<Vec<Column>> {
    let results = client.columns(&format!("SELECT * FROM {subquery}")).await?;
    // A result's metadata has the collation of the connection.
    let collations: Vec<String> =
        results.iter().map(|result| format!("COLLATION(q.{})", quoted(&result.name_str()))).collect();
    let collations = format!(
        "SELECT {} FROM (SELECT 1) AS one LEFT JOIN (SELECT * FROM {subquery} LIMIT 0) AS q ON TRUE",
        collations.join(", ")
    );
    let collations = client.query(&collations).await?.concat();
    let mut columns = Vec::new();
    for (result, collation) in results.iter().zip(collations) {
        let type_name = type_name(result);
        let collation = collation.filter(|_| matches!(type_name.as_str(), "text" | "enum"));
        let row = [Some(result.name_str().into_owned()), Some(type_name), collation, Some("YES".to_owned())];
        columns.push(column(&row, url));
    }
    Ok(columns)
}

/// Returns the type of a result's column, as far as [`Type::of`] tells types apart.
fn type_name(result: &mysql_async::Column) -> String {
    const BINARY_CHARACTER_SET: u16 = 63;
    let is_unsigned = result.flags().contains(ColumnFlags::UNSIGNED_FLAG);
    let sign = if is_unsigned { " unsigned" } else { "" };
    let length = result.column_length();
    let scale = result.decimals();
    match result.column_type() {
        ColumnType::MYSQL_TYPE_TINY => format!("tinyint({length}){sign}"),
        ColumnType::MYSQL_TYPE_SHORT => format!("smallint{sign}"),
        ColumnType::MYSQL_TYPE_INT24 => format!("mediumint{sign}"),
        ColumnType::MYSQL_TYPE_LONG => format!("int{sign}"),
        ColumnType::MYSQL_TYPE_LONGLONG => format!("bigint{sign}"),
        ColumnType::MYSQL_TYPE_DECIMAL | ColumnType::MYSQL_TYPE_NEWDECIMAL => {
            // The length counts the point and the sign.
            let precision = length.saturating_sub(u32::from(scale > 0) + u32::from(!is_unsigned));
            format!("decimal({precision},{scale})")
        }
        ColumnType::MYSQL_TYPE_BIT => format!("bit({length})"),
        ColumnType::MYSQL_TYPE_FLOAT => "float".to_owned(),
        ColumnType::MYSQL_TYPE_DOUBLE => "double".to_owned(),
        ColumnType::MYSQL_TYPE_YEAR => "year".to_owned(),
        ColumnType::MYSQL_TYPE_DATE | ColumnType::MYSQL_TYPE_NEWDATE => "date".to_owned(),
        ColumnType::MYSQL_TYPE_TIME => format!("time({})", scale.min(6)),
        ColumnType::MYSQL_TYPE_DATETIME => format!("datetime({})", scale.min(6)),
        ColumnType::MYSQL_TYPE_TIMESTAMP => format!("timestamp({})", scale.min(6)),
        ColumnType::MYSQL_TYPE_JSON => "json".to_owned(),
        ColumnType::MYSQL_TYPE_GEOMETRY => "geometry".to_owned(),
        ColumnType::MYSQL_TYPE_VECTOR => "vector".to_owned(),
        _ if result.flags().intersects(ColumnFlags::ENUM_FLAG | ColumnFlags::SET_FLAG) => "enum".to_owned(),
        _ if result.character_set() == BINARY_CHARACTER_SET => "blob".to_owned(),
        _ => "text".to_owned(),
    }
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
    column.is_auto_increment = cell(row, 6).contains("auto_increment");
    column.is_generated = ["STORED", "VIRTUAL", "PERSISTENT"].iter().any(|word| cell(row, 6).contains(word));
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
