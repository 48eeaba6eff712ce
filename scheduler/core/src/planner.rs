//! The control plane's interface to the SQL planner: parse a script, then run its statements one by one.

use std::{sync::Arc, time::Duration};

use async_trait::async_trait;
use thalweg_graph::{
    JobGraph, JobId, Options, SqlError,
    catalog::Change,
    sql_error::SqlErrorCode,
    statement::{Action, Description},
};
use tokio::time::timeout;

use crate::catalogs::CatalogAccess;

/// Binding may wait for a store that is down. After this long, a script's checks are left to its run.
const VERIFY_TIMEOUT: Duration = Duration::from_secs(10);

/// With this option, lasting DDL in HiveQL gets a job without tasks, so that no rerun repeats it. A Hive script
/// often replaces a table by `DROP` and `RENAME`, and a second `DROP` would delete the new one.
pub const RECORDS_DDL: &str = "$internal.records-ddl";

/// Parses SQL scripts, each into a session of its own.
#[async_trait]
pub trait Planner: Send + Sync {
    /// Parses a script. `slots` is the cluster's total slot count, which jobs are planned to fit if possible.
    fn open(&self, script: &str, options: &Options, slots: u32) -> Result<Box<dyn Script>, SqlError>;

    /// Plans the statement of an embedded job again, which has no stored script. `options` are added to its own.
    async fn replan(&self, job: JobId, _options: Options) -> Result<JobGraph, SqlError> {
        Err(SqlError::new(SqlErrorCode::Unsupported, format!("the statement of job `{job}` is not known")))
    }

    /// Checks a client's change to a lasting catalog, and encrypts the secrets in it.
    fn admit(&self, change: Change) -> Result<Change, SqlError> {
        Ok(change)
    }

    /// Fails if a path or host of the rules is malformed.
    fn check_entries(&self, _paths: &[String], _hosts: &[String]) -> Result<(), SqlError> {
        Ok(())
    }

    /// Fails if the owner whom these options limit may not name `path`, for a table or with `is_state` a savepoint.
    fn check_path(&self, _owner: &Options, _path: &str, _is_state: bool) -> Result<(), SqlError> {
        Ok(())
    }

    /// Counts the files of `job` that the tables at these paths still have, if their listing shows that.
    async fn count_files(
        &self,
        _job: JobId,
        _paths: &[String],
        _owner: Option<&str>,
    ) -> Result<Option<u64>, SqlError> {
        Ok(Some(0))
    }
}

/// A parsed script with its SQL session.
#[async_trait]
pub trait Script: Send {
    /// Returns the script's statements, in order.
    fn statements(&self) -> &[ScriptStatement];

    /// Returns what a statement does.
    fn action(&self, _index: usize) -> Action {
        Action::Other
    }

    /// Returns what a statement reads and writes. This parses it again.
    fn describe(&self, _index: usize) -> Result<Description, SqlError> {
        Ok(Description::default())
    }

    /// Gives the session the cluster's lasting catalogs. Call it before the first statement runs.
    fn use_catalogs(&mut self, _catalogs: Arc<dyn CatalogAccess>) {}

    /// Sets the parallelism of all later statements, overriding the session's options.
    fn set_parallelism(&mut self, parallelism: u32);

    /// Runs one statement. DDL and `SET` change the session. A statement that needs a job is only planned,
    /// with `job` as its id. Statements must be run in order, each at most once.
    async fn run(&mut self, index: usize, job: JobId) -> Result<StatementOutcome, SqlError>;

    /// Like [`run`](Self::run), for a statement that has run before: under an earlier leader, or in the
    /// failed run that a rerun continues. It must change only the session, and nothing that outlasts it.
    async fn replay(&mut self, index: usize, job: JobId) -> Result<StatementOutcome, SqlError> {
        self.run(index, job).await
    }

    /// Returns whether [`verify_checks`](Self::verify_checks) has anything to look at.
    fn needs_verification(&self) -> bool {
        false
    }

    /// Fails if a `CHECK` of the script is certain not to be planned, or a statement after its last job is
    /// wrong. Runs nothing.
    async fn verify_checks(&mut self) -> Result<(), SqlError> {
        Ok(())
    }

    /// Plans the batch query whose result a statement needs, as `ANALYZE TABLE` needs counts. Such a result
    /// only improves later plans, so a caller that submits no jobs can skip this.
    async fn plan_statistics(&mut self, _index: usize) -> Result<Option<Box<JobGraph>>, SqlError> {
        Ok(None)
    }

    /// Takes the result of that query, an Arrow IPC stream.
    async fn store_statistics(&mut self, _index: usize, _result: Vec<u8>) -> Result<(), SqlError> {
        Ok(())
    }
}

/// A parsed statement that has not run yet.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ScriptStatement {
    pub text: String,
    /// Whether the statement runs as a job.
    pub makes_job: bool,
    /// Whether the job returns rows to the client.
    pub is_query: bool,
    /// The line on which the statement starts, counted from 1.
    pub line: u64,
}

/// The result of running a statement in its session.
#[derive(Debug)]
pub enum StatementOutcome {
    /// The statement completed without a job.
    Done {
        /// A message to show to the user.
        message: Option<String>,
    },
    /// The statement was planned as this job, which the caller must submit.
    Job(Box<JobGraph>),
    /// The result of an `IF`. It is also `false` for a statement in a branch that is not taken.
    Decided(bool),
}

/// Fails if a check of the script is certain not to be planned. `catalogs` must be a rehearsal.
pub async fn verify_checks(
    mut script: Box<dyn Script>,
    catalogs: Arc<dyn CatalogAccess>,
) -> Result<(), SqlError> {
    script.use_catalogs(catalogs);
    // In a task of its own, so that a panic of the planner becomes an error.
    let verifying = tokio::spawn(async move { timeout(VERIFY_TIMEOUT, script.verify_checks()).await });
    match verifying.await {
        Ok(verified) => verified.unwrap_or(Ok(())),
        Err(error) => {
            Err(SqlError::new(SqlErrorCode::Internal, format!("the checks could not be planned: {error}")))
        }
    }
}
