//! Tests that pushed filters and lookups lose no row, whatever the collation, the precision and the time zone.

use thalweg_integration::mysql::{MySql, Product};

use super::{PRODUCTS, STREAMING, Session, numbers};

const TEXTS: &str = "'a', 'A', 'a ', 'á', 'ß', 'ss', '?', '', 'b'";
const TIMES: &str = "0, '2024-03-31 01:45:00.0009', '2024-03-31 03:15:00', '2024-10-27 01:59:00'";

/// A column's type, its values in the server, its declared type, and literals to compare it with.
type Case = (&'static str, &'static str, &'static str, &'static [&'static str]);

const CASES: &[Case] = &[
    ("varchar(5)", TEXTS, "STRING", &["'a'", "'a '"]),
    ("char(5)", TEXTS, "STRING", &["'a'", "'a '"]),
    ("varchar(5) COLLATE latin1_german2_ci", TEXTS, "STRING", &["'ß'", "'😀'"]),
    ("varchar(5) COLLATE utf8mb3_bin", TEXTS, "STRING", &["'á'", "'😀'"]),
    ("varchar(5) CHARACTER SET cp932", "_cp932 X'81e0', _cp932 X'8790'", "STRING", &["'≒'"]),
    ("enum('b','2','1','A')", "'b', '2', '1', 'A'", "STRING", &["'1'", "'a'"]),
    ("json", r#"'"a"', '1', '[]'"#, "STRING", &["'1'", "'[]'"]),
    ("varbinary(3)", "X'61', X'6100', X'ff'", "BYTES", &["X'61'"]),
    ("year", "0, 1990, 2005", "SMALLINT", &["5"]),
    ("bit(8)", "0, 49, 255", "SMALLINT", &["49"]),
    ("tinyint(1)", "0, 1, 2, -1", "BOOLEAN", &["TRUE"]),
    ("int unsigned", "0, 4294967295", "BIGINT", &["-1"]),
    ("decimal(9,4)", "1.4949, 1.495, 1.5049, 1.505", "DECIMAL(5, 2)", &["1.50"]),
    ("float", "0.1, 1.2345678, 0", "FLOAT", &["CAST(1.2345678 AS FLOAT)"]),
    (
        "date",
        "0, '0500-01-01', '2024-01-01', '9999-12-31'",
        "DATE",
        &["DATE '0001-01-01'", "DATE '9999-12-31'"],
    ),
    ("time(6)", "'00:00:01.0009', '00:00:01.001'", "TIME(3)", &["TIME '00:00:01'"]),
    ("datetime(6)", TIMES, "TIMESTAMP(3)", &["TIMESTAMP '2024-03-31 01:45:00'"]),
    (
        "timestamp(6) NULL",
        TIMES,
        "TIMESTAMP(3)",
        &[
            "TIMESTAMP '2024-03-31 02:30:00'",
            "TIMESTAMP '2024-10-27 02:30:00'",
            "TIMESTAMP '0001-01-01 00:00:00'",
        ],
    ),
    (
        "timestamp(6) NULL",
        TIMES,
        "TIMESTAMP_LTZ(3)",
        &["TO_TIMESTAMP_LTZ(1729989000000, 3)", "TO_TIMESTAMP_LTZ(-1000, 3)"],
    ),
];

/// Returns each numbered case on each product.
fn cases() -> impl Iterator<Item = (Product, (usize, &'static Case))> {
    PRODUCTS.into_iter().flat_map(|product| CASES.iter().enumerate().map(move |case| (product, case)))
}

/// Returns the statements that create a case's table, with an index where the type allows one.
fn create(name: &str, (stored, values, ..): Case) -> String {
    let index = if stored == "json" { "" } else { ", KEY (c)" };
    let rows = values.replace(", ", "), (");
    let mut setup = format!(
        "CREATE TABLE {name} (id INT AUTO_INCREMENT PRIMARY KEY, c {stored} {index});
         INSERT INTO {name} (c) VALUES ({rows}), (NULL);"
    );
    if stored.starts_with("timestamp") {
        // The server's clock shows 02:30, 02:45, 02:15 and 02:30.
        let repeated = ["00:30", "00:45", "01:15", "01:30"].map(|time| format!("('2024-10-27 {time}:00')"));
        setup += &format!("SET time_zone = '+00:00'; INSERT INTO {name} (c) VALUES {};", repeated.join(", "));
    }
    setup
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_pushed_filter_selects_the_rows_that_the_engine_would() {
    for (product, (number, case)) in cases() {
        let (name, (stored, _, declared, literals)) = (format!("filtered_{number}"), case);
        let mut session = Session::open(MySql::shared(product), &create(&name, *case)).await;
        session
            .declare(&name, &format!("id INT, c {declared}"), "useSSL=false&zeroDateTimeBehavior=ROUND")
            .await;
        let tests = literals
            .iter()
            .flat_map(|literal| ["=", "<>", "<", "<=", ">", ">="].map(|op| format!("c {op} {literal}")));
        let tests: Vec<String> = tests.collect();
        // In a select list, nothing is pushed down.
        let counts: Vec<String> =
            tests.iter().map(|test| format!("COUNT(CASE WHEN {test} THEN 1 END)")).collect();
        let expected = session.run(&format!("SELECT {} FROM t", counts.join(", "))).await;
        for (test, expected) in tests.iter().zip(expected.split(',')) {
            let found = session.run(&format!("SELECT id FROM t WHERE {test}")).await.lines().count();
            assert_eq!(found.to_string(), expected, "{product}: {test} on {stored}");
        }
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_lookup_finds_the_rows_that_a_join_would() {
    for (product, (number, case)) in cases() {
        let (name, (stored, _, declared, _)) = (format!("looked_up_{number}"), case);
        let mut session = Session::open(MySql::shared(product), &create(&name, *case)).await;
        let parameters = "useSSL=false&zeroDateTimeBehavior=ROUND";
        session.declare(&name, &format!("id INT, c {declared}"), parameters).await;
        session
            .declare_as("probes", &name, &format!("id INT, c {declared}, pt AS PROCTIME()"), parameters)
            .await;
        let expected =
            session.run("SELECT COUNT(*), SUM(p.id * t.id) FROM probes AS p JOIN t ON t.c = p.c").await;
        let lookup = "SELECT COUNT(*), SUM(p.id * t.id) FROM probes AS p JOIN t FOR SYSTEM_TIME AS OF p.pt ON t.c = p.c";
        assert_eq!(session.run(&format!("{STREAMING} {lookup}")).await, expected, "{product}: {stored}");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn filters_and_lookups_use_the_index() {
    let setup = format!(
        "CREATE TABLE indexed (id INT PRIMARY KEY, name VARCHAR(9) CHARACTER SET latin1, at TIMESTAMP NULL, KEY (name, id), KEY (at));
         INSERT INTO indexed SELECT n, CONCAT('é', n), FROM_UNIXTIME(1000000000 + n * 86400) FROM ({}) AS v;
         ANALYZE TABLE indexed",
        numbers(4)
    );
    for product in PRODUCTS {
        let mut session = Session::open(MySql::shared(product), &setup).await;
        // The server refuses a query for which it expects to read more rows than this.
        let limited = "sessionVariables=max_join_size=1000";
        session.declare("indexed", "", limited).await;
        session.fails("SELECT SUM(id) FROM t", &["MAX_JOIN_SIZE"]).await;
        session.reads("SELECT * FROM t WHERE name IN ('é5', '😀')", "5,é5,2001-09-14T01:46:40Z").await;
        session.reads("SELECT name FROM t WHERE `at` = TO_TIMESTAMP_LTZ(1000086400000, 3)", "é1").await;
        let lookup = "SELECT t.`at` FROM (SELECT *, PROCTIME() AS pt FROM (VALUES (5, 'é5'), (6, '😀')) AS v (id, name)) AS p
                      JOIN t FOR SYSTEM_TIME AS OF p.pt ON t.name = p.name AND t.id = p.id";
        session.reads(&format!("{STREAMING} {lookup}"), "2001-09-14T01:46:40Z").await;
    }
}
