//! Deletes the old tables of sessions, which are in `_sessions` below the warehouse.
//!
//! A cluster does not learn when a remote session ends, so tables expire. Each write renews an empty file
//! `<folder>.written`. A deleted table leaves `<folder>.expired` for good, so that it is never read as empty.

use thalweg_connector_core::{
    error::{Error, Result},
    storage::{Location, registry::FileSystems},
};
use thalweg_graph::table::TableDescriptor;

const WRITTEN: &str = ".written";
const EXPIRED: &str = ".expired";
const TABLE_DAYS: i64 = 7;
const DAY_MS: i64 = 86_400_000;
/// Limits the delay of one write.
const DELETIONS_MAX: usize = 100;

/// Fails if this is a session's table that has expired.
pub(crate) async fn check(files: &FileSystems, table: &TableDescriptor) -> Result<()> {
    let Some(folder) = session_folder(table) else { return Ok(()) };
    let marker = files.locate(&format!("{folder}{EXPIRED}"))?;
    if marker.file_system.status(&marker.path).await?.is_none() {
        return Ok(());
    }
    Err(Error::Invalid(format!(
        "the files of the temporary table `{}` were deleted after {TABLE_DAYS} days without a write: drop it, \
         and create it again",
        table.path
    )))
}

/// Notes a write if this is a session's table, and deletes the expired tables beside it.
pub(crate) async fn renew(files: &FileSystems, table: &TableDescriptor) -> Result<()> {
    let Some(folder) = session_folder(table) else { return Ok(()) };
    check(files, table).await?;
    let marker = files.locate(&format!("{folder}{WRITTEN}"))?;
    if let Err(error) = renew_and_clean(files, &marker).await {
        tracing::warn!("cannot clean up temporary tables: {}", error.chain());
    }
    Ok(())
}

/// Returns the table's path if a session has chosen it.
fn session_folder(table: &TableDescriptor) -> Option<&str> {
    let path = table.options.get("path")?;
    let (parent, name) = path.rsplit_once('/')?;
    let (_, id) = name.rsplit_once('-')?;
    let has_id = matches!(id.len(), 16 | 32) && id.bytes().all(|byte| byte.is_ascii_hexdigit());
    let may_be_missing = table.options.contains_key("scan.ignore-missing-path");
    (parent.ends_with("/_sessions") && has_id && may_be_missing).then_some(path.as_str())
}

async fn renew_and_clean(files: &FileSystems, marker: &Location) -> Result<()> {
    let file_system = &marker.file_system;
    file_system.write_all(vec![(marker.path.clone(), Vec::new())]).await?;
    let Some((parent, _)) = marker.path.rsplit_once('/') else { return Ok(()) };
    let entries = file_system.list_lossy(parent).await?;
    // Ages are measured by the file system's clock.
    let Some(own) = entries.iter().find(|entry| entry.path == marker.path) else { return Ok(()) };
    let mut deletions = 0;
    for entry in &entries {
        let days = (own.modified_ms - entry.modified_ms) / DAY_MS;
        let is_old = entry.path.ends_with(WRITTEN) && days >= TABLE_DAYS;
        if is_old && !entry.is_dir && deletions < DELETIONS_MAX {
            match expire(files, &file_system.url(&entry.path)).await {
                Ok(()) => deletions += 1,
                // It is another user's, whose next write deletes it.
                Err(Error::PermissionDenied { .. }) => {}
                Err(error) => return Err(error),
            }
        }
    }
    Ok(())
}

/// Deletes a marker, and its table if that still exists.
async fn expire(files: &FileSystems, url: &str) -> Result<()> {
    let marker = files.locate(url)?;
    if let Some(folder) = url.strip_suffix(WRITTEN).filter(|folder| !folder.ends_with(['/', '.'])) {
        let table = files.locate(folder)?;
        table.file_system.write_all(vec![(format!("{}{EXPIRED}", table.path), Vec::new())]).await?;
        table.file_system.delete(&table.path).await?;
    }
    marker.file_system.delete(&marker.path).await
}
