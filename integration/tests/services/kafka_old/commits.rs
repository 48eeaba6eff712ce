//! Tests the exactly-once sink with brokers that cannot describe transactions (2.5) and that can (3.4).

use std::{slice::from_ref, time::Duration};

use thalweg_connectors::sink::SinkWriter;
use thalweg_graph::{CheckpointId, FailureKind, table::Committable};
use thalweg_integration::kafka::Kafka;

use super::{KAFKA_2_0, KAFKA_2_5, KAFKA_3_4};
use crate::kafka::{
    sink::{batch, schema},
    table::Table,
};

/// The broker creates the topic with one partition, so any open transaction hides all later rows.
fn exactly_once(kafka: &Kafka, topic: &str) -> Table {
    Table::new(&kafka.bootstrap, topic, &["id INT", "name STRING"], &[("scan.bounded.mode", "latest-offset")])
        .with("sink.delivery-guarantee", "exactly-once")
        .with("sink.transactional-id-prefix", topic)
}

fn tables(topic: &str) -> [Table; 2] {
    [exactly_once(&KAFKA_2_5, topic), exactly_once(&KAFKA_3_4, topic)]
}

async fn prepare(writer: &mut dyn SinkWriter, id: i32) -> Committable {
    writer.write(batch(&[(id, "a")], None)).await.unwrap();
    writer.prepare(CheckpointId(1)).await.unwrap().unwrap()
}

#[tokio::test]
async fn an_id_is_reused_only_after_its_commit_which_may_be_repeated() {
    for table in tables("reused") {
        let mut writer = table.writer(schema(), 0).await.unwrap();
        let early = [prepare(writer.as_mut(), 1).await, prepare(writer.as_mut(), 2).await];
        assert!(table.rows().await.unwrap().is_empty());
        table.commit(&early).await.unwrap();
        let late = prepare(writer.as_mut(), 3).await;
        assert!(String::from_utf8_lossy(&late.0).contains("-3-0-0-0\""));
        assert_eq!(table.commit(&early).await.unwrap(), 2);
        assert_eq!(table.rows().await.unwrap(), ["1,a", "2,a"]);
        table.commit(&[late]).await.unwrap();
        assert_eq!(table.rows().await.unwrap(), ["1,a", "2,a", "3,a"]);
    }
}

#[tokio::test]
async fn a_new_attempt_aborts_the_transactions_of_an_earlier_one() {
    for table in tables("fenced") {
        let mut earlier = table.writer(schema(), 1).await.unwrap();
        prepare(earlier.as_mut(), 1).await;
        let aborted = prepare(earlier.as_mut(), 2).await;
        let mut writer = table.writer(schema(), 20).await.unwrap();
        assert!(earlier.write(batch(&[(3, "a")], None)).await.is_err());
        table.commit(&[prepare(writer.as_mut(), 4).await]).await.unwrap();
        assert_eq!(table.rows().await.unwrap(), ["4,a"]);
        assert_eq!(table.commit(from_ref(&aborted)).await.unwrap_err().kind(), FailureKind::CommitFailed);
        assert_eq!(table.with("on-data-loss", "warn").commit(&[aborted]).await.unwrap(), 0);
    }
}

#[tokio::test]
async fn a_failed_job_aborts_only_its_own_transactions() {
    for failed in tables("shared") {
        let mut other = failed.clone();
        other.job.0 += 1;
        let mut writer = other.writer(schema(), 0).await.unwrap();
        let mut failing = failed.writer(schema(), 2).await.unwrap();
        let before = prepare(writer.as_mut(), 1).await;
        prepare(failing.as_mut(), 2).await;
        let after = prepare(writer.as_mut(), 3).await;
        failed.abort().await.unwrap();
        other.commit(&[before, after]).await.unwrap();
        assert_eq!(other.rows().await.unwrap(), ["1,a", "3,a"]);
    }
}

#[tokio::test]
async fn a_job_without_state_aborts_the_transaction_of_its_killed_run() {
    let mut table = exactly_once(&KAFKA_3_4, "rerun");
    prepare(table.writer(schema(), 0).await.unwrap().as_mut(), 1).await;
    table.job.0 += 1;
    let mut writer = table.writer(schema(), 0).await.unwrap();
    table.commit(&[prepare(writer.as_mut(), 2).await]).await.unwrap();
    assert_eq!(table.rows().await.unwrap(), ["2,a"]);
}

#[tokio::test]
async fn a_new_job_lets_a_running_one_commit() {
    let running = exactly_once(&KAFKA_3_4, "running");
    let prepared = prepare(running.writer(schema(), 0).await.unwrap().as_mut(), 1).await;
    let mut new = running.clone();
    new.job.0 += 1;
    let mut opening = Box::pin(new.writer(schema(), 0));
    assert!(tokio::time::timeout(Duration::from_secs(2), &mut opening).await.is_err());
    running.commit(&[prepared]).await.unwrap();
    opening.await.unwrap();
    assert_eq!(running.rows().await.unwrap(), ["1,a"]);
}

#[tokio::test]
async fn an_older_broker_is_refused_without_a_restart() {
    let error = exactly_once(&KAFKA_2_0, "refused").writer(schema(), 0).await.err().unwrap();
    assert_eq!(error.kind(), FailureKind::Deterministic);
    assert!(error.to_string().contains("needs Kafka 2.5"), "{error}");
}
