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
    condition::string,
    decode::Decoder,
    encode::{ArrayParameter, array_text},
    types::{cast_to, cast_to_array, has_text_form, select_list, text_form},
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
    let found = find(session, select, key, &values, false).await;
    // A key may be no value of its column's type. Comparing texts cannot fail, but uses no index.
    if found.as_ref().is_err_and(|error| error.kind == ErrorKind::Permanent) && key.iter().any(has_text_form)
    {
        return find(session, select, key, &values, true).await;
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

async fn find(
    session: &Session,
    select: &Select,
    key: &[Mapped],
    values: &[ArrayRef],
    compares_text: bool,
) -> DriverResult<Vec<RecordBatch>> {
    if session.local_settings.is_empty() || session.allows_transactions.load(Ordering::Relaxed) {
        let parameters = Vec::from_iter((1..=key.len()).map(|number| format!("${number}")));
        return fetch(session, select, &query(select, key, &parameters, compares_text)?, values).await;
    }
    let literals = values
        .iter()
        .map(|values| array_text(values).map(|text| string(&text)))
        .collect::<Result<Vec<_>, _>>();
    let literals = literals.map_err(|error| DriverError::new(ErrorKind::Permanent, error.to_string()))?;
    fetch_with_settings(session, select, &query(select, key, &literals, compares_text)?).await
}

/// Without a `BEGIN`, only a simple query shares its transaction with the settings. It has no parameters and
/// returns text, so the rows are asked for in hexadecimal.
async fn fetch_with_settings(
    session: &Session,
    select: &Select,
    sql: &str,
) -> DriverResult<Vec<RecordBatch>> {
    let sql = format!("SELECT pg_catalog.encode(pg_catalog.record_send(ROW(r.*)), 'hex') FROM ({sql}) AS r");
    let records = session.rows(&sql).await?;
    let mut decoder = Decoder::new(&select.schema, false)?;
    let mut batches = Vec::new();
    for record in records.iter().flatten().flatten() {
        let malformed = || DriverError::new(ErrorKind::Permanent, "the server has sent a malformed row");
        decoder.push_copied(&copy_row(record).ok_or_else(malformed)?)?;
        if decoder.is_full(select.batch_rows) {
            batches.extend(decoder.finish()?);
        }
    }
    batches.extend(decoder.finish()?);
    Ok(batches)
}

/// Converts a binary record to a row of `COPY`, which has a shorter count and no type before each value.
fn copy_row(hexadecimal: &str) -> Option<Vec<u8>> {
    let byte = |at: usize| u8::from_str_radix(hexadecimal.get(at..at + 2)?, 16).ok();
    let record: Vec<u8> = (0..hexadecimal.len()).step_by(2).map(byte).collect::<Option<_>>()?;
    let (count, mut rest) = record.split_first_chunk::<4>()?;
    let mut row = count[2..].to_vec();
    while let Some((_type, field)) = rest.split_first_chunk::<4>() {
        let length = i32::from_be_bytes(*field.first_chunk()?).max(0) as usize;
        let (value, next) = field.split_at_checked(4 + length)?;
        row.extend_from_slice(value);
        rest = next;
    }
    Some(row)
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
fn query(select: &Select, key: &[Mapped], arrays: &[String], compares_text: bool) -> DriverResult<String> {
    let start = format!("SELECT {} FROM {}", select_list(&select.columns)?, select.table.sql);
    let mut columns = Vec::new();
    let mut values = Vec::new();
    for (array, mapped) in arrays.iter().zip(key) {
        let array = cast_to_array(array, mapped.field.data_type())?;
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
