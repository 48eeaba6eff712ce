//! Reads schemas and statistics from Parquet footers during planning.
//!
//! Footers go into DataFusion's bounded metadata cache, so later queries on the same files need not fetch
//! them.

use std::sync::{Arc, Once};

use arrow::datatypes::{Schema, SchemaRef, TimeUnit};
use datafusion::{
    catalog::Session, common::Statistics, config::TableParquetOptions,
    datasource::physical_plan::parquet::metadata::DFParquetMetadata, execution::runtime_env::RuntimeEnv,
};
use futures::{StreamExt, TryStreamExt, stream};
use object_store::{ObjectMeta, ObjectStore};
use parquet::{arrow::parquet_to_arrow_schema, errors::ParquetError, file::metadata::ParquetMetaData};
use thalweg_connector_core::error::{Error, Result};

use super::{renaming, statistics, time::ReadTime};
use crate::{
    blocks::vanished,
    pinned::PinnedFile,
    schema::{self, ColumnMapping, StoredField, retyped},
};

/// The maximum number of footers fetched concurrently.
const FOOTER_CONCURRENCY: usize = 32;
/// For more files than this, planning samples the footers and extrapolates by file size.
const FOOTERS_MAX: usize = 1024;

/// The schema and statistics of one Parquet file.
#[derive(Debug, Clone)]
pub struct Footer {
    pub schema: Schema,
    /// The row count, and the null count and bounds of each table column.
    pub statistics: Arc<Statistics>,
}

/// What a scan reads from each of its files, and how.
#[derive(Debug)]
pub struct Columns {
    /// All columns that the table stores in files.
    pub table: SchemaRef,
    pub wanted: Schema,
    pub time: ReadTime,
    /// Set for the table of a catalog, whose older files may lack any column, or all.
    pub mapping: Option<ColumnMapping>,
}

impl Columns {
    /// Checks a file's columns, and returns the wanted columns and fields that the file lacks.
    pub(super) fn check(&self, url: &str, file: &Schema) -> Result<Vec<String>> {
        let check = |table: &Schema| match self.mapping {
            Some(_) => schema::missing_columns(url, file, table, &self.wanted),
            None => schema::check_columns(url, file, table, &self.wanted),
        };
        match check(&self.table) {
            Err(_) if self.time.is_hive => {
                check(&retyped::with_stored_types(file.fields(), self.table.fields()))
            }
            checked => checked,
        }
    }

    /// Returns the footer under the table's names, unless it has them.
    pub(super) fn renamed(
        &self,
        footer: &Arc<ParquetMetaData>,
    ) -> Result<Option<Arc<ParquetMetaData>>, ParquetError> {
        self.mapping.as_ref().map_or(Ok(None), |mapping| renaming::renamed(footer, mapping, &self.table))
    }
}

/// Returns the session's Parquet options, with `INT96` read as microseconds. Nanoseconds would overflow
/// before the year 1677 and after 2262.
pub fn read_options(session: &dyn Session) -> TableParquetOptions {
    let mut options = session.default_table_options().parquet;
    options.global.coerce_int96.get_or_insert_with(|| "us".to_owned());
    options
}

/// Returns the indices of the files whose footers are read: all of them, or every n-th if there are too many.
pub fn sample(files: usize) -> Vec<usize> {
    let step = files.div_ceil(FOOTERS_MAX).max(1);
    (0..files).step_by(step).collect()
}

/// Reads the files' footers and checks their schemas against `table`, which excludes partition and metadata
/// columns.
pub async fn footers(
    session: &dyn Session,
    store: &Arc<dyn ObjectStore>,
    root: &str,
    files: Vec<ObjectMeta>,
    table: &SchemaRef,
) -> Result<Vec<Footer>> {
    let columns = Columns {
        table: Arc::clone(table),
        wanted: Schema::clone(table),
        time: ReadTime::default(),
        mapping: None,
    };
    footers_for(session, store, root, files, &columns).await
}

/// Like [`footers`], for a scan of some columns. Warns of the first file that lacks one of them.
pub async fn footers_for(
    session: &dyn Session,
    store: &Arc<dyn ObjectStore>,
    root: &str,
    files: Vec<ObjectMeta>,
    columns: &Columns,
) -> Result<Vec<Footer>> {
    let warning = &Once::new();
    let read = |meta: ObjectMeta| async move {
        let path = format!("{root}/{}", meta.location);
        let (mut footer, mut schema) = fetch(session, store, &path, &meta).await?;
        let damaged = |error: ParquetError| unreadable(&path, error.into());
        if let Some(renamed) = columns.renamed(&footer).map_err(damaged)? {
            schema =
                parquet_to_arrow_schema(renamed.file_metadata().schema_descr(), None).map_err(damaged)?;
            footer = renamed;
        }
        let missing = columns.check(&path, &schema)?;
        if !missing.is_empty() && columns.mapping.is_none() {
            warning.call_once(|| schema::warn_missing(&path, &missing));
        }
        let time = columns.time.of_file(&footer);
        let statistics = statistics::of(footer, &schema, &columns.table, time);
        Ok(Footer { schema, statistics: Arc::new(statistics.map_err(|error| unreadable(&path, error))?) })
    };
    stream::iter(files).map(read).buffered(FOOTER_CONCURRENCY).try_collect().await
}

/// Reads the files' schemas and merges them.
pub async fn infer(
    session: &dyn Session,
    store: &Arc<dyn ObjectStore>,
    root: &str,
    files: Vec<ObjectMeta>,
) -> Result<Schema> {
    let read = |meta: ObjectMeta| async move {
        let path = format!("{root}/{}", meta.location);
        let (_, schema) = fetch(session, store, &path, &meta).await?;
        Ok::<_, Error>((path, schema))
    };
    let mut footers = stream::iter(files).map(read).buffered(FOOTER_CONCURRENCY);
    let mut union = schema::Union::default();
    while let Some((path, schema)) = footers.try_next().await? {
        union.add(&path, &schema)?;
    }
    Ok(union.finish())
}

/// Reads the names and ids of a file's columns, without their nested fields.
pub async fn stored_columns(
    runtime: &RuntimeEnv,
    store: &dyn ObjectStore,
    url: &str,
    file: &ObjectMeta,
) -> Result<Vec<StoredField>> {
    let cache = runtime.cache_manager.get_file_metadata_cache();
    let reader = DFParquetMetadata::new(store, file).with_file_metadata_cache(Some(cache));
    let footer = reader.fetch_metadata().await.map_err(|error| unreadable(url, error))?;
    let columns = footer.file_metadata().schema().get_fields().iter().map(|column| StoredField {
        name: column.name().to_owned(),
        id: renaming::id_of(column),
        children: Vec::new(),
    });
    Ok(columns.collect())
}

async fn fetch(
    session: &dyn Session,
    store: &Arc<dyn ObjectStore>,
    path: &str,
    meta: &ObjectMeta,
) -> Result<(Arc<ParquetMetaData>, Schema)> {
    let options = read_options(session);
    let cache = session.runtime_env().cache_manager.get_file_metadata_cache();
    let store = PinnedFile::of_parquet(store, path, meta, &cache);
    let reader = DFParquetMetadata::new(&store, meta)
        .with_metadata_size_hint(options.global.metadata_size_hint)
        .with_coerce_int96(Some(TimeUnit::Microsecond))
        .with_file_metadata_cache(Some(cache));
    let metadata = reader.fetch_metadata().await.map_err(|error| unreadable(path, error))?;
    let schema = reader.fetch_schema().await.map_err(|error| unreadable(path, error))?;
    Ok((metadata, schema))
}

/// Reports a file system error if that is the cause, and a corrupt file otherwise.
pub(super) fn unreadable(path: &str, error: datafusion::error::DataFusionError) -> Error {
    use datafusion::error::DataFusionError;
    match error {
        DataFusionError::ObjectStore(error) => vanished(Error::from_store("read", path, *error)),
        DataFusionError::ParquetError(error) => match *error {
            ParquetError::External(cause) => match cause.downcast::<object_store::Error>() {
                Ok(error) => vanished(Error::from_store("read", path, *error)),
                Err(source) => source
                    .downcast()
                    .map_or_else(|source| Error::damaged(path, "Parquet", source), |own| *own),
            },
            error => Error::damaged(path, "Parquet", Box::new(error)),
        },
        error => Error::damaged(path, "Parquet", Box::new(error)),
    }
}
