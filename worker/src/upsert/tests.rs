//! Restarts a writer over a log on disk and a table in memory. A change is a key, a value and a weight.

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use arrow::{
    array::{ArrayRef, AsArray as _, Int64Array, RecordBatch},
    datatypes::{DataType, Field, Int64Type, Schema, SchemaRef},
};
use async_trait::async_trait;
use parking_lot::Mutex;
use tempfile::TempDir;
use thalweg_connector_core::{
    checkpoint_storage::claim_restore,
    error::Result,
    guarantees::LossPolicy,
    lease::Lease,
    sink::{SinkOutcome, SinkWriter},
    source::Subtask,
    storage::registry::FileSystems,
};
use thalweg_graph::{
    CheckpointId, JobId,
    checkpoint::{AfterBarrier, Barrier},
    table::{Committable, TableDescriptor, TablePath},
};
use thalweg_plan::stream::changelog::with_weight;

use super::{
    UpsertRecovery, UpsertWriter, images::ImageExtractor, log_storage::LogStorage, undo_log::UndoLog,
};

#[derive(Clone, Default)]
struct MemoryTable(Arc<Mutex<BTreeMap<i64, i64>>>);

#[async_trait]
impl SinkWriter for MemoryTable {
    async fn write(&mut self, batch: RecordBatch) -> Result<()> {
        for row in 0..batch.num_rows() {
            let cell = |column: usize| batch.column(column).as_primitive::<Int64Type>().value(row);
            match cell(2) > 0 {
                true => self.0.lock().insert(cell(0), cell(1)),
                false => self.0.lock().remove(&cell(0)),
            };
        }
        Ok(())
    }

    async fn prepare(&mut self, _: CheckpointId) -> Result<Option<Committable>> {
        Ok(None)
    }

    async fn finish(self: Box<Self>) -> Result<SinkOutcome> {
        Ok(SinkOutcome::default())
    }

    async fn abort(self: Box<Self>) {}
}

struct Job {
    folder: TempDir,
    table: MemoryTable,
}

const AT_CHECKPOINT: [(i64, i64); 2] = [(1, 10), (2, 20)];

impl Job {
    /// After checkpoint 1, key 1 was updated twice, 2 deleted, and 3 and 4 inserted.
    async fn killed() -> Self {
        let job = Self { folder: tempfile::tempdir().unwrap(), table: MemoryTable::default() };
        let mut writer = job.open(recovery(job.log("a", 0), 0, 1)).await;
        write(&mut writer, &[[1, 10, 1], [2, 20, 1]]).await;
        barrier(&mut writer, 1).await;
        write(&mut writer, &[[1, 10, -1], [1, 11, 1], [2, 20, -1], [3, 30, 1]]).await;
        barrier(&mut writer, 2).await;
        write(&mut writer, &[[1, 11, -1], [1, 12, 1], [4, 40, 1]]).await;
        job
    }

    fn log(&self, job: &str, checkpoint: u64) -> UndoLog {
        let folder = format!("file://{}/{job}", self.folder.path().display());
        UndoLog::new(LogStorage::directory(&FileSystems::default(), &folder, "sink").unwrap(), checkpoint)
    }

    async fn open(&self, recovery: UpsertRecovery) -> UpsertWriter {
        UpsertWriter::open(Box::new(self.table.clone()), Lease::default(), Some(Box::new(recovery)))
            .await
            .unwrap()
    }

    fn rows(&self) -> Vec<(i64, i64)> {
        self.table.0.lock().clone().into_iter().collect()
    }
}

fn schema() -> SchemaRef {
    with_weight(&Schema::new(["k", "v"].map(|name| Field::new(name, DataType::Int64, true)).to_vec()))
}

fn recovery(log: UndoLog, attempt: u32, parallelism: u32) -> UpsertRecovery {
    let table = TableDescriptor {
        path: TablePath { catalog: "c".to_owned(), database: "d".to_owned(), table: "t".to_owned() },
        columns: Vec::new(),
        metadata: Vec::new(),
        partition_keys: Vec::new(),
        primary_key: Vec::new(),
        options: Default::default(),
    };
    let images = ImageExtractor { schema: schema(), key: vec![0], router: None, not_null: Vec::new() };
    UpsertRecovery::new(images, log, Subtask { index: 0, parallelism }, attempt, LossPolicy::of(&table))
}

async fn write(writer: &mut UpsertWriter, changes: &[[i64; 3]]) {
    let column =
        |at: usize| Arc::new(Int64Array::from_iter_values(changes.iter().map(|row| row[at]))) as ArrayRef;
    writer.write(RecordBatch::try_new(schema(), (0..3).map(column).collect()).unwrap()).await.unwrap();
    writer.flush().await.unwrap();
}

async fn barrier(writer: &mut UpsertWriter, checkpoint: u64) {
    let barrier = Barrier { checkpoint: CheckpointId(checkpoint), savepoint: None, then: AfterBarrier::GoOn };
    writer.barrier(&barrier, checkpoint - 1).await.unwrap();
}

#[tokio::test]
async fn the_repair_waits_for_the_replay_and_survives_another_kill() {
    let job = Job::killed().await;
    let mut second = job.open(recovery(job.log("a", 1), 1, 1)).await;
    write(&mut second, &[[4, 41, 1]]).await;
    barrier(&mut second, 3).await;
    assert_eq!(job.rows(), [(1, 12), (3, 30), (4, 41)]);
    job.open(recovery(job.log("a", 3), 2, 1)).await.finish().await.unwrap();
    assert_eq!(job.rows(), [(1, 10), (2, 20), (4, 41)]);
}

#[tokio::test]
async fn an_unbounded_stream_repairs_at_a_barrier_and_truncates_its_log() {
    let job = Job::killed().await;
    let mut restored = recovery(job.log("a", 1), 1, 1);
    restored.repair_delay = Duration::ZERO;
    barrier(&mut job.open(restored).await, 3).await;
    assert_eq!(job.rows(), AT_CHECKPOINT);
    assert!(job.log("a", 0).list().await.unwrap().is_empty());
    assert!(job.log("a", 1).has_gap().await.unwrap());
    assert!(!job.log("a", 2).has_gap().await.unwrap());
}

#[tokio::test]
async fn a_new_job_with_more_subtasks_repairs_before_it_writes() {
    let job = Job::killed().await;
    let mut restored = recovery(job.log("b", 0), 0, 2);
    restored.inherited = Some(job.log("a", 1));
    job.open(restored).await;
    assert_eq!(job.rows(), AT_CHECKPOINT);
}

#[tokio::test]
async fn a_stopping_job_repairs_before_its_savepoint_is_complete() {
    let job = Job::killed().await;
    let stop = Barrier { checkpoint: CheckpointId(3), savepoint: None, then: AfterBarrier::Stop };
    job.open(recovery(job.log("a", 1), 1, 1)).await.barrier(&stop, 1).await.unwrap();
    assert_eq!(job.rows(), AT_CHECKPOINT);
}

#[tokio::test]
async fn a_job_without_checkpoints_needs_no_writable_log() {
    let job = Job { folder: tempfile::tempdir().unwrap(), table: MemoryTable::default() };
    let mut optional = recovery(job.log("file", 0), 0, 1);
    optional.takes_checkpoints = false;
    std::fs::write(job.folder.path().join("file"), "").unwrap();
    write(&mut job.open(optional).await, &[[1, 10, 1]]).await;
    assert_eq!(job.rows(), [(1, 10)]);
}

#[tokio::test]
async fn a_second_job_from_one_savepoint_is_noticed() {
    let folder = tempfile::tempdir().unwrap();
    let url = format!("file://{}", folder.path().display());
    for (job, is_first) in [(1, true), (1, true), (2, false)] {
        assert_eq!(claim_restore(&FileSystems::default(), &url, JobId(job)).await.unwrap(), is_first);
    }
}

#[tokio::test]
async fn a_repair_warns_if_the_replay_may_have_stalled() {
    let log = thalweg_plan::warning_log::WarningLog::start();
    for (replayed, warns) in [(&[[3, 30, 1], [4, 40, 1]][..], false), (&[[3, 30, 1]][..], true)] {
        let job = Job::killed().await;
        let mut restored = recovery(job.log("a", 1), 1, 1);
        restored.repair_delay = Duration::ZERO;
        let mut writer = job.open(restored).await;
        write(&mut writer, replayed).await;
        barrier(&mut writer, 3).await;
        assert_eq!(log.count("stalled") > 0, warns);
    }
}
