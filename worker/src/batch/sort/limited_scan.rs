//! Lets a Parquet scan below a sort with a limit drop the rows beyond the sort's cutoff. The scan then decodes
//! little but the sort keys.

use std::sync::Arc;

use datafusion::{
    error::Result,
    physical_expr::expressions::Column,
    physical_plan::{ExecutionPlan as _, sorts::sort::SortExec},
};
use futures::StreamExt as _;
use thalweg_files::filtered_scan::Condition;

use crate::{
    batch::{
        node::{BatchOperator, OperatorExec, Plan, open},
        run::{Batches, Run},
        scan::Scan,
    },
    own_bytes::compacted,
};

/// Passes rows on at once, because only the rows that reach the sort lower its cutoff.
pub struct LimitedScan;

impl LimitedScan {
    /// Returns the new input of a sort, if it has a limit and reads its keys from a scan.
    pub fn below(sort: &SortExec) -> Result<Option<Plan>> {
        let keys = sort.expr().iter().map(|key| key.expr.downcast_ref::<Column>().map(Column::index));
        let scan = keys.collect::<Option<Vec<_>>>().and_then(|keys| Scan::of(sort.input(), &keys));
        let (Some(scan), Some(_), Some(cutoff)) =
            (scan, sort.fetch(), sort.dynamic_expressions_produced().pop())
        else {
            return Ok(None);
        };
        let scan = scan.with(Condition { expression: cutoff, is_optional: true }, sort.input())?;
        Ok(Some(OperatorExec::plan(Self, vec![Arc::clone(scan.children()[0])], &scan)))
    }
}

impl BatchOperator for LimitedScan {
    fn name(&self) -> &'static str {
        "Scan"
    }

    fn start(&self, inputs: &[Plan], run: Run) -> Result<Batches> {
        // The few rows that the sort keeps would otherwise hold on to whole pages of strings.
        Ok(open(&inputs[0], &run)?.map(|batch| Ok(compacted(&batch?)?)).boxed())
    }
}
