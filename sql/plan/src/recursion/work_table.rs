//! The work table in a logical plan: the scan by which a recursive term reads its own query.

use std::sync::Arc;

use datafusion::{
    arrow::datatypes::{Field, Schema, SchemaRef},
    common::{Result, TableReference, tree_node::TreeNodeRecursion},
    datasource::{cte_worktable::CteWorkTable, provider_as_source, source_as_provider},
    logical_expr::{LogicalPlan, LogicalPlanBuilder},
};

use crate::tree::LogicalTree as _;

/// Returns the work table of the query `name`. It has the columns of the anchor, without their constraints.
pub fn work_table(name: &str, anchor: &Schema) -> Result<LogicalPlan> {
    let source = provider_as_source(Arc::new(CteWorkTable::new(name, nullable(anchor))));
    LogicalPlanBuilder::scan(TableReference::bare(name), source, None)?.build()
}

/// Returns whether the node is the work table of the query `name`.
pub fn is_work_table(node: &LogicalPlan, name: &str) -> bool {
    let LogicalPlan::TableScan(scan) = node else { return false };
    scan.table_name.table() == name
        && source_as_provider(&scan.source).is_ok_and(|provider| provider.is::<CteWorkTable>())
}

/// Returns whether a part of the recursive term of `name` reads the work table, also in a subquery.
pub fn reads_work_table(plan: &LogicalPlan, name: &str) -> bool {
    let searched = plan.visit_plans(|node| {
        Ok(match node {
            // A view may have a recursive query of the same name.
            LogicalPlan::RecursiveQuery(query) if query.name == name => TreeNodeRecursion::Jump,
            _ if is_work_table(node, name) => TreeNodeRecursion::Stop,
            _ => TreeNodeRecursion::Continue,
        })
    });
    matches!(searched, Ok(TreeNodeRecursion::Stop))
}

/// Returns the columns without `NOT NULL`, because a later round may add NULLs.
pub(crate) fn nullable(schema: &Schema) -> SchemaRef {
    let fields = schema.fields().iter().map(|field| Field::clone(field).with_nullable(true));
    Arc::new(Schema::new(fields.collect::<Vec<_>>()))
}
