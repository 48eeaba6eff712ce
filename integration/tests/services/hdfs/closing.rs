//! Tests a watched HDFS directory with delayed block reports, where new files are listed before they are
//! readable.

use std::{sync::Arc, time::Duration};

use arrow::{array::AsArray as _, datatypes::Int32Type};
use thalweg_connectors::{
    ConnectorsConfig,
    source::{OpenReader, SourceEvent, SourceReader, Subtask},
};
use thalweg_graph::table::{Column, TableDescriptor, TablePath};
use thalweg_integration::{hadoop::Hdfs, web_hdfs::Entry};
use thalweg_plan::{exec::ConnectorScan, sql_type};
use tokio::time::timeout;

const TIMEOUT: Duration = Duration::from_secs(60);
const FILES: i32 = 5;

/// Describes a table `(a INT)` whose directory is polled for new files every 10 ms.
fn watched(path: &str) -> TableDescriptor {
    let text = |text: &str| text.to_owned();
    let options = [
        ("connector", "filesystem"),
        ("path", path),
        ("format", "csv"),
        ("source.monitor-interval", "10 ms"),
    ];
    TableDescriptor {
        path: TablePath { catalog: text("c"), database: text("d"), table: text("t") },
        columns: vec![Column { name: text("a"), data_type: text("INT"), nullable: true }],
        metadata: Vec::new(),
        partition_keys: Vec::new(),
        primary_key: Vec::new(),
        options: options.map(|(name, value)| (text(name), text(value))).into(),
    }
}

/// Returns the first value of the next batch. Each file has only one row.
async fn next(reader: &mut dyn SourceReader) -> i32 {
    loop {
        if let SourceEvent::Rows { batch, .. } = reader.next().await.unwrap().unwrap() {
            return batch.column(0).as_primitive::<Int32Type>().value(0);
        }
    }
}

#[tokio::test]
async fn a_file_that_is_being_closed_is_waited_for() {
    let hdfs = Hdfs::start_with_late_reports().unwrap();
    let config = ConnectorsConfig { hadoop_conf_dir: Some(hdfs.conf_dir()), ..Default::default() };
    let connectors = thalweg_connectors::registry(config).unwrap();
    let table = watched(&hdfs.url_of("/closing"));
    let schema = Arc::new(sql_type::schema(&table.columns).unwrap());
    let scan = ConnectorScan::new(table, None, None);
    let subtask = Subtask { index: 0, parallelism: 1 };
    let request = OpenReader { scan: &scan, schema, batch_rows: 10, subtask, splits: &[], restored: None };
    let mut reader = connectors.open_reader(request).await.unwrap().unwrap();
    let mut listed_early = 0;
    for number in 0..FILES {
        let client = hdfs.client();
        let putting = tokio::spawn(async move {
            client.put(&format!("/closing/{number}"), format!("{number}\n").into_bytes()).await
        });
        let polling = async {
            let is_listed =
                |files: Vec<Entry>| files.iter().filter(|file| file.bytes > 0).count() as i32 > number;
            let mut early = false;
            while !putting.is_finished() {
                early |= hdfs.client().files("/closing").await.is_ok_and(is_listed);
            }
            early
        };
        let (early, row) = tokio::join!(polling, timeout(TIMEOUT, next(&mut *reader)));
        assert_eq!(row.unwrap(), number);
        putting.await.unwrap().unwrap();
        listed_early += i32::from(early);
    }
    assert!(listed_early > FILES / 2, "{listed_early} files were listed before they were closed");
}
