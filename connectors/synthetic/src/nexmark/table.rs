//! Plans scans of `nexmark` tables, pushing filters on `event_type` down into the generator.

use std::sync::Arc;

use arrow::{
    array::{AsArray as _, Int32Array, RecordBatch},
    datatypes::{DataType, Field, Schema, SchemaRef},
};
use datafusion::{
    catalog::Session,
    common::{ColumnStatistics, DFSchema, Statistics, project_schema, stats::Precision},
    error::Result as DataFusionResult,
    logical_expr::{Expr, TableProviderFilterPushDown},
    physical_plan::ExecutionPlan,
};
use thalweg_connector_core::{
    error::{Error, Result},
    provider::PlanScan,
};
use thalweg_graph::table::TableDescriptor;
use thalweg_plan::exec::{ConnectorScan, ConnectorSourceExec};

use super::{
    columns::{self, EVENT_TYPE},
    options::NexmarkOptions,
};

/// The event kinds that a scan emits, indexed by discriminant.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct WantedKinds(pub [bool; 3]);

impl WantedKinds {
    /// Decodes the scan's pushed-down filter. Without one, all kinds are selected.
    pub fn decode(bytes: &[u8]) -> Self {
        match <[u8; 3]>::try_from(bytes) {
            Ok(kinds) => Self(kinds.map(|kind| kind != 0)),
            Err(_) => Self([true; 3]),
        }
    }

    fn encode(self) -> Vec<u8> {
        self.0.map(u8::from).to_vec()
    }
}

/// The DataFusion table provider for `nexmark`.
#[derive(Debug)]
pub struct NexmarkTable {
    descriptor: TableDescriptor,
    schema: SchemaRef,
    options: NexmarkOptions,
}

impl NexmarkTable {
    /// Creates the provider. `schema` holds the table's physical columns.
    pub fn new(descriptor: TableDescriptor, schema: SchemaRef) -> Result<Self> {
        let options = NexmarkOptions::of(&descriptor)?;
        columns::columns(&schema, options.only)?;
        Ok(Self { descriptor, schema, options })
    }

    /// Returns whether the filter is deterministic and refers only to `event_type`.
    fn is_on_event_type(&self, filter: &Expr) -> bool {
        let mut columns = filter.column_refs().into_iter().peekable();
        self.options.only.is_none()
            && columns.peek().is_some()
            && columns.all(|column| column.name == EVENT_TYPE)
            && !filter.is_volatile()
    }

    /// Returns the kinds that pass the filters, by evaluating them on one row per kind.
    fn wanted(&self, session: &dyn Session, filters: &[Expr]) -> DataFusionResult<WantedKinds> {
        let mut wanted = match self.options.only {
            Some(only) => [0, 1, 2].map(|kind| kind == only as usize),
            None => [true; 3],
        };
        let schema = Arc::new(Schema::new(vec![Field::new(EVENT_TYPE, DataType::Int32, true)]));
        let kinds = RecordBatch::try_new(
            Arc::clone(&schema),
            vec![Arc::new(Int32Array::from_iter_values(0..wanted.len() as i32))],
        )?;
        let schema = DFSchema::try_from(schema)?;
        for filter in filters.iter().filter(|filter| self.is_on_event_type(filter)) {
            let filter = session.create_physical_expr(filter.clone(), &schema)?;
            let results = filter.evaluate(&kinds)?.into_array(wanted.len())?;
            let results = results
                .as_boolean_opt()
                .ok_or_else(|| Error::Internal(format!("the filter {filter} is not of type BOOLEAN")))?;
            wanted.iter_mut().zip(results).for_each(|(wanted, result)| *wanted &= result == Some(true));
        }
        Ok(WantedKinds(wanted))
    }

    fn rows(&self, wanted: WantedKinds) -> Precision<usize> {
        let Some(events) = self.options.numbering.end else { return Precision::Absent };
        let proportions = &self.options.proportions;
        let (rounds, rest) = (events / proportions.total, events % proportions.total);
        let mut rows = 0;
        let mut begin = 0;
        for (kind, wanted) in wanted.0.into_iter().enumerate() {
            let count = proportions.of[kind];
            if wanted {
                rows += rounds * count + rest.saturating_sub(begin).min(count);
            }
            begin += count;
        }
        Precision::Exact(rows as usize)
    }
}

impl PlanScan for NexmarkTable {
    fn schema(&self) -> SchemaRef {
        Arc::clone(&self.schema)
    }

    fn pushdown(&self, filter: &Expr) -> TableProviderFilterPushDown {
        match self.is_on_event_type(filter) {
            true => TableProviderFilterPushDown::Exact,
            false => TableProviderFilterPushDown::Unsupported,
        }
    }

    async fn plan(
        &self,
        session: &dyn Session,
        projection: Option<&Vec<usize>>,
        filters: &[Expr],
        limit: Option<usize>,
    ) -> Result<Arc<dyn ExecutionPlan>> {
        let wanted = self.wanted(session, filters)?;
        let schema = project_schema(&self.schema, projection)?;
        let statistics = Statistics {
            num_rows: self.rows(wanted),
            total_byte_size: Precision::Absent,
            column_statistics: vec![ColumnStatistics::new_unknown(); schema.fields().len()],
        };
        let scan = ConnectorScan::new(self.descriptor.clone(), projection.cloned(), limit);
        let scan = ConnectorScan { taken: wanted.encode().into(), ..scan };
        let splits = self.options.numbering.deal(session.config().target_partitions());
        Ok(Arc::new(ConnectorSourceExec::new(scan, schema, splits).with_statistics(statistics)))
    }
}
