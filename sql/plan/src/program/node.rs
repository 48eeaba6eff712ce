//! The logical node for a program's operator.

use std::{cmp::Ordering, fmt, sync::Arc};

use datafusion::{
    common::{DFSchemaRef, Result},
    logical_expr::{Expr, Extension, LogicalPlan, UserDefinedLogicalNodeCore},
};

use super::definition::OperatorDefinition;

/// The rows of a program's operator.
///
/// The node is a leaf while plans are optimized, and the operator's inputs are optimized by themselves. So no
/// rule can change what the operator reads, and it runs once however many queries read it.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub struct ProgramNode {
    pub definition: Arc<OperatorDefinition>,
    pub schema: DFSchemaRef,
    /// Empty, until a batch job is about to get its physical plan. Then the broadcast input, if there is one, and
    /// the main input.
    pub inputs: Vec<LogicalPlan>,
}

impl ProgramNode {
    /// Returns the node that `plan` is, if it is one.
    pub fn of(plan: &LogicalPlan) -> Option<&Self> {
        match plan {
            LogicalPlan::Extension(extension) => extension.node.as_any().downcast_ref(),
            _ => None,
        }
    }

    /// Wraps the node in a plan.
    pub fn into_plan(self) -> LogicalPlan {
        LogicalPlan::Extension(Extension { node: Arc::new(self) })
    }
}

impl PartialOrd for ProgramNode {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        (&self.definition, &self.inputs).partial_cmp(&(&other.definition, &other.inputs))
    }
}

impl UserDefinedLogicalNodeCore for ProgramNode {
    fn name(&self) -> &str {
        "Program"
    }

    fn inputs(&self) -> Vec<&LogicalPlan> {
        self.inputs.iter().collect()
    }

    fn schema(&self) -> &DFSchemaRef {
        &self.schema
    }

    fn expressions(&self) -> Vec<Expr> {
        Vec::new()
    }

    fn fmt_for_explain(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Program: {}", self.definition.name)
    }

    fn with_exprs_and_inputs(&self, _: Vec<Expr>, inputs: Vec<LogicalPlan>) -> Result<Self> {
        Ok(Self { inputs, ..self.clone() })
    }
}
