//! The common type of nested values. SQL pairs the fields of rows by position, whereas DataFusion pairs them
//! by name.

use std::sync::Arc;

use arrow::{
    array::ArrayRef,
    datatypes::{DataType, FieldRef},
};
use datafusion::{
    common::{Result, exec_err},
    logical_expr::type_coercion::binary::type_union_resolution,
};

use crate::functions::{
    argument::{Call, type_name},
    conversion::{self, Session},
    date_time::common_time,
    zone::Zone,
};

/// Returns the type that holds the values of all `types`. Fields are named as in the first one.
pub fn common_type(types: &[DataType]) -> Option<DataType> {
    types.iter().try_fold(types.first()?.clone(), |common, next| wider(&common, next))
}

fn wider(left: &DataType, right: &DataType) -> Option<DataType> {
    use DataType::{Float64, List, Map, Struct};
    let field = |(left, right): (&FieldRef, &FieldRef)| {
        let field = left.as_ref().clone().with_data_type(wider(left.data_type(), right.data_type())?);
        Some(Arc::new(field.with_nullable(left.is_nullable() || right.is_nullable())))
    };
    match (left, right) {
        (List(left), List(right)) => field((left, right)).map(List),
        (Map(left, _), Map(right, _)) => Some(Map(field((left, right))?, false)),
        (Struct(left), Struct(right)) if left.len() == right.len() => {
            left.iter().zip(right).map(field).collect::<Option<_>>().map(Struct)
        }
        (float, decimal) | (decimal, float) if float.is_floating() && decimal.is_decimal() => Some(Float64),
        _ => {
            let both = [left.clone(), right.clone()];
            common_time(&both).or_else(|| type_union_resolution(&both))
        }
    }
}

/// Returns `given` with the field names of `model`, at every depth at which both have the same shape.
pub fn named_like(given: &DataType, model: &DataType) -> DataType {
    use DataType::{List, Map, Struct};
    let field = |(given, model): (&FieldRef, &FieldRef)| {
        let data_type = named_like(given.data_type(), model.data_type());
        Arc::new(given.as_ref().clone().with_name(model.name()).with_data_type(data_type))
    };
    match (given, model) {
        (List(given), List(model)) => List(field((given, model))),
        (Map(given, sorted), Map(model, _)) => Map(field((given, model)), *sorted),
        (Struct(given), Struct(model)) if given.len() == model.len() => {
            Struct(given.iter().zip(model).map(field).collect())
        }
        _ => given.clone(),
    }
}

/// Casts a column to a common type. Fails if a number in it does not fit, or a string would lose digits.
pub fn converted_exactly(column: &ArrayRef, target: &DataType, call: &Call) -> Result<ArrayRef> {
    let strict = Session { zone: Zone::of_session(call.config), lenient: false };
    let may_overflow = conversion::has_decimal(target) && column.data_type() != target;
    let convert = if may_overflow { conversion::cast_or_fail } else { conversion::cast };
    let result = convert(column, target, &strict)?;
    if conversion::loses_digits(column, target)? {
        return exec_err!(
            "a string would lose digits in {}, the common type of a collection's elements; cast them to a \
             type that holds their values",
            type_name(target)
        );
    }
    Ok(result)
}

/// Casts a column as `CAST` would in the session of `call`.
pub fn converted(column: &ArrayRef, target: &DataType, call: &Call) -> Result<ArrayRef> {
    conversion::cast(column, target, &Session { zone: Zone::of_session(call.config), lenient: false })
}
