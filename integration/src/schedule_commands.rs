//! Adds schedules and waits for their runs through `thalweg schedule`.

use std::{fs, process::Output, time::Duration};

use crate::{binary::binary, processes::Cluster};

/// The day of the run that [`add_waiting`] creates.
pub const DAY: &str = "2024-03-01";

/// A script without any effect.
pub const NOTHING: &str =
    "CREATE TABLE t (a INT) WITH ('connector' = 'blackhole'); INSERT INTO t VALUES (1);";

const POLL_INTERVAL: Duration = Duration::from_millis(100);
/// Generous, because the machine may be busy with other tests.
const TIMEOUT: Duration = Duration::from_secs(180);

fn schedule(cluster: &Cluster, arguments: &[&str]) -> Output {
    binary().command().arg("schedule").args(arguments).args(["-m", &cluster.address]).output().unwrap()
}

/// Adds a schedule, or returns why it is refused.
pub fn add(cluster: &Cluster, name: &str, script: &str, flags: &[&str]) -> Result<(), String> {
    let file = tempfile::NamedTempFile::new().unwrap();
    fs::write(file.path(), script).unwrap();
    let output = schedule(cluster, &[&["add", name, file.path().to_str().unwrap()], flags].concat());
    if output.status.success() { Ok(()) } else { Err(String::from_utf8_lossy(&output.stderr).into_owned()) }
}

/// Adds a schedule with one run, for midnight of `DAY`.
pub fn add_waiting(
    cluster: &Cluster,
    name: &str,
    script: &str,
    flag: &str,
    value: &str,
) -> Result<(), String> {
    add(cluster, name, script, &["--cron", "@daily", "--paused", flag, value])?;
    assert!(schedule(cluster, &["backfill", name, "--from", DAY, "--to", DAY]).status.success());
    Ok(())
}

/// Waits until `thalweg schedule runs` shows `text` at least `count` times, and returns its output.
pub async fn wait_for_runs(cluster: &Cluster, name: &str, text: &str, count: usize) -> String {
    let deadline = tokio::time::Instant::now() + TIMEOUT;
    loop {
        let runs = String::from_utf8(schedule(cluster, &["runs", name]).stdout).unwrap();
        if runs.matches(text).count() >= count {
            return runs;
        }
        assert!(
            tokio::time::Instant::now() < deadline,
            "no {count} times `{text}`:\n{runs}\n{}",
            cluster.logs()
        );
        tokio::time::sleep(POLL_INTERVAL).await;
    }
}
