//! Tests of restored scans, which drive the reader without a job.

use std::sync::Arc;

use arrow::{array::AsArray as _, datatypes::Int32Type};
use bytes::Bytes;
use thalweg_connectors::{
    ConnectorsConfig,
    source::{OpenReader, SourceEvent, SplitPosition, Subtask},
};
use thalweg_graph::{
    source::Split,
    table::{Column, TableDescriptor, TablePath},
};
use thalweg_plan::{exec::ConnectorScan, sql_type};

use super::database::Database;

/// Restores after each row, and deletes that row first, so that a count of rows would skip the next one.
pub async fn a_scan_resumes_after_its_last_key(database: &dyn Database) {
    let ddl = "CREATE TABLE shared_resumed (s VARCHAR(9), k INT, d DATE, v INT, PRIMARY KEY (s, k, d))";
    database.run(ddl).await;
    let insert =
        "INSERT INTO shared_resumed VALUES ('a''b', 9, '2026-01-01', 1), ('a''b', 9, '2026-01-02', 2),
        ('a''b', 10, '2025-01-01', 3), ('ü', -1, '2025-01-01', 4)";
    database.run(insert).await;
    let mut released = vec![SplitPosition { split: "t".to_owned(), position: "2".into() }];
    for expected in [Some(3), Some(4), None] {
        assert_eq!(next_row(database, &mut released).await, expected);
    }
    let mut positions = Vec::new();
    for v in 1..=4 {
        assert_eq!(next_row(database, &mut positions).await, Some(v));
        database.run(&format!("DELETE FROM shared_resumed WHERE v = {v}")).await;
    }
    assert_eq!(next_row(database, &mut positions).await, None);
}

/// Opens a reader at `positions`, and moves them past one row.
async fn next_row(database: &dyn Database, positions: &mut Vec<SplitPosition>) -> Option<i32> {
    let url = database.base_url() + "/shop";
    let options = [
        ("connector", "jdbc"),
        ("url", url.as_str()),
        ("table-name", "shared_resumed"),
        ("username", "alice"),
        ("password", "alice-secret"),
    ];
    let table = TableDescriptor {
        path: TablePath::of_files("t"),
        columns: vec![Column { name: "v".to_owned(), data_type: "INT".to_owned(), nullable: true }],
        metadata: Vec::new(),
        partition_keys: Vec::new(),
        primary_key: Vec::new(),
        options: options.map(|(name, value)| (name.to_owned(), value.to_owned())).into(),
    };
    let request = OpenReader {
        schema: Arc::new(sql_type::schema(&table.columns).unwrap()),
        scan: &ConnectorScan::new(table, None, None),
        batch_rows: 1,
        subtask: Subtask { index: 0, parallelism: 1 },
        splits: &[Split {
            display: "t".to_owned(),
            descriptor: Bytes::new(),
            size_bytes: 1,
            hosts: Vec::new(),
        }],
        restored: Some(positions.as_slice()),
    };
    let connectors = thalweg_connectors::registry(ConnectorsConfig::default()).unwrap();
    let mut reader = connectors.open_reader(request).await.unwrap().unwrap();
    loop {
        if let SourceEvent::Rows { batch, .. } = reader.next().await.unwrap()? {
            *positions = reader.positions().unwrap();
            return Some(batch.column(0).as_primitive::<Int32Type>().value(0));
        }
    }
}
