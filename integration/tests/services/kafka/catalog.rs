//! Tests that the encrypted secret of a lasting table logs in to Kafka, on every path that connects.

use thalweg_integration::{catalog::session_after, expect::text, kafka::Kafka};

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_lasting_table_logs_in_to_kafka() {
    let kafka = Kafka::shared();
    kafka.topics().await.unwrap().create("lasting", 1).await.unwrap();
    let (mut client, _folder) = session_after(&format!(
        r#"CREATE TABLE lasting (n INT) WITH ('connector' = 'kafka', 'topic' = 'lasting', 'format' = 'json',
           'properties.bootstrap.servers' = '{}', 'scan.startup.mode' = 'earliest-offset',
           'scan.bounded.mode' = 'latest-offset', 'sink.delivery-guarantee' = 'exactly-once',
           'sink.transactional-id-prefix' = 'lasting', 'properties.security.protocol' = 'SASL_PLAINTEXT',
           'properties.sasl.jaas.config' = 'PlainLoginModule required username="alice" password="alice-secret";');"#,
        kafka.sasl
    ))
    .await;
    client.sql("INSERT INTO lasting VALUES (7)").await.unwrap();
    for mode in ["BATCH", "STREAMING"] {
        let rows =
            client.sql(&format!("SET 'execution.runtime-mode' = '{mode}'; SELECT n FROM lasting")).await;
        assert_eq!(text(&rows.unwrap()), "7", "{mode}");
    }
}
