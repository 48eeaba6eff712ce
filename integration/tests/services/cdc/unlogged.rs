//! A change of rows that leaves no trace among the log's rows fails the job, and a harmless one like it does not.

use thalweg_integration::wait;

use super::{Changelog, Kind, Server, errors::running};

fn partition(table: &str, id: u32) -> String {
    format!(
        "BEGIN; CREATE TABLE {table}_{id} PARTITION OF {table} FOR VALUES IN ({id});
         ALTER TABLE {table}_{id} REPLICA IDENTITY FULL; INSERT INTO {table} VALUES ({id}); COMMIT"
    )
}

#[tokio::test]
async fn a_truncated_partition_fails_the_job_and_a_vacuumed_one_does_not() {
    let server = Server::shared(Kind::Postgres);
    for (table, loss) in
        [("weeks", "TRUNCATE weeks_1"), ("hours", "TRUNCATE hours_3"), ("ages", "DROP TABLE ages_3")]
    {
        server.run(&format!("CREATE TABLE {table} (id int) PARTITION BY LIST (id)")).await;
        server.run(&partition(table, 1)).await;
        let mut changelog = server.changes("", table, "");
        server.assert_adds_up(&mut changelog, "", table).await;
        server.run(&format!("VACUUM FULL {table}_1")).await;
        for change in [partition(table, 2), format!("DELETE FROM {table} WHERE id = 2")] {
            server.run(&change).await;
            server.assert_adds_up(&mut changelog, "", table).await;
        }
        changelog.miss(server, &[&partition(table, 3), loss]).await;
        changelog.fails_with(&[table, "`TRUNCATE` or with a partition"]).await;
    }
}

#[tokio::test]
async fn a_publication_that_has_left_out_changes_fails_the_job() {
    let server = Server::start(Kind::Postgres);
    for (table, before, after) in [
        ("inserts", "SET (publish = 'insert')", "SET (publish = 'insert, update, delete, truncate')"),
        ("filtered", "SET TABLE filtered WHERE (v > 5)", "SET TABLE filtered"),
        ("readded", "DROP TABLE readded", "ADD TABLE readded"),
    ] {
        let mut changelog = running(&server, table, "").await;
        server.create(&format!("beside_{table}"), "id int").await;
        server
            .run(&format!("ALTER PUBLICATION thalweg ADD TABLE beside_{table}; UPDATE {table} SET v = 2"))
            .await;
        server.assert_adds_up(&mut changelog, "", table).await;
        let [before, after] = [before, after].map(|change| format!("ALTER PUBLICATION thalweg {change}"));
        changelog.miss(&server, &[&before, &format!("UPDATE {table} SET v = 3"), &after]).await;
        changelog.fails_with(&[table, "not published"]).await;
    }
}

#[tokio::test]
async fn a_job_that_may_lose_data_reads_the_table_that_has_replaced_its_own() {
    let server = Server::start(Kind::Postgres);
    server.create("t", "id int PRIMARY KEY").await;
    server.create("ghost", "id int PRIMARY KEY").await;
    server
        .run("CREATE TABLE copy (id int PRIMARY KEY); INSERT INTO t VALUES (1); INSERT INTO ghost VALUES (1)")
        .await;
    let folder = tempfile::tempdir().unwrap();
    let _job = Changelog::start(&format!(
        "SET 'execution.checkpointing.interval' = '200 ms'; SET 'execution.checkpointing.dir' = 'file://{}';
         {} {} INSERT INTO copy SELECT * FROM t",
        folder.path().display(),
        server.captured("t", "", "t", ", 'on-data-loss' = 'warn'"),
        server.scanned("copy", "", "copy", "")
    ));
    let is = async |sql: &str, expected: &str| Ok(server.run(sql).await == expected);
    wait::until("the snapshot", async || is("SELECT sum(id) FROM copy", "1").await).await.unwrap();
    server.run("ALTER TABLE t RENAME TO retired; ALTER TABLE ghost RENAME TO t").await;
    let published = "SELECT count(*) FROM pg_publication_tables";
    wait::until("the new table", async || is(published, "2").await).await.unwrap();
    server.run("INSERT INTO t VALUES (2)").await;
    wait::until("its change", async || is("SELECT sum(id) FROM copy", "3").await).await.unwrap();
}

#[tokio::test]
async fn a_system_versioned_table_is_refused() {
    let server = Server::shared(Kind::MariaDb);
    let changelog = running(server, "versioned", "").await;
    server
        .run("SET system_versioning_alter_history = KEEP; ALTER TABLE versioned ADD SYSTEM VERSIONING")
        .await;
    changelog.fails_with(&["system-versioned"]).await;
    for name in ["versioned", "versione[d]"] {
        server.changes("id INT", name, "").fails_with(&["system-versioned"]).await;
    }
}

#[tokio::test]
async fn an_alter_table_that_replaces_values_within_their_type_fails_the_job() {
    let lenient = "SET sql_mode = ''; ALTER TABLE $";
    let cases = [
        ("v int", "NULL", format!("{lenient} MODIFY v int NOT NULL")),
        ("v int", "NULL", format!("{lenient} DROP PRIMARY KEY, ADD PRIMARY KEY (id, v)")),
        ("v int AS (id + 1) STORED", "DEFAULT", "ALTER TABLE $ MODIFY v int AS (id + 2) STORED".to_owned()),
        ("v int NOT NULL UNIQUE", "0", "ALTER TABLE $ MODIFY v int NOT NULL AUTO_INCREMENT".to_owned()),
        ("v text CHARSET utf8mb4", "_utf8mb4 x'D0B6'", format!("{lenient} CONVERT TO CHARACTER SET latin1")),
        ("v decimal(4,1)", "1.5", "ALTER TABLE $ MODIFY v decimal(9,3)".to_owned()),
        ("v int", "-1", format!("{lenient} MODIFY v int unsigned")),
        ("v set('a','b')", "'a,b'", "ALTER TABLE $ MODIFY v set('b','a')".to_owned()),
        (
            "x decimal(5,2), v decimal(8,2) AS (x * 2) STORED",
            "1.25, DEFAULT",
            "ALTER TABLE $ MODIFY x decimal(5,0)".to_owned(),
        ),
        ("v int", "1", "ALTER IGNORE TABLE $ ADD UNIQUE (v)".to_owned()),
    ];
    for server in [Kind::MySql, Kind::MariaDb].map(Server::shared) {
        // MySQL has no `ALTER IGNORE`.
        let count = cases.len() - usize::from(server.kind == Kind::MySql);
        for (number, (column, value, change)) in cases[..count].iter().enumerate() {
            let table = format!("replacing_{number}");
            server.create(&table, &format!("id int PRIMARY KEY, {column}")).await;
            server.run(&format!("INSERT INTO {table} VALUES (1, {value})")).await;
            let mut changelog = server.changes("id INT, v STRING", &table, "");
            assert!(changelog.read().await);
            server.run(&change.replace('$', &table)).await;
            changelog.fails_with(&[&table, "`ALTER TABLE` has converted"]).await;
        }
        server.create("keeping", "id int AUTO_INCREMENT PRIMARY KEY, v int, w text CHARSET latin1").await;
        server.run("INSERT INTO keeping VALUES (1, 1, 'a')").await;
        let columns = "id BIGINT, v STRING, w STRING";
        let mut changelog = server.changes(columns, "keeping", "");
        server.assert_adds_up(&mut changelog, columns, "keeping").await;
        server
            .run(
                "ALTER TABLE keeping MODIFY id bigint AUTO_INCREMENT, MODIFY v bigint NOT NULL;
                 ALTER TABLE keeping CONVERT TO CHARACTER SET utf8mb4; UPDATE keeping SET v = 2",
            )
            .await;
        server.assert_adds_up(&mut changelog, columns, "keeping").await;
    }
}
