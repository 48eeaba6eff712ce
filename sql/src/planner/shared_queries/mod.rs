//! Takes the marked queries that have several readers out of a job's plans. See [`crate::sharing`].
//!
//! Each reader scans a `table` instead, so no optimizer rule can make the copies differ. The query itself is
//! optimized after its readers, for the columns and rows that they `demand`. In a batch job it then gets a
//! vertex with blocking edges, and in a stream its operators get several consumers.

mod fallible_columns;
mod demand;
mod table;

use std::{collections::HashMap, sync::Arc};

use datafusion::{
    common::{
        Result,
        tree_node::{Transformed, TransformedResult as _, TreeNodeRecursion},
    },
    execution::SessionState,
    logical_expr::{Expr, LogicalPlan, LogicalPlanBuilder, Projection, TableScan, utils::split_conjunction},
    physical_plan::ExecutionPlan,
};
use thalweg_graph::RuntimeMode;
use thalweg_plan::{
    functions::operators::OverflowChecks,
    tree::{LogicalTree as _, Tree as _},
    versions::AsOf,
};

use self::table::SharedTable;
pub(super) use self::table::scanned_query;
use crate::sharing::{
    mark::{self, SharedNode},
    repeatable::is_repeatable,
};

/// The shared queries of one job. Each reads only those before it.
#[derive(Default)]
pub(super) struct SharedQueries {
    pub plans: Vec<LogicalPlan>,
    tables: Vec<Arc<SharedTable>>,
    /// The columns that each optimized plan has kept.
    columns: Vec<Vec<usize>>,
}

/// Which of the views and `WITH` queries that are not repeatable are computed once. Each reader of another one
/// keeps its copy.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum SharedViews {
    All,
    /// In a stream, the operator for a rank depends on the filter of its reader.
    WithoutOver,
    None,
}

impl SharedViews {
    fn includes(self, view: &LogicalPlan) -> bool {
        match self {
            Self::All => true,
            Self::WithoutOver => {
                !view.exists(|node| Ok(matches!(node, LogicalPlan::Window(_)))).unwrap_or(true)
            }
            Self::None => false,
        }
    }
}

/// The copies that have one mark.
struct Copies {
    first: LogicalPlan,
    count: usize,
    table: Option<Arc<SharedTable>>,
}

impl SharedQueries {
    /// Returns the plans without marks, and the queries that they now scan.
    pub fn extract(
        plans: Vec<LogicalPlan>,
        mode: RuntimeMode,
        views: SharedViews,
    ) -> Result<(Vec<LogicalPlan>, Self)> {
        let shares = |rows: &LogicalPlan| views.includes(rows) && !is_repeatable(rows, mode);
        let mut copies = HashMap::new();
        let mut marked = Vec::with_capacity(plans.len());
        for plan in plans {
            let plan = mark::resolve_named(unmark_versions(plan)?, &shares)?;
            count_copies(&plan, &mut copies)?;
            marked.push(plan);
        }
        let mut shared = Self::default();
        let plans = marked.into_iter().map(|plan| shared.replace_copies(plan, &mut copies));
        let plans = plans.collect::<Result<Vec<_>>>()?;
        Ok((plans, shared))
    }

    /// Optimizes each query for its readers: the optimized plans `readers`, and the later queries.
    pub fn optimize(
        &mut self,
        readers: &[LogicalPlan],
        state: &SessionState,
        optimize: &dyn Fn(LogicalPlan) -> Result<LogicalPlan>,
    ) -> Result<()> {
        let mut scans = vec![Vec::new(); self.plans.len()];
        readers.iter().try_for_each(|plan| collect_scans(plan, &mut scans))?;
        self.columns = vec![Vec::new(); self.plans.len()];
        while let Some(own) = scans.pop() {
            if own.is_empty() {
                continue;
            }
            let at = scans.len();
            let mut plan = self.plans[at].clone();
            // The demand depends on which columns may fail.
            if OverflowChecks::is_on(state) {
                plan = OverflowChecks::add_to(plan)?;
            }
            let (plan, columns) = demand::apply(plan, &own, self.tables[at].rows_max.is_none())?;
            self.plans[at] = optimize(plan)?;
            self.columns[at] = columns;
            collect_scans(&self.plans[at], &mut scans)?;
        }
        Ok(())
    }

    /// Returns a query without a vertex that `reader` needs, and whose own inputs have theirs.
    pub fn next_unplanned(&self, reader: &LogicalPlan) -> Result<Option<usize>> {
        let mut scans = vec![Vec::new(); self.plans.len()];
        collect_scans(reader, &mut scans)?;
        let mut tables = self.tables.iter().zip(&scans);
        match tables.position(|(table, scans)| !scans.is_empty() && table.output.get().is_none()) {
            Some(at) => Ok(self.next_unplanned(&self.plans[at])?.or(Some(at))),
            None => Ok(None),
        }
    }

    /// Makes the scans of a query read `rows`, the output of its vertex.
    pub fn set_output(&self, at: usize, rows: Arc<dyn ExecutionPlan>) {
        self.tables[at].output.get_or_init(|| (rows, self.columns[at].clone()));
    }

    /// Puts the optimized queries back into a stream's plan, each below a [`SharedNode`]. The translation
    /// traces keys and the meaning of state through them.
    pub fn inline(&self, reader: LogicalPlan) -> Result<LogicalPlan> {
        if self.plans.is_empty() {
            return Ok(reader);
        }
        let inlined = reader.rewrite_plans_up(|node| {
            let Some((at, _)) = scanned_query(&node) else { return Ok(Transformed::no(node)) };
            let rows = SharedNode::wrap(at.to_string(), self.inline(self.plans[at].clone())?);
            let columns = node.schema().columns().into_iter().map(Expr::Column).collect();
            Ok(Transformed::yes(LogicalPlan::Projection(Projection::try_new(columns, Arc::new(rows))?)))
        });
        inlined.data()
    }

    fn replace_copies(
        &mut self,
        plan: LogicalPlan,
        copies: &mut HashMap<String, Copies>,
    ) -> Result<LogicalPlan> {
        let replaced = plan.rewrite_plans_down(|node| {
            let Some(SharedNode { id, input }) = SharedNode::of(&node) else {
                return Ok(Transformed::no(node));
            };
            let rows = match self.table(id, copies)? {
                Some(table) => table.scan_as(input.schema())?,
                None => self.replace_copies(input.clone(), copies)?,
            };
            Ok(Transformed::new(rows, true, TreeNodeRecursion::Jump))
        });
        replaced.data()
    }

    /// Returns the table for a mark, or `None` if it has one reader.
    fn table(&mut self, id: &str, copies: &mut HashMap<String, Copies>) -> Result<Option<Arc<SharedTable>>> {
        let first = match copies.get(id) {
            Some(Copies { table: Some(table), .. }) => return Ok(Some(Arc::clone(table))),
            Some(Copies { first, count: 2.., .. }) => first.clone(),
            _ => return Ok(None),
        };
        let rows = self.replace_copies(first, copies)?;
        let name = table::name(self.plans.len());
        let plan = LogicalPlanBuilder::from(rows).alias(name.clone())?.build()?;
        let table = Arc::new(SharedTable::new(name, &plan)?);
        self.plans.push(plan);
        self.tables.push(Arc::clone(&table));
        copies.entry(id.to_owned()).and_modify(|known| known.table = Some(Arc::clone(&table)));
        Ok(Some(table))
    }
}

/// `FOR SYSTEM_TIME AS OF` reads the versions of a view or looks its rows up, so it has no copy of the view.
fn unmark_versions(plan: LogicalPlan) -> Result<LogicalPlan> {
    let unmarked = plan.rewrite_plans_down(|node| match &node {
        LogicalPlan::Extension(extension) if extension.node.as_any().is::<AsOf>() => {
            Ok(Transformed::new(mark::resolve_named(node, &|_| false)?, true, TreeNodeRecursion::Jump))
        }
        _ => Ok(Transformed::no(node)),
    });
    unmarked.data()
}

/// Only the first copy will run, so the marks within the others do not count.
fn count_copies(plan: &LogicalPlan, copies: &mut HashMap<String, Copies>) -> Result<()> {
    plan.visit_plans(|node| {
        let Some(SharedNode { id, input }) = SharedNode::of(node) else {
            return Ok(TreeNodeRecursion::Continue);
        };
        let known = copies.entry(id.clone()).or_insert_with(|| Copies {
            first: input.clone(),
            count: 0,
            table: None,
        });
        known.count += 1;
        Ok(if known.count == 1 { TreeNodeRecursion::Continue } else { TreeNodeRecursion::Jump })
    })?;
    Ok(())
}

/// Adds the plan's scans of each query to its list.
fn collect_scans(plan: &LogicalPlan, scans: &mut [Vec<TableScan>]) -> Result<()> {
    let mut last_filter = None;
    plan.visit_plans(|node| {
        if let LogicalPlan::Filter(filter) = node {
            last_filter = Some(filter.clone());
        }
        if let Some((at, scan)) = scanned_query(node)
            && let Some(list) = scans.get_mut(at)
        {
            let mut scan = scan.clone();
            // Pushdown leaves the filters out of a scan with a `fetch`.
            if let Some(filter) = last_filter.take()
                && std::ptr::eq(Arc::as_ptr(&filter.input), node)
                && scan.fetch.is_some()
            {
                scan.filters = split_conjunction(&filter.predicate).into_iter().cloned().collect();
            }
            list.push(scan);
        }
        Ok(TreeNodeRecursion::Continue)
    })?;
    Ok(())
}
