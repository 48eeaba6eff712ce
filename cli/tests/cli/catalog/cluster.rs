//! The catalog of a cluster, as shells, submitted scripts and schedules see it.

use std::fs;

use super::{PASSWORD, Shell, assert_hidden_in, files, with_password, write_key};
use crate::site::{Process, Site, free_port, wait_until};

/// A JobManager that keeps its state in `state`, with one worker.
pub(super) struct Cluster {
    pub site: Site,
    address: String,
}

impl Cluster {
    pub(super) fn new() -> Self {
        let (site, port) = (Site::new(), free_port());
        site.configure(&format!(
            "rest.port: {port}\ntaskmanager.host: 127.0.0.1\ntaskmanager.numberOfTaskSlots: 4\n\
             high-availability.raft.dir: $SITE/state\nexecution.checkpointing.dir: file://$SITE/checkpoints"
        ));
        Self { site, address: format!("127.0.0.1:{port}") }
    }

    pub(super) fn start(&self, flags: &[&str]) -> [Process; 2] {
        ["jobmanager", "worker"].map(|name| self.site.start_server(name, &[&[name], flags].concat()))
    }

    pub(super) fn shell(&self) -> Shell<'_> {
        Shell { site: &self.site, flags: vec!["-m", &self.address] }
    }
}

#[test]
fn shells_scripts_and_schedules_share_tables_across_a_restart() {
    let cluster = Cluster::new();
    let (site, shell, processes) = (&cluster.site, cluster.shell(), cluster.start(&[]));
    // If a job repeated the shell's DDL, the second insert would find that the table exists.
    shell.rows(&format!(
        "USE CATALOG thalweg; CREATE TABLE a (id INT) {}; INSERT INTO a VALUES (1); INSERT INTO a VALUES (2);
         CREATE TABLE b {} AS SELECT id * 10 AS id FROM a; ANALYZE TABLE b COMPUTE STATISTICS; SELECT 1;",
        files(site, "a"),
        files(site, "b"),
    ));
    site.write("ddl.sql", "CREATE VIEW thalweg.`default`.total AS SELECT SUM(id) AS n FROM b;");
    site.stdout(&["run", "ddl.sql"]);

    drop(processes);
    let _processes = cluster.start(&[]);
    assert_eq!(shell.rows("SHOW TABLES"), ["a", "b", "total"]);
    assert!(shell.rows("SHOW CREATE TABLE b").concat().contains("'statistics.row-count' = '2'"));
    site.write("nightly.sql", "INSERT INTO b SELECT id FROM a; DROP TABLE thalweg.`default`.a;");
    site.stdout(&["info", "nightly.sql", "-m", &cluster.address]);
    site.stdout(&["schedule", "add", "nightly", "nightly.sql", "--cron", "@yearly"]);
    assert_eq!(shell.rows("SHOW TABLES"), ["a", "b", "total"]);
    site.stdout(&["schedule", "trigger", "nightly"]);
    wait_until("the run", || site.stdout(&["schedule", "runs", "nightly"]), |runs| runs.contains("FINISHED"));
    assert_eq!(shell.rows("SHOW TABLES"), ["b", "total"]);
    assert_eq!(shell.rows("SELECT * FROM total"), ["33"]);

    site.write("late.sql", "INSERT INTO b VALUES (0); DROP TABLE thalweg.`default`.a;");
    let failed = site.run(&["run", "late.sql"]);
    assert!(failed.code == 1 && failed.stderr.contains("does not exist"), "{}", failed.stderr);
    shell.refuses("CREATE CATALOG c WITH ('type' = 'thalweg', 'path' = 'c')", "remove the option `path`");
    let attach = "CREATE CATALOG c WITH ('type' = 'thalweg'); USE CATALOG c;";
    shell.rows(&format!("{attach} CREATE VIEW v AS SELECT 5 AS n"));
    assert_eq!(shell.rows(&format!("{attach} SELECT * FROM v")), ["5"]);
}

#[test]
fn a_shell_goes_on_after_what_its_session_used_has_changed() {
    let cluster = Cluster::new();
    let (site, shell, _processes) = (&cluster.site, cluster.shell(), cluster.start(&[]));
    let rows = shell.rows(&format!(
        "CREATE DATABASE thalweg.d; USE thalweg.d; CREATE TABLE t (id INT) {}; INSERT INTO t VALUES (1);
         USE CATALOG default_catalog; CREATE VIEW v AS SELECT * FROM d.t; CREATE TABLE copy LIKE d.t;
         ALTER TABLE thalweg.d.t ADD n AS 7; INSERT INTO copy SELECT * FROM v;
         DROP DATABASE thalweg.d CASCADE; SELECT * FROM copy;",
        files(site, "t")
    ));
    assert_eq!(rows, ["1", "1"]);
    shell.assert_no_change_is_lost();
}

#[test]
fn verifying_the_checks_of_a_script_does_not_run_its_ddl() {
    let cluster = Cluster::new();
    let (site, shell, _processes) = (&cluster.site, cluster.shell(), cluster.start(&[]));
    let script = |name| {
        let create = format!("USE CATALOG thalweg; CREATE TABLE {name} (id INT) {}", files(site, name));
        format!("{create}; INSERT INTO {name} CHECK (COUNT(*) > 0) SELECT 1;")
    };
    shell.rows(&script("a"));
    site.write("b.sql", &script("b"));
    site.stdout(&["run", "b.sql"]);
    assert_eq!(shell.rows("SHOW TABLES"), ["a", "b"]);
}

#[test]
fn a_schedule_waits_for_a_partition_of_a_lasting_table() {
    let cluster = Cluster::new();
    let (site, shell, _processes) = (&cluster.site, cluster.shell(), cluster.start(&[]));
    shell.rows(&format!(
        "USE CATALOG thalweg; CREATE TABLE days (id INT, p STRING) PARTITIONED BY (p) {};
         CREATE TABLE copy (id INT) {};
         CREATE SCHEDULE copying WITH ('when-partition' = 'days p=*')
         AS INSERT INTO copy SELECT id FROM days;",
        files(site, "days"),
        files(site, "copy"),
    ));
    assert!(!shell.rows("SHOW CREATE SCHEDULE copying").concat().contains("filesystem"));
    let runs = || site.stdout(&["schedule", "runs", "copying"]);
    shell.rows("INSERT INTO days VALUES (1, 'a')");
    wait_until("the run", runs, |runs| runs.contains("FINISHED"));
    assert_eq!(shell.rows("SELECT * FROM copy"), ["1"]);
}

#[test]
fn a_cluster_stores_and_logs_no_secret() {
    let cluster = Cluster::new();
    let (site, shell) = (&cluster.site, cluster.shell());
    write_key(site, "a key that no client has");
    let processes = cluster.start(&["-Dsecurity.catalog.key-file=key"]);
    shell.rows(&format!("USE CATALOG thalweg; {}", with_password("by_shell")));
    let create = format!("USE CATALOG thalweg; {}", with_password("by_script"));
    site.write("script.sql", &format!("{create} SELECT 1;"));
    let refused = site.run(&["run", "script.sql"]);
    assert!(refused.code == 1 && refused.stderr.contains("stored as it is written"), "{}", refused.stderr);
    site.write("script.sql", &create);
    site.stdout(&["run", "script.sql"]);
    fs::remove_file(site.path("script.sql")).unwrap();

    assert_eq!(shell.rows("SHOW TABLES"), ["by_script", "by_shell"]);
    assert!(!shell.rows("SHOW CREATE TABLE by_shell").concat().contains(PASSWORD));
    let moved = "ALTER TABLE thalweg.`default`.by_shell SET ('username' = 'bob')";
    shell.refuses(moved, "was given for another address");
    drop(processes);
    assert_hidden_in(&site.path(""));
}
