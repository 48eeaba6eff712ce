//! Tests that a watched directory reads each file once and in order, also across restores and rescaling.

use std::{sync::Arc, time::Duration};

use arrow::array::{ArrayRef, Int32Array, RecordBatch, StringArray};
use thalweg_connector_core::{
    commit,
    source::{OpenReader, SourceEvent, SourceReader, SplitPosition, Subtask},
};
use thalweg_plan::{Connectors as _, exec::ConnectorScan, sql_type, warning_log::WarningLog};
use tokio::time::timeout;

use super::{
    bad_input::parquet,
    commit_lock::applied,
    harness::{Fixture, Storage, job, on_each_storage, rows},
    skipping::compressed,
};

const READ_TIMEOUT: Duration = Duration::from_secs(180);

fn watched(storage: Storage, columns: &[&str], partition_keys: &[&str], format: &str) -> Fixture {
    storage.fixture(columns, partition_keys, &[("format", format), ("source.monitor-interval", "20 ms")])
}

async fn open(
    fixture: &Fixture,
    (subtask, parallelism): (u32, u32),
    batch_rows: usize,
    restored: Option<&[SplitPosition]>,
) -> Box<dyn SourceReader> {
    let scan = ConnectorScan::new(fixture.table.clone(), None, None);
    let schema = Arc::new(sql_type::schema(&fixture.table.columns).unwrap());
    let subtask = Subtask { index: subtask, parallelism };
    let request = OpenReader { scan: &scan, schema, batch_rows, subtask, splits: &[], restored };
    fixture.connectors.open_reader(request).await.unwrap().unwrap()
}

/// Reads until it has at least `count` rows or has read all files of a listing.
async fn take(reader: &mut dyn SourceReader, count: usize) -> Vec<String> {
    let mut taken = Vec::new();
    while taken.len() < count {
        match timeout(READ_TIMEOUT, reader.next()).await.unwrap().unwrap().unwrap() {
            SourceEvent::Rows { split: 0, batch } => taken.extend(rows(Ok(vec![batch])).unwrap()),
            SourceEvent::Begin { .. } => {}
            SourceEvent::End { .. } if count == usize::MAX => break,
            SourceEvent::Idle { split: 0 } if count == usize::MAX || !taken.is_empty() => break,
            SourceEvent::Idle { split: 0 } | SourceEvent::End { .. } => {}
            other => panic!("{other:?}"),
        }
    }
    taken
}

async fn each_file_is_read_once_in_the_order_of_modification(storage: Storage) {
    let folder = watched(storage, &["a INT"], &[], "csv");
    assert!(!folder.connectors.is_bounded(&folder.table));
    let mut reader = open(&folder, (0, 1), 100, None).await;
    assert!(matches!(reader.next().await, Ok(Some(SourceEvent::Begin { .. }))));
    assert!(
        timeout(Duration::from_millis(100), reader.next()).await.is_err(),
        "the reader waits for a missing directory"
    );
    folder.file("first", "0\n");
    assert_eq!(take(&mut *reader, 1).await, ["0"]);
    folder.remove("first");
    for (name, rows, seconds) in [("new", "3\n4\n", 20), ("old", "1\n2\n", 10), (".part", "9\n", 5)] {
        folder.file(name, rows);
        folder.set_time(name, seconds);
    }
    folder.file("empty", "");
    let mut reader = open(&folder, (0, 1), 100, None).await;
    assert_eq!(take(&mut *reader, usize::MAX).await, ["1", "2", "3", "4"]);
    folder.set_time("old", 30);
    folder.file("empty", "5\n");
    assert_eq!(
        take(&mut *reader, 1).await,
        ["5"],
        "a file is read once it has data, and a finished file is not read again"
    );
    folder.remove("old");
    folder.file("next", "6\n");
    assert_eq!(take(&mut *reader, 1).await, ["6"]);
    let done = |position: &SplitPosition| u32::from_le_bytes(position.position[2..6].try_into().unwrap());
    let kept: u32 = reader.positions().unwrap().iter().map(done).sum();
    assert_eq!(kept, 2, "`new` and `empty` are done, `next` is in progress, and deleted files are forgotten");
}

async fn readers_restore_at_any_parallelism(storage: Storage) {
    for format in ["parquet", "json", "csv"] {
        let folder = watched(storage, &["a INT", "b STRING"], &["b"], format);
        let sink = folder.sink();
        let mut expected = Vec::new();
        for file in 0..60 {
            let numbers: ArrayRef = Arc::new((file * 10..file * 10 + 10).map(Some).collect::<Int32Array>());
            let texts: ArrayRef =
                Arc::new(vec![Some(format!("p{}", file % 3)); 10].into_iter().collect::<StringArray>());
            let batch = RecordBatch::try_from_iter([("a", numbers), ("b", texts)]).unwrap();
            folder.insert(&sink, job(file as u128 + 1), &[batch]).await;
            expected.extend((file * 10..file * 10 + 10).map(|a| format!("{a}|p{}", file % 3)));
        }
        let (mut found, mut positions) = (Vec::new(), Vec::new());
        for (parallelism, wanted) in [(2, 24), (3, 17), (1, usize::MAX)] {
            let restored = std::mem::take(&mut positions);
            let restored: Option<&[SplitPosition]> = (parallelism != 2).then_some(&restored);
            for subtask in 0..parallelism {
                let mut reader = open(&folder, (subtask, parallelism), 4, restored).await;
                found.extend(take(&mut *reader, wanted).await);
                positions.extend(reader.positions().unwrap());
            }
        }
        found.sort();
        expected.sort();
        assert_eq!(found, expected, "{format}");
    }
}

/// Reads two rows of the file `name`, and returns the positions.
async fn half_read(folder: &Fixture, name: &str, content: &[u8]) -> Vec<SplitPosition> {
    folder.file(name, content);
    folder.set_time(name, 0);
    let mut reader = open(folder, (0, 1), 2, None).await;
    assert_eq!(take(&mut *reader, 2).await, ["1", "2"]);
    reader.positions().unwrap()
}

async fn a_corrected_file_is_resumed_after_the_rows_that_were_read(storage: Storage) {
    let parquet = |values: Vec<i32>| parquet("a", Arc::new(Int32Array::from(values)));
    for (format, name, before, after) in [
        ("csv", "f", b"1\n2\n9\n".to_vec(), b" 1\r\n2\r\n30\r\n".to_vec()),
        ("csv", "f.gz", compressed("gzip", "1\n2\n9\n"), compressed("gzip", "1\n2\n30\n")),
        ("parquet", "f", parquet(vec![1, 2, 9, 9]), parquet(vec![1, 2, 30])),
    ] {
        let folder = watched(storage, &["a INT"], &[], format);
        let positions = half_read(&folder, name, &before).await;
        folder.file(name, after);
        let mut reader = open(&folder, (0, 1), 3, Some(&positions)).await;
        assert_eq!(take(&mut *reader, 1).await, ["30"], "{format} {name}");
    }
}

async fn the_rows_before_a_fault_are_read(storage: Storage) {
    let gzip = compressed("gzip", "1\n2\n3");
    for (name, content) in [("f", &b"1\n2\nx\n4\n"[..]), ("f.gz", &gzip[..gzip.len() - 4])] {
        let folder = watched(storage, &["a INT"], &[], "csv");
        folder.file(name, content);
        let mut reader = open(&folder, (0, 1), 9, None).await;
        assert_eq!(take(&mut *reader, 1).await, ["1", "2"]);
        let error = reader.next().await.unwrap_err().to_string();
        assert!(error.contains(&format!("/{name}`")) && error.contains("correct or remove"), "{error}");
    }
}

async fn a_change_within_the_rows_that_were_read_is_refused(storage: Storage) {
    for changed in ["2\n3\n4\n", "1\n"] {
        let folder = watched(storage, &["a INT"], &[], "csv");
        let positions = half_read(&folder, "f", b"1\n2\n3\n").await;
        folder.file("f", changed);
        let mut reader = open(&folder, (0, 1), 2, Some(&positions)).await;
        reader.next().await.unwrap();
        let error = reader.next().await.unwrap_err().to_string();
        assert!(error.contains("/f` has changed within its first 2 rows"), "{error}");
        folder.remove("f");
        folder.file("g", changed);
        let mut reader = open(&folder, (0, 1), 9, Some(&positions)).await;
        assert_eq!(take(&mut *reader, 1).await, changed.lines().collect::<Vec<_>>());
    }
}

async fn options_that_change_the_rows_that_were_read_are_refused(storage: Storage) {
    let mut folder = watched(storage, &["a INT"], &[], "csv");
    let positions = half_read(&folder, "f", b"1\n2\nx\n4\n").await;
    folder.table.options.insert("scan.malformed-records".to_owned(), "skip".to_owned());
    assert_eq!(take(&mut *open(&folder, (0, 1), 9, Some(&positions)).await, 1).await, ["4"]);
    folder.table.options.insert("csv.header".to_owned(), "true".to_owned());
    let mut reader = open(&folder, (0, 1), 9, Some(&positions)).await;
    reader.next().await.unwrap();
    let error = reader.next().await.unwrap_err().to_string();
    assert!(error.contains("/f` no longer gives the 2 rows"), "{error}");
}

async fn a_removed_file_is_resumed_if_it_returns_and_its_name_may_be_reused(storage: Storage) {
    for (returning, expected) in [("1\n2\n30\n", &["30"][..]), ("7\n8\n9\n", &["7", "8", "9"])] {
        let folder = watched(storage, &["a INT"], &[], "csv");
        let positions = half_read(&folder, "f", b"1\n2\n3\n").await;
        folder.remove("f");
        let positions = open(&folder, (0, 1), 2, Some(&positions)).await.positions().unwrap();
        folder.file("f", returning);
        let mut reader = open(&folder, (0, 1), 9, Some(&positions)).await;
        assert_eq!(take(&mut *reader, 1).await, expected);
    }
}

async fn a_finished_file_may_grow_and_return_but_not_change(storage: Storage) {
    let mut folder = watched(storage, &["a INT"], &[], "csv");
    let write = |name: &str, rows: &str, seconds: u64| {
        folder.file(name, rows);
        folder.set_time(name, seconds);
    };
    write("f", "1\n", 0);
    let mut reader = open(&folder, (0, 1), 9, None).await;
    assert_eq!(take(&mut *reader, 1).await, ["1"]);
    write("f", "1\n2\n", 1);
    write("g", "3\n", 2);
    assert_eq!(take(&mut *reader, 2).await, ["2", "3"]);
    folder.remove("f");
    write("h", "4\n", 3);
    assert_eq!(take(&mut *reader, 1).await, ["4"]);
    write("f", "1\n2\n", 1);
    write("i", "5\n", 4);
    assert_eq!(take(&mut *reader, 1).await, ["5"]);

    let positions = reader.positions().unwrap();
    write("f", "7\n8\n", 5);
    let error = loop {
        match reader.next().await {
            Err(error) => break error.to_string(),
            Ok(event) => assert!(!matches!(event, Some(SourceEvent::Rows { .. }))),
        }
    };
    assert!(error.contains("/f` has changed within its first 2 rows"), "{error}");
    folder.table.options.insert("on-data-loss".to_owned(), "warn".to_owned());
    assert_eq!(take(&mut *open(&folder, (0, 1), 9, Some(&positions)).await, 2).await, ["7", "8"]);
}

async fn a_file_that_is_replaced_before_it_is_read_gives_its_new_rows(storage: Storage) {
    let folder = watched(storage, &["a INT"], &[], "csv");
    folder.file("f", "1\n");
    let mut reader = open(&folder, (0, 1), 9, None).await;
    folder.file("f", "234\n");
    assert_eq!(take(&mut *reader, 1).await, ["234"]);
}

async fn skipped_records_and_files_are_counted(storage: Storage) {
    let mut folder = watched(storage, &["a INT"], &[], "csv");
    folder.table.options.insert("scan.malformed-records".to_owned(), "skip".to_owned());
    folder.file("f", "x\n1\ny\n");
    folder.file("g.gz", "no gzip");
    let mut reader = open(&folder, (0, 1), 9, None).await;
    assert_eq!(take(&mut *reader, usize::MAX).await, ["1"]);
    assert_eq!(reader.skipped().unwrap().value(), 3);
}

async fn a_file_that_vanishes_before_it_is_read_is_named(storage: Storage) {
    for (format, content) in [("csv", "1\n"), ("parquet", "PAR1PAR1PAR1")] {
        let folder = watched(storage, &["a INT"], &[], format);
        folder.file("f", content);
        let mut reader = open(&folder, (0, 1), 2, None).await;
        folder.remove("f");
        reader.next().await.unwrap();
        let error = reader.next().await.unwrap_err().to_string();
        assert!(error.contains("/f` was deleted from the watched directory"), "{error}");
    }
}

async fn assert_no_row_comes(reader: &mut dyn SourceReader) {
    assert_eq!(timeout(Duration::from_millis(200), take(reader, 1)).await.ok(), None);
}

async fn a_commit_is_read_only_once_it_stands(storage: Storage) {
    for (is_undone, expected) in [(false, "1|"), (true, "2|")] {
        let folder = watched(storage, &["a INT", "b STRING"], &[], "csv");
        let mut reader = open(&folder, (0, 1), 9, None).await;
        let pending = applied(&folder).await;
        assert_no_row_comes(&mut *reader).await;
        if is_undone {
            commit::undo(&folder.connectors, job(1), &folder.overwrite()).await.unwrap();
            folder.file("z", "2,\n");
        } else {
            pending.confirm().await.unwrap();
            pending.clean_up().await.unwrap();
        }
        assert_eq!(take(&mut *reader, 1).await, [expected]);
    }
}

/// Finishes the file `f` with the rows 1 and 2, and returns the positions.
async fn finished(folder: &Fixture) -> Vec<SplitPosition> {
    folder.file("f", "1\n2\n");
    folder.set_time("f", 0);
    folder.file("g", "3\n");
    let mut reader = open(folder, (0, 1), 9, None).await;
    assert_eq!(take(&mut *reader, usize::MAX).await.len(), 3);
    reader.positions().unwrap()
}

#[tokio::test]
async fn a_finished_file_may_be_listed_while_it_is_rewritten() {
    let folder = watched(Storage::Disk, &["a INT"], &[], "csv");
    let positions = finished(&folder).await;
    folder.file("f", "1\n");
    let mut reader = open(&folder, (0, 1), 9, Some(&positions)).await;
    assert_no_row_comes(&mut *reader).await;
    folder.file(".f", "1\n2\n4\n");
    std::fs::rename(folder.path().join(".f"), folder.path().join("f")).unwrap();
    assert_eq!(take(&mut *reader, 1).await, ["4"]);
}

#[tokio::test]
async fn a_compaction_causes_a_warning_in_either_order() {
    let log = WarningLog::start();
    let folder = watched(Storage::Disk, &["a INT"], &[], "csv");
    let positions = finished(&folder).await;
    folder.remove("f");
    let mut reader = open(&folder, (0, 1), 9, Some(&positions)).await;
    assert_eq!(log.count("compaction"), 0);
    folder.file("h", "1\n");
    assert_eq!(take(&mut *reader, 1).await, ["1"]);
    assert_eq!(log.count("compaction"), 1);

    let folder = watched(Storage::Disk, &["a INT"], &[], "csv");
    let positions = finished(&folder).await;
    folder.file("h", "3\n");
    let mut reader = open(&folder, (0, 1), 9, Some(&positions)).await;
    assert_eq!(take(&mut *reader, 1).await, ["3"]);
    assert_eq!(log.count("compaction"), 1);
    folder.remove("g");
    let warned = async {
        while log.count("compaction") < 2 {
            assert_no_row_comes(&mut *reader).await;
        }
    };
    timeout(Duration::from_secs(180), warned).await.unwrap();
}

async fn a_finished_file_may_be_modified_and_then_removed(storage: Storage) {
    let log = WarningLog::start();
    let folder = watched(storage, &["a INT"], &[], "csv");
    let positions = finished(&folder).await;
    folder.file("f", "1\n2");
    let mut reader = open(&folder, (0, 1), 9, Some(&positions)).await;
    folder.remove("f");
    folder.file("h", "4\n");
    assert_eq!(take(&mut *reader, 1).await, ["4"]);
    assert_eq!(log.count("/f` was read, modified and then removed"), 1);
}

#[tokio::test]
async fn finished_files_of_an_earlier_release_cause_one_warning() {
    let log = WarningLog::start();
    let folder = watched(Storage::Disk, &["a INT"], &[], "csv");
    let mut positions = finished(&folder).await;
    positions.retain(|split| split.position[2] > 0);
    for split in &mut positions {
        // Version 1, with the id of the bucket's first file.
        split.position = [&[1, split.position[1], 1, 0, 0, 0][..], &split.position[6..14]].concat().into();
    }
    for _ in 0..2 {
        let restored = std::mem::take(&mut positions);
        for subtask in 0..2 {
            positions.extend(open(&folder, (subtask, 2), 9, Some(&restored)).await.positions().unwrap());
        }
        assert_eq!(log.count("appended to them are not read"), 1);
    }
}

#[test]
fn an_interval_of_zero_is_refused() {
    let mut folder = watched(Storage::Disk, &["a INT"], &[], "csv");
    folder.table.options.insert("source.monitor-interval".to_owned(), "0 s".to_owned());
    let error = folder.connectors.validate(&folder.table).unwrap_err().to_string();
    assert!(error.contains("`source.monitor-interval` cannot be 0"), "{error}");
}

on_each_storage!(
    [on_disk: Disk, in_objects: Objects]
    each_file_is_read_once_in_the_order_of_modification,
    readers_restore_at_any_parallelism,
    a_corrected_file_is_resumed_after_the_rows_that_were_read,
    the_rows_before_a_fault_are_read,
    a_change_within_the_rows_that_were_read_is_refused,
    options_that_change_the_rows_that_were_read_are_refused,
    a_removed_file_is_resumed_if_it_returns_and_its_name_may_be_reused,
    a_finished_file_may_grow_and_return_but_not_change,
    a_file_that_is_replaced_before_it_is_read_gives_its_new_rows,
    a_commit_is_read_only_once_it_stands,
    a_finished_file_may_be_modified_and_then_removed,
    skipped_records_and_files_are_counted,
    a_file_that_vanishes_before_it_is_read_is_named,
);
