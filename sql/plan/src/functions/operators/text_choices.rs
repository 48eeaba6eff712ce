//! Makes a choice between a string and a number a string, as `CASE` does: `COALESCE('007', 0)` is '007'.
//!
//! DataFusion converts the string, and scripts rely on that in `COALESCE(text, 0) + 1`. So a choice becomes a
//! string only where its reader does not need a number.

use arrow::datatypes::DataType;
use datafusion::{
    common::{DFSchema, Result, ScalarValue, tree_node::Transformed},
    logical_expr::{BinaryExpr, Case, Expr, ExprSchemable as _, Operator, cast, lit},
};

use crate::{
    functions::{argument::Kind, builtin::Builtin, collection::common_type, conversion::cast_parts},
    tree::Tree as _,
};

/// The functions that return or count their arguments without computing on them.
const PASSING: [&str; 15] = [
    "any_value",
    "array_agg",
    "collect",
    "count",
    "first_value",
    "json_array",
    "json_object",
    "json_string",
    "lag",
    "last_value",
    "lead",
    "listagg",
    "map_from_arrays",
    "named_struct",
    "nth_value",
];

/// `number_text(string, NULL of a number type)`: returns the string, and marks a choice for `number_texts`.
pub(super) const NUMBER_TEXT: &str = "number_text";

pub(super) fn function() -> Builtin {
    Builtin::internal(NUMBER_TEXT, |call| call.column(0)).takes(&[Kind::Text, Kind::Any])
}

fn marked_text(value: Expr, number: &DataType) -> Expr {
    let model = lit(ScalarValue::try_from(number).unwrap_or(ScalarValue::Null));
    function().into_udf().call(vec![cast(value, DataType::Utf8View), model])
}

/// Rewrites the choices in one expression of an operator.
pub fn keep_text(expr: Expr, schema: &DFSchema) -> Result<Transformed<Expr>> {
    let mut rewritten = expr.transform_up(|mut reader| {
        let changed = rewrite_operands(&mut reader, schema);
        Ok(Transformed::new_transformed(reader, changed))
    })?;
    rewritten.transformed |= as_text(&mut rewritten.data, schema);
    Ok(rewritten)
}

fn rewrite_operands(reader: &mut Expr, schema: &DFSchema) -> bool {
    let is_cast = cast_parts(reader).is_some();
    let operands: Vec<&mut Expr> = match reader {
        Expr::Cast(written) => vec![&mut written.expr],
        Expr::TryCast(written) => vec![&mut written.expr],
        Expr::IsNull(value) | Expr::IsNotNull(value) => vec![value],
        Expr::Like(test) => vec![&mut test.expr],
        Expr::InList(test) => vec![&mut test.expr],
        Expr::Between(test) if is_number(&test.low, schema) => vec![&mut test.expr],
        Expr::BinaryExpr(BinaryExpr { left, op, right }) => match op {
            Operator::StringConcat | Operator::Eq | Operator::NotEq => vec![left, right],
            _ if op.negate().is_none() => Vec::new(),
            // One side stays a number, so that the two are still ordered as numbers.
            _ => {
                return is_number(right, schema) && as_text(left, schema)
                    || is_number(left, schema) && as_text(right, schema);
            }
        },
        Expr::ScalarFunction(call) if is_cast || PASSING.contains(&call.name()) => {
            call.args.iter_mut().collect()
        }
        Expr::AggregateFunction(call) if PASSING.contains(&call.func.name()) => {
            let params = &mut call.params;
            // With `DISTINCT`, the sort key must stay equal to the argument.
            let keys = params.order_by.iter_mut().take(usize::from(params.distinct));
            params.args.iter_mut().chain(keys.map(|key| &mut key.expr)).collect()
        }
        Expr::WindowFunction(call) => {
            let passed = usize::from(PASSING.contains(&call.fun.name()));
            let params = &mut call.params;
            params.args.iter_mut().take(passed).chain(&mut params.partition_by).collect()
        }
        _ => Vec::new(),
    };
    all_as_text(operands, schema)
}

fn all_as_text(values: Vec<&mut Expr>, schema: &DFSchema) -> bool {
    values.into_iter().fold(false, |changed, value| as_text(value, schema) | changed)
}

/// Rewrites `expr` if it is a choice, and the choices whose values it returns. Returns whether any changed.
fn as_text(expr: &mut Expr, schema: &DFSchema) -> bool {
    let call = match expr {
        Expr::Alias(alias) => return as_text(&mut alias.expr, schema),
        Expr::Case(case) => {
            let results = case.when_then_expr.iter_mut().map(|(_, result)| &mut **result);
            return all_as_text(results.chain(case.else_expr.as_deref_mut()).collect(), schema);
        }
        Expr::ScalarFunction(call) => call,
        _ => return false,
    };
    match (call.func.name(), &mut call.args[..]) {
        ("if", [_, values @ ..]) | ("coalesce" | "array_of" | "make_array", values) => unify(values, schema),
        ("ifnull", values) => all_as_text(values.iter_mut().collect(), schema),
        ("array_item", [array, _]) => as_text(array, schema),
        ("nullif", [value, other]) if !value.is_volatile() => {
            let changed = as_text(value, schema);
            if !is_text(value, schema) || !is_number(other, schema) {
                return changed;
            }
            let differs = Expr::eq(value.clone(), other.clone()).is_not_true();
            let kept = marked_text(value.clone(), &other.get_type(schema).unwrap_or(DataType::Null));
            *expr = Expr::Case(Case::new(None, vec![(Box::new(differs), Box::new(kept))], None));
            true
        }
        _ => false,
    }
}

fn unify(values: &mut [Expr], schema: &DFSchema) -> bool {
    let mut changed = all_as_text(values.iter_mut().collect(), schema);
    let numbers = values.iter().filter_map(|value| value.get_type(schema).ok().filter(DataType::is_numeric));
    let Some(number) = common_type(&Vec::from_iter(numbers)) else {
        return changed;
    };
    if values.iter().any(|value| is_text(value, schema) && !spells_number(value, &number)) {
        for value in values.iter_mut().filter(|value| is_number(value, schema)) {
            *value = marked_text(std::mem::take(value), &number);
            changed = true;
        }
    }
    changed
}

/// Returns whether the value is a literal that loses nothing as a `number`. A script's parameters are such.
fn spells_number(value: &Expr, number: &DataType) -> bool {
    let Some(text) = value.as_literal().and_then(|literal| literal.try_as_str()?) else { return false };
    let written = ScalarValue::from(text).cast_to(number).and_then(|value| value.cast_to(&DataType::Utf8));
    written.is_ok_and(|written| {
        let written = written.to_string();
        written.strip_prefix(text).is_some_and(|rest| rest.trim_matches(['.', '0']).is_empty())
    })
}

fn is_text(value: &Expr, schema: &DFSchema) -> bool {
    value.get_type(schema).is_ok_and(|found| found.is_string())
}

fn is_number(value: &Expr, schema: &DFSchema) -> bool {
    value.get_type(schema).is_ok_and(|found| found.is_numeric())
}
