//! Tests that state which an operator has dropped from memory is stored once, and is still part of later
//! checkpoints and savepoints.

use std::{collections::BTreeSet, ops::Range, sync::Arc};

use arrow::{
    array::{ArrayRef, AsArray as _, Int64Array, RecordBatch},
    datatypes::Int64Type,
};
use datafusion::error::DataFusionError;
use thalweg_connector_core::{ConnectorList, ConnectorRegistry, ConnectorsConfig};
use thalweg_graph::{
    Attempt, CheckpointId, JobId, SubtaskId, VertexId,
    checkpoint::{Manifest, OperatorState, SubtaskSnapshot},
};

use super::{Error, SnapshotStore, StoredBytes};
use crate::state::{ChunkId, Restored, Snapshot, StateChunk, StoredRows, key_group::KeyGroup};

const GROUPS: Range<KeyGroup> = 0..128;

fn chunk(values: &[i64]) -> Arc<StateChunk> {
    let column: ArrayRef = Arc::new(Int64Array::from(values.to_vec()));
    let rows = RecordBatch::try_from_iter_with_nullable([("v", column, true)]).unwrap();
    StateChunk::new(0, rows, values.iter().map(|value| *value as u16).collect())
}

/// A stand-in for spilled rows.
struct OnDisk(ChunkId, Vec<Vec<i64>>);

impl StoredRows for OnDisk {
    fn id(&self) -> ChunkId {
        self.0
    }

    fn chunks(&self) -> Box<dyn Iterator<Item = Result<Arc<StateChunk>, DataFusionError>> + Send + '_> {
        Box::new(self.1.iter().map(|values| Ok(chunk(values))))
    }
}

struct Job {
    store: SnapshotStore,
    folder: tempfile::TempDir,
}

impl Job {
    fn new() -> Self {
        let folder = tempfile::tempdir().unwrap();
        let store = Self::store(&folder);
        Self { store, folder }
    }

    fn store(folder: &tempfile::TempDir) -> SnapshotStore {
        let list = ConnectorList(&[]);
        let connectors = ConnectorRegistry::new(list, ConnectorsConfig::default()).unwrap();
        let subtask = SubtaskId { vertex: VertexId(0), index: 0 };
        let attempt = Attempt { job: JobId(1), subtask, number: 0 };
        let url = format!("file://{}/job", folder.path().display());
        SnapshotStore::new(Arc::clone(connectors.file_systems()), url, attempt)
    }

    async fn checkpoint(
        &mut self,
        id: u64,
        snapshot: Snapshot,
    ) -> Result<(Vec<OperatorState>, StoredBytes), Error> {
        self.store.store(CheckpointId(id), None, vec![("a".to_owned(), snapshot)]).await
    }

    async fn savepoint(&mut self, id: u64, snapshot: Snapshot) -> Result<Vec<OperatorState>, Error> {
        let folder = format!("file://{}/savepoint{id}", self.folder.path().display());
        let stored = self.store.store(CheckpointId(id), Some(&folder), vec![("a".to_owned(), snapshot)]);
        Ok(stored.await?.0)
    }

    /// Restores the state and returns the values of each chunk.
    async fn restored(&self, operators: Vec<OperatorState>) -> Vec<Vec<i64>> {
        let subtask = SubtaskId { vertex: VertexId(0), index: 0 };
        let manifest = Manifest {
            version: Manifest::VERSION,
            meanings: Vec::new(),
            job: JobId(1),
            checkpoint: CheckpointId(1),
            triggered_ms: 0,
            stops_job: false,
            legacy_state: false,
            key_groups: GROUPS.end,
            statement: String::new(),
            savepoint: false,
            sinks: Vec::new(),
            subtasks: vec![(subtask, SubtaskSnapshot { operators, ..SubtaskSnapshot::default() })],
            owner: None,
        };
        let uids = BTreeSet::from(["a".to_owned()]);
        let mut parts = Vec::new();
        let take = |_: &str, part: Restored| {
            for chunk in part.chunks {
                parts.push(chunk.rows.column(0).as_primitive::<Int64Type>().values().to_vec());
            }
            Ok(())
        };
        Self::store(&self.folder).restore(&manifest, &GROUPS, &uids, &uids, take).await.unwrap();
        parts
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn stored_chunks_are_reused_by_checkpoints_and_copied_to_savepoints() {
    let mut job = Job::new();
    let (first, second) = (chunk(&[1, 2]), chunk(&[3]));
    let snapshot = Snapshot { chunks: vec![Arc::clone(&first)], ..Snapshot::default() };
    let operators = job.savepoint(1, snapshot).await.unwrap();
    assert_eq!(job.restored(operators).await, [[1, 2]]);

    // The savepoint belongs to the user, so the next checkpoint writes its own copy.
    let snapshot =
        Snapshot { kept: vec![first.id()], chunks: vec![Arc::clone(&second)], ..Snapshot::default() };
    let (operators, bytes) = job.checkpoint(2, snapshot).await.unwrap();
    assert_eq!(bytes.all, bytes.stored);
    assert_eq!(job.restored(operators).await, [vec![1, 2], vec![3]]);

    let snapshot = Snapshot { kept: vec![first.id(), second.id()], ..Snapshot::default() };
    let (operators, again) = job.checkpoint(3, snapshot).await.unwrap();
    assert_eq!((again.all, again.stored), (bytes.all, 0));
    assert_eq!(job.restored(operators).await, [vec![1, 2], vec![3]]);

    let all = Arc::new(OnDisk(ChunkId::next(), vec![vec![4, 5], vec![6]]));
    let snapshot = Snapshot { on_disk: vec![all.clone()], ..Snapshot::default() };
    job.checkpoint(4, snapshot).await.unwrap();
    let snapshot = Snapshot { kept: vec![all.id()], ..Snapshot::default() };
    let operators = job.savepoint(5, snapshot).await.unwrap();
    std::fs::remove_dir_all(job.folder.path().join("job")).unwrap();
    assert_eq!(job.restored(operators).await, [vec![4, 5], vec![6]]);
}

#[tokio::test(flavor = "multi_thread")]
async fn chunks_of_a_failed_checkpoint_are_stored_by_the_next() {
    let mut job = Job::new();
    let in_the_way = job.folder.path().join("job");
    std::fs::write(&in_the_way, "a file where a folder is to be").unwrap();
    let first = chunk(&[1, 2]);
    let snapshot = Snapshot { chunks: vec![Arc::clone(&first)], ..Snapshot::default() };
    assert!(job.checkpoint(1, snapshot).await.is_err());
    std::fs::remove_file(in_the_way).unwrap();
    let snapshot = Snapshot { kept: vec![first.id()], ..Snapshot::default() };
    let (operators, _) = job.checkpoint(2, snapshot).await.unwrap();
    assert_eq!(job.restored(operators).await, [[1, 2]]);

    let snapshot = Snapshot { kept: vec![ChunkId::next()], ..Snapshot::default() };
    assert!(matches!(job.checkpoint(3, snapshot).await, Err(Error::Lost { .. })));
}
