use super::checked_plan;

async fn joins(sql: &str) -> bool {
    checked_plan("partition_totals", 10_000, sql).await.contains("HashJoinExec")
}

#[tokio::test]
async fn totals_of_a_table_are_joined() {
    for sql in [
        "SELECT id, sum(v) OVER w, count(*) OVER w, min(name) OVER w FROM f WINDOW w AS (PARTITION BY k)",
        "SELECT id, count(*) FILTER (WHERE v > 2) OVER (PARTITION BY name, k % 3) FROM f",
    ] {
        assert!(joins(sql).await, "{sql}");
    }
}

#[tokio::test]
async fn other_frames_and_rows_that_may_differ_in_a_second_scan_are_sorted() {
    for sql in [
        "SELECT id, sum(v) OVER (PARTITION BY k ORDER BY id ROWS BETWEEN 1 PRECEDING AND UNBOUNDED FOLLOWING) FROM f",
        "SELECT id, sum(v) OVER (PARTITION BY k) FROM (SELECT * FROM f LIMIT 20000)",
        "SELECT id, sum(v) OVER (PARTITION BY r) FROM (SELECT *, random() < 2 AS r FROM f)",
    ] {
        assert!(!joins(sql).await, "{sql}");
    }
}
