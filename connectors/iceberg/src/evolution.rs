//! Adds columns to a table and widens their types, as far as Iceberg allows that without rewriting files.

use thalweg_connector_core::error::{Error, Result};
use thalweg_graph::table::Column;

use crate::{
    catalog::CommitStatus,
    spec::{
        metadata::LAST_COLUMN_ID,
        schema::{Field, Primitive, Schema, Type},
        sql_types::column_type,
        update::MetadataUpdate,
    },
    table::{Backoff, Table},
};

/// Commits a schema that has `columns`, unless the current one has them.
pub async fn extend(mut table: Table, columns: &[Column]) -> Result<()> {
    table.check_writable()?;
    let mut backoff = Backoff::start();
    loop {
        let (schema, last_column_id) = extended(&table, columns)?;
        if schema.fields == table.metadata().current_schema().fields {
            return Ok(());
        }
        let updates = [
            MetadataUpdate::AddSchema { schema, last_column_id },
            MetadataUpdate::SetCurrentSchema { schema_id: -1 },
        ];
        match table.commit(&updates).await? {
            CommitStatus::Committed => return Ok(()),
            status => backoff.retry(&mut table, status).await?,
        }
    }
}

/// Returns the next schema, and the highest field id after it.
fn extended(table: &Table, columns: &[Column]) -> Result<(Schema, i32)> {
    let metadata = table.metadata();
    let last_id = metadata.other.get(LAST_COLUMN_ID).and_then(|id| i32::try_from(id.as_i64()?).ok());
    let mut last_id = last_id.ok_or_else(|| {
        Error::Invalid(format!("the metadata of `{}` lacks `{LAST_COLUMN_ID}`", table.name))
    })?;
    let schema_id = metadata.schemas.iter().map(|schema| schema.schema_id).max().unwrap_or(0) + 1;
    let mut schema = Schema { schema_id, ..metadata.current_schema().clone() };
    for column in columns {
        let Some(field) = schema.fields.iter_mut().find(|field| field.name == column.name) else {
            last_id += 1;
            let id = last_id;
            schema.fields.push(Field::new(id, &column.name, false, column_type(column, &mut last_id)?));
            continue;
        };
        let stored = field.to_column()?.data_type;
        match (field.primitive(), column_type(column, &mut 0)?) {
            _ if stored == column.data_type => {}
            (Some(old), Type::Primitive(new)) if is_promotion(old, &new) => {
                field.field_type = Type::Primitive(new)
            }
            _ => {
                return Err(Error::Unsupported(format!(
                    "Iceberg cannot widen column `{}` of `{}` from {stored} to {}: drop the table, and start the job \
                     without state",
                    column.name, table.name, column.data_type
                )));
            }
        }
    }
    Ok((schema, last_id))
}

fn is_promotion(old: &Primitive, new: &Primitive) -> bool {
    match (old, new) {
        (Primitive::Int, Primitive::Long) | (Primitive::Float, Primitive::Double) => true,
        (Primitive::Decimal(old, old_scale), Primitive::Decimal(new, new_scale)) => {
            new >= old && new_scale == old_scale
        }
        _ => old == new,
    }
}
