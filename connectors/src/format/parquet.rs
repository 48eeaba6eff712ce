//! Reads schemas and statistics from Parquet footers during planning.
//!
//! Footers go into DataFusion's bounded metadata cache, so later queries on the same files need not fetch
//! them.

use std::sync::Arc;

use arrow::datatypes::{DataType, Schema, SchemaRef, TimeUnit};
use datafusion::{
    catalog::Session,
    common::{Statistics, stats::Precision},
    config::TableParquetOptions,
    datasource::physical_plan::parquet::metadata::DFParquetMetadata,
};
use futures::{StreamExt, TryStreamExt, stream};
use object_store::{ObjectMeta, ObjectStore};

use super::schema;
use crate::error::{Error, Result};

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
    let read = |meta: ObjectMeta| async move {
        let path = format!("{root}/{}", meta.location);
        let footer = footer(session, store.as_ref(), &path, &meta, Some(table)).await?;
        schema::check(&path, &footer.schema, table)?;
        Ok(footer)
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
        let footer = footer(session, store.as_ref(), &path, &meta, None).await?;
        Ok::<_, Error>((path, footer.schema))
    };
    let mut footers = stream::iter(files).map(read).buffered(FOOTER_CONCURRENCY);
    let mut union = schema::Union::default();
    while let Some((path, schema)) = footers.try_next().await? {
        union.add(&path, &schema)?;
    }
    Ok(union.finish())
}

async fn footer(
    session: &dyn Session,
    store: &dyn ObjectStore,
    path: &str,
    meta: &ObjectMeta,
    table: Option<&SchemaRef>,
) -> Result<Footer> {
    let options = read_options(session);
    let cache = session.runtime_env().cache_manager.get_file_metadata_cache();
    let reader = DFParquetMetadata::new(store, meta)
        .with_metadata_size_hint(options.global.metadata_size_hint)
        .with_coerce_int96(Some(TimeUnit::Microsecond))
        .with_file_metadata_cache(Some(cache));
    let metadata = reader.fetch_metadata().await.map_err(|error| unreadable(path, error))?;
    let schema = reader.fetch_schema().await.map_err(|error| unreadable(path, error))?;
    let statistics = match table {
        None => Statistics::default(),
        Some(table) => {
            let mut statistics = DFParquetMetadata::statistics_from_parquet_metadata(&metadata, table)
                .map_err(|error| unreadable(path, error))?;
            forget_bounds_of_other_types(&mut statistics, &schema, table);
            statistics.total_byte_size = Precision::Absent;
            statistics.calculate_total_byte_size(table);
            statistics
        }
    };
    Ok(Footer { schema, statistics: Arc::new(statistics) })
}

/// Drops the bounds of columns whose type differs between file and table, as they are in the file's type.
fn forget_bounds_of_other_types(statistics: &mut Statistics, file: &Schema, table: &Schema) {
    for (column, field) in statistics.column_statistics.iter_mut().zip(table.fields()) {
        let same = file.field_with_name(field.name()).is_ok_and(|found| {
            let text = |data_type: &DataType| {
                matches!(data_type, DataType::Utf8 | DataType::LargeUtf8 | DataType::Utf8View)
            };
            found.data_type() == field.data_type() || (text(found.data_type()) && text(field.data_type()))
        });
        if !same {
            column.min_value = Precision::Absent;
            column.max_value = Precision::Absent;
            column.sum_value = Precision::Absent;
        }
    }
}

/// Reports a file system error if that is the cause, and a corrupt file otherwise.
fn unreadable(path: &str, error: datafusion::error::DataFusionError) -> Error {
    use datafusion::{error::DataFusionError, parquet::errors::ParquetError};
    match error {
        DataFusionError::ObjectStore(error) => vanished(Error::from_store("read", path, *error)),
        DataFusionError::ParquetError(error) => match *error {
            ParquetError::External(cause) => match cause.downcast::<object_store::Error>() {
                Ok(error) => vanished(Error::from_store("read", path, *error)),
                Err(source) => Error::Corrupt { path: path.to_owned(), format: "Parquet", source },
            },
            error => Error::Corrupt { path: path.to_owned(), format: "Parquet", source: Box::new(error) },
        },
        error => Error::Corrupt { path: path.to_owned(), format: "Parquet", source: Box::new(error) },
    }
}

/// Turns `NotFound` into `Vanished`, because the file existed when it was listed.
fn vanished(error: Error) -> Error {
    match error {
        Error::NotFound { path } => Error::Vanished { path },
        other => other,
    }
}
