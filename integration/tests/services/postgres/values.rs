//! Tests that values keep their meaning between PostgreSQL and the engine.

use thalweg::Client;
use thalweg_integration::{
    deployment::Deployment,
    expect::{assert_contains, failure, text},
    jdbc::warnings,
    postgres::Postgres,
};

use super::{STREAMING, table};

async fn stored(sql: &str) -> String {
    Postgres::shared().sql(sql).await.unwrap()
}

/// Runs `ddl` in the database, and returns a client with the catalog `pg`.
async fn client(ddl: &str) -> Client {
    stored(ddl).await;
    let mut client = Deployment::Embedded(1).client().await;
    let parameters = "stringtype=unspecified&reWriteBatchedInserts=true&prepareThreshold=0&socketTimeout=60\
                      &tcpKeepAlive=true&targetServerType=preferSecondary";
    let catalog = format!(
        "CREATE CATALOG pg WITH ('type' = 'jdbc', 'base-url' = 'jdbc:postgresql://{}/?{parameters}',
           'default-database' = 'shop', 'username' = 'alice', 'password' = 'alice-secret')",
        Postgres::shared().server
    );
    client.sql(&catalog).await.unwrap();
    client
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_database_fills_the_columns_that_are_not_listed() {
    let ddl = "CREATE TABLE filled (id serial PRIMARY KEY, price int,
        twice int GENERATED ALWAYS AS (price * 2) STORED, state text DEFAULT 'new')";
    client(ddl).await.sql("INSERT INTO pg.shop.filled (price) VALUES (5), (5)").await.unwrap();
    assert_eq!(stored("TABLE filled ORDER BY id").await, "1,5,10,new\n2,5,10,new");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn arrays_and_addresses_are_copied() {
    let ddl = r#"CREATE TYPE tone AS ENUM ('low');
        CREATE TABLE lists (t text[], b bytea[], f float8[], z timestamptz[], e tone[], i inet[], one inet);
        INSERT INTO lists VALUES (ARRAY['a"\,{', NULL, 'NULL', ''], ARRAY['\x00ff'::bytea], '{NaN,-Infinity,0.1}',
          '{2026-01-01 00:00:00.000001+02}', '{low}', '{}', '192.0.2.7');
        INSERT INTO lists DEFAULT VALUES; CREATE TABLE lists_copied (LIKE lists)"#;
    let mut client = client(ddl).await;
    for insert in ["INSERT INTO", "INSERT OVERWRITE"] {
        client.sql(&format!("{insert} pg.shop.lists_copied SELECT * FROM pg.shop.lists")).await.unwrap();
        assert_eq!(stored("TABLE lists_copied ORDER BY t").await, stored("TABLE lists ORDER BY t").await);
    }
    let found = client.sql("SELECT COUNT(*) FROM pg.shop.lists WHERE `one` = '192.0.2.7'").await;
    assert_eq!(text(&found.unwrap()), "1");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn values_that_the_inferred_types_lack_are_copied_only_as_strings() {
    let ddl = "CREATE TABLE tiny (n numeric, t timestamp); CREATE TABLE tiny_copied (LIKE tiny);
        INSERT INTO tiny VALUES (1.5e-20, 'infinity'), ('NaN', NULL)";
    let mut client = client(ddl).await;
    let error = failure(&mut client, "INSERT INTO pg.shop.tiny_copied (n) SELECT n FROM pg.shop.tiny").await;
    assert_contains(&error, &["`n`", "more decimals"]);
    let tables = ["tiny", "tiny_copied"].map(|name| table(name, "n STRING, t STRING", "")).concat();
    client.sql(&(tables + "INSERT INTO tiny_copied SELECT * FROM tiny")).await.unwrap();
    assert_eq!(stored("TABLE tiny_copied ORDER BY n").await, "0.000000000000000000015,infinity\nNaN,NULL");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn local_times_are_in_the_zone_of_the_job() {
    let mut client = client("CREATE TABLE zoned (instant timestamptz, clock timestamp)").await;
    client.sql(&table("zoned", "instant TIMESTAMP(3), clock TIMESTAMP_LTZ(3)", "")).await.unwrap();
    for zone in ["Asia/Tokyo", "GMT+09:00"] {
        let insert = "INSERT INTO zoned VALUES (TIMESTAMP '1970-01-01 09:00:00', TO_TIMESTAMP_LTZ(0, 3))";
        client.sql(&format!("SET 'table.local-time-zone' = '{zone}'; {insert}")).await.unwrap();
    }
    assert_eq!(stored("SELECT DISTINCT instant = 'epoch', clock FROM zoned").await, "t,1970-01-01 09:00:00");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_lookup_key_that_its_column_cannot_hold_matches_nothing() {
    let uuid = "00000000-0000-0000-0000-00000000000a";
    let ddl = format!("CREATE TABLE typed_keys AS SELECT '{uuid}'::uuid AS u, '192.0.2.7'::inet AS i");
    let mut client = client(&ddl).await;
    for (column, key) in [("u", uuid), ("i", "192.0.2.7")] {
        let lookup = format!(
            "{STREAMING} SELECT who FROM (SELECT who, PROCTIME() AS p FROM (VALUES ('guest'), ('{key}')) AS v (who)) AS c
             JOIN pg.shop.typed_keys FOR SYSTEM_TIME AS OF c.p AS k ON who = k.{column}"
        );
        assert_eq!(text(&client.sql(&lookup).await.unwrap()), key);
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn trimming_spaces_that_are_no_padding_warns() {
    stored("CREATE TABLE spaced (a bpchar, b char(3)); INSERT INTO spaced VALUES ('a ', 'b')").await;
    let ddl = table("spaced", "", "").replace("()", "");
    for (column, warns) in [("a", true), ("b", false)] {
        let messages = warnings(&format!("{ddl} SELECT {column} FROM spaced")).await;
        assert_eq!(messages.contains("trailing spaces"), warns, "{messages}");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_copy_to_fewer_decimals_warns() {
    stored("CREATE TABLE fine (a numeric(9, 4)); CREATE TABLE coarse (a numeric(9, 2))").await;
    let ddl = (table("fine", "", "") + &table("coarse", "", "")).replace("()", "");
    for (target, source, warns) in [("coarse", "fine", true), ("fine", "coarse", false)] {
        let messages = warnings(&format!("{ddl} INSERT INTO {target} SELECT * FROM {source}")).await;
        assert_eq!(messages.contains("may round"), warns, "{messages}");
    }
}
