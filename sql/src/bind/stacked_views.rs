//! Keeps the work of binding a view independent of the views below it.
//!
//! While a view of a batch job is bound, the views that it reads are [`BoundView`] leaves. The statement at the
//! top sees the whole plan. A series of `CREATE VIEW` statements also shares its plans, in a [`ViewCache`].

use std::{
    collections::{BTreeMap, HashMap},
    ops::ControlFlow,
    sync::{
        Arc, Mutex, MutexGuard, PoisonError,
        atomic::{AtomicUsize, Ordering},
    },
};

use arrow::datatypes::DataType;
use datafusion::{
    catalog::view::ViewTable,
    common::{
        Result, TableReference,
        tree_node::{Transformed, TreeNodeRecursion},
    },
    datasource::provider_as_source,
    logical_expr::{Extension, LogicalPlan},
};
use sqlparser::ast::{self, TableFactor, Visitor};
use thalweg_graph::{RuntimeMode, table::TablePath};
use thalweg_plan::{bound_view::BoundView, rules::remove_false_keys, tree::LogicalTree as _, walk};

use super::{Binder, context::ResolvedTable, depth, tables::VIEW_DEPTH_MAX};
use crate::{
    catalog::{Name, Table},
    error::PlanError,
    parser::command::Query,
    sharing::mark,
};

/// The bound queries of views. They hold for one session state, and while no name changes its meaning.
#[derive(Debug, Default)]
pub(crate) struct ViewCache {
    plans: Mutex<HashMap<TablePath, CachedView>>,
    /// The files read so far within the view that is being bound.
    files: Mutex<Vec<Arc<DiscoveredFiles>>>,
    /// The deepest nesting so far within the view that is being bound.
    depth_max: AtomicUsize,
}

#[derive(Debug, Clone)]
struct CachedView {
    plan: LogicalPlan,
    /// The number of levels of views below this one.
    levels: usize,
    files: Vec<Arc<DiscoveredFiles>>,
}

/// A path in place of a table, and the table that its files had then.
#[derive(Debug)]
pub(super) struct DiscoveredFiles {
    pub name: Name,
    pub hint: BTreeMap<String, String>,
    pub table: Table,
}

impl ViewCache {
    /// Notes that the view which is being bound depends on `files`.
    pub(super) fn add_files(&self, files: impl IntoIterator<Item = Arc<DiscoveredFiles>>) {
        let mut known = locked(&self.files);
        for added in files {
            if !known.iter().any(|it| it.table == added.table && it.hint == added.hint) {
                known.push(added);
            }
        }
    }
}

fn locked<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

impl<'a> Binder<'a> {
    /// Takes the plans of views from `cache`, and adds to it.
    pub(crate) fn with_view_cache(mut self, cache: &'a ViewCache) -> Self {
        self.name_scope.view_cache = Some(cache);
        self
    }

    pub(super) async fn bind_view_once(
        &self,
        path: &TablePath,
        query: &Query,
    ) -> Result<LogicalPlan, PlanError> {
        let Some(cache) = self.name_scope.view_cache.filter(|_| self.uses_no_typing_rule()) else {
            return Box::pin(self.bind_in_attempts(query, false)).await;
        };
        let known = locked(&cache.plans).get(path).cloned();
        if let Some(view) = known
            && self.view_depth + view.levels <= VIEW_DEPTH_MAX
            && Box::pin(self.are_unchanged(&view.files)).await
        {
            cache.depth_max.fetch_max(self.view_depth + view.levels, Ordering::Relaxed);
            cache.add_files(view.files);
            return Ok(view.plan);
        }
        let outer_depth = cache.depth_max.swap(self.view_depth, Ordering::Relaxed);
        let outer_files = std::mem::take(&mut *locked(&cache.files));
        let bound = Box::pin(self.bind_in_attempts(query, false)).await;
        let levels = cache.depth_max.fetch_max(outer_depth, Ordering::Relaxed) - self.view_depth;
        let files = std::mem::replace(&mut *locked(&cache.files), outer_files);
        if self.view_depth > 0 {
            cache.add_files(files.clone());
        }
        if let Ok(plan) = &bound
            && self.uses_no_typing_rule()
        {
            locked(&cache.plans).insert(path.clone(), CachedView { plan: plan.clone(), levels, files });
        }
        bound
    }

    /// Another program may replace files between two statements.
    async fn are_unchanged(&self, files: &[Arc<DiscoveredFiles>]) -> bool {
        for known in files {
            let found = self.files(&known.name, &known.hint).await;
            if !matches!(found, Ok(Some((_, table))) if table == known.table) {
                return false;
            }
        }
        true
    }

    /// Makes leaves of the views among `tables`, if `query` is a view that needs only their columns. `ast` is
    /// its rewritten syntax tree. Returns whether there is a leaf.
    pub(super) fn hide_views(
        &self,
        query: &Query,
        ast: &ast::Query,
        tables: &mut HashMap<TableReference, ResolvedTable>,
    ) -> Result<bool> {
        let hints = &query.hints;
        // The ids of a stream's operators must not depend on this shortcut.
        let applies = self.mode == RuntimeMode::Batch
            && (self.view_depth > 0 || self.name_scope.view_cache.is_some())
            && self.has_no_text_choice()
            && hints.joins.is_empty()
            && hints.lookups.is_empty()
            && hints.state_ttls.is_empty()
            && walk::nodes(&*query.ast, &mut PlainTables).is_continue()
            && walk::nodes(ast, &mut PlainTables).is_continue();
        if !applies {
            return Ok(false);
        }
        let mut has_leaf = false;
        for source in tables.values_mut().flatten() {
            let Some(view) = source.get_logical_plan().map(|plan| plan.into_owned()) else { continue };
            if let Some(leaf) = hidden(view)? {
                *source = provider_as_source(Arc::new(ViewTable::new(leaf, None)));
                has_leaf = true;
            }
        }
        Ok(has_leaf)
    }
}

/// Stops at a table function, `MATCH_RECOGNIZE` and the like, which may inspect the plan of their input.
struct PlainTables;

impl Visitor for PlainTables {
    type Break = ();

    fn pre_visit_table_factor(&mut self, factor: &TableFactor) -> ControlFlow<()> {
        match factor {
            TableFactor::Table { args: None, version: None, .. }
            | TableFactor::Derived { lateral: false, .. }
            | TableFactor::NestedJoin { .. } => ControlFlow::Continue(()),
            _ => ControlFlow::Break(()),
        }
    }
}

fn hidden(view: LogicalPlan) -> Result<Option<LogicalPlan>> {
    // The units of an interval are traced to its definition.
    let has_interval =
        view.schema().fields().iter().any(|it| matches!(it.data_type(), DataType::Interval(_)));
    if has_interval || !mark::is_named(&view) {
        return Ok(None);
    }
    let has_keys = !view.schema().functional_dependencies().is_empty();
    let view = if has_keys { remove_false_keys(view)?.data } else { view };
    let LogicalPlan::SubqueryAlias(mut named) = view else { return Ok(None) };
    let node = Arc::new(BoundView { plan: Arc::clone(&named.input) });
    named.input = Arc::new(LogicalPlan::Extension(Extension { node }));
    Ok(Some(LogicalPlan::SubqueryAlias(named)))
}

/// Returns whether the plan has a node whose rewrite may depend on the operators within a view.
pub fn needs_whole_plan(plan: &LogicalPlan) -> bool {
    let search = plan.visit_plans(|node| {
        Ok(match node {
            LogicalPlan::Subquery(_) | LogicalPlan::RecursiveQuery(_) | LogicalPlan::Unnest(_) => {
                TreeNodeRecursion::Stop
            }
            LogicalPlan::Extension(_) if BoundView::of(node).is_none() => TreeNodeRecursion::Stop,
            _ => TreeNodeRecursion::Continue,
        })
    });
    !matches!(search, Ok(TreeNodeRecursion::Continue))
}

/// Puts the plans of the views in the places of their leaves, without copying them.
pub fn restore(plan: LogicalPlan) -> Result<LogicalPlan, PlanError> {
    let restored = plan.rewrite_plans_up(|node| {
        let view = BoundView::of(&node).map(|view| LogicalPlan::clone(&view.plan));
        Ok(view.map_or(Transformed::no(node), Transformed::yes))
    })?;
    depth::check(&restored.data)?;
    Ok(restored.data)
}
