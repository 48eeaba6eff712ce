//! Plans the operators of a program.

use std::sync::Arc;

use datafusion::{
    common::{Column, tree_node::TreeNodeRecursion},
    logical_expr::{LogicalPlan, ident},
};
use thalweg_graph::{VertexOutput, checkpoint::Aspect, exchange::Partitioning, sql_error::SqlErrorCode};
use thalweg_plan::{
    program::{
        Distribution, KEY_COLUMN, OperatorDefinition, OperatorInput, ProgramNode, ProgramSpec, TIME_COLUMN,
    },
    stream::{OperatorKind, OperatorSpec, TwoInputKind},
    tree::LogicalTree as _,
};

use super::{
    stream::Stream,
    translate::{Translator, internal},
    vertex::{ChainEntry, StreamVertex, VertexInput, encode_columns},
};
use crate::{bind::BoundOperator, error::PlanError, planner::claims};

impl Translator<'_> {
    /// Adds an operator, whose optimized inputs are `plans`.
    pub(super) async fn add_operator(
        &mut self,
        operator: &BoundOperator,
        plans: &[LogicalPlan],
        is_shared: bool,
    ) -> Result<(), PlanError> {
        let ProgramNode { definition, schema, .. } = &operator.node;
        let mut streams = Vec::new();
        for plan in plans {
            streams.push(self.translate(plan).await?);
        }
        let (Some(input), Some(main)) = (definition.input(), streams.pop()) else {
            return Err(internal("a program's operator has no input"));
        };
        let has_event_time = check_input(definition, input, &main)?;
        let vertex = self.distribute(input.distribution, &main, streams.pop())?;
        let spec = Box::new(ProgramSpec {
            definition: definition.as_ref().clone(),
            is_batch: false,
            has_event_time,
        });
        let kind = OperatorKind::Program { spec, columns: encode_columns(schema.inner())? };
        self.graph.vertices[vertex].chain.push(ChainEntry::Operator {
            spec: OperatorSpec { uid: String::new(), name: definition.name.clone(), kind },
            display: format!("Program: {}", definition.name),
            meaning: definition.state().map(claims::program_meaning).unwrap_or_default(),
        });
        let rowtimes = has_event_time.then(|| Column::new_unqualified(TIME_COLUMN)).into_iter().collect();
        let output = Stream { rowtimes, ..Stream::new(vertex, Arc::clone(schema)) };
        self.operators.insert(definition.id, (output, is_shared));
        Ok(())
    }

    /// Returns the rows of an operator that has been added.
    pub(super) fn operator_output(&mut self, node: &ProgramNode) -> Result<Stream, PlanError> {
        let id = node.definition.id;
        if let Some((output, true)) = self.operators.get(&id) {
            return self.graph.forward(output);
        }
        // The only consumer chains its own operators to this one.
        let output = self.operators.remove(&id).map(|(output, _)| output);
        output.ok_or_else(|| internal("a program's operator is read more often than was planned"))
    }

    /// Returns the vertex in which the rows are distributed as the operator needs them.
    fn distribute(
        &mut self,
        distribution: Distribution,
        main: &Stream,
        broadcast: Option<Stream>,
    ) -> Result<usize, PlanError> {
        let own = self.graph.vertices[main.vertex].parallelism;
        let (partitioning, parallelism) = match distribution {
            Distribution::Forward => (Partitioning::Forward, own),
            Distribution::Iteration => return Err(internal("a streaming job has an iteration")),
            Distribution::Rebalance => (Partitioning::RoundRobin, self.parallelism),
            Distribution::ByKey => {
                self.key_partitioning(&[self.physical(&ident(KEY_COLUMN), &main.schema)?])?
            }
        };
        let Some(broadcast) = broadcast else {
            let stays = distribution == Distribution::Forward || own == 1 && parallelism == 1;
            return if stays {
                Ok(main.vertex)
            } else {
                self.graph.exchange(main, partitioning, parallelism)
            };
        };
        let (vertex, name) = (self.graph.vertices.len(), "Broadcast".to_owned());
        let inputs = [
            (self.graph.edge(main, vertex, partitioning), Arc::clone(main.schema.inner())),
            (
                self.graph.edge(&broadcast, vertex, Partitioning::Broadcast),
                Arc::clone(broadcast.schema.inner()),
            ),
        ];
        let meaning = [(Aspect::Steps, vec![name.clone()])].into();
        self.graph.vertices.push(StreamVertex {
            parallelism,
            input: VertexInput::TwoInput {
                inputs,
                display: name.clone(),
                name,
                kind: TwoInputKind::Broadcast,
                meaning,
            },
            chain: Vec::new(),
            updating: false,
            late: None,
            output: VertexOutput::Edges,
        });
        Ok(vertex)
    }
}

/// Returns whether more than one place in the optimized `plans` reads the operator.
pub(super) fn is_shared(operator: &BoundOperator, plans: &[LogicalPlan]) -> Result<bool, PlanError> {
    let mut uses = 0;
    for plan in plans {
        plan.visit_plans(|plan| {
            uses += usize::from(
                ProgramNode::of(plan).is_some_and(|node| node.definition == operator.node.definition),
            );
            Ok(TreeNodeRecursion::Continue)
        })?;
    }
    Ok(uses > 1)
}

/// Fails if the operator cannot work on the stream. Returns whether watermarks follow its time column.
fn check_input(
    definition: &OperatorDefinition,
    input: &OperatorInput,
    stream: &Stream,
) -> Result<bool, PlanError> {
    let refuse = |why: &str| Err(PlanError::new(SqlErrorCode::Invalid, format!("{definition} {why}")));
    if input.distribution == Distribution::Iteration {
        return refuse(
            "iterates, which only a batch job can: read bounded inputs, and set `execution.runtime-mode` to `BATCH`",
        );
    }
    if stream.updating && !input.accepts_changes {
        return refuse(
            "reads a query that updates its rows: read it with `changelog`, or aggregate by windows",
        );
    }
    let time = input.time.filter(|at| (*at as usize) < stream.schema.fields().len());
    let has_event_time =
        time.is_some_and(|at| stream.is_rowtime(&stream.schema.qualified_field(at as usize).into()));
    if input.needs_watermarks && !has_event_time {
        return refuse(
            "needs event time, but its stream has no watermarks: call `assign_watermarks`, or declare `WATERMARK \
             FOR` on the column that the row type reads as its event time",
        );
    }
    Ok(has_event_time)
}
