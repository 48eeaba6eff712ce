//! The type mapping between Thalweg and PostgreSQL.

use arrow::datatypes::{DataType, TimeUnit};
use thalweg_plan::sql_type::{Element, SqlType};
use tokio_postgres::types::{Kind, Type};

use crate::{
    driver::{DriverError, DriverResult, ErrorKind},
    schema::{Column, Mapped},
};

/// Days from the Unix epoch to PostgreSQL's epoch, 2000-01-01.
pub const EPOCH_DAYS: i32 = 10_957;
/// Microseconds from the Unix epoch to PostgreSQL's epoch.
pub const EPOCH_US: i64 = EPOCH_DAYS as i64 * 86_400_000_000;

/// The string types, which share one binary format.
const TEXT_TYPES: [&str; 4] = ["text", "varchar", "bpchar", "name"];

/// Returns the type in which single values are transferred, or `None` if there is no equivalent.
pub fn wire_type(data_type: &DataType) -> Option<Type> {
    Some(match data_type {
        DataType::Boolean => Type::BOOL,
        DataType::Int16 => Type::INT2,
        DataType::Int32 => Type::INT4,
        DataType::Int64 => Type::INT8,
        DataType::Float32 => Type::FLOAT4,
        DataType::Float64 => Type::FLOAT8,
        DataType::Decimal128(..) => Type::NUMERIC,
        DataType::Utf8 | DataType::Utf8View => Type::TEXT,
        DataType::Binary => Type::BYTEA,
        DataType::Date32 => Type::DATE,
        DataType::Time32(TimeUnit::Millisecond) | DataType::Time64(_) => Type::TIME,
        DataType::Timestamp(_, None) => Type::TIMESTAMP,
        DataType::Timestamp(_, Some(_)) => Type::TIMESTAMPTZ,
        _ => return None,
    })
}

/// Returns the name of the type in which values are transferred, also for lists.
pub fn wire_name(data_type: &DataType) -> DriverResult<String> {
    match (data_type, wire_type(data_type)) {
        (DataType::List(element), _) => Ok(format!("{}[]", wire_name(element.data_type())?)),
        (_, Some(wire)) => Ok(wire.name().to_owned()),
        (_, None) => Err(unsupported(data_type)),
    }
}

pub fn unsupported(data_type: &DataType) -> DriverError {
    DriverError::new(ErrorKind::Permanent, format!("PostgreSQL has no type for values of {data_type}"))
}

/// Returns a column's `type_name`: a built-in type's short name, or another type's quoted name and schema.
pub fn type_name(column: &Type) -> String {
    let quoted = |name: &str| format!("\"{}\"", name.replace('"', "\"\""));
    match column.kind() {
        Kind::Array(element) => format!("{}[]", type_name(element)),
        _ if column.schema() == "pg_catalog" => column.name().to_owned(),
        _ => format!("{}.{}", quoted(column.schema()), quoted(column.name())),
    }
}

/// Returns the type that reads all values of a column. `modifier` is its precision in PostgreSQL's encoding.
pub fn inferred(column: &Type, modifier: i32) -> SqlType {
    let digits = u8::try_from(modifier).unwrap_or(6);
    match *column {
        Type::BOOL => SqlType::Boolean,
        Type::INT2 => SqlType::SmallInt,
        Type::INT4 => SqlType::Int,
        Type::INT8 | Type::OID => SqlType::BigInt,
        Type::FLOAT4 => SqlType::Float,
        Type::FLOAT8 => SqlType::Double,
        Type::NUMERIC => decimal(modifier),
        Type::BYTEA => SqlType::Bytes,
        Type::DATE => SqlType::Date,
        Type::TIME => SqlType::Time(digits),
        Type::TIMESTAMP => SqlType::Timestamp(digits),
        Type::TIMESTAMPTZ => SqlType::TimestampLtz(digits),
        _ => match column.kind() {
            Kind::Array(element) => {
                SqlType::Array(Box::new(Element { sql_type: inferred(element, modifier), nullable: true }))
            }
            _ => SqlType::String,
        },
    }
}

/// A `numeric` without a precision, or with more digits than DECIMAL, has at most 18 decimals, as in Flink.
fn decimal(modifier: i32) -> SqlType {
    let Some(packed) = modifier.checked_sub(4).filter(|packed| *packed >= 0) else {
        return SqlType::Decimal(38, 18);
    };
    // The scale has 11 bits, and may be negative or above the precision.
    let (precision, scale) = (packed >> 16, ((packed & 0x7ff) ^ 1024) - 1024);
    let (whole, scale) = ((precision - scale).max(0), scale.max(0));
    match whole + scale {
        digits @ ..=38 => SqlType::Decimal(digits as u8, scale as u8),
        _ => SqlType::Decimal(38, scale.min(18) as u8),
    }
}

/// Returns the type that `CREATE TABLE` gives a declared column.
pub fn created(declared: &SqlType) -> Option<String> {
    Some(match *declared {
        SqlType::TinyInt => "int2".to_owned(),
        // PostgreSQL takes no greater length.
        SqlType::Char(length @ 1..=10_485_760) | SqlType::Varchar(length @ 1..=10_485_760) => {
            format!("varchar({length})")
        }
        SqlType::Decimal(precision, scale) => format!("numeric({precision}, {scale})"),
        SqlType::Array(ref element) => format!("{}[]", created(&element.sql_type)?),
        _ => wire_name(&declared.to_arrow()).ok()?,
    })
}

/// Returns whether a column whose inferred type is `inferred` can be read as `declared`.
pub fn can_read(declared: &DataType, inferred: &DataType) -> bool {
    use DataType::*;
    match (declared, inferred) {
        (Int32, Int16) | (Int64, Int16 | Int32) | (Float64, Float32) | (Utf8, Utf8View) => true,
        // These have values that the engine's types lack, such as `infinity`.
        (Utf8 | Utf8View, Decimal128(..) | Date32 | Time32(_) | Time64(_) | Timestamp(..) | List(_)) => true,
        (Decimal128(..), Decimal128(..) | Int16 | Int32 | Int64) => true,
        (Time32(_) | Time64(_), Time32(_) | Time64(_)) => true,
        (Timestamp(_, declared), Timestamp(_, inferred)) => declared.is_some() == inferred.is_some(),
        (List(declared), List(inferred)) => can_read(declared.data_type(), inferred.data_type()),
        _ => declared == inferred,
    }
}

/// Returns whether the column is no string, but is read and written in its text form, as `uuid` is.
pub fn has_text_form(Mapped { field, column, .. }: &Mapped) -> bool {
    let is_string = field.data_type().is_string() || column.inferred == Some(DataType::Utf8View);
    is_string && !TEXT_TYPES.contains(&column.type_name.as_str())
}

/// Returns the expression of a column's text as `psql` shows it.
pub fn text_form(Mapped { column, sql, .. }: &Mapped) -> String {
    // The cast would add `/32` to an address.
    if column.type_name == "inet" { format!("abbrev({sql})") } else { format!("{sql}::text") }
}

/// Returns the select list. The casts remove the padding of `char(n)`, and keep the binary format the same if
/// a column is altered.
pub fn select_list(columns: &[Mapped]) -> DriverResult<String> {
    let cast = |mapped: &Mapped| {
        let has_addresses = matches!(mapped.column.type_name.as_str(), "inet" | "inet[]");
        let value = if has_addresses { text_form(mapped) } else { mapped.sql.clone() };
        Ok(format!("{value}::{}", wire_name(mapped.field.data_type())?))
    };
    Ok(columns.iter().map(cast).collect::<DriverResult<Vec<_>>>()?.join(", "))
}

/// Returns the cast that a value of the wire type needs to be stored in the column or compared with it. The
/// cast has no length, because a cast to a length truncates.
pub fn cast_to(mapped: &Mapped) -> String {
    // Compared with `text`, a `char(n)` column could not use its index.
    let needs_cast =
        has_text_form(mapped) || mapped.field.data_type().is_nested() || mapped.column.type_name == "bpchar";
    if needs_cast { format!("::{}", qualified_type(&mapped.column)) } else { String::new() }
}

/// Returns the column's type for a cast. Without quotes, `bit` would mean `bit(1)`.
pub fn qualified_type(column: &Column) -> String {
    let name = &column.type_name;
    match name.strip_suffix("[]") {
        _ if name.starts_with('"') => name.clone(),
        Some(element) => format!("pg_catalog.\"{element}\"[]"),
        None => format!("pg_catalog.\"{name}\""),
    }
}

/// Returns the expression of parameter `number`, which holds the values of a column. PostgreSQL has no arrays
/// of arrays, so lists travel as text.
pub fn parameter(number: usize, data_type: &DataType) -> DriverResult<String> {
    cast_to_array(&format!("${number}"), data_type)
}

/// Casts a parameter or a literal that holds the values of a column.
pub fn cast_to_array(values: &str, data_type: &DataType) -> DriverResult<String> {
    let element = if data_type.is_nested() { "text".to_owned() } else { wire_name(data_type)? };
    Ok(format!("{values}::{element}[]"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_column_can_be_read_as_a_wider_type() {
        let reads = |declared: &str, column: Type| {
            can_read(&declared.parse::<SqlType>().unwrap().to_arrow(), &inferred(&column, -1).to_arrow())
        };
        assert!(reads("BIGINT", Type::INT4) && !reads("INT", Type::INT8));
        assert!(reads("DECIMAL(10, 2)", Type::INT8) && !reads("DOUBLE", Type::NUMERIC));
        assert!(reads("STRING", Type::UUID) && !reads("STRING", Type::INT4));
        assert!(reads("TIMESTAMP(3)", Type::TIMESTAMP) && !reads("TIMESTAMP(3)", Type::TIMESTAMPTZ));
        assert!(reads("ARRAY<BIGINT>", Type::INT4_ARRAY) && !reads("ARRAY<INT>", Type::INT4));
    }

    #[test]
    fn a_numeric_is_inferred_with_room_for_its_digits() {
        let of = |precision: i32, scale: i32| decimal((precision << 16 | scale & 0x7ff) + 4);
        assert_eq!([of(12, 2), of(2, -3)], [SqlType::Decimal(12, 2), SqlType::Decimal(5, 0)]);
        assert_eq!([of(3, 5), of(60, 4)], [SqlType::Decimal(5, 5), SqlType::Decimal(38, 4)]);
        assert_eq!([of(60, 30), decimal(-1)], [SqlType::Decimal(38, 18), SqlType::Decimal(38, 18)]);
    }
}
