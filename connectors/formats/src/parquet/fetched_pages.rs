//! Checks the pages that a scan has fetched, before our decoder or the library's sees them.
//!
//! It verifies checksums. It also rewrites, at the same size, the valid pages that the library misreads:
//!
//! - A data page without values ends the column for the library, which then loses the remaining rows.
//! - The content of an index page is taken for the next header when rows are skipped.
//! - `BIT_PACKED` levels have their highest bit first, but are read with the lowest first.

use std::{ops::Range, sync::Arc};

use bytes::Bytes;
use parquet::{
    basic::Compression,
    file::metadata::{ColumnChunkMetaData, ParquetMetaData},
};

use super::{
    delta_strings,
    page_header::{self, PageHeader},
};

/// The column chunks of one file.
pub struct Chunks {
    footer: Arc<ParquetMetaData>,
    /// The offset, row group and column of each chunk, in the order of the file.
    starts: Vec<(i64, usize, usize)>,
}

impl Chunks {
    pub fn new(footer: Arc<ParquetMetaData>) -> Self {
        let mut starts = Vec::new();
        for (group, chunks) in footer.row_groups().iter().enumerate() {
            let start = |(column, chunk): (usize, &ColumnChunkMetaData)| {
                (chunk.dictionary_page_offset().unwrap_or(chunk.data_page_offset()), group, column)
            };
            let chunks = chunks.columns().iter().enumerate();
            starts.extend(chunks.filter(|(_, chunk)| chunk.compressed_size() > 0).map(start));
        }
        starts.sort_unstable();
        Self { footer, starts }
    }

    /// Checks whole pages of one chunk that were fetched from `offset`. The error names the chunk.
    pub fn check(&self, offset: u64, pages: Bytes) -> Result<Bytes, String> {
        let before = self.starts.partition_point(|(start, ..)| i128::from(*start) <= i128::from(offset));
        let Some(&(_, group, column)) = self.starts[..before].last() else { return Ok(pages) };
        let chunk = self.footer.row_group(group).column(column);
        check(chunk, pages).map_err(|(place, fault)| {
            let (name, offset) = (chunk.column_path().string(), offset + place as u64);
            format!("row group {group}, column `{name}`: the page at byte {offset} {fault}")
        })
    }
}

/// Returns `pages`, which are copied only if one is rewritten. The error has the place of the page.
pub(super) fn check(chunk: &ColumnChunkMetaData, pages: Bytes) -> Result<Bytes, (usize, &'static str)> {
    let (mut start, mut rewritten) = (0, None);
    while start < pages.len() {
        let (header, content) = page_at(&pages, start).ok_or((start, "has a damaged header"))?;
        if header.checksum.is_some_and(|checksum| checksum != crc32fast::hash(&pages[content.clone()])) {
            return Err((start, "does not match its checksum"));
        }
        if matches!(header.encoding, page_header::DELTA_LENGTH_BYTE_ARRAY | page_header::DELTA_BYTE_ARRAY)
            && !delta_strings::has_delta(chunk)
        {
            return Err((start, "has an encoding that the footer does not list"));
        }
        if is_skipped(&header) {
            page_header::blank(&mut rewritten.get_or_insert_with(|| pages.to_vec())[start..content.end]);
        } else if levels(chunk, &header).any(|(_, is_bit_packed)| is_bit_packed) {
            if chunk.compression() != Compression::UNCOMPRESSED {
                return Err((start, "has BIT_PACKED levels, which can be read only without compression"));
            }
            let content = &mut rewritten.get_or_insert_with(|| pages.to_vec())[content.clone()];
            reorder_levels(chunk, &header, content).ok_or((start, "is shorter than its levels"))?;
        }
        start = content.end;
    }
    Ok(rewritten.map_or(pages, Bytes::from))
}

/// Returns the header at `start`, and the place of the page's content.
fn page_at(pages: &[u8], start: usize) -> Option<(PageHeader, Range<usize>)> {
    let mut rest = &pages[start..];
    let header = PageHeader::take(&mut rest)?;
    let size = usize::try_from(header.compressed_size).ok().filter(|size| *size <= rest.len())?;
    let content = pages.len() - rest.len();
    Some((header, content..content + size))
}

fn is_skipped(header: &PageHeader) -> bool {
    match header.page_type {
        page_header::DATA_PAGE | page_header::DATA_PAGE_V2 => header.values == Some(0),
        page_header::INDEX_PAGE => header.compressed_size > 0,
        _ => false,
    }
}

/// Yields the bit width of each kind of level that a page begins with, and whether it is `BIT_PACKED`.
fn levels(chunk: &ColumnChunkMetaData, header: &PageHeader) -> impl Iterator<Item = (usize, bool)> {
    let column = chunk.column_descr();
    let kinds = [column.max_rep_level(), column.max_def_level()].into_iter().zip(header.level_encodings);
    kinds
        .filter(|(max, _)| *max > 0)
        .map(|(max, encoding)| (max.ilog2() as usize + 1, encoding == page_header::BIT_PACKED))
}

/// Stores `BIT_PACKED` levels with their lowest bit first.
fn reorder_levels(chunk: &ColumnChunkMetaData, header: &PageHeader, mut content: &mut [u8]) -> Option<()> {
    for (width, is_bit_packed) in levels(chunk, header) {
        if !is_bit_packed {
            let size = u32::from_le_bytes(*content.first_chunk()?);
            content = content.get_mut(4..)?.get_mut(size as usize..)?;
            continue;
        }
        let bits = usize::try_from(header.values?).ok()?.checked_mul(width)?;
        let packed = content.split_off_mut(..bits.div_ceil(8))?;
        let stored = packed.to_vec();
        packed.fill(0);
        for from in 0..bits {
            let to = from / width * width + (width - 1 - from % width);
            packed[to / 8] |= (stored[from / 8] >> (7 - from % 8) & 1) << (to % 8);
        }
    }
    Some(())
}
