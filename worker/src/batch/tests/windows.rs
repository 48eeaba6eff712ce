use datafusion::physical_plan::displayable;
use thalweg_plan::functions::{aggregate, window};

use super::*;

/// Plans a query over `t` with Thalweg's functions. DataFusion's own ranks are unsigned and are not lowered.
async fn plan(sql: &str, partitions: usize, rows: &RecordBatch) -> Plan {
    let session = SessionContext::new_with_config(config().with_target_partitions(partitions));
    // The rule gives a computed sort key an alias in only some calls, which fails a debug assertion of DataFusion.
    session.remove_optimizer_rule("common_sub_expression_eliminate");
    for function in window::functions() {
        session.register_udwf(Arc::unwrap_or_clone(function.into_udwf()));
    }
    for function in window::internal_functions() {
        session.register_udwf(Arc::unwrap_or_clone(function));
    }
    for function in aggregate::functions() {
        session.register_udaf(Arc::unwrap_or_clone(function.into_udaf()));
    }
    let table = MemTable::try_new(rows.schema(), partitioned(rows, partitions)).unwrap();
    session.register_table("t", Arc::new(table)).unwrap();
    session.sql(sql).await.unwrap().create_physical_plan().await.unwrap()
}

fn lowered(plan: Plan) -> String {
    displayable(lower(plan, true).unwrap().as_ref()).indent(false).to_string()
}

/// Compares the calls over each window with DataFusion's results, in plenty of memory and in hardly any.
async fn assert_right(calls: &[&str], windows: &[&str], rows: &RecordBatch) {
    for window in windows {
        let calls =
            calls.iter().enumerate().map(|(index, call)| format!("{call} OVER ({window}) AS c{index}"));
        let sql = format!("SELECT id, {} FROM t", calls.collect::<Vec<_>>().join(", "));
        let planned = async || plan(&sql, 1, rows).await;
        let lowered = lowered(planned().await);
        assert!(!lowered.contains("WindowAggExec"), "{lowered}");
        let right = expected(planned().await).await.sorted();
        for pool_bytes in [PLENTY_BYTES, HARDLY_ANY_BYTES] {
            let answer = actual(planned().await, pool_bytes).await.sorted();
            let wrong = answer.iter().zip(&right).find(|(found, right)| found != right);
            assert_eq!((answer.len(), wrong), (right.len(), None), "{window} in {pool_bytes} bytes");
        }
    }
}

/// Aggregates whose results do not depend on the order of peers.
const AGGREGATES: [&str; 13] = [
    "count(*)",
    "count(viewed)",
    "count(DISTINCT dense)",
    "sum(sparse * 255)",
    "sum(DISTINCT few)",
    "sum(CAST(dense AS DECIMAL(9, 2)))",
    // Two of these have more than 38 digits, and three more than 128 bits.
    "sum(CASE WHEN dense < 2 AND few IS NOT NULL THEN CAST(concat(few * 6, repeat('0', 37)) AS DECIMAL(38, 0)) END)",
    "sum(CASE WHEN id > 500 THEN id END)",
    "sum(CASE WHEN dense > 20 THEN float END)",
    "min(dense)",
    "max(CAST(dense AS DECIMAL(9, 2)))",
    "max(float)",
    "min(viewed)",
];

#[tokio::test]
async fn ranks_are_right_across_batches() {
    let windows = [
        "PARTITION BY dense ORDER BY viewed",
        "PARTITION BY few, viewed ORDER BY dense DESC, id",
        // These peers fill several batches.
        "ORDER BY few",
        "PARTITION BY few ORDER BY id / 300",
        "PARTITION BY few",
        "",
    ];
    let rows = table(1_000, 40, 5);
    assert_right(&["rank()", "dense_rank()", "count(*)"], &windows, &rows).await;
    assert_right(&["percent_rank()", "cume_dist()"], &windows[..4], &rows).await;
    assert_right(&["row_number()", "ntile(7)", "ntile(400)"], &["PARTITION BY few ORDER BY id"], &rows).await;
}

#[tokio::test]
async fn aggregates_are_right_over_all_kinds_of_frames() {
    let windows = [
        "",
        "PARTITION BY dense",
        "PARTITION BY few ORDER BY id / 200",
        "PARTITION BY few ORDER BY id ROWS UNBOUNDED PRECEDING",
        "PARTITION BY dense ORDER BY id ROWS BETWEEN 3 PRECEDING AND 1 PRECEDING",
        "PARTITION BY few ORDER BY id ROWS BETWEEN 250 PRECEDING AND 64 FOLLOWING",
        "ORDER BY id DESC ROWS BETWEEN 65 FOLLOWING AND 300 FOLLOWING",
        "PARTITION BY few ORDER BY id ROWS BETWEEN CURRENT ROW AND UNBOUNDED FOLLOWING",
        "PARTITION BY few ORDER BY viewed RANGE BETWEEN CURRENT ROW AND CURRENT ROW",
        "PARTITION BY few ORDER BY dense RANGE 3 PRECEDING",
        "ORDER BY dense DESC NULLS LAST RANGE BETWEEN 2 FOLLOWING AND 20 FOLLOWING",
        "ORDER BY id RANGE BETWEEN UNBOUNDED PRECEDING AND 70 PRECEDING",
        "PARTITION BY few ORDER BY dense GROUPS BETWEEN UNBOUNDED PRECEDING AND 1 PRECEDING",
        "ORDER BY few, dense DESC GROUPS BETWEEN 2 PRECEDING AND 30 FOLLOWING",
    ];
    assert_right(&AGGREGATES, &windows, &table(600, 40, 5)).await;
}

#[tokio::test]
async fn variances_are_right_over_frames_that_slide() {
    let calls = [
        "var_pop(float)",
        "var_samp(CAST(dense AS DOUBLE))",
        "stddev_pop(CAST(few AS DOUBLE))",
        "stddev_samp(float)",
    ];
    let windows = [
        "PARTITION BY dense ORDER BY id ROWS BETWEEN 3 PRECEDING AND 1 PRECEDING",
        "PARTITION BY few ORDER BY id ROWS BETWEEN 70 PRECEDING AND 5 FOLLOWING",
    ];
    assert_right(&calls, &windows, &table(600, 40, 5)).await;
}

#[tokio::test]
async fn range_offsets_are_right_for_all_types_of_keys() {
    let time = "to_timestamp_seconds(dense * 100000)";
    let windows = [
        "ORDER BY float + 0.0 RANGE BETWEEN 1.5 PRECEDING AND 0.5 FOLLOWING".to_owned(),
        "ORDER BY CAST(dense AS DECIMAL(9, 2)) DESC RANGE 2.5 PRECEDING".to_owned(),
        // Both bounds overflow for some keys. DataFusion would then include NULL keys.
        "ORDER BY CAST(coalesce(dense, 0) * 6 - 100 AS TINYINT) RANGE BETWEEN 30 PRECEDING AND 30 FOLLOWING".to_owned(),
        format!("PARTITION BY few ORDER BY {time} NULLS FIRST RANGE INTERVAL '7' DAY PRECEDING"),
        // At midnight, the bound never moves back, which DataFusion's cannot.
        "ORDER BY to_timestamp_seconds(dense * 86400) RANGE BETWEEN CURRENT ROW AND INTERVAL '1' MONTH FOLLOWING"
            .to_owned(),
        format!("ORDER BY CAST({time} AS DATE) DESC RANGE INTERVAL '3' DAY PRECEDING"),
    ];
    assert_right(&["count(*)", "sum(id)"], &windows.each_ref().map(String::as_str), &table(600, 40, 4)).await;
}

#[tokio::test]
async fn values_of_other_rows_are_right() {
    let rows = table(600, 40, 3);
    let shifts = [
        "lag(viewed)",
        "lag(dense, 250, -1)",
        "lag(id, -2)",
        "lead(string, 0)",
        "lag_by_row(viewed, CAST(dense * 9 - 100 AS BIGINT), viewed)",
        "lead_by_row(id, CAST(few AS BIGINT), -id)",
        "lead(nested, 65)",
        "lag_skipping_nulls(CASE WHEN dense = 5 THEN id END, 2)",
        "lead_skipping_nulls(CASE WHEN dense = 5 THEN id END, 2, 0)",
    ];
    let windows = ["ORDER BY id", "PARTITION BY few ORDER BY id DESC", "PARTITION BY dense ORDER BY id"];
    assert_right(&shifts, &windows, &rows).await;
    let ends = [
        "first_value(viewed)",
        "last_value(viewed)",
        "first_value_skipping_nulls(CASE WHEN dense = 5 THEN id END)",
        "last_value_skipping_nulls(CASE WHEN dense = 5 THEN id END)",
    ];
    let windows = [
        "PARTITION BY few ORDER BY id ROWS BETWEEN UNBOUNDED PRECEDING AND UNBOUNDED FOLLOWING",
        "PARTITION BY few ORDER BY id ROWS UNBOUNDED PRECEDING",
        "ORDER BY id ROWS BETWEEN 250 PRECEDING AND 3 PRECEDING",
        "PARTITION BY dense ORDER BY id RANGE BETWEEN 1 FOLLOWING AND 100 FOLLOWING",
    ];
    assert_right(&ends, &windows, &rows).await;
}

#[tokio::test]
async fn only_rows_that_a_frame_reaches_spill() {
    let rows = table(3_000, 40, 6);
    for (frame, spills) in [
        ("ROWS BETWEEN 10 PRECEDING AND 10 FOLLOWING", false),
        ("ROWS UNBOUNDED PRECEDING", false),
        ("ROWS 2000 PRECEDING", true),
        ("ROWS BETWEEN CURRENT ROW AND UNBOUNDED FOLLOWING", true),
    ] {
        // Without an order there is no sort, which would spill.
        let sql =
            format!("SELECT viewed, sum(sparse) OVER ({frame}), first_value(string) OVER ({frame}) FROM t");
        let planned = async || plan(&sql, 1, &rows).await;
        let answer = actual(planned().await, HARDLY_ANY_BYTES).await;
        assert_eq!(answer.spilled_bytes > 0, spills, "{frame}");
        assert!(answer.rows == expected(planned().await).await.rows, "{frame}");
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
