//! Gives the optimizer the statistics of `ANALYZE TABLE` in place of a connector's guess.

use std::sync::Arc;

use arrow::datatypes::{Schema, SchemaRef};
use datafusion::{
    catalog::TableProvider,
    common::{ColumnStatistics, Result, Statistics, stats::Precision},
    logical_expr::{Expr, TableProviderFilterPushDown, TableType},
    physical_plan::ExecutionPlan,
};
use thalweg_plan::exec::ConnectorSourceExec;

use crate::catalog::TableStatistics;

/// Returns a provider whose scans report `statistics`, if there are any.
pub(super) fn with_statistics(
    inner: Arc<dyn TableProvider>,
    statistics: TableStatistics,
) -> Arc<dyn TableProvider> {
    if statistics.rows().is_some() { Arc::new(AnalyzedTable { inner, statistics }) } else { inner }
}

#[derive(Debug)]
struct AnalyzedTable {
    inner: Arc<dyn TableProvider>,
    statistics: TableStatistics,
}

impl AnalyzedTable {
    /// The counts are inexact: the table may have changed, and exact ones would answer `COUNT(*)`.
    fn estimates(&self, schema: &Schema) -> Statistics {
        let inexact = |count: Option<usize>| count.map_or(Precision::Absent, Precision::Inexact);
        let columns = schema.fields().iter().map(|field| ColumnStatistics {
            distinct_count: inexact(self.statistics.distinct_values(field.name())),
            null_count: inexact(self.statistics.nulls(field.name())),
            ..ColumnStatistics::new_unknown()
        });
        Statistics {
            num_rows: inexact(self.statistics.rows()),
            total_byte_size: Precision::Absent,
            column_statistics: columns.collect(),
        }
    }
}

impl TableProvider for AnalyzedTable {
    fn schema(&self) -> SchemaRef {
        self.inner.schema()
    }

    fn table_type(&self) -> TableType {
        self.inner.table_type()
    }

    fn supports_filters_pushdown(&self, filters: &[&Expr]) -> Result<Vec<TableProviderFilterPushDown>> {
        self.inner.supports_filters_pushdown(filters)
    }

    thalweg_plan::scan_method!(|table, session, projection, filters, limit| {
        let plan = table.inner.scan(session, projection, filters, limit);
        let pushed = table.supports_filters_pushdown(&filters.iter().collect::<Vec<_>>());
        async move {
            let plan = plan.await?;
            let reads_all = !pushed?.contains(&TableProviderFilterPushDown::Exact);
            Ok(match plan.downcast_ref::<ConnectorSourceExec>() {
                Some(source) if reads_all => {
                    Arc::new(source.clone().with_statistics(table.estimates(&plan.schema())))
                        as Arc<dyn ExecutionPlan>
                }
                _ => plan,
            })
        }
    });
}
