//! Stores the definition of a lasting table in the commit of its `CREATE TABLE AS`, and likewise that of a
//! model.

use std::sync::Arc;

use thalweg_connectors::keyring::Keyring;
use thalweg_graph::{
    SqlError,
    catalog::{Change, Definition, Edit, Key},
    sql_error::SqlErrorCode,
    table::SinkDescriptor,
};
use thalweg_plan::table_as::{self, CatalogAddress, PendingDefinition};
use thalweg_scheduler::catalogs::CatalogAccess;
use thalweg_sql::catalog::{CatalogStore, CatalogStores as _, FIRST_DATABASE};

use super::{folder::Folder, quorum::QuorumCatalogs};

/// Stores the definition that travels with a sink, if there is one. Fails if another statement has taken the
/// name or dropped the database while the job ran.
pub async fn store_definition(
    sink: &SinkDescriptor,
    quorum: Arc<dyn CatalogAccess>,
    keyring: Keyring,
) -> Result<(), SqlError> {
    let pending = table_as::pending_definition(sink);
    let pending = pending.map_err(|error| SqlError::new(SqlErrorCode::Internal, error.to_string()))?;
    let Some(PendingDefinition { catalog, table, definition }) = pending else { return Ok(()) };
    let store: Arc<dyn CatalogStore> = match catalog {
        CatalogAddress::Folder(path) => Arc::new(Folder { path, keyring }),
        CatalogAddress::Quorum { statement } => {
            let catalogs = QuorumCatalogs::new(quorum, keyring);
            catalogs.move_to(statement as usize);
            // An earlier leader may have stored the definition, and not lived to end the job.
            if catalogs.has_run().await? {
                return Ok(());
            }
            catalogs.named(&table.catalog)
        }
    };
    let database = Key::new(&table.database, None);
    let model = matches!(definition, Definition::Model { .. });
    let key = Key { model, ..Key::new(&table.database, Some(&table.table)) };
    // A change is refused only if another one has succeeded, and a new leader reads what the first one read.
    loop {
        let contents = store.read_for_change().await?;
        if table.database != FIRST_DATABASE && contents.get(&database).is_none() {
            let message = format!("database `{database}` was dropped while the job ran");
            return Err(SqlError::new(SqlErrorCode::Invalid, message));
        }
        if !table_as::replaces_table(sink) && contents.get(&key).is_some() {
            let message =
                format!("`{table}` exists already: another statement has created it while the job ran");
            return Err(SqlError::new(SqlErrorCode::AlreadyExists, message));
        }
        let edits = vec![Edit { key: key.clone(), definition: Some(definition.clone()) }];
        if store.commit(Change { based_on: contents.version, edits }).await? {
            return Ok(());
        }
    }
}
