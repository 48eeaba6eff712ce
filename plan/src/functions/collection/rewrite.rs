//! Corrects how DataFusion compares and chooses nested values. It runs before type coercion, and again
//! whenever a plan is analyzed, so every step is idempotent.

use arrow::datatypes::DataType;
use datafusion::{
    common::{DFSchema, Result, config::ConfigOptions, tree_node::Transformed},
    logical_expr::{BinaryExpr, Expr, ExprSchemable as _, Operator, expr_rewriter::FunctionRewrite},
};

use super::{
    map::sort_maps,
    row::{null_fields, with_names_of},
};
use crate::functions::builtin::Builtin;

/// Pairs the fields of rows by position, compares maps regardless of their order, and hides the fields of a
/// row that a condition made NULL.
#[derive(Debug)]
pub struct NestedRewrite;

impl FunctionRewrite for NestedRewrite {
    fn name(&self) -> &str {
        "flink_nested_values"
    }

    fn rewrite(&self, mut expr: Expr, schema: &DFSchema, _: &ConfigOptions) -> Result<Transformed<Expr>> {
        match &mut expr {
            Expr::BinaryExpr(BinaryExpr { left, op, right }) if is_comparison(*op) => {
                make_comparable(vec![left, right], schema)?;
            }
            Expr::InList(test) => {
                make_comparable([&mut *test.expr].into_iter().chain(&mut test.list).collect(), schema)?;
            }
            Expr::Case(case) => {
                let (mut tests, mut results): (Vec<_>, Vec<_>) =
                    case.when_then_expr.iter_mut().map(|(test, result)| (&mut **test, &mut **result)).unzip();
                if let Some(operand) = &mut case.expr {
                    tests.insert(0, operand);
                    make_comparable(tests, schema)?;
                }
                results.extend(case.else_expr.as_deref_mut());
                align_names(&mut results, schema)?;
                hide_fields(&mut expr, schema)?;
            }
            Expr::ScalarFunction(call) if matches!(call.name(), "if" | "nullif") => {
                hide_fields(&mut expr, schema)?
            }
            Expr::ScalarFunction(call) if call.name() == null_fields().name => {
                // Its argument may have just been wrapped a second time.
                if let Some(inner) = call.args.pop_if(|inner| is_call(inner, &null_fields())) {
                    expr = inner;
                }
            }
            _ => return Ok(Transformed::no(expr)),
        }
        Ok(Transformed::yes(expr))
    }
}

fn is_comparison(operator: Operator) -> bool {
    use Operator::*;
    matches!(operator, Eq | NotEq | Lt | LtEq | Gt | GtEq | IsDistinctFrom | IsNotDistinctFrom)
}

fn make_comparable(mut operands: Vec<&mut Expr>, schema: &DFSchema) -> Result<()> {
    if align_names(&mut operands, schema)?.as_ref().is_some_and(has_map) {
        operands.into_iter().for_each(|operand| wrap(operand, sort_maps()));
    }
    Ok(())
}

/// If the values are nested, gives all the field names of the first, and returns its type.
fn align_names(values: &mut [&mut Expr], schema: &DFSchema) -> Result<Option<DataType>> {
    // Type coercion reports the expressions that have no type.
    let first = values.iter().filter_map(|value| value.get_type(schema).ok()).find(|found| !found.is_null());
    let Some(model) = first.filter(DataType::is_nested) else { return Ok(None) };
    for value in values {
        let given = value.get_type(schema)?;
        **value = with_names_of(std::mem::take(*value), &given, &model)?;
    }
    Ok(Some(model))
}

/// DataFusion's conditionals mark a row as NULL but leave its fields as they are.
fn hide_fields(choice: &mut Expr, schema: &DFSchema) -> Result<()> {
    if matches!(choice.get_type(schema), Ok(DataType::Struct(_))) && choice.nullable(schema)? {
        wrap(choice, null_fields());
    }
    Ok(())
}

fn has_map(data_type: &DataType) -> bool {
    match data_type {
        DataType::Map(..) => true,
        DataType::List(item) => has_map(item.data_type()),
        DataType::Struct(fields) => fields.iter().any(|field| has_map(field.data_type())),
        _ => false,
    }
}

fn wrap(value: &mut Expr, function: Builtin) {
    if !is_call(value, &function) {
        *value = function.into_udf().call(vec![std::mem::take(value)]);
    }
}

fn is_call(expr: &Expr, function: &Builtin) -> bool {
    matches!(expr, Expr::ScalarFunction(call) if call.name() == function.name)
}
