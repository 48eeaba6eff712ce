//! Executes `CREATE VIEW`, `CREATE DATABASE` and `CREATE CATALOG`.

use std::{collections::HashSet, sync::Arc};

use thalweg_graph::{RuntimeMode, SqlError, catalog::LASTING, sql_error::SqlErrorCode, table::Column};
use thalweg_plan::words::NOT_YET;

use super::{DONE, Outcome, Session};
use crate::{
    catalog::{Catalog, DEFAULT_DATABASE_OPTION, Database, Entry, FIRST_DATABASE, Name, View, name_below},
    error::PlanError,
    parser::command::{CreateCatalog, CreateDatabase, CreateView, Query},
};

impl Session {
    pub(super) async fn create_view(&mut self, create: CreateView) -> Result<Outcome, PlanError> {
        let path = self.catalogs.resolve(&create.name)?;
        if create.if_not_exists && self.catalogs.stored(&path, create.temporary).is_some() {
            return Ok(DONE);
        }
        // A view that hides another object changes the views that read its name.
        let is_new_name =
            [true, false].into_iter().all(|temporary| self.catalogs.stored(&path, temporary).is_none());
        let series = is_new_name.then(|| self.take_view_series());
        let columns = match &series {
            Some(series) => {
                let binder = self.binder(&series.state, RuntimeMode::Batch).with_view_cache(&series.cache);
                let plan = binder.bind_view(&path, &create.query).await?;
                renamed(binder.declared_columns(&plan)?, &create.columns)?
            }
            None => self.view_columns(&create.query, &create.columns).await?,
        };
        let view = View {
            query: create.text,
            columns,
            catalog: self.catalogs.current_catalog.clone(),
            database: self.catalogs.current_database.clone(),
            comment: create.comment,
        };
        let entry = self.view_entry(view, &create.query);
        let put = self.catalogs.put(path, entry, create.temporary, false);
        put.map_err(|error| error.at(create.name.position))?;
        if let Some(series) = series {
            self.keep_view_series(series);
        }
        Ok(DONE)
    }

    /// Returns the catalog entry of a new view, and records the columns that its query sees.
    pub(super) fn view_entry(&mut self, view: View, query: &Query) -> Entry {
        let view = Arc::new(view);
        self.view_inputs.record(&view, query, &self.catalogs);
        Entry::View(view)
    }

    /// Binds a view's query and returns its columns, renamed to `names` if that is not empty.
    pub(super) async fn view_columns(&self, query: &Query, names: &[Name]) -> Result<Vec<Column>, PlanError> {
        let state = self.state();
        let plan = self.binder(&state, RuntimeMode::Batch).bind_query(query).await?;
        renamed(self.binder(&state, RuntimeMode::Batch).declared_columns(&plan)?, names)
    }

    pub(super) fn create_database(&mut self, create: CreateDatabase) -> Result<Outcome, PlanError> {
        let (catalog, database) = self.catalogs.database_as_written(&create.name)?;
        let at = |error: SqlError| error.at(create.name.position);
        self.catalogs.get_catalog(&catalog).map_err(at)?;
        let lasts = self.catalogs.is_lasting(&catalog);
        let database = if lasts { name_below(&database).to_owned() } else { database };
        // Scripts for earlier releases create `default` themselves.
        let claims_first = !lasts && database == FIRST_DATABASE && self.catalogs.has_alias(&catalog);
        if !claims_first && self.catalogs.get_database(&catalog, &database).is_ok() {
            return exists(create.if_not_exists, "database", &create.name);
        }
        if let Some(catalog) = self.catalogs.catalogs.get_mut(&catalog) {
            if claims_first {
                catalog.options.insert(DEFAULT_DATABASE_OPTION.to_owned(), database.clone());
            }
            let made = catalog.databases.entry(database).or_default();
            (made.comment, made.options) = (create.comment, create.options);
        }
        Ok(DONE)
    }

    pub(super) async fn create_catalog(&mut self, create: CreateCatalog) -> Result<Outcome, PlanError> {
        let name = create.name.last();
        if !self.is_free_for_catalog(name) {
            return exists(create.if_not_exists, "catalog", &create.name);
        }
        match create.options.get("type").map(String::as_str) {
            Some("generic_in_memory") => {}
            Some(LASTING) => {
                let position = create.name.position;
                self.create_lasting_catalog(create).await.map_err(|error| error.at(position))?;
                return Ok(DONE);
            }
            Some(other) => {
                let position = create.name.position;
                let source = self.connectors.open_catalog(&create.options);
                let Some(source) = source.map_err(|error| error.at(position))? else {
                    let message = format!(
                        "the catalog type `{other}` {NOT_YET}: use `generic_in_memory`, `hive`, `iceberg`, `jdbc` or `{LASTING}`"
                    );
                    return Err(create.name.error(SqlErrorCode::Unsupported, message).into());
                };
                self.create_external_catalog(create, source).await.map_err(|error| error.at(position))?;
                return Ok(DONE);
            }
            None => {
                let message = "a catalog needs its `type`: WITH ('type' = 'generic_in_memory')";
                return Err(create.name.error(SqlErrorCode::InvalidOption, message).into());
            }
        }
        let mut catalog = Catalog { comment: create.comment, options: create.options, ..Catalog::default() };
        catalog.databases.insert(catalog.first_database().to_owned(), Database::default());
        self.catalogs.catalogs.insert(name.to_owned(), catalog);
        Ok(DONE)
    }
}

fn renamed(mut columns: Vec<Column>, names: &[Name]) -> Result<Vec<Column>, PlanError> {
    if let Some(name) = names.first().filter(|_| names.len() != columns.len()) {
        let message = format!("{} columns are named, but the query returns {}", names.len(), columns.len());
        return Err(name.error(SqlErrorCode::Invalid, message).into());
    }
    for (column, name) in columns.iter_mut().zip(names) {
        column.name = name.last().to_owned();
    }
    let mut seen = HashSet::new();
    for column in &columns {
        if !seen.insert(column.name.clone()) {
            let message = format!("the view would have two columns `{}`: give one an alias", column.name);
            return Err(PlanError::new(SqlErrorCode::Invalid, message).about(&column.name));
        }
    }
    Ok(columns)
}

fn exists(if_not_exists: bool, what: &str, name: &Name) -> Result<Outcome, PlanError> {
    if if_not_exists {
        return Ok(DONE);
    }
    Err(name.error(SqlErrorCode::AlreadyExists, format!("{what} `{name}` exists already")).into())
}
