//! The table `inserted`, through which a check reads the rows of its `INSERT`.
//!
//! The query is not planned a second time. The scan becomes a *tap*: an edge on which the sink's vertex sends
//! the same batches that it writes.

use std::sync::Arc;

use async_trait::async_trait;
use datafusion::{
    arrow::datatypes::{Schema, SchemaRef},
    catalog::{Session, TableProvider},
    common::{Result, internal_err},
    datasource::TableType,
    logical_expr::Expr,
    physical_expr::{EquivalenceProperties, Partitioning, PhysicalExpr, expressions::Column},
    physical_plan::{ExecutionPlan, projection::ProjectionExec},
};
use thalweg_graph::{EdgeId, VertexId};

use super::ExchangeSourceExec;

/// The provider of `inserted`.
#[derive(Debug)]
pub struct InsertedRows(SchemaRef);

/// The session config extension that tells [`InsertedRows`] which vertex it reads.
#[derive(Debug, Clone, Copy)]
pub struct InsertedRowsVertex {
    pub sink: VertexId,
    pub subtasks: usize,
}

impl InsertedRowsVertex {
    /// Returns the vertex that a scan reads, in a plan that is not split yet. Such a plan has no edges, so
    /// the scan holds the vertex's number in place of one.
    pub fn sink_of(scan: &ExchangeSourceExec) -> VertexId {
        VertexId(scan.edge.0)
    }

    /// Returns a scan of the vertex's rows, which have `schema`. `rows` estimates their number.
    pub fn scan(&self, schema: SchemaRef, rows: Option<usize>) -> Arc<dyn ExecutionPlan> {
        let (columns, partitions) =
            (EquivalenceProperties::new(schema), Partitioning::UnknownPartitioning(self.subtasks));
        let mut scan = ExchangeSourceExec::new(EdgeId(self.sink.0), false, columns, partitions);
        scan.rows = rows;
        Arc::new(scan)
    }
}

impl InsertedRows {
    /// Creates the table for a sink that receives rows of `schema`. All its columns are nullable, because the
    /// optimizer would remove a test for NULL on the strength of a declaration.
    pub fn new(schema: &Schema) -> Self {
        let fields = schema.fields().iter().map(|field| field.as_ref().clone().with_nullable(true));
        Self(Arc::new(Schema::new(fields.collect::<Vec<_>>())))
    }
}

#[async_trait]
impl TableProvider for InsertedRows {
    fn schema(&self) -> SchemaRef {
        Arc::clone(&self.0)
    }

    fn table_type(&self) -> TableType {
        TableType::Temporary
    }

    async fn scan(
        &self,
        state: &dyn Session,
        projection: Option<&Vec<usize>>,
        _filters: &[Expr],
        _limit: Option<usize>,
    ) -> Result<Arc<dyn ExecutionPlan>> {
        let Some(tap) = state.config().get_extension::<InsertedRowsVertex>() else {
            return internal_err!("the inserted rows are read outside of a check");
        };
        let rows = tap.scan(self.schema(), None);
        let Some(projection) = projection else { return Ok(rows) };
        let columns = projection.iter().map(|&index| {
            let name = self.0.field(index).name();
            (Arc::new(Column::new(name, index)) as Arc<dyn PhysicalExpr>, name.clone())
        });
        Ok(Arc::new(ProjectionExec::try_new(columns, rows)?))
    }
}
