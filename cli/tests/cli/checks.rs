//! What a user sees of checks, and of the rows and files that an `INSERT` has written.

use std::{fs, path::Path};

use crate::site::{Process, Site, wait_until};

const TABLES: &str = "\
CREATE TABLE numbers (n INT) WITH ('connector' = 'datagen', 'fields.n.kind' = 'sequence',
  'fields.n.start' = '1', 'fields.n.end' = '1200');
CREATE TABLE parts (n INT, part INT) PARTITIONED BY (part)
  WITH ('connector' = 'filesystem', 'path' = '$SITE/parts', 'format' = 'csv');
CREATE TABLE nowhere (n INT) WITH ('connector' = 'blackhole');
";

/// The commands that run `script.sql`: embedded, submitted, and from a remote shell.
const WAYS: [&[&str]; 3] =
    [&["sql", "-f", "script.sql"], &["run", "script.sql"], &["sql", "-t", "remote", "-f", "script.sql"]];

fn cluster(statements: &str) -> (Site, [Process; 2]) {
    let site = Site::for_cluster();
    site.configure("taskmanager.numberOfTaskSlots: 2\nparallelism.default: 2");
    site.write("script.sql", &format!("{TABLES}{statements}"));
    let servers =
        [site.start_server("jobmanager", &["jobmanager"]), site.start_server("worker", &["worker"])];
    (site, servers)
}

/// Returns the content of every file below a directory, hidden or not.
fn files(path: &Path) -> Vec<String> {
    match fs::read_dir(path) {
        Ok(entries) => entries.flat_map(|entry| files(&entry.unwrap().path())).collect(),
        Err(_) => fs::read_to_string(path).into_iter().collect(),
    }
}

#[test]
fn an_insert_reports_the_rows_and_files_that_it_leaves() {
    let (site, _servers) = cluster(
        "TRUNCATE TABLE parts;
         EXECUTE STATEMENT SET BEGIN
           INSERT INTO parts CHECK UNIQUE (n) CHECK (n > 0) SELECT n, MOD(n, 3) FROM numbers;
           INSERT INTO nowhere VALUES (1);
         END;
         INSERT INTO nowhere SELECT n FROM numbers WHERE n < 0;",
    );
    for way in WAYS {
        let ran = site.run(way);
        assert_eq!((ran.code, ran.stdout.as_str()), (0, ""), "{way:?}: {}", ran.stderr);
        let files = files(&site.path("parts"));
        let (count, kib) = (files.len(), files.concat().len() as f64 / 1024.0);
        assert_eq!(files.concat().lines().count(), 1200);
        assert_eq!(
            ran.stderr.lines().filter(|line| line.contains("Wrote")).collect::<Vec<_>>(),
            [
                &format!("[INFO] Wrote 1,200 rows to `parts` in {count} files ({kib:.2} KiB)."),
                "[INFO] Wrote 1 row to `nowhere`.",
                "[INFO] Wrote 0 rows to `nowhere`."
            ],
            "{way:?}"
        );
    }
}

#[test]
fn a_failed_check_ends_the_script_without_a_restart_or_a_file() {
    let (site, _servers) = cluster(
        "SET 'restart-strategy.type' = 'fixed-delay';
         INSERT INTO parts CONSTRAINT small CHECK (n < 1200) SELECT n, MOD(n, 3) FROM numbers;
         INSERT INTO parts VALUES (1, 1);",
    );
    for way in WAYS {
        let ran = site.run(way);
        let reason = "check `small` of `parts` failed for 1 row, so nothing was committed\n  n    | part\n  1200 | 0\n";
        assert!(ran.code == 1 && ran.stderr.contains(reason), "{way:?}: {}", ran.stderr);
        assert!(!ran.stderr.contains("Wrote") && !ran.stderr.contains("restart"), "{way:?}: {}", ran.stderr);
        assert_eq!(files(&site.path("parts")), [""; 0], "{way:?}");
    }
}

#[test]
fn a_check_sees_the_rows_of_the_run_that_is_written() {
    // If the check ran the query itself, a quarter of the runs would commit an odd number of rows.
    let (site, _servers) = cluster(
        "INSERT OVERWRITE parts PARTITION (part = 0) CHECK (MOD(COUNT(*), 2) = 0)
         SELECT n FROM numbers WHERE RAND() < 0.5;",
    );
    for way in WAYS.iter().cycle().take(12) {
        let ran = site.run(way);
        assert!(ran.code == 0 || ran.stderr.contains("failed with COUNT(*)"), "{way:?}: {}", ran.stderr);
        assert_eq!(files(&site.path("parts")).concat().lines().count() % 2, 0, "{way:?}");
    }
}

#[test]
fn a_join_that_never_reads_its_larger_side_leaves_slots_for_the_verdict() {
    let (site, _servers) = cluster(
        "SET 'execution.batch-shuffle-mode' = 'ALL_EXCHANGES_PIPELINED';
         CREATE TABLE many WITH ('fields.n.end' = '20000000') LIKE numbers;
         INSERT INTO nowhere CHECK (COUNT(*) > 0)
         SELECT /*+ SHUFFLE_HASH(few) */ many.n FROM numbers few JOIN many ON few.n = many.n
         WHERE CHAR_LENGTH(CAST(few.n AS STRING)) > 9;",
    );
    let ran = site.run(&["run", "script.sql"]);
    assert!(ran.stderr.contains("failed with COUNT(*) = 0"), "{}", ran.stderr);
}

#[test]
fn a_check_that_cannot_be_planned_stops_a_script_before_its_first_job() {
    let (site, _servers) =
        cluster("INSERT INTO parts VALUES (1, 1);\nINSERT INTO parts CHECK (prat > 0) VALUES (2, 2);");
    let add: &[&str] = &["schedule", "add", "nightly", "script.sql", "--cron", "0 2 * * *"];
    for way in WAYS.into_iter().chain([add]) {
        let ran = site.run(way);
        let reason =
            "line 7, column 26: in check `prat > 0`: column `prat` does not exist: did you mean `part`?";
        assert!(ran.code != 0 && ran.stderr.contains(reason), "{way:?}: {}", ran.stderr);
        assert!(!site.path("parts").exists(), "{way:?}");
    }
}

#[test]
fn a_worker_that_dies_before_the_verdict_leaves_each_row_once() {
    // The verdict waits for `slow`, so the other sink has staged its files seconds before.
    let (site, [_job_manager, worker]) = cluster(
        "CREATE TABLE slow WITH ('sink.rows-per-second' = '300') LIKE nowhere;
         EXECUTE STATEMENT SET BEGIN
           INSERT INTO parts CHECK UNIQUE (n) CHECK (COUNT(*) = 1200) SELECT n, 0 FROM numbers;
           INSERT INTO slow CHECK (COUNT(*) = 1200) SELECT n FROM numbers;
         END;",
    );
    let rows = |folder| files(&site.path(folder)).concat().lines().count();
    let client = site.start("client", &["run", "script.sql"]);
    wait_until("the staged rows", || rows("parts"), |rows| *rows == 1200);
    drop(worker);
    assert_eq!(rows("parts/part=0"), 0);

    let _worker = site.start_server("second", &["worker"]);
    let (code, output) = client.wait();
    assert!(code == Some(0) && output.contains("Wrote 1,200 rows to `parts`"), "{output}");
    assert_eq!((rows("parts/part=0"), rows("parts")), (1200, 1200));
}
