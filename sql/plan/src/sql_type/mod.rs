//! Flink's SQL data types.
//!
//! `parse` reads a type from tokens, and `arrow` maps it to and from Arrow. `Display` prints Flink's
//! canonical spelling, which parses back to the same type.

mod arrow;
mod parse;
mod limits;
mod widening;
pub mod result_types;

use std::fmt;

pub use self::{
    arrow::{UnsupportedType, columns, schema},
    parse::{InvalidType, TYPE_DEPTH_MAX, next_type, split_shift_right},
};

/// A Flink SQL data type. Top-level nullability is stored separately.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub enum SqlType {
    /// The type of a bare `NULL`.
    Null,
    Boolean,
    Char(u32),
    Varchar(u32),
    /// `STRING`, a `VARCHAR` of the maximum length.
    String,
    Binary(u32),
    Varbinary(u32),
    /// `BYTES`, a `VARBINARY` of the maximum length.
    Bytes,
    TinyInt,
    SmallInt,
    Int,
    BigInt,
    Float,
    Double,
    /// `DECIMAL(precision, scale)`, with at most 38 digits.
    Decimal(u8, u8),
    Date,
    /// `TIME(precision)`: a time of day.
    Time(u8),
    /// `TIMESTAMP(precision)`: a date and time without a time zone.
    Timestamp(u8),
    /// `TIMESTAMP_LTZ(precision)`: an instant, displayed in the session time zone.
    TimestampLtz(u8),
    Interval(IntervalKind),
    Array(Box<Element>),
    /// A map with its key type and value type.
    Map(Box<Element>, Box<Element>),
    Row(Vec<RowField>),
}

/// A type nested in an array, map or row, with its nullability.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub struct Element {
    pub sql_type: SqlType,
    pub nullable: bool,
}

/// One field of a `ROW`.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub struct RowField {
    pub name: String,
    pub element: Element,
}

/// The two families of intervals.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum IntervalKind {
    /// `INTERVAL YEAR TO MONTH`
    YearMonth,
    /// `INTERVAL DAY TO SECOND(3)`
    DaySecond,
}

impl fmt::Display for SqlType {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            SqlType::Null => f.write_str("NULL"),
            SqlType::Boolean => f.write_str("BOOLEAN"),
            SqlType::Char(length) => write!(f, "CHAR({length})"),
            SqlType::Varchar(length) => write!(f, "VARCHAR({length})"),
            SqlType::String => f.write_str("STRING"),
            SqlType::Binary(length) => write!(f, "BINARY({length})"),
            SqlType::Varbinary(length) => write!(f, "VARBINARY({length})"),
            SqlType::Bytes => f.write_str("BYTES"),
            SqlType::TinyInt => f.write_str("TINYINT"),
            SqlType::SmallInt => f.write_str("SMALLINT"),
            SqlType::Int => f.write_str("INT"),
            SqlType::BigInt => f.write_str("BIGINT"),
            SqlType::Float => f.write_str("FLOAT"),
            SqlType::Double => f.write_str("DOUBLE"),
            SqlType::Decimal(precision, scale) => write!(f, "DECIMAL({precision}, {scale})"),
            SqlType::Date => f.write_str("DATE"),
            SqlType::Time(precision) => write!(f, "TIME({precision})"),
            SqlType::Timestamp(precision) => write!(f, "TIMESTAMP({precision})"),
            SqlType::TimestampLtz(precision) => write!(f, "TIMESTAMP_LTZ({precision})"),
            SqlType::Interval(IntervalKind::YearMonth) => f.write_str("INTERVAL YEAR TO MONTH"),
            SqlType::Interval(IntervalKind::DaySecond) => f.write_str("INTERVAL DAY TO SECOND(3)"),
            SqlType::Array(element) => write!(f, "ARRAY<{element}>"),
            SqlType::Map(key, value) => write!(f, "MAP<{key}, {value}>"),
            SqlType::Row(fields) => write_row(f, fields),
        }
    }
}

fn write_row(f: &mut fmt::Formatter<'_>, fields: &[RowField]) -> fmt::Result {
    f.write_str("ROW<")?;
    for (position, RowField { name, element }) in fields.iter().enumerate() {
        let separator = if position == 0 { "" } else { ", " };
        write!(f, "{separator}`{}` {element}", name.replace('`', "``"))?;
    }
    f.write_str(">")
}

impl fmt::Display for Element {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let suffix = if self.nullable { "" } else { " NOT NULL" };
        write!(f, "{}{suffix}", self.sql_type)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Types in their canonical spelling.
    const CANONICAL: &[&str] = &[
        "BOOLEAN",
        "CHAR(3)",
        "VARCHAR(20)",
        "STRING",
        "BINARY(4)",
        "VARBINARY(8)",
        "BYTES",
        "TINYINT",
        "SMALLINT",
        "INT",
        "BIGINT",
        "FLOAT",
        "DOUBLE",
        "DECIMAL(12, 2)",
        "DATE",
        "TIME(0)",
        "TIMESTAMP(3)",
        "TIMESTAMP_LTZ(9)",
        "INTERVAL YEAR TO MONTH",
        "INTERVAL DAY TO SECOND(3)",
        "ARRAY<ARRAY<INT NOT NULL>>",
        "MAP<STRING, MAP<INT, BIGINT>>",
        "ROW<`a` INT NOT NULL, `b c` ROW<`d` ARRAY<STRING>>>",
    ];

    #[test]
    fn types_print_as_flink_writes_them() {
        for text in CANONICAL {
            assert_eq!(text.parse::<SqlType>().unwrap().to_string(), *text);
        }
    }

    #[test]
    fn other_spellings_and_defaults_are_understood() {
        for (text, expected) in [
            ("decimal", "DECIMAL(10, 0)"),
            ("NUMERIC(5)", "DECIMAL(5, 0)"),
            ("DEC(5,1)", "DECIMAL(5, 1)"),
            ("INTEGER", "INT"),
            ("CHAR", "CHAR(1)"),
            ("VARCHAR", "STRING"),
            ("VARBINARY", "BYTES"),
            ("CHARACTER VARYING(2)", "VARCHAR(2)"),
            ("MULTISET<DATE>", "MAP<DATE, INT NOT NULL>"),
            ("VARCHAR(2147483647)", "STRING"),
            ("DOUBLE PRECISION", "DOUBLE"),
            ("TIME", "TIME(0)"),
            ("TIME(3) WITHOUT TIME ZONE", "TIME(3)"),
            ("timestamp", "TIMESTAMP(6)"),
            ("TIMESTAMP(3) WITHOUT TIME ZONE", "TIMESTAMP(3)"),
            ("TIMESTAMP(3) WITH LOCAL TIME ZONE", "TIMESTAMP_LTZ(3)"),
            ("TIMESTAMP_LTZ", "TIMESTAMP_LTZ(6)"),
            ("INTERVAL HOUR", "INTERVAL DAY TO SECOND(3)"),
            ("INTERVAL YEAR(4)", "INTERVAL YEAR TO MONTH"),
            ("ROW(a INT, b STRING 'with a comment')", "ROW<`a` INT, `b` STRING>"),
            ("INT ARRAY", "ARRAY<INT>"),
        ] {
            assert_eq!(text.parse::<SqlType>().unwrap().to_string(), expected, "{text}");
        }
    }

    #[test]
    fn invalid_types_are_rejected() {
        for text in ["", "STRNG", "DECIMAL(39, 0)", "DECIMAL(5, 6)", "TIMESTAMP(10)", "INT INT", "ARRAY<INT"]
        {
            assert!(text.parse::<SqlType>().is_err(), "{text}");
        }
        let error = "STRNG".parse::<SqlType>().unwrap_err().to_string();
        assert!(error.contains("did you mean `STRING`"), "{error}");
    }

    #[test]
    fn types_round_trip_through_arrow() {
        for text in CANONICAL {
            let sql_type: SqlType = text.parse().unwrap();
            let back = SqlType::from_arrow(&sql_type.to_arrow()).unwrap();
            assert_eq!(back.to_arrow(), sql_type.to_arrow(), "{text}");
        }
    }
}
