//! The type mapping between Thalweg and MySQL.

use arrow::datatypes::{DECIMAL128_MAX_PRECISION, DataType, TimeUnit};
use thalweg_plan::sql_type::SqlType;

use super::logged_values::members;
use crate::schema::{Column, Mapped};

pub const DAY_US: i64 = 86_400_000_000;

/// Days from the day before 0001-01-01, where `chrono` begins to count, to 1970-01-01.
pub const EPOCH_DAYS: i32 = 719_163;

/// The type of a column in the database. Times have their number of fractional digits.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Type {
    /// With the bits that a signed integer needs to hold every value.
    Integer(u8),
    Year,
    Bit(u8),
    Decimal(u8, u8),
    Float,
    Double,
    Text,
    /// `ENUM` and `SET`.
    Enum,
    Json,
    /// MariaDB's `UUID`, `INET4` and `INET6`, which travel as text.
    Formatted,
    Binary,
    Geometry,
    Vector,
    Date,
    Time(u8),
    DateTime(u8),
    Timestamp(u8),
    Unknown,
}

impl Type {
    /// Parses a type as `SHOW COLUMNS` writes it, such as `decimal(10,2) unsigned`.
    pub fn of(column: &Column) -> Self {
        let mut words = column.type_name.split(['(', ',', ')', ' ']);
        let name = words.next().unwrap_or_default();
        let mut number = || words.next().and_then(|word| word.parse().ok()).unwrap_or(0);
        let integer = |bits: u8| Self::Integer(bits + u8::from(column.type_name.contains("unsigned")));
        match name {
            "tinyint" => integer(8),
            "smallint" => integer(16),
            "mediumint" => integer(24),
            "int" => integer(32),
            "bigint" => integer(64),
            "year" => Self::Year,
            "bit" => Self::Bit(number()),
            "decimal" => Self::Decimal(number(), number()),
            "float" => Self::Float,
            "double" => Self::Double,
            "char" | "varchar" | "tinytext" | "text" | "mediumtext" | "longtext" => Self::Text,
            "enum" | "set" => Self::Enum,
            "json" => Self::Json,
            "uuid" | "inet4" | "inet6" => Self::Formatted,
            "binary" | "varbinary" | "tinyblob" | "blob" | "mediumblob" | "longblob" => Self::Binary,
            "geometry" | "point" | "linestring" | "polygon" | "multipoint" | "multilinestring"
            | "multipolygon" | "geomcollection" | "geometrycollection" => Self::Geometry,
            "vector" => Self::Vector,
            "date" => Self::Date,
            "time" => Self::Time(number()),
            "datetime" => Self::DateTime(number()),
            "timestamp" => Self::Timestamp(number()),
            _ => Self::Unknown,
        }
    }

    /// Returns the type of a column that is not declared.
    pub fn inferred(self) -> SqlType {
        match self {
            Self::Bit(1) => SqlType::Boolean,
            Self::Bit(bits) => Self::Integer(bits + 1).inferred(),
            Self::Integer(..=8) => SqlType::TinyInt,
            Self::Integer(9..=16) | Self::Year => SqlType::SmallInt,
            Self::Integer(17..=32) => SqlType::Int,
            Self::Integer(33..=64) => SqlType::BigInt,
            Self::Integer(_) => SqlType::Decimal(20, 0),
            Self::Decimal(precision @ 1..=DECIMAL128_MAX_PRECISION, scale) => {
                SqlType::Decimal(precision, scale)
            }
            Self::Float => SqlType::Float,
            Self::Double => SqlType::Double,
            Self::Binary | Self::Geometry | Self::Vector => SqlType::Bytes,
            Self::Date => SqlType::Date,
            Self::Time(digits) => SqlType::Time(digits),
            Self::DateTime(digits) => SqlType::Timestamp(digits),
            Self::Timestamp(digits) => SqlType::TimestampLtz(digits),
            Self::Decimal(..) | Self::Text | Self::Enum | Self::Json | Self::Formatted | Self::Unknown => {
                SqlType::String
            }
        }
    }

    /// Returns whether the type can be read as `declared`. A number that does not fit fails when it is read.
    pub fn can_read(self, declared: &DataType) -> bool {
        match declared {
            DataType::Boolean => matches!(self, Self::Integer(_) | Self::Bit(_)),
            DataType::Int8 | DataType::Int16 | DataType::Int32 | DataType::Int64 => self.is_whole(),
            DataType::Decimal128(..) => self.is_whole() || matches!(self, Self::Decimal(..)),
            DataType::Float32 => self == Self::Float,
            DataType::Float64 => matches!(self, Self::Float | Self::Double),
            DataType::Utf8 | DataType::Utf8View => !matches!(self, Self::Bit(_) | Self::Vector),
            DataType::Binary => matches!(self, Self::Binary | Self::Geometry | Self::Vector | Self::Bit(_)),
            DataType::Date32 => self == Self::Date,
            DataType::Time32(_) | DataType::Time64(_) => matches!(self, Self::Time(_)),
            DataType::Timestamp(_, None) => matches!(self, Self::DateTime(_) | Self::Timestamp(_)),
            DataType::Timestamp(_, Some(_)) => matches!(self, Self::Timestamp(_)),
            _ => false,
        }
    }

    /// Returns whether the server stores values of `declared` in this type without giving them another meaning,
    /// as it does with a number in an `ENUM`, or with a time of day in a `DATE`.
    pub fn can_write(self, declared: &DataType) -> bool {
        match (self, declared) {
            (_, DataType::Decimal128(_, 1..)) if self.is_whole() => false,
            (Self::Text, DataType::Timestamp(_, Some(_))) => false,
            (Self::Text, _) | (Self::DateTime(_), DataType::Date32) => true,
            (Self::Decimal(..) | Self::Float | Self::Double, _) if declared.is_numeric() => true,
            _ => self.can_read(declared),
        }
    }

    fn is_whole(self) -> bool {
        matches!(self, Self::Integer(_) | Self::Year | Self::Bit(_))
    }

    /// Returns whether the type has the value `0000-00-00`.
    pub fn has_zero_date(self) -> bool {
        matches!(self, Self::Date | Self::DateTime(_) | Self::Timestamp(_))
    }

    /// Returns the microseconds between two successive values of a time.
    pub fn step_us(self) -> i64 {
        match self {
            Self::Date => DAY_US,
            Self::Time(digits) | Self::DateTime(digits) | Self::Timestamp(digits) => {
                10i64.pow(6u32.saturating_sub(digits.into()))
            }
            _ => 1,
        }
    }
}

/// Returns the type that `CREATE TABLE` gives a declared column. A key needs a length, and the lengths of a
/// row's `varchar` columns may add up to only 64 KB.
pub fn created(declared: &SqlType, is_key: bool) -> Option<String> {
    // The default collation would take keys that differ in case for equal.
    const COLLATION: &str = "CHARACTER SET utf8mb4 COLLATE utf8mb4_bin";
    Some(match *declared {
        SqlType::Boolean
        | SqlType::TinyInt
        | SqlType::SmallInt
        | SqlType::Int
        | SqlType::BigInt
        | SqlType::Float
        | SqlType::Double
        | SqlType::Decimal(..)
        | SqlType::Date => declared.to_string(),
        SqlType::Char(length) | SqlType::Varchar(length) if is_key || length <= 255 => {
            format!("varchar({length}) {COLLATION}")
        }
        SqlType::String if is_key => format!("varchar(255) {COLLATION}"),
        SqlType::Char(_) | SqlType::Varchar(_) | SqlType::String => format!("longtext {COLLATION}"),
        SqlType::Binary(length) | SqlType::Varbinary(length) if is_key => format!("varbinary({length})"),
        SqlType::Bytes if is_key => "varbinary(255)".to_owned(),
        SqlType::Binary(_) | SqlType::Varbinary(_) | SqlType::Bytes => "longblob".to_owned(),
        SqlType::Time(digits) => format!("time({})", digits.min(6)),
        SqlType::Timestamp(digits) => format!("datetime({})", digits.min(6)),
        SqlType::TimestampLtz(digits) => format!("timestamp({})", digits.min(6)),
        _ => return None,
    })
}

/// Returns whether `ALTER TABLE` keeps every value when it gives a column the type of `new`, in any `sql_mode`.
pub fn keeps_values(old: &Column, new: &Column) -> bool {
    let capacity = |column: &Column| {
        let mut words = column.type_name.split(['(', ')', ' ']);
        match words.next().unwrap_or_default() {
            "tinytext" | "tinyblob" => 255,
            "text" | "blob" => 65_535,
            "mediumtext" | "mediumblob" => 16_777_215,
            "longtext" | "longblob" => u32::MAX,
            _ => words.next().and_then(|length| length.parse().ok()).unwrap_or(0),
        }
    };
    let is = |column: &Column, name: &str| column.type_name.starts_with(name);
    match (Type::of(old), Type::of(new)) {
        _ if old.type_name == new.type_name => true,
        // A `char` drops spaces at the end, and a `binary` adds zeros.
        (Type::Text, Type::Text) | (Type::Binary, Type::Binary) => {
            capacity(new) >= capacity(old) && !is(new, "binary") && (is(old, "char") || !is(new, "char"))
        }
        // The text of a `set` has its members in the order of the type.
        (Type::Enum, Type::Enum) if is(old, "set") => {
            let mut kept = members(&new.type_name).into_iter();
            is(new, "set") && members(&old.type_name).iter().all(|member| kept.any(|it| it == *member))
        }
        (Type::Enum, Type::Enum) => {
            let kept = members(&new.type_name);
            members(&old.type_name).iter().all(|member| kept.contains(member))
        }
        (Type::Enum, Type::Text) => capacity(new) as usize >= old.type_name.len().min(255),
        (Type::Integer(old), Type::Integer(new)) => new >= old,
        (Type::Decimal(old, old_scale), Type::Decimal(new, new_scale)) => {
            SqlType::Decimal(new, new_scale).holds(&SqlType::Decimal(old, old_scale))
        }
        (old, new) => old.inferred() != new.inferred() && new.inferred().holds(&old.inferred()),
    }
}

/// Returns the SQL expression that reads a column as its declared type.
pub fn selected(mapped: &Mapped) -> String {
    let name = &mapped.sql;
    match (Type::of(&mapped.column), mapped.field.data_type()) {
        (Type::Text | Type::Enum | Type::Json | Type::Formatted | Type::Binary, _)
        | (_, DataType::Binary) => name.clone(),
        (Type::Geometry, _) => format!("ST_AsText({name})"),
        // The server prints only six digits of a `FLOAT`.
        (Type::Float, DataType::Utf8 | DataType::Utf8View) => format!("CAST({name} + 0e0 AS CHAR)"),
        (_, DataType::Utf8 | DataType::Utf8View) => format!("CAST({name} AS CHAR)"),
        // Compared with a `YEAR`, the number 5 would mean 2005.
        (Type::Bit(_) | Type::Year, _) => format!("CAST({name} AS UNSIGNED)"),
        // The session's clock shows an hour twice when daylight saving time ends.
        (_, DataType::Timestamp(_, Some(_))) => format!("CAST(UNIX_TIMESTAMP({name}) * 1000000 AS SIGNED)"),
        _ => name.clone(),
    }
}

/// Converts a time to microseconds, rounding down.
pub fn to_micros(time: i64, unit: TimeUnit) -> i64 {
    match unit {
        TimeUnit::Second => time.saturating_mul(1_000_000),
        TimeUnit::Millisecond => time.saturating_mul(1_000),
        TimeUnit::Microsecond => time,
        TimeUnit::Nanosecond => time.div_euclid(1_000),
    }
}

/// Converts microseconds to another unit, rounding down. Returns `None` on overflow.
pub fn from_micros(micros: i64, unit: TimeUnit) -> Option<i64> {
    match unit {
        TimeUnit::Second => Some(micros.div_euclid(1_000_000)),
        TimeUnit::Millisecond => Some(micros.div_euclid(1_000)),
        TimeUnit::Microsecond => Some(micros),
        TimeUnit::Nanosecond => micros.checked_mul(1_000),
    }
}

/// Returns the column `c` with a type in the database and a declared type.
#[cfg(test)]
pub fn mapped(type_name: &str, declared: &str) -> Mapped {
    let declared = declared.parse::<SqlType>().unwrap().to_arrow();
    let column = Column { name: "c".to_owned(), type_name: type_name.to_owned(), ..Column::default() };
    Mapped { field: arrow::datatypes::Field::new("c", declared, true).into(), column, sql: "c".to_owned() }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_inferred_type_holds_every_value_and_can_be_written_back() {
        for (type_name, expected) in [
            ("tinyint", "TINYINT"),
            ("tinyint(3) unsigned", "SMALLINT"),
            ("mediumint unsigned", "INT"),
            ("int(10) unsigned zerofill", "BIGINT"),
            ("bigint unsigned", "DECIMAL(20, 0)"),
            ("bit(1)", "BOOLEAN"),
            ("bit(8)", "SMALLINT"),
            ("bit(64)", "DECIMAL(20, 0)"),
            ("decimal(38,4)", "DECIMAL(38, 4)"),
            ("decimal(39,4)", "STRING"),
            ("enum('unsigned','3')", "STRING"),
            ("datetime(6) /* mariadb-5.3 */", "TIMESTAMP(6)"),
            ("timestamp", "TIMESTAMP_LTZ(0)"),
            ("point", "BYTES"),
        ] {
            let mapped = mapped(type_name, expected);
            let (stored, declared) = (Type::of(&mapped.column), mapped.field.data_type());
            assert_eq!(&stored.inferred().to_arrow(), declared, "{type_name}");
            assert!(stored.can_read(declared) && stored.can_write(declared), "{type_name}");
        }
    }
}
