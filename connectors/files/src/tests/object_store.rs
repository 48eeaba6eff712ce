//! Tests what is special to object stores: uploads, the number of requests, and the other tools' markers.

use std::{collections::BTreeMap, sync::Arc};

use arrow::array::{ArrayRef, Int32Array, RecordBatch, StringArray};
use bytes::Bytes;
use thalweg_connector_core::{
    ConnectorRegistry, ConnectorsConfig, Error, commit,
    storage::{FileSystem, listing::list_files},
};
use thalweg_graph::table::{SinkDescriptor, SinkOutput};
use thalweg_plan::{
    Connectors as _,
    mutation::{ID_COLUMN, Mutation},
    warning_log::WarningLog,
};

use super::{
    faulty::Fault,
    harness::{CONNECTORS, Fixture, Storage, attempt, job},
    memory_bucket::MemoryBucket,
    write::batch,
};
use crate::{
    awaited,
    decision::{self, Decision, Step},
};

/// Returns a table in a bucket with the page and part sizes of S3.
fn table(columns: &[&str], keys: &[&str], format: &str) -> Fixture {
    let mut t = Storage::Objects.fixture(columns, keys, &[("format", format)]);
    t.use_bucket(MemoryBucket::new(Arc::clone(&t.faults), 8 << 20, 1000), ConnectorsConfig::default());
    t
}

/// Returns the requests since the last call.
fn requests(t: &Fixture) -> BTreeMap<&'static str, usize> {
    std::mem::take(&mut t.bucket().state().requests)
}

fn file_system(t: &Fixture) -> Arc<dyn FileSystem> {
    t.location().file_system
}

#[tokio::test]
async fn a_large_file_is_an_upload_that_the_commit_completes() {
    let t = table(&["a INT", "b STRING"], &[], "csv");
    let rows = [batch(&[(1, Some(&"x".repeat(17 << 20)))])];
    let staged = [t.stage(&t.sink(), attempt(job(1), 0, 0), &rows).await.unwrap()];
    assert_eq!(requests(&t)["put_part"], 3);
    assert!(t.files().iter().all(|file| file.starts_with(".staging-")), "{:?}", t.files());
    commit::commit(&t.connectors, job(1), &t.sink(), &staged).await.unwrap();
    assert_eq!(requests(&t)["complete_upload"], 1);
    let files = list_files(&t.location()).await.unwrap();
    assert_eq!((files.len(), files[0].bytes), (1, (17 << 20) + 3));
    assert_eq!((t.files().len(), t.bucket().state().uploads.len()), (1, 0));
}

#[tokio::test]
async fn parts_grow_so_that_any_file_fits_in_ten_thousand() {
    let t = Storage::Uploads.fixture(&["a INT"], &[], &[]);
    let content = Bytes::from_iter((0..20_000).map(|n| n as u8));
    file_system(&t)
        .write_all(vec![("/f".to_owned(), vec![content.slice(..7), content.slice(7..)])])
        .await
        .unwrap();
    assert_eq!(file_system(&t).read("/f").await.unwrap(), content);
    assert_eq!(t.bucket().state().objects.len(), 1, "the record is deleted");
}

#[tokio::test]
async fn a_writer_that_dies_at_any_request_leaves_no_upload() {
    for fault in [Fault::Outage, Fault::Refused, Fault::AnswerLost] {
        for step in 0.. {
            let t = Storage::Uploads.fixture(&["a INT", "b STRING"], &["b"], &[("format", "csv")]);
            t.faults.inject(fault, step);
            let rows = [batch(&[(123, Some("x")), (456, Some("y"))])];
            let staged = t.stage(&t.sink(), attempt(job(1), 0, 0), &rows).await;
            let Some(call) = t.faults.heal() else {
                assert!(staged.is_ok() && step > 10, "{step}");
                break;
            };
            commit::abort(&t.connectors, job(1), &t.sink()).await.unwrap();
            assert_eq!(t.files(), [""; 0], "{fault:?} in {call:?}");
            assert!(t.bucket().state().uploads.is_empty(), "{fault:?} in {call:?}");
        }
    }
}

#[tokio::test]
async fn an_upload_that_a_lifecycle_rule_has_aborted_fails_the_commit() {
    let t = Storage::Uploads.fixture(&["a INT", "b STRING"], &[], &[("format", "csv")]);
    let staged = [t.stage(&t.sink(), attempt(job(1), 0, 0), &[batch(&[(1, None)])]).await.unwrap()];
    t.bucket().state().uploads.clear();
    let error = commit::commit(&t.connectors, job(1), &t.sink(), &staged).await.unwrap_err().to_string();
    assert!(error.contains("is gone"), "{error}");
}

#[tokio::test]
async fn requests_grow_with_pages_and_new_files_but_not_with_directories() {
    let t = table(&["n INT", "a INT", "b INT"], &["a", "b"], "csv");
    (0..2500).for_each(|n| t.file(&format!("a={}/b={}/f", n / 50, n % 50), "1\n"));
    t.plan("SELECT n FROM t").await.unwrap();
    // Two for the lock, one for the directory, and three pages with an empty one.
    assert_eq!(requests(&t)["list"], 7);
    assert_eq!(t.query("SELECT count(*) FROM t WHERE a = 7 AND b = 7").await.unwrap(), ["1"]);
    t.plan("SELECT n FROM t WHERE a > 1").await.unwrap();
    assert!(requests(&t)["list"] < 30);
    assert_eq!(t.connectors.partitions(&t.table).await.unwrap().len(), 2500);
    assert!(requests(&t)["list"] < 12);
    assert_eq!(awaited::files(t.connectors.file_systems(), "s3://b/t").await.unwrap().len(), 2500);
    assert_eq!(requests(&t)["list"], 5);

    let column = |values: Vec<i32>| Arc::new(Int32Array::from(values)) as ArrayRef;
    let columns = [
        ("n", vec![2; 100]),
        ("a", (0..100).map(|n| n / 50).collect()),
        ("b", (0..100).map(|n| n % 50).collect()),
    ];
    let rows = RecordBatch::try_from_iter(columns.map(|(name, values)| (name, column(values)))).unwrap();
    t.insert(&t.overwrite(), job(1), &[rows]).await;
    let made = requests(&t);
    assert!(made["copy"] == 100 && made.values().sum::<usize>() < 2 * 100 + 82, "{made:?}");
    assert_eq!(t.files().len(), 2500);

    t.insert(&Mutation::Truncate.sink(t.table.clone()), job(2), &[]).await;
    assert!(requests(&t).values().sum::<usize>() < 72);
    assert_eq!(t.query("SELECT count(*) FROM t").await.unwrap(), ["0"]);
    assert_eq!(t.bucket().state().objects.len(), 1, "only the last release of the lock stays");
}

#[tokio::test]
async fn a_partition_of_a_very_large_directory_is_looked_up_by_name() {
    let log = WarningLog::start();
    let t = table(&["n INT", "k INT"], &["k"], "csv");
    (0..10_100).for_each(|k| t.file(&format!("k={k}/f"), "1\n"));
    // A whole listing would refuse this file.
    t.file("stray", "2\n");
    assert_eq!(t.query("SELECT n FROM t WHERE k = 9999").await.unwrap(), ["1"]);
    assert!(log.count("its partitions are looked up by name") > 0);
}

#[tokio::test]
async fn a_pattern_does_not_list_the_whole_bucket() {
    let mut t = Storage::Objects.fixture(&["n INT"], &[], &[("format", "csv")]);
    (0..500).for_each(|n| t.file(&format!("other/{n}.csv"), "2\n"));
    t.file("wanted.csv", "1\n");
    t.table.options.insert("path".to_owned(), "s3a://b/t/*.csv".to_owned());
    assert_eq!(t.query("SELECT n FROM t").await.unwrap(), ["1"]);
    assert!(requests(&t)["list"] < 10);
}

#[tokio::test]
async fn a_parquet_scan_reads_the_footer_once_and_adjacent_columns_together() {
    let t = table(&["a INT", "b STRING"], &[], "parquet");
    t.insert(&t.sink(), job(1), &[batch(&[(1, Some("x")), (2, Some("y"))])]).await;
    requests(&t);
    for gets in [2, 1] {
        assert_eq!(t.query("SELECT a, b FROM t").await.unwrap(), ["1|x", "2|y"]);
        assert_eq!(requests(&t)["get"], gets);
    }
    // The subtasks of a worker start together, and have not seen the planner's footers.
    let (plan, context) =
        (t.plan("SELECT a, b FROM t").await.unwrap(), t.context().await.unwrap().task_ctx());
    t.connectors.runtime_env().cache_manager.get_file_metadata_cache().clear();
    let scans = (0..4).map(|_| {
        let plan = datafusion::physical_plan::execution_plan::reset_plan_states(Arc::clone(&plan)).unwrap();
        datafusion::physical_plan::collect(plan, Arc::clone(&context))
    });
    futures::future::try_join_all(scans).await.unwrap();
    assert_eq!(requests(&t)["get"], 1 + 4);
}

#[tokio::test]
async fn a_cached_footer_is_not_taken_for_another_object_of_the_same_size_and_time() {
    let t = table(&["a INT", "b STRING"], &[], "parquet");
    let mut contents = Vec::new();
    for value in [1, 2] {
        t.insert(&t.sink(), job(value as u128), &[batch(&[(value, Some("x"))])]).await;
        let objects = std::mem::take(&mut t.bucket().state().objects);
        contents
            .extend(objects.into_values().map(|(content, _)| content).filter(|content| !content.is_empty()));
    }
    assert_eq!(contents[0].len(), contents[1].len());
    for (content, value) in contents.into_iter().zip(["1", "2"]) {
        t.bucket().state().objects.insert("/t/file".to_owned(), (content, 1_800_000_000_000));
        assert_eq!(t.query(&format!("SELECT a FROM t WHERE a = {value}")).await.unwrap(), [value]);
    }
}

#[tokio::test]
async fn the_directory_markers_of_other_tools_are_no_files() {
    let t = table(&["a INT", "b STRING"], &["b"], "csv");
    for marker in ["/t/", "/t/b=x/"] {
        t.bucket().state().put(marker, Bytes::new());
    }
    assert_eq!(t.query("SELECT count(*) FROM t").await.unwrap(), ["0"]);
    t.file("b=x/f", "1\n");
    assert_eq!(t.query("SELECT a, b FROM t").await.unwrap(), ["1|x"]);
    let found = awaited::files(t.connectors.file_systems(), "s3://b/t").await.unwrap();
    assert_eq!(Vec::from_iter(found.iter().map(|found| found.path.as_str())), ["s3://b/t/b=x/f"]);
    let found = awaited::paths(t.connectors.file_systems(), "s3://b/t/*", &|_, _| false).await.unwrap();
    assert!(found.len() == 1 && found[0].modified_ms > 0, "{found:?}");
    t.insert(&t.overwrite(), job(1), &[batch(&[(2, Some("x"))])]).await;
    assert_eq!(t.query("SELECT a, b FROM t").await.unwrap(), ["2|x"]);
}

#[tokio::test]
async fn a_removed_partition_takes_the_markers_of_other_tools_with_it() {
    // With short pages, the flat listing is not complete and directories are listed singly.
    for page_entries in [2, 1000] {
        let mut t = Storage::Objects.fixture(&["a INT", "b STRING"], &["b"], &[("format", "csv")]);
        let bucket = MemoryBucket::new(Arc::clone(&t.faults), 8 << 20, page_entries);
        t.use_bucket(bucket, ConnectorsConfig::default());
        ["b=w/", "b=x/", "b=x/empty/", "b=x_$folder$", "b=y/", "b=z/"]
            .iter()
            .for_each(|name| t.file(name, ""));
        ["b=x/f", "b=y/f"].iter().for_each(|name| t.file(name, "1\n"));
        let partitions = async || {
            let partitions = t.connectors.partitions(&t.table).await.unwrap();
            Vec::from_iter(partitions.into_iter().map(|partition| partition.name))
        };
        assert_eq!(partitions().await, ["b=w", "b=x", "b=y", "b=z"]);
        let found =
            awaited::paths(t.connectors.file_systems(), "s3://b/t/b=x*", &|_, _| false).await.unwrap();
        assert_eq!(Vec::from_iter(found.iter().map(|found| found.path.as_str())), ["s3://b/t/b=x"]);

        let names: ArrayRef = Arc::new(StringArray::from(vec!["b=w", "b=x"]));
        let names = RecordBatch::try_from_iter([(ID_COLUMN, names)]).unwrap();
        t.insert(&Mutation::Delete.sink(t.table.clone()), job(1), &[names]).await;
        assert_eq!(partitions().await, ["b=y", "b=z"]);
        t.insert(&Mutation::Truncate.sink(t.table.clone()), job(2), &[]).await;
        assert_eq!(t.files(), [""; 0]);
    }
}

#[tokio::test]
async fn a_directory_is_found_although_a_policy_denies_the_key_of_its_name() {
    let t = table(&["a INT"], &[], "csv");
    t.bucket().state().denied_head = Some("/t");
    assert!(matches!(file_system(&t).status("/t").await, Err(Error::PermissionDenied { .. })));
    t.file("f", "1\n");
    assert_eq!(t.query("SELECT a FROM t").await.unwrap(), ["1"]);
}

/// Stages a row for a table that has the file `old`.
async fn staged_beside_old_file(t: &Fixture, sink: SinkDescriptor) -> [SinkOutput; 1] {
    t.file("old", "1,x\n");
    let staged = t.stage(&sink, attempt(job(1), 0, 0), &[batch(&[(2, None)])]).await.unwrap();
    [SinkOutput { sink: Box::new(sink), committables: vec![staged] }]
}

#[tokio::test]
async fn a_former_leader_deletes_no_files_after_an_abort() {
    let t = table(&["a INT", "b STRING"], &[], "csv");
    let outputs = staged_beside_old_file(&t, t.overwrite()).await;
    let committed = commit::commit_all(&t.connectors, job(1), &outputs).await.unwrap();
    commit::undo(&t.connectors, job(1), &t.overwrite()).await.unwrap();
    commit::abort(&t.connectors, job(1), &t.overwrite()).await.unwrap();
    let late = Decision::Commit { replaced: vec!["old".to_owned()] };
    decision::decide(&t.location(), job(1), Step::Confirm, late).await.unwrap();
    committed.clean_up().await;
    assert_eq!(t.files(), ["old"]);
}

#[tokio::test]
async fn a_commit_that_two_jobs_take_over_is_not_reported_as_undone() {
    let t = table(&["a INT", "b STRING"], &[], "csv");
    let outputs = staged_beside_old_file(&t, t.sink()).await;
    drop(commit::commit_all(&t.connectors, job(1), &outputs).await.unwrap());
    t.insert(&t.sink(), job(2), &[batch(&[(3, None)])]).await;
    // A third job has seen the staged files before job 2 deleted them, and goes on only now.
    decision::decide(&t.location(), job(1), Step::Confirm, Decision::Abort).await.unwrap();
    commit::commit_all(&t.connectors, job(1), &outputs).await.unwrap().clean_up().await;
    assert_eq!(t.query("SELECT a FROM t ORDER BY a").await.unwrap(), ["1", "2", "3"]);
    assert!(!t.files().iter().any(|file| file.starts_with(".decided-")), "{:?}", t.files());
}

#[tokio::test]
async fn a_scan_does_not_use_a_listing_during_which_an_undo_has_begun() {
    for overwrite in [false, true] {
        let t = table(&["a INT", "b STRING"], &[], "csv");
        let outputs = staged_beside_old_file(&t, SinkDescriptor { overwrite, ..t.sink() }).await;
        drop(commit::commit_all(&t.connectors, job(1), &outputs).await.unwrap());
        let location = t.location();
        let list = || async {
            decision::decide(&location, job(1), Step::Finish, Decision::Abort).await.unwrap();
            list_files(&location).await
        };
        let error = crate::object_lock::between_commits(&location, list).await.unwrap_err().to_string();
        assert!(error.contains("has stopped in the middle of its commit"), "{error}");
    }
}

#[tokio::test]
async fn a_deletion_spares_names_with_the_same_start() {
    let t = Storage::Objects.fixture(&["a INT"], &[], &[]);
    (0..20).for_each(|n| t.file(&format!("chk-1/{n}"), "1"));
    ["chk-1.x", "chk-10/f"].iter().for_each(|name| t.file(name, "1"));
    file_system(&t).delete("/t/chk-1").await.unwrap();
    assert_eq!(t.files(), ["chk-1.x", "chk-10/f"]);
}

#[tokio::test]
async fn a_scan_lists_again_if_a_whole_commit_has_passed_meanwhile() {
    let t = table(&["a INT", "b STRING"], &[], "csv");
    t.insert(&t.sink(), job(1), &[batch(&[(1, None)])]).await;
    let (location, listings) = (t.location(), std::cell::Cell::new(0));
    let list = || async {
        let files = list_files(&location).await;
        if listings.replace(listings.get() + 1) == 0 {
            t.insert(&t.overwrite(), job(2), &[batch(&[(2, None)])]).await;
        }
        files
    };
    let (files, _) = crate::object_lock::between_commits(&location, list).await.unwrap();
    assert_eq!((files, listings.get()), (list_files(&location).await.unwrap(), 2));
}

#[test]
fn the_allowlist_takes_prefixes_of_buckets_in_any_spelling() {
    let t = table(&["a INT"], &[], "csv");
    let allows = |prefix: &str, path: &str| {
        let object_stores = Some(Arc::new(t.bucket().clone()) as _);
        let config =
            ConnectorsConfig { allowed_paths: vec![prefix.to_owned()], object_stores, ..Default::default() };
        let located = ConnectorRegistry::new(CONNECTORS, config).unwrap().file_systems().locate(path);
        assert!(matches!(located, Ok(_) | Err(Error::NotAllowed { .. })), "{located:?}");
        located.is_ok()
    };
    assert!(
        allows("s3a://b/data", "s3://b/data/t")
            && allows("s3://b", "s3a://b/t")
            && allows("s3a://", "s3://c/t")
    );
    for path in ["s3://b/data2", "s3://b/data/../other", "s3://b2/data/t", "/data/t"] {
        assert!(!allows("s3://b/data", path), "{path}");
    }
    assert!(["/", "hdfs://", "gs://", "abfs://"].iter().all(|prefix| !allows(prefix, "s3://b/t")));
    assert!(!allows("s3://", "/t"));
}
