//! Binds a path that stands in place of a table, as in `SELECT * FROM 'data/*.parquet'`.
//!
//! The path becomes a `filesystem` table that lasts for one statement. The connector finds its format and
//! columns, or that it is a Delta table, and an `OPTIONS` hint overrides what it would guess. A table, view or
//! `WITH` query of the same name comes first.

use std::{collections::BTreeMap, ops::ControlFlow};

use sqlparser::ast::{self, Ident, ObjectNamePart, TableAlias, TableFactor, VisitorMut};
use thalweg_graph::{
    sql_error::SqlErrorCode,
    table::{TableDescriptor, TablePath},
};
use thalweg_plan::walk;

use super::{Binder, names, relations};
use crate::{
    catalog::{Catalogs, Name, Table},
    error::PlanError,
    file_name,
    parser::command::Query,
};

impl Binder<'_> {
    /// Returns the table of the files that `name` stands for, or `None` if it is an ordinary name.
    pub(crate) async fn files(
        &self,
        name: &Name,
        hint: &BTreeMap<String, String>,
    ) -> Result<Option<(TablePath, Table)>, PlanError> {
        let Some(wanted) = self.undiscovered(name, hint) else { return Ok(None) };
        let at_path = |error: PlanError| error.at(name.position).about(name.last());
        if let Some(option) = ["connector", "path"].into_iter().find(|option| hint.contains_key(*option)) {
            let message = format!("a hint after the path `{name}` cannot set `{option}`: declare a table");
            return Err(at_path(PlanError::new(SqlErrorCode::InvalidOption, message)));
        }
        let mut found = self.connectors.discover(wanted).await.map_err(|error| at_path(error.into()))?;
        if found.connector() != "filesystem" {
            found = self.connectors.discover(found).await.map_err(|error| at_path(error.into()))?;
        }
        Ok(Some((found.path.clone(), Table::of(found).map_err(|error| at_path(error.into()))?)))
    }

    /// Like [`Self::files`], with only what is known without reading any file.
    pub(super) fn undiscovered(
        &self,
        name: &Name,
        hint: &BTreeMap<String, String>,
    ) -> Option<TableDescriptor> {
        let [path] = &name.parts[..] else { return None };
        if !file_name::is_path(path) || self.catalogs.get(name).is_ok() {
            return None;
        }
        let options =
            [("connector", "filesystem"), ("path", path)].map(|(k, v)| (k.to_owned(), v.to_owned()));
        Some(
            Table { options: options.into(), ..Table::default() }
                .descriptor(&TablePath::of_files(path), hint),
        )
    }

    /// Returns whether a query reads files by their path, directly or through views.
    pub(crate) fn reads_paths(&self, query: &Query) -> Result<bool, PlanError> {
        Ok(self.find_table(query, &|table| table.path.is_of_files())?.is_some())
    }
}

/// Returns whether the query's select list has a `*`.
pub fn selects_all(query: &ast::Query) -> bool {
    query.body.as_select().is_some_and(|select| select.projection.iter().any(names::is_wildcard))
}

/// Makes a path of each name in single quotes that means nothing else, and gives each path an alias.
pub fn normalize(query: &mut ast::Query, catalogs: &Catalogs) {
    let with = relations::cte_names(query);
    let _: ControlFlow<()> = walk::nodes_mut(query, &mut Normalizer { catalogs, with });
}

struct Normalizer<'a> {
    catalogs: &'a Catalogs,
    with: Vec<String>,
}

impl VisitorMut for Normalizer<'_> {
    type Break = ();

    fn pre_visit_table_factor(&mut self, factor: &mut TableFactor) -> ControlFlow<()> {
        if let TableFactor::Table { name, alias, args: None, .. } = factor
            && let written = relations::to_name(name)
            && let [ObjectNamePart::Identifier(path)] = &mut name.0[..]
            && (path.quote_style == Some('\'') || file_name::is_path(&path.value))
            && !self.with.contains(&path.value)
            && self.catalogs.get(&written).is_err()
        {
            path.value = file_name::as_path(&path.value);
            if let (None, Some(stem)) = (&alias, file_name::stem(&path.value)) {
                let name = Ident::with_quote('`', stem);
                *alias = Some(TableAlias { explicit: true, name, columns: Vec::new(), at: None });
            }
        }
        ControlFlow::Continue(())
    }
}
