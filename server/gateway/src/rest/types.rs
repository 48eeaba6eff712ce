//! Writes SQL types as the JSON of Flink's logical types.

use serde_json::{Value, json};
use thalweg_plan::sql_type::{Element, IntervalKind, RowField, SqlType};

/// The length of `STRING` and `BYTES`.
const LENGTH_MAX: i32 = i32::MAX;

pub fn logical_type(sql_type: &SqlType, nullable: bool) -> Value {
    let nested = |element: &Element| logical_type(&element.sql_type, element.nullable);
    let field = |field: &RowField| json!({ "name": field.name, "fieldType": nested(&field.element) });
    let mut described = match sql_type {
        SqlType::Null => json!({ "type": "NULL" }),
        SqlType::Boolean => json!({ "type": "BOOLEAN" }),
        SqlType::Char(length) => json!({ "type": "CHAR", "length": length }),
        SqlType::Varchar(length) => json!({ "type": "VARCHAR", "length": length }),
        SqlType::String => json!({ "type": "VARCHAR", "length": LENGTH_MAX }),
        SqlType::Binary(length) => json!({ "type": "BINARY", "length": length }),
        SqlType::Varbinary(length) => json!({ "type": "VARBINARY", "length": length }),
        SqlType::Bytes => json!({ "type": "VARBINARY", "length": LENGTH_MAX }),
        SqlType::TinyInt => json!({ "type": "TINYINT" }),
        SqlType::SmallInt => json!({ "type": "SMALLINT" }),
        SqlType::Int => json!({ "type": "INTEGER" }),
        SqlType::BigInt => json!({ "type": "BIGINT" }),
        SqlType::Float => json!({ "type": "FLOAT" }),
        SqlType::Double => json!({ "type": "DOUBLE" }),
        SqlType::Decimal(precision, scale) => {
            json!({ "type": "DECIMAL", "precision": precision, "scale": scale })
        }
        SqlType::Date => json!({ "type": "DATE" }),
        SqlType::Time(precision) => json!({ "type": "TIME_WITHOUT_TIME_ZONE", "precision": precision }),
        SqlType::Timestamp(precision) => {
            json!({ "type": "TIMESTAMP_WITHOUT_TIME_ZONE", "precision": precision })
        }
        SqlType::TimestampLtz(precision) => {
            json!({ "type": "TIMESTAMP_WITH_LOCAL_TIME_ZONE", "precision": precision })
        }
        SqlType::Interval(IntervalKind::YearMonth) => {
            json!({ "type": "INTERVAL_YEAR_MONTH", "precision": 2, "resolution": "YEAR_TO_MONTH" })
        }
        SqlType::Interval(IntervalKind::DaySecond) => json!({
            "type": "INTERVAL_DAY_TIME", "precision": 2, "fractionalPrecision": 3, "resolution": "DAY_TO_SECOND",
        }),
        SqlType::Array(element) => json!({ "type": "ARRAY", "elementType": nested(element) }),
        SqlType::Map(key, value) => {
            json!({ "type": "MAP", "keyType": nested(key), "valueType": nested(value) })
        }
        SqlType::Row(fields) => json!({ "type": "ROW", "fields": Vec::from_iter(fields.iter().map(field)) }),
    };
    described["nullable"] = nullable.into();
    described
}
