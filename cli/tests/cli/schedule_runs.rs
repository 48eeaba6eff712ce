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
