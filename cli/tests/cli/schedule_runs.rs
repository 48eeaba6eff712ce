//! Tests what the schedule commands say about runs that wait, fail and are run again.

use crate::site::{Site, wait_until};

const DAY: &str = "2024-03-01";
const TIME: &str = "2024-03-01 00:00:00 UTC";

/// Copies the day's file of numbers to the folder `out`.
const LOAD: &str = "\
CREATE TABLE numbers (a INT) WITH ('connector' = 'filesystem', 'path' = '$SITE/in/${scheduled.date}', 'format' = 'csv');
CREATE TABLE copy (a INT) WITH ('connector' = 'filesystem', 'path' = '$SITE/out', 'format' = 'csv');
INSERT INTO copy SELECT a FROM numbers;";
const REPORT: &str = "CREATE TABLE t (a INT) WITH ('connector' = 'blackhole'); INSERT INTO t VALUES (1);";

fn schedule(site: &Site, arguments: &[&str]) -> String {
    site.stdout(&[&["schedule"], arguments].concat())
}

fn wait_for(site: &Site, arguments: &[&str], text: &str) -> String {
    wait_until(text, || schedule(site, arguments), |output| output.contains(text))
}

#[test]
fn a_run_says_what_it_waits_for_and_why_it_failed_and_is_run_again() {
    let site = Site::for_cluster();
    let _cluster = site.start_server("jobmanager", &["jobmanager", "--workers", "1"]);
    site.write("load.sql", LOAD);
    site.write("report.sql", REPORT);
    let marker = site.path("in/${scheduled.date}/_SUCCESS");
    let marker = marker.to_str().unwrap();
    schedule(&site, &["add", "load", "load.sql", "--cron", "@daily", "--when-exists", marker, "--paused"]);
    schedule(&site, &["add", "report", "report.sql", "--after", "load", "--paused"]);
    for name in ["load", "report"] {
        schedule(&site, &["backfill", name, "--from", DAY, "--to", DAY]);
    }
    wait_for(&site, &["runs", "load"], &format!("in/{DAY}/_SUCCESS`"));
    wait_for(&site, &["runs", "report"], "\n    waits for `load`");
    let shown = schedule(&site, &["show", "load"]);
    for part in [format!("\nwhen-exists    {marker}\n").as_str(), "0 RUNNING 1 WAITING", "waits for data: `"]
    {
        assert!(shown.contains(part), "{part}: {shown}");
    }

    site.write(&format!("in/{DAY}/part.csv"), "seven\n");
    site.write(&format!("in/{DAY}/_SUCCESS"), "");
    wait_for(&site, &["graph", "report"], &format!("└─ report  FAILED   {TIME}"));
    let (load, report) = (schedule(&site, &["runs", "load"]), schedule(&site, &["runs", "report"]));
    assert!(load.contains("seven") && report.contains("`load`"), "{load}{report}");

    site.write(&format!("in/{DAY}/part.csv"), "7\n");
    let rerun = |flags: &[&str]| schedule(&site, &[&["rerun", "load", "--failed"], flags].concat());
    assert_eq!(rerun(&["--from", "2024-03-02"]), "Schedule load has no failed run to start again.\n");
    assert_eq!(rerun(&["--dry-run"]), format!("These runs would begin again:\n  {TIME}  load\n"));
    let both = format!("These runs begin again:\n  {TIME}  load\n  {TIME}  report\n");
    assert_eq!(rerun(&["--from", DAY, "--to", DAY, "--downstream"]), both);
    let graph = wait_for(&site, &["graph"], "└─ report  FINISHED");
    assert!(graph.starts_with("load       FINISHED"), "{graph}");
    assert_eq!(rerun(&["--downstream"]), "Schedule load has no failed run to start again.\n");
}

#[test]
fn a_run_says_what_has_arrived_and_who_was_told() {
    let site = Site::for_cluster();
    site.write("page.sh", "echo 'the pager is off' >&2; exit 3");
    site.configure("security.alerts.commands: page=/bin/sh $SITE/page.sh, log=/bin/true");
    let _cluster = site.start_server("jobmanager", &["jobmanager", "--workers", "1"]);
    site.write("load.sql", LOAD);
    let marker = site.path("in/${scheduled.date}/_SUCCESS");
    let marker = marker.to_str().unwrap();
    let told = ["--on-failure", "command:page", "--on-recovery", "command:log"];
    schedule(&site, &[&["add", "load", "load.sql", "--when-exists", marker], &told[..]].concat());
    site.write(&format!("in/{DAY}/part.csv"), "seven\n");
    site.write(&format!("in/{DAY}/_SUCCESS"), "");

    let failed = wait_for(&site, &["runs", "load"], ": it ended with exit status: 3: the pager is off\n");
    let arrival = format!("\n    for {}\n", marker.replace("${scheduled.date}", DAY));
    assert!(failed.starts_with(&format!("{TIME}  arrival  FAILED")) && failed.contains(&arrival), "{failed}");
    assert!(failed.contains("\n    failure notice to command:page: pending"), "{failed}");

    site.write(&format!("in/{DAY}/part.csv"), "7\n");
    schedule(&site, &["rerun", "load", "--failed"]);
    wait_for(&site, &["runs", "load"], &format!("{arrival}    recovery notice to command:log: delivered\n"));
    let shown = schedule(&site, &["show", "load"]);
    assert!(shown.contains("\nnext           no set time\n"), "{shown}");
}

#[test]
fn flags_that_do_not_fit_are_refused_before_a_cluster_is_asked() {
    let site = Site::for_cluster();
    site.write("a.sql", REPORT);
    for (arguments, code, expected) in [
        (&["add", "a", "a.sql"][..], 2, "--cron <LINE>|--every <TIME>|--after"),
        (&["add", "a", "a.sql", "--when-files", "/in"], 1, "expected a path and a number"),
        (&["rerun", "a"], 2, "--failed"),
        (&["list", "--limit", "0"], 2, "--limit"),
    ] {
        let refused = site.run(&[&["schedule"], arguments].concat());
        assert!(
            refused.code == code && refused.stderr.contains(expected),
            "{arguments:?}: {}",
            refused.stderr
        );
    }
}

#[test]
fn a_rerun_does_not_publish_what_a_later_night_has_staged() {
    let site = Site::for_cluster();
    let _cluster = site.start_server("jobmanager", &["jobmanager", "--workers", "1"]);
    let publish = "CREATE TABLE facts (a INT, dt STRING) PARTITIONED BY (dt)
        WITH ('connector' = 'filesystem', 'path' = '$SITE/facts', 'format' = 'csv');
        INSERT OVERWRITE facts PARTITION (dt = '${scheduled.date}') CHECK UNIQUE (a) SELECT a FROM copy;";
    site.write("load.sql", &(LOAD.replace("INSERT INTO", "INSERT OVERWRITE") + publish));
    site.write(&format!("in/{DAY}/part.csv"), "1\n1\n");
    site.write("in/2024-03-02/part.csv", "2\n");
    schedule(&site, &["add", "load", "load.sql", "--cron", "@daily", "--paused"]);
    schedule(&site, &["backfill", "load", "--from", DAY, "--to", "2024-03-02"]);
    let graph = wait_for(&site, &["graph"], "FINISHED");
    assert!(graph.contains(&format!("1 FAILED since {TIME}")), "{graph}");

    site.write(&format!("in/{DAY}/part.csv"), "1\n");
    schedule(&site, &["rerun", "load", "--failed"]);
    wait_for(&site, &["runs", "load"], "rerun    FINISHED");
    let files = std::fs::read_dir(site.path(&format!("facts/dt={DAY}"))).unwrap();
    let rows: String = files.map(|file| std::fs::read_to_string(file.unwrap().path()).unwrap()).collect();
    assert_eq!(rows, "1\n");
}

#[test]
fn a_rerun_doubles_no_rows_of_iceberg_or_delta_and_stages_them_again_after_a_later_night() {
    let site = Site::for_cluster();
    let _cluster = site.start_server("jobmanager", &["jobmanager", "--workers", "1"]);
    let iceberg = "'connector' = 'iceberg', 'catalog-type' = 'hadoop', 'warehouse' = '$SITE/lake',
        'catalog-database' = 'd', 'catalog-table' = 'NAME'";
    for (name, options) in [("iceberg", iceberg), ("delta", "'connector' = 'delta', 'path' = '$SITE/NAME'")] {
        let declare = |table: &str| {
            let options = options.replace("NAME", &format!("{name}_{table}"));
            format!("CREATE TABLE {table} (a STRING) WITH ({options});")
        };
        let tables = ["log", "staged", "published"].map(declare).concat();
        let apply = |logged: &str, flag: &str| {
            let statements = "INSERT INTO log SELECT 'LOGGED'; INSERT OVERWRITE staged SELECT '${scheduled.date}';
                CALL system.move_path('$SITE/ready', '$SITE/NAME'); INSERT INTO published SELECT a FROM staged;";
            let statements = statements.replace("LOGGED", logged).replace("NAME", name);
            site.write("load.sql", &format!("{tables} {statements}"));
            schedule(&site, &["add", name, "load.sql", "--cron", "@daily", flag]);
        };
        apply("once", "--paused");
        schedule(&site, &["backfill", name, "--from", DAY, "--to", "2024-03-02"]);
        wait_for(&site, &["graph", name], "2 FAILED");
        let rerun = ["rerun", name, "--failed", "--from", DAY, "--to", DAY];
        apply("edited", "--replace");
        schedule(&site, &rerun);
        wait_for(&site, &["runs", name], "could double rows of `log`");

        apply("once", "--replace");
        site.write("ready", "");
        schedule(&site, &rerun);
        wait_for(&site, &["runs", name], "rerun    FINISHED");
        let query = "SELECT a FROM log UNION ALL SELECT a FROM published ORDER BY a";
        site.write("check.sql", &format!("{tables} {query}"));
        assert_eq!(site.stdout(&["sql", "-o", "csv", "-f", "check.sql"]), format!("a\n{DAY}\nonce\nonce\n"));
    }
}

#[test]
fn a_rerun_creates_a_catalogs_staging_table_again_after_a_later_night() {
    let site = Site::for_cluster();
    let _cluster = site.start_server("jobmanager", &["jobmanager", "--workers", "1"]);
    let lake =
        "CREATE CATALOG l WITH ('type' = 'iceberg', 'catalog-type' = 'hadoop', 'warehouse' = '$SITE/lake');
        USE CATALOG l; CREATE TABLE IF NOT EXISTS published (a STRING);";
    let statements = "DROP TABLE IF EXISTS staged; CREATE TABLE staged AS SELECT '${scheduled.date}' AS a;
        CALL system.move_path('$SITE/ready', '$SITE/done'); INSERT INTO published SELECT a FROM staged;";
    site.write("load.sql", &format!("{lake} {statements}"));
    schedule(&site, &["add", "load", "load.sql", "--cron", "@daily", "--paused"]);
    schedule(&site, &["backfill", "load", "--from", DAY, "--to", "2024-03-02"]);
    wait_for(&site, &["graph"], "2 FAILED");
    site.write("ready", "");
    schedule(&site, &["rerun", "load", "--failed", "--from", DAY, "--to", DAY]);
    wait_for(&site, &["runs", "load"], "rerun    FINISHED");
    site.write("check.sql", &format!("{lake} SELECT a FROM published"));
    assert_eq!(site.stdout(&["sql", "-o", "csv", "-f", "check.sql"]), format!("a\n{DAY}\n"));
}

#[test]
fn a_rerun_empties_a_staging_table_that_only_a_later_night_has_filled() {
    let site = Site::for_cluster();
    let _cluster = site.start_server("jobmanager", &["jobmanager", "--workers", "1"]);
    let tables = "CREATE TABLE staged (a STRING) WITH ('connector' = 'filesystem', 'format' = 'csv', 'path' = '$SITE/s');
        CREATE TABLE same_files LIKE staged;
        CREATE TABLE published WITH ('path' = '$SITE/p') LIKE staged;";
    let statements = format!(
        "INSERT OVERWRITE staged SELECT a FROM (VALUES ('${{scheduled.date}}')) AS t(a) WHERE a > '{DAY}';
        CALL system.move_path('$SITE/ready', '$SITE/done');
        INSERT INTO published SELECT a FROM same_files UNION ALL SELECT 'end';"
    );
    site.write("load.sql", &format!("{tables} {statements}"));
    schedule(&site, &["add", "load", "load.sql", "--cron", "@daily", "--paused"]);
    schedule(&site, &["backfill", "load", "--from", DAY, "--to", "2024-03-02"]);
    wait_for(&site, &["graph"], "2 FAILED");
    site.write("ready", "");
    schedule(&site, &["rerun", "load", "--failed", "--from", DAY, "--to", DAY]);
    wait_for(&site, &["runs", "load"], "rerun    FINISHED");
    site.write("check.sql", &format!("{tables} SELECT a FROM published"));
    assert_eq!(site.stdout(&["sql", "-o", "csv", "-f", "check.sql"]), "a\nend\n");
}

#[test]
fn a_rerun_after_an_edit_repeats_only_what_does_no_harm() {
    let site = Site::for_cluster();
    let _cluster = site.start_server("jobmanager", &["jobmanager", "--workers", "1"]);
    let tables =
        "CREATE CATALOG l WITH ('type' = 'iceberg', 'catalog-type' = 'hadoop', 'warehouse' = '$SITE/lake');
        CREATE TABLE IF NOT EXISTS l.`default`.t (id INT, n INT);
        CREATE TABLE log (n INT) WITH ('connector' = 'filesystem', 'format' = 'csv', 'path' = '$SITE/log');
        CREATE TABLE nowhere (n INT) WITH ('connector' = 'blackhole');";
    let merge = |value: &str| {
        format!(
            "MERGE INTO l.`default`.t AS t USING (VALUES (1, 5)) AS s(id, n) ON t.id = s.id
            WHEN MATCHED THEN UPDATE SET n = {value} WHEN NOT MATCHED THEN INSERT *"
        )
    };
    let stream = "SET 'execution.runtime-mode' = 'streaming'; INSERT INTO log VALUES (7);
        RESET 'execution.runtime-mode'";
    for (name, statement, expected) in [
        ("adds", merge("t.n + s.n"), "could change `t` twice"),
        ("sets", merge("s.n"), "rerun    FINISHED"),
        ("uncounted", stream.to_owned(), "could double rows of `log`"),
    ] {
        let apply = |first: u32, last: &str, flag: &str| {
            site.write(
                "load.sql",
                &format!("{tables} INSERT INTO nowhere VALUES ({first}); {statement}; {last}"),
            );
            schedule(&site, &["add", name, "load.sql", "--cron", "@daily", flag]);
        };
        apply(1, "CALL system.move_path('$SITE/missing', '$SITE/done');", "--paused");
        schedule(&site, &["trigger", name, "--time", DAY]);
        wait_for(&site, &["runs", name], "FAILED");
        apply(2, "", "--replace");
        schedule(&site, &["rerun", name, "--failed"]);
        wait_for(&site, &["runs", name], expected);
    }
}

#[test]
fn a_notice_has_the_zone_that_its_schedule_inherits() {
    let site = Site::for_cluster();
    site.write("note.sh", "cat >> $SITE/notices");
    site.configure("security.alerts.commands: note=/bin/sh $SITE/note.sh");
    let _cluster = site.start_server("jobmanager", &["jobmanager", "--workers", "1"]);
    site.write("a.sql", REPORT);
    schedule(
        &site,
        &["add", "first", "a.sql", "--cron", "30 0 * * *", "--time-zone", "Europe/Berlin", "--paused"],
    );
    schedule(
        &site,
        &["add", "second", "a.sql", "--after", "first", "--on-success", "command:note", "--paused"],
    );
    let backfill = ["backfill", "first", "--from", DAY, "--to", DAY, "--downstream", "--dry-run"];
    let runs = format!("  {DAY} 00:30:00 CET  first\n  {DAY} 00:30:00 CET  second\n");
    assert_eq!(schedule(&site, &backfill), format!("These runs would begin:\n{runs}"));
    assert_eq!(schedule(&site, &["runs", "first"]), "");
    assert_eq!(schedule(&site, &backfill[..7]), format!("These runs begin:\n{runs}"));
    wait_for(&site, &["runs", "second"], "delivered");
    let notices = std::fs::read_to_string(site.path("notices")).unwrap();
    assert!(notices.contains(&format!("the run for {DAY} 00:30:00 CET")), "{notices}");
}

#[test]
fn a_rerun_repeats_only_what_has_lost_its_files_or_reads_a_changed_view() {
    let site = Site::for_cluster();
    let _cluster = site.start_server("jobmanager", &["jobmanager", "--workers", "1"]);
    let table = |name| {
        format!(
            "CREATE TABLE {name} (a INT) WITH ('connector' = 'filesystem', 'path' = '$SITE/{name}', 'format' = 'csv');"
        )
    };
    let statements = "INSERT OVERWRITE copy SELECT 1; INSERT INTO log SELECT 2;
        INSERT OVERWRITE viewed SELECT a FROM thalweg.`default`.v; INSERT INTO last SELECT a FROM late;";
    site.write("load.sql", &(["copy", "log", "viewed", "last", "late"].map(table).concat() + statements));
    let address = site.address();
    let view = |verb: &str, value: u32| {
        let statement = format!("{verb} VIEW thalweg.`default`.v AS SELECT {value} AS a");
        site.stdout(&["sql", "-m", &address, "-e", &statement]);
    };
    let rows = |table: &str| -> String {
        let files = std::fs::read_dir(site.path(table)).unwrap();
        files.map(|file| std::fs::read_to_string(file.unwrap().path()).unwrap()).collect()
    };
    view("CREATE", 3);
    schedule(&site, &["add", "load", "load.sql", "--cron", "@daily", "--paused"]);
    schedule(&site, &["trigger", "load", "--time", DAY]);
    wait_for(&site, &["runs", "load"], "FAILED");

    std::fs::remove_dir_all(site.path("copy")).unwrap();
    view("ALTER", 4);
    site.write("late/part.csv", "5\n");
    schedule(&site, &["rerun", "load", "--failed"]);
    wait_for(&site, &["runs", "load"], "rerun    FINISHED");
    assert_eq!(["copy", "log", "viewed", "last"].map(rows), ["1\n", "2\n", "4\n", "5\n"]);
}
