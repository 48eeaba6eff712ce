//! Parameters by `-P`, in this process, on a cluster and in a schedule's runs.

use std::fs;

use crate::site::{Site, wait_until};

const HOSTILE: &str = "x'); DROP TABLE t; -- */ ${scheduled.date}";

const QUERY: &str =
    "CREATE VIEW v AS SELECT @text AS t, CAST(@n AS INT) + 1 AS n; SELECT * FROM v WHERE t = @text";

#[test]
fn a_value_arrives_unchanged_wherever_the_script_runs() {
    let site = Site::for_cluster();
    site.write("query.sql", QUERY);
    let _job_manager = site.start_server("jobmanager", &["jobmanager", "--workers", "1"]);
    let text = format!("text={HOSTILE}");
    for command in [&["sql", "-f"][..], &["sql", "-t", "remote", "-f"], &["run"]] {
        let rows = site.stdout(&[command, &["query.sql", "-o", "csv", "-P", &text, "-P", "n=2"]].concat());
        assert!(rows.ends_with(&format!("t,n\n{HOSTILE},3\n")), "{command:?}: {rows}");
        let refused = site.run(&[command, &["query.sql", "-P", &text]].concat());
        assert!(refused.stderr.contains("parameter `@n` has no value"), "{}", refused.stderr);
    }
}

#[test]
fn a_trigger_overrides_a_schedules_value_and_its_rerun_keeps_that() {
    let site = Site::for_cluster();
    site.write("in/rows.csv", "bad\n");
    site.write(
        "load.sql",
        "CREATE TABLE i (n INT) WITH ('connector' = 'filesystem', 'path' = '$SITE/in', 'format' = 'csv');
         CREATE TABLE o (n INT, region STRING) PARTITIONED BY (region)
           WITH ('connector' = 'filesystem', 'path' = '$SITE/out', 'format' = 'csv');
         INSERT OVERWRITE o PARTITION (region = @region) SELECT n FROM i",
    );
    let _job_manager = site.start_server("jobmanager", &["jobmanager", "--workers", "1"]);
    let add = ["schedule", "add", "load", "load.sql", "--cron", "@yearly"];
    assert!(site.run(&add).stderr.contains("parameter `@region` has no value"));
    site.stdout(&[&add[..], &["-P", "region=north"]].concat());
    let trigger = |more: &[&str]| site.run(&[&["schedule", "trigger", "load"], more].concat());
    assert!(trigger(&["-P", "regoin=south"]).stderr.contains("has no parameter `regoin`; it has `region`"));

    let runs = || site.stdout(&["schedule", "runs", "load"]);
    assert_eq!(trigger(&["-P", "region=south"]).code, 0);
    wait_until("the failure", runs, |runs| runs.contains("FAILED"));
    site.write("in/rows.csv", "1\n");
    site.stdout(&["schedule", "rerun", "load", "--failed"]);
    wait_until("the rerun", runs, |runs| runs.contains("FINISHED"));
    assert!(site.path("out/region=south").is_dir() && !site.path("out/region=north").exists());
    assert_eq!(trigger(&[]).code, 0);
    wait_until("the second trigger", runs, |runs| runs.matches("FINISHED").count() == 2);
    assert_eq!(fs::read_dir(site.path("out/region=north")).unwrap().count(), 1);
}

#[test]
fn a_schedule_with_a_template_of_airflow_is_refused() {
    let site = Site::for_cluster();
    site.write("left.sql", "\nINSERT INTO t VALUES ('{{ ds }}')");
    site.write("plain.sql", "INSERT INTO t VALUES (1)");
    let _job_manager = site.start_server("jobmanager", &["jobmanager"]);
    for more in [&["left.sql"][..], &["plain.sql", "--when-exists", "/in/{{ ds }}"]] {
        let refused = site.run(&[&["schedule", "add", "a", "--cron", "@daily"], more].concat());
        assert!(refused.code == 1 && refused.stderr.contains("`{{ ds }}` is a Jinja"), "{}", refused.stderr);
    }
    for value in ["day={{ ds }}", "day=${previous.date}"] {
        let refused = site.run(&["schedule", "add", "a", "plain.sql", "--cron", "@daily", "-P", value]);
        assert!(refused.code == 1 && refused.stderr.contains("`day` holds a variable"), "{}", refused.stderr);
    }
}
