use arrow::{compute::cast, datatypes::DataType};
use datafusion::{
    common::tree_node::Transformed,
    datasource::{physical_plan::FileScanConfig, source::DataSourceExec},
    parquet::{
        arrow::ArrowWriter,
        file::properties::{WriterProperties, WriterPropertiesBuilder, WriterVersion},
    },
    prelude::ParquetReadOptions,
};
use thalweg_connector_core::{ConnectorList, ConnectorRegistry, Entry};
use thalweg_files::{FilesystemConnector, filtered_scan::DROPPED_ROWS};
use thalweg_plan::{exec::OpenSource as _, tree::Tree as _};

use super::*;

/// Writes `t` with 4,000 rows and `u` with 30, and returns a session that has them.
async fn session(folder: &std::path::Path, properties: WriterPropertiesBuilder) -> SessionContext {
    let session =
        SessionContext::new_with_config(config().with_target_partitions(2).with_repartition_file_min_size(1));
    let properties = properties.set_max_row_group_row_count(Some(1_000)).set_data_page_row_count_limit(100);
    let properties = properties.set_write_batch_size(100).build();
    for (name, rows) in [("t", table(4_000, 100, 1)), ("u", table(30, 100, 2))] {
        let path = folder.join(format!("{name}.parquet"));
        let file = std::fs::File::create(&path).unwrap();
        let mut writer = ArrowWriter::try_new(file, rows.schema(), Some(properties.clone())).unwrap();
        writer.write(&rows).unwrap();
        writer.close().unwrap();
        session.register_parquet(name, path.to_str().unwrap(), Default::default()).await.unwrap();
    }
    session
}

/// Plans a query, with its scans prepared as a worker does.
async fn prepared(session: &SessionContext, sql: &str) -> Plan {
    let list = ConnectorList(&[("filesystem", Entry::Included(&FilesystemConnector))]);
    let connectors = ConnectorRegistry::new(list, Default::default()).unwrap();
    let plan = session.sql(sql).await.unwrap().create_physical_plan().await.unwrap();
    let prepare = |node: Plan| {
        let Some(scan) = node.downcast_ref::<DataSourceExec>() else { return Ok(Transformed::no(node)) };
        let config = scan.data_source().downcast_ref::<FileScanConfig>().unwrap().clone();
        Ok(Transformed::yes(DataSourceExec::from_data_source(
            connectors.file_scan(config, &session.runtime_env())?,
        ) as Plan))
    };
    plan.transform_up(prepare).unwrap().data
}

fn counted(plan: &Plan, name: &str) -> usize {
    let own =
        plan.metrics().and_then(|metrics| metrics.sum_by_name(name)).map_or(0, |count| count.as_usize());
    own + plan.children().into_iter().map(|child| counted(child, name)).sum::<usize>()
}

#[tokio::test]
async fn scans_apply_filters_and_join_keys_with_the_same_result() {
    let queries = [
        "SELECT id, viewed FROM t WHERE dense BETWEEN 5 AND 40 AND few IS NOT NULL AND sparse > dense",
        "SELECT count(*) FROM t WHERE dense IN (1, 2, 3, 4, 5) OR dense IS NULL",
        "SELECT id FROM t WHERE dense <> 0 AND id % 7 = 1 AND viewed NOT LIKE 'a%common%1'",
        "SELECT id FROM t WHERE id = 1234",
        "SELECT t.id, u.id FROM u JOIN t ON t.dense = u.dense WHERE t.few = 1",
        "SELECT t.id, u.id FROM u JOIN t ON t.viewed = u.viewed AND t.few = u.few",
        "SELECT t.id, u.id FROM u JOIN t ON t.dense IS NOT DISTINCT FROM u.dense",
        "SELECT u.id, n FROM u JOIN (SELECT sparse, count(*) AS n FROM t GROUP BY sparse) USING (sparse)",
        "SELECT u.id FROM u JOIN (SELECT dense, max(few) AS most FROM t GROUP BY dense) AS g \
         ON u.few = most AND u.dense = g.dense",
        "SELECT u.id, v FROM u JOIN (SELECT dense, id + 1 AS v FROM t UNION ALL \
         SELECT dense, few FROM t) AS g ON u.dense = g.dense",
        "SELECT u.id, n FROM u JOIN (SELECT dense, count(*) AS n FROM (SELECT dense FROM t UNION ALL \
         SELECT dense + dense FROM t) GROUP BY dense) AS g ON u.dense = g.dense",
        "SELECT id, dense FROM t WHERE few = 0 ORDER BY id LIMIT 70",
        "SELECT id, viewed FROM t ORDER BY dense DESC NULLS LAST, viewed, id LIMIT 5",
    ];
    // The second way has encodings that are left to DataFusion.
    let delta = WriterProperties::builder()
        .set_writer_version(WriterVersion::PARQUET_2_0)
        .set_dictionary_enabled(false);
    for properties in [WriterProperties::builder(), delta] {
        let folder = tempfile::tempdir().unwrap();
        let session = session(folder.path(), properties).await;
        for sql in queries {
            let right = expected(prepared(&session, sql).await).await.sorted();
            let lowered = lower(prepared(&session, sql).await, true).unwrap();
            let found = run(Arc::clone(&lowered), PLENTY_BYTES).await.unwrap().sorted();
            assert!(found == right && !right.is_empty(), "{sql}");
            assert!(counted(&lowered, DROPPED_ROWS) > 0, "{sql}");
        }
    }
}

#[tokio::test]
async fn consecutive_files_may_differ_in_partition_column_order_and_encoding() {
    let folder = tempfile::tempdir().unwrap();
    for number in 0..24 {
        let rows = table(50, 100, number);
        let mut order: Vec<_> = (0..rows.num_columns()).collect();
        order.rotate_left(usize::from(number % 7 == 3));
        let rows = rows.project(&order).unwrap();
        let properties = WriterProperties::builder()
            .set_writer_version(WriterVersion::PARQUET_2_0)
            .set_dictionary_enabled(number % 5 != 1);
        let partition = folder.path().join(format!("p={}", number / 3));
        std::fs::create_dir_all(&partition).unwrap();
        let file = std::fs::File::create(partition.join(format!("{number:02}.parquet"))).unwrap();
        let mut writer = ArrowWriter::try_new(file, rows.schema(), Some(properties.build())).unwrap();
        writer.write(&rows).unwrap();
        writer.close().unwrap();
    }
    let session = SessionContext::new_with_config(config().with_target_partitions(2));
    let options = ParquetReadOptions::default().table_partition_cols(vec![("p".to_owned(), DataType::Int64)]);
    session.register_parquet("t", folder.path().to_str().unwrap(), options).await.unwrap();
    for sql in [
        "SELECT id, few FROM t WHERE dense > 5",
        "SELECT id, p FROM t WHERE dense > 5",
        "SELECT id FROM t WHERE id > p",
    ] {
        let right = expected(prepared(&session, sql).await).await.sorted();
        let lowered = lower(prepared(&session, sql).await, true).unwrap();
        assert!(run(lowered, PLENTY_BYTES).await.unwrap().sorted() == right && !right.is_empty(), "{sql}");
    }
}

#[tokio::test]
async fn keys_reach_the_padded_side_of_an_outer_join_unless_an_expression_reads_its_rows() {
    fn filtered_scans(plan: &Plan) -> usize {
        let own = usize::from(plan.children().is_empty() && counted(plan, DROPPED_ROWS) > 0);
        own + plan.children().into_iter().map(filtered_scans).sum::<usize>()
    }
    let folder = tempfile::tempdir().unwrap();
    let session = session(folder.path(), WriterProperties::builder()).await;
    session.sql("SET datafusion.optimizer.join_reordering = false").await.unwrap();
    for (kind, columns, scans) in [
        ("INNER", "b.id, a.few", 2),
        ("RIGHT", "b.id, a.few", 2),
        ("LEFT", "a.id, b.few", 2),
        ("RIGHT", "b.id, 9000 / coalesce(a.id + 1, 0) AS few", 1),
    ] {
        let sql = format!(
            "SELECT u.id, j.few FROM u JOIN (SELECT {columns} FROM t a {kind} JOIN t b ON a.id = b.id) j ON u.dense = j.id"
        );
        let lowered = lower(prepared(&session, &sql).await, true).unwrap();
        let found = run(Arc::clone(&lowered), PLENTY_BYTES).await.unwrap().sorted();
        assert_eq!(found, expected(prepared(&session, &sql).await).await.sorted());
        assert_eq!(filtered_scans(&lowered), scans, "{sql}");
    }
}

#[tokio::test]
async fn scans_compute_columns_with_the_faster_expressions() {
    let folder = tempfile::tempdir().unwrap();
    let session = session(folder.path(), WriterProperties::builder()).await;
    let sql = "SELECT CAST(dense AS DECIMAL(9, 2)) * CAST(id AS DECIMAL(9, 0)), viewed LIKE '%long%prefix%1%', \
               CAST(dense AS DATE) + INTERVAL '1' MONTH FROM t";
    let right = expected(prepared(&session, sql).await).await.sorted();
    let lowered = lower(prepared(&session, sql).await, true).unwrap();
    let scan = lowered.children()[0].downcast_ref::<DataSourceExec>().unwrap().data_source();
    let columns = format!("{:?}", scan.downcast_ref::<FileScanConfig>().unwrap().file_source().projection());
    assert!(
        ["DecimalArithmetic", "PiecesInOrder", "TimeArithmetic"].iter().all(|name| columns.contains(name))
    );
    assert_eq!(run(lowered, PLENTY_BYTES).await.unwrap().sorted(), right);
}

#[tokio::test]
async fn a_lookup_fetches_only_its_pages() {
    let folder = tempfile::tempdir().unwrap();
    let session = session(folder.path(), WriterProperties::builder().set_dictionary_enabled(false)).await;
    let fetched = async |filter: &str| {
        let lowered =
            lower(prepared(&session, &format!("SELECT viewed FROM t WHERE {filter}")).await, true).unwrap();
        run(Arc::clone(&lowered), PLENTY_BYTES).await.unwrap();
        counted(&lowered, "bytes_scanned")
    };
    let (row, group, all) =
        (fetched("id = 1234").await, fetched("id < 1000").await, fetched("id <> 5").await);
    assert!(row * 2 < group && group * 3 < all, "{row}, {group}, {all}");
}

#[tokio::test]
async fn row_groups_without_a_wanted_row_are_hardly_fetched() {
    let folder = tempfile::tempdir().unwrap();
    let session = session(folder.path(), WriterProperties::builder().set_dictionary_enabled(false)).await;
    session.sql("SET datafusion.execution.target_partitions = 1").await.unwrap();
    let fetched = async |rest: &str| {
        let sql = format!("SELECT id, viewed, string FROM t {rest}");
        let lowered = lower(prepared(&session, &sql).await, true).unwrap();
        let found = run(Arc::clone(&lowered), PLENTY_BYTES).await.unwrap().sorted();
        assert_eq!(found, expected(prepared(&session, &sql).await).await.sorted());
        counted(&lowered, "bytes_scanned")
    };
    let all = fetched("").await;
    assert!(fetched("ORDER BY id DESC LIMIT 3").await * 3 < all);
    // Statistics cannot rule out a comparison of two columns.
    assert!(fetched("WHERE id < few OR id = 3456").await * 3 < all * 2);
}

#[tokio::test]
async fn faster_expressions_give_the_same_values() {
    let rows = table(500, 100, 3);
    let decimal =
        |name, precision, scale| cast(&rows[name], &DataType::Decimal128(precision, scale)).unwrap();
    let columns = [
        ("a", decimal("dense", 15, 2)),
        ("b", decimal("id", 9, 0)),
        // Its values have more than 64 bits.
        ("wide", decimal("sparse", 28, 4)),
        ("viewed", Arc::clone(&rows["viewed"])),
    ];
    let rows = RecordBatch::try_from_iter(columns).unwrap();
    let values = "a * (1 - a), a + b, b - a, a - CAST(2.5 AS DECIMAL(5, 4)), wide + a, a - wide, wide * b, \
                  a * CAST(NULL AS DECIMAL(3, 1)), viewed LIKE '%long%prefix%1%', viewed NOT LIKE 'a%1', \
                  viewed LIKE 'a long%long%', viewed LIKE '1%1', viewed LIKE '%prefix%prefix%%prefix%'";
    let sums = "SELECT sum(a * b), max(wide - a) FROM t";
    for sql in [&format!("SELECT {values} FROM t"), sums, &format!("{sums} GROUP BY b % 3")] {
        let planned = async || plan(sql, config().with_target_partitions(2), &[&rows]).await;
        assert_eq!(
            actual(planned().await, PLENTY_BYTES).await.sorted(),
            expected(planned().await).await.sorted()
        );
    }
}
