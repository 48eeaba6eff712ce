//! Catalogs in folders, and the rules for names, which are the same on a cluster.

use std::fs;

use super::{Shell, files};
use crate::site::Site;

const FILE: &str = "catalogs/thalweg/catalog.json";

pub(super) fn site() -> Site {
    let site = Site::new();
    site.configure("table.catalog.dir: $SITE/catalogs");
    site
}

pub(super) fn shell(site: &Site) -> Shell<'_> {
    Shell { site, flags: Vec::new() }
}

/// Creates the lasting table `t` with the row 1 in partition `a`.
fn create_t(site: &Site) {
    let create = format!("CREATE TABLE t (id INT, p STRING) PARTITIONED BY (p) {}", files(site, "t"));
    shell(site).rows(&format!("USE CATALOG thalweg; {create}; INSERT INTO t VALUES (1, 'a');"));
}

#[test]
fn a_catalog_outlives_its_process_with_every_part_of_a_table() {
    let site = Site::new();
    let (shell, attach) = (shell(&site), "CREATE CATALOG c WITH ('type' = 'thalweg'); USE CATALOG c;");
    let declare = "CREATE DATABASE d COMMENT 'it''s'; CREATE TABLE d.`a``b` (
        id INT COMMENT 'key', r ROW<x ARRAY<STRING>>, twice AS id * 2, ts TIMESTAMP(3) METADATA FROM 'timestamp',
        WATERMARK FOR ts AS ts - INTERVAL '1' SECOND, PRIMARY KEY (id) NOT ENFORCED
      ) COMMENT 'all' PARTITIONED BY (id) WITH ('connector' = 'kafka', 'x' = 'a\\n''b');";
    let in_memory = attach.replace("thalweg", "generic_in_memory");
    let show = "SHOW CREATE TABLE d.`a``b`";
    shell.rows(&format!("{attach} {declare}"));
    assert_eq!(shell.rows(&format!("{attach} {show}")), shell.rows(&format!("{in_memory} {declare} {show}")));

    let folder = site.path("home/.local/share/thalweg/catalogs/c");
    let renamed = format!("CREATE CATALOG e WITH ('type' = 'thalweg', 'path' = '{}');", folder.display());
    shell.rows(&format!("{renamed} ALTER TABLE e.d.`a``b` RENAME TO u; DROP CATALOG e;"));
    assert_eq!(shell.rows(&format!("{attach} SHOW TABLES FROM d")), ["u"]);
    shell.refuses(&format!("{attach} DROP DATABASE d"), "has tables");
    shell.refuses(&format!("{attach} DROP DATABASE `default`"), "cannot be dropped");
    assert_eq!(shell.rows(&format!("{attach} DROP DATABASE d CASCADE; SHOW DATABASES")), ["default"]);
    assert_eq!(shell.rows("SHOW CATALOGS"), ["default_catalog"]);

    shell.refuses("CREATE CATALOG `../c` WITH ('type' = 'thalweg')", "1 to 64 letters");
    shell.refuses("CREATE CATALOG c WITH ('type' = 'thalweg', 'path' = 'hdfs:///c')", "a local directory");
    shell.refuses("CREATE CATALOG c WITH ('type' = 'thalweg', 'pth' = 'c')", "no option `pth`");
}

#[test]
fn a_script_with_its_own_tables_never_touches_a_lasting_one() {
    let site = site();
    let shell = shell(&site);
    create_t(&site);
    let before = fs::read(site.path(FILE)).unwrap();
    let own = files(&site, "own");
    let nightly = format!(
        "DROP TABLE IF EXISTS t; DROP VIEW IF EXISTS t; ALTER TABLE IF EXISTS t RENAME TO u;
         ALTER TABLE IF EXISTS t DROP PARTITION (p = 'a'); DROP DATABASE IF EXISTS `default` CASCADE;
         CREATE TABLE IF NOT EXISTS t (name STRING) {own}; INSERT OVERWRITE t VALUES ('old');
         CREATE OR REPLACE TABLE t {own} AS SELECT 'own' AS name; SELECT * FROM t; DROP TABLE t;"
    );
    for _ in 0..2 {
        assert_eq!(shell.rows(&nightly), ["own"]);
    }
    let own_catalog = "CREATE CATALOG thalweg WITH ('type' = 'generic_in_memory'); USE CATALOG thalweg;";
    assert_eq!(shell.rows(&format!("{own_catalog} CREATE TABLE x (a INT); SHOW TABLES")), ["x"]);
    shell.refuses("DROP TABLE t", "to change the lasting table `thalweg.default.t`");
    shell.refuses("ALTER TABLE t ADD x INT", "to change the lasting table");
    shell.refuses("SELECT * FROM default_catalog.default_database.t", "does not exist");

    site.write("drop.sql", "USE CATALOG thalweg; ALTER TABLE t RENAME TO u; SELECT * FROM u; DROP TABLE u;");
    site.stdout(&["info", "drop.sql"]);
    assert_eq!(fs::read(site.path(FILE)).unwrap(), before);
    assert_eq!(shell.rows("SELECT * FROM t"), ["1,a"]);
}

#[test]
fn use_of_a_lasting_database_does_not_make_ddl_last() {
    let site = site();
    let shell = shell(&site);
    shell.rows("CREATE DATABASE thalweg.sales; CREATE VIEW thalweg.sales.one AS SELECT 1 AS n;");
    assert_eq!(shell.rows("SHOW DATABASES"), ["default_database", "sales"]);
    assert_eq!(shell.rows("SELECT * FROM sales.one"), ["1"]);
    assert_eq!(shell.rows("USE sales; CREATE TABLE mine (a INT); SHOW TABLES"), ["mine", "one"]);
    shell.rows("CREATE DATABASE sales; DROP DATABASE sales CASCADE;");
    assert_eq!(shell.rows("SHOW TABLES FROM sales"), ["one"]);
}

#[test]
fn a_lasting_view_means_the_same_in_every_session() {
    let site = site();
    let shell = shell(&site);
    create_t(&site);
    shell.rows(
        "CREATE VIEW thalweg.`default`.v AS SELECT * FROM t; USE CATALOG thalweg; ALTER TABLE t ADD n AS 7;",
    );
    assert_eq!(shell.rows("CREATE VIEW t AS SELECT 'mine' AS x; SELECT * FROM v"), ["1,a"]);
    shell.refuses(
        "CREATE VIEW mine AS SELECT 1 AS n; CREATE VIEW thalweg.`default`.w AS SELECT * FROM mine",
        "ends with the session",
    );
}

#[test]
fn concurrent_processes_lose_no_change() {
    shell(&site()).assert_no_change_is_lost();
}

#[test]
fn a_file_that_cannot_be_read_is_never_overwritten() {
    let site = site();
    let shell = shell(&site);
    // What a process leaves that was killed while it wrote.
    site.write(&format!("{FILE}.next"), "{\"format\": 1, \"cata");
    site.write(FILE, include_str!("format_1.json"));
    assert_eq!(shell.rows("USE CATALOG thalweg; CREATE DATABASE d; SELECT * FROM v"), ["1"]);

    for (text, reason) in
        [("{\"format\": 4}", "a newer release wrote it in format 4"), ("{\"for", "is damaged")]
    {
        site.write(FILE, text);
        shell.refuses("CREATE DATABASE thalweg.e", reason);
        assert_eq!(fs::read_to_string(site.path(FILE)).unwrap(), text);
    }
}
