//! Recognises expressions that only name a column, or a field of one.

use arrow::datatypes::{DataType, Schema};
use datafusion::{
    functions::core::getfield::GetFieldFunc,
    physical_expr::{
        PhysicalExprRef, ScalarFunctionExpr,
        expressions::{Column, Literal},
    },
};

/// Returns whether `expr` is like `a` or `a.b.c`. Its evaluation then copies nothing and cannot fail.
pub fn is_path(expr: &PhysicalExprRef, input: &Schema) -> bool {
    expr.is::<Column>() || is_field(expr, input).is_some()
}

/// The same function also looks up the keys of maps.
fn is_field(expr: &PhysicalExprRef, input: &Schema) -> Option<()> {
    let call = ScalarFunctionExpr::try_downcast_func::<GetFieldFunc>(expr.as_ref())?;
    let (row, names) = call.args().split_first().filter(|(row, _)| is_path(row, input))?;
    let field = |data_type, name: &PhysicalExprRef| {
        let DataType::Struct(fields) = data_type else { return None };
        let (_, field) = fields.find(name.downcast_ref::<Literal>()?.value().try_as_str()??)?;
        Some(field.data_type().clone())
    };
    names.iter().try_fold(row.data_type(input).ok()?, field).map(drop)
}
