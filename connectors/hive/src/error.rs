//! Converts the metastore's errors, and words the refusal of a table.

use thalweg_connector_core::error::Error;
use thalweg_graph::FailureKind;
use thalweg_metastore::Table;

/// Why a table cannot be read or written, and what to do about it. It follows a colon in the error.
pub type Reason = String;

/// Converts an error, and tells from it whether a restart of the job may help.
pub fn of_metastore(error: thalweg_metastore::Error) -> Error {
    use thalweg_metastore::Error::{Failed, Settings, Unreachable};

    let kind = match &error {
        Settings(text) => return Error::InvalidOption(text.clone()),
        Unreachable { .. } => FailureKind::Unreachable,
        Failed(_) => FailureKind::Io,
        other if other.is_transient() => FailureKind::Io,
        _ => FailureKind::Deterministic,
    };
    Error::external(kind, error)
}

/// Returns a table's name as Hive shows it.
pub fn name_of(table: &Table) -> String {
    format!("{}.{}", table.database, table.name)
}

/// Returns the error for an unsupported table. `action` is a verb such as `read`.
pub fn refusal(action: &str, table: &Table, reason: &str) -> Error {
    Error::Unsupported(format!("cannot {action} table `{}`: {reason}", name_of(table)))
}
