//! The finished pages of one column chunk. They wait here, compressed, until the row group ends, and then go
//! to the library's file writer together with their statistics and page indexes.

use std::{collections::VecDeque, io};

use bytes::{Buf as _, Bytes};
use parquet::{
    basic::{BoundaryOrder, Compression, Encoding, PageType, Type},
    column::writer::ColumnCloseResult,
    errors::{ParquetError, Result},
    file::{
        metadata::{
            ColumnChunkMetaData, ColumnIndexBuilder, LevelHistogram, OffsetIndexBuilder, PageEncodingStats,
        },
        page_index::{column_index::ColumnIndexMetaData, offset_index::OffsetIndexMetaData},
        reader::{ChunkReader, Length},
        writer::SerializedRowGroupWriter,
    },
    schema::types::ColumnDescPtr,
};

use super::{
    bound::{self, Bounds},
    codec::Codec,
    hybrid::write_varint,
    output::Output,
};

/// What the footer says about a data page.
pub struct Summary {
    pub encoding: Encoding,
    pub rows: usize,
    pub nulls: usize,
    /// `None` if every value is NULL or NaN.
    pub bounds: Option<Bounds>,
    /// The size of the values in the plain encoding.
    pub plain_bytes: usize,
}

/// The pages of one column chunk, each with its header.
pub struct Pages {
    column: ColumnDescPtr,
    compression: Compression,
    dictionary: Option<Bytes>,
    data: Vec<(Bytes, Summary)>,
    compressed_bytes: usize,
    uncompressed_bytes: usize,
}

impl Pages {
    /// Starts the chunk of a column that is not nested.
    pub fn new(column: ColumnDescPtr, compression: Compression) -> Self {
        Self {
            column,
            compression,
            dictionary: None,
            data: Vec::new(),
            compressed_bytes: 0,
            uncompressed_bytes: 0,
        }
    }

    /// Returns the size of the pages in the file.
    pub fn bytes(&self) -> usize {
        self.compressed_bytes
    }

    /// Returns the memory in use.
    pub fn held_bytes(&self) -> usize {
        self.compressed_bytes + self.data.capacity() * size_of::<(Bytes, Summary)>()
    }

    /// Adds a data page. `body` is its levels and values.
    pub fn push(&mut self, body: &[u8], summary: Summary, codec: &mut Codec) -> Result<()> {
        let levels = Encoding::RLE as usize;
        let fields = [summary.rows, summary.encoding as usize, levels, levels];
        let page = self.page(PageType::DATA_PAGE, &fields, body, codec)?;
        self.data.push((page, summary));
        Ok(())
    }

    /// Adds the dictionary page, which goes before the data pages.
    pub fn set_dictionary(&mut self, body: &[u8], entries: usize, codec: &mut Codec) -> Result<()> {
        let fields = [entries, Encoding::PLAIN as usize];
        self.dictionary = Some(self.page(PageType::DICTIONARY_PAGE, &fields, body, codec)?);
        Ok(())
    }

    fn page(&mut self, kind: PageType, fields: &[usize], body: &[u8], codec: &mut Codec) -> Result<Bytes> {
        let compressed = codec.compress(body)?;
        if i32::try_from(body.len().max(compressed.len())).is_err() {
            let column = self.column.name();
            return Err(ParquetError::General(format!(
                "a page of column `{column}` is larger than 2 GiB; lower `parquet.page.size` or shorten its values"
            )));
        }
        let header = header(kind, body.len(), compressed.len(), fields);
        self.uncompressed_bytes += header.len() + body.len();
        self.compressed_bytes += header.len() + compressed.len();
        Ok([&header, compressed].concat().into())
    }

    /// Writes the chunk as the next column of `group`.
    pub fn append_to(self, group: &mut SerializedRowGroupWriter<'_, Output>) -> Result<()> {
        let metadata = self.metadata()?;
        let closed = ColumnCloseResult {
            bytes_written: self.compressed_bytes as u64,
            rows_written: metadata.num_values() as u64,
            metadata,
            bloom_filter: None,
            column_index: self.column_index()?,
            offset_index: Some(self.offset_index()),
        };
        let pages = self.dictionary.into_iter().chain(self.data.into_iter().map(|(page, _)| page));
        group.append_column(&Concatenated(pages.collect()), closed)
    }

    fn summaries(&self) -> impl Iterator<Item = &Summary> + Clone {
        self.data.iter().map(|(_, summary)| summary)
    }

    fn data_offset(&self) -> i64 {
        self.dictionary.as_ref().map_or(0, Bytes::len) as i64
    }

    fn metadata(&self) -> Result<ColumnChunkMetaData> {
        let rows = self.summaries().map(|page| page.rows).sum();
        let nulls = self.summaries().map(|page| page.nulls).sum();
        let bounds = self.summaries().filter_map(|page| page.bounds.as_ref());
        let min = bounds.clone().map(|(min, _)| min).reduce(|a, b| if b < a { b } else { a });
        let max = bounds.map(|(_, max)| max).reduce(|a, b| if b > a { b } else { a });
        let bounds = min.cloned().zip(max.cloned());
        let counts = self.encoding_counts();
        ColumnChunkMetaData::builder(ColumnDescPtr::clone(&self.column))
            .set_compression(self.compression)
            .set_encodings(counts.iter().map(|count| count.encoding).chain([Encoding::RLE]).collect())
            .set_page_encoding_stats(counts)
            .set_total_compressed_size(self.compressed_bytes as i64)
            .set_total_uncompressed_size(self.uncompressed_bytes as i64)
            .set_num_values(rows as i64)
            .set_dictionary_page_offset(self.dictionary.as_ref().map(|_| 0))
            .set_data_page_offset(self.data_offset())
            .set_statistics(bound::statistics(self.column.physical_type(), bounds, nulls as u64))
            .set_unencoded_byte_array_data_bytes(self.summaries().map(|page| self.string_bytes(page)).sum())
            .set_definition_level_histogram(self.levels(rows, nulls))
            .build()
    }

    /// Readers learn from these whether the dictionary holds every value of the chunk.
    fn encoding_counts(&self) -> Vec<PageEncodingStats> {
        let dictionary = self.dictionary.iter().map(|_| (PageType::DICTIONARY_PAGE, Encoding::PLAIN, 1));
        let runs = self.data.chunk_by(|(_, a), (_, b)| a.encoding == b.encoding);
        let data = runs.map(|run| (PageType::DATA_PAGE, run[0].1.encoding, run.len() as i32));
        let counts = dictionary.chain(data);
        counts.map(|(page_type, encoding, count)| PageEncodingStats { page_type, encoding, count }).collect()
    }

    /// Returns the size of a page's strings without their lengths.
    fn string_bytes(&self, page: &Summary) -> Option<i64> {
        (self.column.physical_type() == Type::BYTE_ARRAY)
            .then(|| (page.plain_bytes - (page.rows - page.nulls) * size_of::<u32>()) as i64)
    }

    fn levels(&self, rows: usize, nulls: usize) -> Option<LevelHistogram> {
        (self.column.max_def_level() > 0).then(|| vec![nulls as i64, (rows - nulls) as i64].into())
    }

    /// Returns `None` if a page holds only NaN, which the index cannot express.
    fn column_index(&self) -> Result<Option<ColumnIndexMetaData>> {
        let mut index = ColumnIndexBuilder::new(self.column.physical_type());
        for page in self.summaries() {
            let nulls = page.nulls as i64;
            match &page.bounds {
                Some((min, max)) => index.append(false, min.to_bytes(), max.to_bytes(), nulls),
                None if page.nulls == page.rows => index.append(true, Vec::new(), Vec::new(), nulls),
                None => return Ok(None),
            }
            index.append_histograms(&None, &self.levels(page.rows, page.nulls));
        }
        let bounds = self.summaries().filter_map(|page| page.bounds.as_ref());
        index.set_boundary_order(if bounds.clone().is_sorted_by(|a, b| a.0 <= b.0 && a.1 <= b.1) {
            BoundaryOrder::ASCENDING
        } else if bounds.is_sorted_by(|a, b| a.0 >= b.0 && a.1 >= b.1) {
            BoundaryOrder::DESCENDING
        } else {
            BoundaryOrder::UNORDERED
        });
        index.build().map(Some)
    }

    fn offset_index(&self) -> OffsetIndexMetaData {
        let (mut index, mut offset) = (OffsetIndexBuilder::new(), self.data_offset());
        for (page, summary) in &self.data {
            index.append_offset_and_size(offset, page.len() as i32);
            index.append_row_count(summary.rows as i64);
            index.append_unencoded_byte_array_data_bytes(self.string_bytes(summary));
            offset += page.len() as i64;
        }
        index.build()
    }
}

/// Returns a `PageHeader` in Thrift's compact protocol. `fields` are the leading fields of the struct that is
/// specific to the kind of page.
fn header(kind: PageType, uncompressed: usize, compressed: usize, fields: &[usize]) -> Vec<u8> {
    // A field starts with the step from the previous field's number, and with its type.
    const NEXT_I32: u8 = 1 << 4 | 5;
    const STRUCT: u8 = 12;
    const END: u8 = 0;
    let write_i32s = |values: &[usize], out: &mut Vec<u8>| {
        for value in values {
            out.push(NEXT_I32);
            write_varint(value << 1, out);
        }
    };
    let mut out = Vec::with_capacity(32);
    write_i32s(&[kind as usize, uncompressed, compressed], &mut out);
    // After field 3 comes field 7 for a dictionary page, and field 5 for a data page.
    let step = if kind == PageType::DICTIONARY_PAGE { 4 } else { 2 };
    out.push(step << 4 | STRUCT);
    write_i32s(fields, &mut out);
    out.extend([END, END]);
    out
}

/// Presents pages as the one piece from which the library copies a chunk.
#[derive(Clone)]
struct Concatenated(VecDeque<Bytes>);

impl io::Read for Concatenated {
    fn read(&mut self, out: &mut [u8]) -> io::Result<usize> {
        let Some(page) = self.0.front_mut() else { return Ok(0) };
        let count = page.len().min(out.len());
        page.copy_to_slice(&mut out[..count]);
        if page.is_empty() {
            self.0.pop_front();
        }
        Ok(count)
    }
}

impl Length for Concatenated {
    fn len(&self) -> u64 {
        self.0.iter().map(|page| page.len() as u64).sum()
    }
}

impl ChunkReader for Concatenated {
    type T = Self;

    fn get_read(&self, start: u64) -> Result<Self> {
        let mut rest = self.clone();
        io::copy(&mut io::Read::take(&mut rest, start), &mut io::sink())?;
        Ok(rest)
    }

    fn get_bytes(&self, start: u64, length: usize) -> Result<Bytes> {
        let mut bytes = vec![0; length];
        io::Read::read_exact(&mut self.get_read(start)?, &mut bytes)?;
        Ok(bytes.into())
    }
}
