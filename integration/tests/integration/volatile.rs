//! Tests streams that call functions such as `RAND()` for rows that are later retracted.

use thalweg::Client;
use thalweg_integration::{
    deployment::{Deployment, Exchange},
    expect::{assert_contains, failure, text},
};

/// Each of the ten counts is retracted many times, and ends at 10,000.
const COUNTS: &str = "SET 'execution.runtime-mode' = 'STREAMING';
    CREATE TABLE numbers (n INT) WITH ('connector' = 'datagen', 'fields.n.kind' = 'sequence',
      'fields.n.start' = '1', 'fields.n.end' = '100000');
    CREATE VIEW counts AS SELECT MOD(n, 10) AS k, COUNT(*) AS c FROM numbers GROUP BY MOD(n, 10);
    CREATE VIEW drawn AS SELECT k, c, RAND() AS r FROM counts;";

/// Each with its answer, whatever numbers are drawn.
const QUERIES: &[(&str, &str)] = &[
    ("SELECT MIN(c) FROM (SELECT * FROM drawn ORDER BY r LIMIT 5) WHERE r < 2", "10000"),
    (
        "SELECT SUM(c) FROM (SELECT *, ROW_NUMBER() OVER (PARTITION BY k ORDER BY r) AS place FROM drawn)
         WHERE place = 1",
        "100000",
    ),
    ("SELECT MIN(c) FROM (SELECT * FROM counts ORDER BY RAND() LIMIT 5)", "10000"),
    ("SELECT SUM(a.c) FROM counts a JOIN counts b ON MOD(a.k + RAND_INTEGER(3), 10) = b.k", "100000"),
    ("SELECT COUNT(DISTINCT r) FROM drawn a JOIN counts b ON a.k = b.k", "10"),
    (
        "SELECT COUNT(*) FROM (SELECT a.k, a.c FROM counts a JOIN counts b ON a.k = b.k AND RAND() * a.c < b.c / 2
         GROUP BY a.k, a.c) WHERE c < 10000",
        "0",
    ),
    ("SELECT COUNT(DISTINCT UUID()) FROM counts", "10"),
    ("SELECT COUNT(*) FROM (SELECT MAX(c) FROM counts GROUP BY k, UUID())", "10"),
    ("SELECT COUNT(*) FROM (SELECT k, c FROM counts WHERE RAND() < 0.5 GROUP BY k, c) WHERE c < 10000", "0"),
    (
        "SELECT COUNT(DISTINCT CONCAT(UUID(), CAST(m AS STRING)))
         FROM (SELECT COLLECT(MOD(n, 3)) AS m FROM numbers GROUP BY MOD(n, 10))",
        "10",
    ),
];

async fn client(deployment: Deployment) -> Client {
    let mut client = deployment.client().await;
    client.sql(COUNTS).await.unwrap();
    client
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_retraction_has_the_values_of_its_row() {
    for deployment in [Deployment::Embedded(1), Deployment::Cluster(3, Exchange::Pipelined)] {
        let client = &mut client(deployment).await;
        for (query, answer) in QUERIES {
            let rows = client.sql(query).await.unwrap_or_else(|error| panic!("{query}: {error:#}"));
            assert_eq!(text(&rows), *answer, "{deployment}: {query}");
        }
        let rows = text(&client.sql("SELECT * FROM drawn").await.unwrap());
        assert!(rows.lines().count() == 10 && rows.lines().all(|row| row.contains("10000")), "{rows}");
    }
}

#[tokio::test]
async fn values_that_cannot_be_stored_are_refused() {
    let query = "SELECT a.k, b.c FROM counts a LEFT JOIN counts b ON a.k = b.k AND RAND() * a.c < b.c";
    let client = &mut client(Deployment::Embedded(1)).await;
    assert_contains(
        &failure(client, query).await,
        &["a join's condition", "may be retracted", "a column of a subquery"],
    );
    client.sql("SET 'table.optimizer.non-deterministic-update.strategy' = 'IGNORE'").await.unwrap();
    client.sql(&format!("EXPLAIN {query}")).await.unwrap();
}
