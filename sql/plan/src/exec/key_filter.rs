//! The node that drops rows before an exchange if a join in a later vertex has no match for them
//! (docs/internals/decisions/0043), and the rule that says how far down a plan such a filter may move.

use std::{fmt, sync::Arc};

use datafusion::{
    common::{JoinSide, JoinType, Result, internal_err, tree_node::TreeNodeRecursion},
    execution::{SendableRecordBatchStream, TaskContext},
    physical_expr::{PhysicalExprRef, expressions::Column},
    physical_plan::{
        DisplayAs, DisplayFormatType, ExecutionPlan, PlanProperties,
        aggregates::AggregateExec,
        coalesce_partitions::CoalescePartitionsExec,
        filter::FilterExec,
        joins::{
            HashJoinExec,
            utils::{ColumnIndex, build_join_schema},
        },
        projection::ProjectionExec,
        repartition::RepartitionExec,
        union::{InterleaveExec, UnionExec},
    },
};
use serde::{Deserialize, Serialize};
use thalweg_graph::EdgeId;

use super::PartitionwiseUnionExec;

/// Says which edges bring the keys of joins further on. A task swaps it for an operator that reads them. Run
/// as it is, it keeps all rows, which the joins then drop.
#[derive(Debug, Clone)]
pub struct KeyFilterExec {
    pub input: Arc<dyn ExecutionPlan>,
    pub keys: Vec<JoinKeys>,
}

/// The keys of one join's build side, as its probe side receives them.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct JoinKeys {
    pub edge: EdgeId,
    /// The columns of the filtered rows that the join compares with the keys.
    pub columns: Vec<usize>,
    pub nulls_match: bool,
    /// Whether the rows are aggregated on their way to the join.
    pub is_below_aggregate: bool,
    /// If more than this arrives, the keys are incomplete and filter nothing.
    pub bytes_max: u32,
}

impl KeyFilterExec {
    /// Creates the node. Fails if a key has no columns, or one that `input` lacks.
    pub fn try_new(input: Arc<dyn ExecutionPlan>, keys: Vec<JoinKeys>) -> Result<Self> {
        for keys in &keys {
            if input.schema().project(&keys.columns)?.fields().is_empty() {
                return internal_err!("the keys on {} have no columns", keys.edge);
            }
        }
        Ok(Self { input, keys })
    }
}

/// Finds the input that `columns` are copied from, if dropping a row there drops only output rows with the
/// same values. Returns that input's index and the columns in it.
pub fn trace(node: &Arc<dyn ExecutionPlan>, columns: &[usize]) -> Option<(usize, Vec<usize>)> {
    let through = |source: &dyn Fn(usize) -> Option<usize>| {
        columns.iter().copied().map(source).collect::<Option<Vec<_>>>()
    };
    if node.fetch().is_some() {
        None
    } else if node.is::<RepartitionExec>()
        || node.is::<CoalescePartitionsExec>()
        || (is_union(node) && node.children().len() == 1)
    {
        Some((0, columns.to_vec()))
    } else if let Some(projection) = node.downcast_ref::<ProjectionExec>() {
        Some((0, through(&|column| column_index(&projection.expr()[column].expr))?))
    } else if let Some(filter) = node.downcast_ref::<FilterExec>() {
        Some((0, through(&|column| Some(filter.projection().as_ref().map_or(column, |kept| kept[column])))?))
    } else if let Some(aggregate) = node.downcast_ref::<AggregateExec>() {
        let by = Some(aggregate.group_expr())
            .filter(|by| by.is_single() && aggregate.limit_options().is_none())?;
        Some((0, through(&|column| column_index(&by.expr().get(column)?.0))?))
    } else {
        let join = node.downcast_ref::<HashJoinExec>().filter(|join| !join.null_aware)?;
        let all = join_columns(join);
        let source = |column: usize| &all[column];
        let side = source(*columns.first()?).side;
        let input = match (side, join.join_type()) {
            (_, JoinType::Full) | (JoinSide::Left, JoinType::Right) | (JoinSide::Right, JoinType::Left) => {
                None
            }
            (JoinSide::Left, _) => Some(0),
            (JoinSide::Right, _) => Some(1),
            (JoinSide::None, _) => None,
        }?;
        Some((input, through(&|column| (source(column).side == side).then_some(source(column).index))?))
    }
}

/// Like [`trace`], but also through a union. Returns each input that `columns` are copied from.
pub fn trace_all(node: &Arc<dyn ExecutionPlan>, columns: &[usize]) -> Vec<(usize, Vec<usize>)> {
    match is_union(node) {
        true => (0..node.children().len()).map(|input| (input, columns.to_vec())).collect(),
        false => Vec::from_iter(trace(node, columns)),
    }
}

/// Finds the inputs of an inner or semi join that have `columns` only by the equality of its keys. Dropping a
/// row there too drops only output rows with the same values.
pub fn trace_equal_keys(node: &Arc<dyn ExecutionPlan>, columns: &[usize]) -> Vec<(usize, Vec<usize>)> {
    let join = node.downcast_ref::<HashJoinExec>().filter(|join| {
        matches!(join.join_type(), JoinType::Inner | JoinType::LeftSemi | JoinType::RightSemi)
            && join.fetch().is_none()
    });
    join.map_or_else(Vec::new, |join| by_equal_keys(join, columns))
}

/// Finds the padded input of a left or right join, if `columns` are keys of the other input. Dropping a row there
/// changes only output rows with the same values, but pads them instead of dropping them.
pub fn trace_padded_keys(node: &Arc<dyn ExecutionPlan>, columns: &[usize]) -> Vec<(usize, Vec<usize>)> {
    let join = node.downcast_ref::<HashJoinExec>().filter(|join| {
        matches!(join.join_type(), JoinType::Left | JoinType::Right) && trace(node, columns).is_some()
    });
    join.map_or_else(Vec::new, |join| by_equal_keys(join, columns))
}

fn by_equal_keys(join: &HashJoinExec, columns: &[usize]) -> Vec<(usize, Vec<usize>)> {
    let (all, schemas) = (join_columns(join), [join.left().schema(), join.right().schema()]);
    let keys = join.on().iter().filter_map(|(left, right)| Some([column_index(left)?, column_index(right)?]));
    let keys: Vec<_> = keys
        .filter(|[left, right]| schemas[0].field(*left).data_type() == schemas[1].field(*right).data_type())
        .collect();
    let sides = [JoinSide::Left, JoinSide::Right].into_iter().enumerate();
    let traced = sides
        .filter(|(_, side)| columns.iter().any(|column| all[*column].side != *side))
        .filter_map(|(input, side)| {
            let in_input = |column: &ColumnIndex| match column.side == side {
                true => Some(column.index),
                false => keys.iter().find(|key| key[1 - input] == column.index).map(|key| key[input]),
            };
            Some((input, columns.iter().map(|column| in_input(&all[*column])).collect::<Option<_>>()?))
        });
    traced.collect()
}

fn is_union(node: &Arc<dyn ExecutionPlan>) -> bool {
    node.is::<UnionExec>() || node.is::<InterleaveExec>() || node.is::<PartitionwiseUnionExec>()
}

/// Returns where each output column of a join comes from.
pub fn join_columns(join: &HashJoinExec) -> Vec<ColumnIndex> {
    let (_, all) = build_join_schema(&join.left().schema(), &join.right().schema(), join.join_type());
    match &join.projection {
        Some(kept) => kept.iter().map(|column| all[*column].clone()).collect(),
        None => all,
    }
}

/// Returns the position of the column that the expression is, if it is one.
pub fn column_index(expression: &PhysicalExprRef) -> Option<usize> {
    expression.downcast_ref::<Column>().map(Column::index)
}

impl DisplayAs for KeyFilterExec {
    fn fmt_as(&self, _: DisplayFormatType, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let schema = self.schema();
        let shown = self.keys.iter().map(|keys| {
            let names: Vec<_> = keys
                .columns
                .iter()
                .map(|column| format!("{}@{column}", schema.field(*column).name()))
                .collect();
            format!("({}) in {}", names.join(", "), keys.edge)
        });
        write!(f, "KeyFilterExec: {}", shown.collect::<Vec<_>>().join(", "))
    }
}

impl ExecutionPlan for KeyFilterExec {
    fn name(&self) -> &str {
        "KeyFilterExec"
    }

    fn properties(&self) -> &Arc<PlanProperties> {
        self.input.properties()
    }

    fn children(&self) -> Vec<&Arc<dyn ExecutionPlan>> {
        vec![&self.input]
    }

    fn maintains_input_order(&self) -> Vec<bool> {
        vec![true]
    }

    fn apply_expressions(
        &self,
        _: &mut dyn FnMut(&PhysicalExprRef) -> Result<TreeNodeRecursion>,
    ) -> Result<TreeNodeRecursion> {
        Ok(TreeNodeRecursion::Continue)
    }

    fn with_new_children(
        self: Arc<Self>,
        mut children: Vec<Arc<dyn ExecutionPlan>>,
    ) -> Result<Arc<dyn ExecutionPlan>> {
        Ok(Arc::new(Self { input: children.swap_remove(0), keys: self.keys.clone() }))
    }

    fn execute(&self, partition: usize, context: Arc<TaskContext>) -> Result<SendableRecordBatchStream> {
        self.input.execute(partition, context)
    }
}
