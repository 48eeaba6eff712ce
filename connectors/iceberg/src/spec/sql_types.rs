//! Maps Iceberg's types to SQL types and back, and to the Arrow types in which data files store them.

use std::{collections::HashMap, sync::Arc};

use arrow::datatypes::{DataType, Field as ArrowField, Schema as ArrowSchema, SchemaRef};
use thalweg_connector_core::error::{Error, Result};
use thalweg_formats::schema::{can_read, children, type_text, with_children};
use thalweg_graph::table::{Column, TableDescriptor};
use thalweg_plan::sql_type::{Element, RowField, SqlType};

use super::schema::{Field, Nested, Primitive, Schema, Type};

const FIELD_ID: &str = "PARQUET:field_id";

impl Primitive {
    /// Returns the SQL type, unless the type is not supported.
    pub fn sql_type(&self) -> Option<SqlType> {
        Some(match self {
            Self::Boolean => SqlType::Boolean,
            Self::Int => SqlType::Int,
            Self::Long => SqlType::BigInt,
            Self::Float => SqlType::Float,
            Self::Double => SqlType::Double,
            Self::Decimal(precision, scale) => SqlType::Decimal(*precision, *scale),
            Self::Date => SqlType::Date,
            Self::Time => SqlType::Time(6),
            Self::Timestamp => SqlType::Timestamp(6),
            Self::TimestampTz => SqlType::TimestampLtz(6),
            Self::TimestampNs => SqlType::Timestamp(9),
            Self::TimestampTzNs => SqlType::TimestampLtz(9),
            Self::String => SqlType::String,
            Self::Uuid => SqlType::Binary(16),
            Self::Fixed(length) => SqlType::Binary(u32::from(*length)),
            Self::Binary => SqlType::Bytes,
            Self::Unsupported(_) => return None,
        })
    }
}

impl Field {
    /// Returns the field as a column of a SQL table.
    pub fn to_column(&self) -> Result<Column> {
        let Element { sql_type, nullable } = self.element(&self.name)?;
        Ok(Column { name: self.name.clone(), data_type: sql_type.to_string(), nullable })
    }

    /// Returns the field with the Arrow type that queries see.
    pub fn to_arrow(&self) -> Result<ArrowField> {
        Ok(ArrowField::new(&self.name, self.element(&self.name)?.sql_type.to_arrow(), !self.required))
    }

    fn element(&self, column: &str) -> Result<Element> {
        let children = self.children();
        let child = |position: usize| children[position].element(column);
        let sql_type = match &self.field_type {
            Type::Primitive(primitive) => primitive.sql_type().ok_or_else(|| {
                Error::Unsupported(format!(
                    "column `{column}` has Iceberg's type `{primitive}`, which is not supported; to read the other \
                     columns, declare a table of connector `iceberg` without that column"
                ))
            })?,
            Type::Nested(nested) => match &**nested {
                Nested::List { .. } => SqlType::Array(Box::new(child(0)?)),
                Nested::Map { .. } => {
                    SqlType::Map(Box::new(Element { nullable: true, ..child(0)? }), Box::new(child(1)?))
                }
                Nested::Struct { fields } => {
                    let row_field =
                        |field: &Field| Ok(RowField { name: field.name.clone(), element: field.element(column)? });
                    SqlType::Row(fields.iter().map(row_field).collect::<Result<_>>()?)
                }
            },
        };
        Ok(Element { sql_type, nullable: !self.required })
    }

    fn to_stored(&self) -> Result<ArrowField> {
        let field = self.to_arrow()?;
        let data_type = match self.primitive() {
            Some(Primitive::Uuid) => DataType::FixedSizeBinary(16),
            Some(Primitive::Fixed(length)) => DataType::FixedSizeBinary(i32::from(*length)),
            Some(_) => field.data_type().clone(),
            None => {
                let stored = self.children().into_iter().map(|child| child.to_stored().map(Arc::new));
                with_children(field.data_type(), stored.collect::<Result<_>>()?)
            }
        };
        let id = HashMap::from([(FIELD_ID.to_owned(), self.id.to_string())]);
        Ok(field.with_data_type(data_type).with_metadata(id))
    }
}

/// Returns the fields as queries see them.
pub fn arrow_schema(fields: &[Field]) -> Result<SchemaRef> {
    Ok(Arc::new(ArrowSchema::new(fields.iter().map(Field::to_arrow).collect::<Result<Vec<_>>>()?)))
}

/// Returns the fields as a data file stores them, with their ids.
pub fn stored_schema(fields: &[Field]) -> Result<SchemaRef> {
    Ok(Arc::new(ArrowSchema::new(fields.iter().map(Field::to_stored).collect::<Result<Vec<_>>>()?)))
}

/// Whether values go from the table to a query, or the other way.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Access {
    Read,
    Write,
}

/// Finds a query's column in the table, and checks that the values can be converted.
pub fn resolve<'a>(
    table: &str,
    schema: &'a Schema,
    column: &ArrowField,
    access: Access,
) -> Result<&'a Field> {
    let name = column.name();
    let field = schema.column(name).ok_or_else(|| {
        Error::Invalid(format!("the Iceberg table `{table}` has no column `{name}`; was its schema changed?"))
    })?;
    let actual = field.to_arrow()?;
    if fits(column.data_type(), actual.data_type(), access) {
        return Ok(field);
    }
    Err(Error::Invalid(format!(
        "column `{name}` of the Iceberg table `{table}` has type {}, and not {}; was its schema changed?",
        type_text(actual.data_type()),
        type_text(column.data_type())
    )))
}

fn fits(declared: &DataType, actual: &DataType, access: Access) -> bool {
    use DataType::{List, Map, Struct, Timestamp};
    match (declared, actual) {
        (Struct(declared), Struct(actual)) => declared.iter().all(|field| {
            actual
                .find(field.name())
                .is_some_and(|(_, found)| fits(field.data_type(), found.data_type(), access))
        }),
        (List(_), List(_)) | (Map(..), Map(..)) => {
            let mut pairs = children(declared).iter().zip(children(actual));
            pairs.all(|(declared, actual)| fits(declared.data_type(), actual.data_type(), access))
        }
        (Timestamp(_, declared), Timestamp(_, actual)) => declared.is_some() == actual.is_some(),
        _ if access == Access::Read => can_read(actual, declared),
        _ => can_read(declared, actual),
    }
}

/// Returns the schema of a new table, and the highest field id in it.
pub fn new_schema(table: &TableDescriptor) -> Result<(Schema, i32)> {
    let mut last_id = table.columns.len() as i32;
    let mut fields = Vec::new();
    for (id, column) in (1..).zip(&table.columns) {
        let Column { name, nullable, .. } = column;
        let field_type = column_type(column, &mut last_id)?;
        fields.push(Field::new(id, name, !nullable || table.primary_key.contains(name), field_type));
    }
    let mut schema = Schema { schema_id: 0, identifier_field_ids: Vec::new(), fields };
    schema.identifier_field_ids =
        key_fields(&schema, &table.primary_key)?.iter().map(|field| field.id).collect();
    Ok((schema, last_id))
}

/// Returns the type that stores a column. Its nested fields get the ids after `last_id`.
pub fn column_type(Column { name, data_type, .. }: &Column, last_id: &mut i32) -> Result<Type> {
    let field_type = data_type.parse().ok().and_then(|sql_type| new_type(&sql_type, last_id));
    field_type.ok_or_else(|| {
        Error::Unsupported(format!(
            "column `{name}` cannot have type {data_type} in an Iceberg table of format version 2, which has no \
             intervals and at most 6 fractional digits in times"
        ))
    })
}

/// Returns the fields of a primary key.
pub fn key_fields(schema: &Schema, names: &[String]) -> Result<Vec<Field>> {
    let can_identify =
        |field: &&Field| !matches!(field.primitive(), None | Some(Primitive::Float | Primitive::Double));
    let key_field = |name: &String| {
        schema.column(name).filter(can_identify).cloned().ok_or_else(|| {
            Error::Unsupported(format!(
                "column `{name}` cannot be in the primary key of an Iceberg table: it is nested or floating-point"
            ))
        })
    };
    names.iter().map(key_field).collect()
}

fn new_type(sql_type: &SqlType, last_id: &mut i32) -> Option<Type> {
    let mut child = |name: &str, element: &Element| {
        *last_id += 1;
        let id = *last_id;
        Some(Field::new(id, name, !element.nullable, new_type(&element.sql_type, last_id)?))
    };
    let nested = match sql_type {
        SqlType::Array(element) => {
            let Field { id, required, field_type, .. } = child("element", element)?;
            Nested::List { element_id: id, element: field_type, element_required: required }
        }
        SqlType::Map(key, value) => {
            let (key, value) = (child("key", key)?, child("value", value)?);
            Nested::Map {
                key_id: key.id,
                key: key.field_type,
                value_id: value.id,
                value: value.field_type,
                value_required: value.required,
            }
        }
        SqlType::Row(fields) => Nested::Struct {
            fields: fields.iter().map(|field| child(&field.name, &field.element)).collect::<Option<_>>()?,
        },
        other => return new_primitive(other).map(Type::Primitive),
    };
    Some(Type::Nested(Box::new(nested)))
}

fn new_primitive(sql_type: &SqlType) -> Option<Primitive> {
    Some(match sql_type {
        SqlType::Boolean => Primitive::Boolean,
        SqlType::Char(_) | SqlType::Varchar(_) | SqlType::String => Primitive::String,
        SqlType::Binary(_) | SqlType::Varbinary(_) | SqlType::Bytes => Primitive::Binary,
        SqlType::TinyInt | SqlType::SmallInt | SqlType::Int => Primitive::Int,
        SqlType::BigInt => Primitive::Long,
        SqlType::Float => Primitive::Float,
        SqlType::Double => Primitive::Double,
        SqlType::Decimal(precision, scale) => Primitive::Decimal(*precision, *scale),
        SqlType::Date => Primitive::Date,
        SqlType::Time(0..=6) => Primitive::Time,
        SqlType::Timestamp(0..=6) => Primitive::Timestamp,
        SqlType::TimestampLtz(0..=6) => Primitive::TimestampTz,
        _ => return None,
    })
}
