use datafusion::physical_plan::displayable;

use super::*;

#[tokio::test]
async fn running_values_are_right_across_batches() {
    let rows = table(1_000, 40, 5);
    // DataFusion's own ranks are unsigned, so only Thalweg's SQL tests reach ours.
    let calls = [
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
    ];
    for window in windows {
        let sql =
            format!("SELECT id, {} FROM t", calls.map(|call| format!("{call} OVER ({window})")).join(", "));
        let planned = async || plan(&sql, config().with_target_partitions(2), &[&rows]).await;
        let lowered = displayable(lower(planned().await, true).unwrap().as_ref()).indent(false).to_string();
        assert!(!lowered.contains("WindowAggExec"), "{lowered}");
        let right = expected(planned().await).await.sorted();
        assert!(actual(planned().await, PLENTY_BYTES).await.sorted() == right, "{window}");
    }
}
