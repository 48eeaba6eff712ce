//! Validates and parses the options of `filesystem` tables.

use std::time::Duration;

use thalweg_connector_core::{
    error::{Error, Result},
    lookup::FULL_CACHE_OPTIONS,
    options::{self, NO_EFFECT, OptionSpec, TableOptions, ValueType, option, refused},
};
use thalweg_formats::{
    FileFormat, csv, malformed,
    options::{HIVE_ROW_TYPE, HIVE_SERDE},
};
use thalweg_graph::{options::MemorySize, table::TableDescriptor};
use thalweg_plan::connect::INFERRED_COLUMNS;

use crate::partition_time::{PartitionTime, WATERMARK_ZONE};

const CONNECTOR: &str = "filesystem";

/// The default rollover interval. Flink's default of 30 minutes produces fewer files, but leaves users
/// wondering where their rows are.
const ROLLOVER_INTERVAL: Duration = Duration::from_secs(60);

pub const OPTIONS: &[OptionSpec] = &[
    option("connector", ValueType::Text, "The name of the connector"),
    option("path", ValueType::Text, "A file, directory or glob pattern. Required"),
    option("format", ValueType::Text, "A [format](formats.md) for files. Required"),
    option(
        "partition.default-name",
        ValueType::Text,
        "The partition value for NULL. Default: `__DEFAULT_PARTITION__`",
    ),
    option(
        "sink.rolling-policy.file-size",
        ValueType::Size,
        "The size at which a file is closed. Default: `128MB`",
    ),
    option(
        "sink.rolling-policy.rollover-interval",
        ValueType::Duration,
        "The age at which [streamed rows](#streaming-writes) are committed (Flink: 30 min). Default: `1 min`",
    ),
    option(
        "sink.rolling-policy.inactivity-interval",
        ValueType::Duration,
        "Commits a partition that gets no rows for this long",
    ),
    option("sink.rolling-policy.check-interval", ValueType::Duration, NO_EFFECT),
    option("sink.partition-commit.policy.kind", ValueType::Text, "Only `success-file` is supported"),
    option(
        "sink.partition-commit.success-file.name",
        ValueType::Text,
        "Must start with `_` or `.`. Default: `_SUCCESS`",
    ),
    option(
        "sink.partition-commit.trigger",
        ValueType::OneOf(&["process-time", "partition-time"]),
        "The clock by which a partition is complete. Default: `process-time`",
    ),
    option("sink.partition-commit.delay", ValueType::Duration, "Added to the trigger's time. Default: `0 s`"),
    option(
        WATERMARK_ZONE,
        ValueType::Text,
        "The zone of the partition's time, for a watermark on `TIMESTAMP_LTZ`. Default: `UTC`",
    ),
    HIVE_SERDE,
    HIVE_ROW_TYPE,
    option("sink.shuffle-by-partition.enable", ValueType::Bool, NO_EFFECT),
    option("sink.parallelism", ValueType::Number, NO_EFFECT),
    option("auto-compaction", ValueType::Bool, NO_EFFECT),
    option("compaction.file-size", ValueType::Size, NO_EFFECT),
    option("scan.parallelism", ValueType::Number, "Subtasks that read a watched directory"),
    option(
        malformed::OPTION,
        ValueType::OneOf(&["fail", "skip", "dead-letter"]),
        "`skip` and `dead-letter` go on after [bad records and files](bad-files.md). Default: `fail`, or \
         `skip` with `ignore-parse-errors`",
    ),
    option(
        INFERRED_COLUMNS,
        ValueType::Bool,
        "[Checks values against inferred types](text-formats.md#inferred-columns). Default: `true` if \
         inferred",
    ),
    option(
        "scan.ignore-missing-path",
        ValueType::Bool,
        "Reads a missing path as empty. On for a table that the same batch `INSERT` writes. Default: `false`",
    ),
    option("scan.dead-letter.path", ValueType::Text, "The directory for dead letters"),
    option(
        "source.monitor-interval",
        ValueType::Duration,
        "How often to [look for new files](#watching-a-directory)",
    ),
    option("source.report-statistics", ValueType::OneOf(&["NONE", "ALL"]), NO_EFFECT),
    refused("source.path.regex-pattern", "write a pattern such as `/data/*.csv` into `path`"),
    option(
        "partition.time-extractor.kind",
        ValueType::OneOf(&["default"]),
        "How a partition's time is found",
    ),
    refused("partition.time-extractor.class", "classes cannot be loaded"),
    option(
        "partition.time-extractor.timestamp-pattern",
        ValueType::Text,
        "Builds the partition's time. Default: first partition column",
    ),
    option(
        "partition.time-extractor.timestamp-formatter",
        ValueType::Text,
        "A Java date pattern. Default: `yyyy-MM-dd HH:mm:ss` or `yyyy-MM-dd`",
    ),
];

/// The parsed options of a `filesystem` table.
#[derive(Debug, Clone)]
pub struct FilesystemOptions {
    /// The `path` option as written, not yet resolved.
    pub path: String,
    pub format: FileFormat,
    /// The value that represents NULL in a partition directory's name.
    pub default_partition_name: String,
    /// The size at which the sink rolls to a new file.
    pub target_file_bytes: u64,
    /// The age at which a streaming job commits rows even if they do not fill a file.
    pub rollover_interval: Duration,
    /// The time without new rows after which it commits those of a partition.
    pub inactivity_interval: Option<Duration>,
    /// How often to list the directory for new files. `None` makes the table bounded.
    pub monitor_interval: Option<Duration>,
    /// Whether a scan goes on after records and files that it cannot decode.
    pub skips_malformed: bool,
    /// The directory that receives what a scan skips, as written.
    pub dead_letter_path: Option<String>,
    /// The name of the success file, if the `success-file` policy is enabled.
    pub success_file: Option<String>,
    pub partition_commit: PartitionCommit,
}

/// The partition commit trigger, which decides when a streaming job has completed a partition.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PartitionCommit {
    /// For the `partition-time` trigger, extracts the time that the watermark is compared with. `None`
    /// selects `process-time`, which counts from the arrival of the partition's first row.
    pub time: Option<PartitionTime>,
    /// How long after that time the partition is complete.
    pub delay: Duration,
}

impl FilesystemOptions {
    /// Validates and parses the table's options, including those of its format.
    pub fn of(table: &TableDescriptor) -> Result<Self> {
        let given = TableOptions(&table.options);
        let path = given.required(CONNECTOR, "path")?.to_owned();
        let format = FileFormat::parse(given.required(CONNECTOR, "format")?)?;
        let formats =
            thalweg_formats::options::of(format).iter().chain(thalweg_formats::options::of_values(given));
        let known: Vec<OptionSpec> =
            OPTIONS.iter().chain(FULL_CACHE_OPTIONS).chain(formats).copied().collect();
        options::check(CONNECTOR, given.0, &known)?;
        csv::check_notation(given)?;
        let MemorySize(target_file_bytes) =
            given.value("sink.rolling-policy.file-size").unwrap_or(MemorySize(128 << 20));
        let default_partition_name = given
            .text("partition.default-name")
            .filter(|name| !name.is_empty())
            .unwrap_or("__DEFAULT_PARTITION__");
        Ok(Self {
            partition_commit: partition_commit(table, given, default_partition_name)?,
            path,
            format,
            default_partition_name: default_partition_name.to_owned(),
            target_file_bytes: target_file_bytes.max(1),
            rollover_interval: given
                .value("sink.rolling-policy.rollover-interval")
                .unwrap_or(ROLLOVER_INTERVAL),
            inactivity_interval: given.value("sink.rolling-policy.inactivity-interval"),
            monitor_interval: monitor_interval(given)?,
            skips_malformed: malformed::is_tolerated(format, given),
            dead_letter_path: dead_letter_path(given)?,
            success_file: success_file(given)?,
        })
    }
}

fn partition_commit(
    table: &TableDescriptor,
    given: TableOptions<'_>,
    default_name: &str,
) -> Result<PartitionCommit> {
    let by_time = given
        .text("sink.partition-commit.trigger")
        .is_some_and(|trigger| trigger.eq_ignore_ascii_case("partition-time"));
    let time = by_time.then(|| PartitionTime::of(table, given, default_name)).transpose()?;
    let delay = given.value("sink.partition-commit.delay").unwrap_or_default();
    Ok(PartitionCommit { time, delay })
}

fn monitor_interval(given: TableOptions<'_>) -> Result<Option<Duration>> {
    match given.value("source.monitor-interval") {
        Some(Duration::ZERO) => Err(Error::InvalidOption(
            "option `source.monitor-interval` cannot be 0: expected a listing interval such as `10 s`; \
             omit the option to read the existing files once"
                .to_owned(),
        )),
        interval => Ok(interval),
    }
}

fn dead_letter_path(given: TableOptions<'_>) -> Result<Option<String>> {
    let is_wanted =
        given.text(malformed::OPTION).is_some_and(|policy| policy.eq_ignore_ascii_case("dead-letter"));
    match (is_wanted, given.text("scan.dead-letter.path").filter(|path| !path.trim().is_empty())) {
        (true, None) => Err(Error::InvalidOption(
            "`scan.malformed-records` = `dead-letter` needs `scan.dead-letter.path`: the directory they are \
             written to"
                .to_owned(),
        )),
        (false, Some(_)) => Err(Error::InvalidOption(
            "`scan.dead-letter.path` needs `scan.malformed-records` = `dead-letter`".to_owned(),
        )),
        (_, path) => Ok(path.map(str::to_owned)),
    }
}

fn success_file(given: TableOptions<'_>) -> Result<Option<String>> {
    let mut wanted = false;
    for kind in given.text("sink.partition-commit.policy.kind").unwrap_or_default().split(',') {
        match kind.trim() {
            "" => {}
            "success-file" => wanted = true,
            kind @ ("metastore" | "custom") => {
                return Err(Error::Unsupported(format!(
                    "`sink.partition-commit.policy.kind` = `{kind}` is not supported; use `success-file`"
                )));
            }
            other => {
                return Err(Error::InvalidOption(format!(
                    "option `sink.partition-commit.policy.kind` cannot be `{other}`: expected `success-file`"
                )));
            }
        }
    }
    let name = given.text("sink.partition-commit.success-file.name").unwrap_or("_SUCCESS");
    if !name.starts_with(['_', '.']) || name.contains('/') {
        return Err(Error::InvalidOption(format!(
            "option `sink.partition-commit.success-file.name` cannot be `{name}`: expected a file name that begins \
             with `_` or `.`, so that it is not read as data"
        )));
    }
    Ok(wanted.then(|| name.to_owned()))
}
