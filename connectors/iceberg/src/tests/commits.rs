use std::{fs, pin::pin, sync::Arc, time::Duration};

use arrow::array::Int64Array;
use futures::future::{join, join_all};
use thalweg_connector_core::{ConnectorsConfig, Environment, committable, options::TableOptions};
use thalweg_graph::{CheckpointId, table::Committable};
use thalweg_object_stores::CloudStores;
use thalweg_plan::stream::changelog::WEIGHT;

use super::lake::{Lake, Row, StagedJob, batch, options, with_columns};
use crate::commit::SinkCommittable;

fn list_of(committable: &Committable) -> String {
    committable::decode::<SinkCommittable>(committable).unwrap().list.trim_start_matches("file://").to_owned()
}

/// Returns the committable of each checkpoint of a streaming writer.
async fn checkpoints(lake: &Lake, job: &StagedJob, rows: &[&[Row]]) -> Vec<Committable> {
    let (mut writer, mut committables) = (lake.writer(job, &batch(&[]), true).await, Vec::new());
    for (checkpoint, rows) in (1..).zip(rows) {
        writer.write(batch(rows)).await.unwrap();
        committables.extend(writer.prepare(CheckpointId(checkpoint)).await.unwrap());
    }
    committables
}

#[tokio::test]
async fn a_repeated_commit_is_recognised_after_later_commits_and_after_expiry() {
    let lake = Lake::new(&[]).await;
    let job = lake.job();
    let staged = checkpoints(&lake, &job, &[&[(1, 1)], &[(2, 2)]]).await;
    for committable in [&staged[..1], &staged[..1], &staged[1..], &staged[..1], &staged[..]] {
        lake.commit_checkpoint(&job, committable).await.unwrap();
    }
    assert_eq!(lake.table().await.metadata().snapshots.len(), 2);
    lake.insert(&[(3, 3)]).await;
    lake.expire_all().await;
    for committable in [&staged[..1], &staged[1..]] {
        lake.commit_checkpoint(&job, committable).await.unwrap();
    }
    assert_eq!(lake.rows().await, [(1, 1), (2, 2), (3, 3)]);
}

#[tokio::test]
async fn a_commit_that_was_not_cleaned_up_keeps_its_marker_and_its_files() {
    let lake = Lake::new(&[]).await;
    let job = lake.stage(lake.job(), &[batch(&[(0, 0)])]).await;
    let (list, output) = (
        list_of(&job.committables[0]),
        committable::decode::<SinkCommittable>(&job.committables[0]).unwrap(),
    );
    let content = fs::read(&list).unwrap();
    lake.commit(&job).await.unwrap();
    // The state in which a leader dies right after the catalog has applied its commit.
    let table = lake.table().await;
    let intent = output.sink_id.intent(&table, &table.metadata().snapshots[0].summary()["thalweg.commit-id"]);
    table.storage.write(&intent, Vec::new()).await.unwrap();
    fs::write(&list, content).unwrap();

    for id in 1..=12 {
        lake.insert(&[(id, 0)]).await;
    }
    lake.expire_all().await;
    let markers =
        lake.table().await.metadata().properties.keys().filter(|name| name.starts_with("thalweg.")).count();
    assert_eq!(markers, 11, "the newest ten, and the one that is still needed");
    lake.abort(&job).await;
    lake.commit(&job).await.unwrap();
    assert_eq!(lake.rows().await, Vec::from_iter((0..=12).map(|id| (id, 0))));
    assert!(lake.files(".committing").is_empty() && !fs::exists(list).unwrap());
}

#[tokio::test]
async fn a_job_that_starts_over_with_its_old_id_loses_no_checkpoint() {
    let lake = Lake::new(&[]).await;
    let job = lake.job();
    for rows in [[&[(1, 1)][..], &[(2, 2)]], [&[(3, 3)], &[(4, 4)]]] {
        for committable in checkpoints(&lake, &job, &rows).await {
            lake.commit_checkpoint(&job, &[committable]).await.unwrap();
        }
    }
    assert_eq!(lake.rows().await, [(1, 1), (2, 2), (3, 3), (4, 4)]);
}

#[tokio::test]
async fn aborted_output_is_deleted_and_is_not_taken_for_committed() {
    let lake = Lake::new(&[]).await;
    let mut job = lake.job();
    let staged = checkpoints(&lake, &job, &[&[(1, 1)], &[(2, 2)]]).await;
    lake.commit_checkpoint(&job, &staged[..1]).await.unwrap();
    lake.abort(&job).await;
    assert_eq!(lake.files(".parquet").len(), 1);
    let error = lake.commit_checkpoint(&job, &staged[1..]).await.unwrap_err().to_string();
    assert!(error.contains("has no record of its commit"), "{error}");
    job.sink.table.options.extend(options(&[("sink.restore.ignore-missing-output", "true")]));
    lake.commit_checkpoint(&job, &staged[1..]).await.unwrap();
    assert_eq!(lake.rows().await, [(1, 1)]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn rival_leaders_and_rival_jobs_commit_each_output_once() {
    let lake = Lake::new(&[]).await;
    let mut jobs = Vec::new();
    for id in 0..5 {
        jobs.push(lake.stage(lake.job(), &[batch(&[(id, 0)]), batch(&[(id, 1)])]).await);
    }
    let commits =
        jobs.iter().flat_map(|job| [job; 3]).map(|job| lake.commit_checkpoint(job, &job.committables));
    join_all(commits).await.into_iter().for_each(|committed| committed.unwrap());
    assert_eq!(lake.rows().await, Vec::from_iter((0..5).flat_map(|id| [(id, 0), (id, 1)])));
    assert_eq!(lake.table().await.metadata().snapshots.len(), 5);
}

#[tokio::test]
async fn a_slow_committer_does_not_reuse_the_number_of_a_deleted_version() {
    let lake = Lake::new(&[("write.metadata.previous-versions-max", "1")]).await;
    let (job, stale) = (lake.stage(lake.job(), &[batch(&[(0, 0)])]).await, lake.table().await);
    for id in 1..4 {
        lake.insert(&[(id, 0)]).await;
    }
    assert_eq!(lake.files(".metadata.json").len(), 2);
    let outputs = vec![committable::decode(&job.committables[0]).unwrap()];
    crate::commit::commit(stale, &job.sink, outputs).await.unwrap();
    assert_eq!(lake.rows().await, [(0, 0), (1, 0), (2, 0), (3, 0)]);
}

#[tokio::test]
async fn a_version_that_spark_renames_over_on_a_local_disk_is_committed_again() {
    let lake = Lake::new(&[]).await;
    let (job, base) = (lake.stage(lake.job(), &[batch(&[(1, 1)])]).await, lake.table().await);
    // Since then, Spark has written its version 2, and has found that name free.
    let first = lake.files("v1.metadata.json").remove(0);
    let second = first.with_file_name("v2.metadata.json");
    let temporary = first.with_file_name(format!("{}.metadata.json", uuid::Uuid::new_v4()));
    fs::write(&temporary, fs::read(&first).unwrap()).unwrap();
    let rename = async {
        while !second.exists() {
            tokio::task::yield_now().await;
        }
        fs::rename(&temporary, &second).unwrap();
    };
    let outputs = vec![committable::decode(&job.committables[0]).unwrap()];
    let commit = crate::commit::commit(base, &job.sink, outputs);
    let both = tokio::time::timeout(Duration::from_secs(180), join(commit, rename));
    both.await.unwrap().0.unwrap();
    assert_eq!((lake.rows().await, lake.files("v3.metadata.json").len()), (vec![(1, 1)], 1));
}

#[tokio::test]
async fn a_commit_builds_on_the_version_that_spark_is_about_to_rename() {
    let lake = Lake::new(&[]).await;
    let job = lake.stage(lake.job(), &[batch(&[(1, 1)])]).await;
    lake.insert(&[(2, 2)]).await;
    // Spark's version 2 has that row, and another job's has taken the name since Spark's check.
    let (first, second) =
        (lake.files("v1.metadata.json").remove(0), lake.files("v2.metadata.json").remove(0));
    let temporary = first.with_file_name(format!("{}.metadata.json", uuid::Uuid::new_v4()));
    fs::rename(&second, &temporary).unwrap();
    fs::copy(&first, &second).unwrap();
    let mut commit = pin!(lake.commit(&job));
    assert!(tokio::time::timeout(Duration::from_millis(300), &mut commit).await.is_err());
    fs::rename(&temporary, &second).unwrap();
    commit.await.unwrap();
    assert_eq!(lake.rows().await, [(1, 1), (2, 2)]);
}

#[tokio::test]
async fn upserts_of_several_checkpoints_and_writers_leave_one_row_for_each_key() {
    let lake = Lake::new(&[("write.upsert.enabled", "true")]).await;
    let job = lake.job();
    let mut staged =
        checkpoints(&lake, &job, &[&[(1, 1), (2, 1), (1, 2)], &[(2, 2), (3, 1)], &[(2, 3)]]).await;
    staged.reverse();
    staged.extend(checkpoints(&lake, &job, &[&[(1, 2)]]).await);
    lake.commit_checkpoint(&job, &staged).await.unwrap();
    assert_eq!(lake.rows().await, [(1, 2), (2, 3), (3, 1)]);

    let weighted = |rows: &[Row], weights: Vec<i64>| {
        with_columns(&batch(rows), vec![(WEIGHT, Arc::new(Int64Array::from(weights)))])
    };
    let mut writer = lake.writer(&job, &weighted(&[(1, 5), (1, 2), (4, 1)], vec![1, -1, 1]), true).await;
    writer.write(weighted(&[(3, 1), (4, 0)], vec![-1, -1])).await.unwrap();
    lake.commit_checkpoint(&job, &Vec::from_iter(writer.prepare(CheckpointId(4)).await.unwrap()))
        .await
        .unwrap();
    assert_eq!(lake.rows().await, [(1, 5), (2, 3)]);
}

#[tokio::test]
async fn an_overwrite_replaces_the_partitions_that_it_writes_or_names() {
    let lake = Lake::new(&[]).await;
    lake.insert(&[(1, 1), (2, 1)]).await;
    let overwrite = async |partition: Option<&str>, rows: &[Row]| {
        let mut job = lake.job();
        job.sink.overwrite = true;
        job.sink.static_partition.extend(partition.map(|value| ("part".to_owned(), Some(value.to_owned()))));
        lake.commit(&lake.stage(job, &[batch(rows)]).await).await.unwrap();
        lake.rows().await
    };
    assert_eq!(overwrite(None, &[(4, 2)]).await, [(1, 1), (4, 2)]);
    assert_eq!(overwrite(None, &[]).await, [(1, 1), (4, 2)]);
    assert_eq!(overwrite(Some("odd"), &[]).await, [(4, 2)]);
}

#[tokio::test]
async fn small_manifests_are_merged() {
    let lake = Lake::new(&[("commit.manifest.min-count-to-merge", "4")]).await;
    for value in 0..10 {
        lake.upsert(&[(value % 3, value)]).await;
        let table = lake.table().await;
        assert!(table.manifests(table.metadata().current_snapshot_id).await.unwrap().len() <= 5);
    }
    assert_eq!(lake.rows().await, [(0, 9), (1, 7), (2, 8)]);
}

#[test]
fn a_hadoop_catalog_on_an_object_store_is_not_written() {
    let config =
        ConnectorsConfig { object_stores: Some(Arc::new(CloudStores)), ..ConnectorsConfig::default() };
    let given = options(&[("catalog-type", "hadoop"), ("warehouse", "s3://bucket/lake")]);
    let catalog = crate::catalog::open(&Environment::new(config).unwrap(), TableOptions(&given)).unwrap();
    assert!(catalog.check_writable().unwrap_err().to_string().contains("no atomic rename"));
}
