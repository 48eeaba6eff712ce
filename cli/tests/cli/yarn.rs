//! Tests what the YARN commands decide before they contact Hadoop.

use std::fs;

use crate::thalweg::{capture, command};

/// Runs a command line in an empty home with no Hadoop configuration, and checks its exit code and output.
fn check(line: &str, code: i32, expected: &str) {
    let home = tempfile::tempdir().unwrap();
    fs::write(home.path().join("good.sql"), "SELECT 1;").unwrap();
    fs::write(home.path().join("bad.sql"), "SELECT 1;\nSELECT (;").unwrap();
    fs::write(home.path().join("target.yaml"), "execution.target: yarn-session").unwrap();
    fs::write(home.path().join("id.yaml"), "yarn.application.id: application_1_0001").unwrap();
    let mut command = command(&line.split(' ').collect::<Vec<_>>());
    command
        .current_dir(home.path())
        .env("HOME", home.path())
        .env("HADOOP_CONF_DIR", home.path().join("none"));
    let output = capture(command.output().unwrap());
    let text = output.stdout + &output.stderr;
    assert!(output.code == code && text.contains(expected), "`{line}` exited with {}: {text}", output.code);
}

#[test]
fn flinks_command_lines_get_as_far_as_hadoops_configuration() {
    for line in [
        "yarn-session -d -nm a -qu b -at c -nl d -jm 1024 -tm 2g -s 2 -t good.sql -t bad.sql",
        "yarn-session --name a --taskManagerMemory 1024",
        "yarn-session -id application_1_0001",
        "yarn-session -q",
        "run -t yarn-application -yd -ynm a -yqu b -yjm 1024 -ys 2 -yD yarn.tags=c good.sql",
        "run-application good.sql",
        "run -Dexecution.target=yarn-per-job good.sql",
    ] {
        check(line, 1, "HADOOP_CONF_DIR");
    }
}

#[test]
fn every_client_command_takes_an_application() {
    let of_jobs =
        ["cancel", "stop", "savepoint", "checkpoint", "rescale -p2"].map(|verb| format!("{verb} {:032}", 1));
    let others = [
        "sql",
        "run good.sql",
        "info good.sql",
        "list",
        "logs",
        "schedule list",
        "token list",
        "quorum status",
    ];
    for line in of_jobs.iter().map(String::as_str).chain(others) {
        check(&format!("{line} -yid application_1_0001"), 1, "HADOOP_CONF_DIR");
        check(&format!("{line} -Dyarn.application.id=7"), 1, "option `yarn.application.id`");
    }
}

#[test]
fn mistakes_are_found_before_anything_is_submitted() {
    for (line, code, expected) in [
        ("run -t yarn-application bad.sql", 1, "2 | SELECT (;"),
        ("run -t yarn-application -yid application_1_0001 good.sql", 1, "starts a new cluster"),
        ("run -t yarn-session good.sql", 1, "found no YARN session"),
        ("run -m yarn-cluster good.sql", 1, "use `-t yarn-application`"),
        ("list -t yarn-application", 1, "name the application with `-yid`"),
        ("list -yid 7", 2, "invalid value '7'"),
        ("logs -yid application_1_0001 container_1_0002_01_000001", 1, "does not belong to"),
        ("yarn-session --stop", 1, "found no YARN session"),
        ("yarn-session -id application_1_0001 -qu b", 1, "exists already"),
        ("yarn-session -tm much", 1, "taskmanager.memory.process.size"),
        ("yarn-session -Dyarn.application-master.port=2-1", 1, "ascending ranges"),
        ("jobmanager --workers 3..1", 2, "from fewest to most"),
        ("jobmanager --yarn --workers 0..1", 1, "a fixed number"),
        ("jobmanager --yarn -Drest.port=0", 1, "needs a cluster secret"),
        ("yarn-container anchor", 1, "thalweg-manifest.json"),
    ] {
        check(line, code, expected);
    }
}

#[test]
fn help_shows_each_commands_own_spelling() {
    check("run --help", 0, "(-yqu)");
    check("yarn-session --help", 0, "(-qu)");
}

#[test]
fn only_the_command_line_sends_local_commands_to_a_cluster() {
    for line in ["sql -f good.sql", "info good.sql"] {
        check(&format!("{line} --config target.yaml"), 0, "");
        check(&format!("{line} --config id.yaml"), 0, "");
        check(&format!("{line} -Dexecution.target=yarn-session"), 1, "found no YARN session");
    }
}

#[test]
fn an_incomplete_login_is_a_warning_for_a_local_job() {
    for name in ["keytab", "principal"] {
        check(&format!("sql -f good.sql -Dsecurity.kerberos.login.{name}=x"), 0, "set both");
    }
}

#[test]
fn a_broken_yarn_configuration_does_not_fail_a_local_job() {
    for (variable, file) in [("HADOOP_CONF_DIR", "yarn-site.xml"), ("YARN_CONF_DIR", "core-site.xml")] {
        let folder = tempfile::tempdir().unwrap();
        fs::write(folder.path().join(file), "<configuration><a></b>").unwrap();
        let mut command = command(&["sql", "-e", "SELECT 1"]);
        command.env_remove("HADOOP_CONF_DIR").env_remove("HADOOP_HOME").env(variable, folder.path());
        let output = capture(command.output().unwrap());
        assert_eq!(output.code, 0, "{variable}: {}", output.stderr);
    }
}
