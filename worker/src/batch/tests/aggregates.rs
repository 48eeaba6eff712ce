use arrow::datatypes::DataType;
use datafusion::{
    error::DataFusionError,
    functions_aggregate::min_max::MaxAccumulator,
    logical_expr::{AggregateUDF, Volatility, create_udaf},
};
use thalweg_plan::functions::aggregate;

use super::*;

const CALLS: &str = "count(*), sum(id), min(string), avg(dense), count(DISTINCT few), median(id), \
                     max(id) FILTER (WHERE few = 1), first_value(viewed ORDER BY id), \
                     count(DISTINCT viewed), max(viewed)";

#[tokio::test]
async fn groups_are_right_in_any_memory() {
    let rows = table(3_000, 700, 2);
    let wide = "viewed, CAST(few AS DECIMAL(20, 2)), dense % 2, arrow_cast(right(string, 1), 'Utf8View')";
    for keys in ["dense", "sparse, few", "viewed", wide, "string, float", "nested", "id"] {
        // One partition aggregates in one step, several in a partial and a final one.
        for partitions in [1, 3] {
            let sql = format!("SELECT {keys}, {CALLS} FROM t GROUP BY {keys}");
            let planned = async || plan(&sql, config().with_target_partitions(partitions), &[&rows]).await;
            let right = expected(planned().await).await.sorted();
            for pool_bytes in [PLENTY_BYTES, 2 * LITTLE_BYTES] {
                let answer = actual(planned().await, pool_bytes).await;
                assert_eq!(
                    answer.spilled_bytes > 0,
                    pool_bytes < PLENTY_BYTES,
                    "{keys}, {partitions} partitions"
                );
                assert!(answer.sorted() == right, "{keys}, {partitions} partitions, {pool_bytes} bytes");
            }
        }
    }
}

#[tokio::test]
async fn a_key_may_be_null_only_after_many_groups() {
    let sql = "SELECT NULLIF(value % 500, CASE WHEN value > 2000 THEN 0 ELSE -1 END) AS k, value % 2, count(*) \
               FROM generate_series(1, 4000) GROUP BY 1, 2";
    let planned = async || plan(sql, config().with_target_partitions(1), &[]).await;
    assert_eq!(
        actual(planned().await, PLENTY_BYTES).await.sorted(),
        expected(planned().await).await.sorted()
    );
}

#[tokio::test]
async fn grouping_sets_are_right_in_any_memory() {
    let rows = table(2_000, 300, 6);
    let calls = "few, count(*), sum(id), max(string) FILTER (WHERE id > 9)";
    for (columns, sets) in [
        (calls, "CUBE (few, viewed, dense)"),
        (calls, "ROLLUP (few, id)"),
        (calls, "GROUPING SETS ((few), (few), (viewed, dense))"),
        ("few, string, grouping(few, string), count(DISTINCT dense), min(viewed)", "CUBE (few, string)"),
        ("few, viewed", "GROUPING SETS ((), (viewed), (few, viewed), ())"),
    ] {
        let sql = format!("SELECT {columns} FROM t GROUP BY {sets}");
        let planned = async || plan(&sql, config().with_target_partitions(2), &[&rows]).await;
        let right = expected(planned().await).await.sorted();
        for pool_bytes in [PLENTY_BYTES, LITTLE_BYTES] {
            assert!(
                actual(planned().await, pool_bytes).await.sorted() == right,
                "{sets}, {pool_bytes} bytes"
            );
        }
    }
}

#[tokio::test]
async fn parts_that_are_too_large_are_divided_again() {
    let (rows, sql) = (table(40_000, 30_000, 3), "SELECT dense, sum(id) FROM t GROUP BY dense");
    let planned = async || plan(sql, config().with_target_partitions(1), &[&rows]).await;
    let once = actual(planned().await, LITTLE_BYTES).await;
    let again = actual(planned().await, HARDLY_ANY_BYTES).await;
    assert!(again.spilled_bytes > 2 * once.spilled_bytes);
    assert!(again.sorted() == expected(planned().await).await.sorted());
}

#[tokio::test]
async fn many_clustered_or_unique_keys_pass_the_partial_aggregate() {
    for key in ["value / 3", "value", "value * 7919 % 100003"] {
        let groups = format!(
            "SELECT {key} AS k, sum(value) AS s, count(*) AS n FROM generate_series(1, 400000) GROUP BY k"
        );
        let sql = format!("SELECT count(*), sum(k * n), sum(s % 1000) FROM ({groups})");
        // Unoptimised, DataFusion's COUNT visits all of its groups after each batch.
        let planned =
            async || plan(&sql, config().with_target_partitions(2).with_batch_size(8192), &[]).await;
        assert_eq!(actual(planned().await, PLENTY_BYTES).await.rows, expected(planned().await).await.rows);
    }
}

#[tokio::test]
async fn a_result_that_is_larger_than_memory_is_an_error() {
    let sql = "SELECT id / 1000000, array_agg(string) FROM t GROUP BY id / 1000000";
    let planned = plan(sql, config().with_target_partitions(1), &[&table(20_000, 700, 4)]).await;
    let error = run(lower(planned, true).unwrap(), LITTLE_BYTES).await.err().unwrap();
    assert!(matches!(error.find_root(), DataFusionError::ResourcesExhausted(_)), "{error}");
    assert!(error.to_string().contains("one group of ARRAY_AGG"), "{error}");
}

#[tokio::test]
async fn a_group_whose_values_do_not_fit_is_computed_from_disk() {
    let rows = table(12_000, 1_000_000, 11);
    let calls = "count(*), count(DISTINCT viewed), count(DISTINCT string), sum(DISTINCT id / 3), max(viewed), \
                 count(DISTINCT dense) FILTER (WHERE id < 0), array_agg(few ORDER BY viewed DESC, id) FILTER (WHERE id % 4 = 0), \
                 string_agg(left(string, 1), '' ORDER BY viewed DESC, id) FILTER (WHERE id % 20 = 0)";
    for by in ["", "GROUP BY id / 1000000", "GROUP BY CASE WHEN id % 50 = 0 THEN id END"] {
        for partitions in [1, 3] {
            let sql = format!("SELECT {calls} FROM t {by}");
            let planned = async || plan(&sql, config().with_target_partitions(partitions), &[&rows]).await;
            let answer = actual(planned().await, 4 * LITTLE_BYTES).await;
            assert!(answer.spilled_bytes > 0, "{by}, {partitions} partitions");
            assert!(
                answer.sorted() == expected(planned().await).await.sorted(),
                "{by}, {partitions} partitions"
            );
        }
    }
}

async fn plan_with(function: &AggregateUDF, sql: &str, partitions: usize, rows: &RecordBatch) -> Plan {
    let session = SessionContext::new_with_config(config().with_target_partitions(partitions));
    session.register_udaf(function.clone());
    let table = MemTable::try_new(rows.schema(), partitioned(rows, partitions)).unwrap();
    session.register_table("t", Arc::new(table)).unwrap();
    session.sql(sql).await.unwrap().create_physical_plan().await.unwrap()
}

#[tokio::test]
async fn percentile_disc_of_a_group_that_does_not_fit_is_computed_from_disk() {
    let declared = aggregate::functions().into_iter().find(|it| it.names().eq(["percentile_disc"]));
    let function = declared.unwrap().into_udaf();
    let rows = table(12_000, 1_000_000, 11);
    let calls = "percentile_disc(viewed, 0.28, false), percentile_disc(string, 0.9, true), \
                 percentile_disc(nested, 1.0, false), percentile_disc(float, 0.0, false), \
                 percentile_disc(id, 0.5, false) FILTER (WHERE id < 0), percentile_disc(id, 0.5, true)";
    for by in ["", "GROUP BY id / 1000000", "GROUP BY CASE WHEN id % 50 = 0 THEN id END"] {
        for partitions in [1, 3] {
            let sql = format!("SELECT {calls} FROM t {by}");
            let planned = async || plan_with(&function, &sql, partitions, &rows).await;
            let answer = actual(planned().await, 4 * LITTLE_BYTES).await;
            assert!(answer.spilled_bytes > 0, "{by}, {partitions} partitions");
            assert_eq!(answer.sorted(), expected(planned().await).await.sorted(), "{by}, {partitions}");
        }
    }
}

#[tokio::test]
async fn a_users_aggregate_may_be_named_percentile_disc() {
    let function = create_udaf(
        "percentile_disc",
        vec![DataType::Int64],
        Arc::new(DataType::Int64),
        Volatility::Immutable,
        Arc::new(|_| Ok(Box::new(MaxAccumulator::try_new(&DataType::Int64)?))),
        Arc::new(vec![DataType::Int64]),
    );
    let sql = "SELECT percentile_disc(id) FROM t GROUP BY id % 2";
    let planned = plan_with(&function, sql, 1, &table(100, 10, 1)).await;
    assert_eq!(actual(planned, PLENTY_BYTES).await.sorted(), ["98", "99"]);
}

#[tokio::test]
async fn an_error_below_the_exchange_of_collected_values_reaches_the_result() {
    let sql = "SELECT few, array_agg(1 / (id - 700)) FROM t GROUP BY few";
    let planned = plan(sql, config().with_target_partitions(3), &[&table(1_000, 10, 14)]).await;
    let error = run(lower(planned, true).unwrap(), PLENTY_BYTES).await.err().unwrap();
    assert!(error.to_string().contains("Divide by zero"), "{error}");
}

#[tokio::test]
async fn an_aggregate_without_keys_has_a_row_for_no_rows() {
    let rows = table(100, 10, 12);
    for partitions in [1, 3] {
        let sql = "SELECT count(*), sum(id), count(DISTINCT few), array_agg(viewed) FROM t WHERE id % 2 = 2";
        let planned = plan(sql, config().with_target_partitions(partitions), &[&rows]).await;
        assert_eq!(actual(planned, PLENTY_BYTES).await.rows, ["0|NULL|0|NULL"]);
    }
}

#[tokio::test]
async fn groups_of_sorted_input_keep_its_order() {
    let rows = table(3_000, 700, 13);
    let sql = "SELECT dense, array_agg(viewed) FROM (SELECT * FROM t ORDER BY dense DESC, id LIMIT 2500) \
               GROUP BY dense ORDER BY dense DESC";
    let planned = async || plan(sql, config().with_target_partitions(1), &[&rows]).await;
    assert!(actual(planned().await, LITTLE_BYTES).await.rows == expected(planned().await).await.rows);
}

#[tokio::test]
async fn collected_first_and_last_values_are_right_in_any_memory() {
    let rows = table(1_500, 200, 7);
    let calls = ["viewed", "nested", "sparse"].map(|value| {
        ["array_agg", "first_value", "last_value"].map(|function| {
            let call = format!("{function}({value})");
            format!("{call}, {call} IGNORE NULLS, {call} FILTER (WHERE few = 1)")
        })
    });
    for keys in ["few", "dense", "id / 5", "id"] {
        let sql = format!("SELECT {keys}, {} FROM t GROUP BY {keys}", calls.as_flattened().join(", "));
        // With one partition, the rows arrive in one order.
        let planned = async || plan(&sql, config().with_target_partitions(1), &[&rows]).await;
        let right = expected(planned().await).await.sorted();
        assert!(actual(planned().await, PLENTY_BYTES).await.sorted() == right, "{keys}");
        if keys != "few" {
            let answer = actual(planned().await, 2 * LITTLE_BYTES).await;
            assert!(answer.spilled_bytes > 0 && answer.sorted() == right, "{keys} in little memory");
        }
    }
}

#[tokio::test]
async fn rows_that_pass_a_full_partial_aggregate_are_states_of_their_own() {
    let rows = table(2_000, 200, 8);
    let sql = "SELECT id + 1, array_agg(viewed), array_agg(dense) FILTER (WHERE few = 1) IGNORE NULLS, \
               first_value(string) FILTER (WHERE few = 0), last_value(sparse) IGNORE NULLS, \
               min(viewed) FILTER (WHERE few = 1), string_agg(viewed, ',') FILTER (WHERE few = 0), \
               count(DISTINCT dense) FILTER (WHERE few = 1), count(DISTINCT viewed) FROM t GROUP BY 1";
    let planned = async || plan(sql, config().with_target_partitions(2), &[&rows]).await;
    assert!(actual(planned().await, LITTLE_BYTES).await.sorted() == expected(planned().await).await.sorted());
}

/// Compares calls whose results do not depend on the order in which partitions arrive.
async fn assert_right_in_any_memory(calls: &str) {
    let rows = table(3_000, 200, 9);
    for keys in ["dense", "id / 5"] {
        for partitions in [1, 3] {
            let sql = format!("SELECT {keys}, {calls} FROM t GROUP BY {keys}");
            let planned = async || plan(&sql, config().with_target_partitions(partitions), &[&rows]).await;
            let right = expected(planned().await).await.sorted();
            assert!(actual(planned().await, PLENTY_BYTES).await.sorted() == right, "{keys}, {partitions}");
            let answer = actual(planned().await, LITTLE_BYTES).await;
            assert!(answer.spilled_bytes > 0 && answer.sorted() == right, "{keys}, {partitions}, spilled");
        }
    }
}

#[tokio::test]
async fn distinct_counts_and_extremes_are_right_in_any_memory() {
    let values = ["dense", "sparse", "viewed", "string", "dense > 90", "CAST(dense + 1 AS DECIMAL(20, 2))"];
    let calls = values.map(|value| {
        let calls = [format!("count(DISTINCT {value})"), format!("min({value})"), format!("max({value})")];
        calls.map(|call| format!("{call}, {call} FILTER (WHERE few = 1)"))
    });
    assert_right_in_any_memory(&calls.as_flattened().join(", ")).await;
}

#[tokio::test]
async fn sorted_lists_are_right_in_any_memory() {
    assert_right_in_any_memory(
        "string_agg(viewed, ', ' ORDER BY sparse DESC, id), array_agg(string ORDER BY viewed NULLS FIRST, id), \
         array_agg(nested ORDER BY few, id DESC) FILTER (WHERE few = 1) IGNORE NULLS",
    )
    .await;
    assert_right_in_any_memory(
        "array_agg(DISTINCT viewed ORDER BY viewed DESC), string_agg(DISTINCT string, '' ORDER BY string)",
    )
    .await;
}

#[tokio::test]
async fn strings_are_joined_in_their_order_of_arrival() {
    let rows = table(3_000, 200, 10);
    let sql = "SELECT dense, string_agg(viewed, ', '), string_agg(string, '') FILTER (WHERE sparse < 0), \
               string_agg(left(viewed, 0), '-') FROM t GROUP BY dense";
    let planned = async || plan(sql, config().with_target_partitions(1), &[&rows]).await;
    let right = expected(planned().await).await.sorted();
    assert!(actual(planned().await, PLENTY_BYTES).await.sorted() == right);
    let answer = actual(planned().await, LITTLE_BYTES).await;
    assert!(answer.spilled_bytes > 0 && answer.sorted() == right);
}
