//! Divides rows into row groups and stripes, and ends the file with its footer.

use std::{io, sync::Arc};

use arrow::{
    array::{ArrayRef, RecordBatch, StructArray},
    datatypes::{DataType, Schema},
};
use bytes::Bytes;
use orc_rust::proto::{CalendarKind, stream::Kind};
use thalweg_connector_core::{error::Result, options::TableOptions};

use super::{
    super::{
        bloom::BloomFilter,
        message::{put_bytes, put_integer, put_packed},
        stripe::{
            STREAM_COLUMN, STREAM_KIND, STREAM_LENGTH, STRIPE_ENCODINGS, STRIPE_STREAMS, STRIPE_WRITER_ZONE,
        },
    },
    column::Column,
    settings::Settings,
    stream::Chunker,
};
use crate::{block_codec::failed, encode_file::EncodeFile};

// Field numbers from the specification.
const STRIPE_STATISTICS_COLUMNS: u64 = 1;
const METADATA_STRIPES: u64 = 1;
const FOOTER_HEADER_LENGTH: u64 = 1;
const FOOTER_CONTENT_LENGTH: u64 = 2;
const FOOTER_STRIPES: u64 = 3;
const FOOTER_TYPES: u64 = 4;
const FOOTER_ROWS: u64 = 6;
const FOOTER_STATISTICS: u64 = 7;
const FOOTER_ROW_INDEX_STRIDE: u64 = 8;
const FOOTER_WRITER: u64 = 9;
const FOOTER_CALENDAR: u64 = 11;
const FOOTER_SOFTWARE_VERSION: u64 = 12;
const POSTSCRIPT_FOOTER_LENGTH: u64 = 1;
const POSTSCRIPT_COMPRESSION: u64 = 2;
const POSTSCRIPT_CHUNK_SIZE: u64 = 3;
const POSTSCRIPT_VERSION: u64 = 4;
const POSTSCRIPT_METADATA_LENGTH: u64 = 5;
const POSTSCRIPT_WRITER_VERSION: u64 = 6;
const POSTSCRIPT_MAGIC: u64 = 8000;

const MAGIC: &[u8] = b"ORC";
const FILE_VERSION: [u64; 2] = [0, 12];
/// The ORC project assigns the ids of writers. Readers take this one for an unknown writer without known
/// bugs.
const WRITER: u64 = i32::MAX as u64;
/// The first version of every writer but Java's.
const WRITER_VERSION: u64 = 6;

/// The encoder of the `orc` format.
pub struct OrcEncoder {
    settings: Settings,
    chunker: Chunker,
    columns: Vec<Column>,
    stripe_rows: usize,
    stripe_bytes: usize,
    rows: u64,
    /// The entries of the finished stripes in the footer, and their statistics.
    footer: Vec<u8>,
    metadata: Vec<u8>,
    output: Vec<Bytes>,
    /// The size of all output, including what was taken.
    offset: u64,
}

impl OrcEncoder {
    /// Starts a file with the table's `orc.*` options.
    pub fn new(options: TableOptions<'_>, schema: &Schema) -> Result<Self> {
        let (settings, mut columns) = (Settings::of(options)?, Vec::new());
        Column::add(
            &mut columns,
            "",
            &DataType::Struct(schema.fields().clone()),
            settings.dictionary_threshold,
        )?;
        if let (Some(names), Some(rows)) = (options.text("orc.bloom.filter.columns"), settings.row_group_rows)
        {
            let empty = BloomFilter::new(rows.min(settings.stripe_rows), settings.bloom_false_positives);
            for name in names.split(',') {
                columns.iter_mut().for_each(|column| column.add_bloom_filters(name.trim(), &empty));
            }
        }
        Ok(Self {
            chunker: Chunker::new(&settings).map_err(failed)?,
            settings,
            columns,
            stripe_rows: 0,
            stripe_bytes: 0,
            rows: 0,
            footer: Vec::new(),
            metadata: Vec::new(),
            output: vec![MAGIC.into()],
            offset: MAGIC.len() as u64,
        })
    }

    fn write_column(&mut self, id: usize, array: &ArrayRef) -> Result<()> {
        for (position, child) in self.columns[id].write(array)?.iter().enumerate() {
            self.write_column(self.columns[id].children[position], child)?;
        }
        Ok(())
    }

    /// A stripe is the row indexes of all columns, their data, and a footer that lists these streams.
    fn finish_stripe(&mut self) -> io::Result<()> {
        let parts = self.columns.iter_mut().map(|column| column.finish_stripe(&mut self.chunker));
        let mut parts = parts.collect::<io::Result<Vec<_>>>()?;
        let (start, mut footer, mut statistics) = (self.offset, Vec::new(), Vec::new());
        if self.settings.row_group_rows.is_some() {
            for (id, part) in parts.iter_mut().enumerate() {
                let index = self.chunker.whole(std::mem::take(&mut part.index))?;
                self.put_stream(&mut footer, id, Kind::RowIndex, vec![index]);
                if !part.bloom_index.is_empty() {
                    let index = self.chunker.whole(std::mem::take(&mut part.bloom_index))?;
                    self.put_stream(&mut footer, id, Kind::BloomFilterUtf8, vec![index]);
                }
            }
        }
        let data_start = self.offset;
        for (id, part) in parts.into_iter().enumerate() {
            part.streams
                .into_iter()
                .for_each(|stream| self.put_stream(&mut footer, id, stream.kind, stream.pieces));
            put_bytes(&mut footer, STRIPE_ENCODINGS, &part.encoding);
            put_bytes(&mut statistics, STRIPE_STATISTICS_COLUMNS, &part.statistics);
        }
        // In UTC, every time exists exactly once. Readers show the same clock time in their own zone.
        put_bytes(&mut footer, STRIPE_WRITER_ZONE, b"UTC");
        let data_bytes = self.offset - data_start;
        let footer_bytes = self.put_compressed(footer)?;

        let (mut entry, rows) = (Vec::new(), std::mem::take(&mut self.stripe_rows) as u64);
        let fields = (1..).zip([start, data_start - start, data_bytes, footer_bytes, rows]);
        fields.for_each(|(number, value)| put_integer(&mut entry, number, value));
        put_bytes(&mut self.footer, FOOTER_STRIPES, &entry);
        put_bytes(&mut self.metadata, METADATA_STRIPES, &statistics);
        self.rows += rows;
        self.stripe_bytes = 0;
        Ok(())
    }

    fn put_tail(&mut self) -> io::Result<()> {
        let (mut footer, metadata) = (std::mem::take(&mut self.footer), std::mem::take(&mut self.metadata));
        put_integer(&mut footer, FOOTER_HEADER_LENGTH, MAGIC.len() as u64);
        put_integer(&mut footer, FOOTER_CONTENT_LENGTH, self.offset);
        for column in &self.columns {
            put_bytes(&mut footer, FOOTER_TYPES, &column.declaration());
            put_bytes(&mut footer, FOOTER_STATISTICS, &column.file_statistics());
        }
        put_integer(&mut footer, FOOTER_ROWS, self.rows);
        put_integer(&mut footer, FOOTER_ROW_INDEX_STRIDE, self.settings.row_group_rows.unwrap_or(0) as u64);
        put_integer(&mut footer, FOOTER_WRITER, WRITER);
        put_integer(&mut footer, FOOTER_CALENDAR, CalendarKind::ProlepticGregorian as u64);
        put_bytes(
            &mut footer,
            FOOTER_SOFTWARE_VERSION,
            concat!("Thalweg ", env!("CARGO_PKG_VERSION")).as_bytes(),
        );

        let mut postscript = Vec::new();
        put_integer(&mut postscript, POSTSCRIPT_METADATA_LENGTH, self.put_compressed(metadata)?);
        put_integer(&mut postscript, POSTSCRIPT_FOOTER_LENGTH, self.put_compressed(footer)?);
        put_integer(&mut postscript, POSTSCRIPT_COMPRESSION, self.settings.compression as u64);
        put_integer(&mut postscript, POSTSCRIPT_CHUNK_SIZE, self.settings.chunk_bytes as u64);
        put_packed(&mut postscript, POSTSCRIPT_VERSION, FILE_VERSION.into_iter());
        put_integer(&mut postscript, POSTSCRIPT_WRITER_VERSION, WRITER_VERSION);
        // Readers look for the magic just before the last byte.
        put_bytes(&mut postscript, POSTSCRIPT_MAGIC, MAGIC);
        postscript.push(postscript.len() as u8);
        self.put(postscript);
        Ok(())
    }

    fn put_stream(&mut self, stripe_footer: &mut Vec<u8>, column: usize, kind: Kind, pieces: Vec<Vec<u8>>) {
        let mut stream = Vec::new();
        put_integer(&mut stream, STREAM_KIND, kind as u64);
        put_integer(&mut stream, STREAM_COLUMN, column as u64);
        put_integer(&mut stream, STREAM_LENGTH, pieces.into_iter().map(|piece| self.put(piece)).sum());
        put_bytes(stripe_footer, STRIPE_STREAMS, &stream);
    }

    fn put_compressed(&mut self, message: Vec<u8>) -> io::Result<u64> {
        let compressed = self.chunker.whole(message)?;
        Ok(self.put(compressed))
    }

    /// Returns the number of bytes.
    fn put(&mut self, bytes: Vec<u8>) -> u64 {
        let length = bytes.len() as u64;
        self.offset += length;
        self.output.push(bytes.into());
        length
    }
}

impl EncodeFile for OrcEncoder {
    fn write(&mut self, batch: &RecordBatch) -> Result<()> {
        let (rows, mut start): (ArrayRef, _) = (Arc::new(StructArray::from(batch.clone())), 0);
        let row_group_rows = self.settings.row_group_rows.unwrap_or(usize::MAX);
        while start < rows.len() {
            let in_row_group = self.stripe_rows % row_group_rows;
            if in_row_group == 0 {
                self.columns.iter_mut().for_each(Column::start_row_group);
            }
            let room = (row_group_rows - in_row_group).min(self.settings.stripe_rows - self.stripe_rows);
            let count = room.min(rows.len() - start);
            self.write_column(0, &rows.slice(start, count))?;
            start += count;
            self.stripe_rows += count;
            let sizes = self.columns.iter_mut().map(|column| column.compress(&mut self.chunker));
            self.stripe_bytes = sizes.sum::<io::Result<usize>>().map_err(failed)?;
            if self.stripe_bytes >= self.settings.stripe_bytes
                || self.stripe_rows == self.settings.stripe_rows
            {
                self.flush()?;
            }
        }
        Ok(())
    }

    fn flush(&mut self) -> Result<()> {
        if self.stripe_rows == 0 { Ok(()) } else { self.finish_stripe().map_err(failed) }
    }

    fn take(&mut self) -> Bytes {
        self.take_pieces().concat().into()
    }

    fn take_pieces(&mut self) -> Vec<Bytes> {
        joined(std::mem::take(&mut self.output))
    }

    fn held_bytes(&self) -> usize {
        self.stripe_bytes
            + self.footer.len()
            + self.metadata.len()
            + self.output.iter().map(Bytes::len).sum::<usize>()
    }

    fn finish(self: Box<Self>) -> Result<Bytes> {
        Ok(self.finish_pieces()?.concat().into())
    }

    fn finish_pieces(mut self: Box<Self>) -> Result<Vec<Bytes>> {
        self.flush()?;
        self.put_tail().map_err(failed)?;
        Ok(self.take_pieces())
    }
}

/// Joins small pieces, because each becomes one write to the file.
fn joined(pieces: Vec<Bytes>) -> Vec<Bytes> {
    const SMALL_BYTES: usize = 64 << 10;
    let groups = pieces.chunk_by(|one, next| one.len() < SMALL_BYTES && next.len() < SMALL_BYTES);
    groups.map(|group| if let [only] = group { only.clone() } else { group.concat().into() }).collect()
}
