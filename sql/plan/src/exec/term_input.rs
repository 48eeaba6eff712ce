//! The leaves of a recursive term. A worker replaces them with the work table and the static inputs.

use std::sync::Arc;

use datafusion::{
    arrow::datatypes::Schema,
    physical_expr::{EquivalenceProperties, Partitioning},
    physical_plan::ExecutionPlan,
};
use thalweg_graph::EdgeId;

use super::ExchangeSourceExec;
use crate::recursion::nullable;

type Plan = Arc<dyn ExecutionPlan>;

/// Returns the leaf by which the term reads the work table, or the recursion's input with this index.
pub fn term_input(index: usize, schema: &Schema) -> Plan {
    let (columns, partitioning) =
        (EquivalenceProperties::new(nullable(schema)), Partitioning::UnknownPartitioning(1));
    Arc::new(ExchangeSourceExec::new(EdgeId(index as u32), false, columns, partitioning))
}

/// Returns the index of the input that a node of the term reads, if it is a leaf.
pub fn term_input_index(node: &Plan) -> Option<usize> {
    node.downcast_ref::<ExchangeSourceExec>().map(|leaf| leaf.edge.index())
}
