//! Reads the footers of an ORC file and of its stripes, and amends them for `orc-rust`.
//!
//! The library refuses or panics on valid files: those without stripe statistics or decimal precisions (Hive
//! 0.11), and those whose writer named its zone as only Java does. Statistics are left out, as nothing uses
//! them.

use std::io::Read as _;

use bytes::Bytes;
use orc_rust::{
    compression::{Compression, Decompressor},
    proto::r#type::Kind,
    reader::{
        AsyncChunkReader,
        metadata::{FileMetadata, read_metadata},
    },
};
use thalweg_plan::functions::zone::Zone;

use super::message::{self, Field, put_bytes, put_integer};
use crate::error::Cause;

// Field numbers from the specification.
const POSTSCRIPT_FOOTER_LENGTH: u64 = 1;
const POSTSCRIPT_COMPRESSION: u64 = 2;
const POSTSCRIPT_METADATA_LENGTH: u64 = 5;
const FOOTER_TYPES: u64 = 4;
const FOOTER_STATISTICS: u64 = 7;
const FOOTER_WRITER: u64 = 9;
const STATISTICS_TIMESTAMP: u64 = 9;
const TIMESTAMP_MINIMUM_UTC: u64 = 3;
const TYPE_KIND: u64 = 1;
const TYPE_SUBTYPES: u64 = 2;
const TYPE_PRECISION: u64 = 5;
const TYPE_SCALE: u64 = 6;
const STRIPE_WRITER_ZONE: u64 = 3;

/// The id of the C++ library, which pyarrow uses.
const WRITER_CPP: u64 = 1;
/// The first read from the end of a file, which usually covers its footer.
const TAIL_BYTES: u64 = 16 << 10;
/// The size of the chunks in which an amended footer is framed.
const CHUNK_BYTES: usize = 1 << 20;
const TRUNCATED: &str = "it is shorter than its footer says";

/// The footer of a file.
pub struct Footer {
    pub metadata: FileMetadata,
    /// pyarrow writes negative nanoseconds before 1970, which the specification does not allow.
    pub may_have_negative_nanos: bool,
}

/// Reads the footer of a file.
pub async fn read(file: &mut impl AsyncChunkReader) -> Result<Footer, Cause> {
    let tail_start = file.len().await?.saturating_sub(TAIL_BYTES);
    let tail = file.get_bytes(tail_start, TAIL_BYTES).await?;
    let (length, rest) = tail.split_last().ok_or(TRUNCATED)?;
    let (rest, postscript) = rest.split_at(rest.len().checked_sub(usize::from(*length)).ok_or(TRUNCATED)?);
    let length = message::integer(&message::fields(postscript)?, POSTSCRIPT_FOOTER_LENGTH);
    let start = (tail_start + rest.len() as u64).checked_sub(length).ok_or(TRUNCATED)?;
    let footer = match start.checked_sub(tail_start) {
        Some(start) => tail.slice(start as usize..rest.len()),
        None => file.get_bytes(start, length).await?,
    };
    // The library hands out its codec only as a part of a file's metadata.
    let codec = parse(&footer_without_columns(), postscript)?.compression();
    let footer = decompressed(footer, codec)?;
    let fields = message::fields(&footer)?;
    Ok(Footer {
        metadata: parse(&amended(&fields)?, postscript)?,
        may_have_negative_nanos: message::integer(&fields, FOOTER_WRITER) == WRITER_CPP
            && reaches_epoch(&fields),
    })
}

/// Returns whether the minimum of a timestamp column is the start of 1970 or earlier.
fn reaches_epoch<'a>(footer: &[Field<'a>]) -> bool {
    let within = |fields: &[Field<'a>], number: u64| -> Vec<Field<'a>> {
        let messages = fields.iter().filter(|field| field.number == number);
        messages.flat_map(|field| message::fields(field.bytes).unwrap_or_default()).collect()
    };
    let bounds = within(&within(footer, FOOTER_STATISTICS), STATISTICS_TIMESTAMP);
    // Negative numbers are encoded as odd ones.
    bounds
        .iter()
        .any(|bound| bound.number == TIMESTAMP_MINIMUM_UTC && (bound.integer == 0 || bound.integer % 2 == 1))
}

/// Returns a stripe's footer with the writer's zone named as in the tz database.
pub fn amended_stripe(footer: Bytes, codec: Option<Compression>) -> Result<Bytes, Cause> {
    let mut footer = decompressed(footer, codec)?;
    if let Some(field) =
        message::fields(&footer)?.into_iter().find(|field| field.number == STRIPE_WRITER_ZONE)
    {
        let name = String::from_utf8_lossy(field.bytes);
        let known = match Zone::named(&name) {
            Some(Zone::Region(region)) => region.name(),
            // Times count from the start of 2015 in the writer's zone, so a fixed offset cancels out.
            Some(Zone::Fixed(_)) => "UTC",
            None if name.is_empty() => "UTC",
            None => return Err(format!("its writer's time zone `{name}` is unknown").into()),
        };
        put_bytes(&mut footer, STRIPE_WRITER_ZONE, known.as_bytes());
    }
    Ok(framed(&footer, codec.is_some()).into())
}

fn amended(footer: &[Field<'_>]) -> Result<Vec<u8>, Cause> {
    let (types, others): (Vec<_>, Vec<_>) =
        footer.iter().copied().partition(|field| field.number == FOOTER_TYPES);
    let others = others.iter().filter(|field| field.number != FOOTER_STATISTICS);
    let mut footer: Vec<u8> = others.flat_map(|field| field.encoded).copied().collect();
    if types.is_empty() {
        // Hive writes such files for buckets without rows.
        footer.extend(footer_without_columns());
    }
    for (id, field) in (0..).zip(types) {
        put_bytes(&mut footer, FOOTER_TYPES, &amended_type(id, field.bytes)?);
    }
    Ok(footer)
}

fn amended_type(id: u64, encoded: &[u8]) -> Result<Vec<u8>, Cause> {
    let fields = message::fields(encoded)?;
    let kind = Kind::try_from(message::integer(&fields, TYPE_KIND) as i32).unwrap_or(Kind::Union);
    if id == 0 && kind != Kind::Struct {
        return Err(format!(
            "its root type is {}, but a table needs a STRUCT of columns",
            kind.as_str_name()
        )
        .into());
    }
    for &Field { mut bytes, .. } in fields.iter().filter(|field| field.number == TYPE_SUBTYPES) {
        while !bytes.is_empty() {
            if message::take_varint(&mut bytes)? <= id {
                return Err("one of its types contains itself".into());
            }
        }
    }
    let mut amended = encoded.to_vec();
    // The library would take a kind that it does not know for BOOLEAN. No table can read a union.
    put_integer(&mut amended, TYPE_KIND, kind as u64);
    if kind == Kind::Decimal && message::integer(&fields, TYPE_PRECISION) == 0 {
        put_integer(&mut amended, TYPE_PRECISION, 38);
        put_integer(&mut amended, TYPE_SCALE, 10);
    }
    Ok(amended)
}

fn footer_without_columns() -> Vec<u8> {
    let (mut root, mut footer) = (Vec::new(), Vec::new());
    put_integer(&mut root, TYPE_KIND, Kind::Struct as u64);
    put_bytes(&mut footer, FOOTER_TYPES, &root);
    footer
}

/// Has the library parse a file that consists of `footer` and `postscript`.
fn parse(footer: &[u8], postscript: &[u8]) -> Result<FileMetadata, Cause> {
    let mut file =
        framed(footer, message::integer(&message::fields(postscript)?, POSTSCRIPT_COMPRESSION) != 0);
    let footer_bytes = file.len();
    file.extend_from_slice(postscript);
    put_integer(&mut file, POSTSCRIPT_FOOTER_LENGTH, footer_bytes as u64);
    put_integer(&mut file, POSTSCRIPT_METADATA_LENGTH, 0);
    file.push(u8::try_from(file.len() - footer_bytes)?);
    Ok(read_metadata(&mut Bytes::from(file))?)
}

fn decompressed(bytes: Bytes, codec: Option<Compression>) -> Result<Vec<u8>, Cause> {
    let mut plain = Vec::new();
    Decompressor::new(bytes, codec, Vec::new()).read_to_end(&mut plain)?;
    Ok(plain)
}

/// In a compressed file, puts the bytes into chunks that are marked as not compressed.
fn framed(plain: &[u8], is_compressed: bool) -> Vec<u8> {
    let chunk = |chunk: &[u8]| [&(chunk.len() << 1 | 1).to_le_bytes()[..3], chunk].concat();
    if is_compressed { plain.chunks(CHUNK_BYTES).flat_map(chunk).collect() } else { plain.to_vec() }
}
