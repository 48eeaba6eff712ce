//! Describes and lists tables from PostgreSQL's catalog, which every user may read, and describes queries.

use tokio_postgres::{
    SimpleQueryMessage,
    types::{Kind, Type},
};

use super::{
    client::{Session, lock_columns},
    condition::string,
    types::{inferred, type_name},
};
use crate::{
    driver::DriverResult,
    schema::{Column, Table, TableName},
};

const TABLE: &str = "
    SELECT relkind NOT IN ('r', 'p'), reltuples::int8, relkind = 'r' AND relhassubclass
    FROM pg_catalog.pg_class WHERE oid = $1::regclass";

const PRIMARY_KEY: &str = "
    SELECT attname FROM pg_catalog.pg_constraint, unnest(conkey) WITH ORDINALITY AS k (number, place),
      pg_catalog.pg_attribute
    WHERE conrelid = $1::regclass AND contype = 'p' AND attrelid = conrelid AND attnum = number ORDER BY place";

/// Versions before 10 have no column `attidentity`.
const ATTRIBUTES: &str = "
    SELECT attnum, attname, attnotnull, to_json(a) ->> 'attidentity' = 'a', atttypid, atttypmod
    FROM pg_catalog.pg_attribute AS a WHERE attrelid = $1::regclass AND attnum > 0 AND NOT attisdropped";

/// Replaces domains by their base types in `$1`, a query like [`ATTRIBUTES`]. The last two values name the type,
/// or an array's element type.
const COLUMNS: &str = "
    WITH RECURSIVE c (place, name, is_required, is_identity, type, modifier) AS (
      $1
      UNION ALL SELECT place, name, is_required, is_identity, typbasetype, typtypmod
      FROM c JOIN pg_catalog.pg_type AS t ON t.oid = type AND typtype = 'd')
    SELECT name, format_type(type, modifier), is_required, is_identity, type, modifier, t.typelem,
      e.typname, nspname
    FROM c JOIN pg_catalog.pg_type AS t ON t.oid = type AND t.typtype <> 'd'
      JOIN pg_catalog.pg_type AS e ON e.oid = COALESCE(NULLIF(t.typelem, 0), t.oid)
      JOIN pg_catalog.pg_namespace AS n ON n.oid = e.typnamespace
    ORDER BY place";

/// Versions before 10 have no column `relispartition`.
const TABLES: &str = "
    SELECT CASE WHEN NOT pg_table_is_visible(c.oid) THEN nspname::text END, relname::text
    FROM pg_catalog.pg_class AS c JOIN pg_catalog.pg_namespace AS n ON n.oid = relnamespace
    WHERE relkind IN ('r', 'p', 'v', 'm', 'f') AND to_json(c) ->> 'relispartition' IS DISTINCT FROM 'true'
      AND nspname !~ '^pg_' AND nspname <> 'information_schema' AND has_schema_privilege(n.oid, 'USAGE')";

/// Describes the table with the quoted name `sql`.
pub async fn table(session: &Session, sql: String) -> DriverResult<Table> {
    let query = |text: &str| text.replace("$1", &string(&sql));
    let columns = COLUMNS.replace("$1", &query(ATTRIBUTES));
    let columns = session.rows(&format!("{}; {columns}", lock_columns(&sql))).await?;
    let primary_key = session.rows(&query(PRIMARY_KEY)).await?.into_iter().flatten().flatten().collect();
    let table = session.rows(&query(TABLE)).await?.concat();
    let [is_view, rows, has_children] = cells(&table);
    Ok(Table {
        sql,
        columns: columns.iter().map(|row| column(row)).collect(),
        primary_key,
        has_children: has_children == "t",
        unique_keys: None,
        is_view: is_view == "t",
        is_transactional: true,
        // The count is negative until the table is analyzed.
        estimated_rows: rows.parse().ok(),
    })
}

/// Describes the columns of a subquery.
pub async fn subquery(session: &Session, subquery: &str) -> DriverResult<Vec<Column>> {
    let nulls = format!("FROM (SELECT) AS one LEFT JOIN (SELECT * FROM {subquery} LIMIT 0) AS q ON true");
    session.run("BEGIN READ ONLY").await?;
    // Unlike the simple protocol, this one refuses several statements.
    session.answer(session.client.query_typed(&format!("SELECT 1 {nulls}"), &[])).await?;
    let mut names: Vec<String> = Vec::new();
    for message in session.run(&format!("SELECT q.* {nulls}")).await? {
        if let SimpleQueryMessage::Row(row) = message {
            names.extend(row.columns().iter().map(|column| column.name().to_owned()));
        }
    }
    let quoted: Vec<String> = names.iter().map(|name| format!("\"{}\"", name.replace('"', "\"\""))).collect();
    let types: Vec<String> = quoted.iter().map(|name| format!("pg_typeof({name})::oid")).collect();
    let types = session.rows(&format!("SELECT {} {nulls}", types.join(", "))).await?.concat();
    let types: Vec<u32> = types.iter().flatten().filter_map(|oid| oid.parse().ok()).collect();
    // Only the extended protocol gives precisions. To look up a type that is not built in, `tokio-postgres` would
    // leave prepared statements in a pool's connection.
    let built_in: Vec<&str> = quoted
        .iter()
        .zip(&types)
        .map(|(name, oid)| Type::from_oid(*oid).map_or("0", |_| name.as_str()))
        .collect();
    let typed = format!("SELECT {} {nulls}", built_in.join(", "));
    let typed = session.answer(session.client.query_typed(&typed, &[])).await?;
    let modifiers: Vec<i32> =
        typed.iter().flat_map(|row| row.columns()).map(|column| column.type_modifier()).collect();
    let mut attributes = Vec::new();
    for (place, ((name, oid), modifier)) in names.iter().zip(types).zip(modifiers).enumerate() {
        attributes.push(format!("({place}, {}::text, false, false, {oid}::oid, {modifier})", string(name)));
    }
    let columns = session.rows(&COLUMNS.replace("$1", &format!("VALUES {}", attributes.join(", ")))).await?;
    session.run("ROLLBACK").await?;
    Ok(columns.iter().map(|row| column(row)).collect())
}

/// Lists the tables and views of all schemas that the user may use, but not the partitions of tables.
pub async fn tables(session: &Session) -> DriverResult<Vec<TableName>> {
    let name = |mut row: Vec<Option<String>>| Some(TableName { name: row.pop()??, schema: row.pop()? });
    Ok(session.rows(TABLES).await?.into_iter().filter_map(name).collect())
}

/// Converts a row of [`COLUMNS`].
fn column(row: &[Option<String>]) -> Column {
    let [name, definition, is_required, is_identity, oid, modifier, element, own_name, schema] = cells(row);
    let own = |kind| Type::new(own_name.to_owned(), 0, kind, schema.to_owned());
    let stored = match oid.parse().ok().and_then(Type::from_oid) {
        Some(built_in) => built_in,
        None if element == "0" => own(Kind::Simple),
        None => own(Kind::Array(own(Kind::Simple))),
    };
    Column {
        name: name.to_owned(),
        type_name: type_name(&stored),
        definition: definition.to_owned(),
        collation: None,
        is_nullable: is_required != "t",
        is_always_identity: is_identity == "t",
        is_auto_increment: false,
        is_generated: false,
        inferred: Some(inferred(&stored, modifier.parse().unwrap_or(-1)).to_arrow()),
    }
}

fn cells<const N: usize>(row: &[Option<String>]) -> [&str; N] {
    std::array::from_fn(|position| row.get(position).and_then(Option::as_deref).unwrap_or_default())
}
