//! Reads one connection as one split: cuts its bytes into records, and decodes them.

use std::{io, sync::Arc, time::Duration};

use arrow::{
    array::{Int64Array, RecordBatch, RecordBatchOptions},
    datatypes::SchemaRef,
};
use async_trait::async_trait;
use datafusion::physical_plan::metrics::Count;
use thalweg_connector_core::{
    error::{Error, Result},
    guarantees::{LossPolicy, warn},
    options::TableOptions,
    outage,
    source::{OpenReader, SourceEvent, SourceReader, SplitPosition},
};
use thalweg_formats::record::{self, DecodeRecords, Malformed, RecordFormat, salvage};
use thalweg_graph::{FailureKind, table::TableDescriptor};
use thalweg_plan::{sql_type, stream::changelog::with_weight};
use tokio::{
    io::AsyncReadExt as _,
    net::TcpStream,
    time::{Instant, sleep, timeout_at},
};

use super::options::SocketOptions;

/// Without a limit, a wrong delimiter would fill the memory.
pub const RECORD_BYTES_MAX: usize = 16 << 20;
const READ_BYTES: usize = 256 << 10;
const CONNECT_TIMEOUT: Duration = Duration::from_secs(60);
const CONNECT_DELAY: Duration = Duration::from_millis(500);
/// Only this many skipped records get a warning.
const MALFORMED_LOGGED_MAX: usize = 10;
/// The position after the server has hung up and all rows were emitted. Any earlier position is empty.
const ENDED: &[u8] = &[1];

/// Returns the columns of a record.
pub fn record_schema(table: &TableDescriptor) -> Result<SchemaRef> {
    sql_type::schema(&table.columns).map(Arc::new).map_err(|error| Error::Invalid(error.message))
}

/// The only reader of a `socket` table.
pub struct SocketReader {
    options: SocketOptions,
    /// `None` once the server has hung up.
    connection: Option<TcpStream>,
    /// The records that are still to be decoded are `received[start..end]`. An incomplete one may follow.
    received: Vec<u8>,
    start: usize,
    end: usize,
    /// Decodes all columns, so that every query takes the same records for malformed.
    decoder: Box<dyn DecodeRecords>,
    projection: Vec<usize>,
    schema: SchemaRef,
    batch_rows: usize,
    has_begun: bool,
    has_ended: bool,
    skipped: Count,
}

impl SocketReader {
    /// Connects to the server, unless the restored job had read to the end.
    pub async fn open(request: OpenReader<'_>) -> Result<Self> {
        let table = &request.scan.table;
        let options = SocketOptions::of(table)?;
        let all = Vec::from_iter(0..table.columns.len());
        let decoder =
            record::decoder(options.format, TableOptions(&table.options), &record_schema(table)?, &all)?;
        let restored = request.restored.and_then(<[SplitPosition]>::first);
        let mut connection = None;
        if restored.is_none_or(|split| split.position != ENDED) {
            if restored.is_some() {
                LossPolicy::of(table)
                    .possible("a socket cannot replay, so records sent since the checkpoint are lost");
            }
            connection = Some(connect(&options.address).await?);
        }
        Ok(Self {
            schema: if options.format.is_changelog() { with_weight(&request.schema) } else { request.schema },
            options,
            connection,
            received: Vec::new(),
            start: 0,
            end: 0,
            decoder,
            projection: request.scan.projection.clone().unwrap_or(all),
            batch_rows: request.batch_rows.max(1),
            has_begun: false,
            has_ended: false,
            skipped: Count::new(),
        })
    }

    /// Waits for more bytes. Returns `false` if the server had hung up before.
    async fn receive(&mut self) -> Result<bool> {
        let Some(connection) = &mut self.connection else { return Ok(false) };
        let SocketOptions { address, delimiter, .. } = &self.options;
        self.received.drain(..self.end);
        self.start = 0;
        self.end = 0;
        let incomplete = self.received.len();
        if incomplete > RECORD_BYTES_MAX {
            return Err(Error::Invalid(format!(
                "a record from `{address}` has more than {RECORD_BYTES_MAX} bytes; check that each ends with the \
                 byte {delimiter}, or set `byte-delimiter`"
            )));
        }
        let room = READ_BYTES.min(RECORD_BYTES_MAX + 1 - incomplete);
        self.received.reserve(room);
        let count = connection.take(room as u64).read_buf(&mut self.received).await.map_err(|error| {
            let message = format!("cannot read from `{address}`: {error}; check that the server is running");
            Error::external(FailureKind::Io, io::Error::other(message))
        })?;
        if count == 0 {
            self.connection = None;
            self.end = incomplete;
        } else if let Some(last) = self.received[incomplete..].iter().rposition(|byte| byte == delimiter) {
            self.end = incomplete + last + 1;
        }
        Ok(true)
    }

    /// Decodes the next complete records. Returns `None` if they have no rows.
    fn decode(&mut self) -> Result<Option<RecordBatch>> {
        let SocketOptions { address, delimiter, format, skips_malformed } = &self.options;
        let mut records = Vec::new();
        let complete = &self.received[self.start..self.end];
        for record in complete.split_inclusive(|byte| byte == delimiter).take(self.batch_rows) {
            self.start += record.len();
            let record = record.strip_suffix(&[*delimiter]).unwrap_or(record);
            if *format == RecordFormat::Raw || !matches!(record, b"" | b"\r") {
                records.push(record);
            }
        }
        if records.is_empty() {
            return Ok(None);
        }
        let salvaged = salvage(self.decoder.as_mut(), &records)?;
        for Malformed { reason, .. } in salvaged.malformed {
            let problem = format!("a record from `{address}` is not valid `{}`: {reason}", format.name());
            if !skips_malformed {
                let advice = "correct the sender, or set `scan.malformed-records` to `skip`";
                return Err(Error::Invalid(format!("{problem}; {advice}")));
            }
            self.skipped.add(1);
            if self.skipped.value() <= MALFORMED_LOGGED_MAX {
                warn(&format!("{problem}; it is skipped"));
            }
        }
        let Some(decoded) = salvaged.decoded.filter(|decoded| decoded.rows.num_rows() > 0) else {
            return Ok(None);
        };
        let mut columns =
            Vec::from_iter(self.projection.iter().map(|index| Arc::clone(decoded.rows.column(*index))));
        if let Some(changes) = decoded.changes.filter(|_| format.is_changelog()) {
            columns.push(Arc::new(Int64Array::from(changes.weights)));
        }
        let options = RecordBatchOptions::new().with_row_count(Some(decoded.rows.num_rows()));
        let rows = RecordBatch::try_new_with_options(Arc::clone(&self.schema), columns, &options);
        rows.map(Some).map_err(|error| Error::Rows(error.into()))
    }
}

/// Retries, because the server is often started after the job.
async fn connect(address: &str) -> Result<TcpStream> {
    let deadline = Instant::now() + CONNECT_TIMEOUT;
    loop {
        let cause = match timeout_at(deadline, TcpStream::connect(address)).await {
            Ok(Ok(connection)) => return Ok(connection),
            Ok(Err(cause)) => cause,
            Err(elapsed) => elapsed.into(),
        };
        let left = deadline.saturating_duration_since(Instant::now());
        if left <= CONNECT_DELAY {
            let message = format!(
                "cannot connect to `{address}`: gave up after {} s: {cause}; start the server, or check \
                 `hostname` and `port`",
                CONNECT_TIMEOUT.as_secs()
            );
            return Err(Error::external(FailureKind::Unreachable, io::Error::other(message)));
        }
        outage::warn(format!("the socket at `{address}`"), &cause, left);
        sleep(CONNECT_DELAY).await;
    }
}

#[async_trait]
impl SourceReader for SocketReader {
    async fn next(&mut self) -> Result<Option<SourceEvent>> {
        if !std::mem::replace(&mut self.has_begun, true) {
            return Ok(Some(SourceEvent::Begin { split: 0, name: self.options.address.clone() }));
        }
        while self.start < self.end || self.receive().await? {
            if let Some(batch) = self.decode()? {
                return Ok(Some(SourceEvent::Rows { split: 0, batch }));
            }
        }
        Ok((!std::mem::replace(&mut self.has_ended, true)).then_some(SourceEvent::End { split: 0 }))
    }

    fn limit_batch_rows(&mut self, rows: usize) {
        self.batch_rows = rows;
    }

    fn positions(&self) -> Result<Vec<SplitPosition>> {
        let position = if self.connection.is_none() && self.start == self.end { ENDED } else { &[] };
        Ok(vec![SplitPosition { split: "socket".to_owned(), position: position.into() }])
    }

    fn skipped(&self) -> Option<Count> {
        Some(self.skipped.clone())
    }
}
