//! The options of catalogs and tables. They have the names of Iceberg's Flink connector.

use std::{collections::BTreeMap, fmt};

use thalweg_connector_core::{
    Environment,
    error::{Error, Result},
    hadoop_conf_dir,
    options::{self, NO_EFFECT, OptionSpec, TableOptions, ValueType, option, refused},
};
use thalweg_formats::options::PARQUET_COMPRESSIONS;
use thalweg_graph::table::TableDescriptor;

use crate::{s3, spec::metadata::MAIN};

pub const CONNECTOR: &str = "iceberg";
pub const DATABASE: &str = "catalog-database";
pub const TABLE: &str = "catalog-table";
pub const TABLE_UUID: &str = "table-uuid";
pub const UPSERT: &str = "write.upsert.enabled";
pub const UPSERT_HINT: &str = "upsert-enabled";
pub const TARGET_FILE_BYTES: &str = "write.target-file-size-bytes";
pub const IGNORE_MISSING_OUTPUT: &str = "sink.restore.ignore-missing-output";
/// The options that name the snapshot at which a stream starts.
const STARTS: [&str; 3] = ["start-snapshot-id", "start-tag", "start-snapshot-timestamp"];
/// The options that name the last snapshot of an incremental scan.
const ENDS: [&str; 2] = ["end-snapshot-id", "end-tag"];
/// Begins the options that add a header to the requests to a REST catalog.
pub const HEADER_PREFIX: &str = "header.";
/// Begin the options of a catalog that become properties of its new tables.
const DEFAULT_PREFIX: &str = "table-default.";
const OVERRIDE_PREFIX: &str = "table-override.";
pub const BASE_NAMESPACE: &str = "base-namespace";
pub const HIVE_ENGINE: &str = "engine.hive.enabled";
const HIVE_CLASS: &str = "org.apache.iceberg.hive.HiveCatalog";
const HADOOP_CLASS: &str = "org.apache.iceberg.hadoop.HadoopCatalog";
const REST_CLASS: &str = "org.apache.iceberg.rest.RESTCatalog";
/// The options that select a snapshot other than the current one.
const TIME_TRAVEL: [&str; 4] = ["snapshot-id", "as-of-timestamp", "branch", "tag"];

/// How to reach a catalog. Tables have these options too.
pub const CONNECTION_OPTIONS: &[OptionSpec] = &[
    option("catalog-type", ValueType::OneOf(&["hive", "hadoop", "rest"]), "The kind of catalog"),
    option("uri", ValueType::Text, "The address of the REST catalog or the metastore"),
    option("warehouse", ValueType::Text, "The directory of new tables, or the REST catalog's name for it"),
    option("hive-conf-dir", ValueType::Text, "The directory with `hive-site.xml`"),
    hadoop_conf_dir::OPTION,
    option("prefix", ValueType::Text, "The path after `v1`, unless the REST catalog overrides it"),
    option("rest.auth.type", ValueType::OneOf(&["none", "basic", "oauth2", "sigv4"]), "How to log in"),
    option("rest.auth.basic.username", ValueType::Text, "The user for `basic`"),
    option("rest.auth.basic.password", ValueType::Text, "The password for `basic`"),
    option("credential", ValueType::Text, "OAuth's `client-id:secret`"),
    option("token", ValueType::Text, "A bearer token"),
    option("scope", ValueType::Text, "OAuth's scope"),
    option("oauth2-server-uri", ValueType::Text, "The URL that issues tokens"),
    option("rest.sigv4-enabled", ValueType::Bool, "Signs requests for AWS"),
    option("rest.signing-region", ValueType::Text, "The AWS region"),
    option("rest.signing-name", ValueType::Text, "The AWS service, such as `glue`"),
    option("rest.access-key-id", ValueType::Text, "The AWS access key"),
    option("rest.secret-access-key", ValueType::Text, "The AWS secret key"),
    option("rest.session-token", ValueType::Text, "The AWS session token"),
    option("s3.endpoint", ValueType::Text, "The URL of the S3 server"),
    option("s3.path-style-access", ValueType::Bool, "Puts the bucket into the path"),
    option("s3.access-key-id", ValueType::Text, "The access key for S3"),
    option("s3.secret-access-key", ValueType::Text, "The secret key for S3"),
    option("s3.session-token", ValueType::Text, "The session token for S3"),
    option("client.region", ValueType::Text, "The region of the buckets"),
    option("s3.access-key", ValueType::Text, "Another name of `s3.access-key-id`"),
    option("s3.secret-key", ValueType::Text, "Another name of `s3.secret-access-key`"),
    option("s3.region", ValueType::Text, "Another name of `client.region`"),
    option("cache-enabled", ValueType::Bool, NO_EFFECT),
    option("cache.expiration-interval-ms", ValueType::Text, NO_EFFECT),
    option("clients", ValueType::Number, NO_EFFECT),
    // Scripts copy it from Paimon's catalog, and Iceberg ignores it.
    option("metastore", ValueType::OneOf(&["hive"]), NO_EFFECT),
    option("io-impl", ValueType::Text, NO_EFFECT),
    option("property-version", ValueType::Number, NO_EFFECT),
    option("catalog-impl", ValueType::Text, "Instead of `catalog-type`: Iceberg's class for it"),
    option(BASE_NAMESPACE, ValueType::Text, "The namespace above the databases of a Hadoop catalog"),
];

const CATALOG_OPTIONS: &[OptionSpec] = &[
    option("type", ValueType::Text, "The name of the connector"),
    option("default-database", ValueType::Text, "The database that `USE CATALOG` selects"),
];

const STARTING_STRATEGIES: &[&str] = &[
    "TABLE_SCAN_THEN_INCREMENTAL",
    "INCREMENTAL_FROM_LATEST_SNAPSHOT",
    "INCREMENTAL_FROM_LATEST_SNAPSHOT_EXCLUSIVE",
    "INCREMENTAL_FROM_EARLIEST_SNAPSHOT",
    "INCREMENTAL_FROM_SNAPSHOT_ID",
    "INCREMENTAL_FROM_SNAPSHOT_TIMESTAMP",
];

const NEW_PROPERTY: &str = "A property of the table that the first insert creates";

/// The options that only a table has.
pub const TABLE_OPTIONS: &[OptionSpec] = &[
    option("connector", ValueType::Text, "The name of the connector"),
    option("catalog-name", ValueType::Text, NO_EFFECT),
    option(DATABASE, ValueType::Text, "The table in the catalog. Default: the SQL table's names"),
    option(TABLE, ValueType::Text, "The table in the catalog. Default: the SQL table's names"),
    option(TABLE_UUID, ValueType::Text, "Refuses another table of the same name. Default: set by a catalog"),
    option(
        "snapshot-id",
        ValueType::Number,
        "Reads an earlier snapshot with its schema. Times are epoch milliseconds",
    ),
    option(
        "as-of-timestamp",
        ValueType::Number,
        "Reads an earlier snapshot with its schema. Times are epoch milliseconds",
    ),
    option("branch", ValueType::Text, "Reads a branch, with the current schema. Default: `main`"),
    option("tag", ValueType::Text, "Reads an earlier snapshot with its schema. Times are epoch milliseconds"),
    option("streaming", ValueType::Bool, "[Follows new snapshots](#streams-of-snapshots). Default: `false`"),
    option(
        "monitor-interval",
        ValueType::Duration,
        "How often each subtask asks the catalog (Flink: 1 min). Default: `10 s`",
    ),
    option(
        "starting-strategy",
        ValueType::OneOf(STARTING_STRATEGIES),
        "Where a [stream](#streams-of-snapshots) starts. Default: `TABLE_SCAN_THEN_INCREMENTAL`",
    ),
    option(
        "start-snapshot-id",
        ValueType::Number,
        "Reads only the appends after this snapshot, also without `streaming`",
    ),
    option(
        "start-tag",
        ValueType::Text,
        "Reads only the appends after this snapshot, also without `streaming`",
    ),
    option(
        "end-snapshot-id",
        ValueType::Number,
        "A bounded scan reads only the appends up to this snapshot, by a stream's rules",
    ),
    option(
        "end-tag",
        ValueType::Text,
        "A bounded scan reads only the appends up to this snapshot, by a stream's rules",
    ),
    option(
        "start-snapshot-timestamp",
        ValueType::Number,
        "A stream starts with the first append at or after this time",
    ),
    option(
        "streaming-skip-delete-snapshots",
        ValueType::Bool,
        "A stream ignores such snapshots. Default: `false`",
    ),
    option(
        "streaming-skip-overwrite-snapshots",
        ValueType::Bool,
        "A stream ignores such snapshots. Default: `false`",
    ),
    option(
        UPSERT,
        ValueType::Bool,
        "Every row [replaces](#upserts) the row with its key. Default: the table's property",
    ),
    option(
        TARGET_FILE_BYTES,
        ValueType::Number,
        "The size of data files. Default: the table's property, or 512 MiB",
    ),
    option(IGNORE_MISSING_OUTPUT, ValueType::Bool, "Restores although a checkpoint's output cannot be found"),
    option(
        UPSERT_HINT,
        ValueType::Bool,
        "Every row [replaces](#upserts) the row with its key. Default: the table's property",
    ),
    option(
        "target-file-size-bytes",
        ValueType::Number,
        "The size of data files. Default: the table's property, or 512 MiB",
    ),
    option(
        "write-format",
        ValueType::OneOf(&["parquet"]),
        "The only format that is written. Default: `parquet`",
    ),
    option("format-version", ValueType::OneOf(&["2"]), NEW_PROPERTY),
    option("write.format.default", ValueType::OneOf(&["parquet"]), NEW_PROPERTY),
    option("write.parquet.compression-codec", ValueType::Text, NEW_PROPERTY),
    option("write.distribution-mode", ValueType::OneOf(&["none", "hash", "range"]), NEW_PROPERTY),
    option("write.metadata.delete-after-commit.enabled", ValueType::Bool, NEW_PROPERTY),
    option("write.metadata.previous-versions-max", ValueType::Number, NEW_PROPERTY),
    option("write.parquet.row-group-size-bytes", ValueType::Number, NEW_PROPERTY),
    option("write.parquet.page-size-bytes", ValueType::Number, NEW_PROPERTY),
    option("commit.retry.num-retries", ValueType::Number, NEW_PROPERTY),
    option("history.expire.max-snapshot-age-ms", ValueType::Number, NEW_PROPERTY),
    option("history.expire.min-snapshots-to-keep", ValueType::Number, NEW_PROPERTY),
    option(
        HIVE_ENGINE,
        ValueType::Bool,
        "A new table of a Hive catalog names Iceberg's storage handler. Default: `false`",
    ),
    option("sink.parallelism", ValueType::Number, NO_EFFECT),
    option("flink.max-continuous-empty-commits", ValueType::Number, NO_EFFECT),
    option("case-sensitive", ValueType::Bool, NO_EFFECT),
    option("include-column-stats", ValueType::Bool, NO_EFFECT),
    option("split-size", ValueType::Number, NO_EFFECT),
    option("split-lookback", ValueType::Number, NO_EFFECT),
    option("split-file-open-cost", ValueType::Number, NO_EFFECT),
    option("max-planning-snapshot-count", ValueType::Number, NO_EFFECT),
    option("max-allowed-planning-failures", ValueType::Text, NO_EFFECT),
    option("write-parallelism", ValueType::Number, NO_EFFECT),
    option("distribution-mode", ValueType::Text, NO_EFFECT),
    option("range-distribution-statistics-type", ValueType::Text, NO_EFFECT),
    option("range-distribution-sort-key-base-weight", ValueType::Text, NO_EFFECT),
    option("table-refresh-interval", ValueType::Duration, NO_EFFECT),
    option("uid-suffix", ValueType::Text, NO_EFFECT),
    option(
        "compression-codec",
        ValueType::OneOf(PARQUET_COMPRESSIONS),
        "The codec of data files. Default: the table's",
    ),
    option("compression-level", ValueType::Number, "The level of `gzip` or `zstd`"),
    option("compression-strategy", ValueType::Text, NO_EFFECT),
    refused("overwrite-enabled", "use INSERT OVERWRITE or INSERT INTO"),
    refused("limit", "use LIMIT"),
    refused("watermark-column", "declare a table with WATERMARK FOR"),
    refused("watermark-column-time-unit", "declare a table with WATERMARK FOR"),
];

/// The values of `catalog-type`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum CatalogType {
    Hive,
    Hadoop,
    Rest,
}

impl CatalogType {
    /// Reads `catalog-type` or `catalog-impl`. The default is `hive` as in Flink.
    pub fn of(given: TableOptions<'_>) -> Self {
        let name = given.text("catalog-type").map(str::to_ascii_lowercase);
        match name.as_deref().or(given.text("catalog-impl")) {
            Some("hadoop" | HADOOP_CLASS) => Self::Hadoop,
            Some("rest" | REST_CLASS) => Self::Rest,
            _ => Self::Hive,
        }
    }
}

/// A table's name within its catalog. Dots separate the levels of a nested database.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct TableName {
    pub database: String,
    pub table: String,
}

impl TableName {
    /// Refuses names that would lead out of their directory or their URL's path.
    pub fn new(database: &str, table: &str) -> Result<Self> {
        check_database_name(database)?;
        check_name(table, table)?;
        Ok(Self { database: database.to_owned(), table: table.to_owned() })
    }

    /// Returns the name of the Iceberg table that a SQL table stands for.
    pub fn of(table: &TableDescriptor) -> Result<Self> {
        let given = TableOptions(&table.options);
        Self::new(
            given.text(DATABASE).unwrap_or(&table.path.database),
            given.text(TABLE).unwrap_or(&table.path.table),
        )
    }
}

impl fmt::Display for TableName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}.{}", self.database, self.table)
    }
}

/// Checks each level of a database's name.
pub fn check_database_name(database: &str) -> Result<()> {
    database.split('.').try_for_each(|level| check_name(level, database))
}

fn check_name(part: &str, name: &str) -> Result<()> {
    let is_bad = |character: char| character == '/' || character.is_control();
    if matches!(part, "" | "." | "..") || part.trim() != part || part.contains(is_bad) {
        return Err(Error::Invalid(format!(
            "`{}` cannot name an Iceberg database or table",
            name.escape_debug()
        )));
    }
    Ok(())
}

/// Validates the options of `CREATE CATALOG`.
pub fn check_catalog(env: &Environment, options: &BTreeMap<String, String>) -> Result<()> {
    check_options(options, CATALOG_OPTIONS)?;
    check_connection(env, TableOptions(options))
}

/// Validates the options that a user can give a table.
pub fn check_table(env: &Environment, options: &BTreeMap<String, String>) -> Result<()> {
    check_options(options, TABLE_OPTIONS)?;
    let given = TableOptions(options);
    let is_streaming = given.is_set("streaming");
    let selectors = TIME_TRAVEL.into_iter().chain(ENDS).filter(|name| options.contains_key(*name));
    let mut selectors =
        selectors.chain((is_streaming && !options.contains_key("branch")).then_some("streaming"));
    let mut starts = STARTS.into_iter().filter(|name| options.contains_key(*name));
    if let Some((first, second)) = selectors.next().zip(selectors.next()).or(starts.next().zip(starts.next()))
    {
        return Err(Error::InvalidOption(format!("options `{first}` and `{second}` exclude each other")));
    }
    let start = ["start-snapshot-timestamp", "starting-strategy"]
        .into_iter()
        .find(|name| options.contains_key(*name));
    if let Some(name) = start.filter(|_| !is_streaming) {
        return Err(Error::InvalidOption(format!("option `{name}` needs `streaming` = `true`")));
    }
    check_connection(env, given)
}

/// Returns the option, if any, that makes a bounded scan read only the appends between two snapshots.
pub fn incremental_option(table: &TableDescriptor) -> Option<&'static str> {
    let given = TableOptions(&table.options);
    STARTS.into_iter().chain(ENDS).find(|name| given.contains_key(*name) && !given.is_set("streaming"))
}

/// Returns the option, if any, by which a scan reads other rows than the current ones.
pub fn snapshot_option(table: &TableDescriptor) -> Option<&'static str> {
    TIME_TRAVEL
        .into_iter()
        .find(|name| table.options.get(*name).is_some_and(|value| *name != "branch" || value != MAIN))
        .or_else(|| incremental_option(table))
}

/// Returns whether an option becomes a property of the table that the first insert creates.
pub fn is_property(option: &str) -> bool {
    ["write.", "commit.", "history.", "engine."].iter().any(|prefix| option.starts_with(prefix))
}

/// Applies a catalog's `table-default.*` and `table-override.*` to the properties of a new table.
pub fn add_catalog_properties(properties: &mut BTreeMap<String, String>, catalog: &BTreeMap<String, String>) {
    for (option, value) in catalog {
        if let Some(name) = option.strip_prefix(DEFAULT_PREFIX) {
            properties.entry(name.to_owned()).or_insert_with(|| value.clone());
        } else if let Some(name) = option.strip_prefix(OVERRIDE_PREFIX) {
            properties.insert(name.to_owned(), value.clone());
        }
    }
}

fn check_options(options: &BTreeMap<String, String>, own: &[OptionSpec]) -> Result<()> {
    let given = TableOptions(options);
    // First, because another kind of catalog has other options too.
    if let Some(class) = given.text("catalog-impl")
        && (given.contains_key("catalog-type") || ![HIVE_CLASS, HADOOP_CLASS, REST_CLASS].contains(&class))
    {
        return Err(Error::Unsupported(format!(
            "option `catalog-impl` = `{class}` is not supported here: set only `catalog-type`, to `hive`, \
             `hadoop` or `rest`; AWS Glue is a REST catalog"
        )));
    }
    let mut named = options.clone();
    let prefixes = [HEADER_PREFIX, DEFAULT_PREFIX, OVERRIDE_PREFIX, hadoop_conf_dir::PROPERTY_PREFIX];
    named.retain(|name, _| !prefixes.iter().any(|prefix| name.starts_with(prefix)));
    options::check(CONNECTOR, &named, &[own, CONNECTION_OPTIONS].concat())
}

fn check_connection(env: &Environment, given: TableOptions<'_>) -> Result<()> {
    s3::parse(given)?;
    hadoop_conf_dir::check(env, given)?;
    hadoop_conf_dir::check_properties(env, given)?;
    if given.contains_key(BASE_NAMESPACE) && CatalogType::of(given) != CatalogType::Hadoop {
        return Err(Error::Unsupported(format!(
            "option `{BASE_NAMESPACE}` is only for a Hadoop catalog; name the database in full, such as `a.b`"
        )));
    }
    match CatalogType::of(given) {
        CatalogType::Hadoop => env.check_path(given.required(CONNECTOR, "warehouse")?),
        CatalogType::Rest => given.required(CONNECTOR, "uri").map(drop),
        CatalogType::Hive => given.text("hive-conf-dir").map_or(Ok(()), |folder| env.check_path(folder)),
    }
}
