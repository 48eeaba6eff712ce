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
pub const AVRO_GREGORIAN: OptionSpec = option(
    "avro.proleptic.gregorian",
    ValueType::Bool,
    "With `false`, [early dates](#early-dates) are Julian, as in Hive. Default: `true`",
);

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
    option(
        "csv.field-delimiter",
        ValueType::Character,
        "Separates fields. One ASCII character, or an escape such as `\\t` or `\\u0001`. Default: `,`",
    ),
    option(
        "csv.disable-quote-character",
        ValueType::Bool,
        "Quotes are ordinary characters. Default: `false`",
    ),
    option(
        "csv.quote-character",
        ValueType::Character,
        "Encloses fields. It is given like the delimiter. Default: `\"`",
    ),
    option("csv.allow-comments", ValueType::Bool, "Skip lines that start with `#`. Default: `false`"),
    option(
        "csv.ignore-parse-errors",
        ValueType::Bool,
        "See [Malformed rows](#malformed-rows). Default: `false`",
    ),
    option(
        "csv.escape-character",
        ValueType::Character,
        "It is given like the delimiter, and also applies outside quotes. Before `n`, `r`, `t` or `0` it \
         gives that control character. Default: none",
    ),
    option("csv.null-literal", ValueType::Text, "The text of NULL, written without escaping"),
    option(
        "csv.header",
        ValueType::Bool,
        "A file's first line holds the [column names](#headers). Default: `false`",
    ),
    option(
        "csv.skip-rows",
        ValueType::Number,
        "Rows to skip first, empty ones included. The table cannot be written. Default: `0`",
    ),
    option(
        "csv.match-columns",
        ValueType::OneOf(&["auto", "name", "position"]),
        "How a header's fields become columns. Default: `auto`",
    ),
    option(
        "csv.decimal-separator",
        ValueType::OneOf(&[".", ","]),
        "Precedes the fraction of a number. Default: `.`",
    ),
    option(
        "csv.thousands-separator",
        ValueType::OneOf(&[",", ".", " ", "'"]),
        "`,`, `.`, `'` or a space, between groups of three digits. Default: none",
    ),
    option(
        "csv.date-format",
        ValueType::Text,
        "A pattern such as `dd.MM.yyyy` or `MMM d, yy`. Default: none",
    ),
    option(
        "csv.timestamp-format",
        ValueType::Text,
        "A pattern such as `dd.MM.yyyy HH:mm:ss.SSS` or `M/d/yy h:mm a`. Default: none",
    ),
    option(
        "csv.trim-spaces",
        ValueType::Bool,
        "Remove spaces and tabs around fields, outside quotes. `csv.multi-line` then defaults to `false`. \
         Default: `false`",
    ),
    option(
        "csv.ignore-blank-rows",
        ValueType::Bool,
        "Skip a file's rows of only delimiters and spaces, such as `;;`. Default: `false`",
    ),
    option("csv.bytes-encoding", ENCODINGS, "How bytes are written as text. Default: `base64`"),
    option(
        "csv.multi-line",
        ValueType::Bool,
        "Fields may contain line ends. With `false`, an open quote is malformed. Default: `true`",
    ),
    option(
        "csv.compression",
        ValueType::OneOf(COMPRESSIONS),
        "The [codec](#compressed-files) for written files. Default: `none`",
    ),
    refused("csv.array-element-delimiter", "columns of CSV files have simple types"),
    refused("csv.write-bigdecimal-in-scientific-notation", "decimals are written in full"),
];

const JSON: &[OptionSpec] = &[
    LEGACY_ROWS,
    SESSION_ZONE,
    option(
        "json.fail-on-missing-field",
        ValueType::Bool,
        "A missing field, at any depth, is an error instead of NULL. Default: `false`",
    ),
    option(
        "json.ignore-parse-errors",
        ValueType::Bool,
        "See [Malformed rows](#malformed-rows). Default: `false`",
    ),
    option(
        "json.timestamp-format.standard",
        ValueType::OneOf(&["SQL", "ISO-8601"]),
        "How timestamps are written. Both forms are always read. Default: `SQL`",
    ),
    option("json.encode.ignore-null-fields", ValueType::Bool, "Omit NULL fields. Default: `false`"),
    option("json.bytes-encoding", ENCODINGS, "How bytes are written as text. Default: `base64`"),
    option(
        "json.compression",
        ValueType::OneOf(COMPRESSIONS),
        "The [codec](#compressed-files) for written files. Default: `none`",
    ),
    option("json.encode.decimal-as-plain-number", ValueType::Bool, NO_EFFECT),
    refused("json.map-null-key.mode", "keys of maps cannot be NULL"),
    refused("json.map-null-key.literal", "keys of maps cannot be NULL"),
];

const PARQUET: &[OptionSpec] = &[
    SESSION_ZONE,
    option(
        "parquet.compression",
        ValueType::OneOf(PARQUET_COMPRESSIONS),
        "The codec. `none` means `uncompressed`, and `lz4` means `lz4_raw`. Default: `snappy`",
    ),
    option("parquet.block.size", ValueType::Size, "Maximum size of a row group. Default: `64mb`"),
    option("parquet.row-group.rows", ValueType::Number, "Maximum rows in a row group. Default: `1048576`"),
    option("parquet.page.size", ValueType::Size, "A page also ends at 20,000 rows. Default: `1mb`"),
    option(
        "parquet.enable.dictionary",
        ValueType::Bool,
        "Use dictionaries of up to 1 MB where they save space. Default: `true`",
    ),
    option("parquet.bloom.filter.enabled", ValueType::Bool, "Write bloom filters. Default: `false`"),
    option(
        "parquet.utc-timezone",
        ValueType::Bool,
        "See [Timestamps](#timestamps-in-parquet). Default: depends on the file",
    ),
    option(
        "parquet.write.int64.timestamp",
        ValueType::Bool,
        "`false` writes INT96, which is Flink's default. Default: `true`",
    ),
    option(
        "parquet.write.fixed-length-decimals",
        ValueType::Bool,
        "Store all decimals as bytes, for Hive before version 4. Default: `false`",
    ),
    option(
        "parquet.timestamp.time.unit",
        ValueType::OneOf(&["millis", "micros", "nanos"]),
        "`millis`, `micros` or `nanos`, for written int64 timestamps. Default: the column's",
    ),
];

const AVRO: &[OptionSpec] = &[
    SESSION_ZONE,
    option(
        "avro.codec",
        ValueType::Text,
        "The codec, which may also be `null`, `deflate`, `zstandard`, `bzip2` or `xz`. Default: `snappy`",
    ),
    option(
        "avro.timestamp_mapping.legacy",
        ValueType::Bool,
        "`TIMESTAMP` is `timestamp-millis`, or with `false` `local-timestamp-millis`. No effect in Kafka. \
         Default: `true`",
    ),
    AVRO_GREGORIAN,
    option("avro.encoding", ValueType::OneOf(&["binary"]), "Container files are binary"),
];

const ORC: &[OptionSpec] = &[
    SESSION_ZONE,
    option(
        "orc.compress",
        ValueType::OneOf(&["NONE", "ZLIB", "SNAPPY", "LZ4", "ZSTD"]),
        "The codec. Default: `ZLIB`",
    ),
    option("orc.compress.size", ValueType::Size, "Below 8 MB. Default: `256kb`"),
    option(
        "orc.stripe.size",
        ValueType::Size,
        "At most 1 GB. A stripe ends sooner if memory is short. Default: `64mb`",
    ),
    option("orc.stripe.row.count", ValueType::Number, "Rows in a stripe. Default: no limit"),
    option("orc.create.index", ValueType::Bool, "Write a row index. Default: `true`"),
    option("orc.row.index.stride", ValueType::Number, "Rows in a row group. Default: `10000`"),
    option("orc.dictionary.key.threshold", ValueType::Text, "`0` turns dictionaries off. Default: `0.8`"),
    option("orc.block.size", ValueType::Size, NO_EFFECT),
    option("orc.block.padding", ValueType::Bool, NO_EFFECT),
    option("orc.compression.strategy", ValueType::OneOf(&["SPEED", "COMPRESSION"]), NO_EFFECT),
    option("orc.encoding.strategy", ValueType::OneOf(&["SPEED", "COMPRESSION"]), NO_EFFECT),
    option("orc.write.format", ValueType::OneOf(&["0.12"]), "The version of written files"),
    option(
        "orc.bloom.filter.columns",
        ValueType::Text,
        "Such as `id,address.zip` or `*`. Unknown names are ignored. Default: none",
    ),
    option("orc.bloom.filter.fpp", ValueType::Text, "A filter has at most 16 MB. Default: `0.05`"),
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
    option(
        "sequence-file.key.class",
        ValueType::OneOf(WRITABLES),
        "A class without its package, such as `VLongWritable`. Default: by the column's type",
    ),
    option(
        "sequence-file.value.class",
        ValueType::OneOf(WRITABLES),
        "A class without its package, such as `VLongWritable`. Default: by the column's type",
    ),
    option(
        "sequence-file.compression",
        ValueType::OneOf(&["none", "deflate", "gzip", "bzip2", "snappy", "lz4", "zstd"]),
        "A [codec](text-formats.md#compressed-files) other than `xz`. Default: `none`",
    ),
    option(
        "sequence-file.compression.type",
        ValueType::OneOf(&["block", "record"]),
        "What is compressed at once. Default: `block`",
    ),
    option(
        "sequence-file.block.size",
        ValueType::Size,
        "Bytes between sync markers. Default: 1,000,000 bytes, or `100kb` without blocks",
    ),
    option("sequence-file.value.format", ValueType::OneOf(&["hive-text"]), "Read each value as a row"),
];

const HIVE_TEXT: &[OptionSpec] = &[
    SESSION_ZONE,
    option("hive-text.field-delimiter", ValueType::Character, "Separates columns. Default: `\\u0001`"),
    option("hive-text.collection-delimiter", ValueType::Character, "Separates elements. Default: `\\u0002`"),
    option(
        "hive-text.map-key-delimiter",
        ValueType::Character,
        "Deeper levels use `\\u0004` and on. Default: `\\u0003`",
    ),
    option(
        "hive-text.escape-character",
        ValueType::Character,
        "Makes the next character literal, except a line end. Default: none",
    ),
    option(
        "hive-text.escape-line-ends",
        ValueType::Bool,
        "Write line ends as an escaped `n` or `r`. Those are always read as line ends. Default: `false`",
    ),
    option("hive-text.null-literal", ValueType::Text, "The text of NULL. Default: `\\N`"),
    option(
        "hive-text.header-lines",
        ValueType::Number,
        "Lines to skip at the start of each file. Default: `0`",
    ),
    option(
        "hive-text.footer-lines",
        ValueType::Number,
        "Lines to skip at the end of each file. Files are then not split. Default: `0`",
    ),
    option(
        "hive-text.last-column-takes-rest",
        ValueType::Bool,
        "The last column may hold delimiters, as in Hive. Default: `false`",
    ),
    option(
        "hive-text.extended-booleans",
        ValueType::Bool,
        "Also read `t`, `f`, `1` and `0`. Default: `false`",
    ),
    option(
        "hive-text.compression",
        ValueType::OneOf(COMPRESSIONS),
        "The [codec](text-formats.md#compressed-files) for written files. Default: `none`",
    ),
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
