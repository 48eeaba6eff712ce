//! Writes an expression for `EXPLAIN` much as a user would: columns by their names, and strings in quotes.

use std::sync::Arc;

use datafusion::{
    common::tree_node::{Transformed, TransformedResult as _, TreeNode as _},
    physical_expr::{
        PhysicalExprRef,
        expressions::{Column, DynamicFilterPhysicalExpr, Literal, UnKnownColumn},
    },
    physical_expr_common::physical_expr::fmt_sql,
};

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
        return Some(column.name().to_owned());
    }
    if part.is::<DynamicFilterPhysicalExpr>() {
        let keys: Vec<_> = part.children().into_iter().map(expression_text).collect();
        return Some(format!("runtime_filter({})", keys.join(", ")));
    }
    let string = part.downcast_ref::<Literal>()?.value().try_as_str()??;
    Some(format!("'{}'", string.replace('\'', "''")))
}
