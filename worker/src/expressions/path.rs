//! Recognises and evaluates expressions that only name a column, or a field of one.

use std::sync::Arc;

use arrow::{
    array::{ArrayRef, AsArray as _, RecordBatch},
    datatypes::{DataType, Schema},
};
use datafusion::{
    error::Result,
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

/// Evaluates any expression. A path avoids DataFusion's function call, whose allocations and comparisons of
/// types weigh on small batches.
pub fn evaluate_to_array(expr: &PhysicalExprRef, batch: &RecordBatch) -> Result<ArrayRef> {
    match array_at_path(expr, batch) {
        Some(array) => Ok(Arc::clone(array)),
        None => expr.evaluate(batch)?.into_array(batch.num_rows()),
    }
}

fn array_at_path<'a>(expr: &PhysicalExprRef, batch: &'a RecordBatch) -> Option<&'a ArrayRef> {
    if let Some(column) = expr.downcast_ref::<Column>() {
        return batch.columns().get(column.index());
    }
    let call = ScalarFunctionExpr::try_downcast_func::<GetFieldFunc>(expr.as_ref())?;
    let (row, names) = call.args().split_first()?;
    names.iter().try_fold(array_at_path(row, batch)?, |row, name| {
        row.as_struct_opt()?.column_by_name(name.downcast_ref::<Literal>()?.value().try_as_str()??)
    })
}

#[cfg(test)]
mod tests {
    use arrow::{
        array::{Int32Array, StructArray},
        datatypes::Field,
    };
    use datafusion::{
        functions::core::get_field,
        physical_expr::expressions::{col, lit},
    };

    use super::*;

    #[test]
    fn a_path_has_the_values_that_datafusion_finds() {
        let nest = |array: ArrayRef| -> ArrayRef {
            let fields = vec![Field::new("a", array.data_type().clone(), true)];
            Arc::new(StructArray::new(fields.into(), vec![array], Some(vec![true, false, true].into())))
        };
        let rows = nest(nest(Arc::new(Int32Array::from(vec![1, 2, 3]))));
        let batch = RecordBatch::try_from_iter([("r", rows)]).unwrap().slice(1, 2);
        let mut args = vec![col("r", &batch.schema()).unwrap()];
        for _ in 0..2 {
            args.push(lit("a"));
            let call =
                ScalarFunctionExpr::try_new(get_field(), args.clone(), &batch.schema(), Arc::default());
            let path: PhysicalExprRef = Arc::new(call.unwrap());
            let expected = path.evaluate(&batch).unwrap().into_array(2).unwrap();
            assert_eq!(array_at_path(&path, &batch), Some(&expected));
        }
    }
}
