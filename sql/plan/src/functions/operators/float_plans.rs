//! Applies the rules of `floats` to a whole plan, and passes the changed types on to all that read them.
//!
//! It also settles the types of `VALUES` and set operations. DataFusion's planner takes them from the first
//! branch or input, and its analyzer corrects neither `VALUES` nor the outer references of subqueries.

use std::sync::{Arc, atomic::Ordering};

use arrow::datatypes::{DataType, Field, Fields, Schema};
use datafusion::{
    common::{
        DFSchema, DFSchemaRef, ExprSchema as _, JoinType, NullEquality, Result, ScalarValue,
        tree_node::Transformed,
    },
    logical_expr::{
        Expr, Join, LogicalPlan, LogicalPlanBuilder, Union, expr_rewriter::NamePreserver,
        type_coercion::binary::binary_numeric_coercion, utils::merge_schema,
    },
    optimizer::analyzer::type_coercion::coerce_union_schema,
};

use super::{
    floats::{FloatRules, cast_columns, type_of, unify, widened_type},
    nested_floats,
    number_texts::order_as_numbers,
};
use crate::tree::{LogicalTree as _, Tree as _};

impl FloatRules<'_> {
    /// Rewrites a plan that has not been analyzed yet.
    pub fn apply(self, plan: LogicalPlan) -> Result<LogicalPlan> {
        Ok(self.plan(plan, &[])?.data)
    }

    /// `outer` holds the columns of the enclosing queries, the nearest last.
    fn plan(self, plan: LogicalPlan, outer: &[DFSchemaRef]) -> Result<Transformed<LogicalPlan>> {
        // Inputs come first, because subqueries refer to their columns.
        let mut visible = outer.to_vec();
        let plan = plan.map_children(|input| {
            let scopes = if is_lateral(&input) { &visible[..] } else { outer };
            let input = self.plan(input, scopes)?;
            visible.push(Arc::clone(input.data.schema()));
            Ok(input)
        })?;
        let plan =
            plan.transform_data(|plan| plan.rewrite_subqueries(|subquery| self.plan(subquery, &visible)))?;
        let plan = plan.transform_data(|plan| self.expressions(plan, outer))?;
        let has_choices = self.kept_text.is_some_and(|flag| flag.load(Ordering::Relaxed));
        let plan = if has_choices { plan.transform_data(order_as_numbers)? } else { plan };
        let plan =
            if self.retypes_nested { plan.transform_data(nested_floats::unify_columns)? } else { plan };
        let plan = if self.retypes { plan.transform_data(unify_columns)? } else { plan };
        let plan = plan.transform_data(allow_null_decimals)?;
        if plan.transformed { plan.map_data(LogicalPlan::recompute_schema) } else { Ok(plan) }
    }

    fn expressions(self, plan: LogicalPlan, outer: &[DFSchemaRef]) -> Result<Transformed<LogicalPlan>> {
        let (schema, names) = (merge_schema(&plan.inputs()), NamePreserver::new(&plan));
        // The schema of `VALUES` is not derived again.
        let kept_text = self.kept_text.filter(|_| !matches!(plan, LogicalPlan::Values(_)));
        let rules = Self { kept_text, ..self };
        plan.rewrite_expressions(|expr| {
            let name = names.save(&expr);
            let expr = expr.transform_up(|part| Ok(retype_outer_reference(part, outer)))?;
            let mut expr = expr.transform_data(|expr| rules.rewrite(expr, &schema))?;
            if self.retypes_nested {
                let unify_nested = |part| Ok(nested_floats::unify_operands(part, &schema));
                expr = expr.transform_data(|expr| expr.transform_up(unify_nested))?;
            }
            Ok(expr.update_data(|expr| name.restore(expr)))
        })
    }
}

fn is_lateral(plan: &LogicalPlan) -> bool {
    match plan {
        LogicalPlan::SubqueryAlias(alias) => is_lateral(&alias.input),
        other => matches!(other, LogicalPlan::Subquery(_)),
    }
}

/// An outer reference carries its own copy of the column's type.
fn retype_outer_reference(expr: Expr, outer: &[DFSchemaRef]) -> Transformed<Expr> {
    if let Expr::OuterReferenceColumn(old, column) = &expr
        && let Some(new) = outer.iter().rev().find_map(|scope| scope.field_from_column(column).ok())
        && new.data_type() != old.data_type()
    {
        return Transformed::yes(Expr::OuterReferenceColumn(Arc::clone(new), column.clone()));
    }
    Transformed::no(expr)
}

/// Unifies the values that an operator pairs without an expression.
fn unify_columns(plan: LogicalPlan) -> Result<Transformed<LogicalPlan>> {
    match plan {
        LogicalPlan::Union(union) => unify_inputs(union),
        LogicalPlan::Join(mut join) => {
            let (schema, mut changed) = (merge_schema(&[&*join.left, &*join.right]), false);
            for (left, right) in &mut join.on {
                changed |= unify(vec![left, right], &schema);
            }
            Transformed::new_transformed(LogicalPlan::Join(join), changed).transform_data(widen_set_operation)
        }
        LogicalPlan::Values(mut values) => {
            let (empty, mut changed) = (DFSchema::empty(), false);
            for cell in values.values.iter_mut().flatten() {
                if let Some(written) = marked_cell(cell) {
                    (*cell, changed) = (written.clone(), true);
                }
            }
            for (position, field) in values.schema.fields().iter().enumerate() {
                let cells: Vec<&mut Expr> = values.values.iter_mut().map(|row| &mut row[position]).collect();
                let mut types = cells.iter().map(|cell| type_of(cell, &empty));
                changed |= types.any(|found| found.is_floating() && found != *field.data_type());
                unify(cells, &empty);
            }
            match changed {
                true => LogicalPlanBuilder::values(values.values)?.build().map(Transformed::yes),
                false => Ok(Transformed::no(LogicalPlan::Values(values))),
            }
        }
        other => Ok(Transformed::no(other)),
    }
}

/// Makes a decimal column of `VALUES` nullable if a cell may overflow, which the planner does not expect.
fn allow_null_decimals(plan: LogicalPlan) -> Result<Transformed<LogicalPlan>> {
    let LogicalPlan::Values(mut values) = plan else { return Ok(Transformed::no(plan)) };
    let fields = values.schema.fields().iter().enumerate().map(|(position, field)| {
        let may_overflow = || values.values.iter().any(|row| fitting_literal(&row[position]).is_none());
        let is_nullable = field.is_nullable() || field.data_type().is_decimal() && may_overflow();
        Field::clone(field).with_nullable(is_nullable)
    });
    let fields = Fields::from_iter(fields);
    let is_changed = fields != *values.schema.fields();
    if is_changed {
        values.schema = Arc::new(DFSchema::try_from(Schema::new(fields))?);
    }
    Ok(Transformed::new_transformed(LogicalPlan::Values(values), is_changed))
}

/// Returns the value of a literal that fits all the casts around it.
fn fitting_literal(cell: &Expr) -> Option<ScalarValue> {
    match cell {
        Expr::Literal(value, _) => Some(value.clone()),
        Expr::Alias(alias) => fitting_literal(&alias.expr),
        Expr::Negative(operand) => fitting_literal(operand),
        Expr::Cast(cast) => fitting_literal(&cast.expr)?.cast_to(cast.field.data_type()).ok(),
        _ => None,
    }
}

fn unify_inputs(union: Union) -> Result<Transformed<LogicalPlan>> {
    let common = union.schema.fields().iter().enumerate().map(|(position, field)| {
        let inputs = union.inputs.iter().map(|input| input.schema().field(position));
        // The union's own field counts, because its inputs may have changed their types.
        widened_type(&inputs.chain([field]).map(|field| field.data_type().clone()).collect::<Vec<_>>())
    });
    let common: Vec<Option<DataType>> = common.collect();
    let has_floats = common.iter().any(Option::is_some);
    let inputs = match has_floats {
        true => union.inputs.iter().map(|input| cast_columns(input, &common)).collect::<Result<_>>()?,
        false => union.inputs,
    };
    let schema = Arc::new(coerce_union_schema(&inputs)?);
    let is_changed = has_floats || schema != union.schema;
    Ok(Transformed::new_transformed(LogicalPlan::Union(Union { inputs, schema }), is_changed))
}

/// Gives the numbers of `EXCEPT` and `INTERSECT` the common type of both sides, as `UNION` does. Their join
/// has the types of its left side.
fn widen_set_operation(plan: LogicalPlan) -> Result<Transformed<LogicalPlan>> {
    let LogicalPlan::Join(Join {
        left,
        right,
        join_type: JoinType::LeftSemi | JoinType::LeftAnti,
        null_equality: NullEquality::NullEqualsNull,
        ..
    }) = &plan
    else {
        return Ok(Transformed::no(plan));
    };
    let wider = left.schema().fields().iter().zip(right.schema().fields()).map(|(left, right)| {
        let (left, right) = (left.data_type(), right.data_type());
        let common = widened_type(&[left.clone(), right.clone()]);
        common.or_else(|| binary_numeric_coercion(left, right)).filter(|common| common != left)
    });
    let wider: Vec<Option<DataType>> = wider.collect();
    if wider.iter().all(Option::is_none) {
        return Ok(Transformed::no(plan));
    }
    cast_columns(&Arc::new(plan.recompute_schema()?), &wider).map(Arc::unwrap_or_clone).map(Transformed::yes)
}

/// Returns a cell that `syntax::unify_values` has marked, without the mark and the planner's cast around it.
fn marked_cell(cell: &Expr) -> Option<&Expr> {
    match cell {
        Expr::Cast(cast) => marked_cell(&cast.expr),
        Expr::ScalarFunction(call) if call.name() == "opaque" => call.args.first(),
        _ => None,
    }
}
