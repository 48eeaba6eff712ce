//! Plans `SUM(v) OVER (PARTITION BY k)` of a table as a join with the table's groups. Reading Parquet twice costs
//! less than sorting its rows, and holds none of them in memory.

use std::{collections::BTreeSet, sync::Arc};

use datafusion::{
    common::{
        JoinType, NullEquality, Result,
        tree_node::{Transformed, TransformedResult as _},
    },
    config::ConfigOptions,
    datasource::{physical_plan::FileScanConfig, source::DataSourceExec},
    physical_expr::{
        PhysicalExprRef,
        aggregate::{AggregateExprBuilder, AggregateFunctionExpr},
        expressions::Column,
        utils::collect_columns,
    },
    physical_optimizer::PhysicalOptimizerRule,
    physical_plan::{
        ExecutionPlan, WindowExpr,
        aggregates::{AggregateExec, AggregateMode, PhysicalGroupBy},
        execution_plan::reset_plan_states,
        filter::FilterExec,
        joins::{HashJoinExecBuilder, PartitionMode},
        projection::ProjectionExec,
        windows::{PlainAggregateWindowExpr, WindowAggExec},
    },
};

use super::cardinality::Estimator;
use crate::{
    canonical_floats::has_several_forms, fingerprint::has_volatile, functions::user::calls_user_function,
    tree::Tree as _,
};

type Plan = Arc<dyn ExecutionPlan>;

/// Fewer rows are sorted in less time than a second scan takes to start.
const ROWS_MIN: f64 = 10_000.0;

/// Runs after the build sides of joins are chosen, so that the groups stay the build side.
#[derive(Debug)]
pub struct PartitionTotals;

impl PhysicalOptimizerRule for PartitionTotals {
    fn optimize(&self, plan: Plan, _: &ConfigOptions) -> Result<Plan> {
        plan.transform_up(|node| Ok(as_join(&node)?.map_or(Transformed::no(node), Transformed::yes))).data()
    }

    fn name(&self) -> &str {
        "partition_totals"
    }

    fn schema_check(&self) -> bool {
        true
    }
}

fn as_join(node: &Plan) -> Result<Option<Plan>> {
    let Some(window) = node.downcast_ref::<WindowAggExec>() else { return Ok(None) };
    let (input, keys) = (window.input(), window.window_expr()[0].partition_by());
    let calls: Option<Vec<_>> = window.window_expr().iter().map(|call| total(call.as_ref(), keys)).collect();
    let Some(calls) = calls else { return Ok(None) };
    let is_plain = |key: &PhysicalExprRef| {
        key.data_type(&input.schema())
            .is_ok_and(|key| !(key.is_nested() || key.is_null() || has_several_forms(&key)))
    };
    let applies = !keys.is_empty()
        && keys.iter().all(is_plain)
        && !input.exists(|node| Ok(!is_part_of_scan(node)))?
        && !node.exists(|node| Ok(has_volatile(node)? || calls_user_function(node)?))?
        && Estimator::default().of(input).is_some_and(|estimate| estimate.rows >= ROWS_MIN);
    if !applies {
        return Ok(None);
    }
    let groups = groups(reset_plan_states(Arc::clone(input))?, keys, &calls)?;
    let on = keys.iter().enumerate().map(|(index, key)| (column(&groups, index), Arc::clone(key))).collect();
    let width = groups.schema().fields().len();
    let join = HashJoinExecBuilder::new(groups, Arc::clone(input), on, JoinType::Inner)
        .with_null_equality(NullEquality::NullEqualsNull)
        .with_partition_mode(PartitionMode::Partitioned)
        .build_exec()?;
    let (schema, sources) = (node.schema(), (width..join.schema().fields().len()).chain(keys.len()..width));
    let columns =
        sources.zip(schema.fields()).map(|(index, field)| (column(&join, index), field.name().clone()));
    Ok(Some(Arc::new(ProjectionExec::try_new(columns, Arc::clone(&join))?)))
}

/// Returns the call's aggregate, if that has a small state and its frame is the whole partition by `keys`.
fn total<'a>(call: &'a dyn WindowExpr, keys: &[PhysicalExprRef]) -> Option<&'a AggregateFunctionExpr> {
    let function = call.as_any().downcast_ref::<PlainAggregateWindowExpr>()?.get_aggregate_expr();
    // The analyzer has turned any `FILTER` into a `CASE` in the argument.
    let frame = call.get_window_frame();
    let applies = call.partition_by() == keys
        && frame.start_bound.is_unbounded()
        && frame.end_bound.is_unbounded()
        && !function.is_distinct()
        && matches!(function.fun().name(), "count" | "sum" | "min" | "max");
    applies.then_some(function)
}

fn is_part_of_scan(node: &Plan) -> bool {
    let is_cheap = |scan: &DataSourceExec| {
        let files = scan.data_source().downcast_ref::<FileScanConfig>();
        files.is_none_or(|files| files.file_source().file_type() == "parquet")
    };
    node.fetch().is_none()
        && (node.is::<FilterExec>()
            || node.is::<ProjectionExec>()
            || node.downcast_ref().is_some_and(is_cheap))
}

/// Groups `input`, and reads only the columns of the keys and the calls.
fn groups(input: Plan, keys: &[PhysicalExprRef], calls: &[&AggregateFunctionExpr]) -> Result<Plan> {
    let expressions = calls.iter().flat_map(|call| call.expressions()).chain(keys.iter().cloned());
    let read: BTreeSet<usize> =
        expressions.flat_map(|it| collect_columns(&it)).map(|it| it.index()).collect();
    let columns =
        read.iter().map(|index| (column(&input, *index), input.schema().field(*index).name().clone()));
    let input: Plan = Arc::new(ProjectionExec::try_new(columns, Arc::clone(&input))?);
    let renumbered = |expression: &PhysicalExprRef| {
        let renumber = |part: PhysicalExprRef| {
            let index = part.downcast_ref::<Column>().map(|old| read.range(..old.index()).count());
            Ok(index.map_or(Transformed::no(part), |index| Transformed::yes(column(&input, index))))
        };
        Arc::clone(expression).transform_up(renumber).data()
    };
    let calls = calls.iter().map(|call| {
        let arguments = call.expressions().iter().map(renumbered).collect::<Result<_>>()?;
        let builder = AggregateExprBuilder::new(Arc::new(call.fun().clone()), arguments);
        builder.schema(input.schema()).alias(call.name()).build().map(Arc::new)
    });
    let calls = calls.collect::<Result<Vec<_>>>()?;
    let named =
        keys.iter().enumerate().map(|(index, key)| Ok((renumbered(key)?, format!("partition_key{index}"))));
    let (by, schema) = (PhysicalGroupBy::new_single(named.collect::<Result<_>>()?), input.schema());
    let aggregate = |mode, by: PhysicalGroupBy, input| -> Result<Plan> {
        let filters = vec![None; calls.len()];
        Ok(Arc::new(AggregateExec::try_new(mode, by, calls.clone(), filters, input, Arc::clone(&schema))?))
    };
    aggregate(AggregateMode::FinalPartitioned, by.as_final(), aggregate(AggregateMode::Partial, by, input)?)
}

fn column(plan: &Plan, index: usize) -> PhysicalExprRef {
    Arc::new(Column::new(plan.schema().field(index).name(), index))
}
