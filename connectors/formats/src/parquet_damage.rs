//! Finds the Parquet file that made a scan fail.
//!
//! The decoder does not know which file its pages come from, so its errors name none. This module reads the
//! scan's files again, column by column, until the error recurs.

use std::{
    error::Error as StdError, future::Future, ops::Range, panic::AssertUnwindSafe, sync::Arc, time::Duration,
};

use arrow::{datatypes::Schema, error::ArrowError};
use datafusion::{
    common::tree_node::TreeNodeRecursion,
    datasource::{
        listing::PartitionedFile,
        physical_plan::{FileScanConfig, parquet::ParquetFileReaderFactory as _},
        source::DataSourceExec,
    },
    error::DataFusionError,
    execution::runtime_env::RuntimeEnv,
    parquet::{
        arrow::{
            ParquetRecordBatchStreamBuilder, ProjectionMask, arrow_reader::ArrowReaderMetadata,
            async_reader::AsyncFileReader,
        },
        errors::ParquetError,
    },
    physical_plan::{ExecutionPlan, metrics::ExecutionPlanMetricsSet},
};
use futures::{FutureExt as _, TryStreamExt};
use thalweg_connector_core::error::{Cause, Error};
use thalweg_plan::tree::Tree as _;

use crate::{
    parquet::{
        Columns,
        delta_strings::check_strings,
        scan::{Readers, is_of_catalog},
        time::ReadTime,
    },
    schema,
    version::FileChanged,
};

/// Limits the search. The task has already failed, and the search only improves the message.
const SEARCH_TIMEOUT: Duration = Duration::from_secs(30);
const BYTES_HINT: &str = " (if the file stores the column as bytes, it can be declared as BYTES)";

/// Returns a more precise error that names the first Parquet file in `plan` that is corrupt or has a NULL in
/// a `NOT NULL` column.
///
/// Returns `None` if `error` has another cause, no such file is found, or the search times out.
pub async fn explain(
    error: &DataFusionError,
    plan: &Arc<dyn ExecutionPlan>,
    runtime: &RuntimeEnv,
) -> Option<Error> {
    if let Some(changed) = FileChanged::behind(error) {
        return Some(changed.into_error());
    }
    let null_column = column_with_null(error);
    if null_column.is_none() && !is_from_decoder(error) {
        return None;
    }
    let mut scans = Vec::new();
    let collected = plan.apply(|node| {
        let source = node.downcast_ref::<DataSourceExec>().map(|scan| scan.data_source());
        if let Some(config) = source.and_then(|source| source.downcast_ref::<FileScanConfig>())
            && config.file_source().file_type() == "parquet"
        {
            scans.push(config.clone());
        }
        Ok(TreeNodeRecursion::Continue)
    });
    collected.ok()?;
    tokio::time::timeout(SEARCH_TIMEOUT, search(&scans, runtime, null_column.as_deref())).await.ok()?
}

/// Returns the name of the `NOT NULL` column that Arrow refused. It has no error type for that.
fn column_with_null(error: &DataFusionError) -> Option<String> {
    let text = error.to_string();
    let (before, _) = text.split_once("' is declared as non-nullable")?;
    Some(before.split_once("Column '")?.1.to_owned())
}

/// Returns the reason why the scan's reader refused a page, if that is the error.
pub fn refused_page<'a>(error: &'a (dyn StdError + 'static)) -> Option<&'a str> {
    match error.downcast_ref() {
        Some(Error::DamagedFile { reason, .. }) => Some(reason),
        _ => refused_page(error.source()?),
    }
}

/// Returns whether decoding failed, rather than fetching the bytes.
pub fn is_from_decoder(error: &(dyn StdError + 'static)) -> bool {
    let of_parquet = |error: &ParquetError| !matches!(error, ParquetError::External(_));
    let of_arrow = |error: &ArrowError| matches!(error, ArrowError::ParquetError(_));
    let found = match error.downcast_ref::<DataFusionError>() {
        Some(DataFusionError::ParquetError(error)) => of_parquet(error),
        Some(DataFusionError::ArrowError(error, _)) => of_arrow(error),
        _ => error.downcast_ref().is_some_and(of_parquet) || error.downcast_ref().is_some_and(of_arrow),
    };
    found || error.source().is_some_and(is_from_decoder)
}

async fn search(scans: &[FileScanConfig], runtime: &RuntimeEnv, null_column: Option<&str>) -> Option<Error> {
    for scan in scans {
        let table = scan.file_source().table_schema().file_schema();
        // The scan's own kind of reader knows which bytes are text. It is not to refuse a file's types.
        let columns = Columns {
            table: Arc::clone(table),
            wanted: Schema::empty(),
            time: ReadTime::default(),
            mapping: None,
        };
        let readers = Readers::new(&scan.object_store_url, runtime, columns).ok()?;
        let root = scan.object_store_url.as_str();
        for file in scan.file_groups.iter().flat_map(|group| group.iter()) {
            let path = format!("{root}{}", file.object_meta.location);
            let Some(column) = null_column else {
                let Err(source) = read_through(&readers, file).await else { continue };
                if let Some(changed) = FileChanged::behind(&*source) {
                    return Some(changed.into_error());
                }
                let error = Error::damaged(&path, "Parquet", source);
                return Some(if is_of_catalog(scan) { error.without_advice_to_skip() } else { error });
            };
            if let Ok(Some(row)) = first_null(&readers, file, table, column).await {
                return Some(Error::Invalid(format!(
                    "`{path}`, row {row}: column `{column}` is NOT NULL, but has no value; declare it without \
                     NOT NULL, or correct or remove the file"
                )));
            }
        }
    }
    None
}

/// Returns the number, from 1, of the file's first row with a NULL in the table's `NOT NULL` column `name`.
async fn first_null(
    readers: &Readers,
    file: &PartitionedFile,
    table: &Schema,
    name: &str,
) -> Result<Option<usize>, Cause> {
    let Some((index, _)) = table.fields().find(name).filter(|(_, field)| !field.is_nullable()) else {
        return Ok(None);
    };
    let (reader, metadata) = open(readers, file).await?;
    let stored = schema::match_columns(metadata.schema().fields(), table.fields())[index];
    let Some(stored) = stored else { return Ok(None) };
    let mask = ProjectionMask::roots(metadata.metadata().file_metadata().schema_descr(), [stored]);
    let builder = ParquetRecordBatchStreamBuilder::new_with_metadata(reader, metadata);
    let (mut batches, mut rows_before) = (builder.with_projection(mask).build()?, 0);
    while let Some(batch) = batches.try_next().await? {
        let nulls = batch.column(0).logical_nulls();
        if let Some(row) = nulls.and_then(|nulls| nulls.iter().position(|is_valid| !is_valid)) {
            return Ok(Some(rows_before + row + 1));
        }
        rows_before += batch.num_rows();
    }
    Ok(None)
}

/// Opens a file and reads its footer.
async fn open(
    readers: &Readers,
    file: &PartitionedFile,
) -> Result<(Box<dyn AsyncFileReader>, ArrowReaderMetadata), Cause> {
    let mut reader: Box<dyn AsyncFileReader> =
        readers.create_reader(0, file.clone(), None, &ExecutionPlanMetricsSet::new())?;
    let metadata = ArrowReaderMetadata::load_async(&mut reader, Default::default()).await?;
    Ok((reader, metadata))
}

/// Decodes a file one column chunk at a time, so that an error names the row group and column.
async fn read_through(readers: &Readers, file: &PartitionedFile) -> Result<(), Cause> {
    let (_, metadata) = open(readers, file).await?;
    for row_group in 0..metadata.metadata().num_row_groups() {
        for (column, field) in metadata.schema().fields().iter().enumerate() {
            catch_panic(decode(readers, file, row_group, column..column + 1)).await.map_err(|reason| {
                let hint = if reason.contains("UTF-8") { BYTES_HINT } else { "" };
                Cause::from(format!("row group {row_group}, column `{}`: {reason}{hint}", field.name()))
            })?;
        }
        // Columns that can each be read may still disagree about the number of rows.
        let whole = catch_panic(decode(readers, file, row_group, 0..metadata.schema().fields().len())).await;
        whole.map_err(|reason| Cause::from(format!("row group {row_group}: {reason}")))?;
    }
    Ok(())
}

async fn decode(
    readers: &Readers,
    file: &PartitionedFile,
    row_group: usize,
    columns: Range<usize>,
) -> Result<(), Cause> {
    let (reader, metadata) = open(readers, file).await?;
    let mask = ProjectionMask::roots(metadata.metadata().file_metadata().schema_descr(), columns);
    let builder = ParquetRecordBatchStreamBuilder::new_with_metadata(reader, metadata);
    let mut rows = builder.with_row_groups(vec![row_group]).with_projection(mask).build()?;
    while let Some(batch) = rows.try_next().await? {
        batch.columns().iter().try_for_each(|column| check_strings(column))?;
    }
    Ok(())
}

/// Turns a panic into an error, because corrupt input can make the Parquet decoder panic.
async fn catch_panic(decoding: impl Future<Output = Result<(), Cause>>) -> Result<(), String> {
    match AssertUnwindSafe(decoding).catch_unwind().await {
        Ok(outcome) => {
            outcome.map_err(|error| refused_page(&*error).map_or_else(|| error.to_string(), str::to_owned))
        }
        Err(_) => Err("its pages cannot be decoded".to_owned()),
    }
}
