//! The matcher of one operator, with what turns batches into its input and its output into batches.

use std::sync::Arc;

use arrow::{
    array::{AsArray as _, BinaryArray, RecordBatch},
    buffer::ScalarBuffer,
    compute::cast,
    datatypes::{DataType, Int64Type, SchemaRef, TimeUnit},
};
use datafusion::{
    error::{DataFusionError, Result},
    execution::{TaskContext, memory_pool::MemoryConsumer},
    physical_expr::PhysicalExprRef,
};
use thalweg_cep::recognize::{Guard, Input, Matcher, Query};
use thalweg_plan::{
    exec::codec,
    functions::operators::OverflowChecks,
    match_recognize::{MatchRecognizeSpec, operand_schema, time_type},
};

use super::{columns::evaluate, condition::translate};
use crate::{
    expressions,
    library::{LibraryServices, engine_error, library_error},
    with_schema::with_schema,
};

pub struct Recognizer {
    pub matcher: Matcher,
    /// The matcher's times in a millisecond.
    pub ticks_per_ms: i64,
    columns: Vec<PhysicalExprRef>,
    /// `None` if the rows are not ordered by a time.
    time: Option<DataType>,
    /// The time of a row that has none, which keeps it in its place in the order.
    missing_time: i64,
    schema: SchemaRef,
}

pub struct PreparedBatch {
    pub keys: BinaryArray,
    pub times: ScalarBuffer<i64>,
    pub input: Input,
}

impl Recognizer {
    /// Creates the matcher for rows of `input`. Its output has `schema`.
    pub fn new(
        spec: &MatchRecognizeSpec,
        input: &SchemaRef,
        schema: SchemaRef,
        context: &TaskContext,
    ) -> Result<Self> {
        let (clause, time) = (&spec.clause, time_type(input.field(1).data_type()));
        let columns = spec
            .columns
            .iter()
            .map(|column| expressions::lower(codec::decode_expr(column, input, context)?, input));
        let columns = columns.collect::<Result<Vec<_>>>()?;
        let types = columns.iter().map(|column| column.data_type(input)).collect::<Result<Vec<_>>>()?;
        let operands = Arc::new(operand_schema(&clause.definition.operands, &types)?);
        let mut conditions = Vec::new();
        for condition in &spec.conditions {
            let condition =
                condition.as_ref().map(|it| codec::decode_expr(it, &operands, context)).transpose()?;
            conditions.push(condition.map(|condition| translate(&condition, &operands)));
        }
        let ticks_per_ms = match time {
            Some(DataType::Timestamp(TimeUnit::Microsecond, _)) => 1_000,
            Some(DataType::Timestamp(TimeUnit::Nanosecond, _)) => 1_000_000,
            _ => 1,
        };
        let matcher = Matcher::new(Query {
            definition: &clause.definition,
            conditions,
            keys: &Vec::from_iter(schema.fields()[..clause.keys].iter().map(|key| key.data_type().clone())),
            columns: &types,
            time: time.as_ref().unwrap_or(&DataType::Int64),
            within: clause.within_ms.map(|ms| ms.saturating_mul(ticks_per_ms)),
            checks_sums: context
                .session_config()
                .get_extension()
                .is_some_and(|it| OverflowChecks::apply_to(&it)),
            guard: guard(context),
        });
        let missing_time = if clause.order[0].1 { i64::MIN } else { i64::MAX };
        Ok(Self {
            matcher: matcher.map_err(engine_error)?,
            ticks_per_ms,
            columns,
            time,
            missing_time,
            schema,
        })
    }

    /// Computes all that depends on a single row.
    pub fn prepare(&self, batch: &RecordBatch) -> Result<PreparedBatch> {
        let times = match &self.time {
            Some(time) => {
                let times = cast(&cast(batch.column(1), time)?, &DataType::Int64)?;
                times
                    .as_primitive::<Int64Type>()
                    .iter()
                    .map(|time| time.unwrap_or(self.missing_time))
                    .collect()
            }
            None => vec![0; batch.num_rows()].into(),
        };
        let columns = self.columns.iter().map(|column| evaluate(column, batch)).collect::<Result<_>>()?;
        let keys = cast(batch.column(0), &DataType::Binary)?.as_binary().clone();
        Ok(PreparedBatch { keys, times, input: Input::new(columns).map_err(engine_error)? })
    }

    /// Returns the output so far.
    pub fn take_output(&mut self) -> Result<Vec<RecordBatch>> {
        let batches = self.matcher.take_output().map_err(engine_error)?;
        batches.iter().map(|batch| Ok(with_schema(batch, &self.schema)?)).collect()
    }
}

fn guard(context: &TaskContext) -> Guard {
    let memory = MemoryConsumer::new("MatchRecognize").register(context.memory_pool());
    let services = context.session_config().get_extension::<LibraryServices>();
    Box::new(move |bytes| {
        if services.as_ref().is_some_and(|services| (services.is_cancelled)()) {
            return Err(library_error(DataFusionError::Execution("the task was cancelled".to_owned())));
        }
        memory.try_resize(bytes).map_err(|_| {
            library_error(DataFusionError::ResourcesExhausted(format!(
                "the matches of `MATCH_RECOGNIZE` that end together take more than {bytes} bytes. Use `AFTER MATCH \
                 SKIP PAST LAST ROW` or `ONE ROW PER MATCH`, or make the matches shorter"
            )))
        })
    })
}
