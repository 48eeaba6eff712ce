//! Tests that the encrypted secrets of lasting tables open a real PostgreSQL and a real Kafka, on every path
//! that connects to them.

use tempfile::TempDir;
use thalweg::Client;
use thalweg_graph::{
    Options,
    options::{CATALOG_DIR, CLUSTER_SECRET},
};
use thalweg_integration::{expect::text, kafka::Kafka, postgres::Postgres};

/// Runs `ddl` for the lasting catalog, and returns another session that has only read it.
async fn session_after(ddl: &str) -> (Client, TempDir) {
    let folder = tempfile::tempdir().unwrap();
    let options = Options::from_iter([
        (CATALOG_DIR.name, folder.path().to_str().unwrap()),
        (CLUSTER_SECRET.name, "the secret of this test"),
    ]);
    let mut first = Client::embedded(options.clone()).await.unwrap();
    first.sql(&format!("USE CATALOG thalweg; {ddl}")).await.unwrap();
    let stored = std::fs::read_to_string(folder.path().join("thalweg/catalog.json")).unwrap();
    assert!(!stored.contains("alice-secret"), "{stored}");
    (Client::embedded(options).await.unwrap(), folder)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_lasting_table_logs_in_to_postgres() {
    let postgres = Postgres::shared();
    postgres
        .sql("DROP TABLE IF EXISTS lasting; CREATE TABLE lasting (id int PRIMARY KEY, n int)")
        .await
        .unwrap();
    let (mut client, _folder) = session_after(&format!(
        "CREATE TABLE lasting (id INT, n INT) WITH ('connector' = 'jdbc', 'url' = 'jdbc:postgresql://{}/shop',
           'table-name' = 'lasting', 'username' = 'alice', 'password' = 'alice-secret');",
        postgres.server
    ))
    .await;
    client
        .sql("INSERT INTO lasting VALUES (1, 10), (2, 20); DELETE FROM lasting WHERE id = 2")
        .await
        .unwrap();
    assert_eq!(text(&client.sql("SELECT n FROM lasting").await.unwrap()), "10");
    let explained = text(&client.sql("EXPLAIN INSERT INTO lasting SELECT * FROM lasting").await.unwrap());
    assert!(!explained.contains("alice-secret") && !explained.contains("sealed"), "{explained}");

    let lookup = "SET 'execution.runtime-mode' = 'STREAMING';
        CREATE TABLE ids (id INT, pt AS PROCTIME()) WITH ('connector' = 'datagen', 'fields.id.kind' = 'sequence',
          'fields.id.start' = '1', 'fields.id.end' = '2');
        SELECT n FROM ids JOIN lasting FOR SYSTEM_TIME AS OF ids.pt AS l ON ids.id = l.id";
    assert_eq!(text(&client.sql(lookup).await.unwrap()), "10");
}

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
