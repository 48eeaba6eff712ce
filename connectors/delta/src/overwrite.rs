//! Finds the files that an `INSERT OVERWRITE` replaces: those of the partitions that it writes.

use std::collections::{BTreeSet, HashSet};

use datafusion::common::ScalarValue;
use delta_kernel::SnapshotRef;
use thalweg_connector_core::{
    error::{Error, Result},
    storage::Location,
};
use thalweg_graph::table::SinkDescriptor;
use thalweg_plan::{functions::zone::Zone, table_as};

use crate::{
    committable::NewFiles,
    live_files::{self, LiveFile},
    log,
    options::{AsOf, DeltaOptions},
    partition_values,
    schema::TableSchema,
};

/// Returns the files of `latest` to remove. Fails if another writer has changed these partitions since the
/// job began, because the query may have read the table, and that change would then be lost.
pub async fn replaced_files(
    table: &Location,
    latest: &SnapshotRef,
    sink: &SinkDescriptor,
    new: &[NewFiles],
) -> Result<Vec<LiveFile>> {
    let schema = TableSchema::of(&table.url(), latest)?;
    let zone = new.iter().find_map(|new| Zone::named(new.zone.as_deref()?)).unwrap_or(Zone::UTC);
    let partitions = written_partitions(&schema, sink, new, zone)?;
    let replaced = async |snapshot: SnapshotRef| {
        let mut replaced = Vec::new();
        for file in live_files::list(table, snapshot, None).await? {
            // Some writers log an empty string, whose rows belong to the partition NULL.
            let mut texts = file.partition_values.clone();
            texts.retain(|_, text| text.as_deref() != Some(""));
            let values = partition_values::parse_all(&schema, &texts, zone)?;
            if table_as::replaces_table(sink) || partitions.contains(&values) {
                replaced.push(file);
            }
        }
        Ok::<_, Error>(replaced)
    };
    let now = replaced(latest.clone()).await?;
    let opened = new.iter().map(|new| new.table.version).min().flatten();
    let seen = match DeltaOptions::of(&sink.table)?.pinned_version.or(opened) {
        Some(version) if version == latest.version() => return Ok(now),
        Some(version) => replaced(log::travel(table, latest.clone(), AsOf::Version(version)).await?).await?,
        None => Vec::new(),
    };
    let keys = |files: &[LiveFile]| {
        BTreeSet::from_iter(files.iter().map(|file| (file.uri.clone(), file.deletion_vector.clone())))
    };
    if keys(&now) != keys(&seen) {
        return Err(Error::Invalid(format!(
            "another writer has changed the rows of the Delta table `{}` that this job overwrites; run the \
             job again",
            table.url()
        )));
    }
    Ok(now)
}

/// Returns the values of the partitions to replace. A static partition, or the whole of a table without
/// partitions, is replaced even if it gets no rows.
fn written_partitions(
    schema: &TableSchema,
    sink: &SinkDescriptor,
    new: &[NewFiles],
    zone: Zone,
) -> Result<HashSet<Vec<ScalarValue>>> {
    let static_value = |index: &usize| {
        let column = schema.logical.field(*index);
        let (_, text) =
            sink.static_partition.iter().find(|(key, _)| key.eq_ignore_ascii_case(column.name()))?;
        Some(partition_values::parse(column, text.as_deref().filter(|text| !text.is_empty()), zone))
    };
    let files = new.iter().flat_map(|new| &new.files);
    let written = files.map(|file| partition_values::parse_all(schema, &file.partition_values, zone));
    written.chain(schema.partition_columns.iter().map(static_value).collect::<Option<Result<_>>>()).collect()
}
