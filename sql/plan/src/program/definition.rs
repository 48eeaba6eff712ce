//! What a program's script says about one of its operators.

use std::fmt;

use serde::{Deserialize, Serialize};
use thalweg_graph::{program_protocol, table::TableDescriptor};

/// The connector of the tables that stand for operators.
pub const CONNECTOR: &str = thalweg_graph::catalog::PROGRAM_CONNECTOR;
/// The table option with the [`OperatorDefinition`] as JSON.
pub const DEFINITION: &str = "operator";
/// The table option with the version of the [`program_protocol`] that the program speaks.
pub const PROTOCOL: &str = "protocol";

/// The column with each row's event time, in what an operator reads and writes.
pub const TIME_COLUMN: &str = "$time";
/// The column with each row's key, in what a keyed operator reads.
pub const KEY_COLUMN: &str = "$key";
/// The only column of a broadcast input.
pub const BROADCAST_COLUMN: &str = "$broadcast";

/// One operator of a program: a source, or some of the program's steps that run together.
#[derive(Debug, Clone, PartialEq, Eq, Hash, PartialOrd, Serialize, Deserialize)]
pub struct OperatorDefinition {
    pub program: String,
    /// `None` if the workers are the program's own executable.
    pub executable: Option<Executable>,
    /// An operator reads only operators with lower ids.
    pub id: u32,
    /// What errors call each step, such as "`map` at src/main.rs:12".
    pub steps: Vec<String>,
    /// The name in plans.
    pub name: String,
    /// A digest of the steps and their types, by which a worker sees that it has built the same operator.
    pub signature: String,
    pub work: OperatorWork,
}

/// Where the workers get a program.
#[derive(Debug, Clone, PartialEq, Eq, Hash, PartialOrd, Serialize, Deserialize)]
pub struct Executable {
    pub url: String,
    /// The file's SHA-256 in hexadecimal.
    pub digest: String,
}

/// Where an operator gets its rows.
#[derive(Debug, Clone, PartialEq, Eq, Hash, PartialOrd, Serialize, Deserialize)]
pub enum OperatorWork {
    Source { splits: Vec<String>, is_bounded: bool },
    Process(OperatorInput),
}

/// What an operator reads, and how.
#[derive(Debug, Clone, PartialEq, Eq, Hash, PartialOrd, Serialize, Deserialize)]
pub struct OperatorInput {
    pub query: String,
    /// The columns to take from the query, as a `ROW` type.
    pub columns: String,
    /// Whether the columns are taken by position instead of by name.
    pub is_positional: bool,
    /// The column with the event time, among `columns`.
    pub time: Option<u32>,
    pub distribution: Distribution,
    /// A query whose rows every subtask reads.
    pub broadcast: Option<String>,
    /// Whether a stream must have watermarks for the time column.
    pub needs_watermarks: bool,
    /// Whether a batch job gives the operator its rows in the order of their event times.
    pub is_sorted: bool,
    /// Whether the query may retract rows. The operator then gets a weight column too.
    pub accepts_changes: bool,
    pub state: Option<StateDefinition>,
}

/// How rows reach an operator's subtasks.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, PartialOrd, Serialize, Deserialize)]
pub enum Distribution {
    Forward,
    Rebalance,
    /// By the column [`KEY_COLUMN`].
    ByKey,
    /// In any way. The operator is an iteration, whose subtasks exchange the rows themselves.
    Iteration,
}

/// What an operator keeps in checkpoints.
#[derive(Debug, Clone, PartialEq, Eq, Hash, PartialOrd, Serialize, Deserialize)]
pub struct StateDefinition {
    /// The uid that the program has set, or else the step's name.
    pub uid: String,
    /// Whether the program has set the uid. The state then goes by that alone, whatever comes before the
    /// operator.
    pub has_own_uid: bool,
    /// What gives the state its meaning, such as the size of windows.
    pub function: String,
    /// The key's SQL type.
    pub key: Option<String>,
    /// See [`super::state_fields`].
    pub fields: Vec<String>,
}

/// An operator in a planned job.
#[derive(Debug, Clone, PartialEq, Eq, Hash, PartialOrd, Serialize, Deserialize)]
pub struct ProgramSpec {
    pub definition: OperatorDefinition,
    pub is_batch: bool,
    /// Whether watermarks follow the time column, so that event-time timers will fire.
    pub has_event_time: bool,
}

impl OperatorDefinition {
    /// Reads the definition from a table of the connector [`CONNECTOR`]. The error is a message for the user.
    pub fn of(table: &TableDescriptor) -> Result<Self, String> {
        let Some(json) = table.options.get(DEFINITION) else {
            return Err(format!("connector `{CONNECTOR}` is only for the scripts that programs write"));
        };
        let version =
            table.options.get(PROTOCOL).map_or(Ok(program_protocol::FIRST_VERSION), |text| text.parse());
        let version = version.map_err(|error| format!("option `{PROTOCOL}` is invalid: {error}"))?;
        program_protocol::check(version, program_protocol::VERSION)?;
        serde_json::from_str(json).map_err(|error| format!("option `{DEFINITION}` is invalid: {error}"))
    }

    /// Returns what the operator reads, unless it is a source.
    pub fn input(&self) -> Option<&OperatorInput> {
        match &self.work {
            OperatorWork::Source { .. } => None,
            OperatorWork::Process(input) => Some(input),
        }
    }

    /// Returns the operator's state, if it has any.
    pub fn state(&self) -> Option<&StateDefinition> {
        self.input()?.state.as_ref()
    }
}

impl fmt::Display for OperatorDefinition {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "`{}` of program `{}`", self.name, self.program)
    }
}
