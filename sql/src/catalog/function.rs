//! Stores the user functions of a session.
//!
//! Function names ignore case, and are kept in lower case.

use std::sync::Arc;

use thalweg_graph::{
    SqlError,
    function::{Code, Function, SqlFunction},
    table::TablePath,
};

use super::{Catalogs, Name, literal, quote, quote_path};

/// How long a function lasts, and where it is visible.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum FunctionScope {
    /// In its database, for as long as the catalog lasts.
    Permanent,
    /// In its database, until the session ends.
    Temporary,
    /// In every database, until the session ends. It hides a built-in function.
    System,
}

/// The function that a name stands for.
#[derive(Debug, Clone)]
pub struct FoundFunction {
    /// A system function has an empty catalog and database.
    pub path: TablePath,
    pub scope: FunctionScope,
    pub function: Arc<Function>,
}

impl Catalogs {
    /// Returns the path under which DDL stores the function `name`.
    pub(crate) fn function_path(&self, name: &Name, scope: FunctionScope) -> Result<TablePath, SqlError> {
        match scope {
            FunctionScope::System => Ok(system_path(name.last())),
            _ => self.resolve(name).map(|path| TablePath { table: path.table.to_lowercase(), ..path }),
        }
    }

    /// Looks up the temporary or the permanent function at `path`.
    pub(crate) fn stored_function(&self, path: &TablePath, temporary: bool) -> Option<&Arc<Function>> {
        match temporary {
            true => self.temporary_functions.get(path),
            false => {
                self.catalogs.get(&path.catalog)?.databases.get(&path.database)?.functions.get(&path.table)
            }
        }
    }

    /// Stores, replaces or removes the function at `path`.
    pub(crate) fn set_function(
        &mut self,
        path: TablePath,
        temporary: bool,
        function: Option<Function>,
    ) -> Result<(), SqlError> {
        match (temporary, function.map(Arc::new)) {
            (true, Some(function)) => self.temporary_functions.insert(path, function),
            (true, None) => self.temporary_functions.remove(&path),
            (false, function) => {
                let functions = &mut self.get_database_mut(&path.catalog, &path.database)?.functions;
                match function {
                    Some(function) => functions.insert(path.table, function),
                    None => functions.remove(&path.table),
                }
            }
        };
        Ok(())
    }

    /// Returns the names of the user functions that are visible in the current database, unsorted.
    pub fn current_function_names(&self) -> Vec<String> {
        self.function_names(&self.current_catalog, self.current_database.as_deref())
    }

    /// Returns the names of the user functions that are visible in a database, unsorted.
    pub fn function_names(&self, catalog: &str, database: Option<&str>) -> Vec<String> {
        let is_visible = |path: &&TablePath| {
            path.catalog.is_empty() || (path.catalog == catalog && Some(path.database.as_str()) == database)
        };
        let temporary = self.temporary_functions.keys().filter(is_visible).map(|path| &path.table);
        let own = database.and_then(|database| self.catalogs.get(catalog)?.databases.get(database));
        let below = database.and_then(|database| self.database_below(catalog, database));
        let permanent = own.into_iter().chain(below).flat_map(|database| database.functions.keys());
        temporary.chain(permanent).cloned().collect()
    }

    /// Returns whether a function outlives the session.
    pub(crate) fn function_lasts(&self, found: &FoundFunction) -> bool {
        found.scope == FunctionScope::Permanent && self.is_lasting(&found.path.catalog)
    }
}

/// Returns the path of a temporary system function.
pub(crate) fn system_path(name: &str) -> TablePath {
    TablePath { catalog: String::new(), database: String::new(), table: name.to_lowercase() }
}

impl FoundFunction {
    /// Returns the statement that declares the function as a temporary one.
    pub(crate) fn declaration(&self) -> String {
        let name = match self.scope {
            FunctionScope::System => format!("SYSTEM FUNCTION {}", quote(&self.path.table)),
            _ => format!("FUNCTION {}", quote_path(&self.path)),
        };
        match &*self.function {
            Function::Sql(SqlFunction { parameters, result, expression }) => {
                let parameters: Vec<_> =
                    parameters.iter().map(|(name, sql_type)| format!("{} {sql_type}", quote(name))).collect();
                format!(
                    "CREATE TEMPORARY {name}({}) RETURNS {result} RETURN {expression}",
                    parameters.join(", ")
                )
            }
            Function::External { code: Code { language, identifier, resources }, .. } => {
                let files: Vec<_> =
                    resources.iter().map(|url| format!("ARTIFACT {}", literal(url))).collect();
                let using = if files.is_empty() { "" } else { " USING " };
                let (identifier, files) = (literal(identifier), files.join(", "));
                format!("CREATE TEMPORARY {name} AS {identifier} LANGUAGE {language}{using}{files}")
            }
        }
    }
}
