//! Prepares the expressions that a `MATCH_RECOGNIZE` node hides from the optimizer, for both modes.

use std::sync::Arc;

use bytes::Bytes;
use datafusion::{
    common::{
        DFSchemaRef, Result, internal_err,
        tree_node::{Transformed, TransformedResult as _},
    },
    execution::SessionState,
    logical_expr::{
        EmptyRelation, Expr, LogicalPlan, Projection, physical_planning_context::PhysicalPlanningContext,
    },
    optimizer::Optimizer,
    physical_expr::create_physical_expr,
};
use thalweg_graph::RuntimeMode;
use thalweg_plan::{
    exec::codec,
    functions::{operators::OverflowChecks, temporal::for_each_batch},
    match_recognize::{MatchRecognizeNode, MatchRecognizeSpec},
    rules::logical_rules,
    tree::Tree as _,
};

/// The optimizer's rules that expressions need to be right, and that leave a projection whole.
const RULES: [&str; 6] = [
    "exact_comparisons",
    "canonical_constants",
    "sound_simplifications",
    "separate_in_lists",
    "simplify_expressions",
    "canonical_floats",
];

/// Returns the operator of a node, by event time.
pub(super) fn spec_of(
    node: &MatchRecognizeNode,
    state: &SessionState,
    mode: RuntimeMode,
) -> Result<MatchRecognizeSpec> {
    let columns = node.columns.iter().map(|column| encode(column, node.input.schema(), state, mode));
    let condition = |condition: &Expr| encode(condition, &node.operands, state, mode);
    Ok(MatchRecognizeSpec {
        clause: node.clause.as_ref().clone(),
        columns: columns.collect::<Result<_>>()?,
        conditions: node
            .conditions
            .iter()
            .map(|it| it.as_ref().map(condition).transpose())
            .collect::<Result<_>>()?,
        uses_clock: false,
    })
}

fn encode(expr: &Expr, schema: &DFSchemaRef, state: &SessionState, mode: RuntimeMode) -> Result<Bytes> {
    let expr = expr.clone().transform_up(|part| {
        Ok(for_each_batch(&part)
            .filter(|_| mode == RuntimeMode::Streaming)
            .map_or(Transformed::no(part), Transformed::yes))
    });
    let rows =
        LogicalPlan::EmptyRelation(EmptyRelation { produce_one_row: true, schema: Arc::clone(schema) });
    let plan =
        LogicalPlan::Projection(Projection::try_new(vec![expr.data()?.alias("value")], Arc::new(rows))?);
    let plan = if OverflowChecks::is_on(state) { OverflowChecks::add_to(plan)? } else { plan };
    let rules = logical_rules().into_iter().filter(|rule| RULES.contains(&rule.name())).collect();
    let Some(expr) = Optimizer::with_rules(rules).optimize(plan, state, |_, _| {})?.expressions().pop()
    else {
        return internal_err!("an expression of `MATCH_RECOGNIZE` was lost");
    };
    let context = PhysicalPlanningContext::default();
    codec::encode_expr(&create_physical_expr(&expr.unalias(), schema, state.execution_props(), &context)?)
}
