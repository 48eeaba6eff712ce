//! Seed inputs for the logs of MySQL, PostgreSQL and YARN.

use mysql_common::constants::ColumnType::{self, *};

use super::Inputs;

/// A column's type as MySQL shows it and as its binlog has it, then two bytes of metadata and a value.
pub const MYSQL_COLUMNS: [(&str, ColumnType, &[u8]); 19] = [
    ("mediumint", MYSQL_TYPE_INT24, b"\0\0\xff\xff\xff"),
    ("bigint unsigned", MYSQL_TYPE_LONGLONG, b"\0\0\x01\0\0\0\0\0\0\x80"),
    ("double", MYSQL_TYPE_DOUBLE, b"\x08\0\0\0\0\0\0\0\xf0\x3f"),
    ("year", MYSQL_TYPE_YEAR, b"\0\0\x7c"),
    ("bit(9)", MYSQL_TYPE_BIT, b"\x01\x01\x01\x02"),
    ("decimal(5,2)", MYSQL_TYPE_NEWDECIMAL, b"\x05\x02\x80\x7b\x2d"),
    ("varchar(9)", MYSQL_TYPE_VARCHAR, b"\x09\0\x02a\xe9"),
    ("enum('a','b')", MYSQL_TYPE_ENUM, b"\xf7\x01\x02"),
    ("set('a','b')", MYSQL_TYPE_SET, b"\xf8\x01\x03"),
    ("binary(4)", MYSQL_TYPE_STRING, b"\xfe\x04\x01a"),
    ("inet6", MYSQL_TYPE_STRING, b"\xfe\x10\x04\x20\x01\0\x01"),
    ("blob", MYSQL_TYPE_BLOB, b"\x02\0\x01\0a"),
    ("date", MYSQL_TYPE_NEWDATE, b"\0\0\x22\xd0\x0f"),
    ("time(2)", MYSQL_TYPE_TIME2, b"\x02\0\x80\x31\x05\x07"),
    ("datetime(3)", MYSQL_TYPE_DATETIME2, b"\x03\0\x99\xb2\x44\x31\x05\0\x0a"),
    ("timestamp(6)", MYSQL_TYPE_TIMESTAMP2, b"\x06\0\x65\x93\x7d\x25\0\0\x01"),
    // `{"a": [true, "b"]}`, a decimal, and a date.
    (
        "json",
        MYSQL_TYPE_JSON,
        b"\x04\0\x19\0\0\0\0\x01\0\x18\0\x0b\0\x01\0\x02\x0c\0a\x02\0\x0c\0\x04\x01\0\x0c\x0a\0\x01b",
    ),
    ("json", MYSQL_TYPE_JSON, b"\x04\0\x08\0\0\0\x0f\xf6\x05\x05\x02\x80\x7b\x2d"),
    ("json", MYSQL_TYPE_JSON, b"\x04\0\x0b\0\0\0\x0f\x0a\x08\0\0\0\0\0\x44\xb2\x19"),
];

/// Returns values that each follow their position in [`MYSQL_COLUMNS`], statements, and sets of GTIDs.
pub fn mysql_seeds() -> Inputs {
    let texts = [
        "ALTER TABLE `shop`.t ADD d DECIMAL(5, 2) AFTER a, ADD COLUMN IF NOT EXISTS e INT UNSIGNED FIRST",
        "alter online table t add (d time(0), e enum('x,y'), index (d)), drop b, add primary key (c)",
        "ALTER TABLE t MODIFY b SERIAL AS (1), CHANGE c x CHAR(1) NOT NULL, RENAME COLUMN x TO y",
        "SET STATEMENT x = 1 FOR ALTER IGNORE TABLE t CONVERT TO CHARACTER SET utf8mb4",
        "ALTER TABLE u EXCHANGE PARTITION p WITH TABLE t",
        "CREATE OR REPLACE TABLE t LIKE u",
        "RENAME TABLE t TO u",
        "DROP DATABASE IF EXISTS shop",
        "INSERT INTO mysql.u VALUES (1)",
        "3e11fa47-71ca-11e1-9e33-c80aa9429562:1-3:7:night:2",
        "0-1-17,1-2-5",
    ];
    let values = (0..).zip(MYSQL_COLUMNS).map(|(position, (.., value))| [&[position], value].concat());
    values.chain(texts.map(Vec::from)).collect()
}

/// Returns messages of `pgoutput`.
pub fn postgres_seeds() -> Inputs {
    let values = [
        "-12.345",
        "NaN",
        r"\x00ff",
        "0044-03-15 BC",
        "23:59:59.5",
        "2024-01-02 03:04:05.678+05:30",
        r#"[0:2]={1,"2\"",NULL}"#,
    ];
    let update = |text: &str| {
        [&b"U\0\0\0\x01O\0\x02nuN\0\x01t"[..], &(text.len() as u32).to_be_bytes(), text.as_bytes()].concat()
    };
    let others: [&[u8]; 4] = [
        b"B\0\0\0\0\0\0\0\x01\0\0\0\0\0\0\0\x02\0\0\0\x03",
        b"C\0\0\0\0\0\0\0\0\x01\0\0\0\0\0\0\0\x02",
        b"R\0\0\0\x01public\0t\0f\0\x01\x01id\0\0\0\0\x17\xff\xff\xff\xff",
        b"T\0\0\0\x01\0\0\0\0\x01",
    ];
    values.map(update).into_iter().chain(others.map(Vec::from)).collect()
}

/// Returns TFiles that Hadoop has written.
pub fn yarn_seeds() -> Inputs {
    vec![
        include_bytes!("../../../../deploy/yarn/testdata/none.tfile").to_vec(),
        include_bytes!("../../../../deploy/yarn/testdata/gz.tfile").to_vec(),
    ]
}
