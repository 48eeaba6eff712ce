//! The operators of programs, as the planner and the workers see them.
//!
//! A program compiles to a SQL script. Each of its operators is a table of the connector [`CONNECTOR`], whose
//! option [`DEFINITION`] says what the operator reads (docs/internals/decisions/0044).

mod definition;
pub mod state_fields;
mod fits;
mod node;
mod exec;

pub use definition::{
    BROADCAST_COLUMN, CONNECTOR, DEFINITION, Distribution, Executable, KEY_COLUMN, OperatorDefinition,
    OperatorInput, OperatorWork, PROTOCOL, ProgramSpec, StateDefinition, TIME_COLUMN,
};
pub use exec::{ProgramExec, ProgramRunner, RunOperator};
pub use fits::fits;
pub use node::ProgramNode;
