//! Reads and writes Avro object container files, and decodes the datums of files and records.
//!
//! Every block of a file ends with the file's sync marker. The blocks are decoded as they arrive, so that memory
//! stays bounded and a truncated file is noticed.

pub mod binary;
pub mod schema;
pub mod rescale;
pub mod datum;
pub mod column;
mod shortcut;
pub mod plan;
pub mod resolution;
pub(crate) mod rows;
mod calendar;
mod header;
mod blocks;
mod selection;
mod mapping;
mod lengths;
mod write;
#[cfg(test)]
mod tests;

use std::{
    io::{BufRead, Cursor, Read as _},
    sync::Arc,
};

use arrow::{
    array::RecordBatch,
    datatypes::{Fields, Schema, SchemaRef},
};
use arrow_avro::reader::{Reader, ReaderBuilder, read_header_info};
use bytes::{Bytes, BytesMut};
use futures::{
    StreamExt, TryStreamExt,
    stream::{self, BoxStream},
};
use memchr::memmem;
use thalweg_connector_core::error::{Cause, Error, Result};

use self::{blocks::BlockReader, header::Header, rows::RowReader, selection::FieldSelection};
pub use self::{calendar::Calendar, write::AvroEncoder};
use crate::{
    blocks::{CHUNK_BYTES, HEAD_BYTES, TextRange},
    schema::{StoredField, unfit, warn_missing},
};

/// A header that has not ended after this many bytes is corrupt.
const HEADER_BYTES_MAX: usize = 16 << 20;

/// Reads the schema from the file's header.
pub async fn read_schema(file: TextRange) -> Result<Schema> {
    Ok(Schema::new(ContainerFile::open(&file.url, file.chunks(HEAD_BYTES)).await?.fields()))
}

/// Reads the names and field ids of the file's columns.
pub async fn stored_columns(file: TextRange) -> Result<Vec<StoredField>> {
    Ok(ContainerFile::open(&file.url, file.chunks(HEAD_BYTES))
        .await?
        .header
        .stored_columns()
        .unwrap_or_default())
}

/// Returns the columns and fields of `wanted` that the file lacks.
pub async fn missing_columns(file: TextRange, table: &Schema, wanted: SchemaRef) -> Result<Vec<String>> {
    Ok(ContainerFile::open(&file.url, file.chunks(HEAD_BYTES)).await?.select(table, wanted)?.missing)
}

/// Reads a whole file as batches of the `wanted` ones of the columns of `table`.
pub fn read(
    file: TextRange,
    table: SchemaRef,
    wanted: SchemaRef,
    calendar: Calendar,
    batch_size: usize,
) -> BoxStream<'static, Result<RecordBatch>> {
    read_chunks(file.url.clone(), file.chunks(CHUNK_BYTES), table, wanted, calendar, batch_size)
}

/// Like [`read`], for a file that arrives in chunks.
pub(crate) fn read_chunks(
    url: String,
    chunks: BoxStream<'static, Result<Bytes>>,
    table: SchemaRef,
    wanted: SchemaRef,
    calendar: Calendar,
    batch_size: usize,
) -> BoxStream<'static, Result<RecordBatch>> {
    let opened = async move {
        let container = ContainerFile::open(&url, chunks).await?;
        let (selection, calendar) = (container.select(&table, wanted)?, container.header.calendar(calendar));
        if !selection.missing.is_empty() {
            warn_missing(&url, &selection.missing);
        }
        let projection = selection.projection.clone();
        let reader = container.row_reader(&projection);
        let readers = stream::try_unfold(container, move |mut container| {
            let reader = reader.clone();
            let projection = projection.clone();
            async move {
                let Some(blocks) = container.next_blocks().await? else { return Ok::<_, Error>(None) };
                let url = container.url.clone();
                let batches: Box<dyn Iterator<Item = Result<RecordBatch>> + Send> = match reader {
                    Some(reader) => {
                        let mut blocks =
                            Some(BlockReader::new(reader, container.header.clone(), blocks, batch_size));
                        Box::new(std::iter::from_fn(move || {
                            let batch = blocks.as_mut()?.next_batch().inspect_err(|_| blocks = None);
                            batch.map_err(|reason| corrupt(&url, reason.into())).transpose()
                        }))
                    }
                    None => {
                        blocks::check(&container.header, blocks.clone(), batch_size)
                            .map_err(|reason| corrupt(&url, reason.into()))?;
                        let builder =
                            ReaderBuilder::new().with_batch_size(batch_size).with_projection(projection);
                        let batches = container.reader(builder, blocks)?;
                        Box::new(batches.map(move |batch| batch.map_err(|error| corrupt(&url, error.into()))))
                    }
                };
                Ok(Some((stream::iter(batches), container)))
            }
        });
        let convert = move |batch: Result<RecordBatch>| {
            selection.convert(&batch?, calendar).map_err(|error| unfit(&url, &error))
        };
        Ok::<_, Error>(readers.try_flatten().map(convert))
    };
    stream::once(opened).try_flatten().boxed()
}

/// A file whose header has been read.
struct ContainerFile {
    url: String,
    chunks: BoxStream<'static, Result<Bytes>>,
    header: Header,
    /// The fields of the amended schema.
    amended: Fields,
    buffer: BytesMut,
}

impl ContainerFile {
    async fn open(url: &str, mut chunks: BoxStream<'static, Result<Bytes>>) -> Result<Self> {
        let mut buffer = BytesMut::new();
        let header_bytes = loop {
            let error: Cause = match read_header_info(&buffer[..]) {
                Ok(header) => break header.header_len() as usize,
                Err(error) => error.into(),
            };
            match chunks.try_next().await? {
                Some(chunk) if buffer.len() < HEADER_BYTES_MAX => buffer.extend_from_slice(&chunk),
                _ => return Err(corrupt(url, error)),
            }
        };
        let header = Header::parse(&buffer.split_to(header_bytes))
            .ok_or_else(|| corrupt(url, "its header is malformed".into()))?;
        header
            .checked_schema()
            .map_err(|reason| corrupt(url, format!("its schema is refused: {reason}").into()))?;
        let mut file = Self { url: url.to_owned(), chunks, header, amended: Fields::empty(), buffer };
        file.amended = file.reader(ReaderBuilder::new(), Bytes::new())?.schema().fields().clone();
        Ok(file)
    }

    /// Returns the fields of the file's record.
    fn fields(&self) -> Fields {
        self.amended[usize::from(self.header.record_branch.is_some())..].into()
    }

    /// Returns `None` for what is left to `arrow-avro`: unions of several types, UUIDs, decimals of over 38
    /// digits, and arrays whose items take no bytes.
    fn row_reader(&self, projection: &[usize]) -> Option<Arc<RowReader>> {
        let schema = self.header.checked_schema().ok().filter(|schema| !schema.has_empty_items())?;
        RowReader::new(schema, &self.amended, projection).ok().map(Arc::new)
    }

    fn select(&self, table: &Schema, wanted: SchemaRef) -> Result<FieldSelection> {
        FieldSelection::of(&self.url, &self.header, &self.fields(), table, wanted)
    }

    fn reader(&self, builder: ReaderBuilder, blocks: Bytes) -> Result<Reader<impl BufRead + use<>>> {
        let file = Cursor::new(self.header.amended.clone()).chain(Cursor::new(blocks));
        builder.build(file).map_err(|error| corrupt(&self.url, error.into()))
    }

    /// Fetches until the buffer has a whole block, and returns all whole ones.
    async fn next_blocks(&mut self) -> Result<Option<Bytes>> {
        let marker = self.header.marker();
        loop {
            if let Some(start) = memmem::rfind(&self.buffer, marker) {
                return Ok(Some(self.buffer.split_to(start + marker.len()).freeze()));
            }
            match self.chunks.try_next().await? {
                Some(chunk) => self.buffer.extend_from_slice(&chunk),
                None if self.buffer.is_empty() => return Ok(None),
                None => return Err(corrupt(&self.url, "it ends in the middle of a block".into())),
            }
        }
    }
}

fn corrupt(url: &str, source: Cause) -> Error {
    Error::damaged(url, "Avro", source)
}
