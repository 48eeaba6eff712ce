//! Tests how the sink sends many records: each arrives once and in order, whatever the settings, the topic's
//! limits and the broker's faults.

use std::{
    collections::BTreeMap,
    ops::Range,
    time::{Duration, Instant},
};

use krafka::{
    admin::{FeatureUpdateKey, NewTopic},
    consumer::IsolationLevel,
};
use thalweg_connectors::{Error, sink::SinkWriter};
use thalweg_graph::CheckpointId;
use thalweg_integration::kafka::{Kafka, Topics};

use super::{
    sink::{batch, schema},
    table::{TIMEOUT, Table},
};

const PARTITIONS: i32 = 3;

/// Returns a table whose records have the name as their key, and the id as their value.
fn keyed(kafka: &Kafka, topic: &str, guarantee: &str) -> Table {
    let options = [
        ("key.format", "raw"),
        ("key.fields", "name"),
        ("value.format", "csv"),
        ("value.fields-include", "EXCEPT_KEY"),
        ("sink.delivery-guarantee", guarantee),
        ("sink.transactional-id-prefix", topic),
    ];
    Table::new(&kafka.bootstrap, topic, &["id INT", "name STRING"], &options)
}

async fn write(writer: &mut dyn SinkWriter, ids: Range<i32>) -> Result<(), Error> {
    let names = ["a", "b", "c", "d", "e", "f", "g", "h"];
    let rows: Vec<_> = ids.zip(names.into_iter().cycle()).collect();
    writer.write(batch(&rows, None)).await
}

/// Writes the ids from 0 to 5,000 in five batches, and commits them.
async fn write_all(table: &Table) {
    let mut writer = table.writer(schema(), 0).await.unwrap();
    for first in (0..5_000).step_by(1_000) {
        write(writer.as_mut(), first..first + 1_000).await.unwrap();
    }
    let committables = Vec::from_iter(writer.finish().await.unwrap().committable);
    table.commit(&committables).await.unwrap();
}

/// Asserts that the topic has each id below `end` once, and that the ids of each partition ascend.
async fn assert_once_in_order(topics: &Topics, topic: &str, end: i32) {
    let mut by_partition: BTreeMap<i32, Vec<i32>> = BTreeMap::new();
    for record in topics.read_all(topic, IsolationLevel::ReadCommitted).await.unwrap() {
        by_partition.entry(record.partition).or_default().push(record.value_str().unwrap().parse().unwrap());
    }
    assert_eq!(by_partition.len(), PARTITIONS as usize, "{topic}");
    assert!(by_partition.values().all(|ids| ids.is_sorted()), "{topic}");
    let mut ids: Vec<i32> = by_partition.into_values().flatten().collect();
    ids.sort_unstable();
    assert!(ids.iter().copied().eq(0..end), "{topic} has {} of {end} records", ids.len());
}

async fn wait_for(description: &str, is_done: impl AsyncFn() -> bool) {
    let deadline = Instant::now() + TIMEOUT;
    while !is_done().await {
        assert!(Instant::now() < deadline, "timed out waiting for {description}");
        tokio::time::sleep(Duration::from_millis(20)).await;
    }
}

#[tokio::test]
async fn records_arrive_with_any_settings() {
    let topics = Kafka::shared().topics().await.unwrap();
    let settings: [&[(&str, &str)]; 9] = [
        &[("compression.type", "gzip")],
        &[("compression.type", "snappy")],
        &[("compression.type", "lz4")],
        &[("compression.type", "zstd")],
        &[("acks", "1")],
        &[("batch.size", "0"), ("connections.max.idle.ms", "-1")],
        &[("max.request.size", "3000"), ("batch.size", "2000")],
        // A full buffer must not wait for its batches to linger.
        &[("buffer.memory", "20000"), ("linger.ms", "80000")],
        &[("enable.idempotence", "false"), ("batch.size", "500")],
    ];
    for (number, settings) in settings.into_iter().enumerate() {
        let topic = format!("settings-{number}");
        topics.create(&topic, PARTITIONS).await.unwrap();
        let set =
            |table: Table, (name, value): &(&str, &str)| table.with(&format!("properties.{name}"), value);
        write_all(&settings.iter().fold(keyed(Kafka::shared(), &topic, "at-least-once"), set)).await;
        assert_once_in_order(&topics, &topic, 5_000).await;
    }
}

#[tokio::test]
async fn records_are_sent_without_a_flush() {
    let topics = Kafka::shared().topics().await.unwrap();
    for acks in ["all", "0"] {
        let topic = format!("unflushed-{acks}");
        topics.create(&topic, PARTITIONS).await.unwrap();
        // This waits until the partitions have a leader: nothing repeats a batch that is not acknowledged.
        assert!(topics.values(&topic).await.unwrap().is_empty());
        let table = keyed(Kafka::shared(), &topic, "none").with("properties.acks", acks);
        let mut writer = table.writer(schema(), 0).await.unwrap();
        write(writer.as_mut(), 0..100).await.unwrap();
        wait_for("the records", async || topics.values(&topic).await.unwrap().len() >= 100).await;
        assert_once_in_order(&topics, &topic, 100).await;
    }
}

#[tokio::test]
async fn batches_shrink_to_what_the_topic_takes() {
    let topics = Kafka::shared().topics().await.unwrap();
    for guarantee in ["at-least-once", "exactly-once"] {
        let topic = format!("narrow-{guarantee}");
        let narrow = NewTopic::new(&topic, PARTITIONS, 1).unwrap().with_config("max.message.bytes", "1000");
        topics.kafka.admin().create_topics([narrow], Default::default()).await.unwrap();
        let listed = async || topics.kafka.admin().list_topics(Default::default()).await.unwrap();
        wait_for("the topic", async || listed().await.contains(&topic)).await;
        let table = keyed(Kafka::shared(), &topic, guarantee);
        write_all(&table).await;
        assert_once_in_order(&topics, &topic, 5_000).await;

        let wide = "x".repeat(2_000);
        let mut writer = table.writer(schema(), 1).await.unwrap();
        writer.write(batch(&[(1, &wide)], None)).await.unwrap();
        let error = writer.prepare(CheckpointId(1)).await.unwrap_err().chain();
        assert!(error.contains("MessageTooLarge"), "{error}");
        let table = table.with("properties.max.request.size", "1500").with("properties.batch.size", "1000");
        let mut writer = table.writer(schema(), 2).await.unwrap();
        let error = writer.write(batch(&[(1, &wide)], None)).await.unwrap_err().to_string();
        assert!(error.contains("too large for `properties.max.request.size`"), "{error}");
    }
}

/// One test, because each would need a broker of its own.
#[tokio::test]
async fn records_outlast_a_stalled_broker_a_dead_one_and_an_old_protocol() {
    let kafka = Kafka::start(&[]).unwrap();
    outlast_faults(&kafka).await;
    use_transaction_protocol_v1(&kafka).await;
}

async fn outlast_faults(kafka: &Kafka) {
    kafka.topics().await.unwrap().create("faults", PARTITIONS).await.unwrap();
    // Requests time out while the broker stalls, so it finds them twice when it goes on.
    let table = keyed(kafka, "faults", "at-least-once")
        .with("properties.buffer.memory", "50000")
        .with("properties.request.timeout.ms", "2000")
        .with("properties.delivery.timeout.ms", "300000")
        .with("properties.max.block.ms", "3000");
    let mut writer = table.writer(schema(), 0).await.unwrap();
    write(writer.as_mut(), 0..1_000).await.unwrap();
    writer.prepare(CheckpointId(1)).await.unwrap();

    kafka.signal(libc::SIGSTOP).unwrap();
    let mut end = 1_000;
    let error = loop {
        match write(writer.as_mut(), end..end + 1_000).await {
            Ok(()) => end += 1_000,
            Err(error) => break error.chain(),
        }
        assert!(end < 10_000, "the buffer has no limit");
    };
    assert!(error.contains("`properties.max.block.ms`"), "{error}");
    kafka.signal(libc::SIGCONT).unwrap();
    writer.prepare(CheckpointId(2)).await.unwrap();

    kafka.kill().unwrap();
    write(writer.as_mut(), end..end + 1_000).await.unwrap();
    kafka.restart().unwrap();
    writer.finish().await.unwrap();
    assert_once_in_order(&kafka.topics().await.unwrap(), "faults", end + 1_000).await;
}

async fn use_transaction_protocol_v1(kafka: &Kafka) {
    let topics = kafka.topics().await.unwrap();
    topics.create("v1", PARTITIONS).await.unwrap();
    let downgrade = vec![FeatureUpdateKey::safe_downgrade("transaction.version", 1)];
    topics.kafka.admin().update_features(downgrade, Default::default()).await.unwrap();
    let probe = async || topics.kafka.producer().build_transactional("probe").await.unwrap();
    wait_for("the downgrade", async || !probe().await.transaction_version().is_v2()).await;

    let table = keyed(kafka, "v1", "exactly-once");
    let mut writer = table.writer(schema(), 0).await.unwrap();
    for checkpoint in 0..2 {
        write(writer.as_mut(), checkpoint * 100..checkpoint * 100 + 100).await.unwrap();
        let prepared = writer.prepare(CheckpointId(checkpoint as u64)).await.unwrap();
        assert_eq!(table.commit(&Vec::from_iter(prepared)).await.unwrap(), 100);
    }
    write(writer.as_mut(), 200..300).await.unwrap();
    let sent = async || topics.read_all("v1", IsolationLevel::ReadUncommitted).await.unwrap().len();
    wait_for("the open transaction", async || sent().await == 300).await;
    writer.abort().await;
    wait_for("the abort", async || topics.open_transactions("v1").await.unwrap().is_empty()).await;
    assert_once_in_order(&topics, "v1", 200).await;
}
