//! The footer of a stripe: where its streams are, and how its columns are encoded.

use std::{collections::HashMap, ops::Range, sync::Arc};

use orc_rust::{
    proto::{column_encoding, stream::Kind},
    stripe::StripeMetadata,
};
use thalweg_connector_core::error::Cause;
use thalweg_plan::functions::zone::Zone;

use super::{
    chunks::ChunkReader,
    message::{self, Field},
    stream::{Stream, StreamEncoding},
};

// Field numbers from the specification.
pub const STRIPE_STREAMS: u64 = 1;
pub const STRIPE_ENCODINGS: u64 = 2;
pub const STRIPE_WRITER_ZONE: u64 = 3;
pub const STREAM_KIND: u64 = 1;
pub const STREAM_COLUMN: u64 = 2;
pub const STREAM_LENGTH: u64 = 3;
pub const ENCODING_KIND: u64 = 1;
pub const ENCODING_DICTIONARY_SIZE: u64 = 2;
pub const ENCODING_BLOOM: u64 = 3;
pub const INDEX_ENTRY: u64 = 1;
pub const ENTRY_POSITIONS: u64 = 1;
pub const ENTRY_STATISTICS: u64 = 2;

/// A smaller stripe is fetched whole with its footer, which is cheaper than further requests.
const WHOLE_BYTES_MAX: u64 = 256 << 10;

/// A stripe whose footer has been read.
pub struct Stripe {
    pub chunks: Arc<ChunkReader>,
    pub rows: usize,
    /// The rows in each row group but the last.
    pub stride: usize,
    /// The writer's.
    pub zone: Zone,
    /// By column id and kind.
    streams: HashMap<(u64, u64), Range<u64>>,
    encodings: Vec<ColumnEncoding>,
}

/// How one column of a stripe is encoded.
#[derive(Clone, Copy)]
pub struct ColumnEncoding {
    pub is_version_2: bool,
    pub dictionary_size: Option<usize>,
    pub bloom_version: u64,
}

impl Stripe {
    pub async fn open(
        chunks: &Arc<ChunkReader>,
        place: &StripeMetadata,
        stride: Option<usize>,
    ) -> Result<Self, Cause> {
        let mut offset = place.offset();
        let start = offset.saturating_add(place.index_length()).saturating_add(place.data_length());
        let end = start.saturating_add(place.footer_length());
        if end - offset <= WHOLE_BYTES_MAX {
            chunks.fetch(vec![offset..end]).await?;
        }
        let footer = chunks.read(start..end).await?;
        let footer = message::fields(&footer)?;
        let mut streams = HashMap::new();
        for stream in message::nested(&footer, STRIPE_STREAMS) {
            let integer = |number| message::integer(&stream, number);
            let end = offset.saturating_add(integer(STREAM_LENGTH));
            streams.insert((integer(STREAM_COLUMN), integer(STREAM_KIND)), offset..end);
            offset = end;
        }
        Ok(Self {
            chunks: Arc::clone(chunks),
            rows: place.number_of_rows() as usize,
            stride: stride.filter(|rows| *rows > 0).unwrap_or(usize::MAX),
            zone: writer_zone(&footer)?,
            streams,
            encodings: message::nested(&footer, STRIPE_ENCODINGS)
                .map_while(|fields| encoding(&fields))
                .collect(),
        })
    }

    /// Returns the place of a stream. A missing one is empty.
    pub fn range(&self, column: usize, kind: Kind) -> Range<u64> {
        self.streams.get(&(column as u64, kind as u64)).cloned().unwrap_or_default()
    }

    pub fn stream(&self, column: usize, kind: Kind, encoding: StreamEncoding) -> Stream {
        Stream::new(&self.chunks, self.range(column, kind), encoding)
    }

    pub fn encoding(&self, column: usize) -> Result<ColumnEncoding, Cause> {
        Ok(*self.encodings.get(column).ok_or("a column has no known encoding")?)
    }

    pub fn row_groups(&self) -> usize {
        self.rows.div_ceil(self.stride)
    }

    pub fn rows_of(&self, groups: &Range<usize>) -> Range<usize> {
        groups.start * self.stride..self.rows.min(groups.end.saturating_mul(self.stride))
    }

    /// Parses the entry of each row group in a fetched row index or Bloom filter index. Returns `None` if the
    /// index is missing or malformed, because the rows can be read without it.
    pub fn index<T>(
        &self,
        column: usize,
        kind: Kind,
        mut parse: impl FnMut(&[Field<'_>]) -> Option<T>,
    ) -> Option<Vec<T>> {
        let index = self.chunks.decompress_all(self.range(column, kind)).ok()?;
        let index = message::fields(&index).ok()?;
        let entries: Vec<T> =
            message::nested(&index, INDEX_ENTRY).map(|entry| parse(&entry)).collect::<Option<_>>()?;
        (entries.len() == self.row_groups()).then_some(entries)
    }
}

fn encoding(fields: &[Field<'_>]) -> Option<ColumnEncoding> {
    use column_encoding::Kind::{self, Dictionary, DictionaryV2, DirectV2};
    let kind = Kind::try_from(message::integer(fields, ENCODING_KIND) as i32).ok()?;
    let size = u32::try_from(message::integer(fields, ENCODING_DICTIONARY_SIZE)).ok()?;
    Some(ColumnEncoding {
        is_version_2: matches!(kind, DirectV2 | DictionaryV2),
        dictionary_size: matches!(kind, Dictionary | DictionaryV2).then_some(size as usize),
        bloom_version: message::integer(fields, ENCODING_BLOOM),
    })
}

fn writer_zone(footer: &[Field<'_>]) -> Result<Zone, Cause> {
    let name = String::from_utf8_lossy(message::bytes(footer, STRIPE_WRITER_ZONE));
    match Zone::named(&name) {
        _ if matches!(name.as_ref(), "" | "UTC" | "GMT" | "Etc/UTC") => Ok(Zone::UTC),
        // Times count from the start of 2015 in the writer's zone, so a fixed offset cancels out.
        Some(Zone::Fixed(_)) => Ok(Zone::UTC),
        Some(region) => Ok(region),
        None => Err(format!("its writer's time zone `{name}` is unknown").into()),
    }
}
