//! Tests schedules that wait for local files, partitions and watermarks, and those that arrivals start.

use std::{
    fs::{self, File},
    net::TcpListener,
    time::{Duration, SystemTime},
};

use crate::site::{Process, Site, wait_until};

const DAY: &str = "2024-03-01";
const NOTHING: &str = "CREATE TABLE t (a INT) WITH ('connector' = 'blackhole'); INSERT INTO t VALUES (1);";
const OUT: &str = "CREATE TABLE copy (line STRING) WITH ('connector' = 'filesystem', 'path' = '$SITE/out', 'format' = 'csv');";
const ORDERS: &str = "CREATE TABLE orders (line STRING, dt STRING, h INT) PARTITIONED BY (dt, h) WITH (
    'connector' = 'filesystem', 'path' = '$SITE/orders', 'format' = 'csv',
    'sink.partition-commit.policy.kind' = 'success-file');";

fn start(site: &Site) -> Process {
    site.start_server(
        "jobmanager",
        &["jobmanager", "--workers", "1", "-D", "taskmanager.numberOfTaskSlots=4"],
    )
}

/// Returns the arguments that add the schedule `etl`.
fn adding(site: &Site, script: &str, flags: &[&str]) -> Vec<String> {
    site.write("etl.sql", script);
    let arguments = [&["schedule", "add", "etl", "etl.sql"], flags].concat();
    arguments.iter().map(|text| text.replace("$SITE/", site.path("").to_str().unwrap())).collect()
}

fn add(site: &Site, script: &str, flags: &[&str]) {
    site.stdout(&adding(site, script, flags).iter().map(String::as_str).collect::<Vec<_>>());
}

/// Adds a schedule with one run, for midnight of `DAY`.
fn add_waiting(site: &Site, script: &str, flags: &[&str]) {
    add(site, script, &[&["--cron", "@daily", "--paused"], flags].concat());
    let said = site.stdout(&["schedule", "backfill", "etl", "--from", DAY, "--to", DAY]);
    assert_eq!(said, "1 run of schedule etl begins.\n");
}

fn wait_for_runs(site: &Site, text: &str, count: usize) -> String {
    wait_until(text, || site.stdout(&["schedule", "runs", "etl"]), |runs| runs.matches(text).count() >= count)
}

fn output(site: &Site) -> Vec<String> {
    let query = format!("{} SELECT * FROM copy", OUT.replace("$SITE/", site.path("").to_str().unwrap()));
    let rows = site.stdout(&["sql", "-o", "csv", "-e", &query]);
    let mut lines: Vec<_> = rows.lines().skip(1).map(str::to_owned).collect();
    lines.sort();
    lines
}

#[test]
fn a_run_waits_for_enough_files_and_until_they_are_quiet() {
    let site = Site::for_cluster();
    let _cluster = start(&site);
    let (enough, quiet) = ("$SITE/in/${scheduled.date}/*.csv at least 2", "$SITE/in for 1 h");
    site.write("in/old", "");
    let backdate = |name: &str| {
        let file = File::open(site.path(name)).unwrap();
        file.set_modified(SystemTime::now() - Duration::from_secs(7_200)).unwrap();
    };
    let (first, second) = (format!("in/{DAY}/a.csv"), format!("in/{DAY}/b.csv"));
    site.write(&first, "1\n");
    ["in/old", &first].into_iter().for_each(backdate);
    add_waiting(&site, NOTHING, &["--when-files", enough, "--when-quiet", quiet]);
    wait_for_runs(&site, "*.csv` has 1 of 2 files", 1);
    site.write(&second, "2\n");
    wait_for_runs(&site, "b.csv` changed at", 1);
    backdate(&second);
    wait_for_runs(&site, "FINISHED", 1);
}

#[test]
fn a_run_waits_for_the_success_file_of_a_partition_across_a_restart() {
    let site = Site::for_cluster();
    let cluster = start(&site);
    site.write(&format!("orders/dt={DAY}/h=0/part.csv"), "first\n");
    let script = format!("{ORDERS}{OUT} INSERT INTO copy SELECT line FROM orders;");
    add_waiting(&site, &script, &["--when-partition", "orders dt=${scheduled.date}/h=${scheduled.hour}"]);
    wait_for_runs(&site, &format!("partition `dt={DAY}/h=00` of `orders` is missing or not complete"), 1);
    cluster.signal(libc::SIGTERM);
    cluster.wait();
    site.write(&format!("orders/dt={DAY}/h=0/_SUCCESS"), "");
    let _cluster = start(&site);
    wait_for_runs(&site, "FINISHED", 1);
    assert_eq!(output(&site), ["first"]);
}

#[test]
fn a_run_waits_for_the_watermark_of_a_stream() {
    let site = Site::for_cluster();
    let _cluster = start(&site);
    add_waiting(&site, NOTHING, &["--when-watermark", "clicks"]);
    wait_for_runs(&site, "no running job is called `clicks`", 1);
    site.write("clicks/1.csv", "2024-02-29 23:00:00\n");
    site.write(
        "clicks.sql",
        "SET 'pipeline.name' = 'clicks'; SET 'parallelism.default' = '1';
        CREATE TABLE clicks (ts TIMESTAMP(3), WATERMARK FOR ts AS ts) WITH (
          'connector' = 'filesystem', 'path' = '$SITE/clicks', 'format' = 'csv', 'source.monitor-interval' = '100 ms');
        CREATE TABLE counts (n BIGINT) WITH ('connector' = 'blackhole');
        INSERT INTO counts SELECT COUNT(*) FROM TABLE(TUMBLE(TABLE clicks, DESCRIPTOR(ts), INTERVAL '1' MINUTE))
        GROUP BY window_start, window_end;",
    );
    site.stdout(&["run", "-d", "clicks.sql"]);
    wait_for_runs(&site, "the watermark of job `clicks` is at 2024-02-29 2", 1);
    site.write("next.csv", "2024-03-01 00:05:00\n");
    fs::rename(site.path("next.csv"), site.path("clicks/2.csv")).unwrap();
    wait_for_runs(&site, "FINISHED", 1);
}

#[test]
fn each_new_partition_starts_one_run_with_its_time() {
    let site = Site::for_cluster();
    let _cluster = start(&site);
    let complete = |partition: &str| site.write(&format!("orders/{partition}/_SUCCESS"), "");
    complete("dt=2024-02-29/h=1");
    let script =
        format!("{ORDERS}{OUT} INSERT INTO copy VALUES ('${{scheduled.date}}+${{arrival.partition.h}}');");
    add(&site, &script, &["--when-partition", "orders dt=${scheduled.date}/h=*"]);
    site.write("orders/dt=2024-03-02/h=3/incomplete.csv", "");
    ["dt=2024-03-01/h=1", "dt=2024-03-01/h=2"].into_iter().for_each(complete);
    let runs = wait_for_runs(&site, "FINISHED", 2);
    assert!(runs.contains("dt=2024-03-01/h=2"), "{runs}");
    assert_eq!(output(&site), ["2024-03-01+1", "2024-03-01+2"]);
}

#[test]
fn each_file_is_in_one_group_and_a_hostile_name_is_passed_over() {
    let site = Site::for_cluster();
    let _cluster = start(&site);
    let script = format!(
        "{OUT} CREATE TABLE fresh (line STRING) WITH ('connector' = 'filesystem', 'path' = '${{arrival.path}}', 'format' = 'csv');
        INSERT INTO copy SELECT line FROM fresh;"
    );
    add(&site, &script, &["--when-files", "$SITE/in at least 2"]);
    let deliver = |name: &str| {
        site.write("in/.partial", &format!("{name}\n"));
        fs::rename(site.path("in/.partial"), site.path(&format!("in/{name}.csv"))).unwrap();
    };
    ["a", "x'); DROP TABLE copy; --", "b"].into_iter().for_each(deliver);
    wait_for_runs(&site, "FINISHED", 1);
    ["c", "d"].into_iter().for_each(deliver);
    wait_for_runs(&site, "FINISHED", 2);
    assert_eq!(output(&site), ["a", "b", "c", "d"]);
    let shown = site.stdout(&["schedule", "show", "etl"]);
    assert!(shown.contains("a match gets no run") && shown.contains("rename it"), "{shown}");
}

#[test]
fn an_old_file_that_is_moved_in_right_after_the_schedule_starts_a_run() {
    let site = Site::for_cluster();
    let _cluster = start(&site);
    site.write("in/earlier.csv", "");
    site.write("old.csv", "");
    let file = File::open(site.path("old.csv")).unwrap();
    file.set_modified(SystemTime::now() - Duration::from_secs(7_200)).unwrap();
    add(&site, NOTHING, &["--when-files", "$SITE/in at least 1"]);
    fs::rename(site.path("old.csv"), site.path("in/old.csv")).unwrap();
    let runs = wait_for_runs(&site, "FINISHED", 1);
    assert!(runs.contains("old.csv") && !runs.contains("earlier.csv"), "{runs}");
}

#[test]
fn adding_a_schedule_warns_if_its_first_listing_does_not_end() {
    let site = Site::for_cluster();
    let _cluster = start(&site);
    let silent_namenode = TcpListener::bind("127.0.0.1:0").unwrap();
    let folder = format!("hdfs://{}/in at least 1", silent_namenode.local_addr().unwrap());
    site.write("etl.sql", NOTHING);
    let added = site.run(&["schedule", "add", "etl", "etl.sql", "--when-files", &folder]);
    assert!(added.code == 0 && added.stderr.contains("has not been listed yet"), "{}", added.stderr);
}

#[test]
fn a_condition_that_can_never_be_looked_at_is_refused() {
    let site = Site::for_cluster();
    site.configure("security.paths.allow: $SITE/orders");
    let _cluster = start(&site);
    let script = format!("{ORDERS}{NOTHING}");
    for (flag, value, expected) in [
        ("--when-exists", "$SITE/private/_SUCCESS", "security.paths.allow"),
        ("--when-exists", "ftp://host/a", "the file system `ftp`"),
        ("--when-exists", "$SITE/orders/${scheduled.dat}", "there is no `${scheduled.dat}`"),
        ("--when-partition", "order dt=1/h=1", "did you mean `orders`"),
        ("--when-partition", "orders dt=1", "is also partitioned by `h`"),
        ("--when-partition", "t a=1", "has no partitions to wait for"),
        ("--when-topic", "orders", "has no topic to wait for"),
    ] {
        let arguments = adding(&site, &script, &["--cron", "@daily", flag, value]);
        let refused = site.run(&arguments.iter().map(String::as_str).collect::<Vec<_>>());
        assert!(refused.code == 1 && refused.stderr.contains(expected), "{value}: {}", refused.stderr);
    }
    assert_eq!(site.stdout(&["schedule", "list"]), "");
}

#[test]
fn an_odd_name_is_reported_and_stops_no_other_arrival() {
    use std::{ffi::OsStr, os::unix::ffi::OsStrExt as _};

    let site = Site::for_cluster();
    site.write("note.sh", "cat >> $SITE/notices");
    site.configure("security.alerts.commands: note=/bin/sh $SITE/note.sh");
    let _cluster = start(&site);
    let script = format!(
        "{OUT} CREATE TABLE fresh (line STRING) WITH ('connector' = 'filesystem', 'path' = '$SITE/in', 'format' = 'csv');
        INSERT INTO copy SELECT line FROM fresh /*+ OPTIONS('path' = '${{arrival.path}}') */;"
    );
    fs::create_dir(site.path("in")).unwrap();
    fs::write(site.path("in").join(OsStr::from_bytes(b"gr\xfc\xdfe.csv")), "odd\n").unwrap();
    site.write("in/a.csv ", "padded\n");
    site.write("in/a.csv", "a\n");
    let flags = ["--when-exists", "$SITE/in/*", "--start", "2020-01-01", "--on-failure", "command:note"];
    add(&site, &script, &flags);
    wait_for_runs(&site, "FINISHED", 1);
    let notices = || fs::read_to_string(site.path("notices")).unwrap_or_default();
    wait_until("a notice", notices, |text| text.contains("a match gets no run, like 1 before it"));
    assert_eq!(output(&site), ["a"]);
}
