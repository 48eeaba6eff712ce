//! Checks jobs that run out of disk space while they write output, spill or shuffle.

use std::{
    path::{Path, PathBuf},
    process::Command,
};

use tempfile::TempDir;
use thalweg::Client;
use thalweg_graph::Options;

use crate::{
    binary::{Binary, binary},
    expect::{becomes, failure, text},
    local_tables::{create, files},
    processes::{Cluster, ClusterConfig},
};

/// A table that does not fit on a `SmallDisk`.
const ROWS: &str =
    "CREATE TABLE numbers (n BIGINT, s STRING) WITH ('connector' = 'datagen', 'number-of-rows' = '200000')";

/// A directory in which a write fails partway through.
#[derive(Debug)]
pub struct SmallDisk {
    folder: TempDir,
    mounted: bool,
}

impl SmallDisk {
    /// Mounts a `tmpfs` of 1 MB, which needs root.
    pub fn tmpfs() -> Self {
        let folder = tempfile::tempdir().unwrap();
        let mut mount = Command::new("mount");
        mount.args(["-t", "tmpfs", "-o", "size=1m", "tmpfs"]).arg(folder.path());
        assert!(mount.status().unwrap().success(), "cannot mount a tmpfs; run this suite as root");
        Self { folder, mounted: true }
    }

    /// Limits the size of each file that Thalweg's processes write. A write then fails with another error than
    /// on a full disk.
    pub fn file_size_limit() -> Self {
        Self { folder: tempfile::tempdir().unwrap(), mounted: false }
    }

    fn path(&self) -> &Path {
        self.folder.path()
    }

    fn binary(&self) -> Binary {
        if self.mounted {
            return binary();
        }
        let limit = "trap '' XFSZ; ulimit -f 256; exec \"$@\"";
        let prefix = ["-c", limit, "bash", &binary().path.to_string_lossy()].map(str::to_owned);
        Binary { path: "bash".into(), prefix: prefix.into() }
    }
}

impl Drop for SmallDisk {
    fn drop(&mut self) {
        if self.mounted {
            // Unmount lazily, because a failed test may have left a process using it.
            let _ = Command::new("umount").arg("-l").arg(self.folder.path()).status();
        }
    }
}

async fn client(cluster: &Cluster) -> Client {
    let options: Options =
        [("restart-strategy.type", "none"), ("parallelism.default", "1")].into_iter().collect();
    let mut client = Client::remote(&cluster.address, options).await.unwrap();
    client.sql(ROWS).await.unwrap();
    client
}

/// Asserts that an insert in each format fails, names the table and leaves no files.
pub async fn assert_insert_fails(disk: &SmallDisk) {
    let cluster = Cluster::start(ClusterConfig::new(disk.binary(), 1, 1)).await.unwrap();
    let mut client = client(&cluster).await;
    for format in ["csv", "json", "parquet"] {
        client.sql(&create(format, "n BIGINT, s STRING", disk.path(), format)).await.unwrap();
        let error = failure(&mut client, &format!("INSERT INTO {format} SELECT * FROM numbers")).await;
        assert!(!disk.mounted || error.contains("full"), "{error}");
        assert!(error.contains(&*disk.path().join(format).to_string_lossy()), "{error}");
        assert_eq!(files(disk.path()), Vec::<PathBuf>::new());
    }
}

/// About 50 MB, which exceeds both the memory pool of `small_options` and the small disk.
const WIDE_ROWS: &str =
    "CREATE TABLE wide (n BIGINT, s STRING) WITH ('connector' = 'datagen', 'number-of-rows' = '400000')";

/// Asserts that a job that fills the temporary disk fails, names the directory and the option to change, and
/// leaves no files.
async fn assert_fails_on_full_tmp_dir(
    client: &mut Client,
    disk: &SmallDisk,
    select: &str,
    description: &str,
) {
    let outputs = tempfile::tempdir().unwrap();
    client.sql(WIDE_ROWS).await.unwrap();
    client.sql(&create("target", "n BIGINT, s STRING", outputs.path(), "csv")).await.unwrap();
    let error = failure(client, &format!("INSERT INTO target {select}")).await;
    assert_names_the_folder(disk, &error, description);
    assert_eq!(files(outputs.path()), Vec::<PathBuf>::new(), "{description}");
    // Only the lock files of running workers may remain. Shuffle files of finished tasks are deleted once
    // their worker learns that the job has ended.
    let leftovers = || {
        let files = files(disk.path()).into_iter();
        files.filter(|file| file.file_name() != Some("lock".as_ref())).collect::<Vec<_>>()
    };
    becomes(description, leftovers, &Vec::new()).await;
    assert_eq!(text(&client.sql("SELECT 1").await.unwrap()), "1", "{description}");
}

fn assert_names_the_folder(disk: &SmallDisk, error: &str, description: &str) {
    // The file size limit produces a different error than a full disk.
    if disk.mounted {
        for words in ["no space is left in", &*disk.path().to_string_lossy(), description, "io.tmp.dirs"] {
            assert!(error.contains(words), "`{words}` is not in: {error}");
        }
    }
}

/// Returns options that force a sort of `WIDE_ROWS` to spill to `disk`.
fn small_options(disk: &SmallDisk) -> Options {
    let tmp_dirs = disk.path().display().to_string();
    [
        ("io.tmp.dirs", tmp_dirs.as_str()),
        ("taskmanager.memory.process.size", "160m"),
        ("restart-strategy.type", "none"),
        ("parallelism.default", "1"),
    ]
    .into_iter()
    .collect()
}

const SORTED: &str = "SELECT n, s FROM wide ORDER BY s, n";

/// Asserts that an embedded job that spills fails and leaves no files.
pub fn assert_embedded_spill_fails(disk: &SmallDisk) {
    let outputs = tempfile::tempdir().unwrap();
    let target = create("target", "n BIGINT, s STRING", outputs.path(), "csv");
    let mut command = disk.binary().command();
    command.args(["sql", "-e", &format!("{WIDE_ROWS}; {target}; INSERT INTO target {SORTED}")]);
    for (name, value) in &small_options(disk).0 {
        command.arg("-D").arg(format!("{name}={value}"));
    }
    let output = command.output().unwrap();
    let error = String::from_utf8_lossy(&output.stderr);
    assert_eq!(output.status.code(), Some(1), "{error}");
    assert_names_the_folder(disk, &error, "spilled data");
    assert_eq!(files(outputs.path()), Vec::<PathBuf>::new());
    assert_eq!(files(disk.path()), Vec::<PathBuf>::new());
}

/// Asserts that jobs on a cluster that spill or shuffle fail and leave no files.
pub async fn assert_spill_and_shuffle_fail(disk: &SmallDisk) {
    let mut config = ClusterConfig::new(disk.binary(), 1, 2);
    config.options = small_options(disk);
    let cluster = Cluster::start(config).await.unwrap();
    for (mode, select, description) in [
        ("ALL_EXCHANGES_PIPELINED", SORTED, "spilled data"),
        ("ALL_EXCHANGES_BLOCKING", "SELECT max(n), s FROM wide GROUP BY s", "shuffle files"),
    ] {
        let options: Options = [
            ("execution.batch-shuffle-mode", mode),
            ("restart-strategy.type", "none"),
            ("parallelism.default", "2"),
        ]
        .into_iter()
        .collect();
        let mut client = Client::remote(&cluster.address, options).await.unwrap();
        assert_fails_on_full_tmp_dir(&mut client, disk, select, description).await;
    }
}
