//! Cuts an operation's rows into pages of JSON. Pages are read in order, and the latest can be read again.

use std::{io, time::Duration};

use arrow::{
    array::{AsArray as _, RecordBatch},
    datatypes::Int64Type,
    error::ArrowError,
};
use axum::http::StatusCode;
use bytes::Bytes;
use futures::{
    StreamExt as _, TryStreamExt as _,
    stream::{self, BoxStream},
};
use thalweg_client::{changelog::has_changes, rows::Rows};
use thalweg_graph::change_kind::{ChangeKind, changes};
use tokio::time::{Instant, timeout_at};

use super::values::Encoders;
use crate::{
    error::{Error, Result, internal},
    operation::{Kind, Operation, Outcome},
};

/// A page ends with the row that reaches this size. Flink's clients open a connection for each page.
const PAGE_BYTES: usize = 1 << 20;

/// How long a fetch waits for an answer. Flink's clients sleep after each `NOT_READY`, but not after a wait.
pub const HOLD: Duration = Duration::from_secs(2);

#[derive(Clone)]
pub struct Page {
    /// The rows as JSON objects, separated by commas.
    pub rows: Bytes,
    /// The last page has no rows.
    pub is_last: bool,
}

#[derive(Default)]
pub struct Pages {
    batches: Option<BoxStream<'static, anyhow::Result<RecordBatch>>>,
    /// The batch that the latest page has ended in, and the number of its changes that were written.
    rest: Option<(RecordBatch, usize)>,
    latest: Option<(u64, Page)>,
}

impl Pages {
    /// Returns the page `token`. It has no rows if none have come until `deadline`.
    pub async fn page(
        &mut self,
        operation: &Operation,
        outcome: &Outcome,
        token: u64,
        encoders: &Encoders,
        deadline: Instant,
    ) -> Result<Page> {
        let next = match &self.latest {
            Some((latest, page)) if *latest == token => return Ok(page.clone()),
            Some((latest, _)) => latest + 1,
            None => 0,
        };
        if token != next {
            let text = format!("pages are read in order: page {token} was requested, but the next is {next}");
            return Err(Error::new(StatusCode::GONE, "page-out-of-turn", text));
        }
        let batches = match &mut self.batches {
            Some(batches) => batches,
            unopened => unopened.insert(decoded(operation)?),
        };
        let is_live = matches!(outcome.kind, Kind::Query { is_live: true, .. });
        let (mut rows, mut has_ended) = (Vec::new(), false);
        while rows.len() < PAGE_BYTES && !has_ended {
            if let Some((batch, written)) = self.rest.take() {
                let written = write_rows(&batch, written, encoders, &mut rows).map_err(|error| {
                    // A second try would miss the rows that this page has taken.
                    operation.closed().cancel();
                    Error::bad_request("sql-unsupported", error.to_string())
                })?;
                self.rest = written.map(|written| (batch, written));
                continue;
            }
            // The rows of a running query do not wait for later ones.
            let until = if is_live && !rows.is_empty() { Instant::now() } else { deadline };
            match timeout_at(until, batches.try_next()).await {
                Ok(Ok(Some(batch))) => self.rest = Some((batch, 0)),
                Ok(Ok(None)) => has_ended = true,
                Ok(Err(error)) => {
                    return Err(operation.outcome().await.err().unwrap_or_else(|| internal(error)));
                }
                Err(_) => break,
            }
        }
        rows.pop();
        let page = Page { is_last: has_ended && rows.is_empty(), rows: rows.into() };
        self.latest = Some((token, page.clone()));
        Ok(page)
    }
}

fn decoded(operation: &Operation) -> Result<BoxStream<'static, anyhow::Result<RecordBatch>>> {
    let chunks = operation.chunks()?.map_err(|error| io::Error::other(error.to_string()));
    let next = |mut rows: Rows| async move { anyhow::Ok(rows.next().await?.map(|batch| (batch, rows))) };
    let batches = stream::once(Rows::open(chunks)).map_ok(move |rows| stream::try_unfold(rows, next));
    Ok(batches.try_flatten().fuse().boxed())
}

/// Appends the batch's changes after the first `written`, each with a comma. If the page is full before the
/// batch ends, returns how many are written now.
fn write_rows(
    batch: &RecordBatch,
    written: usize,
    encoders: &Encoders,
    out: &mut Vec<u8>,
) -> std::result::Result<Option<usize>, ArrowError> {
    let weights = batch.columns().last().filter(|_| has_changes(batch.schema_ref()));
    let rows: Box<dyn Iterator<Item = (usize, ChangeKind)> + '_> = match weights {
        Some(weights) => Box::new(changes(weights.as_primitive::<Int64Type>().values()).skip(written)),
        None => Box::new((written..batch.num_rows()).map(|row| (row, ChangeKind::Insert))),
    };
    let mut columns = encoders.of(batch, batch.num_columns() - usize::from(weights.is_some()))?;
    for (count, (row, kind)) in rows.enumerate() {
        if out.len() >= PAGE_BYTES {
            return Ok(Some(written + count));
        }
        out.extend_from_slice(br#"{"kind":""#);
        out.extend_from_slice(kind.name().as_bytes());
        out.extend_from_slice(br#"","fields":["#);
        for (position, column) in columns.iter_mut().enumerate() {
            if position > 0 {
                out.push(b',');
            }
            match column.is_null(row) {
                true => out.extend_from_slice(b"null"),
                false => column.encode(row, out),
            }
        }
        out.extend_from_slice(b"]},");
    }
    Ok(None)
}
