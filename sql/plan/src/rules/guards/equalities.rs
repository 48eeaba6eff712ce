//! Writes a filter's `expression = column` as `column = expression`.
//!
//! DataFusion replaces each side of a known equality by the left side, also inside the left side. After
//! `a + b = a`, it then does not recognise its own sort by `a`, and refuses the plan.

use std::sync::Arc;

use datafusion::{
    common::{
        Result,
        tree_node::{Transformed, TransformedResult as _},
    },
    config::ConfigOptions,
    logical_expr::Operator,
    physical_expr::{
        PhysicalExprRef,
        expressions::{BinaryExpr, Column},
    },
    physical_optimizer::PhysicalOptimizerRule,
    physical_plan::{
        ExecutionPlan,
        filter::{FilterExec, FilterExecBuilder},
    },
};

use crate::tree::Tree as _;

type Plan = Arc<dyn ExecutionPlan>;

/// Must run before filters are copied into scans.
#[derive(Debug)]
pub struct ColumnsFirst;

impl PhysicalOptimizerRule for ColumnsFirst {
    fn optimize(&self, plan: Plan, _: &ConfigOptions) -> Result<Plan> {
        plan.transform_up(|node| {
            let Some(filter) = node.downcast_ref::<FilterExec>() else { return Ok(Transformed::no(node)) };
            let predicate = Arc::clone(filter.predicate()).transform_up(|part| Ok(column_first(part)))?;
            if !predicate.transformed {
                return Ok(Transformed::no(node));
            }
            let filter = FilterExecBuilder::from(filter).with_predicate(predicate.data).build()?;
            Ok(Transformed::yes(Arc::new(filter) as Plan))
        })
        .data()
    }

    fn name(&self) -> &str {
        "columns_first"
    }

    fn schema_check(&self) -> bool {
        true
    }
}

fn column_first(expression: PhysicalExprRef) -> Transformed<PhysicalExprRef> {
    let is_column = |side: &PhysicalExprRef| side.downcast_ref::<Column>().is_some();
    match expression.downcast_ref::<BinaryExpr>() {
        Some(equality)
            if *equality.op() == Operator::Eq
                && is_column(equality.right())
                && !is_column(equality.left()) =>
        {
            let (column, value) = (Arc::clone(equality.right()), Arc::clone(equality.left()));
            Transformed::yes(Arc::new(BinaryExpr::new(column, Operator::Eq, value)))
        }
        _ => Transformed::no(expression),
    }
}
