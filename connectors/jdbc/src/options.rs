//! Validates and parses the options of `jdbc` tables.

use thalweg_connector_core::{
    Environment,
    error::{Error, Result},
    guarantees::LossPolicy,
    lookup::KEYED_OPTIONS,
    options::{self, NO_EFFECT, OptionSpec, TableOptions, ValueType, option, refused},
};
use thalweg_database::buffer::FlushOptions;
use thalweg_graph::table::TableDescriptor;
use thalweg_plan::inferred_columns::{COPIES_ALL_ROWS, IS_COPIED, UNLISTED};

use crate::{
    driver::DriverError,
    session::{Database, PASSWORD_FILE, TIME_ZONE},
    sqoop::{self, Sqoop},
};

/// The value of the option `connector`, and of a catalog's `type`.
pub const CONNECTOR: &str = "jdbc";
/// The internal options with the one table that a CDC table of `sync_database` reads.
pub const SYNCED_SCHEMA: &str = "$synced-schema";
pub const SYNCED_TABLE: &str = "$synced-table";

const DRIVERS: &[&str] = &[
    "org.postgresql.Driver",
    "com.mysql.cj.jdbc.Driver",
    "com.mysql.jdbc.Driver",
    "org.mariadb.jdbc.Driver",
    "oracle.jdbc.OracleDriver",
    "oracle.jdbc.driver.OracleDriver",
];

/// The options that tables and catalogs share.
pub const CONNECTION_OPTIONS: &[OptionSpec] = &[
    option("username", ValueType::Text, "Overrides the login in the URL"),
    option("password", ValueType::Text, "Overrides the login in the URL"),
    option(
        "connection.max-retry-timeout",
        ValueType::Duration,
        "How long to retry connecting. Default: `1 min`",
    ),
    refused("compatible-mode", "it is for OceanBase, which this connector does not support"),
];

pub const OPTIONS: &[OptionSpec] = &[
    option("connector", ValueType::Text, "The name of the connector"),
    option("url", ValueType::Text, "The JDBC URL. Required"),
    option(
        "table-name",
        ValueType::Text,
        "`table` or `schema.table`. The database folds unquoted names. Required",
    ),
    option(QUERY, ValueType::Text, "A [query](#queries) to read instead of `table-name`"),
    option(
        PASSWORD_FILE,
        ValueType::Text,
        "A path or URL, of at most 4 KiB. JobManagers and workers read it for each connection",
    ),
    option(LAST_VALUE_COLUMN, ValueType::Text, "The column that grows with new rows"),
    option(LAST_VALUE_PATH, ValueType::Text, "A directory with the greatest value that was imported"),
    option(sqoop::TYPES, ValueType::OneOf(&["text", "avro"]), "Read values as Sqoop writes them to files"),
    option(sqoop::NULL_STRING, ValueType::Text, "The text of a NULL string"),
    option(sqoop::NULL_NON_STRING, ValueType::Text, "The text of any other NULL"),
    option(sqoop::DELIMS_REPLACEMENT, ValueType::Text, "Replaces Hive's delimiters in strings"),
    option("driver", ValueType::OneOf(DRIVERS), NO_EFFECT),
    option(
        "filter.handling.policy",
        ValueType::OneOf(&["always", "never"]),
        "`never` pushes no filter down. Default: `always`",
    ),
    option(COLUMN, ValueType::Text, "The column by which a scan is split"),
    option(COUNT, ValueType::Number, "The number of splits"),
    option(LOWER, ValueType::Text, "The start of the range that is split"),
    option(UPPER, ValueType::Text, "The end of the range that is split"),
    option(
        "scan.connections",
        ValueType::Number,
        "The most connections of a [PostgreSQL scan](#scans). Default: 1",
    ),
    option("scan.fetch-size", ValueType::Number, "Rows per batch, up to 8 MB. Default: 10000"),
    option("scan.auto-commit", ValueType::Bool, NO_EFFECT),
    option(
        "sink.delivery-guarantee",
        ValueType::OneOf(&["none", "at-least-once", "exactly-once"]),
        "`none` means the default. Default: `at-least-once`",
    ),
    option(CREATE_TABLE, ValueType::Bool, "[Creates a missing table](#creating-tables). Default: `false`"),
    option(
        RESET_AUTO_INCREMENT,
        ValueType::Bool,
        "`TRUNCATE TABLE` resets MySQL's `AUTO_INCREMENT`. It needs the privilege `ALTER`. Default: `false`",
    ),
    option(
        MAY_PUBLISH_STAGING,
        ValueType::Bool,
        "Lets PostgreSQL publish [staging tables](#exactly-once). Default: `false`",
    ),
    option(
        "sink.buffer-flush.max-rows",
        ValueType::Number,
        "Rows per flush (Flink: 100), up to 16 MB. Default: 5000",
    ),
    option("sink.buffer-flush.interval", ValueType::Duration, "`0 s` disables the timer. Default: `1 s`"),
    option(
        "sink.max-retries",
        ValueType::Number,
        "Retries after a connection failure or a deadlock. Default: 3",
    ),
    option("sink.parallelism", ValueType::Number, NO_EFFECT),
];

/// The internal option of a table that a stream reads with a watermark.
pub const HAS_WATERMARK: &str = "$has-watermark";
pub const MAY_PUBLISH_STAGING: &str = "sink.staging.allow-publication";
pub const QUERY: &str = "scan.query";
pub const CREATE_TABLE: &str = "sink.create-table";
pub const RESET_AUTO_INCREMENT: &str = "sink.reset-auto-increment";
pub const LAST_VALUE_COLUMN: &str = "scan.last-value.column";
pub const LAST_VALUE_PATH: &str = "scan.last-value.path";
const COLUMN: &str = "scan.partition.column";
const COUNT: &str = "scan.partition.num";
const LOWER: &str = "scan.partition.lower-bound";
const UPPER: &str = "scan.partition.upper-bound";

/// The most splits of a scan. Planning holds them all in memory.
const SPLITS_MAX: u64 = 1_000_000;

/// The default `scan.fetch-size`. Flink leaves it to the driver, which loads the whole table into memory.
const FETCH_ROWS: usize = 10_000;

/// The parsed options of a `jdbc` table.
#[derive(Clone)]
pub struct JdbcOptions {
    pub database: Database,
    /// The `table-name` option as written, or the declared name of a query's table.
    pub table: String,
    /// `scan.query` as an item of `FROM`.
    pub subquery: Option<String>,
    pub sqoop: Option<Sqoop>,
    pub creates_table: bool,
    pub resets_auto_increment: bool,
    /// `None` reads the table as a single split.
    pub partitions: Option<Partitions>,
    /// The most connections of a scan that has a single split.
    pub connections: usize,
    /// False if sorting a stream by its key would change the order of rows, which could make some late.
    pub may_sort_by_key: bool,
    pub is_inferred: bool,
    pub is_copied: bool,
    pub copies_all_rows: bool,
    pub loss: LossPolicy,
    pub pushes_filters: bool,
    /// The most rows in a batch of a scan.
    pub fetch_rows: usize,
    pub flush: FlushOptions,
    pub may_publish_staging: bool,
}

/// The `scan.partition.*` options: ranges of a column that are read in parallel.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Partitions {
    /// `None` is the first column of the primary key.
    pub column: Option<String>,
    /// The requested number of ranges.
    pub count: u64,
    /// The inclusive bounds, outside of which rows are not read. `None` reads all rows.
    pub bounds: Option<(i64, i64)>,
}

impl JdbcOptions {
    /// Validates and parses the table's options. Secrets stay as they are.
    pub fn of(table: &TableDescriptor) -> Result<Self> {
        let mut written = table.options.clone();
        written.retain(|name, _| {
            ![TIME_ZONE, HAS_WATERMARK, COPIES_ALL_ROWS, IS_COPIED, UNLISTED].contains(&name.as_str())
        });
        options::check(CONNECTOR, &written, &[OPTIONS, CONNECTION_OPTIONS, KEYED_OPTIONS].concat())?;
        let given = TableOptions(&table.options);
        check_combinations(given)?;
        let rows = |name: &str| given.value::<u64>(name).filter(|rows| *rows > 0).map(|rows| rows as usize);
        let default = FlushOptions::default();
        let interval = given.value("sink.buffer-flush.interval").or(default.interval);
        let database = Database::of(given.required(CONNECTOR, "url")?, &table.options)?;
        let subquery = subquery(given)?;
        let name = match subquery {
            Some(_) => table.path.table.clone(),
            None => given.required(CONNECTOR, "table-name")?.to_owned(),
        };
        Ok(Self {
            may_sort_by_key: subquery.is_none()
                && (database.dialect.always_sorts_streams() || !given.is_set(HAS_WATERMARK)),
            is_inferred: table.options.contains_key(IS_COPIED),
            loss: LossPolicy::of(table),
            is_copied: given.is_set(IS_COPIED),
            copies_all_rows: given.is_set(COPIES_ALL_ROWS),
            database,
            table: name,
            subquery,
            sqoop: Sqoop::of(given),
            creates_table: given.is_set(CREATE_TABLE),
            resets_auto_increment: given.is_set(RESET_AUTO_INCREMENT),
            partitions: partitions(given)?,
            connections: given.value::<u64>("scan.connections").map_or(1, |count| count.max(1) as usize),
            pushes_filters: !has_value(table, "filter.handling.policy", "never")
                && given.text(sqoop::TYPES).is_none(),
            fetch_rows: rows("scan.fetch-size").unwrap_or(FETCH_ROWS),
            flush: FlushOptions {
                max_rows: rows("sink.buffer-flush.max-rows").unwrap_or(default.max_rows),
                interval: interval.filter(|interval| !interval.is_zero()),
                max_retries: given.value("sink.max-retries").unwrap_or(default.max_retries),
                ..default
            },
            may_publish_staging: given.is_set(MAY_PUBLISH_STAGING),
        })
    }

    /// Parses the options to connect with them: decrypts the secrets, and checks the files that the URL
    /// names.
    pub fn revealed(env: &Environment, table: &TableDescriptor) -> Result<Self> {
        let table = env.keyring.revealed(table)?;
        let mut options = Self::of(&table)?;
        options.database.locate_password(env, &table.options)?;
        options.database.check_access(env).map(|()| options)
    }

    /// Returns the conversion of a request's error. `action` precedes the table's name, as "read table" does.
    pub fn failed(&self, action: &'static str) -> impl Fn(DriverError) -> Error + Copy {
        move |error| self.database.failed(action, &self.table, error)
    }
}

/// Returns whether `sink.delivery-guarantee` is `exactly-once`.
pub fn is_exactly_once(table: &TableDescriptor) -> bool {
    has_value(table, "sink.delivery-guarantee", "exactly-once")
}

/// Refuses the options that only the scan of a batch job follows.
pub fn refuse_batch_options(table: &TableDescriptor) -> Result<()> {
    match [sqoop::TYPES, LAST_VALUE_PATH].into_iter().find(|name| table.options.contains_key(*name)) {
        Some(name) => Err(Error::InvalidOption(format!(
            "option `{name}` is for the scans of batch jobs: remove it for a stream or a lookup"
        ))),
        None => Ok(()),
    }
}

fn check_combinations(given: TableOptions<'_>) -> Result<()> {
    for (name, other) in [("table-name", QUERY), ("password", PASSWORD_FILE), (sqoop::TYPES, LAST_VALUE_PATH)]
    {
        if given.text(name).is_some() && given.text(other).is_some() {
            return Err(Error::InvalidOption(format!(
                "options `{name}` and `{other}` are both set: remove one"
            )));
        }
    }
    check_needed(
        given,
        &[
            (LAST_VALUE_COLUMN, LAST_VALUE_PATH),
            (LAST_VALUE_PATH, LAST_VALUE_COLUMN),
            // A query cannot be written, so converted values never get back into the database.
            (sqoop::TYPES, QUERY),
            (sqoop::NULL_STRING, sqoop::TYPES),
            (sqoop::NULL_NON_STRING, sqoop::TYPES),
            (sqoop::DELIMS_REPLACEMENT, sqoop::TYPES),
        ],
    )
}

/// Fails if the first option of a pair is set without the second.
fn check_needed(given: TableOptions<'_>, pairs: &[(&str, &str)]) -> Result<()> {
    for (name, needed) in pairs {
        if given.text(name).is_some() && given.text(needed).is_none() {
            return Err(Error::InvalidOption(format!("option `{needed}` is missing: `{name}` needs it")));
        }
    }
    Ok(())
}

fn has_value(table: &TableDescriptor, name: &str, value: &str) -> bool {
    table.options.get(name).is_some_and(|given| given.eq_ignore_ascii_case(value))
}

fn subquery(given: TableOptions<'_>) -> Result<Option<String>> {
    let Some(query) = given.text(QUERY) else { return Ok(None) };
    // Sqoop puts a split's range at `$CONDITIONS`. Here the range applies to the query's result.
    let query = query.trim().trim_end_matches(';').replace("$CONDITIONS", "(1 = 1)");
    if query.is_empty() {
        return Err(Error::InvalidOption(format!("option `{QUERY}` is empty: expected a SELECT statement")));
    }
    // The query may end in a comment.
    Ok(Some(format!("({query}\n) thalweg_query")))
}

fn partitions(given: TableOptions<'_>) -> Result<Option<Partitions>> {
    check_needed(given, &[(COLUMN, COUNT), (LOWER, UPPER), (UPPER, LOWER), (LOWER, COLUMN)])?;
    let bound = |name: &str| {
        let parse = |text: &str| {
            text.trim().parse::<i64>().map_err(|_| {
                Error::InvalidOption(format!("option `{name}` cannot be `{text}`: expected an integer"))
            })
        };
        given.text(name).map(parse).transpose()
    };
    let bounds = bound(LOWER)?.zip(bound(UPPER)?);
    if let Some((lower, upper)) = bounds.filter(|(lower, upper)| lower > upper) {
        return Err(Error::InvalidOption(format!("`{LOWER}` = {lower} is above `{UPPER}` = {upper}")));
    }
    let count = given.value::<u64>(COUNT);
    // There are never more splits than values within the bounds.
    let values = bounds.map_or(u64::MAX, |(lower, upper)| upper.abs_diff(lower).saturating_add(1));
    if let Some(count) = count.filter(|count| values.min(*count) > SPLITS_MAX) {
        return Err(Error::InvalidOption(format!(
            "option `{COUNT}` cannot be `{count}`: expected at most {SPLITS_MAX}"
        )));
    }
    let column = given.text(COLUMN).map(str::to_owned);
    Ok(count.map(|count| Partitions { column, count: count.max(1), bounds }))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_number_of_partitions_is_required() {
        let parsed = |names: &[&str]| {
            let options = names.iter().map(|name| ((*name).to_owned(), "1".to_owned())).collect();
            partitions(TableOptions(&options)).map_err(|error| error.to_string())
        };
        assert_eq!(parsed(&[]), Ok(None));
        let too_many = [(COUNT.to_owned(), u64::MAX.to_string())].into();
        assert!(partitions(TableOptions(&too_many)).unwrap_err().to_string().contains("at most"));
        assert_eq!(parsed(&[COUNT]), Ok(Some(Partitions { column: None, count: 1, bounds: None })));
        assert_eq!(parsed(&[COUNT, COLUMN, LOWER, UPPER]).unwrap().unwrap().bounds, Some((1, 1)));
        for (names, missing) in
            [(&[COLUMN][..], COUNT), (&[COUNT, COLUMN, UPPER], LOWER), (&[COUNT, LOWER, UPPER], COLUMN)]
        {
            assert!(parsed(names).unwrap_err().contains(&format!("`{missing}` is missing")), "{names:?}");
        }
    }
}
