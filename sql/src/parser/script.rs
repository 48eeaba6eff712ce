//! Turns a script into a list of statements, checking the size and syntax of all of them before any runs.

use std::{
    fmt,
    ops::Range,
    sync::{Arc, Mutex, PoisonError},
};

use thalweg_graph::{
    SqlError,
    parameters::Parameters,
    sql_error::{Position, SqlErrorCode},
};

use super::{
    Source,
    command::Command,
    parameters, parse,
    split::{StatementSpan, split},
};
use crate::{catalog::quote, deep_stack};

/// The size limit of a statement. Its tokens and AST need a few hundred times as much memory as its text. A
/// longer statement is mostly data, which belongs in a file.
pub const STATEMENT_BYTES_MAX: usize = 2 << 20;

/// The size limit of a script. It bounds the time spent on syntax checks before the first statement runs.
pub const SCRIPT_BYTES_MAX: usize = 16 << 20;

/// A script up to this size keeps the ASTs of its long statements from the syntax check, for one use.
const KEPT_SCRIPT_BYTES_MAX: usize = 128 << 10;
const KEPT_STATEMENT_BYTES_MIN: usize = 1 << 10;

/// Classifies a statement by the kind of job that it starts, if any.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum StatementKind {
    /// Starts a job that returns rows to the client.
    Query,
    /// Starts a job that writes or mutates one table.
    Insert,
    /// Starts one job that writes several tables.
    StatementSet,
    /// Creates a table and starts a job that fills it, or a model and a job that trains it.
    CreateTableAs,
    /// Starts no job. Examples are DDL, `SET` and `SHOW`.
    Other,
}

impl StatementKind {
    /// Returns whether executing the statement produces a [`crate::Outcome::Job`].
    pub fn makes_job(self) -> bool {
        self != StatementKind::Other
    }
}

/// One statement of a script whose syntax has been checked.
#[derive(Clone)]
pub struct Statement {
    script: Arc<str>,
    parameters: Arc<Parameters>,
    range: Range<usize>,
    position: Position,
    kind: StatementKind,
    is_mutation: bool,
    is_about_schedules: bool,
    has_checks: bool,
    kept: Arc<KeptCommand>,
}

struct KeptCommand(Mutex<Option<Box<Command>>>);

impl KeptCommand {
    fn take(&self) -> Option<Box<Command>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner).take()
    }
}

impl Drop for KeptCommand {
    /// ASTs are dropped recursively.
    fn drop(&mut self) {
        if let Some(command) = self.take() {
            deep_stack::call(move || drop(command));
        }
    }
}

impl Statement {
    /// Returns the text of the statement, without its semicolon.
    pub fn text(&self) -> &str {
        &self.script[self.range.clone()]
    }

    /// Returns the position at which the statement starts in the script.
    pub fn position(&self) -> Position {
        self.position
    }

    /// Returns the kind of job that the statement starts, if any.
    pub fn kind(&self) -> StatementKind {
        self.kind
    }

    /// Returns whether the next statement must wait for this one's job, even if `table.dml-sync` is off.
    pub fn is_synchronous(&self) -> bool {
        self.is_mutation || self.kind == StatementKind::CreateTableAs
    }

    /// Returns whether the statement creates, changes or shows schedules, which only a client can do.
    pub fn is_about_schedules(&self) -> bool {
        self.is_about_schedules
    }

    /// Returns whether the statement writes rows under a check.
    pub fn has_checks(&self) -> bool {
        self.has_checks
    }

    /// Returns the quoted name of the model that the statement trains.
    pub fn trained_model(&self) -> Option<String> {
        let command = (self.kind == StatementKind::CreateTableAs).then(|| self.command().ok())??;
        let Command::Model(ddl) = command else { return None };
        Some(Vec::from_iter(ddl.name.parts.iter().map(|part| quote(part))).join("."))
    }

    /// Returns the parsed statement. Most calls parse it again, because ASTs use far more memory than text.
    pub fn command(&self) -> Result<Command, SqlError> {
        self.kept.take().map_or_else(|| parse(self.source()), |command| Ok(*command))
    }

    /// Returns the text together with its position in the script.
    pub fn source(&self) -> Source<'_> {
        Source { text: self.text(), start: self.position, parameters: Some(&self.parameters) }
    }
}

impl fmt::Debug for Statement {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:?} at {:?}: {}", self.kind, self.position, self.text())
    }
}

/// Splits a script into its statements and checks the syntax of each.
pub fn parse_script(script: &str) -> Result<Vec<Statement>, SqlError> {
    parse_script_with(script, Parameters::default())
}

/// Like [`parse_script`], with values for the script's parameters.
pub fn parse_script_with(script: &str, values: Parameters) -> Result<Vec<Statement>, SqlError> {
    if script.len() > SCRIPT_BYTES_MAX {
        let message = format!(
            "the script is {} bytes long, at most {SCRIPT_BYTES_MAX} are allowed: split it, or put its data into files",
            script.len()
        );
        return Err(SqlError::new(SqlErrorCode::Invalid, message).at(Position { line: 1, column: 1 }));
    }
    parameters::check_size(script, &values)?;
    let (script, values): (Arc<str>, _) = (script.into(), Arc::new(values));
    let statements = split(&script);
    deep_stack::call(|| statements.into_iter().map(|statement| check(&script, &values, statement)).collect())
}

fn check(
    script: &Arc<str>,
    values: &Arc<Parameters>,
    StatementSpan { range, position }: StatementSpan,
) -> Result<Statement, SqlError> {
    if range.len() > STATEMENT_BYTES_MAX {
        let message = format!(
            "the statement is {} bytes long, at most {STATEMENT_BYTES_MAX} are allowed: put its data into a file and read that",
            range.len()
        );
        return Err(SqlError::new(SqlErrorCode::Invalid, message).at(position));
    }
    let command = parse(Source { text: &script[range.clone()], start: position, parameters: Some(values) })?;
    let is_mutation = matches!(command, Command::Mutate(_) | Command::Call(_));
    let (kind, is_about_schedules) = (kind_of(&command), matches!(command, Command::Schedule(_)));
    let is_kept = script.len() <= KEPT_SCRIPT_BYTES_MAX && range.len() >= KEPT_STATEMENT_BYTES_MIN;
    Ok(Statement {
        script: Arc::clone(script),
        parameters: Arc::clone(values),
        range,
        position,
        kind,
        is_mutation,
        is_about_schedules,
        has_checks: command.has_checks(),
        kept: Arc::new(KeptCommand(Mutex::new(is_kept.then(|| Box::new(command))))),
    })
}

fn kind_of(command: &Command) -> StatementKind {
    match command {
        Command::Query(_) | Command::Summarize(_) => StatementKind::Query,
        Command::Explain(explain) if explain.is_analyze => StatementKind::Query,
        Command::Insert(_) | Command::Mutate(_) | Command::Call(_) => StatementKind::Insert,
        Command::StatementSet(_) => StatementKind::StatementSet,
        Command::CreateTable(create) if create.query.is_some() => StatementKind::CreateTableAs,
        Command::Model(ddl) if ddl.training().is_some() => StatementKind::CreateTableAs,
        _ => StatementKind::Other,
    }
}
