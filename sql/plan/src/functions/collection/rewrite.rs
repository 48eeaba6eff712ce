//! Corrects how DataFusion compares and chooses nested values. It runs before type coercion, and again
//! whenever a plan is analyzed, so every step is idempotent.

use arrow::datatypes::DataType;
use datafusion::{
    common::{DFSchema, Result, config::ConfigOptions, tree_node::Transformed},
    logical_expr::{
        BinaryExpr, Case, Expr, ExprSchemable as _, Operator, expr_rewriter::FunctionRewrite, when,
    },
};

use super::{
    choice::first_choice,
    map_order::{has_map, sort_maps},
    row::{null_fields, with_names_of},
};
use crate::functions::builtin::Builtin;

/// Pairs the fields of rows by position, and hides the fields of a row that a condition made NULL.
#[derive(Debug)]
pub struct NestedRewrite;

impl FunctionRewrite for NestedRewrite {
    fn name(&self) -> &str {
        "flink_nested_values"
    }

    fn rewrite(&self, mut expr: Expr, schema: &DFSchema, _: &ConfigOptions) -> Result<Transformed<Expr>> {
        align_names(compared(&mut expr), schema)?;
        align_names(choices(&mut expr), schema)?;
        match &mut expr {
            Expr::BinaryExpr(_) | Expr::InList(_) => {}
            Expr::InSubquery(test) => {
                let members = test.subquery.subquery.schema().field(0).data_type();
                let given = test.expr.get_type(schema)?;
                *test.expr = with_names_of(std::mem::take(&mut *test.expr), &given, members)?;
            }
            Expr::Case(_) => hide_fields(&mut expr, schema)?,
            Expr::ScalarFunction(call) if matches!(call.name(), "coalesce" | "if" | "ifnull" | "nullif") => {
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

/// Makes comparisons ignore the order of a map's entries.
#[derive(Debug)]
pub struct MapEquality;

impl FunctionRewrite for MapEquality {
    fn name(&self) -> &str {
        "flink_map_equality"
    }

    fn rewrite(&self, mut expr: Expr, schema: &DFSchema, _: &ConfigOptions) -> Result<Transformed<Expr>> {
        if let Expr::ScalarFunction(call) = &expr
            && let ("nullif", [value, other]) = (call.name(), &call.args[..])
            && let result = expr.get_type(schema)?
            && has_map(&result)
        {
            let [left, right] =
                [value, other].map(|operand| sort_maps().into_udf().call(vec![operand.clone()]));
            let value = value.clone().cast_to(&result, schema)?;
            return when(left.eq(right).is_not_true(), value).end().map(Transformed::yes);
        }
        let operands = compared(&mut expr);
        if !nested_type(&operands, schema).as_ref().is_some_and(has_map) {
            return Ok(Transformed::no(expr));
        }
        operands.into_iter().for_each(|operand| wrap(operand, sort_maps()));
        Ok(Transformed::yes(expr))
    }
}

/// Returns the operands that `expr` compares with each other.
fn compared(expr: &mut Expr) -> Vec<&mut Expr> {
    use Operator::{Eq, Gt, GtEq, IsDistinctFrom, IsNotDistinctFrom, Lt, LtEq, NotEq};
    match expr {
        Expr::BinaryExpr(BinaryExpr {
            left,
            op: Eq | NotEq | Lt | LtEq | Gt | GtEq | IsDistinctFrom | IsNotDistinctFrom,
            right,
        }) => vec![left, right],
        Expr::InList(test) => [&mut *test.expr].into_iter().chain(&mut test.list).collect(),
        Expr::Case(Case { expr: Some(operand), when_then_expr, .. }) => [&mut **operand]
            .into_iter()
            .chain(when_then_expr.iter_mut().map(|(test, _)| &mut **test))
            .collect(),
        _ => Vec::new(),
    }
}

/// Returns the operands of which `expr` returns one.
fn choices(expr: &mut Expr) -> Vec<&mut Expr> {
    match expr {
        Expr::Case(case) => {
            let results = case.when_then_expr.iter_mut().map(|(_, result)| &mut **result);
            results.chain(case.else_expr.as_deref_mut()).collect()
        }
        Expr::ScalarFunction(call) => first_choice(call.name())
            .map_or_else(Vec::new, |first| call.args.iter_mut().skip(first).collect()),
        _ => Vec::new(),
    }
}

/// Returns the type of the first value that has one, if it is nested.
fn nested_type(values: &[&mut Expr], schema: &DFSchema) -> Option<DataType> {
    let mut types = values.iter().filter_map(|value| value.get_type(schema).ok());
    types.find(|found| !found.is_null()).filter(DataType::is_nested)
}

/// Gives nested values the field names of the first.
fn align_names(values: Vec<&mut Expr>, schema: &DFSchema) -> Result<()> {
    let Some(model) = nested_type(&values, schema) else { return Ok(()) };
    for value in values {
        let given = value.get_type(schema)?;
        *value = with_names_of(std::mem::take(value), &given, &model)?;
    }
    Ok(())
}

/// DataFusion's conditionals mark a row as NULL but leave its fields as they are.
fn hide_fields(choice: &mut Expr, schema: &DFSchema) -> Result<()> {
    if matches!(choice.get_type(schema), Ok(DataType::Struct(_))) && choice.nullable(schema)? {
        wrap(choice, null_fields());
    }
    Ok(())
}

/// Passes the value to `function`, unless it is such a call already.
pub(super) fn wrap(value: &mut Expr, function: Builtin) {
    if !is_call(value, &function) {
        *value = function.into_udf().call(vec![std::mem::take(value)]);
    }
}

fn is_call(expr: &Expr, function: &Builtin) -> bool {
    matches!(expr, Expr::ScalarFunction(call) if call.name() == function.name)
}
