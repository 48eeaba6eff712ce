//! Reads and writes Avro object container files.
//!
//! Every block of a file ends with the file's sync marker. The blocks that have arrived are decoded behind a
//! copy of the header, so that memory stays bounded and a truncated file is noticed.

pub mod binary;
mod calendar;
mod header;
mod columns;
mod mapping;
mod lengths;
mod write;

use std::io::{BufRead, Cursor, Read as _};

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

pub use self::{calendar::Calendar, write::AvroEncoder};
use self::{columns::FieldSelection, header::Header};
use crate::{
    blocks::{CHUNK_BYTES, HEAD_BYTES, TextRange},
    schema::{self, StoredField},
};

/// A header that has not ended after this many bytes is corrupt.
const HEADER_BYTES_MAX: usize = 16 << 20;

/// Reads the schema from the file's header.
pub async fn read_schema(file: TextRange) -> Result<Schema> {
    Ok(Schema::new(ContainerFile::open(&file.url, file.chunks(HEAD_BYTES)).await?.fields()?))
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
            schema::warn_missing(&url, &selection.missing);
        }
        let projection = selection.projection.clone();
        let readers = stream::try_unfold(container, move |mut container| {
            let builder =
                ReaderBuilder::new().with_batch_size(batch_size).with_projection(projection.clone());
            async move {
                let Some(blocks) = container.next_blocks().await? else { return Ok::<_, Error>(None) };
                let url = container.url.clone();
                let batches = stream::iter(container.reader(builder, blocks)?);
                Ok(Some((batches.map_err(move |error| corrupt(&url, error.into())), container)))
            }
        });
        let convert = move |batch: Result<RecordBatch>| {
            selection.convert(&batch?, calendar).map_err(|error| schema::unfit(&url, &error))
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
        Ok(Self { url: url.to_owned(), chunks, header, buffer })
    }

    /// Returns the fields of the file's record.
    fn fields(&self) -> Result<Fields> {
        let amended = self.reader(ReaderBuilder::new(), Bytes::new())?.schema();
        Ok(amended.fields()[usize::from(self.header.record_branch.is_some())..].into())
    }

    fn select(&self, table: &Schema, wanted: SchemaRef) -> Result<FieldSelection> {
        FieldSelection::of(&self.url, &self.header, &self.fields()?, table, wanted)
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
