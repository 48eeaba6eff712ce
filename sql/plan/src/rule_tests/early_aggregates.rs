use super::checked_plan;

async fn moves(sql: &str) -> bool {
    checked_plan("early_aggregates", 110_000, sql).await.contains("mode=PartialReduce")
}

#[tokio::test]
async fn rows_are_grouped_before_the_joins_that_add_the_keys() {
    for sql in [
        "SELECT d.name, sum(f.v), count(f.v), min(f.name), max(f.v + 1) FROM f JOIN d ON f.k = d.k GROUP BY 1",
        "SELECT d.name, count(*) FILTER (WHERE f.v > 2) FROM f LEFT JOIN d ON f.k = d.k GROUP BY 1",
        "SELECT d.name, sum(f.v) FROM f LEFT JOIN d ON f.k = d.k AND f.k > d.v GROUP BY 1",
        "SELECT DISTINCT d.name, d.v + f.k FROM f JOIN d ON f.k = d.k",
    ] {
        assert!(moves(sql).await, "{sql}");
    }
}

#[tokio::test]
async fn an_aggregate_stays_if_it_needs_the_joined_rows_or_would_save_nothing() {
    for sql in [
        "SELECT d.name, sum(f.v * d.v) FROM f JOIN d ON f.k = d.k GROUP BY 1",
        "SELECT d.name, count(f.v) FROM f FULL JOIN d ON f.k = d.k GROUP BY 1",
        // It would divide by zero for a key that has no match.
        "SELECT d.name, sum(100 / (f.k - 27)) FROM f JOIN d ON f.k = d.k GROUP BY 1",
        "SELECT d.name, max(f.v + random() * 0) FROM f JOIN d ON f.k = d.k GROUP BY 1",
        "SELECT g.name, sum(f.v) FROM f JOIN f g ON f.id = g.id GROUP BY 1",
    ] {
        assert!(!moves(sql).await, "{sql}");
    }
}
