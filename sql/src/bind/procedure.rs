//! Binds the rows that the job of a `CALL` writes.

use std::sync::Arc;

use datafusion::{
    common::DFSchema,
    datasource::provider_as_source,
    logical_expr::{EmptyRelation, LogicalPlan, LogicalPlanBuilder},
};
use thalweg_graph::table::TableDescriptor;
use thalweg_plan::{external_catalog::ProcedureJob, sql_type};

use super::{Binder, tables::full_name};
use crate::error::PlanError;

impl Binder<'_> {
    /// Scans the job's source, or returns no rows if it has none.
    pub(crate) async fn bind_procedure(&self, job: &ProcedureJob) -> Result<LogicalPlan, PlanError> {
        let Some(source) = &job.source else {
            let schema = Arc::new(DFSchema::try_from(sql_type::schema(&job.sink.table.columns)?)?);
            return Ok(LogicalPlan::EmptyRelation(EmptyRelation { produce_one_row: false, schema }));
        };
        self.bind_scan(source).await
    }

    /// Scans all columns of a table that no catalog has.
    pub(crate) async fn bind_scan(&self, source: &TableDescriptor) -> Result<LogicalPlan, PlanError> {
        let schema = sql_type::schema(&Vec::from_iter(source.readable_columns().cloned()))?;
        let provider = self.connectors.table_provider(source, Arc::new(schema), self.state).await?;
        self.declared().add_read(source);
        Ok(LogicalPlanBuilder::scan(full_name(&source.path), provider_as_source(provider), None)?.build()?)
    }
}
