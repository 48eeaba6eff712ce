//! Lets a scan fetch only some fields of a nested column.
//!
//! DataFusion leaves out the fields that a cast drops, but only if the cast is applied directly to the file's
//! column. So the planner's cast must take the place of the one to the table's type.

use std::{collections::HashMap, sync::Arc};

use arrow::datatypes::{DataType, Field, FieldRef, Fields, Schema};
use datafusion::{
    common::{
        Result,
        tree_node::{Transformed, TreeNodeRecursion},
    },
    physical_expr::{
        PhysicalExprRef,
        expressions::{CastExpr, Column},
    },
};
use thalweg_plan::tree::Tree as _;

use crate::schema;

/// Removes the casts that only drop fields, where all uses of a column have the same one. Also returns those
/// columns with the types of their casts.
pub fn without_casts(expr: PhysicalExprRef, table: &Schema) -> Result<(PhysicalExprRef, Fields)> {
    let mut uses: HashMap<String, Option<FieldRef>> = HashMap::new();
    expr.apply(|node| {
        if let Some(field) = pruned_column(node, table) {
            let known = uses.entry(field.name().clone()).or_insert_with(|| Some(Arc::clone(&field)));
            known.take_if(|known| *known != field);
            return Ok(TreeNodeRecursion::Jump);
        }
        if let Some(column) = node.downcast_ref::<Column>() {
            uses.insert(column.name().to_owned(), None);
        }
        Ok(TreeNodeRecursion::Continue)
    })?;
    let pruned: Fields = uses.into_values().flatten().collect();
    if pruned.is_empty() {
        return Ok((expr, pruned));
    }
    let expr = expr.transform_down(|node| {
        Ok(match pruned_column(&node, table).is_some_and(|field| pruned.find(field.name()).is_some()) {
            true => Transformed::yes(Arc::clone(node.children()[0])),
            false => Transformed::no(node),
        })
    })?;
    Ok((expr.data, pruned))
}

fn pruned_column(node: &PhysicalExprRef, table: &Schema) -> Option<FieldRef> {
    let cast = node.downcast_ref::<CastExpr>().filter(|cast| cast.cast_type().is_nested())?;
    let (_, field) = table.fields().find(cast.expr().downcast_ref::<Column>()?.name())?;
    Some(clipped(field, cast.cast_type())).filter(|field| field.data_type() == cast.cast_type())
}

/// Casts a file's column to those of its fields that `wanted` has. They keep their stored names and types.
pub fn stored_fields(column: PhysicalExprRef, stored: &Field, wanted: &DataType) -> PhysicalExprRef {
    let kept = clipped(stored, wanted);
    if *kept == *stored { column } else { Arc::new(CastExpr::new(column, kept.data_type().clone(), None)) }
}

fn clipped(field: &Field, wanted: &DataType) -> FieldRef {
    let data_type = match (field.data_type(), wanted) {
        (DataType::List(element), DataType::List(wanted)) => {
            DataType::List(clipped(element, wanted.data_type()))
        }
        (DataType::Struct(fields), DataType::Struct(wanted)) => {
            let matches = schema::match_fields(fields, wanted).into_iter().zip(wanted.iter());
            let kept: Fields = matches
                .filter_map(|(position, wanted)| Some(clipped(&fields[position?], wanted.data_type())))
                .collect();
            // Only a field can tell which rows are NULL.
            DataType::Struct(if kept.is_empty() { fields.clone() } else { kept })
        }
        (other, _) => other.clone(),
    };
    Arc::new(field.clone().with_data_type(data_type))
}
