//! Fetches rows by key. The keys are array parameters.

use arrow::{
    array::{ArrayRef, AsArray as _, BooleanArray, RecordBatch},
    compute::nullif,
};
use futures::TryStreamExt as _;

use super::{
    client::Session,
    decode::Decoder,
    encode::ArrayParameter,
    types::{cast_to, has_text_form, parameter, select_list, text_form},
};
use crate::{
    driver::{DriverError, DriverResult, ErrorKind, Select},
    schema::Mapped,
};

pub async fn rows(
    session: &Session,
    select: &Select,
    key: &[Mapped],
    values: &[ArrayRef],
) -> DriverResult<Vec<RecordBatch>> {
    let values = key.iter().zip(values).map(|(mapped, values)| without_invalid(mapped, values));
    let values = values.collect::<DriverResult<Vec<_>>>()?;
    let _guard = session.lookups.lock().await;
    let found = fetch(session, select, &query(select, key, false)?, &values).await;
    // A key may be no value of its column's type. Comparing texts cannot fail, but uses no index.
    if found.as_ref().is_err_and(|error| error.kind == ErrorKind::Permanent) && key.iter().any(has_text_form)
    {
        return fetch(session, select, &query(select, key, true)?, &values).await;
    }
    found
}

/// Replaces the strings that are known to fail the query by NULL, which matches no row either.
fn without_invalid(mapped: &Mapped, values: &ArrayRef) -> DriverResult<ArrayRef> {
    let Some(texts) = values.as_string_view_opt() else { return Ok(ArrayRef::clone(values)) };
    let is_uuid = mapped.column.type_name == "uuid";
    let invalid = BooleanArray::from_unary(texts, |text| {
        text.contains('\0') || is_uuid && uuid::Uuid::try_parse(text).is_err()
    });
    nullif(texts, &invalid).map_err(|error| DriverError::new(ErrorKind::Permanent, error.to_string()))
}

async fn fetch(
    session: &Session,
    select: &Select,
    sql: &str,
    values: &[ArrayRef],
) -> DriverResult<Vec<RecordBatch>> {
    if session.local_settings.is_empty() {
        return decoded(session, select, sql, values).await;
    }
    session.run("BEGIN").await?;
    let found = decoded(session, select, sql, values).await;
    session.answer(session.client.batch_execute("ROLLBACK")).await?;
    found
}

async fn decoded(
    session: &Session,
    select: &Select,
    sql: &str,
    values: &[ArrayRef],
) -> DriverResult<Vec<RecordBatch>> {
    let mut rows =
        Box::pin(session.answer(session.client.query_typed_raw(sql, ArrayParameter::all(values)?)).await?);
    let mut decoder = Decoder::new(&select.schema, false)?;
    let mut batches = Vec::new();
    while let Some(row) = session.answer(rows.try_next()).await? {
        decoder.push_row(&row)?;
        if decoder.is_full(select.batch_rows) {
            batches.extend(decoder.finish()?);
        }
    }
    batches.extend(decoder.finish()?);
    Ok(batches)
}

/// A single-column key uses `= ANY($1)`, for which PostgreSQL picks an index regardless of statistics. A
/// composite key uses `IN`, so that two spellings of one value find their row once.
fn query(select: &Select, key: &[Mapped], compares_text: bool) -> DriverResult<String> {
    let start = format!("SELECT {} FROM {}", select_list(&select.columns)?, select.table.sql);
    let mut columns = Vec::new();
    let mut values = Vec::new();
    for (number, mapped) in (1..).zip(key) {
        let array = parameter(number, mapped.field.data_type())?;
        let (column, cast) = match compares_text && has_text_form(mapped) {
            true => (text_form(mapped), String::new()),
            false => (mapped.sql.clone(), cast_to(mapped)),
        };
        if key.len() == 1 && !cast.ends_with("[]") {
            let brackets = if cast.is_empty() { "" } else { "[]" };
            return Ok(format!("{start} WHERE {column} = ANY({array}{cast}{brackets})"));
        }
        columns.push(column);
        values.push(format!("unnest({array}){cast}"));
    }
    Ok(format!("{start} WHERE ({}) IN (SELECT {})", columns.join(", "), values.join(", ")))
}
