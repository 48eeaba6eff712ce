//! A server or a change that would make the changelog wrong gets one error that says what to ask for.

use std::{
    fs::{self, File},
    os::unix::fs::FileExt as _,
    path::PathBuf,
};

use thalweg_integration::{
    mysql::{MySql, Product},
    postgres::Postgres,
};

use super::{Changelog, KINDS, Kind, Server};

/// Creates a table with one row, and starts a query that has emitted it.
pub async fn running(server: &Server, table: &str, more: &str) -> Changelog {
    server.create(table, "id int PRIMARY KEY, v int").await;
    server.run(&format!("INSERT INTO {table} VALUES (1, 1)")).await;
    let mut changelog = server.changes("", table, more);
    server.assert_adds_up(&mut changelog, "", table).await;
    changelog
}

#[tokio::test]
async fn a_server_that_logs_no_rows_is_refused() {
    let servers = [
        (Kind::Postgres, Box::new(Postgres::start().unwrap()) as Box<_>, "`wal_level` is `replica`"),
        (
            Kind::MariaDb,
            Box::new(MySql::start(Product::MariaDb, &[]).unwrap()) as Box<_>,
            "`binlog_format` is MIXED",
        ),
        (
            Kind::MariaDb,
            Box::new(MySql::start(Product::MariaDb, &["skip-log-bin"]).unwrap()) as Box<_>,
            "`log_bin` is OFF",
        ),
    ];
    for (kind, database, expected) in servers {
        let server = Server { kind, database };
        server.create("t", "id int").await;
        server.changes("id INT", "t", "").fails_with(&[expected, "ask the administrator"]).await;
    }
}

#[tokio::test]
async fn a_damaged_binlog_fails_the_job() {
    for server in [Kind::MySqlWithoutGtids, Kind::MariaDb].map(Server::start) {
        server.create("t", "v varchar(20)").await;
        server.run("INSERT INTO t VALUES (REVERSE('tcatni'))").await;
        let files = server.run("SHOW BINARY LOGS").await;
        let name = files.lines().last().unwrap().split(',').next().unwrap();
        let path = PathBuf::from(server.run("SELECT @@log_bin_basename").await).with_file_name(name);
        let offset = fs::read(&path).unwrap().windows(6).position(|bytes| bytes == b"intact").unwrap();
        File::options().write(true).open(&path).unwrap().write_all_at(b"broken", offset as u64).unwrap();
        let changelog = server.changes("", "t", ", 'scan.startup.mode' = 'earliest-offset'");
        changelog.fails_with(&[name, "does not match its checksum"]).await;
    }
}

#[tokio::test]
async fn a_user_without_the_right_to_replicate_is_told_the_grant() {
    for server in [Kind::Postgres, Kind::MySql, Kind::MariaDb].map(Server::shared) {
        server.create("guarded", "id int PRIMARY KEY").await;
        let (password, expected) = match server.kind {
            Kind::Postgres => ("PASSWORD", r#"ALTER ROLE "bob" REPLICATION"#),
            _ => ("IDENTIFIED BY", "GRANT REPLICATION SLAVE"),
        };
        server.run(&format!("CREATE USER bob {password} 'bob-secret'; GRANT SELECT ON guarded TO bob")).await;
        let script =
            server.captured("t", "id INT", "guarded", "").replace("alice", "bob") + "SELECT * FROM t";
        Changelog::start(&script).fails_with(&[expected]).await;
    }
}

#[tokio::test]
async fn a_table_that_loses_rows_without_logging_them_fails_the_job() {
    for server in KINDS.map(Server::shared) {
        let swap = match server.kind {
            Kind::Postgres => "ALTER TABLE swapped RENAME TO former; CREATE TABLE swapped (LIKE former)",
            _ => "CREATE TABLE copy LIKE swapped; RENAME TABLE swapped TO former, copy TO swapped",
        };
        for (table, change, expected) in [
            ("emptied", "TRUNCATE TABLE emptied", "`TRUNCATE`"),
            ("dropped", "DROP TABLE dropped", "was dropped"),
            ("swapped", swap, "online schema change"),
        ] {
            let changelog = running(server, table, "").await;
            server.run(change).await;
            changelog.fails_with(&[table, expected, "on-data-loss"]).await;
        }
    }
}

#[tokio::test]
async fn a_detached_partition_fails_the_job() {
    let server = Server::shared(Kind::Postgres);
    server
        .run(
            "CREATE TABLE days (id int) PARTITION BY LIST (id); CREATE TABLE day PARTITION OF days DEFAULT;
             ALTER TABLE day REPLICA IDENTITY FULL; INSERT INTO days VALUES (1)",
        )
        .await;
    let mut changelog = server.changes("", "days", "");
    changelog.becomes(&[r#"{"id":1}"#]).await;
    server.run("ALTER TABLE days DETACH PARTITION day").await;
    changelog.fails_with(&["days", "with a partition"]).await;
}

#[tokio::test]
async fn a_partition_that_brings_its_rows_fails_the_job() {
    let server = Server::shared(Kind::Postgres);
    for (table, between) in [("months", "COMMIT; BEGIN;"), ("years", "")] {
        let partition = |number: u32, before: &str, after: &str| {
            format!(
                "BEGIN; CREATE TABLE {table}_{number} (id int); ALTER TABLE {table}_{number} REPLICA IDENTITY FULL;
                 {before} {between} ALTER TABLE {table} ATTACH PARTITION {table}_{number} FOR VALUES IN ({number});
                 {after} COMMIT"
            )
        };
        let insert = |number: u32| format!("INSERT INTO {table}_{number} VALUES ({number});");
        server.run(&format!("CREATE TABLE {table} (id int) PARTITION BY LIST (id)")).await;
        server.run(&partition(1, &insert(1), "")).await;
        let mut changelog = server.changes("", table, "");
        changelog.becomes(&[r#"{"id":1}"#]).await;
        server.run(&partition(2, "", &insert(2))).await;
        changelog.becomes(&[r#"{"id":1}"#, r#"{"id":2}"#]).await;
        server.run(&partition(3, &insert(3), "")).await;
        changelog.fails_with(&[table, "attached with rows"]).await;
    }
}

#[tokio::test]
async fn values_that_alter_table_converts_fail_the_job() {
    for (kind, table, change) in [
        (Kind::Postgres, "doubled", "ALTER v TYPE int USING v * 2"),
        (Kind::Postgres, "in_cents", "ALTER v TYPE bigint USING v * 100"),
        (Kind::Postgres, "renumbered", "ALTER id TYPE bigint USING id + 1"),
        (Kind::Postgres, "extended", "ALTER v TYPE int USING -v, ADD w int"),
        (Kind::Postgres, "narrowed", "ALTER v TYPE smallint"),
        (Kind::Postgres, "renewed", "DROP v, ADD v int DEFAULT 7"),
        (Kind::MySql, "narrowed", "MODIFY v tinyint"),
        (Kind::MariaDb, "narrowed", "CHANGE v v float"),
    ] {
        let server = Server::shared(kind);
        let changelog = running(server, table, "").await;
        server.run(&format!("ALTER TABLE {table} {change}")).await;
        changelog.fails_with(&[table, "start the job without state"]).await;
    }
}

#[tokio::test]
async fn a_renamed_value_of_an_enum_fails_the_job() {
    let server = Server::shared(Kind::Postgres);
    server.run("CREATE TYPE humour AS ENUM ('sad')").await;
    server.create("moods", "id int PRIMARY KEY, v humour").await;
    let mut changelog = server.changes("", "moods", "");
    server.run("INSERT INTO moods VALUES (1, 'sad')").await;
    server.assert_adds_up(&mut changelog, "", "moods").await;
    server.run("ALTER TYPE humour ADD VALUE 'glad' BEFORE 'sad'").await;
    server.run("INSERT INTO moods VALUES (2, 'glad')").await;
    server.assert_adds_up(&mut changelog, "", "moods").await;
    server.run("ALTER TYPE humour RENAME VALUE 'sad' TO 'calm'").await;
    changelog.fails_with(&["moods", "renamed value"]).await;
}

#[tokio::test]
async fn a_cascade_is_refused_unless_the_server_logs_it() {
    for server in [Kind::MySql, Kind::MariaDb].map(Server::shared) {
        server.create("parent", "id int PRIMARY KEY").await;
        server.run("INSERT INTO parent VALUES (1)").await;
        let mut changelog = running(server, "child", "").await;
        server.run("ALTER TABLE child ADD FOREIGN KEY (v) REFERENCES parent (id) ON DELETE CASCADE").await;
        if server.kind == Kind::MySql {
            server.run("DELETE FROM parent").await;
            changelog.becomes(&[]).await;
        } else {
            changelog.fails_with(&["foreign key", "on-data-loss"]).await;
            server.changes("", "child", "").fails_with(&["foreign key", "on-data-loss"]).await;
        }
    }
}

#[tokio::test]
async fn a_job_may_go_on_after_an_online_schema_change() {
    let server = Server::shared(Kind::MySql);
    let mut changelog = running(server, "online", ", 'on-data-loss' = 'warn'").await;
    server
        .run(
            "CREATE TABLE ghost (w int, v int, id int PRIMARY KEY); INSERT INTO ghost SELECT 7, v, id FROM online;
             RENAME TABLE online TO retired, ghost TO online; UPDATE online SET v = 5",
        )
        .await;
    changelog.becomes(&[r#"{"id":1,"v":5}"#]).await;
}

#[tokio::test]
async fn a_session_that_logs_no_whole_rows_fails_the_job() {
    // A logged statement fails all jobs of its server.
    for server in &[Kind::MySql, Kind::MariaDb].map(Server::start) {
        for (table, before, after, expected) in [
            ("minimal", "SET binlog_row_image = MINIMAL", "", "`binlog_row_image` = FULL"),
            ("statements", "SET binlog_format = STATEMENT", "", "STATEMENT or MIXED"),
            ("prepared", "XA START 'x'", "XA END 'x'; XA PREPARE 'x'; XA ROLLBACK 'x'", "XA transaction"),
        ] {
            let changelog = running(server, table, "").await;
            server.run(&format!("{before}; UPDATE {table} SET v = 2; {after}")).await;
            changelog.fails_with(&[table, expected]).await;
        }
        let changelog = running(server, "viewed", "").await;
        server
            .run("CREATE VIEW w AS SELECT * FROM viewed; SET binlog_format = STATEMENT; UPDATE w SET v = 2")
            .await;
        changelog.fails_with(&["viewed", "STATEMENT or MIXED"]).await;
    }
}

#[tokio::test]
async fn statements_may_be_logged_only_for_tables_without_triggers() {
    // With GTIDs, MySQL itself refuses the last statement.
    for server in &[Kind::MySqlWithoutGtids, Kind::MariaDb].map(Server::start) {
        let database = server.run("SELECT DATABASE()").await;
        let option = format!(", 'tables-without-triggers' = 'other.t, {database}.checksums'");
        let mut changelog = running(server, "audit", &option).await;
        server
            .run(
                "CREATE TABLE checksums (id int); CREATE TABLE cache (id int) ENGINE = MEMORY;
                 INSERT INTO cache VALUES (1);
                 CREATE TRIGGER counted AFTER DELETE ON cache FOR EACH ROW UPDATE audit SET v = v + 1;
                 SET binlog_format = STATEMENT; REPLACE INTO checksums SELECT COUNT(*) FROM audit;
                 SET binlog_format = ROW; UPDATE audit SET v = 2",
            )
            .await;
        server.assert_adds_up(&mut changelog, "", "audit").await;
        server.run(&format!("SET binlog_format = STATEMENT; DELETE FROM `{database}`.`cache`")).await;
        changelog.fails_with(&["audit", "through a trigger", "`tables-without-triggers`"]).await;
    }
}

#[tokio::test]
async fn an_expired_binlog_is_named() {
    let server = Server::shared(Kind::MySqlWithoutGtids);
    server.create("expired", "id int").await;
    let start =
        ", 'scan.startup.mode' = 'specific-offset', 'scan.startup.specific-offset.file' = 'binlog.000000',
                 'scan.startup.specific-offset.pos' = '4'";
    server.changes("id INT", "expired", start).fails_with(&["binlog_expire_logs_seconds"]).await;
}

#[tokio::test]
async fn postgres_needs_old_rows_and_a_free_slot() {
    let server = Server::shared(Kind::Postgres);
    server.run("CREATE TABLE plain (id int PRIMARY KEY)").await;
    server.changes("", "plain", "").fails_with(&["ALTER TABLE plain REPLICA IDENTITY FULL", "upsert"]).await;
    let unpublished = ", 'changelog-mode' = 'upsert', 'debezium.publication.autocreate.mode' = 'disabled'";
    server
        .changes("", "plain", unpublished)
        .fails_with(&["`disabled`", "ask the administrator to run"])
        .await;
    let slot = ", 'slot.name' = 'busy', 'connection.max-retry-timeout' = '10 s'";
    let _first = running(server, "contested", slot).await;
    server.changes("", "contested", slot).fails_with(&["slot `busy` is in use", "`slot.name`"]).await;
}

#[tokio::test]
async fn upserts_need_a_key_that_no_two_rows_share() {
    let server = Server::shared(Kind::Postgres);
    server.create("same_1", "id int PRIMARY KEY").await;
    server.create("same_2", "id int PRIMARY KEY").await;
    server.create("deferred", "id int PRIMARY KEY DEFERRABLE").await;
    server.create("precise", "id numeric PRIMARY KEY").await;
    server.create("timed", "id timestamp PRIMARY KEY").await;
    for (table, key, expected) in [
        ("same_[12]", "INT", "would replace each other"),
        ("deferred", "INT", "is deferrable"),
        ("precise", "DECIMAL(38, 18)", "declare it STRING"),
        ("timed", "TIMESTAMP(3)", "declare it STRING"),
    ] {
        let columns = format!("id {key} PRIMARY KEY NOT ENFORCED");
        server.changes(&columns, table, ", 'changelog-mode' = 'upsert'").fails_with(&[expected]).await;
    }
}
