//! The entry point of this crate: dispatches on a table's `connector` option.
//!
//! The planner calls it through the `Connectors` trait, and tasks call it through `OpenSource`.

use std::{
    borrow::Cow,
    collections::{BTreeMap, BTreeSet},
    path::PathBuf,
    sync::Arc,
    time::Duration,
};

use arrow::datatypes::{Schema, SchemaRef};
use async_trait::async_trait;
use datafusion::{
    catalog::TableProvider,
    datasource::physical_plan::FileScanConfig,
    execution::{
        SendableRecordBatchStream, SessionState, SessionStateBuilder, TaskContext,
        disk_manager::{DiskManagerBuilder, DiskManagerMode},
        memory_pool::MemoryPool,
        runtime_env::{RuntimeEnv, RuntimeEnvBuilder},
    },
    physical_plan::metrics::Count,
};
use futures::{StreamExt, stream};
use thalweg_graph::{
    SqlError,
    checkpoint::Manifest,
    source::Split,
    table::{Column, SinkDescriptor, TableDescriptor, nearest},
};
use thalweg_plan::{
    changes::Changes,
    connect::{Connectors, FileRange, LookupKind, Partition, cannot_look_up},
    exec::{ConnectorScan, OpenSource},
    mutation::Granularity,
    sql_type,
};
use tokio::{runtime::Handle, time::timeout};

use crate::{
    blackhole, checkpoint_storage,
    datagen::{self, Datagen, DatagenTable},
    error::{Error, Result},
    file_system::{BlockHosts, block_locations::hosts_of_range, registry::FileSystems, retry::Patience},
    filesystem::{
        self, options::FilesystemOptions, sink::target::Target, table::FilesystemTable,
        table_folder::TableFolder,
    },
    format::{csv::SKIP_ROWS, parquet},
    jdbc::{self, JdbcLookup, JdbcTable},
    kafka::{self, KafkaTable},
    keyring::{self, Keyring},
    lookup::{FullCache, KeyedLookup, KeyedSource, LookupSource, WholeTable},
    nexmark::{self, NexmarkOptions, NexmarkTable},
    options, print,
    source::{OpenReader, SourceReader},
};

/// The maximum number of concurrent block location requests.
const LOCATION_CONCURRENCY: usize = 8;
/// The time allowed for fetching a plan's block locations. On timeout the plan gets no locality hints.
const LOCATE_TIMEOUT: Duration = Duration::from_secs(10);

/// Resources and settings that a process passes to its connectors.
#[derive(Debug, Default)]
pub struct ConnectorsConfig {
    /// The pool that operators and writers reserve memory from. `None` means unbounded.
    pub memory_pool: Option<Arc<dyn MemoryPool>>,
    /// Directories for spill files. If empty, the system's temporary directory is used.
    pub tmp_dirs: Vec<PathBuf>,
    /// The Hadoop configuration directory. Defaults to `HADOOP_CONF_DIR`.
    pub hadoop_conf_dir: Option<PathBuf>,
    /// How long to retry an unavailable NameNode.
    pub patience: Patience,
    /// The runtime that drives HDFS sockets. Defaults to the caller's runtime.
    pub io_runtime: Option<Handle>,
    /// The path prefixes that jobs may access. If empty, every path is allowed.
    pub allowed_paths: Vec<String>,
    /// Additional prefixes that are allowed for checkpoints and savepoints only.
    pub state_paths: Vec<String>,
    /// The keys for the secrets of lasting tables.
    pub keyring: Keyring,
}

/// The connectors that come with the engine.
#[derive(Debug)]
pub struct BuiltinConnectors {
    file_systems: Arc<FileSystems>,
    runtime_env: Arc<RuntimeEnv>,
    keyring: Keyring,
}

pub(crate) const CONNECTORS: &[&str] =
    &["filesystem", "kafka", "upsert-kafka", "jdbc", "datagen", "nexmark", "print", "blackhole"];

impl BuiltinConnectors {
    /// Creates the connectors. File systems are connected lazily, when a table first uses them.
    pub fn new(config: ConnectorsConfig) -> Result<Arc<Self>> {
        let (conf_dir, patience, io_runtime) = (config.hadoop_conf_dir, config.patience, config.io_runtime);
        let file_systems = match config.allowed_paths.as_slice() {
            [] => FileSystems::new(conf_dir, patience, io_runtime)?,
            allowed => FileSystems::restricted(conf_dir, patience, io_runtime, allowed, &config.state_paths)?,
        };
        let disks = match config.tmp_dirs.is_empty() {
            true => DiskManagerMode::OsTmpDirectory,
            false => DiskManagerMode::Directories(config.tmp_dirs),
        };
        let mut builder = RuntimeEnvBuilder::new()
            .with_object_store_registry(Arc::clone(&file_systems) as _)
            .with_disk_manager_builder(DiskManagerBuilder::default().with_mode(disks));
        if let Some(pool) = config.memory_pool {
            builder = builder.with_memory_pool(pool);
        }
        let runtime_env = builder.build_arc().map_err(Error::Rows)?;
        Ok(Arc::new(Self { file_systems, runtime_env, keyring: config.keyring }))
    }

    /// Returns the registry that resolves table paths to file systems.
    pub fn file_systems(&self) -> &Arc<FileSystems> {
        &self.file_systems
    }

    /// Returns the keys for the secrets of lasting tables.
    pub fn keyring(&self) -> &Keyring {
        &self.keyring
    }

    /// Returns the scan with its table's secrets decrypted.
    fn revealed<'a>(&self, scan: &'a ConnectorScan) -> Result<Cow<'a, ConnectorScan>> {
        Ok(match self.keyring.revealed(&scan.table)? {
            Cow::Borrowed(_) => Cow::Borrowed(scan),
            Cow::Owned(table) => Cow::Owned(ConnectorScan { table, ..scan.clone() }),
        })
    }

    /// Opens a table's reader for a streaming job.
    ///
    /// Returns `None` if the connector has no streaming reader. The caller then runs the table's scan plan.
    pub async fn open_reader(&self, request: OpenReader<'_>) -> Result<Option<Box<dyn SourceReader>>> {
        match request.scan.table.connector() {
            "datagen" => datagen::open_reader(request).map(Some),
            "nexmark" => nexmark::open_reader(request).map(Some),
            "filesystem" if is_watched(&request.scan.table) => {
                let runtime = Arc::clone(&self.runtime_env);
                filesystem::watched::open_reader(&self.file_systems, runtime, request).await.map(Some)
            }
            "filesystem" | "jdbc" => Ok(None),
            "kafka" | "upsert-kafka" => {
                let scan = self.revealed(request.scan)?;
                kafka::open_reader(OpenReader { scan: &scan, ..request }).await.map(Some)
            }
            other => Err(unknown_connector(other)),
        }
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
        Ok((Box::new(WholeTable { provider, projection, session, context }), cache))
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
        let (Some(lookup), "jdbc") = (KeyedLookup::of(table), table.connector()) else {
            return Err(Error::Internal(format!("table {} does not support lookups by key", table.path)));
        };
        let schema = readable_schema(table)?;
        let columns = |indices: &[usize]| schema.project(indices).map_err(|error| Error::Rows(error.into()));
        let table = self.keyring.revealed(table)?;
        let source = JdbcLookup::new(&table, Arc::new(columns(projection)?), columns(key)?)?;
        Ok((Arc::new(source), lookup))
    }

    fn check(&self, table: &TableDescriptor) -> Result<()> {
        keyring::check_address(&table.options)?;
        match (table.connector(), table.metadata.first()) {
            ("filesystem", _) => filesystem::metadata::check(table)?,
            ("kafka" | "upsert-kafka", _) => kafka::check(table)?,
            (connector, Some(metadata)) if CONNECTORS.contains(&connector) => {
                return Err(Error::Invalid(format!(
                    "connector `{connector}` has no metadata columns: column `{}` cannot be METADATA",
                    metadata.column.name
                )));
            }
            _ => {}
        }
        match table.connector() {
            "filesystem" => {
                let FilesystemOptions { path, dead_letter_path, .. } = FilesystemOptions::of(table)?;
                [path]
                    .into_iter()
                    .chain(dead_letter_path)
                    .try_for_each(|path| self.file_systems.check_file(&path))
            }
            "kafka" | "upsert-kafka" => {
                kafka::files_of(table).try_for_each(|file| self.file_systems.check_file(file))
            }
            "jdbc" => {
                jdbc::check(table)?;
                jdbc::file_of(table)?.map_or(Ok(()), |file| self.file_systems.check_file(&file))
            }
            "datagen" => Datagen::of(table).map(|_| ()),
            "nexmark" => nexmark::check(table),
            "print" => options::check("print", &table.options, print::OPTIONS),
            "blackhole" => options::check("blackhole", &table.options, blackhole::OPTIONS),
            other => Err(unknown_connector(other)),
        }
    }
}

fn readable_schema(table: &TableDescriptor) -> Result<SchemaRef> {
    let columns: Vec<Column> = table.readable_columns().cloned().collect();
    sql_type::schema(&columns).map(Arc::new).map_err(|error| Error::Invalid(error.message))
}

fn without_columns(table: &TableDescriptor) -> Error {
    match table.connector() {
        known if CONNECTORS.contains(&known) => {
            Error::Invalid(format!("a table of connector `{known}` must declare its columns"))
        }
        unknown => unknown_connector(unknown),
    }
}

fn is_watched(table: &TableDescriptor) -> bool {
    FilesystemOptions::of(table).is_ok_and(|options| options.monitor_interval.is_some())
}

pub(crate) fn unknown_connector(name: &str) -> Error {
    let known = CONNECTORS.join("`, `");
    Error::InvalidOption(match (name, nearest(name, CONNECTORS.iter().copied())) {
        ("", _) => format!("the table needs the option `connector`: one of `{known}`"),
        (name, Some(near)) => format!("there is no connector `{name}`; did you mean `{near}`?"),
        (name, None) => format!("there is no connector `{name}`; expected one of `{known}`"),
    })
}

#[async_trait]
impl Connectors for BuiltinConnectors {
    fn validate(&self, table: &TableDescriptor) -> Result<(), SqlError> {
        Ok(self.check(table)?)
    }

    fn is_bounded(&self, table: &TableDescriptor) -> bool {
        // A table with invalid options counts as bounded, so that binding gets to report them.
        match table.connector() {
            "filesystem" => !is_watched(table),
            "datagen" => Datagen::of(table).ok().is_none_or(|datagen| datagen.numbering.end.is_some()),
            "nexmark" => NexmarkOptions::of(table).ok().is_none_or(|options| options.is_bounded()),
            "kafka" | "upsert-kafka" => kafka::is_bounded(table).unwrap_or(true),
            _ => true,
        }
    }

    fn steady_columns(&self, table: &TableDescriptor) -> &'static [&'static str] {
        match table.connector() {
            "nexmark" => &[nexmark::EVENT_TYPE],
            _ => &[],
        }
    }

    fn adapt_to_watermark(&self, table: &mut TableDescriptor) {
        // Subtasks without a new file cannot know how far the directory's event time has come.
        if table.connector() == "filesystem" && is_watched(table) {
            table.options.entry("scan.parallelism".to_owned()).or_insert_with(|| "1".to_owned());
        }
    }

    async fn checkpoint(&self, url: &str) -> Result<Manifest, SqlError> {
        Ok(checkpoint_storage::read(&self.file_systems, url).await?)
    }

    fn can_infer_columns(&self, table: &TableDescriptor) -> bool {
        table.connector() == "filesystem" && table.options.contains_key("path")
    }

    async fn infer_columns(&self, table: &TableDescriptor) -> Result<Vec<Column>, SqlError> {
        if table.connector() != "filesystem" {
            return Err(without_columns(table).into());
        }
        let options = FilesystemOptions::of(table)?;
        let location = self.file_systems.locate(&options.path)?;
        let session = SessionStateBuilder::new().with_runtime_env(self.runtime_env()).build();
        let schema = filesystem::table::infer_schema(&session, &location, &options, table).await?;
        sql_type::columns(&schema)
    }

    async fn discover(&self, mut table: TableDescriptor) -> Result<TableDescriptor, SqlError> {
        let session = SessionStateBuilder::new().with_runtime_env(self.runtime_env()).build();
        let schema = filesystem::discover::complete(&session, &self.file_systems, &mut table).await?;
        Ok(TableDescriptor { columns: sql_type::columns(&schema)?, ..table })
    }

    async fn table_provider(
        &self,
        table: &TableDescriptor,
        schema: SchemaRef,
        _state: &SessionState,
    ) -> Result<Arc<dyn TableProvider>, SqlError> {
        if table.columns.is_empty() {
            return Err(without_columns(table).into());
        }
        match table.connector() {
            "filesystem" => {
                let options = FilesystemOptions::of(table)?;
                let location = self.file_systems.locate(&options.path)?;
                filesystem::dead_letters::check(&self.file_systems, &options, &location)?;
                Ok(Arc::new(FilesystemTable::new(table.clone(), options, location, schema)?))
            }
            "datagen" => Ok(Arc::new(DatagenTable::new(table.clone(), schema)?)),
            "nexmark" => Ok(Arc::new(NexmarkTable::new(table.clone(), schema)?)),
            "kafka" | "upsert-kafka" => {
                Ok(Arc::new(KafkaTable::new(table.clone(), schema, self.keyring.clone())?))
            }
            "jdbc" => Ok(Arc::new(JdbcTable::new(table.clone(), schema, self.keyring.clone())?)),
            "print" | "blackhole" => {
                let connector = table.connector();
                Err(Error::Unsupported(format!("connector `{connector}` can be written but not read")).into())
            }
            other => Err(unknown_connector(other).into()),
        }
    }

    fn validate_sink(&self, sink: &SinkDescriptor, schema: &Schema) -> Result<(), SqlError> {
        self.check(&sink.table)?;
        match sink.table.connector() {
            "filesystem" if sink.table.options.contains_key(SKIP_ROWS) => Err(Error::Unsupported(format!(
                "a table with `{SKIP_ROWS}` cannot be written, because it would skip the first rows of its own \
                 files; declare another table without the option"
            ))
            .into()),
            "filesystem" => Ok(Target::of(&self.file_systems, sink, schema).map(|_| ())?),
            "kafka" | "upsert-kafka" => Ok(kafka::sink::validate(sink, schema)?),
            "jdbc" => Ok(jdbc::sink::validate(sink, schema)?),
            connector @ ("datagen" | "nexmark") => {
                Err(Error::Unsupported(format!("connector `{connector}` can be read but not written")).into())
            }
            connector if sink.overwrite => Err(Error::Unsupported(format!(
                "connector `{connector}` has nothing to overwrite; use INSERT INTO"
            ))
            .into()),
            _ => Ok(()),
        }
    }

    fn source_changes(&self, table: &TableDescriptor) -> Result<Changes, SqlError> {
        match table.connector() {
            "kafka" | "upsert-kafka" => Ok(kafka::changes(table)?),
            _ => Ok(Changes::Append),
        }
    }

    fn lookup(&self, table: &TableDescriptor) -> Result<LookupKind, SqlError> {
        match table.connector() {
            "jdbc" if KeyedLookup::of(table).is_some() => Ok(LookupKind::ByKey),
            "filesystem" | "jdbc" => Ok(FullCache::of(table).map(|_| LookupKind::Whole)?),
            _ => Err(cannot_look_up(table)),
        }
    }

    fn sink_changes(&self, sink: &SinkDescriptor) -> Result<Changes, SqlError> {
        match sink.table.connector() {
            "kafka" | "upsert-kafka" => Ok(kafka::changes(&sink.table)?),
            "jdbc" => Ok(jdbc::changes(&sink.table)),
            "print" | "blackhole" => Ok(Changes::All),
            _ => Ok(Changes::Append),
        }
    }

    fn stages_output(&self, sink: &SinkDescriptor) -> bool {
        match sink.table.connector() {
            "filesystem" | "blackhole" => true,
            "kafka" | "upsert-kafka" => kafka::is_transactional(&sink.table).unwrap_or(false),
            _ => false,
        }
    }

    fn granularity(&self, table: &TableDescriptor) -> Option<Granularity> {
        match table.connector() {
            "jdbc" => Some(Granularity::Row),
            "filesystem" => Some(Granularity::Partition),
            _ => None,
        }
    }

    async fn partitions(&self, table: &TableDescriptor) -> Result<Vec<Partition>, SqlError> {
        Ok(TableFolder::of(&self.file_systems, table)?.partitions().await?)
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
            let location = self.file_systems.locate(url);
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
        Arc::clone(&self.runtime_env)
    }
}

impl OpenSource for BuiltinConnectors {
    fn file_scan(
        &self,
        scan: FileScanConfig,
        runtime: &RuntimeEnv,
    ) -> datafusion::error::Result<FileScanConfig> {
        parquet::scan::prepare(scan, runtime).map(filesystem::many_files::lighten)
    }

    fn open(
        &self,
        scan: &ConnectorScan,
        splits: &[Split],
        schema: SchemaRef,
        context: Arc<TaskContext>,
        skipped: Count,
    ) -> datafusion::error::Result<SendableRecordBatchStream> {
        match scan.table.connector() {
            "filesystem" if is_watched(&scan.table) => Err(Error::Unsupported(format!(
                "table {} never ends, so a batch job cannot read it; unset `source.monitor-interval`, for \
                 instance with `/*+ OPTIONS(...) */`",
                scan.table.path
            ))
            .into()),
            "filesystem" => {
                let rows =
                    filesystem::reader::open(&self.file_systems, scan, splits, schema, &context, skipped);
                Ok(rows?)
            }
            "datagen" => Ok(datagen::open(scan, splits, schema, &context)?),
            "nexmark" => Ok(nexmark::open(scan, splits, schema, &context)?),
            "kafka" | "upsert-kafka" => Ok(kafka::open(&*self.revealed(scan)?, splits, schema, &context)?),
            "jdbc" => Ok(jdbc::open(&*self.revealed(scan)?, splits, schema)?),
            other => Err(unknown_connector(other).into()),
        }
    }
}
