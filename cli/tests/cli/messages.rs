//! Tests that the messages about files and queries name the cause and a remedy that works.

use std::{
    io::{self, Write as _},
    net::{Shutdown, TcpListener},
};

use crate::site::Site;

/// Runs statements, and returns the result as CSV and what was written to stderr.
pub fn sql(site: &Site, script: &str) -> (String, String) {
    site.write("script.sql", script);
    let run = site.run(&["sql", "-D", "fs.hdfs.retry-timeout=2 s", "--output", "csv", "-f", "script.sql"]);
    (run.stdout, run.stderr)
}

fn read_csv(content: &str, columns: &str, options: &str) -> (String, String) {
    let site = Site::new();
    site.write("people.csv", content);
    let table =
        format!("WITH ('connector' = 'filesystem', 'path' = '$SITE/people.csv', 'format' = 'csv' {options})");
    sql(&site, &format!("CREATE TABLE people {columns} {table}; SELECT * FROM people;"))
}

#[track_caller]
pub fn assert_says(output: &str, parts: &[&str]) {
    let mut rest = output;
    for part in parts {
        rest = rest.split_once(part).unwrap_or_else(|| panic!("no `{part}` at its place in:\n{output}")).1;
    }
}

#[test]
fn an_old_name_node_is_not_called_an_outage() {
    let name_node = TcpListener::bind("127.0.0.1:0").unwrap();
    let query = format!("TABLE 'hdfs://{}/a.csv'", name_node.local_addr().unwrap());
    std::thread::spawn(move || {
        for socket in name_node.incoming() {
            let mut socket = socket.unwrap();
            // The call id and the status of a refusal before version 9 of Hadoop RPC.
            _ = socket.peek(&mut [0]);
            _ = socket.write_all(&[0xff; 8]);
            _ = socket.shutdown(Shutdown::Write);
            std::thread::spawn(move || io::copy(&mut socket, &mut io::sink()));
        }
    });
    assert_says(&sql(&Site::new(), &query).1, &["too old", "Hadoop 2.7"]);
}

#[test]
fn a_forgotten_header_option_is_named() {
    let remedy = "set `csv.header` to `true`";
    let (_, error) = read_csv("ID,First Name\n1,Ann\n", "(id INT, first_name STRING)", "");
    assert_says(&error, &["[ERROR]", "people.csv`, line 1: the first line is a header", remedy]);
    let (_, error) = read_csv("nr,vorname\n1,Ann\n", "(id INT, name STRING)", "");
    assert_says(&error, &["'nr' is not a value of INT", "if this line is a header", remedy]);
    let (rows, warning) = read_csv("id,name\n1,Ann\n", "(id STRING, name STRING)", "");
    assert_eq!(rows, "id,name\nid,name\n1,Ann\n");
    assert_says(&warning, &["WARN", "the first line is a header", remedy]);
    let (_, error) = read_csv("1,Ann\nx,Bo\n", "(id INT, name STRING)", "");
    assert!(error.contains("line 2") && !error.contains("header"), "{error}");
}

#[test]
fn a_postal_code_behind_the_sample_is_refused() {
    let file = format!("id,zip\n{}0,01067\n", "1234567890,20095\n".repeat(200_000));
    let (_, error) = read_csv(&file, "", ", 'csv.header' = 'true'");
    assert_says(&error, &["line 200002: column `zip`: '01067'", "inferred from the first rows"]);
}

#[test]
fn excels_separator_line_is_neither_header_nor_row() {
    let (file, header) = ("\u{feff}sep=;\r\nname;id\r\nAnn;1\r\n", ", 'csv.header' = 'true'");
    let (_, error) = read_csv(file, "(id INT, name STRING)", header);
    assert_says(&error, &["line 1: the file says that `;` separates", "set `csv.field-delimiter` to `;`"]);
    let options = format!("{header}, 'csv.field-delimiter' = ';'");
    assert_eq!(read_csv(file, "(id INT, name STRING)", &options).0, "id,name\n1,Ann\n");
    assert_eq!(read_csv(file, "", &options).0, "name,id\nAnn,1\n");
    assert_eq!(read_csv("sep=,\n1,Ann\n", "(id INT, name STRING)", "").0, "id,name\n1,Ann\n");
}

#[test]
fn a_null_in_a_not_null_column_names_the_parquet_file() {
    let table = "WITH ('connector' = 'filesystem', 'path' = '$SITE/t', 'format' = 'parquet')";
    let script = format!(
        "CREATE TABLE loose (n INT) {table}; INSERT INTO loose VALUES (1), (CAST(NULL AS INT));
         CREATE TABLE tight (n INT NOT NULL) {table}; SELECT * FROM tight;"
    );
    let (_, error) = sql(&Site::new(), &script);
    assert_says(
        &error,
        &["/t/part-", ".parquet`, row 2: column `n` is NOT NULL", "declare it without NOT NULL"],
    );
}

#[test]
fn a_measure_that_changes_the_meaning_of_quantifiers_gets_a_warning() {
    let matches = |setting: &str, measure: &str| {
        let query = format!(
            "{setting} SELECT n FROM (VALUES (1), (2), (3)) t (n) MATCH_RECOGNIZE (ORDER BY n \
             MEASURES B.n AS n{measure} AFTER MATCH SKIP PAST LAST ROW PATTERN (A+ B) DEFINE A AS n > 0);"
        );
        let (rows, messages) = sql(&Site::new(), &query);
        (rows, messages.matches("gets the standard's quantifiers").count())
    };
    let (numbered, flink) =
        (", MATCH_NUMBER() AS m", "SET 'table.exec.match-recognize.quantifiers' = 'FLINK';");
    assert_eq!(matches("", ""), ("n\n".to_owned(), 0));
    assert_eq!(matches("", numbered), ("n\n3\n".to_owned(), 1));
    assert_eq!(matches(flink, numbered), ("n\n".to_owned(), 0));
}

#[test]
fn surprising_rules_of_flinks_patterns_get_warnings() {
    let warnings = ["matches can overlap", "never takes a row", "never leaves a row"];
    let skip = "AFTER MATCH SKIP TO NEXT ROW";
    for (skip, pattern, expected) in [
        ("", "(A B)", [true, false, false]),
        (skip, "(A B?)", [false, true, false]),
        (skip, "(A+ B) DEFINE A AS A.n <= 5, B AS B.n >= 5", [false, false, true]),
        (skip, "(A+ B) DEFINE A AS A.n < 5, B AS n > 500", [false; 3]),
        (skip, "(A+ B) DEFINE A AS A.n < -1, B AS n > 2", [false; 3]),
        (skip, "(A B+ C) DEFINE B AS B.n < A.n, C AS C.n >= A.n", [false; 3]),
    ] {
        let query = format!(
            "SELECT * FROM (VALUES 1) t (n) MATCH_RECOGNIZE (ORDER BY n MEASURES A.n AS n {skip} PATTERN {pattern});"
        );
        let (_, messages) = sql(&Site::new(), &query);
        assert_eq!(warnings.map(|warning| messages.contains(warning)), expected, "{messages}");
    }
}

#[test]
fn an_outer_aggregate_that_stays_in_its_subquery_gets_a_warning() {
    let (_, messages) = sql(&Site::new(), "SELECT n, (SELECT SUM(t.n)) FROM (VALUES 1, 2) t (n);");
    assert_says(&messages, &["to aggregate the outer rows, add `GROUP BY`"]);
}

#[test]
fn training_tells_its_outcome_and_whether_it_has_converged() {
    let train = |options: &str| {
        let script = format!(
            "CREATE MODEL `a``b` WITH ('algorithm' = 'logistic-regression', 'label' = 'y'{options}) \
             AS SELECT * FROM (VALUES (1, FALSE), (2, TRUE), (3, FALSE), (9, TRUE), (4, NULL)) t (x, y);"
        );
        sql(&Site::new(), &script).1
    };
    let finished = train("");
    assert_says(
        &finished,
        &["[INFO] Trained the model `a``b`: rows 4, skipped-rows 1, rounds ", ", loss 0."],
    );
    assert!(!finished.contains("WARN") && !finished.contains("Wrote"), "{finished}");
    assert_says(
        &train(", 'max-iterations' = '1'"),
        &["[WARNING]", "not converged", "raise `max-iterations`"],
    );
}
