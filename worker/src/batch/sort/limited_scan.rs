//! Lets a Parquet scan below a sort with a limit drop the rows beyond the sort's cutoff. The scan then decodes
//! little but the sort keys.

use datafusion::{
    error::Result,
    physical_expr::expressions::Column,
    physical_plan::{ExecutionPlan as _, ExecutionPlanProperties as _, sorts::sort::SortExec},
};
use futures::StreamExt as _;
use thalweg_files::filtered_scan::Condition;

use crate::{
    batch::{
        node::{BatchOperator, OperatorExec, Plan, open},
        run::{Batches, Run},
        scan::Scan,
        scan_source::ScanSource,
    },
    own_bytes::compacted,
};

/// Passes rows on at once, because only the rows that reach the sort lower its cutoff.
pub struct LimitedScan;

impl LimitedScan {
    /// Returns the new input of a sort, if it has a limit and reads its keys from a scan.
    pub fn below(sort: &SortExec) -> Result<Option<Plan>> {
        let keys = sort.expr().iter().map(|key| key.expr.downcast_ref::<Column>().map(Column::index));
        let Some(keys) = keys.collect::<Option<Vec<_>>>() else { return Ok(None) };
        let (Some(Scan(scan)), Some(_), Some(cutoff)) =
            (Scan::of(sort.input(), &keys), sort.fetch(), sort.dynamic_expressions_produced().pop())
        else {
            return Ok(None);
        };
        let mut scan = scan.clone();
        scan.filter(Condition { expression: cutoff, is_optional: true })?;
        // A sort of input that is partly in order stops early.
        if let (ScanSource::Parquet(scan), None) = (&mut scan, sort.input().output_ordering()) {
            scan.start_with_top_rows(keys[0], sort.expr().first().options);
        }
        Ok(Some(OperatorExec::plan(Self, vec![scan.plan()], sort.input())))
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
