//! Tests that each type is read and written with its extreme values, or refused with advice.

use thalweg_integration::{
    jdbc::Database as _,
    mysql::{MySql, Product},
};

use super::{PRODUCTS, Session};

/// A type, a value in the server's SQL, the inferred type, and the value as Thalweg shows it.
const TYPES: &[(&str, &str, &str, &str)] = &[
    ("tinyint", "-128", "TINYINT", "-128"),
    ("tinyint unsigned", "255", "SMALLINT", "255"),
    ("tinyint(1)", "1", "BOOLEAN", "true"),
    ("smallint unsigned", "65535", "INT", "65535"),
    ("mediumint", "-8388608", "INT", "-8388608"),
    ("int unsigned zerofill", "4294967295", "BIGINT", "4294967295"),
    ("bigint", "-9223372036854775808", "BIGINT", "-9223372036854775808"),
    ("bigint unsigned", "18446744073709551615", "DECIMAL(20, 0)", "18446744073709551615"),
    (
        "decimal(38,30)",
        "-0.000000000000000000000000000001",
        "DECIMAL(38, 30)",
        "-0.000000000000000000000000000001",
    ),
    (
        "decimal(65,2)",
        "123456789012345678901234567890123456789012.50",
        "STRING",
        "123456789012345678901234567890123456789012.50",
    ),
    ("float", "3.4028234663852886e38", "FLOAT", "3.4028235e38"),
    ("float", "1.2345678", "FLOAT", "1.2345678"),
    ("double", "4.9e-324", "DOUBLE", "5e-324"),
    ("double", "0.30000000000000004e0", "DOUBLE", "0.30000000000000004"),
    ("bit(1)", "1", "BOOLEAN", "true"),
    ("bit(9)", "257", "SMALLINT", "257"),
    ("bit(64)", "18446744073709551615", "DECIMAL(20, 0)", "18446744073709551615"),
    ("year", "2155", "SMALLINT", "2155"),
    ("date", "'0001-01-01'", "DATE", "0001-01-01"),
    ("time(6)", "'23:59:59.999999'", "TIME(6)", "23:59:59.999999"),
    ("datetime(6)", "'9999-12-31 23:59:59.999999'", "TIMESTAMP(6)", "9999-12-31T23:59:59.999999"),
    // No such time exists in the server's zone.
    ("datetime(3)", "'2024-03-31 02:30:00.5'", "TIMESTAMP(3)", "2024-03-31T02:30:00.500"),
    ("timestamp(6) NULL", "'2024-07-01 02:00:00.000001'", "TIMESTAMP_LTZ(6)", "2024-07-01T00:00:00.000001Z"),
    ("char(5)", "'ab  '", "STRING", "ab"),
    ("varchar(9)", r"'😀''\\ '", "STRING", r"😀'\ "),
    ("varchar(5) CHARACTER SET latin1", "'€é'", "STRING", "€é"),
    ("text CHARACTER SET utf8mb3", "'日本'", "STRING", "日本"),
    ("varchar(5) CHARACTER SET utf16", "'😀'", "STRING", "😀"),
    ("enum('2','1','😀')", "'1'", "STRING", "1"),
    ("enum('2','1','😀')", "'😀'", "STRING", "😀"),
    ("set('x','y''s')", "'y''s,x'", "STRING", "x,y's"),
    ("json", r#"'{"a": ["😀", null]}'"#, "STRING", r#"{"a": ["😀", null]}"#),
    ("binary(3)", "X'ff'", "BYTES", "ff0000"),
    ("longblob", "X'00275cc3f027'", "BYTES", "00275cc3f027"),
    ("point", "POINT(1, 2)", "BYTES", "000000000101000000000000000000f03f0000000000000040"),
];

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn every_type_is_inferred_read_and_written_back_unchanged() {
    for product in PRODUCTS {
        let own: &[_] = match product {
            Product::MySql => &[("vector(1)", "STRING_TO_VECTOR('[1]')", "BYTES", "0000803f")],
            Product::MariaDb => &[
                (
                    "uuid",
                    "'123e4567-e89b-12d3-a456-426655440000'",
                    "STRING",
                    "123e4567-e89b-12d3-a456-426655440000",
                ),
                ("inet6", "'::1'", "STRING", "::1"),
            ],
        };
        let types = [TYPES, own].concat();
        let list = |item: &dyn Fn(usize) -> String| (0..types.len()).map(item).collect::<Vec<_>>().join(", ");
        let setup = format!(
            "CREATE TABLE all_types (id INT PRIMARY KEY, {}); CREATE TABLE all_copied LIKE all_types;
             INSERT INTO all_types VALUES (1, {}); INSERT INTO all_types (id) VALUES (2)",
            list(&|column| format!("c{column} {}", types[column].0)),
            list(&|column| types[column].1.to_owned()),
        );
        let mut session = Session::open(MySql::shared(product), &setup).await;
        session.declare("all_types", "", "").await;
        let described = session.run("DESCRIBE t").await;
        for (line, (column, (_, _, inferred, _))) in described.lines().skip(1).zip(types.iter().enumerate()) {
            assert!(
                line.starts_with(&format!("c{column},{inferred},")),
                "{product}: {line} is no {inferred}"
            );
        }
        let values: Vec<&str> = types.iter().map(|(.., shown)| *shown).collect();
        let expected = format!("1,{}\n2{}", values.join(","), ",NULL".repeat(types.len()));
        session.reads("SELECT * FROM t ORDER BY id", &expected).await;

        session.declare_as("copied", "all_copied", "", "").await;
        let is_same = list(&|column| format!("HEX(a.c{column}) <=> HEX(b.c{column})")).replace(", ", " AND ");
        let same_rows =
            format!("SELECT COUNT(*) FROM all_types a JOIN all_copied b USING (id) WHERE {is_same}");
        // The overwrite goes through a staging table.
        for verb in ["INTO", "OVERWRITE"] {
            session.run(&format!("INSERT {verb} copied SELECT * FROM t")).await;
            session.stores(&same_rows, "2").await;
            session.reads("SELECT * FROM copied ORDER BY id", &expected).await;
        }
        // A row's id is made of all its columns.
        session.run("DELETE FROM copied WHERE id = 1").await;
        session.stores("SELECT id FROM all_copied", "2").await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_value_that_its_declared_type_lacks_is_an_error_and_can_be_read_as_a_string() {
    let cases = [
        ("big", "BIGINT", "18446744073709551615", "does not fit BIGINT"),
        ("wide", "DECIMAL(38, 0)", "1000000000000000000000000000000000000000", "does not fit DECIMAL(38, 0)"),
        ("late", "TIME", "838:59:59", "no time of day"),
        ("early", "TIME", "-00:00:01", "no time of day"),
        ("partial", "DATE", "2024-00-15", "no valid date"),
        ("invalid", "TIMESTAMP(3)", "2024-02-30 00:00:00", "no valid date"),
        ("distant", "TIMESTAMP(9)", "9999-01-01 00:00:00", "does not fit TIMESTAMP(9)"),
    ];
    let values = cases.map(|(_, _, value, _)| format!("'{value}'")).join(", ");
    let setup = format!(
        "CREATE TABLE odd_values (id INT PRIMARY KEY, big BIGINT UNSIGNED, wide DECIMAL(50, 0), late TIME,
           early TIME, partial DATE, invalid DATETIME, distant DATETIME, raw BLOB, place GEOMETRY, two TINYINT(1));
         INSERT INTO odd_values VALUES (7, {values}, X'ff', POINT(1, 2), 2)"
    );
    for product in PRODUCTS {
        let mut session = Session::open(MySql::shared(product), &setup).await;
        for (name, declared, value, why) in cases {
            session.declare("odd_values", &format!("id INT, `{name}` {declared}"), "").await;
            session
                .fails("SELECT * FROM t", &["`odd_values`", &format!("`{name}`"), "id = 7", why, "STRING"])
                .await;
            session.declare("odd_values", &format!("`{name}` STRING"), "").await;
            session.reads("SELECT * FROM t", value).await;
        }
        session.declare("odd_values", "`raw` STRING, place STRING, two BOOLEAN", "").await;
        session.fails("SELECT `raw` FROM t", &["`raw`", "row 1", "not UTF-8", "BYTES"]).await;
        session.reads("SELECT place, two FROM t WHERE two", "POINT(1 2),true").await;
        session.declare("odd_values", "", "").await;
        session.fails("SELECT two FROM t", &["`two`", "tinyInt1isBit=false"]).await;
        session.declare("odd_values", "", "tinyInt1isBit=false").await;
        session.reads("SELECT two FROM t", "2").await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn zero_dates_follow_the_url() {
    let setup = "CREATE TABLE zeros (d DATE NOT NULL, dt DATETIME, ts TIMESTAMP NULL); INSERT INTO zeros VALUES (0, 0, 0)";
    for product in PRODUCTS {
        let mut session = Session::open(MySql::shared(product), setup).await;
        let default = if product == Product::MySql { "" } else { "zeroDateTimeBehavior=EXCEPTION" };
        session.declare("zeros", "", default).await;
        for column in ["d", "dt", "ts"] {
            let advice = "zeroDateTimeBehavior=CONVERT_TO_NULL";
            session.fails(&format!("SELECT {column} FROM t"), &[&format!("`{column}`"), advice]).await;
        }
        let as_null = if product == Product::MariaDb { "" } else { "zeroDateTimeBehavior=convertToNull" };
        session.declare("zeros", "", as_null).await;
        session
            .reads("SELECT * FROM t WHERE d IS NULL AND dt IS NULL AND ts IS NULL", "NULL,NULL,NULL")
            .await;
        session.declare("zeros", "", "zeroDateTimeBehavior=ROUND").await;
        session.reads("SELECT * FROM t", "0001-01-01,0001-01-01T00:00:00,0001-01-01T00:00:00Z").await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn instants_stay_apart_when_the_clock_is_set_back_and_local_times_are_the_servers() {
    let setup =
        "CREATE TABLE zones (at TIMESTAMP(3) NOT NULL DEFAULT '2000-01-01' PRIMARY KEY, wall TIMESTAMP NULL,
                   added DATETIME DEFAULT CURRENT_TIMESTAMP)";
    // Berlin's clocks show 02:30 at both instants.
    let rows = "SELECT TO_TIMESTAMP_LTZ(ms, 3), TIMESTAMP '2024-07-01 12:00:00'
                FROM (VALUES (1729989000000), (1729992600000)) AS v (ms)";
    for product in PRODUCTS {
        let mut session = Session::open(MySql::shared(product), setup).await;
        session
            .declare("zones", "`at` TIMESTAMP_LTZ(3), wall TIMESTAMP(0), PRIMARY KEY (`at`) NOT ENFORCED", "")
            .await;
        for verb in ["INTO", "INTO", "OVERWRITE"] {
            session.run(&format!("INSERT {verb} t {rows}")).await;
            let stored = "SELECT UNIX_TIMESTAMP(at), wall, ABS(TIMESTAMPDIFF(MINUTE, added, NOW())) < 30 FROM zones ORDER BY 1";
            session
                .stores(stored, "1729989000.000,2024-07-01 12:00:00,1\n1729992600.000,2024-07-01 12:00:00,1")
                .await;
        }
        let both = "2024-10-27T00:30:00Z,2024-07-01T12:00:00\n2024-10-27T01:30:00Z,2024-07-01T12:00:00";
        session.reads("SELECT * FROM t ORDER BY `at`", both).await;
        session.run("DELETE FROM t WHERE `at` = TO_TIMESTAMP_LTZ(1729989000000, 3)").await;
        session.stores("SELECT UNIX_TIMESTAMP(at) FROM zones", "1729992600.000").await;
        session
            .declare("zones", "wall TIMESTAMP(0)", "serverTimezone=UTC&forceConnectionTimeZoneToSession=true")
            .await;
        session.reads("SELECT * FROM t", "2024-07-01T10:00:00").await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_column_that_was_altered_after_its_declaration_is_named() {
    for product in PRODUCTS {
        let setup = "CREATE TABLE altered (a INT, b INT, c INT); INSERT INTO altered VALUES (1, 2, 3)";
        let mut session = Session::open(MySql::shared(product), setup).await;
        session.declare("altered", "", "").await;
        let change = "ALTER TABLE altered DROP a, MODIFY b VARCHAR(5), ADD d INT FIRST";
        session.server.sql(change).await.unwrap();
        session.fails("SELECT a FROM t", &["`altered`", "`a`"]).await;
        session.fails("SELECT b FROM t", &["`b`", "varchar(5)", "INT"]).await;
        session.reads("SELECT c FROM t", "3").await;
    }
}
