use super::*;

#[tokio::test]
async fn a_sort_is_right_and_stable_in_any_memory() {
    let rows = table(3_000, 700, 1);
    let one = || config().with_target_partitions(1);
    for keys in
        ["dense", "sparse DESC, dense NULLS FIRST", "few, viewed DESC", "string", "float DESC", "nested"]
    {
        let stable =
            expected(plan(&format!("SELECT * FROM t ORDER BY {keys}, id"), one(), &[&rows]).await).await;
        for pool_bytes in [PLENTY_BYTES, LITTLE_BYTES, HARDLY_ANY_BYTES] {
            let sort = plan(&format!("SELECT * FROM t ORDER BY {keys}"), one(), &[&rows]).await;
            let answer = actual(sort, pool_bytes).await;
            assert!(answer.rows == stable.rows, "{keys} in {pool_bytes} bytes");
            assert_eq!(answer.spilled_bytes > 0, pool_bytes < PLENTY_BYTES);
        }
    }
}

#[tokio::test]
async fn a_large_limit_gives_the_first_rows_of_the_stable_order_in_any_memory() {
    let rows = table(8_000, 700, 3);
    for keys in
        ["few", "id DESC", "sparse DESC NULLS LAST, dense", "viewed NULLS FIRST", "float DESC", "nested"]
    {
        let planned = async |rest| {
            plan(
                &format!("SELECT * FROM t ORDER BY {keys}{rest}"),
                config().with_target_partitions(1),
                &[&rows],
            )
            .await
        };
        let stable = expected(planned(", id").await).await;
        for pool_bytes in [PLENTY_BYTES, LITTLE_BYTES] {
            let answer = actual(planned(" LIMIT 1500").await, pool_bytes).await;
            assert!(answer.rows == stable.rows[..1_500], "{keys} in {pool_bytes} bytes");
            assert_eq!(answer.spilled_bytes > 0, pool_bytes < PLENTY_BYTES);
        }
    }
}

#[tokio::test]
async fn a_sort_of_no_rows_is_empty() {
    let sort = plan("SELECT * FROM t WHERE id < 0 ORDER BY viewed", config(), &[&table(100, 10, 1)]).await;
    assert!(actual(sort, LITTLE_BYTES).await.rows.is_empty());
}

#[tokio::test]
async fn integers_sort_by_radix_and_at_the_ends_of_their_range() {
    let rows = table(5_000, 700, 2);
    let extremes = "CASE few WHEN 0 THEN 9223372036854775807 - id WHEN 1 THEN -9223372036854775807 + id END";
    for keys in ["dense DESC NULLS LAST, few NULLS FIRST", "CAST(dense AS DECIMAL(30, 2)), id % 1", extremes]
    {
        assert_stable_order(keys, &rows).await;
    }
}

#[tokio::test]
async fn short_strings_and_narrow_numbers_sort_as_integers() {
    let rows = table(5_000, 700, 2);
    // Some are prefixes of others, and end in the lowest byte.
    let texts = ["", "\0", "a", "a\0", "ab", "é", "\u{10FFFF}", "twelve bytes", "twelve byter"];
    let column = |count: usize| {
        Arc::new(StringViewArray::from_iter((0..5_000).map(|row| texts[..count].get(row * 13 % (count + 1)))))
            as ArrayRef
    };
    let numbers = ["id", "few", "dense", "float"].map(|name| (name, Arc::clone(&rows[name])));
    let rows =
        RecordBatch::try_from_iter(numbers.into_iter().chain([("code", column(6)), ("name", column(9))]))
            .unwrap();
    for keys in [
        "code, dense",
        "name DESC NULLS LAST, CAST(few AS TINYINT)",
        "code DESC, -float",
        "CAST(dense * 8 AS SMALLINT) DESC, name NULLS FIRST",
    ] {
        assert_stable_order(keys, &rows).await;
    }
}

async fn assert_stable_order(keys: &str, rows: &RecordBatch) {
    let planned = async |rest| {
        plan(&format!("SELECT id FROM t ORDER BY {keys}{rest}"), config().with_target_partitions(1), &[rows])
            .await
    };
    let stable = expected(planned(", id").await).await;
    assert!(actual(planned("").await, PLENTY_BYTES).await.rows == stable.rows, "{keys}");
}

#[tokio::test]
async fn a_small_limit_above_a_join_needs_little_memory() {
    let rows = table(600, 700, 1);
    for join in ["JOIN t b ON a.dense = b.dense", "FULL JOIN t b ON a.id + b.id = 500"] {
        let sql = format!("SELECT a.viewed, b.string FROM t a {join} ORDER BY a.id DESC, b.id LIMIT 4");
        let planned = async || plan(&sql, config().with_target_partitions(2), &[&rows]).await;
        let answer = actual(planned().await, LITTLE_BYTES).await;
        assert!(answer.rows == expected(planned().await).await.rows, "{sql}");
        let lowered = lower(planned().await, true).unwrap();
        let shown = datafusion::physical_plan::displayable(lowered.as_ref()).indent(false).to_string();
        assert!(!shown.contains("TopK") && !shown.contains("JoinExec"), "{shown}");
    }
}
