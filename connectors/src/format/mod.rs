//! Encoders and decoders for files, and in `record` for Kafka records.
//!
//! DataFusion's file scans read Parquet. This crate reads CSV, JSON, Avro and ORC through a connector scan.

pub mod schema;
mod bytes_text;
pub mod options;
pub(crate) mod malformed;
mod usual;
mod views;
pub(crate) mod scalar;
mod bad_values;
pub mod records;
pub mod compression;
pub mod hadoop_snappy;
pub mod decompress;
mod ahead;
mod blocks;
mod look_back;
mod signature;
pub mod text;
mod sample;
mod varint;
mod moment;
mod spelling;
mod rebase;
pub(crate) mod avro;
pub mod csv;
pub mod json;
pub(crate) mod legacy_rows;
pub mod orc;
pub mod parquet;
pub mod parquet_damage;
pub mod infer;
pub(crate) mod detect;
pub(crate) mod missing;
pub mod encode;
pub mod compress;
pub mod record;
#[cfg(test)]
mod tests;

use thalweg_graph::table::nearest;

use crate::error::{Error, Result};

/// The `format` option of a `filesystem` table.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum FileFormat {
    Parquet,
    Csv,
    /// One JSON object per line.
    Json,
    /// Avro object container files, which are read-only.
    Avro,
    /// ORC files, which are read-only.
    Orc,
}

const NAMES: &[(&str, FileFormat)] = &[
    ("parquet", FileFormat::Parquet),
    ("csv", FileFormat::Csv),
    ("json", FileFormat::Json),
    ("avro", FileFormat::Avro),
    ("orc", FileFormat::Orc),
];

impl FileFormat {
    /// Returns the names of all formats.
    pub(crate) fn names() -> impl Iterator<Item = &'static str> {
        NAMES.iter().map(|(name, _)| *name)
    }

    /// Parses the `format` option. The error suggests a similar name.
    pub fn parse(name: &str) -> Result<Self> {
        if let Some((_, format)) = NAMES.iter().find(|(known, _)| *known == name) {
            return Ok(*format);
        }
        let names: Vec<_> = Self::names().collect();
        Err(Error::InvalidOption(match nearest(name, names.iter().copied()) {
            Some(near) => format!("there is no format `{name}`; did you mean `{near}`?"),
            None => format!("there is no format `{name}`; expected one of `{}`", names.join("`, `")),
        }))
    }

    /// Returns the option value, which is also the file extension.
    pub fn name(self) -> &'static str {
        match self {
            FileFormat::Parquet => "parquet",
            FileFormat::Csv => "csv",
            FileFormat::Json => "json",
            FileFormat::Avro => "avro",
            FileFormat::Orc => "orc",
        }
    }
}
