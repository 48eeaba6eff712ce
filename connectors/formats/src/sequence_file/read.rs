//! Fetches a range of a SequenceFile and turns it into batches.
//!
//! A range has the records behind each sync marker that starts in it. Those before the first marker belong to
//! the range that starts the file.

use std::{ops::Range, sync::Arc};

use arrow::{
    array::{ArrayRef, RecordBatch, RecordBatchOptions, new_null_array},
    datatypes::{DataType, Field, Schema, SchemaRef},
};
use bytes::{Buf as _, Bytes, BytesMut};
use futures::{
    StreamExt as _, TryStreamExt as _,
    stream::{self, BoxStream},
};
use memchr::memmem;
use thalweg_connector_core::error::{Error, Result};

use super::{
    columns::{self, Column, KEY, PARTS, VALUE},
    header::{FORMAT, Header, SYNC_BYTES},
    records::{Next, Records},
    writable::Writable,
};
use crate::{
    blocks::{CHUNK_BYTES, HEAD_BYTES, TextRange},
    schema,
};

/// A header that has not ended after this many bytes is corrupt.
const HEADER_BYTES_MAX: usize = 16 << 20;
/// A batch of long values ends at this size.
const BATCH_BYTES: usize = 8 << 20;

type Chunks = BoxStream<'static, Result<Bytes>>;
type Batches = BoxStream<'static, Result<RecordBatch>>;

/// Returns the columns `key` and `value`, without one that is a `NullWritable`.
pub async fn read_schema(file: TextRange) -> Result<Schema> {
    let header = Input::new(&file.url, file.chunks(HEAD_BYTES), 0).header().await?;
    let parts = PARTS.into_iter().zip(header.classes).filter(|(_, class)| *class != Writable::Null);
    Ok(Schema::new(parts.map(|(name, class)| Field::new(name, class.data_type(), true)).collect::<Vec<_>>()))
}

/// Reads a range of a file as batches of the `wanted` ones of the columns of `table`.
pub fn read(file: TextRange, table: SchemaRef, wanted: SchemaRef, batch_size: usize) -> Batches {
    let opened = async move {
        let Range { start, end } = file.range;
        let head_bytes = if start == 0 { CHUNK_BYTES } else { HEAD_BYTES };
        let mut input = Input::new(&file.url, file.stored(0..file.file_bytes, head_bytes), 0);
        let header = input.header().await?;
        if start > input.offset {
            input = Input::new(&file.url, file.stored(start..file.file_bytes, CHUNK_BYTES), start);
        }
        if start > 0 && !input.skip_to(&header.sync(), end).await? {
            return Ok(stream::empty().boxed());
        }
        batches(input, &header, end, &table, wanted, batch_size)
    };
    stream::once(opened).try_flatten().boxed()
}

/// Reads all columns of a whole file that arrives in chunks.
pub fn read_chunks(url: &str, chunks: Chunks, table: SchemaRef, batch_size: usize) -> Batches {
    let mut input = Input::new(url, chunks, 0);
    let opened = async move {
        let header = input.header().await?;
        batches(input, &header, u64::MAX, &table, Arc::clone(&table), batch_size)
    };
    stream::once(opened).try_flatten().boxed()
}

fn batches(
    input: Input,
    header: &Header,
    end: u64,
    table: &Schema,
    wanted: SchemaRef,
    batch_size: usize,
) -> Result<Batches> {
    let single_part = if header.classes[VALUE] == Writable::Null { KEY } else { VALUE };
    let of_table = columns::parts(table, single_part)?;
    let mut parts = Vec::new();
    for column in wanted.fields() {
        let part = of_table[table.index_of(column.name()).map_err(|error| Error::Rows(error.into()))?];
        columns::check(&input.url, header.classes[part], column)?;
        parts.push(part);
    }
    let records = Records::new(header, [KEY, VALUE].map(|part| parts.contains(&part)));
    let reader = Reader { input, end, records, parts, wanted, batch_size, state: State::Reading };
    let next = |mut reader: Reader| async move { Ok(reader.next().await?.map(|batch| (batch, reader))) };
    Ok(stream::try_unfold(reader, next).boxed())
}

/// The bytes of a file from some offset on.
struct Input {
    url: String,
    chunks: Chunks,
    buffer: BytesMut,
    /// The buffer's offset in the file.
    offset: u64,
}

impl Input {
    fn new(url: &str, chunks: Chunks, offset: u64) -> Self {
        Self { url: url.to_owned(), chunks, buffer: BytesMut::new(), offset }
    }

    async fn header(&mut self) -> Result<Header> {
        loop {
            if let Some((header, length)) = Header::parse(&self.url, &self.buffer)? {
                self.advance(length);
                return Ok(header);
            }
            if self.buffer.len() >= HEADER_BYTES_MAX || !self.fetch().await? {
                return Err(Error::damaged(&self.url, FORMAT, "its header is truncated or corrupt".into()));
            }
        }
    }

    /// Skips to the next marker. Returns `false` if there is none, or none that starts before `end`.
    async fn skip_to(&mut self, sync: &[u8], end: u64) -> Result<bool> {
        loop {
            if let Some(position) = memmem::find(&self.buffer, sync) {
                self.advance(position);
                return Ok(self.offset < end);
            }
            self.advance(self.buffer.len().saturating_sub(SYNC_BYTES - 1));
            if self.offset >= end || !self.fetch().await? {
                return Ok(false);
            }
        }
    }

    /// Returns `false` at the end of the file.
    async fn fetch(&mut self) -> Result<bool> {
        Ok(self.chunks.try_next().await?.map(|chunk| self.buffer.extend_from_slice(&chunk)).is_some())
    }

    fn advance(&mut self, bytes: usize) {
        self.buffer.advance(bytes);
        self.offset += bytes as u64;
    }
}

struct Reader {
    input: Input,
    end: u64,
    records: Records,
    /// For each wanted column, the part of the record that it holds.
    parts: Vec<usize>,
    wanted: SchemaRef,
    batch_size: usize,
    state: State,
}

enum State {
    Reading,
    Ended,
    /// The reason is reported after the whole records before the damage.
    Damaged(String),
}

impl Reader {
    async fn next(&mut self) -> Result<Option<RecordBatch>> {
        while matches!(self.state, State::Reading) && !self.is_full() {
            if self.decode_buffer() && !self.input.fetch().await? {
                self.state = match self.input.buffer.is_empty() {
                    true => State::Ended,
                    false => State::Damaged("it ends in the middle of a record".to_owned()),
                };
            }
        }
        match &self.state {
            _ if self.records.rows > 0 => self.batch().map(Some),
            State::Damaged(reason) => {
                let reason = format!("{reason}, at byte {}", self.input.offset);
                Err(Error::damaged(&self.input.url, FORMAT, reason.into()))
            }
            _ => Ok(None),
        }
    }

    #[inline]
    fn is_full(&self) -> bool {
        self.records.rows >= self.batch_size.max(1)
            || self.records.columns.iter().map(Column::held_bytes).sum::<usize>() >= BATCH_BYTES
    }

    /// Decodes until the batch is full or the range ends. Returns whether it needs more bytes for that.
    fn decode_buffer(&mut self) -> bool {
        let (mut position, mut needs_bytes) = (0, false);
        while !needs_bytes && matches!(self.state, State::Reading) && !self.is_full() {
            match self.records.next(&self.input.buffer[position..]) {
                Ok(Next::Decoded(bytes)) => position += bytes,
                Ok(Next::Sync) if self.input.offset + position as u64 >= self.end => {
                    self.state = State::Ended
                }
                Ok(Next::Sync) => position += SYNC_BYTES,
                Ok(Next::Incomplete) => needs_bytes = true,
                Err(reason) => self.state = State::Damaged(reason.to_string()),
            }
        }
        self.input.advance(position);
        needs_bytes
    }

    fn batch(&mut self) -> Result<RecordBatch> {
        let rows = std::mem::take(&mut self.records.rows);
        let mut columns = Vec::new();
        for (column, part) in self.wanted.fields().iter().zip(&self.parts) {
            let stored = self.records.columns[*part].finish(rows);
            columns.push(converted(&self.input, &stored, column)?);
        }
        let options = RecordBatchOptions::new().with_row_count(Some(rows));
        RecordBatch::try_new_with_options(Arc::clone(&self.wanted), columns, &options)
            .map_err(|error| schema::unfit(&self.input.url, &error))
    }
}

fn converted(input: &Input, stored: &ArrayRef, column: &Field) -> Result<ArrayRef> {
    match stored.data_type() {
        DataType::Null => Ok(new_null_array(column.data_type(), stored.len())),
        DataType::Binary => schema::cast(stored, column.data_type()).map_err(|_| {
            Error::Invalid(format!(
                "column `{}` of `{}` has a value that is not UTF-8, before byte {}; declare the column as \
                 BYTES",
                column.name(),
                input.url,
                input.offset
            ))
        }),
        _ => schema::cast(stored, column.data_type()).map_err(|error| schema::unfit(&input.url, &error)),
    }
}
