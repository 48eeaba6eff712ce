//! Encoders and decoders for files, and in [`record`] for single records such as Kafka's.
//!
//! DataFusion's file scans read Parquet. This crate reads the other formats through a connector scan.

pub mod schema;
mod bytes_text;
pub mod compression;
pub mod options;
pub mod malformed;
mod usual;
mod views;
pub mod scalar;
mod inferred;
mod bad_values;
pub mod records;
mod block_codec;
mod hadoop_blocks;
pub mod decompress;
mod ahead;
pub mod version;
mod small_file;
pub mod pinned;
mod blocks;
mod look_back;
mod signature;
pub mod text;
mod sample;
pub mod varint;
mod epoch_time;
mod spelling;
mod rebase;
mod encode_file;
pub mod compress;
pub mod csv;
pub mod json;
pub mod legacy_rows;
pub mod sequence_file;
pub mod hive_text;
pub mod parquet;
pub mod parquet_damage;
pub mod orc;
pub mod avro;
pub mod infer;
pub mod detect;
pub mod missing;
pub mod encode;
pub mod reread;
pub mod record;
pub mod fuzzing;
#[cfg(test)]
mod tests;

use serde::{Deserialize, Serialize};
use thalweg_connector_core::error::{Error, Result};
use thalweg_graph::table::nearest;

/// The `format` option of a `filesystem` table.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum FileFormat {
    Parquet,
    Csv,
    /// One JSON object per line.
    Json,
    /// Avro object container files.
    Avro,
    Orc,
    /// Hadoop's files of keys and values.
    SequenceFile,
    /// The text of Hive's `LazySimpleSerDe`.
    HiveText,
}

impl FileFormat {
    const ALL: [Self; 7] =
        [Self::Parquet, Self::Csv, Self::Json, Self::Avro, Self::Orc, Self::SequenceFile, Self::HiveText];
    /// The option value of each format, in the order of the variants.
    pub const NAMES: &[&str] = &["parquet", "csv", "json", "avro", "orc", "sequence-file", "hive-text"];

    /// Parses the `format` option. The error suggests a similar name.
    pub fn parse(name: &str) -> Result<Self> {
        if let Some(format) = Self::ALL.into_iter().find(|format| format.name() == name) {
            return Ok(format);
        }
        let names = Self::NAMES;
        Err(Error::InvalidOption(match nearest(name, names.iter().copied()) {
            Some(near) => format!("there is no format `{name}`; did you mean `{near}`?"),
            None => {
                format!("there is no format `{name}` for files; expected one of `{}`", names.join("`, `"))
            }
        }))
    }

    /// Returns the option value.
    pub fn name(self) -> &'static str {
        Self::NAMES[self as usize]
    }

    /// Returns the extension of written files, without that of a codec.
    pub fn extension(self) -> &'static str {
        match self {
            Self::SequenceFile => "seq",
            Self::HiveText => "txt",
            other => other.name(),
        }
    }
}
