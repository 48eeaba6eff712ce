//! Moves a [fallible](crate::fallible) filter into the inner join directly below it.
//!
//! The logical plan keeps such a condition above all joins, whose order is still open. There it would test every
//! pair of rows with equal keys. A join indexes its own filter, which fails only for those same pairs.

use std::sync::Arc;

use datafusion::{
    arrow::datatypes::Schema,
    common::{
        JoinSide, JoinType, Result,
        tree_node::{Transformed, TransformedResult as _},
    },
    config::ConfigOptions,
    physical_expr::{
        PhysicalExprRef, conjunction,
        expressions::{Column, LambdaExpr},
        split_conjunction,
        utils::collect_columns,
    },
    physical_expr_common::physical_expr::is_volatile,
    physical_optimizer::PhysicalOptimizerRule,
    physical_plan::{
        ExecutionPlan,
        filter::FilterExec,
        joins::{
            HashJoinExec,
            utils::{ColumnIndex, JoinFilter, build_join_schema},
        },
        projection::ProjectionExec,
    },
};

use crate::{
    exec::key_filter::{column_index, join_columns},
    fallible::{has_user_call, may_fail},
    tree::Tree as _,
};

type Plan = Arc<dyn ExecutionPlan>;

/// Must run after the order of joins is chosen.
#[derive(Debug)]
pub struct JoinFilters;

impl PhysicalOptimizerRule for JoinFilters {
    fn optimize(&self, plan: Plan, _: &ConfigOptions) -> Result<Plan> {
        let plan = plan.transform_up(|node| {
            let merged = merge(&node)?;
            Ok(merged.map_or(Transformed::no(node), Transformed::yes))
        });
        plan.data()
    }

    fn name(&self) -> &str {
        "join_filters"
    }

    fn schema_check(&self) -> bool {
        true
    }
}

/// An inner join with the filters above it. Columns are numbered through its left and then its right input.
struct FilteredJoin<'a> {
    join: &'a HashJoinExec,
    /// In the order of evaluation.
    conditions: Vec<PhysicalExprRef>,
    output: Vec<usize>,
}

impl<'a> FilteredJoin<'a> {
    fn of(node: &'a Plan) -> Option<Self> {
        if node.fetch().is_some() {
            return None;
        }
        if let Some(select) = node.downcast_ref::<ProjectionExec>() {
            let mut found = Self::of(select.input())?;
            let picked = select.expr().iter().map(|it| column_index(&it.expr).map(|at| found.output[at]));
            found.output = picked.collect::<Option<_>>()?;
            return Some(found);
        }
        if let Some(filter) = node.downcast_ref::<FilterExec>() {
            let mut found = Self::of(filter.input())?;
            found.conditions.push(renumber(filter.predicate(), &|at| found.output[at]).ok()?);
            if let Some(kept) = filter.projection() {
                found.output = kept.iter().map(|at| found.output[*at]).collect();
            }
            return Some(found);
        }
        let join = node.downcast_ref::<HashJoinExec>().filter(|join| *join.join_type() == JoinType::Inner)?;
        let width = join.left().schema().fields().len();
        let number = |it: &ColumnIndex| if it.side == JoinSide::Left { it.index } else { width + it.index };
        let mut conditions = Vec::new();
        if let Some(own) = join.filter() {
            conditions.push(renumber(own.expression(), &|at| number(&own.column_indices()[at])).ok()?);
        }
        Some(Self { join, conditions, output: join_columns(join).iter().map(number).collect() })
    }
}

fn merge(node: &Plan) -> Result<Option<Plan>> {
    let filter = node.downcast_ref::<FilterExec>();
    let filter = filter.filter(|it| may_fail(it.predicate(), &it.input().schema()));
    let Some(FilteredJoin { join, conditions, output }) = filter.and_then(|_| FilteredJoin::of(node)) else {
        return Ok(None);
    };
    let (all, origins) = build_join_schema(&join.left().schema(), &join.right().schema(), &JoinType::Inner);
    let condition = conjunction(conditions.iter().flat_map(split_conjunction).cloned());
    let compares_sides = split_conjunction(&condition).into_iter().any(|part| {
        let reads = |side: JoinSide| collect_columns(part).iter().any(|it| origins[it.index()].side == side);
        reads(JoinSide::Left) && reads(JoinSide::Right) && may_fail(part, &all)
    });
    // A lambda's variables are numbered after the columns of its input.
    let has_lambda = condition.exists(|part| Ok(part.is::<LambdaExpr>()))?;
    if !compares_sides || has_lambda || is_volatile(&condition) || has_user_call(&condition) {
        return Ok(None);
    }
    let mut read: Vec<usize> = collect_columns(&condition).iter().map(Column::index).collect();
    read.sort_unstable();
    read.dedup();
    let schema = all.project(&read)?;
    let condition = renumber(&condition, &|at| read.partition_point(|other| *other < at))?;
    let condition = replace_columns(&condition, &|it| column(&schema, it.index()))?;
    let columns = read.iter().map(|at| origins[*at].clone()).collect();
    let filter = JoinFilter::new(condition, columns, Arc::new(schema));
    let join = join.builder().with_filter(Some(filter)).with_projection(None).build_exec()?;
    let names = node.schema();
    let values = output.iter().zip(names.fields()).map(|(at, it)| (column(&all, *at), it.name().clone()));
    let values: Vec<(PhysicalExprRef, String)> = values.collect();
    Ok(Some(Arc::new(ProjectionExec::try_new(values, join)?)))
}

fn column(schema: &Schema, at: usize) -> PhysicalExprRef {
    Arc::new(Column::new(schema.field(at).name(), at))
}

fn renumber(expr: &PhysicalExprRef, number: &dyn Fn(usize) -> usize) -> Result<PhysicalExprRef> {
    replace_columns(expr, &|it| Arc::new(Column::new(it.name(), number(it.index()))))
}

fn replace_columns(
    expr: &PhysicalExprRef,
    value: &dyn Fn(&Column) -> PhysicalExprRef,
) -> Result<PhysicalExprRef> {
    let replaced = Arc::clone(expr).transform_up(|part| {
        let new = part.downcast_ref::<Column>().map(value);
        Ok(new.map_or(Transformed::no(part), Transformed::yes))
    });
    replaced.data()
}
