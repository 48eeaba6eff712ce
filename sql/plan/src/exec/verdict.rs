//! The last node of a job with checks. It gathers what all of them found, so that one failure names every
//! check that does not hold.

use std::{fmt, sync::Arc};

use datafusion::{
    arrow::{array::RecordBatch, datatypes::Schema},
    common::{DataFusionError, Result, internal_err, tree_node::TreeNodeRecursion},
    execution::{SendableRecordBatchStream, TaskContext},
    physical_expr::{EquivalenceProperties, Partitioning, PhysicalExpr},
    physical_plan::{
        DisplayAs, DisplayFormatType, ExecutionPlan, PlanProperties, collect,
        execution_plan::{Boundedness, EmissionType},
        stream::RecordBatchStreamAdapter,
    },
};
use futures::stream;

use super::violations;
use crate::check::{self, Check, Violations};

/// Fails if any of its inputs reports a violation, and emits no rows otherwise.
#[derive(Debug, Clone)]
pub struct VerdictExec {
    pub checks: Vec<Check>,
    /// For each check, the rows of its [`ViolationsExec`](super::ViolationsExec).
    inputs: Vec<Arc<dyn ExecutionPlan>>,
    properties: Arc<PlanProperties>,
}

impl VerdictExec {
    /// Creates the node. Fails unless each check has one input.
    pub fn try_new(checks: Vec<Check>, inputs: Vec<Arc<dyn ExecutionPlan>>) -> Result<Self> {
        if checks.len() != inputs.len() {
            return internal_err!("a verdict has {} checks and {} inputs", checks.len(), inputs.len());
        }
        let properties = PlanProperties::new(
            EquivalenceProperties::new(Arc::new(Schema::empty())),
            Partitioning::UnknownPartitioning(1),
            EmissionType::Final,
            Boundedness::Bounded,
        );
        Ok(Self { checks, inputs, properties: Arc::new(properties) })
    }

    async fn judge(self, context: Arc<TaskContext>) -> Result<RecordBatch> {
        let mut results = Vec::with_capacity(self.checks.len());
        for (check, input) in self.checks.iter().zip(&self.inputs) {
            let mut parts = Vec::new();
            for batch in collect(Arc::clone(input), Arc::clone(&context)).await? {
                parts.extend(violations::decode(&batch)?);
            }
            results.push((check, Violations::merge(parts)));
        }
        match check::failure(&results) {
            // A worker reports this kind of error as deterministic, so the job does not restart.
            Some(message) => Err(DataFusionError::Execution(message)),
            None => Ok(RecordBatch::new_empty(self.schema())),
        }
    }
}

impl DisplayAs for VerdictExec {
    fn fmt_as(&self, _: DisplayFormatType, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let names: Vec<&str> = self.checks.iter().map(|check| check.name.as_str()).collect();
        write!(f, "VerdictExec: checks=[{}]", names.join(", "))
    }
}

impl ExecutionPlan for VerdictExec {
    fn name(&self) -> &str {
        "VerdictExec"
    }

    fn properties(&self) -> &Arc<PlanProperties> {
        &self.properties
    }

    fn children(&self) -> Vec<&Arc<dyn ExecutionPlan>> {
        self.inputs.iter().collect()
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
        Ok(Arc::new(Self::try_new(self.checks.clone(), children)?))
    }

    fn execute(&self, _: usize, context: Arc<TaskContext>) -> Result<SendableRecordBatchStream> {
        let verdict = stream::once(self.clone().judge(context));
        Ok(Box::pin(RecordBatchStreamAdapter::new(self.schema(), verdict)))
    }
}
