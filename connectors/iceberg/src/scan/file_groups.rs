//! The scan of a compaction. A split is a group of files, so that one writer gets all rows of the group.

use std::sync::Arc;

use arrow::datatypes::SchemaRef;
use datafusion::{
    error::DataFusionError,
    execution::SendableRecordBatchStream,
    physical_plan::{ExecutionPlan, stream::RecordBatchStreamAdapter},
};
use futures::{StreamExt, TryStreamExt, stream};
use thalweg_connector_core::{
    Environment,
    error::{Error, Result},
    source::OpenScan,
};
use thalweg_graph::source::Split;
use thalweg_plan::exec::{ConnectorScan, ConnectorSourceExec};

use super::{columns::ResolvedColumns, file_set::FileSet};
use crate::{compaction::Compaction, delete_index::DeleteIndex, table::Table};

/// Assigns the groups to up to `partitions` plan partitions. A split has only the number of its group.
pub async fn plan(
    table: &Table,
    compaction: &Compaction,
    scan: ConnectorScan,
    schema: SchemaRef,
    partitions: usize,
) -> Result<Arc<dyn ExecutionPlan>> {
    let entries = table.all_entries(compaction.pin.snapshot).await?;
    let groups = compaction.groups(table.metadata(), &entries);
    let count = partitions.min(groups.len()).max(1);
    let mut splits = vec![Vec::new(); count];
    for (number, group) in groups.iter().enumerate() {
        splits[number % count].push(Split {
            display: format!("{} files of {}", group.len(), table.name),
            descriptor: number.to_string().into(),
            size_bytes: group.iter().map(|entry| entry.file.bytes as u64).sum(),
            hosts: Vec::new(),
        });
    }
    Ok(Arc::new(ConnectorSourceExec::new(scan, schema, splits)))
}

/// Reads the rows that are left in the groups.
pub fn open(env: &Environment, compaction: Compaction, request: OpenScan<'_>) -> SendableRecordBatchStream {
    let (env, scan, splits) = (env.clone(), request.scan.clone(), request.splits.to_vec());
    let batch_rows = request.context.session_config().batch_size();
    let rows = stream::once(async move {
        let file_sets =
            file_sets(&Table::load(&env, &scan.table).await?, &compaction, &scan, &splits).await?;
        let projection = scan.projection.unwrap_or_else(|| (0..scan.table.columns.len()).collect());
        let groups = stream::iter(file_sets).map(move |file_set: FileSet| {
            let (reader, files) = file_set.open(&env, projection.clone(), batch_rows)?;
            Ok::<_, Error>(stream::iter(files).flat_map(move |file| reader.read(file, 0)))
        });
        Ok::<_, Error>(groups.try_flatten())
    });
    let batches = rows.try_flatten().map_ok(|rows| rows.batch).map_err(DataFusionError::from);
    Box::pin(RecordBatchStreamAdapter::new(request.schema, batches))
}

async fn file_sets(
    table: &Table,
    compaction: &Compaction,
    scan: &ConnectorScan,
    splits: &[Split],
) -> Result<Vec<FileSet>> {
    let (metadata, entries) = (table.metadata(), table.all_entries(compaction.pin.snapshot).await?);
    let columns = ResolvedColumns::resolve(table, compaction.pin.schema(table)?, &scan.table)?;
    let (groups, deletes) = (compaction.groups(metadata, &entries), DeleteIndex::new(metadata, &entries));
    let file_set = |split: &Split| {
        let number = str::from_utf8(&split.descriptor).ok().and_then(|number| number.parse::<usize>().ok());
        let group = number.and_then(|number| groups.get(number));
        let group =
            group.ok_or_else(|| Error::Internal(format!("the group of {} is unknown", split.display)))?;
        FileSet::new(metadata, &columns, group, &deletes)
    };
    splits.iter().map(file_set).collect()
}
