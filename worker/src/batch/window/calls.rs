//! The calls of a window node, if all are computed a batch at a time and over the same keys.

use std::sync::Arc;

use arrow::datatypes::Schema;
use datafusion::physical_expr::{PhysicalExprRef, PhysicalSortExpr, window::WindowExpr};

use super::running::Running;

/// Calls with their `PARTITION BY` and `ORDER BY`.
#[derive(Clone)]
pub struct Calls {
    pub partition_by: Vec<PhysicalExprRef>,
    pub order_by: Vec<PhysicalSortExpr>,
    pub calls: Vec<Running>,
    /// Whether rows are peers exactly if they sort alike.
    pub has_plain_order: bool,
}

impl Calls {
    /// Returns `None` for other calls, or if a partition's rows need not sort alike.
    pub fn of(calls: &[Arc<dyn WindowExpr>], input: &Schema) -> Option<Self> {
        let (partition_by, order_by) = (calls.first()?.partition_by(), calls.first()?.order_by());
        let calls = calls.iter().map(|call| {
            let has_same_keys = call.partition_by() == partition_by && call.order_by() == order_by;
            Running::of(call.as_ref(), input).filter(|_| has_same_keys)
        });
        let calls = calls.collect::<Option<_>>()?;
        let is_plain = |key: &PhysicalExprRef| {
            key.data_type(input).is_ok_and(|key| !key.is_floating() && !key.is_nested() && !key.is_null())
        };
        partition_by.iter().all(is_plain).then(|| Self {
            partition_by: partition_by.to_vec(),
            order_by: order_by.to_vec(),
            calls,
            has_plain_order: order_by.iter().all(|key| is_plain(&key.expr)),
        })
    }
}
