//! The traits that connectors implement. The planner, tasks and the JobManager reach a connector only
//! through them.

mod catalog;
mod source;
mod lookup;
mod sink;
mod committer;
mod mutator;

use std::fmt::Debug;

use thalweg_graph::table::TableDescriptor;

pub use self::{
    catalog::TableCatalog,
    committer::{Committer, UndoableCommit},
    lookup::TableLookup,
    mutator::Mutator,
    sink::{RowRouter, TableSink, refuse_overwrite},
    source::{GeneratedRows, TableSource},
};
pub(crate) use self::{
    catalog::without_columns, lookup::not_keyed, mutator::immutable, sink::read_only, source::write_only,
};
use crate::{
    environment::Environment,
    error::Result,
    options::{DeclaredOptions, TableOptions},
};

/// Connects tables to one kind of external system.
///
/// Rules:
///
/// - A connector has no state. Its methods run in different processes, and share only the table's descriptor,
///   splits and committables.
/// - Checkpoints store committables and split positions, so a connector must decode what older builds wrote.
/// - A connector declares its own errors, and converts them with [`Error::external`](crate::Error::external).
/// - It reports lost or repeated rows only through [`LossPolicy`](crate::guarantees::LossPolicy).
pub trait Connector: Debug + Send + Sync {
    /// Returns the traits that the connector implements.
    fn capabilities(&self) -> Capabilities<'_>;

    /// Declares the options of a table. They may depend on the `given` ones, such as the format, and may be
    /// named after the table's `columns`.
    fn options(&self, given: TableOptions<'_>, columns: &[String]) -> DeclaredOptions;

    /// Validates a table's options and columns without connecting, and checks the paths that it names against
    /// the allowlist.
    fn validate(&self, env: &Environment, table: &TableDescriptor) -> Result<()>;

    /// Returns whether tables may have `METADATA` columns, which [`validate`](Self::validate) then checks.
    fn has_metadata_columns(&self) -> bool {
        false
    }
}

/// The parts of a connector. A request for a missing part is refused.
#[derive(Clone, Copy, Default)]
pub struct Capabilities<'a> {
    pub catalog: Option<&'a dyn TableCatalog>,
    pub source: Option<&'a dyn TableSource>,
    pub lookup: Option<&'a dyn TableLookup>,
    pub sink: Option<&'a dyn TableSink>,
    /// `None` if the sink has nothing to commit.
    pub committer: Option<&'a dyn Committer>,
    pub mutator: Option<&'a dyn Mutator>,
}
