//! The places below an aggregate to which it can move, and how the nodes above such a place then change.

use std::sync::Arc;

use datafusion::{
    common::{
        JoinSide, JoinType, Result, internal_datafusion_err,
        tree_node::{Transformed, TransformedResult as _},
    },
    physical_expr::{PhysicalExprRef, expressions::Column},
    physical_expr_common::physical_expr::is_volatile,
    physical_plan::{
        ExecutionPlan,
        aggregates::{AggregateExec, AggregateMode, PhysicalGroupBy},
        joins::{
            HashJoinExec,
            utils::{ColumnIndex, JoinFilter, build_join_schema},
        },
        projection::ProjectionExec,
    },
};

use super::calls::{Calls, columns_of};
use crate::{exec::key_filter::join_columns, fallible::has_user_call, tree::Tree as _};

type Plan = Arc<dyn ExecutionPlan>;

/// A node whose rows could be aggregated.
pub struct Level {
    pub node: Plan,
    /// Which input of the level above the node is.
    pub side: JoinSide,
    /// The columns that the nodes above read, in ascending order. The rows would be grouped by these.
    pub keys: Vec<usize>,
    /// Over the node's columns.
    pub calls: Calls,
}

impl Level {
    /// Returns the level of the input that has all arguments, if the node is a projection or a join. Calls
    /// without columns go to the `larger` side.
    pub fn below(&self, larger: JoinSide) -> Result<Option<Self>> {
        if let Some(projection) = self.node.downcast_ref::<ProjectionExec>() {
            if projection.expr().iter().any(|column| is_volatile(&column.expr) || has_user_call(&column.expr))
            {
                return Ok(None);
            }
            return Ok(Some(Self {
                node: Arc::clone(projection.input()),
                side: JoinSide::Left,
                keys: columns_of(self.keys.iter().map(|key| Arc::clone(&projection.expr()[*key].expr))),
                calls: self.calls.map(|argument| {
                    with_columns(argument, |index| Ok(Arc::clone(&projection.expr()[index].expr)))
                })?,
            }));
        }
        match self.node.downcast_ref::<HashJoinExec>() {
            Some(join) if join.fetch().is_none() && !join.null_aware => self.below_join(join, larger),
            _ => Ok(None),
        }
    }

    fn below_join(&self, join: &HashJoinExec, larger: JoinSide) -> Result<Option<Self>> {
        let (columns, arguments) = (join_columns(join), self.calls.columns());
        // The other side of an outer join would get NULL for a state.
        let side = match join.join_type() {
            JoinType::Inner => arguments.first().map_or(larger, |first| columns[*first].side),
            JoinType::Left | JoinType::LeftSemi | JoinType::LeftAnti => JoinSide::Left,
            JoinType::Right | JoinType::RightSemi | JoinType::RightAnti => JoinSide::Right,
            JoinType::Full | JoinType::LeftMark | JoinType::RightMark => return Ok(None),
        };
        let mut conditions = join
            .on()
            .iter()
            .flat_map(|(left, right)| [left, right])
            .chain(join.filter().map(JoinFilter::expression));
        if arguments.iter().any(|column| columns[*column].side != side) || conditions.any(is_volatile) {
            return Ok(None);
        }
        let is_left = side == JoinSide::Left;
        let node = Arc::clone(if is_left { join.left() } else { join.right() });
        let filtered = join.filter().into_iter().flat_map(JoinFilter::column_indices);
        let read =
            self.keys.iter().map(|key| &columns[*key]).chain(filtered).filter(|column| column.side == side);
        let join_keys = join.on().iter().map(|(left, right)| Arc::clone(if is_left { left } else { right }));
        let keys = columns_of(join_keys.chain(read.map(|read| column(&node, read.index))));
        let calls = self
            .calls
            .map(|argument| with_columns(argument, |index| Ok(column(&node, columns[index].index))))?;
        Ok(Some(Self { node, side, keys, calls }))
    }

    /// Returns the partial aggregate of the node. Its columns are the keys, and then the states.
    pub fn aggregated(&self) -> Result<Plan> {
        let by = PhysicalGroupBy::new_single(self.keys.iter().map(|key| named(&self.node, *key)).collect());
        let (Calls { functions, filters }, input) = (self.calls.clone(), Arc::clone(&self.node));
        Ok(Arc::new(AggregateExec::try_new(
            AggregateMode::Partial,
            by,
            functions,
            filters,
            input,
            self.node.schema(),
        )?))
    }

    /// Rebuilds the node over `input`, which has the keys of the level `below` and then the states. The result
    /// has the keys of this level, and then the states.
    pub fn with_states(&self, below: &Self, input: Plan) -> Result<Plan> {
        if let Some(join) = self.node.downcast_ref::<HashJoinExec>() {
            return self.join_with_states(join, below, input);
        }
        let projection = self.node.downcast_ref::<ProjectionExec>();
        let columns = projection
            .ok_or_else(|| internal_datafusion_err!("an aggregate moved below an unknown node"))?
            .expr();
        let keys = self.keys.iter().map(|key| (Arc::clone(&columns[*key].expr), columns[*key].alias.clone()));
        below.project(keys.collect(), input)
    }

    /// Computes expressions over the node's columns from `input`, which has its keys, and keeps the states.
    pub fn project(&self, expressions: Vec<(PhysicalExprRef, String)>, input: Plan) -> Result<Plan> {
        let computed =
            expressions.into_iter().map(|(expression, name)| Ok((self.over_keys(expression, &input)?, name)));
        let states = (self.keys.len()..input.schema().fields().len()).map(|state| Ok(named(&input, state)));
        let columns = computed.chain(states).collect::<Result<Vec<_>>>()?;
        Ok(Arc::new(ProjectionExec::try_new(columns, input)?))
    }

    fn join_with_states(&self, join: &HashJoinExec, below: &Self, input: Plan) -> Result<Plan> {
        let moved = |column: &ColumnIndex| -> Result<ColumnIndex> {
            let index = if column.side == below.side { below.position(column.index)? } else { column.index };
            Ok(ColumnIndex { index, side: column.side })
        };
        let (mut on, mut inputs) =
            (join.on().to_vec(), vec![Arc::clone(join.left()), Arc::clone(join.right())]);
        inputs[usize::from(below.side == JoinSide::Right)] = Arc::clone(&input);
        for (left, right) in &mut on {
            let key = if below.side == JoinSide::Left { left } else { right };
            *key = below.over_keys(Arc::clone(key), &input)?;
        }
        let filter = join.filter().map(|filter| -> Result<_> {
            let columns = filter.column_indices().iter().map(moved).collect::<Result<_>>()?;
            Ok(JoinFilter::new(Arc::clone(filter.expression()), columns, Arc::clone(filter.schema())))
        });
        let (before, (_, after)) = (
            join_columns(join),
            build_join_schema(&inputs[0].schema(), &inputs[1].schema(), join.join_type()),
        );
        let states = (below.keys.len()..input.schema().fields().len())
            .map(|index| Ok(ColumnIndex { index, side: below.side }));
        let kept = self.keys.iter().map(|key| moved(&before[*key])).chain(states).map(|wanted| {
            let wanted = wanted?;
            after.iter().position(|column| *column == wanted).ok_or_else(lost_column)
        });
        let builder = join
            .builder()
            .with_projection(Some(kept.collect::<Result<_>>()?))
            .with_filter(filter.transpose()?);
        builder.with_on(on).with_new_children(inputs)?.recompute_properties().build_exec()
    }

    fn over_keys(&self, expression: PhysicalExprRef, input: &Plan) -> Result<PhysicalExprRef> {
        with_columns(expression, |index| Ok(column(input, self.position(index)?)))
    }

    fn position(&self, column: usize) -> Result<usize> {
        self.keys.binary_search(&column).map_err(|_| lost_column())
    }
}

/// Returns a column of `node` with its name.
pub fn named(node: &Plan, index: usize) -> (PhysicalExprRef, String) {
    (column(node, index), node.schema().field(index).name().clone())
}

fn column(node: &Plan, index: usize) -> PhysicalExprRef {
    Arc::new(Column::new(node.schema().field(index).name(), index))
}

fn with_columns(
    expression: PhysicalExprRef,
    replacement: impl Fn(usize) -> Result<PhysicalExprRef>,
) -> Result<PhysicalExprRef> {
    expression
        .transform_up(|part| match part.downcast_ref::<Column>() {
            Some(column) => replacement(column.index()).map(Transformed::yes),
            None => Ok(Transformed::no(part)),
        })
        .data()
}

fn lost_column() -> datafusion::error::DataFusionError {
    internal_datafusion_err!("an aggregate below a join lost a column that is needed")
}
