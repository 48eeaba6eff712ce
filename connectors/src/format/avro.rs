//! Reads Avro object container files.
//!
//! Every block of a file ends with the file's sync marker. The blocks that have arrived are decoded behind a
//! copy of the header, so that memory stays bounded and a truncated file is noticed.

use std::io::{BufRead, Cursor, Read as _};

use arrow::{
    array::RecordBatch,
    datatypes::{DataType, FieldRef, Fields, Schema, SchemaRef},
};
use arrow_avro::reader::{Reader, ReaderBuilder, read_header_info};
use bytes::{Bytes, BytesMut};
use futures::{StreamExt, TryStreamExt, stream, stream::BoxStream};
use memchr::memmem;

use super::{
    blocks::{CHUNK_BYTES, HEAD_BYTES, TextRange},
    schema,
};
use crate::error::{Cause, Error, Result};

/// A header that has not ended after this many bytes is corrupt.
const HEADER_BYTES_MAX: usize = 16 << 20;
const MARKER_BYTES: usize = 16;

/// Reads the schema from the file's header.
pub async fn read_schema(file: TextRange) -> Result<Schema> {
    Ok(Schema::clone(&*Container::open(file, HEAD_BYTES).await?.schema()?))
}

/// Reads a whole file as batches of the `wanted` ones of the columns of `table`.
pub fn read(
    file: TextRange,
    table: SchemaRef,
    wanted: SchemaRef,
    batch_size: usize,
) -> BoxStream<'static, Result<RecordBatch>> {
    let url = file.url.clone();
    let opened = async move {
        let container = Container::open(file, CHUNK_BYTES).await?;
        let projection = projection(&url, &*container.schema()?, &table, &wanted)?;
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
        Ok::<_, Error>(readers.try_flatten().map(move |batch| schema::adapt(&url, &batch?, &wanted)))
    };
    stream::once(opened).try_flatten().boxed()
}

/// Returns the file's fields that hold the wanted columns, or one field to count the rows by.
fn projection(url: &str, file: &Schema, table: &Schema, wanted: &Schema) -> Result<Vec<usize>> {
    let names = Schema::new(file.fields().iter().map(untyped).collect::<Fields>());
    let missing = schema::check_columns(url, &names, table, wanted)?;
    if !missing.is_empty() {
        schema::warn_missing(url, &missing);
    }
    let mut projection: Vec<usize> =
        schema::match_fields(file.fields(), wanted.fields()).into_iter().flatten().collect();
    projection.sort_unstable();
    projection.dedup();
    Ok(if projection.is_empty() { vec![0] } else { projection })
}

/// Keeps only a field's names and nesting. Avro has fewer types than SQL (a `TINYINT` is written as `int`), so
/// it is each value that must fit its column, not the type.
fn untyped(field: &FieldRef) -> FieldRef {
    let data_type = match field.data_type() {
        DataType::Struct(fields) => DataType::Struct(fields.iter().map(untyped).collect()),
        DataType::List(element) => DataType::List(untyped(element)),
        DataType::Map(entries, sorted) => DataType::Map(untyped(entries), *sorted),
        _ => DataType::Null,
    };
    field.as_ref().clone().with_data_type(data_type).into()
}

struct Container {
    url: String,
    chunks: BoxStream<'static, Result<Bytes>>,
    /// It ends with the sync marker.
    header: Bytes,
    buffer: BytesMut,
}

impl Container {
    async fn open(file: TextRange, chunk_bytes: u64) -> Result<Self> {
        let (mut chunks, mut buffer) = (file.chunks(chunk_bytes), BytesMut::new());
        let header_bytes = loop {
            let error: Cause = match read_header_info(&buffer[..]) {
                Ok(header) => break header.header_len() as usize,
                Err(error) => error.into(),
            };
            match chunks.try_next().await? {
                Some(chunk) if buffer.len() < HEADER_BYTES_MAX => buffer.extend_from_slice(&chunk),
                _ => return Err(corrupt(&file.url, error)),
            }
        };
        Ok(Self { url: file.url, chunks, header: buffer.split_to(header_bytes).freeze(), buffer })
    }

    fn schema(&self) -> Result<SchemaRef> {
        Ok(self.reader(ReaderBuilder::new(), Bytes::new())?.schema())
    }

    fn reader(&self, builder: ReaderBuilder, blocks: Bytes) -> Result<Reader<impl BufRead + use<>>> {
        let file = Cursor::new(self.header.clone()).chain(Cursor::new(blocks));
        builder.build(file).map_err(|error| corrupt(&self.url, error.into()))
    }

    /// Fetches until the buffer has a whole block, and returns all whole ones.
    async fn next_blocks(&mut self) -> Result<Option<Bytes>> {
        let marker = &self.header[self.header.len() - MARKER_BYTES..];
        loop {
            if let Some(start) = memmem::rfind(&self.buffer, marker) {
                return Ok(Some(self.buffer.split_to(start + MARKER_BYTES).freeze()));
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
    Error::Corrupt { path: url.to_owned(), format: "Avro", source }
}
