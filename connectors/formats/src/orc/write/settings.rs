//! The `orc.*` options of a sink. Flink passes the same names on to the ORC library.

use orc_rust::proto::CompressionKind;
use thalweg_connector_core::{
    error::{Error, Result},
    options::TableOptions,
};
use thalweg_graph::options::MemorySize;

/// The header of a compressed chunk has 23 bits for its length.
const CHUNK_BYTES_MAX: u64 = (1 << 23) - 1;
/// The offsets of a dictionary, and those in which readers hold it, have 32 bits.
const STRIPE_BYTES_MAX: u64 = 1 << 30;
const THRESHOLD: &str = "orc.dictionary.key.threshold";
const FALSE_POSITIVES: &str = "orc.bloom.filter.fpp";

/// The options with their defaults, which are those of Flink's ORC library.
#[derive(Debug, Clone, Copy)]
pub struct Settings {
    pub compression: CompressionKind,
    pub chunk_bytes: usize,
    pub stripe_bytes: usize,
    pub stripe_rows: usize,
    /// `None` if the file has no row index.
    pub row_group_rows: Option<usize>,
    /// A column of strings has a dictionary while at most this share of its values is distinct.
    pub dictionary_threshold: f64,
    pub bloom_false_positives: f64,
}

impl Settings {
    pub fn of(options: TableOptions<'_>) -> Result<Self> {
        let size = |name: &str, default: u64, bytes_max: u64| match options
            .value(name)
            .unwrap_or(MemorySize(default))
        {
            MemorySize(bytes) if (1..=bytes_max).contains(&bytes) => Ok(bytes as usize),
            _ => Err(invalid(options, name, &format!("1 to {bytes_max} bytes"))),
        };
        let rows =
            |name: &str, default: u64| options.value(name).unwrap_or(default).min(i32::MAX as u64) as usize;
        let codec = options.text("orc.compress").unwrap_or("ZLIB").to_ascii_uppercase();
        let threshold = if options.contains_key(THRESHOLD) { options.value(THRESHOLD) } else { Some(0.8) };
        let false_positives =
            if options.contains_key(FALSE_POSITIVES) { options.value(FALSE_POSITIVES) } else { Some(0.05) };
        let has_index = options.value("orc.create.index").unwrap_or(true);
        Ok(Self {
            compression: CompressionKind::from_str_name(&codec).unwrap_or(CompressionKind::Zlib),
            chunk_bytes: size("orc.compress.size", 256 << 10, CHUNK_BYTES_MAX)?,
            stripe_bytes: size("orc.stripe.size", 64 << 20, STRIPE_BYTES_MAX)?,
            stripe_rows: rows("orc.stripe.row.count", u64::MAX).max(1),
            row_group_rows: Some(rows("orc.row.index.stride", 10_000)).filter(|rows| has_index && *rows > 0),
            dictionary_threshold: threshold
                .filter(|share| (0.0..=1.0).contains(share))
                .ok_or_else(|| invalid(options, THRESHOLD, "a number from 0 to 1"))?,
            bloom_false_positives: false_positives
                .filter(|share| 0.0 < *share && *share < 1.0)
                .ok_or_else(|| invalid(options, FALSE_POSITIVES, "a number above 0 and below 1"))?,
        })
    }
}

fn invalid(options: TableOptions<'_>, name: &str, expected: &str) -> Error {
    let value = options.text(name).unwrap_or_default();
    Error::InvalidOption(format!("option `{name}` cannot be `{value}`: expected {expected}"))
}
