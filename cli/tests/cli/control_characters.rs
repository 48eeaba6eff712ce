//! What jobs, logs and errors show of the control characters in users' data.

use crate::site::Site;

#[test]
fn a_value_forges_no_line_and_sends_no_escape_sequence() {
    let site = Site::for_cluster();
    site.write("in.json", r#"{"n": "x\nFORGED \u001b[2J\u0000"}"#);
    site.write(
        "load.sql",
        "CREATE TABLE i (n STRING) WITH ('connector' = 'filesystem', 'path' = '$SITE/in.json', 'format' = 'json');
         CREATE TABLE p (n STRING) WITH ('connector' = 'print');
         INSERT INTO p SELECT n FROM i; SELECT CAST(n AS INT) FROM i",
    );
    let job_manager = site.start_server("jobmanager", &["jobmanager"]);
    let worker = site.start_server("worker", &["worker", "--slots", "1"]);
    let error = site.run(&["run", "load.sql", "-N", "x\nFORGED \u{1b}[2J"]).stderr;
    let list = site.stdout(&["list", "-a"]);
    for shown in [error, list, job_manager.wait_for_output("FORGED"), worker.wait_for_output("+I[")] {
        assert!(shown.contains(r"x\nFORGED \u{1b}[2J"), "{shown}");
        assert!(!shown.contains("\nFORGED") && !shown.contains(['\u{1b}', '\0']), "{shown}");
    }
}
