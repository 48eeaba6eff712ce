//! Describes one node of a lowered plan for `EXPLAIN`: its name, and its keys, conditions and calls.
//!
//! One of our operators has its own name, and the details of the node that it replaces.

use std::sync::Arc;

use datafusion::{
    common::{
        JoinSide,
        tree_node::{Transformed, TransformedResult as _},
    },
    datasource::{
        physical_plan::{FileScanConfig, FileSource as _},
        source::DataSourceExec,
    },
    physical_expr::{
        LexOrdering, Partitioning, PhysicalExprRef, PhysicalSortExpr, aggregate::AggregateFunctionExpr,
        expressions::Column, projection::ProjectionExpr, split_conjunction,
    },
    physical_plan::{
        ExecutionPlan as _,
        aggregates::{AggregateExec, AggregateMode},
        displayable,
        filter::FilterExec,
        joins::{HashJoinExec, NestedLoopJoinExec, PartitionMode, utils::JoinFilter},
        projection::ProjectionExec,
        repartition::RepartitionExec,
        sorts::{sort::SortExec, sort_preserving_merge::SortPreservingMergeExec},
        windows::{BoundedWindowAggExec, WindowAggExec},
    },
};
use thalweg_files::filtered_scan::parquet_and_conditions;
use thalweg_formats::parquet::scan::table_name;
use thalweg_graph::escape;
use thalweg_plan::{
    exec::{ExchangeSourceExec, RuntimeFilteredScanExec, splits},
    tree::Tree as _,
};

use super::{
    expression_text::expression_text,
    node::{OperatorExec, Plan},
};

/// Longer details are cut, such as a list of thousands of constants.
const CHARS_MAX: usize = 4000;

/// Returns the node's line, without its place in the tree.
pub fn line(node: &Plan) -> String {
    let (name, details) = match node.downcast_ref::<OperatorExec>() {
        Some(operator) => {
            let planned = source_below(node).or(operator.replaced()).map(details_of);
            (operator.name(), [planned.unwrap_or_default(), operator.details()].concat())
        }
        None => (name_of(node), details_of(source_below(node).unwrap_or(node))),
    };
    let details = details.join(", ");
    match details.char_indices().nth(CHARS_MAX) {
        _ if details.is_empty() => name.to_owned(),
        Some((end, _)) => format!("{name}: {}…", escape::line(&details[..end])),
        None => format!("{name}: {}", escape::line(&details)),
    }
}

/// If a scan consists of `node` and a source below it, returns that source. The two count as one operator.
pub fn source_below(node: &Plan) -> Option<&Plan> {
    let is_scan = node.is::<RuntimeFilteredScanExec>() || node.name() == "Scan";
    node.children().pop().filter(|source| is_scan && splits::Scan::of(source).is_some())
}

/// Names a node that DataFusion runs. Where we have an operator for the same work, the names differ.
fn name_of(node: &Plan) -> &str {
    match node.name() {
        "ConnectorSourceExec" => "Scan",
        "DataSourceExec" if splits::Scan::of(node).is_none() => "Values",
        "DataSourceExec" | "RuntimeFilteredScanExec" => "FileScan",
        "PlaceholderRowExec" => "Values",
        "ExchangeSourceExec" => "Exchange",
        "CoalescePartitionsExec" => "Gather",
        "SortPreservingMergeExec" => "Merge",
        "ProjectionExec" => "Project",
        "HashJoinExec" => "InMemoryHashJoin",
        "WindowAggExec" | "BoundedWindowAggExec" => "InMemoryWindow",
        "GlobalLimitExec" | "LocalLimitExec" => "Limit",
        "PartitionwiseUnionExec" | "InterleaveExec" => "Union",
        _ if node.is::<SortExec>() => {
            if node.fetch().is_some() {
                "TopN"
            } else {
                "GeneralSort"
            }
        }
        other => other.trim_end_matches("Exec"),
    }
}

fn details_of(node: &Plan) -> Vec<String> {
    let details = if let Some(scan) = splits::Scan::of(node) {
        match scan {
            splits::Scan::Files(config) => file_scan(config),
            splits::Scan::Connector(source) => {
                let path = &source.scan.table.path;
                let shorten = |text: String| text.replacen(&format!("table={path}"), &path.table, 1);
                let conditions = source.scan.filter.iter().flat_map(|filter| &filter.conditions);
                let terms = conditions.flat_map(|condition| split_conjunction(&condition.expression));
                vec![displayed(node).map(shorten), list("filter", terms.map(expression_text))]
            }
        }
    } else if let Some(exchange) = node.downcast_ref::<ExchangeSourceExec>() {
        vec![Some(exchange.edge.to_string())]
    } else if let Some(filter) = node.downcast_ref::<FilterExec>() {
        vec![Some(expression_text(filter.predicate()))]
    } else if let Some(projection) = node.downcast_ref::<ProjectionExec>() {
        projection.expr().iter().map(|column| Some(aliased(column))).collect()
    } else if let Some(join) = node.downcast_ref::<HashJoinExec>() {
        hash_join(join)
    } else if let Some(join) = node.downcast_ref::<NestedLoopJoinExec>() {
        vec![Some(join.join_type().to_string()), join_filter(join.filter())]
    } else if let Some(aggregate) = node.downcast_ref::<AggregateExec>() {
        aggregation(aggregate)
    } else if let Some(window) = node.downcast_ref::<BoundedWindowAggExec>() {
        window.window_expr().iter().map(|call| Some(call.name().to_owned())).collect()
    } else if let Some(window) = node.downcast_ref::<WindowAggExec>() {
        window.window_expr().iter().map(|call| Some(call.name().to_owned())).collect()
    } else if let Some(ordering) = ordering(node) {
        vec![list("by", ordering.iter().map(sort_key))]
    } else if let Some(repartition) = node.downcast_ref::<RepartitionExec>() {
        let keys = match repartition.partitioning() {
            Partitioning::Hash(keys, _) => list("by", keys.iter().map(expression_text)),
            _ => None,
        };
        vec![keys, Some(format!("partitions={}", repartition.partitioning().partition_count()))]
    } else {
        return Vec::from_iter(displayed(node).filter(|_| !node.is::<DataSourceExec>()));
    };
    details.into_iter().flatten().chain(node.fetch().map(|rows| format!("fetch={rows}"))).collect()
}

/// Returns what the node prints after its name.
fn displayed(node: &Plan) -> Option<String> {
    let line = displayable(node.as_ref()).one_line().to_string();
    Some(line.trim_end().split_once(": ")?.1.to_owned())
}

fn file_scan(config: &FileScanConfig) -> Vec<Option<String>> {
    let source = config.file_source();
    let (parquet, conditions) = parquet_and_conditions(source).unzip();
    let terms = |condition| split_conjunction(condition).into_iter().map(expression_text);
    let conditions = conditions.unwrap_or_default().iter();
    let filter: Vec<_> = conditions.flat_map(|condition| terms(&condition.expression)).collect();
    let predicate = parquet.and_then(|parquet| parquet.filter());
    // A join's keys are checked in both ways, and are shown once.
    let is_shown = |term: &String| {
        filter.contains(&term.replacen("runtime_filter(", "has_key(", 1)) || filter.contains(term)
    };
    let pruning = predicate.iter().flat_map(terms).filter(|term| !is_shown(term));
    vec![
        parquet.and_then(table_name).map(str::to_owned),
        Some(format!("format={}", source.file_type())),
        list("columns", source.projection().into_iter().flat_map(|columns| columns.iter()).map(aliased)),
        list("filter", filter.iter().cloned()),
        list("prune", pruning),
    ]
}

fn hash_join(join: &HashJoinExec) -> Vec<Option<String>> {
    let equality = |(build, probe): &(PhysicalExprRef, PhysicalExprRef)| {
        format!("{} = {}", expression_text(build), expression_text(probe))
    };
    let build =
        if *join.partition_mode() == PartitionMode::CollectLeft { "broadcast" } else { "partitioned" };
    vec![
        Some(join.join_type().to_string()),
        join.null_aware.then(|| "null-aware".to_owned()),
        Some(build.to_owned()),
        list("on", join.on().iter().map(equality)),
        join_filter(join.filter()),
    ]
}

/// A name that both sides have is qualified with its side.
fn join_filter(filter: Option<&JoinFilter>) -> Option<String> {
    let filter = filter?;
    let qualified = filter.expression().clone().transform_up(|part| {
        let Some(column) = part.downcast_ref::<Column>() else { return Ok(Transformed::no(part)) };
        let namesakes = filter.schema().fields().iter().filter(|field| field.name() == column.name()).count();
        let side = match filter.column_indices().get(column.index()).map(|origin| origin.side) {
            Some(JoinSide::Left) if namesakes > 1 => "build",
            Some(JoinSide::Right) if namesakes > 1 => "probe",
            _ => return Ok(Transformed::no(part)),
        };
        Ok(Transformed::yes(Arc::new(Column::new(&format!("{side}.{}", column.name()), column.index())) as _))
    });
    list("filter", [expression_text(qualified.data().as_ref().unwrap_or(filter.expression()))])
}

fn aggregation(aggregate: &AggregateExec) -> Vec<Option<String>> {
    let phase = match aggregate.mode() {
        AggregateMode::Partial | AggregateMode::PartialReduce => Some("partial"),
        AggregateMode::Final | AggregateMode::FinalPartitioned => Some("final"),
        AggregateMode::Single | AggregateMode::SinglePartitioned => None,
    };
    let (by, calls) = (aggregate.group_expr(), aggregate.aggr_expr().iter().zip(aggregate.filter_expr()));
    vec![
        phase.map(str::to_owned),
        list("by", by.expr().iter().map(|(key, _)| expression_text(key))),
        (by.groups().len() > 1).then(|| format!("sets={}", by.groups().len())),
        list("calls", calls.map(|(function, filter)| call(function, filter.as_ref()))),
        aggregate.limit_options().map(|options| format!("limit={}", options.limit())),
    ]
}

fn call(function: &AggregateFunctionExpr, filter: Option<&PhysicalExprRef>) -> String {
    let arguments: Vec<_> = function.expressions().iter().map(expression_text).collect();
    let distinct = if function.is_distinct() { "DISTINCT " } else { "" };
    let keys: Vec<_> = function.order_bys().iter().map(sort_key).collect();
    let order = if keys.is_empty() { String::new() } else { format!(" ORDER BY {}", keys.join(", ")) };
    let filter = filter.map(|filter| format!(" FILTER (WHERE {})", expression_text(filter)));
    format!(
        "{}({distinct}{}{order}){}",
        function.fun().name(),
        arguments.join(", "),
        filter.unwrap_or_default()
    )
}

fn ordering(node: &Plan) -> Option<&LexOrdering> {
    let sort = node.downcast_ref::<SortExec>().map(SortExec::expr);
    sort.or_else(|| node.downcast_ref::<SortPreservingMergeExec>().map(SortPreservingMergeExec::expr))
}

/// Leaves out the defaults: ascending, with NULL as the lowest value.
fn sort_key(key: &PhysicalSortExpr) -> String {
    let order = match (key.options.descending, key.options.nulls_first) {
        (false, true) => "",
        (false, false) => " NULLS LAST",
        (true, false) => " DESC",
        (true, true) => " DESC NULLS FIRST",
    };
    format!("{}{order}", expression_text(&key.expr))
}

/// Leaves out a name that the planner has made from the expression's text.
fn aliased(column: &ProjectionExpr) -> String {
    let text = expression_text(&column.expr);
    if column.alias == text || column.alias.contains('(') {
        text
    } else {
        format!("{text} AS {}", column.alias)
    }
}

fn list(name: &str, items: impl IntoIterator<Item = String>) -> Option<String> {
    let items = Vec::from_iter(items);
    (!items.is_empty()).then(|| format!("{name}=[{}]", items.join(", ")))
}
