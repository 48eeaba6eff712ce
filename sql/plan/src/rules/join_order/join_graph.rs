//! Flattens a tree of inner hash joins into relations, equivalence classes and other conditions.

use std::sync::Arc;

use datafusion::{
    common::{JoinSide, JoinType, NullEquality},
    physical_expr::{PhysicalExpr, expressions::Column},
    physical_expr_common::physical_expr::is_volatile,
    physical_plan::{
        ExecutionPlan,
        joins::{HashJoinExec, utils::JoinFilter},
        projection::ProjectionExec,
    },
};

/// Fewer relations leave nothing to reorder, and a set of more has no bit mask.
const RELATIONS: std::ops::RangeInclusive<usize> = 3..=64;

/// A column of one of the joined relations, by index.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct ColumnRef {
    pub relation: usize,
    pub column: usize,
}

/// A join condition other than a key equality.
#[derive(Debug, Clone)]
pub struct Condition {
    /// Column `i` in this expression refers to `columns[i]`.
    pub expression: Arc<dyn PhysicalExpr>,
    pub columns: Vec<ColumnRef>,
}

/// A multi-way inner join, independent of any join order.
#[derive(Debug, Default)]
pub struct JoinGraph {
    pub relations: Vec<Arc<dyn ExecutionPlan>>,
    /// Equivalence classes: columns that are equal in every result row. No class has two columns of the same
    /// relation.
    pub classes: Vec<Vec<ColumnRef>>,
    pub conditions: Vec<Condition>,
    pub output: Vec<ColumnRef>,
}

impl JoinGraph {
    /// Flattens a join tree, looking through projections that only select columns. Returns `None` if the plan
    /// is not an inner hash join of [`RELATIONS`]. A join whose keys or condition cannot move is one relation.
    pub fn of(plan: &Arc<dyn ExecutionPlan>) -> Option<Self> {
        if !is_join_tree(plan) {
            return None;
        }
        let mut graph = JoinGraph::default();
        graph.output = graph.add(plan)?;
        let distinct = |class: &Vec<ColumnRef>| {
            class.iter().enumerate().all(|(n, a)| class[..n].iter().all(|b| a.relation != b.relation))
        };
        (RELATIONS.contains(&graph.relations.len()) && graph.classes.iter().all(distinct)).then_some(graph)
    }

    /// Adds a subtree and returns its columns.
    fn add(&mut self, plan: &Arc<dyn ExecutionPlan>) -> Option<Vec<ColumnRef>> {
        if let Some(join) = inner_join(plan) {
            return self.add_join(join);
        }
        if let Some((input, columns)) = column_selection(plan).filter(|(input, _)| is_join_tree(input)) {
            let input = self.add(input)?;
            return columns.into_iter().map(|column| input.get(column).copied()).collect();
        }
        let relation = self.relations.len();
        self.relations.push(Arc::clone(plan));
        Some((0..plan.schema().fields().len()).map(|column| ColumnRef { relation, column }).collect())
    }

    fn add_join(&mut self, join: &HashJoinExec) -> Option<Vec<ColumnRef>> {
        let left = self.add(join.left())?;
        let right = self.add(join.right())?;
        for (a, b) in join.on() {
            let (a, b) = (a.downcast_ref::<Column>()?, b.downcast_ref::<Column>()?);
            self.equate(*left.get(a.index())?, *right.get(b.index())?);
        }
        if let Some(filter) = join.filter() {
            let columns = filter.column_indices().iter().map(|column| match column.side {
                JoinSide::Left => left.get(column.index).copied(),
                JoinSide::Right => right.get(column.index).copied(),
                JoinSide::None => None,
            });
            let columns = columns.collect::<Option<_>>()?;
            self.conditions.push(Condition { expression: Arc::clone(filter.expression()), columns });
        }
        let all: Vec<ColumnRef> = left.into_iter().chain(right).collect();
        match &join.projection {
            Some(kept) => kept.iter().map(|column| all.get(*column).copied()).collect(),
            None => Some(all),
        }
    }

    /// Merges the equivalence classes of two columns.
    fn equate(&mut self, a: ColumnRef, b: ColumnRef) {
        let mut merged = vec![a, b];
        self.classes.retain(|class| {
            let touches = class.contains(&a) || class.contains(&b);
            if touches {
                merged.extend(class);
            }
            !touches
        });
        merged.sort_unstable();
        merged.dedup();
        self.classes.push(merged);
    }
}

fn inner_join(plan: &Arc<dyn ExecutionPlan>) -> Option<&HashJoinExec> {
    let join = plan.downcast_ref::<HashJoinExec>()?;
    let plain = *join.join_type() == JoinType::Inner
        && join.null_equality() == NullEquality::NullEqualsNothing
        && join.fetch().is_none()
        && join.on().iter().all(|(left, right)| left.is::<Column>() && right.is::<Column>())
        && join.filter().is_none_or(can_move);
    plain.then_some(join)
}

/// A condition goes to the join that brings its relations together, so it needs more than one.
fn can_move(condition: &JoinFilter) -> bool {
    let reads = |side| condition.column_indices().iter().any(|column| column.side == side);
    reads(JoinSide::Left) && reads(JoinSide::Right) && !is_volatile(condition.expression())
}

fn is_join_tree(plan: &Arc<dyn ExecutionPlan>) -> bool {
    inner_join(plan).is_some() || column_selection(plan).is_some_and(|(input, _)| is_join_tree(input))
}

/// If `plan` is a projection that only selects columns, returns its input and their indices.
fn column_selection(plan: &Arc<dyn ExecutionPlan>) -> Option<(&Arc<dyn ExecutionPlan>, Vec<usize>)> {
    let projection = plan.downcast_ref::<ProjectionExec>()?;
    let columns = projection.expr().iter().map(|picked| Some(picked.expr.downcast_ref::<Column>()?.index()));
    Some((projection.input(), columns.collect::<Option<_>>()?))
}
