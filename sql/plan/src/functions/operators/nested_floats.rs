//! Makes a floating-point number win over a decimal inside arrays, maps and rows, as `floats` does outside.

use std::{mem::take, sync::Arc};

use arrow::datatypes::DataType;
use datafusion::{
    common::{DFSchema, Result, tree_node::Transformed},
    logical_expr::{BinaryExpr, Expr, LogicalPlan, LogicalPlanBuilder, cast},
};

use super::floats::{cast_columns, type_of};
use crate::functions::collection::common_type;

/// The decimals to which DataFusion converts a FLOAT and a DOUBLE.
const COERCED: [DataType; 2] = [DataType::Decimal128(14, 7), DataType::Decimal128(30, 15)];

/// Casts the operands of a comparison or the results of a `CASE`.
pub(super) fn unify_operands(mut expr: Expr, schema: &DFSchema) -> Transformed<Expr> {
    let operands: Vec<&mut Expr> = match &mut expr {
        Expr::BinaryExpr(BinaryExpr { left, op, right }) if op.negate().is_some() => vec![left, right],
        Expr::InList(test) => test.list.iter_mut().chain([&mut *test.expr]).collect(),
        Expr::Case(case) => {
            let thens = case.when_then_expr.iter_mut().map(|(_, then)| then);
            thens.chain(&mut case.else_expr).map(AsMut::as_mut).collect()
        }
        _ => Vec::new(),
    };
    let Some(common) = mixed_type(operands.iter().map(|operand| type_of(operand, schema)).collect()) else {
        return Transformed::no(expr);
    };
    for operand in operands {
        *operand = cast(take(operand), common.clone());
    }
    Transformed::yes(expr)
}

/// Casts the cells of `VALUES` or the inputs of a `UNION`, whose schema the caller derives again.
pub(super) fn unify_columns(plan: LogicalPlan) -> Result<Transformed<LogicalPlan>> {
    match plan {
        LogicalPlan::Union(mut union) => {
            let common = (0..union.schema.fields().len()).map(|at| {
                mixed_type(union.inputs.iter().map(|it| it.schema().field(at).data_type().clone()).collect())
            });
            let common: Vec<Option<DataType>> = common.collect();
            let changed = common.iter().any(Option::is_some);
            if changed {
                let inputs = union.inputs.iter().map(|input| cast_columns(input, &common));
                union.inputs = inputs.collect::<Result<Vec<Arc<LogicalPlan>>>>()?;
            }
            Ok(Transformed::new_transformed(LogicalPlan::Union(union), changed))
        }
        LogicalPlan::Values(mut values) => {
            let empty = DFSchema::empty();
            let mut changed = false;
            for (at, field) in values.schema.fields().iter().enumerate() {
                if leaves(field.data_type()).into_iter().any(|leaf| COERCED.contains(leaf))
                    && let Some(common) = mixed_type(
                        values.values.iter().map(|row| type_of(written(&row[at]), &empty)).collect(),
                    )
                {
                    for row in &mut values.values {
                        row[at] = cast(written(&row[at]).clone(), common.clone());
                    }
                    changed = true;
                }
            }
            match changed {
                true => LogicalPlanBuilder::values(values.values)?.build().map(Transformed::yes),
                false => Ok(Transformed::no(LogicalPlan::Values(values))),
            }
        }
        other => Ok(Transformed::no(other)),
    }
}

/// Returns a cell without the planner's cast to the type of its column.
fn written(cell: &Expr) -> &Expr {
    if let Expr::Cast(added) = cell { &added.expr } else { cell }
}

/// Returns the common type of nested values, if it has a floating-point number where one has a decimal.
fn mixed_type(mut types: Vec<DataType>) -> Option<DataType> {
    types.retain(|found| !found.is_null());
    if !types.iter().all(DataType::is_nested) {
        return None;
    }
    let common = common_type(&types)?;
    let is_mixed = types.iter().any(|found| {
        leaves(found).into_iter().zip(leaves(&common)).any(|(from, to)| from.is_decimal() && to.is_floating())
    });
    is_mixed.then_some(common)
}

fn leaves(data_type: &DataType) -> Vec<&DataType> {
    match data_type {
        DataType::List(child) | DataType::Map(child, _) => leaves(child.data_type()),
        DataType::Struct(fields) => fields.iter().flat_map(|field| leaves(field.data_type())).collect(),
        leaf => vec![leaf],
    }
}
