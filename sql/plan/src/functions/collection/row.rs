//! Reads and renames the fields of rows.

use std::sync::Arc;

use arrow::{
    array::{Array, ArrayRef, AsArray, StructArray},
    compute::{is_null, nullif},
    datatypes::{DataType, Field},
};
use datafusion::{
    common::{Result, ScalarValue},
    functions::core::expr_fn::get_field,
    logical_expr::{Expr, lit},
};

use super::{
    common_type::{converted, named_like},
    typing,
};
use crate::functions::{argument::Kind, builtin::Builtin};

/// Builds `row.field`.
pub fn field_of(row: Expr, field: &Field) -> Expr {
    // Readers fill a NOT NULL field of a NULL row with an arbitrary value.
    let row = if field.is_nullable() { row } else { null_fields().into_udf().call(vec![row]) };
    get_field(row, field.name().as_str())
}

/// `null_fields(row)`: makes the fields of each NULL row NULL. Arrow allows any value there, and DataFusion's
/// field access returns it.
pub fn null_fields() -> Builtin {
    Builtin::internal("null_fields", |call| push_nulls_down(call.column(0)?))
        .takes(&[Kind::Any])
        .returns_by(typing::first)
}

fn push_nulls_down(column: ArrayRef) -> Result<ArrayRef> {
    let Some(rows) = column.as_struct_opt().filter(|rows| rows.null_count() > 0) else { return Ok(column) };
    let absent = is_null(rows)?;
    let fields = rows.columns().iter().map(|field| push_nulls_down(nullif(field, &absent)?));
    let fields = fields.collect::<Result<_>>()?;
    Ok(Arc::new(StructArray::try_new(rows.fields().clone(), fields, rows.nulls().cloned())?))
}

/// Gives a value of the type `given` the field names of `model`. Unlike a cast, this does not fix the types
/// of the fields, which may still widen during type coercion.
pub fn with_names_of(value: Expr, given: &DataType, model: &DataType) -> Result<Expr> {
    if named_like(given, model) == *given {
        return Ok(value);
    }
    Ok(rename_fields().into_udf().call(vec![value, lit(ScalarValue::try_from(model)?)]))
}

/// `rename_fields(value, CAST(NULL AS model))`: implements [`with_names_of`].
pub fn rename_fields() -> Builtin {
    Builtin::internal("rename_fields", |call| converted(&call.column(0)?, call.return_type, call))
        .takes(&[Kind::Any, Kind::Any])
        .returns_by(|types| Ok(named_like(&types[0], &types[1])))
}
