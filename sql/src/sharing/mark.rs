//! Marks the copies of one query in a plan. Equal text is not enough: two calls of `RAND()` must differ.
//!
//! While a statement is bound, the mark of a view or a `WITH` query is an alias below its own alias, because
//! the binder's passes look through aliases. Every other mark is a [`SharedNode`].

use std::{
    fmt,
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering},
    },
};

use datafusion::{
    common::{
        DFSchemaRef, Result, TableReference, internal_err,
        tree_node::{Transformed, TransformedResult as _},
    },
    logical_expr::{Expr, Extension, LogicalPlan, SubqueryAlias, UserDefinedLogicalNodeCore},
};
use thalweg_plan::tree::LogicalTree as _;

/// The qualifier of the aliases that are marks.
const NAMED: &str = "$named";

/// Passes its input on. All nodes with the same `id` stand for the same rows.
#[derive(Debug, Clone, PartialEq, Eq, Hash, PartialOrd)]
pub struct SharedNode {
    pub id: String,
    pub input: LogicalPlan,
}

impl SharedNode {
    /// Returns the node that `plan` is, if it is one.
    pub fn of(plan: &LogicalPlan) -> Option<&Self> {
        let LogicalPlan::Extension(extension) = plan else { return None };
        extension.node.as_any().downcast_ref()
    }

    /// Puts a node above `input`.
    pub fn wrap(id: String, input: LogicalPlan) -> LogicalPlan {
        LogicalPlan::Extension(Extension { node: Arc::new(Self { id, input }) })
    }
}

/// Returns an id that no other query has. It never reaches a job graph.
pub fn new_id() -> String {
    static NEXT: AtomicU64 = AtomicU64::new(0);
    NEXT.fetch_add(1, Ordering::Relaxed).to_string()
}

/// Marks the plan of a view or a `WITH` query. An alias must be put directly above the result.
pub fn named(id: String, plan: Arc<LogicalPlan>) -> Result<LogicalPlan> {
    SubqueryAlias::try_new(plan, TableReference::partial(NAMED, id)).map(LogicalPlan::SubqueryAlias)
}

/// Returns whether the node is a result of [`named`].
pub fn is_named(node: &LogicalPlan) -> bool {
    matches!(node, LogicalPlan::SubqueryAlias(mark) if mark.alias.schema() == Some(NAMED))
}

/// Replaces the marks of views and `WITH` queries with a [`SharedNode`] if `shares` accepts their plan, and
/// removes the others.
pub fn resolve_named(plan: LogicalPlan, shares: &dyn Fn(&LogicalPlan) -> bool) -> Result<LogicalPlan> {
    let resolved = plan.rewrite_plans_up(|node| {
        let LogicalPlan::SubqueryAlias(mut outer) = node else { return Ok(Transformed::no(node)) };
        let input = match outer.input.as_ref() {
            LogicalPlan::SubqueryAlias(mark) if is_named(&outer.input) => {
                let rows = LogicalPlan::clone(&mark.input);
                if shares(&rows) { SharedNode::wrap(mark.alias.table().to_owned(), rows) } else { rows }
            }
            _ => return Ok(Transformed::no(LogicalPlan::SubqueryAlias(outer))),
        };
        outer.input = Arc::new(input);
        Ok(Transformed::yes(LogicalPlan::SubqueryAlias(outer)))
    });
    resolved.data()
}

/// Removes each [`SharedNode`] whose id `keeps` rejects.
pub fn retain(plan: LogicalPlan, keeps: &dyn Fn(&str) -> bool) -> Result<LogicalPlan> {
    let retained = plan.rewrite_plans_up(|node| match SharedNode::of(&node) {
        Some(mark) if !keeps(&mark.id) => Ok(Transformed::yes(mark.input.clone())),
        _ => Ok(Transformed::no(node)),
    });
    retained.data()
}

/// Returns the plan without any mark.
pub fn remove_all(plan: LogicalPlan) -> Result<LogicalPlan> {
    retain(resolve_named(plan, &|_| false)?, &|_| false)
}

impl UserDefinedLogicalNodeCore for SharedNode {
    fn name(&self) -> &str {
        "Shared"
    }

    fn inputs(&self) -> Vec<&LogicalPlan> {
        vec![&self.input]
    }

    fn schema(&self) -> &DFSchemaRef {
        self.input.schema()
    }

    fn expressions(&self) -> Vec<Expr> {
        Vec::new()
    }

    fn fmt_for_explain(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Shared")
    }

    fn with_exprs_and_inputs(&self, _: Vec<Expr>, inputs: Vec<LogicalPlan>) -> Result<Self> {
        let Ok([input]) = <[LogicalPlan; 1]>::try_from(inputs) else {
            return internal_err!("a shared query must have exactly one input");
        };
        Ok(Self { id: self.id.clone(), input })
    }
}
