//! Tests batch scans with several splits while another client commits.

use tokio::process::Command;

use super::database::Database;
use crate::binary::binary;

/// The balances add up to 0 in every version of the table.
pub async fn splits_share_a_snapshot_or_warn(database: &dyn Database) {
    database.run("CREATE TABLE shared_accounts (id BIGINT PRIMARY KEY, v BIGINT)").await;
    for id in -4..=4 {
        database.run(&format!("INSERT INTO shared_accounts VALUES ({id}, 0)")).await;
    }
    let script = database.declare("t", "v BIGINT", "shared_accounts", ", 'scan.partition.num' = '9'")
        + &"SELECT SUM(v) AS total FROM t;".repeat(6);
    // The command prints the warnings.
    let mut command = Command::from(binary().command());
    command.args(["sql", "-o", "csv", "-Dparallelism.default=2", "-e", &script]).kill_on_drop(true);
    let scans = tokio::spawn(async move { command.output().await });
    while !scans.is_finished() {
        database.run("UPDATE shared_accounts SET v = v + id").await;
    }
    let output = scans.await.unwrap().unwrap();
    let messages = String::from_utf8_lossy(&output.stderr);
    assert!(output.status.success(), "{messages}");
    if !messages.contains("its own snapshot") {
        assert_eq!(String::from_utf8_lossy(&output.stdout), "total\n0\n".repeat(6));
    }
}
