//! Plans scans of `jdbc` tables. Planning connects to the database to check the columns and estimate the row
//! count.

use std::sync::Arc;

use arrow::datatypes::{DataType, SchemaRef};
use async_trait::async_trait;
use datafusion::{
    catalog::{Session as DataFusionSession, TableProvider},
    common::{Statistics, project_schema, stats::Precision},
    datasource::TableType,
    error::{DataFusionError, Result as DataFusionResult},
    logical_expr::{Expr, TableProviderFilterPushDown},
    physical_plan::ExecutionPlan,
};
use thalweg_connector_core::{
    error::{Error, Result},
    keyring::Keyring,
};
use thalweg_graph::{SqlError, source::Split, table::TableDescriptor};
use thalweg_plan::{
    exec::{ConnectorScan, ConnectorSourceExec},
    mutation::ID_COLUMN,
};

use crate::{
    filter,
    options::{JdbcOptions, Partitions},
    relation::Relation,
    session::Session,
};

/// The DataFusion table provider for `jdbc`.
#[derive(Debug)]
pub struct JdbcTable {
    descriptor: TableDescriptor,
    options: JdbcOptions,
    schema: SchemaRef,
    keyring: Keyring,
}

impl JdbcTable {
    /// Creates the provider without connecting. `schema` holds the table's physical columns.
    pub fn new(descriptor: TableDescriptor, schema: SchemaRef, keyring: Keyring) -> Result<Self> {
        let options = JdbcOptions::of(&descriptor)?;
        Ok(Self { descriptor, options, schema, keyring })
    }

    async fn plan(
        &self,
        partitions: usize,
        projection: Option<&Vec<usize>>,
        filters: &[Expr],
        limit: Option<usize>,
    ) -> Result<ConnectorSourceExec> {
        let revealed = JdbcOptions::of(&*self.keyring.revealed(&self.descriptor)?)?;
        let session = Session::open(&revealed).await?;
        let relation = Relation::of(&session, &self.options).await?;
        let schema = project_schema(&self.schema, projection)?;
        schema.fields().iter().try_for_each(|field| relation.read(field).map(drop))?;
        if schema.index_of(ID_COLUMN).is_ok() {
            relation.check_row_ids(&session).await?;
        }
        let taken = filter::conditions(filters, &self.schema, &relation)?.unwrap_or_default();
        let splits = self.splits(&relation, partitions)?;
        // Pushed filters are inexact, so a limit applied in the database could return too few rows.
        let scan = ConnectorScan::new(
            self.descriptor.clone(),
            projection.cloned(),
            limit.filter(|_| filters.is_empty()),
        );
        let scan = ConnectorScan { taken: taken.into(), ..scan };
        let num_rows = estimated_rows(&session, &relation).await?;
        let statistics = Statistics { num_rows, ..Statistics::new_unknown(&schema) };
        Ok(ConnectorSourceExec::new(scan, schema, splits).with_statistics(statistics))
    }

    /// Creates one split per range and assigns them round-robin. A split's descriptor is its SQL condition.
    fn splits(&self, relation: &Relation, partitions: usize) -> Result<Vec<Vec<Split>>> {
        let table = &self.options.table;
        let split = |display: String, condition: String| Split {
            display,
            descriptor: condition.into_bytes().into(),
            size_bytes: 1,
            hosts: Vec::new(),
        };
        let Some(ranges) = &self.options.partitions else {
            return Ok(vec![vec![split(table.clone(), String::new())]]);
        };
        let column = self.partition_column(relation, ranges)?;
        let ranges = ranges.ranges();
        let mut splits = vec![Vec::new(); partitions.clamp(1, ranges.len())];
        for (position, (first, last)) in ranges.into_iter().enumerate() {
            let condition = format!("{column} BETWEEN '{first}'::int8 AND '{last}'::int8");
            let target = position % splits.len();
            splits[target].push(split(format!("{table}[{first}..{last}]"), condition));
        }
        Ok(splits)
    }

    fn partition_column(&self, relation: &Relation, ranges: &Partitions) -> Result<String> {
        let column = relation.quoted(&ranges.column)?;
        let declared = self.schema.field_with_name(&ranges.column).map(|field| field.data_type());
        match declared {
            Err(_) | Ok(DataType::Int16 | DataType::Int32 | DataType::Int64 | DataType::Decimal128(..)) => {
                Ok(column)
            }
            Ok(_) => Err(Error::InvalidOption(format!(
                "option `scan.partition.column` names `{}`, which is not a numeric column",
                ranges.column
            ))),
        }
    }
}

/// Returns the row count from PostgreSQL's last `ANALYZE`, if there was one.
async fn estimated_rows(session: &Session, relation: &Relation) -> Result<Precision<usize>> {
    let sql = "SELECT reltuples::float8 FROM pg_catalog.pg_class WHERE oid = to_regclass($1::text)";
    let found = session.client.query_opt(sql, &[&relation.name]).await;
    let found = found.map_err(|error| session.failed("read", error))?;
    let rows: Option<f64> = found.and_then(|row| row.try_get(0).ok());
    Ok(rows.filter(|rows| *rows >= 0.0).map_or(Precision::Absent, |rows| Precision::Inexact(rows as usize)))
}

#[async_trait]
impl TableProvider for JdbcTable {
    fn schema(&self) -> SchemaRef {
        Arc::clone(&self.schema)
    }

    fn table_type(&self) -> TableType {
        TableType::Base
    }

    fn supports_filters_pushdown(
        &self,
        filters: &[&Expr],
    ) -> DataFusionResult<Vec<TableProviderFilterPushDown>> {
        Ok(filters.iter().map(|filter| filter::push_down(filter, &self.schema)).collect())
    }

    async fn scan(
        &self,
        session: &dyn DataFusionSession,
        projection: Option<&Vec<usize>>,
        filters: &[Expr],
        limit: Option<usize>,
    ) -> DataFusionResult<Arc<dyn ExecutionPlan>> {
        let plan = self.plan(session.config().target_partitions(), projection, filters, limit).await;
        let plan = plan.map_err(|error| DataFusionError::External(Box::new(SqlError::from(error))))?;
        Ok(Arc::new(plan))
    }
}
