//! Drives writers and commits directly, in the orders that failovers produce.

use std::sync::Arc;

use arrow::array::{ArrayRef, Int64Array, RecordBatch};
use thalweg_connectors::{
    ConnectorRegistry, ConnectorsConfig, commit,
    sink::{self, SinkWriter, StreamSink},
};
use thalweg_graph::{
    Attempt, CheckpointId, JobId, SubtaskId, VertexId,
    table::{Column, Committable, SinkDescriptor, TableDescriptor, TablePath},
};

use super::database::Database;
use crate::expect::assert_contains;

fn descriptor(database: &dyn Database, name: &str, overwrite: bool) -> SinkDescriptor {
    let options = [
        ("connector", "jdbc"),
        ("url", &format!("{}/shop", database.base_url())),
        ("table-name", name),
        ("username", "alice"),
        ("password", "alice-secret"),
    ];
    SinkDescriptor { overwrite, ..exactly_once_sink(&options) }
}

/// Describes a table with the column `n`.
pub fn exactly_once_sink(options: &[(&str, &str)]) -> SinkDescriptor {
    let options = options.iter().copied().chain([("sink.delivery-guarantee", "exactly-once")]);
    let table = TableDescriptor {
        path: TablePath::of_files("t"),
        columns: vec![Column { name: "n".to_owned(), data_type: "BIGINT".to_owned(), nullable: true }],
        metadata: Vec::new(),
        partition_keys: Vec::new(),
        primary_key: Vec::new(),
        options: options.map(|(name, value)| (name.to_owned(), value.to_owned())).collect(),
    };
    SinkDescriptor { table, overwrite: false, static_partition: Default::default() }
}

fn row(n: i64) -> RecordBatch {
    RecordBatch::try_from_iter([("n", Arc::new(Int64Array::from(vec![n])) as ArrayRef)]).unwrap()
}

/// Opens the writer of an attempt, and writes the row `n`.
async fn writer(
    connectors: &ConnectorRegistry,
    sink: &SinkDescriptor,
    (job, number): (JobId, u32),
    n: i64,
) -> Box<dyn SinkWriter> {
    let attempt = Attempt { job, subtask: SubtaskId { vertex: VertexId(0), index: 0 }, number };
    let stream =
        (!sink.overwrite).then(|| StreamSink { uid: String::new(), checkpoints: None, restored: Vec::new() });
    let mut writer =
        sink::open_in_stream(connectors, sink, row(n).schema(), attempt, 0, stream).await.unwrap();
    writer.write(row(n)).await.unwrap();
    writer
}

/// Returns the committables of three checkpoints of a job's first attempt, with the rows 1, 2 and 3.
pub async fn prepared_checkpoints(
    connectors: &ConnectorRegistry,
    sink: &SinkDescriptor,
    job: JobId,
) -> Vec<Committable> {
    let (mut writer, mut prepared) = (writer(connectors, sink, (job, 0), 1).await, Vec::new());
    for checkpoint in 1..=3 {
        prepared.extend(writer.prepare(CheckpointId(checkpoint)).await.unwrap());
        writer.write(row(checkpoint as i64 + 1)).await.unwrap();
    }
    prepared
}

/// Repeats commits at the same time, with later committables, after a restart and after the job's end.
pub async fn a_repeated_commit_changes_nothing(database: &dyn Database) {
    database.run("CREATE TABLE shared_commits (n BIGINT)").await;
    let stored = async || database.run("SELECT n FROM shared_commits ORDER BY n").await.replace('\n', " ");
    let connectors = &thalweg_connectors::registry(ConnectorsConfig::default()).unwrap();
    let (sink, job) = (&descriptor(database, "shared_commits", false), JobId(rand::random()));
    let commit =
        async |committables| commit::commit_checkpoint(connectors, sink, committables).await.unwrap();

    let prepared = prepared_checkpoints(connectors, sink, job).await;
    assert_eq!(stored().await, "");
    tokio::join!(commit(&prepared[..1]), commit(&prepared[..1]));
    assert_eq!(stored().await, "1");
    commit(&prepared[..2]).await;
    assert_eq!(stored().await, "1 2");

    // The third checkpoint never completes, and the restarted writer drops its rows.
    let second = writer(connectors, sink, (job, 1), 5).await;
    assert_eq!(database.staging_tables_of(job).await.unwrap().len(), 1);
    commit(&prepared[..2]).await;
    let last = Vec::from_iter(second.finish().await.unwrap().committable);
    for _ in 0..2 {
        commit::commit(connectors, job, sink, &last).await.unwrap();
        assert_eq!(stored().await, "1 2 5");
    }
    assert_eq!(database.staging_tables_of(job).await.unwrap(), [""; 0]);

    // Repeating an overwrite must not delete what others have written since.
    let (sink, job) = (&descriptor(database, "shared_commits", true), JobId(rand::random()));
    let last =
        Vec::from_iter(writer(connectors, sink, (job, 0), 6).await.finish().await.unwrap().committable);
    commit::commit(connectors, job, sink, &last).await.unwrap();
    database.run("INSERT INTO shared_commits VALUES (7)").await;
    commit::commit(connectors, job, sink, &last).await.unwrap();
    assert_eq!(stored().await, "6 7");
}

/// Drops a stream's staging table between two of its commits.
pub async fn a_staging_table_that_is_dropped_early_fails_the_commit(database: &dyn Database) {
    database.run("CREATE TABLE shared_dropped (n BIGINT)").await;
    let connectors = &thalweg_connectors::registry(ConnectorsConfig::default()).unwrap();
    let (sink, job) = (&descriptor(database, "shared_dropped", false), JobId(rand::random()));
    let commit = async |committables| commit::commit_checkpoint(connectors, sink, committables).await;
    let prepared = prepared_checkpoints(connectors, sink, job).await;
    commit(&prepared[..1]).await.unwrap();
    commit(&prepared[1..2]).await.unwrap();
    let table = &database.staging_tables_of(job).await.unwrap()[0];
    database.run(&format!("DROP TABLE {table}")).await;

    commit(&prepared[..2]).await.unwrap();
    let error = commit(&prepared[2..]).await.unwrap_err().to_string();
    assert_contains(&error, &[table, "lost rows before their commit"]);
    database.run(&error[error.find("INSERT INTO").unwrap()..]).await;
    commit(&prepared[2..]).await.unwrap();
    assert_eq!(database.run("SELECT n FROM shared_dropped ORDER BY n").await, "1\n2");
}

/// Drops or empties the only staging table of a batch job before its commit.
pub async fn a_batch_job_that_has_lost_all_its_staged_rows_fails(database: &dyn Database) {
    database.run("CREATE TABLE shared_lost (n BIGINT)").await;
    let connectors = &thalweg_connectors::registry(ConnectorsConfig::default()).unwrap();
    for loss in ["DROP TABLE", "DELETE FROM"] {
        let (sink, job) = (&descriptor(database, "shared_lost", true), JobId(rand::random()));
        let outcome = writer(connectors, sink, (job, 0), 1).await.finish().await.unwrap();
        let last = Vec::from_iter(outcome.committable);
        commit::check_staged(connectors, sink, &last).await.unwrap();
        let table = &database.staging_tables_of(job).await.unwrap()[0];
        database.run(&format!("{loss} {table}")).await;
        let error = commit::check_staged(connectors, sink, &last).await.unwrap_err().to_string();
        assert_contains(&error, &[table, "run the statement again"]);
        commit::abort(connectors, job, sink).await.unwrap();
    }
}
