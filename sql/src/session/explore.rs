//! Executes `SUMMARIZE`, and `DESCRIBE` and `SHOW CREATE TABLE` of a path.

use datafusion::execution::SessionState;
use thalweg_graph::{JobId, RuntimeMode, table::TablePath};

use super::{Outcome, Rows, Session};
use crate::{
    catalog::{Name, Table, show_create_table},
    error::PlanError,
    file_name,
    parser::command::{Command, DescribePath, Query, Show, ShowKind},
    planner::{Root, RootOutput},
};

impl Session {
    /// Plans a summary. It is a batch job in any runtime mode.
    pub(super) async fn summary_job(
        &self,
        query: &Query,
        text: &str,
        job: JobId,
    ) -> Result<Outcome, PlanError> {
        let state = self.state();
        let root = self.summary_root(query, &state).await?;
        Ok(Outcome::Job(Box::new(self.plan(vec![root], text, job, &state, RuntimeMode::Batch).await?)))
    }

    pub(super) async fn summary_root(&self, query: &Query, state: &SessionState) -> Result<Root, PlanError> {
        let binder = self.binder(state, RuntimeMode::Batch);
        let plan = binder.bind_summary(query).await?;
        let columns = binder.declared_columns(&plan)?;
        Ok(Root { plan, output: RootOutput::Result { columns, live: false } })
    }

    /// Returns whether a client submits the statement without binding it first: a summary, and a query or an
    /// insert that reads a path, because the cluster may see other files than the client.
    pub(super) fn is_left_to_cluster(&self, command: &Command) -> bool {
        let reads_paths = |query| {
            self.binder(&self.state(), RuntimeMode::Batch).reads_paths(query).is_ok_and(|reads| reads)
        };
        match command {
            // A dry run is there to find the checks that cannot be planned.
            _ if self.lasting.is_rehearsal && command.has_checks() => false,
            Command::Summarize(_) => true,
            Command::Query(query) => reads_paths(query),
            Command::Insert(insert) => reads_paths(&insert.query),
            Command::StatementSet(inserts) => inserts.iter().any(|insert| reads_paths(&insert.query)),
            _ => false,
        }
    }

    pub(super) async fn describe_path(&self, wanted: &DescribePath) -> Result<Outcome, PlanError> {
        let (path, table) = match self.files_named(wanted).await? {
            Some(files) => files,
            None if wanted.as_statement => {
                let scope = Some(wanted.name.clone());
                return Ok(self.show(&Show { kind: ShowKind::CreateTable, scope, filter: None })?);
            }
            None => return Ok(self.describe(&wanted.name)?),
        };
        if !wanted.as_statement {
            return Ok(self.described_table(&path, &table, |_| true)?.outcome()?);
        }
        let name = file_name::stem(&path.table).unwrap_or("files").to_owned();
        let path = self.catalogs.resolve(&Name { parts: vec![name], ..wanted.name.clone() })?;
        Ok(Rows::of("result", [show_create_table(&path, &table, false)]).outcome()?)
    }

    /// Returns `None` if the quoted name is that of a table or view.
    async fn files_named(&self, wanted: &DescribePath) -> Result<Option<(TablePath, Table)>, PlanError> {
        if self.catalogs.get(&wanted.name).is_ok() {
            return Ok(None);
        }
        let name = Name { parts: vec![file_name::as_path(wanted.name.last())], ..wanted.name.clone() };
        self.binder(&self.state(), RuntimeMode::Batch).files(&name, &wanted.hint).await
    }
}
