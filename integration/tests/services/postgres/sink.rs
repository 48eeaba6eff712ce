//! Tests the `jdbc` sink: type mapping, upserts and deletes, privileges, deadlocks and altered tables.

use thalweg_integration::{
    deployment::{Deployment, Exchange},
    expect::{assert_contains, failure},
    postgres::Postgres,
    wait,
};

use super::{STREAMING, connect, numbers, table};

const DEPLOYMENTS: [Deployment; 2] = [Deployment::Embedded(2), Deployment::Cluster(2, Exchange::Pipelined)];

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn rows_are_inserted_with_all_their_types() {
    let ddl = "CREATE TABLE written (b bool, i2 int2, i8 int8, f8 float8, n numeric(12, 2), t varchar(9), u uuid, y bytea, d date, h time,
        s timestamp, z timestamptz)";
    Postgres::shared().sql(ddl).await.unwrap();
    let columns = "b BOOLEAN, i2 SMALLINT, i8 BIGINT, f8 DOUBLE, n DECIMAL(12, 2), t STRING, u STRING, y BYTES, d DATE, h TIME(3),
        s TIMESTAMP(3), z TIMESTAMP_LTZ(3)";
    let mut client = Deployment::Embedded(1).client().await;
    let script = format!(
        "{} INSERT INTO written SELECT TRUE, CAST(-2 AS SMALLINT), n, 0.25, -0.05, 'grün', '00000000-0000-0000-0000-00000000000a', x'00ff',
           DATE '1969-12-31', TIME '23:59:59', TIMESTAMP '1999-12-31 23:59:59.999', TO_TIMESTAMP_LTZ(0, 3)
         FROM (VALUES (CAST(8 AS BIGINT))) AS v (n);
         INSERT INTO written (i8) VALUES (9)",
        table("written", columns, "")
    );
    client.sql(&script).await.unwrap();
    let rows =
        Postgres::shared().sql("SET TIME ZONE 'UTC'; SELECT * FROM written ORDER BY i8").await.unwrap();
    let expected = "t,-2,8,0.25,-0.05,grün,00000000-0000-0000-0000-00000000000a,\\x00ff,1969-12-31,23:59:59,1999-12-31 23:59:59.999,\
                    1970-01-01 00:00:00+00\nNULL,NULL,9,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL";
    assert_eq!(rows, expected);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_updating_query_leaves_its_final_result() {
    for (number, deployment) in DEPLOYMENTS.into_iter().enumerate() {
        let name = format!("totals{number}");
        Postgres::shared()
            .sql(&format!("CREATE TABLE {name} (k bigint PRIMARY KEY, c bigint, s bigint)"))
            .await
            .unwrap();
        let mut client = deployment.client().await;
        // Only keys 1 to 10 reach a count of 201. At that point the filter retracts keys 5 to 10.
        let script = format!(
            "{STREAMING} {} {} INSERT INTO {name} SELECT k, c, s FROM (
               SELECT n % 100 AS k, COUNT(*) AS c, SUM(n) AS s FROM numbers GROUP BY n % 100) AS g
             WHERE c < 201 OR k < 5",
            table(
                &name,
                "k BIGINT, c BIGINT, s BIGINT, PRIMARY KEY (k) NOT ENFORCED",
                ", 'sink.buffer-flush.max-rows' = '50'"
            ),
            numbers(20_010, "")
        );
        client.sql(&script).await.unwrap();
        let rows =
            Postgres::shared().sql(&format!("SELECT count(*), min(k), sum(s) FROM {name}")).await.unwrap();
        // Compute the expected result without the engine.
        let of_key = |key: u64| (1..=20_010u64).filter(|n| n % 100 == key).sum::<u64>();
        let stay: Vec<u64> = (0..100).filter(|key| !(5..=10).contains(key)).collect();
        let expected = format!("{},0,{}", stay.len(), stay.iter().map(|key| of_key(*key)).sum::<u64>());
        assert_eq!(rows, expected, "{deployment}");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn rows_are_upserted_by_primary_key() {
    Postgres::shared()
        .sql("CREATE TABLE stock (id int PRIMARY KEY, n int); INSERT INTO stock VALUES (1, 10), (2, 20)")
        .await
        .unwrap();
    let mut client = Deployment::Embedded(2).client().await;
    let script = format!(
        "{} INSERT INTO stock VALUES (2, 21), (3, 30)",
        table("stock", "id INT, n INT, PRIMARY KEY (id) NOT ENFORCED", "")
    );
    for _ in 0..2 {
        client.sql(&script.replace("CREATE TABLE", "CREATE TABLE IF NOT EXISTS")).await.unwrap();
    }
    assert_eq!(Postgres::shared().sql("SELECT * FROM stock ORDER BY id").await.unwrap(), "1,10\n2,21\n3,30");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_user_who_may_only_insert_can_use_the_default_guarantee() {
    let ddl = "CREATE TABLE inbox (n int); CREATE ROLE sender LOGIN PASSWORD 'alice-secret';
        GRANT INSERT ON inbox TO sender; REVOKE CREATE ON SCHEMA public FROM PUBLIC";
    Postgres::shared().sql(ddl).await.unwrap();
    let mut client = Deployment::Embedded(1).client().await;
    let script = table("inbox", "n INT", "").replace("'alice'", "'sender'") + "INSERT INTO inbox VALUES (1)";
    client.sql(&script).await.unwrap();
    let error = failure(&mut client, "INSERT OVERWRITE inbox VALUES (2)").await;
    assert_contains(&error, &["`sender`", "create a staging table for `inbox`", "grant"]);
    assert_eq!(Postgres::shared().sql("TABLE inbox").await.unwrap(), "1");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn copy_is_used_only_where_it_does_what_insert_does() {
    let ddl = "CREATE TABLE plain (n int, how text DEFAULT split_part(current_query(), ' ', 1));
        CREATE VIEW through AS SELECT n FROM plain; CREATE TABLE ruled (n int);
        CREATE RULE moved AS ON INSERT TO ruled DO INSTEAD INSERT INTO plain VALUES (NEW.n)";
    Postgres::shared().sql(ddl).await.unwrap();
    for (n, name, columns) in
        [(1, "plain", "n INT"), (2, "plain", "n BIGINT"), (3, "through", "n INT"), (4, "ruled", "n INT")]
    {
        let script = format!("{} INSERT INTO {name} VALUES ({n})", table(name, columns, ""));
        Deployment::Embedded(1).client().await.sql(&script).await.unwrap();
    }
    let rows = Postgres::shared().sql("TABLE plain ORDER BY n").await.unwrap();
    assert_eq!(rows, "1,COPY\n2,INSERT\n3,INSERT\n4,INSERT");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_identity_column_takes_the_written_values() {
    let ddl = "CREATE TABLE generated (n int GENERATED ALWAYS AS IDENTITY PRIMARY KEY, v int UNIQUE)";
    Postgres::shared().sql(ddl).await.unwrap();
    let keyed = "n INT, v INT, PRIMARY KEY (n) NOT ENFORCED";
    for (columns, verb, row, expected) in [
        ("n INT, v INT", "INTO", "7, 1", "7,1"),
        (keyed, "INTO", "7, 2", "7,2"),
        ("n BIGINT, v INT", "INTO", "8, 3", "7,2\n8,3"),
        (keyed, "OVERWRITE", "8, 4", "8,4"),
        ("n INT, v INT, PRIMARY KEY (v) NOT ENFORCED", "OVERWRITE", "9, 4", "9,4"),
    ] {
        let script = format!("{} INSERT {verb} generated VALUES ({row})", table("generated", columns, ""));
        Deployment::Embedded(1).client().await.sql(&script).await.unwrap();
        assert_eq!(Postgres::shared().sql("TABLE generated ORDER BY n").await.unwrap(), expected);
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_flush_or_a_commit_that_loses_a_deadlock_is_repeated() {
    let (postgres, other) = (Postgres::shared(), connect().await);
    let ddl = "CREATE TABLE contested (k int PRIMARY KEY, v text); INSERT INTO contested VALUES (1), (2)";
    postgres.sql(ddl).await.unwrap();
    for guarantee in ["at-least-once", "exactly-once"] {
        // The job is the first to look for a deadlock, and so the one to be rolled back.
        let hold = "BEGIN; SET LOCAL deadlock_timeout = '1h'; UPDATE contested SET v = 'other' WHERE k = 2";
        other.batch_execute(hold).await.unwrap();
        let ddl = table("contested", "", &format!(", 'sink.delivery-guarantee' = '{guarantee}'"));
        let script = format!(
            "SET 'restart-strategy.type' = 'none'; {} INSERT INTO contested VALUES (1, 'job'), (2, 'job')",
            ddl.replace("()", "").replace("/shop'", "/shop?options=-c%20deadlock_timeout%3D3s'")
        );
        let close_the_cycle = async {
            let waiting =
                "SELECT pid FROM pg_stat_activity WHERE wait_event_type = 'Lock' AND query ~ 'contested'";
            wait::until("the job to wait", async || Ok(!postgres.sql(waiting).await?.is_empty()))
                .await
                .unwrap();
            other.batch_execute("UPDATE contested SET v = 'other' WHERE k = 1; COMMIT").await.unwrap();
        };
        let mut client = Deployment::Embedded(1).client().await;
        tokio::join!(client.sql(&script), close_the_cycle).0.unwrap();
        assert_eq!(postgres.sql("SELECT v FROM contested").await.unwrap(), "job\njob", "{guarantee}");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_stream_converts_for_an_altered_column_and_names_a_dropped_one() {
    let postgres = Postgres::shared();
    postgres.sql("CREATE TABLE altered (n int8, one int4)").await.unwrap();
    let script = format!(
        "{STREAMING} {} {} INSERT INTO altered SELECT n, 1 FROM numbers",
        table("altered", "n BIGINT, one INT", ", 'sink.buffer-flush.interval' = '50 ms'"),
        numbers(1_000_000, ", 'rows-per-second' = '100'")
    );
    let alter = async {
        // `float4` has as many bytes as `int4`, so `COPY` would take the bytes for another number.
        for change in ["ALTER one TYPE float4", "DROP n"] {
            let before = postgres.sql("SELECT count(*) FROM altered").await.unwrap();
            let has_grown = async || Ok(postgres.sql("SELECT count(*) FROM altered").await? != before);
            wait::until("more rows", has_grown).await.unwrap();
            postgres.sql(&format!("ALTER TABLE altered {change}")).await.unwrap();
        }
    };
    let mut client = Deployment::Embedded(1).client().await;
    assert_contains(
        &tokio::join!(failure(&mut client, &script), alter).0,
        &["`altered`", "column \"n\"", "does not exist"],
    );
    assert_eq!(postgres.sql("SELECT DISTINCT one FROM altered").await.unwrap(), "1");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn staging_tables_that_would_be_published_are_refused() {
    let postgres = Postgres::shared();
    let ddl = "CREATE SCHEMA sent; CREATE TABLE sent.copied (n int PRIMARY KEY);
        CREATE PUBLICATION to_replica FOR TABLES IN SCHEMA sent";
    postgres.sql(ddl).await.unwrap();
    let mut client = Deployment::Embedded(1).client().await;
    client.sql(&table("copied", "n INT", "").replace("/shop'", "/shop?currentSchema=sent'")).await.unwrap();
    let error = failure(&mut client, "INSERT OVERWRITE copied VALUES (1)").await;
    assert_contains(&error, &["publication `to_replica`", "`currentSchema`"]);
    let allowed =
        "INSERT OVERWRITE copied /*+ OPTIONS('sink.staging.allow-publication' = 'true') */ VALUES (2)";
    client.sql(allowed).await.unwrap();
    assert_eq!(postgres.sql("TABLE sent.copied").await.unwrap(), "2");
    let tables = "SELECT tablename FROM pg_tables WHERE schemaname = 'sent'";
    wait::until("no staging table", async || Ok(postgres.sql(tables).await? == "copied")).await.unwrap();
}
