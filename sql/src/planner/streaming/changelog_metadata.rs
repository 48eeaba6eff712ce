//! Gives the retractions of a changelog table the metadata of their rows. A metadata column describes the record
//! that brought a retraction, so an operator that stores rows would not find the retracted row.

use std::sync::Arc;

use datafusion::{
    common::Column,
    error::Result,
    logical_expr::{Expr, LogicalPlan, Projection, TableScanBuilder},
};
use thalweg_graph::table::TableDescriptor;
use thalweg_plan::{bare_expr::unaliased, changelog_mode::ChangelogMode};

use super::{
    stream::{Stream, fields_of},
    subplan_reuse::is_watermark,
    translate::Translator,
    upsert_sink::is_volatile,
    vertex::scanned_table,
    volatile::Consumer,
};
use crate::error::PlanError;

impl Translator<'_> {
    /// Returns the table if `plan` only projects a changelog table whose metadata it reads.
    pub(super) fn changelog_with_metadata(&self, plan: &LogicalPlan) -> Result<Option<TableDescriptor>> {
        let Some(leaf) = scan_below(plan, false) else { return Ok(None) };
        let Some(scan) = self.shared.scan(leaf) else { return Ok(None) };
        Ok(scanned_table(&scan)?.filter(|table| {
            table.metadata.iter().any(|metadata| position(leaf, &metadata.column.name).is_some())
                && self.connectors.source_changes(table).is_ok_and(|mode| mode != ChangelogMode::Append)
        }))
    }

    /// Translates `plan`, for which `changelog_with_metadata` has returned `table`.
    pub(super) async fn store_metadata(
        &mut self,
        plan: &LogicalPlan,
        table: TableDescriptor,
    ) -> Result<Stream, PlanError> {
        let changelogs = std::slice::from_ref(&table);
        let width = plan.schema().fields().len();
        if !(0..width).any(|at| is_volatile(plan, at, changelogs)) {
            return self.translate_for(Consumer::Sink, plan).await;
        }
        // Without the key, a retraction could take the metadata of another row.
        let key = match table.primary_key.is_empty() {
            true => table.columns.iter().map(|column| column.name.clone()).collect(),
            false => table.primary_key.clone(),
        };
        let mut widened = None;
        for name in key.iter().filter(|name| position(plan, name).is_none()) {
            widened = Some(with_column(widened.as_ref().unwrap_or(plan), name)?);
        }
        let keyed = widened.as_ref().unwrap_or(plan);
        let input = self.translate_for(Consumer::Sink, keyed).await?;
        let mut columns = input.forwarded();
        let stable = input.schema.columns().into_iter().enumerate();
        let stable = stable.filter(|(at, _)| !is_volatile(keyed, *at, changelogs));
        let output = self.match_known_retractions(input, stable.map(|(_, column)| column).collect())?;
        self.describe_rows(keyed, &[])?;
        columns.truncate(width);
        let columns = columns.into_iter().map(|(expr, _)| expr).zip(fields_of(plan.schema()));
        self.project(output, columns.collect())
    }
}

fn scan_below(plan: &LogicalPlan, below_watermark: bool) -> Option<&LogicalPlan> {
    match plan {
        LogicalPlan::TableScan(_) => Some(plan),
        LogicalPlan::Projection(_) | LogicalPlan::SubqueryAlias(_) => {
            scan_below(plan.inputs()[0], below_watermark)
        }
        LogicalPlan::Filter(filter) if below_watermark => scan_below(&filter.input, true),
        _ if is_watermark(plan) => scan_below(plan.inputs()[0], true),
        _ => None,
    }
}

/// Returns the position in the output of `plan` of the table's column `name`.
fn position(plan: &LogicalPlan, name: &str) -> Option<usize> {
    match plan {
        LogicalPlan::TableScan(scan) => scan.projected_schema.index_of_column_by_name(None, name),
        LogicalPlan::Projection(projection) => {
            let column = column(&projection.input, name)?;
            projection.expr.iter().position(|expr| unaliased(expr).try_as_col() == Some(&column))
        }
        _ => position(plan.inputs()[0], name),
    }
}

fn column(plan: &LogicalPlan, name: &str) -> Option<Column> {
    Some(plan.schema().qualified_field(position(plan, name)?).into())
}

/// Appends the table's column `name` to the output of `plan`, unless the output has that column.
fn with_column(plan: &LogicalPlan, name: &str) -> Result<LogicalPlan> {
    match plan {
        _ if position(plan, name).is_some() => Ok(plan.clone()),
        LogicalPlan::TableScan(scan) => {
            let mut columns = scan.projection.clone().unwrap_or_default();
            columns.push(scan.source.schema().index_of(name)?);
            let widened = TableScanBuilder::from(scan.clone()).with_projection(Some(columns));
            widened.build().map(LogicalPlan::TableScan)
        }
        LogicalPlan::Projection(projection) => {
            let input = with_column(&projection.input, name)?;
            let key = column(&input, name).map(|key| Expr::Column(key).alias(format!("__key_{name}")));
            let exprs = projection.expr.iter().cloned().chain(key).collect();
            Projection::try_new(exprs, Arc::new(input)).map(LogicalPlan::Projection)
        }
        _ => plan.with_new_exprs(plan.expressions(), vec![with_column(plan.inputs()[0], name)?]),
    }
}
