//! Runs the example's executable.

use std::{fs, path::Path, process::Command};

/// Returns whether the script succeeded, and all that it printed.
fn run(folder: &Path, script: &str) -> (bool, String) {
    let mut command = Command::new(env!("CARGO_BIN_EXE_thalweg-with-notes"));
    let output = command
        .args(["sql", "-Drestart-strategy.type=none", "-e", script])
        .current_dir(folder)
        .env("HOME", folder)
        .output()
        .unwrap();
    (output.status.success(), String::from_utf8([output.stdout, output.stderr].concat()).unwrap())
}

#[test]
fn notes_are_written_filtered_and_checked() {
    let folder = tempfile::tempdir().unwrap();
    let script = include_str!("../notes.sql");
    let (succeeded, printed) = run(folder.path(), script);
    assert!(succeeded && printed.contains("buy bread"), "{printed}");
    assert_eq!(fs::read_to_string(folder.path().join("notes/tuesday")).unwrap(), "call the bank");

    // Only a scan without the filter reads this file, which is no text.
    fs::write(folder.path().join("notes/picture"), [0xff]).unwrap();
    assert!(run(folder.path(), script).0);
    let table = script.lines().next().unwrap();
    for (statement, error) in [
        ("SELECT * FROM notes", "cannot read a note in"),
        ("INSERT INTO notes VALUES ('../outside', '')", "not the name of a file"),
        ("SELECT * FROM notes /*+ OPTIONS('pth' = 'x') */", "did you mean `path`"),
    ] {
        let (succeeded, printed) = run(folder.path(), &format!("{table} {statement}"));
        assert!(!succeeded && printed.contains(error), "{statement}: {printed}");
    }
}
