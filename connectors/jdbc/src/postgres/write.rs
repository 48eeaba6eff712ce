//! Inserts, upserts and deletes rows. Inserts use binary `COPY` where that does what `INSERT` does. The other
//! statements read their rows from one array parameter for each column.

use std::pin::pin;

use arrow::{array::RecordBatch, datatypes::DataType};
use bytes::Bytes;
use futures::{FutureExt as _, SinkExt as _, TryStreamExt as _};
use thalweg_plan::functions::zone::Zone;
use tokio_postgres::types::Type;

use super::{
    client::{HAS_FREE_NAMES, Session, copied_column, lock_columns},
    condition::string,
    encode::{self, ArrayParameter},
    types::{can_read, cast_to, parameter, wire_type},
};
use crate::{
    driver::{DriverError, DriverResult, ErrorKind},
    schema::{Mapped, Target, names, sql_name},
};

/// Inserts rows within a transaction, and returns the number of bytes sent.
pub async fn insert(session: &Session, target: &Target, rows: &RecordBatch) -> DriverResult<u64> {
    let table = format!("{} ({})", target.table, names(&target.columns));
    if !takes_copy(session, target, rows).await? {
        return run(session, &target.insert_from(&unnested(session, &target.columns)?), rows).await;
    }
    let data = Bytes::from(encode::copied(rows)?);
    let bytes = data.len() as u64;
    // The client closes the prepared statement right after the data, and so within the transaction.
    let statement = format!("COPY {table} FROM STDIN (FORMAT binary)");
    let mut copy = pin!(session.answer(session.client.copy_in(&statement)).await?);
    session.answer(copy.send(data)).await?;
    match session.answer(copy.finish().map(Ok)).await? {
        Ok(_) => Ok(bytes),
        Err(error) => {
            let named = |name: &str| target.columns.iter().find(|mapped| mapped.column.name == name);
            let (column, error) = (copied_column(&error).and_then(named), DriverError::from(error));
            let column =
                column.map(|mapped| format!("column `{}`: ", mapped.field.name())).unwrap_or_default();
            Err(DriverError::new(error.kind, format!("{column}{error}")))
        }
    }
}

pub async fn upsert(session: &Session, target: &Target, rows: &RecordBatch) -> DriverResult<u64> {
    run(session, &upsert_from(target, &unnested(session, &target.columns)?), rows).await
}

pub async fn delete(session: &Session, target: &Target, keys: &RecordBatch) -> DriverResult<u64> {
    run(session, &delete_from(target, &unnested(session, target.key_columns())?), keys).await
}

/// Returns the statement that upserts the rows of a query.
pub fn upsert_from(target: &Target, rows: &str) -> String {
    let set: Vec<_> =
        target.value_columns().map(|(_, mapped)| format!("{0} = EXCLUDED.{0}", mapped.sql)).collect();
    let action = if set.is_empty() { "NOTHING".to_owned() } else { format!("UPDATE SET {}", set.join(", ")) };
    let key = names(target.key_columns());
    format!("{} ON CONFLICT ({key}) DO {action}", target.insert_from(rows))
}

/// Returns the statement that deletes the keys of a query, whose columns are `c0`, `c1` and so on.
pub fn delete_from(target: &Target, rows: &str) -> String {
    let equal = target.key_columns().enumerate().map(|(number, key)| format!("t.{} = r.c{number}", key.sql));
    let equal = equal.collect::<Vec<_>>().join(" AND ");
    format!("DELETE FROM {} AS t USING ({rows}) AS r WHERE {equal}", target.table)
}

/// Binary `COPY` names no types, so the bytes must be in the format that each column has now. It also refuses
/// views and row security, and ignores rules.
async fn takes_copy(session: &Session, target: &Target, rows: &RecordBatch) -> DriverResult<bool> {
    let mut formats = Vec::new();
    for (mapped, values) in target.columns.iter().zip(rows.columns()) {
        let Some(wire) = wire_type(values.data_type()) else { return Ok(false) };
        let types = if wire == Type::TEXT { vec![wire, Type::VARCHAR, Type::BPCHAR] } else { vec![wire] };
        formats.extend(types.iter().map(|one| string(&format!("{} {}", one.oid(), mapped.column.name))));
    }
    // Versions before 9.5 lack the column that is read through JSON.
    let query = format!(
        "{}; SELECT count(*) FROM pg_catalog.pg_attribute AS a
         WHERE attrelid = (
             SELECT oid FROM pg_catalog.pg_class AS c WHERE oid = {}::regclass AND relkind IN ('r', 'p')
               AND NOT relhasrules AND to_json(c) ->> 'relrowsecurity' IS DISTINCT FROM 'true')
           AND (SELECT COALESCE(NULLIF(typbasetype, 0), oid) FROM pg_catalog.pg_type WHERE oid = atttypid)
             || ' ' || attname IN ({})
           AND {HAS_FREE_NAMES}",
        lock_columns(&target.table),
        string(&target.table),
        formats.join(", ")
    );
    Ok(session.text(&query).await? == Some(target.columns.len().to_string()))
}

/// Returns the query that turns one array parameter for each column into rows.
fn unnested<'a>(session: &Session, columns: impl IntoIterator<Item = &'a Mapped>) -> DriverResult<String> {
    let (mut values, mut arrays, mut names) = (Vec::new(), Vec::new(), Vec::new());
    for (number, mapped) in columns.into_iter().enumerate() {
        values.push(format!("c{number}{} AS c{number}", conversion(mapped, session.server.zone)?));
        arrays.push(parameter(number + 1, mapped.field.data_type())?);
        names.push(format!("c{number}"));
    }
    Ok(format!("SELECT {} FROM unnest({}) AS u ({})", values.join(", "), arrays.join(", "), names.join(", ")))
}

/// Returns the text after a value that converts it for its column. By itself, the server would convert between
/// instants and local times in its own time zone.
fn conversion(mapped: &Mapped, zone: Zone) -> DriverResult<String> {
    let at_zone = || match zone {
        // Without the colon, `CET` would be the abbreviation, which has no daylight saving time.
        Zone::Region(region) if region.name().ends_with("ET") => {
            format!(" AT TIME ZONE ':{}'", region.name())
        }
        Zone::Region(region) => format!(" AT TIME ZONE '{}'", region.name()),
        Zone::Fixed(offset) => format!(" AT TIME ZONE INTERVAL '{} seconds'", offset.local_minus_utc()),
    };
    let Mapped { field, column, .. } = mapped;
    let fits = |own: &DataType| can_read(field.data_type(), own) || can_read(own, field.data_type());
    Ok(match (field.data_type(), column.type_name.as_str()) {
        (DataType::Timestamp(_, None) | DataType::Date32, "timestamptz") => {
            format!("::timestamp{}", at_zone())
        }
        (DataType::Timestamp(_, Some(_)), "timestamp" | "date" | "time") => at_zone(),
        (DataType::List(_), stored)
            if !(stored.ends_with("[]") && column.inferred.as_ref().is_some_and(fits)) =>
        {
            let message = format!(
                "column `{}` is {stored} and cannot be written as {}: declare it with the type that the database has",
                field.name(),
                sql_name(field.data_type())
            );
            return Err(DriverError::new(ErrorKind::Permanent, message));
        }
        _ => cast_to(mapped),
    })
}

async fn run(session: &Session, sql: &str, rows: &RecordBatch) -> DriverResult<u64> {
    let parameters = ArrayParameter::all(rows.columns())?;
    let bytes = parameters.iter().map(|(parameter, _)| parameter.0.len() as u64).sum();
    // The statement's error arrives with its result.
    let mut result = pin!(session.answer(session.client.query_typed_raw(sql, parameters)).await?);
    while session.answer(result.try_next()).await?.is_some() {}
    Ok(bytes)
}
