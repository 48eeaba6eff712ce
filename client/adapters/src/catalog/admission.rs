//! What every store checks before it opens a catalog or keeps a change.

use std::collections::BTreeMap;

use thalweg_connectors::keyring::Keyring;
use thalweg_graph::{
    SqlError,
    catalog::{Change, Definition},
    sql_error::SqlErrorCode,
};
use thalweg_sql::session::check_edit;

/// Checks the definitions in a change and encrypts their secrets.
pub fn admit(mut change: Change, keyring: &Keyring) -> Result<Change, SqlError> {
    for edit in &mut change.edits {
        check_edit(edit)?;
        if let Some(Definition::Table { options, .. } | Definition::Model { options, .. }) =
            &mut edit.definition
        {
            keyring.seal(options)?;
        }
    }
    Ok(change)
}

/// Refuses all options of a `CREATE CATALOG` on a cluster, which keeps its catalogs by name.
pub fn refuse_options(options: &BTreeMap<String, String>) -> Result<(), SqlError> {
    options.keys().next().map_or(Ok(()), |name| {
        let message =
            format!("a cluster keeps a lasting catalog in its own state: remove the option `{name}`");
        Err(SqlError::new(SqlErrorCode::InvalidOption, message))
    })
}
