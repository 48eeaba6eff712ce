//! Sets up DataFusion's Parquet scan, so that it checks each file's schema, sees only vetted footers and pages,
//! and adapts columns by our rules.

use std::{collections::HashSet, ops::Range, sync::Arc};

use arrow::datatypes::Schema;
use bytes::Bytes;
use datafusion::{
    catalog::Session,
    common::{DataFusionError, Result},
    datasource::{
        listing::PartitionedFile,
        physical_plan::{
            FileScanConfig, FileScanConfigBuilder, FileSource, ParquetSource,
            parquet::{
                CachedParquetFileReaderFactory, ParquetFileReaderFactory, metadata::DFParquetMetadata,
            },
        },
        table_schema::TableSchema,
    },
    execution::{
        cache::cache_manager::FileMetadataCache, object_store::ObjectStoreUrl, runtime_env::RuntimeEnv,
    },
    physical_expr::utils::collect_columns,
    physical_plan::metrics::{Count, ExecutionPlanMetricsSet, MetricBuilder},
};
use futures::{FutureExt as _, future::BoxFuture};
use object_store::{ObjectMeta, ObjectStore, ObjectStoreExt as _};
use parquet::{
    arrow::{arrow_reader::ArrowReaderOptions, async_reader::AsyncFileReader, parquet_to_arrow_schema},
    errors::ParquetError,
    file::metadata::{PageIndexPolicy, ParquetMetaData},
};
use serde::de::DeserializeOwned;
use thalweg_connector_core::error::Error;

use super::{
    adapter::{self, Adapters},
    amend, bounds,
    cached::CachedFile,
    delta_strings,
    fetched_pages::Chunks,
    footer::{Columns, read_options},
    int96, offsets, read_types, shared_footer, text_columns,
    time::ReadTime,
};
use crate::{pinned::PinnedFile, small_file};

/// The key in the source's options under which [`ReadTime`] travels to the workers.
const READ_TIME: &str = "read-time";
/// The same for [`Columns::mapping`].
const MAPPING: &str = "column-mapping";
/// The same for the table's name.
const TABLE: &str = "table";
/// How much of a remote file's end is read for its footer, as in planning. It saves asking for the size
/// first.
const REMOTE_FOOTER_BYTES: usize = 512 << 10;

/// Creates the source of a scan, which must go through [`prepare`] before it runs.
pub fn source(
    session: &dyn Session,
    table: &str,
    schema: TableSchema,
    columns: &Columns,
) -> Arc<dyn FileSource> {
    let (mut options, Columns { time, mapping, .. }) = (read_options(session), columns);
    options.key_value_metadata.insert(TABLE.to_owned(), Some(table.to_owned()));
    if *time != ReadTime::default() {
        options.key_value_metadata.insert(READ_TIME.to_owned(), serde_json::to_string(time).ok());
    }
    if let Some(mapping) = mapping {
        options.key_value_metadata.insert(MAPPING.to_owned(), serde_json::to_string(mapping).ok());
    }
    Arc::new(ParquetSource::new(schema).with_table_parquet_options(options))
}

/// Returns the name of the table that a scan reads. The plans of earlier releases have none.
pub fn table_name(source: &ParquetSource) -> Option<&str> {
    source.table_parquet_options().key_value_metadata.get(TABLE)?.as_deref()
}

/// Installs our readers and adapters in a Parquet scan. They are lost when a plan is encoded, so workers call
/// this again.
pub fn prepare(config: FileScanConfig, runtime: &RuntimeEnv) -> Result<FileScanConfig> {
    let Some(source) = config.file_source().downcast_ref::<ParquetSource>() else { return Ok(config) };
    let time: ReadTime = setting(source, READ_TIME)?.unwrap_or_default();
    let adapters = Arc::new(Adapters(time.zone()));
    let table = Arc::clone(source.table_schema().file_schema());
    let columns = Columns { wanted: wanted(source, &table), table, time, mapping: setting(source, MAPPING)? };
    let readers = Readers::new(&config.object_store_url, runtime, columns)?;
    let source = Arc::new(source.clone().with_parquet_file_reader_factory(Arc::new(readers)));
    Ok(FileScanConfigBuilder::from(config).with_source(source).with_expr_adapter(Some(adapters)).build())
}

/// Returns whether a scan reads the table of a catalog.
pub(crate) fn is_of_catalog(config: &FileScanConfig) -> bool {
    let source = config.file_source().downcast_ref::<ParquetSource>();
    source.is_some_and(|source| source.table_parquet_options().key_value_metadata.contains_key(MAPPING))
}

fn setting<T: DeserializeOwned>(source: &ParquetSource, key: &str) -> Result<Option<T>> {
    let text = source.table_parquet_options().key_value_metadata.get(key).and_then(Option::as_deref);
    text.map(serde_json::from_str).transpose().map_err(|error| DataFusionError::External(error.into()))
}

/// Returns the columns that the scan projects or filters by.
fn wanted(source: &ParquetSource, table: &Schema) -> Schema {
    let projected = source.projection().into_iter().flat_map(|projection| projection.expr_iter());
    let columns = projected.chain(source.filter()).flat_map(|expr| collect_columns(&expr));
    let names: HashSet<String> = columns.map(|column| column.name().to_owned()).collect();
    Schema::new(
        table.fields().iter().filter(|field| names.contains(field.name())).cloned().collect::<Vec<_>>(),
    )
}

/// Opens the files of one scan.
#[derive(Debug)]
pub(crate) struct Readers {
    store: Arc<dyn ObjectStore>,
    footers: Arc<FileMetadataCache>,
    root: String,
    columns: Arc<Columns>,
}

impl Readers {
    pub(crate) fn new(root: &ObjectStoreUrl, runtime: &RuntimeEnv, columns: Columns) -> Result<Self> {
        let store = runtime.object_store(root)?;
        let footers = runtime.cache_manager.get_file_metadata_cache();
        Ok(Self { store, footers, root: root.as_str().to_owned(), columns: Arc::new(columns) })
    }
}

impl ParquetFileReaderFactory for Readers {
    fn create_reader(
        &self,
        partition: usize,
        file: PartitionedFile,
        footer_bytes: Option<usize>,
        metrics: &ExecutionPlanMetricsSet,
    ) -> Result<Box<dyn AsyncFileReader + Send>> {
        let url = format!("{}{}", self.root, file.object_meta.location);
        let location = &file.object_meta.location;
        let pinned = Arc::new(PinnedFile::of_parquet(&self.store, &url, &file.object_meta, &self.footers));
        let readers =
            CachedParquetFileReaderFactory::new(Arc::<PinnedFile>::clone(&pinned), Arc::clone(&self.footers));
        let is_local = self.root.starts_with("file:");
        let is_cached =
            || self.footers.get(location).is_some_and(|footer| footer.is_valid_for(&file.object_meta));
        let footer_reader = match is_local || is_cached() {
            true => None,
            false => Some(readers.create_reader(
                partition,
                file.clone(),
                footer_bytes.or(Some(REMOTE_FOOTER_BYTES)),
                &Default::default(),
            )?),
        };
        let cached = (is_local && file.object_meta.size > small_file::BYTES_MAX)
            .then(|| CachedFile::new(location.clone()));
        Ok(Box::new(Reader {
            footer_reader,
            footer_bytes,
            footers: Arc::clone(&self.footers),
            cached,
            pinned,
            file: file.object_meta,
            url,
            bytes_read: MetricBuilder::new(metrics).counter("bytes_scanned", partition),
            columns: Arc::clone(&self.columns),
            chunks: None,
        }))
    }
}

/// Takes the place of DataFusion's reader, which creates some twenty metrics for each file.
struct Reader {
    /// Set if the file is remote and its footer was not in the cache.
    footer_reader: Option<Box<dyn AsyncFileReader + Send>>,
    footer_bytes: Option<usize>,
    footers: Arc<FileMetadataCache>,
    /// Set for a large local file.
    cached: Option<CachedFile>,
    pinned: Arc<PinnedFile>,
    file: ObjectMeta,
    url: String,
    bytes_read: Count,
    columns: Arc<Columns>,
    /// Known once the footer has been read.
    chunks: Option<Chunks>,
}

impl Reader {
    async fn fetch(&mut self, ranges: &[Range<u64>]) -> Result<Vec<Bytes>, ParquetError> {
        ranges.iter().try_for_each(|range| self.check(range))?;
        self.bytes_read.add(ranges.iter().map(|range| (range.end - range.start) as usize).sum());
        if let Some(file) = &mut self.cached
            && let Some(parts) = file.read(ranges).await
            && file.status().is_some_and(|(bytes, modified_ms)| self.pinned.is_unchanged(bytes, modified_ms))
        {
            return Ok(parts);
        }
        self.pinned.get_ranges(&self.file.location, ranges).await.map_err(|error| self.explain(error))
    }

    async fn stored_footer(
        &mut self,
        options: Option<&ArrowReaderOptions>,
    ) -> Result<Arc<ParquetMetaData>, ParquetError> {
        if let Some(reader) = self.footer_reader.take() {
            shared_footer::fill_cache(&self.url, reader, options.cloned()).await?;
        }
        let reader = DFParquetMetadata::new(self.pinned.as_ref(), &self.file)
            .with_file_metadata_cache(Some(Arc::clone(&self.footers)))
            .with_metadata_size_hint(self.footer_bytes)
            .with_page_index_policy(options.map(ArrowReaderOptions::column_index_policy));
        let footer = reader.fetch_metadata().await;
        // The same text as from `footer_reader`.
        footer.map_err(|error| {
            ParquetError::General(format!(
                "Failed to fetch metadata for file {}: {error}",
                self.file.location
            ))
        })
    }

    /// A file whose footer is in the cache may have been deleted since.
    fn explain(&self, error: object_store::Error) -> ParquetError {
        ParquetError::External(match error {
            object_store::Error::NotFound { .. } => Error::Vanished { path: self.url.clone() }.into(),
            error => error.into(),
        })
    }

    /// A corrupt footer may point outside the file. The store's refusal would pass for a failed read.
    fn check(&self, range: &Range<u64>) -> Result<(), ParquetError> {
        match range.start <= range.end && range.end <= self.file.size {
            true => Ok(()),
            false => Err(ParquetError::EOF(format!("bytes {range:?} reach beyond the file"))),
        }
    }
}

impl AsyncFileReader for Reader {
    fn get_bytes(&mut self, range: Range<u64>) -> BoxFuture<'_, Result<Bytes, ParquetError>> {
        async move {
            self.check(&range)?;
            self.bytes_read.add((range.end - range.start) as usize);
            self.pinned.get_range(&self.file.location, range).await.map_err(|error| self.explain(error))
        }
        .boxed()
    }

    /// Only pages are fetched this way. Indexes and bloom filters come through `get_bytes`.
    fn get_byte_ranges(
        &mut self,
        ranges: Vec<Range<u64>>,
    ) -> BoxFuture<'_, Result<Vec<Bytes>, ParquetError>> {
        async move {
            // After it has read bloom filters, DataFusion goes on with a new reader.
            if self.chunks.is_none() {
                let options = ArrowReaderOptions::new().with_page_index_policy(PageIndexPolicy::Skip);
                self.get_metadata(Some(&options)).await?;
            }
            let parts = self.fetch(&ranges).await?;
            let Some(chunks) = &self.chunks else { return Ok(parts) };
            let damaged = |fault: String| {
                let error = Error::damaged(&self.url, "Parquet", fault.into());
                let is_of_catalog = self.columns.mapping.is_some();
                ParquetError::External(
                    if is_of_catalog { error.without_advice_to_skip() } else { error }.into(),
                )
            };
            ranges
                .iter()
                .zip(parts)
                .map(|(range, pages)| chunks.check(range.start, pages).map_err(damaged))
                .collect()
        }
        .boxed()
    }

    fn get_metadata<'a>(
        &'a mut self,
        options: Option<&'a ArrowReaderOptions>,
    ) -> BoxFuture<'a, Result<Arc<ParquetMetaData>, ParquetError>> {
        async move {
            let footer = match self.stored_footer(options).await {
                Ok(footer) => footer,
                // The error has only the text of the cause.
                Err(error) => {
                    let change = self.pinned.change(&self.file.location).await;
                    return Err(change.map_or(error, |change| ParquetError::External(change.into())));
                }
            };
            let footer = self.columns.renamed(&footer)?.unwrap_or(footer);
            let Columns { table, wanted, time, .. } = self.columns.as_ref();
            let file = footer.file_metadata();
            let stored = parquet_to_arrow_schema(file.schema_descr(), file.key_value_metadata())?;
            // Planning checks only a sample of the files.
            self.columns.check(&self.url, &stored).map_err(|error| ParquetError::External(error.into()))?;
            let annotated = text_columns::annotated(file.schema_descr(), table)?;
            let stored = match &annotated {
                Some(annotated) => parquet_to_arrow_schema(annotated, file.key_value_metadata())?,
                None => stored,
            };
            let keys = [
                adapter::footer_key(time.of_file(&footer)),
                delta_strings::footer_key(&footer),
                read_types::footer_key(&footer, &stored, wanted),
            ];
            let footer = amend::footer(offsets::vetted(bounds::vetted(footer)?)?, annotated, Vec::new());
            let footer = int96::as_bytes(footer, keys.into_iter().flatten().collect());
            self.chunks = Some(Chunks::new(Arc::clone(&footer)));
            Ok(footer)
        }
        .boxed()
    }
}
