//! Builds the physical plan for a chosen join order. Each join emits only the columns that are still needed.

use std::{collections::BTreeSet, sync::Arc};

use datafusion::{
    arrow::datatypes::SchemaRef,
    common::{
        JoinType, NullEquality, Result, internal_datafusion_err,
        tree_node::{Transformed, TransformedResult},
    },
    config::ConfigOptions,
    physical_expr::{PhysicalExpr, expressions::Column},
    physical_plan::{
        ExecutionPlan,
        filter::FilterExec,
        joins::{HashJoinExec, PartitionMode},
        projection::ProjectionExec,
    },
};

use super::{
    join_graph::{ColumnRef, Condition, JoinGraph},
    order::Tree,
};
use crate::tree::Tree as _;

/// Assumed size of one value when estimating a build side.
const COLUMN_BYTES: f64 = 16.0;

/// The plan of a subtree, with the origin of each output column.
struct Subplan {
    plan: Arc<dyn ExecutionPlan>,
    columns: Vec<ColumnRef>,
    relations: BTreeSet<usize>,
}

/// Builds the plan for `tree`, with the columns and names of `schema`.
pub fn plan(
    graph: &JoinGraph,
    tree: &Tree,
    schema: &SchemaRef,
    config: &ConfigOptions,
) -> Result<Arc<dyn ExecutionPlan>> {
    let built = subtree(graph, tree, config)?;
    let names = schema.fields().iter().map(|field| field.name().clone());
    let columns = graph.output.iter().zip(names).map(|(member, name)| Ok((built.column(*member)?, name)));
    Ok(Arc::new(ProjectionExec::try_new(columns.collect::<Result<Vec<_>>>()?, built.plan)?))
}

fn subtree(graph: &JoinGraph, tree: &Tree, config: &ConfigOptions) -> Result<Subplan> {
    let (build, probe, build_rows) = match tree {
        Tree::Relation(relation) => return Ok(Subplan::relation(graph, *relation)),
        Tree::Join { build, probe, build_rows } => (build, probe, *build_rows),
    };
    let (build, probe) = (subtree(graph, build, config)?, subtree(graph, probe, config)?);
    let mut on = Vec::new();
    for class in &graph.classes {
        let in_side = |side: &Subplan| class.iter().find(|member| side.columns.contains(member)).copied();
        if let (Some(a), Some(b)) = (in_side(&build), in_side(&probe)) {
            on.push((build.column(a)?, probe.column(b)?));
        }
    }
    let relations: BTreeSet<usize> = build.relations.union(&probe.relations).copied().collect();
    let conditions: Vec<&Condition> = graph
        .conditions
        .iter()
        .filter(|condition| {
            let reads =
                |set: &BTreeSet<usize>| condition.columns.iter().all(|member| set.contains(&member.relation));
            reads(&relations) && !reads(&build.relations) && !reads(&probe.relations)
        })
        .collect();
    let all: Vec<ColumnRef> = build.columns.iter().chain(&probe.columns).copied().collect();
    let kept = kept(graph, &all, &relations, &conditions);
    let projection =
        kept.iter().filter_map(|member| all.iter().position(|column| column == member)).collect();
    let mode = mode(build_rows, build.columns.len(), config);
    let join = HashJoinExec::try_new(
        build.plan,
        probe.plan,
        on,
        None,
        &JoinType::Inner,
        Some(projection),
        mode,
        NullEquality::NullEqualsNothing,
        false,
    )?;
    let mut built = Subplan { plan: Arc::new(join), columns: kept, relations };
    for condition in conditions {
        let predicate = built.rebased(condition)?;
        built.plan = Arc::new(FilterExec::try_new(predicate, Arc::clone(&built.plan))?);
    }
    Ok(built)
}

/// Returns the columns that the output, a condition or a later join needs. A later join needs only one column
/// from each equivalence class.
fn kept(
    graph: &JoinGraph,
    all: &[ColumnRef],
    relations: &BTreeSet<usize>,
    conditions_here: &[&Condition],
) -> Vec<ColumnRef> {
    let mut wanted: BTreeSet<ColumnRef> = graph.output.iter().copied().collect();
    let later = graph
        .conditions
        .iter()
        .filter(|condition| condition.columns.iter().any(|member| !relations.contains(&member.relation)));
    wanted.extend(later.chain(conditions_here.iter().copied()).flat_map(|condition| &condition.columns));
    for class in &graph.classes {
        let joins_more = class.iter().any(|member| !relations.contains(&member.relation));
        let available = || class.iter().filter(|member| all.contains(member));
        if joins_more && !available().any(|member| wanted.contains(member)) {
            wanted.extend(available().next());
        }
    }
    all.iter().filter(|member| wanted.contains(member)).copied().collect()
}

/// Chooses whether all partitions share the build side.
pub fn mode(build_rows: f64, columns: usize, config: &ConfigOptions) -> PartitionMode {
    let bytes = build_rows * columns as f64 * COLUMN_BYTES;
    let small = bytes < config.optimizer.hash_join_single_partition_threshold as f64;
    if small || config.execution.target_partitions == 1 {
        PartitionMode::CollectLeft
    } else {
        PartitionMode::Partitioned
    }
}

impl Subplan {
    fn relation(graph: &JoinGraph, relation: usize) -> Self {
        let plan = Arc::clone(&graph.relations[relation]);
        let columns =
            (0..plan.schema().fields().len()).map(|column| ColumnRef { relation, column }).collect();
        Self { plan, columns, relations: BTreeSet::from([relation]) }
    }

    fn column(&self, member: ColumnRef) -> Result<Arc<dyn PhysicalExpr>> {
        let position = self.columns.iter().position(|column| *column == member);
        let position =
            position.ok_or_else(|| internal_datafusion_err!("a join lost a column that is needed"))?;
        Ok(Arc::new(Column::new(self.plan.schema().field(position).name(), position)))
    }

    /// Rewrites a condition to use this subtree's column indices.
    fn rebased(&self, condition: &Condition) -> Result<Arc<dyn PhysicalExpr>> {
        Arc::clone(&condition.expression)
            .transform_up(|expr| match expr.downcast_ref::<Column>() {
                None => Ok(Transformed::no(expr)),
                Some(column) => Ok(Transformed::yes(self.column(condition.columns[column.index()])?)),
            })
            .data()
    }
}
