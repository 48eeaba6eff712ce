//! Applies the rules of `floats` to a whole plan, and passes the changed types on to all that read them.

use std::{collections::HashMap, sync::Arc};

use arrow::datatypes::{DataType, Field};
use datafusion::{
    common::{
        Column, DFSchema, Result,
        tree_node::{Transformed, TreeNode},
    },
    logical_expr::{
        Expr, LogicalPlan, LogicalPlanBuilder, Union, expr_rewriter::NamePreserver, utils::merge_schema,
    },
};

use super::floats::{FloatRules, cast_columns, common_float, type_of, unify};

impl FloatRules {
    /// Rewrites a plan that has not been analyzed yet.
    pub fn apply(self, plan: LogicalPlan) -> Result<LogicalPlan> {
        Ok(Pass { rules: self, retyped: HashMap::new() }.plan(plan)?.data)
    }
}

struct Pass {
    rules: FloatRules,
    /// The new types of columns, by their name and old type. An outer reference carries its own type.
    retyped: HashMap<(Column, DataType), DataType>,
}

impl Pass {
    fn plan(&mut self, plan: LogicalPlan) -> Result<Transformed<LogicalPlan>> {
        let before = Arc::clone(plan.schema());
        // Inputs come first, because subqueries refer to their columns.
        let plan = plan.map_children(|input| self.plan(input))?;
        let plan = plan.transform_data(|plan| plan.map_subqueries(|subquery| self.plan(subquery)))?;
        let plan = plan.transform_data(|plan| self.expressions(plan))?;
        let plan = if self.rules.retypes { plan.transform_data(unify_columns)? } else { plan };
        if !plan.transformed {
            return Ok(plan);
        }
        let plan = plan.data.recompute_schema()?;
        for (old, new) in before.iter().zip(plan.schema().fields()) {
            if old.1.data_type() != new.data_type() {
                self.retyped.insert((old.into(), old.1.data_type().clone()), new.data_type().clone());
            }
        }
        Ok(Transformed::yes(plan))
    }

    fn expressions(&self, plan: LogicalPlan) -> Result<Transformed<LogicalPlan>> {
        let (schema, names) = (merge_schema(&plan.inputs()), NamePreserver::new(&plan));
        plan.map_expressions(|expr| {
            let name = names.save(&expr);
            let expr = expr.transform_up(|part| Ok(self.outer_reference(part)))?;
            let expr = expr.transform_data(|expr| self.rules.rewrite(expr, &schema))?;
            Ok(expr.update_data(|expr| name.restore(expr)))
        })
    }

    fn outer_reference(&self, expr: Expr) -> Transformed<Expr> {
        if let Expr::OuterReferenceColumn(field, column) = &expr
            && let Some(new) = self.retyped.get(&(column.clone(), field.data_type().clone()))
        {
            let field = Arc::new(Field::clone(field).with_data_type(new.clone()));
            return Transformed::yes(Expr::OuterReferenceColumn(field, column.clone()));
        }
        Transformed::no(expr)
    }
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
            Ok(Transformed::new_transformed(LogicalPlan::Join(join), changed))
        }
        LogicalPlan::Values(mut values) => {
            let (empty, mut changed) = (DFSchema::empty(), false);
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

fn unify_inputs(union: Union) -> Result<Transformed<LogicalPlan>> {
    let common = union.schema.fields().iter().enumerate().map(|(position, field)| {
        let inputs = union.inputs.iter().map(|input| input.schema().field(position));
        // The union's own field counts, because its inputs may have changed their types.
        common_float(&inputs.chain([field]).map(|field| field.data_type().clone()).collect::<Vec<_>>())
    });
    let common: Vec<Option<DataType>> = common.collect();
    if common.iter().all(Option::is_none) {
        return Ok(Transformed::no(LogicalPlan::Union(union)));
    }
    let inputs = union.inputs.iter().map(|input| cast_columns(input, &common)).collect::<Result<_>>()?;
    Ok(Transformed::yes(LogicalPlan::Union(Union::try_new_with_loose_types(inputs)?)))
}
