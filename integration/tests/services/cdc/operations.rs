//! The end of replication slots, and `thalweg doctor`.

use thalweg::Client;
use thalweg_graph::Options;
use thalweg_integration::{
    binary::binary,
    expect::{assert_contains, text},
    wait,
};
use tokio::process::Command;

use super::{Kind, Server, submit};

#[tokio::test(flavor = "multi_thread")]
async fn a_slot_ends_with_its_job_unless_a_restore_can_use_it() {
    let server = Server::start(Kind::Postgres);
    server.create("t", "id int PRIMARY KEY").await;
    let folder = tempfile::tempdir().unwrap();
    let mut client = Client::embedded(Options::default()).await.unwrap();
    let script = format!(
        "SET 'execution.checkpointing.interval' = '200 ms'; SET 'execution.checkpointing.dir' = 'file://{0}/c';
         SET 'execution.checkpointing.savepoint-dir' = 'file://{0}/s'; {1}
         CREATE TABLE nowhere (id INT) WITH ('connector' = 'blackhole')",
        folder.path().display(),
        server.captured("t", "", "t", "")
    );
    client.sql(&script).await.unwrap();
    let slots = "SELECT slot_name FROM pg_replication_slots";
    // Only a checkpoint moves a slot past a change.
    let start = async |client: &mut Client| {
        let job = submit(client, "INSERT INTO nowhere SELECT * FROM t").await;
        let is_active = async || Ok(!server.run(&format!("{slots} WHERE active")).await.is_empty());
        wait::until("the slot", is_active).await.unwrap();
        let end = server.run("UPDATE t SET id = id; ANALYZE t; SELECT pg_current_wal_insert_lsn()").await;
        let passed = format!("{slots} WHERE confirmed_flush_lsn >= '{end}'");
        wait::until("a checkpoint", async || Ok(!server.run(&passed).await.is_empty())).await.unwrap();
        let has_checkpoint = async || {
            Ok(client.jobs().why(job).await?.findings.iter().any(|it| it.cause.contains("newest checkpoint")))
        };
        wait::until("a checkpoint", has_checkpoint).await.unwrap();
        job
    };
    let cancel = async |client: &Client, job| {
        client.jobs().cancel(job).await.unwrap();
        client.wait(job).await.unwrap_err();
    };

    let job = start(&mut client).await;
    let savepoint = text(&client.sql(&format!("STOP JOB '{job}' WITH SAVEPOINT")).await.unwrap());
    assert_contains(&server.run(slots).await, &[&job.to_string()]);
    client.sql(&format!("SET 'execution.state-recovery.path' = '{savepoint}'")).await.unwrap();
    let job = start(&mut client).await;
    cancel(&client, job).await;
    assert_eq!(server.run(slots).await, "");

    let retain = "RESET 'execution.state-recovery.path';
                  SET 'execution.checkpointing.externalized-checkpoint-retention' = 'RETAIN_ON_CANCELLATION'";
    client.sql(retain).await.unwrap();
    let job = start(&mut client).await;
    cancel(&client, job).await;
    let name = server.run(slots).await;
    assert_contains(&name, &[&job.to_string()]);
    client.sql(&format!("CALL system.drop_replication_slot('t', '{name}')")).await.unwrap();
    assert_eq!(server.run(slots).await, "");
}

#[tokio::test]
async fn the_doctor_says_what_to_ask_for_and_leaves_nothing_behind() {
    for (kind, password, expected) in [
        (Kind::Postgres, "REPLICATION PASSWORD", "ask the administrator to run `CREATE PUBLICATION"),
        (Kind::MariaDb, "IDENTIFIED BY", "GRANT REPLICATION SLAVE"),
    ] {
        let server = Server::start(kind);
        server.create("t", "id int PRIMARY KEY").await;
        server.run(&format!("CREATE USER bob {password} 'bob-secret'; GRANT SELECT ON t TO bob")).await;
        let script = tempfile::NamedTempFile::new().unwrap();
        let allowed = server.captured("allowed", "", "t", "");
        let denied = server.captured("denied", "id INT", "t", "").replace("alice", "bob");
        server.create("keyless", "id int").await;
        let lake = tempfile::tempdir().unwrap();
        let sync = format!(
            "{} CREATE CATALOG lake WITH ('type' = 'iceberg', 'catalog-type' = 'hadoop', 'warehouse' = '{}');
             CALL system.sync_database('allowed', 'lake.shop'); CALL system.sync_database('whole', 'lake.shop');",
            server.captured("whole", "", "t|keyless", ""),
            lake.path().display()
        );
        std::fs::write(&script, format!("{allowed} {denied} {sync} SELECT * FROM allowed")).unwrap();
        let mut command = Command::from(binary().command());
        let output = command.args(["doctor", "--cdc"]).arg(script.path()).output().await.unwrap();
        assert_contains(
            &String::from_utf8_lossy(&output.stdout),
            &["ok    allowed", "FAIL  denied", expected, "has no primary key"],
        );
        assert!(!output.status.success());
        assert!(!lake.path().join("shop").exists());
        if kind == Kind::Postgres {
            let left =
                "SELECT pubname FROM pg_publication UNION ALL SELECT slot_name FROM pg_replication_slots";
            assert_eq!(server.run(left).await, "");
        }
    }
}
