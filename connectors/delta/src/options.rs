//! Validates and parses the options of `delta` tables.

use arrow::compute::kernels::cast_utils::string_to_datetime;
use chrono::Utc;
use thalweg_connector_core::{
    error::{Error, Result},
    lookup::FULL_CACHE_OPTIONS,
    options::{self, OptionSpec, TableOptions, ValueType, option},
};
use thalweg_formats::{
    options::{PARQUET_COMPRESSIONS, SESSION_ZONE},
    scalar::with_seconds,
};
use thalweg_graph::{options::MemorySize, table::TableDescriptor};

const CONNECTOR: &str = "delta";
const VERSION_AS_OF: &str = "versionAsOf";
const TIMESTAMP_AS_OF: &str = "timestampAsOf";
const NO_OTHER_ENGINE: &str = "sink.s3.no-other-engine";
/// The version that planning has chosen. A scan reads this version, and an overwrite looks for later
/// conflicts.
pub const PINNED_VERSION: &str = "$version";

pub const OPTIONS: &[OptionSpec] = &[
    option("connector", ValueType::Text, "The name of the connector"),
    option("path", ValueType::Text, "The directory that holds `_delta_log`. Required"),
    option(VERSION_AS_OF, ValueType::Number, "The version to read. Default: the newest"),
    option(
        TIMESTAMP_AS_OF,
        ValueType::Text,
        "Reads the newest version at this time, such as `2024-01-31 12:00:00+01:00`. The offset is optional \
         if the session's zone is UTC. Default: none",
    ),
    option(
        NO_OTHER_ENGINE,
        ValueType::Bool,
        "Must be `true` to write [on S3](#writing-on-s3). Default: `false`",
    ),
    option(
        "sink.rolling-policy.file-size",
        ValueType::Size,
        "The size at which a file is closed. Default: `128mb`",
    ),
    option(
        "parquet.compression",
        ValueType::OneOf(PARQUET_COMPRESSIONS),
        "The [codec](formats.md#parquet) for written files. Default: `snappy`",
    ),
    option("parquet.block.size", ValueType::Size, "Maximum size of a row group. Default: `64mb`"),
];

/// Which version of a table is read.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum AsOf {
    Latest,
    Version(u64),
    TimeMs(i64),
}

/// The parsed options of a `delta` table.
#[derive(Debug, Clone)]
pub struct DeltaOptions {
    pub path: String,
    /// The version that `versionAsOf` or `timestampAsOf` selects.
    pub as_of: AsOf,
    /// Whether `timestampAsOf` names no zone, and was read as UTC.
    pub assumes_utc: bool,
    pub pinned_version: Option<u64>,
    pub target_file_bytes: u64,
    no_other_engine: bool,
}

impl DeltaOptions {
    pub fn of(table: &TableDescriptor) -> Result<Self> {
        let given = TableOptions(&table.options);
        let mut of_user = table.options.clone();
        of_user.retain(|name, _| !name.starts_with('$') && name != SESSION_ZONE.name);
        options::check(CONNECTOR, &of_user, &[OPTIONS, FULL_CACHE_OPTIONS].concat())?;
        let time = given.text(TIMESTAMP_AS_OF);
        let as_of = match (given.value(VERSION_AS_OF), time) {
            (None, None) => AsOf::Latest,
            (Some(version), None) => AsOf::Version(version),
            (None, Some(time)) => AsOf::TimeMs(time_ms(time)?),
            (Some(_), Some(_)) => {
                let message =
                    format!("options `{VERSION_AS_OF}` and `{TIMESTAMP_AS_OF}` exclude each other; set one");
                return Err(Error::InvalidOption(message));
            }
        };
        let is_local =
            |time: &str| time.bytes().skip("2024-01-02 ".len()).all(|byte| b"0123456789:.".contains(&byte));
        let MemorySize(bytes) = given.value("sink.rolling-policy.file-size").unwrap_or(MemorySize(128 << 20));
        Ok(Self {
            path: given.required(CONNECTOR, "path")?.to_owned(),
            as_of,
            assumes_utc: time.is_some_and(is_local),
            pinned_version: given.value(PINNED_VERSION),
            target_file_bytes: bytes.max(1),
            no_other_engine: given.is_set(NO_OTHER_ENGINE),
        })
    }

    /// Returns the version that a scan reads.
    pub fn read_as_of(&self) -> AsOf {
        self.pinned_version.map_or(self.as_of, AsOf::Version)
    }

    /// Returns the version that `FOR SYSTEM_TIME AS OF` selects.
    pub fn as_of_time(&self, time_ms: i64) -> Result<AsOf> {
        match self.as_of {
            AsOf::Latest => Ok(AsOf::TimeMs(time_ms)),
            _ => Err(Error::InvalidOption(format!(
                "FOR SYSTEM_TIME AS OF excludes the options `{VERSION_AS_OF}` and `{TIMESTAMP_AS_OF}`; use \
                 one of the three"
            ))),
        }
    }

    /// Fails if the options do not allow a job to write the table.
    pub fn check_writable(&self) -> Result<()> {
        let refuse = |reason: String| {
            Err(Error::InvalidOption(format!("cannot write the Delta table `{}`: {reason}", self.path)))
        };
        if self.as_of != AsOf::Latest {
            return refuse(format!(
                "its options select an earlier version; remove `{VERSION_AS_OF}` and `{TIMESTAMP_AS_OF}`"
            ));
        }
        // Spark's log store for S3 tests that a version is absent, and then puts it without a condition. A
        // job cannot detect the loss, because that put may arrive after the job has ended.
        let is_on_s3 = matches!(self.path.trim().split_once("://"), Some(("s3" | "s3a", _)));
        if is_on_s3 && !self.no_other_engine {
            return refuse(format!(
                "on S3, Spark can replace a commit that this job makes at the same moment, and its rows \
                 are lost; set `{NO_OTHER_ENGINE}` to `true` if only Thalweg writes the table while this \
                 job runs"
            ));
        }
        Ok(())
    }
}

fn time_ms(text: &str) -> Result<i64> {
    string_to_datetime(&Utc, &with_seconds(text)).map(|time| time.timestamp_millis()).map_err(|_| {
        Error::InvalidOption(format!(
            "option `{TIMESTAMP_AS_OF}` cannot be `{text}`: expected a time such as `2024-01-31 \
             12:00:00+01:00`"
        ))
    })
}
