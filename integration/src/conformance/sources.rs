//! Changes a table during a scan and before a restore. The guarantees that `EXPLAIN` shows decide which rows
//! the scan may return.

use std::time::UNIX_EPOCH;

use anyhow::Result;
use tempfile::TempDir;
use thalweg_graph::JobId;

use super::{Capability, EMBEDDED, Session, Subject, rows_of};
use crate::{
    expect::{assert_contains, text},
    wait,
};

/// More than one batch.
const ROWS: u32 = 20_000;
const SCAN: &str = "INSERT INTO scanned SELECT id, n, CURRENT_ROW_TIMESTAMP() FROM v";

/// Writes a new version of the table after the scan's first rows. If that comes too late, tries a slower scan.
pub async fn a_scan_of_a_changing_table_reads_as_declared(subject: &dyn Subject) {
    change_during_scan(subject, "conformance_changed", "").await;
    if let Some(options) = subject.split_options() {
        change_during_scan(subject, "conformance_split", &format!(", {options}")).await;
    }
}

async fn change_during_scan(subject: &dyn Subject, name: &str, more: &str) {
    for (suffix, rows_per_second) in [("", 2_000), ("_slower", 500), ("_slowest", 120)] {
        let name = format!("{name}{suffix}");
        let mut scan = Scan::start(subject, &name, more, rows_per_second).await;
        scan.change_table().await;
        let changed_ms = now_ms();
        let ended = scan.reader.client.wait(scan.job).await;
        let is_one_version = scan.guarantees.contains("reads one version");
        if scan.check(ended, is_one_version, changed_ms).await {
            return;
        }
    }
    panic!("every scan was nearly over before its table had changed");
}

/// Writes a new version between a savepoint and its restore, unless the source resumes by row count.
pub async fn a_restored_scan_resumes_as_declared(subject: &dyn Subject) {
    change_before_restore(subject, "conformance_resumed", "").await;
    if let Some(options) = subject.split_options() {
        change_before_restore(subject, "conformance_split_resumed", &format!(", {options}")).await;
    }
}

async fn change_before_restore(subject: &dyn Subject, name: &str, more: &str) {
    let mut scan = Scan::start(subject, name, more, 200).await;
    scan.reader.stop(scan.job).await;
    if !scan.guarantees.contains("resumes by row count") {
        scan.change_table().await;
    }
    let restored_ms = now_ms();
    let ended = scan.reader.client.sql(SCAN).await.map(drop);
    // The change replaces all files, which a scan that resumes by file refuses.
    let is_one_version =
        scan.guarantees.contains("resumes exactly") || scan.guarantees.contains("resumes by file");
    assert!(
        scan.check(ended, is_one_version, restored_ms).await,
        "the scan was nearly over at its savepoint"
    );
}

fn now_ms() -> u128 {
    UNIX_EPOCH.elapsed().unwrap().as_millis()
}

/// A stream that copies the table into local files. The column `n` holds the table's version.
struct Scan<'a> {
    reader: Session<'a>,
    writer: Session<'a>,
    job: JobId,
    guarantees: String,
    _folder: TempDir,
}

impl<'a> Scan<'a> {
    /// Returns once the stream has committed some rows. `more` is appended to the options of its table.
    async fn start(subject: &'a dyn Subject, name: &'a str, more: &str, rows_per_second: u32) -> Self {
        let mut writer = Session::open(subject, name, EMBEDDED).await;
        writer.declare_numbers(ROWS + 100).await;
        // A table of files gets several, so that the scan opens some after the change.
        for part in 0..4 {
            let numbers = format!("numbers WHERE i <= {ROWS} AND MOD(i, 4) = {part}");
            writer.insert(&rows_of("i", "1", "'old'", &numbers)).await;
        }
        let mut reader = Session::connect(subject, name, writer.options.clone() + more, EMBEDDED).await;
        let folder = reader.throttle(rows_per_second).await;
        let ddl = format!(
            "CREATE TEMPORARY TABLE scanned (id BIGINT, n INT, read_at TIMESTAMP_LTZ(3))
             WITH ('connector' = 'filesystem', 'format' = 'csv',
               'path' = 'file://{}/scanned', 'sink.rolling-policy.rollover-interval' = '1 ms')",
            folder.path().display()
        );
        reader.run(&ddl).await;
        writer.run(&ddl).await;
        let guarantees = reader.guarantees(SCAN).await;
        let job = reader.submit(SCAN).await;
        let count = "SELECT COUNT(*) FROM scanned";
        wait::until("scanned rows", async || Ok(text(&writer.client.sql(count).await?) != "0"))
            .await
            .unwrap();
        Self { reader, writer, job, guarantees, _folder: folder }
    }

    /// Writes every key again, and adds lower keys, which shift the position of each row.
    async fn change_table(&mut self) {
        let verb = if self.writer.subject.can(Capability::Overwrite) { "OVERWRITE" } else { "INTO" };
        let rows = self.writer.rows_for_table(&rows_of("i - 100", "2", "'new'", "numbers"));
        self.writer.run(&format!("INSERT {verb} t {rows}")).await;
    }

    /// Checks the rows. Returns whether the scan noticed the change, or read a third of them after `since_ms`.
    async fn check(&mut self, ended: Result<()>, is_one_version: bool, since_ms: u128) -> bool {
        if is_one_version {
            assert_eq!(self.writer.run("SELECT MAX(n) FROM scanned").await, "1", "{}", self.guarantees);
            // The version may be gone. The error then names the table or its file.
            if let Err(error) = &ended {
                assert_contains(&format!("{error:#}"), &[self.writer.name]);
                return true;
            }
        }
        ended.unwrap();
        let counts = self.writer.run("SELECT COUNT(*), COUNT(DISTINCT id) FROM scanned WHERE id > 0").await;
        assert_eq!(counts, format!("{ROWS},{ROWS}"), "{}", self.guarantees);
        let late = format!("SELECT COUNT(*) FROM scanned WHERE read_at > TO_TIMESTAMP_LTZ({since_ms}, 3)");
        self.writer.run(&late).await.parse::<u32>().unwrap() > ROWS / 3
    }
}
