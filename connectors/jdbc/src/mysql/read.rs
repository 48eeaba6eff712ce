//! Scans and lookups: builds a query, and turns its rows into batches as they arrive.

use std::sync::Arc;

use arrow::array::{ArrayRef, RecordBatch, RecordBatchOptions};
use datafusion::common::ScalarValue;
use futures::{
    StreamExt as _,
    stream::{self, BoxStream},
};
use mysql_async::{Row, Value};
use thalweg_connector_core::guarantees::warn;

use super::{
    client::Client,
    condition::condition,
    decode::{Decoder, Unreadable, decoder, shown},
    error::permanent,
    literal::quoted,
    types::selected,
    url::ZeroDates,
};
use crate::{
    dialect::Test,
    driver::{BATCH_BYTES, DriverError, DriverResult, Select},
    schema::{Mapped, sql_name},
};

/// The most rows for which builders reserve memory in advance.
const RESERVED_ROWS_MAX: usize = 16_384;

/// Streams the result of one query. The server waits while the stream is not polled.
pub async fn scan(
    mut client: Client,
    select: Select,
    zero_dates: ZeroDates,
) -> DriverResult<BoxStream<'static, DriverResult<RecordBatch>>> {
    client.select(&scan_query(&select)).await?;
    let reserved_rows = select.batch_rows.min(select.limit.unwrap_or(usize::MAX)).min(RESERVED_ROWS_MAX);
    let next = move |(mut client, select, mut progress): (Client, Select, Progress)| async move {
        let batch = next_batch(&mut client, &select, zero_dates, reserved_rows, &mut progress).await?;
        Ok(batch.map(|batch| (batch, (client, select, progress))))
    };
    let warns_of_zero_date = select.is_inferred && zero_dates == ZeroDates::NullByDefault;
    let progress = Progress { warns_of_zero_date, ..Progress::default() };
    Ok(stream::try_unfold((client, select, progress), next).boxed())
}

/// Returns the first batch of a query, and whether it has further rows.
pub async fn first_batch(
    client: &mut Client,
    select: &Select,
    zero_dates: ZeroDates,
) -> DriverResult<(Option<RecordBatch>, bool)> {
    client.select(&scan_query(select)).await?;
    let mut progress = Progress::default();
    let reserved_rows = select.limit.unwrap_or(usize::MAX).min(RESERVED_ROWS_MAX);
    let batch = next_batch(client, select, zero_dates, reserved_rows, &mut progress).await?;
    let mut has_more = false;
    if !progress.has_ended {
        let skip = |_: &Row| {
            has_more = true;
            Ok(true)
        };
        client.read_rows(skip).await?;
    }
    Ok((batch, has_more))
}

/// Fetches the rows of all keys with one query, so that no row comes twice.
pub async fn lookup(
    client: &mut Client,
    select: &Select,
    key: &[Mapped],
    values: &[ArrayRef],
    zero_dates: ZeroDates,
) -> DriverResult<Vec<RecordBatch>> {
    let Some(has_key) = key_condition(key, values)? else { return Ok(Vec::new()) };
    let sql = format!("SELECT {} FROM {} WHERE {has_key}", select_list(select), select.table.sql);
    client.check_size(sql.len(), "the query for the keys")?;
    client.select(&sql).await?;
    let (mut batches, mut progress, keys) = (Vec::new(), Progress::default(), values[0].len());
    while let Some(batch) = next_batch(client, select, zero_dates, keys, &mut progress).await? {
        batches.push(batch);
    }
    Ok(batches)
}

fn scan_query(select: &Select) -> String {
    let table = &select.table;
    let key: Vec<String> = table.primary_key.iter().map(|name| quoted(name)).collect();
    // Otherwise the order depends on the index that the server chooses.
    let (hint, order) = match select.is_resumable && !table.is_view {
        false => ("", String::new()),
        true if key.is_empty() => (" USE INDEX ()", String::new()),
        true => ("", format!(" ORDER BY {}", key.join(", "))),
    };
    let limit = select.limit.map(|rows| format!(" LIMIT {rows}")).unwrap_or_default();
    format!("SELECT {} FROM {}{hint}{}{order}{limit}", select_list(select), table.sql, select.where_clause())
}

fn select_list(select: &Select) -> String {
    match &select.columns[..] {
        [] => "NULL".to_owned(),
        columns => columns.iter().map(selected).collect::<Vec<_>>().join(", "),
    }
}

/// Returns `None` if there are no keys.
fn key_condition(key: &[Mapped], values: &[ArrayRef]) -> DriverResult<Option<String>> {
    let scalars = |values: &ArrayRef| {
        let all = (0..values.len()).map(|row| ScalarValue::try_from_array(values, row));
        all.collect::<Result<Vec<_>, _>>().map_err(|error| permanent(error.to_string()))
    };
    let values = values.iter().map(scalars).collect::<DriverResult<Vec<_>>>()?;
    let one_of = |mapped: &Mapped, values: &[ScalarValue]| {
        condition(mapped, Test::In(values)).ok_or_else(|| unsupported(mapped))
    };
    match (key, &values[..]) {
        _ if values.iter().all(Vec::is_empty) => Ok(None),
        ([mapped], [values]) => one_of(mapped, values).map(Some),
        _ => {
            let is_key = |row: usize| {
                let parts =
                    key.iter().zip(&values).map(|(mapped, values)| one_of(mapped, &values[row..=row]));
                Ok(parts.collect::<DriverResult<Vec<_>>>()?.join(" AND "))
            };
            Ok(Some((0..values[0].len()).map(is_key).collect::<DriverResult<Vec<_>>>()?.join(" OR ")))
        }
    }
}

#[derive(Default)]
struct Progress {
    rows: usize,
    has_ended: bool,
    /// Cleared by the first warning.
    warns_of_zero_date: bool,
}

/// Reads the next rows of the client's result. Returns `None` at its end.
async fn next_batch(
    client: &mut Client,
    select: &Select,
    zero_dates: ZeroDates,
    reserved_rows: usize,
    progress: &mut Progress,
) -> DriverResult<Option<RecordBatch>> {
    if progress.has_ended {
        return Ok(None);
    }
    let new_decoder = |mapped: &Mapped| {
        let decoder = decoder(mapped, select.is_inferred, zero_dates, reserved_rows);
        Ok((decoder.ok_or_else(|| unsupported(mapped))?, mapped.field.is_nullable()))
    };
    let mut decoders: Vec<(Box<dyn Decoder>, bool)> =
        select.columns.iter().map(new_decoder).collect::<DriverResult<_>>()?;
    let (rows_before, mut rows, mut bytes) = (progress.rows, 0, 0);
    let mut zero_date_column: Option<usize> = None;
    let take = |row: &Row| {
        rows += 1;
        for (position, (decoder, is_nullable)) in decoders.iter_mut().enumerate() {
            let value = row.as_ref(position).unwrap_or(&Value::NULL);
            let why = match decoder.push(value) {
                Ok(is_valid) if is_valid || *is_nullable => {
                    if !is_valid && !matches!(value, Value::NULL) {
                        zero_date_column = Some(position);
                    }
                    bytes += if let Value::Bytes(value) = value { value.len() } else { 0 };
                    continue;
                }
                Ok(_) => Unreadable::Null,
                Err(why) => why,
            };
            return Err(unreadable(select, row, rows_before + rows, position, why));
        }
        Ok(rows < select.batch_rows && bytes < BATCH_BYTES)
    };
    progress.has_ended = !client.read_rows(take).await?;
    progress.rows += rows;
    if progress.warns_of_zero_date
        && let Some(position) = zero_date_column
    {
        progress.warns_of_zero_date = false;
        let message = format!(
            "table {}: column {} has the zero date 0000-00-00, which is read as NULL; declare the column \
             STRING to keep it, or add `zeroDateTimeBehavior=CONVERT_TO_NULL` to `url`",
            select.table.sql, select.columns[position].sql
        );
        if select.copies_all_rows {
            return Err(permanent(format!("the copy would lose a value of {message}")));
        }
        warn(&message);
    }
    let columns = decoders.iter_mut().map(|(decoder, _)| decoder.finish()).collect();
    let options = RecordBatchOptions::new().with_row_count(Some(rows));
    let batch = RecordBatch::try_new_with_options(Arc::clone(&select.schema), columns, &options);
    Ok((rows > 0).then_some(batch.map_err(|error| permanent(error.to_string()))?))
}

/// Names the row by its primary key if the query reads that, and else by its number.
#[cold]
fn unreadable(select: &Select, row: &Row, number: usize, position: usize, why: Unreadable) -> DriverError {
    let value = |position: usize| row.as_ref(position).unwrap_or(&Value::NULL);
    let part = |name: &String| {
        let position = select.columns.iter().position(|mapped| mapped.column.name == *name)?;
        Some(format!("{name} = {}", shown(value(position))))
    };
    let key: Option<Vec<String>> = select.table.primary_key.iter().map(part).collect();
    let row_name = match key.filter(|key| !key.is_empty()) {
        Some(key) => format!("the row with {}", key.join(", ")),
        None => format!("row {number} of the result"),
    };
    let field = &select.columns[position].field;
    let why = why.explain(value(position), field.data_type());
    permanent(format!("column `{}` of {row_name} cannot be read: {why}", field.name()))
}

fn unsupported(mapped: &Mapped) -> DriverError {
    let (name, declared) = (mapped.field.name(), sql_name(mapped.field.data_type()));
    permanent(format!("column `{name}` is {declared}, which is not supported"))
}
