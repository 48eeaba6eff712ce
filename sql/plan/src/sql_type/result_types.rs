//! Tells a client the precision of a result's times, which their Arrow types do not record.
//!
//! Encoded plans lose field metadata. So the planner [`record`]s the types among the job's options, the task
//! that sends the result [`annotate`]s its schema, and the client reads each type with [`of_field`].

use std::sync::Arc;

use arrow::datatypes::{Field, Schema, SchemaRef};
use thalweg_graph::{Options, table::Column};

use super::SqlType;

const METADATA_KEY: &str = "thalweg.type";

/// Adds the types of those columns that show fewer digits than they store.
pub fn record(mut options: Options, columns: &[Column]) -> Options {
    for (position, column) in columns.iter().enumerate() {
        if column.data_type.parse().is_ok_and(|sql_type: SqlType| sql_type.limits_digits()) {
            options.0.insert(option(position), column.data_type.clone());
        }
    }
    options
}

/// Copies the recorded types into the metadata of a result's fields.
pub fn annotate(schema: &Schema, options: &Options) -> SchemaRef {
    let fields = schema.fields().iter().enumerate().map(|(position, field)| {
        let mut field = field.as_ref().clone();
        if let Some(sql_type) = options.0.get(&option(position)) {
            field.metadata_mut().insert(METADATA_KEY.to_owned(), sql_type.clone());
        }
        field
    });
    Arc::new(Schema::new_with_metadata(fields.collect::<Vec<_>>(), schema.metadata().clone()))
}

/// Returns the type with which a result's field is annotated, if any.
pub fn of_field(field: &Field) -> Option<SqlType> {
    field.metadata().get(METADATA_KEY)?.parse().ok()
}

fn option(position: usize) -> String {
    format!("$internal.result-type.{position}")
}
