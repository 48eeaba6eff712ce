//! Tests that a finished statement's output survives a power cut.
//!
//! The table is on an ext4 image. A copy of the mounted image holds what was synced, but not what the file
//! system still has in memory.

use std::{
    fs::{self, File},
    path::Path,
    process::Command,
};

use tempfile::TempDir;

use crate::place::binary;

struct Mount(TempDir);

impl Mount {
    fn new(image: &Path) -> Self {
        let folder = tempfile::tempdir().unwrap();
        run(Command::new("mount").args(["-o", "loop,commit=600"]).args([image, folder.path()]));
        Self(folder)
    }

    fn sql(&self, statement: &str) -> String {
        let script = format!(
            "CREATE TABLE t (a INT, p STRING) PARTITIONED BY (p)
             WITH ('connector' = 'filesystem', 'path' = '{}/new/t', 'format' = 'csv');
             {statement}",
            self.0.path().display()
        );
        run(binary().command().args(["sql", "--output", "csv", "-e", &script]))
    }
}

impl Drop for Mount {
    fn drop(&mut self) {
        let _ = Command::new("umount").arg(self.0.path()).status();
    }
}

fn run(command: &mut Command) -> String {
    let output = command.output().unwrap();
    assert!(output.status.success(), "{command:?}: {}", String::from_utf8_lossy(&output.stderr));
    String::from_utf8(output.stdout).unwrap()
}

#[test]
fn committed_rows_survive() {
    let folder = tempfile::tempdir().unwrap();
    let image = folder.path().join("disk");
    File::create(&image).unwrap().set_len(16 << 20).unwrap();
    run(Command::new("mkfs.ext4").arg(&image));
    let disk = Mount::new(&image);
    for (statement, sum) in [("INTO t VALUES (1, 'x'), (2, 'y')", 3), ("OVERWRITE t VALUES (10, 'x')", 12)] {
        disk.sql(&format!("INSERT {statement}"));
        let copy = folder.path().join(format!("copy-{sum}"));
        fs::copy(&image, &copy).unwrap();
        assert_eq!(Mount::new(&copy).sql("SELECT SUM(a) AS s FROM t"), format!("s\n{sum}\n"));
    }
}
