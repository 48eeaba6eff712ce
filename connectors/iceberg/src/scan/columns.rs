//! Ties a query's columns to the table's field ids, by which they are then found in each data file.

use serde::{Deserialize, Serialize};
use serde_json::Value;
use thalweg_connector_core::error::{Error, Result};
use thalweg_files::file_list::{ColumnMapping, MappedField, ScanColumns};
use thalweg_graph::table::{Column, TableDescriptor};
use thalweg_plan::{
    row_changes::{FILE_KEY, POSITION_KEY},
    sql_type,
};

use crate::{
    spec::{
        metadata::Metadata,
        schema::{Field, Primitive, Schema},
        sql_types::{Access, resolve},
    },
    table::Table,
};

const NAME_MAPPING: &str = "schema.name-mapping.default";

/// The columns of a scan, each with the field that it reads.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct ResolvedColumns {
    all: Vec<ScanColumn>,
    /// The metadata column with each row's file.
    pub file: Option<String>,
    position: Option<String>,
}

#[derive(Debug, Clone, Serialize, Deserialize)]
struct ScanColumn {
    column: Column,
    /// `None` for a metadata column.
    field: Option<Field>,
    /// Whether the column has the field's own type, so that a value compares with the table's bounds and
    /// keys.
    is_exact: bool,
}

/// The names that a field has in imported files, which have no ids.
#[derive(Deserialize)]
#[serde(rename_all = "kebab-case")]
struct NameMapping {
    field_id: Option<i32>,
    names: Vec<String>,
    #[serde(default)]
    fields: Vec<NameMapping>,
}

impl ResolvedColumns {
    /// Finds the columns of a SQL table in `schema`.
    pub fn resolve(table: &Table, schema: &Schema, descriptor: &TableDescriptor) -> Result<Self> {
        let declared =
            sql_type::schema(&descriptor.columns).map_err(|error| Error::Invalid(error.message))?;
        let mut all = Vec::new();
        for (column, declared) in descriptor.columns.iter().zip(declared.fields()) {
            let field = resolve(&table.name.to_string(), schema, declared, Access::Read)?;
            let is_exact = field.to_arrow()?.data_type() == declared.data_type();
            all.push(ScanColumn { column: column.clone(), field: Some(field.clone()), is_exact });
        }
        let metadata = &descriptor.metadata;
        all.extend(metadata.iter().map(|own| ScanColumn {
            column: own.column.clone(),
            field: None,
            is_exact: false,
        }));
        let named = |key: &str| metadata.iter().find(|own| own.key == key).map(|own| own.column.name.clone());
        Ok(Self { all, file: named(FILE_KEY), position: named(POSITION_KEY) })
    }

    /// Returns the columns of a delete file.
    pub fn of_fields(fields: &[Field]) -> Result<Self> {
        let all = fields.iter().map(ScanColumn::of_field).collect::<Result<_>>()?;
        Ok(Self { all, file: None, position: None })
    }

    /// Returns the field of a column, if the two have the same type.
    pub fn exact_field(&self, name: &str) -> Option<&Field> {
        self.all.iter().find(|own| own.is_exact && own.column.name == name)?.field.as_ref()
    }

    /// Returns the name of the column that reads a field.
    pub fn name_of(&self, id: i32) -> Option<&str> {
        self.position_of(id).map(|position| self.all[position].column.name.as_str())
    }

    fn position_of(&self, id: i32) -> Option<usize> {
        self.all.iter().position(|own| own.field.as_ref().is_some_and(|field| field.id == id))
    }

    /// Returns the position and the field of a column by which rows are deleted. Adds the column if the scan
    /// lacks it.
    pub fn key_column(&mut self, metadata: &Metadata, id: i32) -> Result<(usize, Field)> {
        let refusal = |why: &str| {
            let name = metadata.field(id).map_or_else(|| id.to_string(), |field| field.name.clone());
            Error::Unsupported(format!("the table has equality deletes by the field `{name}`, {why}"))
        };
        if self.position_of(id).is_none() {
            let mut schemas = [metadata.current_schema()].into_iter().chain(metadata.schemas.iter().rev());
            let field = schemas.find_map(|schema| schema.column_by_id(id));
            let field = field.ok_or_else(|| refusal("which is nested; that is not supported"))?;
            let mut added = ScanColumn::of_field(&Field { required: false, ..field.clone() })?;
            added.column.name = format!("$field_{id}");
            self.all.push(added);
        }
        match self.position_of(id).map(|position| (position, &self.all[position])) {
            Some((position, ScanColumn { field: Some(field), is_exact: true, .. })) => {
                Ok((position, field.clone()))
            }
            _ => Err(refusal("so its column must be declared with the table's own type")),
        }
    }

    /// Describes the columns for `thalweg-files`. `metadata` has the table's name mapping.
    pub fn for_files(&self, metadata: Option<&Metadata>) -> Result<ScanColumns> {
        let names = metadata.and_then(|metadata| metadata.properties.get(NAME_MAPPING));
        let names: Option<Vec<NameMapping>> =
            names.map(|json| serde_json::from_str(json)).transpose().map_err(|error| {
                Error::Invalid(format!("the Iceberg table's property `{NAME_MAPPING}` is not valid: {error}"))
            })?;
        let mut fields = Vec::new();
        for ScanColumn { column, field, .. } in &self.all {
            let Some(field) = field else { continue };
            let (name, default) = (column.name.clone(), default_text(field)?);
            fields.push(MappedField { name, default, ..mapped(field, names.as_deref())? });
        }
        let columns = self.all.iter().map(|own| own.column.clone()).collect();
        Ok(ScanColumns { columns, mapping: ColumnMapping::ByField(fields), position: self.position.clone() })
    }
}

impl ScanColumn {
    fn of_field(field: &Field) -> Result<Self> {
        Ok(Self { column: field.to_column()?, field: Some(field.clone()), is_exact: true })
    }
}

fn mapped(field: &Field, siblings: Option<&[NameMapping]>) -> Result<MappedField> {
    let own = siblings.map(|siblings| siblings.iter().find(|mapping| mapping.field_id == Some(field.id)));
    let nested = own.map(|own| own.map_or(&[][..], |own| &own.fields));
    let child = |child: &Field| match child.initial_default {
        Some(_) => Err(unsupported_default(child)),
        None => mapped(child, nested),
    };
    Ok(MappedField {
        name: field.name.clone(),
        id: Some(field.id),
        names: own.map_or_else(
            || vec![field.name.clone()],
            |own| own.map(|own| own.names.clone()).unwrap_or_default(),
        ),
        children: field.children().iter().map(child).collect::<Result<_>>()?,
        default: None,
    })
}

fn default_text(field: &Field) -> Result<Option<String>> {
    match (&field.initial_default, field.primitive()) {
        (None, _) => Ok(None),
        (_, None | Some(Primitive::Uuid | Primitive::Fixed(_) | Primitive::Binary)) => {
            Err(unsupported_default(field))
        }
        (Some(Value::String(text)), _) => Ok(Some(text.clone())),
        (Some(other), _) => Ok(Some(other.to_string())),
    }
}

fn unsupported_default(field: &Field) -> Error {
    Error::Unsupported(format!(
        "the field `{}` has a default value, which is not supported for nested fields and for bytes",
        field.name
    ))
}
