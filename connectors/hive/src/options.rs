//! The options of the catalog and of its tables.

use std::{collections::BTreeMap, time::Duration};

use thalweg_connector_core::{
    Connector as _, Environment,
    error::{Error, Result},
    hadoop_conf_dir,
    options::{self, DeclaredOptions, NO_EFFECT, OptionSpec, TableOptions, ValueType, option},
};
use thalweg_files::FilesystemConnector;
use thalweg_graph::table::TableDescriptor;
use thalweg_metastore::Metastore;

pub type Options = BTreeMap<String, String>;

pub const CONNECTOR: &str = "hive";
pub const DATABASE: &str = "catalog-database";
pub const TABLE: &str = "catalog-table";
pub const READ_ONLY: &str = "read-only-reason";
pub const NTZ_COLUMNS: &str = "timestamp-ntz-columns";
pub const IGNORE_MISSING: &str = "scan.ignore-missing-path";
pub const PARALLELISM: &str = "scan.parallelism";
pub const START_OFFSET: &str = "streaming-source.consume-start-offset";
const STREAMING: &str = "streaming-source.enable";
const INTERVAL: &str = "streaming-source.monitor-interval";
const ORDER: &str = "streaming-source.partition-order";

/// The options that a catalog passes on to its tables.
pub const ADDRESS_OPTIONS: &[OptionSpec] = &[
    option("uri", ValueType::Text, "The metastore's `thrift://host:port`, with commas between servers"),
    option("hive-conf-dir", ValueType::Text, "The folder of `hive-site.xml`"),
];

pub const CATALOG_OPTIONS: &[OptionSpec] = &[
    option("type", ValueType::Text, "The kind of catalog"),
    option("default-database", ValueType::Text, "The database that `USE CATALOG` selects"),
    option("hive-version", ValueType::Text, NO_EFFECT),
    hadoop_conf_dir::OPTION,
];

const TABLE_OPTIONS: &[OptionSpec] = &[
    option(DATABASE, ValueType::Text, "The database in the metastore, set by the catalog"),
    option(TABLE, ValueType::Text, "The table in the metastore, set by the catalog"),
    option(NTZ_COLUMNS, ValueType::Text, "The positions of `timestamp_ntz` columns, set by the catalog"),
    option(READ_ONLY, ValueType::Text, "Why the table cannot be written, set by the catalog"),
    option(
        "sink.partition-commit.policy.kind",
        ValueType::Text,
        "`metastore`, and optionally `success-file`",
    ),
    option(STREAMING, ValueType::Bool, "A stream reads the table and then follows it. Default: `false`"),
    option(INTERVAL, ValueType::Duration, "How often to look. Default: `1 min`"),
    option(START_OFFSET, ValueType::Text, "The first partition, such as `dt=2026-01-31`"),
    option(
        PARALLELISM,
        ValueType::Number,
        "Subtasks that share the partitions. Default: the job's, or 1 with a watermark",
    ),
    option(ORDER, ValueType::OneOf(&["partition-name", "partition-time", "create-time"]), NO_EFFECT),
    option("streaming-source.partition.include", ValueType::OneOf(&["all"]), "Only `all` is supported"),
];

/// Declares the options of a table. Those for files are the `filesystem` connector's.
pub fn declared(given: TableOptions<'_>) -> DeclaredOptions {
    let mut declared = FilesystemConnector.options(given, &[]);
    declared.0.retain(|name, _| {
        let is_for_folders = name.starts_with("scan.") && !name.starts_with("scan.watermark.")
            || name.starts_with("source.")
            || name == "partition.default-name";
        !is_for_folders || name == IGNORE_MISSING || name == PARALLELISM
    });
    declared.add("", ADDRESS_OPTIONS);
    declared.add("", TABLE_OPTIONS);
    declared
}

/// Validates the names and values of a table's options.
pub fn check(given: &Options) -> Result<()> {
    let declared = Vec::from_iter(declared(TableOptions(given)).0.into_values());
    options::check(CONNECTOR, given, &declared)?;
    let given = TableOptions(given);
    if given.value(INTERVAL) == Some(Duration::ZERO) {
        return Err(Error::InvalidOption(format!(
            "option `{INTERVAL}` cannot be 0: expected a time such as `10 s`"
        )));
    }
    match given.text(ORDER).filter(|order| !order.eq_ignore_ascii_case("partition-name")) {
        Some(order) if given.contains_key(START_OFFSET) => Err(Error::Unsupported(format!(
            "`{START_OFFSET}` is not supported with the order `{order}`; set `{ORDER}` to `partition-name`, and \
             give a partition such as `day=2026-01-31`"
        ))),
        _ => Ok(()),
    }
}

/// Returns whether an option may be stored as a property of the table, where Hive ignores it or means the same.
pub fn is_table_property(name: &str) -> bool {
    let prefixes =
        ["sink.", "streaming-source.", "partition.time-extractor.", "lookup.", "parquet.", "orc.", "avro."];
    prefixes.iter().any(|prefix| name.starts_with(prefix)) || name == "hive-text.compression"
}

/// Returns how often a stream polls the table, or `None` if the table is bounded.
pub fn monitor_interval(table: &TableDescriptor) -> Option<Duration> {
    let given = TableOptions(&table.options);
    given.is_set(STREAMING).then(|| given.value(INTERVAL).unwrap_or(Duration::from_secs(60)))
}

/// Returns the client that a catalog's or a table's options describe, without connecting.
pub fn client(env: &Environment, options: &Options) -> Result<Metastore> {
    thalweg_connector_core::metastore::client(env, TableOptions(options))
}

/// Builds options from borrowed names and values.
pub fn owned<'a>(pairs: impl IntoIterator<Item = (&'a str, &'a str)>) -> Options {
    pairs.into_iter().map(|(name, value)| (name.to_owned(), value.to_owned())).collect()
}
