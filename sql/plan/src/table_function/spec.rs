//! What a worker needs to create a library's table function.

use std::fmt;

use datafusion::common::{Result, plan_datafusion_err};
use serde::{Deserialize, Serialize, de::DeserializeOwned};

/// A table function with its scalar arguments.
#[derive(Debug, Clone, PartialEq, Eq, Hash, PartialOrd, Serialize, Deserialize)]
pub struct TableFunctionSpec {
    pub library: Library,
    /// The name in SQL and in plans. A function's state goes by this name.
    pub name: String,
    /// The settings that plans show. They give the function's state its meaning, and hold no secret.
    pub description: String,
    /// The library's own type, as JSON.
    pub parameters: String,
    pub execution: Execution,
}

/// The code that can read a function's parameters.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, PartialOrd, Serialize, Deserialize)]
pub enum Library {
    Graphs,
    Training,
    Prediction,
    /// The `pregel` of a program, whose parameters are a `ProgramSpec`.
    Programs,
}

/// How a table function is run. Its input must be insert-only.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, PartialOrd, Serialize, Deserialize)]
pub enum Execution {
    /// As an `Iteration` on all subtasks at once. Only in batch mode.
    Iteration,
    /// As a `StreamFunction` without state that returns one row for each row, which is appended to it.
    PerRow,
    /// As a `StreamFunction` with state, in one subtask. Only in streaming mode.
    Stateful { retracts: bool },
}

/// A table function in a physical plan.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct TableFunctionCall {
    pub spec: TableFunctionSpec,
    /// The indices of the input columns that the function gets.
    pub arguments: Vec<usize>,
}

impl TableFunctionSpec {
    /// Decodes the parameters.
    pub fn parameters<T: DeserializeOwned>(&self) -> Result<T> {
        serde_json::from_str(&self.parameters)
            .map_err(|error| plan_datafusion_err!("the parameters of `{}` are invalid: {error}", self.name))
    }
}

impl fmt::Display for TableFunctionSpec {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}({})", self.name, self.description)
    }
}
