//! Drives writers and commits directly, in the orders that failovers produce.

use std::sync::Arc;

use arrow::array::{ArrayRef, Int64Array, RecordBatch};
use thalweg_connectors::{
    ConnectorRegistry, ConnectorsConfig, commit,
    sink::{self, SinkWriter, StreamSink},
};
use thalweg_graph::{
    Attempt, CheckpointId, JobId, SubtaskId, VertexId,
    table::{Column, Committable, SinkDescriptor, SinkOutput, TableDescriptor, TablePath},
};
use thalweg_plan::{mutation::Mutation, warning_log::WarningLog};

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
    commit::abort(connectors, job, sink).await.unwrap();
    assert_eq!(database.staging_tables_of(job).await.unwrap(), [""; 0]);

    // Repeating an overwrite or a truncation must not delete what others have written since.
    for (sink, expected) in clearing_sinks(database, "shared_commits").iter().zip(["6 7", "7"]) {
        let job = JobId(rand::random());
        let last = finished_output(connectors, sink, job).await;
        commit::commit(connectors, job, sink, &last).await.unwrap();
        database.run("INSERT INTO shared_commits VALUES (7)").await;
        commit::commit(connectors, job, sink, &last).await.unwrap();
        commit::abort(connectors, job, sink).await.unwrap();
        commit::commit(connectors, job, sink, &[]).await.unwrap();
        assert_eq!(stored().await, expected);
        assert_eq!(database.staging_tables_of(job).await.unwrap(), [""; 0]);
    }

    // A leader of an earlier release has committed, dropped the staging table and died.
    let earlier = r#"{"table":"thalweg_ab_0_0_0_0","columns":["n"],"marker":4611686018427380000,"parts":[],
                      "has_deletes":false,"rows":0}"#;
    let warnings = WarningLog::start();
    commit::commit(connectors, job, sink, &[Committable(earlier.into())]).await.unwrap();
    assert_eq!(warnings.count("assuming that an earlier release has committed"), 1);
}

/// Returns the sinks of `INSERT OVERWRITE` and of `TRUNCATE TABLE`.
fn clearing_sinks(database: &dyn Database, name: &str) -> [SinkDescriptor; 2] {
    let overwrite = descriptor(database, name, true);
    [overwrite.clone(), Mutation::Truncate.sink(overwrite.table)]
}

/// Runs the only writer of a batch job. An insert writes the row 6.
async fn finished_output(
    connectors: &ConnectorRegistry,
    sink: &SinkDescriptor,
    job: JobId,
) -> Vec<Committable> {
    let attempt = Attempt { job, subtask: SubtaskId { vertex: VertexId(0), index: 0 }, number: 0 };
    let mut writer = sink::open(connectors, sink, row(6).schema(), attempt, 0).await.unwrap();
    if Mutation::of(sink).is_none() {
        writer.write(row(6)).await.unwrap();
    }
    Vec::from_iter(writer.finish().await.unwrap().committable)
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
    let [overwrite, truncation] = clearing_sinks(database, "shared_lost");
    for sink in &[descriptor(database, "shared_lost", false), overwrite, truncation] {
        for loss in ["DROP TABLE", "DELETE FROM"] {
            let job = JobId(rand::random());
            let last = finished_output(connectors, sink, job).await;
            commit::check_staged(connectors, sink, &last).await.unwrap();
            let table = &database.staging_tables_of(job).await.unwrap()[0];
            database.run(&format!("{loss} {table}")).await;
            let error = commit::check_staged(connectors, sink, &last).await.unwrap_err().to_string();
            assert_contains(&error, &[table, "was not changed; run the statement again"]);
            // A retry and a new leader commit without the check.
            let error = commit::commit(connectors, job, sink, &last).await.unwrap_err().to_string();
            assert_contains(&error, &[table, "run the statement again"]);
            commit::abort(connectors, job, sink).await.unwrap();
        }
    }
}

/// Drops the staging table of a job's second sink, and then that of a running writer.
pub async fn the_error_for_a_lost_staging_table_says_what_to_repeat(database: &dyn Database) {
    let connectors = &thalweg_connectors::registry(ConnectorsConfig::default()).unwrap();
    let (jobs, mut outputs) = ([(); 2].map(|()| JobId(rand::random())), Vec::new());
    for (job, name) in jobs.into_iter().zip(["shared_first", "shared_second"]) {
        database.run(&format!("CREATE TABLE {name} (n BIGINT)")).await;
        let mut sink = Box::new(descriptor(database, name, false));
        sink.table.path = TablePath::of_files(name);
        outputs.push(SinkOutput { committables: finished_output(connectors, &sink, job).await, sink });
    }
    let sink = &outputs[1].sink;
    commit::abort(connectors, jobs[1], sink).await.unwrap();
    let error = commit::commit_all(connectors, jobs[0], &outputs).await.err().unwrap().error.to_string();
    assert_contains(&error, &["check each of", "shared_first", "shared_second", "repeat only"]);
    assert_eq!(database.run("SELECT n FROM shared_first").await, "6");

    let running = writer(connectors, sink, (jobs[0], 1), 1).await;
    commit::abort(connectors, jobs[0], sink).await.unwrap();
    let error = running.finish().await.err().unwrap().to_string();
    assert_contains(&error, &["was dropped while the job ran"]);
}
