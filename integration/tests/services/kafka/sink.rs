//! Tests the Kafka sink without transactions: keys, partitioners, upserts and flushing.

use std::sync::Arc;

use arrow::{
    array::{ArrayRef, Int32Array, Int64Array, RecordBatch, StringViewArray},
    datatypes::SchemaRef,
};
use thalweg_graph::CheckpointId;
use thalweg_integration::kafka::Kafka;

use super::table::Table;

/// Builds a batch of `(id INT, name STRING)` rows, with an optional weight column.
pub fn batch(rows: &[(i32, &str)], weights: Option<&[i64]>) -> RecordBatch {
    let ids: ArrayRef = Arc::new(Int32Array::from_iter(rows.iter().map(|(id, _)| Some(*id))));
    let names: ArrayRef = Arc::new(StringViewArray::from_iter(rows.iter().map(|(_, name)| Some(*name))));
    let mut columns = vec![("id", ids, true), ("name", names, true)];
    if let Some(weights) = weights {
        columns.push(("__weight", Arc::new(Int64Array::from(weights.to_vec())), false));
    }
    RecordBatch::try_from_iter_with_nullable(columns).unwrap()
}

/// Returns the schema of `batch` without weights.
pub fn schema() -> SchemaRef {
    batch(&[], None).schema()
}

/// Returns a JSON table `(id INT, name STRING)` on the shared broker.
pub fn table(topic: &str, options: &[(&str, &str)]) -> Table {
    Table::new(&Kafka::shared().bootstrap, topic, &["id INT", "name STRING"], options)
}

/// Creates the topic, writes `rows` through the sink, and returns each record's partition, key and value.
async fn write(table: &Table, topic: &str, partitions: i32, rows: RecordBatch) -> Vec<(i32, String, String)> {
    let topics = Kafka::shared().topics().await.unwrap();
    topics.create(topic, partitions).await.unwrap();
    let mut writer = table.writer(rows.schema(), 0).await.unwrap();
    let count = rows.num_rows();
    writer.write(rows).await.unwrap();
    let outcome = writer.finish().await.unwrap();
    assert!(outcome.committable.is_none() && (outcome.bytes_written > 0) == (count > 0));
    let text = |text: Option<&str>| text.unwrap_or("(none)").to_owned();
    let records = topics.read_all(topic, Default::default()).await.unwrap();
    records
        .iter()
        .map(|record| (record.partition, text(record.key_str()), text(record.value_str())))
        .collect()
}

#[tokio::test]
async fn key_fields_become_the_record_key() {
    let options = [("key.format", "raw"), ("key.fields", "name"), ("value.fields-include", "EXCEPT_KEY")];
    let written = write(&table("keyed", &options), "keyed", 1, batch(&[(1, "a"), (2, "b")], None)).await;
    let record = |key: &str, value: &str| (0, key.to_owned(), value.to_owned());
    assert_eq!(written, [record("a", "{\"id\":1}"), record("b", "{\"id\":2}")]);
}

#[tokio::test]
async fn keys_are_partitioned_as_by_the_java_client() {
    let options = [("key.format", "raw"), ("key.fields", "name")];
    let rows = batch(&[(1, "alpha"), (2, "beta"), (3, "gamma"), (4, "alpha")], None);
    let written = write(&table("hashed", &options), "hashed", 4, rows).await;
    let partition = |key: &str| written.iter().find(|(_, found, _)| found == key).unwrap().0;
    // (murmur2(key) & 0x7fffffff) % 4 of org.apache.kafka.common.utils.Utils.
    let expected =
        ["alpha", "beta", "gamma"].map(|key| (java_murmur2(key.as_bytes()) & 0x7fff_ffff) as i32 % 4);
    assert_eq!(["alpha", "beta", "gamma"].map(partition), expected);
}

/// An independent implementation of the hash that the Java client partitions by.
fn java_murmur2(data: &[u8]) -> u32 {
    const M: u32 = 0x5bd1_e995;
    let mut h = 0x9747_b28c ^ data.len() as u32;
    let (chunks, rest) = data.as_chunks::<4>();
    for chunk in chunks {
        let mut k = u32::from_le_bytes(*chunk).wrapping_mul(M);
        k = (k ^ (k >> 24)).wrapping_mul(M);
        h = h.wrapping_mul(M) ^ k;
    }
    for (position, byte) in rest.iter().enumerate().rev() {
        h ^= u32::from(*byte) << (8 * position);
    }
    if !rest.is_empty() {
        h = h.wrapping_mul(M);
    }
    h = (h ^ (h >> 13)).wrapping_mul(M);
    h ^ (h >> 15)
}

#[tokio::test]
async fn a_fixed_partitioner_gives_each_subtask_one_partition() {
    let rows = batch(&[(1, "a"), (2, "b"), (3, "c")], None);
    let written = write(&table("fixed", &[("sink.partitioner", "fixed")]), "fixed", 3, rows).await;
    assert!(written.iter().all(|(partition, ..)| *partition == 0), "{written:?}");
    let rows = batch(&[(1, "a"), (2, "b"), (3, "c")], None);
    let written = write(&table("robin", &[("sink.partitioner", "round-robin")]), "robin", 3, rows).await;
    assert_eq!(written.iter().map(|(partition, ..)| *partition).collect::<Vec<_>>(), [0, 1, 2]);
}

#[tokio::test]
async fn an_upsert_table_writes_the_last_row_of_each_key_and_tombstones() {
    let table = table("upserted", &[]).upsert("id");
    let rows = batch(&[(1, "new"), (1, "old"), (2, "gone"), (3, "x"), (3, "x")], Some(&[1, -1, -1, 1, -1]));
    let written = write(&table, "upserted", 1, rows).await;
    let record = |key: &str, value: &str| (0, key.to_owned(), value.to_owned());
    assert_eq!(
        written,
        [record("{\"id\":1}", "{\"id\":1,\"name\":\"new\"}"), record("{\"id\":2}", "(none)")]
    );
}

#[tokio::test]
async fn retractions_require_a_changelog_format() {
    let rows = batch(&[(1, "a"), (1, "a")], Some(&[1, -1]));
    let written = write(&table("change", &[("format", "debezium-json")]), "change", 1, rows.clone()).await;
    assert_eq!(written[0].2, r#"{"before":null,"after":{"id":1,"name":"a"},"op":"c"}"#);
    assert_eq!(written[1].2, r#"{"before":{"id":1,"name":"a"},"after":null,"op":"d"}"#);
    let mut writer = table("change", &[]).writer(rows.schema(), 0).await.unwrap();
    let error = writer.write(rows).await.unwrap_err().to_string();
    assert!(error.contains("`upsert-kafka`"), "{error}");
}

#[tokio::test]
async fn a_checkpoint_waits_until_its_rows_are_written() {
    let topics = Kafka::shared().topics().await.unwrap();
    topics.create("waits", 1).await.unwrap();
    let table =
        table("waits", &[("properties.linger.ms", "60000"), ("properties.delivery.timeout.ms", "120000")]);
    let mut writer = table.writer(schema(), 0).await.unwrap();
    writer.write(batch(&[(1, "a"), (2, "b")], None)).await.unwrap();
    assert_eq!(writer.prepare(CheckpointId(1)).await.unwrap(), None);
    assert_eq!(topics.values("waits").await.unwrap().len(), 2);
}

#[tokio::test]
async fn a_missing_topic_is_reported() {
    let error = table("nowhere", &[]).writer(schema(), 0).await.err().unwrap().to_string();
    assert!(error.contains("topic `nowhere` does not exist"), "{error}");
    assert!(error.contains("`auto.create.topics.enable` is `false`"), "{error}");
}

#[tokio::test]
async fn a_broker_that_creates_topics_creates_the_sinks() {
    let kafka = Kafka::start(&["auto.create.topics.enable=true"]).unwrap();
    let table = |topic: &str| Table::new(&kafka.bootstrap, topic, &["id INT", "name STRING"], &[]);
    for guarantee in ["none", "at-least-once", "exactly-once"] {
        let table = table(guarantee)
            .with("sink.delivery-guarantee", guarantee)
            .with("sink.transactional-id-prefix", "new");
        let mut writer = table.writer(schema(), 0).await.unwrap();
        writer.write(batch(&[(1, "a")], None)).await.unwrap();
        let committables: Vec<_> = writer.finish().await.unwrap().committable.into_iter().collect();
        table.commit(&committables).await.unwrap();
        assert_eq!(kafka.topics().await.unwrap().read(guarantee, 1).await.unwrap().len(), 1);
    }
    let unwanted = table("unwanted").with("properties.allow.auto.create.topics", "false");
    let error = unwanted.writer(schema(), 0).await.err().unwrap().to_string();
    assert!(error.contains("topic `unwanted` does not exist"), "{error}");
    let error = table("unread").rows().await.unwrap_err().to_string();
    assert!(error.contains("topic `unread` does not exist"), "{error}");
}
