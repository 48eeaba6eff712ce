//! Writes through the `filesystem` sink, and adds the metastore to its commits.
//!
//! Files come first, and then their partitions. A new leader repeats both. A final commit that nobody repeats is
//! undone, and leaves at most an empty partition.

use std::collections::BTreeSet;

use async_trait::async_trait;
use thalweg_connector_core::{
    Environment,
    connector::{Committer as _, UndoableCommit},
    error::{Error, Result},
    options::TableOptions,
    storage::concurrently,
    writer::CommitOutcome,
};
use thalweg_files::{FilesystemConnector, StagedFiles, TableConventions as _, partition};
use thalweg_formats::options::{HIVE_ROW_TYPE, HIVE_SERDE};
use thalweg_graph::{
    JobId,
    table::{Committable, SinkDescriptor, TableDescriptor},
};
use thalweg_metastore::Metastore;

use crate::{
    conventions::HiveConventions,
    listing::row_type,
    options::{ADDRESS_OPTIONS, DATABASE, NTZ_COLUMNS, READ_ONLY, TABLE, client, owned},
    partitions::DEFAULT_NAME,
    registration::PartitionRegistration,
};

const POLICY: &str = "sink.partition-commit.policy.kind";

/// Hive before 4 reads no other timestamps and decimals.
const PARQUET_FOR_HIVE: [(&str, &str); 2] =
    [("parquet.write.int64.timestamp", "false"), ("parquet.write.fixed-length-decimals", "true")];

/// Returns the `filesystem` table with the same directory and format.
pub fn filesystem_table(table: &TableDescriptor) -> TableDescriptor {
    let mut files = table.clone();
    files.options.retain(|name, _| {
        let is_own = [DATABASE, TABLE, NTZ_COLUMNS, READ_ONLY, POLICY].contains(&name.as_str())
            || ADDRESS_OPTIONS.iter().any(|option| option.name == name.as_str());
        !is_own && !name.starts_with("streaming-source.") && !name.starts_with('$')
    });
    files.options.extend(owned([("connector", "filesystem"), ("partition.default-name", DEFAULT_NAME)]));
    if table.options.get("format").is_some_and(|format| format == "parquet") {
        files.options.extend(owned(PARQUET_FOR_HIVE));
    }
    let given = TableOptions(&table.options);
    if given.is_set(HIVE_SERDE.name) && given.text("format") == Some("avro") {
        files.options.insert(HIVE_ROW_TYPE.name.to_owned(), row_type(table));
    }
    // The sink tracks the completion of partitions by their success files.
    if policies(table).any(|policy| policy == "success-file") || is_delayed(table) {
        files.options.insert(POLICY.to_owned(), "success-file".to_owned());
    }
    files
}

/// Returns the sink that writes the files.
pub fn filesystem_sink(sink: &SinkDescriptor) -> SinkDescriptor {
    SinkDescriptor { table: filesystem_table(&sink.table), ..sink.clone() }
}

fn policies(table: &TableDescriptor) -> impl Iterator<Item = &str> {
    table.options.get(POLICY).into_iter().flat_map(|list| list.split(',')).map(str::trim)
}

/// Returns whether a stream registers a partition only once it is complete.
fn is_delayed(table: &TableDescriptor) -> bool {
    let names = ["sink.partition-commit.trigger", "sink.partition-commit.delay"];
    !table.partition_keys.is_empty() && names.iter().any(|name| table.options.contains_key(*name))
}

/// Refuses a table that cannot be written, and unknown commit policies.
pub fn validate(sink: &SinkDescriptor) -> Result<()> {
    let table = &sink.table;
    if let Some(reason) = table.options.get(READ_ONLY) {
        return Err(Error::Unsupported(format!("cannot write table `{}`: {reason}", table.path)));
    }
    match policies(table).find(|policy| !["metastore", "success-file"].contains(policy)) {
        Some(policy) => Err(Error::Unsupported(format!(
            "`{POLICY}` = `{policy}` is not supported; use `metastore` or `metastore,success-file`"
        ))),
        None => Ok(()),
    }
}

fn decode(committables: &[Committable]) -> Result<Vec<StagedFiles>> {
    committables.iter().map(StagedFiles::decode).collect()
}

fn written_folders(staged: &[StagedFiles]) -> BTreeSet<String> {
    staged.iter().flat_map(|staged| &staged.files).map(|file| file.partition.clone()).collect()
}

/// Commits the files of a checkpoint, and registers the partitions that are due.
pub async fn commit_checkpoint(
    env: &Environment,
    sink: &SinkDescriptor,
    committables: &[Committable],
) -> Result<CommitOutcome> {
    let (metastore, staged) = (&client(env, &sink.table.options)?, decode(committables)?);
    let written = &written_folders(&staged);
    if !written.is_empty() {
        PartitionRegistration::check(env, metastore, sink, written).await?;
    }
    // Writers of a static partition report no progress.
    let waits = is_delayed(&sink.table) && staged.iter().any(|staged| staged.progress.is_some());
    let register = |complete: Vec<String>| async move {
        let mut due = BTreeSet::from_iter(complete);
        let all = &due | written;
        if all.is_empty() {
            return Ok(());
        }
        let registration = PartitionRegistration::check(env, metastore, sink, &all).await?;
        for folder in written {
            if !waits
                || registration.is_registered(folder)
                || has_success_file(&registration, sink, folder).await?
            {
                due.insert(folder.clone());
            }
        }
        registration.apply(&due).await
    };
    thalweg_files::commit_checkpoint(&env.file_systems, &filesystem_sink(sink), committables, register).await
}

/// Writers never announce a partition with a success file, which a dropped partition may have left.
async fn has_success_file(
    registration: &PartitionRegistration<'_>,
    sink: &SinkDescriptor,
    folder: &str,
) -> Result<bool> {
    let given = TableOptions(&sink.table.options);
    let name = given.text("sink.partition-commit.success-file.name").unwrap_or("_SUCCESS");
    let root = &registration.root;
    Ok(root.file_system.status(&format!("{}/{folder}/{name}", root.path)).await?.is_some())
}

/// Checks the final output of a job against the metastore, and returns its commit if there is any output.
pub async fn begin_commit(
    env: &Environment,
    job: JobId,
    sink: &SinkDescriptor,
    committables: &[Committable],
) -> Result<Option<Box<dyn UndoableCommit>>> {
    let (metastore, staged) = (client(env, &sink.table.options)?, decode(committables)?);
    if staged.is_empty() {
        return Ok(None);
    }
    let mut folders = written_folders(&staged);
    folders.extend(
        staged.iter().flat_map(|staged| &staged.progress).flat_map(|progress| progress.announced.clone()),
    );
    // As in Hive, a static partition exists afterwards even if the query had no rows.
    let keys = &sink.table.partition_keys;
    let mut files_sink = filesystem_sink(sink);
    let values: Option<Vec<_>> = keys.iter().map(|key| sink.static_partition.get(key).cloned()).collect();
    if let Some(values) = values.filter(|_| folders.is_empty()) {
        let mut folder = partition::folder(keys, &values, DEFAULT_NAME);
        if let Some(conventions) = HiveConventions::of(env, &sink.table).await? {
            folder = conventions.folder(&folder);
            let spelled = partition::values_in_path(&format!("{folder}/"), keys, DEFAULT_NAME)?;
            files_sink.static_partition = keys.iter().cloned().zip(spelled).collect();
        }
        folders.insert(folder);
    }
    let root = PartitionRegistration::check(env, &metastore, sink, &folders).await?.root;
    if !root.file_system.is_object_store() {
        // An undo deletes the directories that the commit has created, which may be registered by then.
        let paths = Vec::from_iter(
            folders
                .iter()
                .filter(|folder| !folder.is_empty())
                .map(|folder| format!("{}/{folder}", root.path)),
        );
        concurrently(paths.iter().map(|path| root.file_system.create_dirs(path)).collect()).await?;
    }
    let Some(files) = FilesystemConnector.begin_commit(env, job, &files_sink, committables).await? else {
        return Ok(None);
    };
    Ok(Some(Box::new(HiveCommit { env: env.clone(), metastore, sink: sink.clone(), folders, files })))
}

/// The commit of the files, and the registration of the partitions in `folders`.
struct HiveCommit {
    env: Environment,
    metastore: Metastore,
    sink: SinkDescriptor,
    folders: BTreeSet<String>,
    files: Box<dyn UndoableCommit>,
}

#[async_trait]
impl UndoableCommit for HiveCommit {
    async fn apply(&self) -> Result<CommitOutcome> {
        self.files.apply().await
    }

    /// Other tools take a new partition as the signal to start, so it waits until all sinks have their files in place.
    async fn confirm(&self) -> Result<()> {
        let registration =
            PartitionRegistration::check(&self.env, &self.metastore, &self.sink, &self.folders).await?;
        registration.apply(&self.folders).await?;
        self.files.confirm().await
    }

    async fn clean_up(self: Box<Self>) -> Result<()> {
        self.files.clean_up().await
    }
}
