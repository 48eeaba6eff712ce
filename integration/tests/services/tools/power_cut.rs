//! Tests that a finished statement's output would survive a power cut, by tracing its system calls.

use std::{collections::BTreeSet, fs, path::Path, process::Command};

use thalweg_integration::binary::binary;

#[test]
fn every_directory_that_gains_a_name_is_synced() {
    let folder = tempfile::tempdir().unwrap();
    let root = folder.path().canonicalize().unwrap();
    let script = format!(
        "CREATE TABLE t (a INT, p STRING) PARTITIONED BY (p)
         WITH ('connector' = 'filesystem', 'path' = '{}/new/t', 'format' = 'csv');
         INSERT INTO t VALUES (1, 'x'), (2, 'y');
         INSERT OVERWRITE t VALUES (10, 'x'), (20, 'z')",
        root.display()
    );
    let mut traced = Command::new("strace");
    traced.args(["--follow-forks", "--decode-fds", "--successful-only", "--trace=fsync,/^mkdir,/^rename"]);
    traced.arg("--output").arg(root.join("trace")).arg(binary().path);
    let output = traced.args(["sql", "-e", &script]).output().unwrap();
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));

    let trace = fs::read_to_string(root.join("trace")).unwrap();
    let mut unsynced = BTreeSet::new();
    for call in trace.lines() {
        // The last quoted argument is the new name. `fsync` has none, and shows its path in angle brackets.
        if let Some(name) = call.rsplit('"').nth(1) {
            unsynced.extend(Path::new(name).parent().filter(|parent| parent.starts_with(&root)));
        } else if let Some(synced) = call.split(['<', '>']).nth(1) {
            unsynced.remove(Path::new(synced));
        }
    }
    assert!(trace.contains("/p=z\"") && unsynced.is_empty(), "not synced: {unsynced:?}\n{trace}");
}
