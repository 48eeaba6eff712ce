//! The two kinds of scans that apply conditions while they decode.

use std::sync::Arc;

use datafusion::{
    error::Result, physical_expr::projection::ProjectionExprs, physical_plan::ExecutionPlan as _,
};
use thalweg_files::filtered_scan::FilteredScan;
use thalweg_plan::exec::{Condition, ConnectorSourceExec, RuntimeFilteredScanExec, ScanFilter};

use super::node::Plan;
use crate::expressions;

/// Describes a scan, to which conditions can be added. The methods are those of [`FilteredScan`].
#[derive(Clone)]
pub enum ScanSource {
    Parquet(FilteredScan),
    /// Reads ORC files.
    Connector(ConnectorSourceExec),
}

impl ScanSource {
    /// Returns a scan with the same rows as `node`, unless it takes no conditions or comes from [`Self::plan`].
    pub fn of(node: &Plan) -> Result<Option<Self>> {
        if let Some(source) = node.downcast_ref::<ConnectorSourceExec>() {
            let applies = source.scan.filterable.is_some() && source.scan.filter.is_none();
            return Ok(applies.then(|| Self::of_connector(source.clone())));
        }
        let mut scan =
            FilteredScan::of(if node.is::<RuntimeFilteredScanExec>() { node.children()[0] } else { node });
        scan.iter_mut().try_for_each(|scan| scan.rewrite_columns(expressions::lower))?;
        Ok(scan.map(Self::Parquet))
    }

    fn of_connector(mut source: ConnectorSourceExec) -> Self {
        let schema = source.schema();
        let columns = schema.fields().iter().zip(&source.scan.read_fields);
        let read_fields =
            columns.filter_map(|(field, read)| Some((field.name().clone(), read.clone()?))).collect();
        source.scan.filter = Some(ScanFilter { read_fields, ..ScanFilter::default() });
        Self::Connector(source)
    }

    pub fn takes_conditions_on(&self, column: usize) -> bool {
        match self {
            Self::Parquet(scan) => scan.takes_conditions_on(column),
            Self::Connector(source) => source
                .scan
                .filterable
                .as_ref()
                .is_some_and(|names| names.contains(source.schema().field(column).name())),
        }
    }

    pub fn drops_rows(&self) -> bool {
        match self {
            Self::Parquet(scan) => scan.drops_rows(),
            Self::Connector(source) => {
                source.scan.filter.as_ref().is_some_and(|filter| !filter.conditions.is_empty())
            }
        }
    }

    pub fn filter(&mut self, condition: Condition) -> Result<()> {
        match self {
            Self::Parquet(scan) => scan.filter(condition)?,
            Self::Connector(source) => {
                // The connector goes by names, and a plan only by indices.
                let schema = source.schema();
                let named = ProjectionExprs::from_indices(&Vec::from_iter(0..schema.fields().len()), &schema);
                let condition =
                    Condition { expression: named.unproject_expr(&condition.expression)?, ..condition };
                source.scan.filter.get_or_insert_default().conditions.push(condition);
            }
        }
        Ok(())
    }

    pub fn project(&mut self, columns: &[usize]) -> Result<()> {
        match self {
            Self::Parquet(scan) => scan.project(columns),
            Self::Connector(source) => {
                let old = &source.scan;
                let mut scan = old.clone();
                let in_table = |column: &usize| old.projection.as_ref().map_or(*column, |all| all[*column]);
                scan.projection = Some(columns.iter().map(in_table).collect());
                scan.read_fields =
                    columns.iter().map(|column| old.read_fields.get(*column)?.clone()).collect();
                let schema = Arc::new(source.schema().project(columns)?);
                *source = ConnectorSourceExec::new(scan, schema, std::mem::take(&mut source.splits));
            }
        }
        Ok(())
    }

    pub fn plan(&self) -> Plan {
        match self {
            Self::Parquet(scan) => scan.plan(),
            Self::Connector(source) => Arc::new(source.clone()),
        }
    }
}
