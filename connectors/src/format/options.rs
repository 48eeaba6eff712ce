//! The options of each file format. They use Flink's names if Flink has the option.

use datafusion::common::config::ConfigOptions;
use thalweg_graph::{options::LEGACY_STATE, table::TableDescriptor};
use thalweg_plan::functions::zone::Zone;

use super::{FileFormat, bytes_text::ENCODINGS, compression::COMPRESSIONS};
use crate::options::{Known, TableOptions, Takes, known};

/// Carries the session's time zone from the planner to a scan's readers, among the table's options.
pub(crate) const SESSION_ZONE: Known = known("table.local-time-zone", Takes::Text);

/// Makes CSV and JSON readers drop the rows that earlier releases dropped. A file position counts rows, so
/// those in their checkpoints are right only then.
pub(crate) const LEGACY_ROWS: Known = known(LEGACY_STATE.name, Takes::Bool);

/// The values that `parquet.compression` accepts.
pub const PARQUET_COMPRESSIONS: &[&str] =
    &["uncompressed", "none", "snappy", "gzip", "zstd", "lz4_raw", "lz4"];

const CSV: &[Known] = &[
    LEGACY_ROWS,
    SESSION_ZONE,
    known("csv.field-delimiter", Takes::Character),
    known("csv.disable-quote-character", Takes::Bool),
    known("csv.quote-character", Takes::Character),
    known("csv.allow-comments", Takes::Bool),
    known("csv.ignore-parse-errors", Takes::Bool),
    known("csv.escape-character", Takes::Character),
    known("csv.null-literal", Takes::Text),
    known("csv.header", Takes::Bool),
    known("csv.skip-rows", Takes::Number),
    known("csv.match-columns", Takes::OneOf(&["auto", "name", "position"])),
    known("csv.bytes-encoding", ENCODINGS),
    known("csv.multi-line", Takes::Bool),
    known("csv.compression", Takes::OneOf(COMPRESSIONS)),
    known("csv.array-element-delimiter", Takes::Refused("columns of CSV files have simple types")),
    known("csv.write-bigdecimal-in-scientific-notation", Takes::Refused("decimals are written in full")),
];

const JSON: &[Known] = &[
    LEGACY_ROWS,
    SESSION_ZONE,
    known("json.fail-on-missing-field", Takes::Bool),
    known("json.ignore-parse-errors", Takes::Bool),
    known("json.timestamp-format.standard", Takes::OneOf(&["SQL", "ISO-8601"])),
    known("json.encode.ignore-null-fields", Takes::Bool),
    known("json.bytes-encoding", ENCODINGS),
    known("json.compression", Takes::OneOf(COMPRESSIONS)),
    known("json.encode.decimal-as-plain-number", Takes::Bool),
    known("json.map-null-key.mode", Takes::Refused("keys of maps cannot be NULL")),
    known("json.map-null-key.literal", Takes::Refused("keys of maps cannot be NULL")),
];

const PARQUET: &[Known] = &[
    SESSION_ZONE,
    known("parquet.compression", Takes::OneOf(PARQUET_COMPRESSIONS)),
    known("parquet.block.size", Takes::Size),
    known("parquet.row-group.rows", Takes::Number),
    known("parquet.page.size", Takes::Size),
    known("parquet.enable.dictionary", Takes::Bool),
    known("parquet.bloom.filter.enabled", Takes::Bool),
    known("parquet.utc-timezone", Takes::Bool),
    known("parquet.write.int64.timestamp", Takes::Bool),
    known("parquet.timestamp.time.unit", Takes::OneOf(&["millis", "micros", "nanos"])),
];

/// A file's header says what Flink's options chose when it was written.
const AVRO: &[Known] =
    &[SESSION_ZONE, known("avro.codec", Takes::Text), known("avro.timestamp_mapping.legacy", Takes::Bool)];

/// Returns the options that a file format accepts.
pub fn of(format: FileFormat) -> &'static [Known] {
    match format {
        FileFormat::Parquet => PARQUET,
        FileFormat::Csv => CSV,
        FileFormat::Json => JSON,
        FileFormat::Avro => AVRO,
        FileFormat::Orc => &[SESSION_ZONE],
    }
}

/// Returns the table as a scan hands it to its readers: with the session's time zone.
pub fn with_session_zone(table: &TableDescriptor, session: &ConfigOptions) -> TableDescriptor {
    let mut table = table.clone();
    let zone = session.execution.time_zone.clone();
    table.options.extend(zone.map(|zone| (SESSION_ZONE.name.to_owned(), zone)));
    table
}

/// Returns the zone that [`with_session_zone`] stored, or UTC.
pub fn session_zone(options: TableOptions<'_>) -> Zone {
    options.text(SESSION_ZONE.name).and_then(Zone::named).unwrap_or(Zone::UTC)
}
