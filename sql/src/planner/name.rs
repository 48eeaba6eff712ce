//! Names batch vertices after their operators, as Flink does: `Source: lineitem -> Filter -> HashAggregate`.

use std::sync::Arc;

use datafusion::physical_plan::{
    ExecutionPlan,
    aggregates::{AggregateExec, AggregateMode},
    sorts::sort::SortExec,
};
use thalweg_graph::VertexOutput;
use thalweg_plan::exec::splits::Scan;

use super::split_assigner::table_name;

/// Returns the name of the vertex that runs `plan`.
pub(super) fn vertex_name(plan: &Arc<dyn ExecutionPlan>, output: &VertexOutput) -> String {
    let mut chain = Vec::new();
    collect(plan, &mut chain);
    match output {
        VertexOutput::Edges => {}
        VertexOutput::Sink(sink) => chain.push(format!("Sink: {}", sink.table.path.table)),
        VertexOutput::Result | VertexOutput::LiveResult => chain.push("Sink: Collect".to_owned()),
    }
    if chain.is_empty() { "Forward".to_owned() } else { chain.join(" -> ") }
}

/// Appends operator names from the source upwards. Follows only the last input, which is a join's probe side.
fn collect(plan: &Arc<dyn ExecutionPlan>, chain: &mut Vec<String>) {
    if let Some(input) = plan.children().last() {
        collect(input, chain);
    }
    if let Some(name) = operator_name(plan)
        && chain.last() != Some(&name)
    {
        chain.push(name);
    }
}

fn operator_name(plan: &Arc<dyn ExecutionPlan>) -> Option<String> {
    if let Some(scan) = Scan::of(plan) {
        return Some(format!("Source: {}", table_name(&scan)));
    }
    if let Some(aggregate) = plan.downcast_ref::<AggregateExec>() {
        let local = matches!(aggregate.mode(), AggregateMode::Partial | AggregateMode::PartialReduce);
        return Some(if local { "LocalHashAggregate" } else { "HashAggregate" }.to_owned());
    }
    if let Some(sort) = plan.downcast_ref::<SortExec>() {
        return Some(if sort.fetch().is_some() { "SortLimit" } else { "Sort" }.to_owned());
    }
    let name = match plan.name() {
        "ExchangeSourceExec"
        | "CooperativeExec"
        | "CoalesceBatchesExec"
        | "CoalescePartitionsExec"
        | "RepartitionExec"
        | "BufferExec"
        | "KeyFilterExec"
        | "OutputRequirementExec"
        | "RuntimeFilteredScanExec"
        | "SharedExec" => return None,
        "ProjectionExec" => "Calc",
        // A task may run it with an index.
        "NestedLoopJoinExec" => "Join",
        "WindowAggExec" | "BoundedWindowAggExec" => "OverAggregate",
        "SortPreservingMergeExec" => "Merge",
        "GlobalLimitExec" | "LocalLimitExec" => "Limit",
        "PartitionwiseUnionExec" | "InterleaveExec" | "UnionExec" => "Union",
        "UnnestExec" => "Correlate",
        "PlaceholderRowExec" | "EmptyExec" | "DataSourceExec" => "Values",
        other => return Some(other.trim_end_matches("Exec").to_owned()),
    };
    Some(name.to_owned())
}
