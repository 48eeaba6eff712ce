//! Tests which queries get a `SinkUpsertMaterializer`.

use super::*;

const TABLES: &str = "CREATE TABLE t (id BIGINT, c INT) WITH ('connector' = 'x', 'path' = '/endless');
    CREATE TABLE o (k BIGINT, v BIGINT, PRIMARY KEY (k) NOT ENFORCED) WITH ('connector' = 'upserts');
    CREATE VIEW latest AS SELECT id, MAX(c) AS c FROM t GROUP BY id;
    CREATE VIEW counts AS SELECT c, COUNT(*) AS n FROM t GROUP BY c;";

const BY_KEY: &str = "SELECT c, n FROM counts WHERE n > 1";
const BY_OTHER_KEY: &str = "SELECT id, n FROM latest JOIN counts ON latest.c = counts.c";

async fn is_materialized(mode: &str, query: &str) -> bool {
    let mut session =
        session_after(&format!("{TABLES} SET 'table.exec.sink.upsert-materialize' = '{mode}'")).await;
    let graph = job(&mut session, &format!("INSERT INTO o {query}")).await;
    graph.vertices.iter().any(|vertex| vertex.name.contains("SinkUpsertMaterializer"))
}

#[tokio::test]
async fn only_changes_that_can_overtake_each_other_are_materialized() {
    let ranked = "(SELECT *, ROW_NUMBER() OVER (PARTITION BY id ORDER BY c) AS place FROM t) WHERE place = 1";
    for (query, expected) in [
        ("SELECT id, c FROM t", false),
        (BY_KEY, false),
        ("SELECT MOD(id, 7), COUNT(*) FROM t GROUP BY MOD(id, 7)", false),
        ("SELECT 1, COUNT(*) FROM t", false),
        (&format!("SELECT id, c FROM {ranked}"), false),
        ("SELECT id, n FROM latest LEFT JOIN counts ON latest.id = counts.c", false),
        ("SELECT id, n FROM latest LEFT JOIN counts ON latest.id = counts.c AND latest.c < n", true),
        ("SELECT n, c FROM counts", true),
        (&format!("SELECT c, id FROM {ranked}"), true),
        (BY_OTHER_KEY, true),
        (&format!("{BY_OTHER_KEY} ORDER BY n LIMIT 5"), true),
        ("SELECT c, n FROM counts WHERE n < 5 UNION ALL SELECT c, -n FROM counts WHERE n >= 5", true),
    ] {
        assert_eq!(is_materialized("AUTO", query).await, expected, "{query}");
    }
    assert!(is_materialized("FORCE", BY_KEY).await && !is_materialized("NONE", BY_OTHER_KEY).await);
}

#[tokio::test]
async fn retractions_that_differ_from_their_rows_are_materialized() {
    let random = "CAST(RAND() * 100 AS INT)";
    assert!(is_materialized("AUTO", &format!("SELECT id, c + {random} FROM latest")).await);
    let stored = format!(
        "SELECT id, r FROM (SELECT *, ROW_NUMBER() OVER (PARTITION BY id ORDER BY r) AS place
         FROM (SELECT id, {random} AS r FROM t)) WHERE place = 1"
    );
    assert!(!is_materialized("AUTO", &stored).await);
}

#[tokio::test]
async fn a_volatile_filter_can_reorder_the_changes_of_a_key() {
    let sample = "(SELECT * FROM latest WHERE RAND() < 0.5)";
    assert!(is_materialized("AUTO", &format!("SELECT id, c FROM {sample}")).await);
    assert!(!is_materialized("AUTO", &format!("SELECT c, COUNT(*) FROM {sample} GROUP BY c")).await);
}
