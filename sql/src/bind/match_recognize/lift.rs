//! Moves the analyzed columns and conditions from the projections around a match into its node.

use std::sync::Arc;

use arrow::datatypes::{DataType, Schema};
use datafusion::{
    common::{
        DFSchema, Result, ScalarValue,
        tree_node::{Transformed, TransformedResult as _},
    },
    logical_expr::{Expr, ExprSchemable as _, Extension, LogicalPlan, Projection, cast, ident, lit},
};
use thalweg_plan::{
    canonical_floats::{Canonical, has_several_forms},
    functions::{canonical::canonical, declared::DeclaredTypes, relational::match_key},
    match_recognize::{AnalyzedMatch, KEY, MatchRecognizeNode},
    tree::{LogicalTree as _, Tree as _},
};

use super::{relation::invalid, syntax::CONDITION};
use crate::{
    bind::{decorrelate::subquery_of, type_name},
    sharing::mark,
};

/// Gives each match in the plan its final node.
pub fn lift(plan: LogicalPlan, declared: &DeclaredTypes) -> Result<LogicalPlan> {
    let lifted = plan.rewrite_plans_up(|plan| {
        if let LogicalPlan::Projection(projection) = &plan
            && let LogicalPlan::Extension(Extension { node }) = projection.input.as_ref()
            && let Some(analyzed) = node.as_any().downcast_ref()
        {
            return lift_one(projection, analyzed, declared).map(Transformed::yes);
        }
        Ok(Transformed::no(plan))
    });
    lifted.data()
}

fn lift_one(
    projection: &Projection,
    analyzed: &AnalyzedMatch,
    declared: &DeclaredTypes,
) -> Result<LogicalPlan> {
    // Such a column is an argument that is computed once, in a projection below the one with the conditions.
    if projection.schema.fields().iter().any(|field| field.name().starts_with("__argument_")) {
        return Err(invalid(
            "in `MATCH_RECOGNIZE`, the arguments of a SQL function must be deterministic: select them in a subquery",
        ));
    }
    let (definition, mut exprs) = (&analyzed.clause.definition, projection.expr.clone());
    let mut conditions = vec![None; definition.variables.len()];
    for (variable, condition) in conditions.iter_mut().enumerate() {
        let name = format!("{CONDITION}{variable}");
        let Some(at) = projection.schema.index_of_column_by_name(None, &name) else { continue };
        let data_type = projection.schema.field(at).data_type();
        if !matches!(data_type, DataType::Boolean | DataType::Null) {
            let (variable, found) = (&definition.variables[variable], type_name(data_type));
            return Err(invalid(&format!(
                "the definition of `{variable}` must be a condition, but is {found}"
            )));
        }
        let placeholder = lit(ScalarValue::new_default(data_type)?).alias(name);
        *condition = Some(cast(std::mem::replace(&mut exprs[at], placeholder).unalias(), DataType::Boolean));
    }
    let fields = analyzed.schema.fields();
    let (outputs, operands) = fields.split_at(fields.len() - definition.operands.len());
    let schema_of = |fields: &[_]| DFSchema::try_from(Schema::new(fields.to_vec())).map(Arc::new);
    let (input, columns) = input_of(analyzed)?;
    let (clause, operands, schema) =
        (Arc::clone(&analyzed.clause), schema_of(operands)?, schema_of(outputs)?);
    let mut types = declared.columns(&projection.input);
    types.truncate(outputs.len());
    let node = Arc::new(MatchRecognizeNode { clause, input, columns, conditions, operands, schema, types });
    let matches = Arc::new(LogicalPlan::Extension(Extension { node }));
    Projection::try_new_with_schema(exprs, matches, Arc::clone(&projection.schema))
        .map(LogicalPlan::Projection)
}

/// Returns the operator's input, and the matcher's columns over that.
fn input_of(analyzed: &AnalyzedMatch) -> Result<(LogicalPlan, Vec<Expr>)> {
    let (mut exprs, table) = match &analyzed.input {
        LogicalPlan::SubqueryAlias(alias)
            if let LogicalPlan::Projection(projection) = without_mark(&alias.input) =>
        {
            (
                Vec::from_iter(projection.expr.iter().cloned().map(Expr::unalias)),
                Arc::clone(&projection.input),
            )
        }
        other => (other.schema().columns().into_iter().map(Expr::Column).collect(), Arc::new(other.clone())),
    };
    let columns = exprs.split_off(analyzed.clause.keys + analyzed.clause.order.len());
    let order = exprs.split_off(analyzed.clause.keys);
    let comparable = |key: Expr| {
        Ok(if has_several_forms(&key.get_type(table.schema())?) {
            canonical(Canonical::Key, key)
        } else {
            key
        })
    };
    let keys = exprs.into_iter().map(comparable).collect::<Result<Vec<_>>>()?;
    let key = if keys.is_empty() { lit(ScalarValue::Binary(Some(Vec::new()))) } else { match_key(keys) };
    let mut input = Vec::from_iter([key].into_iter().chain(order));
    let name = |index: usize| if index == 0 { KEY.to_owned() } else { format!("$input{index}") };
    let mut input_column = |column: Expr| {
        let index = input.iter().position(|known| *known == column).unwrap_or(input.len());
        input.extend((index == input.len()).then_some(column));
        ident(name(index))
    };
    let mut over_input = |expr: Expr| {
        let replaced = expr.transform_down(|part| {
            // The optimizer plans a subquery in a projection, but not in the match's node.
            let is_input = matches!(part, Expr::Column(_)) || subquery_of(&part).is_some();
            Ok(if is_input { Transformed::yes(input_column(part)) } else { Transformed::no(part) })
        });
        replaced.data()
    };
    let columns = columns.into_iter().map(&mut over_input).collect::<Result<_>>()?;
    let input = input.into_iter().enumerate().map(|(index, expr)| expr.alias(name(index))).collect();
    Ok((LogicalPlan::Projection(Projection::try_new(input, table)?), columns))
}

/// The input is a `WITH` query that only the match reads, so it needs no mark.
fn without_mark(input: &LogicalPlan) -> &LogicalPlan {
    match input {
        LogicalPlan::SubqueryAlias(alias) if mark::is_named(input) => alias.input.as_ref(),
        other => other,
    }
}
