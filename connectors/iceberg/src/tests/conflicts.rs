use datafusion::prelude::{col, lit};
use thalweg_connector_core::connector::Mutator as _;

use super::lake::{Lake, Row, StagedJob, batch};
use crate::IcebergConnector;

const ROWS: [Row; 4] = [(1, 0), (2, 0), (3, 0), (4, 0)];

async fn lake() -> Lake {
    let lake = Lake::new(&[]).await;
    lake.insert(&ROWS).await;
    lake
}

async fn compaction(lake: &Lake) -> StagedJob {
    lake.call("rewrite_data_files", &[("options.rewrite-all", "true")]).await
}

/// The job is refused, and its abort deletes its files.
async fn assert_conflict(lake: &Lake, job: StagedJob, reason: &str) {
    let (rows, files) = (lake.rows().await, lake.files(".parquet").len());
    let error = lake.commit(&job).await.unwrap_err().to_string();
    assert!(error.contains(reason) && error.contains("nothing was changed"), "{error}");
    lake.abort(&job).await;
    assert!(lake.files(".parquet").len() < files);
    assert_eq!(lake.rows().await, rows);
}

#[tokio::test]
async fn changes_to_different_files_both_succeed() {
    let lake = lake().await;
    let (odd, even) = (lake.merge("id = 1", &[]).await, lake.merge("id = 2", &[]).await);
    lake.insert(&[(5, 0)]).await;
    lake.commit(&odd).await.unwrap();
    lake.commit(&even).await.unwrap();
    assert_eq!(lake.rows().await, [(3, 0), (4, 0), (5, 0)]);
}

#[tokio::test]
async fn a_delete_of_all_rows_of_a_file_removes_the_file() {
    let lake = lake().await;
    lake.commit(&lake.merge("part = 'odd'", &[]).await).await.unwrap();
    let table = lake.table().await;
    assert_eq!(table.all_entries(table.metadata().current_snapshot_id).await.unwrap().len(), 1);
    assert_eq!((lake.rows().await, lake.files(".parquet").len()), (vec![(2, 0), (4, 0)], 2));
}

#[tokio::test]
async fn a_delete_conflicts_with_other_deletes_of_its_file_even_after_expiry() {
    let lake = lake().await;
    let late = lake.merge("id = 1", &[]).await;
    lake.commit(&lake.merge("id = 1", &[(1, 1)]).await).await.unwrap();
    lake.expire_all().await;
    assert_conflict(&lake, late, "deleted or updated rows").await;

    let late = lake.merge("id = 2", &[]).await;
    lake.upsert(&[(2, 1)]).await;
    assert_conflict(&lake, late, "deleted or updated rows").await;
}

#[tokio::test]
async fn a_delete_and_a_compaction_conflict_in_either_order() {
    let lake = lake().await;
    let late = lake.merge("id = 1", &[]).await;
    lake.commit(&compaction(&lake).await).await.unwrap();
    assert_conflict(&lake, late, "has removed").await;

    let late = compaction(&lake).await;
    lake.commit(&lake.merge("id = 1", &[]).await).await.unwrap();
    assert_conflict(&lake, late, "deleted or updated rows").await;

    let late = compaction(&lake).await;
    lake.commit(&compaction(&lake).await).await.unwrap();
    assert_conflict(&lake, late, "has removed").await;
}

#[tokio::test]
async fn a_merge_that_inserts_conflicts_with_new_rows_unless_the_table_allows_them() {
    let lake = lake().await;
    let late = lake.merge("false", &[(5, 1)]).await;
    lake.insert(&[(5, 0)]).await;
    assert_conflict(&lake, late, "write.merge.isolation-level").await;

    let lake = Lake::new(&[("write.merge.isolation-level", "snapshot")]).await;
    let late = lake.merge("false", &[(5, 1)]).await;
    lake.insert(&[(5, 0)]).await;
    lake.commit(&late).await.unwrap();
    assert_eq!(lake.rows().await, [(5, 0), (5, 1)]);
}

#[tokio::test]
async fn an_overwrite_conflicts_with_changes_in_its_partitions_only() {
    let lake = lake().await;
    let overwrite = async |row: Row| {
        let mut job = lake.pinned_job().await;
        job.sink.overwrite = true;
        lake.stage(job, &[batch(&[row])]).await
    };
    let (odd, even) = (overwrite((7, 0)).await, overwrite((8, 0)).await);
    lake.insert(&[(5, 0)]).await;
    assert_conflict(&lake, odd, "would be overwritten").await;
    lake.commit(&even).await.unwrap();
    assert_eq!(lake.rows().await, [(1, 0), (3, 0), (5, 0), (8, 0)]);

    let (odd, even) = (overwrite((7, 0)).await, overwrite((6, 0)).await);
    lake.commit(&lake.merge("id = 8", &[]).await).await.unwrap();
    assert_conflict(&lake, even, "would be overwritten").await;
    lake.commit(&odd).await.unwrap();
    assert_eq!(lake.rows().await, [(7, 0)]);
}

#[tokio::test]
async fn upserts_during_a_compaction_apply_to_its_files() {
    let lake = lake().await;
    lake.upsert(&[(1, 1)]).await;
    let job = compaction(&lake).await;
    lake.upsert(&[(1, 2), (2, 2)]).await;
    lake.commit(&job).await.unwrap();
    assert_eq!(lake.rows().await, [(1, 2), (2, 2), (3, 0), (4, 0)]);
}

#[tokio::test]
async fn a_serializable_statement_conflicts_with_new_rows_that_it_might_match() {
    let lake = Lake::new(&[("write.update.isolation-level", "serializable")]).await;
    lake.insert(&ROWS).await;
    let update = async |id: i64| {
        let mut job = lake.merge(&format!("id = {id}"), &[]).await;
        let filters = [col("id").eq(lit(id))];
        IcebergConnector
            .prepare_row_changes(&lake.env, &mut job.sink.table, "update", &filters)
            .await
            .unwrap();
        job
    };
    let matching = update(1).await;
    let other = update(2).await;
    lake.insert(&[(1, 1)]).await;
    assert_conflict(&lake, matching, "write.update.isolation-level").await;
    lake.commit(&other).await.unwrap();
}

#[tokio::test]
async fn an_overwrite_with_upserts_leaves_one_row_for_each_key() {
    let lake = Lake::new(&[("write.upsert.enabled", "true")]).await;
    let mut job = lake.pinned_job().await;
    job.sink.overwrite = true;
    let job = lake.stage(job, &[batch(&[(1, 1), (2, 1), (2, 2)]), batch(&[(1, 1)])]).await;
    lake.commit(&job).await.unwrap();
    assert_eq!(lake.rows().await, [(1, 1), (2, 2)]);
    assert_eq!(lake.files(".parquet").len(), 4, "only the partition of both writers keeps a delete file");
}
