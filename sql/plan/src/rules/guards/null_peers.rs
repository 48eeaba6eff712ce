//! Makes a window wait for all rows if its `RANGE` frame ends before the current row.
//!
//! The frame of a NULL key holds all NULL keys. DataFusion's incremental window counts only those that it has
//! read so far.

use std::sync::Arc;

use datafusion::{
    common::{
        Result,
        tree_node::{Transformed, TransformedResult as _},
    },
    config::ConfigOptions,
    logical_expr::{WindowFrameBound, WindowFrameUnits},
    physical_optimizer::PhysicalOptimizerRule,
    physical_plan::{
        ExecutionPlan, InputOrderMode,
        windows::{BoundedWindowAggExec, WindowAggExec, WindowExpr},
    },
};

use crate::tree::Tree as _;

type Plan = Arc<dyn ExecutionPlan>;

/// Must run after `EnsureRequirements`, which chooses the kind of each window again.
#[derive(Debug)]
pub struct NullPeers;

impl PhysicalOptimizerRule for NullPeers {
    fn optimize(&self, plan: Plan, _: &ConfigOptions) -> Result<Plan> {
        plan.transform_up(|node| match node.downcast_ref::<BoundedWindowAggExec>() {
            Some(window) if ends_before_null_peers(window) => {
                let (calls, input) = (window.window_expr().to_vec(), Arc::clone(window.input()));
                let whole = WindowAggExec::try_new(calls, input, !window.partition_keys().is_empty())?;
                Ok(Transformed::yes(Arc::new(whole) as Plan))
            }
            _ => Ok(Transformed::no(node)),
        })
        .data()
    }

    fn name(&self) -> &str {
        "null_peers"
    }

    fn schema_check(&self) -> bool {
        true
    }
}

fn ends_before_null_peers(window: &BoundedWindowAggExec) -> bool {
    let schema = window.input().schema();
    let ends_early = |call: &Arc<dyn WindowExpr>| {
        let frame = call.get_window_frame();
        frame.units == WindowFrameUnits::Range
            && matches!(frame.end_bound, WindowFrameBound::Preceding(_))
            && call.order_by().iter().any(|key| key.expr.nullable(&schema).unwrap_or(true))
    };
    window.input_order_mode == InputOrderMode::Sorted && window.window_expr().iter().any(ends_early)
}
