//! Decodes datums of one schema into the Arrow types that correspond to the writer's.

use std::sync::Arc;

use arrow::{
    array::{AsArray as _, RecordBatch},
    datatypes::{DataType, Field, FieldRef, Fields},
};

use super::{
    column::{ColumnBuilder, Precision},
    plan::{ReadPlan, SchemaPair},
    schema::Schema,
};
use crate::schema::map_leaves;

/// Reads some fields of a record, and skips the others.
pub struct RowReader {
    schema: Schema,
    plan: ReadPlan,
    row: FieldRef,
}

impl RowReader {
    /// `fields` are those that `arrow-avro` gives `schema`. Fails if a `wanted` one has no SQL type.
    pub fn new(schema: Schema, fields: &Fields, wanted: &[usize]) -> Result<Self, String> {
        let leaf = |stored: &DataType| match stored {
            DataType::Utf8 | DataType::Dictionary(..) => DataType::Utf8View,
            other => other.clone(),
        };
        let fields = wanted.iter().map(|index| {
            let field = Arc::unwrap_or_clone(map_leaves(fields.get(*index)?, &leaf));
            // The library calls a field of the type `null` NOT NULL, which a struct does not allow.
            let is_nullable = field.is_nullable() || field.data_type().is_null();
            Some(field.with_nullable(is_nullable))
        });
        let fields = fields.collect::<Option<Fields>>().ok_or("the record has no fields")?;
        let row = Arc::new(Field::new_struct("", fields, false));
        Ok(Self { plan: ReadPlan::new(&schema, schema.root, &row, "", None)?, schema, row })
    }

    /// Starts a batch with room for `rows`.
    pub fn start(&self, rows: usize) -> ColumnBuilder {
        ColumnBuilder::new(&self.row, String::new(), rows)
    }

    /// Removes one datum from `input`.
    #[inline]
    pub fn read(&self, input: &mut &[u8], rows: &mut ColumnBuilder) -> Result<(), String> {
        self.plan.read(input, rows, SchemaPair { writer: &self.schema, reader: &self.schema })
    }

    pub fn finish(rows: ColumnBuilder) -> Result<RecordBatch, String> {
        Ok(rows.finish(Precision::Trusted)?.as_struct().into())
    }
}
