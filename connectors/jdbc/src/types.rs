//! The type mapping between Thalweg and PostgreSQL.

use arrow::datatypes::{DataType, TimeUnit};
use thalweg_connector_core::error::{Error, Result};
use thalweg_graph::table::TableDescriptor;
use thalweg_plan::sql_type::{self, SqlType};
use tokio_postgres::types::{Kind, Type};

/// Days from the Unix epoch to PostgreSQL's epoch, 2000-01-01.
pub const EPOCH_DAYS: i32 = 10_957;
/// Microseconds from the Unix epoch to PostgreSQL's epoch.
pub const EPOCH_US: i64 = EPOCH_DAYS as i64 * 86_400_000_000;

/// Returns the PostgreSQL type in which values are transferred, or `None` if there is no equivalent. The
/// server casts between it and the column's actual type.
pub fn wire_type(data_type: &DataType) -> Option<String> {
    let name = match data_type {
        DataType::Boolean => "bool",
        DataType::Int16 => "int2",
        DataType::Int32 => "int4",
        DataType::Int64 => "int8",
        DataType::Float32 => "float4",
        DataType::Float64 => "float8",
        // Binary `numeric` uses base-10000 digits, and decoding those would gain nothing over text.
        DataType::Decimal128(..) => "text",
        DataType::Utf8 | DataType::Utf8View => "text",
        DataType::Binary => "bytea",
        DataType::Date32 => "date",
        DataType::Time32(TimeUnit::Millisecond) | DataType::Time64(_) => "time",
        DataType::Timestamp(_, None) => "timestamp",
        DataType::Timestamp(_, Some(_)) => "timestamptz",
        DataType::List(element) => return Some(format!("{}[]", wire_type(element.data_type())?)),
        _ => return None,
    };
    Some(name.to_owned())
}

/// Checks that each column's type has a PostgreSQL equivalent.
pub fn check(table: &TableDescriptor) -> Result<()> {
    for column in &table.columns {
        let schema = sql_type::schema(std::slice::from_ref(column));
        let schema = schema.map_err(|error| Error::Invalid(error.message))?;
        let data_type = schema.field(0).data_type();
        if wire_type(data_type).is_none() {
            let advice = match data_type {
                DataType::Int8 => "SMALLINT",
                _ => "STRING to read its text form",
            };
            return Err(Error::Unsupported(format!(
                "column `{}` of table {} is {}, which PostgreSQL does not have: declare it {advice}",
                column.name, table.path, column.data_type
            )));
        }
    }
    Ok(())
}

/// Returns whether a PostgreSQL column can be read as `data_type`.
pub fn can_read(data_type: &DataType, column: &Type) -> bool {
    match data_type {
        DataType::Boolean => *column == Type::BOOL,
        DataType::Int16 => *column == Type::INT2,
        DataType::Int32 => [Type::INT2, Type::INT4].contains(column),
        DataType::Int64 => [Type::INT2, Type::INT4, Type::INT8, Type::OID].contains(column),
        DataType::Float32 => *column == Type::FLOAT4,
        DataType::Float64 => [Type::FLOAT4, Type::FLOAT8].contains(column),
        DataType::Decimal128(..) => [Type::NUMERIC, Type::INT2, Type::INT4, Type::INT8].contains(column),
        DataType::Utf8 | DataType::Utf8View => is_text(column) || is_written_as_text(column),
        DataType::Binary => *column == Type::BYTEA,
        DataType::Date32 => *column == Type::DATE,
        DataType::Time32(_) | DataType::Time64(_) => *column == Type::TIME,
        DataType::Timestamp(_, None) => *column == Type::TIMESTAMP,
        DataType::Timestamp(_, Some(_)) => *column == Type::TIMESTAMPTZ,
        DataType::List(element) => match column.kind() {
            Kind::Array(column) => can_read(element.data_type(), column),
            _ => false,
        },
        _ => false,
    }
}

/// Returns whether the type is a string type.
pub fn is_text(column: &Type) -> bool {
    [Type::TEXT, Type::VARCHAR, Type::BPCHAR, Type::NAME].contains(column)
}

/// Returns whether the type is specific to PostgreSQL and maps to STRING through a cast to `text`.
pub fn is_written_as_text(column: &Type) -> bool {
    let known = [
        Type::UUID,
        Type::JSON,
        Type::JSONB,
        Type::XML,
        Type::INET,
        Type::CIDR,
        Type::MACADDR,
        Type::MACADDR8,
        Type::INTERVAL,
    ];
    known.contains(column) || matches!(column.kind(), Kind::Enum(_))
}

/// Returns the SQL type that a user should declare for a PostgreSQL column, for messages.
pub fn declared_as(column: &Type) -> String {
    let name = match column {
        &Type::BOOL => "BOOLEAN",
        &Type::INT2 => "SMALLINT",
        &Type::INT4 => "INT",
        &Type::INT8 | &Type::OID => "BIGINT",
        &Type::FLOAT4 => "FLOAT",
        &Type::FLOAT8 => "DOUBLE",
        &Type::NUMERIC => "DECIMAL(p, s)",
        &Type::BYTEA => "BYTES",
        &Type::DATE => "DATE",
        &Type::TIME => "TIME",
        &Type::TIMESTAMP => "TIMESTAMP",
        &Type::TIMESTAMPTZ => "TIMESTAMP_LTZ",
        other => match other.kind() {
            Kind::Array(element) => return format!("ARRAY<{}>", declared_as(element)),
            _ => "STRING",
        },
    };
    name.to_owned()
}

/// Returns the SQL name of an Arrow type, for messages.
pub fn sql_name(data_type: &DataType) -> String {
    SqlType::from_arrow(data_type).map_or_else(|_| data_type.to_string(), |sql_type| sql_type.to_string())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_column_can_be_read_as_a_wider_type() {
        assert!(can_read(&DataType::Int64, &Type::INT4) && !can_read(&DataType::Int32, &Type::INT8));
        assert!(
            can_read(&DataType::Decimal128(10, 2), &Type::INT8)
                && !can_read(&DataType::Float64, &Type::NUMERIC)
        );
        assert!(can_read(&DataType::Utf8View, &Type::UUID) && !can_read(&DataType::Utf8View, &Type::INT4));
        let list = SqlType::Array(Box::new(sql_type::Element { sql_type: SqlType::Int, nullable: true }));
        assert!(can_read(&list.to_arrow(), &Type::INT4_ARRAY) && !can_read(&list.to_arrow(), &Type::INT4));
        assert_eq!(wire_type(&list.to_arrow()).as_deref(), Some("int4[]"));
    }

    #[test]
    fn the_suggested_type_can_read_the_column() {
        for column in [Type::BOOL, Type::INT2, Type::FLOAT8, Type::BYTEA, Type::TIMESTAMPTZ, Type::JSONB] {
            let declared: SqlType = declared_as(&column).parse().unwrap();
            assert!(can_read(&declared.to_arrow(), &column), "{column}");
        }
    }
}
