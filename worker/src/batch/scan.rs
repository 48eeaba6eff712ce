//! Moves the conditions of filters and joins into Parquet and ORC scans, which then decode only the rows that
//! pass.

use std::sync::Arc;

use datafusion::{
    common::tree_node::Transformed,
    error::Result,
    logical_expr::Operator,
    physical_expr::{
        PhysicalExprRef, conjunction,
        expressions::{
            BinaryExpr, Column, InListExpr, IsNotNullExpr, IsNullExpr, LikeExpr, Literal, NotExpr,
        },
        split_conjunction,
        utils::collect_columns,
    },
    physical_plan::{
        ExecutionPlan as _, execution_plan::replace_children_if_necessary, filter::FilterExec,
        repartition::RepartitionExec,
    },
};
use thalweg_plan::{
    exec::{Condition, ConnectorSourceExec},
    tree::Tree as _,
};

use super::{
    node::{BatchOperator, OperatorExec, Plan, coalesced, open},
    run::{Batches, Run},
    scan_source::ScanSource,
};
use crate::expressions;

/// Stands above a [`ScanSource`], with the properties of the nodes that this replaces.
pub struct Scan(pub ScanSource);

impl Scan {
    /// Replaces a scan, or one with the filter above it.
    pub fn lower(node: Plan) -> Result<Transformed<Plan>> {
        let Some(filter) = node.downcast_ref::<FilterExec>() else {
            return Ok(ScanSource::of(&node)?
                .map(|scan| plan(scan, &node))
                .map_or(Transformed::no(node), Transformed::yes));
        };
        // An exchange spreads the rows of a scan that has fewer splits than the plan has partitions.
        let exchange = filter.input().downcast_ref::<RepartitionExec>();
        let spread = exchange.map(RepartitionExec::input).filter(|input| input.is::<ConnectorSourceExec>());
        let source = spread.unwrap_or(filter.input());
        // With a limit, the filter must see rows as soon as they are read.
        let scan = ScanSource::of(source)?.filter(|_| filter.fetch().is_none());
        let Some(mut scan) = scan else { return Ok(Transformed::no(node)) };
        let can_move = |condition: &PhysicalExprRef| {
            cannot_fail(condition)
                && collect_columns(condition).iter().all(|column| scan.takes_conditions_on(column.index()))
        };
        let (safe, others): (Vec<_>, Vec<_>) =
            split_conjunction(filter.predicate()).into_iter().cloned().partition(can_move);
        for expression in by_columns(safe) {
            let expression = expressions::lower(expression, &filter.input().schema())?;
            scan.filter(Condition { expression, is_optional: false })?;
        }
        if !others.is_empty() || spread.is_some() {
            let mut input = plan(scan, source);
            if spread.is_some() {
                input = replace_children_if_necessary(Arc::clone(filter.input()), vec![input])?;
            }
            return replace_children_if_necessary(node, vec![input]).map(Transformed::yes);
        }
        if let Some(columns) = filter.projection() {
            scan.project(columns)?;
        }
        Ok(Transformed::yes(plan(scan, &node)))
    }

    /// Returns the node as a scan that takes conditions on `columns`, if it is one.
    pub fn of<'a>(node: &'a Plan, columns: &[usize]) -> Option<&'a Self> {
        OperatorExec::operator::<Self>(node)
            .filter(|scan| columns.iter().all(|column| scan.0.takes_conditions_on(*column)))
    }

    /// Returns whether a column is one value for each Parquet file.
    pub fn is_partition_column(&self, column: usize) -> bool {
        matches!(&self.0, ScanSource::Parquet(scan) if scan.is_partition_column(column))
    }

    /// Returns `node`, which is this scan, with one more condition.
    pub fn with(&self, condition: Condition, node: &Plan) -> Result<Plan> {
        let mut scan = self.0.clone();
        scan.filter(condition)?;
        Ok(plan(scan, node))
    }
}

impl BatchOperator for Scan {
    fn name(&self) -> &'static str {
        "Scan"
    }

    fn start(&self, inputs: &[Plan], run: Run) -> Result<Batches> {
        let batches = open(&inputs[0], &run)?;
        Ok(if self.0.drops_rows() { coalesced(batches, inputs[0].schema(), None, &run) } else { batches })
    }
}

fn plan(scan: ScanSource, like: &Plan) -> Plan {
    let input = scan.plan();
    OperatorExec::plan(Scan(scan), vec![input], like)
}

/// Returns whether the condition only compares columns and constants.
fn cannot_fail(condition: &PhysicalExprRef) -> bool {
    use Operator::*;
    let is_safe = |node: &PhysicalExprRef| match node.downcast_ref::<BinaryExpr>() {
        Some(binary) => {
            matches!(
                binary.op(),
                Eq | NotEq | Lt | LtEq | Gt | GtEq | IsDistinctFrom | IsNotDistinctFrom | And | Or
            )
        }
        None => {
            node.is::<Column>()
                || node.is::<Literal>()
                || node.is::<InListExpr>()
                || node.is::<LikeExpr>()
                || node.is::<NotExpr>()
                || node.is::<IsNullExpr>()
                || node.is::<IsNotNullExpr>()
        }
    };
    condition.exists(|node| Ok(!is_safe(node))).is_ok_and(|may_fail| !may_fail)
}

/// Joins the conditions that read the same columns, such as the two ends of a range.
fn by_columns(conditions: Vec<PhysicalExprRef>) -> impl Iterator<Item = PhysicalExprRef> {
    let mut groups: Vec<(_, Vec<PhysicalExprRef>)> = Vec::new();
    for condition in conditions {
        let columns = collect_columns(&condition);
        match groups.iter_mut().find(|(known, _)| *known == columns) {
            Some((_, group)) => group.push(condition),
            None => groups.push((columns, vec![condition])),
        }
    }
    groups.into_iter().map(|(_, group)| conjunction(group))
}
