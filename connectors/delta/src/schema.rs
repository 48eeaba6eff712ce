//! The columns of a Delta table, and how those of a declared table relate to them.

use std::sync::Arc;

use arrow::datatypes::{DataType, Field, FieldRef, Schema, SchemaRef, TimeUnit};
use delta_kernel::{
    Snapshot,
    schema::{StructField, StructType},
    table_features::ColumnMappingMode,
};
use parquet::arrow::PARQUET_FIELD_ID_META_KEY;
use thalweg_connector_core::error::{Error, Result};
use thalweg_files::file_list::{ColumnMapping, MappedField};
use thalweg_formats::schema::{can_read, children, listed, match_fields, type_text};
use thalweg_graph::table::TableDescriptor;
use thalweg_plan::sql_type;

use crate::types;

/// The columns of one version of a table.
#[derive(Debug, Clone)]
pub struct TableSchema {
    url: String,
    pub delta: Arc<StructType>,
    /// The columns whose types SQL has.
    pub logical: SchemaRef,
    /// The same columns, with the names and ids that they have in files and in the log.
    pub physical: SchemaRef,
    /// The indices of the partition columns.
    pub partition_columns: Vec<usize>,
    mode: ColumnMappingMode,
}

/// Decides in which direction a declared type must convert.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Access {
    Read,
    Write,
}

impl TableSchema {
    pub fn of(url: &str, snapshot: &Snapshot) -> Result<Self> {
        let table = snapshot.table_configuration();
        Self::new(url, snapshot.schema(), table.logical_partition_columns(), table.column_mapping_mode())
    }

    /// Returns the schema with which a declared table is created.
    pub fn declared(url: &str, table: &TableDescriptor) -> Result<Self> {
        let uncreatable =
            |reason: String| Error::Unsupported(format!("cannot create the Delta table `{url}`: {reason}"));
        let mut fields = Vec::new();
        for column in declared_columns(table)?.fields() {
            let (name, text) = (column.name(), type_text(column.data_type()));
            let data_type = types::to_delta(column.data_type()).ok_or_else(|| {
                uncreatable(format!(
                    "Delta cannot hold the type {text} of column `{name}`; it has no times of day, \
                     intervals or timestamps with more than 6 digits"
                ))
            })?;
            let field = StructField::new(name, data_type, column.is_nullable());
            if types::any_field(&field, &|field| {
                field.name.contains([' ', ',', ';', '{', '}', '(', ')', '\n', '\t', '='])
            }) {
                return Err(uncreatable(format!(
                    "column `{name}` has a name with white space or one of `,;{{}}()=`; rename it"
                )));
            }
            fields.push(field);
        }
        let delta = StructType::try_new(fields).map_err(|error| uncreatable(error.to_string()))?;
        Self::new(url, Arc::new(delta), &table.partition_keys, ColumnMappingMode::None)
    }

    fn new(
        url: &str,
        delta: Arc<StructType>,
        partition_keys: &[String],
        mode: ColumnMappingMode,
    ) -> Result<Self> {
        let schema = |mode| {
            Arc::new(Schema::new(Vec::from_iter(
                delta.fields().filter_map(|field| types::to_arrow(field, mode)),
            )))
        };
        let (logical, physical) = (schema(ColumnMappingMode::None), schema(mode));
        let position = |key: &String| {
            logical.fields().iter().position(|field| field.name().eq_ignore_ascii_case(key)).ok_or_else(
                || {
                    Error::Unsupported(format!(
                        "the Delta table `{url}` is partitioned by `{key}`, whose type is not supported"
                    ))
                },
            )
        };
        let partition_columns = partition_keys.iter().map(position).collect::<Result<_>>()?;
        Ok(Self { url: url.to_owned(), delta, logical, physical, partition_columns, mode })
    }

    /// Returns the logical names of the partition columns.
    pub fn partition_keys(&self) -> Vec<String> {
        self.partition_columns.iter().map(|index| self.logical.field(*index).name().clone()).collect()
    }

    /// Returns the columns whose types SQL lacks.
    pub fn unsupported(&self) -> impl Iterator<Item = &StructField> {
        self.delta.fields().filter(|field| self.logical.fields().find(&field.name).is_none())
    }

    /// Returns the index of each declared column among the table's, and checks its type.
    pub fn find(&self, declared: &Schema, access: Access) -> Result<Vec<usize>> {
        let find = |(column, found): (&FieldRef, Option<usize>)| {
            let Some(index) = found else { return Err(self.missing(column.name())) };
            let (declared, own) = (column.data_type(), self.logical.field(index).data_type());
            let (from, to) = if access == Access::Read { (own, declared) } else { (declared, own) };
            if can_read(from, to) && converts_exactly(declared, own, access) {
                return Ok(index);
            }
            Err(Error::Invalid(format!(
                "column `{}` is declared as {}, but the Delta table `{}` has the type {}; declare it with \
                 that type, or declare no columns",
                column.name(),
                type_text(declared),
                self.url,
                type_text(own)
            )))
        };
        declared
            .fields()
            .iter()
            .zip(match_fields(self.logical.fields(), declared.fields()))
            .map(find)
            .collect()
    }

    fn missing(&self, column: &str) -> Error {
        let url = &self.url;
        match self.unsupported().find(|field| field.name.eq_ignore_ascii_case(column)) {
            Some(StructField { data_type, .. }) => Error::Unsupported(format!(
                "column `{column}` of the Delta table `{url}` has the type `{data_type}`, which is not \
                 supported; leave the column out"
            )),
            None => Error::Invalid(format!(
                "the Delta table `{url}` has no column `{column}`: it has {}; declare only those, or no \
                 columns",
                listed(self.logical.fields().iter().map(|field| field.name()))
            )),
        }
    }

    /// Returns how files name the `declared` columns, which [`Self::find`] has found at `indices`.
    pub fn mapping(&self, declared: &Schema, indices: &[usize]) -> ColumnMapping {
        if self.mode == ColumnMappingMode::None {
            return ColumnMapping::ByName;
        }
        let columns = declared.fields().iter().zip(indices);
        let mapped = columns.map(|(column, index)| {
            self.mapped(column, self.logical.field(*index), self.physical.field(*index))
        });
        ColumnMapping::ByField(mapped.collect())
    }

    fn mapped(&self, declared: &Field, logical: &Field, physical: &Field) -> MappedField {
        let (own, stored) = (children(logical.data_type()), children(physical.data_type()));
        let parts = matched_children(declared.data_type(), logical.data_type());
        let id =
            physical.metadata().get(PARQUET_FIELD_ID_META_KEY).filter(|_| self.mode == ColumnMappingMode::Id);
        MappedField {
            name: declared.name().clone(),
            id: id.and_then(|id| id.parse().ok()),
            names: vec![physical.name().clone()],
            children: parts
                .filter_map(|(part, found)| Some(self.mapped(part, &own[found?], &stored[found?])))
                .collect(),
            default: None,
        }
    }
}

/// Returns the columns of a table as it is declared.
pub fn declared_columns(table: &TableDescriptor) -> Result<Schema> {
    sql_type::schema(&table.columns).map_err(|error| Error::Invalid(error.message))
}

/// Yields each child field of a declared type, with its position among the children of the table's type.
fn matched_children<'a>(
    declared: &'a DataType,
    own: &DataType,
) -> impl Iterator<Item = (&'a FieldRef, Option<usize>)> + use<'a> {
    let positions = match (declared, own) {
        (DataType::Struct(declared), DataType::Struct(own)) => match_fields(own, declared),
        _ => (0..children(own).len()).map(Some).collect(),
    };
    children(declared).iter().zip(positions)
}

/// Checks what a conversion would hide: that every declared field exists, that instants are not taken for
/// local times, and that no digits are cut off a written time.
fn converts_exactly(declared: &DataType, own: &DataType, access: Access) -> bool {
    match (declared, own) {
        (DataType::Timestamp(unit, declared), DataType::Timestamp(_, own)) => {
            declared.is_some() == own.is_some() && (access == Access::Read || *unit != TimeUnit::Nanosecond)
        }
        _ => matched_children(declared, own).all(|(part, found)| {
            found.is_some_and(|found| {
                converts_exactly(part.data_type(), children(own)[found].data_type(), access)
            })
        }),
    }
}
