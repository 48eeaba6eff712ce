//! The anchor decides the types of a recursive query. The worker converts the values of the recursive term,
//! and fails if one is out of range. Conversions that would round or parse are refused here.

use arrow::datatypes::{DataType, Schema};
use datafusion::{
    common::{
        Result,
        tree_node::{Transformed, TreeNodeRecursion},
    },
    logical_expr::{LogicalPlan, RecursiveQuery},
};
use thalweg_graph::sql_error::SqlErrorCode;
use thalweg_plan::{
    recursion::{is_work_table, reads_work_table, work_table},
    tree::{LogicalTree as _, Tree as _},
};

use crate::{
    bind::{Binder, decorrelate::outer_columns, type_name},
    error::PlanError,
};

impl Binder<'_> {
    /// Gives each work table the types that its anchor will have after the analyzer. Unlike a subquery, a
    /// scan does not follow when those change, as they do for `1E0` or a `CASE`.
    pub(in crate::bind) fn type_work_tables(&self, plan: LogicalPlan) -> Result<LogicalPlan, PlanError> {
        let typed = plan.rewrite_plans_up(|node| {
            let LogicalPlan::RecursiveQuery(mut query) = node else { return Ok(Transformed::no(node)) };
            let anchor = self.rewrite_types(LogicalPlan::clone(&query.static_term));
            let anchor =
                anchor.and_then(|anchor| self.analyze(anchor)).map_err(PlanError::into_datafusion)?;
            let term = LogicalPlan::clone(&query.recursive_term);
            query.recursive_term = retyped(term, &query.name, anchor.schema().as_arrow())?.data.into();
            Ok(Transformed::yes(LogicalPlan::RecursiveQuery(query)))
        });
        Ok(typed?.data)
    }
}

fn retyped(plan: LogicalPlan, name: &str, anchor: &Schema) -> Result<Transformed<LogicalPlan>> {
    if is_work_table(&plan, name) {
        work_table(name, anchor).map(Transformed::yes)
    } else if reads_work_table(&plan, name) {
        plan.map_children(|input| retyped(input, name, anchor))?.map_data(LogicalPlan::recompute_schema)
    } else {
        Ok(Transformed::no(plan))
    }
}

/// Checks the recursive queries of an analyzed plan.
pub fn check(plan: &LogicalPlan) -> Result<(), PlanError> {
    plan.visit_plans(|node| {
        if let LogicalPlan::RecursiveQuery(query) = node {
            check_columns(node, query).map_err(PlanError::into_datafusion)?;
        }
        Ok(TreeNodeRecursion::Continue)
    })?;
    Ok(())
}

fn check_columns(node: &LogicalPlan, query: &RecursiveQuery) -> Result<(), PlanError> {
    let name = &query.name;
    if let Some(outer) = outer_columns(node)?.first() {
        let message = format!(
            "the recursive query `{name}` cannot read `{outer}` of an enclosing query: start the recursion \
             from all its values, and join the result"
        );
        return Err(PlanError::new(SqlErrorCode::Unsupported, message).about(name));
    }
    let mut columns = query.static_term.schema().fields().iter().zip(query.recursive_term.schema().fields());
    let Some((anchor, term)) = columns.find(|(anchor, term)| !holds(anchor.data_type(), term.data_type()))
    else {
        return Ok(());
    };
    let message = format!(
        "column `{}` of `{name}` is {} in the anchor but {} in the recursive term: cast one to the type of \
         the other",
        anchor.name(),
        type_name(anchor.data_type()),
        type_name(term.data_type())
    );
    Err(PlanError::new(SqlErrorCode::Invalid, message).about(name))
}

/// Returns whether the anchor's type holds each value of the term's type that is within its range.
fn holds(anchor: &DataType, term: &DataType) -> bool {
    use DataType::{Float32, Float64, List, Map, Null, Struct, Time32, Time64, Timestamp};
    match (anchor, term) {
        (_, Null) => true,
        (List(anchor), List(term)) | (Map(anchor, _), Map(term, _)) => {
            holds(anchor.data_type(), term.data_type())
        }
        (Struct(anchor), Struct(term)) => {
            anchor.len() == term.len()
                && anchor.iter().zip(term).all(|(anchor, term)| holds(anchor.data_type(), term.data_type()))
        }
        (Timestamp(anchor, anchor_zone), Timestamp(term, term_zone)) => {
            anchor >= term && anchor_zone.is_some() == term_zone.is_some()
        }
        (Time32(anchor) | Time64(anchor), Time32(term) | Time64(term)) => anchor >= term,
        (Float32, Float64) => false,
        (Float32 | Float64, _) => term.is_numeric(),
        _ => match (scale(anchor), scale(term)) {
            (Some(anchor), Some(term)) => anchor >= term,
            _ => type_name(anchor) == type_name(term),
        },
    }
}

/// Returns the number of digits after the point, if the type is an exact number.
fn scale(data_type: &DataType) -> Option<i8> {
    match data_type {
        DataType::Decimal128(_, scale) | DataType::Decimal256(_, scale) => Some(*scale),
        _ => data_type.is_integer().then_some(0),
    }
}
