//! What failed statements, concurrent overwrites and damaged checkpoints leave in tables.

use std::{fs, os::unix::fs::symlink, path::Path};

use ::thalweg::{Client, Options};

use crate::site::{Process, Site, wait_until};

fn table(name: &str) -> String {
    format!(
        "CREATE TABLE {name} (n INT, p STRING) PARTITIONED BY (p)
         WITH ('connector' = 'filesystem', 'path' = '$SITE/{name}', 'format' = 'csv',
           'sink.rolling-policy.rollover-interval' = '1 ms');"
    )
}

/// Returns the visible rows below a directory, sorted.
fn rows(folder: &Path) -> Vec<String> {
    let mut found = Vec::new();
    for entry in fs::read_dir(folder).into_iter().flatten().flatten() {
        if !entry.file_name().to_string_lossy().starts_with('.') {
            found.extend(fs::read_to_string(entry.path()).unwrap_or_default().lines().map(str::to_owned));
            found.extend(rows(&entry.path()));
        }
    }
    found.sort();
    found
}

#[test]
fn a_failed_statement_set_leaves_both_tables_as_they_were() {
    let site = Site::new();
    site.write("a/p=x/old", "1\n");
    site.write("b/p=y", "");
    for (partition, reason) in [("'y'", "is a file"), ("REPEAT('y', 300)", "is too long")] {
        let set = format!(
            "EXECUTE STATEMENT SET BEGIN
               INSERT OVERWRITE a VALUES (2, 'x'); INSERT INTO b VALUES (3, 'x'), (4, {partition});
             END;"
        );
        site.write("load.sql", &[table("a"), table("b"), set].concat());
        let ran = site.run(&["sql", "-f", "load.sql"]);
        assert!(ran.code == 1 && ran.stderr.contains(reason), "{}", ran.stderr);
        assert_eq!([rows(&site.path("a")), rows(&site.path("b"))].concat(), ["1"]);
    }
}

#[test]
fn overwrites_of_several_processes_leave_the_rows_of_one() {
    let site = Site::new();
    let start = |n: u32| {
        let overwrite = format!("INSERT OVERWRITE t VALUES ({n}, 'x'), ({n}, 'y');").repeat(5);
        site.write(&format!("{n}.sql"), &(table("t") + &overwrite));
        site.start(&n.to_string(), &["sql", "-f", &format!("{n}.sql")])
    };
    for (code, output) in [1, 2, 3, 4].map(start).map(Process::wait) {
        assert_eq!(code, Some(0), "{output}");
    }
    let rows = rows(&site.path("t"));
    assert!(rows.len() == 2 && rows[0] == rows[1], "{rows:?}");
}

#[test]
fn a_command_undoes_the_commit_of_a_killed_process() {
    let (site, job) = (Site::new(), "1".repeat(32));
    site.write(&format!("t/.commit-lock/{job}.0"), "");
    site.write(&format!("t/.staging-{job}/v0/replaced/0"), "1\n");
    site.write(
        &format!("t/.staging-{job}/v0/commit.json"),
        r#"{"files_by_partition": {}, "overwrite": "table", "replaced": ["old"], "created": []}"#,
    );
    assert!(site.stdout(&["transactions", "undo", "t", &job]).contains("as it was"));
    assert_eq!(
        (rows(&site.path("t")), fs::read_dir(site.path("t")).unwrap().count()),
        (vec!["1".to_owned()], 1)
    );
    assert!(site.stdout(&["transactions", "undo", "t", &job]).contains("no unfinished commit"));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_session_keeps_its_table_if_the_replacement_fails() {
    let site = Site::new();
    let mut client = Client::embedded(Options::default()).await.unwrap();
    let with = format!(
        "WITH ('connector' = 'filesystem', 'path' = '{}', 'format' = 'csv')",
        site.path("t").display()
    );
    let fill = |verb: &str, column: &str, value: i32| {
        format!("{verb} t {with} CHECK ({column} > 0) AS SELECT {value} AS {column}")
    };
    client.sql(&fill("CREATE TABLE", "n", 0)).await.unwrap_err();
    client.sql(&fill("CREATE TABLE", "n", 1)).await.unwrap();
    client.sql(&fill("CREATE OR REPLACE TABLE", "m", 0)).await.unwrap_err();
    assert_eq!(client.sql("SELECT n FROM t").await.unwrap()[0].num_rows(), 1);
}

const LAKE: &str = "CREATE TABLE lake (n INT) WITH ('connector' = 'delta', 'path' = '$SITE/lake');";

/// A stream that has committed the rows 1 and 2, each with a checkpoint of its own, and has lost its worker.
struct Stream {
    _jobmanager: Process,
    site: Site,
    job: String,
}

impl Stream {
    /// `other_insert` is a second statement of the job, which may write the Delta table `lake`.
    fn new(ends_with_savepoint: bool, other_insert: &str) -> Self {
        let site = Site::for_cluster();
        let jobmanager = site.start_server("jobmanager", &["jobmanager"]);
        let _worker = site.start_server("worker", &["worker"]);
        let script = format!("SET 'execution.checkpointing.interval' = '1 h'; SET 'parallelism.default' = '1';
            SET 'execution.checkpointing.num-retained' = '2';
            CREATE TABLE uploads (n INT) WITH ('connector' = 'filesystem', 'path' = '$SITE/in', 'format' = 'csv',
              'source.monitor-interval' = '50 ms');
            {LAKE}
            EXECUTE STATEMENT SET BEGIN INSERT INTO t SELECT n, CAST(n AS STRING) FROM uploads; {other_insert} END;");
        // A row that is younger than even 1 ms would wait for the next checkpoint, unlike that of `lake`.
        let rolls_by_size = table("t").replace("rollover-interval' = '1 ms", "file-size' = '1 b");
        site.write("stream.sql", &(rolls_by_size + &script));
        let job =
            site.stdout(&["run", "-d", "stream.sql"]).split_whitespace().next_back().unwrap().to_owned();
        let stream = Self { _jobmanager: jobmanager, site, job };
        ["1", "2"].into_iter().for_each(|row| stream.commit(row));
        if ends_with_savepoint {
            stream.site.stdout(&["savepoint", &stream.job]);
        }
        stream
    }

    /// Cuts the manifest of the second checkpoint short.
    fn with_damaged_manifest(other_insert: &str) -> Self {
        let stream = Self::new(false, other_insert);
        let folder = stream.site.path("checkpoints").join(&stream.job);
        let number =
            |entry: fs::DirEntry| entry.file_name().to_str()?.strip_prefix("chk-")?.parse::<u32>().ok();
        let newest = fs::read_dir(&folder).unwrap().flatten().filter_map(number).max().unwrap();
        fs::write(folder.join(format!("chk-{newest}/_metadata")), "{\"vers").unwrap();
        stream
    }

    /// Lets the job restart, and returns why it has failed.
    fn failure(&self) -> String {
        let _worker = self.site.start_server("second", &["worker"]);
        let why = || self.site.run(&["why", &self.job]).stdout;
        let why = wait_until("the failure", why, |why| why.contains("[failed]"));
        why.split_whitespace().collect::<Vec<_>>().join(" ")
    }

    /// Delivers a row, and takes checkpoints until one has committed it.
    fn commit(&self, row: &str) {
        let site = &self.site;
        site.write("in/.next", &format!("{row}\n"));
        fs::rename(site.path("in/.next"), site.path("in").join(row)).unwrap();
        let after_checkpoint = || {
            site.run(&["checkpoint", &self.job]);
            rows(&site.path("t"))
        };
        wait_until(row, after_checkpoint, |rows| rows.iter().any(|found| found == row));
    }
}

#[test]
fn a_job_falls_back_from_a_damaged_manifest_and_doubles_no_row() {
    let stream = Stream::with_damaged_manifest("");
    let _worker = stream.site.start_server("second", &["worker"]);
    stream.commit("3");
    assert_eq!(rows(&stream.site.path("t")), ["1", "2", "3"]);
}

#[test]
fn a_job_falls_back_from_a_deleted_savepoint_and_doubles_no_row() {
    let stream = Stream::new(true, "");
    fs::remove_dir_all(stream.site.path("savepoints")).unwrap();
    let _worker = stream.site.start_server("second", &["worker"]);
    stream.commit("3");
    assert_eq!(rows(&stream.site.path("t")), ["1", "2", "3"]);
}

#[test]
fn a_failed_rollback_fails_the_job_and_names_the_files() {
    let stream = Stream::with_damaged_manifest("");
    let site = &stream.site;
    fs::rename(site.path("t/p=2"), site.path("away")).unwrap();
    symlink("p=2", site.path("t/p=2")).unwrap();
    let why = stream.failure();
    assert!(why.contains("could not be rolled back") && why.contains("/t/p=2/part-"), "{why}");
}

#[test]
fn a_job_does_not_fall_back_if_a_sink_cannot_roll_back() {
    let stream = Stream::with_damaged_manifest("INSERT INTO lake SELECT n FROM uploads;");
    let (site, why) = (&stream.site, stream.failure());
    assert!(why.contains("`delta` cannot roll back") && why.contains("t` were rolled back"), "{why}");
    assert_eq!(rows(&site.path("t")), ["1"]);
    site.write("count.sql", &format!("{LAKE} SELECT CONCAT('rows: ', CAST(COUNT(*) AS STRING)) FROM lake;"));
    assert!(site.stdout(&["sql", "-f", "count.sql"]).contains("rows: 2"));
}
