//! Turns an outer join into an inner join if the rows that it pads with NULLs are dropped further up.
//!
//! DataFusion does so only below a comparison in a filter. This rule also knows the keys of later joins, and
//! any condition on one column, such as `COALESCE(amount, 0) > 0`. An inner join can be reordered, and the keys
//! of either side can filter the other.

use std::sync::Arc;

use datafusion::{
    arrow::{
        array::{AsArray as _, RecordBatch, RecordBatchOptions},
        datatypes::Schema,
    },
    common::{
        JoinSide, JoinType, NullEquality, Result, ScalarValue,
        tree_node::{Transformed, TransformedResult as _},
    },
    config::ConfigOptions,
    physical_expr::{
        PhysicalExprRef, ScalarFunctionExpr,
        expressions::{Column, lit},
        split_conjunction,
        utils::collect_columns,
    },
    physical_optimizer::PhysicalOptimizerRule,
    physical_plan::{
        ExecutionPlan, execution_plan::replace_children_if_necessary, filter::FilterExec,
        joins::HashJoinExec, projection::ProjectionExec,
    },
};

use crate::{
    exec::key_filter::{column_index, join_columns, trace},
    tree::Tree as _,
};

type Plan = Arc<dyn ExecutionPlan>;

/// Must run before the sides and the order of joins are chosen.
#[derive(Debug)]
pub struct InnerJoins;

impl PhysicalOptimizerRule for InnerJoins {
    fn optimize(&self, plan: Plan, _: &ConfigOptions) -> Result<Plan> {
        let is_outer =
            |node: &Plan| node.downcast_ref::<HashJoinExec>().is_some_and(|join| join.join_type().is_outer());
        if plan.exists(|node| Ok(is_outer(node)))? { simplified(&plan, &[]) } else { Ok(plan) }
    }

    fn name(&self) -> &str {
        "inner_joins"
    }

    fn schema_check(&self) -> bool {
        true
    }
}

/// A row of `node` does not matter if any of its `required` columns is NULL.
fn simplified(node: &Plan, required: &[usize]) -> Result<Plan> {
    if let Some(join) = node.downcast_ref::<HashJoinExec>().filter(|join| join.fetch().is_none()) {
        return simplified_join(node, join, required);
    }
    let mut below = Vec::new();
    if node.is::<FilterExec>() || node.is::<ProjectionExec>() {
        below.extend(
            required.iter().filter_map(|column| trace(node, &[*column])).flat_map(|(_, columns)| columns),
        );
    }
    if let Some(filter) = node.downcast_ref::<FilterExec>() {
        let schema = filter.input().schema();
        below.extend(
            split_conjunction(filter.predicate()).into_iter().filter_map(|part| required_by(part, &schema)),
        );
    }
    let inputs = node.children().into_iter().map(|input| simplified(input, &below));
    replace_children_if_necessary(Arc::clone(node), inputs.collect::<Result<_>>()?)
}

fn simplified_join(node: &Plan, join: &HashJoinExec, required: &[usize]) -> Result<Plan> {
    let columns = join_columns(join);
    let [mut left, mut right] = [JoinSide::Left, JoinSide::Right].map(|side| {
        let columns = required.iter().map(|column| &columns[*column]);
        columns.filter(|column| column.side == side).map(|column| column.index).collect::<Vec<_>>()
    });
    let kind = match (*join.join_type(), !left.is_empty(), !right.is_empty()) {
        (JoinType::Left, _, true) | (JoinType::Right, true, _) | (JoinType::Full, true, true) => {
            JoinType::Inner
        }
        (JoinType::Full, true, false) => JoinType::Left,
        (JoinType::Full, false, true) => JoinType::Right,
        (kind, ..) => kind,
    };
    if matches!(kind, JoinType::Inner | JoinType::LeftSemi | JoinType::RightSemi)
        && join.null_equality() == NullEquality::NullEqualsNothing
    {
        left.extend(join.on().iter().filter_map(|(key, _)| column_index(key)));
        right.extend(join.on().iter().filter_map(|(_, key)| column_index(key)));
    }
    let inputs = vec![simplified(join.left(), &left)?, simplified(join.right(), &right)?];
    if kind == *join.join_type() {
        return replace_children_if_necessary(Arc::clone(node), inputs);
    }
    join.builder().with_new_children(inputs)?.with_type(kind).build_exec()
}

/// Returns the only column that a condition reads, unless a NULL in it passes. Functions are not called here,
/// because they may be a user's or random.
fn required_by(condition: &PhysicalExprRef, schema: &Schema) -> Option<usize> {
    let [column] = <[Column; 1]>::try_from(Vec::from_iter(collect_columns(condition))).ok()?;
    if condition.exists(|part| Ok(part.is::<ScalarFunctionExpr>())).ok()? {
        return None;
    }
    let null = lit(ScalarValue::try_new_null(schema.field(column.index()).data_type()).ok()?);
    let of_null = Arc::clone(condition).transform_up(|part| {
        Ok(if part.is::<Column>() { Transformed::yes(Arc::clone(&null)) } else { Transformed::no(part) })
    });
    let one_row = RecordBatchOptions::new().with_row_count(Some(1));
    let row = RecordBatch::try_new_with_options(Arc::new(Schema::empty()), Vec::new(), &one_row).ok()?;
    let outcome = of_null.data().ok()?.evaluate(&row).ok()?.into_array(1).ok()?;
    (outcome.as_boolean_opt()?.true_count() == 0).then_some(column.index())
}
