//! Adapts a connector's scan planning to DataFusion's table provider.

use std::{fmt::Debug, sync::Arc};

use arrow::datatypes::SchemaRef;
use datafusion::{
    catalog::{Session, TableProvider},
    datasource::TableType,
    error::DataFusionError,
    logical_expr::{Expr, TableProviderFilterPushDown},
    physical_plan::ExecutionPlan,
};
use futures::TryFutureExt as _;
use thalweg_graph::SqlError;

use crate::error::Result;

/// A table whose scans a connector plans.
pub trait PlanScan: Debug + Send + Sync + 'static {
    /// Returns the readable columns.
    fn schema(&self) -> SchemaRef;

    /// Returns whether a scan applies the filter to all rows, only uses it to skip some, or ignores it.
    fn pushdown(&self, filter: &Expr) -> TableProviderFilterPushDown;

    /// Plans a scan. The arguments are those of [`TableProvider::scan`].
    fn plan(
        &self,
        session: &dyn Session,
        projection: Option<&Vec<usize>>,
        filters: &[Expr],
        limit: Option<usize>,
    ) -> impl Future<Output = Result<Arc<dyn ExecutionPlan>>> + Send;
}

/// The provider of a table. It reports an error of planning as an error of the statement.
#[derive(Debug)]
pub struct Provider<T>(pub T);

impl<T: PlanScan> TableProvider for Provider<T> {
    fn schema(&self) -> SchemaRef {
        self.0.schema()
    }

    fn table_type(&self) -> TableType {
        TableType::Base
    }

    fn supports_filters_pushdown(
        &self,
        filters: &[&Expr],
    ) -> Result<Vec<TableProviderFilterPushDown>, DataFusionError> {
        Ok(filters.iter().map(|filter| self.0.pushdown(filter)).collect())
    }

    thalweg_plan::scan_method!(|table, session, projection, filters, limit| {
        let plan = table.0.plan(session, projection, filters, limit);
        plan.map_err(|error| DataFusionError::External(Box::new(SqlError::from(error))))
    });
}
