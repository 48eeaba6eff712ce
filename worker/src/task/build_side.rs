//! Chooses the build side of a batch task's hash joins by the real sizes of its inputs. The planner had only
//! estimates.

use std::sync::Arc;

use datafusion::{
    common::tree_node::{Transformed, TransformedResult as _},
    error::Result,
    physical_plan::{
        ExecutionPlan,
        joins::{HashJoinExec, PartitionMode},
        projection::ProjectionExec,
    },
};
use thalweg_graph::exchange::InputGate;
use thalweg_plan::{exec::ExchangeSourceExec, tree::Tree as _};

type Plan = Arc<dyn ExecutionPlan>;

/// The sides are swapped if the planned build side is more than this many times the other. Between sides of
/// about the same size, the planner's reasons count for more, such as a unique key.
const SWAP_FACTOR: u64 = 2;

/// Swaps the sides of each partitioned join of two edges whose build side has turned out far larger. An edge
/// has no order, so nothing above counts on the order of the probe side.
pub fn choose_build_sides(plan: Plan, gates: &[InputGate]) -> Result<Plan> {
    if gates.iter().all(|gate| gate.edge_bytes.is_none()) {
        return Ok(plan);
    }
    plan.transform_up(|node| {
        if let Some(join) = node.downcast_ref::<HashJoinExec>()
            && *join.partition_mode() == PartitionMode::Partitioned
            && !join.null_aware
            && let Some((build, probe)) = bytes(join.left(), gates).zip(bytes(join.right(), gates))
            && build > probe.saturating_mul(SWAP_FACTOR)
        {
            return join.swap_inputs(PartitionMode::Partitioned).map(Transformed::yes);
        }
        Ok(Transformed::no(node))
    })
    .data()
}

fn bytes(side: &Plan, gates: &[InputGate]) -> Option<u64> {
    if let Some(projection) = side.downcast_ref::<ProjectionExec>() {
        return bytes(projection.input(), gates);
    }
    let edge = side.downcast_ref::<ExchangeSourceExec>()?.edge;
    gates.iter().find(|gate| gate.edge == edge)?.edge_bytes
}

#[cfg(test)]
mod tests {
    use arrow::datatypes::{DataType, Field, Schema};
    use datafusion::{
        common::{JoinType, NullEquality},
        physical_expr::{EquivalenceProperties, Partitioning, expressions::col},
        physical_plan::displayable,
    };
    use thalweg_graph::{EdgeId, exchange::ExchangeKind};

    use super::*;

    fn chosen(sizes: [Option<u64>; 2]) -> String {
        let [(left, a), (right, b)] = [(0, "a"), (1, "b")].map(|(edge, name)| {
            let schema = Arc::new(Schema::new(vec![Field::new(name, DataType::Int64, true)]));
            let (key, columns) = (col(name, &schema).unwrap(), EquivalenceProperties::new(schema));
            let partitioning = Partitioning::Hash(vec![Arc::clone(&key)], 2);
            (Arc::new(ExchangeSourceExec::new(EdgeId(edge), false, columns, partitioning)) as Plan, key)
        });
        let (mode, nulls) = (PartitionMode::Partitioned, NullEquality::NullEqualsNothing);
        let join =
            HashJoinExec::try_new(left, right, vec![(a, b)], None, &JoinType::Left, None, mode, nulls, false);
        let join: Plan = Arc::new(join.unwrap());
        let gate = |(edge, edge_bytes)| InputGate {
            edge: EdgeId(edge),
            kind: ExchangeKind::Blocking,
            subpartitions: Vec::new(),
            producers: std::iter::empty().collect(),
            edge_bytes,
        };
        let gates: Vec<_> = (0..).zip(sizes).map(gate).collect();
        let plan = choose_build_sides(Arc::clone(&join), &gates).unwrap();
        assert_eq!(plan.schema(), join.schema());
        displayable(plan.as_ref()).indent(false).to_string()
    }

    #[test]
    fn a_build_side_that_is_far_larger_becomes_the_probe_side() {
        assert!(chosen([Some(201), Some(100)]).contains("join_type=Right, on=[(b@0, a@0)]"));
        for sizes in [[Some(200), Some(100)], [Some(200), None], [None, Some(1)]] {
            assert!(chosen(sizes).contains("join_type=Left, on=[(a@0, b@0)]"), "{sizes:?}");
        }
    }
}
