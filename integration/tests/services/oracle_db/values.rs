//! Tests Oracle's own types and names.

use thalweg_integration::{
    deployment::Deployment,
    expect::{assert_contains, failure},
    jdbc::Database as _,
    oracle_db::OracleStandIn,
};

use super::{rows, sql, table};

/// A table whose column `i` counts from 1 to 1,500.
const NUMBERS: &str = "CREATE TABLE numbers (i INT, pt AS PROCTIME()) WITH ('connector' = 'datagen',
    'fields.i.kind' = 'sequence', 'fields.i.start' = '1', 'fields.i.end' = '1500');";

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn types_are_inferred_read_and_written() {
    let columns = "id NUMBER(9) PRIMARY KEY, n NUMBER, f FLOAT, c CHAR(5), nv NVARCHAR2(5), b BLOB, d DATE,
        tz TIMESTAMP(3) WITH TIME ZONE, ltz TIMESTAMP(6) WITH LOCAL TIME ZONE, bf BINARY_FLOAT";
    sql(&format!("CREATE TABLE typed ({columns})")).await;
    sql("INSERT INTO typed VALUES (1, -0.005, 0.1, 'ab', 'é', HEXTORAW('00FF'), TIMESTAMP '2024-02-29 23:59:58',
           TIMESTAMP '2024-01-01 01:30:00.5 +02:00', TIMESTAMP '2024-01-01 01:30:00 +02:00', 0.5)")
    .await;
    let mut client = Deployment::Embedded(1).client().await;
    let shown = rows(&mut client, &(table("typed", "") + "SHOW CREATE TABLE t")).await;
    assert_contains(
        &shown,
        &["`ID` INT NOT NULL", "`N` DECIMAL(38, 18)", "`D` TIMESTAMP(", "`TZ` TIMESTAMP_LTZ(3)"],
    );
    let script = "SET 'table.local-time-zone' = 'UTC';
        INSERT INTO t SELECT 2, N, F, C, NV, B, D, TZ, LTZ, BF FROM t;
        SELECT COUNT(*) FROM t WHERE N = -0.005 AND F = 0.1e0 AND C = 'ab' AND NV = 'é' AND B = X'00FF' AND BF = 0.5
          AND D = TIMESTAMP '2024-02-29 23:59:58' AND TZ = TO_TIMESTAMP_LTZ(1704065400500, 3)
          AND LTZ = TO_TIMESTAMP_LTZ(1704065400000, 3)";
    assert_eq!(rows(&mut client, script).await, "2");

    let coarse = table("alice.typed", "n DECIMAL(5, 2), f STRING, d DATE");
    let query = "SELECT * FROM t WHERE n = -0.01 AND d = DATE '2024-02-29' LIMIT 1";
    assert_eq!(rows(&mut client, &(coarse + query)).await, "-0.01,0.1,2024-02-29");
    let error = failure(&mut client, &(table("typed", "n BIGINT") + "SELECT * FROM t")).await;
    assert_contains(&error, &["`typed`", "column `n` has the value -0.005", "BIGINT"]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn padded_keys_and_lists_above_a_thousand_are_found() {
    sql("CREATE TABLE padded (k CHAR(8), n NUMBER(9), v VARCHAR2(9), PRIMARY KEY (k, n))").await;
    let mut client = Deployment::Embedded(1).client().await;
    let declared = table("padded", "k STRING, n INT, v STRING, PRIMARY KEY (k, n) NOT ENFORCED");
    rows(
        &mut client,
        &format!("{declared} {NUMBERS} INSERT INTO t SELECT 'k' || CAST(i AS STRING), i, 'old' FROM numbers"),
    )
    .await;
    rows(&mut client, "INSERT INTO t VALUES ('k7', 7, '')").await;
    assert_eq!(sql("SELECT COUNT(*), COUNT(v) FROM padded").await, "1500,1499");
    let list: Vec<String> = (1..=1_200).map(|n| (n * 2).to_string()).collect();
    assert_eq!(
        rows(&mut client, &format!("SELECT COUNT(*) FROM t WHERE n IN ({})", list.join(", "))).await,
        "750"
    );
    let lookup = "SET 'execution.runtime-mode' = 'STREAMING'; SELECT COUNT(*), COUNT(v)
        FROM (SELECT 'k' || CAST(i AS STRING) AS s, pt FROM numbers) AS o JOIN t FOR SYSTEM_TIME AS OF o.pt ON t.k = o.s";
    assert_eq!(rows(&mut client, lookup).await, "1500,1499");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_value_that_oracle_cannot_store_is_shown_with_its_row() {
    sql("CREATE TABLE narrow (k VARCHAR2(4) PRIMARY KEY, x NUMBER)").await;
    let mut client = Deployment::Embedded(1).client().await;
    rows(&mut client, &table("narrow", "k STRING, x DOUBLE, PRIMARY KEY (k) NOT ENFORCED")).await;
    for (row, expected) in [
        ("'', 1e0", ["column `k`", "stores as NULL", "(k = , x = 1"]),
        ("'b', 1e200", ["column `x`", "no NUMBER", "(k = b, "]),
        ("'é\u{a66e}', 1e0", ["column `k`", "(U+A66E)", "(k = é"]),
        ("'longer', 1e0", ["`narrow`", "ORA-12899", "(k = longer, "]),
    ] {
        assert_contains(
            &failure(&mut client, &format!("INSERT INTO t VALUES ('a', 0e0), ({row})")).await,
            &expected,
        );
    }
    assert_eq!(sql("SELECT COUNT(*) FROM narrow").await, "0");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn names_are_folded_and_synonyms_followed() {
    sql(r#"CREATE TABLE "MixedCase" (plain NUMBER(9), "two words" NUMBER(9))"#).await;
    sql("CREATE TABLE original (n NUMBER(9))").await;
    sql("CREATE SYNONYM nickname FOR original").await;
    let mut client = Deployment::Embedded(1).client().await;
    let script =
        table("\"MixedCase\"", "Plain INT, `two words` INT") + "INSERT INTO t VALUES (1, 2); SELECT * FROM t";
    assert_eq!(rows(&mut client, &script).await, "1,2");
    let script = format!(
        "{} INSERT INTO t VALUES (3); CREATE CATALOG db WITH ('type' = 'jdbc', 'base-url' = '{}',
           'default-database' = 'shop', 'username' = 'alice', 'password' = 'alice-secret');
         SELECT N FROM db.shop.ORIGINAL",
        table("nickname", "n INT"),
        OracleStandIn::shared().base_url()
    );
    assert_eq!(rows(&mut client, &script).await, "3");
    assert_contains(
        &failure(&mut client, "DELETE FROM t WHERE n = 3").await,
        &["run the statement in the database"],
    );
    let error = failure(&mut client, &(table("\"original\"", "n INT") + "SELECT * FROM t")).await;
    assert_contains(&error, &["`ALICE.original` does not exist", "upper case"]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn splits_read_at_one_change_number_if_the_server_allows_it() {
    let script = table("versioned", "") + "SELECT SUM(V) FROM t /*+ OPTIONS('scan.partition.num' = '2') */";
    for (name, value, sum) in [("versioned", 1, "2"), ("versioned_at_42", 5, "10")] {
        sql(&format!("CREATE TABLE {name} (id NUMBER(9) PRIMARY KEY, v NUMBER(9))")).await;
        for id in 1..=2 {
            sql(&format!("INSERT INTO {name} VALUES ({id}, {value})")).await;
        }
        assert_eq!(rows(&mut Deployment::Embedded(2).client().await, &script).await, sum);
    }
}
