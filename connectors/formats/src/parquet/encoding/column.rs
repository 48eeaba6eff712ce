//! Cuts the values of one flat column into pages, and decides whether they go through a dictionary.
//!
//! A chunk starts with a dictionary on trial. If the first page shows that it will not pay, the whole chunk
//! is plain. A dictionary that fills up later serves the pages so far, and the rest are plain.

use arrow::{
    array::{Array, ArrayRef, BooleanArray, NullBufferBuilder},
    compute::filter,
    datatypes::DataType,
};
use parquet::{
    basic::{Compression, Encoding, Type},
    errors::Result,
    file::properties::WriterProperties,
    schema::types::ColumnDescPtr,
};

use super::{
    codec::Codec,
    hybrid,
    numbers::Numbers,
    pages::{Pages, Summary},
    strings::Strings,
    values::{Dictionary, Values},
};

/// Fewer values than this say too little about the rest of a chunk.
const SAMPLE_VALUES_MIN: usize = 4096;
/// About the factor by which compression shrinks plain pages with repeated values.
const PLAIN_COMPRESSION: usize = 3;

/// The sizes at which pages, dictionaries and row groups end.
#[derive(Clone, Copy)]
pub struct Limits {
    pub page_rows: usize,
    pub page_bytes: usize,
    pub dictionary_bytes: usize,
    pub row_group_rows: usize,
    pub row_group_bytes: usize,
}

impl Limits {
    /// Takes the limits that the library applies to its columns.
    pub fn of(properties: &WriterProperties) -> Self {
        Self {
            page_rows: properties.data_page_row_count_limit(),
            page_bytes: properties.data_page_size_limit(),
            dictionary_bytes: properties.dictionary_page_size_limit(),
            row_group_rows: properties.max_row_group_row_count().unwrap_or(usize::MAX),
            row_group_bytes: properties.max_row_group_bytes().unwrap_or(usize::MAX),
        }
    }
}

/// What the columns of a row group use in turn while they finish a page.
pub struct Scratch {
    pub codec: Codec,
    pub body: Vec<u8>,
}

/// Encodes one column chunk.
pub struct Column {
    values: Box<dyn Values>,
    limits: Limits,
    is_nullable: bool,
    is_compressed: bool,
    dictionary: Option<Box<dyn Dictionary>>,
    pages: Pages,
    /// Has a bit for each row of the open page.
    nulls: NullBufferBuilder,
    /// The open page's values while there is a dictionary.
    indices: Vec<u32>,
    /// The open page's values otherwise.
    plain: Vec<u8>,
    /// The size of the open page's values in the plain encoding, whether or not they are in it.
    plain_bytes: usize,
}

impl Column {
    /// Returns whether a field of this type, whose first leaf is `column`, can be encoded here.
    pub fn supports(data_type: &DataType, column: &ColumnDescPtr, properties: &WriterProperties) -> bool {
        use DataType::*;
        let is_known = match data_type {
            Int8 | Int16 | Int32 | Int64 | Float32 | Float64 => true,
            Date32 | Time32(_) | Time64(_) | Timestamp(..) => true,
            Utf8 | Utf8View | Binary | BinaryView => true,
            Decimal128(..) => matches!(column.physical_type(), Type::INT32 | Type::INT64),
            _ => false,
        };
        is_known && properties.bloom_filter_properties(column.path()).is_none()
    }

    /// Starts a chunk of a column that is [supported](Self::supports).
    pub fn new(data_type: &DataType, column: &ColumnDescPtr, properties: &WriterProperties) -> Self {
        let values: Box<dyn Values> = match column.physical_type() {
            Type::INT32 => Box::new(Numbers::<i32>::default()),
            Type::INT64 => Box::new(Numbers::<i64>::default()),
            Type::FLOAT => Box::new(Numbers::<f32>::default()),
            Type::DOUBLE => Box::new(Numbers::<f64>::default()),
            _ => Box::new(Strings { is_text: data_type.is_string() }),
        };
        let compression = properties.compression(column.path());
        Self {
            dictionary: properties.dictionary_enabled(column.path()).then(|| values.dictionary()),
            values,
            limits: Limits::of(properties),
            is_nullable: column.max_def_level() > 0,
            is_compressed: compression != Compression::UNCOMPRESSED,
            pages: Pages::new(ColumnDescPtr::clone(column), compression),
            nulls: NullBufferBuilder::new(0),
            indices: Vec::new(),
            plain: Vec::new(),
            plain_bytes: 0,
        }
    }

    /// Adds rows, and finishes the pages that they fill.
    pub fn write(&mut self, array: &ArrayRef, scratch: &mut Scratch) -> Result<()> {
        let array = self.values.stored(array)?;
        let mut written = 0;
        while written < array.len() {
            if self.is_page_full() {
                self.end_page(false, scratch)?;
            }
            let (rows, plain_bytes) = self.fitting(&array, written);
            self.push(&rows, plain_bytes)?;
            written += rows.len();
        }
        Ok(())
    }

    /// Finishes the last page and the dictionary. There must have been a row.
    pub fn finish(mut self, scratch: &mut Scratch) -> Result<Pages> {
        self.end_page(true, scratch)?;
        Ok(self.pages)
    }

    /// Estimates the size of the chunk in the file. What is not yet compressed counts in full.
    pub fn estimated_bytes(&self) -> usize {
        let open = self.dictionary.as_deref().map_or(self.plain_bytes, |entries| self.encoded_bytes(entries));
        self.pages.bytes() + open
    }

    /// Returns the memory in use.
    pub fn held_bytes(&self) -> usize {
        let page =
            self.nulls.allocated_size() + self.indices.capacity() * size_of::<u32>() + self.plain.capacity();
        page + self.pages.held_bytes() + self.dictionary.as_ref().map_or(0, |entries| entries.held_bytes())
    }

    fn is_first_page(&self) -> bool {
        self.pages.bytes() == 0
    }

    fn index_bytes(&self, dictionary: &dyn Dictionary) -> usize {
        self.indices.len() * hybrid::index_bits(dictionary.entries()) / 8
    }

    /// Returns the size of the dictionary and of the open page's indices.
    fn encoded_bytes(&self, dictionary: &dyn Dictionary) -> usize {
        dictionary.plain_bytes() + self.index_bytes(dictionary)
    }

    /// The first page counts as plain, because it may yet become so.
    fn page_bytes(&self) -> usize {
        match self.dictionary.as_deref() {
            Some(dictionary) if !self.is_first_page() => self.index_bytes(dictionary),
            _ => self.plain_bytes,
        }
    }

    fn is_dictionary_full(&self) -> bool {
        self.dictionary.as_ref().is_some_and(|entries| entries.plain_bytes() >= self.limits.dictionary_bytes)
    }

    fn is_page_full(&self) -> bool {
        self.nulls.len() >= self.limits.page_rows
            || self.page_bytes() >= self.limits.page_bytes
            || self.is_dictionary_full()
    }

    /// Returns rows from `start` on that fit into the open page, at least one, and their plain size.
    fn fitting(&self, array: &ArrayRef, start: usize) -> (ArrayRef, usize) {
        let room = self.limits.page_bytes - self.page_bytes();
        let mut count = (array.len() - start).min(self.limits.page_rows - self.nulls.len());
        loop {
            let rows = array.slice(start, count);
            let bytes = self.values.plain_bytes(&rows);
            if bytes <= room || count == 1 {
                return (rows, bytes);
            }
            count = (count * room / bytes).max(1);
        }
    }

    fn push(&mut self, rows: &ArrayRef, plain_bytes: usize) -> Result<()> {
        let values = match rows.nulls().filter(|nulls| nulls.null_count() > 0) {
            Some(nulls) => {
                self.nulls.append_buffer(nulls);
                &filter(rows, &BooleanArray::new(nulls.inner().clone(), None))?
            }
            None => {
                self.nulls.append_n_non_nulls(rows.len());
                rows
            }
        };
        self.plain_bytes += plain_bytes;
        match &mut self.dictionary {
            Some(dictionary) => dictionary.intern(values, &mut self.indices),
            None => {
                self.plain.reserve(plain_bytes);
                self.values.write_plain(values, &mut self.plain);
            }
        }
        Ok(())
    }

    fn end_page(&mut self, is_last: bool, Scratch { codec, body }: &mut Scratch) -> Result<()> {
        let is_dictionary_done = is_last || self.is_dictionary_full();
        if self.is_first_page()
            && let Some(dictionary) = self.dictionary.take()
        {
            match self.pays(dictionary.as_ref(), is_dictionary_done) {
                true => self.dictionary = Some(dictionary),
                false => dictionary.write_plain(&std::mem::take(&mut self.indices), &mut self.plain),
            }
        }
        let (rows, nulls) = (self.nulls.len(), self.nulls.finish());
        body.clear();
        if self.is_nullable {
            hybrid::write_levels(nulls.as_ref(), rows, body);
        }
        let (encoding, bounds) = match &self.dictionary {
            Some(dictionary) => {
                hybrid::write_indices(&self.indices, hybrid::index_bits(dictionary.entries()), body);
                let mut used = Vec::new();
                dictionary.write_plain(&used_entries(&self.indices, dictionary.entries()), &mut used);
                (Encoding::RLE_DICTIONARY, self.values.bounds(&used))
            }
            None => {
                body.extend_from_slice(&self.plain);
                (Encoding::PLAIN, self.values.bounds(&self.plain))
            }
        };
        let nulls = nulls.map_or(0, |nulls| nulls.null_count());
        let plain_bytes = std::mem::take(&mut self.plain_bytes);
        self.pages.push(body, Summary { encoding, rows, nulls, bounds, plain_bytes }, codec)?;
        self.indices.clear();
        self.plain.clear();
        if let Some(dictionary) = self.dictionary.take_if(|_| is_dictionary_done) {
            self.indices = Vec::new();
            body.clear();
            dictionary.write_plain(&Vec::from_iter(0..dictionary.entries() as u32), body);
            self.pages.set_dictionary(body, dictionary.entries(), codec)?;
        }
        Ok(())
    }

    /// Judges the dictionary by the first page. `is_done` says that it will serve no other.
    fn pays(&self, dictionary: &dyn Dictionary, is_done: bool) -> bool {
        let encoded_bytes = self.encoded_bytes(dictionary);
        if is_done {
            return encoded_bytes < self.plain_bytes;
        }
        let compression = if self.is_compressed { PLAIN_COMPRESSION } else { 1 };
        if self.indices.len() < SAMPLE_VALUES_MIN || encoded_bytes * compression < self.plain_bytes {
            return true;
        }
        let pages = self.limits.row_group_rows as f64 / self.nulls.len() as f64;
        let entry_bytes = dictionary.plain_bytes() as f64 / dictionary.entries() as f64;
        expected_entries(&self.indices, dictionary.entries(), pages) * entry_bytes
            <= self.limits.dictionary_bytes as f64
    }
}

/// Extrapolates the size of a dictionary from its first page to `pages` pages.
///
/// Values drawn from a fixed set bring fewer new entries in each half page, by a constant ratio.
fn expected_entries(indices: &[u32], entries: usize, pages: f64) -> f64 {
    let early = indices[..indices.len() / 2].iter().max().map_or(1.0, |last| f64::from(last + 1));
    let late = entries as f64 - early;
    // A decline within the noise of the count is none.
    let ratio = (late + early.sqrt()) / early;
    if ratio >= 1.0 {
        entries as f64 * pages
    } else {
        early * (1.0 - ratio.powf(2.0 * pages)) / (1.0 - ratio)
    }
}

/// Returns the entries that a page uses. Repeats are left out where that takes less time than comparing them.
fn used_entries(indices: &[u32], entries: usize) -> Vec<u32> {
    if entries > indices.len() * 8 {
        return indices.to_vec();
    }
    let mut is_used = vec![false; entries];
    for part in indices.chunks(256 + entries * 8) {
        part.iter().for_each(|index| is_used[*index as usize] = true);
        // A small dictionary is soon used in full.
        if !is_used.contains(&false) {
            break;
        }
    }
    // Without a branch, which would be mispredicted whenever a page uses only some of the entries.
    let (mut used, mut count) = (vec![0; indices.len().min(entries) + 1], 0);
    for (index, is_used) in (0..).zip(is_used) {
        used[count] = index;
        count += usize::from(is_used);
    }
    used.truncate(count);
    used
}
