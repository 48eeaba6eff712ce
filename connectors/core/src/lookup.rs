//! The connector side of lookup joins, and the `lookup.*` options.
//!
//! A [`LookupSource`] returns the whole table, which the join caches and reloads periodically. A
//! [`KeyedSource`] returns the rows of given keys, which the join may keep in a partial cache.

use std::{sync::Arc, time::Duration};

use arrow::array::{ArrayRef, RecordBatch};
use async_trait::async_trait;
use datafusion::{
    catalog::{Session, TableProvider},
    execution::TaskContext,
    physical_plan::collect,
};
use thalweg_graph::table::TableDescriptor;
use thalweg_plan::connect::LookupKind;

use crate::{
    error::{Error, Result},
    options::{OptionSpec, TableOptions, ValueType, option, refused},
};

/// The lookup options of connectors that can only load the whole table.
pub const FULL_CACHE_OPTIONS: &[OptionSpec] = &[
    option(
        "lookup.cache",
        ValueType::OneOf(&["NONE", "PARTIAL", "FULL"]),
        "Whether to cache recently used keys or the whole table",
    ),
    option("lookup.max-retries", ValueType::Number, "Retries of a failed load or request"),
    option(
        "lookup.full-cache.reload-strategy",
        ValueType::OneOf(&["PERIODIC", "TIMED"]),
        "Only `PERIODIC` is supported",
    ),
    option("lookup.full-cache.periodic-reload.interval", ValueType::Duration, "The time between reloads"),
    option(
        "lookup.full-cache.periodic-reload.schedule-mode",
        ValueType::OneOf(&["FIXED_DELAY", "FIXED_RATE"]),
        "Whether the interval counts from a load's end or start",
    ),
    refused("lookup.full-cache.timed-reload.iso-time", PERIODIC_ONLY),
    refused("lookup.full-cache.timed-reload.interval-in-days", PERIODIC_ONLY),
    refused("lookup.partial-cache.expire-after-access", FULL_ONLY),
    refused("lookup.partial-cache.expire-after-write", FULL_ONLY),
    refused("lookup.partial-cache.cache-missing-key", FULL_ONLY),
    refused("lookup.partial-cache.max-rows", FULL_ONLY),
];

/// The lookup options of connectors that can fetch rows by key.
pub const KEYED_OPTIONS: &[OptionSpec] = &[
    option(
        "lookup.cache",
        ValueType::OneOf(&["NONE", "PARTIAL", "FULL"]),
        "`PARTIAL` caches recently used keys while there is memory. Default: `NONE`",
    ),
    option("lookup.max-retries", ValueType::Number, "Retries of a failed load or request"),
    option(
        "lookup.partial-cache.max-rows",
        ValueType::Number,
        "The cache size per subtask (Flink: no limit). Default: 100000",
    ),
    option(
        "lookup.partial-cache.expire-after-write",
        ValueType::Duration,
        "The maximum age of an entry. Default: never",
    ),
    option(
        "lookup.partial-cache.expire-after-access",
        ValueType::Duration,
        "The maximum idle time of an entry. Default: never",
    ),
    option(
        "lookup.partial-cache.cache-missing-key",
        ValueType::Bool,
        "Cache keys that have no rows. Default: `true`",
    ),
    // The legacy names, deprecated in Flink 1.16.
    option("lookup.cache.max-rows", ValueType::Number, "The cache size per subtask"),
    option("lookup.cache.ttl", ValueType::Duration, "The maximum age of an entry"),
    option("lookup.cache.caching-missing-key", ValueType::Bool, "Cache keys that have no rows"),
    option(
        "lookup.full-cache.reload-strategy",
        ValueType::OneOf(&["PERIODIC", "TIMED"]),
        "Only `PERIODIC` is supported",
    ),
    option("lookup.full-cache.periodic-reload.interval", ValueType::Duration, "The time between reloads"),
    option(
        "lookup.full-cache.periodic-reload.schedule-mode",
        ValueType::OneOf(&["FIXED_DELAY", "FIXED_RATE"]),
        "Whether the interval counts from a load's end or start",
    ),
    refused("lookup.full-cache.timed-reload.iso-time", PERIODIC_ONLY),
    refused("lookup.full-cache.timed-reload.interval-in-days", PERIODIC_ONLY),
];

/// The default `lookup.partial-cache.max-rows`. Flink has no default limit, and relies on expiry.
const CACHED_ROWS: u64 = 100_000;

const PERIODIC_ONLY: &str = "set `lookup.full-cache.periodic-reload.interval`";
const FULL_ONLY: &str = "this connector cannot fetch rows by key: set `lookup.cache` to `FULL`";

const DEFAULT_MAX_RETRIES: u64 = 3;

/// A lookup table that is loaded completely into the join's cache.
#[async_trait]
pub trait LookupSource: Send + Sync {
    /// Loads the projected columns of the table's current rows.
    async fn rows(&self) -> Result<Vec<RecordBatch>>;
}

/// A lookup source that plans and runs a new scan for each load.
pub struct WholeTable {
    pub provider: Arc<dyn TableProvider>,
    /// The indices of the columns to load.
    pub projection: Vec<usize>,
    /// The session that plans each scan.
    pub session: Box<dyn Session>,
    /// The context that runs each scan.
    pub context: Arc<TaskContext>,
}

#[async_trait]
impl LookupSource for WholeTable {
    async fn rows(&self) -> Result<Vec<RecordBatch>> {
        let plan = self.provider.scan(self.session.as_ref(), Some(&self.projection), &[], None).await?;
        Ok(collect(plan, Arc::clone(&self.context)).await?)
    }
}

/// A lookup table that can fetch rows by key.
#[async_trait]
pub trait KeyedSource: Send + Sync {
    /// Fetches the projected columns of the rows that match any of the keys.
    ///
    /// `keys` has one array per key column, in the table's type, and no duplicate keys. The result may have
    /// extra rows if the external system's equality is looser than the engine's.
    async fn rows_of(&self, keys: &[ArrayRef]) -> Result<Vec<RecordBatch>>;
}

/// Returns the kind of lookup that a table's [`KEYED_OPTIONS`] select.
pub fn by_key_or_whole(table: &TableDescriptor) -> Result<LookupKind> {
    match KeyedLookup::of(table) {
        Some(_) => Ok(LookupKind::ByKey),
        None => FullCache::of(table).map(|_| LookupKind::Whole),
    }
}

/// The cache and retry settings for lookups by key.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct KeyedLookup {
    /// `None` disables the cache.
    pub cache: Option<PartialCache>,
    /// How many times a failed request is retried.
    pub max_retries: u64,
}

/// The size and expiry settings of a partial lookup cache.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct PartialCache {
    /// The capacity in rows. A cached miss counts as one row.
    pub max_rows: u64,
    /// The time to live, counted from the fetch.
    pub expire_after_write: Option<Duration>,
    /// The time to live, counted from the last use.
    pub expire_after_access: Option<Duration>,
    /// Whether to cache keys that have no rows.
    pub keeps_missing: bool,
}

impl KeyedLookup {
    /// Reads the table's options. Returns `None` if they select a [`FullCache`].
    pub fn of(table: &TableDescriptor) -> Option<Self> {
        let given = TableOptions(&table.options);
        let (old_rows, old_ttl) =
            (given.value("lookup.cache.max-rows"), given.value::<Duration>("lookup.cache.ttl"));
        let is_cached = match given.text("lookup.cache").map(str::to_uppercase).as_deref() {
            Some("FULL") => return None,
            Some("PARTIAL") => true,
            Some(_) => false,
            // The legacy options enable the cache if both are set.
            None => old_rows.is_some_and(|rows: u64| rows > 0) && old_ttl.is_some_and(|ttl| !ttl.is_zero()),
        };
        let keeps_missing = given
            .value("lookup.partial-cache.cache-missing-key")
            .or_else(|| given.value("lookup.cache.caching-missing-key"));
        let cache = PartialCache {
            max_rows: given.value("lookup.partial-cache.max-rows").or(old_rows).unwrap_or(CACHED_ROWS),
            expire_after_write: given.value("lookup.partial-cache.expire-after-write").or(old_ttl),
            expire_after_access: given.value("lookup.partial-cache.expire-after-access"),
            keeps_missing: keeps_missing.unwrap_or(true),
        };
        let max_retries = given.value("lookup.max-retries").unwrap_or(DEFAULT_MAX_RETRIES);
        Some(Self { cache: is_cached.then_some(cache), max_retries })
    }
}

/// The reload settings of a cache that holds the whole table.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct FullCache {
    /// `None` loads the table only once.
    pub reload_interval: Option<Duration>,
    /// Whether the interval counts from the start of the last load instead of its end.
    pub at_fixed_rate: bool,
    /// How many times a failed load is retried.
    pub max_retries: u64,
}

impl FullCache {
    /// Reads the table's options. Fails if they select another cache type or timed reloads.
    pub fn of(table: &TableDescriptor) -> Result<Self> {
        let given = TableOptions(&table.options);
        let is =
            |name: &str, word: &str| given.text(name).is_some_and(|text| text.eq_ignore_ascii_case(word));
        if given.text("lookup.cache").is_some() && !is("lookup.cache", "FULL") {
            return Err(Error::Unsupported(format!(
                "table {} cannot be looked up with `lookup.cache` = `{}`: {FULL_ONLY}",
                table.path,
                given.text("lookup.cache").unwrap_or_default()
            )));
        }
        if is("lookup.full-cache.reload-strategy", "TIMED") {
            return Err(Error::Unsupported(format!(
                "`lookup.full-cache.reload-strategy` = `TIMED` of table {} is not supported: {PERIODIC_ONLY}",
                table.path
            )));
        }
        let interval: Option<Duration> = given.value("lookup.full-cache.periodic-reload.interval");
        Ok(Self {
            reload_interval: interval.filter(|interval| !interval.is_zero()),
            at_fixed_rate: is("lookup.full-cache.periodic-reload.schedule-mode", "FIXED_RATE"),
            max_retries: given.value("lookup.max-retries").unwrap_or(DEFAULT_MAX_RETRIES),
        })
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use thalweg_graph::table::TablePath;

    use super::*;

    fn keyed(options: &[(&str, &str)]) -> Option<KeyedLookup> {
        let text = |text: &str| text.to_owned();
        KeyedLookup::of(&TableDescriptor {
            path: TablePath { catalog: text("c"), database: text("d"), table: text("t") },
            columns: Vec::new(),
            metadata: Vec::new(),
            partition_keys: Vec::new(),
            primary_key: Vec::new(),
            options: options
                .iter()
                .map(|(name, value)| (text(name), text(value)))
                .collect::<BTreeMap<_, _>>(),
        })
    }

    #[test]
    fn legacy_cache_options_equal_the_current_ones() {
        assert_eq!(keyed(&[]), Some(KeyedLookup { cache: None, max_retries: DEFAULT_MAX_RETRIES }));
        assert_eq!(keyed(&[("lookup.cache", "full")]), None);
        let new = keyed(&[
            ("lookup.cache", "PARTIAL"),
            ("lookup.partial-cache.max-rows", "5"),
            ("lookup.partial-cache.expire-after-write", "1 min"),
            ("lookup.partial-cache.cache-missing-key", "false"),
        ]);
        let old = keyed(&[
            ("lookup.cache.max-rows", "5"),
            ("lookup.cache.ttl", "60 s"),
            ("lookup.cache.caching-missing-key", "false"),
        ]);
        assert_eq!(new, old);
        assert_eq!(keyed(&[("lookup.cache.max-rows", "5")]).unwrap().cache, None);
    }
}
