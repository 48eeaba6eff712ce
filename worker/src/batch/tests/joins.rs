use arrow::datatypes::Schema;
use datafusion::{
    common::{JoinSide, JoinType, NullEquality},
    datasource::memory::MemorySourceConfig,
    logical_expr::Operator,
    physical_expr::{
        Partitioning, PhysicalSortExpr,
        expressions::{BinaryExpr, Column, col},
    },
    physical_plan::{
        displayable,
        joins::{
            HashJoinExecBuilder, PartitionMode,
            utils::{ColumnIndex, JoinFilter},
        },
        repartition::RepartitionExec,
    },
};

use super::*;
use crate::wide_rows::{COPIED_BYTES_MAX, copied_bytes};

const KINDS: [JoinType; 10] = [
    JoinType::Inner,
    JoinType::Left,
    JoinType::Right,
    JoinType::Full,
    JoinType::LeftSemi,
    JoinType::RightSemi,
    JoinType::LeftAnti,
    JoinType::RightAnti,
    JoinType::LeftMark,
    JoinType::RightMark,
];

#[derive(Debug, Clone, Copy)]
struct Case {
    kind: JoinType,
    keys: &'static [&'static str],
    mode: PartitionMode,
    nulls: NullEquality,
    has_filter: bool,
    is_ordered: bool,
}

impl Case {
    fn new(kind: JoinType, keys: &'static [&'static str]) -> Self {
        let (mode, nulls) = (PartitionMode::CollectLeft, NullEquality::NullEqualsNothing);
        Self { kind, keys, mode, nulls, has_filter: false, is_ordered: false }
    }

    fn plan(self, build: &RecordBatch, probe: &RecordBatch) -> Plan {
        let schema = build.schema();
        let keys: Vec<_> = self.keys.iter().map(|key| col(key, &schema).unwrap()).collect();
        let input = |rows: &RecordBatch, partitions: usize| -> Plan {
            let mut source =
                MemorySourceConfig::try_new(&partitioned(rows, partitions), rows.schema(), None).unwrap();
            if self.is_ordered {
                let by_id = PhysicalSortExpr::new_default(col("id", &schema).unwrap());
                source = source.try_with_sort_information(vec![[by_id].into()]).unwrap();
            }
            let scan = datafusion::datasource::source::DataSourceExec::from_data_source(source);
            match self.mode {
                PartitionMode::Partitioned => {
                    Arc::new(RepartitionExec::try_new(scan, Partitioning::Hash(keys.clone(), 2)).unwrap())
                }
                _ => scan,
            }
        };
        let on = keys.iter().map(|key| (Arc::clone(key), Arc::clone(key))).collect();
        HashJoinExecBuilder::new(input(build, 1), input(probe, 2), on, self.kind)
            .with_partition_mode(self.mode)
            .with_null_equality(self.nulls)
            .with_filter(self.has_filter.then(|| less_sparse(&schema)))
            .build_exec()
            .unwrap()
    }

    async fn check(self, build: &RecordBatch, probe: &RecordBatch, pools: &[usize]) {
        let right = expected(self.plan(build, probe)).await.sorted();
        for pool_bytes in pools {
            let answer = actual(self.plan(build, probe), *pool_bytes).await;
            assert_eq!(
                answer.spilled_bytes > 0,
                *pool_bytes < PLENTY_BYTES,
                "{self:?} in {pool_bytes} bytes"
            );
            assert!(answer.sorted() == right, "{self:?} in {pool_bytes} bytes");
        }
    }
}

/// `build.sparse < probe.sparse`
fn less_sparse(schema: &Schema) -> JoinFilter {
    let (index, field) = schema.column_with_name("sparse").unwrap();
    let less =
        BinaryExpr::new(Arc::new(Column::new("sparse", 0)), Operator::Lt, Arc::new(Column::new("sparse", 1)));
    let columns = [JoinSide::Left, JoinSide::Right].map(|side| ColumnIndex { index, side });
    JoinFilter::new(
        Arc::new(less),
        columns.to_vec(),
        Arc::new(Schema::new(vec![field.clone(), field.clone()])),
    )
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn each_kind_of_join_is_right_in_any_memory() {
    let (large, small) = (table(1_500, 900, 5), table(700, 900, 6));
    let keys: [&[&str]; 7] =
        [&["dense"], &["id"], &["sparse"], &["viewed"], &["string", "few"], &["float"], &["nested"]];
    let mut variant = 0;
    for kind in KINDS {
        for keys in keys {
            // Seven keys and sixteen variants have no common factor, so the pairings keep changing.
            variant += 1;
            let case = Case {
                mode: if variant & 1 == 0 { PartitionMode::CollectLeft } else { PartitionMode::Partitioned },
                nulls: if variant & 2 == 0 {
                    NullEquality::NullEqualsNothing
                } else {
                    NullEquality::NullEqualsNull
                },
                has_filter: variant & 4 == 0,
                ..Case::new(kind, keys)
            };
            let (build, probe) = if variant & 8 == 0 { (&large, &small) } else { (&small, &large) };
            case.check(build, probe, &[PLENTY_BYTES, LITTLE_BYTES]).await;
        }
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_key_with_more_rows_than_fit_is_joined_in_portions() {
    let (build, probe) = (table(220, 9, 7), table(200, 11, 8));
    for kind in KINDS {
        for has_filter in [false, true] {
            let case = Case { has_filter, ..Case::new(kind, &["few"]) };
            case.check(&build, &probe, &[PLENTY_BYTES, HARDLY_ANY_BYTES]).await;
        }
    }
}

#[tokio::test]
async fn copies_of_a_wide_row_come_in_small_batches() {
    let with_texts = |rows: RecordBatch, first_bytes: usize| {
        let texts = (0..rows.num_rows()).map(|row| "x".repeat(if row == 0 { first_bytes } else { 1 }));
        let mut columns = rows.columns().to_vec();
        columns[rows.schema().index_of("string").unwrap()] = Arc::new(StringArray::from_iter_values(texts));
        RecordBatch::try_new(rows.schema(), columns).unwrap()
    };
    let wide_bytes = COPIED_BYTES_MAX / 4;
    let (build, probe) = (with_texts(table(30, 2, 14), wide_bytes), with_texts(table(40, 3, 15), wide_bytes));
    for kind in [JoinType::Inner, JoinType::Right] {
        let case = Case { is_ordered: true, ..Case::new(kind, &["dense"]) };
        let right = expected(case.plan(&build, &probe)).await.rows;
        assert!(actual(case.plan(&build, &probe), PLENTY_BYTES).await.rows == right, "{kind}");
        let plan = lower(case.plan(&build, &probe), true).unwrap();
        let batches = collect_partitioned(plan, Arc::default()).await.unwrap().concat();
        let sizes = Vec::from_iter(batches.iter().map(|batch| copied_bytes(batch.columns())));
        assert!(sizes.iter().sum::<usize>() > 3 * COPIED_BYTES_MAX, "{sizes:?}");
        assert!(sizes.iter().all(|bytes| *bytes <= COPIED_BYTES_MAX + 2 * wide_bytes), "{sizes:?}");
    }
}

#[tokio::test]
async fn either_side_may_be_empty() {
    let (rows, none) = (table(100, 9, 9), table(0, 9, 9));
    for kind in KINDS {
        Case::new(kind, &["dense"]).check(&none, &rows, &[PLENTY_BYTES]).await;
        Case::new(kind, &["viewed"]).check(&rows, &none, &[PLENTY_BYTES, HARDLY_ANY_BYTES]).await;
    }
}

#[tokio::test]
async fn the_order_of_the_probe_side_is_kept() {
    let (build, probe) = (table(1_500, 900, 10), table(700, 900, 11));
    for kind in
        [JoinType::Inner, JoinType::Right, JoinType::RightSemi, JoinType::RightAnti, JoinType::RightMark]
    {
        let case = Case { is_ordered: true, ..Case::new(kind, &["dense"]) };
        let right = expected(case.plan(&build, &probe)).await.rows;
        for pool_bytes in [PLENTY_BYTES, LITTLE_BYTES] {
            assert!(
                actual(case.plan(&build, &probe), pool_bytes).await.rows == right,
                "{kind} in {pool_bytes} bytes"
            );
        }
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn key_filters_change_no_answer() {
    let (small, large) = (table(40, 300, 12), table(3_000, 300, 13));
    for probe in [
        "(SELECT dense, viewed, sum(id) AS v FROM u GROUP BY dense, viewed)",
        "(SELECT a.dense, a.viewed, b.id AS v FROM u a LEFT JOIN u b ON a.sparse = b.sparse AND b.few = 1)",
        "(SELECT b.dense, b.viewed, a.id AS v FROM u a JOIN u b ON a.id = b.id + 1 WHERE a.few = 0)",
    ] {
        for on in ["t.dense = p.dense", "t.viewed IS NOT DISTINCT FROM p.viewed"] {
            for shared_rows in [0, 1_000] {
                let mut config = config().with_target_partitions(3);
                config.options_mut().optimizer.hash_join_single_partition_threshold_rows = shared_rows;
                config.options_mut().optimizer.hash_join_single_partition_threshold = shared_rows << 10;
                config.options_mut().optimizer.join_reordering = false;
                let sql = format!("SELECT t.id, p.v FROM t JOIN {probe} p ON {on}");
                let planned = async || plan(&sql, config.clone(), &[&small, &large]).await;
                let lowered = lower(planned().await, true).unwrap();
                assert!(
                    displayable(lowered.as_ref()).indent(false).to_string().contains("KeyFilter"),
                    "{sql}"
                );
                let answer = run(lowered, PLENTY_BYTES).await.unwrap().sorted();
                assert!(!answer.is_empty() && answer == expected(planned().await).await.sorted(), "{sql}");
            }
        }
    }
}

/// Joins `t` and `u` in every way that SQL can ask for.
fn statements(on: &str) -> [String; 7] {
    [
        format!("SELECT t.id, u.id FROM t JOIN u ON {on}"),
        format!("SELECT t.id, u.id FROM t LEFT JOIN u ON {on}"),
        format!("SELECT t.id, u.id FROM t FULL JOIN u ON {on}"),
        format!("SELECT t.id FROM t LEFT SEMI JOIN u ON {on}"),
        format!("SELECT u.id FROM t RIGHT SEMI JOIN u ON {on}"),
        format!("SELECT t.id FROM t LEFT ANTI JOIN u ON {on}"),
        format!("SELECT u.id FROM t RIGHT ANTI JOIN u ON {on}"),
    ]
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_index_on_the_filter_changes_no_answer() {
    let tables = [&table(330, 60, 14), &table(150, 60, 15)];
    let mut config = config().with_target_partitions(2);
    config.options_mut().optimizer.join_reordering = false;
    for on in [
        "u.id BETWEEN t.dense AND t.dense + t.few",
        "t.id > u.dense AND t.id < u.dense + 3",
        "t.sparse > u.sparse AND t.id < u.dense",
        "t.float >= u.float AND t.float <= u.float",
        "t.viewed < u.viewed AND t.string > u.string AND t.id < u.dense",
        "t.id::DECIMAL(38, 20) < u.dense::DECIMAL(38, 20)",
        "abs(t.id - u.id) < 2",
        "abs(t.float - u.float) <= 0.5",
        "u.id::DECIMAL(9, 2) - t.id::DECIMAL(9, 2) BETWEEN 1 AND 2",
        // The difference wraps around.
        "t.sparse * 256 - u.sparse * 256 BETWEEN 0 AND 1",
        "t.id = u.dense OR t.viewed = u.viewed",
        "(t.dense = u.dense OR (t.float IS NOT DISTINCT FROM u.float)) AND t.id < u.id",
        "t.id IN (u.id, u.sparse, u.few, u.id + 1)",
        "t.dense = u.dense OR t.dense IS NULL OR u.dense IS NULL",
        "t.few = u.few AND t.id BETWEEN u.id - 3 AND u.id",
        "t.few = u.few AND ((t.dense IS NOT DISTINCT FROM u.dense) OR t.id = u.id)",
        "t.few = u.few AND (t.dense IS NOT DISTINCT FROM u.dense)",
        "t.id - u.dense = 2",
        "t.id BETWEEN u.id AND coalesce(u.dense, t.id)",
        "(t.id >= u.dense OR u.dense IS NULL) AND (t.id < u.id OR u.few IS NULL)",
        "(t.float <= u.float) IS FALSE AND t.id < u.dense",
        "(t.dense < u.dense) IS NULL",
        "t.dense <> u.dense AND t.id < u.few",
        "t.viewed LIKE u.viewed || '%'",
        "u.string LIKE replace(t.string, '1', '_') AND t.id < u.id",
        "starts_with(u.viewed, t.viewed) OR t.viewed LIKE '%' || u.viewed",
        // Rows with a zero have no partner, so nothing is divided by it.
        "t.few = nullif(u.few, 0) AND t.id / t.few < u.id AND t.id > u.id - 5",
    ] {
        for sql in statements(on) {
            let planned = async || plan(&sql, config.clone(), &tables).await;
            let lowered =
                displayable(lower(planned().await, true).unwrap().as_ref()).indent(false).to_string();
            assert!(!lowered.contains("JoinExec"), "{sql}: {lowered}");
            let right = expected(planned().await).await.sorted();
            for pool_bytes in [PLENTY_BYTES, HARDLY_ANY_BYTES] {
                assert!(actual(planned().await, pool_bytes).await.sorted() == right, "{sql} in {pool_bytes}");
            }
        }
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_cross_join_spills() {
    let tables = [&table(1_500, 60, 16), &table(400, 60, 17)];
    for sql in [
        "SELECT t.viewed, u.viewed FROM t CROSS JOIN u WHERE u.id % 50 = 0",
        "SELECT count(*) FROM t CROSS JOIN u WHERE t.id >= 0 AND u.id % 50 = 0",
    ] {
        let mut config = config().with_target_partitions(2);
        config.options_mut().optimizer.join_reordering = false;
        let planned = async || plan(sql, config.clone(), &tables).await;
        let answer = actual(planned().await, HARDLY_ANY_BYTES).await;
        assert!(answer.spilled_bytes > 0, "{sql}");
        assert!(answer.sorted() == expected(planned().await).await.sorted(), "{sql}");
    }
}
