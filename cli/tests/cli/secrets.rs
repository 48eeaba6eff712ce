//! What jobs, logs and errors show of passwords, and of the control characters in users' data.

use std::fs;

use crate::site::{Site, free_port};

#[test]
fn no_password_reaches_a_job_a_log_or_an_error() {
    let site = Site::for_cluster();
    let job_manager = site.start_server("jobmanager", &["jobmanager", "--workers", "1"]);
    let config = fs::read_to_string(site.path("conf/config.yaml")).unwrap();
    let address =
        format!("127.0.0.1:{}", config.lines().find_map(|line| line.strip_prefix("rest.port: ")).unwrap());
    let url = format!("jdbc:postgresql://127.0.0.1:{}/shop", free_port());
    let rest = "'connector' = 'jdbc', 'table-name' = 't', 'connection.max-retry-timeout' = '1 s'";
    let mut shown = String::new();
    for statement in [
        "INSERT INTO t /*+ OPTIONS('password' = 'hunter2', 'username' = 'u') */ VALUES (1)".to_owned(),
        "INSERT INTO t /*+ OPTIONS('password' = @db_password, 'username' = 'u') */ VALUES (1)".to_owned(),
        format!("CREATE TABLE c WITH ('url' = '{url}?user=u&password=hunter2', {rest}) AS SELECT 1 AS id"),
        format!("INSERT INTO t /*+ OPTIONS('url' = '{}') */ VALUES (1)", url.replace("//", "//u:hunter2@")),
        "SELECT * FROM 'ftp://u:hunter2@127.0.0.1/a.csv'".to_owned(),
    ] {
        site.write("a.sql", &format!("CREATE TABLE t (id INT) WITH ('url' = '{url}', {rest}); {statement}"));
        let failed =
            site.run(&["run", "a.sql", "-P", "db_password=hunter2", "-D", "restart-strategy.type=none"]);
        assert_eq!(failed.code, 1, "{statement}");
        shown.extend([failed.stdout, failed.stderr]);
    }
    let runtime = tokio::runtime::Runtime::new().unwrap();
    let rest =
        runtime.block_on(async { thalweg::remote::AdminClient::new(&address, &Default::default()) }).unwrap();
    let get = |path: &str| runtime.block_on(rest.get(path)).unwrap();
    let jobs = get("/jobs/overview")["jobs"].as_array().unwrap().clone();
    assert_eq!(jobs.len(), 5);
    for job in jobs {
        for route in ["", "/config", "/exceptions"] {
            shown += &get(&format!("/jobs/{}{route}", job["jid"].as_str().unwrap())).to_string();
        }
    }
    shown += &job_manager.output();
    assert!(shown.contains("'password' = '******'") && !shown.contains("hunter2"), "{shown}");
}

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
