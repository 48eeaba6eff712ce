//! Maps a table's declared columns to the fields of Nexmark events, and validates their types.

use arrow::datatypes::{DataType, Fields, Schema};
use thalweg_connector_core::error::{Error, Result};
use thalweg_graph::table::nearest;

use super::kind::{FieldType, KINDS, Kind};

/// The name of the column that holds an event's kind.
pub const EVENT_TYPE: &str = "event_type";

/// The content of one declared column.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Column {
    /// The event's kind as an integer.
    EventType,
    /// A whole event as a ROW, which is NULL for events of other kinds.
    Row(Kind, Vec<FieldColumn>),
    /// One field, in a table restricted to a single kind of event.
    Field(Kind, FieldColumn),
}

/// An event field as the table declares it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct FieldColumn {
    pub name: &'static str,
    pub data_type: DataType,
    /// Whether the query reads the field. If not, it is filled with NULL.
    pub is_read: bool,
}

/// Resolves the schema's columns. `only` is the event kind selected by the `table` option, if any.
pub fn columns(schema: &Schema, only: Option<Kind>) -> Result<Vec<Column>> {
    let column = |field: &std::sync::Arc<arrow::datatypes::Field>| {
        let (name, data_type) = (field.name().as_str(), field.data_type());
        if let Some(kind) = only {
            return Ok(Column::Field(kind, of_kind(kind, name, data_type, name)?));
        }
        if name == EVENT_TYPE {
            return match data_type {
                DataType::Int32 => Ok(Column::EventType),
                _ => Err(wrong_type(name, "INT")),
            };
        }
        let Some(kind) = KINDS.into_iter().find(|kind| kind.name() == name) else {
            return Err(unknown(
                name,
                [EVENT_TYPE, "person", "auction", "bid"],
                "; set the option `table` to read one event kind with its fields as columns",
            ));
        };
        let DataType::Struct(fields) = data_type else { return Err(wrong_type(name, "ROW<...>")) };
        if !field.is_nullable() {
            return Err(Error::Invalid(format!(
                "column `{name}` cannot be NOT NULL: it is NULL for other event kinds"
            )));
        }
        Ok(Column::Row(kind, row(kind, fields)?))
    };
    schema.fields().iter().map(column).collect()
}

fn row(kind: Kind, fields: &Fields) -> Result<Vec<FieldColumn>> {
    let column = |field: &std::sync::Arc<arrow::datatypes::Field>| {
        let path = format!("{}.{}", kind.name(), field.name());
        if !field.is_nullable() {
            return Err(Error::Invalid(format!(
                "field `{path}` cannot be NOT NULL: it is NULL for other event kinds"
            )));
        }
        of_kind(kind, field.name(), field.data_type(), &path)
    };
    fields.iter().map(column).collect()
}

fn of_kind(kind: Kind, name: &str, data_type: &DataType, path: &str) -> Result<FieldColumn> {
    let known = kind.fields();
    let Some((name, field_type)) = known.iter().find(|(known, _)| *known == name) else {
        return Err(unknown(path, known.iter().map(|(name, _)| *name), ""));
    };
    match FieldType::fits(*field_type, data_type) {
        true => Ok(FieldColumn { name, data_type: data_type.clone(), is_read: true }),
        false => Err(wrong_type(path, field_type.sql())),
    }
}

fn unknown(name: &str, known: impl IntoIterator<Item = &'static str> + Clone, hint: &str) -> Error {
    let last = name.rsplit('.').next().unwrap_or(name);
    let names: Vec<&str> = known.clone().into_iter().collect();
    Error::Invalid(match nearest(last, known) {
        Some(near) => format!("connector `nexmark` has no field `{name}`; did you mean `{near}`?"),
        None => format!(
            "connector `nexmark` has no field `{name}`; expected one of `{}`{hint}",
            names.join("`, `")
        ),
    })
}

fn wrong_type(name: &str, expected: &str) -> Error {
    Error::Invalid(format!("connector `nexmark` generates `{name}` as {expected}: declare that type"))
}
