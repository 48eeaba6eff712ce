//! Tables of every shape add up while they are changed, also during their snapshots.

use thalweg_integration::{
    mysql::{MySql, Product},
    wait,
};

use super::{Changelog, KINDS, Kind, Server};

const SMALL_CHUNKS: &str = ", 'scan.incremental.snapshot.chunk.size' = '3'";

/// Changes a table whose snapshot has begun. `key` returns the values of `columns` for the row with a number.
async fn change_during_snapshot(server: &Server, table: &str, columns: &str, key: &dyn Fn(u32) -> String) {
    let names =
        Vec::from_iter(columns.split(", ").map(|column| column.split(' ').next().unwrap())).join(", ");
    server.create(table, &format!("{columns}, n int, v int, PRIMARY KEY ({names})")).await;
    let rows = Vec::from_iter((0..150).map(|n| format!("({}, {n}, 0)", key(n))));
    server.run(&format!("INSERT INTO {table} VALUES {}", rows.join(", "))).await;
    let mut changelog = server.changes("n INT, v INT", table, SMALL_CHUNKS);
    assert!(changelog.read().await);
    for round in 0..10 {
        let moved = round * 13;
        let changes = format!(
            "UPDATE {table} SET v = v + 1 WHERE n % 7 = {}; DELETE FROM {table} WHERE n = {moved};
             INSERT INTO {table} VALUES ({}, {moved}, 99)",
            round % 7,
            key(150 + round)
        );
        server.run(&changes).await;
    }
    server.assert_adds_up(&mut changelog, "n INT, v INT", table).await;
}

#[tokio::test]
async fn keys_of_any_type_are_read_in_the_databases_order() {
    let mixed = |n: u32| n * 37 % 163;
    for kind in KINDS {
        let server = Server::shared(kind);
        let is_postgres = kind == Kind::Postgres;
        // This order is not that of the bytes.
        let text = if is_postgres { r#"k text COLLATE "und-x-icu""# } else { "k varchar(9)" };
        let word = |n: u32| format!("'{}{}''s'", ["a", "B", "é", "_"][n as usize % 4], mixed(n));
        change_during_snapshot(server, "by_text", text, &word).await;
        let pair = |n: u32| format!("{}, {}", i64::from(n % 5) - 2, mixed(n));
        change_during_snapshot(server, "by_pair", "a int, b bigint", &pair).await;
        let time = |n: u32| format!("'2025-01-01 10:00:00.{:03}', {}.5", mixed(n) / 3, n);
        let types = if is_postgres { "a timestamptz, b numeric" } else { "a timestamp(3), b decimal(9,2)" };
        change_during_snapshot(server, "by_time", types, &time).await;
        if !is_postgres {
            let bytes = |n: u32| format!("{}, x'{:02x}'", n % 2 + 1, mixed(n));
            change_during_snapshot(server, "by_bytes", "a enum('z','a'), b binary(2)", &bytes).await;
        }
    }
}

#[tokio::test]
async fn a_table_without_a_key_keeps_its_equal_rows() {
    for server in KINDS.map(Server::shared) {
        server.create("keyless", "a int, b int").await;
        server.run("INSERT INTO keyless VALUES (1, 1), (1, 1), (2, NULL)").await;
        let mut changelog = server.changes("", "keyless", "");
        server.assert_adds_up(&mut changelog, "", "keyless").await;
        server.run("INSERT INTO keyless VALUES (1, 1); UPDATE keyless SET b = 5; DELETE FROM keyless WHERE a = 2").await;
        server.assert_adds_up(&mut changelog, "", "keyless").await;
    }
}

#[tokio::test]
async fn columns_that_are_added_moved_or_widened_keep_their_values() {
    for server in KINDS.map(Server::shared) {
        server.create("altered", "id int PRIMARY KEY, unread int, v int").await;
        server.run("INSERT INTO altered VALUES (1, 2, 3)").await;
        let declared = "id INT, v BIGINT";
        let mut changelog = server.changes(declared, "altered", "");
        server.assert_adds_up(&mut changelog, declared, "altered").await;
        let (place, widen) = match server.kind {
            Kind::Postgres => ("", "ALTER v TYPE bigint"),
            _ => ("FIRST", "MODIFY v bigint AFTER w"),
        };
        for change in [
            format!("ALTER TABLE altered ADD w int {place}"),
            "INSERT INTO altered (id, unread, v, w) VALUES (4, 5, 6, 7)".to_owned(),
            format!("ALTER TABLE altered DROP unread, {widen}"),
            "UPDATE altered SET v = v + 5000000000".to_owned(),
        ] {
            server.run(&change).await;
        }
        server.assert_adds_up(&mut changelog, declared, "altered").await;
        server.run("ALTER TABLE altered DROP v").await;
        server.run("DELETE FROM altered").await;
        changelog.fails_with(&["column `v`", "dropped or renamed"]).await;
    }
}

#[tokio::test]
async fn a_pattern_reads_several_tables_with_their_metadata() {
    for server in [Kind::Postgres, Kind::MySql].map(Server::shared) {
        for table in ["shard_1", "shard_2", "shard_x"] {
            server.create(table, "id int PRIMARY KEY").await;
            server.run(&format!("INSERT INTO {table} VALUES (1)")).await;
        }
        let columns =
            "id INT, db STRING METADATA FROM 'database_name' VIRTUAL, table_name STRING METADATA VIRTUAL,
                       op_ts TIMESTAMP_LTZ(3) METADATA VIRTUAL, row_kind STRING METADATA VIRTUAL";
        let query =
            "SELECT CONCAT_WS(' ', db, table_name, row_kind, CAST(YEAR(op_ts) > 2000 AS STRING)) AS r FROM t";
        let mut changelog = Changelog::start(&(server.captured("t", columns, "shard_[0-9]+", "") + query));
        let mut rows = vec![r#"{"r":"shop shard_1 +I FALSE"}"#, r#"{"r":"shop shard_2 +I FALSE"}"#];
        changelog.becomes(&rows).await;
        server.run("INSERT INTO shard_x VALUES (2); INSERT INTO shard_2 VALUES (2)").await;
        rows.push(r#"{"r":"shop shard_2 +I TRUE"}"#);
        changelog.becomes(&rows).await;
        if server.kind == Kind::MySql {
            server.run("CREATE TABLE shard_3 (PRIMARY KEY (id)) SELECT * FROM shard_1").await;
            rows.push(r#"{"r":"shop shard_3 +I FALSE"}"#);
            changelog.becomes(&rows).await;
        }
    }
}

#[tokio::test]
async fn a_job_with_checkpoints_reads_a_new_table_of_postgres() {
    let server = Server::start(Kind::Postgres);
    let add = |number: u32| {
        format!(
            "BEGIN; CREATE TABLE part_{number} AS SELECT {number} AS id;
             ALTER TABLE part_{number} REPLICA IDENTITY FULL; COMMIT"
        )
    };
    server.run(&format!("CREATE TABLE merged (id int PRIMARY KEY); {}", add(1))).await;
    let folder = tempfile::tempdir().unwrap();
    let _job = Changelog::start(&format!(
        "SET 'execution.checkpointing.interval' = '200 ms'; SET 'execution.checkpointing.dir' = 'file://{}';
         {} {} INSERT INTO merged SELECT * FROM t",
        folder.path().display(),
        server.captured("t", "", "part_.*", ""),
        server.scanned("merged", "", "merged", "")
    ));
    let has_sum = async |sum: &str| Ok(server.run("SELECT sum(id) FROM merged").await == sum);
    wait::until("the first table", async || has_sum("1").await).await.unwrap();
    server.run(&add(2)).await;
    wait::until("the new table", async || has_sum("3").await).await.unwrap();
}

#[tokio::test]
async fn upserts_get_the_large_values_that_an_update_leaves_out() {
    let server = Server::shared(Kind::Postgres);
    server.run("CREATE TABLE toasted (id int PRIMARY KEY, v int, body text)").await;
    server
        .run(
            "INSERT INTO toasted SELECT 1, 0, string_agg(md5(n::text), '') FROM generate_series(1, 500) AS n",
        )
        .await;
    let mut changelog = server.changes("", "toasted", ", 'changelog-mode' = 'upsert'");
    server.assert_adds_up(&mut changelog, "", "toasted").await;
    for change in ["UPDATE toasted SET v = 1", "UPDATE toasted SET id = 2", "DELETE FROM toasted"] {
        server.run(change).await;
        server.assert_adds_up(&mut changelog, "", "toasted").await;
    }
}

#[tokio::test]
async fn a_row_moves_between_partitions() {
    let server = Server::shared(Kind::Postgres);
    server
        .run(
            "CREATE TABLE parted (id int PRIMARY KEY, v int) PARTITION BY RANGE (id);
             CREATE TABLE parted_low PARTITION OF parted FOR VALUES FROM (0) TO (10);
             CREATE TABLE parted_high PARTITION OF parted FOR VALUES FROM (10) TO (20);
             ALTER TABLE parted_low REPLICA IDENTITY FULL; ALTER TABLE parted_high REPLICA IDENTITY FULL;
             INSERT INTO parted VALUES (1, 1), (12, 2)",
        )
        .await;
    let mut changelog = server.changes("", "parted", "");
    server.assert_adds_up(&mut changelog, "", "parted").await;
    server.run("UPDATE parted SET id = 11 WHERE id = 1; UPDATE parted SET v = 7").await;
    server.assert_adds_up(&mut changelog, "", "parted").await;
    server
        .run("CREATE TABLE parted_new PARTITION OF parted DEFAULT; INSERT INTO parted VALUES (30, 3)")
        .await;
    server.assert_adds_up(&mut changelog, "", "parted").await;
    server.run("DELETE FROM parted WHERE id = 30").await;
    changelog.fails_with(&["REPLICA IDENTITY FULL", "new partitions"]).await;
}

#[tokio::test]
async fn tables_share_one_slot_which_ends_with_a_job_without_checkpoints() {
    let server = Server::shared(Kind::Postgres);
    server.create("orders", "id int PRIMARY KEY, product int, ts timestamp(3)").await;
    server.create("products", "id int PRIMARY KEY, price int, ts timestamp(3)").await;
    server.run("INSERT INTO products VALUES (1, 10, '2025-01-01'); INSERT INTO orders VALUES (1, 1, '2025-01-02')").await;
    let table = |name: &str, column: &str| {
        let columns =
            format!("id INT PRIMARY KEY NOT ENFORCED, {column} INT, ts TIMESTAMP(3), WATERMARK FOR ts AS ts");
        server.captured(name, &columns, name, ", 'slot.name' = 'of_two'")
    };
    let mut changelog = Changelog::start(&format!(
        "SET 'table.exec.source.idle-timeout' = '1 s'; {} {}
         SELECT o.id, p.price FROM orders o JOIN products FOR SYSTEM_TIME AS OF o.ts p ON o.product = p.id
         WHERE o.id < 3",
        table("orders", "product"),
        table("products", "price")
    ));
    changelog.becomes(&[r#"{"id":1,"price":10}"#]).await;
    // The quiet table must not hold the join back while the other is busy.
    server.run("INSERT INTO orders VALUES (2, 1, '2025-01-03')").await;
    let busy = async {
        for id in 3..u32::MAX {
            server
                .run(&format!("INSERT INTO orders VALUES ({id}, 1, TIMESTAMP '2025-01-04' + '{id} s')"))
                .await;
        }
    };
    tokio::select! {
        () = changelog.becomes(&[r#"{"id":1,"price":10}"#, r#"{"id":2,"price":10}"#]) => {}
        () = busy => {}
    }
    let slots = "SELECT count(*) FROM pg_replication_slots WHERE slot_name = 'of_two'";
    assert_eq!(server.run(slots).await, "1");
    drop(changelog);
    wait::until("the slot to end", async || Ok(server.run(slots).await == "0")).await.unwrap();
}

#[tokio::test]
async fn windows_count_all_rows_of_a_snapshot_whose_times_fall() {
    for server in [Kind::Postgres, Kind::MySql].map(Server::shared) {
        let time = if server.kind == Kind::Postgres { "timestamp(3)" } else { "datetime(3)" };
        server.create("visits", &format!("id int PRIMARY KEY, ts {time}")).await;
        let rows = (0..300).map(|id| format!("({id}, '2025-01-0{} 12:00:00')", 3 - id / 100));
        server.run(&format!("INSERT INTO visits VALUES {}", Vec::from_iter(rows).join(", "))).await;
        let columns = "id INT PRIMARY KEY NOT ENFORCED, ts TIMESTAMP(3), WATERMARK FOR ts AS ts";
        let mut changelog = Changelog::start(&format!(
            "{} SELECT d, SUM(n) AS n FROM (
               SELECT DAYOFMONTH(window_start) AS d, COUNT(*) AS n
               FROM TABLE(TUMBLE(TABLE t, DESCRIPTOR(ts), INTERVAL '1' DAY)) GROUP BY window_start, window_end)
             GROUP BY d",
            server.captured("t", columns, "visits", ", 'scan.incremental.snapshot.chunk.size' = '10'")
        ));
        let days = [r#"{"d":1,"n":100}"#, r#"{"d":2,"n":100}"#, r#"{"d":3,"n":100}"#];
        changelog.becomes(&days[..2]).await;
        server.run("INSERT INTO visits VALUES (300, '2025-01-05 12:00:00')").await;
        changelog.becomes(&days).await;
    }
}

#[tokio::test]
async fn a_table_is_idle_again_after_each_change() {
    let server = Server::shared(Kind::Postgres);
    let columns = "id INT PRIMARY KEY NOT ENFORCED, ts TIMESTAMP(3), WATERMARK FOR ts AS ts";
    let mut script =
        "SET 'table.exec.source.idle-timeout' = '200 ms'; SET 'parallelism.default' = '2';".to_owned();
    for table in ["odd_days", "even_days"] {
        server.create(table, "id int PRIMARY KEY, ts timestamp(3)").await;
        script += &server.captured(table, columns, table, "");
    }
    server.run("INSERT INTO odd_days VALUES (1, '2025-01-01 12:00')").await;
    let mut changelog = Changelog::start(&format!(
        "{script} CREATE VIEW days AS SELECT * FROM odd_days UNION ALL SELECT * FROM even_days;
         SELECT SUM(n) AS n FROM (
           SELECT COUNT(*) AS n FROM TABLE(TUMBLE(TABLE days, DESCRIPTOR(ts), INTERVAL '1' DAY))
           GROUP BY window_start, window_end)"
    ));
    // Each row ends the window of the other table's last row, once that table is idle.
    for day in 2..12 {
        let table = if day % 2 == 0 { "even_days" } else { "odd_days" };
        server.run(&format!("INSERT INTO {table} VALUES ({day}, '2025-01-{day:02} 12:00')")).await;
        changelog.becomes(&[&format!(r#"{{"n":{}}}"#, day - 1)]).await;
    }
}

#[tokio::test]
async fn a_reader_that_is_behind_decodes_rows_with_the_types_of_their_time() {
    for server in [Kind::MySql, Kind::MariaDb].map(Server::shared) {
        server.create("behind", "id int PRIMARY KEY, e enum('a','b'), s set('a','b'), n smallint").await;
        server.run("INSERT INTO behind VALUES (1, 'a', 'a', 1)").await;
        let columns = "id INT, e STRING, s STRING, n BIGINT";
        let mut changelog = server.changes(columns, "behind", "");
        server.assert_adds_up(&mut changelog, columns, "behind").await;
        let changes = [
            "ALTER TABLE behind MODIFY e enum('b','a'), MODIFY s set('c','a','b'), MODIFY n int",
            "INSERT INTO behind VALUES (2, 'a', 'a', -1); UPDATE behind SET n = 2 WHERE id = 2",
            "ALTER TABLE behind MODIFY e enum('a','c','b'), MODIFY s set('d','c','a','b'), MODIFY n int unsigned",
        ];
        changelog.miss(server, &changes).await;
        changelog.becomes(&[r#"{"id":1,"e":"a","s":"a","n":1}"#, r#"{"id":2,"e":"a","s":"a","n":-1}"#]).await;
        server.assert_adds_up(&mut changelog, columns, "behind").await;
    }
}

#[tokio::test]
async fn postgres_rewrites_a_table_that_is_being_changed() {
    let server = Server::shared(Kind::Postgres);
    server.create("rewritten", "id int PRIMARY KEY, n int, price numeric(6,2), v varchar(9)").await;
    let fill = "INSERT INTO rewritten VALUES (1, -7, -1.25, 'é'), (2, 0, NULL, ''), (3, NULL, 9, NULL);
                ALTER TABLE rewritten ADD is_set boolean DEFAULT true, ADD d int DEFAULT 4";
    server.run(fill).await;
    let declared = "id BIGINT, n BIGINT, price DECIMAL(9, 4), v STRING, is_set BOOLEAN, d INT";
    let mut changelog = server.changes(declared, "rewritten", "");
    server.assert_adds_up(&mut changelog, declared, "rewritten").await;
    for change in ["n TYPE bigint", "price TYPE numeric(9,4), ALTER v TYPE text", "id TYPE bigint"] {
        let busy = format!(
            "DO $$ BEGIN ALTER TABLE rewritten ALTER {change};
               FOR i IN 1..1000 LOOP UPDATE rewritten SET n = n - 1, price = price + 1; COMMIT; END LOOP; END $$"
        );
        server.run(&busy).await;
        server.assert_adds_up(&mut changelog, declared, "rewritten").await;
    }
    server.run("DELETE FROM rewritten").await;
    changelog.becomes(&[]).await;
}

#[tokio::test]
async fn a_snapshot_without_gtids_has_the_transaction_that_was_committing_at_its_start() {
    let database = Box::new(MySql::start(Product::MySql, &["gtid-mode=OFF"]).unwrap());
    let server = Server { kind: Kind::MySqlWithoutGtids, database };
    server.create("t", "id int AUTO_INCREMENT PRIMARY KEY").await;
    // Each transaction is in the log for a second before queries see it. With two writers, one always is.
    server.run("SET GLOBAL sync_binlog = 1, binlog_group_commit_sync_delay = 1000000").await;
    let inserts = "INSERT INTO t VALUES ();".repeat(6);
    let start = async {
        server.run("INSERT INTO t VALUES ()").await;
        let changelog = server.changes("id INT", "t", "");
        server.run(&inserts).await;
        changelog
    };
    let (_, mut changelog) = tokio::join!(server.run(&inserts), start);
    server.assert_adds_up(&mut changelog, "id INT", "t").await;
}

#[tokio::test]
async fn a_job_starts_at_a_time_within_an_earlier_file_of_the_binlog() {
    for server in [Kind::MySql, Kind::MariaDb].map(Server::start) {
        server.create("t", "id int PRIMARY KEY").await;
        let now = async || server.run("SELECT UNIX_TIMESTAMP()").await.parse::<u64>().unwrap();
        let mut times = vec![0];
        for change in
            ["INSERT INTO t VALUES (1)", "INSERT INTO t VALUES (2)", "FLUSH LOGS; INSERT INTO t VALUES (3)"]
        {
            server.run(change).await;
            let next = now().await + 1;
            wait::until("the next second", async || Ok(now().await >= next)).await.unwrap();
            times.push(next);
        }
        let from = |seconds: u64| {
            let start = format!(
                ", 'scan.startup.mode' = 'timestamp', 'scan.startup.timestamp-millis' = '{seconds}999'"
            );
            server.changes("id INT", "t", &start)
        };
        let rows = [r#"{"id":1}"#, r#"{"id":2}"#, r#"{"id":3}"#];
        for (first, seconds) in times[..3].iter().enumerate() {
            from(*seconds).becomes(&rows[first..]).await;
        }
        from(times[3] + 86_400).fails_with(&["after the server's time"]).await;
    }
}

#[tokio::test]
async fn a_job_that_starts_in_the_past_reads_no_rows_with_other_columns() {
    for server in [Kind::MySql, Kind::MariaDb].map(Server::start) {
        let earliest = ", 'scan.startup.mode' = 'earliest-offset'";
        server
            .run(
                "DROP TABLE IF EXISTS t; CREATE TABLE t (id int PRIMARY KEY, a int, b int);
                 ALTER TABLE t RENAME COLUMN a TO b, RENAME COLUMN b TO a;
                 INSERT INTO t (id, a, b) VALUES (1, 2, 3); ALTER TABLE t ADD INDEX (a)",
            )
            .await;
        let columns = "id INT, a INT, b INT";
        let mut changelog = server.changes(columns, "t", earliest);
        changelog.becomes(&[r#"{"id":1,"a":2,"b":3}"#]).await;
        server.run("ALTER TABLE t MODIFY b int AFTER a; UPDATE t SET b = 4").await;
        changelog.becomes(&[r#"{"id":1,"a":2,"b":4}"#]).await;

        let mut changelog = server.changes(columns, "t", earliest);
        assert!(!changelog.read().await);
        changelog.fails_with(&["earlier rows", "after its last `ALTER TABLE`"]).await;
    }
}

#[tokio::test]
async fn a_user_who_is_no_superuser_reads_postgres() {
    let server = Server::start(Kind::Postgres);
    server.create("t", "id int PRIMARY KEY, v text").await;
    server
        .run(
            "CREATE USER bob REPLICATION PASSWORD 'bob-secret'; GRANT SELECT ON t TO bob;
             CREATE SCHEMA hidden; CREATE TABLE hidden.other (id int); CREATE PUBLICATION thalweg FOR ALL TABLES;
             INSERT INTO t VALUES (1, 'a'); ALTER TABLE t ENABLE ROW LEVEL SECURITY",
        )
        .await;
    let script = server.captured("t", "", "t", "").replace("alice", "bob") + "SELECT * FROM t";
    Changelog::start(&script).fails_with(&["row-level security", "BYPASSRLS"]).await;
    server.run("ALTER ROLE bob BYPASSRLS").await;
    let mut changelog = Changelog::start(&script);
    server.assert_adds_up(&mut changelog, "", "t").await;
    server.run("UPDATE t SET v = 'b'").await;
    server.assert_adds_up(&mut changelog, "", "t").await;
}
