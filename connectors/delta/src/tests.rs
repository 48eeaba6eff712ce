//! Tests commits through the interfaces that tasks and the JobManager use. `integration/lakes/test_delta.py`
//! tests reading and writing against Spark.

use std::{
    collections::BTreeMap,
    fs,
    path::PathBuf,
    sync::Arc,
    time::{Duration, SystemTime},
};

use arrow::{
    array::{AsArray as _, Int32Array, RecordBatch},
    datatypes::Int32Type,
};
use datafusion::prelude::{SessionConfig, SessionContext};
use futures::future::try_join_all;
use serde_json::{Value, json};
use tempfile::TempDir;
use thalweg_connector_core::{
    ConnectorsConfig, Environment,
    connector::{Committer as _, TableSink as _, TableSource as _},
    error::Result,
    writer::{OpenWriter, SinkWriter, StreamSink},
};
use thalweg_graph::{
    Attempt, CheckpointId, JobId, SubtaskId, VertexId,
    table::{Column, Committable, SinkDescriptor, TableDescriptor, TablePath},
};

use crate::{DeltaConnector, schema::declared_columns, uri};

/// A table with the column `n`, partitioned by `p`, which is `n / 100`.
struct Table {
    folder: TempDir,
    env: Environment,
    sink: SinkDescriptor,
}

fn table() -> Table {
    let folder = tempfile::Builder::new().prefix("a %41#?").tempdir().unwrap();
    let options = [("connector", "delta"), ("path", folder.path().to_str().unwrap())];
    let column = |name: &str| Column { name: name.to_owned(), data_type: "INT".to_owned(), nullable: true };
    let table = TableDescriptor {
        path: TablePath::of_files("t"),
        columns: vec![column("n"), column("p")],
        metadata: Vec::new(),
        partition_keys: vec!["p".to_owned()],
        primary_key: Vec::new(),
        options: options.iter().map(|(name, value)| (name.to_string(), value.to_string())).collect(),
    };
    let sink = SinkDescriptor { table, overwrite: false, static_partition: BTreeMap::new() };
    Table { folder, env: Environment::new(ConnectorsConfig::default()).unwrap(), sink }
}

impl Table {
    async fn writer(&self, job: u128, partition: u32, is_stream: bool) -> Result<Box<dyn SinkWriter>> {
        let attempt = Attempt {
            job: JobId(job),
            subtask: SubtaskId { vertex: VertexId(0), index: partition },
            number: 0,
        };
        let stream =
            is_stream.then(|| StreamSink { uid: "sink".to_owned(), checkpoints: None, restored: Vec::new() });
        let schema = Arc::new(declared_columns(&self.sink.table)?);
        DeltaConnector
            .open_writer(&self.env, OpenWriter { sink: &self.sink, schema, attempt, partition, stream })
            .await
    }

    /// Runs a batch job up to its commit.
    async fn stage(&self, job: u128, n: i32) -> Result<Committable> {
        let mut writer = self.writer(job, 0, false).await?;
        writer.write(row(n)).await?;
        Ok(writer.finish().await?.committable.unwrap())
    }

    async fn commit(&self, committables: &[&Committable]) -> Result<()> {
        let committables: Vec<_> = committables.iter().copied().cloned().collect();
        DeltaConnector.commit_checkpoint(&self.env, &self.sink, &committables).await.map(drop)
    }

    async fn insert(&self, job: u128, n: i32) -> Result<()> {
        self.commit(&[&self.stage(job, n).await?]).await
    }

    async fn overwrite(&self, staged: &Committable) -> Result<()> {
        let sink = SinkDescriptor { overwrite: true, ..self.sink.clone() };
        DeltaConnector.commit_checkpoint(&self.env, &sink, std::slice::from_ref(staged)).await.map(drop)
    }

    async fn read(&self) -> Result<Vec<i32>> {
        let schema = Arc::new(declared_columns(&self.sink.table)?);
        let provider = DeltaConnector.table_provider(&self.env, &self.sink.table, schema).await?;
        let context = SessionContext::new_with_config_rt(SessionConfig::new(), Arc::clone(&self.env.runtime));
        let batches = context.read_table(provider)?.collect().await?;
        let mut read: Vec<_> = batches
            .iter()
            .flat_map(|rows| rows.column(0).as_primitive::<Int32Type>().values())
            .copied()
            .collect();
        read.sort_unstable();
        Ok(read)
    }

    fn log(&self, version: u64, extension: &str) -> PathBuf {
        self.folder.path().join(format!("_delta_log/{version:020}.{extension}"))
    }

    /// Commits the table's first metadata again after `change`, as another writer would.
    fn alter(&self, version: u64, protocol: Option<Value>, change: impl FnOnce(&mut Value)) {
        let first = fs::read_to_string(self.log(0, "json")).unwrap();
        let mut action: Value =
            first.lines().find(|line| line.contains("metaData")).unwrap().parse().unwrap();
        change(&mut action["metaData"]);
        let protocol = protocol.map(|protocol| json!({"protocol": protocol}).to_string()).unwrap_or_default();
        fs::write(self.log(version, "json"), format!("{action}\n{protocol}")).unwrap();
    }
}

fn row(n: i32) -> RecordBatch {
    let column = |value| Arc::new(Int32Array::from(vec![value])) as _;
    RecordBatch::try_from_iter([("n", column(n)), ("p", column(n / 100))]).unwrap()
}

#[track_caller]
fn assert_fails<T>(result: Result<T>, words: &str) {
    let error = result.map(drop).unwrap_err().chain();
    assert!(error.contains(words), "{error}");
}

#[tokio::test]
async fn each_committable_of_a_stream_is_committed_once_however_it_is_grouped() {
    let t = table();
    let (mut one, mut other) = (t.writer(1, 0, true).await.unwrap(), t.writer(1, 1, true).await.unwrap());
    let mut prepared = Vec::new();
    for checkpoint in 1..=3 {
        one.write(row(checkpoint)).await.unwrap();
        prepared.extend(one.prepare(CheckpointId(checkpoint as u64)).await.unwrap());
    }
    assert_eq!(one.prepare(CheckpointId(4)).await.unwrap(), None);
    other.write(row(9)).await.unwrap();
    let ended = other.finish().await.unwrap().committable.unwrap();

    t.commit(&[&prepared[0], &ended]).await.unwrap();
    t.commit(&[&prepared[0], &ended]).await.unwrap();
    // Checkpoint 2 was aborted, and a new leader repeats the files of the subtask that has ended.
    t.commit(&[&prepared[1], &prepared[2], &ended]).await.unwrap();
    t.commit(&[&prepared[0]]).await.unwrap();
    assert_eq!(t.read().await.unwrap(), [1, 2, 3, 9]);
    assert!(t.log(1, "json").exists() && !t.log(2, "json").exists());
}

#[tokio::test]
async fn concurrent_and_repeated_commits_survive_checkpoints_of_the_log() {
    let t = table();
    let staged = try_join_all((0..12).map(|n| t.stage(n as u128, n))).await.unwrap();
    try_join_all(staged.iter().chain(&staged).map(async |staged| t.commit(&[staged]).await)).await.unwrap();
    assert!(t.log(10, "checkpoint.parquet").exists() && !t.log(12, "json").exists());
    (0..10).for_each(|version| fs::remove_file(t.log(version, "json")).unwrap());
    t.commit(&staged.iter().collect::<Vec<_>>()).await.unwrap();
    assert_eq!(t.read().await.unwrap(), Vec::from_iter(0..12));
}

/// Inserts the rows 1 and 2, and turns the second commit into a temporary file that Spark is about to rename.
async fn with_commit_in_flight(t: &Table) -> PathBuf {
    t.insert(1, 1).await.unwrap();
    t.insert(2, 2).await.unwrap();
    let temporary = t.folder.path().join(format!("_delta_log/.{:020}.json.{}.tmp", 1, uuid::Uuid::new_v4()));
    fs::rename(t.log(1, "json"), &temporary).unwrap();
    temporary
}

#[tokio::test]
async fn a_version_that_spark_renames_over_on_a_local_disk_is_committed_again() {
    let t = table();
    let temporary = with_commit_in_flight(&t).await;
    let rename = async {
        while !t.log(1, "json").exists() {
            tokio::task::yield_now().await;
        }
        fs::rename(&temporary, t.log(1, "json")).unwrap();
    };
    let both = tokio::time::timeout(Duration::from_secs(180), futures::future::join(t.insert(3, 3), rename));
    both.await.unwrap().0.unwrap();
    assert_eq!(t.read().await.unwrap(), [1, 2, 3]);
}

#[tokio::test]
async fn a_paused_spark_cannot_rename_over_a_commit_later() {
    let t = table();
    let temporary = with_commit_in_flight(&t).await;
    fs::File::open(&temporary).unwrap().set_modified(SystemTime::now() - Duration::from_secs(60)).unwrap();
    t.insert(3, 3).await.unwrap();
    assert!(fs::rename(&temporary, t.log(1, "json")).is_err());
    assert_eq!(t.read().await.unwrap(), [1, 3]);
}

#[tokio::test]
async fn an_overwrite_fails_only_if_its_own_partitions_have_changed() {
    let t = table();
    t.insert(1, 1).await.unwrap();
    let (first, second) = (t.stage(2, 2).await.unwrap(), t.stage(3, 3).await.unwrap());
    t.insert(4, 100).await.unwrap();
    t.overwrite(&first).await.unwrap();
    assert_fails(t.overwrite(&second).await, "another writer has changed");
    t.insert(5, 5).await.unwrap();
    t.overwrite(&first).await.unwrap();
    assert_eq!(t.read().await.unwrap(), [2, 5, 100]);
}

#[tokio::test]
async fn files_that_no_longer_fit_the_table_are_not_committed() {
    let t = table();
    t.insert(1, 1).await.unwrap();
    let staged = t.stage(2, 2).await.unwrap();
    let retype = |from: &'static str, to: &'static str| {
        move |metadata: &mut Value| {
            metadata["schemaString"] = metadata["schemaString"].as_str().unwrap().replacen(from, to, 1).into()
        }
    };
    t.alter(1, None, retype("integer", "string"));
    assert_fails(t.commit(&[&staged]).await, "its columns have changed");
    t.alter(2, None, retype("true", "false"));
    assert_fails(t.commit(&[&staged]).await, "its columns have changed");
    t.alter(3, None, |metadata| metadata["partitionColumns"] = json!([]));
    assert_fails(t.commit(&[&staged]).await, "partition columns have changed");
    t.alter(4, None, |metadata| metadata["id"] = "other".into());
    assert_fails(t.commit(&[&staged]).await, "deleted or replaced");
    t.alter(5, None, retype("[", r#"[{"name": "new", "type": "date", "nullable": true, "metadata": {}},"#));
    t.commit(&[&staged]).await.unwrap();
    assert_eq!(t.read().await.unwrap(), [1, 2]);

    let vacuumed = t.stage(3, 300).await.unwrap();
    fs::remove_dir_all(t.folder.path().join("p=3")).unwrap();
    assert_fails(t.commit(&[&vacuumed]).await, "deleted before its commit");
}

#[tokio::test]
async fn a_commit_is_not_repeated_after_its_transaction_has_expired() {
    let t = table();
    let staged = t.stage(1, 1).await.unwrap();
    t.commit(&[&staged]).await.unwrap();
    let retain = |version, interval: &'static str| {
        t.alter(version, None, |metadata| {
            metadata["configuration"] = json!({"delta.setTransactionRetentionDuration": interval})
        })
    };
    retain(1, "interval 1 day");
    t.commit(&[&staged]).await.unwrap();
    t.insert(2, 2).await.unwrap();
    retain(3, "interval 0 seconds");
    assert_fails(t.commit(&[&staged]).await, "older than its `delta.setTransactionRetentionDuration`");
    assert!(!t.log(4, "json").exists());
}

#[tokio::test]
async fn features_are_refused_by_name_but_not_for_being_allowed() {
    let t = table();
    t.insert(1, 1).await.unwrap();
    let legacy = json!({"minReaderVersion": 1, "minWriterVersion": 4});
    t.alter(1, Some(legacy), |metadata| metadata["configuration"] = json!({"delta.checkpointInterval": "2"}));
    t.insert(2, 2).await.unwrap();
    assert!(t.log(2, "checkpoint.parquet").exists());
    let staged = t.stage(3, 3).await.unwrap();
    t.alter(3, None, |metadata| metadata["configuration"] = json!({"delta.constraints.small": "n < 3"}));
    assert_fails(t.commit(&[&staged]).await, "`checkConstraints`, which its constraint `small` uses");
    t.alter(
        4,
        Some(json!({"minReaderVersion": 1, "minWriterVersion": 7, "writerFeatures": ["future"]})),
        |_| {},
    );
    assert_fails(t.insert(4, 4).await, "feature `future`");
    assert_eq!(t.read().await.unwrap(), [1, 2]);
    let future = json!({
        "minReaderVersion": 3, "minWriterVersion": 7,
        "readerFeatures": ["future"], "writerFeatures": ["future"]
    });
    t.alter(5, Some(future), |_| {});
    assert_fails(t.read().await, "future");
}

#[tokio::test]
async fn a_table_is_not_created_over_other_files() {
    let t = table();
    t.stage(1, 1).await.unwrap();
    t.stage(2, 2).await.unwrap();
    fs::write(t.folder.path().join("data.parquet"), "x").unwrap();
    assert_fails(t.insert(3, 3).await, "choose an empty directory");
}

#[test]
fn uris_are_relative_or_absolute() {
    let table = table().env.file_systems.locate("hdfs://127.0.0.1:1/t").unwrap();
    let path = "p=a b%3A+ü/f:1";
    assert_eq!(uri::resolve(&table, &uri::encode(path)), format!("hdfs://127.0.0.1:1/t/{path}"));
    assert_eq!(uri::resolve(&table, "/other/a%20b"), "hdfs://127.0.0.1:1/other/a b");
    assert_eq!(uri::resolve(&table, "file:/other/a%20b"), "file:/other/a b");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_log_that_is_a_link_must_stay_within_the_allowlist() {
    let mut table = table();
    table.insert(1, 1).await.unwrap();
    let outside = TempDir::new().unwrap();
    let log = table.folder.path().join("_delta_log");
    fs::rename(&log, outside.path().join("log")).unwrap();
    std::os::unix::fs::symlink(outside.path().join("log"), &log).unwrap();
    let allowing = |folders: &[&TempDir]| {
        let allowed_paths = folders.iter().map(|folder| folder.path().display().to_string()).collect();
        Environment::new(ConnectorsConfig { allowed_paths, ..Default::default() }).unwrap()
    };
    table.env = allowing(&[&table.folder]);
    for error in [table.read().await.unwrap_err(), table.insert(2, 2).await.unwrap_err()] {
        assert!(error.chain().contains("security.paths.allow"), "{error}");
    }
    table.env = allowing(&[&table.folder, &outside]);
    assert_eq!(table.read().await.unwrap(), [1]);
}
