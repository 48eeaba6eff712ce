//! The leaf that stands for a view while the binder works on another view that reads it.

use std::{fmt, sync::Arc};

use datafusion::{
    common::{DFSchemaRef, Result},
    logical_expr::{Expr, LogicalPlan, UserDefinedLogicalNodeCore},
};

/// Has the columns of a bound plan, but not that plan as an input, so that passes do not walk it again.
#[derive(Debug, Clone, PartialEq, Eq, Hash, PartialOrd)]
pub struct BoundView {
    /// The plan of the view.
    pub plan: Arc<LogicalPlan>,
}

impl BoundView {
    /// Returns the node that `plan` is, if it is one.
    pub fn of(plan: &LogicalPlan) -> Option<&Self> {
        let LogicalPlan::Extension(extension) = plan else { return None };
        extension.node.as_any().downcast_ref()
    }
}

impl UserDefinedLogicalNodeCore for BoundView {
    fn name(&self) -> &str {
        "BoundView"
    }

    fn inputs(&self) -> Vec<&LogicalPlan> {
        Vec::new()
    }

    fn schema(&self) -> &DFSchemaRef {
        self.plan.schema()
    }

    fn expressions(&self) -> Vec<Expr> {
        Vec::new()
    }

    fn fmt_for_explain(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("BoundView")
    }

    fn with_exprs_and_inputs(&self, _: Vec<Expr>, _: Vec<LogicalPlan>) -> Result<Self> {
        Ok(self.clone())
    }
}
