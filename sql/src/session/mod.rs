//! A SQL session, which holds catalogs and options and executes statements one at a time.
//!
//! Each kind of statement has its own file. Queries and inserts are planned by [`crate::planner::plan_job`]
//! and returned as job graphs for the caller to run.

mod alter;
mod analyze;
mod change_log;
mod check;
mod columns;
mod create;
mod create_table;
mod cumulative;
mod decision;
mod declared;
mod describe;
mod dialect;
mod drop;
mod explain;
mod explore;
mod external;
mod function;
mod help;
mod jars;
mod job;
mod lasting;
mod legacy_state;
mod mode;
mod model;
mod model_versions;
mod mutate;
mod replay;
mod restore;
mod rows;
mod schedule;
mod set;
mod show;
mod statement_description;
mod step;
mod train;
mod view_series;
mod warehouse;

use std::{collections::BTreeSet, sync::Arc};

use datafusion::execution::SessionState;
use futures::future::BoxFuture;
use thalweg_graph::{JobGraph, JobId, Options, RuntimeMode, SqlError, options};
use thalweg_plan::{
    connect::Connectors,
    exec::TOO_DEEP,
    session_config::{StatementSnapshots, planning_state},
    target::Target,
};

use self::lasting::Lasting;
use crate::{
    bind::{Binder, PairwiseSubqueries, ViewInputs, with_position},
    catalog::Catalogs,
    deep_stack,
    error::{PlanError, catch_panic},
    parser::{self, Command, Statement, command::StopMode, schedule::ScheduleCommand},
};

pub use analyze::Analysis;
pub use explain::Lowering;
pub use lasting::{LastingStatement, ParsedTables, check_edit, lasting_statements};
pub use rows::Rows;
pub use schedule::Preamble;
pub use warehouse::DroppedTable;

/// The result of a statement, or the action that the client must take for it.
#[derive(Debug)]
pub enum Outcome {
    /// The statement succeeded, possibly with a warning for the user.
    Ok { message: Option<String> },
    /// Rows that need no job, as for `SHOW`, `DESCRIBE` and `EXPLAIN`.
    Rows { schema: arrow::datatypes::SchemaRef, batches: Vec<arrow::array::RecordBatch> },
    /// The client should submit this job.
    Job(Box<JobGraph>),
    /// `SHOW JOBS`: the client should list the jobs on its execution target.
    ShowJobs,
    /// `STOP JOB`: the client should stop this job.
    StopJob(JobId, StopMode),
    /// `EXPLAIN WATERMARK`: the client should report what holds back this job's watermark.
    ExplainWatermark(JobId),
    /// The client should carry out this statement about schedules on its cluster.
    Schedule(ScheduleCommand),
    /// `QUIT`: the client should exit.
    Quit,
    /// `CLEAR`: the client should clear the screen.
    Clear,
    /// `HELP`: the client should print this text.
    Help(String),
}

/// The work that remains after [`Session::prepare`].
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Prepared {
    /// The statement needs no job.
    Nothing,
    /// The statement's job must still be planned and run.
    Job,
}

/// Success without a message.
const DONE: Outcome = Outcome::Ok { message: None };

/// The catalogs and options in which a client's statements run.
#[derive(Debug, Clone)]
pub struct Session {
    connectors: Arc<dyn Connectors>,
    catalogs: Catalogs,
    view_inputs: ViewInputs,
    view_series: Arc<view_series::LastViewSeries>,
    lasting: Lasting,
    /// The options at the start of the session, which `RESET` restores.
    initial: Options,
    options: Options,
    /// The options that `SET` has given a value.
    set_keys: BTreeSet<String>,
    target: Target,
    lowering: Option<Arc<dyn Lowering>>,
    /// Whether the graph of each job shows the lowered operators, and not only that of an `EXPLAIN`.
    describes_jobs: bool,
    /// Whether the current statement is planned again with [`PairwiseSubqueries`].
    joins_subqueries: bool,
}

impl Session {
    /// Opens a session with Flink's default catalog and database.
    pub fn new(connectors: Arc<dyn Connectors>, options: Options, target: Target) -> Self {
        let options = options.with_current_names();
        let mut session = Self {
            connectors,
            catalogs: Catalogs::default(),
            view_inputs: ViewInputs::default(),
            view_series: Arc::default(),
            lasting: Lasting::default(),
            initial: options.clone(),
            options,
            set_keys: BTreeSet::new(),
            target,
            lowering: None,
            // Anyone may ask a cluster for the plan of a job.
            describes_jobs: matches!(target, Target::Cluster { .. }),
            joins_subqueries: false,
        };
        session.attach_default_catalogs();
        session.enter_metastore();
        session
    }

    /// Overrides `parallelism.default` for the following statements.
    pub fn set_parallelism(&mut self, parallelism: u32) {
        self.options.0.insert(options::PARALLELISM_DEFAULT.name.to_owned(), parallelism.to_string());
    }

    /// Plans the following statements for a cluster that now has this many slots.
    pub fn set_slots(&mut self, slots: u32) {
        if let Target::Cluster { max_slots, .. } = &mut self.target {
            *max_slots = slots.max(1);
        }
    }

    /// Exchanges the current options, which the caller has checked, and returns the earlier ones.
    pub fn replace_options(&mut self, options: Options) -> Options {
        std::mem::replace(&mut self.options, options)
    }

    /// Splits a script into statements and checks the syntax of all of them, so that a script with a syntax
    /// error has no effect.
    pub fn parse(script: &str) -> Result<Vec<Statement>, SqlError> {
        parser::parse_script(script)
    }

    /// Like [`parse`](Self::parse), and binds each `@name` to the value of the option `parameter.name`.
    /// The script starts with the dialect and the variables in `options`.
    pub fn parse_with(script: &str, options: &Options) -> Result<Vec<Statement>, SqlError> {
        parser::parse_script_with(script, options, options)
    }

    /// Like [`parse_with`](Self::parse_with), for the next script of this session.
    pub fn parse_next(&self, script: &str) -> Result<Vec<Statement>, SqlError> {
        parser::parse_script_with(script, &self.options, &self.initial)
    }

    /// Executes one statement. If it produces a job, the job gets the id `job`.
    pub fn execute<'a>(
        &'a mut self,
        statement: &'a Statement,
        job: JobId,
    ) -> BoxFuture<'a, Result<Outcome, SqlError>> {
        Box::pin(async move {
            let outcome = deep_stack::run(async {
                // The window functions of subqueries can nest too deep where their slower joins do not.
                self.joins_subqueries = false;
                loop {
                    let outcome = self.execute_once(statement, job).await;
                    let is_too_deep =
                        outcome.as_ref().is_err_and(|error| error.sql.message.contains(TOO_DEEP));
                    self.joins_subqueries = is_too_deep && !self.joins_subqueries;
                    if !self.joins_subqueries {
                        return outcome;
                    }
                }
            });
            let outcome = catch_panic(Box::pin(outcome)).await;
            self.reported(outcome, statement).await
        })
    }

    async fn execute_once(&mut self, statement: &Statement, job: JobId) -> Result<Outcome, PlanError> {
        if self.has_run_hiveql(statement).await? {
            self.lasting.took_last = true;
            return Ok(DONE);
        }
        Box::pin(self.translate(statement)).await?;
        if let Some(mut legacy) = Box::pin(self.with_legacy_dialect(statement, job)).await {
            let outcome = Box::pin(legacy.execute_translated(statement, job)).await?;
            legacy.options.clone_from(&self.options);
            *self = *legacy;
            return Ok(outcome);
        }
        let Some(declared) = self.with_declarations(statement).await? else {
            return self.execute_translated(statement, job).await;
        };
        let mut draft = declared.clone();
        let outcome = Box::pin(draft.execute_translated(statement, job)).await?;
        self.keep_changes(&declared, *draft);
        Ok(outcome)
    }

    async fn execute_translated(&mut self, statement: &Statement, job: JobId) -> Result<Outcome, PlanError> {
        let command = statement.command()?;
        let (addressed, external) = (self.addressed_catalog(&command), self.addressed_external(&command));
        self.lasting.took_last = addressed.is_some() || external.is_some();
        if addressed.is_none() && lasting::looks_up(&command) {
            self.refresh_catalogs().await?;
        }
        self.read_external_catalogs(&command).await;
        if let Some(catalog) = external {
            return Box::pin(self.change_external(&catalog, command, statement.text(), job)).await;
        }
        if let Some(catalog) = addressed {
            return Box::pin(self.change_lasting(&catalog, statement, job)).await;
        }
        self.run_for_state(statement, command, job).await
    }

    /// Checks a statement's names and types without planning its job, and declares the table of a
    /// `CREATE TABLE AS` or the model of a `CREATE MODEL AS`. Used by clients whose jobs are planned
    /// remotely.
    pub fn prepare<'a>(&'a mut self, statement: &'a Statement) -> BoxFuture<'a, Result<Prepared, SqlError>> {
        Box::pin(async move {
            let prepared = deep_stack::run(async {
                self.check_options()?;
                Box::pin(self.translate(statement)).await?;
                let Some(declared) = self.with_declarations(statement).await? else {
                    return self.prepare_translated(statement).await;
                };
                let mut draft = declared.clone();
                let prepared = Box::pin(draft.prepare_translated(statement)).await?;
                self.keep_changes(&declared, *draft);
                Ok(prepared)
            });
            let prepared = catch_panic(Box::pin(prepared)).await;
            self.reported(prepared, statement).await
        })
    }

    async fn prepare_translated(&mut self, statement: &Statement) -> Result<Prepared, PlanError> {
        self.refresh_catalogs().await?;
        let command = statement.command()?;
        self.read_external_catalogs(&command).await;
        let (addressed, external) = (self.addressed_catalog(&command), self.addressed_external(&command));
        self.lasting.took_last = addressed.is_some() || external.is_some();
        let inserts = match command {
            Command::Explain(explain) if explain.is_analyze => {
                return self.prepare_analysis(&explain.command);
            }
            command if self.is_left_to_cluster(&command) => return Ok(Prepared::Job),
            Command::Query(query) => {
                let state = self.state();
                let mode = self.mode(&[&query], &state)?;
                self.query_root(&query, &state, mode).await?;
                self.late_root(&state, mode)?;
                return Ok(Prepared::Job);
            }
            Command::Insert(insert) => vec![insert],
            Command::StatementSet(inserts) => inserts,
            Command::CreateTable(create) if let Some(catalog) = &addressed => {
                return Box::pin(self.prepare_lasting(catalog, *create)).await;
            }
            Command::CreateTable(create) if let Some(catalog) = &external => {
                return Box::pin(self.prepare_external_table_as(catalog, &create)).await;
            }
            Command::Model(_) if external.is_some() => return Ok(Prepared::Job),
            Command::Call(call) if step::find(&call.name).is_some() => return Ok(Prepared::Job),
            Command::Call(call) => return self.procedure(&call.name).map(|_| Prepared::Job),
            Command::CreateTable(create) => return self.prepare_table_as(*create).await,
            Command::Model(ddl) if let Some(catalog) = &addressed => {
                return Box::pin(self.prepare_lasting_model(catalog, &ddl)).await;
            }
            Command::Model(ddl) => return Box::pin(self.prepare_training(&ddl)).await,
            Command::Mutate(mutate) => return self.prepare_mutation(&mutate),
            _ => return Ok(Prepared::Nothing),
        };
        let state = self.state();
        let mode = self.insert_mode(&inserts, &state)?;
        self.insert_roots(&inserts, &state, mode).await?;
        self.late_root(&state, mode)?;
        Ok(Prepared::Job)
    }

    /// Completes the error of a statement for its author.
    async fn reported<T>(
        &mut self,
        result: Result<T, PlanError>,
        statement: &Statement,
    ) -> Result<T, SqlError> {
        match result {
            Ok(value) => Ok(value),
            Err(error) => {
                Err(Box::pin(self.with_similar_name(with_position(error, statement.source()))).await)
            }
        }
    }

    /// Returns the initial options with all `SET` statements applied.
    pub fn options(&self) -> &Options {
        &self.options
    }

    /// Returns the session's catalogs, for example for tab completion.
    pub fn catalogs(&self) -> &Catalogs {
        &self.catalogs
    }

    /// Runs a statement so that its job fits the state that it restores.
    async fn run_for_state(
        &mut self,
        statement: &Statement,
        command: Command,
        job: JobId,
    ) -> Result<Outcome, PlanError> {
        let Some(mut legacy) = Box::pin(self.with_legacy_state(statement, &command, job)).await else {
            return self.run(command, statement.text(), job).await;
        };
        let outcome = legacy.run(command, statement.text(), job).await;
        // `CREATE TABLE AS` has declared its table in the copy.
        self.catalogs = legacy.catalogs;
        outcome
    }

    async fn run(&mut self, command: Command, text: &str, job: JobId) -> Result<Outcome, PlanError> {
        // Other statements may change the files from which views have their columns.
        if !matches!(command, Command::CreateView(_) | Command::Drop(_)) {
            self.view_series.take();
        }
        match command {
            Command::Query(query) => self.query_job(&query, text, job).await,
            Command::Insert(insert) => self.insert_job(&[insert], text, job).await,
            Command::StatementSet(inserts) => self.insert_job(&inserts, text, job).await,
            Command::Mutate(mutate) => self.mutation_job(&mutate, text, job).await,
            Command::If(_) | Command::Else | Command::EndIf => Err(decision::outside_submission()),
            Command::Call(call) => Box::pin(self.call_job(&call, text, job)).await,
            Command::Analyze(analyze) => self.check_analyze(&analyze),
            Command::CreateTable(create) => self.create_table(*create, text, job).await,
            Command::CreateView(create) => self.create_view(*create).await,
            Command::Function(ddl) => self.change_function(ddl).await,
            Command::Model(ddl) => Box::pin(self.change_model(&ddl, text, job)).await,
            Command::DescribeModel { name, extended } => Ok(self.describe_model(&name, extended).await?),
            Command::CreateDatabase(create) => self.create_database(create),
            Command::CreateCatalog(create) => self.create_catalog(create).await,
            Command::Drop(drop) => Ok(self.drop_object(&drop)?),
            Command::AlterTable(alter) => self.alter_table(alter),
            Command::AlterView(alter) => self.alter_view(alter).await,
            Command::AlterDatabase(name, options) => self.alter_database(&name, options),
            Command::AlterCatalog(name, action) => self.alter_catalog(&name, action),
            Command::UseCatalog(name) => Ok(self.use_catalog(&name)?),
            Command::UseDatabase(name) => Ok(self.use_database(&name)?),
            Command::Set(setting) => Ok(self.set(setting)?),
            Command::Reset(key) => Ok(self.reset(key)?),
            Command::Jar(change) => Ok(self.change_jars(&change)?),
            Command::Show(show) => Ok(self.show(&show)?),
            Command::ShowPartitions(name, clause) => self.show_partitions(&name, &clause).await,
            Command::ShowProperties(name, key) => self.show_properties(&name, key.as_deref()).await,
            Command::DescribeFormatted(name, clause) => self.describe_formatted(&name, &clause).await,
            Command::Describe(name) => Ok(self.describe(&name)?),
            Command::DescribePath(path) => self.describe_path(&path).await,
            Command::Summarize(query) => self.summary_job(&query, text, job).await,
            Command::DescribeContainer { kind, name, extended } => {
                Ok(self.describe_container(kind, &name, extended)?)
            }
            Command::DescribeFunction { name, extended } => Ok(self.describe_function(&name, extended)?),
            Command::Explain(explain) => self.explain(&explain, text, job).await,
            Command::StopJob(job, mode) => Ok(Outcome::StopJob(job, mode)),
            Command::ExplainWatermark(job) => Ok(Outcome::ExplainWatermark(job)),
            Command::Schedule(command) => Ok(Outcome::Schedule(command)),
            Command::Help => Ok(Outcome::Help(help::text())),
            Command::Clear => Ok(Outcome::Clear),
            Command::Quit => Ok(Outcome::Quit),
        }
    }

    /// Creates the DataFusion session state for one statement.
    fn state(&self) -> SessionState {
        let mut state = planning_state(&self.options, self.connectors.runtime_env(), self.target());
        state.config_mut().set_extension(Arc::new(StatementSnapshots::default()));
        if self.joins_subqueries {
            state.config_mut().set_extension(Arc::new(PairwiseSubqueries));
        }
        state
    }

    /// Creates a binder. Statements that run no job pass batch mode.
    fn binder<'a>(&'a self, state: &'a SessionState, mode: RuntimeMode) -> Binder<'a> {
        Binder::new(&self.catalogs, self.connectors.as_ref(), state, mode).with_view_inputs(&self.view_inputs)
    }

    /// Returns the planning target with the current `parallelism.default` applied.
    fn target(&self) -> Target {
        let set = self.options.get(&options::PARALLELISM_DEFAULT).ok().filter(|parallelism| *parallelism > 0);
        match (self.target, set) {
            (Target::Embedded { .. }, Some(threads)) => Target::Embedded { threads },
            (Target::Cluster { max_slots, .. }, Some(parallelism)) => {
                Target::Cluster { parallelism, max_slots }
            }
            // The target has the session's initial value, which `SET` has replaced by 0.
            (Target::Cluster { parallelism, max_slots }, None)
                if self.initial.get(&options::PARALLELISM_DEFAULT) == Ok(parallelism) =>
            {
                Target::Cluster { parallelism: 0, max_slots }
            }
            (target, None) => target,
        }
    }
}

#[cfg(test)]
mod tests;
