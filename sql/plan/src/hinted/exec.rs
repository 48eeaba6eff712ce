//! The physical node that carries a join hint until the join hint rule removes it.
//!
//! The hint (`JoinStrategyHint`) names a strategy, such as `BROADCAST`, for the join that reads this node.

use std::{fmt, sync::Arc};

use async_trait::async_trait;
use datafusion::{
    catalog::Session,
    common::{Result, Statistics, internal_err, tree_node::TreeNodeRecursion},
    execution::{SendableRecordBatchStream, TaskContext},
    logical_expr::{LogicalPlan, UserDefinedLogicalNode, physical_planning_context::PhysicalPlanningContext},
    physical_expr::PhysicalExpr,
    physical_plan::{
        DisplayAs, DisplayFormatType, ExecutionPlan, PlanProperties,
        statistics::{ChildStats, StatisticsArgs},
    },
    physical_planner::{ExtensionPlanner, PhysicalPlanner},
};

use super::{HintedNode, JoinStrategyHint, RelationHint};

/// Marks its input with a join hint and passes rows through unchanged.
#[derive(Debug, Clone)]
pub struct HintedExec {
    pub input: Arc<dyn ExecutionPlan>,
    pub hint: JoinStrategyHint,
}

/// Converts a [`HintedNode`] with a join hint to a [`HintedExec`], and drops other hints.
#[derive(Debug)]
pub struct HintPlanner;

#[async_trait]
impl ExtensionPlanner for HintPlanner {
    async fn plan_extension(
        &self,
        _: &dyn PhysicalPlanner,
        node: &dyn UserDefinedLogicalNode,
        _: &[&LogicalPlan],
        inputs: &[Arc<dyn ExecutionPlan>],
        _: &dyn Session,
        _: &PhysicalPlanningContext,
    ) -> Result<Option<Arc<dyn ExecutionPlan>>> {
        let (Some(hinted), [input]) = (node.as_any().downcast_ref::<HintedNode>(), inputs) else {
            return Ok(None);
        };
        let input = Arc::clone(input);
        Ok(Some(match hinted.hint {
            RelationHint::Join(hint) => Arc::new(HintedExec { input, hint }),
            RelationHint::StateTtl { .. } => input,
        }))
    }
}

impl DisplayAs for HintedExec {
    fn fmt_as(&self, _: DisplayFormatType, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "HintedExec: {:?}", self.hint.strategy)
    }
}

impl ExecutionPlan for HintedExec {
    fn name(&self) -> &str {
        "HintedExec"
    }

    fn properties(&self) -> &Arc<PlanProperties> {
        self.input.properties()
    }

    fn children(&self) -> Vec<&Arc<dyn ExecutionPlan>> {
        vec![&self.input]
    }

    fn apply_expressions(
        &self,
        _: &mut dyn FnMut(&Arc<dyn PhysicalExpr>) -> Result<TreeNodeRecursion>,
    ) -> Result<TreeNodeRecursion> {
        Ok(TreeNodeRecursion::Continue)
    }

    fn with_new_children(
        self: Arc<Self>,
        children: Vec<Arc<dyn ExecutionPlan>>,
    ) -> Result<Arc<dyn ExecutionPlan>> {
        let Ok([input]) = <[_; 1]>::try_from(children) else {
            return internal_err!("a hint node must have exactly one input");
        };
        Ok(Arc::new(Self { input, hint: self.hint }))
    }

    fn execute(&self, partition: usize, context: Arc<TaskContext>) -> Result<SendableRecordBatchStream> {
        self.input.execute(partition, context)
    }

    fn statistics_from_inputs(
        &self,
        inputs: &[Arc<Statistics>],
        _: &StatisticsArgs,
    ) -> Result<Arc<Statistics>> {
        match inputs {
            [input] => Ok(Arc::clone(input)),
            _ => internal_err!("a hint node must have exactly one input"),
        }
    }

    fn child_stats_requests(&self, partition: Option<usize>) -> Vec<ChildStats> {
        vec![ChildStats::At(partition)]
    }
}
