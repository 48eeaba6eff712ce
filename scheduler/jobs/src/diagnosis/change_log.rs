//! The rule for the readers of databases' logs.

use super::{
    facts::Facts,
    finding::Finding,
    words::{count, span},
};

/// A reader that is further behind is worth a warning.
const LAG_MS_MAX: u64 = 60_000;
/// So is a replication slot that holds more.
const HELD_BYTES_MAX: u64 = 10 << 30;

/// Tells the progress of each reader's snapshots, its lag, and the log that its slot holds back.
pub(super) fn readers(facts: &Facts) -> Vec<Finding> {
    let mut findings = Vec::new();
    for vertex in &facts.vertices {
        for log in vertex.running().filter_map(|(_, task)| task.metrics.change_log) {
            let tables = count(log.tables, "table");
            let mut cause = match log.tables_in_snapshot {
                _ if log.tables == 0 => "The log is being opened.".to_owned(),
                0 => format!("The snapshot of {tables} is done."),
                left => format!(
                    "The snapshot has {left} of {tables} left, and has read {} since the job last started.",
                    count(log.snapshot_rows, "row")
                ),
            };
            let lag_ms = log.read_through_ms.map(|time| facts.now.0.saturating_sub(time.max(0) as u64));
            match lag_ms {
                Some(lag_ms) => cause += &format!(" The reader is {} behind the log.", span(lag_ms)),
                None if log.tables > 0 => cause += " The reader has caught up with the log.",
                None => {}
            }
            if let Some(bytes) = log.held_bytes {
                cause += &format!(" The replication slot holds {} MiB of it.", bytes.div_ceil(1 << 20));
            }
            let mut finding = Finding::note("change-log", cause).at(&vertex.name);
            if lag_ms > Some(LAG_MS_MAX) || log.held_bytes > Some(HELD_BYTES_MAX) {
                finding = finding.warn_if(true).advise(
                    "The server must keep its log from the last checkpoint on. Look for a slow sink, for \
                     checkpoints that fail, and for a long transaction.",
                );
            }
            findings.push(finding);
        }
    }
    findings
}
