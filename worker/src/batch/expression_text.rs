//! Writes an expression for `EXPLAIN` much as a user would: columns by their names, and strings in quotes.

use std::sync::Arc;

use arrow::{datatypes::DataType, util::display::array_value_to_string};
use datafusion::{
    common::tree_node::{Transformed, TransformedResult as _},
    physical_expr::{
        PhysicalExprRef, ScalarFunctionExpr,
        expressions::{Column, DynamicFilterPhysicalExpr, Literal, UnKnownColumn},
    },
    physical_expr_common::physical_expr::fmt_sql,
};
use thalweg_plan::tree::Tree as _;

/// Returns the text of an expression.
pub fn expression_text(expression: &PhysicalExprRef) -> String {
    // An unknown column is printed as its bare name, whichever way its parent prints its children.
    let readable = Arc::clone(expression).transform_down(|part| {
        Ok(match own_text(&part) {
            Some(text) => Transformed::yes(Arc::new(UnKnownColumn::new(&text)) as _),
            None => Transformed::no(part),
        })
    });
    fmt_sql(readable.data().as_ref().unwrap_or(expression).as_ref()).to_string()
}

fn own_text(part: &PhysicalExprRef) -> Option<String> {
    if let Some(column) = part.downcast_ref::<Column>() {
        return Some(column_text(column));
    }
    if let Some(call) = part.downcast_ref::<ScalarFunctionExpr>()
        && let ("cast_to" | "try_cast_to", [value, ..]) = (call.name(), call.args())
    {
        let cast = call.name().trim_end_matches("_to").to_ascii_uppercase();
        return Some(format!("{cast}({} AS {})", expression_text(value), call.return_type()));
    }
    if part.is::<DynamicFilterPhysicalExpr>() {
        let keys: Vec<_> = part.children().into_iter().map(expression_text).collect();
        return Some(format!("runtime_filter({})", keys.join(", ")));
    }
    let value = part.downcast_ref::<Literal>()?.value();
    let string = match value.data_type() {
        DataType::Interval(_) if !value.is_null() => {
            return Some(format!("INTERVAL '{}'", array_value_to_string(&value.to_array().ok()?, 0).ok()?));
        }
        _ => value.try_as_str()??,
    };
    Some(format!("'{}'", string.replace('\'', "''")))
}

/// The planner names the result of a call by the call's whole text. A long one is shown by its function and its
/// position in the input, because the operator that computes it has the rest.
fn column_text(column: &Column) -> String {
    let is_function = |name: &str| name.chars().all(|letter| letter.is_ascii_alphanumeric() || letter == '_');
    match column.name().split_once('(') {
        Some((function, rest)) if is_function(function) && rest.contains(' ') => {
            format!("{function}(…)@{}", column.index())
        }
        _ => column.name().to_owned(),
    }
}
