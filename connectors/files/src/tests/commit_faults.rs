//! Injects a fault at every call that a commit makes to the file system, for every kind of commit, and compares
//! the tables with what they were.

use std::{
    collections::BTreeMap,
    fs,
    path::{Path, PathBuf},
    sync::Arc,
};

use arrow::array::{ArrayRef, RecordBatch, StringArray};
use thalweg_connector_core::{
    ConnectorRegistry, ConnectorsConfig, commit,
    error::Result,
    storage::{listing::list_files, local::Local},
};
use thalweg_graph::{
    Attempt, SubtaskId, VertexId,
    table::{SinkDescriptor, SinkOutput},
};
use thalweg_plan::{
    mutation::{ID_COLUMN, Mutation},
    table_as,
};

use super::{
    faulty::{Fault, Faulty},
    harness::{CONNECTORS, Fixture, Storage, job, on_each_storage},
    write::batch,
};
use crate::{object_lock, undo_and_abort};

/// Returns the sinks of a statement on the table, each with its input.
type Statement = fn(&Fixture) -> Vec<(SinkDescriptor, Vec<RecordBatch>)>;

/// The content of each file, and `None` for each directory.
type Snapshot = BTreeMap<PathBuf, Option<String>>;

/// A job whose output is staged, with the tables `t` and `u`.
struct Staged {
    t: Fixture,
    storage: Storage,
    outputs: Vec<SinkOutput>,
    before: Snapshot,
}

impl Staged {
    async fn new(storage: Storage, statement: Statement) -> Self {
        let options = [("format", "csv"), ("sink.partition-commit.policy.kind", "success-file")];
        let mut t = storage.fixture(&["a INT", "b STRING"], &["b"], &options);
        if storage == Storage::Disk {
            let disk = Arc::new(Faulty { local: Local::default(), faults: Arc::clone(&t.faults) });
            let config = ConnectorsConfig { local_file_system: Some(disk), ..Default::default() };
            t.connectors = ConnectorRegistry::new(CONNECTORS, config).unwrap();
        }
        for name in ["b=x/1", "b=x/2", "b=x/_SUCCESS", "b=y/3", "../u/4", "../u/_SUCCESS"] {
            t.file(name, name);
        }
        let mut staged = Self { t, storage, outputs: Vec::new(), before: Snapshot::new() };
        staged.before = staged.snapshot();
        for ((sink, rows), vertex) in statement(&staged.t).into_iter().zip(0..) {
            let subtask = SubtaskId { vertex: VertexId(vertex), index: 0 };
            let committable = staged.t.stage(&sink, Attempt { job: job(1), subtask, number: 0 }, &rows).await;
            staged
                .outputs
                .push(SinkOutput { sink: Box::new(sink), committables: vec![committable.unwrap()] });
        }
        staged
    }

    /// Returns all that the tables hold, including hidden entries.
    fn snapshot(&self) -> Snapshot {
        if self.storage != Storage::Disk {
            let state = self.t.bucket().state();
            let objects = state.objects.iter().filter(|(path, _)| !path.ends_with(".released"));
            let objects = objects.map(|(path, (content, _))| match path[1..].strip_suffix("/.directory") {
                Some(folder) => (folder.into(), None),
                None => (path[1..].into(), String::from_utf8(content.to_vec()).ok()),
            });
            return objects
                .chain(state.uploads.keys().map(|id| (format!("t/.upload-{id}").into(), None)))
                .collect();
        }
        let root = self.t.path().parent().unwrap();
        let (mut snapshot, mut folders) = (Snapshot::new(), vec![root.to_owned()]);
        while let Some(folder) = folders.pop() {
            for path in fs::read_dir(folder).unwrap().map(|entry| entry.unwrap().path()) {
                snapshot.insert(path.strip_prefix(root).unwrap().to_owned(), fs::read_to_string(&path).ok());
                folders.extend(path.is_dir().then_some(path));
            }
        }
        snapshot
    }

    fn visible(&self) -> Snapshot {
        let is_hidden = |path: &Path| path.to_str().unwrap().contains("/.");
        self.snapshot().into_iter().filter(|(path, _)| !is_hidden(path)).collect()
    }

    /// Returns the files that scans of the tables in a bucket read.
    async fn scanned(&self) -> Vec<PathBuf> {
        let mut paths = Vec::new();
        for url in ["s3://b/t", "s3://b/u"] {
            let table = self.t.connectors.file_systems().locate(url).unwrap();
            let (mut files, replaced) =
                object_lock::between_commits(&table, || list_files(&table)).await.unwrap();
            files.retain(|file| !replaced.contains(&file.path));
            paths.extend(files.iter().map(|file| PathBuf::from(&file.path[1..])));
        }
        paths.sort();
        paths
    }

    async fn commit(&self) -> Result<()> {
        let committed = commit::commit_all(&self.t.connectors, job(1), &self.outputs).await;
        committed.map_err(|failed| failed.error)?.clean_up().await;
        Ok(())
    }

    /// Returns the messages of the undos that have failed.
    async fn undo(&self) -> Vec<String> {
        let mut messages = Vec::new();
        for SinkOutput { sink, .. } in &self.outputs {
            messages.extend(
                commit::undo(&self.t.connectors, job(1), sink).await.err().map(|error| error.chain()),
            );
        }
        messages
    }

    async fn abort(&self) -> Result<()> {
        for SinkOutput { sink, .. } in &self.outputs {
            commit::abort(&self.t.connectors, job(1), sink).await?;
        }
        Ok(())
    }

    async fn run_undo_command(&self) {
        for SinkOutput { sink, .. } in &self.outputs {
            let table = self.t.connectors.file_systems().locate(&sink.table.options["path"]).unwrap();
            undo_and_abort(&table, job(1)).await.unwrap();
        }
    }
}

/// Checks a statement, after which the tables have these files besides success files. A new file is given as
/// `directory: rows`.
async fn check(storage: Storage, statement: Statement, files: &[&str]) {
    let reference = Staged::new(storage, statement).await;
    reference.commit().await.unwrap();
    let after = reference.snapshot();
    assert_ne!(after, reference.before);
    let data = after.iter().filter(|(path, _)| !path.ends_with("_SUCCESS")).filter_map(|(path, content)| {
        let is_new = !reference.before.contains_key(path);
        let new = format!("{}: {}", path.parent()?.display(), content.as_ref()?.trim());
        Some(if is_new { new } else { path.display().to_string() })
    });
    assert_eq!(data.collect::<Vec<_>>(), files);
    for fault in [Fault::Refused, Fault::AnswerLost, Fault::RefusedForGood, Fault::Outage] {
        let mut step = 0;
        while is_all_or_nothing(storage, statement, fault, step, &after).await {
            step += 1;
        }
        assert!(step > 20, "only {step} calls");
    }
    let mut step = 0;
    while a_new_leader_finishes(storage, statement, step, &after).await {
        step += 1;
    }
}

/// Returns `false` if the commit has no such step.
async fn is_all_or_nothing(
    storage: Storage,
    statement: Statement,
    fault: Fault,
    step: usize,
    after: &Snapshot,
) -> bool {
    let staged = Staged::new(storage, statement).await;
    staged.t.faults.inject(fault, step);
    let committed = staged.commit().await;
    let left = if committed.is_err() { staged.undo().await } else { Vec::new() };
    let Some(call) = staged.t.faults.heal() else { return false };
    let case = format!("{fault:?} at step {step}, {call:?}: {committed:?}, {left:?}");
    assert_eq!(staged.t.faults.unfinished_calls(), 0, "{case}");
    if committed.is_ok() {
        if storage != Storage::Disk {
            // The fault may have kept the replaced files from being deleted. Scans skip those.
            let data =
                after.iter().filter(|(path, content)| content.is_some() && !path.ends_with("_SUCCESS"));
            assert_eq!(staged.scanned().await, Vec::from_iter(data.map(|(path, _)| path.clone())), "{case}");
            staged.abort().await.unwrap();
            assert_eq!(&staged.snapshot(), after, "{case}");
        }
        assert_eq!(&staged.visible(), after, "{case}");
        return true;
    }
    if left.is_empty() {
        assert_eq!(staged.visible(), staged.before, "{case}");
        assert!(staged.commit().await.is_err(), "a new leader must not report success after {case}");
        staged.abort().await.unwrap();
    } else {
        assert!(matches!(fault, Fault::RefusedForGood | Fault::Outage), "{case}");
        let old_files = if storage == Storage::Disk { "/replaced`" } else { "beside the old ones" };
        let is_helpful =
            |text: &String| text.contains(old_files) && text.contains("thalweg transactions undo");
        assert!(left.iter().all(is_helpful), "{case}");
        staged.run_undo_command().await;
    }
    assert_eq!(staged.snapshot(), staged.before, "{case}");
    true
}

async fn a_new_leader_finishes(
    storage: Storage,
    statement: Statement,
    step: usize,
    after: &Snapshot,
) -> bool {
    let staged = Staged::new(storage, statement).await;
    staged.t.faults.inject(Fault::Outage, step);
    drop(staged.commit().await);
    let Some(call) = staged.t.faults.heal() else { return false };
    staged.commit().await.unwrap_or_else(|error| panic!("after step {step}, {call:?}: {error}"));
    assert_eq!(&staged.snapshot(), after, "after step {step}, {call:?}");
    true
}

fn rows() -> Vec<RecordBatch> {
    vec![batch(&[(7, Some("x")), (8, Some("z"))])]
}

/// Returns an overwrite of the table `u`, which has no partitions.
fn overwrite_u(t: &Fixture) -> (SinkDescriptor, Vec<RecordBatch>) {
    let mut sink = t.overwrite();
    sink.table.partition_keys.clear();
    sink.table.options.insert("path".to_owned(), t.path().with_file_name("u").display().to_string());
    (sink, vec![batch(&[(9, Some("u"))])])
}

fn mutation(t: &Fixture, mutation: Mutation, texts: Vec<&str>) -> Vec<(SinkDescriptor, Vec<RecordBatch>)> {
    let column: ArrayRef = Arc::new(StringArray::from(texts));
    vec![(mutation.sink(t.table.clone()), vec![RecordBatch::try_from_iter([(ID_COLUMN, column)]).unwrap()])]
}

async fn insert_into(storage: Storage) {
    check(
        storage,
        |t| vec![(t.sink(), rows())],
        &["t/b=x/1", "t/b=x/2", "t/b=x: 7", "t/b=y/3", "t/b=z: 8", "u/4"],
    )
    .await;
}

async fn overwrite_of_partitions(storage: Storage) {
    check(storage, |t| vec![(t.overwrite(), rows())], &["t/b=x: 7", "t/b=y/3", "t/b=z: 8", "u/4"]).await;
}

async fn overwrite_of_a_static_partition_without_rows(storage: Storage) {
    let statement: Statement = |t| {
        let static_partition = [("b".to_owned(), Some("x".to_owned()))].into();
        vec![(SinkDescriptor { static_partition, ..t.overwrite() }, Vec::new())]
    };
    check(storage, statement, &["t/b=y/3", "u/4"]).await;
}

async fn replace_of_a_table(storage: Storage) {
    let statement: Statement = |t| {
        let mut sink = t.overwrite();
        table_as::mark(&mut sink, None).unwrap();
        vec![(sink, rows())]
    };
    check(storage, statement, &["t/b=x: 7", "t/b=z: 8", "u/4"]).await;
}

async fn statement_set_on_two_tables(storage: Storage) {
    let statement: Statement = |t| vec![overwrite_u(t), (t.sink(), vec![batch(&[(7, Some("y"))])])];
    check(storage, statement, &["t/b=x/1", "t/b=x/2", "t/b=y/3", "t/b=y: 7", "u: 9,u"]).await;
}

async fn statement_set_on_one_table(storage: Storage) {
    let statement: Statement = |t| vec![(t.overwrite(), rows()), (t.sink(), vec![batch(&[(9, Some("x"))])])];
    check(storage, statement, &["t/b=x: 7", "t/b=x: 9", "t/b=y/3", "t/b=z: 8", "u/4"]).await;
}

async fn a_later_overwrite_in_a_statement_set_wins(storage: Storage) {
    let staged =
        Staged::new(storage, |t| vec![(t.sink(), rows()), (t.overwrite(), vec![batch(&[(9, Some("x"))])])])
            .await;
    staged.commit().await.unwrap();
    assert_eq!(staged.t.query("SELECT a FROM t WHERE b <> 'y' ORDER BY a").await.unwrap(), ["8", "9"]);
}

async fn truncate(storage: Storage) {
    check(storage, |t| mutation(t, Mutation::Truncate, Vec::new()), &["u/4"]).await;
}

async fn drop_partitions(storage: Storage) {
    check(storage, |t| mutation(t, Mutation::Delete, vec!["b=x", "b=y"]), &["u/4"]).await;
}

async fn add_partitions(storage: Storage) {
    let files = ["t/b=x/1", "t/b=x/2", "t/b=y/3", "u/4"];
    check(storage, |t| mutation(t, Mutation::AddPartitions, vec!["v", "w", "x"]), &files).await;
}

/// The job's last sink has failed, and the leader stops while it undoes the commit.
async fn a_new_leader_ends_an_interrupted_undo(storage: Storage) {
    let statement: Statement = |t| vec![(t.overwrite(), rows()), overwrite_u(t)];
    let reference = Staged::new(storage, statement).await;
    reference.commit().await.unwrap();
    for step in 0.. {
        let staged = Staged::new(storage, statement).await;
        drop(commit::commit_all(&staged.t.connectors, job(1), &staged.outputs).await.unwrap());
        staged.t.faults.inject(Fault::Outage, step);
        staged.undo().await;
        let Some(call) = staged.t.faults.heal() else { return assert!(step > 20, "only {step} calls") };
        if staged.commit().await.is_ok() {
            assert_eq!(staged.snapshot(), reference.snapshot(), "after step {step}, {call:?}");
            continue;
        }
        assert_eq!(staged.undo().await, [""; 0], "after step {step}, {call:?}");
        staged.abort().await.unwrap();
        assert_eq!(staged.snapshot(), staged.before, "after step {step}, {call:?}");
    }
}

async fn a_new_leader_ends_an_interrupted_abort(storage: Storage) {
    for step in 0.. {
        let staged = Staged::new(storage, |t| vec![(t.overwrite(), rows())]).await;
        drop(commit::commit_all(&staged.t.connectors, job(1), &staged.outputs).await.unwrap());
        staged.undo().await;
        staged.t.faults.inject(Fault::Outage, step);
        drop(staged.abort().await);
        let Some(call) = staged.t.faults.heal() else { return assert!(step > 3, "only {step} calls") };
        staged.abort().await.unwrap();
        assert_eq!(staged.snapshot(), staged.before, "after step {step}, {call:?}");
    }
}

async fn the_commit_and_the_rollback_of_a_checkpoint_are_finished_by_a_retry(storage: Storage) {
    for step in 0.. {
        let staged =
            Staged::new(storage, |t| vec![(t.sink(), vec![batch(&[(7, Some("x")), (8, Some("y"))])])]).await;
        let (connectors, SinkOutput { sink, committables }) = (&staged.t.connectors, &staged.outputs[0]);
        staged.t.faults.inject(Fault::Outage, step);
        let committed = commit::commit_checkpoint(connectors, sink, committables).await;
        assert_eq!(committed.is_err(), staged.t.faults.heal().is_some());
        commit::commit_checkpoint(connectors, sink, committables).await.unwrap();
        assert_eq!(staged.visible().len(), staged.before.len() + 2);

        staged.t.faults.inject(Fault::Outage, step);
        let error = commit::roll_back(connectors, sink, committables).await.err();
        assert_eq!(error.is_some(), staged.t.faults.heal().is_some());
        let message = error.map(|error| error.chain()).unwrap_or_default();
        for left in staged.visible().keys().filter(|path| !staged.before.contains_key(*path)) {
            assert!(message.contains(left.to_str().unwrap()), "{message}");
        }
        commit::roll_back(connectors, sink, committables).await.unwrap();
        assert_eq!(staged.visible(), staged.before);
        if committed.is_ok() {
            break;
        }
    }
}

on_each_storage!(
    insert_into,
    overwrite_of_partitions,
    statement_set_on_one_table,
    a_later_overwrite_in_a_statement_set_wins,
    a_new_leader_ends_an_interrupted_undo,
    a_new_leader_ends_an_interrupted_abort,
    the_commit_and_the_rollback_of_a_checkpoint_are_finished_by_a_retry,
);
on_each_storage!(
    [on_disk: Disk, in_objects: Objects]
    overwrite_of_a_static_partition_without_rows,
    replace_of_a_table,
    statement_set_on_two_tables,
    truncate,
    drop_partitions,
    add_partitions,
);
