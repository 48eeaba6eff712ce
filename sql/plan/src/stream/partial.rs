//! Partial aggregates, which the local phase of a group aggregation sends to the global phase.
//!
//! A partial row has the key columns, the total weight of its input rows and each aggregate's state. Partial
//! rows can be merged in any order.
//!
//! A row's weight replaces Flink's `RowKind`: 1 inserts it, -1 retracts it, and 2 inserts it twice.

use std::sync::Arc;

use datafusion::{
    arrow::datatypes::{DECIMAL256_MAX_PRECISION, DataType, Field, Schema, SchemaRef},
    error::Result,
    physical_plan::aggregates::AggregateExec,
};

use crate::functions::user::ExternalFunction;

/// Returns whether equal input rows may be merged into one weighted row. Each aggregate must either honor
/// weights (`COUNT`, `SUM`) or ignore duplicates (`MIN`, `MAX`).
pub fn takes_weights(aggregate: &AggregateExec) -> Result<bool> {
    let rows = aggregate.input_schema();
    for function in aggregate.aggr_expr() {
        let argument =
            function.expressions().first().map(|argument| argument.data_type(&rows)).transpose()?;
        let name = function.fun().name();
        if !matches!(name, "min" | "max") && !honors_weights(name, argument.as_ref()) {
            return Ok(false);
        }
    }
    Ok(true)
}

/// Returns the schema of partial rows, or `None` if an aggregate needs individual values: a `DISTINCT`
/// aggregate, a user's that cannot merge, or any but `COUNT` and `SUM` over `updating` input.
pub fn columns(aggregate: &AggregateExec, updating: bool) -> Result<Option<SchemaRef>> {
    let rows = aggregate.input_schema();
    let mut fields = Vec::new();
    for (at, (expr, _)) in aggregate.group_expr().expr().iter().enumerate() {
        fields.push(Field::new(format!("key{at}"), expr.data_type(&rows)?, expr.nullable(&rows)?));
    }
    fields.push(Field::new("weight", DataType::Int64, false));
    for function in aggregate.aggr_expr() {
        let argument =
            function.expressions().first().map(|argument| argument.data_type(&rows)).transpose()?;
        let is_distinct = function.is_distinct() || function.fun().name() == "distinct_values";
        let is_extreme = matches!(function.fun().name(), "min" | "max");
        if updating && !honors_weights(function.fun().name(), argument.as_ref()) || is_distinct && !is_extreme
        {
            return Ok(None);
        }
        if ExternalFunction::of_aggregate(function.fun()).is_some_and(|user| !user.description.can_merge) {
            return Ok(None);
        }
        let own = match (function.fun().name(), argument) {
            ("count", _) => vec![DataType::Int64],
            // The sum, the count, the rounding error, and the counts of the two infinities.
            ("sum", Some(DataType::Float64)) if updating => {
                vec![DataType::Float64, DataType::Int64, DataType::Float64, DataType::Int64, DataType::Int64]
            }
            ("sum", Some(argument @ (DataType::Int64 | DataType::Float64))) => {
                vec![argument, DataType::Int64]
            }
            ("sum", Some(DataType::Decimal128(_, scale))) => {
                vec![DataType::Decimal256(DECIMAL256_MAX_PRECISION, scale), DataType::Int64]
            }
            ("min" | "max", Some(argument)) if argument.is_primitive() => vec![argument],
            _ => function.state_fields()?.iter().map(|field| field.data_type().clone()).collect(),
        };
        for data_type in own {
            fields.push(Field::new(format!("state{}", fields.len()), data_type, true));
        }
    }
    Ok(Some(Arc::new(Schema::new(fields))))
}

fn honors_weights(function: &str, argument: Option<&DataType>) -> bool {
    matches!(
        (function, argument),
        ("count", _) | ("sum", Some(DataType::Int64 | DataType::Float64 | DataType::Decimal128(..)))
    )
}
