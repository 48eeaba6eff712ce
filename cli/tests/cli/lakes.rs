//! Tests Iceberg and Delta tables on a local disk, whose metadata is edited as other engines would write it.

use std::fs;

use serde_json::{Value, json};

use crate::site::{Site, wait_until};

const LAKE: &str =
    "CREATE CATALOG l WITH ('type' = 'iceberg', 'catalog-type' = 'hadoop', 'warehouse' = '$SITE/lake');
    CREATE DATABASE IF NOT EXISTS l.d; USE l.d;";
const ICEBERG: &str = "'connector' = 'iceberg', 'catalog-type' = 'hadoop', 'warehouse' = '$SITE/lake',
    'catalog-database' = 'd', 'catalog-table' = 't'";
const DELTA: &str = "'connector' = 'delta', 'path' = '$SITE/t'";
const FIRST_VERSION: &str = "t/_delta_log/00000000000000000000.json";
const RUN: [&str; 5] = ["sql", "-o", "csv", "-f", "script.sql"];

/// Returns the rows of the script's only query, joined by `|`.
fn sql(site: &Site, script: &str) -> String {
    site.write("script.sql", script);
    Vec::from_iter(site.stdout(&RUN).lines().skip(1)).join("|")
}

fn assert_refused(site: &Site, script: &str, words: &str) {
    site.write("script.sql", script);
    let run = site.run(&RUN);
    assert!(run.code == 1 && run.stderr.contains(words), "{}", run.stderr);
}

fn warns(site: &Site, script: &str, words: &str) -> bool {
    site.write("script.sql", script);
    let run = site.run(&RUN);
    assert_eq!(run.code, 0, "{}", run.stderr);
    run.stderr.contains(words)
}

fn replace(site: &Site, file: &str, old: &str, new: &str) {
    let text = fs::read_to_string(site.path(file)).unwrap();
    assert!(text.contains(old), "{text}");
    site.write(file, &text.replace(old, new));
}

#[test]
fn a_serializable_update_fails_only_if_a_new_row_matches_its_filter() {
    for (added, code, expected) in [(1, 1, "1|1"), (5, 0, "2|5")] {
        let site = Site::new();
        let create = "CREATE TABLE t (v INT) WITH ('write.update.isolation-level' = 'serializable')";
        sql(&site, &format!("{LAKE} {create}; INSERT INTO t VALUES (1)"));
        // A commit waits while another engine has such a file.
        let pending = "lake/d/t/metadata/00000000-0000-4000-8000-000000000000.metadata.json";
        site.write(pending, "");
        site.write("update.sql", &format!("{LAKE} UPDATE t SET v = 2 WHERE v = 1"));
        let update = site.start("update", &["sql", "-f", "update.sql"]);
        let files = || fs::read_dir(site.path("lake/d/t/data")).unwrap().count();
        wait_until("the update's files", files, |files| *files > 1);
        update.signal(libc::SIGSTOP);
        fs::remove_file(site.path(pending)).unwrap();
        sql(&site, &format!("{LAKE} INSERT INTO t VALUES ({added})"));
        update.signal(libc::SIGCONT);
        let (ended, output) = update.wait();
        assert_eq!((ended, output.contains("isolation-level")), (Some(code), code == 1), "{output}");
        assert_eq!(sql(&site, &format!("{LAKE} SELECT v FROM t ORDER BY v")), expected);
    }
}

#[test]
fn a_row_may_have_none_of_its_old_fields() {
    let site = Site::new();
    sql(&site, &format!("{LAKE} CREATE TABLE t (i INT, o ROW<x INT>); INSERT INTO t SELECT 1, ROW(5)"));
    let file = "lake/d/t/metadata/v2.metadata.json";
    let mut metadata: Value = fs::read_to_string(site.path(file)).unwrap().parse().unwrap();
    metadata["schemas"][0]["fields"][1]["type"]["fields"] =
        json!([{"id": 4, "name": "y", "required": false, "type": "string"}]);
    site.write(file, &metadata.to_string());
    assert_eq!(sql(&site, &format!("{LAKE} SELECT i, o.y FROM t WHERE o IS NOT NULL")), "1,");
}

#[test]
fn delete_files_in_a_copy_on_write_table_are_warned_of() {
    let site = Site::new();
    let table = "CREATE TABLE t (i INT) WITH ('write.delete.mode' = 'copy-on-write')";
    let update = format!("{LAKE} {table}; INSERT INTO t VALUES (1), (2); UPDATE t SET i = i + 1");
    assert!(!warns(&site, &update, "writes delete files"));
    assert!(warns(&site, &format!("{LAKE} DELETE FROM t WHERE i = 2"), "writes delete files"));
}

#[test]
fn a_uuid_equals_its_text() {
    let site = Site::new();
    sql(&site, &format!("{LAKE} CREATE TABLE t (i INT, u BYTES, s STRING)"));
    replace(&site, "lake/d/t/metadata/v1.metadata.json", "\"binary\"", "\"uuid\"");
    let text = "'00112233-4455-6677-8899-aabbccddeeff'";
    let bytes = text.replace('-', "");
    let script = format!(
        "{LAKE} INSERT INTO t VALUES (1, x{bytes}, {text});
         SELECT i FROM t WHERE u = {text} AND s = u AND u IN ('other', {text})"
    );
    assert_eq!(sql(&site, &script), "1");
    let legacy = "SET 'execution.runtime-mode' = 'streaming'; SET 'table.exec.legacy-plan' = 'true';";
    assert!(!sql(&site, &format!("{LAKE} {legacy} EXPLAIN SELECT s = u FROM t")).contains("uuid_bytes"));
}

#[test]
fn the_options_of_flink_are_accepted() {
    let site = Site::new();
    let script = LAKE.replace("'type'", "'hadoop-conf-dir' = '$SITE/hadoop', 'type'")
        + "CREATE TABLE t (id INT PRIMARY KEY NOT ENFORCED, v STRING); INSERT INTO t VALUES (1, 'old');
           INSERT INTO t /*+ OPTIONS('upsert-enabled' = 'true') */ VALUES (1, 'new'); SELECT v FROM t";
    site.write("hadoop/core-site.xml", "<configuration/>");
    assert_eq!(sql(&site, &script), "new");
    let other = "<configuration><property name='dfs.ha.namenodes.other' value='a,b'/></configuration>";
    site.write("hadoop/hdfs-site.xml", other);
    assert_refused(&site, &script, "HADOOP_CONF_DIR");
}

#[test]
fn a_file_of_another_size_is_named() {
    let site = Site::new();
    sql(&site, &format!("{LAKE} CREATE TABLE t AS SELECT 1 AS i"));
    let file = fs::read_dir(site.path("lake/d/t/data")).unwrap().next().unwrap().unwrap();
    fs::write(file.path(), "PAR1").unwrap();
    assert_refused(&site, &format!("{LAKE} SELECT * FROM t"), "has 4 bytes, but the table lists it with");
}

#[test]
fn a_delta_table_with_a_change_feed_takes_appends() {
    let site = Site::new();
    let table = format!("CREATE TABLE t (i INT) WITH ({DELTA});");
    sql(&site, &format!("{table} INSERT INTO t VALUES (1)"));
    let properties = r#""configuration":{"delta.enableChangeDataFeed":"true","delta.appendOnly":"TRUE"}"#;
    replace(&site, FIRST_VERSION, r#""configuration":{}"#, properties);
    replace(&site, FIRST_VERSION, r#""minWriterVersion":2"#, r#""minWriterVersion":4"#);
    assert_eq!(sql(&site, &format!("{table} INSERT INTO t VALUES (2); SELECT i FROM t ORDER BY i")), "1|2");
    assert_refused(&site, &format!("{table} INSERT OVERWRITE t VALUES (3)"), "`delta.appendOnly`");
}

#[test]
fn an_overwrite_replaces_the_delta_partition_of_the_empty_string() {
    let site = Site::new();
    let table = format!("CREATE TABLE t (i INT, p STRING) PARTITIONED BY (p) WITH ({DELTA});");
    sql(&site, &format!("{table} INSERT INTO t VALUES (1, ''), (2, 'a')"));
    replace(&site, FIRST_VERSION, r#""p":null"#, r#""p":"""#);
    let script = format!("{table} INSERT OVERWRITE t SELECT * FROM t; SELECT i FROM t ORDER BY i");
    assert_eq!(sql(&site, &script), "1|2");
}

#[test]
fn an_overwrite_does_not_erase_a_column_that_the_data_has_gained() {
    let catalog = "CREATE CATALOG c WITH ('type' = 'thalweg', 'path' = '$SITE/catalog'); USE CATALOG c;";
    let parquet = "'connector' = 'filesystem', 'path' = '$SITE/t', 'format' = 'parquet'";
    for (options, folder) in [(DELTA, "t"), (parquet, "t"), (ICEBERG, "lake/d/t")] {
        let site = Site::new();
        sql(&site, &format!("CREATE TABLE a (i INT) WITH ({options}); INSERT INTO a VALUES (1)"));
        sql(&site, &format!("{catalog} CREATE TABLE t WITH ({options})"));
        fs::remove_dir_all(site.path(folder)).unwrap();
        let wider = format!("CREATE TABLE a (i INT, note STRING) WITH ({options});");
        sql(&site, &format!("{wider} INSERT INTO a VALUES (2, 'paid')"));
        for (query, is_partial) in [("TABLE t", true), ("SELECT i FROM t", false)] {
            assert_eq!(
                warns(&site, &format!("{catalog} {query}"), "`note`, which `*` leaves out"),
                is_partial
            );
        }
        let rewrite = "INSERT OVERWRITE t SELECT * FROM t; SELECT * FROM t";
        assert_refused(&site, &format!("{catalog} {rewrite}"), "has the column `note`");
        assert_eq!(sql(&site, &format!("{catalog} ALTER TABLE t ADD note STRING; {rewrite}")), "2,paid");
    }
}

#[test]
fn an_overwrite_fails_only_in_a_partition_where_it_erases_a_value() {
    let catalog = "CREATE CATALOG c WITH ('type' = 'thalweg', 'path' = '$SITE/catalog'); USE CATALOG c;";
    let orc =
        "'connector' = 'filesystem', 'path' = '$SITE/t', 'format' = 'orc', 'scan.inferred-columns' = 'true'";
    for options in [DELTA, ICEBERG, orc] {
        let site = Site::new();
        let rest = format!("PARTITIONED BY (p) WITH ({options});");
        let wide = format!("CREATE TABLE a (i INT, note STRING, p INT) {rest}");
        sql(&site, &format!("{wide} INSERT INTO a VALUES (1, 'x', 1), (2, NULL, 2), (9, 'y', NULL)"));
        sql(&site, &format!("{catalog} CREATE TABLE t (i INT, p INT) {rest}"));
        let overwrite = |query: &str| format!("{catalog} INSERT OVERWRITE t {query}");
        sql(&site, &overwrite("SELECT i + 1, p + 1 FROM t WHERE p > 0"));
        sql(&site, &overwrite("PARTITION (p = 3) SELECT i + 1 FROM t WHERE p = 3"));
        for query in [
            "SELECT * FROM t WHERE i = 1",
            "SELECT * FROM t WHERE i = 9",
            "PARTITION (p = 1) SELECT i FROM t",
        ] {
            assert_refused(&site, &overwrite(query), "erases its values");
        }
        let all = format!("{wide} SELECT i, COALESCE(note, '-') FROM a ORDER BY i");
        assert_eq!(sql(&site, &all), "1,x|2,-|4,-|9,y");
    }
}

#[test]
fn an_overwrite_that_is_checked_for_erased_values_keeps_its_order() {
    let site = Site::new();
    let wide = format!("CREATE TABLE a (i INT, note STRING) WITH ({DELTA});");
    sql(&site, &format!("{wide} INSERT INTO a VALUES (3, NULL), (1, NULL), (4, NULL), (2, NULL)"));
    let narrow = format!("CREATE TABLE t (i INT) WITH ({DELTA}); INSERT OVERWRITE t");
    for (query, rows) in [("* FROM t ORDER BY i", "1|2|3|4"), ("i + 1 FROM t ORDER BY -i LIMIT 3", "5|4|3")] {
        sql(&site, &format!("{narrow} SELECT {query}"));
        assert_eq!(sql(&site, &format!("{wide} SELECT i FROM a")), rows);
    }
}

#[test]
fn a_lasting_table_of_files_may_declare_some_columns() {
    let catalog = "CREATE CATALOG c WITH ('type' = 'thalweg', 'path' = '$SITE/catalog'); USE CATALOG c;";
    for format in ["parquet", "orc", "avro"] {
        let site = Site::new();
        let rest = format!(
            "PARTITIONED BY (p) WITH ('connector' = 'filesystem', 'path' = '$SITE/t', 'format' = '{format}');"
        );
        let wide =
            format!("CREATE TABLE a (i INT, note STRING, p INT) {rest} INSERT INTO a VALUES (1, 'x', 1);");
        let fill = |p: u32| format!("INSERT OVERWRITE t PARTITION (p = {p}) SELECT i FROM t WHERE p = 1");
        sql(&site, &format!("{wide} {catalog} CREATE TABLE t (i INT, p INT) {rest} {}", fill(2)));
        assert!(warns(&site, &format!("{catalog} {}", fill(1)), "erases its values"));
        let of_session = format!("{wide} CREATE TABLE t (i INT, p INT) {rest} {}", fill(1));
        assert!(warns(&site, &of_session, "erases its values"));
        sql(&site, &wide);
        let dropped =
            format!("{catalog} ALTER TABLE t ADD note STRING; ALTER TABLE t DROP note; {}", fill(1));
        assert!(!warns(&site, &dropped, "`note`"));
    }
}

#[test]
fn only_a_fixed_version_of_a_delta_table_resumes_exactly() {
    let site = Site::new();
    sql(&site, &format!("CREATE TABLE t (i INT) WITH ({DELTA}); INSERT INTO t VALUES (1)"));
    for (option, words) in [("", "resumes by file"), (", 'versionAsOf' = '0'", "resumes exactly")] {
        let plan = sql(&site, &format!("CREATE TABLE t WITH ({DELTA}{option}); EXPLAIN SELECT * FROM t"));
        assert!(plan.contains(words), "{plan}");
    }
}

#[test]
fn a_scan_reads_the_appends_between_two_tags() {
    let site = Site::new();
    let inserts = [0, 1, 2, 3].map(|i| format!("INSERT INTO t VALUES ({i});")).concat();
    sql(&site, &format!("{LAKE} CREATE TABLE t (i INT); {inserts}"));
    let file = "lake/d/t/metadata/v5.metadata.json";
    let mut metadata: Value = fs::read_to_string(site.path(file)).unwrap().parse().unwrap();
    for (tag, index) in [("a", 0), ("c", 2)] {
        let id = metadata["snapshots"][index]["snapshot-id"].clone();
        metadata["refs"][tag] = json!({"type": "tag", "snapshot-id": id});
    }
    site.write(file, &metadata.to_string());
    let query = |hint: &str| format!("{LAKE} SELECT i FROM t /*+ OPTIONS({hint}) */ ORDER BY i");
    assert_eq!(sql(&site, &query("'start-tag' = 'a', 'end-tag' = 'c'")), "1|2");
    assert_eq!(sql(&site, &query("'start-tag' = 'c'")), "3");
    assert_eq!(sql(&site, &query("'end-tag' = 'a'")), "0");
    assert_refused(&site, &query("'start-tag' = 'c', 'end-tag' = 'a'"), "no ancestor");
    let delete = format!("CREATE TABLE t WITH ({ICEBERG}, 'start-tag' = 'a'); DELETE FROM t WHERE i = 0");
    assert_refused(&site, &delete, "only for reading");
}

#[test]
fn a_hint_sets_the_compression() {
    let site = Site::new();
    let insert = |hint: &str| {
        format!(
            "{LAKE} CREATE TABLE IF NOT EXISTS t (s STRING);
             INSERT INTO t /*+ OPTIONS({hint}) */ SELECT REPEAT('a', 50000)"
        )
    };
    sql(&site, &insert("'compression-codec' = 'uncompressed'"));
    let file = fs::read_dir(site.path("lake/d/t/data")).unwrap().next().unwrap().unwrap();
    assert!(file.metadata().unwrap().len() > 50_000);
    assert_refused(&site, &insert("'compression-level' = '99'"), "no such compression level");
}

#[test]
fn a_table_with_some_columns_fills_one_partition_from_another() {
    let script = format!(
        "CREATE TABLE a (i INT, note STRING, p INT) PARTITIONED BY (p) WITH ({ICEBERG});
         INSERT INTO a VALUES (1, 'paid', 1); CREATE TABLE b (i INT, p INT) PARTITIONED BY (p) WITH ({ICEBERG});
         INSERT OVERWRITE b SELECT i, 2 FROM b; SELECT * FROM a ORDER BY p"
    );
    assert_eq!(sql(&Site::new(), &script), "1,paid,1|1,,2");
}

#[test]
fn the_first_insert_stores_the_properties_among_the_options() {
    let site = Site::new();
    let name = "history.expire.min-snapshots-to-keep";
    sql(&site, &format!("CREATE TABLE t (i INT) WITH ({ICEBERG}, '{name}' = '7'); INSERT INTO t VALUES (1)"));
    let metadata = fs::read_to_string(site.path("lake/d/t/metadata/v2.metadata.json")).unwrap();
    assert_eq!(metadata.parse::<Value>().unwrap()["properties"][name], "7");
}

#[test]
fn a_catalog_takes_flinks_options() {
    let site = Site::new();
    let catalog = |more: &str| {
        format!(
            "CREATE CATALOG l WITH ('type' = 'iceberg', 'warehouse' = '$SITE/lake', 'base-namespace' = 'x.y',
             'catalog-impl' = 'org.apache.iceberg.hadoop.HadoopCatalog', 'table-default.a' = '1',
             'table-default.b' = '1', 'table-override.c' = '1', {more}); USE CATALOG l;"
        )
    };
    let script = "CREATE TABLE t (i INT) WITH ('b' = '2', 'c' = '2');
        INSERT INTO t /*+ OPTIONS('branch' = 'main', 'sink.parallelism' = '2') */ VALUES (1)";
    sql(&site, &(catalog("'hadoop.io.file.buffer.size' = '4096'") + script));
    let metadata = fs::read_to_string(site.path("lake/x/y/default/t/metadata/v2.metadata.json")).unwrap();
    let metadata: Value = metadata.parse().unwrap();
    for (name, value) in [("a", "1"), ("b", "2"), ("c", "1")] {
        assert_eq!(metadata["properties"][name], value);
    }
    assert_refused(&site, &catalog("'hadoop.fs.defaultFS' = 'file:///other'"), "HADOOP_CONF_DIR");
    assert_refused(&site, &catalog("'catalog-type' = 'hadoop'"), "set only `catalog-type`");
    let in_database = catalog("'jdbc.user' = 'alice'").replace("hadoop.HadoopCatalog", "jdbc.JdbcCatalog");
    assert_refused(&site, &in_database, "JdbcCatalog` is not supported");
}

#[test]
fn a_table_has_its_own_idle_timeout() {
    let site = Site::new();
    site.write("a/rows", "2024-01-01 10:00:00\n2024-01-01 12:00:00\n");
    site.write("b/rows", "2024-01-01 09:00:00\n");
    let table = |name: &str, idle_ms: u32| {
        format!(
            "CREATE TABLE {name} (ts TIMESTAMP(3), WATERMARK FOR ts AS ts) WITH ('connector' = 'filesystem',
             'path' = '$SITE/{name}', 'format' = 'csv', 'source.monitor-interval' = '100 ms',
             'scan.watermark.idle-timeout' = '{idle_ms} ms');"
        )
    };
    let query = "CREATE VIEW s AS SELECT ts FROM a UNION ALL SELECT ts FROM b;
        SELECT window_start, COUNT(*) FROM TABLE(TUMBLE(TABLE s, DESCRIPTOR(ts), INTERVAL '1' HOUR))
        GROUP BY window_start, window_end;";
    site.write("script.sql", &format!("{}{}{query}", table("a", 0), table("b", 50)));
    site.start("job", &RUN).wait_for_output("2024-01-01 10:00");
}

#[test]
fn spark_sql_inserts_a_dynamic_key_at_its_own_position() {
    let warehouse = tempfile::tempdir().unwrap();
    let script =
        format!(
"CREATE CATALOG l WITH ('type' = 'iceberg', 'catalog-type' = 'hadoop', 'warehouse' = 'file://{}');
         USE CATALOG l; SET 'table.sql-dialect' = 'spark';
         CREATE TABLE t (a INT, b INT) USING iceberg PARTITIONED BY (a);
         INSERT INTO t PARTITION (a) VALUES (1, 2); SELECT * FROM t", warehouse.path().display());
    let rows = Site::new().stdout(&["sql", "-o", "csv", "-e", &script]);
    assert!(rows.ends_with("a,b\n1,2\n"), "{rows}");
}
