//! Fails a query if a value does not fit the common DECIMAL type of a `CASE`, a `UNION` or the like.
//!
//! A `CAST` gives NULL for such a value, but the user has not written these casts.

use arrow::{
    array::{Array, ArrayRef},
    datatypes::{DECIMAL128_MAX_PRECISION, DataType},
};
use datafusion::{
    common::{
        DFSchema, Result,
        config::ConfigOptions,
        exec_err,
        tree_node::{Transformed, TransformedResult as _},
    },
    logical_expr::{
        Expr, ExprSchemable as _, LogicalPlan, expr_rewriter::NamePreserver, lit, utils::merge_schema,
    },
    optimizer::AnalyzerRule,
};

use super::{
    Session, cast,
    nested::map_children,
    rewrite::{cast_call, cast_parts, needs_own},
};
use crate::{
    functions::argument::type_name,
    tree::{LogicalTree as _, Tree as _},
};

/// The analyzer rule that guards the casts which type coercion has just added.
#[derive(Debug)]
pub struct CommonDecimals;

impl AnalyzerRule for CommonDecimals {
    fn name(&self) -> &str {
        "common_decimals"
    }

    fn analyze(&self, plan: LogicalPlan, _: &ConfigOptions) -> Result<LogicalPlan> {
        let guarded = plan.rewrite_plans_up(|plan| {
            let schema = merge_schema(&plan.inputs());
            let names = NamePreserver::new(&plan);
            let is_values_of_several_rows =
                matches!(&plan, LogicalPlan::Values(values) if values.values.len() > 1);
            // The inputs of a `UNION` have their casts in a projection.
            let is_projection = matches!(plan, LogicalPlan::Projection(_));
            plan.rewrite_expressions(|expr| {
                let name = names.save(&expr);
                let expr = expr.transform_up(|expr| match returns_operand(&expr, &schema) {
                    true => expr.map_children(|operand| guard(operand, &schema)),
                    false => Ok(Transformed::no(expr)),
                })?;
                let expr =
                    if is_projection { expr.transform_data(|expr| guard(expr, &schema))? } else { expr };
                let expr = if is_values_of_several_rows {
                    expr.transform_data(|cell| guard_cell(cell, &schema))?
                } else {
                    expr
                };
                Ok(expr.update_data(|expr| name.restore(expr)))
            })
        });
        guarded.data()
    }
}

fn returns_operand(expr: &Expr, schema: &DFSchema) -> bool {
    match expr {
        Expr::ScalarFunction(call)
            if call.name().starts_with("array_") || call.name().starts_with("map_") =>
        {
            expr.get_type(schema).is_ok_and(|result| result.is_nested())
        }
        Expr::ScalarFunction(call) => {
            matches!(call.name(), "coalesce" | "ifnull" | "if" | "greatest" | "least")
        }
        _ => matches!(expr, Expr::Case(_) | Expr::Alias(_)),
    }
}

fn guard(expr: Expr, schema: &DFSchema) -> Result<Transformed<Expr>> {
    if let Expr::Cast(added) = &expr
        && let Ok(source) = added.expr.get_type(schema)
        && let Some(guarded) = guarded_cast(&added.expr, &source, added.field.data_type())
    {
        return Ok(Transformed::yes(guarded));
    }
    Ok(Transformed::no(expr))
}

/// The casts of `VALUES` are added before the analyzer runs. They can overflow only at the highest precision, where
/// `syntax::unify_values` has hidden the written ones.
fn guard_cell(cell: Expr, schema: &DFSchema) -> Result<Transformed<Expr>> {
    if let Expr::Alias(_) = cell {
        return cell.map_children(|value| guard_cell(value, schema));
    }
    if let Some((value, common @ DataType::Decimal128(DECIMAL128_MAX_PRECISION, _), false)) =
        cast_parts(&cell)
        && let source = value.get_type(schema)?
        && source.is_numeric()
        && let Some(guarded) = guarded_cast(value, &source, &common)
    {
        return Ok(Transformed::yes(guarded));
    }
    Ok(Transformed::no(cell))
}

/// Builds a cast to a common type that fails on overflow, if a decimal in that type can overflow.
pub fn guarded_cast(value: &Expr, source: &DataType, common: &DataType) -> Option<Expr> {
    // Only a job with legacy state turns a float into a decimal, and it keeps its answers.
    if source.is_floating() || !has_decimal(common) || !needs_own(source, common) {
        return None;
    }
    let Expr::ScalarFunction(mut call) = cast_call(value, common, false).ok()?? else { return None };
    call.args.push(lit(true));
    Some(Expr::ScalarFunction(call))
}

pub fn has_decimal(data_type: &DataType) -> bool {
    match data_type {
        DataType::List(child) | DataType::Map(child, _) => has_decimal(child.data_type()),
        DataType::Struct(fields) => fields.iter().any(|field| has_decimal(field.data_type())),
        _ => data_type.is_decimal(),
    }
}

/// Implements [`guarded_cast`].
pub fn cast_or_fail(column: &ArrayRef, common: &DataType, session: &Session) -> Result<ArrayRef> {
    if column.data_type().is_nested() && common.is_nested() {
        return map_children(column, common, &|_, child, common| cast_or_fail(child, common, session));
    }
    let converted = cast(column, common, session)?;
    if converted.logical_null_count() > column.logical_null_count() {
        return exec_err!(
            "a {} value does not fit {}, the common type of a CASE, UNION, ARRAY or the like; cast all its \
             inputs to a type that holds their values",
            type_name(column.data_type()),
            type_name(common)
        );
    }
    Ok(converted)
}
