//! Waits for a file that its writer is still closing.
//!
//! HDFS can list a file's final size before the last block is readable, because the DataNode has not reported
//! that block yet.

use std::time::Duration;

use object_store::ObjectStoreExt as _;
use thalweg_connector_core::{
    error::{Error, Result},
    storage::Location,
};
use thalweg_net::Backoff;

use crate::files::TableFile;

const BACKOFF_MIN: Duration = Duration::from_millis(20);
const BACKOFF_MAX: Duration = Duration::from_secs(10);
/// Warn once the backoff reaches this. A DataNode normally reports a block within milliseconds.
const BACKOFF_WARNING: Duration = Duration::from_secs(1);
/// The read fails if the file stays incomplete for this long.
const READABLE_TIMEOUT: Duration = Duration::from_secs(600);

/// Waits until the file is readable up to the size it had in the listing.
pub async fn wait_until_readable(location: &Location, file: &TableFile) -> Result<()> {
    if location.file_system.is_object_store() {
        return Ok(());
    }
    let url = location.file_system.url(&file.status.path);
    let listed = file.status.bytes;
    let mut backoff = Backoff::new(BACKOFF_MIN, BACKOFF_MAX).with_timeout(READABLE_TIMEOUT);
    while let Some(readable) = incomplete_size(location, file).await? {
        if !backoff.has_time() {
            let reason = format!(
                "only {readable} of its {listed} bytes are readable after {} s: its writer has not closed \
                 it, or the DataNodes that store the rest are down",
                backoff.elapsed().as_secs()
            );
            return Err(Error::Io { action: "read", path: url, source: reason.into() });
        }
        if backoff.delay() >= BACKOFF_WARNING {
            tracing::warn!(file = url, readable, listed, "waiting for a file that is being closed");
        }
        backoff.wait().await;
    }
    Ok(())
}

/// Returns the readable size if it is less than the listed size.
///
/// Returns `None` for a file that has shrunk since the listing: waiting would not help, and the read detects
/// it.
async fn incomplete_size(location: &Location, file: &TableFile) -> Result<Option<u64>> {
    let (file_system, status) = (&location.file_system, &file.status);
    let head = file_system.object_store().head(&file.object_meta()?.location).await;
    let readable =
        head.map_err(|error| Error::from_store("read", &file_system.url(&status.path), error))?.size;
    if readable >= status.bytes {
        return Ok(None);
    }
    let now = file_system.status(&status.path).await?;
    Ok(now.filter(|now| now.bytes >= status.bytes).map(|_| readable))
}
