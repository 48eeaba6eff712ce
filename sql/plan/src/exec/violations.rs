//! The node on top of a check's query. It reduces each partition to one row, so that a check that every row
//! violates sends no more to the [verdict](super::VerdictExec) than one that holds.

use std::{fmt, sync::Arc};

use datafusion::{
    arrow::{
        array::{AsArray as _, RecordBatch, StringArray},
        datatypes::{DataType, Field, Schema, SchemaRef},
    },
    common::{Result, internal_datafusion_err, internal_err, tree_node::TreeNodeRecursion},
    execution::{SendableRecordBatchStream, TaskContext},
    physical_expr::{EquivalenceProperties, Partitioning, PhysicalExpr},
    physical_plan::{
        DisplayAs, DisplayFormatType, ExecutionPlan, ExecutionPlanProperties as _, PlanProperties,
        execution_plan::{Boundedness, EmissionType},
        stream::RecordBatchStreamAdapter,
    },
};
use futures::{TryStreamExt as _, stream};

use crate::{
    check::{ROWS_SHOWN, Violations, shown},
    functions::{conversion::Writer, zone::Zone},
};

/// Counts the rows of each partition and keeps the first as text. Emits that as one row of JSON.
#[derive(Debug, Clone)]
pub struct ViolationsExec {
    input: Arc<dyn ExecutionPlan>,
    properties: Arc<PlanProperties>,
}

impl ViolationsExec {
    /// Creates the node over a query that returns what violates a check.
    pub fn new(input: Arc<dyn ExecutionPlan>) -> Self {
        let schema = Schema::new(vec![Field::new("violations", DataType::Utf8, false)]);
        let properties = PlanProperties::new(
            EquivalenceProperties::new(Arc::new(schema)),
            Partitioning::UnknownPartitioning(input.output_partitioning().partition_count()),
            EmissionType::Final,
            Boundedness::Bounded,
        );
        Self { input, properties: Arc::new(properties) }
    }
}

/// Reads the rows that a [`ViolationsExec`] has emitted.
pub(super) fn decode(batch: &RecordBatch) -> Result<Vec<Violations>> {
    let Some(rows) = batch.columns().first().and_then(|column| column.as_string_opt::<i32>()) else {
        return internal_err!("the violations of a check are not text");
    };
    let parse = |json| serde_json::from_str(json).map_err(|error| internal_datafusion_err!("{error}"));
    rows.iter().flatten().map(parse).collect()
}

async fn summarize(
    mut rows: SendableRecordBatchStream,
    zone: Zone,
    schema: SchemaRef,
) -> Result<RecordBatch> {
    let mut violations = Violations::default();
    while let Some(batch) = rows.try_next().await? {
        violations.count += batch.num_rows() as u64;
        for row in 0..batch.num_rows().min(ROWS_SHOWN - violations.first.len()) {
            violations.first.push(as_text(&batch.slice(row, 1), zone)?);
        }
    }
    let json = serde_json::to_string(&violations).map_err(|error| internal_datafusion_err!("{error}"))?;
    Ok(RecordBatch::try_new(schema, vec![Arc::new(StringArray::from(vec![json]))])?)
}

fn as_text(row: &RecordBatch, zone: Zone) -> Result<Vec<String>> {
    let mut cells = Vec::with_capacity(row.num_columns());
    for column in row.columns() {
        let (writer, mut text) = (Writer::of(column, zone)?, String::new());
        if writer.is_null(0) {
            text.push_str("<NULL>")
        } else {
            writer.write(0, &mut text)?
        }
        cells.push(shown(&text));
    }
    Ok(cells)
}

impl DisplayAs for ViolationsExec {
    fn fmt_as(&self, _: DisplayFormatType, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("ViolationsExec")
    }
}

impl ExecutionPlan for ViolationsExec {
    fn name(&self) -> &str {
        "ViolationsExec"
    }

    fn properties(&self) -> &Arc<PlanProperties> {
        &self.properties
    }

    fn children(&self) -> Vec<&Arc<dyn ExecutionPlan>> {
        vec![&self.input]
    }

    fn apply_expressions(
        &self,
        _: &mut dyn FnMut(&Arc<dyn PhysicalExpr>) -> Result<TreeNodeRecursion>,
    ) -> Result<TreeNodeRecursion> {
        Ok(TreeNodeRecursion::Continue)
    }

    fn with_new_children(
        self: Arc<Self>,
        children: Vec<Arc<dyn ExecutionPlan>>,
    ) -> Result<Arc<dyn ExecutionPlan>> {
        let Ok([input]) = <[_; 1]>::try_from(children) else {
            return internal_err!("a check has exactly one query");
        };
        Ok(Arc::new(Self::new(input)))
    }

    fn execute(&self, partition: usize, context: Arc<TaskContext>) -> Result<SendableRecordBatchStream> {
        let zone = Zone::of_session(context.session_config().options());
        let summary = summarize(self.input.execute(partition, context)?, zone, self.schema());
        Ok(Box::pin(RecordBatchStreamAdapter::new(self.schema(), stream::once(summary))))
    }
}
