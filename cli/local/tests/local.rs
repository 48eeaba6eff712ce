//! The binary of `make run` runs its example, and says how to get each part that it lacks.

// Test helpers may unwrap: a panic fails the test.
#![allow(clippy::unwrap_used)]

use std::process::{Command, Output};

fn run(arguments: &[&str]) -> Output {
    let home = tempfile::tempdir().unwrap();
    let mut command = Command::new(std::env::var_os("CARGO_BIN_EXE_thalweg-local").unwrap());
    command
        .args(arguments)
        .env_clear()
        .env("HOME", home.path())
        .current_dir(&home)
        .env("HIVE_CONF_DIR", "hive")
        .output()
        .unwrap()
}

#[test]
fn the_example_runs_to_its_report() {
    let script =
        [include_str!("../../../examples/sample_data.sql"), include_str!("../../../examples/etl.sql")];
    let script =
        script.concat().replace("/tmp/thalweg-example/", "") + "SELECT SUM(orders) AS n FROM revenue";
    let script = script.replace("CREATE TABLE", "CREATE TABLE IF NOT EXISTS");
    let output = run(&["sql", "--output", "csv", "-e", &script]);
    assert!(output.status.success() && output.stdout.ends_with(b"n\n200000\n"), "{output:?}");
}

#[test]
fn a_missing_part_names_the_command_that_builds_it() {
    for arguments in [
        &["jobmanager"][..],
        &["sql", "-m", "127.0.0.1:1"],
        &["sql", "-e", "CREATE TABLE t (n INT) WITH ('connector' = 'kafka'); SELECT * FROM t"],
        &["sql", "-e", "CREATE TABLE t WITH ('connector' = 'delta', 'path' = 't'); SELECT * FROM t"],
        &["sql", "-e", "CREATE CATALOG c WITH ('type' = 'hive')"],
        &["sql", "-e", "SELECT * FROM hive.sales.orders"],
        &["sql", "-e", "SELECT * FROM 's3://bucket/a.csv'"],
    ] {
        let output = run(arguments);
        let error = String::from_utf8_lossy(&output.stderr);
        assert!(!output.status.success() && error.contains("`make install`"), "{arguments:?}: {error}");
    }
}

#[test]
fn a_set_of_the_dialect_warns_and_the_flag_is_refused() {
    let output = run(&["sql", "--output", "csv", "-e", "SET 'table.sql-dialect' = 'hive'; SELECT 1 AS n"]);
    assert!(output.stdout.ends_with(b"n\n1\n"), "{output:?}");
    assert!(String::from_utf8_lossy(&output.stderr).contains("Flink's meaning"), "{output:?}");
    let output = run(&["sql", "--dialect", "hive", "-e", "SELECT 1"]);
    assert!(String::from_utf8_lossy(&output.stderr).contains("lacks the dialects"), "{output:?}");
}
