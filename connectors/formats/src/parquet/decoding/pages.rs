//! Opens the pages of a column chunk one after another, and reads codes from them.

use std::sync::Arc;

use bytes::{Buf as _, Bytes};
use parquet::{
    basic::{Compression, Encoding, Type},
    column::page::{Page, PageReader as _},
    errors::Result,
    file::{metadata::ColumnChunkMetaData, serialized_reader::SerializedPageReader},
};

use super::{
    corrupt,
    hybrid::Hybrid,
    snappy::{self, Content},
    validity::Validity,
    values::{Kind, Layout, Values},
};

/// Returns whether the chunk has a value for each row, and only encodings that are read here.
pub fn is_readable(chunk: &ColumnChunkMetaData, rows: i64) -> bool {
    #[expect(deprecated, reason = "Hive and Spark list it for the levels that a flat column does not have")]
    const KNOWN: [Encoding; 3] = [Encoding::PLAIN, Encoding::RLE, Encoding::BIT_PACKED];
    let is_known = |encoding| match encoding {
        Encoding::PLAIN_DICTIONARY | Encoding::RLE_DICTIONARY => chunk.column_type() != Type::BOOLEAN,
        _ => KNOWN.contains(&encoding),
    };
    chunk.num_values() == rows && chunk.encodings().next().is_some() && chunk.encodings().all(is_known)
}

/// The pages of a chunk that have not been opened yet.
pub struct Pages {
    reader: SerializedPageReader<Bytes>,
    pub layout: Layout,
    is_optional: bool,
    /// Set if the pages come as Snappy. The library decompresses the others.
    snappy: Option<Content>,
    dictionary: Option<Arc<Values>>,
}

/// A data page, of which some rows may have been read.
pub struct OpenPage {
    pub values: Arc<Values>,
    pub rows_left: usize,
    /// For each row, 1 if it has a value.
    levels: Option<Hybrid>,
    codes: Codes,
}

enum Codes {
    Stored(Hybrid),
    /// The page has its own values, one for each row that is not NULL.
    Counted {
        next: u32,
    },
}

impl Pages {
    /// Starts at the first page of `bytes`, which are the whole chunk.
    pub fn new(chunk: &ColumnChunkMetaData, bytes: Bytes, layout: Layout, rows: usize) -> Result<Self> {
        let has_words = matches!(layout.kind, Kind::Bits64 | Kind::DecimalOf64);
        let content = if has_words { Content::Words } else { Content::Other };
        let snappy = (chunk.compression() == Compression::SNAPPY).then_some(content);
        let at_zero = ColumnChunkMetaData::builder(chunk.column_descr_ptr())
            .set_compression(snappy.map_or(chunk.compression(), |_| Compression::UNCOMPRESSED))
            .set_total_compressed_size(i64::try_from(bytes.len())?)
            .build()?;
        let reader = SerializedPageReader::new(Arc::new(bytes), &at_zero, rows, None)?;
        Ok(Self {
            reader,
            layout,
            is_optional: chunk.column_descr().max_def_level() > 0,
            snappy,
            dictionary: None,
        })
    }

    /// Skips the pages that lie within the next `rows` rows, and returns how many rows they have.
    pub fn skip(&mut self, rows: usize) -> Result<usize> {
        let mut skipped = 0;
        while skipped < rows
            && let Some(page) = self.reader.peek_next_page()?
        {
            match page.num_levels {
                _ if page.is_dict => drop(self.open_any()?),
                Some(count) if count <= rows - skipped => {
                    self.reader.skip_next_page()?;
                    skipped += count;
                }
                _ => break,
            }
        }
        Ok(skipped)
    }

    /// Opens the next page that has rows.
    pub fn open(&mut self) -> Result<OpenPage> {
        loop {
            if let Some(page) = self.open_any()?.filter(|page| page.rows_left > 0) {
                return Ok(page);
            }
        }
    }

    /// Opens the next page. Keeps it and returns `None` if it is the dictionary.
    fn open_any(&mut self) -> Result<Option<OpenPage>> {
        let page = self
            .reader
            .get_next_page()?
            .ok_or_else(|| corrupt("a column has fewer rows than its row group"))?;
        let (rows, encoding) = (page.num_values() as usize, page.encoding());
        let (levels, mut bytes) = match page {
            Page::DictionaryPage { buf, .. } => {
                self.dictionary = Some(Arc::new(Values::new(&self.layout, self.decompress(buf)?, rows)?));
                return Ok(None);
            }
            Page::DataPage { buf, def_level_encoding, .. } => {
                let mut bytes = self.decompress(buf)?;
                let levels = match def_level_encoding {
                    _ if !self.is_optional => None,
                    Encoding::RLE => Some(sized_runs(&mut bytes)?),
                    // `fetched_pages` has put the lowest bit first.
                    _ => Some(Hybrid::bits(split(&mut bytes, rows.div_ceil(8))?)),
                };
                (levels, bytes)
            }
            Page::DataPageV2 { mut buf, rep_levels_byte_len, def_levels_byte_len, is_compressed, .. } => {
                split(&mut buf, rep_levels_byte_len as usize)?;
                let levels = Hybrid::new(split(&mut buf, def_levels_byte_len as usize)?, 1)?;
                (self.is_optional.then_some(levels), if is_compressed { self.decompress(buf)? } else { buf })
            }
        };
        let codes = match (encoding, self.layout.kind == Kind::Boolean) {
            (Encoding::PLAIN_DICTIONARY | Encoding::RLE_DICTIONARY, false) => {
                let values = self.dictionary.clone().ok_or_else(|| corrupt("a column has no dictionary"))?;
                // A page of NULLs may not even have its width.
                let width = bytes.try_get_u8().unwrap_or(0);
                let codes = Codes::Stored(Hybrid::new(bytes, width)?);
                return Ok(Some(OpenPage { values, rows_left: rows, levels, codes }));
            }
            (Encoding::PLAIN, false) => Codes::Counted { next: 0 },
            (Encoding::PLAIN, true) => Codes::Stored(Hybrid::bits(bytes.clone())),
            (Encoding::RLE, true) if bytes.is_empty() => Codes::Stored(Hybrid::bits(Bytes::new())),
            (Encoding::RLE, true) => Codes::Stored(sized_runs(&mut bytes)?),
            _ => return Err(corrupt(&format!("a page has the unexpected encoding {encoding}"))),
        };
        let values = Arc::new(Values::new(&self.layout, bytes, rows)?);
        Ok(Some(OpenPage { values, rows_left: rows, levels, codes }))
    }

    fn decompress(&self, bytes: Bytes) -> Result<Bytes> {
        let Some(content) = self.snappy.filter(|_| !bytes.is_empty()) else { return Ok(bytes) };
        if let Some(start) = snappy::only_literal(&bytes) {
            return Ok(bytes.slice(start..));
        }
        snappy::decompress(&bytes, content)
            .map(Bytes::from)
            .ok_or_else(|| corrupt("a page is not valid Snappy"))
    }

    /// Returns whether `values` are the chunk's dictionary.
    pub fn is_dictionary(&self, values: &Arc<Values>) -> bool {
        self.dictionary.as_ref().is_some_and(|dictionary| Arc::ptr_eq(dictionary, values))
    }
}

impl OpenPage {
    /// Returns whether the codes count up, and so are ranges where no row is NULL.
    pub fn is_plain(&self) -> bool {
        matches!(self.codes, Codes::Counted { .. })
    }

    /// Reads the next rows, which are those of a window from `first` on. A NULL gets code 0.
    pub fn read(&mut self, first: usize, codes: &mut [u32], validity: &mut Validity) -> Result<()> {
        self.rows_left -= codes.len();
        let earlier_nulls = validity.null_count;
        if let Some(levels) = &mut self.levels {
            levels.read_levels(first..first + codes.len(), validity)?;
        }
        let present = codes.len() - (validity.null_count - earlier_nulls);
        self.read_present(&mut codes[..present])?;
        if present < codes.len() {
            validity.spread(first, codes, present);
        }
        Ok(())
    }

    fn read_present(&mut self, codes: &mut [u32]) -> Result<()> {
        let count = self.values.len() as u64;
        let is_valid = match &mut self.codes {
            Codes::Stored(stored) => {
                stored.read(codes)?;
                let largest = || codes.iter().copied().fold(0, u32::max);
                codes.is_empty() || stored.limit() <= count || u64::from(largest()) < count
            }
            Codes::Counted { next } => {
                let first = std::mem::replace(next, *next + codes.len() as u32);
                codes.iter_mut().enumerate().for_each(|(row, code)| *code = first + row as u32);
                u64::from(*next) <= count
            }
        };
        if is_valid { Ok(()) } else { Err(corrupt("a page refers to a value that is not there")) }
    }
}

/// Removes runs of single bits, which follow their size, from the front of `bytes`.
fn sized_runs(bytes: &mut Bytes) -> Result<Hybrid> {
    let size = split(bytes, 4)?.get_u32_le();
    Hybrid::new(split(bytes, size as usize)?, 1)
}

fn split(bytes: &mut Bytes, size: usize) -> Result<Bytes> {
    if size <= bytes.len() {
        Ok(bytes.split_to(size))
    } else {
        Err(corrupt("a page is shorter than its levels"))
    }
}
