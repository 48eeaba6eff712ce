//! Turns an operation's Arrow IPC stream into Flight messages, one batch at a time.
//!
//! A batch is passed on without decoding if the client can read it as it is stored. The others have string
//! views, which Arrow's JDBC driver cannot read, or weights, or are too large for a gRPC client.

use std::{collections::HashMap, sync::Arc};

use arrow::{
    array::{ArrayRef, RecordBatch},
    buffer::Buffer,
    compute::cast,
    datatypes::{DataType, Field, FieldRef, Schema, SchemaRef},
    error::ArrowError,
    ipc::{
        convert::try_schema_from_flatbuffer_bytes,
        reader::{read_dictionary, read_record_batch},
        root_as_message,
        writer::IpcWriteOptions,
    },
};
use arrow_flight::{FlightData, SchemaAsIpc, utils::batches_to_flight_data};
use bytes::{Bytes, BytesMut};
use futures::{TryStreamExt as _, stream::BoxStream};
use thalweg_client::changelog::{as_changes, has_changes, with_op};
use tokio::sync::mpsc;

use crate::error::{self, Result, internal};

/// Larger batches are split. gRPC clients refuse a message of more than 4 MiB by default.
const MESSAGE_BYTES: usize = 2 << 20;
/// Higher, so that parts of about the average size are encoded only once.
const PART_BYTES_MAX: usize = 3 << 20;

/// Returns the schema in which a client gets a result's columns.
pub fn sent_schema(schema: &Schema, keeps_views: bool) -> Schema {
    if keeps_views {
        schema.clone()
    } else {
        Schema::new(Vec::from_iter(schema.fields().iter().map(without_views)))
    }
}

fn without_views(field: &FieldRef) -> FieldRef {
    let data_type = match field.data_type() {
        DataType::Utf8View => DataType::Utf8,
        DataType::List(item) => DataType::List(without_views(item)),
        DataType::Map(entries, is_sorted) => DataType::Map(without_views(entries), *is_sorted),
        DataType::Struct(fields) => DataType::Struct(fields.iter().map(without_views).collect()),
        other => other.clone(),
    };
    Arc::new(Field::clone(field).with_data_type(data_type))
}

/// Sends the rows in `chunks` with the given columns. An updating result gets the column `op` before them.
pub async fn send(
    chunks: BoxStream<'static, Result<Bytes>>,
    columns: &Schema,
    keeps_views: bool,
    client: &mpsc::Sender<Result<FlightData>>,
) -> Result<()> {
    let mut messages = Messages { chunks, rest: Bytes::new() };
    let first = messages.next().await?.ok_or_else(cut_off)?;
    let stored = Arc::new(try_schema_from_flatbuffer_bytes(&first.data_header).map_err(internal)?);
    let sent = Arc::new(sent_schema(columns, keeps_views));
    let sent = if has_changes(&stored) { with_op(&sent) } else { sent };
    let mut ready = vec![FlightData::from(SchemaAsIpc::new(&sent, &IpcWriteOptions::default()))];
    let mut converter = Converter::new(stored, &sent, keeps_views);
    loop {
        for data in ready {
            client.send(Ok(data)).await.map_err(|_| error::canceled())?;
        }
        let Some(message) = messages.next().await? else { return Ok(()) };
        ready = converter.convert(message).map_err(internal)?;
    }
}

/// Cuts an Arrow IPC stream into its messages.
struct Messages {
    chunks: BoxStream<'static, Result<Bytes>>,
    rest: Bytes,
}

impl Messages {
    async fn next(&mut self) -> Result<Option<FlightData>> {
        // A message starts with a marker and the length of its header.
        while let Some(prefix) = self.take(8).await? {
            let length = u32::from_le_bytes([prefix[4], prefix[5], prefix[6], prefix[7]]) as usize;
            // The marker of the end. Reading on lets the operation end, and shows an error of its job.
            if length == 0 {
                continue;
            }
            let header = self.take(length).await?.ok_or_else(cut_off)?;
            let length = root_as_message(&header).map_err(internal)?.bodyLength() as usize;
            let body = self.take(length).await?.ok_or_else(cut_off)?;
            return Ok(Some(FlightData::new().with_data_header(header).with_data_body(body)));
        }
        Ok(None)
    }

    /// Returns the next bytes, which are copied only if they span chunks, or `None` if the stream ends first.
    async fn take(&mut self, length: usize) -> Result<Option<Bytes>> {
        if self.rest.len() >= length {
            return Ok(Some(self.rest.split_to(length)));
        }
        let mut whole = BytesMut::with_capacity(length);
        loop {
            whole.extend_from_slice(&self.rest.split_to(self.rest.len().min(length - whole.len())));
            if whole.len() == length {
                return Ok(Some(whole.freeze()));
            }
            let Some(chunk) = self.chunks.try_next().await? else { return Ok(None) };
            self.rest = chunk;
        }
    }
}

fn cut_off() -> error::Error {
    internal("the result is cut off")
}

struct Converter {
    stored: SchemaRef,
    /// Every column is nullable here. The messages of batches do not say so.
    sent: SchemaRef,
    dictionaries: HashMap<i64, ArrayRef>,
    has_sent_types: bool,
    /// Each part of a split batch of views would carry all its strings.
    keeps_views: bool,
}

impl Converter {
    fn new(stored: SchemaRef, sent: &Schema, keeps_views: bool) -> Self {
        let types =
            |schema: &Schema| Vec::from_iter(schema.fields().iter().map(|field| field.data_type().clone()));
        let has_sent_types = !has_changes(&stored) && types(&stored) == types(sent);
        let nullable = sent.fields().iter().map(|field| Field::clone(field).with_nullable(true));
        let sent = Arc::new(Schema::new(Vec::from_iter(nullable)));
        Self { stored, sent, dictionaries: HashMap::new(), has_sent_types, keeps_views }
    }

    fn convert(&mut self, data: FlightData) -> std::result::Result<Vec<FlightData>, ArrowError> {
        let message =
            root_as_message(&data.data_header).map_err(|error| ArrowError::IpcError(error.to_string()))?;
        let body = Buffer::from(data.data_body.clone());
        if let Some(values) = message.header_as_dictionary_batch() {
            read_dictionary(&body, values, &self.stored, &mut self.dictionaries, &message.version())?;
        }
        let Some(batch) = message.header_as_record_batch().filter(|batch| batch.length() > 0) else {
            return Ok(Vec::new());
        };
        if self.has_sent_types && (self.keeps_views || body.len() <= MESSAGE_BYTES) {
            return Ok(vec![data]);
        }
        let batch = read_record_batch(
            &body,
            batch,
            self.stored.clone(),
            &self.dictionaries,
            None,
            &message.version(),
        )?;
        let batch =
            if has_changes(&self.stored) { as_changes(&batch, &with_op(&self.stored))? } else { batch };
        self.encode(&batch)
    }

    fn encode(&self, batch: &RecordBatch) -> std::result::Result<Vec<FlightData>, ArrowError> {
        let (mut columns, mut bytes) = (Vec::new(), 0);
        for (column, field) in batch.columns().iter().zip(self.sent.fields()) {
            let column = cast(column, field.data_type())?;
            bytes += column.to_data().get_slice_memory_size()?;
            columns.push(column);
        }
        let batch = RecordBatch::try_new(self.sent.clone(), columns)?;
        let parts = if self.keeps_views { 1 } else { bytes / MESSAGE_BYTES + 1 };
        let (rows, step) = (batch.num_rows(), batch.num_rows().div_ceil(parts).max(1));
        let mut messages = Vec::new();
        for start in (0..rows).step_by(step) {
            self.encode_part(&batch.slice(start, step.min(rows - start)), &mut messages)?;
        }
        Ok(messages)
    }

    /// Halves a part until it fits, because a few rows may have most of a batch's bytes.
    fn encode_part(
        &self,
        part: &RecordBatch,
        messages: &mut Vec<FlightData>,
    ) -> std::result::Result<(), ArrowError> {
        // The first message is the schema, which the client has.
        let encoded = batches_to_flight_data(&self.sent, vec![part.clone()])?.split_off(1);
        let half = part.num_rows() / 2;
        if self.keeps_views || half == 0 || encoded.iter().all(|data| data.data_body.len() <= PART_BYTES_MAX)
        {
            messages.extend(encoded);
            return Ok(());
        }
        drop(encoded);
        self.encode_part(&part.slice(0, half), messages)?;
        self.encode_part(&part.slice(half, part.num_rows() - half), messages)
    }
}
