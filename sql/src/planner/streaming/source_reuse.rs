//! Source reuse: a table that a job reads several times, with different projections and filters, is scanned
//! once. The scan produces every column and row that any consumer needs.
//!
//! 1. `mark` wraps each such table in a `TableNode`, which stops filter pushdown.
//! 2. After optimization, `merge_scans` gives all uses of a table the union of their columns and filters.
//! 3. After nested projection pushdown, `finish` merges the nested fields and removes the wrappers.
//!
//! All uses of the table are then identical subplans, which `subplan_reuse` computes once.

use std::{collections::HashSet, fmt, sync::Arc};

use bytes::Bytes;
use datafusion::{
    common::{
        Column, DFSchemaRef, Result, internal_err,
        tree_node::{Transformed, TransformedResult as _, TreeNodeRecursion},
    },
    execution::SessionState,
    logical_expr::{
        Expr, Extension, LogicalPlan, LogicalPlanBuilder, UserDefinedLogicalNodeCore,
        utils::{conjunction, disjunction},
    },
};
use thalweg_plan::{
    exec::codec,
    stream::{ChangelogNormalizeNode, WatermarkNode},
    tree::{LogicalTree as _, Tree as _},
    versions::AsOf,
};

use super::subplan_reuse::has_volatile;
use crate::planner::{read_fields, shared_queries::scanned_query};

/// Marks a table with several consumers. It passes rows through and blocks filter pushdown.
#[derive(Debug, Clone, PartialEq, Eq, Hash, PartialOrd)]
struct TableNode {
    /// The index of the table in `SharedSources`.
    number: usize,
    /// The scan, with its watermark and normalization nodes.
    input: LogicalPlan,
    /// This consumer's filters without columns, which DataFusion pushes into any node. They are held here,
    /// because the merged scan replaces `input`.
    conditions: Vec<Expr>,
}

impl TableNode {
    fn wrap(number: usize, input: LogicalPlan) -> LogicalPlan {
        LogicalPlan::Extension(Extension { node: Arc::new(Self { number, input, conditions: Vec::new() }) })
    }
}

/// The distinct tables of a job.
pub(super) struct SharedSources {
    /// The unoptimized plan of each.
    tables: Vec<LogicalPlan>,
    /// For each, whether its consumers have different filters.
    widened: Vec<bool>,
}

/// The columns and rows that a table's consumers need.
#[derive(Default)]
struct Demand {
    columns: HashSet<Column>,
    /// Each consumer's filter. `None` stands for a consumer that needs all rows.
    filters: HashSet<Option<Expr>>,
}

impl SharedSources {
    /// Wraps each table that is used more than once in a `TableNode`.
    pub async fn mark(plans: Vec<LogicalPlan>, state: &SessionState) -> Result<(Vec<LogicalPlan>, Self)> {
        let mut found = Vec::new();
        let mut plans = plans.into_iter().map(|plan| marked(plan, &mut found)).collect::<Result<Vec<_>>>()?;
        let mut known: Vec<(LogicalPlan, Vec<Bytes>, usize)> = Vec::new();
        let mut number_of = Vec::with_capacity(found.len());
        for table in found.clone() {
            let is_alone = found.iter().filter(|other| **other == table).count() == 1;
            let reads = if is_alone { Vec::new() } else { reads(&table, state).await? };
            let at = known.iter().position(|(other, others, _)| *other == table && *others == reads);
            let number = at.unwrap_or(known.len());
            match at {
                Some(at) => known[at].2 += 1,
                None => known.push((table, reads, 1)),
            }
            number_of.push(number);
        }
        let is_shared = |number: usize| known[number].2 > 1;
        for plan in &mut plans {
            *plan = replace(std::mem::take(plan), |TableNode { number, input, .. }| {
                let number = number_of[number];
                Ok(if is_shared(number) { TableNode::wrap(number, input) } else { input })
            })?;
        }
        Ok((
            plans,
            Self { tables: known.into_iter().map(|(table, ..)| table).collect(), widened: Vec::new() },
        ))
    }

    /// Replaces each use of a table with the merged scan and a projection to that use's columns. `optimize`
    /// is applied to each merged scan.
    pub fn merge_scans(
        &mut self,
        plans: Vec<LogicalPlan>,
        optimize: impl Fn(LogicalPlan) -> Result<LogicalPlan>,
    ) -> Result<Vec<LogicalPlan>> {
        let mut demand: Vec<Demand> = self.tables.iter().map(|_| Demand::default()).collect();
        plans.iter().for_each(|plan| collect(plan, None, &mut demand));
        self.widened = demand.iter().map(|demand| demand.filters.len() > 1).collect();
        let tables = self.tables.iter().zip(&demand).map(|(table, demand)| match demand.filters.is_empty() {
            true => Ok(None),
            false => optimize(demand.apply_to(table)?).map(Some),
        });
        let tables = tables.collect::<Result<Vec<_>>>()?;
        let merged = plans.into_iter().map(|plan| {
            replace(without_common_filters(plan, &demand)?, |TableNode { number, input, conditions }| {
                let Some(table) = &tables[number] else { return internal_err!("a table has no readers") };
                let mut rows = LogicalPlanBuilder::from(TableNode::wrap(number, table.clone()));
                if let Some(condition) = conjunction(conditions) {
                    rows = rows.filter(condition)?;
                }
                if input.schema().columns() != table.schema().columns() {
                    rows = rows.project(input.schema().columns().into_iter().map(Expr::Column))?;
                }
                rows.build()
            })
        });
        merged.collect()
    }

    /// Removes the `TableNode` wrappers, and makes each scan read the nested fields that any of its consumers
    /// needs. Returns the plans, and the scans whose consumers have different filters.
    pub fn finish(&self, plans: Vec<LogicalPlan>) -> Result<(Vec<LogicalPlan>, Vec<LogicalPlan>)> {
        let mut uses: Vec<Vec<LogicalPlan>> = self.tables.iter().map(|_| Vec::new()).collect();
        for plan in &plans {
            plan.apply(|node| {
                if let Some(TableNode { number, input, .. }) = table_node(node) {
                    uses[*number].push(input.clone());
                }
                Ok(TreeNodeRecursion::Continue)
            })?;
        }
        let tables = uses.into_iter().map(read_fields::merge_scans).collect::<Result<Vec<_>>>()?;
        let finished = plans.into_iter().map(|plan| {
            replace(plan, |TableNode { number, input, .. }| Ok(tables[number].clone().unwrap_or(input)))
        });
        let widened = tables.iter().zip(&self.widened).filter(|(_, is_widened)| **is_widened);
        Ok((finished.collect::<Result<_>>()?, widened.filter_map(|(table, _)| table.clone()).collect()))
    }
}

impl Demand {
    /// Applies the `OR` of all filters and the union of all projections to `table`.
    fn apply_to(&self, table: &LogicalPlan) -> Result<LogicalPlan> {
        let mut columns = table.schema().columns();
        columns.retain(|column| self.columns.contains(column));
        // Keep one column even if the consumers only count rows.
        if columns.is_empty() {
            columns.extend(table.schema().columns().into_iter().next());
        }
        let mut rows = LogicalPlanBuilder::from(table.clone());
        if let Some(mut filters) = self.filters.iter().cloned().collect::<Option<Vec<Expr>>>() {
            filters.sort_by_cached_key(ToString::to_string);
            if let Some(any) = disjunction(filters) {
                rows = rows.filter(any)?;
            }
        }
        rows.project(columns.into_iter().map(Expr::Column))?.build()
    }
}

/// Wraps every table in a `TableNode` that holds its index in `found`.
fn marked(plan: LogicalPlan, found: &mut Vec<LogicalPlan>) -> Result<LogicalPlan> {
    let marked = plan.rewrite_plans_down(|node| match kind(&node) {
        Kind::Table => {
            let number = found.len();
            found.push(node.clone());
            let leaf = TableNode::wrap(number, node);
            Ok(Transformed::new(leaf, true, TreeNodeRecursion::Jump))
        }
        Kind::Unshareable => Ok(Transformed::new(node, false, TreeNodeRecursion::Jump)),
        Kind::Other => Ok(Transformed::no(node)),
    });
    marked.data()
}

enum Kind {
    /// A scan, possibly below watermark and normalization nodes.
    Table,
    /// Not shareable: a table with volatile expressions, or a `FOR SYSTEM_TIME AS OF` table, whose join must
    /// see the scan itself.
    Unshareable,
    Other,
}

fn kind(node: &LogicalPlan) -> Kind {
    let is_table = match node {
        LogicalPlan::TableScan(_) => scanned_query(node).is_none(),
        LogicalPlan::Extension(Extension { node }) => {
            let node = node.as_any();
            if node.is::<AsOf>() {
                return Kind::Unshareable;
            }
            node.is::<WatermarkNode>() || node.is::<ChangelogNormalizeNode>()
        }
        _ => false,
    };
    match is_table {
        true if is_deterministic(node) => Kind::Table,
        true => Kind::Unshareable,
        false => Kind::Other,
    }
}

fn is_deterministic(table: &LogicalPlan) -> bool {
    let mut deterministic = true;
    let searched = table.apply(|node| {
        node.visit_expressions(|expr| {
            deterministic &= !has_volatile(expr);
            Ok(TreeNodeRecursion::Continue)
        })
    });
    deterministic && searched.is_ok()
}

/// Returns the table's encoded physical scans, before any pushdown, for comparison.
async fn reads(table: &LogicalPlan, state: &SessionState) -> Result<Vec<Bytes>> {
    let mut scans = Vec::new();
    table.apply(|node| {
        if matches!(node, LogicalPlan::TableScan(_)) {
            scans.push(node);
        }
        Ok(TreeNodeRecursion::Continue)
    })?;
    let mut reads = Vec::with_capacity(scans.len());
    for scan in scans {
        let plan = state.query_planner().create_physical_plan(scan, state).await?;
        reads.push(codec::encode(&plan)?);
    }
    Ok(reads)
}

/// Records the columns of each `TableNode` in an optimized plan, and the filter directly above it.
fn collect(plan: &LogicalPlan, filter: Option<&Expr>, demand: &mut [Demand]) {
    if let Some(TableNode { number, input, .. }) = table_node(plan) {
        demand[*number].columns.extend(input.schema().columns());
        demand[*number].filters.insert(filter.cloned());
        return;
    }
    let filter = match plan {
        LogicalPlan::Filter(filter) => Some(&filter.predicate).filter(|predicate| !has_volatile(predicate)),
        _ => None,
    };
    plan.inputs().into_iter().for_each(|input| collect(input, filter, demand));
}

/// Removes a filter that all consumers of a table share, because the merged scan applies it.
fn without_common_filters(plan: LogicalPlan, demand: &[Demand]) -> Result<LogicalPlan> {
    let without = plan.rewrite_plans_down(|node| {
        let LogicalPlan::Filter(filter) = &node else { return Ok(Transformed::no(node)) };
        let is_common = table_node(&filter.input).is_some_and(|table| {
            let filters = &demand[table.number].filters;
            filters.len() == 1 && filters.contains(&Some(filter.predicate.clone()))
        });
        Ok(if is_common { Transformed::yes(filter.input.as_ref().clone()) } else { Transformed::no(node) })
    });
    without.data()
}

fn table_node(plan: &LogicalPlan) -> Option<&TableNode> {
    match plan {
        LogicalPlan::Extension(Extension { node }) => node.as_any().downcast_ref(),
        _ => None,
    }
}

/// Replaces each `TableNode` with the result of `make`.
fn replace(plan: LogicalPlan, mut make: impl FnMut(TableNode) -> Result<LogicalPlan>) -> Result<LogicalPlan> {
    let made = plan.rewrite_plans_down(|node| match table_node(&node) {
        Some(table) => Ok(Transformed::new(make(table.clone())?, true, TreeNodeRecursion::Jump)),
        None => Ok(Transformed::no(node)),
    });
    made.data()
}

impl UserDefinedLogicalNodeCore for TableNode {
    fn name(&self) -> &str {
        "Table"
    }

    fn inputs(&self) -> Vec<&LogicalPlan> {
        vec![&self.input]
    }

    fn schema(&self) -> &DFSchemaRef {
        self.input.schema()
    }

    fn expressions(&self) -> Vec<Expr> {
        Vec::new()
    }

    fn fmt_for_explain(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Table: {}", self.number)
    }

    fn with_exprs_and_inputs(&self, _: Vec<Expr>, inputs: Vec<LogicalPlan>) -> Result<Self> {
        let Ok([input]) = <[LogicalPlan; 1]>::try_from(inputs) else {
            return internal_err!("a shared table node must have exactly one input");
        };
        let mut conditions = self.conditions.clone();
        let input = match input {
            LogicalPlan::Filter(filter)
                if !filter.predicate.any_column_refs() && !matches!(self.input, LogicalPlan::Filter(_)) =>
            {
                conditions.push(filter.predicate);
                Arc::unwrap_or_clone(filter.input)
            }
            other => other,
        };
        Ok(Self { number: self.number, input, conditions })
    }

    fn prevent_predicate_push_down_columns(&self) -> HashSet<String> {
        self.input.schema().fields().iter().map(|field| field.name().clone()).collect()
    }

    fn necessary_children_exprs(&self, output_columns: &[usize]) -> Option<Vec<Vec<usize>>> {
        Some(vec![output_columns.to_vec()])
    }
}
