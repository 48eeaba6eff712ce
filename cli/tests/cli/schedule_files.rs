//! Tests `thalweg schedule apply`, `export` and `graph` on folders as people keep them.

use std::fs;

use crate::{
    site::{Process, Site},
    thalweg::Captured,
};

const SCRIPT: &str = "CREATE TABLE t (a INT) WITH ('connector' = 'blackhole');\nINSERT INTO t VALUES (1);\n";
/// No test lives to see this time.
const RARELY: &str = "-- @cron 0 0 29 2 *\n-- @start 2090-01-01";

fn cluster() -> (Site, Process) {
    let site = Site::for_cluster();
    let job_manager = site.start_server("jobmanager", &["jobmanager"]);
    (site, job_manager)
}

fn write(site: &Site, path: &str, settings: &str) {
    site.write(path, &format!("{settings}\n\n{SCRIPT}"));
}

fn words(line: &str) -> Vec<&str> {
    ["schedule"].into_iter().chain(line.split(' ')).collect()
}

fn succeed(site: &Site, line: &str) -> String {
    site.stdout(&words(line))
}

/// Runs a command that must fail, and returns its message.
fn fail(site: &Site, line: &str) -> String {
    let Captured { code, stdout, stderr } = site.run(&words(line));
    assert_eq!((code, stdout.as_str()), (1, ""), "{line}: {stderr}");
    stderr
}

fn names(site: &Site, list: &str) -> Vec<String> {
    succeed(site, list).lines().map(|line| line.split(' ').next().unwrap().to_owned()).collect()
}

#[track_caller]
fn assert_has(text: &str, part: &str) {
    assert!(text.contains(part), "`{part}` is not in:\n{text}");
}

#[test]
fn a_folder_is_applied_once_however_its_files_were_saved() {
    let (site, _job_manager) = cluster();
    write(&site, "etl/orders.sql", RARELY);
    write(&site, "etl/sales/a_report.sql", "-- Sums up.\n-- @after orders\n-- @retries 1");
    site.write("etl/orders.sql~", "half a thought");
    assert_has(&succeed(&site, "apply -f etl --dry-run"), "Dry run, nothing is changed: 2 created");
    assert_eq!(succeed(&site, "list"), "");
    assert_has(&succeed(&site, "apply -f etl"), "+ a_report is new\n    -- @after orders\n");

    let text = fs::read_to_string(site.path("etl/orders.sql")).unwrap();
    site.write("etl/orders.sql", &format!("\u{feff}{}", text.replace('\n', "\r\n")));
    let again = succeed(&site, "apply -f ./etl/ --prune");
    assert_eq!(again, "Applied: 0 created, 0 replaced, 0 removed, 2 unchanged (group etl).\n");

    succeed(&site, "pause a_report");
    write(&site, "etl/sales/a_report.sql", "-- Sums up.\n-- @after orders\n-- @retries 2");
    let changed = succeed(&site, "apply -f etl/sales/a_report.sql");
    assert_has(
        &changed,
        "~ a_report changes\n      -- @after orders\n    - -- @retries 1\n    + -- @retries 2\n",
    );
    assert_eq!(succeed(&site, "graph"), "orders       0 0 29 2 *\n└─ a_report  paused\n");
    assert_eq!(names(&site, "list --group etl"), ["a_report", "orders"]);
    assert_eq!(names(&site, "list --limit 1"), ["a_report"]);
    assert_eq!(names(&site, "list --after a_report"), ["orders"]);
}

#[test]
fn an_error_names_its_file_and_line_and_nothing_is_applied() {
    let (site, _job_manager) = cluster();
    write(&site, "etl/a.sql", RARELY);
    write(&site, "etl/c.sql", "-- @after a, b");
    for (settings, expected) in [
        ("-- Why.\n-- @cron 61 * * * *", "etl/b.sql:2: `61 * * * *` is not a valid cron expression"),
        (
            "-- @cron @daily\n-- @time-zone Europe/Brelin",
            "etl/b.sql:2: there is no time zone `Europe/Brelin`",
        ),
        ("-- @cron @daily\n-- @retry-delay soon", "etl/b.sql:2: `retryDelay` cannot be `soon`"),
        ("-- @cron @daily\n-- @priority high", "etl/b.sql:2: option `scheduler.priority` cannot be `high`"),
        ("-- @cron @daily\n-- @queue night", "etl/b.sql:2: "),
        ("-- @cron @daily\n-- @retry 1", "etl/b.sql:2: there is no setting `retry`"),
        ("-- @after a\n-- @after ordrs", "etl/b.sql:2: "),
        ("-- @after a\n-- @when-exists /in/${day}", "etl/b.sql:2: "),
        ("-- @after a\n-- @when-partition nowhere dt=1", "etl/b.sql:2: "),
        ("-- @after a\n-- @on-failure command:page", "etl/b.sql:2: cannot notify `command:page`"),
        ("-- @after a\n-- @set a.password=******", "etl/b.sql:2: `a.password` is masked"),
        ("-- @after a\n\n-- ${scheduled.week}", "etl/b.sql:3: there is no `${scheduled.week}`"),
        ("-- @after a\n\nSELECT 1;", "etl/b.sql:3: nobody reads the rows"),
        ("-- @after a\n\nSELECT * FRM t;", "etl/b.sql:3:10: "),
        ("-- @after a\n\nSELECT * FRM t;", "\n3 | SELECT * FRM t;\n  |          ^"),
        ("-- @after a\n-- @after c", ".sql:"),
    ] {
        write(&site, "etl/b.sql", settings);
        let error = fail(&site, "apply -f etl");
        assert_has(&error, expected);
        assert_eq!(fail(&site, "apply -f etl --dry-run"), error);
    }
    assert_eq!(succeed(&site, "list"), "");
    assert_has(
        &fail(&site, "graph -f etl"),
        "etl/b.sql:2: schedules cannot wait for each other: `b` after `c` after `b`",
    );
    write(&site, "etl/b.sql", RARELY);
    write(&site, "etl/b (copy).sql", RARELY);
    assert_has(&fail(&site, "apply -f etl"), "etl/b (copy).sql: a schedule cannot be called `b (copy)`");
    assert_has(&fail(&site, "apply -f missing"), "cannot read `missing`");
}

#[test]
fn pruning_removes_only_what_came_from_the_folder() {
    let (site, _job_manager) = cluster();
    for path in ["etl/a.sql", "etl/sales/b.sql", "other/c.sql", "theirs/etl/d.sql"] {
        write(&site, path, RARELY);
    }
    site.write("script.sql", SCRIPT);
    succeed(&site, "add by_hand script.sql --cron @yearly");
    succeed(&site, "apply -f etl");
    succeed(&site, "apply -f other --prune");
    fs::create_dir_all(site.path("empty/etl")).unwrap();
    assert_has(&fail(&site, "apply -f theirs/etl --prune"), "there is a group `etl` already, with `a`");
    assert_has(
        &fail(&site, "apply -f etl/sales --prune"),
        "etl/sales/b.sql: the schedule `b` belongs to the group `etl`",
    );
    assert_has(&fail(&site, "apply -f empty/etl --prune"), "has no `.sql` files");
    assert_has(&fail(&site, "apply -f etl/a.sql --prune"), "`--prune` needs a folder");

    // A replacement by hand does not take the schedule out of its group.
    succeed(&site, "add b script.sql --cron @yearly --replace");
    fs::remove_file(site.path("etl/sales/b.sql")).unwrap();
    assert_has(&succeed(&site, "apply -f etl"), "? b has no file and stays");
    assert_has(&succeed(&site, "apply -f etl --prune --dry-run"), "- b has no file and goes");
    succeed(&site, "add waits script.sql --after b");
    assert_has(&fail(&site, "apply -f etl --prune"), "`waits`");
    assert_eq!(names(&site, "list"), ["a", "b", "by_hand", "c", "waits"]);
    succeed(&site, "remove waits");
    assert_has(&succeed(&site, "apply -f etl --prune"), "- b has no file and goes");
    assert_eq!(names(&site, "list"), ["a", "by_hand", "c"]);

    assert_has(
        &succeed(&site, "apply -f other --group etl --adopt"),
        "it joins the group `etl`, leaving `other`",
    );
    assert_has(&succeed(&site, "apply -f empty --group etl --prune"), "2 removed");
    assert_eq!(names(&site, "list"), ["by_hand"]);
}

#[test]
fn exported_files_apply_without_a_change_and_without_secrets() {
    let (site, _job_manager) = cluster();
    site.write("script.sql", &format!("-- @author Ada\n{SCRIPT}"));
    succeed(&site, "add a script.sql --cron @yearly -Dmy.password=s3cret --priority -1 --overlap queue");
    succeed(&site, "add b script.sql --after a,b@-1d --when-exists in/${scheduled.date} --wait-at-most 6h");
    assert_has(&fail(&site, "export"), "name one schedule, or a folder with `--output`");
    let Captured { stdout, stderr, .. } = site.run(&words("export -o etl"));
    assert_eq!(stdout, "etl/a.sql\netl/b.sql\nExported: 2 written, 0 unchanged.\n");
    assert_has(&stderr, "`a` has `******` for the secret in `my.password`");
    let text = fs::read_to_string(site.path("etl/a.sql")).unwrap();
    assert_has(&text, "-- @set my.password=******\n-- @priority -1\n-- @script\n-- @author Ada\n");
    assert_eq!(succeed(&site, "export a"), text);
    assert_has(&succeed(&site, "apply -f etl/a.sql"), "0 replaced, 0 removed, 1 unchanged");
    assert_has(&succeed(&site, "apply -f etl"), "~ b changes\n    it joins the group `etl`\nApplied");

    fs::remove_file(site.path("etl/a.sql")).unwrap();
    site.write("etl/moved/a.sql", &text.replace("******", "n3w"));
    let changed = succeed(&site, "apply -f etl --dry-run");
    assert_has(&changed, "~ a changes\n    a masked secret changes\nDry run");
    assert_has(&fail(&site, "export -o etl"), "`etl/moved/a.sql` says something else than the cluster");
    assert_eq!(
        succeed(&site, "export -o etl --force"),
        "etl/moved/a.sql\nExported: 1 written, 1 unchanged.\n"
    );
    assert_has(&succeed(&site, "apply -f etl"), "2 unchanged");
}
