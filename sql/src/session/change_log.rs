//! Finds the tables that are read from a database's log, checks their servers, and drops replication slots.

use std::collections::BTreeMap;

use datafusion::execution::SessionState;
use futures::future::BoxFuture;
use thalweg_graph::{
    RuntimeMode, SqlError,
    sql_error::SqlErrorCode,
    table::{SinkDescriptor, TableDescriptor, TablePath},
};
use thalweg_plan::{
    connect::{DROPPED_SLOT, without_change_log},
    external_catalog::ProcedureJob,
    step::{DROP_SLOT, PROCEDURE},
};

use super::Session;
use crate::{
    catalog::Entry,
    error::PlanError,
    parser,
    planner::{Root, RootOutput},
};

impl Session {
    /// Checks the server of each table of the session that is read from a log, and changes nothing there.
    #[doc(hidden)]
    pub fn check_change_logs(&self) -> BoxFuture<'_, Vec<(TablePath, Result<(), SqlError>)>> {
        Box::pin(async move {
            let mut entries = self.catalogs.temporary.clone();
            for (catalog, content) in self.catalogs.catalogs.iter().filter(|(_, catalog)| !catalog.is_lasting)
            {
                for (database, content) in &content.databases {
                    for (table, entry) in &content.entries {
                        let path = TablePath {
                            catalog: catalog.clone(),
                            database: database.clone(),
                            table: table.clone(),
                        };
                        entries.insert(path, entry.clone());
                    }
                }
            }
            let mut outcomes = Vec::new();
            for (path, entry) in entries {
                let Entry::Table(table) = entry else { continue };
                let table = table.descriptor(&path, &BTreeMap::new());
                if self.connectors.change_log(&table).is_some() {
                    outcomes.push((path, self.connectors.check_change_log(&table).await));
                }
            }
            outcomes
        })
    }

    /// Returns the table that the argument `source` of a procedure names.
    pub(super) fn logged_table(
        &self,
        procedure: &str,
        arguments: &BTreeMap<String, String>,
    ) -> Result<TableDescriptor, PlanError> {
        let name = parser::parse_name(required(procedure, arguments, "source")?)?;
        let (path, table) = self.catalogs.get_table(&name)?;
        let table = table.descriptor(&path, &BTreeMap::new());
        self.connectors.validate(&table)?;
        match self.connectors.change_log(&table) {
            Some(_) => Ok(table),
            None => Err(PlanError::new(SqlErrorCode::Invalid, without_change_log(&table))),
        }
    }

    /// Plans a job without rows, whose commit drops the slot.
    pub(super) async fn drop_slot_root(
        &self,
        arguments: &BTreeMap<String, String>,
        state: &SessionState,
    ) -> Result<Root, PlanError> {
        let mut table = self.logged_table(DROP_SLOT, arguments)?;
        table.options.insert(PROCEDURE.to_owned(), DROP_SLOT.to_owned());
        table.options.insert(DROPPED_SLOT.to_owned(), required(DROP_SLOT, arguments, "slot")?.to_owned());
        let sink = SinkDescriptor { table, overwrite: false, static_partition: BTreeMap::new() };
        let job = ProcedureJob { source: None, sink };
        let plan = self.binder(state, RuntimeMode::Batch).bind_procedure(&job).await?;
        self.connectors.validate_sink(&job.sink, plan.schema().as_arrow())?;
        Ok(Root { plan, output: RootOutput::Sink(Box::new(job.sink)) })
    }
}

pub(super) fn required<'a>(
    procedure: &str,
    arguments: &'a BTreeMap<String, String>,
    name: &str,
) -> Result<&'a str, PlanError> {
    let missing =
        || PlanError::new(SqlErrorCode::Invalid, format!("`{procedure}` lacks its argument `{name}`"));
    arguments.get(name).map(String::as_str).ok_or_else(missing)
}
