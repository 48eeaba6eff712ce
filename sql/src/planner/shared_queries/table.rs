//! The table through which a plan reads a shared query.

use std::sync::{Arc, OnceLock};

use async_trait::async_trait;
use datafusion::{
    arrow::datatypes::SchemaRef,
    catalog::{Session, TableProvider},
    common::{Constraint, Constraints, DFSchema, Dependency, Result, TableReference, internal_err},
    datasource::{TableType, provider_as_source},
    logical_expr::{Expr, LogicalPlan, LogicalPlanBuilder, TableProviderFilterPushDown, TableScan},
    physical_expr::{PhysicalExpr, expressions::Column},
    physical_plan::{ExecutionPlan, projection::ProjectionExec},
};
use thalweg_plan::rules::remove_false_keys;

/// The qualifier of these tables. They go by name, because `read_fields` may wrap a provider.
const SHARED: &str = "$shared";

/// Returns the table name for the job's query with this index.
pub(super) fn name(index: usize) -> TableReference {
    TableReference::partial(SHARED, index.to_string())
}

/// If the node scans a shared query, returns the query's index and the scan.
pub(in crate::planner) fn scanned_query(node: &LogicalPlan) -> Option<(usize, &TableScan)> {
    let LogicalPlan::TableScan(scan) = node else { return None };
    let index = scan.table_name.table().parse().ok()?;
    (scan.table_name == name(index)).then_some((index, scan))
}

/// Has the query's keys and `rows_max`, by which DataFusion accepts a scalar subquery without an aggregate.
#[derive(Debug)]
pub(super) struct SharedTable {
    name: TableReference,
    schema: SchemaRef,
    keys: Constraints,
    /// Set if DataFusion expects at most one row. Scans have it as their `fetch`.
    pub rows_max: Option<usize>,
    /// In a batch job, a reader of the query's vertex, and which columns it has.
    pub output: OnceLock<(Arc<dyn ExecutionPlan>, Vec<usize>)>,
}

impl SharedTable {
    /// Creates the table for the rows of `query`.
    pub fn new(name: TableReference, query: &LogicalPlan) -> Result<Self> {
        let schema = Arc::clone(query.schema().inner());
        let corrected = remove_false_keys(query.clone())?.data;
        let mut keys = Vec::new();
        for key in corrected.schema().functional_dependencies().iter() {
            let has_nulls =
                key.nullable && key.source_indices.iter().any(|at| schema.field(*at).is_nullable());
            if !has_nulls
                && key.mode == Dependency::Single
                && key.target_indices.len() == schema.fields().len()
            {
                keys.push(Constraint::PrimaryKey(key.source_indices.clone()));
            }
        }
        let rows_max = query.max_rows().filter(|rows| *rows <= 1);
        Ok(Self { name, schema, keys: Constraints::new_unverified(keys), rows_max, output: OnceLock::new() })
    }

    /// Returns a scan whose columns have the names in `copy`.
    pub fn scan_as(self: Arc<Self>, copy: &DFSchema) -> Result<LogicalPlan> {
        let name = self.name.clone();
        let fetch = self.rows_max;
        let scan = LogicalPlanBuilder::scan_with_filters_fetch(
            name,
            provider_as_source(self),
            None,
            Vec::new(),
            fetch,
        )?;
        let pairs = scan.schema().columns().into_iter().zip(copy.columns());
        let columns: Vec<Expr> = pairs
            .map(|(own, wanted)| Expr::Column(own).alias_qualified(wanted.relation, wanted.name))
            .collect();
        scan.project(columns)?.build()
    }
}

#[async_trait]
impl TableProvider for SharedTable {
    fn schema(&self) -> SchemaRef {
        Arc::clone(&self.schema)
    }

    fn constraints(&self) -> Option<&Constraints> {
        Some(&self.keys)
    }

    fn table_type(&self) -> TableType {
        TableType::Temporary
    }

    /// A scan notes its reader's filters, and the reader still applies them.
    fn supports_filters_pushdown(&self, filters: &[&Expr]) -> Result<Vec<TableProviderFilterPushDown>> {
        Ok(vec![TableProviderFilterPushDown::Inexact; filters.len()])
    }

    async fn scan(
        &self,
        _: &dyn Session,
        projection: Option<&Vec<usize>>,
        _: &[Expr],
        _: Option<usize>,
    ) -> Result<Arc<dyn ExecutionPlan>> {
        let Some((rows, kept)) = self.output.get() else {
            return internal_err!("a shared query is read before it is planned");
        };
        let stored = rows.schema();
        let mut columns: Vec<(Arc<dyn PhysicalExpr>, String)> = Vec::new();
        for index in projection.unwrap_or(kept) {
            let Ok(at) = kept.binary_search(index) else {
                return internal_err!("a shared query lacks a column that is read");
            };
            columns.push((
                Arc::new(Column::new(stored.field(at).name(), at)),
                self.schema.field(*index).name().clone(),
            ));
        }
        Ok(Arc::new(ProjectionExec::try_new(columns, Arc::clone(rows))?))
    }
}
