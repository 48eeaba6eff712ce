//! Tests transactions on a broker that expires transactional ids and compacts topics within seconds.

use std::time::{Duration, Instant};

use thalweg_connectors::sink::SinkWriter;
use thalweg_graph::{CheckpointId, table::Committable};
use thalweg_integration::kafka::Kafka;

use super::{
    sink::{batch, schema},
    table::{TIMEOUT, Table},
};

const POLL_INTERVAL: Duration = Duration::from_millis(100);

const FORGETFUL: [&str; 6] = [
    "transactional.id.expiration.ms=4000",
    "transaction.remove.expired.transaction.cleanup.interval.ms=200",
    "log.cleanup.policy=compact",
    "log.roll.ms=1",
    "log.cleaner.backoff.ms=200",
    "log.cleaner.min.cleanable.ratio=0",
];

async fn prepare(writer: &mut dyn SinkWriter, id: i32, name: &str) -> Committable {
    writer.write(batch(&[(id, name)], None)).await.unwrap();
    writer.prepare(CheckpointId(1)).await.unwrap().unwrap()
}

async fn wait_for(description: &str, is_done: impl AsyncFn() -> bool) {
    let deadline = Instant::now() + TIMEOUT;
    while !is_done().await {
        assert!(Instant::now() < deadline, "timed out waiting for {description}");
        tokio::time::sleep(POLL_INTERVAL).await;
    }
}

#[tokio::test]
async fn writers_and_restores_outlive_expired_ids_and_compacted_records() {
    let kafka = Kafka::start(&FORGETFUL).unwrap();
    let topics = kafka.topics().await.unwrap();
    topics.create("t", 1).await.unwrap();
    let options = [
        ("sink.delivery-guarantee", "exactly-once"),
        ("sink.transactional-id-prefix", "t"),
        ("key.format", "json"),
        ("key.fields", "id"),
    ];
    let table = Table::new(&kafka.bootstrap, "t", &["id INT", "name STRING"], &options);
    let mut writer = table.writer(schema(), 0).await.unwrap();
    // Two open transactions leave the writer with a spare producer.
    let early = [prepare(writer.as_mut(), 1, "replaced").await, prepare(writer.as_mut(), 2, "b").await];
    table.commit(&early).await.unwrap();
    table.commit(&[prepare(writer.as_mut(), 1, "a").await]).await.unwrap();
    let have_expired = async || {
        let listed = topics.kafka.admin().list_transactions(Default::default()).await.unwrap();
        listed.into_values().all(|ids| ids.unwrap().is_empty())
    };
    wait_for("the expiry", have_expired).await;

    table.commit(&[prepare(writer.as_mut(), 3, "c").await]).await.unwrap();
    let kept = [r#"{"id":1,"name":"a"}"#, r#"{"id":2,"name":"b"}"#, r#"{"id":3,"name":"c"}"#];
    wait_for("the compaction", async || topics.values("t").await.unwrap() == kept).await;
    assert_eq!(table.commit(&early[1..]).await.unwrap(), 1, "its record shows the commit");
    let error = table.commit(&early).await.unwrap_err().to_string();
    assert!(error.starts_with("cannot tell whether the 1 rows"), "{error}");
    let trusting = table.with("sink.restore.unknown-transactions", "assume-committed");
    assert_eq!(trusting.commit(&early).await.unwrap(), 2);
}
