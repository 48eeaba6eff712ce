//! A process's connectors. The registry passes each request to the connector that the table names.
//!
//! The planner calls it through the `Connectors` trait, and tasks call it through `OpenSource`.

mod capabilities;
mod users;

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::{Arc, OnceLock},
    time::Duration,
};

use arrow::datatypes::{Schema, SchemaRef};
use async_trait::async_trait;
use datafusion::{
    catalog::TableProvider,
    datasource::physical_plan::FileScanConfig,
    execution::{
        SendableRecordBatchStream, SessionState, SessionStateBuilder, TaskContext, runtime_env::RuntimeEnv,
    },
    logical_expr::Expr,
    physical_plan::metrics::Count,
};
use futures::{StreamExt, stream};
use thalweg_graph::{
    Options, SqlError,
    checkpoint::Manifest,
    function::{Code, Description},
    options::{OWNER_HOSTS, OWNER_NO_USER_CODE, OWNER_PATHS},
    source::Split,
    table::{Column, SinkDescriptor, TableDescriptor},
};
use thalweg_plan::{
    changelog_mode::ChangelogMode,
    connect::{ChangeLogId, Connectors, FileRange, LookupKind, Partition, cannot_describe, cannot_look_up},
    exec::{ConnectorScan, OpenSource},
    external_catalog::ExternalCatalog,
    mutation::{Granularity, Mutation},
    row_changes, sql_type,
    step::PathStatus,
    table_as,
};
use tokio::time::timeout;

use self::{capabilities::catalog_of, users::Users};
use crate::{
    checkpoint_storage,
    condition::{Found, IsKnown, TopicProgress},
    connector::{Connector, RowRouter, not_keyed, without_columns},
    environment::{ConnectorsConfig, Environment},
    error::{Error, Result},
    guarantees::{SinkGuarantees, SourceGuarantees},
    keyring::{self, Keyring},
    list::ConnectorList,
    locked_dir::LockedDir,
    lookup::{FullCache, KeyedLookup, KeyedSource, LookupSource, WholeTable},
    mounted_buckets,
    source::{OpenChangeLog, OpenReader, OpenScan, SourceReader},
    storage::{BlockHosts, hdfs::block_locations::hosts_of_range, operations, registry::FileSystems},
    user_code::UserCode,
};

/// The maximum number of concurrent block location requests.
const LOCATION_CONCURRENCY: usize = 8;
/// The time allowed for fetching a plan's block locations. On timeout the plan gets no locality hints.
const LOCATE_TIMEOUT: Duration = Duration::from_secs(10);

/// The connectors of a build, with the environment in which they run.
#[derive(Debug)]
pub struct ConnectorRegistry {
    list: ConnectorList,
    internal: ConnectorList,
    temporary_dir: Arc<OnceLock<LockedDir>>,
    /// Set if this process impersonates the owners of jobs.
    users: OnceLock<Users>,
    pub(crate) env: Environment,
}

impl ConnectorRegistry {
    /// Creates the registry without connecting to anything.
    pub fn new(list: ConnectorList, config: ConnectorsConfig) -> Result<Arc<Self>> {
        Self::with_internal(list, ConnectorList(&[]), config)
    }

    /// Creates a registry that also has `internal` connectors, which serve programs and models. Users do not
    /// name them.
    pub fn with_internal(
        list: ConnectorList,
        internal: ConnectorList,
        config: ConnectorsConfig,
    ) -> Result<Arc<Self>> {
        Ok(Arc::new(Self {
            list,
            internal,
            temporary_dir: Arc::default(),
            users: OnceLock::new(),
            env: Environment::new(config)?,
        }))
    }

    /// Returns the connectors within the limits that the options of a session or job put on its owner. Call
    /// [`for_owner`](Self::for_owner) first, because the result impersonates nobody else.
    pub fn narrowed(self: &Arc<Self>, options: &Options) -> Arc<Self> {
        let [paths, hosts, no_user_code] = [OWNER_PATHS, OWNER_HOSTS, OWNER_NO_USER_CODE]
            .map(|name| options.0.get(name).map(String::as_str));
        if paths.or(hosts).or(no_user_code).is_none() {
            return Arc::clone(self);
        }
        // User code would not keep to any of the limits.
        let mut env = Environment { user_code: Arc::new(self.env.user_code.refused()), ..self.env.clone() };
        if paths.or(hosts).is_some() {
            env.file_systems = Arc::new(env.file_systems.narrowed(paths, hosts));
        }
        let temporary_dir = Arc::clone(&self.temporary_dir);
        Arc::new(Self {
            list: self.list,
            internal: self.internal,
            temporary_dir,
            users: OnceLock::new(),
            env,
        })
    }

    /// Returns the registry that resolves table paths to file systems.
    pub fn file_systems(&self) -> &Arc<FileSystems> {
        &self.env.file_systems
    }

    /// Returns the keys for the secrets of lasting tables.
    pub fn keyring(&self) -> &Keyring {
        &self.env.keyring
    }

    /// Returns the process's access to users' code.
    pub fn user_code(&self) -> &Arc<UserCode> {
        &self.env.user_code
    }

    /// Opens a table's reader for a streaming job.
    ///
    /// Returns `None` if the connector has no streaming reader. The caller then runs the table's scan plan.
    pub async fn open_reader(&self, request: OpenReader<'_>) -> Result<Option<Box<dyn SourceReader>>> {
        self.source(&request.scan.table)?.open_reader(&self.env, request).await
    }

    /// Opens the reader of a database's log.
    pub fn open_change_log(&self, request: OpenChangeLog<'_>) -> Result<Box<dyn SourceReader>> {
        let first =
            request.tables.first().ok_or_else(|| Error::Internal("a log has no tables".to_owned()))?;
        self.source(&first.scan.table)?.open_change_log(&self.env, request)
    }

    /// Opens a table for a lookup join that caches all of it. Returns the source and its cache settings.
    pub async fn open_lookup(
        &self,
        table: &TableDescriptor,
        projection: Vec<usize>,
        context: Arc<TaskContext>,
    ) -> Result<(Box<dyn LookupSource>, FullCache)> {
        let cache = FullCache::of(table)?;
        let session = SessionStateBuilder::new()
            .with_config(context.session_config().clone())
            .with_runtime_env(context.runtime_env())
            .build();
        let provider = self.table_provider(table, readable_schema(table)?, &session).await;
        let provider = provider.map_err(|error| Error::Invalid(error.message))?;
        Ok((Box::new(WholeTable { provider, projection, session: Box::new(session), context }), cache))
    }

    /// Opens a table for a lookup join that queries by key. Returns the source and its lookup settings.
    ///
    /// `projection` and `key` are indices into the table's readable columns.
    pub fn open_keyed_lookup(
        &self,
        table: &TableDescriptor,
        projection: &[usize],
        key: &[usize],
    ) -> Result<(Arc<dyn KeyedSource>, KeyedLookup)> {
        let lookup = KeyedLookup::of(table).ok_or_else(|| not_keyed(table))?;
        let schema = readable_schema(table)?;
        let project = |indices: &[usize]| schema.project(indices).map_err(|error| Error::Rows(error.into()));
        let (columns, key) = (Arc::new(project(projection)?), project(key)?);
        let connector = self.of(table)?.capabilities().lookup.ok_or_else(|| not_keyed(table))?;
        Ok((connector.open_keyed_lookup(&self.env, table, columns, key)?, lookup))
    }

    /// Returns what names the part of a sink's table for each row, unless the primary key decides that.
    pub fn row_router(&self, table: &TableDescriptor) -> Result<Option<RowRouter>> {
        self.sink(table)?.row_router(table)
    }

    /// Returns a table's complete partitions with the `wanted` keys and values. A value may have wildcards.
    pub async fn complete_partitions(
        &self,
        table: &TableDescriptor,
        wanted: &[(&str, &str)],
        is_known: IsKnown<'_>,
    ) -> Result<Vec<Found>> {
        self.catalog(table)?.complete_partitions(&self.env, table, wanted, is_known).await
    }

    /// Compares the timestamps of a table's records with `time_ms`.
    pub async fn topic_progress(&self, table: &TableDescriptor, time_ms: i64) -> Result<TopicProgress> {
        self.catalog(table)?.topic_progress(&self.env, table, time_ms).await
    }

    /// Returns the connector that the table names.
    pub(crate) fn of(&self, table: &TableDescriptor) -> Result<&'static dyn Connector> {
        let name = table.connector();
        if self.internal.has(name) { self.internal.get(name) } else { self.list.get(name) }
    }
}

fn readable_schema(table: &TableDescriptor) -> Result<SchemaRef> {
    let columns: Vec<Column> = table.readable_columns().cloned().collect();
    sql_type::schema(&columns).map(Arc::new).map_err(|error| Error::Invalid(error.message))
}

#[async_trait]
impl Connectors for ConnectorRegistry {
    fn validate(&self, table: &TableDescriptor) -> Result<(), SqlError> {
        keyring::check_address(&table.options)?;
        let connector = self.of(table)?;
        if let Some(metadata) = table.metadata.first().filter(|_| !connector.has_metadata_columns()) {
            return Err(Error::Invalid(format!(
                "connector `{}` has no metadata columns: column `{}` cannot be METADATA",
                table.connector(),
                metadata.column.name
            ))
            .into());
        }
        Ok(connector.validate(&self.env, table)?)
    }

    fn is_bounded(&self, table: &TableDescriptor) -> bool {
        // A table with an unknown connector counts as bounded, so that binding gets to report the connector.
        self.source(table).ok().is_none_or(|source| source.is_bounded(table))
    }

    fn source_guarantees(&self, table: &TableDescriptor) -> Option<SourceGuarantees> {
        Some(self.source(table).ok()?.source_guarantees(table))
    }

    fn change_log(&self, table: &TableDescriptor) -> Option<ChangeLogId> {
        self.source(table).ok()?.change_log(table)
    }

    async fn synced_tables(&self, table: &TableDescriptor) -> Result<Vec<TableDescriptor>, SqlError> {
        Ok(self.source(table)?.synced_tables(&self.env, table).await?)
    }

    async fn check_change_log(&self, table: &TableDescriptor) -> Result<(), SqlError> {
        Ok(self.source(table)?.check_change_log(&self.env, table).await?)
    }

    fn refuses_overflow(&self, table: &TableDescriptor) -> bool {
        self.sink(table).is_ok_and(|sink| sink.refuses_overflow())
    }

    fn is_generator(&self, table: &TableDescriptor) -> bool {
        self.source(table).is_ok_and(|source| source.generator().is_endless_by_default)
    }

    fn flush_delay(&self, table: &TableDescriptor) -> Duration {
        self.sink(table).map_or(Duration::ZERO, |sink| sink.flush_delay(table))
    }

    fn legacy_pushdown_columns(&self, table: &TableDescriptor) -> &'static [&'static str] {
        self.source(table).map(|source| source.generator().legacy_pushdown_columns).unwrap_or_default()
    }

    fn adapt_to_watermark(&self, table: &mut TableDescriptor) {
        if let Ok(source) = self.source(table) {
            source.adapt_to_watermark(table);
        }
    }

    async fn checkpoint(&self, url: &str) -> Result<Manifest, SqlError> {
        Ok(checkpoint_storage::read(self.file_systems(), url).await?)
    }

    fn can_infer_columns(&self, table: &TableDescriptor) -> bool {
        self.catalog(table).is_ok_and(|catalog| catalog.can_infer_schema(table))
    }

    async fn infer_columns(&self, table: &TableDescriptor) -> Result<Vec<Column>, SqlError> {
        sql_type::columns(&self.catalog(table)?.infer_schema(&self.env, table).await?)
    }

    async fn infer_primary_key(&self, table: &TableDescriptor) -> Result<Vec<String>, SqlError> {
        Ok(self.catalog(table)?.infer_primary_key(&self.env, table).await?)
    }

    fn open_catalog(
        &self,
        options: &BTreeMap<String, String>,
    ) -> Result<Option<Arc<dyn ExternalCatalog>>, SqlError> {
        match options.get("type").filter(|name| self.list.has(name)) {
            Some(name) => Ok(catalog_of(self.list.get(name)?).open_catalog(&self.env, options)?),
            None => Ok(None),
        }
    }

    fn scratch_dir(&self) -> Result<Option<String>, SqlError> {
        Ok(Some(self.env.scratch_dir()?))
    }

    fn default_catalogs(&self) -> Vec<&'static str> {
        // Its tables then fail with the error that names the build which has the connector.
        let lacks_hive = self.list.has("hive")
            && self.list.get("hive").is_err()
            && std::env::var_os("HIVE_CONF_DIR").is_some_and(|dir| !dir.is_empty());
        self.list
            .included()
            .filter(|(_, connector)| catalog_of(*connector).has_default_catalog())
            .map(|(name, _)| name)
            .chain(lacks_hive.then_some("hive"))
            .collect()
    }

    async fn pin_snapshot(
        &self,
        table: &TableDescriptor,
        time_ms: Option<i64>,
    ) -> Result<Option<TableDescriptor>, SqlError> {
        let Some(source) = self.of(table)?.capabilities().source else { return Ok(None) };
        Ok(source.pin_snapshot(&self.env, table, time_ms).await?)
    }

    async fn discover(&self, mut table: TableDescriptor) -> Result<TableDescriptor, SqlError> {
        let schema = self.catalog(&table)?.discover(&self.env, &mut table).await?;
        Ok(TableDescriptor { columns: sql_type::columns(&schema)?, ..table })
    }

    async fn path_status(&self, path: &str) -> Result<PathStatus, SqlError> {
        Ok(operations::status(self.file_systems(), path).await?)
    }

    fn temporary_dir(&self) -> Result<String, SqlError> {
        let dir = match self.temporary_dir.get() {
            Some(dir) => dir,
            None => self.user_code().create_dir().map(|dir| self.temporary_dir.get_or_init(|| dir))?,
        };
        Ok(dir.path.display().to_string())
    }

    async fn describe_function(
        &self,
        name: &str,
        code: &Code,
        options: &Options,
    ) -> Result<Description, SqlError> {
        let describe = self.env.describe_function.ok_or_else(|| cannot_describe(name))?;
        describe(name.to_owned(), code.clone(), options.clone(), Arc::clone(self.user_code())).await
    }

    async fn table_provider(
        &self,
        table: &TableDescriptor,
        schema: SchemaRef,
        _state: &SessionState,
    ) -> Result<Arc<dyn TableProvider>, SqlError> {
        let catalog = self.catalog(table)?;
        if table.columns.is_empty() {
            // A table that may be a base for `LIKE` is created even if its inference fails.
            if catalog.can_infer_schema(table) {
                catalog.infer_schema(&self.env, table).await?;
            }
            return Err(without_columns(table).into());
        }
        Ok(self.source(table)?.table_provider(&self.env, table, schema).await?)
    }

    fn validate_sink(&self, sink: &SinkDescriptor, schema: &Schema) -> Result<(), SqlError> {
        self.validate(&sink.table)?;
        let marks = [table_as::OPTION, table_as::CREATED_TABLE, row_changes::OPTION];
        if let Some(reserved) = marks.into_iter().find(|mark| sink.table.options.contains_key(*mark)) {
            let connector = sink.table.connector();
            let message = format!("connector `{connector}` has no option `{reserved}`");
            return Err(Error::InvalidOption(message).into());
        }
        mounted_buckets::warn(&sink.table);
        Ok(self.sink(&sink.table)?.validate_sink(&self.env, sink, schema)?)
    }

    fn source_changes(&self, table: &TableDescriptor) -> Result<ChangelogMode, SqlError> {
        let source = self.of(table)?.capabilities().source;
        Ok(source.map_or(Ok(ChangelogMode::Append), |source| source.source_changes(table))?)
    }

    fn lookup(&self, table: &TableDescriptor) -> Result<LookupKind, SqlError> {
        let connector = self.of(table)?.capabilities().lookup.ok_or_else(|| cannot_look_up(table))?;
        connector.lookup(table)?.ok_or_else(|| cannot_look_up(table))
    }

    fn sink_changes(&self, sink: &SinkDescriptor) -> Result<ChangelogMode, SqlError> {
        let connector = self.of(&sink.table)?.capabilities().sink;
        Ok(connector.map_or(Ok(ChangelogMode::Append), |connector| connector.sink_changes(&sink.table))?)
    }

    fn sink_guarantees(&self, sink: &SinkDescriptor) -> Option<SinkGuarantees> {
        let mut guarantees = self.sink(&sink.table).ok()?.effective_guarantees(sink);
        // The writer of a mutation does not know its attempt.
        guarantees.allows_concurrent_attempts &= Mutation::of(sink).is_none();
        Some(guarantees)
    }

    async fn prepare_row_changes(
        &self,
        table: &mut TableDescriptor,
        statement: &str,
        filters: &[Expr],
    ) -> Result<(), SqlError> {
        let mutator = self.mutator(table)?;
        Ok(mutator.prepare_row_changes(&self.env, table, statement, filters).await?)
    }

    fn granularity(&self, table: &TableDescriptor) -> Option<Granularity> {
        self.mutator(table).ok()?.granularity()
    }

    async fn partitions(&self, table: &TableDescriptor) -> Result<Vec<Partition>, SqlError> {
        Ok(self.catalog(table)?.partitions(&self.env, table).await?)
    }

    async fn locate(&self, ranges: &[FileRange]) -> Vec<Vec<String>> {
        let blocks = self.locate_blocks(ranges).await;
        ranges
            .iter()
            .zip(blocks)
            .map(|(range, blocks)| hosts_of_range(&blocks, range.start, range.end))
            .collect()
    }

    async fn locate_blocks(&self, ranges: &[FileRange]) -> Vec<Vec<BlockHosts>> {
        let urls: BTreeSet<&str> = ranges.iter().map(|range| range.url.as_str()).collect();
        let fetch_blocks = |url: &str| {
            let location = self.file_systems().locate(url);
            let url = url.to_owned();
            async move {
                let blocks = match location {
                    Ok(location) => {
                        location.file_system.block_hosts(&location.path).await.unwrap_or_default()
                    }
                    Err(_) => Vec::new(),
                };
                (url, blocks)
            }
        };
        let requests: Vec<_> = urls.into_iter().map(fetch_blocks).collect();
        let responses =
            stream::iter(requests).buffer_unordered(LOCATION_CONCURRENCY).collect::<BTreeMap<_, _>>();
        let blocks_by_url = timeout(LOCATE_TIMEOUT, responses).await.unwrap_or_default();
        ranges.iter().map(|range| blocks_by_url.get(&range.url).cloned().unwrap_or_default()).collect()
    }

    fn runtime_env(&self) -> Arc<RuntimeEnv> {
        Arc::clone(&self.env.runtime)
    }
}

impl OpenSource for ConnectorRegistry {
    fn file_scan(
        &self,
        scan: FileScanConfig,
        runtime: &RuntimeEnv,
    ) -> datafusion::error::Result<FileScanConfig> {
        let mut sources = self.list.included().filter_map(|(_, connector)| connector.capabilities().source);
        sources.try_fold(scan, |scan, source| source.prepare_file_scan(scan, runtime))
    }

    fn open(
        &self,
        scan: &ConnectorScan,
        splits: &[Split],
        schema: SchemaRef,
        context: Arc<TaskContext>,
        skipped: Count,
    ) -> datafusion::error::Result<SendableRecordBatchStream> {
        let request = OpenScan { scan, splits, schema, context: &context, skipped };
        Ok(self.source(&scan.table)?.open_scan(&self.env, request)?)
    }
}
