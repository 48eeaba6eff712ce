//! Turns the commas of `FROM` into `CROSS JOIN` where that makes a difference. Flink joins `a, b JOIN c` from
//! left to right, and DataFusion joins `a` last.

use std::{mem::take, ops::ControlFlow};

use sqlparser::ast::{
    Expr, Join, JoinConstraint, JoinOperator, Query, Select, TableFactor, TableWithJoins, VisitorMut,
};
use thalweg_plan::walk;

use super::{subqueries::own_expressions, unnest::table_name};

/// Lets join conditions, `UNNEST` and `LATERAL` read the tables before a comma.
pub fn expose_earlier_tables(query: &mut Query) {
    let _: ControlFlow<()> = walk::nodes_mut(query, &mut Flattener(reads_earlier));
}

/// Makes a `RIGHT` or `FULL` join pad the tables before a comma too. Must run after `USING` is resolved,
/// which looks for its keys only after the comma.
pub fn pad_earlier_tables(query: &mut Query) {
    let _: ControlFlow<()> = walk::nodes_mut(query, &mut Flattener(pads_earlier));
}

/// Rewrites each `FROM` in which the test holds for an item and the items before it.
struct Flattener(fn(&mut TableWithJoins, &[TableWithJoins]) -> bool);

impl VisitorMut for Flattener {
    type Break = ();

    fn post_visit_select(&mut self, select: &mut Select) -> ControlFlow<()> {
        let is_needed = (1..select.from.len()).any(|at| {
            let (earlier, rest) = select.from.split_at_mut(at);
            !rest[0].joins.is_empty() && self.0(&mut rest[0], earlier)
        });
        if is_needed {
            select.from = take(&mut select.from).into_iter().reduce(cross_join).into_iter().collect();
        }
        ControlFlow::Continue(())
    }
}

fn reads_earlier(item: &mut TableWithJoins, earlier: &[TableWithJoins]) -> bool {
    let names: Vec<&str> = earlier.iter().flat_map(tables).filter_map(table_name).collect();
    let find = |expr: &Expr| match expr {
        Expr::CompoundIdentifier(path) if names.contains(&path[0].value.as_str()) => ControlFlow::Break(()),
        _ => ControlFlow::Continue(()),
    };
    let mut found = is_lateral(&item.relation)
        || tables(item).any(|table| is_lateral(table) && walk::expressions(table, find).is_break());
    for join in &mut item.joins {
        own_expressions(&mut join.join_operator, |expr| found |= find(expr).is_break());
    }
    found
}

fn is_lateral(table: &TableFactor) -> bool {
    matches!(table, TableFactor::UNNEST { .. } | TableFactor::Derived { lateral: true, .. })
}

fn pads_earlier(item: &mut TableWithJoins, _: &[TableWithJoins]) -> bool {
    use JoinOperator::{FullOuter, Right, RightOuter};
    item.joins.iter().any(|join| matches!(join.join_operator, Right(_) | RightOuter(_) | FullOuter(_)))
}

/// Returns the tables of one item of `FROM`.
pub fn tables(item: &TableWithJoins) -> impl Iterator<Item = &TableFactor> {
    [&item.relation].into_iter().chain(item.joins.iter().map(|join| &join.relation))
}

fn cross_join(mut left: TableWithJoins, right: TableWithJoins) -> TableWithJoins {
    let join_operator = JoinOperator::CrossJoin(JoinConstraint::None);
    left.joins.push(Join { relation: right.relation, global: false, join_operator });
    left.joins.extend(right.joins);
    left
}
