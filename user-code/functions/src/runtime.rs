//! What a language implements: a [`Runtime`] that finds a function's code, and an [`Instance`] that runs it.

use std::{fmt, sync::Arc};

use arrow::{
    array::{ArrayRef, BinaryArray, BooleanArray, RecordBatch},
    datatypes::{DataType, SchemaRef},
};
use async_trait::async_trait;
use thalweg_connector_core::user_code::UserCode;
use thalweg_graph::{
    FailureKind, Options,
    function::{Code, Description, Kind},
};

/// A function's code, with what is needed to start it.
#[derive(Debug, Clone)]
pub struct Source {
    /// The function's name in SQL.
    pub name: String,
    pub code: Code,
    /// The options of the session or the job.
    pub options: Options,
    /// [`UserCode::check`] has passed.
    pub user_code: Arc<UserCode>,
}

/// The overload that the planner has chosen for a call.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub struct Overload {
    pub kind: Kind,
    /// The position in [`Description::signatures`].
    pub index: usize,
    /// One nullable field for each argument. Its type is the parameter's, unless that is `ANY`.
    pub arguments: SchemaRef,
    /// For a table function, a list of structs.
    pub result: DataType,
}

/// Finds functions of one language.
#[async_trait]
pub trait Runtime: Send + Sync {
    /// Fetches the function's files. The code does not run yet.
    async fn load(&self, source: Source) -> Result<Box<dyn Loaded>, Error>;
}

/// A function whose files are at hand. The methods block.
pub trait Loaded: Send + Sync {
    /// Asks the code for its kind and its overloads.
    fn describe(&self) -> Result<Description, Error>;

    /// Starts an instance of one overload. A job has one for each thread that calls it at the same time.
    fn open(&self, overload: &Overload) -> Result<Box<dyn Instance>, Error>;
}

/// A running function. The methods block. After an error the instance is dropped.
///
/// The engine keeps an aggregate function's accumulators, as bytes that only the runtime reads. They go into
/// checkpoints, so later releases must read them too. NULL stands for a new accumulator.
///
/// The engine checks each result's length, and casts it to [`Overload::result`] if the SQL type is the same.
pub trait Instance: Send {
    /// Calls a scalar or table function for each row. `arguments` may have no columns.
    fn call(&mut self, _arguments: &RecordBatch) -> Result<ArrayRef, Error> {
        Err(other_kind())
    }

    /// Adds each row of `arguments`, in order, to `accumulators[groups[row]]`, or takes it out where
    /// `retractions` is true. Returns all accumulators.
    fn accumulate(
        &mut self,
        _accumulators: &BinaryArray,
        _groups: &[u32],
        _arguments: &RecordBatch,
        _retractions: Option<&BooleanArray>,
    ) -> Result<BinaryArray, Error> {
        Err(other_kind())
    }

    /// Merges each of `others`, in order, into `accumulators[groups[row]]`. None of either is NULL. Returns
    /// all accumulators.
    fn merge(
        &mut self,
        _accumulators: &BinaryArray,
        _groups: &[u32],
        _others: &BinaryArray,
    ) -> Result<BinaryArray, Error> {
        Err(other_kind())
    }

    /// Returns the result of each accumulator.
    fn values(&mut self, _accumulators: &BinaryArray) -> Result<ArrayRef, Error> {
        Err(other_kind())
    }
}

fn other_kind() -> Error {
    Error::invalid("it is another kind of function than when it was created")
}

/// Why a function has failed. The engine puts the function's name and the row's values before the message.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{message}")]
pub struct Error {
    pub kind: FailureKind,
    pub message: String,
    /// The position in the call's `arguments`.
    pub row: Option<usize>,
}

impl Error {
    /// Creates an error that a restart would meet again, such as a missing class or a result of the wrong
    /// type.
    pub fn invalid(message: impl fmt::Display) -> Self {
        Self { kind: FailureKind::Deterministic, message: message.to_string(), row: None }
    }

    /// Creates the error for an exception in the user's code. The cause may pass, so the job restarts, and
    /// fails when the same exception comes again.
    pub fn thrown(message: impl fmt::Display, row: Option<usize>) -> Self {
        Self { kind: FailureKind::Panic, message: message.to_string(), row }
    }
}

/// The child's progress must be the row's position.
impl From<thalweg_subprocess::Error> for Error {
    fn from(error: thalweg_subprocess::Error) -> Self {
        Self {
            kind: error.fault.kind(),
            message: error.to_string(),
            row: error.progress.map(|row| row as usize),
        }
    }
}

impl From<thalweg_connector_core::Error> for Error {
    fn from(error: thalweg_connector_core::Error) -> Self {
        Self { kind: error.kind(), message: thalweg_graph::failure::chain(&error), row: None }
    }
}

impl From<thalweg_graph::options::InvalidValue> for Error {
    fn from(error: thalweg_graph::options::InvalidValue) -> Self {
        Self::invalid(error)
    }
}

impl From<arrow::error::ArrowError> for Error {
    fn from(error: arrow::error::ArrowError) -> Self {
        Self::invalid(error)
    }
}

impl From<std::io::Error> for Error {
    fn from(error: std::io::Error) -> Self {
        Self { kind: FailureKind::Io, message: error.to_string(), row: None }
    }
}
