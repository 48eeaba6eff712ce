//! Checks the conversions in the plan of a Hive or Spark view, and gives it the columns that the catalog lists.

use arrow::datatypes::DataType;
use datafusion::{
    common::{DFSchema, tree_node::TreeNodeRecursion},
    logical_expr::{Expr, ExprSchemable as _, LogicalPlan, LogicalPlanBuilder, utils::merge_schema},
};
use thalweg_graph::sql_error::SqlErrorCode;
use thalweg_plan::{
    functions::{
        conversion::{cast_expr, cast_parts},
        operators::COMPARISON_CAST,
    },
    sql_type::SqlType,
    tree::{LogicalTree as _, Tree as _},
};

use super::differs;
use crate::{
    bind::{Binder, paths::selects_all, type_name},
    catalog::{ColumnKind, TableColumn, View},
    error::PlanError,
    parser::command::Query,
};

impl Binder<'_> {
    /// Binds the translated query of a view.
    pub(in crate::bind) async fn bind_hive_view(
        &self,
        query: &Query,
        view: &View,
    ) -> Result<LogicalPlan, PlanError> {
        let plan = self.bind_query(query).await?;
        check_conversions(&plan)?;
        // Spark stores `*` as it is written, and finds the columns by name.
        let names = plan.schema().fields().iter().map(|field| field.name().to_lowercase());
        let has_same_names = names.eq(view.columns.iter().map(|column| column.name.to_lowercase()));
        if plan.schema().fields().len() != view.columns.len() || selects_all(&query.ast) && !has_same_names {
            let message = "the columns of its tables have changed since it was created: recreate the view";
            return Err(PlanError::new(SqlErrorCode::Invalid, message));
        }
        let mut exprs = Vec::new();
        for ((qualifier, field), column) in plan.schema().iter().zip(TableColumn::physical(&view.columns)?) {
            let ColumnKind::Physical { sql_type: listed, .. } = &column.kind else { continue };
            let (found, wanted) = (field.data_type(), listed.to_arrow());
            if !holds_same_values(found, &wanted, listed) {
                let (name, found) = (&column.name, type_name(found));
                return Err(differs(&format!(
                    "an expression for `{name}` that is {listed} there and {found} here"
                )));
            }
            let value = Expr::Column((qualifier, field).into());
            let is_kept = *found == wanted || matches!(found, DataType::Timestamp(..));
            let value = if is_kept { value } else { cast_expr(value, found, &wanted)? };
            exprs.push(value.alias(column.name));
        }
        Ok(LogicalPlanBuilder::from(plan).project(exprs)?.build()?)
    }
}

/// A narrower integer, or a decimal with another scale, shows that an operator has computed something else.
fn holds_same_values(found: &DataType, wanted: &DataType, listed: &SqlType) -> bool {
    match (found, wanted) {
        (DataType::Null, _) => true,
        // `YEAR` and `RANK` return BIGINT here.
        (DataType::Int64, DataType::Int32) => true,
        (DataType::Decimal128(_, found), DataType::Decimal128(_, wanted)) => found == wanted,
        // The metastore's type says neither the precision of a timestamp, nor whether it is Spark's instant.
        (DataType::Timestamp(..), DataType::Timestamp(..)) => true,
        _ => {
            found == wanted || SqlType::from_arrow(found).is_ok_and(|found| found == listed.without_lengths())
        }
    }
}

fn check_conversions(plan: &LogicalPlan) -> Result<(), PlanError> {
    let mut refused = None;
    plan.visit_plans(|node| {
        let schema = merge_schema(&node.inputs());
        node.visit_expressions(|expr| {
            expr.apply(|expr| {
                refused = differing_conversion(expr, &schema);
                Ok(if refused.is_some() { TreeNodeRecursion::Stop } else { TreeNodeRecursion::Continue })
            })
        })
    })?;
    refused.map_or(Ok(()), |(from, to)| {
        Err(differs(&format!("a conversion from {} to {}", type_name(&from), type_name(&to))))
    })
}

/// Returns the types of a cast, written or implied, whose results differ.
fn differing_conversion(expr: &Expr, schema: &DFSchema) -> Option<(DataType, DataType)> {
    let (operands, is_cast) = match (cast_parts(expr), expr) {
        (Some((operand, ..)), _) => (std::slice::from_ref(operand), true),
        (None, Expr::ScalarFunction(call)) if call.name() == COMPARISON_CAST => (call.args.get(..1)?, true),
        (None, Expr::ScalarFunction(call)) => (&call.args[..], false),
        (None, _) => return None,
    };
    let to = expr.get_type(schema).ok()?;
    operands.iter().find_map(|operand| {
        let from = operand.get_type(schema).ok()?;
        let is_printed_alike = from.is_string() || from.is_integer() || from.is_nested() || from.is_null();
        let differs = match to.is_string() {
            true => !is_printed_alike && from != DataType::Date32,
            // Hive makes NULL of text that it cannot read, and in Spark 3 `'1.5' = 1` is true.
            false if from.is_string() => is_cast && !is_plain_literal(operand, &to),
            false => is_cast && from.is_floating() && !to.is_floating(),
        };
        differs.then(|| (from, to.clone()))
    })
}

/// Returns whether a string is a literal that stands for a time or an integer.
fn is_plain_literal(string: &Expr, to: &DataType) -> bool {
    let Expr::Literal(value, _) = string else { return false };
    to.is_temporal() || value.to_string().parse::<i64>().is_ok()
}
