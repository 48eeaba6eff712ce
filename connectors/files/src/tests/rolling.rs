//! Tests the streaming sink with checkpoints: parts, the rolling policy, savepoints, restores and success
//! files.

use std::sync::Arc;

use arrow::array::{ArrayRef, Int32Array, RecordBatch, StringArray};
use thalweg_connector_core::{
    commit,
    sink::{self, Prepared, SinkWriter, StreamSink},
    storage::Location,
};
use thalweg_graph::{
    CheckpointId,
    checkpoint::{AfterBarrier, Barrier, SinkState},
    table::Committable,
};

use super::harness::{Fixture, Storage, attempt, job, on_each_storage};

/// A table `(a INT, b STRING)` partitioned by `b`, with a directory for checkpoints.
struct Stream {
    table: Fixture,
    /// The URL of the directory around the table.
    folder: String,
}

impl Stream {
    fn new(storage: Storage, options: &[(&str, &str)]) -> Self {
        let table = storage.fixture(&["a INT", "b STRING"], &["b"], options);
        Self { folder: table.location().url().strip_suffix("/t").unwrap().to_owned(), table }
    }

    fn checkpoints(&self) -> String {
        format!("{}/checkpoints", self.folder)
    }

    /// Returns the size of a file, or `None` if there is no such file or directory.
    async fn size(&self, url: &str) -> Option<u64> {
        let Location { file_system, path } = self.table.connectors.file_systems().locate(url).unwrap();
        file_system.status(&path).await.unwrap().map(|status| status.bytes)
    }

    async fn delete(&self, url: &str) {
        let Location { file_system, path } = self.table.connectors.file_systems().locate(url).unwrap();
        file_system.delete(&path).await.unwrap();
    }

    async fn open(&self, number: u32, restored: Vec<SinkState>) -> Box<dyn SinkWriter> {
        self.try_open(number, Some(self.checkpoints()), restored).await.unwrap()
    }

    async fn try_open(
        &self,
        number: u32,
        checkpoints: Option<String>,
        restored: Vec<SinkState>,
    ) -> Result<Box<dyn SinkWriter>, thalweg_connector_core::Error> {
        let stream = StreamSink { uid: "Sink: t 1".to_owned(), checkpoints, restored };
        let (connectors, sink) = (&self.table.connectors, self.table.sink());
        let schema = rows(&[]).schema();
        sink::open_in_stream(connectors, &sink, schema, attempt(job(1), 0, number), 0, Some(stream)).await
    }

    async fn commit(&self, committable: Option<Committable>) {
        let committables: Vec<_> = committable.into_iter().collect();
        for _ in 0..2 {
            commit::commit_checkpoint(&self.table.connectors, &self.table.sink(), &committables)
                .await
                .unwrap();
        }
    }

    fn visible(&self) -> Vec<String> {
        self.table.files().into_iter().filter(|file| !file.starts_with('.')).collect()
    }
}

fn rows(rows: &[(i32, &str)]) -> RecordBatch {
    let numbers: ArrayRef = Arc::new(rows.iter().map(|(a, _)| Some(*a)).collect::<Int32Array>());
    let texts: ArrayRef = Arc::new(rows.iter().map(|(_, b)| Some(*b)).collect::<StringArray>());
    RecordBatch::try_from_iter([("a", numbers), ("b", texts)]).unwrap()
}

fn barrier(checkpoint: u64) -> Barrier {
    Barrier { checkpoint: CheckpointId(checkpoint), savepoint: None, then: AfterBarrier::GoOn }
}

fn parts(state: &SinkState) -> Vec<serde_json::Value> {
    let value: serde_json::Value = serde_json::from_slice(&state.value).unwrap();
    value["parts"].as_array().unwrap().clone()
}

async fn rows_of_many_checkpoints_become_one_file_of_each_partition(storage: Storage) {
    let formats: [&[(&str, &str)]; 8] = [
        &[("format", "parquet")],
        &[("format", "orc")],
        &[("format", "avro")],
        &[("format", "sequence-file"), ("sequence-file.compression", "lz4")],
        &[("format", "json")],
        &[("format", "csv"), ("csv.header", "true")],
        &[("format", "csv"), ("csv.header", "true"), ("csv.compression", "gzip")],
        &[("format", "json"), ("json.compression", "deflate")],
    ];
    for options in formats {
        let stream = Stream::new(storage, options);
        let mut writer = stream.open(0, Vec::new()).await;
        let mut state = None;
        for n in 0..4 {
            writer.write(rows(&[(2 * n, "x"), (2 * n + 1, "y")])).await.unwrap();
            let prepared = writer.barrier(&barrier(n as u64)).await.unwrap();
            assert_eq!(prepared.committable, None, "{options:?}");
            state = prepared.state;
        }
        // The attempt fails after its last checkpoint, so this row must not be committed.
        writer.write(rows(&[(100, "x")])).await.unwrap();
        writer.abort().await;
        let state = state.unwrap();
        assert_eq!(parts(&state).len(), 8);
        for file in &state.files {
            assert_eq!(stream.size(&file.file).await, Some(file.bytes), "{options:?}");
        }
        let mut writer = stream.open(1, vec![state]).await;
        writer.write(rows(&[(8, "x")])).await.unwrap();
        let stop = Barrier { then: AfterBarrier::Stop, ..barrier(9) };
        let Prepared { committable, state } = writer.barrier(&stop).await.unwrap();
        assert_eq!(state, None);
        assert_eq!(stream.visible(), [""; 0], "nothing is visible before the checkpoint is complete");
        stream.commit(committable).await;
        assert_eq!(stream.visible().len(), 2, "{options:?}: {:?}", stream.visible());
        let found = stream.table.query("SELECT b, a FROM t ORDER BY b, a").await.unwrap();
        let expected = ["x|0", "x|2", "x|4", "x|6", "x|8", "y|1", "y|3", "y|5", "y|7"];
        assert_eq!(found, expected, "{options:?}");
    }
}

#[tokio::test]
async fn an_inactive_partition_is_committed() {
    let options = [("format", "json"), ("sink.rolling-policy.inactivity-interval", "0 s")];
    let stream = Stream::new(Storage::Disk, &options);
    let mut writer = stream.open(0, Vec::new()).await;
    writer.write(rows(&[(1, "x")])).await.unwrap();
    assert_eq!(writer.barrier(&barrier(1)).await.unwrap().committable, None);
    stream.commit(writer.barrier(&barrier(2)).await.unwrap().committable).await;
    assert_eq!(stream.visible().len(), 1);
}

async fn rows_are_committed_at_the_target_size_or_rollover_interval(storage: Storage) {
    let large = Stream::new(storage, &[("format", "json"), ("sink.rolling-policy.file-size", "40 b")]);
    let mut writer = large.open(0, Vec::new()).await;
    for n in 0..3 {
        writer.write(rows(&[(n, "x")])).await.unwrap();
        let prepared = writer.barrier(&barrier(n as u64)).await.unwrap();
        assert_eq!(prepared.committable, None);
    }
    for n in 3..5 {
        writer.write(rows(&[(n, "x")])).await.unwrap();
    }
    let prepared = writer.barrier(&barrier(5)).await.unwrap();
    assert_eq!(prepared.state, None, "five rows of eight bytes are enough");
    large.commit(prepared.committable).await;
    assert_eq!(large.visible().len(), 1);
    assert_eq!(large.table.query("SELECT sum(a) FROM t").await.unwrap(), ["10"]);

    let old =
        Stream::new(storage, &[("format", "parquet"), ("sink.rolling-policy.rollover-interval", "0 s")]);
    let mut writer = old.open(0, Vec::new()).await;
    writer.write(rows(&[(1, "x")])).await.unwrap();
    let prepared = writer.barrier(&barrier(1)).await.unwrap();
    old.commit(prepared.committable).await;
    assert_eq!(old.table.query("SELECT a FROM t").await.unwrap(), ["1"]);
    assert!(
        old.size(&old.checkpoints()).await.is_none(),
        "rows committed at their first barrier never become a part"
    );
}

async fn the_number_of_parts_in_a_checkpoint_is_bounded(storage: Storage) {
    let stream = Stream::new(storage, &[("format", "parquet")]);
    let mut writer = stream.open(0, Vec::new()).await;
    let mut most = 0;
    for n in 0..200 {
        writer.write(rows(&[(n, "x")])).await.unwrap();
        let state = writer.barrier(&barrier(n as u64)).await.unwrap().state.unwrap();
        most = most.max(parts(&state).len());
    }
    assert!((32..=65).contains(&most), "{most}");
    let committable = writer.finish().await.unwrap().committable;
    stream.commit(committable).await;
    assert_eq!(stream.visible().len(), 1);
    assert_eq!(stream.table.query("SELECT count(*), sum(a) FROM t").await.unwrap(), ["200|19900"]);
}

async fn a_checkpoint_makes_one_part_of_each_of_many_partitions(storage: Storage) {
    let stream = Stream::new(storage, &[("format", "json")]);
    let mut writer = stream.open(0, Vec::new()).await;
    let names: Vec<String> = (0..100).map(|n| n.to_string()).collect();
    let batch = rows(&names.iter().map(|name| (1, name.as_str())).collect::<Vec<_>>());
    for _ in 0..3 {
        writer.write(batch.clone()).await.unwrap();
    }
    let state = writer.barrier(&barrier(1)).await.unwrap().state.unwrap();
    // Without memory, each part has become a file before the barrier.
    let files = if storage == Storage::Uploads { 100 } else { 1 };
    assert_eq!((parts(&state).len(), state.files.len()), (100, files));
    writer.write(batch).await.unwrap();
    stream.commit(writer.finish().await.unwrap().committable).await;
    assert_eq!(stream.visible().len(), 100);
    assert_eq!(stream.table.query("SELECT sum(a) FROM t").await.unwrap(), ["400"]);
}

async fn a_savepoint_copies_the_parts_and_commits_nothing(storage: Storage) {
    let stream = Stream::new(storage, &[("format", "json"), ("sink.rolling-policy.file-size", "100 b")]);
    let mut writer = stream.open(0, Vec::new()).await;
    writer.write(rows(&[(1, "x")])).await.unwrap();
    writer.barrier(&barrier(1)).await.unwrap();
    // Partition `y` reaches the target file size, and `x` does not.
    let many: Vec<(i32, &str)> = (10..30).map(|a| (a, "y")).collect();
    writer.write(rows(&many)).await.unwrap();
    writer.write(rows(&[(2, "x")])).await.unwrap();
    let folder = format!("{}/savepoint", stream.folder);
    let savepoint = Barrier { savepoint: Some(folder.clone()), ..barrier(2) };
    let Prepared { committable, state } = writer.barrier(&savepoint).await.unwrap();
    assert_eq!(committable, None);
    let saved = state.unwrap();
    assert!(saved.files.iter().all(|file| file.file.starts_with(&folder)), "{saved:?}");
    let next = writer.barrier(&barrier(3)).await.unwrap();
    assert!(next.committable.is_some(), "the running job commits the full file with its next checkpoint");
    let kept = next.state.unwrap();
    assert!(!kept.files.iter().any(|file| file.file.starts_with(&folder)), "{kept:?}");
    // Delete everything that the job wrote, then restore from the savepoint alone.
    writer.abort().await;
    stream.delete(&stream.checkpoints()).await;
    stream.delete(&stream.table.location().url()).await;
    let mut writer = stream.open(1, vec![saved]).await;
    let Prepared { committable, state } = writer.barrier(&barrier(1)).await.unwrap();
    stream.commit(committable).await;
    let state = state.unwrap();
    stream.delete(&folder).await;
    for file in &state.files {
        assert!(stream.size(&file.file).await.is_some(), "the job copied the savepoint's parts");
    }
    let committable = writer.finish().await.unwrap().committable;
    stream.commit(committable).await;
    let found = stream.table.query("SELECT b, count(*), sum(a) FROM t GROUP BY b ORDER BY b").await.unwrap();
    assert_eq!(found, ["x|2|3", "y|20|390"]);
}

async fn without_checkpoints_restored_parts_are_committed_at_the_end(storage: Storage) {
    let stream = Stream::new(storage, &[("format", "parquet")]);
    let mut writer = stream.open(0, Vec::new()).await;
    writer.write(rows(&[(1, "x")])).await.unwrap();
    let kept = writer.barrier(&barrier(1)).await.unwrap().state.unwrap();
    let mut writer = stream.try_open(1, None, vec![kept]).await.unwrap();
    writer.write(rows(&[(2, "x")])).await.unwrap();
    let committable = writer.finish().await.unwrap().committable;
    stream.commit(committable).await;
    assert_eq!(stream.table.query("SELECT a FROM t ORDER BY a").await.unwrap(), ["1", "2"]);
}

async fn restoring_parts_of_another_format_fails(storage: Storage) {
    let mut stream = Stream::new(storage, &[("format", "json")]);
    let mut writer = stream.open(0, Vec::new()).await;
    writer.write(rows(&[(1, "x")])).await.unwrap();
    let kept = writer.barrier(&barrier(1)).await.unwrap().state.unwrap();
    stream.table.table.options.insert("format".to_owned(), "csv".to_owned());
    let Err(error) = stream.try_open(1, None, vec![kept]).await else { panic!("the format has changed") };
    let error = error.to_string();
    assert!(
        error.contains("written as `json (a Int32)`") && error.contains("stop the job with a savepoint"),
        "{error}"
    );
}

const DAY_MS: i64 = 86_400_000;

/// Two writers of a table partitioned by day, with the `partition-time` trigger.
struct Days {
    stream: Stream,
    writers: Vec<Box<dyn SinkWriter>>,
    states: Vec<Option<SinkState>>,
    checkpoint: u64,
    /// The committables of the latest checkpoint.
    committed: Vec<Committable>,
}

impl Days {
    async fn new(storage: Storage) -> Self {
        let options = [
            ("format", "json"),
            ("sink.partition-commit.policy.kind", "success-file"),
            ("sink.partition-commit.trigger", "partition-time"),
            ("sink.partition-commit.delay", "1 d"),
        ];
        let stream = Stream::new(storage, &options);
        let writers = vec![stream.open_subtask(0, 0, None).await, stream.open_subtask(1, 0, None).await];
        Self { stream, writers, states: vec![None, None], checkpoint: 0, committed: Vec::new() }
    }

    async fn write(&mut self, writer: usize, a: i32, day: &str) {
        self.writers[writer].write(rows(&[(a, day)])).await.unwrap();
    }

    async fn checkpoint(&mut self, then: AfterBarrier) -> Vec<String> {
        self.checkpoint += 1;
        let mut committables = Vec::new();
        for (writer, state) in self.writers.iter_mut().zip(&mut self.states) {
            let prepared = writer.barrier(&Barrier { then, ..barrier(self.checkpoint) }).await.unwrap();
            committables.extend(prepared.committable);
            *state = prepared.state;
        }
        for _ in 0..2 {
            let (connectors, sink) = (&self.stream.table.connectors, self.stream.table.sink());
            commit::commit_checkpoint(connectors, &sink, &committables).await.unwrap();
        }
        self.committed = committables;
        let visible = self.stream.visible();
        let named = visible.iter().map(|file| match file.rsplit_once('/') {
            Some((folder, "_SUCCESS")) => format!("{folder} is complete"),
            _ => file.split('/').next().unwrap().to_owned(),
        });
        named.collect()
    }
}

impl Stream {
    async fn open_subtask(&self, index: u32, number: u32, state: Option<SinkState>) -> Box<dyn SinkWriter> {
        let restored = state.into_iter().collect();
        let stream = StreamSink { uid: "s".to_owned(), checkpoints: Some(self.checkpoints()), restored };
        let (connectors, sink, schema) = (&self.table.connectors, self.table.sink(), rows(&[]).schema());
        let attempt = attempt(job(1), index, number);
        sink::open_in_stream(connectors, &sink, schema, attempt, index, Some(stream)).await.unwrap()
    }
}

async fn a_success_file_waits_for_the_watermarks_of_all_writers(storage: Storage) {
    let mut days = Days::new(storage).await;
    days.write(0, 1, "1970-01-01").await;
    days.write(1, 2, "1970-01-01").await;
    days.write(1, 3, "1970-01-02").await;
    assert_eq!(days.checkpoint(AfterBarrier::GoOn).await, [""; 0]);
    days.writers[0].event_time(Some(DAY_MS + 1));
    assert_eq!(
        days.checkpoint(AfterBarrier::GoOn).await,
        ["b=1970-01-01"],
        "the other writer may bring more"
    );
    days.writers[1].event_time(Some(DAY_MS));
    assert_eq!(days.checkpoint(AfterBarrier::GoOn).await, ["b=1970-01-01"], "the day after has just ended");
    // After a restore, the writers must still know which partitions to announce.
    days.writers = vec![
        days.stream.open_subtask(0, 1, days.states[0].clone()).await,
        days.stream.open_subtask(1, 1, days.states[1].clone()).await,
    ];
    assert_eq!(days.checkpoint(AfterBarrier::GoOn).await, ["b=1970-01-01"], "there is no watermark yet");
    days.writers[0].event_time(Some(DAY_MS + 1));
    days.writers[1].event_time(Some(DAY_MS + 1));
    let complete = ["b=1970-01-01", "b=1970-01-01", "b=1970-01-01 is complete"];
    let sorted = |mut names: Vec<String>| {
        names.sort();
        names
    };
    assert_eq!(sorted(days.checkpoint(AfterBarrier::GoOn).await), complete);
    days.write(0, 4, "1970-01-01").await;
    assert_eq!(sorted(days.checkpoint(AfterBarrier::GoOn).await), complete, "late rows wait like any others");
    let stopped = sorted(days.checkpoint(AfterBarrier::Stop).await);
    let all = ["b=1970-01-01", "b=1970-01-01", "b=1970-01-01", "b=1970-01-01 is complete", "b=1970-01-02"];
    assert_eq!(stopped, all, "a stop commits all rows but does not complete open partitions");
    let kept = days.states[1].clone().unwrap();
    days.writers =
        vec![days.stream.open_subtask(0, 2, None).await, days.stream.open_subtask(1, 2, Some(kept)).await];
    days.writers.iter_mut().for_each(|writer| writer.event_time(Some(i64::MAX)));
    let drained = sorted(days.checkpoint(AfterBarrier::Drain).await);
    assert_eq!(drained[4..], ["b=1970-01-02", "b=1970-01-02 is complete"]);
    assert_eq!(days.stream.table.query("SELECT count(*), sum(a) FROM t").await.unwrap(), ["4|10"]);
}

async fn the_commit_of_a_corrupt_checkpoint_is_rolled_back_and_replayed(storage: Storage) {
    let mut days = Days::new(storage).await;
    days.write(0, 1, "1970-01-01").await;
    days.writers.iter_mut().for_each(|writer| writer.event_time(Some(DAY_MS + 1)));
    assert_eq!(days.checkpoint(AfterBarrier::GoOn).await.len(), 2, "a data file and a success file");
    days.write(0, 2, "1970-01-02").await;
    days.checkpoint(AfterBarrier::GoOn).await;
    let before = days.states.clone();
    for number in 0..2 {
        days.write(1, 3, "1970-01-03").await;
        days.writers.iter_mut().for_each(|writer| writer.event_time(Some(3 * DAY_MS + 1)));
        let complete = days.checkpoint(AfterBarrier::GoOn).await;
        assert_eq!(complete.iter().filter(|name| name.ends_with("is complete")).count(), 3, "{complete:?}");
        assert_eq!(days.stream.table.query("SELECT count(*), sum(a) FROM t").await.unwrap(), ["3|6"]);
        if number == 0 {
            for _ in 0..2 {
                let (connectors, sink) = (&days.stream.table.connectors, days.stream.table.sink());
                assert!(commit::roll_back(connectors, &sink, &days.committed).await.unwrap());
            }
            assert_eq!(days.stream.table.query("SELECT a FROM t").await.unwrap(), ["1"]);
            let marks = days.stream.visible().into_iter().filter(|file| file.ends_with("/_SUCCESS"));
            assert_eq!(marks.collect::<Vec<_>>(), ["b=1970-01-01/_SUCCESS"]);
            days.writers = vec![
                days.stream.open_subtask(0, 1, before[0].clone()).await,
                days.stream.open_subtask(1, 1, before[1].clone()).await,
            ];
        }
    }
}

async fn a_success_file_is_written_after_the_announcing_writer_finished(storage: Storage) {
    let mut days = Days::new(storage).await;
    days.write(0, 1, "1970-01-01").await;
    days.write(1, 2, "1970-01-02").await;
    let mut first = days.writers.remove(0);
    let _ = days.states.remove(0);
    first.event_time(Some(i64::MAX));
    let left = first.finish().await.unwrap().committable.unwrap();
    let behind = days.writers[0].barrier(&barrier(1)).await.unwrap().committable.unwrap();
    let (connectors, sink) = (&days.stream.table.connectors, days.stream.table.sink());
    commit::commit_checkpoint(connectors, &sink, &[left, behind]).await.unwrap();
    assert_eq!(days.stream.visible().len(), 1, "the other writer may still bring rows of that day");
    days.writers[0].event_time(Some(i64::MAX));
    let complete = days.checkpoint(AfterBarrier::Drain).await;
    let marked: Vec<_> = complete.iter().filter(|name| name.ends_with("is complete")).collect();
    assert_eq!(marked, ["b=1970-01-01 is complete", "b=1970-01-02 is complete"]);
    let left: Vec<_> =
        days.stream.table.files().into_iter().filter(|file| file.contains("announced/b")).collect();
    assert_eq!(left, [""; 0]);
}

async fn an_idle_writer_completes_a_partition_that_the_others_have_passed(storage: Storage) {
    let mut days = Days::new(storage).await;
    days.write(0, 1, "1970-01-01").await;
    days.writers[0].event_time(Some(5));
    days.writers[0].event_time(None);
    days.writers[1].event_time(Some(DAY_MS + 1));
    days.writers[1].event_time(None);
    assert_eq!(days.checkpoint(AfterBarrier::GoOn).await, [""; 0]);
    days.write(0, 2, "1970-01-01").await;
    assert_eq!(days.checkpoint(AfterBarrier::GoOn).await, [""; 0], "a writer that gets rows is not idle");
    days.writers[0].event_time(None);
    let mut complete = days.checkpoint(AfterBarrier::GoOn).await;
    complete.sort();
    assert_eq!(complete, ["b=1970-01-01", "b=1970-01-01 is complete"]);
}

async fn an_unparsable_partition_time_fails_at_the_first_row(storage: Storage) {
    let mut days = Days::new(storage).await;
    let error = days.writers[0].write(rows(&[(1, "monday")])).await.unwrap_err().to_string();
    assert!(error.contains("`b=monday`") && error.contains("timestamp-pattern"), "{error}");
}

async fn the_process_time_trigger_waits_for_its_delay_or_the_end_of_input(storage: Storage) {
    let by_clock = |delay: &'static str| {
        [
            ("format", "json"),
            ("sink.partition-commit.policy.kind", "success-file"),
            ("sink.partition-commit.delay", delay),
        ]
    };
    let stream = Stream::new(storage, &by_clock("1 h"));
    let mut writer = stream.open(0, Vec::new()).await;
    writer.write(rows(&[(1, "x")])).await.unwrap();
    let prepared = writer.barrier(&barrier(1)).await.unwrap();
    stream.commit(prepared.committable).await;
    assert_eq!(stream.visible(), [""; 0]);
    let committable = writer.finish().await.unwrap().committable;
    stream.commit(committable).await;
    assert_eq!(
        stream.visible().len(),
        2,
        "the end of input completes all partitions: {:?}",
        stream.visible()
    );
    assert!(stream.visible().contains(&"b=x/_SUCCESS".to_owned()));
}

on_each_storage!(
    rows_of_many_checkpoints_become_one_file_of_each_partition,
    rows_are_committed_at_the_target_size_or_rollover_interval,
    the_number_of_parts_in_a_checkpoint_is_bounded,
    a_checkpoint_makes_one_part_of_each_of_many_partitions,
    a_savepoint_copies_the_parts_and_commits_nothing,
    without_checkpoints_restored_parts_are_committed_at_the_end,
    restoring_parts_of_another_format_fails,
    a_success_file_waits_for_the_watermarks_of_all_writers,
    the_commit_of_a_corrupt_checkpoint_is_rolled_back_and_replayed,
    a_success_file_is_written_after_the_announcing_writer_finished,
    an_idle_writer_completes_a_partition_that_the_others_have_passed,
    an_unparsable_partition_time_fails_at_the_first_row,
    the_process_time_trigger_waits_for_its_delay_or_the_end_of_input,
);
