//! Arrow schemas that keep the declared SQL type of each column, such as `VARCHAR(20)`. They use the metadata
//! that Flight SQL defines for it.

use std::collections::HashMap;

use arrow::datatypes::{Field, Schema};
use thalweg_graph::table::Column;
use thalweg_plan::sql_type::SqlType;

use crate::error::{Result, internal};

const TYPE_NAME: &str = "ARROW:FLIGHT:SQL:TYPE_NAME";
const PRECISION: &str = "ARROW:FLIGHT:SQL:PRECISION";
const SCALE: &str = "ARROW:FLIGHT:SQL:SCALE";

pub fn schema(columns: &[Column]) -> Result<Schema> {
    columns.iter().map(field).collect::<Result<Vec<_>>>().map(Schema::new)
}

fn field(column: &Column) -> Result<Field> {
    let sql_type: SqlType = column.data_type.parse().map_err(internal)?;
    let (precision, scale) = match sql_type {
        SqlType::Decimal(precision, scale) => (Some(u32::from(precision)), Some(scale)),
        SqlType::Char(length) | SqlType::Varchar(length) => (Some(length), None),
        SqlType::Binary(length) | SqlType::Varbinary(length) => (Some(length), None),
        _ => (None, None),
    };
    let mut metadata = HashMap::from([(TYPE_NAME.to_owned(), column.data_type.clone())]);
    metadata.extend(precision.map(|precision| (PRECISION.to_owned(), precision.to_string())));
    metadata.extend(scale.map(|scale| (SCALE.to_owned(), scale.to_string())));
    Ok(Field::new(&column.name, sql_type.to_arrow(), column.nullable).with_metadata(metadata))
}

/// Returns a field's declared type, or else the one that holds its values.
pub fn sql_type(field: &Field) -> Result<SqlType> {
    match field.metadata().get(TYPE_NAME) {
        Some(declared) => declared.parse().map_err(internal),
        None => SqlType::from_arrow(field.data_type()).map_err(internal),
    }
}
