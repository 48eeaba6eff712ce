//! Tests the transactional Kafka sink. Rows must become visible exactly once, when their checkpoint is
//! committed, even if the writer or committer dies.

use std::{
    env,
    io::{self, BufRead as _, BufReader},
    process::{Command, Stdio},
    time::{Duration, Instant},
};

use krafka::consumer::{IsolationLevel, TopicPartition};
use thalweg_connectors::{ConnectorsConfig, Error, checkpoint_storage};
use thalweg_graph::{
    CheckpointId, FailureKind, JobId,
    checkpoint::Manifest,
    table::{Committable, SinkOutput},
};
use thalweg_integration::{
    binary::binary,
    kafka::{Kafka, Topics},
};

use super::{
    sink::{batch, schema, table},
    table::Table,
};

const TIMEOUT: Duration = Duration::from_secs(60);

/// Returns an exactly-once table that uses the topic name as its transactional id prefix.
fn exactly_once(topic: &str) -> Table {
    table(topic, &[("sink.delivery-guarantee", "exactly-once"), ("sink.transactional-id-prefix", topic)])
}

async fn topic(name: &str) -> Topics {
    let topics = Kafka::shared().topics().await.unwrap();
    topics.create(name, 2).await.unwrap();
    topics
}

fn row(id: i32) -> String {
    format!("{{\"id\":{id},\"name\":\"n{id}\"}}")
}

async fn write(writer: &mut dyn thalweg_connectors::sink::SinkWriter, ids: &[i32]) -> Result<(), Error> {
    let names: Vec<String> = ids.iter().map(|id| format!("n{id}")).collect();
    let rows: Vec<_> = ids.iter().zip(&names).map(|(id, name)| (*id, name.as_str())).collect();
    writer.write(batch(&rows, None)).await
}

#[tokio::test]
async fn rows_are_visible_once_their_checkpoint_is_committed() {
    let topics = topic("epochs").await;
    let table = exactly_once("epochs");
    let mut writer = table.writer(schema(), 0).await.unwrap();
    let mut visible: Vec<String> = Vec::new();
    let mut earlier = Vec::new();
    for epoch in 0..5 {
        write(writer.as_mut(), &[epoch * 2, epoch * 2 + 1]).await.unwrap();
        let prepared = writer.prepare(CheckpointId(epoch as u64)).await.unwrap().unwrap();
        // Prepared rows stay invisible until they are committed.
        assert_eq!(topics.values("epochs").await.unwrap(), visible);
        assert_eq!(table.commit(std::slice::from_ref(&prepared)).await.unwrap(), 2);
        visible.extend([row(epoch * 2), row(epoch * 2 + 1)]);
        visible.sort();
        assert_eq!(topics.values("epochs").await.unwrap(), visible);
        earlier.push(prepared);
    }
    // A new leader cannot tell what its predecessor committed, so it commits everything again.
    assert_eq!(table.commit(&earlier).await.unwrap(), 10);
    assert_eq!(writer.prepare(CheckpointId(9)).await.unwrap(), None, "nothing was written");
    assert!(writer.finish().await.unwrap().committable.is_none());
    assert_eq!(topics.values("epochs").await.unwrap(), visible);
    assert_eq!(topics.open_transactions("epochs").await.unwrap(), Vec::<String>::new());
}

#[tokio::test]
async fn a_repeated_commit_does_not_wait_for_other_transactions() {
    let topics = Kafka::shared().topics().await.unwrap();
    topics.create("again", 1).await.unwrap();
    // Keep a transaction open at offset 0. It hides all later rows from `read_committed` consumers.
    let other = table(
        "again",
        &[("sink.delivery-guarantee", "exactly-once"), ("sink.transactional-id-prefix", "again-other")],
    );
    let mut open = other.writer(schema(), 0).await.unwrap();
    write(open.as_mut(), &[1]).await.unwrap();
    let open = open.prepare(CheckpointId(1)).await.unwrap().unwrap();
    let table = exactly_once("again");
    let mut writer = table.writer(schema(), 0).await.unwrap();
    write(writer.as_mut(), &[2]).await.unwrap();
    let first = writer.prepare(CheckpointId(1)).await.unwrap().unwrap();
    assert_eq!(table.commit(std::slice::from_ref(&first)).await.unwrap(), 1);
    write(writer.as_mut(), &[3]).await.unwrap();
    let second = writer.prepare(CheckpointId(2)).await.unwrap().unwrap();
    let again = tokio::time::timeout(TIMEOUT / 2, table.commit(std::slice::from_ref(&first))).await;
    assert_eq!(again.expect("the commit should not wait for the open transaction").unwrap(), 1);
    assert_eq!(topics.values("again").await.unwrap(), Vec::<String>::new());
    assert_eq!(table.commit(std::slice::from_ref(&second)).await.unwrap(), 1);

    // After a fence, only the log has the outcomes.
    write(writer.as_mut(), &[4]).await.unwrap();
    let aborted = writer.prepare(CheckpointId(3)).await.unwrap().unwrap();
    table.writer(schema(), 1).await.unwrap();
    assert_eq!(table.commit(&[first, second]).await.unwrap(), 2);
    let error = table.commit(&[aborted]).await.unwrap_err().to_string();
    assert!(error.contains("are lost"), "{error}");
    assert_eq!(other.commit(&[open]).await.unwrap(), 1);
    assert_eq!(topics.values("again").await.unwrap(), [row(1), row(2), row(3)]);
}

#[tokio::test]
async fn checkpoints_may_be_committed_late_and_out_of_order() {
    let topics = topic("late").await;
    let table = exactly_once("late");
    let mut writer = table.writer(schema(), 0).await.unwrap();
    let mut prepared = Vec::new();
    for epoch in 0..3 {
        write(writer.as_mut(), &[epoch]).await.unwrap();
        prepared.push(writer.prepare(CheckpointId(epoch as u64)).await.unwrap().unwrap());
    }
    prepared.rotate_left(1);
    assert_eq!(table.commit(&prepared).await.unwrap(), 3);
    assert_eq!(topics.values("late").await.unwrap(), [row(0), row(1), row(2)]);
    // Later checkpoints reuse the three transactional ids, which are free again.
    for epoch in 3..6 {
        write(writer.as_mut(), &[epoch]).await.unwrap();
        let prepared = writer.prepare(CheckpointId(epoch as u64)).await.unwrap().unwrap();
        let text = String::from_utf8(prepared.0.to_vec()).unwrap();
        let job = JobId(7);
        assert!((0..3).any(|n| text.contains(&format!("\"late-{job}-3-0-0-{n}\""))), "{text}");
        table.commit(&[prepared]).await.unwrap();
    }
    assert_eq!(topics.values("late").await.unwrap().len(), 6);
}

/// Holds the broker, the topic and the number of rows in a child process that stands in for a sink task.
const CHILD: &str = "THALWEG_TEST_KAFKA_WRITER";
/// Precedes the committable in the child's output.
const PREPARED: &str = "prepared: ";

/// Runs a process that writes rows and prepares a transaction, kills it and returns its committable.
fn prepare_in_killed_process(topic: &str, rows: &str) -> Committable {
    let test = "kafka::transactions::a_transaction_prepared_by_a_dead_process_can_be_committed";
    let mut child = Command::new(env::current_exe().unwrap())
        .args(["--exact", test, "--nocapture"])
        .env(CHILD, [Kafka::shared().bootstrap.as_str(), topic, rows].join(" "))
        .stdin(Stdio::piped())
        .stderr(Stdio::piped())
        .stdout(Stdio::null())
        .spawn()
        .unwrap();
    let mut output = Vec::new();
    let committable = BufReader::new(child.stderr.take().unwrap()).lines().find_map(|line| {
        output.push(line.unwrap());
        output.last()?.strip_prefix(PREPARED).map(str::to_owned)
    });
    child.kill().unwrap();
    child.wait().unwrap();
    Committable(committable.unwrap_or_else(|| panic!("the writer failed: {output:#?}")).into())
}

async fn prepare_and_wait_to_be_killed(arguments: &str) {
    let [bootstrap, topic, rows] = arguments.split(' ').collect::<Vec<_>>()[..] else {
        panic!("{arguments}")
    };
    let options = [("sink.delivery-guarantee", "exactly-once"), ("sink.transactional-id-prefix", topic)];
    let table = Table::new(bootstrap, topic, &["id INT", "name STRING"], &options);
    let mut writer = table.writer(schema(), 0).await.unwrap();
    write(writer.as_mut(), &Vec::from_iter(0..rows.parse::<i32>().unwrap())).await.unwrap();
    let committable = writer.prepare(CheckpointId(1)).await.unwrap().unwrap();
    eprintln!("{PREPARED}{}", String::from_utf8_lossy(&committable.0));
    io::stdin().read_line(&mut String::new()).unwrap();
}

#[tokio::test]
async fn a_transaction_prepared_by_a_dead_process_can_be_committed() {
    if let Ok(arguments) = env::var(CHILD) {
        return prepare_and_wait_to_be_killed(&arguments).await;
    }
    let topics = topic("dead").await;
    let prepared = prepare_in_killed_process("dead", "3");
    assert_eq!(topics.values("dead").await.unwrap(), Vec::<String>::new());
    assert_eq!(topics.read_all("dead", IsolationLevel::ReadUncommitted).await.unwrap().len(), 3);
    let table = exactly_once("dead");
    assert_eq!(table.commit(std::slice::from_ref(&prepared)).await.unwrap(), 3);
    assert_eq!(topics.values("dead").await.unwrap(), [row(0), row(1), row(2)]);
    // The next attempt can write, and repeating the first commit duplicates nothing.
    let mut writer = table.writer(schema(), 1).await.unwrap();
    write(writer.as_mut(), &[7]).await.unwrap();
    let next = writer.finish().await.unwrap().committable.unwrap();
    assert_eq!(table.commit(&[prepared, next]).await.unwrap(), 4);
    assert_eq!(topics.values("dead").await.unwrap(), [row(0), row(1), row(2), row(7)]);
    assert_eq!(topics.open_transactions("dead").await.unwrap(), Vec::<String>::new());
}

#[tokio::test]
async fn a_new_attempt_fences_the_old_one_off() {
    let topics = topic("zombie").await;
    let table = exactly_once("zombie");
    let mut zombie = table.writer(schema(), 0).await.unwrap();
    write(zombie.as_mut(), &[1]).await.unwrap();
    // The checkpoint for this transaction never completes.
    let forgotten = zombie.prepare(CheckpointId(1)).await.unwrap().unwrap();
    write(zombie.as_mut(), &[2]).await.unwrap();
    let mut writer = table.writer(schema(), 1).await.unwrap();
    assert_eq!(topics.open_transactions("zombie").await.unwrap(), Vec::<String>::new());
    write(writer.as_mut(), &[3]).await.unwrap();
    let good = writer.prepare(CheckpointId(2)).await.unwrap().unwrap();
    // The old attempt notices that it is fenced by its next checkpoint at the latest.
    let result = match write(zombie.as_mut(), &[4]).await {
        Ok(()) => zombie.prepare(CheckpointId(2)).await.map(|_| ()),
        Err(error) => Err(error),
    };
    assert_eq!(result.unwrap_err().kind(), FailureKind::Io);
    assert_eq!(table.commit(&[good]).await.unwrap(), 1);
    assert_eq!(topics.values("zombie").await.unwrap(), [row(3)]);
    let error = table.commit(&[forgotten]).await.unwrap_err();
    assert_eq!(error.kind(), FailureKind::CommitFailed);
    let lost = format!("1 rows of transaction `zombie-{}-3-0-0-0` are lost", JobId(7));
    assert!(error.to_string().contains(&lost), "{error}");
}

#[tokio::test]
async fn a_stalled_attempt_does_not_abort_its_successors_transactions() {
    let topics = topic("still").await;
    let table = exactly_once("still");
    let mut writer = table.writer(schema(), 2).await.unwrap();
    write(writer.as_mut(), &[1]).await.unwrap();
    let first = writer.prepare(CheckpointId(1)).await.unwrap().unwrap();
    write(writer.as_mut(), &[2]).await.unwrap();
    // Attempt 1 was deployed earlier, but stalled and starts after attempt 2.
    let error = table.writer(schema(), 1).await.err().unwrap();
    assert!(
        error.chain().contains("attempt 2 of this subtask has begun and supersedes attempt 1"),
        "{}",
        error.chain()
    );
    assert_eq!(table.commit(&[first]).await.unwrap(), 1);
    let second = writer.prepare(CheckpointId(2)).await.unwrap().unwrap();
    assert_eq!(table.commit(&[second]).await.unwrap(), 1);
    assert_eq!(topics.values("still").await.unwrap(), [row(1), row(2)]);
}

#[tokio::test]
async fn a_transaction_opened_by_a_stale_attempt_is_aborted_at_the_next_commit() {
    let topics = topic("behind").await;
    let table = exactly_once("behind");
    let mut stalled = table.writer(schema(), 0).await.unwrap();
    let mut writer = table.writer(schema(), 1).await.unwrap();
    write(stalled.as_mut(), &[1]).await.unwrap();
    wait_for_open_count(&topics, "behind", 1).await;
    write(writer.as_mut(), &[2]).await.unwrap();
    let prepared = writer.prepare(CheckpointId(1)).await.unwrap().unwrap();
    assert_eq!(table.commit(&[prepared]).await.unwrap(), 1);
    wait_for_open_count(&topics, "behind", 0).await;
    assert_eq!(topics.values("behind").await.unwrap(), [row(2)]);
}

/// Waits until exactly `count` transactions are open. Writes and aborts take effect asynchronously.
async fn wait_for_open_count(topics: &Topics, prefix: &str, count: usize) {
    let deadline = Instant::now() + TIMEOUT;
    while topics.open_transactions(prefix).await.unwrap().len() != count {
        assert!(Instant::now() < deadline, "timed out waiting for {count} open transactions");
    }
}

#[tokio::test]
async fn an_aborted_job_leaves_nothing_open() {
    let topics = topic("aborted").await;
    let table = exactly_once("aborted");
    let mut writer = table.writer(schema(), 0).await.unwrap();
    write(writer.as_mut(), &[1]).await.unwrap();
    writer.prepare(CheckpointId(1)).await.unwrap().unwrap();
    write(writer.as_mut(), &[2]).await.unwrap();
    wait_for_open_count(&topics, "aborted", 2).await;
    writer.abort().await;
    // The task must not abort the transaction that it has already prepared.
    wait_for_open_count(&topics, "aborted", 1).await;
    table.abort().await.unwrap();
    table.abort().await.unwrap();
    assert_eq!(topics.open_transactions("aborted").await.unwrap(), Vec::<String>::new());
    assert_eq!(topics.values("aborted").await.unwrap(), Vec::<String>::new());
}

#[tokio::test]
async fn an_expired_transaction_reports_the_lost_rows() {
    let topics = topic("expired").await;
    let table = exactly_once("expired").with("properties.transaction.timeout.ms", "1000");
    let mut writer = table.writer(schema(), 0).await.unwrap();
    write(writer.as_mut(), &[1, 2]).await.unwrap();
    let prepared = writer.prepare(CheckpointId(1)).await.unwrap().unwrap();
    wait_for_open_count(&topics, "expired", 0).await;
    let error = table.commit(&[prepared]).await.unwrap_err();
    assert_eq!(error.kind(), FailureKind::CommitFailed);
    assert!(
        error.to_string().contains("2 rows") && error.to_string().contains("transaction.timeout.ms"),
        "{error}"
    );
    // The writer must stop after losing a transaction, because another attempt may have taken over the id.
    let error = write(writer.as_mut(), &[3]).await.unwrap_err();
    assert!(error.chain().contains("no longer this subtask's"), "{}", error.chain());
    assert_eq!(topics.values("expired").await.unwrap(), Vec::<String>::new());
}

#[tokio::test]
async fn a_transaction_whose_records_are_gone_is_never_called_lost() {
    let topics = Kafka::shared().topics().await.unwrap();
    topics.create("retained", 1).await.unwrap();
    let table = exactly_once("retained");
    let mut writer = table.writer(schema(), 0).await.unwrap();
    let mut prepared = Vec::new();
    for epoch in 0..3 {
        write(writer.as_mut(), &[epoch]).await.unwrap();
        prepared.push(writer.prepare(CheckpointId(epoch as u64)).await.unwrap().unwrap());
        table.commit(&prepared[epoch as usize..]).await.unwrap();
    }
    let before = [(TopicPartition::new("retained", 0), 2)];
    topics.kafka.admin().delete_records(before, Default::default()).await.unwrap();
    assert_eq!(table.commit(&prepared).await.unwrap(), 3, "the coordinator still knows");

    // Fencing resets the id, as its expiry does.
    table.writer(schema(), 1).await.unwrap();
    assert_eq!(table.commit(&prepared[1..]).await.unwrap(), 2, "their records still show it");
    let error = table.commit(&prepared).await.unwrap_err().to_string();
    assert!(error.starts_with("cannot tell whether the 1 rows"), "{error}");
    let trusting = table.with("sink.restore.unknown-transactions", "assume-committed");
    assert_eq!(trusting.commit(&prepared).await.unwrap(), 3);
    topics.delete("retained").await.unwrap();
    assert_eq!(trusting.commit(&prepared).await.unwrap(), 3);
    topics.create("retained", 1).await.unwrap();
    assert_eq!(trusting.commit(&prepared).await.unwrap(), 3);
}

#[tokio::test]
async fn a_transaction_timeout_above_the_brokers_limit_is_rejected() {
    topic("limit").await;
    let table = exactly_once("limit").with("properties.transaction.timeout.ms", "3600000");
    let error = match table.writer(schema(), 0).await {
        Err(error) => error,
        Ok(mut writer) => write(writer.as_mut(), &[1]).await.unwrap_err(),
    };
    assert_eq!(error.kind(), FailureKind::Deterministic);
    assert!(error.to_string().contains("`transaction.max.timeout.ms`"), "{error}");
}

/// Runs `thalweg transactions` and returns its output.
fn transactions(args: &[&str]) -> String {
    let ran = binary().command().arg("transactions").args(args).output().unwrap();
    let text = String::from_utf8_lossy(&ran.stdout).into_owned();
    assert!(ran.status.success(), "{args:?}: {text}{}", String::from_utf8_lossy(&ran.stderr));
    text
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_cli_lists_commits_and_aborts_orphaned_transactions() {
    let topics = topic("operated").await;
    let prepared = prepare_in_killed_process("operated", "3");
    let topic_args = ["--servers", Kafka::shared().bootstrap.as_str(), "--prefix", "operated"];
    let verb = |verb: &str| transactions(&[&[verb], &topic_args[..]].concat());
    let listed = verb("list");
    assert!(
        listed.contains(&format!("operated-{}-3-0-", JobId(7)))
            && listed.ends_with("Open transactions: 1.\n"),
        "{listed}"
    );
    assert!(listed.contains("in operated-"), "{listed}");

    let folder = tempfile::tempdir().unwrap();
    let url = format!("file://{}", folder.path().display());
    let sink = SinkOutput { sink: Box::new(exactly_once("operated").sink()), committables: vec![prepared] };
    let manifest = Manifest {
        version: Manifest::VERSION,
        meanings: Vec::new(),
        job: JobId(7),
        checkpoint: CheckpointId(1),
        triggered_ms: 0,
        stops_job: false,
        legacy_state: false,
        key_groups: 128,
        statement: String::new(),
        savepoint: false,
        subtasks: Vec::new(),
        sinks: vec![sink],
        owner: None,
    };
    let connectors = thalweg_connectors::registry(ConnectorsConfig::default()).unwrap();
    let file = format!("{url}/_metadata");
    checkpoint_storage::write(connectors.file_systems(), &file, &manifest).await.unwrap();
    assert_eq!(transactions(&["commit", &url]), "c.d.t: 3 rows are visible.\n");
    assert_eq!(topics.values("operated").await.unwrap(), [row(0), row(1), row(2)]);
    assert_eq!(verb("list"), "Open transactions: 0.\n");

    prepare_in_killed_process("operated", "2");
    let aborted = verb("abort");
    assert!(
        aborted.starts_with(&format!("operated-{}-3-0-", JobId(7)))
            && aborted.ends_with("Aborted transactions: 1.\n"),
        "{aborted}"
    );
    assert_eq!(verb("list"), "Open transactions: 0.\n");
    assert_eq!(topics.values("operated").await.unwrap().len(), 3);
}
