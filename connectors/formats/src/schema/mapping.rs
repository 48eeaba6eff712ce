//! Finds a table's columns in files that may have other names for them, as those of Iceberg and Delta do.

use std::{borrow::Cow, sync::Arc};

use arrow::{
    array::{Array, ArrayRef, AsArray, ListArray, MapArray, StructArray},
    datatypes::{DataType, Field, FieldRef, Fields},
    error::ArrowError,
};
use serde::{Deserialize, Serialize};

use super::{
    convert::cast,
    names::UNMATCHED,
    types::{children, with_children},
};

/// How a scan finds the table's columns in a file.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum ColumnMapping {
    /// Ignores case where that leaves no choice. Hive's `_col0`, `_col1`, ... match by position.
    #[default]
    ByName,
    /// Nested fields still match by name.
    ByPosition,
    /// Lists the columns, in any order.
    ByField(Vec<MappedField>),
}

/// What files call a column or a nested field.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct MappedField {
    /// The name in the table.
    pub name: String,
    pub id: Option<i32>,
    /// The names that match if this field or the file's has no id.
    pub names: Vec<String>,
    /// The fields of a row, the element of a list, or the key and value of a map. If there are none, nested
    /// fields match by name.
    pub children: Vec<MappedField>,
    /// The value of a column in files that lack it, as text.
    pub default: Option<String>,
}

/// A field as a file declares it.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct StoredField {
    pub name: String,
    pub id: Option<i32>,
    /// As in [`MappedField`].
    pub children: Vec<StoredField>,
}

impl MappedField {
    /// Returns whether a file's field with this id and name holds this field.
    pub fn matches(&self, id: Option<i32>, name: &str) -> bool {
        match self.id.zip(id) {
            Some((own, id)) => own == id,
            None => self.names.iter().any(|own| own == name),
        }
    }

    /// Finds this field among those of a file.
    pub fn find<'a>(&self, file: &'a [StoredField]) -> Option<&'a StoredField> {
        file.iter().find(|stored| self.matches(stored.id, &stored.name))
    }
}

impl ColumnMapping {
    /// Returns the mapping of `table` for a file whose columns have the names `file`, or `None` if the names
    /// decide.
    pub fn fields<'a>(
        &self,
        table: &Fields,
        file: impl Iterator<Item = &'a str>,
    ) -> Option<Cow<'_, [MappedField]>> {
        let pair = |(column, stored): (&FieldRef, &str)| MappedField {
            name: column.name().clone(),
            names: vec![stored.to_owned()],
            ..MappedField::default()
        };
        match self {
            Self::ByName => None,
            Self::ByPosition => Some(table.iter().zip(file).map(pair).collect()),
            Self::ByField(fields) => Some(Cow::Borrowed(fields)),
        }
    }
}

/// Returns a name that no column has, for the field at `position` that is to match nothing.
pub fn unmatched_name(position: usize) -> String {
    format!("{UNMATCHED}{position}")
}

/// Returns `table` under the names that a file has for its fields.
pub fn with_stored_names(table: &Fields, mapping: &[MappedField], file: &[StoredField]) -> Fields {
    let field = |(position, field): (usize, &FieldRef)| {
        let mapped = mapping.iter().find(|mapped| mapped.name == *field.name());
        match mapped.and_then(|mapped| Some((mapped, mapped.find(file)?))) {
            Some((mapped, stored)) => nested(field, mapped, stored).with_name(&stored.name),
            None => Field::clone(field).with_name(unmatched_name(position)),
        }
    };
    table.iter().enumerate().map(field).collect()
}

fn nested(field: &Field, mapped: &MappedField, stored: &StoredField) -> Field {
    let parts = children(field.data_type());
    let data_type = match field.data_type() {
        _ if mapped.children.is_empty() => return field.clone(),
        DataType::Struct(fields) => {
            DataType::Struct(with_stored_names(fields, &mapped.children, &stored.children))
        }
        _ if parts.len() != mapped.children.len() || parts.len() != stored.children.len() => {
            return field.clone();
        }
        list_or_map => {
            let parts = parts.iter().zip(&mapped.children).zip(&stored.children);
            let parts = parts.map(|((part, mapped), stored)| Arc::new(nested(part, mapped, stored)));
            with_children(list_or_map, parts.collect())
        }
    };
    field.clone().with_data_type(data_type)
}

/// Casts an array, and matches its nested fields with those of `to` by position.
pub fn cast_by_position(array: &ArrayRef, to: &DataType) -> Result<ArrayRef, ArrowError> {
    let row = |row: &StructArray, fields: Fields| {
        let columns = row.columns().iter().zip(&fields);
        let columns = columns.map(|(column, field)| cast_by_position(column, field.data_type()));
        let columns = columns.collect::<Result<_, _>>()?;
        StructArray::try_new_with_length(fields, columns, row.nulls().cloned(), row.len())
    };
    let nulls = array.nulls().cloned();
    Ok(match (array.data_type(), to) {
        (from, _) if from == to => Arc::clone(array),
        (DataType::Struct(_), DataType::Struct(fields)) => Arc::new(row(array.as_struct(), fields.clone())?),
        (DataType::List(_), DataType::List(item)) => {
            let list = array.as_list::<i32>();
            let values = cast_by_position(list.values(), item.data_type())?;
            Arc::new(ListArray::try_new(Arc::clone(item), list.offsets().clone(), values, nulls)?)
        }
        (DataType::Map(..), DataType::Map(field, sorted)) => {
            let map = array.as_map();
            let entries = row(map.entries(), children(to).into())?;
            Arc::new(MapArray::try_new(Arc::clone(field), map.offsets().clone(), entries, nulls, *sorted)?)
        }
        _ => cast(array, to)?,
    })
}
