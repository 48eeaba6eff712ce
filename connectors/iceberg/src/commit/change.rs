//! Works out what an operation adds to and removes from the current snapshot, and refuses it if another
//! commit has changed what the job read.
//!
//! The checks compare the live files with the snapshot that the job read, so they hold after the snapshots in
//! between have expired.

use std::collections::{HashMap, HashSet};

use datafusion::common::ScalarValue;
use thalweg_connector_core::error::{Error, Result};
use thalweg_graph::table::SinkDescriptor;
use thalweg_plan::table_as;

use super::{
    isolation::{self, conflict},
    snapshot::{BaseManifests, SnapshotChange},
    staging::StagedFiles,
};
use crate::{
    compaction::Compaction,
    delete_index::DeleteIndex,
    manifest::{
        entry::{ContentFile, FileContent, ManifestEntry},
        list::Manifest,
    },
    operation::Operation,
    pin::{HiddenOption, PinnedSnapshot},
    spec::{
        datum::Datum,
        partition::{Partition, TypedSpec},
        schema::Primitive,
        transform::Transform,
    },
    table::Table,
};

/// Returns the change that commits the staged output, which is in the order of its epochs.
pub async fn plan(
    table: &Table,
    sink: &SinkDescriptor,
    base: &mut BaseManifests,
    staged: Vec<StagedFiles>,
) -> Result<SnapshotChange> {
    let has_unmatched_rows = staged.iter().any(|staged| staged.has_unmatched_rows);
    let deltas: Vec<_> = staged.into_iter().flat_map(|staged| staged.deltas).collect();
    match Operation::of(sink)? {
        Operation::Insert => insert(table, base, deltas),
        Operation::Overwrite => overwrite(table, sink, base, deltas).await,
        Operation::RowChanges(pin) => {
            base.read(table, |_| true).await?;
            let change = change_rows(table, base, pin, deltas.concat())?;
            let added = base
                .entries()
                .filter(|entry| entry.file.content == FileContent::Data && entry.sequence > pin.sequence);
            isolation::check(table, &sink.table, &Vec::from_iter(added), has_unmatched_rows)?;
            Ok(change)
        }
        Operation::Compaction(compaction) => compact(table, base, &compaction, deltas.concat()).await,
        Operation::Expiry(_) => Err(Error::Internal("an expiry has staged files".to_owned())),
    }
}

/// Each delta with equality deletes gets a sequence number of its own, so a key's last row replaces all
/// others.
fn insert(table: &Table, base: &BaseManifests, deltas: Vec<Vec<ContentFile>>) -> Result<SnapshotChange> {
    let (mut sequence, mut change) = (table.metadata().last_sequence_number + 1, SnapshotChange::default());
    change.operation = "append";
    for delta in deltas {
        if let Some(deletes) = delta.iter().find(|file| file.content == FileContent::EqualityDeletes) {
            check_one_spec(table, base, deletes.spec_id, "upserts")?;
            sequence += i64::from(!change.added.is_empty());
            change.operation = "overwrite";
        }
        change.added.extend(delta.into_iter().map(|file| (sequence, file)));
    }
    Ok(change)
}

/// A partition's deletes and overwrites do not reach the files of another spec.
fn check_one_spec(table: &Table, base: &BaseManifests, spec_id: i32, what: &str) -> Result<()> {
    let is_other = |manifest: &Manifest| {
        manifest.spec_id != spec_id && !manifest.has_deletes && manifest.live_files() != Some(0)
    };
    if table.metadata().is_unpartitioned(spec_id) || !base.unread.iter().any(is_other) {
        return Ok(());
    }
    Err(Error::Invalid(format!(
        "the partitioning of `{}` was changed, so {what} would miss the rows in older files; call `rewrite_data_files` first",
        table.name
    )))
}

async fn overwrite(
    table: &Table,
    sink: &SinkDescriptor,
    base: &mut BaseManifests,
    deltas: Vec<Vec<ContentFile>>,
) -> Result<SnapshotChange> {
    let spec = table.metadata().spec(table.metadata().default_spec_id)?;
    let spec_id = spec.spec.spec_id;
    let is_whole = spec.spec.is_unpartitioned() || table_as::replaces_table(sink);
    let identities = identity_columns(table, &spec);
    let is_lacking = |key: &String| !identities.iter().flatten().any(|(name, _)| name == key);
    if deltas.iter().flatten().any(|file| file.spec_id != spec_id)
        || sink.table.partition_keys.iter().any(is_lacking)
    {
        let name = &table.name;
        return Err(Error::Invalid(format!(
            "`{name}` is not partitioned as the statement expects, so it is not overwritten"
        )));
    }
    check_one_spec(table, base, spec_id, "an overwrite")?;
    let mut partitions: HashSet<Partition> =
        deltas.iter().flatten().map(|file| file.partition.clone()).collect();
    if partitions.is_empty() && !is_whole {
        partitions.extend(static_partition(sink, &spec, &identities)?);
    }
    let may_hold =
        |manifest: &Manifest| manifest.spec_id == spec_id && may_hold_any(manifest, &spec, &partitions);
    base.read(table, |manifest| is_whole || may_hold(manifest)).await?;
    let is_replaced = |entry: &&ManifestEntry| {
        is_whole || (entry.file.spec_id == spec_id && partitions.contains(&entry.file.partition))
    };
    let replaced: Vec<_> = base.entries().filter(is_replaced).collect();
    let removed: HashSet<_> = replaced.iter().map(|entry| entry.file.path.clone()).collect();
    if let Some(pin) = PinnedSnapshot::of(&sink.table)? {
        // A delete of whole files leaves no newer file, and the job may have copied their rows.
        let read =
            if has_deleted_since(table, pin) { table.all_entries(pin.snapshot).await? } else { Vec::new() };
        let is_gone = |entry: &ManifestEntry| {
            entry.file.content == FileContent::Data && !removed.contains(&entry.file.path)
        };
        if replaced.iter().any(|entry| entry.sequence > pin.sequence)
            || read.iter().filter(is_replaced).any(is_gone)
        {
            return Err(conflict(table, "changed rows that would be overwritten", ""));
        }
    }
    let (deltas, unused) = without_needless_deletes(deltas);
    Ok(SnapshotChange { operation: "overwrite", removed, unused, ..insert(table, base, deltas)? })
}

/// Takes out the equality deletes of an overwrite that follow none of its rows, and returns their paths.
fn without_needless_deletes(mut deltas: Vec<Vec<ContentFile>>) -> (Vec<Vec<ContentFile>>, Vec<String>) {
    let mut written = HashSet::<Partition>::new();
    let mut unused = Vec::new();
    for delta in &mut deltas {
        let is_needless =
            |file: &mut ContentFile| file.content != FileContent::Data && !written.contains(&file.partition);
        unused.extend(delta.extract_if(.., is_needless).map(|file| file.path));
        written.extend(delta.iter().map(|file| file.partition.clone()));
    }
    (deltas, unused)
}

/// Returns whether a snapshot after `pin` may have deleted rows. One that has expired may have.
fn has_deleted_since(table: &Table, pin: PinnedSnapshot) -> bool {
    let metadata = table.metadata();
    if metadata.current_snapshot_id == pin.snapshot {
        return false;
    }
    let history = metadata.ancestors(metadata.current_snapshot_id);
    let first = history.iter().position(|snapshot| snapshot.parent_snapshot_id == pin.snapshot);
    first.is_none_or(|first| {
        history[..=first]
            .iter()
            .any(|snapshot| !matches!(snapshot.operation().as_str(), "append" | "replace"))
    })
}

/// Returns the column and the type of each partition field that is a plain column.
fn identity_columns(table: &Table, spec: &TypedSpec) -> Vec<Option<(String, Primitive)>> {
    let columns = spec.fields().map(|(field, primitive)| {
        let column = table.metadata().current_schema().column_by_id(field.source_id)?;
        (field.transform == Transform::Identity).then_some((column.name.clone(), primitive?.clone()))
    });
    columns.collect()
}

/// Returns the partition that the `PARTITION` clause names in full.
fn static_partition(
    sink: &SinkDescriptor,
    spec: &TypedSpec,
    identities: &[Option<(String, Primitive)>],
) -> Result<Option<Partition>> {
    let mut partition = Partition::new();
    for (field, identity) in spec.spec.fields.iter().zip(identities) {
        if field.transform == Transform::Void {
            partition.push(None);
            continue;
        }
        let Some((name, primitive)) = identity else { return Ok(None) };
        let Some(text) = sink.static_partition.get(name) else { return Ok(None) };
        // The text of an instant depends on the session's zone, which the commit does not know.
        let sql_type = primitive.sql_type().filter(|_| *primitive != Primitive::TimestampTz);
        let value = sql_type.and_then(|own| ScalarValue::Utf8(text.clone()).cast_to(&own.to_arrow()).ok());
        let value = value.ok_or_else(|| {
            Error::Unsupported(format!(
                "an overwrite without rows cannot empty a partition of `{name}`; use DELETE"
            ))
        })?;
        partition.push(Datum::of_scalar(&value));
    }
    Ok(Some(partition))
}

/// Tests a manifest's partition summaries.
fn may_hold_any(manifest: &Manifest, spec: &TypedSpec, partitions: &HashSet<Partition>) -> bool {
    let bounds = manifest.partitions.iter().zip(&spec.types).map(|(summary, primitive)| {
        let decode = |bound: &Option<Vec<u8>>| Datum::of_bound(bound.as_ref()?, primitive.as_ref()?);
        Some(decode(&summary.lower_bound)?..=decode(&summary.upper_bound)?)
    });
    let bounds: Vec<_> = bounds.collect();
    partitions.iter().any(|partition| {
        let mut known =
            bounds.iter().zip(partition).filter_map(|(bounds, value)| bounds.as_ref().zip(value.as_ref()));
        known.all(|(bounds, value)| bounds.contains(value))
    })
}

/// Gives each position delete file the partition of its data file, or removes that file if no row is left.
fn change_rows(
    table: &Table,
    base: &BaseManifests,
    pin: PinnedSnapshot,
    files: Vec<ContentFile>,
) -> Result<SnapshotChange> {
    let live: HashMap<_, _> = base.entries().map(|entry| (entry.file.path.as_str(), entry)).collect();
    let newer =
        DeleteIndex::new(table.metadata(), base.entries().filter(|entry| entry.sequence > pin.sequence));
    let mut deleted_rows = HashMap::<_, i64>::new();
    for file in &files {
        if let Some(target) = &file.referenced_file {
            *deleted_rows.entry(target.clone()).or_default() += file.rows;
        }
    }
    let (mut change, mut added) = (SnapshotChange::default(), Vec::new());
    change.operation =
        if files.iter().any(|file| file.content == FileContent::Data) { "overwrite" } else { "delete" };
    for file in files {
        let Some(target) = &file.referenced_file else {
            added.push(file);
            continue;
        };
        let data =
            *live.get(target.as_str()).ok_or_else(|| conflict(table, &format!("removed `{target}`"), ""))?;
        if newer.applies_to(data) {
            return Err(conflict(table, &format!("deleted or updated rows of `{target}`"), ""));
        }
        if deleted_rows[target] == data.file.rows {
            change.removed.insert(target.clone());
            change.unused.push(file.path);
        } else {
            added.push(ContentFile {
                spec_id: data.file.spec_id,
                partition: data.file.partition.clone(),
                ..file
            });
        }
    }
    Ok(SnapshotChange { added: at_next_sequence(table, added), ..change })
}

/// The new files keep the sequence number of the snapshot that was read, so later equality deletes apply to
/// them.
async fn compact(
    table: &Table,
    base: &mut BaseManifests,
    compaction: &Compaction,
    files: Vec<ContentFile>,
) -> Result<SnapshotChange> {
    let (metadata, pin) = (table.metadata(), compaction.pin);
    let read = table.all_entries(pin.snapshot).await?;
    base.read(table, |_| true).await?;
    let live: HashSet<_> = base.entries().map(|entry| entry.file.path.as_str()).collect();
    let newer = DeleteIndex::new(metadata, base.entries().filter(|entry| entry.sequence > pin.sequence));
    // Every file that has deletes is rewritten, so those deletes go too.
    let read_deletes = read.iter().filter(|entry| entry.file.content != FileContent::Data);
    let mut removed: HashSet<_> = read_deletes.map(|entry| entry.file.path.clone()).collect();
    if let Some(path) = removed.iter().find(|path| !live.contains(path.as_str())) {
        return Err(conflict(table, &format!("removed `{path}`"), ""));
    }
    for data in compaction.groups(metadata, &read).concat() {
        let path = &data.file.path;
        if !live.contains(path.as_str()) {
            return Err(conflict(table, &format!("removed `{path}`"), ""));
        }
        let leaves_spec = |spec_id: i32| files.iter().any(|file| file.spec_id != spec_id);
        let escapes_deletes =
            newer.equalities(data).iter().any(|(scope, _)| scope.is_some_and(|(id, _)| leaves_spec(id)));
        if escapes_deletes || !newer.positions(data).is_empty() {
            return Err(conflict(table, &format!("deleted or updated rows of `{path}`"), ""));
        }
        removed.insert(path.clone());
    }
    let added = files.into_iter().map(|file| (pin.sequence, file)).collect();
    Ok(SnapshotChange { operation: "replace", added, removed, ..SnapshotChange::default() })
}

fn at_next_sequence(table: &Table, files: Vec<ContentFile>) -> Vec<(i64, ContentFile)> {
    files.into_iter().map(|file| (table.metadata().last_sequence_number + 1, file)).collect()
}
