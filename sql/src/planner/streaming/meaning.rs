//! Describes what each operator's state means, so that a restore can tell whether stored state fits it.
//!
//! A description includes the uids of the stateful operators that feed it. If one of those starts empty, so
//! does the operator: it would otherwise see their results a second time, without retractions.

use datafusion::{
    arrow::datatypes::DataType,
    common::Result,
    logical_expr::{
        Aggregate, Expr, ExprSchemable as _, LogicalPlan, SortExpr, utils::grouping_set_to_exprlist,
    },
};
use thalweg_graph::checkpoint::{Aspect, Aspects};
use thalweg_plan::{bare_expr::unaliased, match_recognize::MatchRecognizeNode, stream::OperatorKind};

use super::{
    lineage::{Inputs, bare, type_name},
    time_zone,
    translate::Translator,
    vertex::{ChainEntry, StreamVertex, VertexInput},
};

/// A stateful operator whose meaning is not known yet.
struct Undescribed<'a> {
    /// `None` for a two-input operator.
    kind: Option<&'a OperatorKind>,
    meaning: &'a mut Aspects,
}

impl Translator<'_> {
    /// Describes the stateful operators that were just added for `node`.
    pub(super) fn describe_state(&mut self, node: &LogicalPlan) -> Result<()> {
        self.describe(node, node.inputs(), |inputs| definition(node, inputs))
    }

    /// Describes the stateful operators that were just added to hold the rows of `plan` in an order.
    pub(super) fn describe_rows(&mut self, plan: &LogicalPlan, order: &[SortExpr]) -> Result<()> {
        self.describe(plan, vec![plan], |inputs| Ok([(Aspect::Order, inputs.sort_keys(order)?)].into()))
    }

    pub(super) fn describe(
        &mut self,
        plan: &LogicalPlan,
        inputs: Vec<&LogicalPlan>,
        definition: impl FnOnce(&Inputs<'_>) -> Result<Aspects>,
    ) -> Result<()> {
        let operators: Vec<_> = self.graph.vertices.iter_mut().flat_map(undescribed).collect();
        if operators.is_empty() {
            return Ok(());
        }
        let inputs = self.tracer.inputs(inputs)?;
        let mut aspects = definition(&inputs)?;
        let mut rows = inputs.merged();
        rows.steps.extend(time_zone::used_by(plan, self.state.config_options())?);
        aspects.insert(Aspect::Steps, rows.steps);
        aspects.insert(Aspect::Filters, rows.filters.into_iter().collect());
        for Undescribed { kind, meaning } in operators {
            meaning.clone_from(&aspects);
            if !kind.is_some_and(holds_only_aggregates) {
                meaning.insert(Aspect::Columns, typed_columns(&inputs));
            }
            if let Some(OperatorKind::TopN(top_n)) = kind {
                let last = top_n.skip.saturating_add(top_n.fetch);
                meaning.insert(Aspect::Ranks, vec![format!("{} to {last}", top_n.skip + 1)]);
            }
        }
        Ok(())
    }
}

fn definition(node: &LogicalPlan, inputs: &Inputs<'_>) -> Result<Aspects> {
    Ok(match node {
        LogicalPlan::Aggregate(aggregate) => aggregation(aggregate, inputs)?,
        LogicalPlan::Window(window) => [(Aspect::Functions, inputs.texts(&window.window_expr)?)].into(),
        LogicalPlan::Sort(sort) => [(Aspect::Order, inputs.sort_keys(&sort.expr)?)].into(),
        LogicalPlan::Join(join) => [(Aspect::Join, vec![inputs.join(join)?])].into(),
        LogicalPlan::Extension(extension) if let Some(function) = extension.node.as_any().downcast_ref() => {
            [(Aspect::Functions, vec![inputs.table_function(function)])].into()
        }
        LogicalPlan::Extension(extension)
            if let Some(MatchRecognizeNode { clause, .. }) = extension.node.as_any().downcast_ref() =>
        {
            let order =
                clause.order.iter().map(|(ascends, _)| if *ascends { "ASC" } else { "DESC" }.to_owned());
            [(Aspect::Functions, vec![clause.text.clone()]), (Aspect::Order, order.collect())].into()
        }
        LogicalPlan::Extension(_) => [(Aspect::Keys, inputs.texts(&node.expressions())?)].into(),
        _ => Aspects::new(),
    })
}

/// Finds the vertex's operators without a meaning. A described one has at least the aspect `Steps`.
fn undescribed(vertex: &mut StreamVertex) -> impl Iterator<Item = Undescribed<'_>> {
    let pair = match &mut vertex.input {
        VertexInput::TwoInput { meaning, .. } => Some(Undescribed { kind: None, meaning }),
        VertexInput::Source { .. } | VertexInput::Edges { .. } | VertexInput::ChangeLog { .. } => None,
    };
    let chain = vertex.chain.iter_mut().filter_map(|entry| match entry {
        ChainEntry::Operator { spec, meaning, .. } if spec.kind.has_state() => {
            Some(Undescribed { kind: Some(&spec.kind), meaning })
        }
        _ => None,
    });
    pair.into_iter().chain(chain).filter(|operator| operator.meaning.is_empty())
}

fn holds_only_aggregates(kind: &OperatorKind) -> bool {
    use OperatorKind::{GroupAggregate, SessionAggregate, WindowAggregate};
    matches!(kind, GroupAggregate(_) | WindowAggregate(_) | SessionAggregate(_))
}

fn aggregation(aggregate: &Aggregate, inputs: &Inputs<'_>) -> Result<Aspects> {
    let mut stored = grouping_set_to_exprlist(&aggregate.group_expr)?;
    for expr in &aggregate.aggr_expr {
        if let Expr::AggregateFunction(call) = unaliased(expr) {
            stored.extend(&call.params.args);
        }
    }
    let mut types = Vec::with_capacity(stored.len());
    for (expr, text) in stored.iter().zip(inputs.texts(stored.iter().copied())?) {
        types.push(typed(&text, &expr.get_type(aggregate.input.schema())?));
    }
    Ok(Aspects::from([
        (Aspect::Keys, inputs.texts(&aggregate.group_expr)?),
        (Aspect::Aggregates, inputs.texts(&aggregate.aggr_expr)?),
        (Aspect::Types, types),
    ]))
}

fn typed_columns(inputs: &Inputs<'_>) -> Vec<String> {
    let columns = inputs.0.iter().flat_map(|(schema, input)| input.columns.iter().zip(schema.fields()));
    columns.map(|(text, field)| typed(bare(text), field.data_type())).collect()
}

fn typed(text: &str, data_type: &DataType) -> String {
    format!("{text} {}", type_name(data_type))
}
