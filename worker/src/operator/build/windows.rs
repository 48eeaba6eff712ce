//! Builds the operators of windows and `OVER` functions.

use std::sync::Arc;

use arrow::datatypes::SchemaRef;
use datafusion::{error::Result, execution::memory_pool::MemoryLimit};
use thalweg_plan::{
    exec::codec,
    panes::Panes,
    stream::{
        AssignSessionsSpec, EventTimeOver, OperatorKind, OperatorSpec, OutputColumn, OverAggregateSpec,
        OverByArrivalSpec, OverPartitionsSpec, Phase, SessionAggregateSpec, WindowAggregateSpec,
        changelog::without_weight,
    },
};

use super::{BuildContext, to_usize};
use crate::operator::{
    over::{self, Over, OverByArrival},
    over_partitions::{self, OverPartitions, SettledOver, SettledShape},
    session::{SessionContent, SessionOptions, SessionWindows},
    sub_plan::SubPlan,
    traits::Operator,
    window_aggregate::{Kernel, LocalWindowAggregate, WindowAggregate},
};

/// The newest rows of sessions cannot spill, so they get only this part of the memory pool.
const SESSION_BUFFER_DIVISOR: usize = 64;
const SESSION_BUFFER_BYTES_MAX: usize = 32 << 20;

/// Returns the panes of the first among `specs` that puts rows into windows with fixed boundaries.
pub(super) fn first_panes(specs: &[OperatorSpec]) -> Option<Panes> {
    specs.iter().find_map(|spec| match &spec.kind {
        OperatorKind::WindowAggregate(aggregate) => Some(aggregate.windows),
        OperatorKind::AssignWindows { windows, .. } => Some(*windows),
        _ => None,
    })
}

impl BuildContext<'_> {
    pub(super) fn session_aggregate(
        &self,
        name: &str,
        spec: &SessionAggregateSpec,
    ) -> Result<(Box<dyn Operator>, SchemaRef)> {
        let kernel = Kernel::of(&codec::decode(&spec.plan, self.context)?)?;
        let schema = codec::decode(&spec.columns, self.context)?.schema();
        self.sessions(
            name,
            SessionContent::aggregates(kernel)?,
            spec.gap_ms,
            spec.time,
            spec.output.clone(),
            schema,
        )
    }

    pub(super) fn assign_sessions(
        &self,
        name: &str,
        spec: &AssignSessionsSpec,
        input: &SchemaRef,
    ) -> Result<(Box<dyn Operator>, SchemaRef)> {
        let schema = codec::decode(&spec.columns, self.context)?.schema();
        let content =
            SessionContent::rows(Arc::clone(input), spec.keys.iter().map(|key| *key as usize).collect());
        let columns = (0..input.fields().len() as u32).map(OutputColumn::Aggregate);
        let output = columns.chain(spec.bounds.iter().copied().map(OutputColumn::Bound)).collect();
        self.sessions(name, content, spec.gap_ms, spec.time, output, schema)
    }

    fn sessions(
        &self,
        name: &str,
        content: SessionContent,
        gap_ms: i64,
        time: u32,
        output: Vec<OutputColumn>,
        schema: SchemaRef,
    ) -> Result<(Box<dyn Operator>, SchemaRef)> {
        let buffer_bytes = match self.context.memory_pool().memory_limit() {
            MemoryLimit::Finite(bytes) => SESSION_BUFFER_BYTES_MAX.min(bytes / SESSION_BUFFER_DIVISOR),
            MemoryLimit::Infinite | MemoryLimit::Unknown => SESSION_BUFFER_BYTES_MAX,
        };
        let shape = SessionOptions {
            gap_ms,
            time: time as usize,
            output,
            schema: Arc::clone(&schema),
            key_groups: self.key_groups,
            buffer_bytes,
        };
        Ok((Box::new(SessionWindows::new(shape, content, self.disk()?, self.memory(name))?), schema))
    }

    pub(super) fn window_aggregate(
        &self,
        name: &str,
        spec: &WindowAggregateSpec,
    ) -> Result<(Box<dyn Operator>, SchemaRef)> {
        let kernel = Kernel::of(&codec::decode(&spec.plan, self.context)?)?;
        let schema = codec::decode(&spec.columns, self.context)?.schema();
        let memory = self.memory(name);
        let (windows, columns) = (spec.windows, Arc::clone(&schema));
        let operator: Box<dyn Operator> = match spec.phase {
            Phase::Local { time } => {
                Box::new(LocalWindowAggregate::new(kernel, windows, time as usize, columns, memory))
            }
            Phase::Single { .. } | Phase::Global => {
                let time = match spec.phase {
                    Phase::Single { time } => Some(time as usize),
                    _ => None,
                };
                let (output, groups) = (spec.output.clone(), self.key_groups);
                let mut operator =
                    WindowAggregate::new(kernel, windows, time, output, columns, groups, memory);
                self.disk()?.iter().for_each(|disk| operator.keep_on_disk(disk));
                Box::new(operator)
            }
        };
        Ok((operator, schema))
    }

    pub(super) fn over(
        &self,
        name: &str,
        spec: &OverAggregateSpec,
        input: &SchemaRef,
    ) -> Result<(Box<dyn Operator>, SchemaRef)> {
        let output = codec::decode(&spec.columns, self.context)?.schema();
        let shape = over::Shape {
            time: spec.time as usize,
            keys: self.expressions(&spec.keys, input)?,
            functions: over::functions_of(&codec::decode(&spec.plan, self.context)?)?,
            input: Arc::clone(input),
            output: Arc::clone(&output),
        };
        let mut operator = Over::new(shape, self.key_groups, self.memory(name))?;
        self.disk()?.iter().try_for_each(|disk| operator.keep_on_disk(disk))?;
        Ok((Box::new(operator), output))
    }

    pub(super) fn over_by_arrival(
        &self,
        name: &str,
        spec: &OverByArrivalSpec,
        input: &SchemaRef,
    ) -> Result<(Box<dyn Operator>, SchemaRef)> {
        let output = codec::decode(&spec.columns, self.context)?.schema();
        let shape = over::Shape {
            time: input.fields().len(),
            keys: self.expressions(&spec.keys, input)?,
            functions: over::functions_of(&codec::decode(&spec.plan, self.context)?)?,
            input: Arc::clone(input),
            output: Arc::clone(&output),
        };
        let time = codec::decode_expr(&spec.time, input, self.context)?;
        let mut operator = OverByArrival::new(shape, time, self.key_groups, self.memory(name))?;
        self.disk()?.iter().try_for_each(|disk| operator.keep_on_disk(disk))?;
        Ok((Box::new(operator), output))
    }

    pub(super) fn over_partitions(
        &self,
        name: &str,
        spec: &OverPartitionsSpec,
        input: &SchemaRef,
    ) -> Result<(Box<dyn Operator>, SchemaRef)> {
        let output = codec::decode(&spec.columns, self.context)?.schema();
        let plan = codec::decode(&spec.plan, self.context)?;
        let functions =
            SubPlan::new((self.lower)(Arc::clone(&plan))?, self.context, without_weight(&output))?;
        let (keys, input) = (self.expressions(&spec.keys, input)?, Arc::clone(input));
        let (groups, memory) = (self.key_groups, self.memory(name));
        let operator: Box<dyn Operator> = match &spec.event_time {
            Some(EventTimeOver { time, history }) => {
                let (time, history) = (*time as usize, history.map(to_usize));
                let shape = SettledShape { functions, keys, time, history, input };
                let mut operator = SettledOver::new(shape, groups, memory)?;
                self.disk()?.iter().for_each(|disk| operator.keep_on_disk(disk));
                Box::new(operator)
            }
            None => {
                let output = Arc::clone(&output);
                let reach = over_partitions::Reach::of(&plan, keys.len(), &without_weight(&input))
                    .unwrap_or_default();
                let shape = over_partitions::Shape { functions, reach, keys, input, output };
                let mut operator = OverPartitions::new(shape, groups, memory)?;
                self.disk()?.iter().for_each(|disk| operator.keep_on_disk(disk));
                Box::new(operator)
            }
        };
        Ok((operator, output))
    }
}
