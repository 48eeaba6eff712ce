//! `CREATE TABLE AS` changes a lasting table's definition and rows together, or not at all.

use super::{Shell, cluster::Cluster, files};
use crate::site::{Site, wait_until};

fn assert_all_or_nothing(shell: &Shell<'_>) {
    let with = files(shell.site, "stock");
    let script = |verb: &str, column: &str, rows: &str| {
        format!(
            "USE CATALOG thalweg; {verb} stock PARTITIONED BY (shop) {with} CHECK ({column} > 0)
             AS SELECT * FROM (VALUES {rows}) t ({column}, shop);"
        )
    };
    shell.refuses(&script("CREATE TABLE", "n", "(0, 'a')"), "check `n > 0`");
    assert_eq!(shell.rows("SHOW TABLES"), [""; 0]);
    for rows in ["(1, 'a'), (2, 'b')", "(9, 'a')"] {
        shell.rows(&script("CREATE TABLE IF NOT EXISTS", "n", rows));
    }

    // The first statement fails in its job, and the second in its commit.
    let replace = |rows| script("CREATE OR REPLACE TABLE", "m", rows);
    shell.refuses(&replace("(0, 'a')"), "check `m > 0`");
    shell.site.write("stock/shop=c", "");
    shell.refuses(&replace("(3, 'a'), (4, 'c')"), "is a file");
    assert_eq!(shell.rows("SELECT n FROM stock ORDER BY n"), ["1", "2"]);

    assert_eq!(shell.rows(&format!("{} SELECT m, shop FROM stock", replace("(3, 'a')"))), ["3,a"]);
    assert_eq!(shell.rows("SHOW PARTITIONS stock"), ["shop=a"]);
}

#[test]
fn a_table_in_a_folder_changes_with_its_rows() {
    let site = Site::new();
    site.configure("table.catalog.dir: $SITE/catalogs");
    assert_all_or_nothing(&Shell { site: &site, flags: Vec::new() });
}

#[test]
fn a_table_of_a_cluster_changes_with_its_rows() {
    let cluster = Cluster::new();
    let _processes = cluster.start(&[]);
    assert_all_or_nothing(&cluster.shell());
}

#[test]
fn the_rows_are_undone_if_the_name_is_taken_while_the_job_runs() {
    let cluster = Cluster::new();
    let (site, shell) = (&cluster.site, cluster.shell());
    let _jobmanager = site.start_server("jobmanager", &["jobmanager"]);
    let with = files(site, "t");
    site.write("fill.sql", &format!("USE CATALOG thalweg; CREATE TABLE t {with} AS SELECT 1 AS n;"));
    // There is no worker yet, so the job waits.
    site.stdout(&["run", "-d", "fill.sql"]);
    let jobs = || site.stdout(&["list", "-a"]);
    wait_until("the job's plan", jobs, |jobs| {
        jobs.contains("CREATE TABLE t") && !jobs.contains("INITIALIZING")
    });
    shell.rows(&format!("USE CATALOG thalweg; CREATE TABLE t (other INT) {with};"));
    let _worker = site.start_server("worker", &["worker"]);
    wait_until("the failure", jobs, |jobs| jobs.contains("FAILED"));
    assert_eq!(shell.rows("SELECT COUNT(other) FROM t"), ["0"]);
}
