//! Validates and parses the options of `jdbc` tables.

use std::time::Duration;

use thalweg_connector_core::{
    error::{Error, Result},
    lookup::KEYED_OPTIONS,
    options::{self, NO_EFFECT, OptionSpec, TableOptions, ValueType, option},
};
use thalweg_graph::table::TableDescriptor;

use crate::url::JdbcUrl;

/// The value of the `connector` option.
pub const CONNECTOR: &str = "jdbc";

pub const OPTIONS: &[OptionSpec] = &[
    option("connector", ValueType::Text, "The name of the connector"),
    option("url", ValueType::Text, "`jdbc:postgresql://host:port/database`"),
    option("table-name", ValueType::Text, "`table` or `schema.table`"),
    option("username", ValueType::Text, "Overrides the user in the URL"),
    option("password", ValueType::Text, "Overrides the password in the URL"),
    option("driver", ValueType::OneOf(&["org.postgresql.Driver"]), NO_EFFECT),
    option("connection.max-retry-timeout", ValueType::Duration, "How long to retry connecting"),
    option("scan.partition.column", ValueType::Text, "The column by which a scan is split"),
    option("scan.partition.num", ValueType::Number, "The number of splits"),
    option("scan.partition.lower-bound", ValueType::Text, "The start of the range that is split"),
    option("scan.partition.upper-bound", ValueType::Text, "The end of the range that is split"),
    option("scan.fetch-size", ValueType::Number, "Rows fetched and held in memory at a time"),
    option("scan.auto-commit", ValueType::Bool, NO_EFFECT),
    option("sink.buffer-flush.max-rows", ValueType::Number, "Buffered rows that trigger a flush"),
    option("sink.buffer-flush.interval", ValueType::Duration, "The longest time in the buffer"),
    option("sink.max-retries", ValueType::Number, "Retries after a connection failure or a conflict"),
    option("sink.parallelism", ValueType::Number, NO_EFFECT),
];

/// The default value of `connection.max-retry-timeout`.
const RETRY_TIMEOUT: Duration = Duration::from_secs(60);

/// The default `scan.fetch-size`. Flink leaves it to the driver, which loads the whole table into memory.
const FETCH_ROWS: u64 = 10_000;

/// The default `sink.buffer-flush.max-rows`. Flink's is 100, but it runs one statement per row.
const FLUSH_ROWS: u64 = 5_000;

/// The default value of `sink.buffer-flush.interval`.
const FLUSH_INTERVAL: Duration = Duration::from_secs(1);

/// The default value of `sink.max-retries`.
const SINK_RETRIES: u64 = 3;

/// The parsed options of a `jdbc` table.
#[derive(Debug, Clone)]
pub struct JdbcOptions {
    /// The parsed `url`, with `username` and `password` applied.
    pub url: JdbcUrl,
    /// The `table-name` option as written.
    pub table: String,
    /// How long to retry connecting (`connection.max-retry-timeout`).
    pub retry_timeout: Duration,
    /// `None` reads the table as a single split.
    pub partitions: Option<Partitions>,
    /// The number of rows per cursor fetch.
    pub fetch_rows: i32,
    /// The sink flushes once it has buffered this many rows.
    pub flush_rows: usize,
    /// The longest time a row stays buffered. `None` disables the timer.
    pub flush_interval: Option<Duration>,
    /// How many times a failed flush is retried.
    pub sink_retries: u64,
}

/// The `scan.partition.*` options: ranges of a column that are read in parallel. Rows outside the bounds are
/// not read.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Partitions {
    /// The name of an integer column.
    pub column: String,
    /// The requested number of ranges.
    pub count: u64,
    /// The lower bound, inclusive.
    pub lower: i64,
    /// The upper bound, inclusive.
    pub upper: i64,
}

impl JdbcOptions {
    /// Validates and parses the table's options.
    pub fn of(table: &TableDescriptor) -> Result<Self> {
        let known: Vec<OptionSpec> = OPTIONS.iter().chain(KEYED_OPTIONS).copied().collect();
        options::check(CONNECTOR, &table.options, &known)?;
        let given = TableOptions(&table.options);
        let mut url: JdbcUrl = given.required(CONNECTOR, "url")?.parse()?;
        if let Some(user) = given.text("username") {
            url.user = Some(user.to_owned());
        }
        if let Some(password) = given.text("password") {
            url.password = Some(password.to_owned());
        }
        let rows = |name: &str, default: u64| given.value(name).filter(|rows| *rows > 0).unwrap_or(default);
        let interval = given.value("sink.buffer-flush.interval").unwrap_or(FLUSH_INTERVAL);
        Ok(Self {
            url,
            table: given.required(CONNECTOR, "table-name")?.to_owned(),
            retry_timeout: given.value("connection.max-retry-timeout").unwrap_or(RETRY_TIMEOUT),
            partitions: partitions(given)?,
            fetch_rows: i32::try_from(rows("scan.fetch-size", FETCH_ROWS)).unwrap_or(i32::MAX),
            flush_rows: rows("sink.buffer-flush.max-rows", FLUSH_ROWS) as usize,
            flush_interval: Some(interval).filter(|interval| !interval.is_zero()),
            sink_retries: given.value("sink.max-retries").unwrap_or(SINK_RETRIES),
        })
    }
}

/// Parses the four `scan.partition.*` options, which must be set together or not at all.
fn partitions(given: TableOptions<'_>) -> Result<Option<Partitions>> {
    const NAMES: [&str; 4] = [
        "scan.partition.column",
        "scan.partition.num",
        "scan.partition.lower-bound",
        "scan.partition.upper-bound",
    ];
    if NAMES.iter().all(|name| given.text(name).is_none()) {
        return Ok(None);
    }
    if let Some(missing) = NAMES.iter().find(|name| given.text(name).is_none()) {
        return Err(Error::InvalidOption(format!(
            "option `{missing}` is missing: `{}` must be set together",
            NAMES.join("`, `")
        )));
    }
    let bound = |name: &str| {
        let text = given.text(name).unwrap_or_default();
        text.trim().parse::<i64>().map_err(|_| {
            Error::InvalidOption(format!("option `{name}` cannot be `{text}`: expected an integer"))
        })
    };
    let (lower, upper) = (bound(NAMES[2])?, bound(NAMES[3])?);
    if lower > upper {
        return Err(Error::InvalidOption(format!(
            "`{}` = {lower} is above `{}` = {upper}",
            NAMES[2], NAMES[3]
        )));
    }
    let count = given.value(NAMES[1]).unwrap_or(1).max(1);
    Ok(Some(Partitions { column: given.text(NAMES[0]).unwrap_or_default().to_owned(), count, lower, upper }))
}

impl Partitions {
    /// Returns the inclusive bounds of each range. There are never more ranges than values.
    pub fn ranges(&self) -> Vec<(i64, i64)> {
        let values = i128::from(self.upper) - i128::from(self.lower) + 1;
        let count = i128::from(self.count).min(values);
        let begin = |range: i128| i128::from(self.lower) + values * range / count;
        // The casts are lossless, because both values lie between the `i64` bounds.
        (0..count).map(|range| (begin(range) as i64, (begin(range + 1) - 1) as i64)).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn ranges(lower: i64, upper: i64, count: u64) -> Vec<(i64, i64)> {
        Partitions { column: "id".to_owned(), count, lower, upper }.ranges()
    }

    #[test]
    fn ranges_cover_all_values_once() {
        assert_eq!(ranges(1, 10, 3), [(1, 3), (4, 6), (7, 10)]);
        assert_eq!(ranges(-1, 0, 5), [(-1, -1), (0, 0)]);
        assert_eq!(ranges(i64::MIN, i64::MAX, 2), [(i64::MIN, -1), (0, i64::MAX)]);
    }
}
