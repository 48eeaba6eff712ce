//! Validates and parses the options of `mongodb` tables.

use std::time::Duration;

use thalweg_connector_core::{
    error::Result,
    lookup::KEYED_OPTIONS,
    options::{self, NO_EFFECT, OptionSpec, TableOptions, ValueType, option},
};
use thalweg_database::buffer::FlushOptions;
use thalweg_graph::{options::MemorySize, table::TableDescriptor};
use thalweg_plan::{
    connect::INFERRED_COLUMNS,
    inferred_columns::{IS_COPIED, IS_WRITTEN_BACK, UNLISTED},
};

use crate::{stored_types::StoredTypes, text::MixedTypes, uri::Uri};

const CONNECTOR: &str = "mongodb";

pub const OPTIONS: &[OptionSpec] = &[
    option("connector", ValueType::Text, "The name of the connector"),
    option("uri", ValueType::Text, "`mongodb://host:port` or `mongodb+srv://name`. Required"),
    option("database", ValueType::Text, "The collection may be a view. Required"),
    option("collection", ValueType::Text, "The collection may be a view. Required"),
    option(
        "username",
        ValueType::Text,
        "Overrides the login in the URI. A lasting table must use these options",
    ),
    option(
        "password",
        ValueType::Text,
        "Overrides the login in the URI. A lasting table must use these options",
    ),
    option(
        "connection.max-retry-timeout",
        ValueType::Duration,
        "How long to wait for a server. Default: `1 min`",
    ),
    option(
        "mixed-types",
        ValueType::OneOf(&["fail", "text", "extended-json"]),
        "What a `STRING` column makes of values of other types. Default: `fail`",
    ),
    option(
        "infer.sample-size",
        ValueType::Number,
        "Documents from which columns are inferred. Default: `1000`",
    ),
    option(INFERRED_COLUMNS, ValueType::Bool, "Reports what inferred columns lose of a document"),
    option(
        "bson.object-id-fields",
        ValueType::Text,
        "`STRING` fields whose 24 hexadecimal digits are written as an ObjectId",
    ),
    option(
        "bson.string-fields",
        ValueType::Text,
        "Key fields whose 24 hexadecimal digits are written as a string",
    ),
    option("bson.int32-fields", ValueType::Text, "`BIGINT` fields that are written as Int32 if they fit"),
    option("bson.uuid-fields", ValueType::Text, "Fields whose 16 `BYTES` are written as subtype 4"),
    option("bson.legacy-uuid-fields", ValueType::Text, "Fields whose 16 `BYTES` are written as subtype 3"),
    option("bson.md5-fields", ValueType::Text, "Fields whose 16 `BYTES` are written as subtype 5"),
    option(
        "filter.handling.policy",
        ValueType::OneOf(&["always", "never"]),
        "`never` pushes no filter down. Default: `always`",
    ),
    option("scan.fetch-size", ValueType::Number, "Documents per fetch (Flink: 2048). Default: `8192`"),
    option(
        "scan.cursor.no-timeout",
        ValueType::Bool,
        "With `single`, an idle cursor lasts 30 minutes instead of 10. Default: `true`",
    ),
    option(
        "scan.partition.strategy",
        ValueType::OneOf(&["default", "single", "sample", "split-vector", "sharded", "pagination"]),
        "`single` reads with one cursor. Flink's `sample`, `split-vector`, `sharded` and `pagination` mean \
         the default. Default: `default`",
    ),
    option("scan.partition.size", ValueType::Size, "The size of a split. Default: `64mb`"),
    option("scan.partition.record-size", ValueType::Number, "Documents per split, instead of its size"),
    option("scan.partition.samples", ValueType::Number, "Sampled documents per split. Default: `10`"),
    option("lookup.retry.interval", ValueType::Duration, NO_EFFECT),
    option("sink.buffer-flush.max-rows", ValueType::Number, "Rows per flush (Flink: 1000). Default: `10000`"),
    option("sink.buffer-flush.interval", ValueType::Duration, "`0 s` disables the timer. Default: `1 s`"),
    option("sink.max-retries", ValueType::Number, "Retries of a flush. Default: `3`"),
    option("sink.retry.interval", ValueType::Duration, "The first delay, which then doubles. Default: `1 s`"),
    option(
        "sink.delivery-guarantee",
        ValueType::OneOf(&["at-least-once", "exactly-once", "none"]),
        "`none` means the default. Default: `at-least-once`",
    ),
    option(
        "sink.ordered-writes",
        ValueType::Bool,
        "Stops a request at its first rejected row. Default: `true`",
    ),
    option(
        "sink.bypass-document-validation",
        ValueType::Bool,
        "Skips the collection's validator. Default: `false`",
    ),
    option("sink.parallelism", ValueType::Number, NO_EFFECT),
];

const RETRY_TIMEOUT: Duration = Duration::from_secs(60);
const INFERRED_DOCUMENTS: u64 = 1_000;
/// Flink's default is 2,048. A fetch becomes one batch, and the server ends it at 16 MB.
const FETCH_ROWS: u64 = 8_192;
const SPLIT_BYTES: u64 = 64 << 20;
const SAMPLES_PER_SPLIT: u64 = 10;
/// Flink's default is 1,000. Each flush waits for the server's journal.
const FLUSH_ROWS: u64 = 10_000;
const SINK_RETRY_DELAY: Duration = Duration::from_secs(1);

/// The parsed options of a `mongodb` table. It has no `Debug`, because it holds a password.
#[derive(Clone)]
pub struct MongoDbOptions {
    pub uri: Uri,
    pub database: String,
    pub collection: String,
    pub retry_timeout: Duration,
    pub mixed_types: MixedTypes,
    pub stored_types: StoredTypes,
    pub inferred_documents: u64,
    pub pushes_filters: bool,
    pub fetch_rows: u32,
    pub keeps_idle_cursors: bool,
    /// `None` for the strategy `single`.
    pub splitting: Option<Splitting>,
    pub flush: FlushOptions,
    pub is_exactly_once: bool,
    pub orders_writes: bool,
    pub bypasses_validation: bool,
}

/// The `scan.partition.*` options.
#[derive(Debug, Clone, Copy)]
pub struct Splitting {
    pub bytes: u64,
    /// Takes precedence over `bytes`.
    pub documents: Option<u64>,
    pub samples: u64,
}

impl MongoDbOptions {
    /// Validates and parses the table's options.
    pub fn of(table: &TableDescriptor) -> Result<Self> {
        let mut written = table.options.clone();
        written.retain(|name, _| ![IS_COPIED, IS_WRITTEN_BACK, UNLISTED].contains(&name.as_str()));
        options::check(CONNECTOR, &written, &[OPTIONS, KEYED_OPTIONS].concat())?;
        let given = TableOptions(&table.options);
        let is =
            |name: &str, word: &str| given.text(name).is_some_and(|text| text.eq_ignore_ascii_case(word));
        // MongoDB's counts are 32 bits wide.
        let count =
            |name: &str| given.value(name).filter(|count| *count > 0).map(|count: u64| count.min(1 << 30));
        let splitting = Splitting {
            bytes: given.value("scan.partition.size").map_or(SPLIT_BYTES, |MemorySize(bytes)| bytes.max(1)),
            documents: count("scan.partition.record-size"),
            samples: count("scan.partition.samples").unwrap_or(SAMPLES_PER_SPLIT),
        };
        let defaults = FlushOptions::default();
        let interval = given.value("sink.buffer-flush.interval").or(defaults.interval);
        let flush = FlushOptions {
            max_rows: count("sink.buffer-flush.max-rows").unwrap_or(FLUSH_ROWS) as usize,
            interval: interval.filter(|interval| !interval.is_zero()),
            max_retries: given.value("sink.max-retries").unwrap_or(defaults.max_retries),
            retry_delay: given.value("sink.retry.interval").unwrap_or(SINK_RETRY_DELAY),
            ..defaults
        };
        Ok(Self {
            uri: Uri::parse(
                given.required(CONNECTOR, "uri")?,
                given.text("username"),
                given.text("password"),
            )?,
            database: given.required(CONNECTOR, "database")?.to_owned(),
            collection: given.required(CONNECTOR, "collection")?.to_owned(),
            retry_timeout: given.value("connection.max-retry-timeout").unwrap_or(RETRY_TIMEOUT),
            mixed_types: if is("mixed-types", "text") {
                MixedTypes::Text
            } else if is("mixed-types", "extended-json") {
                MixedTypes::ExtendedJson
            } else {
                MixedTypes::Fail
            },
            stored_types: StoredTypes::of(&table.options),
            inferred_documents: count("infer.sample-size").unwrap_or(INFERRED_DOCUMENTS),
            pushes_filters: !is("filter.handling.policy", "never"),
            fetch_rows: count("scan.fetch-size").unwrap_or(FETCH_ROWS) as u32,
            keeps_idle_cursors: given.value("scan.cursor.no-timeout").unwrap_or(true),
            splitting: (!is("scan.partition.strategy", "single")).then_some(splitting),
            flush,
            is_exactly_once: is("sink.delivery-guarantee", "exactly-once"),
            orders_writes: given.value("sink.ordered-writes").unwrap_or(true),
            bypasses_validation: given.is_set("sink.bypass-document-validation"),
        })
    }
}
