//! The representation of changelogs: rows with weights, in place of Flink's `RowKind`.
//!
//! An updating stream has an extra last column, [`WEIGHT`]. A weight of 2 inserts the row twice, and -1
//! retracts it once. An append-only stream has no such column.
//!
//! A row's count in the result is the sum of its weights in any order, so any operator may merge equal rows.

use std::sync::Arc;

use datafusion::arrow::datatypes::{DataType, Field, Schema, SchemaRef};
pub use thalweg_graph::change_kind::WEIGHT;

/// Returns the Arrow field of the weight column.
pub fn weight_field() -> Field {
    Field::new(WEIGHT, DataType::Int64, false)
}

/// Returns the schema with the weight column appended.
pub fn with_weight(columns: &Schema) -> SchemaRef {
    let fields = columns.fields().iter().cloned().chain([Arc::new(weight_field())]);
    Arc::new(Schema::new(fields.collect::<Vec<_>>()))
}

/// Returns whether the schema ends with the weight column.
pub fn is_updating(columns: &Schema) -> bool {
    columns.fields().last().is_some_and(|field| field.name() == WEIGHT)
}

/// Returns the schema without its weight column, if it has one.
pub fn without_weight(columns: &SchemaRef) -> SchemaRef {
    match is_updating(columns) {
        true => Arc::new(Schema::new(columns.fields()[..columns.fields().len() - 1].to_vec())),
        false => Arc::clone(columns),
    }
}
