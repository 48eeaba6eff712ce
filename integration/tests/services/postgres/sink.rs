//! Tests the `jdbc` sink: type mapping, upserts and deletes.

use thalweg_integration::{
    deployment::{Deployment, Exchange},
    postgres::Postgres,
};

use super::{STREAMING, numbers, table};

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
