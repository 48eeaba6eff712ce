//! Tests schedules that wait for a topic.

use std::fs;

use thalweg::Client;
use thalweg_graph::{Options, options::CATALOG_KEY_FILE};
use thalweg_integration::{
    binary::binary,
    kafka::Kafka,
    processes::{Cluster, ClusterConfig},
    schedule_commands::{DAY, NOTHING, add, add_waiting, wait_for_runs},
};

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_run_waits_until_every_partition_of_a_topic_has_passed_its_time() {
    let kafka = Kafka::shared();
    let topics = kafka.topics().await.unwrap();
    topics.create("awaited", 2).await.unwrap();
    topics.write("awaited", &[(0, None, Some("1"))]).await.unwrap();
    let cluster = Cluster::start(ClusterConfig::new(binary(), 1, 1)).await.unwrap();
    let script = |topic: &str| {
        format!(
            "CREATE TABLE events (n INT) WITH ('connector' = 'kafka', 'topic' = '{topic}', 'format' = 'csv',
             'properties.bootstrap.servers' = '{}', 'scan.startup.mode' = 'earliest-offset'); {NOTHING}",
            kafka.bootstrap
        )
    };
    let refused = add_waiting(&cluster, "typo", &script("awaitd"), "--when-topic", "events").unwrap_err();
    assert!(refused.contains("did you mean `awaited`?"), "{refused}");

    add_waiting(&cluster, "past", &script("awaited"), "--when-topic", "events").unwrap();
    let reason =
        format!("partition 1 of topic `awaited` has no record at or after {DAY} 00:00:00 UTC (1 of 2");
    wait_for_runs(&cluster, "past", &reason, 1).await;
    topics.write("awaited", &[(1, None, Some("2"))]).await.unwrap();
    wait_for_runs(&cluster, "past", "FINISHED", 1).await;

    let flags = ["--every", "1 s", "--overlap", "queue", "--when-topic", "events"];
    add(&cluster, "present", &script("awaited"), &flags).unwrap();
    wait_for_runs(&cluster, "present", "(2 of 2 partitions behind)", 1).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_leader_logs_in_to_a_topic_with_the_secret_of_a_lasting_table() {
    let kafka = Kafka::shared();
    let topics = kafka.topics().await.unwrap();
    topics.create("guarded", 1).await.unwrap();
    topics.write("guarded", &[(0, None, Some("1"))]).await.unwrap();
    let key = tempfile::NamedTempFile::new().unwrap();
    fs::write(key.path(), "a key that only the cluster has").unwrap();
    let mut config = ClusterConfig::new(binary(), 1, 1);
    config.options.0.insert(CATALOG_KEY_FILE.name.to_owned(), key.path().display().to_string());
    let cluster = Cluster::start(config).await.unwrap();
    let mut client = Client::remote(&cluster.address, Options::default()).await.unwrap();
    for (name, password) in [("good", "alice-secret"), ("bad", "hunter2")] {
        let create = format!(
            r#"USE CATALOG thalweg;
            CREATE TABLE {name} (n INT) WITH ('connector' = 'kafka', 'topic' = 'guarded', 'format' = 'csv',
              'properties.bootstrap.servers' = '{}', 'scan.startup.mode' = 'earliest-offset',
              'properties.security.protocol' = 'SASL_PLAINTEXT',
              'properties.sasl.jaas.config' = 'PlainLoginModule required username="alice" password="{password}";');"#,
            kafka.sasl
        );
        client.sql(&create).await.unwrap();
    }
    let wait_for = |name: &str| {
        add_waiting(&cluster, name, NOTHING, "--when-topic", &format!("thalweg.`default`.{name}"))
    };

    let refused = wait_for("bad").unwrap_err();
    assert!(refused.contains("check the login"), "{refused}");
    wait_for("good").unwrap();
    let shown = refused + &wait_for_runs(&cluster, "good", "FINISHED", 1).await + &cluster.logs();
    assert!(!shown.contains("alice-secret") && !shown.contains("hunter2"), "{shown}");
}
