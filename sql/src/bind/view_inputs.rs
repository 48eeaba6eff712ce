//! Keeps the meaning of `*` and `NATURAL JOIN` in a view when the tables below it change.
//!
//! A view is stored as text and bound anew for each query. It sees only the columns that its inputs had when
//! it was created, in the order of that time.

use std::{
    collections::BTreeMap,
    ptr,
    sync::{Arc, Weak},
};

use datafusion::{
    catalog::{TableProvider, view::ViewTable},
    datasource::provider_as_source,
    logical_expr::LogicalPlanBuilder,
};
use thalweg_graph::table::TablePath;

use super::{Binder, column, relations};
use crate::{
    catalog::{Catalogs, Entry, Name, View},
    error::PlanError,
    parser::command::Query,
};

/// The column names of each table and view that a query reads directly.
pub(crate) type InputColumns = BTreeMap<TablePath, Vec<String>>;

/// The input columns of a session's views. An entry follows its view through renames and ends with it.
#[derive(Debug, Clone, Default)]
pub(crate) struct ViewInputs(Vec<(Weak<View>, InputColumns)>);

impl ViewInputs {
    /// Records the columns that the inputs of a new view have now.
    pub(crate) fn record(&mut self, view: &Arc<View>, query: &Query, catalogs: &Catalogs) {
        let names = relations::references(&query.ast);
        let inputs = names.iter().filter_map(|name| catalogs.get(name).ok());
        let columns = inputs.map(|(path, entry)| (path, column_names(entry))).collect();
        self.forget_dropped();
        self.insert(view, columns);
    }

    /// Returns the tables and views that a query names directly.
    pub(crate) fn read_by(query: &Query, catalogs: &Catalogs) -> Vec<(Name, TablePath)> {
        let with = relations::cte_names(&query.ast);
        let names = relations::references(&query.ast).into_iter();
        let names = names.filter(|name| name.parts.len() > 1 || !with.iter().any(|cte| cte == name.last()));
        names.filter_map(|name| catalogs.get(&name).ok().map(|(path, _)| (name, path))).collect()
    }

    /// Adds a view whose input columns were recorded elsewhere.
    pub(crate) fn insert(&mut self, view: &Arc<View>, columns: InputColumns) {
        self.0.push((Arc::downgrade(view), columns));
    }

    pub(crate) fn forget_dropped(&mut self) {
        self.0.retain(|(view, _)| view.strong_count() > 0);
    }

    pub(crate) fn of(&self, view: &View) -> Option<&InputColumns> {
        self.0.iter().find(|(known, _)| ptr::eq(known.as_ptr(), view)).map(|(_, columns)| columns)
    }
}

impl<'a> Binder<'a> {
    /// Makes views see their inputs as `inputs` recorded them.
    pub(crate) fn with_view_inputs(mut self, inputs: &'a ViewInputs) -> Self {
        self.name_scope.view_inputs = Some(inputs);
        self
    }

    /// Projects an input to the columns that the enclosing view knows, if it has changed since.
    pub(super) fn as_view_knows(
        &self,
        path: &TablePath,
        entry: &Entry,
        input: Arc<dyn TableProvider>,
    ) -> Result<Arc<dyn TableProvider>, PlanError> {
        let Some(known) = self.name_scope.known_columns.and_then(|columns| columns.get(path)) else {
            return Ok(input);
        };
        let current = column_names(entry);
        if *known == current {
            return Ok(input);
        }
        let columns = known.iter().filter(|name| current.contains(name)).map(|name| column(name));
        let scan = LogicalPlanBuilder::scan(super::tables::full_name(path), provider_as_source(input), None)?;
        Ok(Arc::new(ViewTable::new(scan.project(columns)?.build()?, None)))
    }
}

fn column_names(entry: &Entry) -> Vec<String> {
    match entry {
        Entry::Table(table) => table.columns.iter().map(|column| column.name.clone()).collect(),
        Entry::View(view) => view.columns.iter().map(|column| column.name.clone()).collect(),
    }
}
