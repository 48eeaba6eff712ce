//! Fetches rows by key. The keys are array parameters, and concurrent requests are pipelined.
//!
//! A pool may release its server connection whenever the server reports that no transaction is open, even in the
//! middle of the next request. So within a pipeline, one message ends a lookup's transaction and begins the next:
//!
//! ```text
//! BEGIN | SELECT | COMMIT; BEGIN | SELECT | COMMIT
//! ```
//!
//! The next pipeline waits for the last answer. `COMMIT` also ends a failed transaction.

use std::sync::atomic::Ordering;

use arrow::{
    array::{ArrayRef, AsArray as _, BooleanArray, RecordBatch},
    compute::nullif,
};
use futures::{TryStreamExt as _, future::join4};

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

/// It is not cancel safe: a lookup is cancelled only when its task ends, which closes the session.
async fn fetch(
    session: &Session,
    select: &Select,
    sql: &str,
    values: &[ArrayRef],
) -> DriverResult<Vec<RecordBatch>> {
    session.waiting_lookups.fetch_add(1, Ordering::Relaxed);
    let mut is_open = session.pipeline.lock().await;
    let is_last = session.waiting_lookups.fetch_sub(1, Ordering::Relaxed) == 1;
    let is_first = !*is_open;
    *is_open = !is_last;
    if is_first && is_last && session.local_settings.is_empty() {
        let found = decoded(session, select, sql, values).await;
        // An error arrives before the end of its answer.
        if found.as_ref().is_err_and(|error| error.kind != ErrorKind::Transient) {
            session.run("").await?;
        }
        return found;
    }
    let begin = format!("{}BEGIN; {}", if is_first { "" } else { "COMMIT; " }, session.local_settings);
    // The first poll sends the requests in this order, and then unlocks the pipeline unless it ends here.
    let (begun, found, ended, _guard) = join4(
        session.answer(session.client.batch_execute(&begin)),
        decoded(session, select, sql, values),
        async { if is_last { session.answer(session.client.batch_execute("COMMIT")).await } else { Ok(()) } },
        async move { is_last.then_some(is_open) },
    )
    .await;
    begun.and(ended).and(found)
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
