//! Implements the scheduler's `Planner` with the `plan` crate, which the scheduler does not depend on.

use std::{
    collections::BTreeMap,
    sync::{Arc, Mutex, PoisonError},
};

use arrow::ipc::reader::StreamReader;
use async_trait::async_trait;
use thalweg_connectors::ConnectorRegistry;
use thalweg_graph::{
    JobGraph, JobId, Options, SqlError,
    catalog::Change,
    options::{self, SqlDialect},
    sql_error::SqlErrorCode,
    statement::{Action, Description},
};
use thalweg_plan::{Connectors as _, Target};
use thalweg_scheduler::{
    Planner, Script, ScriptStatement, StatementOutcome, catalogs::CatalogAccess, job_master,
    planner::RECORDS_DDL,
};
use thalweg_sql::{
    Outcome, Session, Statement, StatementKind,
    catalog::CatalogStores as _,
    session::{ParsedTables, lasting_statements},
};

use crate::{
    catalog::{self, QuorumCatalogs},
    job_id, session, statistics,
};

/// Plans each submitted script in a new SQL session.
pub struct ScriptPlanner {
    connectors: Arc<ConnectorRegistry>,
    tables: ParsedTables,
    /// The statements of the embedded jobs that follow a schema.
    embedded: Mutex<BTreeMap<JobId, (Session, Statement)>>,
}

impl ScriptPlanner {
    /// Creates a planner that accesses tables through `connectors`.
    pub fn new(connectors: Arc<ConnectorRegistry>) -> Self {
        Self { connectors, tables: ParsedTables::default(), embedded: Mutex::default() }
    }

    /// Keeps what [`Planner::replan`] needs for an embedded job.
    pub fn remember(&self, job: JobId, session: &Session, statement: &Statement) {
        let mut embedded = self.embedded.lock().unwrap_or_else(PoisonError::into_inner);
        embedded.insert(job, (session.clone(), statement.clone()));
    }
}

#[async_trait]
impl Planner for ScriptPlanner {
    fn open(&self, script: &str, options: &Options, slots: u32) -> Result<Box<dyn Script>, SqlError> {
        let parallelism = options
            .get(&options::PARALLELISM_DEFAULT)
            .map_err(|error| SqlError::new(SqlErrorCode::InvalidOption, error.to_string()))?;
        let target = Target::Cluster { parallelism, max_slots: slots.max(1) };
        let parsed = Session::parse_with(script, options)?;
        // Refused before anything runs, because the statements after a script's last job are never reached.
        if let Some(statement) = parsed.iter().find(|statement| statement.is_about_schedules()) {
            let text = "a submitted script cannot manage schedules: run this script with `thalweg sql`";
            return Err(SqlError::new(SqlErrorCode::Unsupported, text).at(statement.position()));
        }
        Session::check_branches(&parsed)?;
        let mut statements: Vec<_> = parsed.iter().map(describe).collect();
        let connectors = self.connectors.for_owner(options.owner());
        let session = session::open(connectors.clone(), options.clone(), target);
        let current = &session.catalogs().current_catalog;
        if options.0.contains_key(RECORDS_DDL) {
            for ddl in lasting_statements(&parsed, &self.connectors.default_catalogs(), current) {
                statements[ddl.index].makes_job |= parsed[ddl.index].dialect() != SqlDialect::Default;
            }
        }
        account_for_lasting_ddl(&parsed, &self.connectors.default_catalogs(), current, &mut statements)?;
        let tables = self.tables.clone();
        Ok(Box::new(SessionScript { connectors, session, parsed, statements, tables, catalogs: None }))
    }

    async fn replan(&self, job: JobId, options: Options) -> Result<JobGraph, SqlError> {
        let known = self.embedded.lock().unwrap_or_else(PoisonError::into_inner).get(&job).cloned();
        if let Some((mut session, statement)) = known {
            session.replace_options(session.options().overridden_by(&options));
            if let Outcome::Job(graph) = session.execute(&statement, job).await? {
                return Ok(*graph);
            }
        }
        Err(SqlError::new(SqlErrorCode::Internal, format!("the statement of job `{job}` is not known")))
    }

    fn admit(&self, change: Change) -> Result<Change, SqlError> {
        catalog::admit(change, self.connectors.keyring())
    }

    fn check_entries(&self, paths: &[String], hosts: &[String]) -> Result<(), SqlError> {
        Ok(self.connectors.file_systems().check_entries(paths, hosts)?)
    }

    fn check_path(&self, owner: &Options, path: &str, is_state: bool) -> Result<(), SqlError> {
        let connectors = self.connectors.for_owner(owner.owner()).narrowed(owner);
        let files = connectors.file_systems();
        let checked = if is_state { files.check_state(path) } else { files.locate(path).map(drop) };
        Ok(checked?)
    }

    async fn count_files(
        &self,
        job: JobId,
        paths: &[String],
        owner: Option<&str>,
    ) -> Result<Option<u64>, SqlError> {
        let connectors = self.connectors.for_owner(owner);
        let counted = thalweg_connectors::count_files(connectors.file_systems(), job, paths).await;
        counted.map_err(|error| SqlError::new(SqlErrorCode::Io, error.chain()))
    }
}

/// The quorum stores the text of a script that has jobs, until its last job ends. So such a script must hold
/// no secret of a lasting table, and lasting or external DDL at its end needs a job to stand for it.
fn account_for_lasting_ddl(
    parsed: &[Statement],
    default_catalogs: &[&str],
    current_catalog: &str,
    statements: &mut [ScriptStatement],
) -> Result<(), SqlError> {
    let Some(last_job) = statements.iter().rposition(|statement| statement.makes_job) else { return Ok(()) };
    let lasting = lasting_statements(parsed, default_catalogs, current_catalog);
    if let Some((index, name)) = lasting.iter().find_map(|ddl| Some((ddl.index, ddl.secret.as_ref()?))) {
        let message = format!(
            "option `{name}` is a secret of a lasting table, and a script with jobs is stored as it is written: \
             give the secret in the shell, or in a script without queries and inserts"
        );
        return Err(SqlError::new(SqlErrorCode::InvalidOption, message).at(parsed[index].position()));
    }
    if let Some(last) = lasting.last().filter(|last| last.index > last_job) {
        statements[last.index].makes_job = true;
    }
    Ok(())
}

fn describe(statement: &Statement) -> ScriptStatement {
    ScriptStatement {
        text: statement.text().to_owned(),
        makes_job: statement.kind().makes_job() || *statement.action() == Action::If,
        is_query: statement.kind() == StatementKind::Query,
        line: statement.position().line,
    }
}

struct SessionScript {
    connectors: Arc<ConnectorRegistry>,
    session: Session,
    parsed: Vec<Statement>,
    statements: Vec<ScriptStatement>,
    tables: ParsedTables,
    catalogs: Option<QuorumCatalogs>,
}

impl SessionScript {
    /// Moves to a statement. Returns whether it is lasting DDL that has taken effect and has no job to plan.
    async fn is_done(&self, index: usize) -> Result<bool, SqlError> {
        let (Some(catalogs), statement) = (&self.catalogs, &self.parsed[index]) else { return Ok(false) };
        catalogs.move_to(index);
        let is_lasting = !statement.kind().makes_job() && self.session.changes_lasting_catalog(statement);
        Ok(is_lasting && catalogs.has_run().await?)
    }

    /// Returns the index after the last job. Only a script without jobs runs to its end.
    fn first_unreached(&self) -> usize {
        let last_job = self.statements.iter().rposition(|statement| statement.makes_job);
        last_job.map_or(self.statements.len(), |index| index + 1)
    }
}

/// Executes a statement that a JobManager has received, and refuses a job whose checkpoints or savepoints
/// would be outside the allowed paths.
pub async fn execute_checked(
    session: &mut Session,
    connectors: &Arc<ConnectorRegistry>,
    statement: &Statement,
    job: JobId,
) -> Result<Outcome, SqlError> {
    // The table or model of an unbounded query is stored at once, so its job must not be refused afterwards.
    // So is any table in an external catalog.
    if statement.kind() == StatementKind::CreateTableAs
        && (session.changes_external_catalog(statement) || !session.is_bounded_table_as(statement))
    {
        check_state_paths(connectors, session.options())?;
        job_master::Settings::read(session.options()).map_err(|error| {
            SqlError::new(SqlErrorCode::InvalidOption, error.to_string()).at(statement.position())
        })?;
    }
    let outcome = session.execute(statement, job).await?;
    if let Outcome::Job(graph) = &outcome {
        check_state_paths(connectors, &graph.options)?;
    }
    Ok(outcome)
}

fn check_state_paths(connectors: &Arc<ConnectorRegistry>, options: &Options) -> Result<(), SqlError> {
    for key in [&options::CHECKPOINT_DIR, &options::SAVEPOINT_DIR, &options::RECOVERY_PATH] {
        let path = options.get(key).unwrap_or_default();
        if !path.is_empty() {
            connectors.narrowed(options).file_systems().check_state(&path)?;
        }
    }
    Ok(())
}

#[async_trait]
impl Script for SessionScript {
    fn statements(&self) -> &[ScriptStatement] {
        &self.statements
    }

    fn action(&self, index: usize) -> Action {
        self.parsed[index].action().clone()
    }

    fn describe(&self, index: usize) -> Result<Description, SqlError> {
        Session::describe_statement(&self.parsed[index])
    }

    fn use_catalogs(&mut self, access: Arc<dyn CatalogAccess>) {
        if access.is_rehearsal() {
            self.session.rehearse();
        }
        let catalogs = QuorumCatalogs::new(access, self.connectors.keyring().clone());
        self.session.use_catalog_stores(Arc::new(catalogs.clone()), self.tables.clone());
        self.catalogs = Some(catalogs);
    }

    fn set_parallelism(&mut self, parallelism: u32) {
        self.session.set_parallelism(parallelism);
    }

    fn needs_verification(&self) -> bool {
        self.parsed.iter().any(Statement::has_checks) || self.first_unreached() < self.parsed.len()
    }

    async fn verify_checks(&mut self) -> Result<(), SqlError> {
        self.session.verify(&self.parsed, self.first_unreached()).await
    }

    async fn plan_statistics(&mut self, index: usize) -> Result<Option<Box<JobGraph>>, SqlError> {
        let statement = &self.parsed[index];
        if statement.kind().makes_job() {
            return Ok(None);
        }
        let Some(analysis) = self.session.fresh_analysis(statement).await? else { return Ok(None) };
        let mut session = statistics::batch_session(&self.session).await?;
        let outcome = session.execute(&statistics::query(&analysis)?, job_id::random()).await?;
        let Outcome::Job(graph) = outcome else { return Ok(None) };
        check_state_paths(&self.connectors, &graph.options)?;
        Ok(Some(graph))
    }

    async fn store_statistics(&mut self, index: usize, result: Vec<u8>) -> Result<(), SqlError> {
        let Some(analysis) = self.session.analysis(&self.parsed[index])? else { return Ok(()) };
        let batches = StreamReader::try_new(&result[..], None)
            .and_then(|reader| reader.collect::<Result<Vec<_>, _>>())
            .map_err(|error| SqlError::new(SqlErrorCode::Internal, error.to_string()))?;
        statistics::store(&mut self.session, &analysis, &statistics::counts(&batches)).await.map(drop)
    }

    async fn replay(&mut self, index: usize, job: JobId) -> Result<StatementOutcome, SqlError> {
        // A rerun is a new script, so it has no receipts for what its failed run has changed.
        let statement = &self.parsed[index];
        if self.session.changes_lasting_catalog(statement) || self.session.changes_external_catalog(statement)
        {
            return Ok(StatementOutcome::Done { message: None });
        }
        self.run(index, job).await
    }

    async fn run(&mut self, index: usize, job: JobId) -> Result<StatementOutcome, SqlError> {
        match self.action(index) {
            Action::If => {
                return self.session.decide(&self.parsed[index]).await.map(StatementOutcome::Decided);
            }
            Action::Else | Action::EndIf => return Ok(StatementOutcome::Done { message: None }),
            _ => {}
        }
        if self.is_done(index).await? {
            return Ok(StatementOutcome::Done { message: None });
        }
        match execute_checked(&mut self.session, &self.connectors, &self.parsed[index], job).await? {
            Outcome::Job(graph) => Ok(StatementOutcome::Job(graph)),
            Outcome::Ok { message } => Ok(StatementOutcome::Done { message }),
            Outcome::StopJob(..) => Err(SqlError::new(
                SqlErrorCode::Unsupported,
                "`STOP JOB` is for the shell: a script on a cluster has no other jobs to stop",
            )),
            // Listings and shell commands have no effect in a submitted script.
            Outcome::Rows { .. }
            | Outcome::ShowJobs
            | Outcome::ExplainWatermark(_)
            | Outcome::Schedule(_)
            | Outcome::Quit
            | Outcome::Clear
            | Outcome::Help(_) => Ok(StatementOutcome::Done { message: None }),
        }
    }
}
