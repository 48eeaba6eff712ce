//! Tests lookup joins against PostgreSQL: caches, hints, ordering and retries.

use std::time::Duration;

use thalweg_integration::{
    deployment::{Deployment, Exchange},
    expect::{text, unwrapped},
    postgres::Postgres,
};

use super::{STREAMING, numbers, table};

const DEPLOYMENTS: [Deployment; 2] = [Deployment::Embedded(2), Deployment::Cluster(2, Exchange::Pipelined)];

const CACHES: [&str; 4] = [
    "",
    ", 'lookup.cache' = 'PARTIAL', 'lookup.partial-cache.max-rows' = '300', 'lookup.partial-cache.expire-after-write' = '1 s'",
    ", 'lookup.cache.max-rows' = '5000', 'lookup.cache.ttl' = '1 min'",
    ", 'lookup.cache' = 'FULL'",
];

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn lookup_results_are_the_same_with_every_cache() {
    let ddl = "CREATE TABLE names (id int, region text, name text, low numeric, PRIMARY KEY (id, region));
        INSERT INTO names SELECT n, r, r || n, n % 10 FROM generate_series(1, 1000) AS n, (VALUES ('a'), ('b')) AS v (r)";
    Postgres::shared().sql(ddl).await.unwrap();
    // Let PostgreSQL compute the expected result.
    let expected = Postgres::shared()
        .sql(
            "WITH numbers AS (SELECT generate_series(1, 30000) AS n)
             SELECT count(*), count(name), min(name), sum(low) FROM numbers
             LEFT JOIN names ON names.id = n % 1500 AND region = 'b' AND low > 2",
        )
        .await
        .unwrap();
    for deployment in DEPLOYMENTS {
        for (cache, hint) in CACHES.iter().flat_map(|cache| {
            let hints = ["", "/*+ LOOKUP('table'='t', 'output-mode'='allow_unordered', 'capacity'='3') */"];
            hints.map(|hint| (*cache, hint))
        }) {
            let mut client = deployment.client().await;
            let script = format!(
                "{STREAMING} {} {} SELECT {hint} COUNT(*), COUNT(name), MIN(name), SUM(low)
                 FROM (SELECT n % 1500 AS k, 'b' AS r, pt FROM numbers) AS o
                 LEFT JOIN names FOR SYSTEM_TIME AS OF o.pt AS t ON t.id = o.k AND t.region = o.r AND t.low > 2",
                numbers(30_000, ""),
                table("names", "id INT, region STRING, name STRING, low DECIMAL(10, 0)", cache)
            );
            let rows = client.sql(&script).await.unwrap();
            assert_eq!(text(&rows), expected, "{deployment} {cache} {hint}");
        }
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn lookups_preserve_order_and_match_batch_mode() {
    Postgres::shared().sql("CREATE TABLE words (id bigint, word text); INSERT INTO words VALUES (1, 'one'), (3, 'three'), (3, 'drei')").await.unwrap();
    let query =
        "SELECT n, word FROM numbers JOIN words FOR SYSTEM_TIME AS OF numbers.pt ON words.id = numbers.n";
    for mode in ["", STREAMING] {
        let mut client = Deployment::Embedded(1).client().await;
        client
            .sql(&format!(
                "{mode} {} {}",
                numbers(5, ""),
                table("words", "id INT, word STRING", "").replace("id INT", "id BIGINT")
            ))
            .await
            .unwrap();
        let rows = text(&client.sql(query).await.unwrap());
        let mut lines: Vec<&str> = rows.lines().collect();
        lines.sort_unstable();
        assert_eq!(lines, ["1,one", "3,drei", "3,three"], "{mode}");
        assert!(mode.is_empty() || rows.starts_with("1,"), "{rows}");
    }
}

/// Waits until a connection with this application name has run a lookup query.
async fn wait_for_lookup(application: &str) {
    let query = format!(
        "SELECT count(*) FROM pg_stat_activity WHERE application_name = '{application}' AND state = 'idle' AND query LIKE 'SELECT%ANY%'"
    );
    let deadline = tokio::time::Instant::now() + Duration::from_secs(30);
    while Postgres::shared().sql(&query).await.unwrap() == "0" {
        assert!(tokio::time::Instant::now() < deadline, "timed out waiting for a lookup query");
        tokio::time::sleep(Duration::from_millis(20)).await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_lookup_retry_finds_a_row_inserted_later() {
    Postgres::shared()
        .sql("CREATE TABLE late (id bigint PRIMARY KEY, name text); INSERT INTO late VALUES (1, 'one')")
        .await
        .unwrap();
    let mut client = Deployment::Embedded(1).client().await;
    let ddl = table("late", "id BIGINT, name STRING", "").replace("/shop'", "/shop?ApplicationName=late'");
    let script = format!(
        "{STREAMING} {} {ddl}
         SELECT /*+ LOOKUP('table'='late', 'retry-predicate'='lookup_miss', 'retry-strategy'='fixed_delay', 'fixed-delay'='100 ms',
           'max-attempts'='200') */ n, name FROM numbers JOIN late FOR SYSTEM_TIME AS OF numbers.pt ON late.id = n",
        numbers(2, "")
    );
    let add = async {
        wait_for_lookup("late").await;
        Postgres::shared().sql("INSERT INTO late VALUES (2, 'two')").await.unwrap();
    };
    let (rows, ()) = tokio::join!(client.sql(&script), add);
    assert_eq!(text(&rows.unwrap()), "1,one\n2,two");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn explain_shows_the_lookup_settings() {
    Postgres::shared().sql("CREATE TABLE explained (id int, name text)").await.unwrap();
    let mut client = Deployment::Embedded(1).client().await;
    let script = format!(
        "{STREAMING} {} {} EXPLAIN SELECT /*+ LOOKUP('table'='t', 'async'='false') */ n, name
         FROM numbers JOIN explained FOR SYSTEM_TIME AS OF numbers.pt AS t ON t.id = n",
        numbers(2, ""),
        table("explained", "id INT, name STRING", "")
    );
    let plan = unwrapped(&text(&client.sql(&script).await.unwrap()));
    assert!(plan.contains("async=[ordered, capacity=1, timeout=180000 ms]"), "{plan}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_padded_key_is_found() {
    Postgres::shared()
        .sql("CREATE TABLE codes (code char(4)); INSERT INTO codes VALUES ('2')")
        .await
        .unwrap();
    for cache in CACHES {
        let script = format!(
            "{STREAMING} {} {} SELECT n FROM numbers JOIN codes FOR SYSTEM_TIME AS OF pt ON code = CAST(n AS STRING)",
            numbers(3, ""),
            table("codes", "code CHAR(4)", cache)
        );
        assert_eq!(text(&Deployment::Embedded(1).client().await.sql(&script).await.unwrap()), "2", "{cache}");
    }
}
