//! Guards the physical filter pushdown, which looks a filter's columns up by name in each plan node.
//!
//! Physical names have no table, so `o.id` and `c.id` are both `id`. DataFusion then filters by the wrong
//! column. While it runs, a [`PushdownGuardExec`] above each such node holds back the filters on those names.
//! It also holds back filters on a column such as `RAND()` or `f(x)`, which would repeat the call, and
//! keeps [fallible](crate::fallible) filters above the joins and filters that drop rows before them.

use std::{collections::HashSet, fmt, sync::Arc};

use datafusion::{
    arrow::datatypes::Schema,
    common::{
        JoinType, Result, internal_err,
        tree_node::{Transformed, TransformedResult as _, TreeNodeRecursion},
    },
    config::ConfigOptions,
    execution::{SendableRecordBatchStream, TaskContext},
    physical_expr::{PhysicalExprRef, expressions::Column, utils::collect_columns},
    physical_expr_common::physical_expr::is_volatile,
    physical_optimizer::PhysicalOptimizerRule,
    physical_plan::{
        DisplayAs, DisplayFormatType, ExecutionPlan, PlanProperties,
        aggregates::AggregateExec,
        filter::FilterExec,
        filter_pushdown::{ChildFilterDescription, FilterDescription, FilterPushdownPhase},
        joins::HashJoinExec,
        projection::{ProjectionExec, make_with_child, try_embed_projection},
        union::UnionExec,
    },
};

use crate::{
    fallible::{has_user_call, may_fail},
    tree::Tree as _,
};

type Plan = Arc<dyn ExecutionPlan>;

/// Runs one phase of DataFusion's `FilterPushdown`, but not for ambiguous or volatile columns.
#[derive(Debug)]
pub struct GuardedFilterPushdown(pub Arc<dyn PhysicalOptimizerRule + Send + Sync>);

impl PhysicalOptimizerRule for GuardedFilterPushdown {
    fn optimize(&self, plan: Plan, options: &ConfigOptions) -> Result<Plan> {
        let guarded = plan.transform_up(|node| Ok(add_guard(node))).data()?;
        let pushed = self.0.optimize(guarded, options)?;
        pushed.transform_up(|node| Ok(remove_guard(node))).data()
    }

    fn name(&self) -> &str {
        self.0.name()
    }

    fn schema_check(&self) -> bool {
        true
    }
}

fn add_guard(node: Plan) -> Transformed<Plan> {
    let schema = node.schema();
    let mut held_back = repeated_names(&schema);
    for input in node.children() {
        held_back.extend(repeated_names(&input.schema()));
    }
    if let Some(join) = node.downcast_ref::<HashJoinExec>() {
        held_back.extend(unpaired_semi_join_keys(join));
    }
    held_back.extend(reused_names(&node));
    if let Some(projection) = node.downcast_ref::<ProjectionExec>() {
        let volatile = projection
            .expr()
            .iter()
            .filter(|column| is_volatile(&column.expr) || has_user_call(&column.expr));
        held_back.extend(volatile.map(|column| column.alias.clone()));
    }
    if held_back.is_empty() && !node.is::<FilterExec>() && !node.is::<HashJoinExec>() {
        return Transformed::no(node);
    }
    let columns = 0..schema.fields().len();
    let allowed = columns.filter(|&index| !held_back.contains(schema.field(index).name())).collect();
    Transformed::yes(Arc::new(PushdownGuardExec { input: node, allowed }))
}

pub(super) fn has_fallible_column(projection: &ProjectionExec) -> bool {
    projection.expr().iter().any(|column| may_fail(&column.expr, &projection.input().schema()))
}

pub(super) fn remove_guard(node: Plan) -> Transformed<Plan> {
    match node.downcast_ref::<PushdownGuardExec>() {
        Some(guard) => Transformed::yes(Arc::clone(&guard.input)),
        None => Transformed::no(node),
    }
}

fn repeated_names(schema: &Schema) -> HashSet<String> {
    let mut seen = HashSet::new();
    schema.fields().iter().map(|field| field.name()).filter(|name| !seen.insert(*name)).cloned().collect()
}

/// Returns the outputs of a union or an aggregation whose name means another column in an input.
fn reused_names(node: &Plan) -> Vec<String> {
    let means_other = |input: &Plan, name: &str, source: Option<usize>| {
        input.schema().index_of(name).is_ok_and(|found| Some(found) != source)
    };
    if let Some(aggregate) = node.downcast_ref::<AggregateExec>() {
        let keys = aggregate.group_expr().expr().iter().filter(|(key, name)| {
            means_other(aggregate.input(), name, key.downcast_ref::<Column>().map(Column::index))
        });
        return keys.map(|(_, name)| name.clone()).collect();
    }
    if !node.is::<UnionExec>() {
        return Vec::new();
    }
    let (schema, inputs) = (node.schema(), node.children());
    let names = schema.fields().iter().map(|field| field.name()).enumerate();
    let reused =
        names.filter(|(index, name)| inputs.iter().any(|input| means_other(input, name, Some(*index))));
    reused.map(|(_, name)| name.clone()).collect()
}

/// A semi join copies a filter on its key to the column of that name in the other input. Returns the keys for
/// which that column is not the other input's key.
fn unpaired_semi_join_keys(join: &HashJoinExec) -> Vec<String> {
    let name = |key: &PhysicalExprRef| key.downcast_ref::<Column>().map(|column| column.name().to_owned());
    let unpaired = |(left, right): &(PhysicalExprRef, PhysicalExprRef)| {
        let (key, other_key, other_input) = match join.join_type() {
            JoinType::LeftSemi => (name(left)?, name(right), join.right()),
            JoinType::RightSemi => (name(right)?, name(left), join.left()),
            _ => return None,
        };
        let has_name = other_input.schema().column_with_name(&key).is_some();
        (has_name && other_key.as_ref() != Some(&key)).then_some(key)
    };
    join.on().iter().filter_map(unpaired).collect()
}

/// Passes on only the filters whose columns are all `allowed`, and no filter or projection that may fail. It
/// is removed before the plan runs.
#[derive(Debug)]
pub(super) struct PushdownGuardExec {
    pub input: Plan,
    pub allowed: HashSet<usize>,
}

impl DisplayAs for PushdownGuardExec {
    fn fmt_as(&self, _: DisplayFormatType, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name())
    }
}

impl ExecutionPlan for PushdownGuardExec {
    fn name(&self) -> &str {
        "PushdownGuardExec"
    }

    fn properties(&self) -> &Arc<PlanProperties> {
        self.input.properties()
    }

    fn children(&self) -> Vec<&Plan> {
        vec![&self.input]
    }

    fn apply_expressions(
        &self,
        _: &mut dyn FnMut(&PhysicalExprRef) -> Result<TreeNodeRecursion>,
    ) -> Result<TreeNodeRecursion> {
        Ok(TreeNodeRecursion::Continue)
    }

    fn with_new_children(self: Arc<Self>, mut children: Vec<Plan>) -> Result<Plan> {
        Ok(Arc::new(Self { input: children.swap_remove(0), allowed: self.allowed.clone() }))
    }

    fn execute(&self, _: usize, _: Arc<TaskContext>) -> Result<SendableRecordBatchStream> {
        internal_err!("{} was left in the plan", self.name())
    }

    fn try_swapping_with_projection(&self, projection: &ProjectionExec) -> Result<Option<Plan>> {
        let unguarded = make_with_child(projection, &self.input)?;
        let Some(projection) = unguarded.downcast_ref::<ProjectionExec>() else { return Ok(None) };
        if !has_fallible_column(projection) {
            return self.input.try_swapping_with_projection(projection);
        }
        match self.input.downcast_ref::<FilterExec>() {
            Some(filter) => try_embed_projection(projection, filter),
            None => Ok(None),
        }
    }

    fn gather_filters_for_pushdown(
        &self,
        _: FilterPushdownPhase,
        filters: Vec<PhysicalExprRef>,
        _: &ConfigOptions,
    ) -> Result<FilterDescription> {
        let mut allowed = self.allowed.clone();
        for column in
            filters.iter().filter(|filter| may_fail(filter, &self.schema())).flat_map(collect_columns)
        {
            allowed.remove(&column.index());
        }
        let child = ChildFilterDescription::from_child_with_allowed_indices(&filters, allowed, &self.input)?;
        Ok(FilterDescription::new().with_child(child))
    }
}

#[cfg(test)]
mod tests {
    use datafusion::{
        arrow::datatypes::{DataType, Field},
        common::NullEquality,
        datasource::{
            physical_plan::{FileScanConfigBuilder, ParquetSource},
            source::DataSourceExec,
        },
        execution::object_store::ObjectStoreUrl,
        physical_optimizer::filter_pushdown::FilterPushdown,
        physical_plan::{coalesce_partitions::CoalescePartitionsExec, displayable, joins::PartitionMode},
    };

    use super::*;

    fn scan(names: &[&str]) -> Plan {
        let fields: Vec<Field> = names.iter().map(|name| Field::new(*name, DataType::Int64, true)).collect();
        let source = Arc::new(ParquetSource::new(Arc::new(Schema::new(fields))));
        let config = FileScanConfigBuilder::new(ObjectStoreUrl::local_filesystem(), source);
        DataSourceExec::from_data_source(config.build())
    }

    /// Joins two inputs on the columns with these indices.
    fn join(kind: JoinType, build: (Plan, usize), probe: (Plan, usize)) -> Plan {
        let key = |(input, index): &(Plan, usize)| -> PhysicalExprRef {
            Arc::new(Column::new(input.schema().field(*index).name(), *index))
        };
        let on = vec![(key(&build), key(&probe))];
        let (mode, nulls) = (PartitionMode::CollectLeft, NullEquality::NullEqualsNothing);
        Arc::new(HashJoinExec::try_new(build.0, probe.0, on, None, &kind, None, mode, nulls, false).unwrap())
    }

    /// Counts the runtime filters that reach the scan with the column `customer`: without the guard, and with it.
    fn filters_on_orders(plan: impl Fn() -> Plan) -> [usize; 2] {
        let unguarded = Arc::new(FilterPushdown::new_post_optimization());
        let guarded = GuardedFilterPushdown(unguarded.clone());
        [&*unguarded as &dyn PhysicalOptimizerRule, &guarded].map(|rule| {
            let pushed = rule.optimize(plan(), &ConfigOptions::default()).unwrap();
            let shown = displayable(pushed.as_ref()).indent(false).to_string();
            let orders = shown.lines().find(|line| line.contains("projection=[id, customer]")).unwrap();
            orders.matches("DynamicFilter").count()
        })
    }

    #[test]
    fn keys_for_one_id_do_not_reach_the_other_id() {
        let plan = || {
            let joined = join(JoinType::Inner, (scan(&["id", "customer"]), 1), (scan(&["id"]), 0));
            join(JoinType::Inner, (scan(&["k"]), 0), (Arc::new(CoalescePartitionsExec::new(joined)), 2))
        };
        assert_eq!(filters_on_orders(plan), [1, 0]);
    }

    #[test]
    fn a_semi_join_does_not_copy_keys_to_a_column_that_only_has_their_name() {
        let plan = || {
            let joined = join(JoinType::RightSemi, (scan(&["id", "customer"]), 1), (scan(&["id"]), 0));
            join(JoinType::Inner, (scan(&["k"]), 0), (joined, 0))
        };
        assert_eq!(filters_on_orders(plan), [1, 0]);
    }
}
