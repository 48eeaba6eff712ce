//! The options of each file format. They use Flink's names if Flink has the option.

use datafusion::common::config::ConfigOptions;
use thalweg_connector_core::options::{NO_EFFECT, OptionSpec, TableOptions, ValueType, option, refused};
use thalweg_graph::{options::LEGACY_STATE, table::TableDescriptor};
use thalweg_plan::functions::zone::Zone;

use crate::{FileFormat, bytes_text::ENCODINGS, compression::COMPRESSIONS};

/// Carries the session's time zone from the planner to a scan's readers, among the table's options.
pub const SESSION_ZONE: OptionSpec =
    option("table.local-time-zone", ValueType::Text, "The session's time zone, set by the planner");

/// Makes CSV and JSON readers drop the rows that earlier releases dropped. A file position counts rows, so
/// those in their checkpoints are right only then.
pub const LEGACY_ROWS: OptionSpec =
    option(LEGACY_STATE.name, ValueType::Bool, "Read rows as older builds did, set by the planner");

/// Chooses the calendar of written Avro files, and of those that state none.
pub const AVRO_GREGORIAN: OptionSpec =
    option("avro.proleptic.gregorian", ValueType::Bool, "`false` counts early dates as Hive does");

/// Marks the files of a table that has one of Hive's SerDes, as opposed to a data source of Spark.
pub const HIVE_SERDE: OptionSpec =
    option("hive.serde", ValueType::Bool, "Read and write files as Hive does, set by the Hive catalog");

/// Gives the Avro encoder the lengths of strings, which Arrow's types lack.
pub const HIVE_ROW_TYPE: OptionSpec =
    option("hive.row-type", ValueType::Text, "The columns as a ROW type, set by the Hive catalog");

/// How many of the table's columns a partition of Hive's text has. The later ones are NULL.
pub const HIVE_TEXT_COLUMNS: &str = "hive-text.columns";

/// The level of `gzip` or `zstd`, which table formats set.
pub const PARQUET_COMPRESSION_LEVEL: &str = "$parquet.compression-level";

/// The values that `parquet.compression` accepts.
pub const PARQUET_COMPRESSIONS: &[&str] =
    &["uncompressed", "none", "snappy", "gzip", "zstd", "lz4_raw", "lz4"];

const CSV: &[OptionSpec] = &[
    LEGACY_ROWS,
    SESSION_ZONE,
    option("csv.field-delimiter", ValueType::Character, "Separates fields"),
    option("csv.disable-quote-character", ValueType::Bool, "Treat quotes as ordinary characters"),
    option("csv.quote-character", ValueType::Character, "Encloses fields"),
    option("csv.allow-comments", ValueType::Bool, "Skip lines that start with `#`"),
    option("csv.ignore-parse-errors", ValueType::Bool, "Read bad values as NULL and skip broken rows"),
    option("csv.escape-character", ValueType::Character, "Makes the next character literal"),
    option("csv.null-literal", ValueType::Text, "The string that represents NULL"),
    option("csv.header", ValueType::Bool, "A file's first line holds the column names"),
    option("csv.skip-rows", ValueType::Number, "Rows to skip above the header or the data"),
    option(
        "csv.match-columns",
        ValueType::OneOf(&["auto", "name", "position"]),
        "How a header's fields become columns",
    ),
    option("csv.decimal-separator", ValueType::OneOf(&[".", ","]), "Precedes the fraction of a number"),
    option("csv.thousands-separator", ValueType::OneOf(&[",", ".", " ", "'"]), "Separates groups of digits"),
    option("csv.date-format", ValueType::Text, "The pattern of dates, such as `dd.MM.yyyy`"),
    option("csv.timestamp-format", ValueType::Text, "The pattern of timestamps, such as `M/d/yy h:mm a`"),
    option("csv.trim-spaces", ValueType::Bool, "Remove spaces around fields"),
    option("csv.ignore-blank-rows", ValueType::Bool, "Skip a file's lines of only delimiters and spaces"),
    option("csv.bytes-encoding", ENCODINGS, "How bytes are written as text"),
    option("csv.multi-line", ValueType::Bool, "Fields may contain line ends"),
    option("csv.compression", ValueType::OneOf(COMPRESSIONS), "The codec for written files"),
    refused("csv.array-element-delimiter", "columns of CSV files have simple types"),
    refused("csv.write-bigdecimal-in-scientific-notation", "decimals are written in full"),
];

const JSON: &[OptionSpec] = &[
    LEGACY_ROWS,
    SESSION_ZONE,
    option("json.fail-on-missing-field", ValueType::Bool, "A missing field is an error instead of NULL"),
    option("json.ignore-parse-errors", ValueType::Bool, "Read bad values as NULL and skip broken rows"),
    option(
        "json.timestamp-format.standard",
        ValueType::OneOf(&["SQL", "ISO-8601"]),
        "How timestamps are written",
    ),
    option("json.encode.ignore-null-fields", ValueType::Bool, "Omit NULL fields when writing"),
    option("json.bytes-encoding", ENCODINGS, "How bytes are written as text"),
    option("json.compression", ValueType::OneOf(COMPRESSIONS), "The codec for written files"),
    option("json.encode.decimal-as-plain-number", ValueType::Bool, NO_EFFECT),
    refused("json.map-null-key.mode", "keys of maps cannot be NULL"),
    refused("json.map-null-key.literal", "keys of maps cannot be NULL"),
];

const PARQUET: &[OptionSpec] = &[
    SESSION_ZONE,
    option("parquet.compression", ValueType::OneOf(PARQUET_COMPRESSIONS), "The codec for written files"),
    option("parquet.block.size", ValueType::Size, "The maximum size of a row group"),
    option("parquet.row-group.rows", ValueType::Number, "The maximum rows in a row group"),
    option("parquet.page.size", ValueType::Size, "The size at which a data page ends"),
    option("parquet.enable.dictionary", ValueType::Bool, "Use dictionary encoding where it pays"),
    option("parquet.bloom.filter.enabled", ValueType::Bool, "Write bloom filters"),
    option("parquet.utc-timezone", ValueType::Bool, "Do not shift timestamps by the session's zone"),
    option("parquet.write.int64.timestamp", ValueType::Bool, "`false` writes timestamps as INT96"),
    option("parquet.write.fixed-length-decimals", ValueType::Bool, "Write decimals as Hive does"),
    option(
        "parquet.timestamp.time.unit",
        ValueType::OneOf(&["millis", "micros", "nanos"]),
        "The unit of written int64 timestamps",
    ),
];

const AVRO: &[OptionSpec] = &[
    SESSION_ZONE,
    option("avro.codec", ValueType::Text, "The codec for written files"),
    option("avro.timestamp_mapping.legacy", ValueType::Bool, "Declare a written TIMESTAMP as an instant"),
    AVRO_GREGORIAN,
    option("avro.encoding", ValueType::OneOf(&["binary"]), "Container files are binary"),
];

const ORC: &[OptionSpec] = &[
    SESSION_ZONE,
    option(
        "orc.compress",
        ValueType::OneOf(&["NONE", "ZLIB", "SNAPPY", "LZ4", "ZSTD"]),
        "The codec for written files",
    ),
    option("orc.compress.size", ValueType::Size, "The size of the chunks that are compressed"),
    option("orc.stripe.size", ValueType::Size, "The memory at which a stripe ends"),
    option("orc.stripe.row.count", ValueType::Number, "The maximum rows in a stripe"),
    option("orc.create.index", ValueType::Bool, "Write a row index"),
    option("orc.row.index.stride", ValueType::Number, "The rows in a row group of the index"),
    option(
        "orc.dictionary.key.threshold",
        ValueType::Text,
        "The share of distinct strings that ends a dictionary",
    ),
    option("orc.block.size", ValueType::Size, NO_EFFECT),
    option("orc.block.padding", ValueType::Bool, NO_EFFECT),
    option("orc.compression.strategy", ValueType::OneOf(&["SPEED", "COMPRESSION"]), NO_EFFECT),
    option("orc.encoding.strategy", ValueType::OneOf(&["SPEED", "COMPRESSION"]), NO_EFFECT),
    option("orc.write.format", ValueType::OneOf(&["0.12"]), "The version of written files"),
    option("orc.bloom.filter.columns", ValueType::Text, "The columns that get Bloom filters"),
    option("orc.bloom.filter.fpp", ValueType::Text, "The share of false positives of a Bloom filter"),
];

/// The classes of the keys and values of SequenceFiles.
pub const WRITABLES: &[&str] = &[
    "Text",
    "BytesWritable",
    "NullWritable",
    "BooleanWritable",
    "ByteWritable",
    "ShortWritable",
    "IntWritable",
    "LongWritable",
    "VIntWritable",
    "VLongWritable",
    "FloatWritable",
    "DoubleWritable",
];

const SEQUENCE_FILE: &[OptionSpec] = &[
    SESSION_ZONE,
    option("sequence-file.key.class", ValueType::OneOf(WRITABLES), "The class of written keys"),
    option("sequence-file.value.class", ValueType::OneOf(WRITABLES), "The class of written values"),
    option(
        "sequence-file.compression",
        ValueType::OneOf(&["none", "deflate", "gzip", "bzip2", "snappy", "lz4", "zstd"]),
        "The codec for written files",
    ),
    option(
        "sequence-file.compression.type",
        ValueType::OneOf(&["block", "record"]),
        "What is compressed at once",
    ),
    option("sequence-file.block.size", ValueType::Size, "The bytes between two sync markers"),
    option("sequence-file.value.format", ValueType::OneOf(&["hive-text"]), "Read each value as a row"),
];

const HIVE_TEXT: &[OptionSpec] = &[
    SESSION_ZONE,
    option("hive-text.field-delimiter", ValueType::Character, "Separates columns"),
    option("hive-text.collection-delimiter", ValueType::Character, "Separates the parts of a nested column"),
    option("hive-text.map-key-delimiter", ValueType::Character, "Separates a map's key from its value"),
    option("hive-text.escape-character", ValueType::Character, "Makes the next character literal"),
    option("hive-text.escape-line-ends", ValueType::Bool, "Write a line end as an escaped `n` or `r`"),
    option("hive-text.null-literal", ValueType::Text, "The string that represents NULL"),
    option("hive-text.header-lines", ValueType::Number, "Lines to skip at the start of each file"),
    option("hive-text.footer-lines", ValueType::Number, "Lines to skip at the end of each file"),
    option("hive-text.last-column-takes-rest", ValueType::Bool, "The last column may hold delimiters"),
    option("hive-text.extended-booleans", ValueType::Bool, "Also read `t`, `f`, `1` and `0` as booleans"),
    option("hive-text.compression", ValueType::OneOf(COMPRESSIONS), "The codec for written files"),
];

/// Returns the options that a file format accepts.
pub fn of(format: FileFormat) -> &'static [OptionSpec] {
    match format {
        FileFormat::Parquet => PARQUET,
        FileFormat::Csv => CSV,
        FileFormat::Json => JSON,
        FileFormat::Avro => AVRO,
        FileFormat::Orc => ORC,
        FileFormat::SequenceFile => SEQUENCE_FILE,
        FileFormat::HiveText => HIVE_TEXT,
    }
}

/// Returns the options of the format that the values of a table's SequenceFiles have, if they have one.
pub fn of_values(options: TableOptions<'_>) -> &'static [OptionSpec] {
    if options.contains_key("sequence-file.value.format") { HIVE_TEXT } else { &[] }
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
