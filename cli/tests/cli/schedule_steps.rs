//! Tests schedules with Hive scripts, commands, file operations and decisions.

use std::fs;

use crate::{
    quorum::Quorum,
    site::{Site, wait_until},
};

const DAY: &str = "2024-03-01";
const JOB_MANAGER: [&str; 3] = ["jobmanager", "--workers", "1"];
const TABLE: &str =
    "CREATE TABLE t (a STRING) WITH ('connector' = 'filesystem', 'path' = '$SITE/out', 'format' = 'csv');";

fn start(site: &Site, name: &str, script: &str) {
    let file = format!("{name}.sql");
    site.write(&file, &format!("-- @cron @daily\n{script}"));
    site.stdout(&["schedule", "apply", "-f", &file, "--paused"]);
    backfill(site, name);
}

fn backfill(site: &Site, name: &str) {
    site.stdout(&["schedule", "backfill", name, "--from", DAY, "--to", DAY]);
}

/// Waits until the newest run has this status, and returns the list of runs.
fn wait_for(site: &Site, name: &str, status: &str) -> String {
    let look = || ["graph", "runs"].map(|command| site.stdout(&["schedule", command, name]));
    let [_, runs] = wait_until(status, look, |[graph, _]| graph.contains(status));
    runs
}

fn read(site: &Site, name: &str) -> String {
    fs::read_to_string(site.path(name)).unwrap_or_default()
}

fn rows(site: &Site) -> Vec<String> {
    let names = fs::read_dir(site.path("out"))
        .unwrap()
        .map(|entry| entry.unwrap().file_name().into_string().unwrap());
    let files = names.filter(|name| !name.starts_with(['.', '_']));
    let text: String = files.map(|name| read(site, &format!("out/{name}"))).collect();
    let mut rows = Vec::from_iter(text.lines().map(str::to_owned));
    rows.sort();
    rows
}

#[test]
fn hive_scripts_keep_their_variables_and_their_meaning() {
    let site = Site::for_cluster();
    let _cluster = site.start_server("jobmanager", &JOB_MANAGER);
    let insert = r#"INSERT INTO TABLE T SELECT concat("${day}/", 7 / 2) WHERE 'it\'s;' <> '';"#;
    let action =
        format!("SET 'table.sql-dialect' = 'hive';\n{insert}\nSET table.sql-dialect=default;\nRESET;\n");
    let own = "SET 'hivevar.day' = '${previous.date}';";
    start(
        &site,
        "two",
        &format!("-- @set hivevar.day=${{scheduled.date}}\n{TABLE}\n{own}\n{action}{action}"),
    );
    wait_for(&site, "two", "FINISHED");
    assert_eq!(rows(&site), ["2024-02-29/3.5", "2024-03-01/3.5"]);

    let create = "CREATE SCHEDULE third WITH ('cron' = '@daily', 'hivevar.day' = '${next.date}')";
    site.write(
        "create.sql",
        &format!("{TABLE} SET 'table.sql-dialect' = 'hive'; {create} AS BEGIN {insert} END;"),
    );
    site.stdout(&["sql", "-t", "remote", "-f", "create.sql"]);
    backfill(&site, "third");
    wait_for(&site, "third", "FINISHED");
    assert_eq!(rows(&site)[2], "2024-03-02/3.5");
}

#[test]
fn a_schedule_in_hive_runs_a_query_that_is_only_flink_sql() {
    let site = Site::for_cluster();
    let _cluster = site.start_server("jobmanager", &JOB_MANAGER);
    let insert = "INSERT INTO t SELECT CAST(7 / 2 AS STRING) WHERE TIME '10:00:00' < TIME '11:00:00';";
    start(&site, "applied", &format!("-- @set table.sql-dialect=hive\n{TABLE}{insert}"));
    wait_for(&site, "applied", "FINISHED");
    let create = format!("CREATE SCHEDULE created WITH ('cron' = '@daily') AS BEGIN {insert} END;");
    site.write("create.sql", &format!("{TABLE} SET 'table.sql-dialect' = 'hive'; {create}"));
    site.stdout(&["sql", "-t", "remote", "-f", "create.sql"]);
    backfill(&site, "created");
    wait_for(&site, "created", "FINISHED");
    assert_eq!(rows(&site), ["3", "3"]);
}

#[test]
fn a_rerun_stays_in_the_branch_that_its_run_took() {
    let site = Site::for_cluster();
    let _cluster = site.start_server("jobmanager", &JOB_MANAGER);
    site.write("in/a.csv", "seven\n");
    site.write("old/a.tmp", "");
    site.write("old/kept", "");
    let steps = "
        CREATE TABLE n (a INT) WITH ('connector' = 'filesystem', 'path' = '$SITE/work', 'format' = 'csv');
        IF FILE_SIZE('$SITE/none') > 0 OR '${scheduled.day}' <> '01' THEN;
          IF TRUE THEN; CALL system.fail('inner'); ELSE; CALL system.fail('inner else'); END IF;
        END IF;
        IF PATH_EXISTS('$SITE/in/*.csv') AND DIRECTORY_SIZE('$SITE/in') = 6 THEN;
          CALL system.create_directory('$SITE/work');
          CALL system.move_path('$SITE/in/*.csv', '$SITE/work');
          INSERT INTO t SELECT CAST(a AS STRING) FROM n;
        ELSE;
          INSERT INTO t VALUES ('nothing');
        END IF;
        CALL system.delete_path('$SITE/old/*.tmp');
        CALL system.touch_file('$SITE/done/_SUCCESS');";
    start(&site, "load", &format!("{TABLE}{steps}"));
    assert!(wait_for(&site, "load", "FAILED").contains("seven"));
    site.write("work/a.csv", "7\n");
    site.stdout(&["schedule", "rerun", "load", "--failed"]);
    wait_for(&site, "load", "FINISHED");
    assert_eq!(rows(&site), ["7"]);
    let paths = ["in/a.csv", "old/a.tmp", "old/kept", "done/_SUCCESS"];
    assert_eq!(paths.map(|path| site.path(path).exists()), [false, false, true, true]);
}

#[test]
fn a_command_is_retried_timed_out_and_cancelled() {
    let site = Site::for_cluster();
    site.configure("security.user-code.enabled: true");
    let _cluster = site.start_server("jobmanager", &JOB_MANAGER);
    site.write(
        "flaky.sh",
        "#!/bin/sh\necho \"$1|$DAY\"; test -e $SITE/tried || { : > $SITE/tried; exit 1; }",
    );
    let flaky = "CALL system.run_command(ARRAY['flaky.sh', 'a; $HOME *'], MAP['DAY', '${scheduled.date}'],
        files => ARRAY['$SITE/flaky.sh'], retries => 1, retry_delay => '10 ms', log => '$SITE/flaky.log');";
    start(&site, "flaky", flaky);
    wait_for(&site, "flaky", "FINISHED");
    assert_eq!(read(&site, "flaky.log"), "a; $HOME *|2024-03-01\n");

    start(
        &site,
        "once",
        "CALL system.run_command(ARRAY['sh', '-c', 'echo no disk | tee -a $SITE/once; exit 3']);",
    );
    assert!(wait_for(&site, "once", "FAILED").contains("(exit status: 3) after printing: no disk"));
    assert_eq!(read(&site, "once"), "no disk\n");

    start(&site, "slow", "CALL system.run_command(ARRAY['sleep', '1000'], timeout => '100 ms');");
    assert!(wait_for(&site, "slow", "FAILED").contains("exceeded its `timeout`"));

    site.write(
        "long.sh",
        "(trap ': > $SITE/stopped; exit' TERM; sleep 1000 & : > $SITE/started; wait) & wait",
    );
    start(&site, "long", "CALL system.run_command(ARRAY['sh', '$SITE/long.sh']);");
    wait_until("the start", || site.path("started").exists(), |exists| *exists);
    site.stdout(&["schedule", "cancel", "long"]);
    wait_until("the signal", || site.path("stopped").exists(), |exists| *exists);
}

#[test]
fn steps_keep_to_what_the_operator_allows() {
    let site = Site::for_cluster();
    site.write("open/full", "1");
    site.write("open/other", "2");
    site.write("closed/a", "1");
    site.configure("security.paths.allow: file://$SITE/open");
    let _cluster = site.start_server("jobmanager", &JOB_MANAGER);
    for (script, expected) in [
        ("CALL system.run_command(ARRAY['true']);", "`security.user-code.enabled`"),
        ("CALL system.delete_path('$SITE/closed');", "`security.paths.allow`"),
        ("IF PATH_EXISTS('$SITE/closed') THEN; END IF;", "`security.paths.allow`"),
        ("CALL system.touch_file('$SITE/open/full');", "is not an empty file"),
        ("CALL system.move_path('$SITE/open/other', '$SITE/open/full');", "exists already"),
        ("CALL system.move_path('$SITE/open/none', '$SITE/open/full');", "the source does not exist"),
        ("IF TRUE THEN; CALL system.fail('a');", "has no `END IF;`"),
        ("IF TRUE THEN; SET 'hivevar.a' = '1'; END IF;", "cannot outlast its branch"),
    ] {
        site.write("step.sql", script);
        let stderr = site.run(&["run", "-m", &site.address(), "step.sql"]).stderr;
        assert!(stderr.contains(expected), "{script}: {stderr}");
    }
    assert_eq!(["open/full", "closed/a"].map(|name| read(&site, name)), ["1", "1"]);
}

/// Notes its process id, and runs until the file `go` exists.
const WAITING: &str = "CALL system.run_command(ARRAY['sh', '-c',
    'echo $$ >> $SITE/started; until test -e $SITE/go; do sleep 0.1; done']);";

/// Returns the process id of [`WAITING`].
fn wait_for_command(site: &Site) -> String {
    wait_until("the command", || read(site, "started"), |ids| ids.ends_with('\n')).trim().to_owned()
}

fn wait_for_end(process: &str) {
    // A zombie has no command line either.
    let command_line = || fs::read_to_string(format!("/proc/{process}/cmdline")).unwrap_or_default();
    wait_until("the command's end", command_line, String::is_empty);
}

#[test]
fn a_new_leader_keeps_a_running_command_and_its_branch() {
    let quorum = Quorum::new();
    let site = &quorum.site;
    site.configure("security.user-code.enabled: true");
    let mut members = quorum.start_three().map(Some);
    let _worker = site.start_server("worker", &["worker", "-m", &quorum.all()]);
    let script = format!(
        "IF PATH_EXISTS('$SITE/started') THEN; CALL system.fail('decided again');
         ELSE; {WAITING} CALL system.touch_file('$SITE/done'); END IF;"
    );
    site.write("steps.sql", &format!("-- @cron @daily\n{script}"));
    quorum.succeed(&["schedule", "apply", "-f", "steps.sql", "--paused"]);
    quorum.succeed(&["schedule", "backfill", "steps", "--from", DAY, "--to", DAY]);
    let process = wait_for_command(site);

    members[quorum.leader() - 1] = None;
    wait_until("a new leader", || quorum.succeed(&["list"]), |jobs| jobs.contains("RUNNING"));
    site.write("go", "");
    let runs = || quorum.succeed(&["schedule", "runs", "steps"]);
    wait_until("the run's end", runs, |runs| runs.contains("FINISHED"));
    assert!(site.path("done").exists());
    assert_eq!(read(site, "started").trim(), process);
}

#[test]
fn a_command_ends_if_its_worker_is_killed_or_cut_off() {
    for kills_worker in [true, false] {
        let site = Site::for_cluster();
        site.configure("security.user-code.enabled: true");
        let job_manager = site.start_server("jobmanager", &["jobmanager"]);
        let worker = site.start_server("worker", &["worker"]);
        start(&site, "waiting", WAITING);
        let process = wait_for_command(&site);
        let killed = if kills_worker { &worker } else { &job_manager };
        killed.signal(libc::SIGKILL);
        wait_for_end(&process);
    }
}

/// Its first attempt ignores `SIGTERM` and never ends. The second copies the first's command line, which is empty
/// once that has ended.
const OVERLAPPING: &str = r#"CALL system.run_command(ARRAY['sh', '-c', 'if test -e $SITE/started;
    then cat /proc/$(cat $SITE/started)/cmdline > $SITE/overlap; true;
    else trap ": > $SITE/signalled" TERM; echo $$ > $SITE/started; while :; do sleep 1 & wait; done; fi']);"#;

/// Pauses the worker of [`OVERLAPPING`], and waits until another has finished the run.
fn fail_over_command(retries: u32, suspends_command: bool) {
    let site = Site::for_cluster();
    site.configure("security.user-code.enabled: true\nheartbeat.interval: 200 ms\nheartbeat.timeout: 3 s");
    let _job_manager = site.start_server("jobmanager", &["jobmanager"]);
    let paused = site.start_server("paused", &["worker"]);
    start(&site, "repeated", &format!("-- @retries {retries}\n-- @retry-delay 1 s\n{OVERLAPPING}"));
    let process = wait_for_command(&site);
    let _other = site.start_server("other", &["worker"]);
    // SAFETY: the call takes no pointer.
    let group = unsafe { libc::getpgid(process.parse().unwrap()) };
    assert!(group > 1);
    // SAFETY: the group is the command's own.
    let signal_command = |signal| unsafe { libc::killpg(group, signal) };
    paused.signal(libc::SIGSTOP);
    if suspends_command {
        signal_command(libc::SIGSTOP);
    }
    if retries == 0 {
        wait_for(&site, "repeated", "FAILED");
        site.stdout(&["schedule", "rerun", "repeated", "--failed"]);
    }
    wait_for(&site, "repeated", "FINISHED");
    if suspends_command {
        signal_command(libc::SIGCONT);
        paused.signal(libc::SIGCONT);
        wait_for_end(&process);
        assert!(!site.path("signalled").exists(), "the command got a grace period");
    } else {
        assert_eq!(fs::read_to_string(site.path("overlap")).unwrap(), "");
    }
}

#[test]
fn the_retry_of_a_run_waits_for_the_command_on_a_paused_worker() {
    fail_over_command(1, false);
}

#[test]
fn a_rerun_waits_for_the_command_on_a_paused_worker() {
    fail_over_command(0, false);
}

#[test]
fn a_suspended_command_is_killed_when_its_worker_resumes() {
    fail_over_command(1, true);
}

#[test]
fn the_next_run_waits_for_a_cancelled_command() {
    let site = Site::for_cluster();
    site.configure("security.user-code.enabled: true");
    let _cluster = site.start_server("jobmanager", &JOB_MANAGER);
    start(&site, "cancelled", OVERLAPPING);
    wait_for_command(&site);
    site.stdout(&["schedule", "cancel", "cancelled"]);
    wait_for(&site, "cancelled", "CANCELED");
    backfill(&site, "cancelled");
    wait_for(&site, "cancelled", "FINISHED");
    assert_eq!(fs::read_to_string(site.path("overlap")).unwrap(), "");
}

#[test]
fn frequent_cancellations_do_not_keep_commands_from_starting() {
    let site = Site::for_cluster();
    site.configure("security.user-code.enabled: true");
    let _job_manager = site.start_server("jobmanager", &["jobmanager"]);
    let _worker = site.start_server("worker", &["worker"]);
    site.write("a.sql", "CALL system.run_command(ARRAY['sh', '-c', 'echo >> $SITE/starts; sleep 1000']);");
    site.stdout(&["schedule", "add", "a", "a.sql", "--every", "5 s", "--overlap", "cancel-running"]);
    wait_until("three commands", || read(&site, "starts"), |starts| starts.len() >= 3);
}

#[test]
fn a_schedule_copies_what_hiveql_names_through_views_and_variables() {
    let site = Site::for_cluster();
    let _cluster = site.start_server("jobmanager", &JOB_MANAGER);
    let script = "CREATE VIEW Seven AS SELECT 7 AS n;
        SET 'table.sql-dialect' = 'hive';
        CREATE VIEW halves AS SELECT n / 2 AS half FROM SEVEN;
        SET hivevar:source=halves;
        CREATE SCHEDULE copied WITH ('cron' = '@daily') AS BEGIN INSERT INTO T SELECT half FROM ${source}; END;";
    site.write("create.sql", &format!("{TABLE}{script}"));
    site.stdout(&["sql", "-t", "remote", "-f", "create.sql"]);
    backfill(&site, "copied");
    wait_for(&site, "copied", "FINISHED");
    assert_eq!(rows(&site), ["3.5"]);
}
