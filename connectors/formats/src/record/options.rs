//! The options of each record format, with Flink's names.

use thalweg_connector_core::options::{NO_EFFECT, OptionSpec, ValueType, option, refused};

use super::RecordFormat;
use crate::{FileFormat, bytes_text::ENCODINGS};

const AVRO: &[OptionSpec] = &[
    option("avro.encoding", ValueType::OneOf(&["binary"]), "The encoding of records"),
    option("avro.timestamp_mapping.legacy", ValueType::Bool, NO_EFFECT),
];

const RAW: &[OptionSpec] = &[
    option("raw.charset", ValueType::OneOf(&["UTF-8"]), "The encoding of strings"),
    option("raw.endianness", ValueType::OneOf(&["big-endian", "little-endian"]), "The byte order of numbers"),
];

const DEBEZIUM: &[OptionSpec] = &[
    option("debezium-json.schema-include", ValueType::Bool, "Events are wrapped with their schema"),
    option("debezium-json.bytes-encoding", ENCODINGS, "How bytes are written as text"),
    option(
        "debezium-json.ignore-parse-errors",
        ValueType::Bool,
        "Read bad values as NULL and skip broken rows",
    ),
    option(
        "debezium-json.timestamp-format.standard",
        ValueType::OneOf(&["SQL", "ISO-8601"]),
        "How timestamps are written",
    ),
    option("debezium-json.encode.ignore-null-fields", ValueType::Bool, "Omit NULL fields when writing"),
    option("debezium-json.encode.decimal-as-plain-number", ValueType::Bool, NO_EFFECT),
    refused("debezium-json.map-null-key.mode", "keys of maps cannot be NULL"),
    refused("debezium-json.map-null-key.literal", "keys of maps cannot be NULL"),
];

/// Returns the options that a record format accepts.
pub fn of(format: RecordFormat) -> &'static [OptionSpec] {
    match format {
        RecordFormat::Json => crate::options::of(FileFormat::Json),
        RecordFormat::Csv => crate::options::of(FileFormat::Csv),
        RecordFormat::Avro => AVRO,
        RecordFormat::Raw => RAW,
        RecordFormat::DebeziumJson => DEBEZIUM,
    }
}
