use datafusion::physical_plan::displayable;
use thalweg_plan::functions::window;

use super::*;

/// Plans a query over `t` with Thalweg's ranks, because DataFusion's own are unsigned and are not lowered.
async fn plan(sql: &str, partitions: usize, rows: &RecordBatch) -> Plan {
    let session = SessionContext::new_with_config(config().with_target_partitions(partitions));
    for function in window::functions() {
        session.register_udwf(Arc::unwrap_or_clone(function.into_udwf()));
    }
    let table = MemTable::try_new(rows.schema(), partitioned(rows, partitions)).unwrap();
    session.register_table("t", Arc::new(table)).unwrap();
    session.sql(sql).await.unwrap().create_physical_plan().await.unwrap()
}

fn lowered(plan: Plan) -> String {
    displayable(lower(plan, true).unwrap().as_ref()).indent(false).to_string()
}

#[tokio::test]
async fn running_values_are_right_across_batches() {
    let rows = table(1_000, 40, 5);
    let calls = [
        "rank()",
        "dense_rank()",
        "count(*)",
        "count(sparse)",
        "sum(sparse)",
        "sum(CAST(dense AS DECIMAL(9, 2)))",
        "sum(CASE WHEN id > 900 THEN id END)",
    ];
    let windows = [
        "PARTITION BY dense ORDER BY viewed",
        "PARTITION BY few, viewed ORDER BY dense DESC, id",
        // These peers fill several batches.
        "ORDER BY few",
        "PARTITION BY few ORDER BY id / 300",
        "PARTITION BY few ORDER BY id ROWS UNBOUNDED PRECEDING",
        "PARTITION BY few",
        "PARTITION BY dense",
        "",
    ];
    for window in windows {
        let sql =
            format!("SELECT id, {} FROM t", calls.map(|call| format!("{call} OVER ({window})")).join(", "));
        let planned = async || plan(&sql, 2, &rows).await;
        let lowered = lowered(planned().await);
        assert!(!lowered.contains("WindowAggExec"), "{lowered}");
        let right = expected(planned().await).await.sorted();
        assert!(actual(planned().await, PLENTY_BYTES).await.sorted() == right, "{window}");
    }
}

#[tokio::test]
async fn rows_that_wait_for_their_last_peer_spill() {
    let rows = table(3_000, 40, 6);
    for columns in
        ["viewed, sum(sparse) OVER (), row_number() OVER (), count(few) OVER ()", "count(*) OVER ()"]
    {
        let sql = format!("SELECT {columns} FROM t");
        let planned = async || plan(&sql, 1, &rows).await;
        let answer = actual(planned().await, HARDLY_ANY_BYTES).await;
        assert_eq!(answer.spilled_bytes > 0, columns.starts_with("viewed"));
        assert!(answer.rows == expected(planned().await).await.rows, "{columns}");
    }
}

/// Returns a query for the `place` of the rows that pass `condition`.
fn top(call: &str, window: &str, condition: &str) -> String {
    format!("SELECT id, place FROM (SELECT id, {call} OVER ({window}) AS place FROM t) WHERE {condition}")
}

#[tokio::test]
async fn the_first_rows_of_each_partition_are_right_in_any_memory() {
    let rows = table(2_000, 40, 7);
    let cases = [
        ("row_number()", "PARTITION BY dense ORDER BY sparse DESC, id", "place <= 3"),
        // Each row beats the earlier ones.
        ("row_number()", "PARTITION BY few, viewed ORDER BY id DESC", "place = 1"),
        ("row_number()", "PARTITION BY string ORDER BY float, id", "place < 3 AND place + id > 99"),
        ("row_number()", "PARTITION BY id / 2 * 2 + few ORDER BY id", "place = 1"),
        ("row_number()", "PARTITION BY few ORDER BY id", "place <= 9223372036854775807"),
        ("rank()", "PARTITION BY few ORDER BY dense NULLS FIRST", "place BETWEEN 2 AND 50"),
        // Many of these strings tie in their first bytes.
        ("rank()", "PARTITION BY dense ORDER BY viewed DESC NULLS LAST", "place <= 4"),
        ("dense_rank()", "PARTITION BY few ORDER BY sparse", "place <= 5"),
        ("dense_rank()", "ORDER BY dense DESC", "place = 3"),
    ];
    for (call, window, condition) in cases {
        let sql = top(call, window, condition);
        let planned = async |partitions| plan(&sql, partitions, &rows).await;
        let right = expected(planned(1).await).await.sorted();
        for (partitions, pool_bytes) in [(1, PLENTY_BYTES), (2, PLENTY_BYTES), (1, HARDLY_ANY_BYTES)] {
            assert!(lowered(planned(partitions).await).contains("TopRows"), "{sql}");
            let answer = actual(planned(partitions).await, pool_bytes).await;
            assert!(answer.sorted() == right, "{sql}, {partitions} partitions, {pool_bytes} bytes");
        }
    }
}

#[tokio::test]
async fn the_first_rows_of_few_partitions_need_little_memory() {
    let (rows, window) = (table(20_000, 40, 8), "PARTITION BY dense ORDER BY id DESC");
    for (condition, spills) in [("place <= 3", false), ("place > 3", true)] {
        let sql = top("row_number()", window, condition);
        let planned = plan(&sql, 1, &rows).await;
        assert_eq!(actual(planned, LITTLE_BYTES).await.spilled_bytes > 0, spills, "{condition}");
    }
}

#[tokio::test]
async fn all_rows_are_sorted_if_later_ones_count() {
    let (rows, window) = (table(100, 10, 9), "PARTITION BY few ORDER BY dense");
    let with_lead = format!("SELECT rank() OVER ({window}) AS place, lead(id) OVER ({window}) FROM t");
    for sql in [
        top("rank()", window, "place <= 3 OR id = 7"),
        top("sum(id)", window, "place <= 3"),
        format!("SELECT * FROM ({with_lead}) WHERE place <= 3"),
    ] {
        assert!(!lowered(plan(&sql, 2, &rows).await).contains("TopRows"), "{sql}");
    }
}
